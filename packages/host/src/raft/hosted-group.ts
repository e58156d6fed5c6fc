import { defined, type Address, type Millis } from '@grp/core';
import type { NodeName } from '@grp/core/judgement';
import { withResolvers } from '@grp/core/compat';
import { settlesWithin, type MemorySize, type SizedState } from '@grp/core/edge';
import type { Histogram } from '@grp/core/metrics';
import type { MembershipStep, Raft, RaftEvent, RaftNetwork, StateMachine } from '@grp/raft';
import { ManagedServer, ServerFolder } from '@grp/raft/internal';
import {
  votersMax,
  votersMin,
  type Budget,
  type ConsistentState,
  type FoundingQuestion,
  type GroupManager,
  type PeerQuestion,
  type ReplicaConsistency,
  type RunningServer,
} from '@grp/raft/protocol';
import type { SnapshotReader } from '@grp/storage';
import { makeFolder } from '@grp/storage/node';
import { clockDoubt } from '../health/clock-vote.ts';
import type { DataDir } from '../data/data-dir.ts';
import { nodeError } from '../errors.ts';
import type { Impaired, Unready } from '../health/codes.ts';
import type { RaftContext } from '../options/options.ts';
import { advertisedPort, type RoleStop } from '../network/ports.ts';
import type { Contacts } from './contacts.ts';
import { firstIdentity, openFounder, type Beginning, type GroupFounder } from './founder.ts';
import {
  addCommand,
  aloneReason,
  barredReason,
  conflictReason,
  majorityWatch,
  strangerWarning,
  strangerWatch,
  withCommand,
} from './group-reports.ts';
import { logFolder, nodeFormat, recoverCommand } from './identity.ts';
import { askNode, type NodeQuestion, type ServerFacts } from './questions.ts';
import { beginSealed } from './sealing.ts';
import { httpAddress, ownClientAddress, ServerDirectory, type ServerAddresses } from './server-directory.ts';

/** How a role runs its raft group. */
export interface OpenOptions extends ConsistentState {
  /** With it, the leader keeps the state within the memory of the smallest server. */
  readonly sized?: SizedState | undefined;
  /** Decides the server's identity if its directory is empty (default: from the cluster file and the seeds). */
  readonly begin?: Beginning | undefined;
  /** Describes an applied entry for recordings. */
  readonly describe?: ((command: Uint8Array, answer: Uint8Array) => readonly string[]) | undefined;
  /** Memory for the newest entries, for followers that are slightly behind (default: that of storage and raft). */
  readonly cacheBytesMax?: number | undefined;
  /** The role whose port the clients of this group use (default: there are no clients). */
  readonly clientRole?: string | undefined;
  /** What this server tells servers older than 0.1.0, which know no format levels (default 1). */
  readonly commandVersion?: number | undefined;
  /** Whether nodes can send commands over the port of raft (default false). */
  readonly servesClients?: boolean | undefined;
  /** The log only describes content that is stored outside it, so it is no backup (default false). */
  readonly hasContentElsewhere?: boolean | undefined;
  /** The number of voters, if an operator has set it (default: it follows the number of hosts). */
  readonly voterCount?: number | undefined;
  /** Servers of older releases that ask to be added in a way of their role. */
  readonly announced?: (() => readonly RunningServer[]) | undefined;
}

/** What a group gets from its host and its role. */
interface GroupParts extends RaftContext, OpenOptions {
  readonly dataDir: DataDir;
  readonly contacts: Contacts;
  /** The size of this state that the node can hold beside its other states. */
  readonly ownBytes: () => MemorySize;
  /** The status of a group for operators. */
  readonly document: (group: HostedGroup) => object;
}

/** A new server that has found its group counts as started when it is ready, or after this time. */
const addedMs: Millis = 3_000;
/** Committed entries that are applied at once. Then the node does other things, such as responding to the leader. */
const applyBytesMax = 65_536;

/** One raft group on this node. It adds discovery, and texts for operators, to the `ManagedServer` of `@grp/raft`. */
export class HostedGroup {
  readonly name: string;
  readonly server: ManagedServer;
  readonly #parts: GroupParts;
  readonly #network: RaftNetwork;
  readonly #folder: ServerFolder;
  /** The address for other servers. */
  readonly #address: Address;
  readonly #directory: ServerDirectory;
  readonly #watchMajority: ReturnType<typeof majorityWatch>;
  readonly #watchStrangers: ReturnType<typeof strangerWatch>;
  readonly #running = withResolvers<void>();
  #founder: GroupFounder | undefined;
  /** When the log was opened as that of a new server; undefined: it was not. */
  #newSince: Millis | undefined;
  /** `refusal` of the server with its command, as of the last poll. */
  #refusal: Unready | undefined;
  #reported = { isReady: false, hasStarted: false, isRemoved: false };
  #isStopped = false;
  readonly #listeners: ((event: RaftEvent) => void)[] = [];
  /** Tells the other servers the first limits of the state, and learns theirs. */
  firstLimits: { own(): object; heard(theirs: unknown): void } | undefined;

