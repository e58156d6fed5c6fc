// A complete Raft server: the log, the protocol (`createRaft`), and the parts that let a group run without an operator.
// It is run either by a node (`@grp/host`) or by a program that calls `openRaft`. See ADR 24.
//
// Three parts work beside the protocol:
// - `manager` decides which group this server belongs to and, on the leader, which servers vote. For this, the servers
//   regularly exchange "facts" about themselves outside the log. The manager also drives `#poll`.
// - `consistency` compares the replicas, and manages the "format level", which says what features the log may contain.
// - `budget` keeps the state small enough for the memory of every server.
//
// The life cycle is:
// 1. Starting. The owner calls `resume`, and then `begin` if the directory has no "identity" (the server's id, and the
//    first voters if it was one of them). Either opens the log.
// 2. Open. The server serves unless it has a `refusal`: it is still checking its group, or it has found a conflict,
//    such as another group of the same name or a running copy of its own directory.
// 3. Reopening. While its log is empty, the server may have to take another id or "lineage" (the tag that distinguishes
//    a restored, recovered or forked group from its original). It then replaces its `Raft`, and is open again.
// 4. Fenced or stopped. A conflict is "final" if it cannot go away, as when the group has been replaced. That "fences"
//    the server, which stops its `Raft` for good. `stop` closes everything.
import {
  silentLogger,
  type Clock,
  type GrpError,
  type Logger,
  type Millis,
  type Random,
  type Streams,
  type SizedState,
} from '@grp/core';
import { defined, nextTurn, within, type MemorySize, type OwnStore, firstNodeOf, Histogram } from '@grp/core/internal';
import { openLog, type Log, type LogConfig, type SnapshotReader } from '@grp/storage';
import { newestLevel } from '@grp/storage/internal';
import manifest from '../../package.json' with { type: 'json' };
import { RaftClient, withoutTracing, type RaftClientOptions } from '../client/client.ts';
import { raftError, stopped } from '../errors.ts';
import { Budget } from '../managed/budget.ts';
import { changeHere, transferHere } from '../managed/changes.ts';
import { differenceText } from '../managed/check/rules.ts';
import { ReplicaConsistency, type ConsistentState } from '../managed/consistency.ts';
import type { GroupConflict } from '../managed/group/conflict.ts';
import type { PeerFacts } from '../managed/group/facts.ts';
import { GroupManager, type Origin } from '../managed/group/manager.ts';
import type { GroupOptions, Surroundings } from '../managed/group/state.ts';
import { lineageToAdopt, wireGroup } from '../managed/lineage.ts';
import { ownStoreOf } from '../managed/own-store.ts';
import type { AskServer, GroupResponses, GroupRequest } from '../managed/rpc.ts';
import { notReadyBy, notReadyByConflict, notReadyByFounders, type NotReady } from '../managed/readiness.ts';
import { statusOf } from '../managed/status.ts';
import type { RaftNetwork } from '../network/network.ts';
import { allVoters } from '../protocol/configurations.ts';
import type { RaftStatus } from '../protocol/machine.ts';
import type { ServerId } from '../protocol/types.ts';
import { refuseLoss } from '../server/lone-server.ts';
import { createManagedRaft, summaryOf } from '../server/node.ts';
import type { Raft, RaftEvent, RaftOptions, ReadOptions } from '../server/api.ts';
import type { StateMachine } from '../state/state-machine.ts';
import { newcomer, type Identity, type ServerFolder } from './server-folder.ts';
import { ServerReporter } from './server-reporter.ts';
import { openBackup, raiseBySnapshot, takeSnapshot } from './server-snapshots.ts';
import type { OpenDisk } from './server-system.ts';

