// Simulated hosts that run one group with the server, the directory and the founder of a node. Previews are stubs.
import { createHash } from 'node:crypto';
import { defined, sleep, type NodeAdvice, type ServerReport } from '@grp/core/internal';
import { createWorld, type Host, type World } from '@grp/sim';
import { openLog } from '@grp/storage';
import { simulatedFolder, simulatedServer, type SimulatedServer } from '@grp/testkit/simulated-raft';
import type { LevelMarks } from '@grp/testkit/simulated-system';
import { createRaft, type Raft, type RaftStatus, type StateMachine } from '../../src/index.ts';
import { levelMin } from '../../src/managed/level/rules.ts';
import { statusOf } from '../../src/managed/status.ts';
import { firstIdentity, type FounderOptions } from '../../src/nodejs/founder.ts';
import type { ManagedServer } from '../../src/nodejs/managed-server.ts';
import { continueAlone, restoreInto } from '../../src/nodejs/new-group.ts';
import type { Identity, ServerFolder } from '../../src/nodejs/server-folder.ts';
import { forkedMemory } from '../../src/managed/group/group-id.ts';
import type { GroupManager } from '../../src/managed/group/manager.ts';
import { votersMax, votersMin } from '../../src/managed/group/votes.ts';
import { SessionedStateMachine } from '../../src/protocol.ts';

const port = 7_950;
const group = 'g';
const smallLog = { firstSegmentBytes: 16_384, entryBytesMax: 4_096, batchBytesMax: 4_096 };

/** How a node is started. */
export interface Flags {
  /** Nodes with the same cluster find each other, as by one DNS name. */
  cluster: string;
  /** The name of the node (default: that of its host). */
  name?: string;
  join?: boolean;
  /** The hosts in `--join` (default: those of the cluster file, or with `join` all running hosts of the cluster). */
  seeds?: readonly string[];
  expect?: number;
  /** The first voters of a cluster file. */
  listed?: readonly string[];
  /** Writes the directory of a preview, without a group id. Only an operator changes its group. */
  isPreview?: boolean;
  neverVotes?: boolean;
  label?: string;
  /** The node runs, but not the role of the group. */
  lacksRole?: boolean;
  /** Its log has so little room in reserve that it soon notices a full disk. */
  hasSmallLog?: boolean;
  quorumTimeoutMs?: number;
  formatLevelMax?: number;
  caughtUpEntries?: number;
  /** Its server says that all commands are the group's own bookkeeping. */
  isUnused?: boolean;
  /** Its state machine needs this long to restore a snapshot. */
  loadMs?: number;
}

/** Mistakes that a test plants in the hosts. */
export interface Mistakes {
  ignoresRival?: boolean;
  /** A copy of a directory continues beside its original. */
  ignoresOriginal?: boolean;
  stopsAtOnce?: boolean;
  votersMax?: number;
  alwaysFirstVoter?: boolean;
  /** Changes the facts before they are judged, or the advice afterwards. */
  report?: (report: ServerReport) => ServerReport;
  advice?: (advice: NodeAdvice) => NodeAdvice;
}

export interface GroupHost {
  readonly server: ManagedServer;
  readonly folder: ServerFolder;
  readonly keeper: GroupManager;
  readonly founder: SimulatedServer['founder'];
  readonly disk: Host['disk'];
  /** The applied commands. */
  commands: string[];
  /** Whether this process has been in recovery, and has ended it. */
  hasRecovered: boolean;
  readonly raft: Raft | undefined;
  status(): RaftStatus | undefined;
  isReady(): boolean;
  /** Ends as on SIGTERM. */
  stop(): Promise<void>;
}

const encode = (value: unknown): Uint8Array => new TextEncoder().encode(JSON.stringify(value ?? null));
const decode = (bytes: Uint8Array): never => JSON.parse(new TextDecoder().decode(bytes)) as never;

/** The content of a disk. */
export interface Image {
  readonly files: ReadonlyMap<string, Uint8Array>;
  readonly marks: LevelMarks;
}

