// Two file stores with the same server names, and without labels or keys, under a seeded operator. The nodes' own clients write
// all the time. No acknowledged file may be lost or stored by the other deployment, unless a recovery has given it up.
import { below, causeText, chance, pick, shuffle, sleep } from '@grp/core/internal';
import type { Host, SeedOutcome } from '@grp/sim';
import { missingCopies } from '../../src/master/departure.ts';
import { Machines, noFiles, type Image, type Placement } from './simulated-machines.ts';
import { paths, recoverNode, renewRecord, type SimulatedNode } from './simulated-node.ts';

/** What the operator does to the deployment `own`. Afterwards, all nodes run on their own machines again. */
type Episode = (run: Run, own: readonly Placement[], other: readonly Placement[]) => Promise<void>;

interface Run {
  readonly machines: Machines;
  /** The names that a deployment must keep. Each begins with the name of its deployment. */
  readonly acknowledged: Set<string>;
  /** The names of all puts, whatever their outcome. */
  readonly tried: string[];
  readonly violations: Set<string>;
  readonly counts: Record<string, number>;
  /** While a store lacks its disks or its metadata, the applications store nothing that must stay. */
  isPaused: boolean;
  /** The nodes whose mark the operator has deleted. That has no fsync, so a power failure can bring its warning back. */
  readonly givenUp: Set<Placement>;
}

const deployments = ['production', 'staging'];
/** Longer than two reports and the time for which a master waits before it has content without a name deleted. */
const exposedMs = 6_000;

const episodes: Readonly<Record<string, Episode>> = {
  async restart({ machines }, own) {
    const { world } = machines;
    const nodes = own.slice(0, 1 + below(world.random, 3));
    await machines.stop(nodes, pick(world.random, ['gracefully', 'process', 'host'] as const));
    for (const { machine } of nodes) {
      world.disk(machine).setFaults({ slowMs: pick(world.random, [0, 20, 100]) as number });
    }
    machines.start(...nodes);
    await world.run(3_000);
    for (const { machine } of nodes) world.disk(machine).setFaults({});
  },

  async 'empty disk'({ machines }, [node]) {
    const lost = node as Placement;
    await machines.stop([lost], 'host');
    await machines.replace(lost.machine, noFiles, pick(machines.world.random, ['', paths.metadata, paths.content]));
    machines.start(lost);
  },

  /** The disks with the content of one node of each deployment, or of all, are attached to the wrong machines for a while. */
  async 'exchanged disks'(run, own, other) {
    const { machines } = run;
    const count = pick(machines.world.random, [1, 3]) as number;
    const nodes = [...own.slice(0, count), ...other.slice(0, count)];
    const exchange = async (): Promise<void> => {
      await machines.stop(nodes);
      for (let at = 0; at < count; at++) {
        await machines.exchange((own[at] as Placement).machine, (other[at] as Placement).machine, paths.content);
      }
      machines.start(...nodes);
    };
    run.isPaused = count > 1;
    await exchange();
    await machines.world.run(exposedMs);
    await exchange();
  },

  /** All servers lose their metadata and found a new store. An old copy turns up first, and then the newest one. */
  async 'lost metadata'(run, own) {
    const { machines } = run;
    const copies = async (): Promise<readonly Image[]> => {
      await machines.stop(own);
      const images: Image[] = [];
      for (const { machine } of own) images.push(await machines.copy(machine, paths.metadata));
      return images;
    };
    const startWith = async (images: readonly Image[]): Promise<void> => {
      await machines.stop(own);
      for (const [at, { machine }] of own.entries()) {
        await machines.replace(machine, images[at] ?? noFiles, paths.metadata);
      }
      machines.start(...own);
    };
    const old = await copies();
    machines.start(...own);
    await machines.world.run(4_000);
    run.isPaused = true;
    const newest = await copies();
    for (const images of [[], old]) {
      await startWith(images);
      await machines.world.run(exposedMs);
    }
    await startWith(newest);
  },

  /** Two nodes are down, and a node of the other deployment has the address of one. They return, or the third is recovered. */
  async 'reused address'(run, own, other) {
    const { machines } = run;
    const { world } = machines;
    const [survivor, down, third] = own as [Placement, Placement, Placement];
    const mover = other[0] as Placement;
    const home = mover.machine;
    const move = async (to: string): Promise<void> => {
      await machines.stop([mover], 'gracefully');
      await machines.exchange(home, down.machine);
      mover.machine = to;
      machines.start(mover);
    };
    // A recovered group replaces one without a leader for good, if their nodes join each other.
    const hasLineage = machines.nodes.some(({ running }) => running?.server.identity?.lineage !== undefined);
    machines.hasFixedSeeds = !hasLineage && chance(world.random, 0.5);
    await machines.stop([down, third], 'host');
    const surviving = namesOf(run, survivor).filter((name) => hasFile(survivor.running as SimulatedNode, name));
    await move(down.machine);
    await world.run(exposedMs + below(world.random, 8_000));
    const last = survivor.running as SimulatedNode;
    if (last.server.conflict !== undefined) count(run, 'fenced');
    for (const name of surviving.filter((one) => !hasFile(last, one))) {
      run.violations.add(`the last server has deleted ${name}`);
    }
    checkNames(run, other[1] as Placement);
    await machines.stop([survivor]);
    machines.hasFixedSeeds = false;
    await move(home);
    if (chance(world.random, 0.5)) await recover(run, own, surviving);
    machines.start(...own);
  },
};