  constructor(parts: GroupParts, network: RaftNetwork, name: string, stateMachine: StateMachine) {
    const { dataDir, logger, options, clock, membership, contacts, clientRole } = parts;
    this.#parts = parts;
    this.#network = network;
    this.name = name;
    const [path, format] = [logFolder(dataDir.folder, name), nodeFormat(dataDir.folder, name)];
    this.#folder = new ServerFolder({ path, group: name, format, clock, logger });
    this.#address = options.cluster.find(({ id }) => id === parts.name)?.peer ?? parts.network.self;
    this.#watchMajority = majorityWatch(name, dataDir.folder, logger);
    this.#watchStrangers = strangerWatch(name, dataDir.folder, logger);
    this.server = this.#newServer(stateMachine);
    this.#directory = new ServerDirectory({
      group: () => this.wireName,
      clientRole,
      isInClusterFile: clientRole !== undefined && options.ports.get(clientRole)?.isInClusterFile === true,
      network,
      clock,
      membership,
      cluster: contacts.listed,
      status: () => this.server.status(),
      self: () => ({ peer: this.#address, ...this.#addresses() }),
      nodeOf: (id) => this.manager.nodeOf(id),
      peer: (id) => this.manager.peer(id),
    });
    this.#running.promise.catch(() => {}); // nobody may be waiting for it
  }

  /** Calls `listener` with each event of the group's server, for as long as the group runs. */
  on(listener: (event: RaftEvent) => void): void {
    this.#listeners.push(listener);
  }

  /** Decides to which group this server belongs, and who votes. */
  get manager(): GroupManager {
    return this.server.manager;
  }

  /** Its format level, the version of its state machine, and the comparison of its replicas. */
  get consistency(): ReplicaConsistency {
    return this.server.consistency;
  }

  /** @deprecated Use `manager`. */
  get keeper(): GroupManager {
    return this.manager;
  }

  /** @deprecated Use `consistency`. */
  get overseer(): ReplicaConsistency {
    return this.consistency;
  }

  /** The memory for its state; undefined: the size of the state is not known. */
  get budget(): Budget | undefined {
    return this.server.budget;
  }

  /** The fsync latency of its log. */
  get syncs(): Histogram {
    return this.server.syncs;
  }

  get leaderChanges(): number {
    return this.server.leaderChanges;
  }

  /** Set in a group that was restored, recovered or forked. */
  get lineage(): string | undefined {
    return this.server.identity?.lineage;
  }

  get nodeName(): NodeName {
    return this.#parts.name;
  }

  /** The label of the cluster, for clients that this node opens. */
  get label(): string {
    return this.#parts.options.given.label ?? '';
  }

  get hasContentElsewhere(): boolean {
    return this.#parts.hasContentElsewhere === true;
  }

  /** The server. @throws GrpError RAFT_STARTING before it runs, and while it must not serve */
  get raft(): Raft {
    return this.server.raft;
  }

  /** Whether it can serve: it has read its disk, lacks no acknowledged entries, and is in the cluster's group. */
  get serving(): boolean {
    return this.server.isServing;
  }

  /** Whether its directory belongs to another group than that of the other nodes, or this is not known yet. */
  get mayBeStranger(): boolean {
    // Only a leader proves that the servers around a log are its own.
    return (
      this.server.current === undefined || this.#refusal !== undefined || (this.leaderChanges === 0 && !this.isEmpty)
    );
  }

  /** Whether its state machine can be read now without messages to others. */
  get isLeased(): boolean {
    return this.#refusal === undefined && this.server.current?.isLeased() === true;
  }

