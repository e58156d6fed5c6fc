// Connects one Raft server to the node that runs it. A role such as kv gets its `HostedGroup` from `RaftHost.open`.
//
// The server itself is a `ManagedServer` (@grp/raft), which `openRaft` also uses without a node. This class supplies it
// with a directory, the network and the addresses of other servers. In the other direction, it passes the server's
// events and readiness on to the node and the role.
//
// Life cycle:
// - The constructor only connects the parts.
// - `start` opens the log. If the directory is empty, the `Founder` first decides whether the server joins an existing
//   group or founds a new one with other nodes. This can continue after `start` has resolved.
// - `running` resolves once the log is open and the server has no refusal. A "refusal" is a reason why a server must
//   not serve although its log is open, for example because its directory is a copy of another server's.
// - `stop` hands over the leadership if asked to, and closes the log.
//
// Besides the Raft protocol, the servers of a group poll each other and exchange `ServerFacts` (rpc.ts), such as their
// addresses and clock readings. `server.manager` keeps the latest facts of each one.
import type { Address, Millis } from '@grp/core';
import { type NodeName, withResolvers, settlesWithin } from '@grp/core/internal';
import type { Raft, RaftEvent, RaftNetwork, StateMachine } from '@grp/raft';
import { finishSwap, Founder, ManagedServer, ServerFolder } from '@grp/raft/internal/node';
import type { FoundingQuestion, GroupRequest } from '@grp/raft/internal';
import { makeFolder } from '@grp/storage/internal/node';
import { clockDoubt } from '../health/clock-vote.ts';
import { nodeError } from '../errors.ts';
import type { Impaired, Unready } from '../health/codes.ts';
import type { RoleStop } from '../network/ports.ts';
import { addressesOfRole } from '../roles/membership.ts';
import { founderOptions, promiseFile } from './founder.ts';
import { fewestVoters, serverOptions, type GroupParts } from './group-options.ts';
import {
  hasStarted,
  lacksGroup,
  newReadiness,
  notReady,
  reportChanges,
  updateRefusal,
  type Readiness,
} from './group-readiness.ts';
import { foreignServerWarning, slownessWarning } from './group-reports.ts';
import { logFolder, markSealed, nodeFormat } from './identity.ts';
import { askNode, type NodeRequest, type ServerFacts } from './rpc.ts';
import { locateSeed } from './seeds.ts';
import { ownAddresses, ServerDirectory, type ServerAddresses } from './server-directory.ts';

interface HostedParts extends GroupParts {
  /** Builds the status document that operators see for a group. */
  readonly document: (group: HostedGroup) => object;
}

/** This node's server in one Raft group. */
export class HostedGroup {
  readonly name: string;
  readonly server: ManagedServer;
  readonly #parts: HostedParts;
  readonly #network: RaftNetwork;
  /** The directory with the server's log and identity. */
  readonly #folder: ServerFolder;
  /** The address at which other servers reach this one. */
  readonly #address: Address;
  /** The addresses of the group's servers. */
  readonly #directory: ServerDirectory;
  /** What group-readiness.ts needs to decide whether the server is ready, including the founder and the refusal. */
  readonly #readiness: Readiness;
  readonly #running = withResolvers<void>();
  readonly #listeners: ((event: RaftEvent) => void)[] = [];
  /** The addresses of the other servers, according to the configuration that was on disk at startup. */
  remembered: readonly string[] = [];
  /**
   * Exchanges the "first limits" with the other servers. These are the state machine's limits until the log sets any.
   * See first-limits.ts.
   */
  readonly firstLimits: GroupParts['firstLimits'];

  constructor(parts: HostedParts, network: RaftNetwork, name: string, stateMachine: StateMachine) {
    const { dataDir, logger, options, clock } = parts;
    this.#parts = parts;
    this.#network = network;
    this.name = name;
    this.firstLimits = parts.firstLimits;
    const path = logFolder(dataDir.folder, name);
    const format = nodeFormat(dataDir.folder, name);
    this.#folder = new ServerFolder({ path, group: name, format, clock, logger });
    this.#address = options.cluster.find(({ id }) => id === parts.name)?.peer ?? parts.network.self;
    this.server = this.#newServer(stateMachine);
    this.#readiness = newReadiness(parts, this.server, this.#newFounder(), this.#address);
    this.#directory = this.#newDirectory();
    this.#running.promise.catch(() => {}); // Avoids an unhandled rejection in `stop` if nobody is waiting.
  }

