import { existsSync } from 'node:fs';
import type { Address } from '@grp/core';
import type { NodeName } from '@grp/core/judgement';
import { withResolvers } from '@grp/core/compat';
import { settlesWithin } from '@grp/core/edge';
import type { RaftEvent, RaftNetwork, StateMachine } from '@grp/raft';
import { finishSwap, Founder, ManagedServer, ServerFolder } from '@grp/raft/internal';
import type { FoundingQuestion, PeerQuestion } from '@grp/raft/protocol';
import { makeFolder } from '@grp/storage/node';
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
import { logFolder, nodeFormat } from './identity.ts';
import { restoreDrafts } from './new-groups.ts';
import { askNode, type NodeRequest, type ServerFacts } from './rpc.ts';
import { sealUnlessPreview } from './sealing.ts';
import { ownAddresses, ServerDirectory, type ServerAddresses } from './server-directory.ts';
import { ServerShortcuts } from './server-shortcuts.ts';

interface HostedParts extends GroupParts {
  /** The status of a group for operators. */
  readonly document: (group: HostedGroup) => object;
}

/** One raft group on this node. It connects a `ManagedServer` of `@grp/raft` to the node, and starts and stops it. */
export class HostedGroup extends ServerShortcuts {
  readonly name: string;
  readonly server: ManagedServer;
  readonly #parts: HostedParts;
  readonly #network: RaftNetwork;
  readonly #folder: ServerFolder;
  /** The address for other servers. */
  readonly #address: Address;
  readonly #directory: ServerDirectory;
  readonly #state: Readiness;
  readonly #running = withResolvers<void>();
  #isUnsealedPreview = false;
  readonly #listeners: ((event: RaftEvent) => void)[] = [];
  /** The addresses of the other servers that its directory named at the start. */
  remembered: readonly string[] = [];
  readonly firstLimits: GroupParts['firstLimits'];

  constructor(parts: HostedParts, network: RaftNetwork, name: string, stateMachine: StateMachine) {
    super();
    const { dataDir, logger, options, clock, membership, contacts, clientRole } = parts;
    this.#parts = parts;
    this.#network = network;
    this.name = name;
    this.firstLimits = parts.firstLimits;
    const [path, format] = [logFolder(dataDir.folder, name), nodeFormat(dataDir.folder, name)];
    this.#folder = new ServerFolder({ path, group: name, format, clock, logger });
    this.#address = options.cluster.find(({ id }) => id === parts.name)?.peer ?? parts.network.self;
    this.server = this.#newServer(stateMachine);
    this.#state = newReadiness(parts, this.server, this.#newFounder(), this.#address);
    this.#directory = new ServerDirectory({
      group: () => this.wireName,
      clientRole,
      isInClusterFile: clientRole !== undefined && options.ports.get(clientRole)?.isInClusterFile === true,
      network,
      clock,
      membership,
      cluster: contacts.listed,
      status: () => this.server.status(),
      self: () => ({ peer: this.#address, ...ownAddresses(parts, this.#address) }),
      nodeOf: (id) => this.manager.nodeOf(id),
      peer: (id) => this.manager.peer(id),
    });
    this.#running.promise.catch(() => {}); // nobody may be waiting for it
  }

