import { once } from 'node:events';
import { createServer, type AddressInfo } from 'node:net';
import { setTimeout as pause } from 'node:timers/promises';
import { defined, formatAddress, parseAddress, sleep, type Address, type Streams } from '@grp/core';
import { sharedAbortController } from '@grp/core/compat';
import { filesGroup } from '@grp/core/judgement';
import { nextTurn } from '@grp/core/edge';
import { isFinalName, type OwnStore } from '@grp/core/internal';
import {
  clientConfig,
  createMetaService,
  dfsError,
  DfsMeta,
  serviceConfig,
  type FileServer as KnownServer,
  type MetaReply,
  type MetaRequest,
  type MetaService,
  type RepairStatus,
} from '@grp/dfs/portable';
import { NodeGate, Registration, UnnamedContent, withGate, type ClusterName } from '@grp/dfs/internal';
import {
  createFileServer,
  DfsClient,
  fileServerOrders,
  InlineWriter,
  Peers,
  transferConfig,
  type BlobStore,
  type FileServer,
} from '@grp/dfs/node';
import {
  answerLocally,
  decodeReply,
  describeEntry,
  encodeRequest,
  hasQuota,
  missingCopies,
  quotaLevel,
} from '@grp/dfs/protocol';
import type { RoleContext, RoleStop, Unready } from '@grp/host';
import {
  encrypted,
  isLoopback,
  listenError,
  ownStoreOf,
  type Endpoints,
  type ResolvedOptions,
} from '@grp/host/internal';
import {
  AgreedLimits,
  LeaderPort,
  lineageOfFork,
  newcomer,
  replicatedLog,
  type Beginning,
  type GroupLevel,
  type HostedGroup,
} from '@grp/host/raft';
import { Access, S3Server, type ObjectStore } from '@grp/s3';
import type { Swim } from '@grp/swim';
import type { Network } from '@grp/transport-udp';
import type { DfsSource } from './asked.ts';
import type { DfsServerConfig } from './config.ts';
import { CorruptReplicas } from './replicas/corrupt-replicas.ts';
import { forgetReplaced } from './servers/departure.ts';
import { NewDisk } from './servers/new-disk.ts';
import { objectStore } from './object-store.ts';
import type { DfsRoleOptions } from './options.ts';
import { OwnReplicas } from './replicas/own-replicas.ts';
import { unrepairableVersions } from './replicas/gone.ts';
import { DfsPeers } from './servers/peers.ts';
import { tapOrders } from './replicas/record.ts';
import type { S3Summary } from './http/s3-routes.ts';
import { createScrubber } from './replicas/scrubber.ts';
import { SlowServer } from './servers/slow-server.ts';
import { smallFile } from './small-file.ts';
import { checkedMeta, limitedMeta } from './state.ts';

/** The context of the role, with its port and its own options. */
export interface DfsContext extends Omit<RoleContext, 'network'> {
  readonly network: Network;
  readonly own: DfsRoleOptions;
  readonly config: DfsServerConfig;
}

/** Enough for one second with 4,000 puts. Followers that are further behind get entries from the disk. */
const metaCacheBytes = 1_048_576;
const rememberedTimeoutMs = 1_000;

/**
 * The parts of the file store on one node: its replica of the metadata with its service, its stored content, and a
 * client.
 */
export class DfsPart {
  readonly meta = new DfsMeta();
  readonly limits: AgreedLimits;
  readonly group: HostedGroup;
  readonly peers: DfsPeers;
  readonly gate: NodeGate;
  readonly service: MetaService;
  readonly client: DfsClient;
  readonly #local: DfsSource;
  readonly server: FileServer;
  readonly store: BlobStore;
  readonly registration: Registration;
  readonly leaderPort: LeaderPort;
  readonly slowServer: SlowServer;
  readonly unnamed: UnnamedContent;
  readonly scrubber: ReturnType<typeof createScrubber>;
  /** The keys and buckets of S3 clients. */
  readonly access: Access;
  /** Undefined: this node has no address for S3 clients. */
  readonly s3: S3Server | undefined;
  /** Accepts the names of all objects. */
  readonly objects: DfsSource;
  readonly replicas: OwnReplicas;
  readonly #ownStore: OwnStore;
  readonly #inline: InlineWriter;
  readonly #newDisk: NewDisk;
  readonly #context: DfsContext;
  /** Encrypted if the node has a key. */
  readonly #streams: Streams;
  /** The connections to the file servers. */
  readonly transfers: Peers;
  readonly #stopping = sharedAbortController();
  /** Undefined: the port for S3 clients is open, or there is none. */
  #openS3: (() => Promise<number>) | undefined;
  #starting: Promise<void> | undefined;
  /** It may still wait for other nodes. */
  hasStarted = false;

