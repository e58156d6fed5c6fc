import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { type Address, type Cancel, type Millis, sleep } from '@grp/core';
import { withResolvers } from '@grp/core/compat';
import {
  createRaft,
  type Raft,
  type RaftEvent,
  type RaftNetwork,
  type RaftStatus,
  type RoleName as RaftRole,
  type ServerId,
  type StateMachine,
  type Term,
} from '@grp/raft';
import {
  answerAsMember,
  Founding,
  movedSteps,
  type FoundingAnswer,
  type FoundingMemory,
  type FoundingPeer,
  type FoundingQuestion,
  type PeerRequests,
} from '@grp/raft/protocol';
import { openLog, type Log, type SnapshotReader } from '@grp/storage';
import { makeFolder, nodeDisk, type NodeDisk } from '@grp/storage/node';
import { type DataDir, readOwnText, writeAtomically } from '../data-dir.ts';
import type { NodeContext } from '../options.ts';
import { nodeOfServer, type RoleName, type RoleStop, type Unready } from '../ports.ts';
import {
  beginSealed,
  forgetUnused,
  identify,
  lineageToAdopt,
  logFolder,
  newcomer,
  readIdentity,
  wireGroup,
  writeIdentity,
  type Beginning,
  type Identity,
  type Kept,
} from './identity.ts';
import { type followClusterFile, majorityWatch, nextSteps, type RunningServer } from './group-care.ts';
import { nodeError } from '../errors.ts';
import { askNode, type NodeQuestion, type ServerFacts } from './questions.ts';
import { httpPlace, ownClientAddress, ServerDirectory, type ServerPlace } from './server-directory.ts';
import { placesOf } from '../swim/swim-requests.ts';
import { settlesWithin } from '../waiting.ts';

export interface OpenOptions {
  /** Decides the server's identity if its folder is empty (default: from the cluster file and the seeds). */
  readonly begin?: Beginning | undefined;
  /** Describes an applied entry for recordings. */
  readonly describe?: ((command: Uint8Array, answer: Uint8Array) => readonly string[]) | undefined;
  /** Memory for the newest entries, for followers that are slightly behind (default: that of storage and raft). */
  readonly cacheBytesMax?: number | undefined;
  /** The role whose port the clients of this group use (default: there are no clients). */
  readonly clientRole?: RoleName | undefined;
  /**
   * The newest version of commands that this release understands (default 1). Propose commands of a newer version only
   * when `HostedGroup.commandVersion` has reached it, because servers of older releases would refuse them.
   */
  readonly commandVersion?: number | undefined;
  /** Whether nodes can send commands over the port of raft (default false). */
  readonly servesClients?: boolean | undefined;
  /**
   * For a role that knows its servers itself: those that run, and how many should vote. Default: the group finds them, if
   * the nodes have created it without a cluster file.
   */
  readonly ownServers?: { readonly running: () => readonly RunningServer[]; readonly votersWanted: number } | undefined;
}

interface GroupParts extends NodeContext, OpenOptions {
  readonly dataDir: DataDir;
  readonly cluster: ReturnType<typeof followClusterFile> | undefined;
}

const schema = 'grp.raft.founding/1';
const fileBytesMax = 262_144;
const answerTimeoutMs = 1_000;
const snapshotPollMs = 20;

type GroupFounder = Awaited<ReturnType<typeof openFounder>>;

/**
 * Creates a group together with the nodes that swim knows, if there is no cluster file. This node's promises are stored
 * in `founding.json` next to the log, so that a crash in between does not lead to a second group.
 * @throws GrpError NODE_DATA_DIR_UNUSABLE if the stored promises cannot be read
 */
