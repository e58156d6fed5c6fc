// Simulated hosts that run one group as nodes do: the real log, network, founding and keeper on the simulator's ports.
import { sleep } from '@grp/core';
import type { NodeAdvice, ServerReport } from '@grp/core/judgement';
import { createWorld, type Host, type World } from '@grp/sim';
import { openLog } from '@grp/storage';
import { createRaft, RaftNetwork, type Raft, type RaftOptions, type RaftStatus } from '../../src/index.ts';
import {
  answerAsMember,
  beginFromSnapshot,
  forkedMemory,
  Founding,
  goOnAlone,
  GroupManager,
  SessionedStateMachine,
  votersMax,
  votersMin,
} from '../../src/protocol.ts';

const port = 7_950;
const group = 'g';
const smallLog = { firstSegmentBytes: 16_384, entryBytesMax: 4_096, batchBytesMax: 4_096 };

/** How a node is started. */
export interface Flags {
  /** Nodes with the same cluster find each other, as by one DNS name. */
  cluster: string;
  join?: boolean;
  expect?: number;
  /** The first voters of a cluster file. */
  listed?: readonly string[];
  /** A release without ids and requests. */
  isOld?: boolean;
  /** Preview 3: it responds to requests without a view, and only an operator changes its group. */
  isPreview?: boolean;
  neverVotes?: boolean;
  label?: string;
  /** The node runs, but not the role of the group. */
  lacksRole?: boolean;
  /** Its log has so little room in reserve that it soon notices a full disk. */
  hasSmallLog?: boolean;
  quorumTimeoutMs?: number;
}

/** Mistakes that a test plants in the hosts. */
export interface Mistakes {
  admitsAll?: boolean;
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
  readonly keeper: GroupManager;
  readonly disk: Host['disk'];
  /** The applied commands. */
  commands: string[];
  /** Whether this process has been in recovery, and has ended it. */
  hasRecovered: boolean;
  raft: Raft | undefined;
  status(): RaftStatus | undefined;
  isReady(): boolean;
  /** Ends as on SIGTERM. */
  stop(): Promise<void>;
}

const encode = (value: unknown): Uint8Array => new TextEncoder().encode(JSON.stringify(value ?? null));
const decode = (bytes: Uint8Array): never => JSON.parse(new TextDecoder().decode(bytes)) as never;

async function save({ disk }: Host, file: string, value: unknown): Promise<void> {
  const [draft, bytes] = [`${file}.part`, encode(value)];
  await disk.write(draft, 0, bytes);
  await disk.truncate(draft, bytes.length);
  await disk.sync(draft);
  await disk.rename(draft, file);
  await disk.syncDirectory('');
}

async function load({ disk }: Host, file: string): Promise<undefined> {
  if (!(await disk.list('')).includes(file)) return undefined;
  return decode(await disk.read(file, 0, await disk.size(file))) ?? undefined;
}

interface Kept {
  readonly id: string;
  readonly bootstrap?: RaftOptions['bootstrap'];
  readonly lineage?: string;
  readonly former?: readonly string[];
  readonly formerLineage?: string | undefined;
}

/** The files of a disk. */
export type Image = ReadonlyMap<string, Uint8Array>;

