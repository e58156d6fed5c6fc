import { defined, sleep, type Address, type Millis } from '@grp/core';
import { withResolvers } from '@grp/core/compat';
import type { MembershipStep, Raft, RaftEvent, RaftNetwork, RaftStatus, StateMachine } from '@grp/raft';
import {
  GroupKeeper,
  votersMax,
  votersMin,
  type Budget,
  type FoundingQuestion,
  type GroupConflict,
  type Origin,
  type Overseer,
  type PeerFacts,
  type PeerQuestion,
} from '@grp/raft/protocol';
import type { SnapshotReader } from '@grp/storage';
import { makeFolder } from '@grp/storage/node';
import { clockDoubt } from '../clock-vote.ts';
import { nodeError } from '../errors.ts';
import { Histogram } from '../metrics.ts';
import type { Impaired, RoleStop, Unready } from '../ports.ts';
import { settlesWithin } from '../waiting.ts';
import { asideReason } from './differences.ts';
import { openFounder, type GroupFounder } from './founder.ts';
import { GroupFiles } from './group-files.ts';
import {
  addCommand,
  aloneReason,
  barredReason,
  conflictReason,
  majorityWatch,
  reasonNotReady,
  roleNews,
  setAsideCommand,
  strangerWarning,
  strangerWatch,
} from './group-reports.ts';
import { closeServer, openServer, type GroupParts, type OpenServer } from './group-server.ts';
import {
  beginSealed,
  firstIdentity,
  forgetUnused,
  lineageToAdopt,
  logFolder,
  newcomer,
  readIdentity,
  wireGroup,
  writeIdentity,
  type Identity,
} from './identity.ts';
import { askNode, type NodeQuestion, type ServerFacts } from './questions.ts';
import { httpAddress, ownClientAddress, ServerDirectory, type ServerAddresses } from './server-directory.ts';

const answerTimeoutMs: Millis = 1_000;
const pollMs: Millis = 20;
/** A backup waits this long for a leader. */
const electionMs: Millis = 2_000;
/** A new server that has found its group counts as started when it is ready, or after this time. */
const addedMs: Millis = 3_000;

/**
 * One raft group on this node: its log, its server and its status. The decisions about the group's identity, its
 * servers and their votes are those of its `GroupKeeper`.
 */
export class HostedGroup {
  readonly name: string;
  readonly keeper: GroupKeeper;
  /** How long the syncs of its log take. */
  readonly syncs = new Histogram();
  readonly #parts: GroupParts;
  readonly #network: RaftNetwork;
  readonly #stateMachine: StateMachine;
  readonly #folder: string;
  readonly #files: GroupFiles;
  /** The address for other servers. */
  readonly #address: Address;
  readonly #directory: ServerDirectory;
  readonly #repeatedBefore = roleNews();
  readonly #watchMajority: ReturnType<typeof majorityWatch>;
  readonly #watchStrangers: ReturnType<typeof strangerWatch>;
  readonly #running = withResolvers<void>();
  #founder: GroupFounder | undefined;
  #server: OpenServer | undefined;
  /** The last opening of the log. */
  #opening: Promise<void> = Promise.resolve();
  #identity: Identity | undefined;
  /** Why this server must not serve although its log is open, as of the last look. */
  #refusal: Unready | undefined;
  #reported = { isReady: false, hasStarted: false, isRemoved: false };
  /** Set when a conflict has stopped this server for good. */
  #isRefused = false;
  #isStopped = false;
  readonly #listeners: ((event: RaftEvent) => void)[] = [];
  leaderChanges = 0;
  /** Tells the other servers the first limits of the state, and learns theirs. */
  firstLimits: { own(): object; heard(theirs: unknown): void } | undefined;

