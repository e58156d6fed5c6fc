// Assembles a Raft server from its parts. `openRaft` and the host of a node both use it.
import { causeText, defined, sleep, type Clock, type GrpError, type Logger, type Millis, type Random } from '@grp/core';
import { nextTurn, within, type MemorySize, type SizedState } from '@grp/core/edge';
import { firstNodeOf } from '@grp/core/judgement';
import { Histogram } from '@grp/core/metrics';
import { newestLevel, openLog, type Log, type LogConfig, type SnapshotReader } from '@grp/storage';
import { raftError } from '../errors.ts';
import { Budget } from '../managed/budget.ts';
import { changeHere, transferHere } from '../managed/changes.ts';
import { differenceText } from '../managed/check/rules.ts';
import { ReplicaConsistency, type ConsistentState } from '../managed/consistency.ts';
import type { GroupConflict } from '../managed/group/conflict.ts';
import type { PeerFacts } from '../managed/group/facts.ts';
import { GroupManager, type Origin } from '../managed/group/manager.ts';
import type { GroupOptions, Surroundings } from '../managed/group/state.ts';
import { lineageToAdopt, wireGroup } from '../managed/lineage.ts';
import type { AskServer, GroupResponses, GroupRequest } from '../managed/rpc.ts';
import { notReadyBy, notReadyByConflict, roleNews, type NotReady } from '../managed/readiness.ts';
import { statusOf } from '../managed/status.ts';
import type { RaftNetwork } from '../network/network.ts';
import { allVoters } from '../protocol/configurations.ts';
import type { RaftStatus } from '../protocol/machine.ts';
import type { ServerId } from '../protocol/types.ts';
import { refuseLoss } from '../server/lone-server.ts';
import { createRaft, summaryOf } from '../server/node.ts';
import type { Raft, RaftEvent, RaftOptions, ReadOptions } from '../server/api.ts';
import type { StateMachine } from '../state/state-machine.ts';
import { newcomer, type Identity, type ServerFolder } from './server-folder.ts';
import type { OpenDisk } from './server-system.ts';

/** What a server gets from the node or program that runs it. */
export interface ServerPorts {
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly network: RaftNetwork;
  readonly folder: ServerFolder;
  readonly ask: AskServer;
  /** Calls a function in the next turn of the event loop (default: that of this process). */
  readonly defer?: (callback: () => void) => void;
  /** The default of `members` is where the network reaches the servers of the configuration. */
  readonly surroundings: () => Pick<Surroundings, 'contacts'> & Partial<Surroundings>;
  /** Another server of the group has reported its address. */
  readonly learn: (id: ServerId, address: string) => void;
  /** Further facts for the other servers. */
  readonly facts?: () => object;
  /** What the leader tells the operator after a change of the servers. */
  readonly document?: () => object;
  /** Why the server is not ready, for errors (default: the reason of `notReady`). */
  readonly explain?: () => string | undefined;
  /** The size of this state that this process can hold now. */
  readonly ownBytes: () => MemorySize;
  /** The log was opened. This happens again if an empty server takes another id or lineage. */
  readonly onOpen: (raft: Raft, origin: Origin) => void;
  /** Called at least once a second, because conflicts and readiness change without an event. */
  readonly onPoll: () => void;
  readonly onEvent: (event: RaftEvent) => void;
  /** The disk has failed, or there is a bug. */
  readonly onFatal: (cause: unknown) => void;
  readonly onError: ((error: GrpError) => void) | undefined;
}

/** The options of a server. */
export interface ServerOptions extends GroupOptions {
  readonly group: string;
  readonly stateMachine: StateMachine;
  readonly state: ConsistentState;
  /** With it, the leader keeps the state within the memory of the smallest server. */
  readonly sized: SizedState | undefined;
  /** Whether the state has only had the group's own bookkeeping. Such a group counts as one without data. */
  readonly isUnused?: (() => boolean) | undefined;
  /** Nobody reads the logger, so warnings go to the process. */
  readonly isUnread: boolean;
  readonly raft: Pick<RaftOptions, 'priority' | 'preset' | 'config' | 'clients'>;
  readonly log?: Partial<LogConfig>;
  /** The directory that an operator knows, for texts. */
  readonly dataDir: string;
  /** The command of a node that gives up lost entries. Absent: a program runs this server, so errors name functions. */
  readonly recoverCommand?: string;
}

