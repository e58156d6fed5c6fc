import { defined, invariant, type Events, type NodeId } from '@grp/core';
import { checkValue, is, reporterOf, settlesWithin, within, type Report } from '@grp/core/edge';
import manifest from '../../package.json' with { type: 'json' };
import { unprotectedPorts } from '../network/addresses.ts';
import type { RoleCapacity } from '../health/capacity.ts';
import { ClientPorts } from '../clients/client-ports.ts';
import { ConnectionGuard } from '../network/connection-guard.ts';
import { forbiddenIn, type DataDir } from '../data/data-dir.ts';
import type { DataDisk } from '../data/data-disk.ts';
import { nodeError } from '../errors.ts';
import type { History } from '../data/history.ts';
import { rememberedAddresses } from '../data/peers-file.ts';
import { hostEvents, hostHandle } from './host-handle.ts';
import { createMetrics } from '../health/host-metrics.ts';
import type { Host, HostEvent } from '../host.ts';
import { EventHub, type NodeEventBody } from '../http/events.ts';
import { Lifecycle, RoleStops } from './lifecycle.ts';
import { announceTlsName, livingMembers, type Membership } from '../roles/membership.ts';
import { Registry } from '@grp/core/metrics';
import { encrypted } from '../network/encryption.ts';
import type { Networks } from '../network/networks.ts';
import type { HostContext, ResolvedOptions } from '../options/options.ts';
import { warnOfBind, type AddressKeeper } from '../network/own-address.ts';
import { OwnForwarding } from '../network/forwarded-ports.ts';
import type { HostParts, RoleStop } from '../network/ports.ts';
import { processCapacities, processLimits } from '../health/process-limits.ts';
import type { Departure } from '../raft/departure.ts';
import type { HostedGroup } from '../raft/hosted-group.ts';
import type { RaftHost } from '../raft/raft-host.ts';
import { noteEvent, type Recorder } from '../data/record.ts';
import { secretsReload } from '../options/reload.ts';
import { blamed, guardRole, onceEach } from '../roles/role-guard.ts';
import { isReplicated, listedRoles } from '../roles/role-list.ts';
import type { HostControl, Role, RoleContext, ServiceOf } from '../roles/role.ts';
import { isRoleReady, type Endpoints, type RunningRole } from '../roles/running-role.ts';
import { keyFingerprint } from '../options/secrets.ts';
import { PortWatch, SeedWatch } from '../network/silent-seeds.ts';
import { Readiness, serviceCommand, type HostStatus } from '../health/status.ts';

/** Everything that was opened so far. It is closed in reverse order. */
export type Opened = { readonly what: string; readonly run: () => Promise<void> }[];

/** What is open before the first role. */
interface Resources {
  readonly name: string;
  readonly options: ResolvedOptions<Role>;
  readonly parts: HostParts;
  readonly dataDir: DataDir | undefined;
  readonly disk: DataDisk | undefined;
  readonly networks: Networks;
  readonly recorder: Recorder | undefined;
  readonly history: History;
  readonly addressKeeper: AddressKeeper | undefined;
  readonly opened: Opened;
}

/** The share of the time for leaving in which a node waits until others have taken its votes. */
const votesShare = 0.7;
/** If the opening fails or is cancelled, a role gets this time to finish what it does. */
const graceMs = 2_000;

const isEvent = is.such('an object with the strings noun and type', (value) => {
  const { noun, type } = (value ?? {}) as Partial<NodeEventBody>;
  return typeof noun === 'string' && typeof type === 'string';
});

