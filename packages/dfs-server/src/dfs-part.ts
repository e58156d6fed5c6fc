// Creates, connects, starts and stops the components of the file store on one node. role.ts creates one `DfsPart`, and
// the HTTP routes and the backup code reach the components through it. The protocol is in @grp/dfs (see its
// PROTOCOL.md).
//
// The components fall into three groups:
// - Metadata. A Raft group (`group`) replicates the names and versions of all files (`meta`), and `service` answers
//   requests about them. On the leader, the service also runs the "master", which directs the repair of replicas.
// - Content. The content of a version is a "blob". The file server (`server`) keeps its replicas of blobs in `store`.
//   `registration` makes the server join the file store, and sends its heartbeats. Each join gives the server a new
//   "incarnation" number, which is 0 while it is not joined.
// - Clients. `client` serves the program and the HTTP routes, `objects` serves S3 and backups, and `local` can read
//   without a majority.
//
// role.ts calls the constructor, `checkS3` and `start`, in that order. `start` returns immediately, while the Raft
// group starts and the file server joins in the background. After the join, `#onJoined` opens the S3 port. Until then,
// `notReady` says what the node is waiting for.
import { once } from 'node:events';
import { createServer, type AddressInfo } from 'node:net';
import { formatAddress, type Streams } from '@grp/core';
import {
  defined,
  parseAddress,
  sharedAbortController,
  filesGroup,
  nextTurn,
  isFinalName,
  type OwnStore,
} from '@grp/core/internal';
import {
  clientConfig,
  createMetaService,
  DfsMeta,
  serviceConfig,
  type FileServerInfo as KnownServer,
  type MetaReply,
  type MetaRequest,
  type MetaService,
  type RepairStatus,
  answerLocally,
  decodeReply,
  describeEntry,
  encodeRequest,
  missingCopies,
} from '@grp/dfs/internal';
import {
  NodeGate,
  Registration,
  UnnamedContent,
  withGate,
  type ClusterName,
  type LocalClientOptions,
  InlineWriter,
} from '@grp/dfs/internal/node';
import {
  createFileServer,
  DfsClient,
  fileServerOrders,
  Peers,
  transferConfig,
  type BlobStore,
  type FileServer,
} from '@grp/dfs/node';
import type { RoleStop, Unready } from '@grp/host';
import { encrypted, listenError, scaledToMemory, type Endpoints, type InternalRoleContext } from '@grp/host/internal';
import { AgreedLimits, LeaderPort, lineageOfFork, replicatedLog, type HostedGroup } from '@grp/host/internal/raft';
import { Access, s3Config, S3Server } from '@grp/s3';
import type { Swim } from '@grp/swim';
import type { Network } from '@grp/transport-udp';
import type { DfsSource } from './asked.ts';
import type { DfsServerConfig } from './config.ts';
import { CorruptReplicas } from './replicas/corrupt-replicas.ts';
import { forgetReplaced } from './servers/departure.ts';
import { chooseIdentity } from './servers/identity.ts';
import { NewDisk } from './servers/new-disk.ts';
import { objectStore } from './object-store.ts';
import type { DfsRoleOptions } from './options.ts';
import { OwnReplicas } from './replicas/own-replicas.ts';
import { unrepairableVersions } from './replicas/gone.ts';
import { DfsPeers } from './servers/peers.ts';
import { tapOrders } from './replicas/record.ts';
import type { S3Summary } from './http/s3-routes.ts';
import { ScrubPosition } from './replicas/scrub-position.ts';
import { createScrubber } from './replicas/scrubber.ts';
import { SlowServer } from './servers/slow-server.ts';
import { smallFile } from './small-file.ts';
import { checkedMeta, limitedMeta } from './state.ts';

/** What the host gives the role, plus the role's opened port (`network`), options (`own`) and resolved settings. */
export interface DfsContext extends Omit<InternalRoleContext, 'network'> {
  readonly network: Network;
  readonly own: DfsRoleOptions;
  readonly config: DfsServerConfig;
  /** Set if the node has content, and may therefore join a store but not create one. See servers/lost-names.ts. */
  readonly joinAdvice?: string | undefined;
}