interface OpenServer {
  readonly raft: Raft;
  readonly log: Log;
  readonly disk: OpenDisk;
}

const responseTimeoutMs: Millis = 1_000;
const pollMs: Millis = 20;
/** A backup waits this long for a leader. */
const electionMs: Millis = 2_000;

/**
 * One server of a group, with its identity, its log and all guards. `manager` decides to which group it belongs and who
 * votes, `consistency` keeps the replicas equal, and `budget` limits the state.
 */
export class ManagedServer {
  readonly group: string;
  readonly manager: GroupManager;
  readonly consistency: ReplicaConsistency;
  /** Undefined: the size of the state is not known. */
  readonly budget: Budget | undefined;
  /** The fsync latency of its log. */
  readonly syncs = new Histogram();
  readonly clock: Clock;
  readonly ask: AskServer;
  leaderChanges = 0;
  readonly #ports: ServerPorts;
  readonly #options: ServerOptions;
  readonly #stateMachine: StateMachine;
  readonly #repeatedBefore = roleNews();
  #identity: Identity | undefined;
  #open: OpenServer | undefined;
  /** The last opening of the log. */
  #opening: Promise<void> = Promise.resolve();
  #hasOrphanedLog = false;
  #slowFollowers: readonly string[] = [];
  #conflict: GroupConflict | undefined;
  #refusal: NotReady | undefined;
  /** A conflict has stopped this server permanently. */
  #isFenced = false;
  #isStopped = false;

  constructor(ports: ServerPorts, options: ServerOptions) {
    const { clock, logger, ownBytes } = ports;
    const { group, name, sized, isUnread } = options;
    this.#ports = ports;
    this.#options = options;
    this.group = group;
    this.clock = clock;
    this.ask = ports.ask;
    this.budget = sized && new Budget({ group, name, ownBytes, clock, logger, isUnread }, sized);
    this.consistency = this.#newConsistency();
    this.manager = this.#newManager();
    this.#stateMachine = this.consistency.watch(options.stateMachine);
    options.state.onDisk?.useMark(ports.folder.unfinished);
  }

  /** Undefined: the log was not opened yet. */
  get identity(): Identity | undefined {
    return this.#identity;
  }