/** What a server gets from the node or program that runs it. */
export interface ServerPorts {
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly network: RaftNetwork;
  readonly folder: ServerFolder;
  readonly ask: AskServer;
  /** The address at which this server reaches itself (default: the address of the network's streams). */
  readonly localAddress?: string;
  /** Schedules a callback for the next turn of the event loop (default: the real event loop). */
  readonly defer?: (callback: () => void) => void;
  /** The newest format level that this server reads. Only simulations set it, to try a rise beyond today's level. */
  readonly newestLevel?: number;
  /**
   * Returns the addresses of other servers, and whatever else the owner knows without asking them. If `members` is left
   * out, it defaults to the addresses that the network has for the servers in the configuration.
   */
  readonly surroundings: () => Pick<Surroundings, 'contacts'> & Partial<Surroundings>;
  /** Called when another server of the group has reported its address. */
  readonly learn: (id: ServerId, address: string) => void;
  /** Returns extra fields for the facts that this server sends to other servers. */
  readonly facts?: () => object;
  /** Returns the status that the leader sends to an operator after a membership change. */
  readonly document?: () => object;
  /** Says why the server is not ready, for error messages (default: the reason from `notReady`). */
  readonly explain?: () => string | undefined;
  /** Returns how large a state this process can currently hold in memory. */
  readonly ownBytes: () => MemorySize;
  /**
   * Called when the log has been opened, and again each time an empty server reopens it with another id or lineage.
   * `origin` is `founded` or `agreed` for a first voter of a group that is being created, `new` for a server that
   * waits to be added, and `stored` for a server that continues with what its directory has.
   */
  readonly onOpen: (raft: Raft, origin: Origin) => void;
  /** Called at least once a second, because conflicts and readiness change without an event. */
  readonly onPoll: () => void;
  readonly onEvent: (event: RaftEvent) => void;
  /** Called if the disk has failed, or if there is a bug. */
  readonly onFatal: (cause: unknown) => void;
  readonly onError: ((error: GrpError) => void) | undefined;
}

/** The options of a server. */
export interface ServerOptions extends GroupOptions {
  readonly group: string;
  readonly stateMachine: StateMachine;
  /** The state machine's hooks for digests, format levels and versions. It has `onDisk` if it keeps a database. */
  readonly state: ConsistentState;
  /** Measures the state. If it is set, the leader keeps the state within the memory of the smallest server. */
  readonly sized: SizedState | undefined;
  /**
   * Returns whether the state contains nothing but the group's own bookkeeping. When two groups conflict, such a group
   * is treated as having no data.
   */
  readonly isUnused?: (() => boolean) | undefined;
  /** True if nobody reads the logger's output. `budget` then emits its warnings as process warnings. */
  readonly isUnread: boolean;
  readonly raft: Pick<RaftOptions, 'priority' | 'preset' | 'config' | 'clients'>;
  /** The options of `client`. Without a codec, its commands and responses are bytes. */
  readonly client?: Pick<RaftClientOptions, 'codec' | 'timeoutMs'>;
  readonly log?: Partial<LogConfig>;
  /** The data directory as the operator knows it. It is only used in messages. */
  readonly dataDir: string;
  /**
   * The command with which a node's operator can give up lost entries, for error hints. Its absence means that a
   * program runs this server, so that hints name functions instead of commands.
   */
  readonly recoverCommand?: string;
}

interface OpenServer {
  readonly raft: Raft;
  readonly log: Log;
  readonly disk: OpenDisk;
}

/** What the last poll has found against serving. Both fields are absent if the server may serve. */
interface Objection {
  readonly refusal?: NotReady;
  readonly conflict?: GroupConflict;
}

const responseTimeoutMs: Millis = 1_000;
/** These events make the manager poll immediately. `differ` and `agree` are results of the comparison of replicas. */
const eventsForManager = new Set<RaftEvent['type']>(['role', 'configuration', 'differ', 'agree']);