  /** Calls `listener` with each event of the group's server, for as long as the group runs. */
  on(listener: (event: RaftEvent) => void): void {
    this.#listeners.push(listener);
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

  /** Whether its directory belongs to another group than that of the other nodes, or this is not known yet. */
  get mayBeStranger(): boolean {
    // Only a leader proves that the servers around a log are its own.
    return (
      this.server.current === undefined ||
      this.#state.refusal !== undefined ||
      (this.leaderChanges === 0 && !this.isEmpty)
    );
  }

  /** Whether its state machine can be read now without messages to others. */
  get isLeased(): boolean {
    return this.#state.refusal === undefined && this.server.current?.isLeased() === true;
  }

  /** Whether it serves, or only waits for other nodes or for an operator. */
  get hasStarted(): boolean {
    return hasStarted(this.#state);
  }

  /** Whether it was told to join a group, and has found none. */
  get lacksGroup(): boolean {
    return lacksGroup(this.#state);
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
    return fewestVoters(this.#parts);
  }

  /** Set if this server, or one of its followers, is slow. */
  get slownessWarning(): Impaired | undefined {
    return slownessWarning(this.server);
  }

  /** Whether this server is the only voter, and cannot lead because its disk is full. Then no election helps. */
  get isStoppedByDisk(): boolean {
    return this.server.status()?.configuration.voters.length === 1 && this.notReady()?.code === 'disk';
  }

  /** Resolves when the server is running: after `start`, or when the group was created. */
  get running(): Promise<void> {
    return this.#running.promise;
  }

  /** Whether another server may run preview 1, which cannot encrypt. It takes no part above format level 1. */
  get mayHavePreview(): boolean {
    return this.#isUnsealedPreview && this.consistency.level.required === 1;
  }

  /** Why the server cannot serve now; undefined: it can. */
  notReady(): Unready | undefined {
    return notReady(this.#state);
  }

  /** Why this server's clock must not set a time that the log keeps; undefined: a majority of the voters has about the same time. */
  clockDoubt(): string | undefined {
    const { clock } = this.#parts;
    const { id, configuration } = this.raft.status();
    const others = configuration.voters.filter((voter) => voter !== id).map((voter) => this.manager.peer(voter));
    const aheadMs = others.map((peer) => {
      const reported = (peer?.facts as ServerFacts | undefined)?.wallMs;
      return peer && (reported === undefined ? 0 : reported + clock.now() - peer.heardAt - clock.wallMs());
    });
    return clockDoubt(aheadMs);
  }

  /** Names the running nodes with another group, while this server continues. */
  get strangerWarning(): Impaired | undefined {
    return this.#state.refusal === undefined
      ? foreignServerWarning(this.name, this.manager.runningStrangers())
      : undefined;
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
    const { dataDir, options, logger, noteReady } = this.#parts;
    const { server } = this;
    await makeFolder(this.#folder.path);
    await finishSwap(this.#folder);
    this.#isUnsealedPreview = await sealUnlessPreview(this.#folder, {
      keyring: options.keyring,
      folder: dataDir.folder,
      logger,
    });

    const result = await this.#state.founder.start();
    if (result === 'founding') noteReady();
    if (result !== 'resumed' || server.isEmpty) return;
    const { id, configuration } = server.status() ?? {};
    const others = Object.entries(configuration?.addresses ?? {}).filter(([other]) => other !== id);
    this.remembered = others.map(([, address]) => address);
  }

  /** Hands over the leadership if there is time, then closes the log. */
  async stop({ leave, timeoutMs, signal }: RoleStop): Promise<void> {
    const { clock, logger } = this.#parts;
    this.#state.founder.stop();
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

  /** Sends a request to the node at `to`. @throws GrpError RAFT_PEER_SILENT */
  ask<Request extends NodeRequest>(to: string, request: Request, timeoutMs: number) {
    return askNode(this.#network.requests, to, request, timeoutMs);
  }

  /** Responds to another node with the facts of this server, and what it knows about the other one. */
  factsFor(request: PeerQuestion): ServerFacts {
    this.firstLimits?.heard((request.from as ServerFacts | undefined)?.firstLimits);
    return this.server.factsFor(request) as ServerFacts;
  }

  /** Responds to nodes that look for this group. */
  founding(request: FoundingQuestion) {
    return this.#state.founder.respond(request);
  }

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
        onEmpty: () => this.#reportDrafts(),
        begin: () => begin?.(self),
        onFatal: fail,
      },
      founderOptions(self, options),
    );
  }

  #reportDrafts(): void {
    const { dataDir, logger } = this.#parts;
    for (const draft of restoreDrafts(dataDir.folder, this.name).filter((path) => existsSync(path))) {
      const hint = `A restore was interrupted, so this node starts without the data of the backup. To get it, stop all nodes, run "grp node set-aside" on each, and restore the backup again.`;
      logger.log('warn', 'raft.restore-interrupted', { group: this.name, draft, hint });
    }
  }

  #newServer(stateMachine: StateMachine): ManagedServer {
    const parts = this.#parts;
    const { options, clock, random, logger, contacts, announced, noteReady } = parts;
    return new ManagedServer(
      {
        clock,
        random,
        logger,
        network: this.#network,
        folder: this.#folder,
        ask: async (to, request, timeoutMs) => {
          const response = await this.ask(to, request, timeoutMs);
          if ('from' in request) this.firstLimits?.heard((response as ServerFacts).firstLimits);
          return response;
        },
        surroundings: () => ({
          contacts: contacts.addresses(),
          isLookingUp: contacts.isLookingUp(),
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
          this.#state.newSince = origin === 'new' ? clock.now() : undefined;
          queueMicrotask(noteReady); // after the first poll
        },
        onPoll: () => this.#poll(),
        onEvent: (event) => this.#onEvent(event),
        onFatal: parts.fail,
        onError: options.given.onError,
      },
      serverOptions(parts, { group: this.name, address: this.#address, stateMachine }),
    );
  }

  /** Tells the node and the operator what has changed. */
  #poll(): void {
    const state = this.#state;
    const isOpen = this.server.status() !== undefined;
    void this.#parts.contacts.poll();
    if (isOpen) this.#directory.poll();

    const before = state.refusal;
    updateRefusal(state);
    if (isOpen && state.refusal === undefined) this.#running.resolve();
    if (before?.code !== state.refusal?.code) this.#repeatRole();

    reportChanges(state);
  }

  /** The facts that only a node has. */
  #facts(): Partial<ServerFacts> {
    const { commandVersion = 1, membership } = this.#parts;
    return {
      ...ownAddresses(this.#parts, this.#address),
      commandVersion,
      hasSwim: membership !== undefined,
      wallMs: this.#parts.clock.wallMs(),
      firstLimits: this.firstLimits?.own(),
    };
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