  /** The group's name on the wire. */
  get wireName(): string {
    return wireGroup(this.group, this.#identity?.lineage);
  }

  /** The server of the open log, also while it must not serve. */
  get current(): Raft | undefined {
    return this.#open?.raft;
  }

  /** @throws GrpError RAFT_STARTING before it runs, and while it must not serve */
  get raft(): Raft {
    return this.#started(this.#refusal === undefined).raft;
  }

  /**
   * A linearizable read. A server with an empty log can begin again meanwhile, and the read then goes to its successor.
   * @throws GrpError as `Raft.read`; RAFT_STARTING
   */
  read<Value>(query: () => Value, options?: ReadOptions): Promise<Value> {
    const { raft } = this;
    return raft.read(query, options).catch((cause: unknown) => {
      if (this.current === raft) throw cause;
      return this.read(query, options);
    });
  }

  /** Why this server must not serve although its log is open, as of the last poll. */
  get refusal(): NotReady | undefined {
    return this.#refusal;
  }

  /** The cause of `refusal`, unless the server only checks its group. */
  get conflict(): GroupConflict | undefined {
    return this.#conflict;
  }

  /** Whether it has read its disk, lacks no acknowledged entries, and is in the right group. */
  get isServing(): boolean {
    return this.#refusal === undefined && summaryOf(this.current)?.isRecovering === false;
  }

  /** Whether it has no log yet and belongs to no group. */
  get isEmpty(): boolean {
    if (this.#isFenced) return false;
    const status = this.status();
    if (status?.loss !== undefined) return false;
    return status === undefined || (status.lastIndex === 0 && status.configuration.voters.length === 0);
  }

  /** The corruption that it has found on its disk within the last day. */
  get damage(): string | undefined {
    return this.status()?.damage ?? this.#ports.folder.damage;
  }

  /** On the leader: the nodes that lag by seconds although they respond, as of the last poll. */
  get slowFollowers(): readonly string[] {
    return this.#slowFollowers;
  }

  /** Whether it has dropped an incomplete end of its log at its start, as the only voter. */
  get hasDroppedWrites(): boolean {
    // Only a sole voter reports the corruption found at its start in its status.
    return this.#open?.log.recovered.damage?.uncertainFrom !== undefined && this.status()?.damage !== undefined;
  }

  /** Undefined: the log is not open, or the server has stopped. */
  status(): RaftStatus | undefined {
    return statusOf(() => this.current);
  }

  /** Why the server cannot serve now; undefined: it can. */
  notReady(): NotReady | undefined {
    if (this.#refusal !== undefined) return this.#refusal;
    const status = this.status();
    if (status === undefined) return { code: 'starting', reason: 'it reads its log' };
    const { isAside, difference } = this.consistency.check;
    if (isAside && difference !== undefined) {
      return { code: 'differs', reason: `in the Raft group ${this.group}, ${differenceText(difference)}` };
    }
    const running = status.leader === undefined ? this.manager.running() : [];
    const known = status.configuration.voters.map((id) => ({
      id,
      node: this.manager.nodeOf(id),
      isSilent: !running.includes(id),
    }));
    return (
      notReadyBy(this.group, status, this.manager.isRemoved, status.leader === undefined ? known : []) ??
      this.#awaitedVote(status)
    );
  }

  /** Where another server of the group is reached. */
  addressOf(id: ServerId): string | undefined {
    const reported = this.manager.peer(id)?.facts.peer;
    return this.#ports.network.addressOf(this.wireName, id) ?? reported ?? this.status()?.configuration.addresses[id];
  }

  document(): object {
    return this.#ports.document?.() ?? {};
  }

  /**
   * Opens the server that the directory names. False: it names none, so call `begin`.
   * @throws GrpError if the directory is incomplete, the log has lost entries, or the disk has an error
   */
  async resume(signal?: AbortSignal): Promise<boolean> {
    const { folder } = this.#ports;
    const stored = await folder.readIdentity();
    if (stored === undefined) this.#hasOrphanedLog = await folder.findOrphanedLog();
    else {
      await folder.requireLog();
      await this.#openLog(stored, 'stored', signal);
    }
    return stored !== undefined;
  }

  /**
   * Starts a server with an empty directory. If a list names it as a first voter, it first asks whether the group exists.
   * Then it may have lost its disk, so it waits to be added as a new server.
   * @param how.isAgreed the first voters have just agreed to found the group
   */
  async begin(wanted: Identity, how: { readonly isAgreed?: boolean; readonly signal?: AbortSignal | undefined } = {}) {
    const { group, dataDir, neverVotes } = this.#options;
    const { isAgreed = false, signal } = how;
    const count = wanted.bootstrap?.voters.length ?? 0;
    if (count === 0) return this.#openLog(wanted, 'new', signal);
    const mayBeFirst = (): Promise<boolean> => this.#untilAborted(signal, () => this.manager.mayBeFirstVoter(count));
    const isFirst = isAgreed || (count === 1 ? neverVotes !== true : await mayBeFirst());
    if (!isFirst) return this.#openLog(this.#newIdentity(), 'new', signal);
    const hint =
      'This is a new Raft group without data. If you expected data, check the data directory and the addresses.';
    if (!this.#isStopped && !this.#hasOrphanedLog) {
      this.#ports.logger.log('info', 'raft.begins-empty', { group, folder: dataDir, hint });
    }
    return this.#openLog(wanted, 'founded', signal);
  }

  /** Hands over the leadership to another voter, if this server leads. */
  async handOver(): Promise<void> {
    if (!this.isServing) return;
    const { role, configuration } = this.raft.status();
    if (role === 'leader' && configuration.voters.length > 1) await this.raft.transfer(undefined, { isLasting: false });
  }

  /** Stops the server, and closes its log. @param last runs while the server still works, if it was started */
  async stop(last?: () => Promise<void>): Promise<void> {
    this.#isStopped = true;
    await this.manager.stop();
    await this.#opening.catch(() => {});
    const open = this.#open;
    if (open !== undefined) await last?.();
    await this.#close(open);
  }

  /** Whether this server responds to a request that names its group, perhaps with another lineage. */
  accepts(request: GroupRequest): boolean {
    // A server that sends its facts compares lineages itself. One without a log can join a group with any lineage.
    return (request.ask === 'server' && request.from !== undefined) || request.group === this.wireName || this.isEmpty;
  }

  /** Responds to the request of another server. */
  async answer(request: GroupRequest): Promise<object> {
    if (request.ask === 'server') return this.factsFor(request);
    return request.ask === 'change' ? changeHere(this, request) : transferHere(this, request.to);
  }

  /** The facts of this server, and what it knows about the one that asks. */
  factsFor(request: Omit<Extract<GroupRequest, { ask: 'server' }>, 'ask' | 'group'>): GroupResponses['server'] {
    const { name: node, address: peer } = this.#options;
    const levels = this.#isOtherGroup(request.finalId) ? undefined : this.consistency.answer(request);
    if (levels !== undefined) return { ...this.#described(this.manager.answer(request)), ...levels };
    // Without an id, the peer asks again. It sends no entries until the directory has the mark of its format level.
    return this.#described({ node, peer, id: null, wantsIn: false, hasRemovedYou: false, formatLevel: newestLevel });
  }

  /**
   * Takes a snapshot of the current state. False: it was not finished within `timeoutMs`.
   * @throws GrpError RAFT_SNAPSHOT_FAILED if the server's second attempt fails too, or the time is over after the first
   */
  async takeSnapshot(timeoutMs: Millis, signal?: AbortSignal): Promise<boolean> {
    const { raft, clock, consistency } = this;
    const deadline = clock.now() + timeoutMs;
    const { id, appliedIndex } = raft.status();
    const failedBefore = consistency.snapshotFailures.count;
    if (raft.status().snapshotIndex < appliedIndex) raft.snapshot();

    while (raft.status().snapshotIndex < appliedIndex) {
      const { count, cause } = consistency.snapshotFailures;
      const isLate = clock.now() > deadline;
      if (count - failedBefore >= (isLate ? 1 : 2)) {
        throw raftError('RAFT_SNAPSHOT_FAILED', { context: { id, reason: causeText(cause) }, cause });
      }
      if (isLate) return false;
      signal?.throwIfAborted();
      await sleep(clock, pollMs);
    }
    return true;
  }

  /** A snapshot with everything that was acknowledged before the call. @throws GrpError RAFT_SNAPSHOT_SLOW, as `read` */
  async openBackup(timeoutMs: Millis, signal?: AbortSignal): Promise<SnapshotReader> {
    const { raft, log } = this.#started(this.#refusal === undefined);
    const { clock } = this;
    const deadline = clock.now() + Math.min(timeoutMs, electionMs);
    while (raft.status().leader === undefined && clock.now() < deadline) {
      signal?.throwIfAborted();
      await sleep(clock, pollMs);
    }
    await raft.read(() => undefined, defined({ timeoutMs, signal }));
    if (!(await this.takeSnapshot(timeoutMs, signal))) {
      throw raftError('RAFT_SNAPSHOT_SLOW', { context: { timeoutMs } });
    }
    return log.snapshots.open();
  }

  get #isEmbedded(): boolean {
    return this.#options.recoverCommand === undefined;
  }

  /**
   * A server that replaces a lost disk is not ready until the old voter is removed. In a rolling upgrade, the platform
   * stops the next pod as soon as this one is ready.
   */
  #awaitedVote({ id, configuration }: RaftStatus): NotReady | undefined {
    if (!this.#isEmbedded || this.#options.voters === undefined) return undefined;
    const isEarlier = (voter: ServerId): boolean => voter !== id && firstNodeOf(voter) === firstNodeOf(id);
    const lost = allVoters(configuration).find((voter) => isEarlier(voter) && !this.manager.running().includes(voter));
    if (lost === undefined || this.manager.permanentLearners().includes(id)) return undefined;
    return { code: 'not-added', reason: `it waits to replace the voter ${lost}` };
  }

  #started(mayServe: boolean): OpenServer {
    if (this.#open !== undefined && mayServe) return this.#open;
    const reason = this.#ports.explain?.() ?? this.notReady()?.reason ?? 'it is starting';
    throw raftError('RAFT_STARTING', { context: { group: this.group, reason } });
  }

  get #founders(): readonly ServerId[] {
    return this.#identity?.bootstrap?.voters ?? [];
  }

  get #levelMax(): number {
    return Number(this.#options.raft.config?.formatLevelMax) || Infinity;
  }

  #newConsistency(): ReplicaConsistency {
    const { clock, logger, folder, onError, onFatal } = this.#ports;
    const raft = (): Raft => this.#started(this.#conflict === undefined).raft;
    const group = () => ({
      name: this.group,
      wireName: this.wireName,
      get raft() {
        return raft();
      },
    });
    return new ReplicaConsistency(
      {
        group,
        isEmbedded: this.#isEmbedded,
        founders: () => this.#founders,
        isFirstLevel: (level) => !this.status()?.lastIndex || level <= this.manager.offeredLevel(this.#founders),
        levelMax: this.#levelMax,
        isDatabase: this.#options.state.onDisk !== undefined,
        mark: folder.system.levelMark(folder.path),
        ask: (id, request, timeoutMs) => this.#askMember(id, request, timeoutMs),
        saveAlarm: (alarm) => folder.saveAlarm(alarm).catch(onFatal),
        onError,
        clock,
        logger,
      },
      this.#options.state,
    );
  }

  /**
   * Asks a server of this group about levels or its replica. Returns undefined if it has no address, or another group has it.
   * Example: b of staging gets the address of b of production. Its digests must not quarantine the real b.
   */
  async #askMember(id: ServerId, request: Extract<GroupRequest, { ask: 'server' }>, timeoutMs: Millis) {
    const address = this.#ports.network.addressOf(request.group, id);
    if (address === undefined) return undefined;
    const response = await this.ask(address, { ...request, finalId: this.manager.finalId }, timeoutMs);
    const theirs = response.view?.groupId;
    return theirs?.state === 'final' && this.#isOtherGroup(theirs.value) ? undefined : response;
  }

  #isOtherGroup(finalId: string | undefined): boolean {
    const own = this.manager.finalId;
    return finalId !== undefined && own !== undefined && finalId !== own;
  }