/** One server of a Raft group, with its identity and its log. */
export class ManagedServer {
  readonly group: string;
  readonly manager: GroupManager;
  readonly consistency: ReplicaConsistency;
  /** Undefined if the option `sized` is not set. */
  readonly budget: Budget | undefined;
  /** The name by which clients recognize this server's group. */
  readonly ownStore: OwnStore = ownStoreOf(this);
  /** The fsync latency of the log, in seconds. */
  readonly syncs = new Histogram();
  readonly clock: Clock;
  readonly ask: AskServer;
  leaderChanges = 0;
  readonly #ports: ServerPorts;
  readonly #options: ServerOptions;
  readonly #stateMachine: StateMachine;
  readonly #reporter: ServerReporter;
  #identity: Identity | undefined;
  #open: OpenServer | undefined;
  /** The result of `client`, with the name under which it asks for the group. */
  #client: { readonly client: RaftClient; readonly group: string } | undefined;
  #wrapClientStreams = (streams: Streams): Streams => streams;
  /** The latest attempt to open or reopen the log, which may still be in progress. */
  #opening: Promise<void> = Promise.resolve();
  /** True if `resume` found an "orphaned" log: one that has data, but no identity files. */
  #hasOrphanedLog = false;
  #objection: Objection = {};
  /** True once a conflict has stopped this server permanently. */
  #isFenced = false;
  #isStopped = false;

  constructor(ports: ServerPorts, options: ServerOptions) {
    const { clock, logger, ownBytes } = ports;
    const { group, name, sized, isUnread } = options;
    this.#ports = ports;
    this.#options = options;
    this.#reporter = new ServerReporter(logger, group);
    this.group = group;
    this.clock = clock;
    this.ask = ports.ask;
    this.budget = sized && new Budget({ group, name, ownBytes, clock, logger, isUnread }, sized);
    this.consistency = this.#newConsistency();
    this.manager = this.#newManager();
    this.#stateMachine = this.consistency.watch(options.stateMachine);
    // Tell a state machine with a database where to store the flag that says that its data cannot be trusted.
    options.state.onDisk?.useMark(ports.folder.unfinished);
  }

  /** Undefined until the log has been opened for the first time. */
  get identity(): Identity | undefined {
    return this.#identity;
  }