  /** @param marks the files of `NewDisk`, `UnnamedContent` and `CorruptReplicas` */
  constructor(
    context: DfsContext,
    swim: Swim,
    store: BlobStore,
    marks: Readonly<Record<'newDisk' | 'unnamed' | 'record' | 'corrupt', string>>,
  ) {
    const { name, clock, random, logger, own, recorder, report: onError } = context;
    this.#context = context;
    this.gate = this.#openGate(() => this.#ownStore.expected());
    const streams = withGate(encrypted(context, context.network.streams), this.gate);
    this.#streams = streams;
    this.store = store;
    this.peers = new DfsPeers(swim);
    this.transfers = new Peers({ streams, config: transferConfig.resolve(own.transfer), node: name });
    this.limits = this.#openGroup();
    this.group = this.limits.group;
    this.#ownStore = ownStoreOf(this.group.server);
    const orders = fileServerOrders(this.transfers);
    const { reads, s3Domains: domains } = own;
    const levels = context.raft().levelOf(filesGroup);
    this.service = createMetaService({
      log: replicatedLog(this.group, { clock, reads, levels, leader: () => this.#leaderAddress() }),
      meta: this.meta,
      membership: this.peers,
      retiring: () => this.registration.retiring(),
      config: { ...own.service, ...defined({ replicasDefault: own.replicas }) },
      master: { smallCopiesAsOne: 16, ...defined(own.master ?? {}) },
      orders: recorder === undefined ? orders : tapOrders(orders, recorder),
      clock,
      random: random.fork('dfs'),
      onFatal: context.fail,
      onError,
      defer: nextTurn,
    });
    this.group.on(() => this.service.leadershipChanged());
    this.meta.onApplied(() => this.#snapshotIfDue());
    this.server = createFileServer({
      node: name,
      store,
      streams,
      config: own.transfer ?? {},
      incarnation: () => this.registration.incarnation,
      answer: (request) => (request.kind === 'check-copies' ? this.check(request.check) : this.service.answer(request)),
      onDamaged: (blob) => this.registration.damaged(blob),
      logger,
      onError,
    });
    this.client = this.#openClient();
    this.objects = { client: this.#openClient({ anyNames: true }), group: this.group };
    this.replicas = new OwnReplicas({ node: name, store, clock, stallMs: clientConfig.resolve(own.client).stallMs });
    const objects = guardingQuotas(this.#openObjectStore(), levels);
    // S3 clients sign their requests, and most cannot send a certificate.
    const listener = context.clients.listener('s3', { asksCertificate: false });
    this.s3 =
      own.s3 === undefined
        ? undefined
        : new S3Server({ store: objects, clock, logger, onError, domains, listener, config: own.s3Server });
    // The S3 server at once knows the changes that are made here.
    this.access = this.s3?.access ?? new Access(objects, clock);
    this.#local = { client: this.#openLocalClient(), group: this.group };
    this.unnamed = this.#openUnnamed(marks);
    const corrupt = new CorruptReplicas({ file: marks.corrupt, store, logger });
    this.registration = this.#openRegistration(corrupt);
    this.leaderPort = this.#openLeaderPort();
    this.slowServer = this.#openSlowServer();
    this.scrubber = this.#openScrubber();
    this.#inline = this.#openInlineWriter(corrupt);
    this.#newDisk = this.#openNewDisk(marks.newDisk);
    store.onFailed = (cause) => context.fail(cause);
  }

  /**
   * Checks the port for S3 clients. It opens when this node has joined the store. Until then, clients with a DNS name for
   * all nodes use other nodes. Undefined: there is none.
   * @throws GrpError NODE_PORT_IN_USE, NODE_ADDRESS_UNUSABLE
   */
  async checkS3(): Promise<{ readonly endpoints: Endpoints; summary(): S3Summary } | undefined> {
    const { options, own } = this.#context;
    const { tls } = options;
    const at = own.s3 === undefined ? undefined : parseAddress(own.s3);
    const { s3: server } = this;
    if (at === undefined || server === undefined) return undefined;
    const probe = createServer().listen(at.port, at.host);
    await once(probe, 'listening').catch((cause: unknown) => {
      throw listenError(cause, at);
    });
    const { port } = probe.address() as AddressInfo;
    await new Promise((resolve) => probe.close(resolve));
    let opening: Promise<number> | undefined;
    this.#openS3 = () => (opening ??= server.listen(at.host, port));
    const url = `${tls === undefined ? 'http' : 'https'}://${formatAddress(at.host, port)}`;
    const summary = () => {
      const { requests } = server.status();
      const sum = (wanted: typeof requests): number => wanted.reduce((total, [, count]) => total + count, 0);
      return { url, requests: sum(requests), failed: sum(requests.filter(([{ status }]) => Number(status) >= 500)) };
    };
    const isPlain = tls === undefined && !isLoopback(at.host);
    return { endpoints: { s3: { port, ...(isPlain && { exposes: 'The content of files' }) } }, summary };
  }

  /** Why this node cannot read the metadata, why its file server is not running, or what its new disk lacks. */
  notReady(): Unready | undefined {
    const found = this.group.notReady();
    if (found !== undefined) return { ...found, reason: `metadata: ${found.reason}` };
    if (this.registration.incarnation === 0) {
      return { code: 'no-store', reason: 'its file server has not joined the store yet' };
    }
    if (this.#openS3 === undefined) return this.limits.notReady() ?? this.#newDisk.notReady();
    return { code: 'starting', reason: 'its port for S3 clients is not open yet' };
  }

  #openGate(ownStore: () => string | undefined): NodeGate {
    const storeName = (): string => this.group.manager.storeName;
    return new NodeGate({ nameFor: () => this.#clusterName(), storeName, ownStore }, this.#context.logger);
  }

  #clusterName(): ClusterName {
    const { label, lineage } = this.group;
    // A node without metadata may still take the lineage of the leader that adds it.
    const isKnown = lineage !== undefined || this.meta.state.servers.size > 0;
    return { label, lineage: isKnown ? (lineage ?? '') : undefined, isFork: lineage === lineageOfFork(label) };
  }

  /** Not while the node starts, which a snapshot would delay. */
  #snapshotIfDue(): void {
    if (this.meta.isSnapshotDue && this.hasStarted && this.group.notReady() === undefined) this.group.raft.snapshot();
  }

  async #joined(): Promise<void> {
    if (this.#stopping.signal.aborted) return;
    try {
      await this.#openS3?.();
      this.#openS3 = undefined;
    } catch (cause) {
      this.#context.fail(cause);
    }
    this.#context.noteReady();
    if (this.#stopping.signal.aborted || !this.group.serving) return;
    await forgetReplaced(
      this.client,
      this.meta,
      this.group.servers().map(({ node }) => node),
    );
  }

  /** The log may have to wait for other nodes. The role starts without it, and is not ready until then. */
  start(): void {
    this.#starting = this.#startGroup().catch((cause: unknown) => {
      if (!this.#stopping.signal.aborted) this.#context.fail(cause);
    });
    this.registration.start();
    this.leaderPort.start();
    this.slowServer.start();
    this.#newDisk.start();
    this.scrubber.start();
    this.hasStarted = true;
    this.#context.noteReady();
  }

  /** Sends a request to exactly this server. Undefined: its response is not understood. @throws GrpError */
  async askAt(address: string, request: MetaRequest): Promise<MetaReply | undefined> {
    return decodeReply(await this.transfers.at(address).meta(encodeRequest(request)));
  }

  /** Begins the check of this node's replicas if the id is new. The response is `done` until there is a result. */
  async check(id: string | undefined): Promise<MetaReply> {
    if (id === undefined) this.scrubber.hurry();
    const findings = id === undefined ? undefined : this.scrubber.check(id);
    if (findings === undefined) return { kind: 'done' };

    const { blobs, ...result } = findings;
    const lost = blobs.length > 0 ? (await this.#repairStatus())?.unrepairable?.blobs : undefined;
    const versions = await unrepairableVersions(this, { node: this.#context.name, blobs, lost }, this.#context.clock);
    return { kind: 'copies-checked', ...result, ...(versions.length > 0 && { unrepairable: { versions } }) };
  }

  /** Asks a server for the SHA-256 of its replica. @param isRead the server computes it again. @throws GrpError */
  async digest(address: string, blob: string, isRead = true): Promise<string> {
    return (await this.transfers.at(address).digest(blob, isRead)).sha256;
  }

  /**
   * First hands over the leadership, so that others need not wait for a new leader. S3 clients finish their requests
   * meanwhile. Then ends the transfers, and closes the log and the store.
   */
  async stop(how: RoleStop): Promise<void> {
    this.hasStarted = false;
    this.#stopping.abort();
    this.leaderPort.stop();
    this.slowServer.stop();
    this.#newDisk.stop();
    const closing = this.s3?.close(how.leave ? how.timeoutMs / 2 : 0);
    if (how.leave) await this.group.handOver().catch(() => {});
    await closing;
    const ending = how.cause === undefined ? this.client.close() : this.client.destroy(how.cause);
    await Promise.all([ending, this.objects.client.close(), this.#local.client.close()]);
    await Promise.all([this.registration.stop(), this.scrubber.stop(), this.#inline.close(), this.server.close()]);
    this.transfers.close();
    await this.service.close();
    await this.#starting;
    await this.limits.stop();
    await this.group.stop(how);
    await this.store.close();
  }

  async #startGroup(): Promise<void> {
    await this.group.start();
    await this.group.running;
    if (this.#stopping.signal.aborted) return;
    this.peers.announce(this.group.raft.status().id);
    this.service.leadershipChanged();
  }

  /**
   * Reads files with this node's own replica of the metadata: without a majority, but the last changes may be missing.
   * @throws GrpError RAFT_REPLICAS_DIFFER
   */
  get local(): DfsSource {
    const { consistency } = this.group;
    if (consistency.check.isAside) throw consistency.problem;
    return this.#local;
  }

  #openObjectStore(): ReturnType<typeof objectStore> {
    const differs = (): boolean => this.group.consistency.check.isAside;
    const isCurrent = (): boolean => {
      const status = this.group.serving ? this.group.raft.status() : undefined;
      return status?.leader !== undefined && status.isCaughtUp;
    };
    const { meta, replicas } = this;
    return objectStore({ ...this.objects, meta, differs, isCurrent, replicas, clock: this.#context.clock });
  }

  #openLocalClient(): DfsClient {
    const local = async (request: MetaRequest) => answerLocally(this.meta.state, request, this.#reached());
    // It only reads, so it also works on a fenced node.
    const gate = this.#openGate(() => [this.#ownStore.name()].find(isFinalName));
    const streams = withGate(this.#streams, gate);
    return this.#openClient({ servers: [], local, streams, config: { ...this.#context.own.client, getTimeoutMs } });
  }

  /** The running file servers, this one first. */
  #reached(): readonly KnownServer[] {
    const { name, network } = this.#context;
    const others = this.peers.up().flatMap((id) => {
      const address = id === name ? undefined : this.peers.address(id, 'dfs');
      return address === undefined ? [] : [serverAt(id, address)];
    });
    return [serverAt(name, network.self), ...others];
  }

  #openGroup(): AgreedLimits {
    const limited = { ...limitedMeta(this.meta), group: filesGroup, given: this.#context.own.limits };
    return new AgreedLimits(this.#context, limited, {
      begin: (server) => this.#begin(server),
      describe: describeEntry,
      cacheBytesMax: metaCacheBytes,
      clientRole: 'dfs',
      hasContentElsewhere: true,
      isUnused: () => this.meta.isUnused,
      checked: checkedMeta(this.meta),
      sized: this.meta.sized,
      leveled: { level: () => this.meta.level, raise: (level) => this.meta.raiseLevel(level) },
      voterCount: this.#context.own.voters?.length || undefined,
      announced: () => this.peers.servers(),
    });
  }

  #openClient(options: Partial<ConstructorParameters<typeof DfsClient>[0]> = {}): DfsClient {
    const { peers } = this;
    const { name, clock, own, logger } = this.#context;
    return new DfsClient({
      replicas: own.replicas ?? own.service?.replicasDefault,
      config: own.client ?? {},
      transfer: own.transfer ?? {},
      servers: peers.others(),
      streams: this.#streams,
      local: (request: MetaRequest) => this.server.answer(request),
      near: name,
      store: this.store,
      incarnation: () => this.registration.incarnation,
      clock,
      logger,
      onError: this.#context.report,
      onFatal: this.#context.fail,
      ...options,
    });
  }

  #openUnnamed(files: Readonly<Record<'record' | 'unnamed', string>>): UnnamedContent {
    return new UnnamedContent({
      record: smallFile(files.record),
      mark: smallFile(files.unnamed),
      storeName: this.#ownStore.name,
      serverId: () => this.group.server.identity?.id,
      store: this.store,
      meta: this.meta,
      logger: this.#context.logger,
    });
  }

  #openRegistration(corrupt: CorruptReplicas): Registration {
    const { name, network, clock, random, logger, membership } = this.#context;
    return new Registration({
      node: name,
      address: network.self,
      zone: membership?.self.tags['zone'] ?? '',
      store: this.store,
      sha256Of: (blob) => this.meta.state.blobs.sha256Of(blob),
      // The master of another store would have this server delete its content, and those up to 0.4.0 compare no store ids.
      ask: async (request) =>
        this.group.mayBeStranger ? undefined : this.client.request(request, this.#stopping.signal),
      clock,
      random: random.fork('dfs-life'),
      logger,
      unnamed: this.unnamed,
      corrupt,
      onJoined: () => void this.#joined(),
    });
  }

  #openNewDisk(file: string): NewDisk {
    const { name, noteReady: onFilled, clock, logger } = this.#context;
    const missing = () => missingCopies(this.meta.state, name, this.registration.incarnation);
    return new NewDisk({ file, missing, status: () => this.#repairStatus(), onFilled, clock, logger });
  }

  /** Undefined: the master does not respond. */
  async #repairStatus(): Promise<RepairStatus | undefined> {
    const reply = await this.client.request({ kind: 'repair-status' }, this.#stopping.signal).catch(() => undefined);
    return reply?.kind === 'repair-status-reply' ? reply.status : undefined;
  }

  #openLeaderPort(): LeaderPort {
    const { clock, logger } = this.#context;
    return new LeaderPort({
      group: this.group,
      requests: 'puts and heartbeats',
      isFailing: () => this.registration.isUnanswered && !this.group.mayBeStranger,
      address: () => this.#leaderAddress(),
      clock,
      logger,
    });
  }

  #openSlowServer(): SlowServer {
    const { own, clock, logger } = this.#context;
    const { reserveBytes } = serviceConfig.resolve(own.service);
    const status = async (): Promise<RepairStatus | undefined> => {
      const reply = await this.service.answer({ kind: 'repair-status' });
      return reply.kind === 'repair-status-reply' ? reply.status : undefined;
    };
    return new SlowServer({ meta: this.meta, status, reserveBytes, clock, logger });
  }

  #openInlineWriter(corrupt: CorruptReplicas): InlineWriter {
    const { name, clock, logger, report: onError } = this.#context;
    return new InlineWriter({
      node: name,
      meta: this.meta,
      store: this.store,
      clock,
      logger,
      onError,
      incarnation: () => this.registration.incarnation,
      ask: (request) => this.client.request(request, this.#stopping.signal),
      isCorrupt: (blob) => corrupt.has(blob),
      mayBeWrongDisk: () => this.unnamed.isKeeping,
    });
  }

  #openScrubber(): ReturnType<typeof createScrubber> {
    const { config, clock, logger } = this.#context;
    const { dfsScrubIntervalMs: intervalMs, dfsScrubBytesPerSecond: bytesPerSecond } = config;
    const { store, registration } = this;
    const isComplete = (): boolean => {
      const missing = missingCopies(this.meta.state, this.#context.name, registration.incarnation);
      return missing?.versions === 0 && missing.lost === 0 && !this.unnamed.isKeeping;
    };
    return createScrubber({ store, registration, isComplete, intervalMs, bytesPerSecond, clock, logger });
  }

  #leaderAddress(): string | undefined {
    if (!this.group.serving) return undefined;
    const { id, leader } = this.group.raft.status();
    if (leader === undefined) return undefined;
    if (leader === id) return this.#context.network.self;
    // A data directory keeps its server id when it starts under another name.
    const node = this.peers.servers().find((server) => server.id === leader)?.name ?? this.group.manager.nodeOf(leader);
    return this.peers.address(node, 'dfs') ?? this.meta.state.servers.get(node)?.address;
  }

  /**
   * The id and role of a metadata server with an empty directory. At the first start of the cluster, it can be one of the
   * first voters, with the node's name as id. Otherwise, it is a learner with a new id, which the leader adds. Undefined:
   * no first voters were given, so the running nodes create the Raft group themselves.
   */
  async #begin({ name, address }: Parameters<Beginning>[0]): ReturnType<Beginning> {
    const { options, own, clock } = this.#context;
    const { given, seeds } = options;
    const { signal } = this.#stopping;
    const first = firstVoters(own, options);
    if (first === undefined && given.expect !== undefined) return undefined;
    const names = first ?? (seeds.length === 0 ? [name] : []);
    if (given.bootstrap === false || !names.includes(name) || (await this.#isRemembered())) return newcomer(name);
    for (;;) {
      const addresses = names.map((one) => (one === name ? address : addressOf(one, options, this.peers)));
      if (!addresses.includes(undefined)) {
        const entries = names.map((one, index) => [one, addresses[index] as Address] as const);
        return { id: name, bootstrap: { voters: [...names], addresses: Object.fromEntries(entries) } };
      }
      await sleep(clock, pollIntervalMs, signal);
      // The node is stopping, so nothing is decided.
      signal.throwIfAborted();
    }
  }

  /**
   * Whether another node's metadata contains a file server with this node's name. Then this node has lost its directory.
   */
  async #isRemembered(): Promise<boolean> {
    const asked = this.peers.others().map(async (address) => {
      const reply = await this.askAt(address, { kind: 'servers' });
      return reply?.kind === 'servers-listed' && reply.view.servers.some(({ id }) => id === this.#context.name);
    });
    const responses = await Promise.race([
      Promise.allSettled(asked),
      pause(rememberedTimeoutMs, [], { signal: this.#stopping.signal }),
    ]);
    return responses.some((response) => response.status === 'fulfilled' && response.value);
  }
}

/** A leader of the last release before 0.1.0 would store a quota that it ignores, so this node checks the level before it asks the leader. */
function guardingQuotas(store: ObjectStore, levels: GroupLevel): ObjectStore {
  const requireLevel = async (): Promise<void> => {
    // An error says that this node does not lead. Then all servers can read the level, and the leader raises it.
    const refusal = await levels.raise(quotaLevel).catch(() => undefined);
    if (refusal !== undefined) throw dfsError('DFS_REQUEST_INVALID', { context: { problem: refusal.problem } });
  };
  return {
    ...store,
    put: (name, content, how) =>
      hasQuota({ name, attributes: how.attributes })
        ? requireLevel().then(() => store.put(name, content, how))
        : store.put(name, content, how),
  };
}

const votersDefault = 3;
const pollIntervalMs = 50;

/** The names of the first voters of the metadata; undefined: none were given. */
function firstVoters({ voters }: DfsRoleOptions, { cluster }: ResolvedOptions): readonly string[] | undefined {
  if (voters !== undefined && voters.length > 0) return voters;
  return cluster.length === 0 ? undefined : cluster.slice(0, votersDefault).map(({ id }) => id);
}

function addressOf(name: string, { cluster }: ResolvedOptions, peers: DfsPeers): string | undefined {
  return cluster.find(({ id }) => id === name)?.peer ?? peers.address(name, 'raft');
}

/**
 * This is used to rescue files without a majority, when no more servers return. A replica that no server sends within
 * this time is lost.
 */
const getTimeoutMs = 3_000;

function serverAt(id: string, address: string): KnownServer {
  return { id, incarnation: 0, address, zone: '', freeBytes: 0, up: true };
}