  #newManager(): GroupManager {
    const { clock, random, logger, network, folder, surroundings, ask, learn, onFatal } = this.#ports;
    const { group, name, address, label, hasSeeds, voters, neverVotes, wasAlwaysAutomatic } = this.#options;
    const members = (): readonly string[] =>
      this.manager
        .servers()
        .flatMap((id) => (id === this.#identity?.id ? [] : (network.addressOf(this.wireName, id) ?? [])));
    return new GroupManager(
      {
        clock,
        random: random.fork(`group-${group}`),
        logger,
        raft: () => this.#open?.raft,
        surroundings: () => {
          const found = surroundings();
          const { isAside } = this.consistency.check;
          const isUnused = this.#options.isUnused?.();
          return { announced: [], ...found, members: found.members ?? members(), isAside, isUnused };
        },
        ask: (to, { from, ...rest }) => {
          const request = { ...rest, from: from && this.#described(from) };
          return ask(to, { ask: 'server', group: this.wireName, ...request }, responseTimeoutMs);
        },
        save: (memory) => folder.saveMemory(memory),
        learn,
        startOver: () => this.#startOver(),
        onPoll: () => this.#poll(),
        onFatal,
      },
      { group, name, address, label, hasSeeds, voters, neverVotes, wasAlwaysAutomatic },
    );
  }

  #described<Facts extends PeerFacts>(facts: Facts): Facts {
    return { ...facts, ...this.budget?.facts, ...this.#ports.facts?.() };
  }

  /** If an operator adds the servers, a new one keeps its name as its id, unless a voter of the group has that id. */
  #newIdentity(): Identity {
    const { name, voters } = this.#options;
    const keepsName = voters === undefined && !this.manager.isCountedAsVoter();
    return keepsName ? { id: name, bootstrap: undefined } : newcomer(name, this.#ports.folder.system);
  }

  #startOver(): void {
    const identity = this.#newIdentity();
    this.#reopen('new', () => identity);
  }

  async #openLog(identity: Identity, origin: Origin, signal?: AbortSignal): Promise<void> {
    // A log that has lost its identity keeps the id of its group, so that the leader takes it back.
    this.#opening = this.#openNow(identity, this.#hasOrphanedLog ? 'stored' : origin, signal);
    await this.#opening;
    await this.#opening; // the first poll may have begun to open it again
  }