  /** The group's name as it appears in messages, which includes the lineage. */
  get wireName(): string {
    return wireGroup(this.group, this.#identity?.lineage);
  }

  /** The current `Raft`, even while it must not serve. Undefined before the log is open, and while it is reopened. */
  get current(): Raft | undefined {
    return this.#open?.raft;
  }

  /** The current `Raft`. @throws GrpError RAFT_STARTING if the log is not open, or the server must not serve */
  get raft(): Raft {
    return this.#requireOpen(this.refusal).raft;
  }

  /**
   * Performs a linearizable read. If the server reopens its log in the meantime, the read is retried on the new `Raft`.
   * @throws GrpError RAFT_STARTING, and the errors of `Raft.read`
   */
  read<Value>(query: () => Value, options?: ReadOptions): Promise<Value> {
    const { raft } = this;
    return raft.read(query, options).catch((cause: unknown) => {
      if (this.current === raft) throw cause;
      return this.read(query, options);
    });
  }

  /**
   * Returns the client through which this server sends requests to its group. Commands go straight to the leader, even
   * if that is this server, and the client refuses servers of any other group. `stop` closes it.
   *
   * Ask for it anew for each request. A node's client names the lineage, so it is replaced when the lineage changes.
   * @throws GrpError RAFT_STOPPED
   */
  client(): RaftClient {
    if (this.#isStopped) throw stopped(this.#options.name, 'it is closed');
    const group = this.#isEmbedded ? this.group : this.wireName;
    if (this.#client?.group !== group) {
      void this.#client?.client.close();
      this.#client = { client: withoutTracing(this.#newClient(group)), group };
    }
    return this.#client.client;
  }

  /** Lets a role observe the traffic of `client`. Call this before the first request. */
  wrapClientStreams(wrap: (streams: Streams) => Streams): void {
    this.#wrapClientStreams = wrap;
  }

  /** Why this server must not serve although its log is open, as of the last poll. */
  get refusal(): NotReady | undefined {
    return this.#objection.refusal;
  }

  /** The conflict that causes `refusal`. Undefined if the server may serve, or is merely still checking its group. */
  get conflict(): GroupConflict | undefined {
    return this.#objection.conflict;
  }

  /** Whether the server is running, has no `refusal`, and is not recovering entries that its disk has lost. */
  get isServing(): boolean {
    return this.refusal === undefined && summaryOf(this.current)?.isRecovering === false;
  }

  /**
   * Whether the server has no entries and belongs to no group. This is also true before the log is open, but not for a
   * log that only looks empty because it has lost its entries.
   */
  get isEmpty(): boolean {
    if (this.#isFenced) return false;
    const status = this.status();
    if (status?.loss !== undefined) return false;
    return status === undefined || (status.lastIndex === 0 && status.configuration.voters.length === 0);
  }

  /** Describes any corruption that the server has found on its disk within the last day. */
  get damage(): string | undefined {
    return this.status()?.damage ?? this.#ports.folder.damage;
  }

  /** On the leader, the names of the nodes that respond but lag by seconds, as of the last poll. */
  get slowFollowers(): readonly string[] {
    return this.#reporter.slowFollowers;
  }

  /** Whether this server is the only voter and dropped an incomplete end of its log when it started. */
  get hasDroppedWrites(): boolean {
    // The status shows corruption that was found at startup only if the server is the sole voter.
    return this.#open?.log.recovered.damage?.uncertainFrom !== undefined && this.status()?.damage !== undefined;
  }

  /** Returns undefined if the log is not open or the server has stopped. */
  status(): RaftStatus | undefined {
    return statusOf(() => this.current);
  }

  /** Returns why the server cannot serve right now, or undefined if it is ready. */
  notReady(): NotReady | undefined {
    if (this.refusal !== undefined) return this.refusal;
    const status = this.status();
    if (status === undefined) return { code: 'starting', reason: 'it reads its log' };
    // A server is "aside", or quarantined, if its state differs from that of the majority.
    const { isAside, difference } = this.consistency.check;
    if (isAside && difference !== undefined) {
      return { code: 'differs', reason: `in the Raft group ${this.group}, ${differenceText(difference)}` };
    }

    const awaited = this.manager.awaitedFounders() ?? [];
    if (awaited.length > 0) return notReadyByFounders(awaited, this.group);

    const voters = status.leader === undefined ? this.#describeVoters(status) : [];
    return notReadyBy(this.group, status, this.manager.isRemoved, voters) ?? this.#awaitedVote(status);
  }

  /** Returns the address of another server of the group, if it is known. */
  addressOf(id: ServerId): string | undefined {
    return (
      this.#ports.network.addressOf(this.wireName, id) ??
      this.manager.peer(id)?.facts.peer ??
      this.status()?.configuration.addresses[id]
    );
  }

  document(): object {
    return this.#ports.document?.() ?? {};
  }

  /**
   * Starts the server with the identity that is stored in its directory. Returns false if there is none, in which case
   * the caller must continue with `begin`.
   * @throws GrpError if the directory is incomplete, the log has lost entries, or the disk has an error
   */
  async resume(signal?: AbortSignal): Promise<boolean> {
    const { folder } = this.#ports;
    const stored = await folder.readIdentity();
    if (stored === undefined) {
      this.#hasOrphanedLog = await folder.findOrphanedLog();
      return false;
    }
    await folder.requireLog();
    await this.#openLog(stored, 'stored', signal);
    return true;
  }

  /**
   * Starts a server whose directory has no identity.
   *
   * If `wanted` makes it one of several first voters, it first asks the others whether the group already exists. If so,
   * this server may have lost its disk, and must not vote again as the same voter. It then ignores `wanted`, and waits
   * to be added as a new server.
   * @param how.isAgreed the first voters have just agreed to found the group, so there is no need to ask
   */
  async begin(wanted: Identity, how: { readonly isAgreed?: boolean; readonly signal?: AbortSignal | undefined } = {}) {
    const { group, dataDir, neverVotes } = this.#options;
    const { isAgreed = false, signal } = how;
    const count = wanted.bootstrap?.voters.length ?? 0;
    // Without first voters, `wanted` is already the identity of a server that waits to be added.
    if (count === 0) return this.#openLog(wanted, 'new', signal);

    // A sole first voter has nobody to ask.
    const mayBeFirst = (): Promise<boolean> => this.#untilAborted(signal, () => this.manager.mayBeFirstVoter());
    const isFirst = isAgreed || (count === 1 ? neverVotes !== true : await mayBeFirst());
    if (!isFirst) return this.#openLog(this.#newIdentity(), 'new', signal);

    const hint =
      'This is a new Raft group without data. If you expected data, check the data directory and the addresses.';
    if (!this.#isStopped && !this.#hasOrphanedLog) {
      this.#ports.logger.log('info', 'raft.begins-empty', { group, folder: dataDir, hint });
    }
    return this.#openLog(wanted, isAgreed ? 'agreed' : 'founded', signal);
  }

  /** Hands over the leadership to another voter, if this server leads. It may take the leadership back later. */
  async handOver(): Promise<void> {
    if (!this.isServing) return;
    const { role, configuration } = this.raft.status();
    if (role === 'leader' && configuration.voters.length > 1) await this.raft.transfer(undefined, { isLasting: false });
  }

  /**
   * Stops the server and closes its log.
   * @param last runs just before that, while the server still works. It is skipped if the log is not open
   */
  async stop(last?: () => Promise<void>): Promise<void> {
    this.#isStopped = true;
    await this.#client?.client.close();
    await this.manager.stop();
    await this.#opening.catch(() => {});
    const open = this.#open;
    if (open !== undefined) await last?.();
    await this.#close(open);
  }

  /** Whether this server should respond to a request that names its group, possibly with a different lineage. */
  accepts(request: GroupRequest): boolean {
    // A different lineage is acceptable in two cases: a sender that includes its facts (`from`) compares the lineages
    // itself, and an empty server may still join a group of any lineage.
    return (request.ask === 'server' && request.from !== undefined) || request.group === this.wireName || this.isEmpty;
  }

  /** Responds to a request from another server. */
  async answer(request: GroupRequest): Promise<object> {
    if (request.ask === 'change') return changeHere(this, request);
    if (request.ask !== 'server') return transferHere(this, request.to);
    if (!this.manager.isCheckedBy(request)) return this.factsFor(request);
    // A linearizable read succeeds only if the leader reaches a quorum after the read has begun.
    const read = this.current?.read(() => true, { timeoutMs: responseTimeoutMs / 2 });
    const isAtWork = await read?.catch(() => false);
    return { ...this.factsFor(request), isAtWork };
  }

  /** Returns the facts of this server, together with what it knows about the server that is asking. */
  factsFor(request: Omit<Extract<GroupRequest, { ask: 'server' }>, 'ask' | 'group'>): GroupResponses['server'] {
    const { name: node, address: peer } = this.#options;
    // `consistency.answer` adopts the sender's format level, and records it in a "mark" file in the directory.
    const levels = this.#isOtherGroup(request.finalId) ? undefined : this.consistency.answer(request);
    if (levels !== undefined) {
      const { view, ...facts } = this.#withExtraFacts(this.manager.answer(request));
      // By this term, a recovery tells whether this server has more data than the one that is being recovered.
      const lastTerm = view && this.status() && this.#open?.log.entries.term(view.lastIndex);
      return { ...facts, view: view && { ...view, lastTerm }, ...levels };
    }
    // Either the sender belongs to another group, or this server cannot yet mark its directory with the sender's format
    // level. A response without an id makes the sender hold back its entries and ask again.
    return this.#withExtraFacts({
      node,
      peer,
      id: null,
      wantsIn: false,
      hasRemovedYou: false,
      formatLevel: newestLevel,
    });
  }

  /**
   * Ensures that there is a snapshot of everything applied so far. Returns false if that takes more than `timeoutMs`.
   * @throws GrpError RAFT_SNAPSHOT_FAILED if two attempts fail, or if one has failed when the time runs out
   */
  takeSnapshot(timeoutMs: Millis, signal?: AbortSignal): Promise<boolean> {
    return takeSnapshot(this, timeoutMs, signal);
  }

  /**
   * Raises the format level in such a way that every server, now or after a restart, restores a snapshot of that level
   * before it applies a later entry. To that end, a snapshot replaces the level's entry before any learner receives it.
   * Only a sole voter can commit an entry in that way, so any other server returns false. It does not ask the learners,
   * so the last release must be able to read the level.
   * @throws GrpError as `Raft.propose`
   */
  raiseBySnapshot(level: number, signal: AbortSignal): Promise<boolean> {
    return raiseBySnapshot(this, level, signal);
  }

  /**
   * Opens a snapshot that contains everything that was acknowledged before the call. The caller must close it.
   * @throws GrpError RAFT_SNAPSHOT_SLOW, and the errors of `read` and `takeSnapshot`
   */
  async openBackup(timeoutMs: Millis, signal?: AbortSignal): Promise<SnapshotReader> {
    const { log } = this.#requireOpen(this.refusal);
    return openBackup(this, log, timeoutMs, signal);
  }

  /** Whether a program runs this server through `openRaft`, rather than a node. */
  get #isEmbedded(): boolean {
    return this.#options.recoverCommand === undefined;
  }