/** The steps of the manual. They give up the files that the first node has lacked. */
async function recover(
  run: Run,
  [first, ...others]: readonly Placement[],
  surviving: readonly string[],
): Promise<void> {
  const { machines, acknowledged } = run;
  const survivor = first as Placement;
  count(run, 'recover');
  for (const name of namesOf(run, survivor)) if (!surviving.includes(name)) acknowledged.delete(name);
  await machines.offline(survivor.machine, recoverNode);
  for (const { machine } of others) {
    const keepsFiles = chance(machines.world.random, 0.5);
    await machines.replace(machine, noFiles, keepsFiles ? paths.metadata : '');
    if (keepsFiles) await machines.offline(machine, renewRecord);
  }
}

/** Runs some episodes, and then reads every acknowledged file. @param kinds default: two that the seed chooses */
export async function twoStoresRun(seed: number, kinds?: readonly string[]): Promise<SeedOutcome> {
  const machines = new Machines(seed, deployments, (node, host) => void write(run, node, host));
  const run: Run = {
    machines,
    acknowledged: new Set(),
    tried: [],
    violations: new Set(),
    counts: {},
    isPaused: false,
    givenUp: new Set(),
  };
  const { world } = machines;
  const { random } = world;
  try {
    machines.start(...machines.nodes);
    await settle(run, 'the founding');
    await world.run(2_000 + below(random, 2_000));
    for (let at = 0; at < (kinds?.length ?? 2); at++) {
      const kind = kinds?.[at] ?? (pick(random, Object.keys(episodes)) as string);
      const [own = [], other = []] = shuffle(random, deployments).map((one) => shuffle(random, machines.of(one)));
      count(run, kind);
      await episodes[kind]?.(run, own, other);
      await settle(run, kind);
    }
    await checkFiles(run);
  } catch (cause) {
    run.violations.add(causeText(cause));
  }
  const violations = [...machines.faults, ...run.violations].map((message) => ({ checker: 'two stores', message }));
  return { traceHash: world.traceHash(), violations: violations.slice(0, 5), counts: run.counts };
}

function count({ counts }: Run, what: string): void {
  counts[what] = (counts[what] ?? 0) + 1;
}

function namesOf({ acknowledged }: Run, { deployment }: Placement): readonly string[] {
  return [...acknowledged].filter((name) => name.startsWith(deployment));
}

function hasFile({ meta: { state }, store }: SimulatedNode, name: string): boolean {
  const blob = state.newest(name)?.blob;
  return blob !== undefined && (store.has(blob) || state.inline.get(blob) !== undefined);
}

/** Every second file is too large for a log entry. */
function contentOf(name: string): Buffer {
  return Buffer.alloc(/[02468]$/.test(name) ? 17_000 : 100, name);
}