/** A list of commands. If `isOdd` says so, its response is wrong. */
function machineOf(app: { commands: string[] }, isOdd = (): boolean => false): StateMachine {
  return {
    apply(command) {
      // The entries that raise the format level are no JSON.
      if (command[0] !== 0xff) app.commands.push(decode(command));
      return new Uint8Array(Number(isOdd()));
    },
    snapshot: () => encode(app.commands),
    restore: (bytes) => void (app.commands = decode(bytes)),
  };
}

/** Runs a server of a release that has no group ids and no levels. */
async function startPreview(
  host: Host,
  { folder, network }: SimulatedServer,
  first: () => Identity,
  machine: StateMachine,
) {
  const { disk, clock, random } = host;
  const { id, bootstrap } = (await folder.readIdentity()) ?? first();
  const log = await openLog({ disk, clock, exclusive: false });
  await folder.writeIdentity({ id, bootstrap });
  const options = { id, ...(bootstrap && { bootstrap }), group, clients: true, stateMachine: machine };
  const raft = createRaft({ log, network, clock, random }, options);
  await raft.start();
  return raft;
}

/** A platform that starts and stops nodes. */
export class Platform {
  readonly world: World<GroupHost>;
  readonly flags = new Map<string, Flags>();
  /** Errors that would end a node, such as a broken invariant. */
  readonly faults: string[] = [];
  readonly mistakes: Mistakes;
  readonly #hosts = new Map<string, GroupHost>();
  readonly #fullDisks = new Set<string>();
  /** The hosts whose state machines give wrong responses. */
  readonly differing = new Set<string>();
  readonly #marks = new Map<string, LevelMarks>();

  /** What the next process does instead of running a node. */
  #task: ((host: Host) => unknown) | undefined;

  constructor(seed: number, mistakes: Mistakes = {}) {
    this.mistakes = mistakes;
    this.world = createWorld<GroupHost>({
      seed,
      nodes: [],
      start: (host) => (this.#task ?? ((own) => this.#start(own)))(host) as GroupHost,
    });
  }

  #marksOf(name: string): LevelMarks {
    const marks = this.#marks.get(name) ?? new Map();
    this.#marks.set(name, marks);
    return marks;
  }

  #folderOf(host: Host): ServerFolder {
    return simulatedFolder(host, group, this.#marksOf(host.name));
  }