  /** Lists the voters with their nodes, so that a server without a leader can say which nodes to start. */
  #describeVoters({ configuration }: RaftStatus) {
    const running = this.manager.running();
    return configuration.voters.map((id) => ({ id, node: this.manager.nodeOf(id), isSilent: !running.includes(id) }));
  }

  /**
   * With `openRaft` and `autopilot`, keeps a server that replaces a lost disk from being ready while its former id is
   * still a voter. In a rolling upgrade, the platform stops the next pod as soon as this one is ready, and the group
   * would then be missing two voters.
   */
  #awaitedVote({ id, configuration }: RaftStatus): NotReady | undefined {
    if (!this.#isEmbedded || this.#options.voters === undefined) return undefined;
    const isEarlier = (voter: ServerId): boolean => voter !== id && firstNodeOf(voter) === firstNodeOf(id);
    const lost = allVoters(configuration).find((voter) => isEarlier(voter) && !this.manager.running().includes(voter));
    if (lost === undefined || this.manager.permanentLearners().includes(id)) return undefined;
    return { code: 'not-added', reason: `it waits to replace the voter ${lost}` };
  }

  /** Returns the open server, unless there is an `obstacle` to using it. @throws GrpError RAFT_STARTING */
  #requireOpen(obstacle: NotReady | GroupConflict | undefined): OpenServer {
    if (this.#open !== undefined && obstacle === undefined) return this.#open;
    const reason = this.#ports.explain?.() ?? this.notReady()?.reason ?? 'it is starting';
    throw raftError('RAFT_STARTING', { context: { group: this.group, reason } });
  }

  #newClient(group: string): RaftClient {
    const { clock, random, network, surroundings } = this.#ports;
    const { streams, resolve } = network.dialing;
    const { localAddress = streams.self } = this.#ports;
    const addressOf = (id: ServerId): string | undefined =>
      id === this.#identity?.id ? localAddress : this.addressOf(id);
    const leader = (): string | undefined => {
      const id = this.refusal === undefined ? summaryOf(this.current)?.leader : undefined;
      return id === undefined ? undefined : addressOf(id);
    };
    // A program's contacts are the servers of its group, whereas those of a node include nodes without this group.
    const listed = this.#isEmbedded ? surroundings().contacts : [];
    const servers = new Set([localAddress, ...listed, ...this.manager.servers().flatMap((id) => addressOf(id) ?? [])]);
    return new RaftClient(
      {
        streams: this.#wrapClientStreams(streams),
        clock,
        random: random.fork(`client-${this.group}`),
        ...defined({ resolve }),
        leader,
        ownStore: this.ownStore.expected,
      },
      // The logger is silent, because the server already warns when its group has no leader.
      {
        ...this.#options.client,
        servers: [...servers],
        group,
        label: this.manager.groupId.label,
        logger: silentLogger,
      },
    );
  }

  #newConsistency(): ReplicaConsistency {
    const { clock, logger, folder, onError, onFatal } = this.#ports;
    // Unlike the getter `raft`, this also works while the server is still checking its group.
    const raft = (): Raft => this.#requireOpen(this.conflict).raft;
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
        newestLevel: this.#ports.newestLevel ?? newestLevel,
        levelMax: Number(this.#options.raft.config?.formatLevelMax) || Infinity,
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
   * Sends a request of `consistency` to a server of this group. Returns undefined if the server's address is unknown,
   * or if the response comes from another group.
   *
   * For example, server b of a staging cluster may take over the former address of server b in production. Its state
   * differs, so trusting its response would quarantine the real b.
   */
  async #askMember(id: ServerId, request: Extract<GroupRequest, { ask: 'server' }>, timeoutMs: Millis) {
    const address = this.#ports.network.addressOf(request.group, id);
    if (address === undefined) return undefined;
    const response = await this.ask(address, { ...request, finalId: this.manager.finalId }, timeoutMs);
    const theirs = response.view?.groupId;
    return theirs?.state === 'final' && this.#isOtherGroup(theirs.value) ? undefined : response;
  }

  /** Whether `finalId` is known to be the id of another group. A group id is final once all voters have stored it. */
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
          const fromOwner = surroundings();
          const { isAside } = this.consistency.check;
          const isUnused = this.#options.isUnused?.();
          return { ...fromOwner, members: fromOwner.members ?? members(), isAside, isUnused };
        },
        ask: (to, { from, ...rest }) => {
          const request = { ...rest, from: from && this.#withExtraFacts(from) };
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

  #withExtraFacts<Facts extends PeerFacts>(facts: Facts): Facts {
    return { ...facts, release: manifest.version, ...this.budget?.facts, ...this.#ports.facts?.() };
  }

  /**
   * Returns the identity with which this server waits to be added. The id normally gets a random suffix. If an operator
   * adds the servers by hand (the option `voters` is undefined), the plain name is kept, unless the group already has a
   * voter with that id.
   */
  #newIdentity(): Identity {
    const { name, voters } = this.#options;
    const keepsName = voters === undefined && !this.manager.isCountedAsVoter();
    return keepsName ? { id: name, bootstrap: undefined } : newcomer(name, this.#ports.folder.system);
  }

  /** Takes a new id. The manager calls this when the group turns out to exist without this empty server. */
  #startOver(): void {
    const identity = this.#newIdentity();
    this.#reopen('new', () => identity);
  }

  async #openLog(identity: Identity, origin: Origin, signal?: AbortSignal): Promise<void> {
    // Treat an orphaned log as `stored`, so that it keeps its group id and the leader accepts it again.
    this.#opening = this.#openNow(identity, this.#hasOrphanedLog ? 'stored' : origin, signal);
    await this.#opening;
    // Opening ends with a poll, which may have called `#reopen` and so replaced `#opening`. Wait for that too.
    await this.#opening;
  }

  /**
   * Closes the log of an empty server, and opens it again with another identity.
   * @param choose returns that identity. It is called after the log has been closed
   */
  #reopen(origin: Origin, choose: () => Identity | Promise<Identity>): void {
    const open = this.#open;
    if (open === undefined || this.#isStopped) return;
    this.#open = undefined;
    this.#opening = this.#close(open).then(async () => this.#openNow(await choose(), origin));
    this.#opening.catch(this.#ports.onFatal);
  }

  /** Loads the files beside the log, opens the log, starts a `Raft` on it, and tells the owner. */
  async #openNow(identity: Identity, origin: Origin, signal?: AbortSignal): Promise<void> {
    const { clock, logger, folder, onOpen } = this.#ports;
    if (this.#isStopped) return;
    await this.manager.identify(identity, origin, origin === 'stored' ? await folder.readMemory() : {});
    this.consistency.check.resume(await folder.readAlarm());
    if (this.#isStopped) return;

    const disk = timedDisk(folder.system.openDisk(folder.path), clock, this.syncs);
    let log: Log | undefined;
    let raft: Raft | undefined;
    try {
      // The log is created before the identity is written, which `ServerFolder.requireLog` relies on.
      log = await this.#readLog(identity, disk);
      await folder.writeIdentity(identity);
      this.#identity = identity;
      const starting = this.#newRaft(identity, log);
      raft = starting;
      await this.#untilAborted(signal, () => starting.start());
    } catch (cause) {
      // Close everything, so that nothing keeps writing to the directory of a server that failed to start. Errors
      // during this cleanup are ignored, because they would hide the original one.
      await raft?.close().catch(() => {});
      await log?.close().catch(() => {});
      disk.close();
      throw cause;
    }

    this.#open = { raft, log, disk };
    folder.watch(identity, disk); // repairs the identity files if they get lost
    const { address } = this.#options;
    if (this.isEmpty) logger.log('info', 'raft.waits', { group: this.group, id: identity.id, address });
    onOpen(raft, origin);
    this.manager.notice(); // makes the manager poll now
  }

  /**
   * Opens the log. Fails if it has lost entries that no other server can supply. The log takes no lock of its own
   * (`exclusive`), because the owner has already locked the directory.
   */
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
    const raft = createManagedRaft(
      { log, network, clock, random: random.fork(`raft-${group}`), logger, defer },
      {
        ...this.#options.raft,
        ...(bootstrap && { bootstrap }),
        id,
        address,
        group: this.wireName,
        // Clients of a program don't know the lineage, so let them use the plain group name. Clients of a node get the
        // lineage from that node.
        groupId: { ...this.manager.groupId, forkedAt, ...(this.#isEmbedded && { clientGroup: group }) },
        stateMachine: this.#stateMachine,
        onError,
      },
      { overseer: this.consistency, budget: this.budget, onDisk: this.#options.state.onDisk },
    );
    raft.on((event) => this.#onEvent(event));
    return raft;
  }

  async #close(open: OpenServer | undefined): Promise<void> {
    await open?.raft.close();
    await this.#ports.folder.stop();
    await open?.log.close();
    open?.disk.close();
  }

  #untilAborted<Value>(signal: AbortSignal | undefined, work: () => Promise<Value>): Promise<Value> {
    return within({ signal }, { clock: this.clock, timedOut: () => new Error('there is no time limit') }, work);
  }

  /** Acts on the manager's latest findings. The manager calls this after each of its polls. */
  #poll(): void {
    const { manager } = this;
    const open = this.#open;
    this.budget?.look(manager);
    this.#objection = open === undefined ? {} : this.#findObjection();
    const { conflict } = this.#objection;

    // An empty server takes the lineage of the group that has added it, even if it adopted a different one earlier.
    const adding = manager.addingGroup();
    if (adding !== undefined) this.#takeLineage(adding.lineage);
    this.#reporter.noteFollowers(this.status(), (id) => manager.nodeOf(id));
    this.#ports.onPoll();

    // A final conflict fences the server. Two servers with the same id must not both vote, and a group that has been
    // replaced must not acknowledge writes.
    if (conflict?.isFinal !== true || this.#isFenced) return;
    this.#isFenced = true;
    open?.raft.close().catch(this.#ports.onFatal);
  }

  #findObjection(): Objection {
    const conflict = this.manager.conflict();
    if (conflict !== undefined) {
      return { conflict, refusal: notReadyByConflict(conflict, this.group, this.#options.dataDir) };
    }
    if (!this.manager.isChecking) return {};
    return { refusal: { code: 'starting', reason: 'it asks the other nodes for their group' } };
  }

  /** Acts on an event of the `Raft`, and passes it on to the owner. */
  #onEvent(event: RaftEvent): void {
    this.#reporter.noteEvent(event);
    if (event.type === 'role' && (event.leader ?? '') !== '') this.leaderChanges++;
    if (event.type === 'called') this.#adoptLineage(event.group);
    if (event.type === 'fault') this.#ports.onFatal(event.error);
    if (eventsForManager.has(event.type)) this.manager.notice();
    this.#ports.onEvent(event);
  }

  /**
   * Called when a server has connected for this group, but with a different lineage. If this server is still empty and
   * has no lineage, it adopts that one, so that it can join the restored or recovered group.
   * @param called the group name that the other server has used
   */
  #adoptLineage(called: string): void {
    if (this.manager.addingGroup() !== undefined) return;
    const isEmpty = this.isEmpty && this.status()?.term === 0;
    const lineage = lineageToAdopt({ group: this.group, lineage: this.#identity?.lineage, isEmpty, called });
    if (lineage !== undefined) this.#takeLineage(lineage);
  }

  /**
   * Reopens the log with another lineage, provided that it is still empty. This is checked after the log has been
   * closed, because a snapshot from the former lineage may still be in flight to the disk.
   */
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