/** Opens the roles of a node, takes them through their lifecycle, and puts their findings together. */
export class OpenHost {
  readonly #resources: Resources;
  readonly #startedAt: number;
  readonly #startedMs: number;
  readonly #startCommand: string | null;
  readonly #roles = new Map<string, RunningRole>();
  /** The port of each role. Roles that open their own port add it here. */
  readonly #ports: Record<string, number>;
  readonly #events: EventHub;
  readonly #listeners: Events<HostEvent>;
  readonly #report: Report;
  readonly #clients: ClientPorts;
  readonly #lifecycle: Lifecycle;
  readonly #readiness: Readiness;
  readonly #seeds: SeedWatch;
  readonly #portWatch: PortWatch;
  readonly #forwarding: OwnForwarding;
  readonly #registry: Registry;
  /** Undefined: the limit of file descriptors is not known. */
  readonly #connections =
    processLimits.descriptors === undefined
      ? undefined
      : new ConnectionGuard(
          processLimits.descriptors,
          () => this.#allPorts(),
          () => ({ clock: this.#resources.parts.clock, logger: this.#resources.options.logger }),
        );
  #endpoints: Endpoints = {};
  /** The addresses of other members from before this start. */
  #remembered: readonly string[] = [];
  #membership: Membership | undefined;
  /** Undefined: no role is replicated. */
  #raft: RaftHost | undefined;
  /** Undefined: nobody has asked about a node that is to go. */
  #departure: Departure | undefined;
  /** Defined once the node stops. */
  #stops: RoleStops | undefined;

  constructor(resources: Resources) {
    const { options, parts, networks, opened, history, disk } = resources;
    const { clock } = parts;
    const { config, logger, given } = options;
    this.#resources = resources;
    this.#ports = { ...networks.ports };
    this.#startedAt = clock.wallMs();
    this.#startedMs = clock.now();
    this.#startCommand = given.startCommand ?? serviceCommand() ?? null;
    this.#events = new EventHub(clock, config);
    this.#report = reporterOf({ onError: given.onError, logger });
    this.#listeners = hostEvents(this.#report);
    this.#clients = new ClientPorts(options, clock, () => this.#allPorts());
    this.#lifecycle = new Lifecycle({
      clock,
      logger,
      leaveTimeoutMs: config.leaveTimeoutMs,
      reasonOf: (cause) => forbiddenIn(given.dataDir, cause),
      onRunning: () => {
        // From now on, no call waits for the error that ends the node. The log has it already.
        void this.#lifecycle.closed.then((cause) => cause && reporterOf({ onError: given.onError })(cause));
        this.#readiness.note();
      },
      onStopping: () => this.#publish({ noun: 'node', type: 'stopping' }, { type: 'stopping' }),
      lifetime: {
        start: () => this.#start(),
        started: () => this.#all().every((role) => role.started?.() ?? isRoleReady(role)),
        joined: () => this.#hasJoined(),
        leave: (how) => this.#leave(how),
        closing: () => [...(this.#stops?.lateSteps() ?? []), ...opened.toReversed()],
      },
    });
    this.#seeds = new SeedWatch({ options, parts, clock, logger }, networks, () => this.#isAlone());
    this.#portWatch = new PortWatch({ options, parts, clock, logger }, networks);
    this.#forwarding = new OwnForwarding({ options, clock, logger });
    this.#readiness = new Readiness({
      clock,
      logger,
      state: () => this.#lifecycle.state,
      roles: this.#roles,
      groups: () => this.#groups(),
      capacities: () => this.#capacities(),
      disk,
      tls: () => this.#clients.tls(),
      openClients: () => this.#clients.warning(),
      isAwaited: (role) => this.#isAwaited(role),
      // If the membership has others, a seed has responded, and the cause is another one.
      silentSeeds: () => ((this.#membership?.members().length ?? 0) > 1 ? undefined : this.#seeds.silent()),
      closedPorts: () => this.#portWatch.closed(),
      retirement: () => this.#departure?.warning(),
      onChange: (event) => {
        history.note(event);
        const { type, reasons } = event;
        // Later, because the node is in the middle of a change, and a listener may stop it.
        queueMicrotask(() => this.#listeners.emit((type === 'ready' ? { type } : { type, reasons }) as HostEvent));
      },
    });
    this.#registry = new Registry({ clock, report: onceEach(this.#report) });
    this.#addMetrics();
  }

  #addMetrics(): void {
    const { name, options, disk } = this.#resources;
    const facts = {
      name,
      version: manifest.version,
      startedAt: this.#startedAt,
      notReady: () => this.#readiness.missing(),
      warnings: () => this.#readiness.warnings(),
      capacities: () => this.#capacities(),
      connectionsRefused: () => this.#connections?.refusedCount ?? 0,
      clientsRefused: () => this.#clients.refusals(),
      timerDelayMs: () => this.#readiness.process.delayMs,
      disk: () => disk?.status(),
      handshakes: () => options.keyring && options.handshakes.meter.report(),
      eventClients: () => this.#events.clientCount,
      eventsDropped: () => this.#events.droppedCount,
      logLinesDropped: () => (options.given.logger as { droppedLines?(): number } | undefined)?.droppedLines?.(),
    };
    createMetrics(facts, this.#registry);
  }

  /** Opens the roles one after the other, then their ports for clients. */
  async open(): Promise<Host> {
    const { name, options, opened, history } = this.#resources;
    const control = this.#control();
    this.#remembered = await rememberedAddresses(this.#context());
    this.#connections?.start();
    opened.push({ what: 'connection guard', run: async () => this.#connections?.stop() });
    this.#clients.start();
    opened.push({ what: 'ports for clients', run: () => this.#clients.stop() });
    for (const role of options.roles) await this.#openRole(role, control);
    opened.push({ what: 'event streams', run: async () => this.#events.close() });
    history.watch();
    for (const role of this.#all()) {
      this.#endpoints = { ...this.#endpoints, ...(await this.#unlessCancelled(role.listen?.())) };
    }
    this.#clients.noteOpened();
    this.#logListening();
    this.#readiness.watch();
    this.#resources.addressKeeper?.watch(() => this.#isAmongOthers());
    opened.push({ what: 'readiness', run: async () => this.#readiness.stop() });
    const { clock, reword = (_: string, reason: string) => reason } = this.#resources.parts;
    const reload = secretsReload(options, { clients: this.#clients, clock, roles: () => this.#all() });
    return hostHandle({
      name,
      service: this.#service,
      status: () => this.#status(),
      reload: () => reload().then(() => this.#announceName()),
      lifecycle: this.#lifecycle,
      events: this.#listeners,
      clock,
      report: this.#report,
      reword,
    });
  }

  /** Stops the roles of a node that could not be opened, because they may have ports and timers. */
  async abandon(): Promise<void> {
    const how = { leave: false, timeoutMs: 0, signal: AbortSignal.abort() };
    for (const role of this.#all().toReversed()) await this.#briefly(role.stop?.(how));
  }

  /** False: the work has not ended in time. */
  #briefly(work: unknown): Promise<boolean> {
    const ended = Promise.allSettled([work]);
    return settlesWithin(this.#resources.parts.clock, ended, { ms: graceMs });
  }

  /** A role that never finishes its work must not keep `signal` from ending the opening. */
  async #unlessCancelled<Result>(work: Result | Promise<Result>): Promise<Result> {
    const { options, parts } = this.#resources;
    const { signal } = options.given;
    const limits = { clock: parts.clock, timedOut: () => nodeError('NODE_STOPPED') };
    await within({ signal }, limits, async () => work).catch(async (cause: unknown) => {
      if (!(await this.#briefly(work))) throw cause;
    });
    return work;
  }

  async #openRole(role: Role, host: HostControl): Promise<void> {
    const { networks, opened } = this.#resources;
    const { name, provides } = role.definition;
    const lacks = (problem: string): never => {
      throw nodeError('NODE_ROLE_INVALID', { context: { role: name, problem } });
    };
    const raftHost = isReplicated(role) ? await this.#openRaft() : undefined;
    const raft = (): RaftHost => raftHost ?? lacks('to keep a log, its definition needs replicated: true');
    let withGroup: ((running: RunningRole) => RunningRole) | undefined;
    const context: RoleContext = {
      ...this.#context(),
      host,
      raft,
      service: this.#service,
      network: () => networks.of(name) ?? lacks('to use the network, its definition needs a port'),
      replicate(machine) {
        if (withGroup !== undefined) lacks('it can replicate only one state');
        const { state, runWith } = raft().replicate(name, machine);
        withGroup = runWith;
        return state;
      },
    };
    const given = await this.#unlessCancelled(blamed(name, () => role.definition.open(context, role.options as never)));
    if (typeof given !== 'object' || given === null) lacks('open has returned no object');
    const own = guardRole(name, given, onceEach(this.#report));
    const running = withGroup?.(own) ?? own;
    this.#roles.set(name, running);
    if (running.close !== undefined) opened.push({ what: name, run: async () => running.close?.() });
    if (running.port !== undefined) this.#ports[name] = running.port;
    if (provides === 'membership') this.#membership = running.service as Membership;
    running.metrics?.(this.#registry);
  }

  /** All replicated roles share one `RaftHost`. Other nodes do not load its code. */
  async #openRaft(): Promise<RaftHost> {
    if (this.#raft !== undefined) return this.#raft;
    const network = this.#resources.networks.of('raft');
    invariant(network !== undefined, 'a node with a replicated role has the port of raft');
    const { RaftHost: Groups } = await import('../raft/raft-host.ts');
    this.#raft = new Groups({
      ...this.#context(),
      network,
      forwarding: this.#forwarding,
      isDiskFull: () => this.#resources.disk?.problem() !== undefined,
      forget: async (group, node) => (await this.#openDeparture()).forgetIn(group, node),
    });
    this.#raft.metrics(this.#registry);
    return this.#raft;
  }

  #context(): HostContext & Pick<RoleContext, 'options'> {
    const { name, options, parts, dataDir, recorder } = this.#resources;
    return {
      name,
      id: this.#id,
      options,
      ports: this.#ports,
      parts,
      clock: parts.clock,
      random: parts.random,
      logger: options.logger,
      dataDir,
      membership: this.#membership,
      recorder,
      token: () => this.#clients.tokens.own(),
      clients: this.#clients,
      publish: (event) => {
        checkValue('context.publish', 'event', event, isEvent);
        this.#publish(event);
      },
      fail: (cause) => this.#lifecycle.fail(cause),
      report: this.#report,
      noteReady: () => {
        if (this.#groups().some(({ needsNoSeed }) => needsNoSeed)) for (const role of this.#all()) role.noteJoined?.();
        this.#lifecycle.noteStarted();
        this.#readiness.note();
      },
    };
  }

  #control(): HostControl {
    const { networks, history } = this.#resources;
    return {
      roles: this.#roles,
      registry: this.#registry,
      events: this.#events,
      history,
      faults: networks.faults,
      statusStreams: networks.status,
      status: () => this.#status(),
      groups: () => this.#groups(),
      departure: () => this.#openDeparture(),
      routes: (router) => {
        this.#raft?.routes(router);
        for (const role of this.#all()) role.routes?.(router);
      },
      closed: this.#lifecycle.closed,
      stop: (how) => void this.#lifecycle.stop(how),
    };
  }

  readonly #service: ServiceOf = <Service>({ definition }: Pick<Role<Service>, 'definition'>) =>
    this.#roles.get(definition.name)?.service as Service | undefined;

  #all(): readonly RunningRole[] {
    return [...this.#roles.values()];
  }

  #capacities(): readonly RoleCapacity[] {
    const ofProcess = [...processCapacities(), ...(this.#connections ? [this.#connections.capacity()] : [])];
    return [
      ...[...this.#roles].flatMap(([role, running]) => (running.capacities?.() ?? []).map((one) => ({ ...one, role }))),
      ...ofProcess.map((one) => ({ ...one, role: 'node' })),
    ];
  }

  #groups(): readonly HostedGroup[] {
    return this.#raft?.groups ?? [];
  }

  #groupOf(role: string): HostedGroup | undefined {
    const { replicated } = this.#resources.options.roles.find((one) => one.definition.name === role)?.definition ?? {};
    const name = typeof replicated === 'object' ? replicated.group : role;
    return replicated ? this.#groups().find((group) => group.name === name) : undefined;
  }

  /** See `Readiness`. Another group that works shows that the cluster is not just starting. */
  #isAwaited(role: string): boolean {
    const group = this.#groupOf(role);
    if (group === undefined || group.lacksGroup || !group.manager.awaitsOthers()) return false;
    return this.#groups().some((other) => other.notReady() === undefined);
  }

  get #id(): NodeId {
    return this.#membership?.self.id ?? (`${this.#resources.name}#${this.#startedAt}` as NodeId);
  }

  #announceName(): void {
    const membership = this.#membership;
    if (membership !== undefined) announceTlsName(membership, this.#clients.name, this.#resources.options.logger);
  }

  async #start(): Promise<void> {
    void this.#seeds.run();
    if (this.#membership !== undefined) {
      void this.#portWatch.run(this.#membership, () => this.#readiness.missing().length === 0);
    }
    for (const role of this.#all()) {
      if (this.#lifecycle.state === 'starting') await role.start?.();
      if (this.#lifecycle.state === 'starting' && role.service === this.#membership) this.#announceName();
    }
    this.#remembered = [...this.#remembered, ...this.#groups().flatMap((group) => group.remembered)];
    warnOfBind(this.#resources.options, this.#remembered);
    void this.#forwarding.run(this.#allPorts(), this.#membership);
  }

  /** Whether this node works together with another one, which therefore reaches its address. */
  #isAmongOthers(): boolean {
    if (this.#lifecycle.state !== 'running' || this.#readiness.missing().length > 0) return false;
    const members = this.#membership === undefined ? [] : livingMembers(this.#membership);
    const lists = [
      members,
      ...this.#groups().map((group) => group.servers()),
      ...this.#all().map((role) => role.peers?.() ?? []),
    ];
    return lists.some((list) => list.length > 1);
  }

  #hasJoined(): boolean {
    if (this.#all().some((role) => role.lacksGroup?.()) || this.#groups().some(({ lacksGroup }) => lacksGroup)) {
      return false;
    }
    const results = this.#all().flatMap((role) => role.joined?.() ?? []);
    return this.#resources.options.seeds.length === 0 || results.length === 0 || results.includes(true);
  }

  /** Like `#hasJoined`, but it also counts for raft groups, which wait for other servers without a limit. */
  #isAlone(): boolean {
    if (!this.#hasJoined()) return true;
    if (this.#groups().length === 0 || this.#all().some((role) => role.joined?.() === true)) return false;
    return this.#groups().every((group) => group.notReady() !== undefined && !group.manager.hasMetServer());
  }

  /** The roles serve until the votes have moved, because the node's own programs and clients still use them. */
  async #leave(how: RoleStop): Promise<void> {
    const { clock } = this.#resources.parts;
    const deadline = clock.now() + how.timeoutMs;
    this.#stops = new RoleStops(this.#roles, how);
    this.#seeds.stop();
    this.#portWatch.stop();
    this.#forwarding.stop();
    this.#departure?.close();
    if (how.leave) await this.#raft?.giveUpVotes({ ...how, timeoutMs: how.timeoutMs * votesShare });
    await this.#stops.run(Math.max(0, Math.round(deadline - clock.now())));
  }

  async #openDeparture(): Promise<Departure> {
    const { name, parts, dataDir, networks } = this.#resources;
    const network = Object.keys(networks.ports).flatMap((role) => networks.of(role) ?? [])[0];
    const { Departure: Requests } = await import('../raft/departure.ts');
    this.#departure ??= new Requests({
      name,
      groups: () => this.#groups(),
      groupOf: (role) => this.#groupOf(role),
      dataDir: dataDir?.folder,
      roles: this.#roles,
      membership: this.#membership,
      members: () => this.#membership?.members().map((member) => member.name) ?? [],
      streams: network && (() => encrypted(this.#context(), network.streams)),
      clock: parts.clock,
      report: onceEach(this.#report),
    });
    if (this.#lifecycle.state === 'stopping' || this.#lifecycle.state === 'stopped') this.#departure.close();
    return this.#departure;
  }

  #publish(event: NodeEventBody, hostEvent: HostEvent = { type: 'published', event }): void {
    const { recorder, history } = this.#resources;
    if (recorder !== undefined) noteEvent(recorder, event);
    history.note(event);
    this.#events.publish(event);
    if (this.#listeners.listenerCount > 0) queueMicrotask(() => this.#listeners.emit(hostEvent));
  }

  /** The URLs of the endpoints that have one, by name. */
  #urls(): Readonly<Record<string, string>> {
    return Object.fromEntries(
      Object.entries(this.#endpoints).flatMap(([name, { url }]) => (url === undefined ? [] : [[name, url]])),
    );
  }

  #allPorts(): Readonly<Record<string, number>> {
    const further = Object.entries(this.#endpoints).map(([name, { port }]) => [name, port] as const);
    return { ...this.#ports, ...Object.fromEntries(further) };
  }

  #logListening(): void {
    const { options } = this.#resources;
    const urls = this.#urls();
    const ports = Object.entries(this.#allPorts()).filter(([name]) => !(name in urls));
    options.logger.log('info', 'node.listening', { ...urls, ...Object.fromEntries(ports) });
    const unprotected = unprotectedPorts({ ...options, hostOf: (role) => this.#clients.hostOf(role) }, this.#ports);
    if (unprotected !== undefined) options.logger.log('warn', 'node.unprotected', unprotected);
    for (const [name, { exposes }] of Object.entries(this.#endpoints)) {
      if (exposes === undefined) continue;
      options.logger.log('warn', `node.${name}-plain`, {
        hint: `${exposes} crosses the network unencrypted: use TLS.`,
      });
    }
  }

  #status(): HostStatus {
    const { name, options, parts, networks, disk, history } = this.#resources;
    const [key] = options.keyring?.keys() ?? [];
    const { oldHandshake, meter } = options.handshakes;
    const notReady = this.#readiness.missing();
    const summaries = [...this.#roles].flatMap(([role, running]) =>
      running.summary === undefined ? [] : [[role, running.summary()] as const],
    );
    return {
      name,
      id: this.#id,
      state: this.#lifecycle.state,
      roles: listedRoles(options),
      pid: process.pid,
      version: manifest.version,
      startedAt: new Date(this.#startedAt).toISOString(),
      uptimeMs: Math.round(parts.clock.now() - this.#startedMs),
      ...this.#urls(),
      ports: this.#allPorts(),
      ...(networks.advertised && { advertised: networks.advertised }),
      raftGroups: this.#groups().map((group) => group.name),
      ...(this.#remembered.length > 0 && { wasMember: true }),
      ...defined({ silentSeeds: this.#seeds.silent() }),
      ...Object.fromEntries(this.#all().flatMap((role) => Object.entries(role.status?.() ?? {}))),
      ...(summaries.length > 0 && { summaries: Object.fromEntries(summaries) }),
      ready: notReady.length === 0,
      notReady,
      warnings: this.#readiness.warnings(),
      disk: disk?.status() ?? null,
      faults: networks.faults.get(),
      process: this.#readiness.process.status(),
      key: key === undefined ? null : keyFingerprint(Buffer.from(key).toString('base64')),
      ...(key !== undefined && { handshakes: { oldHandshake, ...meter.report() } }),
      startCommand: this.#startCommand,
      newestEventAt: history.newestEventAt,
    };
  }
}