async function openFounder(context: NodeContext, group: string, folder: string, requests: PeerRequests) {
  const { name, options, clock, random, logger, swim } = context;
  const { expect, bootstrap } = options.given;
  const path = join(folder, 'founding.json');
  const hasLooked = existsSync(path);
  let memory = await readMemory(path, folder);
  let founding: Founding | undefined;
  const peers = () => [...placesOf(swim, 'raft')].map(([node, address]): FoundingPeer => ({ name: node, address }));
  const save = async (next: FoundingMemory | undefined): Promise<void> => {
    await writeAtomically(path, `${JSON.stringify({ schema, memory: next ?? null })}\n`);
    memory = next;
  };
  return {
    /** Whether the nodes must create the group themselves: `expect` is set, and there is no cluster file. */
    isNeeded: expect !== undefined && options.cluster.length === 0 && bootstrap !== false,
    /** Whether this node has already looked for the group, or has promised to create it. */
    hasLooked,
    /** Whether this node has promised to take part in a round and does not know the result yet. */
    isUnderWay: (): boolean => memory !== undefined,
    waitsFor: (): string | undefined => founding && `the group is not founded yet: ${founding.waitsFor}`,
    /** Returns the identity of this node in the group: one of the first voters, or a new server that waits to be added. */
    async found(self: FoundingPeer): Promise<Kept> {
      const ask = (to: FoundingPeer, question: FoundingQuestion): Promise<FoundingAnswer | undefined> =>
        askNode(requests, to.address, { ask: 'founding', group, question }, answerTimeoutMs).catch(() => undefined);
      const chance = random.fork(`founding-${group}`);
      founding = new Founding({ clock, peers, save, ask }, { self, expect: expect ?? 1, random: chance, memory });
      founding.start();
      const result = await founding.result;
      if (result.type === 'found-group') {
        logger.log('info', 'raft.group-found', { group, through: result.through });
        await save(undefined);
        return newcomer(name);
      }
      const { members, founder: by } = result.round;
      const voters = members.map((member) => member.name);
      logger.log('info', 'raft.founded', { group, by, voters: voters.join(' ') });
      const addresses = Object.fromEntries(members.map((member) => [member.name, member.address]));
      return { id: name, bootstrap: { voters, addresses } };
    },
    /** Answers another node that looks for the group. Undefined: this node cannot answer. */
    async answer(question: FoundingQuestion, status: RaftStatus | undefined): Promise<FoundingAnswer | undefined> {
      if (status === undefined) return founding?.answer(question);
      return status.configuration.voters.length > 0 ? answerAsMember(question, memory) : undefined;
    },
    stop: (): void => founding?.stop(),
  };
}

async function readMemory(path: string, folder: string): Promise<FoundingMemory | undefined> {
  const text = await readOwnText(path, fileBytesMax);
  if (text === undefined) return undefined;
  try {
    const document = JSON.parse(text) as { schema?: unknown; memory?: FoundingMemory | null };
    if (document.schema === schema) return document.memory ?? undefined;
  } catch {
    // An unreadable promise must not count as no promise.
  }
  throw nodeError('NODE_DATA_DIR_UNUSABLE', { context: { folder, problem: 'founding.json in it is damaged' } });
}

/** Most voters. More would make each write slower, with little benefit. */
const votersMax = 7;
/** Committed entries that are applied at once. Then the node does other things, such as answering the leader. */
const applyBytesMax = 65_536;
/** How often a group is looked at that is not ready. */
const lookMs: Millis = 100;
/** The same for a group whose servers change, and the pause between two attempts to change them. */
const keepMs: Millis = 250;
/** The same for a ready group in good order: as often as the other servers are asked. */
const quietMs: Millis = 1_000;
/** The same as for the master of the file store. Shorter disconnections change nothing. */
const graceMs: Millis = 3_000;
const changeTimeoutMs = 5_000;
/** A server that lacks more entries is not up to date yet. */
const entriesBehindMax = 256;

interface Life {
  readonly raft: Raft;
  readonly log: Log;
  readonly disk: NodeDisk;
}

async function end({ raft, log, disk }: Life): Promise<void> {
  await raft.stop();
  await log.close();
  disk.close();
}

/** One raft group on this node: its log, its server and its status. */
export class HostedGroup {
  readonly name: string;
  readonly #parts: GroupParts;
  readonly #network: RaftNetwork;
  readonly #stateMachine: StateMachine;
  readonly #repeatedBefore = roleNews();
  readonly #watchMajority: ReturnType<typeof majorityWatch>;
  readonly #running = withResolvers<void>();
  #founder: GroupFounder | undefined;
  #directory: ServerDirectory | undefined;
  /** When voters were first missing; only on the leader. */
  readonly #absentSince = new Map<string, Millis>();
  #keepAt: Millis = 0;
  /** Whether there was nothing to do for the leader at the last look. */
  #isInOrder = false;
  #wasReady = false;
  #cancelLook: Cancel = () => {};
  #life: Life | undefined;
  /** The last opening of the log. */
  #opening: Promise<void> = Promise.resolve();
  #identity: Identity | undefined;
  leaderChanges = 0;
  /** Whether the other servers have removed this one from the group. */
  isRemoved = false;
  #isSuperseded = false;
  #isStopped = false;
  /** A further listener for events of the group's server. */
  onEvent: (event: RaftEvent) => void = () => {};