function machineOf(app: { commands: string[] }) {
  return {
    apply: (command: Uint8Array) => (app.commands.push(decode(command)), new Uint8Array(0)),
    snapshot: () => encode(app.commands),
    restore: (bytes: Uint8Array) => void (app.commands = decode(bytes)),
  };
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
  /** The hosts whose state differs from that of the majority. */
  readonly differing = new Set<string>();
  #lineageCount = 0;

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
      return files;
    });
  }

  /** Replaces the disk of a host, which may be new. */
  install(name: string, image: Image): Promise<void> {
    const write = async ({ disk }: Host): Promise<void> => {
      for (const [file, bytes] of image) {
        await disk.write(file, 0, bytes);
        await disk.sync(file);
        await disk.syncDirectory(file.slice(0, file.lastIndexOf('/') + 1));
      }
    };
    return this.#offline(name, write, 'empty');
  }

  /** The real commands draw a random one, so no two restores or recoveries share it, not even on one node. */
  #newLineage(): string {
    return (++this.#lineageCount).toString(16).padStart(8, '0');
  }

  /** As `grp raft restore`. */
  restore(name: string, commands: readonly string[]): Promise<void> {
    const begin = async (host: Host): Promise<void> => {
      const { disk, clock, random } = host;
      await save(host, 'server.json', { id: name, lineage: this.#newLineage() });
      const log = await openLog({ disk, clock, exclusive: false });
      const content = new SessionedStateMachine(machineOf({ commands: [...commands] })).snapshot();
      await beginFromSnapshot(log, { id: name, position: { index: commands.length + 1, term: 1 }, content, random });
      await log.close();
    };
    return this.#offline(name, begin, 'empty');
  }

  /** As `grp raft recover`. */
  recover(name: string): Promise<void> {
    return this.#offline(name, async (host) => {
      const { disk, clock, random } = host;
      const { id, lineage, bootstrap } = (await load(host, 'server.json')) as unknown as Kept;
      const log = await openLog({ disk, clock, exclusive: false });
      const { configuration } = await goOnAlone(log, { id, stateMachine: machineOf({ commands: [] }), random });
      const former = Object.keys((configuration ?? bootstrap)?.addresses ?? {}).filter((other) => other !== id);
      await save(host, 'server.json', { id, lineage: this.#newLineage(), former, formerLineage: lineage });
      await save(host, 'group.json', {});
      await log.close();
    });
  }

  /** As `grp raft fork`. */
  fork(name: string): Promise<void> {
    return this.#offline(name, async (host) => {
      const kept = (await load(host, 'server.json')) as unknown as Kept;
      const memory = (await load(host, 'group.json')) ?? {};
      await save(host, 'group.json', forkedMemory(memory, host.random, host.clock.wallMs()));
      await save(host, 'server.json', { ...kept, lineage: this.flags.get(name)?.label });
    });
  }

  /** Starts a node, on a new host or again on its old one. */
  start(name: string, flags?: Flags, restart: { disk?: 'empty'; address?: 'new' } = {}): void {
    if (flags !== undefined) this.flags.set(name, flags);
    if (this.world.names.includes(name)) this.world.restart(name, restart);
    else this.world.addNode(name);
  }

  /** Stops nodes properly, all at the same moment. */
  async stop(...names: readonly string[]): Promise<void> {
    const left = new Set(names.filter((name) => this.isRunning(name)));
    const ended: string[] = [];
    for (const name of left)
      void this.host(name)
        .stop()
        .then(() => ended.push(name));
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

  #start(host: Host): GroupHost {
    const { name, clock, random, logger } = host;
    const { world, mistakes } = this;
    const flags = { ...(this.flags.get(name) as Flags) };
    flags.isOld ||= flags.isPreview === true;
    const streams = host.streams(port);
    const address = streams.self;
    const network = new RaftNetwork({ streams, clock, logger });
    const fail = (cause: unknown): void => void this.faults.push(`${name}: ${String(cause)}`);
    const ask = async (to: string, request: object) =>
      decode(await network.requests.ask(to, encode(request), 1_000, 'configurationIndex' in request));
    const others = (): readonly string[] =>
      (flags.listed ?? this.running.filter((other) => this.flags.get(other)?.cluster === flags.cluster)).filter(
        (other) => other !== name && world.names.includes(other),
      );
    const newcomer = (): Kept => ({ id: `${name}.${random.nextU32().toString(16).padStart(8, '0')}` });
    const firstVoters = (names: readonly string[]): Kept => {
      const addresses = Object.fromEntries(names.map((one) => [one, world.address(one, port)]));
      return { id: name, bootstrap: { voters: names, addresses } };
    };
    let closeLog = async (): Promise<void> => {};
    let wireName = group;
    const reported = new Map<string, string>();
    const reopen = (kept: Kept, origin: 'stored' | 'new'): void => {
      const { raft } = app;
      app.raft = undefined;
      raft
        ?.stop()
        .then(closeLog)
        .then(() => open(kept, origin))
        .catch(fail);
    };
    const open = async (kept: Kept, origin: 'founded' | 'stored' | 'new'): Promise<void> => {
      wireName = kept.lineage === undefined ? group : `${group}+${kept.lineage}`;
      if (flags.isOld !== true) await keeper.identify(kept, origin, await load(host, 'group.json'));
      await save(host, 'server.json', kept);
      const config = flags.hasSmallLog === true ? smallLog : {};
      const log = await openLog({ disk: host.disk, clock, exclusive: false, config });
      closeLog = () => log.close();
      const stateMachine = machineOf(app);
      const groupId = flags.isOld === true || mistakes.admitsAll === true ? {} : { groupId: keeper.groupId };
      const raft = createRaft(
        { log, network, clock, random },
        {
          id: kept.id,
          ...(kept.bootstrap && { bootstrap: kept.bootstrap }),
          ...groupId,
          ...(flags.quorumTimeoutMs !== undefined && { config: { quorumTimeoutMs: flags.quorumTimeoutMs } }),
          group: wireName,
          clients: true,
          stateMachine,
        },
      );
      raft.on((event) => {
        if (event.type === 'fault') fail(event.error);
        if (event.type === 'recovered') app.hasRecovered = true;
        if (event.type === 'called' && kept.lineage === undefined && app.status()?.term === 0 && !kept.bootstrap)
          reopen({ id: kept.id, lineage: event.group.slice(group.length + 1) }, 'stored');
        if (event.type === 'role' || event.type === 'configuration') keeper.notice();
      });
      await raft.start();
      app.raft = raft;
      keeper.notice();
    };
    const keeper: GroupManager = new GroupManager(
      {
        clock,
        random: random.fork('keeper'),
        logger,
        raft: () => app.raft,
        surroundings: () => ({
          contacts: others().map((other) => world.address(other, port)),
          members: Object.keys(app.status()?.configuration.addresses ?? {}).flatMap(
            (id) => network.addressOf(wireName, id) ?? [],
          ),
          announced: [],
          isDiskFull: this.#fullDisks.has(name),
          isAside: this.differing.has(name),
        }),
        ask,
        save: (memory) => save(host, 'group.json', memory),
        // As a node does, it passes on only news, because each call makes the network begin again at its first address.
        learn: (id, learned) => {
          if (reported.get(`${wireName} ${id}`) !== learned) network.learn(wireName, id, [learned]);
          reported.set(`${wireName} ${id}`, learned);
        },
        startOver: () => reopen(newcomer(), 'new'),
        onPoll: () => {
          if (mistakes.ignoresOriginal !== true && keeper.conflict()?.isFinal === true) app.raft?.stop().catch(fail);
        },
        onFatal: fail,
      },
      {
        group,
        name,
        address,
        label: flags.label ?? '',
        hasSeeds: flags.join === true,
        neverVotes: flags.neverVotes,
        voters: {
          min: Math.max(votersMin, flags.expect ?? 0, flags.listed?.length ?? 0),
          max: mistakes.votersMax ?? votersMax,
        },
      },
    );
    const app: GroupHost = {
      keeper,
      disk: host.disk,
      commands: [],
      hasRecovered: false,
      raft: undefined,
      status() {
        try {
          return app.raft?.status();
        } catch {
          return undefined;
        }
      },
      isReady() {
        const status = app.status();
        if (status?.isCaughtUp !== true || keeper.isRemoved) return false;
        if (flags.isOld === true || mistakes.ignoresRival === true || mistakes.ignoresOriginal === true) return true;
        return !keeper.isChecking && keeper.conflict() === undefined;
      },
      async stop() {
        if (mistakes.stopsAtOnce !== true) await Promise.race([keeper.leave(), sleep(clock, 3_000)]);
        await keeper.stop();
        await app.raft?.stop();
      },
    };
    this.#hosts.set(name, app);
    if (flags.lacksRole === true) {
      network.requests.answer = () => encode({ node: name, id: null, peer: address, wantsIn: false });
      return app;
    }

    let founding: Founding | undefined;
    let pledge: Parameters<typeof answerAsMember>[1];
    if (!flags.isOld)
      network.requests.answer = async (bytes) => {
        const request: { founding?: Parameters<Founding['answer']>[0] } = decode(bytes);
        if (request.founding === undefined) return encode(keeper.answer(request as never));
        const status = app.status();
        if (status === undefined) return encode(await founding?.answer(request.founding));
        const knowsGroup = status.configuration.voters.length > 0 || keeper.finalId !== undefined;
        return encode(knowsGroup ? answerAsMember(request.founding, pledge) : { kind: 'none' });
      };
    if (flags.isPreview === true)
      network.requests.answer = () =>
        encode({ node: name, id: app.status()?.id ?? null, peer: address, wantsIn: false, hasRemovedYou: false });
    const found = async (expect: number): Promise<Kept> => {
      founding = new Founding(
        {
          clock,
          peers: () => others().map((other) => ({ name: other, address: world.address(other, port) })),
          save: (memory) => save(host, 'founding.json', memory).then(() => void (pledge = memory)),
          ask: (to, request) =>
            ask(to.address, { founding: request }).then(
              (response) => response ?? undefined,
              () => undefined,
            ),
        },
        { self: { name, address }, expect, random: random.fork('founding'), memory: pledge },
      );
      keeper.look();
      founding.start();
      const result = await founding.result;
      return result.type === 'founded' ? firstVoters(result.round.members.map((member) => member.name)) : newcomer();
    };
    const begin = async (): Promise<Kept> => {
      const { listed, expect, join, isOld } = flags;
      if (isOld === true && join === true && listed === undefined) return { id: name };
      if (flags.neverVotes === true) return newcomer();
      if (listed === undefined)
        return expect !== undefined ? found(expect) : join === true ? newcomer() : firstVoters([name]);
      const isFirst =
        isOld === true || mistakes.alwaysFirstVoter === true || (await keeper.mayBeFirstVoter(listed.length));
      return isFirst ? firstVoters(listed) : newcomer();
    };
    (async () => {
      pledge = await load(host, 'founding.json');
      const stored = await load(host, 'server.json');
      if (stored !== undefined) return open(stored, 'stored');
      const kept = await begin();
      if (mistakes.alwaysFirstVoter === true) return open(kept, 'stored');
      return open(kept, kept.bootstrap === undefined ? 'new' : 'founded');
    })().catch(fail);
    return app;
  }
}