  constructor(parts: GroupParts, network: RaftNetwork, name: string, stateMachine: StateMachine) {
    const { dataDir, logger, options, clock, membership, contacts, clientRole } = parts;
    this.#parts = parts;
    this.#network = network;
    this.name = name;
    this.#stateMachine = stateMachine;
    this.#folder = logFolder(dataDir.folder, name);
    this.#files = new GroupFiles({ group: name, folder: this.#folder, clock, logger });
    this.#address = options.cluster.find(({ id }) => id === parts.name)?.peer ?? parts.network.self;
    this.#watchMajority = majorityWatch(name, dataDir.folder, logger);
    this.#watchStrangers = strangerWatch(name, dataDir.folder, logger);
    this.keeper = this.#openKeeper();
    this.#directory = new ServerDirectory({
      group: () => this.wireName,
      clientRole,
      isInClusterFile: clientRole !== undefined && options.ports.get(clientRole)?.isInClusterFile === true,
      network,
      clock,
      membership,
      cluster: contacts.listed,
      status: () => this.#status(),
      self: () => ({ peer: this.#address, ...this.#addresses() }),
      peer: (id) => this.keeper.peer(id),
    });
    this.#running.promise.catch(() => {}); // nobody may be waiting for it
  }

  /** Calls `listener` with each event of the group's server, for as long as the group runs. */
  on(listener: (event: RaftEvent) => void): void {
    this.#listeners.push(listener);
  }

  /** Its format level, the version of its state machine, and the comparison of its replicas. */
  get overseer(): Overseer {
    return this.#parts.overseer;
  }

  /** The memory for its state; undefined: the size of the state is not known. */
  get budget(): Budget | undefined {
    return this.#parts.budget;
  }

  get nodeName(): string {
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
    return this.#started().raft;
  }

  /** Whether it can serve: it has read its disk, lacks no acknowledged entries, and is in the cluster's group. */
  get serving(): boolean {
    return this.#refusal === undefined && this.#status()?.isRecovering === false;
  }

  /** Whether its folder belongs to another group than that of the other nodes, or this is not known yet. */
  get mayBeStranger(): boolean {
    // Only a leader proves that the servers around a log are its own.
    return this.#server === undefined || this.#refusal !== undefined || (this.leaderChanges === 0 && !this.isEmpty);
  }

  /** Whether its state machine can be read now without messages to others. */
  get isLeased(): boolean {
    return this.#refusal === undefined && this.#server?.raft.isLeased() === true;
  }