  /** Kills the node, and works on its disk. The node stays down. */
  async #offline<Result>(name: string, work: (host: Host) => Promise<Result>, disk?: 'empty'): Promise<Result> {
    let result = undefined as Promise<Result> | undefined;
    let isDone = false;
    this.#task = (host) => void (result = work(host)).finally(() => (isDone = true)).catch(() => {});
    this.start(name, undefined, disk && { disk });
    this.#task = undefined;
    this.#hosts.delete(name);
    await this.world.runUntil(() => isDone, { withinMs: 10_000 });
    this.world.crash(name);
    return result as Promise<Result>;
  }

  /** Kills the node, and copies its disk. */
  image(name: string): Promise<Image> {
    return this.#offline(name, async ({ disk }) => {
      const files = new Map<string, Uint8Array>();
      for (const file of await disk.list('')) files.set(file, await disk.read(file, 0, await disk.size(file)));
      return { files, marks: new Map(this.#marksOf(name)) };
    });
  }

  /** Replaces the disk of a host, which may be new. */
  install(name: string, image: Image): Promise<void> {
    const write = async ({ disk }: Host): Promise<void> => {
      this.#marks.set(name, new Map(image.marks));
      for (const [file, bytes] of image.files) {
        await disk.write(file, 0, bytes);
        await disk.sync(file);
        await disk.syncDirectory(file.slice(0, file.lastIndexOf('/') + 1));
      }
    };
    return this.#offline(name, write, 'empty');
  }

  /** As `grp raft restore`. Without `ancestry`, the backup is one of 0.10.0. */
  async restore(name: string, commands: readonly string[], ancestry?: readonly string[]): Promise<void> {
    const content = new SessionedStateMachine(machineOf({ commands: [...commands] })).snapshot();
    const beginning = { id: name, position: { index: commands.length + 1, term: 1 }, content };
    await this.#offline(
      name,
      (host) => restoreInto(this.#folderOf(host), { ...beginning, random: host.random }, ancestry),
      'empty',
    );
  }

  /** As `grp raft recover`. */
  recover(name: string): Promise<void> {
    return this.#offline(name, async (host) => {
      const folder = this.#folderOf(host);
      const lineage = folder.system.randomDigits();
      await continueAlone(folder, {
        identity: (await folder.readIdentity()) as Identity,
        lineage,
        stateMachine: machineOf({ commands: [] }),
        replacesGroup: true,
        keepIn: `/set-aside/${lineage}`,
        prepare: async () => [],
      });
    });
  }

  /** As `grp raft fork`. */
  fork(name: string): Promise<void> {
    return this.#offline(name, async (host) => {
      const folder = this.#folderOf(host);
      const { id, bootstrap } = (await folder.readIdentity()) as Identity;
      const lineage = createHash('sha256')
        .update(this.flags.get(name)?.label ?? '')
        .digest('hex')
        .slice(0, 8);
      await folder.saveMemory(forkedMemory(await folder.readMemory(), host.random, host.clock.wallMs()));
      await folder.writeIdentity({ id, bootstrap, lineage });
    });
  }

  /** Starts a node, on a new host or again on its old one. */
  start(name: string, flags?: Flags, restart: { disk?: 'empty'; address?: 'new' } = {}): void {
    if (flags !== undefined) this.flags.set(name, flags);
    if (restart.disk === 'empty') this.#marks.delete(name);
    if (this.world.names.includes(name)) this.world.restart(name, restart);
    else this.world.addNode(name);
  }

  /** Stops nodes properly, all at the same moment. */
  async stop(...names: readonly string[]): Promise<void> {
    const left = new Set(names.filter((name) => this.isRunning(name)));
    const ended: string[] = [];
    for (const name of left) {
      void this.host(name)
        .stop()
        .then(() => ended.push(name));
    }
    const deadline = this.world.now + 6_000;
    while (left.size > 0) {
      await this.world.runUntil(() => ended.length > 0 || this.world.now >= deadline, { withinMs: 7_000 });
      for (const name of ended.length > 0 ? ended.splice(0) : [...left]) {
        if (left.delete(name) && this.isRunning(name)) this.world.crash(name);
      }
    }
  }

  /** Fills or frees the disk of a host. Its node notices this, as a real one does by its regular check. */
  setFull(name: string, isFull: boolean): void {
    this.world.disk(name).setFaults({ full: isFull });
    if (isFull) this.#fullDisks.add(name);
    else this.#fullDisks.delete(name);
  }

  isRunning(name: string): boolean {
    return this.world.names.includes(name) && this.world.state(name) !== 'crashed' && this.#hosts.has(name);
  }

  get running(): readonly string[] {
    return this.world.names.filter((name) => this.isRunning(name));
  }

  host(name: string): GroupHost {
    return this.#hosts.get(name) as GroupHost;
  }

  /** The other nodes that the cluster file or the membership names, with their addresses. */
  #nodesAround(name: string, { listed, cluster }: Flags): readonly (readonly [string, string])[] {
    const { world } = this;
    const names = listed ?? this.running.filter((other) => this.flags.get(other)?.cluster === cluster);
    return names
      .filter((other) => other !== name && world.names.includes(other))
      .map((other) => [this.flags.get(other)?.name ?? other, world.address(other, port)]);
  }

  #founderOptions(host: string, { name = host, listed = [], join, expect, neverVotes }: Flags): FounderOptions {
    const addressOf = (id: string): string => this.world.address(id, port);
    return {
      self: { name, address: addressOf(host) },
      // The test may add a listed host only after this one.
      cluster: listed.map((id) => ({
        id,
        get peer() {
          return addressOf(id);
        },
      })),
      hasSeeds: join === true,
      expect,
      neverVote: neverVotes,
    };
  }

  #newServer(host: Host, flags: Flags, stateMachine: StateMachine, onRecovered: () => void): SimulatedServer {
    const { name } = host;
    const { expect = 0, listed = [], quorumTimeoutMs, formatLevelMax, caughtUpEntries } = flags;
    const nodes = () => this.#nodesAround(name, flags);
    const seeds = () => {
      // `Operator.found` takes the seeds away from running nodes, so read the current ones.
      const named = this.flags.get(name)?.seeds ?? flags.listed ?? (flags.join === true ? undefined : []);
      return this.#nodesAround(name, { ...flags, ...(named && { listed: named }) }).map(([, address]) => address);
    };
    return simulatedServer(
      { ...host, name: flags.name ?? name },
      {
        streams: host.streams(port),
        marks: this.#marksOf(name),
        nodes,
        seeds: {
          entries: flags.seeds ?? [],
          locate: async (seed) => [seed === name ? [] : [this.world.address(seed, port)]],
        },
        founder: this.#founderOptions(name, flags),
        ports: {
          newestLevel: levelMin + 1,
          surroundings: () => ({
            contacts: [...new Set([...nodes().map(([, address]) => address), ...seeds()])],
            seeds: seeds(),
            isDiskFull: this.#fullDisks.has(name),
          }),
          onEvent: (event) => void (event.type === 'recovered' && onRecovered()),
          onFatal: (cause) => this.#fail(name, cause),
        },
        server: {
          group,
          label: flags.label ?? '',
          voters: { min: Math.max(votersMin, expect, listed.length), max: this.mistakes.votersMax ?? votersMax },
          stateMachine,
          isUnused: () => flags.isUnused === true,
          state: {},
          raft: { clients: true, config: defined({ quorumTimeoutMs, formatLevelMax, caughtUpEntries }) },
          log: flags.hasSmallLog === true ? smallLog : {},
          recoverCommand: 'grp raft recover',
        },
      },
    );
  }

  #fail(name: string, cause: unknown): void {
    this.faults.push(`${name}: ${String(cause)}`);
  }

  #start(host: Host): GroupHost {
    const { name, clock } = host;
    const { mistakes } = this;
    const flags = this.flags.get(name) as Flags;
    const { isPreview = false } = flags;
    const state = { commands: [], hasRecovered: false };
    const machine = machineOf(state, () => this.differing.has(name));
    const restore: StateMachine['restore'] = (...piece) =>
      sleep(clock, flags.loadMs ?? 0).then(() => machine.restore(...piece));
    const loading = flags.loadMs === undefined ? machine : { ...machine, restore };
    const simulated = this.#newServer(host, flags, loading, () => (state.hasRecovered = true));
    const { server, folder, network } = simulated;
    const { manager } = server;
    let oldRaft: Raft | undefined;

    const app: GroupHost = Object.defineProperty(
      Object.assign(state, {
        server,
        folder,
        keeper: manager,
        founder: simulated.founder,
        disk: host.disk,
        raft: undefined,
        status: () => (isPreview ? statusOf(() => oldRaft) : server.status()),
        isReady: () => (isPreview ? app.status()?.isCaughtUp === true : server.notReady() === undefined),
        async stop() {
          if (mistakes.stopsAtOnce !== true) await Promise.race([manager.leave(), sleep(clock, 3_000)]);
          await simulated.stop();
          await oldRaft?.close();
        },
      }),
      'raft',
      { get: () => oldRaft ?? server.current },
    );
    this.#hosts.set(name, app);

    if (mistakes.ignoresRival === true || mistakes.ignoresOriginal === true) manager.conflict = () => undefined;
    const options = this.#founderOptions(name, flags);
    const absent = { node: name, id: null, peer: options.self.address, wantsIn: false, hasRemovedYou: false };
    if (flags.lacksRole === true) network.requests.answer = () => encode(absent);
    else if (isPreview) network.requests.answer = undefined;

    const start = async (): Promise<void> => {
      const first = (): Identity => firstIdentity(options, folder);
      if (isPreview) oldRaft = await startPreview(host, simulated, () => ({ ...first(), id: name }), machine);
      else {
        if (mistakes.alwaysFirstVoter === true && (await folder.readIdentity()) === undefined) {
          await folder.withLog(() => folder.writeIdentity(first()));
        }
        await simulated.start();
      }
    };
    if (flags.lacksRole !== true) start().catch((cause: unknown) => this.#fail(name, cause));
    return app;
  }
}