  constructor(parts: GroupParts, network: RaftNetwork, name: string, stateMachine: StateMachine) {
    this.#parts = parts;
    this.#network = network;
    this.name = name;
    this.#stateMachine = stateMachine;
    this.#watchMajority = majorityWatch(name, parts.dataDir.folder, parts.logger);
    this.#running.promise.catch(() => {}); // nobody may be waiting for it
  }

  get nodeName(): string {
    return this.#parts.name;
  }

  /** The server. @throws GrpError RAFT_STARTING before it runs */
  get raft(): Raft {
    return this.#started().raft;
  }

  /** Whether it can serve: it has read its disk, and lacks no acknowledged entries. */
  get serving(): boolean {
    return this.#status()?.isRecovering === false;
  }

  /** Whether its state machine can be read now without messages to others. */
  get isLeased(): boolean {
    return this.#life?.raft.isLeased() === true;
  }

  /** Whether it serves, or only waits for the other nodes to create the group. */
  get hasStarted(): boolean {
    return this.serving || (this.#life === undefined && this.#founder?.waitsFor() !== undefined);
  }

  /** The servers of the former group, if this server has continued alone. */
  get formerServers(): readonly string[] {
    return this.#identity?.former ?? [];
  }

  /** Resolves when the server is running: after `start`, or when the group was created. */
  get running(): Promise<void> {
    return this.#running.promise;
  }

  /** The group's name on the wire. */
  get wireName(): string {
    return wireGroup(this.name, this.#identity?.lineage);
  }

  /** Why the server cannot serve now; undefined: it can. */
  notReady(): Unready | undefined {
    if (this.#isSuperseded) return supersededReason(this.name, logFolder(this.#parts.dataDir.folder, this.name));
    const status = this.#status();
    const waitsFor = this.#founder?.waitsFor();
    if (status === undefined)
      return waitsFor === undefined
        ? { code: 'starting', reason: 'it reads its log' }
        : { code: 'unfounded', reason: waitsFor };
    const address = this.#identity?.address ?? this.#parts.network.self;
    const { cluster, given } = this.#parts.options;
    const isAlone = status.leader === undefined && this.isEmpty && !this.isRemoved;
    if (isAlone && cluster.length === 0 && given.expect === undefined && given.bootstrap !== false)
      return { code: 'unfounded', reason: reasonAlone(this.name, status.id, address) };
    return reasonNotReady({ group: this.name, status, address, isRemoved: this.isRemoved });
  }

  /** The servers of the group with their addresses, the leader first. */
  servers(): readonly ServerPlace[] {
    return this.serving ? (this.#directory?.places() ?? []) : [];
  }

  /** The newest version of commands that all servers of the group understand. A server that has not answered counts as 1. */
  get commandVersion(): number {
    return this.#directory?.commandVersion() ?? 1;
  }

  /** The leader's address for clients of this group's service. */
  leaderClientAddress(): Address | undefined {
    const [first] = this.servers();
    return first?.leader === true ? ((first.client ?? undefined) as Address | undefined) : undefined;
  }

  /** The servers' addresses for clients of this group's service, the leader first. */
  clientAddresses(): readonly string[] {
    return this.servers().flatMap(({ client }) => client ?? []);
  }

  /**
   * Reads the log and joins the group. If the group must first be created with other nodes, this resolves and continues
   * in the background.
   * @throws GrpError if the disk has an error
   */
  async start(): Promise<void> {
    const { dataDir, options, name, network, begin, logger } = this.#parts;
    const folder = logFolder(dataDir.folder, this.name);
    await makeFolder(folder);
    beginSealed(this.name, { keyring: options.keyring, folder: dataDir.folder, logger });
    const { requests } = this.#network;
    const founder = await openFounder(this.#parts, this.name, folder, requests);
    this.#founder = founder;
    // A server that was started without `expect` by mistake looks for the group at the next start with it.
    if (founder.isNeeded && !founder.hasLooked) await forgetUnused(folder);
    const isNew = (await readIdentity(folder)) === undefined;
    const self = { name, address: options.cluster.find(({ id }) => id === name)?.peer ?? network.self };
    const given = isNew ? ((await begin?.(self)) ?? (await this.#joinSuccessor())) : undefined;
    if (this.#isStopped) return;
    const isFounding = isNew && given === undefined && (founder.isNeeded || founder.isUnderWay());
    if (!isFounding) return this.#begin(folder, given);
    this.#look();
    this.#parts.noteReady();
    founder
      .found(self)
      .then((kept) => this.#begin(folder, kept))
      .catch((cause: unknown) => {
        if (!this.#isStopped) this.#parts.fail(cause);
      });
  }

  /** Hands over the leadership if there is time, then closes the log. */
  async stop({ leave, timeoutMs, signal }: RoleStop): Promise<void> {
    this.#isStopped = true;
    this.#cancelLook();
    this.#founder?.stop();
    await this.#opening.catch(() => {});
    const life = this.#life;
    if (life === undefined) return this.#running.reject(nodeError('NODE_STOPPED'));
    const { clock, logger } = this.#parts;
    if (leave) {
      const left = await settlesWithin(clock, this.handOver(), { ms: timeoutMs, signal });
      if (!left) logger.log('warn', 'raft.handover-cut-short', { group: this.name });
    }
    await end(life);
  }

  /** Takes a snapshot of the current state. False: it was not finished within `timeoutMs`. */
  async takeSnapshot(timeoutMs: number): Promise<boolean> {
    const { clock } = this.#parts;
    const { raft } = this;
    const deadline = clock.now() + timeoutMs;
    const { appliedIndex } = raft.status();
    if (raft.status().snapshotIndex < appliedIndex) raft.snapshot();
    while (raft.status().snapshotIndex < appliedIndex) {
      if (clock.now() > deadline) return false;
      await sleep(clock, snapshotPollMs);
    }
    return true;
  }

  /** A snapshot with everything that was acknowledged before the call. @throws GrpError RAFT_SNAPSHOT_SLOW, as `read` */
  async openBackup(timeoutMs: number): Promise<SnapshotReader> {
    const { raft, log } = this.#started();
    await raft.read(() => undefined, { timeoutMs });
    if (!(await this.takeSnapshot(timeoutMs))) throw nodeError('RAFT_SNAPSHOT_SLOW', { context: { timeoutMs } });
    return log.snapshots.open();
  }

  /** Hands over the leadership to another voter, if this server leads. */
  async handOver(): Promise<void> {
    if (!this.serving) return;
    const { role, configuration } = this.raft.status();
    if (role === 'leader' && configuration.voters.length > 1) await this.raft.transfer();
  }

  /** Sends a question to the node at `to`. @throws GrpError RAFT_PEER_SILENT */
  ask<Question extends NodeQuestion>(to: string, question: Question, timeoutMs: number) {
    return askNode(this.#network.requests, to, question, timeoutMs);
  }

  /** Answers another node with the facts of this server, and whether the other one was removed. */
  factsFor({ id: asker, configurationIndex }: Extract<NodeQuestion, { ask: 'server' }>): ServerFacts {
    return { ...this.#facts(), hasRemovedYou: hasRemoved(this.#status(), asker, configurationIndex) };
  }

  /** Answers nodes that look for this group. */
  founding(question: Extract<NodeQuestion, { ask: 'founding' }>['question']) {
    return this.#founder?.answer(question, this.#status());
  }

  /** Whether it has no log yet and belongs to no group. */
  get isEmpty(): boolean {
    if (this.#isSuperseded) return false;
    const status = this.#status();
    return status === undefined || (status.lastIndex === 0 && status.configuration.voters.length === 0);
  }

  #started(): Life {
    if (this.#life !== undefined) return this.#life;
    const reason = this.notReady()?.reason ?? 'it is starting';
    throw nodeError('RAFT_STARTING', { context: { group: this.name, reason } });
  }

  /**
   * An operator may have replaced the group of a cluster file by a new one with one of its servers: see `grp raft
   * recover`. Then a server whose disk was emptied waits to be added to the new group. Otherwise, such servers would
   * create the old group again, and both would accept writes. Undefined: no other server reports this.
   */
  async #joinSuccessor(): Promise<Kept | undefined> {
    const { name, options } = this.#parts;
    const question = { ask: 'server', group: this.name, id: name, configurationIndex: 0 } as const;
    const others = options.cluster.filter(({ id }) => id !== name);
    const answers = others.map(({ peer }) => this.ask(peer, question, answerTimeoutMs).catch(() => undefined));
    return (await Promise.all(answers)).some((facts) => facts?.isSuperseded === true) ? newcomer(name) : undefined;
  }

  #begin(folder: string, kept: Kept | undefined): Promise<void> {
    this.#opening = this.#open(folder, kept);
    return this.#opening;
  }

  async #open(folder: string, kept: Kept | undefined): Promise<void> {
    const { clock, random, logger, options, network, cacheBytesMax } = this.#parts;
    const begin = kept === undefined ? undefined : () => Promise.resolve(kept);
    const identity = await identify(folder, { name: this.#parts.name, options, address: network.self, begin });
    if (this.#isStopped) return;
    this.#identity = identity;
    const disk = nodeDisk(folder);
    const cache = cacheBytesMax === undefined ? {} : { cacheBytesMax };
    const log = await openLog({ disk, clock, logger, exclusive: false, config: cache }); // the data folder is locked already
    const raft = createRaft(
      { log, network: this.#network, clock, random: random.fork(`raft-${this.name}`), logger, defer: setImmediate },
      {
        id: identity.id,
        group: this.wireName,
        stateMachine: this.#stateMachine,
        address: identity.address,
        priority: options.given.priority ?? 0,
        config: { ...cache, applyBytesMax },
        clients: this.#parts.servesClients === true,
        ...(options.given.preset === 'wan' ? { preset: 'wan' } : {}),
        ...(identity.bootstrap && { bootstrap: identity.bootstrap }),
      },
    );
    raft.on((event) => this.#heed(event));
    await raft.start();
    this.#life = { raft, log, disk };
    if (this.isEmpty)
      logger.log('info', 'raft.waits', { group: this.name, id: identity.id, address: identity.address });
    this.#directory = this.#openDirectory();
    this.#look();
    this.#running.resolve();
    this.#parts.noteReady();
  }

  /** Whether the group decides about its servers itself, because the nodes have created it without a cluster file. */
  get #takesIn(): boolean {
    return this.#founder?.isNeeded === true && this.#parts.ownServers === undefined;
  }

  #openDirectory(): ServerDirectory {
    const { clock, swim, cluster, clientRole } = this.#parts;
    return new ServerDirectory({
      group: this.wireName,
      clientRole,
      network: this.#network,
      clock,
      swim,
      cluster: () => cluster?.servers() ?? [],
      status: () => this.#status(),
      self: () => this.#facts(),
      looksForNewcomers: this.#takesIn,
      onRemoved: () => this.#removed(),
      onSuperseded: () => this.#superseded(),
    });
  }

  /**
   * The loop that keeps the group in order until it stops: what it looks at changes without an event. It tells when the
   * group becomes ready or stops being ready, follows the addresses of the servers, and changes the servers.
   */
  #look(): void {
    this.#cancelLook();
    if (this.#isStopped) return;
    const { clock, cluster, noteReady, ownServers } = this.#parts;
    const running = this.#directory?.running() ?? [];
    this.#watchMajority(
      clock.now(),
      this.#status(),
      running.map(({ id }) => id),
    );
    const isReady = this.notReady() === undefined;
    if (isReady !== this.#wasReady) {
      this.#wasReady = isReady;
      noteReady();
    }
    void cluster?.look();
    this.#directory?.look();
    if (clock.now() >= this.#keepAt) {
      this.#keepAt = Infinity; // one after the other
      void this.#keep(ownServers?.running() ?? running).finally(() => (this.#keepAt = clock.now() + keepMs));
    }
    const pauseMs = !isReady ? lookMs : this.#isInOrder ? quietMs : keepMs;
    this.#cancelLook = clock.wakeAt(clock.now() + pauseMs, () => this.#look());
  }

  /** The leader's work: it adds new servers, removes old ids, and replaces lost voters. */
  async #keep(running: readonly RunningServer[]): Promise<void> {
    if (!this.serving) return;
    const { role, configuration, followers, commitIndex, id: self } = this.raft.status();
    this.#isInOrder = role !== 'leader';
    if (role !== 'leader') return this.#absentSince.clear();
    if (!running.some(({ id }) => id === self)) return; // the others do not know this server yet
    const hasCaughtUp = (id: string): boolean => {
      const follower = followers[id];
      return id === self || (follower?.mode === 'replicate' && follower.match >= commitIndex - entriesBehindMax);
    };
    const lost = this.#lostOf(configuration.voters, new Set(running.map(({ id }) => id)));
    const votersWanted = this.#parts.ownServers?.votersWanted ?? (this.#takesIn ? votersMax : 0);
    const steps =
      votersWanted === 0
        ? movedSteps(configuration, running) // an operator adds and removes servers
        : nextSteps({ configuration, running, lost, votersWanted, hasCaughtUp });
    this.#isInOrder = steps.length === 0 && configuration.learners.length === 0;
    if (steps.length === 0) return;
    const { logger } = this.#parts;
    const news = { group: this.name, what: steps.map(({ type, id }) => `${type} ${id}`).join(', ') };
    try {
      await this.raft.change(steps, { timeoutMs: changeTimeoutMs });
      logger.log('info', 'raft.group-changed', news);
    } catch (cause) {
      logger.log('debug', 'raft.group-unchanged', { ...news, problem: cause instanceof Error ? cause.message : '' });
    }
  }

  /** The voters that have been missing for so long that another server should replace them. */
  #lostOf(voters: readonly string[], running: ReadonlySet<string>): ReadonlySet<string> {
    const now = this.#parts.clock.now();
    for (const id of Array.from(this.#absentSince.keys()))
      if (running.has(id) || !voters.includes(id)) this.#absentSince.delete(id);
    for (const id of voters) if (!running.has(id) && !this.#absentSince.has(id)) this.#absentSince.set(id, now);
    return new Set([...this.#absentSince].filter(([, since]) => now - since >= graceMs).map(([id]) => id));
  }

  /**
   * Lets a new server join the group whose leader has connected, also if this group was created again from one server
   * or a backup.
   */
  async #adopt(called: string): Promise<void> {
    const { dataDir, logger } = this.#parts;
    const [identity, life] = [this.#identity, this.#life];
    if (identity === undefined || life === undefined || this.#isStopped) return;
    const { lineage: own, id, bootstrap } = identity;
    const isEmpty = this.isEmpty && this.#status()?.term === 0;
    const lineage = lineageToAdopt({ group: this.name, lineage: own, isEmpty, called });
    if (lineage === undefined) return;
    this.#life = undefined;
    this.#directory = undefined;
    await end(life);
    const folder = logFolder(dataDir.folder, this.name);
    await writeIdentity(folder, { id, bootstrap, lineage });
    logger.log('info', 'raft.lineage', { group: this.name, id, lineage });
    if (!this.#isStopped) await this.#begin(folder, undefined);
  }

  #status(): RaftStatus | undefined {
    try {
      return this.#life?.raft.status();
    } catch {
      return undefined; // it has stopped
    }
  }

  #facts(): ServerFacts {
    const { options, name, clientRole, commandVersion = 1 } = this.#parts;
    const peer = this.#identity?.address ?? this.#parts.network.self;
    return {
      node: name,
      id: this.#identity?.id ?? null,
      peer,
      client: ownClientAddress(this.#parts, peer, clientRole),
      http: httpPlace(options.http, peer),
      wantsIn: this.#founder?.isNeeded === true && this.#identity !== undefined && this.isEmpty,
      hasRemovedYou: false,
      commandVersion,
    };
  }

  #removed(): void {
    if (this.isRemoved) return;
    this.isRemoved = true;
    const { logger, publish } = this.#parts;
    const id = this.#identity?.id ?? '';
    const hint =
      'It holds no vote and gets no news. Start this host with an empty folder and a new name to bring it back.';
    logger.log('warn', 'raft.removed', { group: this.name, id, hint });
    publish({ noun: 'raft', type: 'removed', group: this.name, id });
    this.#look();
  }

  /** An operator has replaced this group by a new one. Two groups with the same name must not both accept writes. */
  #superseded(): void {
    const life = this.#life;
    if (this.#isSuperseded || life === undefined) return;
    this.#isSuperseded = true;
    this.#directory = undefined;
    const { logger, fail } = this.#parts;
    logger.log('error', 'raft.superseded', { group: this.name, reason: this.notReady()?.reason ?? '' });
    life.raft.stop().catch(fail);
    this.#look();
  }

  #heed(event: RaftEvent): void {
    const { publish, logger, fail, noteReady } = this.#parts;
    const { name: group } = this;
    if (event.type === 'role') {
      const { role, term, leader = null } = event;
      if (leader !== null) this.leaderChanges++;
      // A leader sends only to servers of the group, so this server was added again.
      if (leader !== null) this.isRemoved = false;
      const repeated = this.#repeatedBefore(event);
      if (repeated !== undefined)
        logger.log('info', 'raft.role', { group, role, term, leader: leader ?? '', ...(repeated > 0 && { repeated }) });
      publish({ noun: 'raft', type: 'role', group, id: this.#identity?.id, role, term, leader });
      this.#look();
    } else if (event.type === 'configuration') {
      const { voters, learners } = event.configuration;
      publish({ noun: 'raft', type: 'configuration', group, index: event.index, voters, learners });
      this.#directory?.tellNetwork();
    } else if (event.type === 'heard') {
      this.#directory?.heard(event.peer, event.address);
    } else if (event.type === 'called') {
      this.#adopt(event.group).catch(fail);
    } else if (event.type === 'recovered') {
      logger.log('info', 'raft.recovered', { group });
      publish({ noun: 'raft', type: 'recovered', group });
      noteReady();
    } else if (event.type === 'fault') fail(event.error);
    this.onEvent(event);
  }
}

/** The role and leader in an event of a server. */
interface RoleChange {
  readonly role: RaftRole;
  readonly term: Term;
  readonly leader: ServerId | undefined;
}

/**
 * Returns the function that decides which role changes are logged. Without a majority, a server starts several elections
 * per second, possibly for hours. This is logged once, and the next line contains the number of attempts. The function
 * returns the number of changes that were not logged before this one; undefined: this one is not logged either.
 */
export function roleNews(): (change: RoleChange) => number | undefined {
  let last: RoleChange | undefined;
  let repeated = 0;
  return (change) => {
    const { leader, term } = change;
    if (last !== undefined && last.leader === leader && (leader === undefined || last.term === term)) {
      repeated++;
      return undefined;
    }
    const before = repeated;
    last = change;
    repeated = 0;
    return before;
  };
}

/** The data that decide whether a server is ready. */
interface ServerSituation {
  readonly group: string;
  readonly status: RaftStatus;
  /** Its address for other servers. */
  readonly address: string;
  readonly isRemoved: boolean;
}

/** Says for operators why a server of a raft group cannot serve now; undefined: it can. */
export function reasonNotReady({ group, status, address, isRemoved }: ServerSituation): Unready | undefined {
  const { id, configuration, leader, isRecovering, isCaughtUp } = status;
  const { voters, outgoing, learners } = configuration;
  if (isRecovering)
    return { code: 'recovering', reason: 'its log has lost entries, and it fetches them from the other servers' };
  if (isRemoved)
    return {
      code: 'removed',
      reason: `it was removed from the group ${group}; to bring this host back, start it with an empty folder and a new name`,
    };
  if (![...voters, ...outgoing, ...learners].includes(id))
    return {
      code: 'not-added',
      reason: `it waits to be added to the group ${group}: grp raft add ${id} --address ${address} --group ${group}`,
    };
  if (leader === undefined)
    return voters.length === 1
      ? { code: 'starting', reason: 'it is not the leader yet' }
      : {
          code: 'no-leader',
          reason: `there is no leader: a majority of ${voters.map(nodeOfServer).join(', ')} must run`,
        };
  return isCaughtUp ? undefined : { code: 'behind', reason: 'it has not caught up with the leader yet' };
}

/** The reason for a server with seeds but without `expect`, to which no leader has connected. */
function reasonAlone(group: string, id: string, address: string): string {
  const add = `grp raft add ${id} --address ${address} --group ${group}`;
  return `it knows no group ${group}; to create one, start all nodes with --expect and their number; to join one, run ${add} on one of its nodes`;
}

/** The reason for a server whose group was replaced by an operator: see `grp raft recover`. */
function supersededReason(group: string, folder: string): Unready {
  return {
    code: 'superseded',
    reason: `the group ${group} goes on from another server without this one; to join it, remove ${folder} and start again without a cluster file`,
  };
}

/** Whether a group has removed a server. `configurationIndex` is the newest configuration that the server knows. */
function hasRemoved(status: RaftStatus | undefined, id?: string, configurationIndex?: number): boolean {
  if (status === undefined || id === undefined || configurationIndex === undefined) return false;
  const { index, configuration } = status.committedConfiguration;
  const { voters, outgoing, learners } = configuration;
  // A leader that has removed itself knows this configuration. Index 0 is the first configuration of the group.
  return index > 0 && index >= configurationIndex && ![...voters, ...outgoing, ...learners].includes(id);
}