  /** Whether it serves, or only waits for other nodes or for an operator. */
  get hasStarted(): boolean {
    if (this.#server === undefined) return this.#founder?.waitsFor() !== undefined;
    if (this.#refusal !== undefined) return this.#refusal.code !== 'starting';
    const isBeingAdded = this.#server.wasEmpty && this.notReady() !== undefined && this.#hasFoundGroup;
    return this.serving && (!isBeingAdded || this.#parts.clock.now() - this.#server.openedAt >= addedMs);
  }

  /** Whether it was told to join a group, and has found none. */
  get lacksGroup(): boolean {
    const { given, cluster } = this.#parts.options;
    if (given.expect !== undefined || given.bootstrap === false || cluster.length > 0) return false;
    return this.isEmpty && !this.keeper.hasMetServer();
  }

  /**
   * Whether it works in its group although no seed of the membership may ever answer: the group was created again from
   * one server, or its leader runs without the membership.
   */
  get needsNoSeed(): boolean {
    const leader = this.#status()?.leader;
    const facts = leader === undefined ? undefined : (this.keeper.peer(leader)?.facts as ServerFacts | undefined);
    return (this.#identity?.lineage !== undefined || facts?.hasSwim === false) && this.notReady() === undefined;
  }

  /** The group does not shrink by itself below this number of voters. */
  get votersMin(): number {
    const { voterCount, options } = this.#parts;
    return voterCount ?? Math.max(votersMin, options.given.expect ?? 0, options.cluster.length);
  }

  /** Whether this server is the only voter, and cannot lead because its disk is full. Then no election helps. */
  get isStoppedByDisk(): boolean {
    return this.#status()?.configuration.voters.length === 1 && this.notReady()?.code === 'disk';
  }

  /** Whether an operator has removed this server from the group. */
  get isRemoved(): boolean {
    return this.keeper.isRemoved;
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

  /** Whether it has no log yet and belongs to no group. */
  get isEmpty(): boolean {
    if (this.#isRefused) return false;
    const status = this.#status();
    return status === undefined || (status.lastIndex === 0 && status.configuration.voters.length === 0);
  }

  /** Why the server cannot serve now; undefined: it can. */
  notReady(): Unready | undefined {
    if (this.#refusal !== undefined) return this.#refusal;
    const status = this.#status();
    const waitsFor = this.#founder?.waitsFor();
    if (status === undefined)
      return waitsFor === undefined
        ? { code: 'starting', reason: 'it reads its log' }
        : { code: 'unfounded', reason: waitsFor };
    if (this.overseer.check.isAside) return asideReason(this.overseer, this.name, this.#parts.dataDir.folder);
    if (this.#parts.options.given.neverVote === true && this.isEmpty && !this.keeper.hasMetServer())
      return barredReason(this.name);
    if (this.lacksGroup) return aloneReason(this.name);
    if (this.isEmpty && this.keeper.finalId !== undefined)
      return { code: 'not-added', reason: `it waits for the leader of the group ${this.name} to add it` };
    return reasonNotReady({ group: this.name, status, address: this.#address, isRemoved: this.isRemoved });
  }

  /** Why this server must not store its time for good; undefined: a majority of the voters has about the same. */
  clockDoubt(): string | undefined {
    const { clock } = this.#parts;
    const { id, configuration } = this.raft.status();
    const others = configuration.voters.filter((voter) => voter !== id).map((voter) => this.keeper.peer(voter));
    const aheadMs = others.map((peer) => {
      const told = (peer?.facts as ServerFacts | undefined)?.wallMs;
      return peer && (told === undefined ? 0 : told + clock.now() - peer.heardAt - clock.wallMs());
    });
    return clockDoubt(aheadMs);
  }

  /** Whether this server, as the only voter, has dropped an incomplete end of its log at its start. */
  get hasDroppedWrites(): boolean {
    // Only that voter has the damage of its start in its status.
    return this.#server?.log.recovered.damage?.uncertainFrom !== undefined && this.#status()?.damage !== undefined;
  }

  /** The damage that the server has found on its disk within the last day. */
  get damage(): string | undefined {
    return this.#status()?.damage ?? this.#files.damage;
  }

  /** Names the running nodes with another group, while this server goes on. */
  get strangerWarning(): Impaired | undefined {
    return this.#refusal === undefined ? strangerWarning(this.name, this.keeper.runningStrangers()) : undefined;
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
    const [folder, { keeper }] = [this.#folder, this];
    await makeFolder(folder);
    beginSealed(this.name, { keyring: options.keyring, folder: dataDir.folder, logger });
    const founder = await openFounder(this.#parts, {
      group: this.name,
      folder,
      requests: this.#network.requests,
      keeper,
    });
    this.#founder = founder;
    // A server that was started without `expect` by mistake looks for the group at the next start with it.
    if (founder.isNeeded && !founder.hasLooked) await forgetUnused(folder);
    await contacts.look();
    const stored = await readIdentity(folder);
    if (stored !== undefined) return this.#begin(stored, 'stored');
    const hasData = await this.#files.findOrphanedLog();
    const self = { name, address: this.#address };
    const given = await begin?.(self);
    if (this.#isStopped) return;
    if (given !== undefined || !(founder.isNeeded || founder.isUnderWay())) {
      const wanted = given ?? firstIdentity(self, options);
      const listedCount = wanted.bootstrap?.voters.length ?? 0;
      const isLate = listedCount > 1 && !(await keeper.mayBeFirstVoter(listedCount));
      const isBarred = listedCount === 1 && options.given.neverVote === true;
      return this.#beginEmpty(isLate || isBarred ? newcomer(name) : wanted, hasData);
    }
    keeper.look();
    founder
      .found(self)
      .then((kept) => this.#beginEmpty(kept, hasData))
      .catch((cause: unknown) => {
        if (!this.#isStopped) this.#parts.fail(cause);
      });
    this.#parts.noteReady();
  }

  /** Hands over the leadership if there is time, then closes the log. */
  async stop({ leave, timeoutMs, signal }: RoleStop): Promise<void> {
    this.#isStopped = true;
    this.#founder?.stop();
    await this.keeper.stop();
    await this.#opening.catch(() => {});
    await this.#files.stop();
    this.#running.reject(nodeError('NODE_STOPPED'));
    const server = this.#server;
    if (server === undefined) return;
    const { clock, logger } = this.#parts;
    if (leave) {
      const left = await settlesWithin(clock, this.handOver(), { ms: timeoutMs, signal });
      if (!left) logger.log('warn', 'raft.handover-cut-short', { group: this.name });
    }
    await closeServer(server);
  }

  /**
   * An operator's change of the servers, on the leader. A step names a server or its node. A learner that it adds or
   * demotes stays one until it is promoted.
   * @throws as `change` of `Raft`
   */
  async change(steps: readonly MembershipStep[], timeoutMs: Millis | undefined): Promise<void> {
    await this.keeper.changeByOperator(steps, defined({ timeoutMs }));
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
      await sleep(clock, pollMs);
    }
    return true;
  }

  /** A snapshot with everything that was acknowledged before the call. @throws GrpError RAFT_SNAPSHOT_SLOW, as `read` */
  async openBackup(timeoutMs: number): Promise<SnapshotReader> {
    const { raft, log } = this.#started();
    const { clock } = this.#parts;
    const deadline = clock.now() + Math.min(timeoutMs, electionMs);
    while (raft.status().leader === undefined && clock.now() < deadline) await sleep(clock, pollMs);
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

  /** Answers another node with the facts of this server, and what it knows about the other one. */
  factsFor(question: PeerQuestion): ServerFacts {
    this.firstLimits?.heard((question.from as ServerFacts | undefined)?.firstLimits);
    return this.#described(this.keeper.answer(question));
  }

  /** Answers nodes that look for this group. */
  founding(question: FoundingQuestion) {
    return this.#founder?.answer(question, this.#status());
  }

  /** Whether a server has answered whose leader adds new servers by itself. */
  get #hasFoundGroup(): boolean {
    return this.keeper.invitedMembers().length > 0;
  }

  #started(): OpenServer {
    if (this.#server !== undefined && this.#refusal === undefined) return this.#server;
    const reason = this.notReady()?.reason ?? 'it is starting';
    throw nodeError('RAFT_STARTING', { context: { group: this.name, reason } });
  }

  #openKeeper(): GroupKeeper {
    const { name, options, clock, random, logger, fail, contacts, voterCount, announced } = this.#parts;
    return new GroupKeeper(
      {
        clock,
        random: random.fork(`group-${this.name}`),
        logger,
        raft: () => this.#server?.raft,
        surroundings: () => ({
          contacts: contacts.addresses(),
          members: this.#directory.addresses(),
          announced: announced?.() ?? [],
          isDiskFull: this.#parts.isDiskFull?.(),
          isAside: this.overseer.check.isAside,
        }),
        ask: async (to, { from, ...question }) => {
          const described = { ...question, from: from && this.#described(from) };
          const facts = await this.ask(to, { ask: 'server', group: this.wireName, ...described }, answerTimeoutMs);
          this.firstLimits?.heard(facts.firstLimits);
          return facts;
        },
        save: (memory) => this.#files.saveMemory(memory),
        learn: (id, address) => this.#directory.heard(id, address),
        startOver: () => this.#reopen(newcomer(name), 'new'),
        onLook: () => this.#look(),
        onFatal: fail,
      },
      {
        group: this.name,
        name,
        address: this.#address,
        label: this.label,
        hasSeeds: options.seeds.length > 0,
        voters: { min: this.votersMin, max: voterCount ?? votersMax },
        neverVotes: options.given.neverVote,
        wasAlwaysAutomatic: announced !== undefined,
      },
    );
  }

  #beginEmpty(identity: Identity, hasData: boolean): Promise<void> {
    const { logger, dataDir } = this.#parts;
    if (identity.bootstrap === undefined) return this.#begin(identity, 'new');
    const hint = 'This is a new group without data. If you expected data, check the data folder and --join.';
    if (!this.#isStopped && !hasData)
      logger.log('info', 'raft.begins-empty', { group: this.name, folder: dataDir.folder, hint });
    return this.#begin(identity, 'founded');
  }

  #begin(identity: Identity, origin: Origin): Promise<void> {
    this.#opening = this.#open(identity, origin);
    return this.#opening;
  }

  /** Lets a server with an empty log begin again with another identity. */
  #reopen(identity: Identity, origin: Origin): void {
    const server = this.#server;
    if (server === undefined || this.#isStopped) return;
    this.#server = undefined;
    this.#opening = Promise.all([this.#files.stop(), closeServer(server)]).then(() => this.#open(identity, origin));
    this.#opening.catch(this.#parts.fail);
  }

  async #open(identity: Identity, origin: Origin): Promise<void> {
    const { logger } = this.#parts;
    const [folder, address] = [this.#folder, this.#address];
    if (this.#isStopped) return;
    const setAside = setAsideCommand(this.name, this.#parts.dataDir.folder);
    await this.keeper.identify(identity, origin, origin === 'stored' ? await this.#files.readMemory(setAside) : {});
    await writeIdentity(folder, identity);
    if (this.#isStopped) return;
    this.#identity = identity;
    this.#server = await openServer(this.#parts, {
      group: this.name,
      folder,
      identity,
      wasEmpty: origin === 'new',
      address,
      network: this.#network,
      stateMachine: this.#stateMachine,
      groupId: this.keeper.groupId,
      syncs: this.syncs,
      onEvent: (event) => this.#heed(event),
    });
    this.#files.watch(identity, this.#server.disk);
    if (this.isEmpty) logger.log('info', 'raft.waits', { group: this.name, id: identity.id, address });
    this.keeper.notice();
    this.#parts.noteReady();
  }

  /** Follows the keeper's findings, and tells the node and the operator what has changed. */
  #look(): void {
    const { clock, contacts, noteReady } = this.#parts;
    const { keeper } = this;
    void contacts.look();
    this.budget?.look(keeper);
    const status = this.#status();
    if (status !== undefined) this.#directory.tellNetwork();
    const conflict = keeper.conflict();
    const before = this.#refusal;
    this.#refusal = this.#refusalNow(conflict);
    this.#watchStrangers(keeper.strangers(), conflict && this.#refusal?.reason);
    if (conflict !== undefined) this.#heedConflict(conflict, before?.reason !== this.#refusal?.reason);
    if (this.#refusal === undefined) this.#watchMajority(clock.now(), status, keeper.running());
    if (status !== undefined && this.#refusal === undefined) this.#running.resolve();
    // The role learns in this way that `serving` has changed.
    if (status !== undefined && before?.code !== this.#refusal?.code)
      this.#emit({ type: 'role', role: status.role, term: status.term, leader: status.leader });
    const last = this.#reported;
    const { isRemoved } = keeper;
    this.#reported = { isReady: this.notReady() === undefined, hasStarted: this.hasStarted, isRemoved };
    if (isRemoved && !last.isRemoved) this.#removed();
    if (this.#reported.isReady !== last.isReady || this.#reported.hasStarted !== last.hasStarted) noteReady();
  }

  #refusalNow(conflict: GroupConflict | undefined): Unready | undefined {
    if (this.#server === undefined) return undefined;
    if (conflict !== undefined) {
      const place = { group: this.name, dataDir: this.#parts.dataDir.folder, label: this.label };
      return conflictReason(conflict, { ...place, hasFiles: this.hasContentElsewhere });
    }
    return this.keeper.isChecking ? { code: 'starting', reason: 'it asks the other nodes for their group' } : undefined;
  }

  /** A leader has connected for a group that was created again from one server or a backup. A new server joins it. */
  #adopt(called: string): void {
    const identity = this.#identity;
    if (identity === undefined || this.#server === undefined) return;
    const { lineage: own, id, bootstrap } = identity;
    const isEmpty = this.isEmpty && this.#status()?.term === 0;
    const lineage = lineageToAdopt({ group: this.name, lineage: own, isEmpty, called });
    if (lineage === undefined) return;
    this.#parts.logger.log('info', 'raft.lineage', { group: this.name, id, lineage });
    this.#reopen({ id, bootstrap, lineage }, 'stored');
  }

  #status(): RaftStatus | undefined {
    try {
      return this.#server?.raft.status();
    } catch {
      return undefined; // it has stopped
    }
  }

  #addresses(): Pick<ServerFacts, 'client' | 'http'> {
    const { options, clientRole } = this.#parts;
    return {
      client: this.#parts.clients.named(ownClientAddress(this.#parts, this.#address, clientRole)),
      http: options.roles.some(({ definition }) => definition.provides === 'api')
        ? this.#parts.clients.named(httpAddress(options.http, this.#address))
        : null,
    };
  }

  /** The keeper's facts, with those that only a node has. */
  #described<Facts extends PeerFacts>(facts: Facts) {
    const { commandVersion = 1, membership } = this.#parts;
    return {
      ...facts,
      ...this.#addresses(),
      commandVersion,
      hasSwim: membership !== undefined,
      ...this.budget?.facts,
      wallMs: this.#parts.clock.wallMs(),
      firstLimits: this.firstLimits?.own(),
    };
  }

  #removed(): void {
    const { logger, publish } = this.#parts;
    const id = this.#identity?.id ?? '';
    const hint = `It has no vote and gets no entries. To bring it back, run this on another server: ${addCommand(this.name, id, this.#address)}`;
    logger.log('warn', 'raft.removed', { group: this.name, id, hint });
    publish({ noun: 'raft', type: 'removed', group: this.name, id });
  }

  /** Logs a conflict, and stops the server after a final one: two servers with one id must not both vote. */
  #heedConflict({ cause, isFinal }: GroupConflict, isNews: boolean): void {
    const { logger, fail } = this.#parts;
    const fields = { group: this.name, reason: this.#refusal?.reason ?? '' };
    const isReplaced = cause === 'superseded' || (cause === 'other-group' && isFinal);
    if (isNews && isReplaced) logger.log('error', 'raft.superseded', fields);
    else if (isNews && cause !== 'other-group') logger.log('error', 'raft.copy', fields);
    if (!isFinal || this.#isRefused || this.#server === undefined) return;
    this.#isRefused = true;
    this.#server.raft.stop().catch(fail);
  }

  #heed(event: RaftEvent): void {
    const { publish, logger, fail, noteReady } = this.#parts;
    const { name: group } = this;
    if (event.type === 'role') {
      const { role, term, leader = null } = event;
      if (leader !== null) this.leaderChanges++;
      const repeated = this.#repeatedBefore(event);
      if (repeated !== undefined)
        logger.log('info', 'raft.role', { group, role, term, leader: leader ?? '', ...(repeated > 0 && { repeated }) });
      publish({ noun: 'raft', type: 'role', group, id: this.#identity?.id, role, term, leader });
      this.keeper.notice();
    } else if (event.type === 'configuration') {
      const { voters, learners } = event.configuration;
      publish({ noun: 'raft', type: 'configuration', group, index: event.index, voters, learners });
      this.keeper.notice();
    } else if (event.type === 'heard') {
      this.#directory.heard(event.peer, event.address);
    } else if (event.type === 'called') {
      this.#adopt(event.group);
    } else if (event.type === 'recovered') {
      logger.log('info', 'raft.recovered', { group });
      publish({ noun: 'raft', type: 'recovered', group });
      noteReady();
    } else if (event.type === 'differ' || event.type === 'agree') {
      publish({ noun: 'raft', group, ...event });
      this.keeper.notice();
      noteReady();
      const status = this.#status(); // the role learns in this way whether it may answer reads
      if (status !== undefined)
        this.#emit({ type: 'role', role: status.role, term: status.term, leader: status.leader });
    } else if (event.type === 'fault') fail(event.error);
    this.#emit(event);
  }

  #emit(event: RaftEvent): void {
    for (const listener of this.#listeners) listener(event);
  }
}
