// The machines on which the nodes of several file stores run. A machine has an address and a disk, and any node can move to it.
import { createWorld, type Host, type World } from '@grp/sim';
import { simulatedSystem, type LevelMarks } from '@grp/testkit/simulated-system';
import { startNode, type SimulatedNode } from './simulated-node.ts';

/** A node of a deployment. */
export interface Placement {
  readonly deployment: string;
  readonly name: string;
  machine: string;
  /** Undefined: it is down, or reads its content. */
  running: SimulatedNode | undefined;
}

/** A copy of a part of a disk. */
export interface Image {
  readonly files: ReadonlyMap<string, Uint8Array>;
  readonly marks: LevelMarks;
}

export const noFiles: Image = { files: new Map(), marks: new Map() };

/** Starts and stops nodes, and works on the disks of stopped ones. */
export class Machines {
  readonly world: World<unknown>;
  readonly nodes: readonly Placement[];
  /** Errors that would end a node. */
  readonly faults: string[] = [];
  /** With it, `--join` also leads to the machines of nodes that are down, whatever runs there now. */
  hasFixedSeeds = false;
  readonly #marks = new Map<string, LevelMarks>();
  readonly #onStarted: (node: Placement, host: Host) => void;
  /** What the next process does. */
  #task: (host: Host) => void = () => {};

  constructor(seed: number, deployments: readonly string[], onStarted: (node: Placement, host: Host) => void) {
    this.#onStarted = onStarted;
    this.nodes = deployments.flatMap((deployment) =>
      ['n1', 'n2', 'n3'].map((name) => ({ deployment, name, machine: `${deployment}-${name}`, running: undefined })),
    );
    const machines = this.nodes.map(({ machine }) => machine);
    for (const machine of machines) this.#marks.set(machine, new Map());
    this.world = createWorld({ seed, nodes: machines, start: (host) => this.#task(host) });
  }

  of(deployment: string): readonly Placement[] {
    return this.nodes.filter((node) => node.deployment === deployment);
  }

  start(...nodes: readonly Placement[]): void {
    for (const node of nodes) {
      const onFatal = (cause: unknown): void =>
        void this.faults.push(`${node.deployment} ${node.name}: ${String(cause)}`);
      this.#run(node.machine, (host) => void this.#start(node, host, onFatal).catch(onFatal));
    }
  }

  /** @param how `host`: the machine loses power */
  async stop(nodes: readonly Placement[], how: 'gracefully' | 'process' | 'host' = 'process'): Promise<void> {
    if (how === 'gracefully') {
      let isDone = false;
      void Promise.allSettled(nodes.map(async ({ running }) => running?.stop())).then(() => (isDone = true));
      const deadline = this.world.now + 3_000;
      await this.world.runUntil(() => isDone || this.world.now > deadline);
    }
    for (const node of nodes) {
      this.world.crash(node.machine, how === 'host' ? 'host' : 'process');
      node.running = undefined;
    }
  }

  /** Works on a machine on which no node runs. */
  async offline<Result>(machine: string, work: (host: Host, marks: LevelMarks) => Promise<Result>): Promise<Result> {
    let result!: Promise<Result>;
    let isDone = false;
    this.#run(machine, (host) => {
      result = work(host, this.#marksOf(machine));
      void result.catch(() => {}).finally(() => (isDone = true));
    });
    await this.world.runUntil(() => isDone, { withinMs: 60_000 });
    this.world.crash(machine);
    return result;
  }

  /** Copies the files whose names begin with `prefix`. */
  copy(machine: string, prefix = ''): Promise<Image> {
    return this.offline(machine, async ({ disk }, marks) => {
      const read = async (file: string) => [file, await disk.read(file, 0, await disk.size(file))] as const;
      const files = new Map(await Promise.all((await disk.list(prefix)).map(read)));
      return { files, marks: new Map([...marks].filter(([name]) => name.startsWith(prefix))) };
    });
  }

  /** Replaces the files whose names begin with `prefix`. */
  replace(machine: string, image: Image, prefix = ''): Promise<void> {
    return this.offline(machine, async (host, marks) => {
      const { disk } = host;
      const old = await disk.list(prefix);
      await Promise.all(old.map((file) => disk.remove(file)));
      await Promise.all(
        Array.from(image.files, ([file, bytes]) => disk.write(file, 0, bytes).then(() => disk.sync(file))),
      );
      const system = simulatedSystem(host, marks);
      const folders = new Set(
        [...old, ...image.files.keys()].map((file) => `/${file.split('/').slice(0, -1).join('/')}`),
      );
      for (const folder of folders) await system.syncFolder(folder);

      for (const name of marks.keys()) if (name.startsWith(prefix)) marks.delete(name);
      for (const [name, level] of image.marks) marks.set(name, level);
    });
  }

  /** Exchanges the files of two machines whose names begin with `prefix`. */
  async exchange(one: string, other: string, prefix = ''): Promise<void> {
    const [first, second] = [await this.copy(one, prefix), await this.copy(other, prefix)];
    await this.replace(one, second, prefix);
    await this.replace(other, first, prefix);
  }

  #marksOf(machine: string): LevelMarks {
    return this.#marks.get(machine) as LevelMarks;
  }

  #run(machine: string, task: (host: Host) => void): void {
    this.#task = task;
    this.world.restart(machine);
  }

  async #start(node: Placement, host: Host, onFatal: (cause: unknown) => void): Promise<void> {
    const fellows = this.of(node.deployment);
    const isMember = (one: Placement): boolean => one === node || one.running !== undefined;
    node.running = await startNode(host, {
      name: node.name,
      marks: this.#marksOf(node.machine),
      members: () => new Map(fellows.filter(isMember).map(({ name, machine }) => [name, machine])),
      seeds: () => (this.hasFixedSeeds ? fellows.map(({ name }) => `${node.deployment}-${name}`) : []),
      addressOf: (machine, port) => this.world.address(machine, port),
      onFatal,
    });
    this.#onStarted(node, host);
  }
}