/**
 * The size of the in-memory cache of log entries, which is enough for one second at 4,000 puts per second. Entries for
 * followers that are further behind are read from disk.
 */
const metaCacheBytes = 1_048_576;

/** The port for S3 clients is `checked` until the node has first joined the store. */
type S3Port =
  | { readonly phase: 'checked'; readonly listen: () => Promise<number>; readonly release: () => void }
  | { readonly phase: 'opening'; readonly listening: Promise<number> }
  | { readonly phase: 'open' };

export class DfsPart {
  readonly meta = new DfsMeta();
  /** Keeps the store's limits in the log, so that all replicas apply the same values. */
  readonly limits: AgreedLimits;
  readonly group: HostedGroup;
  /** The nodes that run the file store, and their addresses, according to the SWIM failure detector. */
  readonly peers: DfsPeers;
  /** Refuses connections to and from other clusters. */
  readonly gate: NodeGate;
  readonly service: MetaService;
  readonly client: DfsClient;
  readonly #local: DfsSource;
  readonly server: FileServer;
  readonly store: BlobStore;
  readonly registration: Registration;
  /** Warns if Raft reaches the leader, but requests to the leader's dfs port do not. */
  readonly leaderPort: LeaderPort;
  /** Warns if one file server keeps missing the puts that the others store. */
  readonly slowServer: SlowServer;
  /**
   * Guards "unnamed" blobs, which are on the disk but belong to no version in the metadata. They are normally deleted,
   * but are kept (`isKeeping`) if the disk and the metadata may not belong together.
   */
  readonly unnamed: UnnamedContent;
  /** Periodically reads all blobs on this node to find corruption. */
  readonly scrubber: ReturnType<typeof createScrubber>;
  /** The S3 access keys and buckets. They can be managed even on a node without an S3 server. */
  readonly access: Access;
  /** Undefined unless the option `s3` is set. */
  readonly s3: S3Server | undefined;
  /** The source for S3 and backups. Unlike `client`, its client accepts any S3 object name, such as `photos/../x`. */
  readonly objects: DfsSource;
  /** A fast path that reads small files from this node's disk. */
  readonly replicas: OwnReplicas;
  /** The id of the file store that this node belongs to. Its clients require the same id of other servers. */
  readonly #ownStore: OwnStore;
  /** Writes small files, whose content arrives in the metadata's log, to the blob store. */
  readonly #inline: InlineWriter;
  /** Keeps a node with an empty disk from being ready until it has received its replicas. */
  readonly #newDisk: NewDisk;
  readonly #context: DfsContext;
  /** The transport for the file store's connections. It is encrypted if the node has a key. */
  readonly #streams: Streams;
  /** The connections to the file servers. */
  readonly transfers: Peers;
  readonly #stopping = sharedAbortController();
  /** Undefined before `checkS3`, and on a node that does not serve S3. */
  #s3Port: S3Port | undefined;
  #starting: Promise<void> | undefined;
  /** True between `start` and `stop`. The node may still be waiting for other nodes, so this does not mean ready. */
  hasStarted = false;