  /** Whether it serves, or only waits for other nodes or for an operator. */
  get hasStarted(): boolean {
    if (this.server.current === undefined) return this.#founder?.waitsFor() !== undefined;
    if (this.#refusal !== undefined) return this.#refusal.code !== 'starting';
    // The leader of a server that has responded adds new servers by itself.
    const isBeingAdded = this.notReady() !== undefined && this.manager.invitedMembers().length > 0;
    return this.serving && (!isBeingAdded || this.#parts.clock.now() - (this.#newSince ?? -Infinity) >= addedMs);
  }

  /** Whether it was told to join a group, and has found none. */
  get lacksGroup(): boolean {
    const { given, cluster } = this.#parts.options;
    if (given.expect !== undefined || given.bootstrap === false || cluster.length > 0) return false;
    return this.isEmpty && !this.manager.hasMetServer();
  }

  /**
   * Whether it works in its group although no seed of the membership may ever respond: the group was created again from
   * one server, or its leader runs without the membership.
   */
  get needsNoSeed(): boolean {
    const leader = this.server.status()?.leader;
    const facts = leader === undefined ? undefined : (this.manager.peer(leader)?.facts as ServerFacts | undefined);
    return (this.server.identity?.lineage !== undefined || facts?.hasSwim === false) && this.notReady() === undefined;
  }

  /** The group does not shrink by itself below this number of voters. */
  get votersMin(): number {
    const { voterCount, options } = this.#parts;
    return voterCount ?? Math.max(votersMin, options.given.expect ?? 0, options.cluster.length);
  }

  /** Whether this server is the only voter, and cannot lead because its disk is full. Then no election helps. */
  get isStoppedByDisk(): boolean {
    return this.server.status()?.configuration.voters.length === 1 && this.notReady()?.code === 'disk';
  }

  /** Whether an operator has removed this server from the group. */
  get isRemoved(): boolean {
    return this.manager.isRemoved;
  }

  /** The servers of the former group, if this server has continued alone. */
  get formerServers(): readonly string[] {
    return this.server.identity?.former ?? [];
  }

  /** Resolves when the server is running: after `start`, or when the group was created. */
  get running(): Promise<void> {
    return this.#running.promise;
  }

  /** The group's name on the wire. */
  get wireName(): string {
    return this.server.wireName;
  }

  /** Whether it has no log yet and belongs to no group. */
  get isEmpty(): boolean {
    return this.server.isEmpty;
  }

  /** Why the server cannot serve now; undefined: it can. */
  notReady(): Unready | undefined {
    if (this.#refusal !== undefined) return this.#refusal;
    const { name: group, server } = this;
    const waitsFor = server.status() === undefined ? this.#founder?.waitsFor() : undefined;
    if (waitsFor !== undefined) return { code: 'unfounded', reason: waitsFor };
    const found = server.notReady();
    if (found === undefined) return undefined;
    if (server.status() !== undefined && this.isEmpty) {
      if (this.#parts.options.given.neverVote === true && !this.manager.hasMetServer()) return barredReason(group);
      if (this.lacksGroup) return aloneReason(group);
      if (this.manager.finalId !== undefined)
        return { code: 'not-added', reason: `it waits for the leader of the Raft group ${group} to add it` };
    }
    const id = server.identity?.id ?? '';
    return withCommand(found, { group, id, address: this.#address, dataDir: this.#parts.dataDir.folder });
  }

  /** Why this server must not store its time permanently; undefined: a majority of the voters has about the same. */
  clockDoubt(): string | undefined {
    const { clock } = this.#parts;
    const { id, configuration } = this.raft.status();
    const others = configuration.voters.filter((voter) => voter !== id).map((voter) => this.manager.peer(voter));
    const aheadMs = others.map((peer) => {
      const told = (peer?.facts as ServerFacts | undefined)?.wallMs;
      return peer && (told === undefined ? 0 : told + clock.now() - peer.heardAt - clock.wallMs());
    });
    return clockDoubt(aheadMs);
  }

  /** Whether this server, as the only voter, has dropped an incomplete end of its log at its start. */
  get hasDroppedWrites(): boolean {
    return this.server.hasDroppedWrites;
  }

  /** The corruption that the server has found on its disk within the last day. */
  get damage(): string | undefined {
    return this.server.damage;
  }

  /** Names the running nodes with another group, while this server continues. */
  get strangerWarning(): Impaired | undefined {
    return this.#refusal === undefined ? strangerWarning(this.name, this.manager.runningStrangers()) : undefined;
  }

  /** The servers of the group with their addresses, the leader first. */
  servers(): readonly ServerAddresses[] {
    return this.serving ? this.#directory.servers() : [];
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
    const { dataDir, options, name, begin, logger, contacts } = this.#parts;
    const { name: group, server, manager } = this;
    const { path: folder } = this.#folder;
    await makeFolder(folder);
    beginSealed(group, { keyring: options.keyring, folder: dataDir.folder, logger });
    const founder = await openFounder(this.#parts, { group, folder, requests: this.#network.requests, manager });
    this.#founder = founder;
    // A server that was started without `expect` by mistake looks for the group at the next start with it.
    if (founder.isNeeded && !founder.hasLooked) await this.#folder.forgetUnused();
    await contacts.look();
    if (await server.resume()) return;
    const self = { name, address: this.#address };
    const given = await begin?.(self);
    if (this.#isStopped) return;
    if (given !== undefined || !(founder.isNeeded || founder.isUnderWay()))
      return server.begin(given ?? firstIdentity(self, options));
    manager.look();
    founder
      .found(self)
      .then((identity) => server.begin(identity, { isAgreed: true }))
      .catch((cause: unknown) => {
        if (!this.#isStopped) this.#parts.fail(cause);
      });
    this.#parts.noteReady();
  }

  /** Hands over the leadership if there is time, then closes the log. */
  async stop({ leave, timeoutMs, signal }: RoleStop): Promise<void> {
    const { clock, logger } = this.#parts;
    this.#isStopped = true;
    this.#founder?.stop();
    this.#running.reject(nodeError('NODE_STOPPED'));
    await this.server.stop(async () => {
      if (leave && !(await settlesWithin(clock, this.handOver(), { ms: timeoutMs, signal })))
        logger.log('warn', 'raft.handover-cut-short', { group: this.name });
    });
  }

  /**
   * An operator's change of the servers, on the leader. A step names a server or its node. A learner that it adds or
   * demotes stays one until it is promoted.
   * @throws as `change` of `Raft`
   */
  async change(steps: readonly MembershipStep[], timeoutMs: Millis | undefined): Promise<void> {
    await this.manager.changeByOperator(steps, defined({ timeoutMs }));
  }

  /** Takes a snapshot of the current state. False: it was not finished within `timeoutMs`. */
  takeSnapshot(timeoutMs: number): Promise<boolean> {
    return this.server.takeSnapshot(timeoutMs);
  }

  /** A snapshot with everything that was acknowledged before the call. @throws GrpError RAFT_SNAPSHOT_SLOW, as `read` */
  openBackup(timeoutMs: number): Promise<SnapshotReader> {
    return this.server.openBackup(timeoutMs);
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

  /** Responds to another node with the facts of this server, and what it knows about the other one. */
  factsFor(question: PeerQuestion): ServerFacts {
    this.firstLimits?.heard((question.from as ServerFacts | undefined)?.firstLimits);
    return this.server.factsFor(question) as ServerFacts;
  }

  /** Responds to nodes that look for this group. */
  founding(question: FoundingQuestion) {
    return this.#founder?.answer(question, this.server.status());
  }

  #newServer(stateMachine: StateMachine): ManagedServer {
    const parts = this.#parts;
    const { name, options, clock, random, logger, contacts, voterCount, announced, cacheBytesMax, noteReady } = parts;
    const { given } = options;
    const dataDir = parts.dataDir.folder;
    return new ManagedServer(
      {
        clock,
        random,
        logger,
        network: this.#network,
        folder: this.#folder,
        ask: async (to, question, timeoutMs) => {
          const answer = await this.ask(to, question, timeoutMs);
          if ('from' in question) this.firstLimits?.heard((answer as ServerFacts).firstLimits);
          return answer;
        },
        surroundings: () => ({
          contacts: contacts.addresses(),
          members: this.#directory.addresses(),
          announced: announced?.() ?? [],
          isDiskFull: parts.isDiskFull?.(),
        }),
        learn: (id, address) => this.#directory.heard(id, address),
        facts: () => this.#facts(),
        document: () => parts.document(this),
        explain: () => this.notReady()?.reason,
        ownBytes: parts.ownBytes,
        onOpen: (_raft, origin) => {
          this.#newSince = origin === 'new' ? clock.now() : undefined;
          queueMicrotask(noteReady); // after the first poll
        },
        onPoll: () => this.#poll(),
        onEvent: (event) => this.#onEvent(event),
        onFatal: parts.fail,
        onError: given.onError,
      },
      {
        group: this.name,
        name,
        address: this.#address,
        label: this.label,
        hasSeeds: options.seeds.length > 0,
        voters: { min: this.votersMin, max: voterCount ?? votersMax },
        neverVotes: given.neverVote,
        wasAlwaysAutomatic: announced !== undefined,
        stateMachine,
        state: parts,
        sized: parts.sized,
        isUnread: given.logger === undefined,
        raft: {
          priority: given.priority ?? 0,
          config: { ...defined({ cacheBytesMax }), applyBytesMax, ...defined(given.raft ?? {}) },
          clients: parts.servesClients === true,
          ...(given.preset === 'wan' ? { preset: 'wan' } : {}),
        },
        log: { ...defined({ cacheBytesMax }), ...defined(given.raftLog ?? {}) },
        dataDir,
        recoverCommand: recoverCommand(this.name, dataDir),
      },
    );
  }

  /** Tells the node and the operator what has changed. */
  #poll(): void {
    const { clock, contacts, dataDir, logger, noteReady } = this.#parts;
    const { name: group, manager, server } = this;
    const { conflict } = server;
    void contacts.look();
    const status = server.status();
    if (status !== undefined) this.#directory.tellNetwork();
    const before = this.#refusal;
    const place = { group, dataDir: dataDir.folder, label: this.label, hasFiles: this.hasContentElsewhere };
    const refusal = conflict === undefined ? server.refusal : conflictReason(conflict, place);
    this.#refusal = refusal;
    this.#watchStrangers(manager.strangers(), conflict && refusal?.reason);
    if (conflict !== undefined && before?.reason !== refusal?.reason) {
      const { cause, isFinal } = conflict;
      const fields = { group, reason: refusal?.reason ?? '' };
      if (cause === 'copy' || cause === 'other-label') logger.log('error', 'raft.copy', fields);
      else if (isFinal) logger.log('error', 'raft.superseded', fields);
    }
    if (refusal === undefined) this.#watchMajority(clock.now(), status, manager.running());
    if (status !== undefined && refusal === undefined) this.#running.resolve();
    if (before?.code !== refusal?.code) this.#repeatRole();
    const last = this.#reported;
    const { isRemoved } = manager;
    this.#reported = { isReady: this.notReady() === undefined, hasStarted: this.hasStarted, isRemoved };
    if (isRemoved && !last.isRemoved) this.#removed();
    if (this.#reported.isReady !== last.isReady || this.#reported.hasStarted !== last.hasStarted) noteReady();
  }

  #addresses(): Pick<ServerFacts, 'client' | 'http'> {
    const { options, clientRole } = this.#parts;
    return {
      client: this.#parts.clients.named(ownClientAddress(this.#parts, this.#address, clientRole)),
      http: options.roles.some(({ definition }) => definition.provides === 'api')
        ? this.#parts.clients.named(
            httpAddress({ ...options.http, port: advertisedPort(options, 'http', options.http.port) }, this.#address),
          )
        : null,
    };
  }

  /** The facts that only a node has. */
  #facts(): Partial<ServerFacts> {
    const { commandVersion = 1, membership } = this.#parts;
    return {
      ...this.#addresses(),
      commandVersion,
      hasSwim: membership !== undefined,
      wallMs: this.#parts.clock.wallMs(),
      firstLimits: this.firstLimits?.own(),
    };
  }

  #removed(): void {
    const { logger, publish } = this.#parts;
    const id = this.server.identity?.id ?? '';
    const hint = `It has no vote and gets no entries. To bring it back, run this on another server: ${addCommand(this.name, id, this.#address)}`;
    logger.log('warn', 'raft.removed', { group: this.name, id, hint });
    publish({ noun: 'raft', type: 'removed', group: this.name, id });
  }

  #onEvent(event: RaftEvent): void {
    const { publish, noteReady } = this.#parts;
    const { name: group } = this;
    if (event.type === 'role') {
      const { role, term, leader = null } = event;
      const leaderNode = leader === null ? null : this.manager.nodeOf(leader);
      publish({ noun: 'raft', type: 'role', group, id: this.server.identity?.id, role, term, leader, leaderNode });
    } else if (event.type === 'configuration') {
      const { voters, learners } = event.configuration;
      publish({ noun: 'raft', type: 'configuration', group, index: event.index, voters, learners });
    } else if (event.type === 'heard') {
      this.#directory.heard(event.peer, event.address);
    } else if (event.type === 'recovered' || event.type === 'differ' || event.type === 'agree') {
      publish({ noun: 'raft', group, ...event });
      noteReady();
      if (event.type !== 'recovered') this.#repeatRole();
    }
    this.#emit(event);
  }

  /** The role learns in this way whether it may serve, and serve reads. */
  #repeatRole(): void {
    const status = this.server.status();
    if (status !== undefined) this.#emit({ type: 'role', role: status.role, term: status.term, leader: status.leader });
  }

  #emit(event: RaftEvent): void {
    for (const listener of this.#listeners) listener(event);
  }
}