/** The application on a node. It also replaces a file again and again, which leaves tombstones. */
async function write(run: Run, { deployment, running }: Placement, { clock, random }: Host): Promise<void> {
  const { client } = running as SimulatedNode;
  for (;;) {
    await sleep(clock, 500 + below(random, 2_000));
    await client.put('scratch', Buffer.from(deployment), { keep: 1 }).catch(() => {});
    if (run.isPaused) continue;
    const name = `${deployment}/${run.tried.length}`;
    run.tried.push(name);
    try {
      await client.put(name, contentOf(name));
      run.acknowledged.add(name);
      count(run, 'put');
    } catch {
      count(run, 'failed put');
    }
  }
}

/** Why the operator must not go on yet; undefined: the node is ready, it votes, and its disk has its replicas. */
function obstacleAt({ running }: Placement): string | undefined {
  if (running === undefined) return 'it is down';
  const { server, meta, registration } = running;
  const { id = '', configuration } = server.status() ?? {};
  const voters = configuration?.voters ?? [];
  const missing = missingCopies(meta.state, server.manager.nodeOf(id), registration.incarnation);
  const unready = server.notReady();
  if (unready !== undefined) return unready.reason;
  if (voters.length !== 3 || !voters.includes(id)) return `the voters are ${voters.join(', ')}`;
  if (missing === undefined) return 'its file server has not joined';
  return missing.versions === 0 ? undefined : `it lacks ${missing.versions} replicas`;
}

/** Waits until both deployments serve. The operator then gives up the content of which nodes warn, and the warnings must end. */
async function settle(run: Run, after: string): Promise<void> {
  const { world, nodes } = run.machines;
  const wait = { withinMs: 40_000, everyMs: 250 };
  const obstacles = () =>
    nodes.flatMap((node) => {
      const obstacle = obstacleAt(node);
      return obstacle === undefined ? [] : `${node.deployment} ${node.name}: ${obstacle}`;
    });
  await world
    .runUntil(() => obstacles().length === 0, wait)
    .catch((cause: unknown) => {
      throw new Error(`After ${after}: ${obstacles().join('; ')}. ${causeText(cause)}`);
    });
  run.isPaused = false;
  await world.run(1_500);

  const warning = nodes.filter((node) => node.running?.unnamed.warning() !== undefined && !run.givenUp.has(node));
  const mayWarn = after === 'exchanged disks' || after === 'lost metadata';
  if (warning.length > 0 && !mayWarn) run.violations.add(`a node warns of content without a name after ${after}`);
  const giveUp = (): boolean => {
    const keeping = nodes.filter(({ running }) => running?.unnamed.isKeeping === true);
    for (const node of keeping) {
      run.givenUp.add(node);
      void node.running?.mark.remove();
    }
    return keeping.length === 0;
  };
  await world.runUntil(giveUp, { ...wait, what: `all nodes collect garbage after ${after}` });
}

function checkNames({ tried, violations }: Run, { deployment, running }: Placement): void {
  const foreign = tried.filter(
    (name) => !name.startsWith(deployment) && running?.meta.state.newest(name) !== undefined,
  );
  for (const name of foreign) violations.add(`${deployment} has stored ${name}`);
}

async function checkFiles(run: Run): Promise<void> {
  const { machines, violations } = run;
  const { world } = machines;
  run.isPaused = true;
  for (const deployment of deployments) {
    const node = pick(world.random, machines.of(deployment)) as Placement;
    const { client } = node.running as SimulatedNode;
    checkNames(run, node);

    const read = async (name: string): Promise<void> => {
      const found = await client.read(name).catch(causeText);
      if (typeof found === 'string') violations.add(`${name} is lost: ${found}`);
      else if (!contentOf(name).equals(found)) violations.add(`${name} has other content`);
      count(run, 'read');
    };
    let isDone = false;
    void Promise.all(namesOf(run, node).map(read)).then(() => (isDone = true));
    await world.runUntil(() => isDone, { withinMs: 60_000 });
  }
}