  /**
   * @param marks the paths of the small files in which `NewDisk` (`newDisk`), `UnnamedContent` (`unnamed`, `record`),
   *   `CorruptReplicas` (`corrupt`) and `ScrubPosition` (`scrub`) keep their state across restarts
   */
  constructor(
    context: DfsContext,
    swim: Swim,
    store: BlobStore,
    marks: Readonly<Record<'newDisk' | 'unnamed' | 'record' | 'corrupt' | 'scrub', string>>,
  ) {
    const { name, clock, random, logger, own, recorder, report: onError } = context;
    this.#context = context;
    this.gate = this.#openGate(() => this.#ownStore.expected());
    const streams = withGate(encrypted(context, context.network.streams), this.gate);
    this.#streams = streams;
    this.store = store;
    this.peers = new DfsPeers(swim);
    this.transfers = new Peers({ streams, config: transferConfig.resolve(own.transfer), node: name });

    // The metadata's Raft group and its service.
    this.limits = this.#openGroup();
    this.group = this.limits.group;
    this.#ownStore = this.group.server.ownStore;
    /** How the master sends its orders to file servers. `tapOrders` adds them to the node's recording, if any. */
    const orders = fileServerOrders(this.transfers);
    const { reads } = own;
    this.service = createMetaService({
      log: replicatedLog(this.group, { clock, reads, leader: () => this.#leaderAddress() }),
      meta: this.meta,
      membership: this.peers,
      retiring: () => this.registration.retiring(),
      config: { ...own.service, ...defined({ replicasDefault: own.replicas }) },
      // Small copies share fsyncs, so 16 of them count as one towards the master's limits on concurrent copies.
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

    // The file server. It also accepts requests for the metadata, and passes them on to the service.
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

    // The clients and the S3 server.
    this.client = this.#openClient();
    this.objects = { client: this.#openClient({ anyNames: true }), group: this.group };
    this.replicas = new OwnReplicas({ node: name, store, clock, stallMs: clientConfig.resolve(own.client).stallMs });
    const objects = this.#openObjectStore();
    this.s3 = this.#openS3(objects);
    // Share the S3 server's `Access`, so that the server immediately sees changes made through this node's routes.
    this.access = this.s3?.access ?? new Access(objects, clock);
    this.#local = { client: this.#openLocalClient(), group: this.group };

    // The components that join the store and look after this node's replicas in the background.
    this.unnamed = this.#openUnnamed(marks);
    const corrupt = new CorruptReplicas({ file: marks.corrupt, store, logger });
    this.registration = this.#openRegistration(corrupt);
    this.leaderPort = this.#openLeaderPort();
    this.slowServer = this.#openSlowServer();
    this.scrubber = this.#openScrubber(new ScrubPosition(marks.scrub));
    this.#inline = this.#openInlineWriter(corrupt);
    this.#newDisk = this.#openNewDisk(marks.newDisk);
    store.onFailed = (cause) => context.fail(cause);
  }

  /**
   * Checks that the S3 port can be bound, and returns its endpoint and a function that summarizes the S3 server's
   * requests. Returns undefined if this node does not serve S3.
   *
   * The port is closed again until this node has joined the store. In the meantime, clients that use one DNS name for
   * all nodes connect to another node. But a port that the system has chosen (port 0) stays bound, and drops all
   * connections. Otherwise, the system could give it to another socket, and the node would fail when it joins.
   * @throws GrpError NODE_PORT_IN_USE, NODE_ADDRESS_UNUSABLE
   */
  async checkS3(): Promise<{ readonly endpoints: Endpoints; summary(): S3Summary } | undefined> {
    const { clients, own } = this.#context;
    const at = own.s3 === undefined ? undefined : parseAddress(own.s3);
    const { s3: server } = this;
    if (at === undefined || server === undefined) return undefined;

    const probe = createServer((socket) => socket.destroy()).listen({ ...at, exclusive: true });
    await once(probe, 'listening').catch((cause: unknown) => {
      throw listenError(cause, at);
    });
    const { port } = probe.address() as AddressInfo;
    // Let the process end. If a cancelled node stops waiting for this role to open, nobody releases the port.
    probe.unref();
    probe.on('error', () => {}); // A failure to accept a connection does not matter, because it would be dropped.
    const release = (): void => void probe.close();
    if (at.port !== 0) release();
    const listen = (): Promise<number> => {
      release();
      return server.listen(at.host, port).catch((cause: unknown) => {
        throw listenError(cause, { host: at.host, port });
      });
    };
    this.#s3Port = { phase: 'checked', listen, release };

    const url = `${clients.listener('s3').schemeAt(at.host)}://${formatAddress(at.host, port)}`;
    const summary = () => {
      const { requests } = server.status();
      const sum = (wanted: typeof requests): number => wanted.reduce((total, [, count]) => total + count, 0);
      return { url, requests: sum(requests), failed: sum(requests.filter(([{ status }]) => Number(status) >= 500)) };
    };
    return { endpoints: { s3: { port } }, summary };
  }

  /** Returns the first reason why this node is not ready, or undefined if it is ready. */
  notReady(): Unready | undefined {
    const unready = this.group.notReady();
    if (unready !== undefined) {
      // Until its log is open, every server looks empty.
      const { server } = this.group;
      const advice = server.status() !== undefined && server.isEmpty ? this.#context.joinAdvice : undefined;
      return { ...unready, reason: `metadata: ${unready.reason}${advice === undefined ? '' : `; ${advice}`}` };
    }
    if (this.registration.incarnation === 0) {
      return { code: 'no-store', reason: 'its file server has not joined the store yet' };
    }
    if (this.#s3Port !== undefined && this.#s3Port.phase !== 'open') {
      return { code: 'starting', reason: 'its port for S3 clients is not open yet' };
    }
    return this.limits.notReady() ?? this.#newDisk.notReady();
  }

  #openGate(ownStore: () => string | undefined): NodeGate {
    const storeName = (): string => this.group.server.manager.storeName;
    return new NodeGate({ nameFor: () => this.#clusterName(), storeName, ownStore }, this.#context.logger);
  }

  /**
   * Returns how this node identifies its cluster when a connection begins. The "lineage" distinguishes a restored,
   * recovered or forked Raft group from the group that it came from.
   */
  #clusterName(): ClusterName {
    const { label } = this.group;
    const lineage = this.group.server.identity?.lineage;
    // A node without metadata reports its lineage as unknown, because it may yet adopt that of the leader that adds it.
    // Otherwise, a group that has no lineage reports the empty string.
    const isKnown = lineage !== undefined || this.meta.state.servers.size > 0;
    return { label, lineage: isKnown ? (lineage ?? '') : undefined, isFork: lineage === lineageOfFork(label) };
  }

  /** Takes a snapshot if the metadata asks for one, but not while the node is starting, because that would delay it. */
  #snapshotIfDue(): void {
    if (this.meta.isSnapshotDue && this.hasStarted && this.group.notReady() === undefined) this.group.raft.snapshot();
  }

  /**
   * Runs each time that the file server has joined. Opens the S3 port, and prunes the records of old file servers that
   * have been replaced.
   */
  async #onJoined(): Promise<void> {
    if (this.#stopping.signal.aborted) return;
    try {
      await this.#openS3Port();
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

  async #openS3Port(): Promise<void> {
    if (this.#s3Port?.phase === 'checked') this.#s3Port = { phase: 'opening', listening: this.#s3Port.listen() };
    if (this.#s3Port?.phase !== 'opening') return;
    await this.#s3Port.listening;
    this.#s3Port = { phase: 'open' };
  }

  /** Starts the background tasks. Does not wait for the Raft group, which may need nodes that have not started yet. */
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

  /**
   * Sends a request to the server at `address`, whether or not it is the leader. Returns undefined if the reply cannot
   * be decoded.
   * @throws GrpError
   */
  async askAt(address: string, request: MetaRequest): Promise<MetaReply | undefined> {
    return decodeReply(await this.transfers.at(address).meta(encodeRequest(request)));
  }

  /**
   * Handles `check-copies`, a request to verify all replicas on this node now. A new `id` starts a check, and the
   * caller polls by repeating that id. The reply is `done` while the check is running, and `copies-checked` once it has
   * a result. Without an id, the check starts but its result cannot be fetched.
   */
  async check(id: string | undefined): Promise<MetaReply> {
    if (id === undefined) this.scrubber.hurry();
    const findings = id === undefined ? undefined : this.scrubber.check(id);
    if (findings === undefined) return { kind: 'done' };

    // `blobs` are this node's damaged replicas, and `lost` are blobs of which the master knows no good replica. Use
    // both to name the versions that cannot be repaired.
    const { blobs, ...result } = findings;
    const lost = blobs.length > 0 ? (await this.#repairStatus())?.unrepairable?.blobs : undefined;
    const versions = await unrepairableVersions(this, { node: this.#context.name, blobs, lost }, this.#context.clock);
    return { kind: 'copies-checked', ...result, ...(versions.length > 0 && { unrepairable: { versions } }) };
  }

  /**
   * Asks a server for the SHA-256 of its replica of a blob.
   * @param isRead whether the server reads the replica to compute the hash, instead of returning the stored value
   * @throws GrpError
   */
  async digest(address: string, blob: string, isRead = true): Promise<string> {
    return (await this.transfers.at(address).digest(blob, isRead)).sha256;
  }

  /**
   * Stops all components. A node that leaves gracefully first hands over its leadership, so that the others need not
   * wait for an election, and gives S3 requests half of the timeout to finish. The Raft group and the blob store close
   * last, because the other components use them.
   */
  async stop(how: RoleStop): Promise<void> {
    this.hasStarted = false;
    this.#stopping.abort();
    this.leaderPort.stop();
    this.slowServer.stop();
    this.#newDisk.stop();
    if (this.#s3Port?.phase === 'checked') this.#s3Port.release();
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
   * A client that reads files using only this node's replica of the metadata. It needs no majority, but may miss the
   * latest changes.
   * @throws GrpError RAFT_REPLICAS_DIFFER if this replica is quarantined (`isAside`) because it differs from the
   *   majority
   */
  get local(): DfsSource {
    const { consistency } = this.group.server;
    if (consistency.check.isAside) throw consistency.problem;
    return this.#local;
  }

  #openS3(store: ReturnType<typeof objectStore>): S3Server | undefined {
    const { own, clients, clock, logger, report: onError } = this.#context;
    if (own.s3 === undefined) return undefined;
    const { s3Domains: domains } = own;
    // Do not ask S3 clients for a TLS certificate. They authenticate by signing requests, and most cannot send one.
    const names = domains?.flatMap((domain) => [domain, `*.${domain}`]);
    const listener = clients.listener('s3', { asksCertificate: false, names });
    const requestsMax = own.s3Server?.requestsMax ?? scaledToMemory(s3Config.defaults.requestsMax);
    return new S3Server({ store, clock, logger, onError, domains, listener, config: { ...own.s3Server, requestsMax } });
  }

  /** Adapts the file store to the interface that the S3 server uses. */
  #openObjectStore(): ReturnType<typeof objectStore> {
    const differs = (): boolean => this.group.server.consistency.check.isAside;
    const isCurrent = (): boolean => {
      const status = this.group.serving ? this.group.raft.status() : undefined;
      return status?.leader !== undefined && status.isCaughtUp;
    };
    const { meta, replicas } = this;
    return objectStore({ ...this.objects, meta, differs, isCurrent, replicas, clock: this.#context.clock });
  }

  #openLocalClient(): DfsClient {
    const local = async (request: MetaRequest) => answerLocally(this.meta.state, request, this.#liveServers());
    // A fenced node (a clone, or one whose Raft group was replaced) normally blocks all requests of its own clients.
    // This client only reads, so it gets its own gate, which keeps using the real store id. The gate requires that id
    // of other servers only once it is final, because it may change until then.
    const gate = this.#openGate(() => [this.#ownStore.name()].find(isFinalName));
    const streams = withGate(this.#streams, gate);
    const config = { ...this.#context.own.client, getTimeoutMs: localGetTimeoutMs };
    return this.#openClient({ servers: [], local, streams, config });
  }

  /** Returns the file servers that the SWIM failure detector considers alive or suspect, starting with this node. */
  #liveServers(): readonly KnownServer[] {
    const { name, network } = this.#context;
    const others = this.peers.up().flatMap((id) => {
      const address = id === name ? undefined : this.peers.address(id, 'dfs');
      return address === undefined ? [] : [serverAt(id, address)];
    });
    return [serverAt(name, network.self), ...others];
  }

  /** Creates the metadata's Raft group, inside the `AgreedLimits` that keeps the store's limits in its log. */
  #openGroup(): AgreedLimits {
    const limited = { ...limitedMeta(this.meta), group: filesGroup, given: this.#context.own.limits };
    return new AgreedLimits(this.#context, limited, {
      begin: (server) => chooseIdentity(server, this.#context, this, this.#stopping.signal),
      describe: describeEntry,
      cacheBytesMax: metaCacheBytes,
      clientRole: 'dfs',
      // The blobs are not in the log, so a copy of the log is not a complete backup.
      hasContentElsewhere: true,
      // If two groups with the same name meet, an unused one gives way to one with data.
      isUnused: () => this.meta.isUnused,
      // These let the group compare the replicas of the metadata, and measure its size.
      checked: checkedMeta(this.meta),
      sized: this.meta.sized,
      voterCount: this.#context.own.voters?.length || undefined,
      wasAlwaysAutomatic: true,
    });
  }

  /** Creates a client that can use this node's file server (`local`, `near`) and blob store directly. */
  #openClient(options: Partial<LocalClientOptions> = {}): DfsClient {
    const { peers } = this;
    const { name, clock, own, logger } = this.#context;
    const all: LocalClientOptions = {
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
    };
    return new DfsClient(all);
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
      // Send nothing while the surrounding nodes may belong to another store. That store's master would order this
      // server to delete its blobs, and comparing store ids does not prevent that while an id is not final.
      ask: async (request) =>
        this.group.mayBeStranger ? undefined : this.client.request(request, { signal: this.#stopping.signal }),
      clock,
      random: random.fork('dfs-life'),
      logger,
      unnamed: this.unnamed,
      corrupt,
      onJoined: () => void this.#onJoined(),
    });
  }

  #openNewDisk(file: string): NewDisk {
    const { name, noteReady: onFilled, clock, logger } = this.#context;
    const missing = () => missingCopies(this.meta.state, name, this.registration.incarnation);
    return new NewDisk({ file, missing, status: () => this.#repairStatus(), onFilled, clock, logger });
  }

  /** Asks the master for the status of its repairs. Returns undefined if it does not respond. */
  async #repairStatus(): Promise<RepairStatus | undefined> {
    const reply = await this.client
      .request({ kind: 'repair-status' }, { signal: this.#stopping.signal })
      .catch(() => undefined);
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
      ask: (request) => this.client.request(request, { signal: this.#stopping.signal }),
      isCorrupt: (blob) => corrupt.has(blob),
      mayBeWrongDisk: () => this.unnamed.isKeeping,
    });
  }

  #openScrubber(position: ScrubPosition): ReturnType<typeof createScrubber> {
    const { config, clock, logger } = this.#context;
    const { dfsScrubIntervalMs: intervalMs, dfsScrubBytesPerSecond: bytesPerSecond } = config;
    const { store, registration } = this;
    // The scrubber deletes files on disk that the blob store has no record of. It must not do so while a replica is
    // missing, because one of those files might hold it.
    const isComplete = (): boolean => {
      const missing = missingCopies(this.meta.state, this.#context.name, registration.incarnation);
      return missing?.versions === 0 && missing.lost === 0 && !this.unnamed.isKeeping;
    };
    return createScrubber({ store, registration, position, isComplete, intervalMs, bytesPerSecond, clock, logger });
  }

  /** Returns the address of the leader's dfs port, or undefined if it is unknown. */
  #leaderAddress(): string | undefined {
    if (!this.group.serving) return undefined;
    const { id, leader } = this.group.raft.status();
    if (leader === undefined) return undefined;
    if (leader === id) return this.#context.network.self;
    // Prefer the name under which the leader currently announces its Raft server id. A data directory keeps its id even
    // if the node is restarted under a different name.
    const node =
      this.peers.servers().find((server) => server.id === leader)?.name ?? this.group.server.manager.nodeOf(leader);
    return this.peers.address(node, 'dfs') ?? this.meta.state.servers.get(node)?.address;
  }
}

/**
 * How long a get through `DfsPart.local` may make no progress. That client is for rescuing files after the majority is
 * lost for good, so there is no point in waiting long for a server to return.
 */
const localGetTimeoutMs = 3_000;

/** Describes a running server of which only the name and address are known. The other fields are placeholders. */
function serverAt(id: string, address: string): KnownServer {
  return { id, incarnation: 0, address, zone: '', freeBytes: 0, up: true };
}