  /** Calls `listener` with each event of the group's server, for as long as the group runs. */
  on(listener: (event: RaftEvent) => void): void {
    this.#listeners.push(listener);
  }

  /**
   * The running Raft server.
   * @throws GrpError RAFT_STARTING before the server runs, and while it must not serve
   */
  get raft(): Raft {
    return this.server.raft;
  }

  /** Whether this server can serve: it has read its disk, lacks no acknowledged entries, and is in the right group. */
  get serving(): boolean {
    return this.server.isServing;
  }

  get nodeName(): NodeName {
    return this.#parts.name;
  }

  /** The label of the cluster, for clients that this node opens. */
  get label(): string {
    return this.#parts.options.given.label ?? '';
  }

  /** Whether the log holds only metadata about content that is stored outside it, such as the files of dfs. */
  get hasContentElsewhere(): boolean {
    return this.#parts.hasContentElsewhere === true;
  }

  /** True unless this server's directory is known to belong to the same group that the other nodes run. */
  get mayBeStranger(): boolean {
    const { current, leaderChanges, isEmpty } = this.server;
    if (current === undefined || this.#readiness.refusal !== undefined) return true;
    // A server with a log knows that it is among the servers of its own group only after it has seen a leader.
    return !isEmpty && leaderChanges === 0;
  }

  /** Whether this server holds the leader's lease, so that it can serve reads without asking other servers. */
  get isLeased(): boolean {
    return this.#readiness.refusal === undefined && this.server.current?.isLeased() === true;
  }

  /** Whether startup is over: the server either serves, or is only waiting for other nodes or for an operator. */
  get hasStarted(): boolean {
    return hasStarted(this.#readiness);
  }

  /** Whether this server was told to join an existing group, and has not found it. */
  get lacksGroup(): boolean {
    return lacksGroup(this.#readiness);
  }

  /**
   * Whether the node should stop waiting for its seeds. This is the case if the server is ready, and there is a reason
   * why no seed may ever respond: the group was restored, recovered or forked, or its leader runs without the
   * membership protocol (SWIM).
   */
  get needsNoSeed(): boolean {
    const leader = this.server.status()?.leader;
    const leaderLacksSwim = leader !== undefined && this.#lastReportOf(leader)?.facts.hasSwim === false;
    const isRestoredOrForked = this.server.identity?.lineage !== undefined;
    return (isRestoredOrForked || leaderLacksSwim) && this.notReady() === undefined;
  }

  /** The group does not shrink by itself below this number of voters. */
  get votersMin(): number {
    return fewestVoters(this.#parts);
  }

  /** A warning if this server has been a slow leader, or if one of its followers is slow. */
  get slownessWarning(): Impaired | undefined {
    return slownessWarning(this.server);
  }

  /**
   * Whether this server is the only voter and cannot lead because its disk is full. Waiting for an election is then
   * pointless.
   */
  get isStoppedByDisk(): boolean {
    return this.server.status()?.configuration.voters.length === 1 && this.notReady()?.code === 'disk';
  }

  /**
   * Resolves when the log is open and the server has no refusal. Rejects with NODE_STOPPED if `stop` is called first.
   */
  get running(): Promise<void> {
    return this.#running.promise;
  }

  /** Returns why the server cannot serve now, or undefined if it can. */
  notReady(): Unready | undefined {
    return notReady(this.#readiness);
  }

  /**
   * Returns why this server's wall clock must not be trusted for a time that is stored in the log. Returns undefined if
   * a majority of the voters have about the same time.
   */
  clockDoubt(): string | undefined {
    const { clock } = this.#parts;
    const { id, configuration } = this.raft.status();
    const reports = configuration.voters.filter((voter) => voter !== id).map((voter) => this.#lastReportOf(voter));
    // Estimate each voter's present time as the time that it reported plus the age of that report.
    const aheadMs = reports.map((report) => {
      if (report?.facts.wallMs === undefined) return undefined;
      return report.facts.wallMs + clock.now() - report.heardAt - clock.wallMs();
    });
    return clockDoubt(aheadMs);
  }

  /** What a backup says about its origin: this group and its ancestors. */
  get ancestry(): readonly string[] {
    return this.server.manager.ancestry;
  }

  /**
   * A warning that names the running servers of other groups that have this group's name. Undefined if there are none,
   * or if this server has a refusal itself.
   */
  get strangerWarning(): Impaired | undefined {
    return this.#readiness.refusal === undefined
      ? foreignServerWarning(this.name, this.server.manager.runningStrangers())
      : undefined;
  }

  /** The servers of the group with their addresses, the leader first. Empty while this server is not serving. */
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
   * Reads the log and joins the group. If the group first has to be founded with other nodes, the call resolves early
   * and the founding continues in the background.
   * @throws GrpError on a disk error
   */
  async start(): Promise<void> {
    const { options, noteReady } = this.#parts;
    const { server } = this;
    await makeFolder(this.#folder.path);
    await finishSwap(this.#folder); // Completes or discards an interrupted recovery.
    if (options.keyring !== undefined) await markSealed(this.#folder.path);

    const result = await this.#readiness.founder.start();
    if (result === 'founding') noteReady();

    // Only a server that has resumed from its own log can remember other servers from an earlier run.
    if (result !== 'resumed' || server.isEmpty) return;
    const { id, configuration } = server.status() ?? {};
    const others = Object.entries(configuration?.addresses ?? {}).filter(([other]) => other !== id);
    this.remembered = others.map(([, address]) => address);
  }

  /** Stops the server and closes its log. With `leave`, a leader first spends up to `timeoutMs` on a handover. */
  async stop({ leave, timeoutMs, signal }: RoleStop): Promise<void> {
    const { clock, logger } = this.#parts;
    this.#readiness.founder.stop();
    this.#running.reject(nodeError('NODE_STOPPED'));
    await this.server.stop(async () => {
      if (leave && !(await settlesWithin(clock, this.handOver(), { ms: timeoutMs, signal }))) {
        logger.log('warn', 'raft.handover-cut-short', { group: this.name });
      }
    });
  }

  /** Hands over the leadership to another voter, if this server leads. */
  handOver(): Promise<void> {
    return this.server.handOver();
  }

  /** Sends a request to the node at `to`. @throws GrpError RAFT_PEER_SILENT, RAFT_ANSWER_INVALID */
  ask<Request extends NodeRequest>(to: string, request: Request, timeoutMs: number) {
    return askNode(this.#network.requests, to, request, timeoutMs);
  }

  /** Responds to another server's poll, or to its request for a change. */
  answer(request: GroupRequest): Promise<object> {
    if (request.ask === 'server') this.firstLimits?.heard((request.from as ServerFacts | undefined)?.firstLimits);
    return this.server.answer(request);
  }

  /** Responds to a node that is looking for this group or trying to found it. */
  founding(request: FoundingQuestion) {
    return this.#readiness.founder.respond(request);
  }

  /** Returns the facts that another server has last sent, and when. */
  #lastReportOf(id: string): { readonly facts: ServerFacts; readonly heardAt: Millis } | undefined {
    const peer = this.server.manager.peer(id);
    return peer?.facts ? { facts: peer.facts as ServerFacts, heardAt: peer.heardAt } : undefined;
  }

  /** Creates the `Founder`, which starts the server, and first finds or founds its group if the directory is empty. */
  #newFounder(): Founder {
    const { name, options, clock, random, logger, membership, contacts, begin, fail } = this.#parts;
    const self = { name, address: this.#address };
    return new Founder(
      {
        clock,
        random,
        logger,
        server: this.server,
        folder: this.#folder,
        promises: promiseFile(this.#folder.path),
        nodes: () => addressesOfRole(membership, 'raft'),
        ask: (to, question, timeoutMs) => this.ask(to, { ask: 'founding', group: this.name, question }, timeoutMs),
        contacts,
        seeds: { entries: options.seeds, locate: (entry) => locateSeed(this.#parts, entry) },
        begin: () => begin?.(self),
        onFatal: fail,
      },
      founderOptions(self, options),
    );
  }

  #newDirectory(): ServerDirectory {
    const { options, clock, membership, contacts, clientRole } = this.#parts;
    return new ServerDirectory({
      group: () => this.server.wireName,
      clientRole,
      isInClusterFile: clientRole !== undefined && options.ports.get(clientRole)?.isInClusterFile === true,
      network: this.#network,
      clock,
      membership,
      cluster: contacts.listed,
      status: () => this.server.status(),
      self: () => ({ peer: this.#address, ...ownAddresses(this.#parts, this.#address) }),
      nodeOf: (id) => this.server.manager.nodeOf(id),
      peer: (id) => this.server.manager.peer(id),
    });
  }

  #newServer(stateMachine: StateMachine): ManagedServer {
    const parts = this.#parts;
    const { options, clock, random, logger, contacts, noteReady } = parts;
    return new ManagedServer(
      {
        clock,
        random,
        logger,
        network: this.#network,
        folder: this.#folder,
        ask: async (to, request, timeoutMs) => {
          const response = await this.ask(to, request, timeoutMs);
          // A request with `from` is a poll, so the response holds the other server's facts.
          if ('from' in request) this.firstLimits?.heard((response as ServerFacts).firstLimits);
          return response;
        },
        // Where to look for other servers. `contacts` come from the seeds, the membership and the cluster file.
        surroundings: () => ({
          contacts: contacts.addresses(),
          seeds: contacts.named(),
          isLookingUp: contacts.isLookingUp(),
          members: this.#directory.addresses(),
          isDiskFull: parts.isDiskFull?.(),
        }),
        learn: (id, address) => this.#directory.heard(id, address),
        facts: () => this.#ownFacts(),
        document: () => parts.document(this),
        explain: () => this.notReady()?.reason,
        // The memory that this group's state may use, given the states of the node's other groups.
        ownBytes: parts.ownBytes,
        onOpen: (_raft, origin) => {
          // A new server waits a little for the leader to add it before it counts as started.
          this.#readiness.newSince = origin === 'new' ? clock.now() : undefined;
          queueMicrotask(noteReady); // Deferred, so that it runs after the first poll.
        },
        onPoll: () => this.#poll(),
        onEvent: (event) => this.#onEvent(event),
        onFatal: parts.fail,
        onError: options.given.onError,
      },
      serverOptions(parts, { group: this.name, address: this.#address, stateMachine }),
    );
  }

  /** Runs on every poll of the server. Refreshes the addresses and the refusal, and reports what has changed. */
  #poll(): void {
    const state = this.#readiness;
    const isOpen = this.server.status() !== undefined;
    void this.#parts.contacts.poll();
    if (isOpen) this.#directory.poll();

    const before = state.refusal;
    updateRefusal(state);
    if (isOpen && state.refusal === undefined) this.#running.resolve();
    if (before?.code !== state.refusal?.code) this.#repeatRoleEvent();

    reportChanges(state);
  }

  /** The part of this server's facts that comes from the node. `ManagedServer` supplies the rest. */
  #ownFacts(): Partial<ServerFacts> {
    return {
      ...ownAddresses(this.#parts, this.#address),
      hasSwim: this.#parts.membership !== undefined,
      wallMs: this.#parts.clock.wallMs(),
      firstLimits: this.firstLimits?.own(),
    };
  }

  /** Passes an event of the server to the group's listeners, and publishes some kinds as events of the node. */
  #onEvent(event: RaftEvent): void {
    const { publish, noteReady } = this.#parts;
    const { name: group } = this;
    if (event.type === 'role') {
      const { role, term, leader = null } = event;
      const leaderNode = leader === null ? null : this.server.manager.nodeOf(leader);
      publish({ noun: 'raft', type: 'role', group, id: this.server.identity?.id, role, term, leader, leaderNode });
    } else if (event.type === 'configuration') {
      const { voters, learners } = event.configuration;
      publish({ noun: 'raft', type: 'configuration', group, index: event.index, voters, learners });
    } else if (event.type === 'heard') {
      // Another server has connected, and has sent its current address.
      this.#directory.heard(event.peer, event.address);
    } else if (event.type === 'recovered') {
      // This server has recovered from a possible loss of entries.
      publish({ noun: 'raft', group, ...event });
      noteReady();
    } else if (event.type === 'differ' || event.type === 'agree') {
      // The replicas have diverged or agree again, which can change whether this server may serve reads.
      publish({ noun: 'raft', group, ...event });
      noteReady();
      this.#repeatRoleEvent();
    }
    this.#emit(event);
  }

  /**
   * Emits a `role` event although the Raft role has not changed. This prompts the listeners to check again whether the
   * server may serve requests and reads.
   */
  #repeatRoleEvent(): void {
    const status = this.server.status();
    if (status !== undefined) this.#emit({ type: 'role', role: status.role, term: status.term, leader: status.leader });
  }

  #emit(event: RaftEvent): void {
    for (const listener of this.#listeners) listener(event);
  }
}