  /** Lets a server with an empty log begin again with another identity. @param choose is called when the log is closed */
  #reopen(origin: Origin, choose: () => Identity | Promise<Identity>): void {
    const open = this.#open;
    if (open === undefined || this.#isStopped) return;
    this.#open = undefined;
    this.#opening = this.#close(open).then(async () => this.#openNow(await choose(), origin));
    this.#opening.catch(this.#ports.onFatal);
  }

  async #openNow(identity: Identity, origin: Origin, signal?: AbortSignal): Promise<void> {
    const { clock, logger, folder, onOpen } = this.#ports;
    if (this.#isStopped) return;
    await this.manager.identify(identity, origin, origin === 'stored' ? await folder.readMemory() : {}, this.#levelMax);
    this.consistency.check.resume(await folder.readAlarm());
    if (this.#isStopped) return;
    const disk = timedDisk(folder.system.openDisk(folder.path), clock, this.syncs);
    let [log, raft]: [Log?, Raft?] = [];
    try {
      log = await this.#readLog(identity, disk);
      await folder.writeIdentity(identity);
      this.#identity = identity;
      const starting = (raft = this.#newRaft(identity, log));
      await this.#untilAborted(signal, () => starting.start());
    } catch (cause) {
      // Closes everything, so that nothing writes into the directory of a server that has not started. Errors of the
      // clean-up are dropped, because the first one matters.
      await raft?.stop().catch(() => {});
      await log?.close().catch(() => {});
      disk.close();
      throw cause;
    }
    this.#open = { raft, log, disk };
    folder.watch(identity, disk);
    const { address } = this.#options;
    if (this.isEmpty) logger.log('info', 'raft.waits', { group: this.group, id: identity.id, address });
    onOpen(raft, origin);
    this.manager.notice();
  }

  #readLog({ id, bootstrap }: Identity, disk: OpenDisk): Promise<Log> {
    const { clock, logger, folder, surroundings, onError } = this.#ports;
    const { hasSeeds, recoverCommand, log: config = {} } = this.#options;
    const hasPeers = hasSeeds || surroundings().contacts.length > 0;
    const user = { id, folder: folder.path, firstVoters: bootstrap?.voters, hasPeers, recoverCommand };
    const onDamage: Parameters<typeof openLog>[0]['onDamage'] = (found) => refuseLoss(found, user);
    return openLog({ disk, clock, logger, config, onError, onDamage, exclusive: false });
  }

  #newRaft({ id, bootstrap, forkedAt }: Identity, log: Log): Raft {
    const { clock, random, logger, network, onError, defer = nextTurn } = this.#ports;
    const { group, address } = this.#options;
    const raft = createRaft(
      { log, network, clock, random: random.fork(`raft-${group}`), logger, defer },
      {
        ...this.#options.raft,
        ...(bootstrap && { bootstrap }),
        id,
        address,
        group: this.wireName,
        // The clients of a program know no lineage. Those of a node ask their node for it.
        groupId: { ...this.manager.groupId, forkedAt, ...(this.#isEmbedded && { clientGroup: group }) },
        stateMachine: this.#stateMachine,
        overseer: this.consistency,
        budget: this.budget,
        onDisk: this.#options.state.onDisk,
        onError,
      },
    );
    raft.on((event) => this.#onEvent(event));
    return raft;
  }

  async #close(open: OpenServer | undefined): Promise<void> {
    await open?.raft.stop();
    await this.#ports.folder.stop();
    await open?.log.close();
    open?.disk.close();
  }

  #untilAborted<Value>(signal: AbortSignal | undefined, work: () => Promise<Value>): Promise<Value> {
    return within({ signal }, { clock: this.clock, timedOut: () => new Error('there is no time limit') }, work);
  }

  #poll(): void {
    const { group, dataDir } = this.#options;
    const { manager } = this;
    const open = this.#open;
    this.budget?.look(manager);
    const conflict = open && manager.conflict();
    this.#conflict = conflict;
    const isChecking = open !== undefined && manager.isChecking;
    if (conflict !== undefined) this.#refusal = notReadyByConflict(conflict, group, dataDir);
    else {
      this.#refusal = isChecking ? { code: 'starting', reason: 'it asks the other nodes for their group' } : undefined;
    }
    const { level } = this.consistency;
    if (this.#refusal === undefined && level.required < manager.offeredLevel(this.#founders)) {
      level.follow(manager.firstLevel(this.#founders));
    }
    const adding = manager.addingGroup();
    if (adding !== undefined) this.#takeLineage(adding.lineage);
    this.#noteSlowFollowers();
    this.#ports.onPoll();
    // Two servers with one id must not both vote, and a group that was replaced must not acknowledge writes.
    if (conflict?.isFinal !== true || this.#isFenced) return;
    this.#isFenced = true;
    open?.raft.stop().catch(this.#ports.onFatal);
  }

  #noteSlowFollowers(): void {
    const followers = Object.entries(this.status()?.followers ?? {});
    const nodes = followers.filter(([, { isSlow }]) => isSlow).map(([id]) => this.manager.nodeOf(id));
    const hint = 'It stores entries seconds later than the others. Check its network and its disk.';
    for (const follower of nodes) {
      if (!this.#slowFollowers.includes(follower)) {
        this.#ports.logger.log('warn', 'raft.slow-follower', { group: this.group, follower, hint });
      }
    }
    this.#slowFollowers = nodes;
  }

  #onEvent(event: RaftEvent): void {
    const { logger, onEvent, onFatal } = this.#ports;
    const { group } = this;
    const { type } = event;
    if (type === 'role') {
      const { role, term, leader = '' } = event;
      if (leader !== '') this.leaderChanges++;
      const repeated = this.#repeatedBefore(event);
      if (repeated !== undefined) {
        logger.log('info', 'raft.role', { group, role, term, leader, ...(repeated > 0 && { repeated }) });
      }
    } else if (type === 'configuration') {
      const { voters, learners } = event.configuration;
      const servers = { voters: voters.join(' '), learners: learners.join(' ') };
      logger.log('info', 'raft.configuration', { group, index: event.index, ...servers });
    } else if (type === 'recovered') logger.log('info', 'raft.recovered', { group });
    else if (type === 'called') this.#adoptLineage(event.group);
    else if (type === 'fault') onFatal(event.error);
    if (type === 'role' || type === 'configuration' || type === 'differ' || type === 'agree') this.manager.notice();
    onEvent(event);
  }

  /** A leader has connected for a group that was created again from one server or a backup. A new server joins it. */
  #adoptLineage(called: string): void {
    if (this.manager.addingGroup() !== undefined) return;
    const isEmpty = this.isEmpty && this.status()?.term === 0;
    const lineage = lineageToAdopt({ group: this.group, lineage: this.#identity?.lineage, isEmpty, called });
    if (lineage !== undefined) this.#takeLineage(lineage);
  }

  /** The closed log decides whether it is still empty, because a snapshot of the former lineage may be on its way there. */
  #takeLineage(lineage: string | undefined): void {
    const { folder, logger } = this.#ports;
    const former = this.#identity;
    if (former === undefined || former.lineage === lineage) return;
    const { id, bootstrap } = former;
    this.#reopen('stored', async () => {
      if ((await folder.lastIndex()) > 0) return former;
      logger.log('info', 'raft.lineage', { group: this.group, id, lineage: lineage ?? '' });
      return { id, bootstrap, lineage };
    });
  }
}

/** Wraps a disk, and records the latency of each sync in seconds. */
function timedDisk(disk: OpenDisk, clock: Clock, syncs: Histogram): OpenDisk {
  const timed =
    <Args extends readonly unknown[]>(action: (...args: Args) => Promise<void>) =>
    async (...args: Args): Promise<void> => {
      const startedAt = clock.now();
      await action(...args);
      syncs.add((clock.now() - startedAt) / 1_000);
    };
  return {
    ...disk,
    sync: timed(disk.sync.bind(disk)),
    ...(disk.writeDurably && { writeDurably: timed(disk.writeDurably.bind(disk)) }),
  };
}
