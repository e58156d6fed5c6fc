import { hash } from 'node:crypto';
import type { Readable } from 'node:stream';
import {
  parseAddress,
  sleep,
  systemClock,
  systemRandom,
  type Cancel,
  type Clock,
  type Millis,
  type Random,
  type Streams,
} from '@grp/core';
import { anySignal, sharedAbortController } from '@grp/core/compat';
import { dialStreams } from '@grp/transport-udp';
import { clientConfig, serviceConfig, type ClientConfig } from '../../config.ts';
import { dfsError } from '../../errors.ts';
import type { Conditions, FoundReply, MetaReply, MetaRequest } from '../../messages.ts';
import {
  blobIdFrom,
  type Ack,
  type BlobId,
  type FileServer,
  type FileSummary,
  type Manifest,
  type RepairStatus,
  type ServerId,
  type ServerView,
} from '../../model.ts';
import { inlineBytesMax } from '../../meta/inline-content.ts';
import { assertName, assertStoredName } from '../../names.ts';
import { transferConfig, type TransferConfig } from '../net/config.ts';
import { Peers } from '../net/peer.ts';
import type { BlobStore } from '../store/blob-store.ts';
import { FrameBuffers } from '../store/frame-buffers.ts';
import { failureOf, MetaClient, type ClientContext } from './meta-client.ts';
import { GetRun, PartTables, type GetFound, type GetRunOptions } from './get-run.ts';
import { finalFailure } from '../../client/failure.ts';
import type { PutOptions } from '../../client/put-machine.ts';
import { sourceOf } from './put-source.ts';
import { PutRun } from './put-run.ts';

/** Options of `DfsClient`. */
export interface DfsClientOptions {
  /** The dfs addresses of some nodes, `host:port`. One of them must run. */
  readonly servers: readonly string[];
  /** Default: TCP connections, which `close` ends. */
  readonly streams?: Streams;
  /** The metadata service in this process, if there is one. It is asked first. */
  readonly local?: (request: MetaRequest) => Promise<MetaReply>;
  /** The nearest file server, for example the one in this process. The client prefers to read from it. */
  readonly near?: ServerId;
  /** The content of `near`, if that is in this process. It is then read without a connection. */
  readonly store?: BlobStore;
  /** As `FileServerOptions.incarnation` of `near`. With it, `store` is also written without a connection. */
  readonly incarnation?: () => number;
  /**
   * Accepts all names that objects of buckets can have, such as `photos/../x`. Never use such a name as a path (default
   * false).
   */
  readonly anyNames?: boolean;
  /** Number of copies of files that are put without one (default: that of the nodes, `--dfs-replicas`, or 3). */
  readonly replicas?: number | undefined;
  readonly config?: Partial<ClientConfig>;
  readonly transfer?: Partial<TransferConfig>;
  readonly clock?: Clock;
  readonly random?: Random;
  /** Called after a bug in grp. Default: throws the error outside of all calls, which ends the process. */
  readonly onFatal?: (cause: unknown) => void;
}

/** Options of `put`. */
export interface PutFileOptions
  extends Conditions, Pick<PutOptions, 'author' | 'attributes' | 'parts' | 'partsOf' | 'partsAt' | 'sha256' | 'at'> {
  /** Number of copies (default: that of the client). */
  readonly replicas?: number | undefined;
  /** How many versions to keep from now on, including this one. */
  readonly keep?: number | undefined;
  /** A repeated put with the same id gives the same version (default: a new id). */
  readonly requestId?: string | undefined;
  /** The length, if it is known. Small files then need fewer round trips. Not needed for bytes in memory. */
  readonly bytesHint?: number | undefined;
  /**
   * Frees the memory of each piece of a stream after its use, which saves a third of the processor time. Nobody else may use
   * the pieces (default false).
   */
  readonly freesPieces?: boolean | undefined;
  readonly signal?: AbortSignal | undefined;
  /** Called with the number of bytes that a majority of the servers has received. */
  readonly onProgress?: ((bytes: number) => void) | undefined;
}

/** The version that a put has created. */
export interface PutFileResult {
  readonly name: string;
  readonly version: number;
  readonly bytes: number;
  readonly sha256: string;
  /** The servers that have it. Further ones may follow. */
  readonly replicas: readonly ServerId[];
}

/** Options of `get`. */
export interface GetFileOptions {
  /** Default: the newest. */
  readonly version?: number | undefined;
  /** The answer of `stat`. The get then reads exactly this version, and needs no lookup of its own. */
  readonly known?: FoundReply | undefined;
  /** Reads `length` bytes from `offset` on, by default to the end. */
  readonly range?: { readonly offset: number; readonly length?: number | undefined } | undefined;
  /**
   * Each MiB is compared with the CRC-32 from its writer. `whole` (default) also compares a whole file with its
   * SHA-256, which needs about 0.6 ms of processor time for each MiB. `frames` does not. A range is never compared with
   * the SHA-256.
   */
  readonly verify?: 'whole' | 'frames' | undefined;
  readonly signal?: AbortSignal | undefined;
}

/** Options of `read`. */
export interface ReadFileOptions extends Pick<GetFileOptions, 'version' | 'verify' | 'signal'> {
  /**
   * Memory for the content, which the result is then a part of. It must be long enough. New memory often takes more time
   * than the transfer, so programs that read many large files should use the same memory again. After an error, it may have
   * bytes that were not checked.
   */
  readonly into?: Uint8Array | undefined;
}

/** Options of `remove`. */
export interface RemoveFileOptions {
  readonly ifVersion?: number;
  readonly requestId?: string;
  readonly signal?: AbortSignal;
  /** Of the deletion marker. With them, also a file that does not exist gets one. */
  readonly attributes?: string;
  /** How many versions to keep from now on, including the deletion marker. */
  readonly keep?: number;
  /** Adds no deletion marker, but deletes this version at once; 0: all versions. */
  readonly erase?: number;
  /** The time of the deletion marker in Unix ms, for a restore (default: now). */
  readonly at?: number;
}

/** A file that is being read. The stream ends only if all content was correct. Otherwise, it fails. */
export interface FileStream {
  readonly stream: Readable;
  /**
   * Resolves with the version and the length when its first bytes have arrived. Rejects if the stream fails before.
   */
  readonly found: Promise<GetFound>;
}

const lateMs = 20;
const lateMax = 500;
/** After the leader has refused content, small files go to the file servers first for this time. */
const refusedMs = 2_000;

function thrown(cause: unknown): void {
  queueMicrotask(() => {
    throw cause;
  });
}

/** Stores and reads files. */
export class DfsClient {
  readonly #context: ClientContext;
  readonly #closeStreams: () => Promise<void>;
  readonly #meta: MetaClient;
  readonly #views: ServerViews;
  readonly #parts: PartTables;
  readonly #replicas: number | undefined;
  readonly #assertName: (name: string) => void;
  readonly #runs = sharedAbortController();
  #late: { readonly blob: BlobId; readonly ack: Ack }[] = [];
  #cancelLate: Cancel | undefined;
  #refusedUntil = -Infinity;

  /** @throws GrpError CONFIG_INVALID, ADDRESS_INVALID, DFS_SERVERS_MISSING */
  constructor(options: DfsClientOptions) {
    for (const server of options.servers) parseAddress(server);
    if (options.servers.length === 0 && options.local === undefined) throw dfsError('DFS_SERVERS_MISSING');
    const { servers, local, near, store, clock = systemClock(), random = systemRandom(), onFatal = thrown } = options;
    const config = clientConfig.resolve(options.config);
    const transfer = transferConfig.resolve(options.transfer);
    const streams = options.streams ?? dialStreams();
    const peers = new Peers({ streams, config: transfer, clock });
    const buffers = new FrameBuffers();
    const here = { local, near, store, incarnation: options.incarnation };
    this.#context = { peers, buffers, servers, ...here, clock, random, config, transfer, onFatal };
    this.#closeStreams = options.streams === undefined ? () => streams.close() : async () => {};
    this.#meta = new MetaClient(this.#context);
    this.#parts = new PartTables(this.#meta);
    this.#replicas = options.replicas;
    this.#assertName = options.anyNames === true ? assertStoredName : assertName;
    // An idle client must not keep the process alive.
    const viewClock = options.clock ?? systemClock({ keepsAlive: false });
    this.#views = new ServerViews(this.#meta, viewClock, near, config.stallMs);
  }

  /**
   * Stores bytes, or the content of a Node.js stream, a web stream or an async iterable, as the newest version of a file.
   * A stream that was already read is refused. Resolves when the version is committed,
   * with a majority of its replicas on disk. Before that, readers do not see it. Afterwards, the bytes may change.
   * @throws GrpError DFS_NAME_INVALID, DFS_CONFLICT, DFS_NO_SERVERS, DFS_NO_QUORUM, DFS_META_UNREACHABLE, DFS_FULL,
   * DFS_SOURCE_CHANGED, DFS_REQUEST_INVALID, DFS_ABORTED
   */
  async put(
    name: string,
    from: Uint8Array | Readable | AsyncIterable<Uint8Array>,
    options: PutFileOptions = {},
  ): Promise<PutFileResult> {
    this.#assertName(name);
    const { signal, onProgress, freesPieces, ...asked } = options;
    const isBytes = from instanceof Uint8Array;
    const { replicas = this.#replicas, requestId = blobIdFrom(this.#context.random) } = options;
    const { bytesHint = isBytes ? from.length : undefined } = options;
    const { clock, config, random } = this.#context;
    const source = sourceOf(from, name, freesPieces);
    const isInline = isBytes && from.length <= inlineBytesMax && clock.now() >= this.#refusedUntil;
    const inline = isInline ? { content: Buffer.from(from), sha256: hash('sha256', from, 'hex') } : undefined;
    const common = this.#common(signal);
    const view = await this.#viewFor(name, replicas, common.signal).catch((cause: unknown) => {
      source.stop();
      throw cause;
    });
    const put = {
      ...asked,
      name,
      requestId,
      replicas: replicas ?? view?.replicasDefault ?? serviceConfig.defaults.replicasDefault,
      bytesHint,
      view,
      inline,
      config,
      random,
      replayable: isBytes,
      reserveBytes: serviceConfig.defaults.reserveBytes,
    };
    const onLate = (blob: BlobId, ack: Ack): void => this.#tellLate(blob, ack);
    const run = new PutRun(this.#context, { put, source, onProgress, onLate, ...common });
    const { serversChangedAt, holders, hasStreamed, ...done } = await run.done;
    if (isInline && hasStreamed) this.#refusedUntil = clock.now() + refusedMs;
    this.#views.heard(serversChangedAt);
    return { name, ...done, replicas: holders };
  }

  /**
   * Reads a file. The stream never contains bytes with a wrong checksum. If a server fails or makes no progress, the
   * client continues at another one. The stream fails with DFS_NOT_FOUND, DFS_UNREADABLE, DFS_CORRUPT,
   * DFS_META_UNREACHABLE, DFS_ABORTED.
   * @throws GrpError DFS_NAME_INVALID
   */
  get(name: string, { known, version = known?.manifest.version, ...options }: GetFileOptions = {}): FileStream {
    const { stream, found } = this.#get(name, { ...options, known, version });
    return { stream, found };
  }

  /**
   * Reads all of a file into memory. For small files, this costs a fifth of a stream.
   * @throws GrpError as the stream of `get`
   */
  async read(name: string, { version, verify, into, signal }: ReadFileOptions = {}): Promise<Uint8Array> {
    this.#assertName(name);
    this.#views.keepCurrent();
    const lookup = { kind: 'lookup', name, version, inlineMax: inlineBytesMax, readsParts: true } as const;
    const reply = await this.#meta.ask(lookup, signal);
    const final = reply && finalFailure(reply, version);
    if (final !== undefined) throw failureOf(final, name);
    if (into === undefined && reply?.kind === 'found' && reply.content !== undefined)
      if (hash('sha256', reply.content, 'hex') === reply.manifest.sha256) return reply.content;
    // A file with content in the answer is found again, because this content is damaged or must be copied.
    const known = reply?.kind === 'found' && reply.holders.length > 0 ? reply : undefined;
    let memory = into;
    // The length is sure only with the first bytes. Until then, a newer version can replace the one that was found.
    const memoryOf = (length: number): Uint8Array =>
      into ?? (memory = memory?.length === length ? memory : Buffer.allocUnsafe(length));
    const run = this.#get(name, { known, version, verify, signal }, memoryOf);
    let bytes = 0;
    for await (const part of run.stream) bytes += (part as Uint8Array).length;
    return (memory ?? Buffer.alloc(0)).subarray(0, bytes);
  }

  /** Files whose names start with `prefix`, in order, after the name `after`; at most `limit` (default 1,000). */
  async list(
    prefix = '',
    {
      after,
      limit = 1_000,
      signal,
    }: { readonly after?: string; readonly limit?: number; readonly signal?: AbortSignal } = {},
  ): Promise<{ readonly files: readonly FileSummary[]; readonly more: boolean }> {
    const { files, more } = await this.#expect('listed', { kind: 'list', prefix, after, limit }, signal);
    return { files, more };
  }

  /** The newest versions, deletion markers included. Empty: there is no such file. */
  async versions(name: string, limit = 100, signal?: AbortSignal): Promise<readonly Manifest[]> {
    this.#assertName(name);
    return (await this.#expect('versions-listed', { kind: 'versions', name, limit }, signal)).versions;
  }

  /** @throws GrpError DFS_NOT_FOUND */
  async stat(name: string, signal?: AbortSignal): Promise<FoundReply> {
    this.#assertName(name);
    return this.#expect('found', { kind: 'stat', name }, signal);
  }

  /** Removes a file by adding a deletion marker. @throws GrpError DFS_NOT_FOUND, DFS_CONFLICT */
  async remove(name: string, options: RemoveFileOptions = {}): Promise<{ readonly version: number }> {
    this.#assertName(name);
    const { requestId = blobIdFrom(this.#context.random), signal, ...given } = options;
    const { version } = await this.#expect('committed', { kind: 'remove', name, requestId, ...given }, signal);
    return { version };
  }

  async repairStatus(signal?: AbortSignal): Promise<RepairStatus> {
    return (await this.#expect('repair-status-reply', { kind: 'repair-status' }, signal)).status;
  }

  /** The file servers, according to the metadata. */
  async servers(signal?: AbortSignal): Promise<ServerView> {
    return (await this.#expect('servers-listed', { kind: 'servers' }, signal)).view;
  }

  /** Sends any other request of the protocol, such as a join or a report. Undefined: no node has answered in time. */
  request(request: MetaRequest, signal?: AbortSignal): Promise<MetaReply | undefined> {
    return this.#meta.ask(request, signal);
  }

  /** Puts and gets in progress fail with DFS_ABORTED. Idempotent. */
  async close(): Promise<void> {
    this.#runs.abort();
    this.#cancelLate?.();
    this.#views.close();
    this.#meta.close();
    this.#context.peers.close();
    await this.#closeStreams();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  #get(name: string, { known, version, range, verify, signal }: GetFileOptions, into?: GetRunOptions['into']): GetRun {
    this.#assertName(name);
    const isWhole = range === undefined && verify !== 'frames';
    const { config } = this.#context;
    const get = { name, version, known, range, isWhole, prefer: this.#views.preferred(), config };
    const servers = (): Promise<readonly FileServer[]> => this.#views.running();
    const run = new GetRun(this.#context, { get, into, servers, parts: this.#parts, ...this.#common(signal) });
    this.#views.keepCurrent();
    return run;
  }

  /** A put without a number of replicas waits for the view, which has the number. @throws GrpError DFS_META_UNREACHABLE */
  async #viewFor(name: string, replicas: number | undefined, signal: AbortSignal) {
    const { clock, config } = this.#context;
    const deadline = clock.now() + config.putTimeoutMs;
    for (;;) {
      const view = await this.#views.current();
      if (view !== undefined || replicas !== undefined || signal.aborted) return view;
      if (clock.now() >= deadline) {
        const context = { timeoutMs: config.putTimeoutMs, problem: 'no answer' };
        throw failureOf({ code: 'DFS_META_UNREACHABLE', context }, name);
      }
      await sleep(clock, config.retryMs, signal);
    }
  }

  #common(signal: AbortSignal | undefined) {
    return {
      meta: this.#meta,
      signal: signal === undefined ? this.#runs.signal : anySignal([signal, this.#runs.signal]),
      onFailed: (server: ServerId) => this.#views.failed(server),
      onStalled: (server: ServerId) => this.#views.stalled(server),
    };
  }

  #expect: MetaClient['expect'] = (kind, request, signal) => {
    this.#views.keepCurrent();
    return this.#meta.expect(kind, request, signal);
  };

  /** Reports copies that were stored after the commit, several at a time. */
  #tellLate(blob: BlobId, ack: Ack): void {
    this.#late.push({ blob, ack });
    if (this.#late.length >= lateMax) this.#flushLate();
    else {
      const { clock } = this.#context;
      this.#cancelLate ??= clock.wakeAt(clock.now() + lateMs, () => this.#flushLate());
    }
  }

  #flushLate(): void {
    this.#cancelLate?.();
    this.#cancelLate = undefined;
    const items = this.#late;
    this.#late = [];
    if (items.length > 0) void this.#meta.ask({ kind: 'add-holders', items }, this.#runs.signal);
  }
}

/** The view of the servers is renewed after this time, because their free space changes. */
const ageMsMax = 5_000;
/** For this time, a server that failed is asked last. */
const avoidMs = 5_000;
/** A server that stalls this often, each time within twice `avoidMs`, has failed. Once may be a garbage collection. */
const stallsMax = 3;
/** The view only makes a put faster, so a put waits no longer for it. */
const patienceMs = 200;

/** An idle client also renews its view, so that it still finds the servers after all of them have moved. */
const idleMs = 10_000;

/** What a client knows about the file servers, from the metadata and from its own transfers. */
class ServerViews {
  readonly #meta: MetaClient;
  readonly #clock: Clock;
  readonly #near: ServerId | undefined;
  readonly #stallMs: Millis;
  readonly #avoidedUntil = new Map<ServerId, Millis>();
  readonly #stalls = new Map<ServerId, { readonly count: number; readonly at: Millis }>();
  #view: ServerView | undefined;
  #isOld = true;
  #at: Millis = -Infinity;
  #asking: Promise<void> | undefined;
  #turn = 0;
  #cancelIdle: Cancel | undefined;

  constructor(meta: MetaClient, clock: Clock, near: ServerId | undefined, stallMs: Millis) {
    this.#meta = meta;
    this.#clock = clock;
    this.#near = near;
    this.#stallMs = stallMs;
  }

  /** Undefined: no server answered, so the put has to ask for a placement. */
  async current(): Promise<ServerView | undefined> {
    this.keepCurrent();
    if (this.#isOld) {
      const renewed = new AbortController();
      void this.#asking?.then(() => renewed.abort());
      await sleep(this.#clock, patienceMs, renewed.signal);
    }
    return this.#withoutAvoided();
  }

  /** The servers that are up, also those that have just failed for this client. */
  async running(): Promise<readonly FileServer[]> {
    await this.current();
    return this.#view?.servers.filter(({ up }) => up) ?? [];
  }

  /** Requests the servers in the background if the view is old, and from now on at intervals. */
  keepCurrent(): void {
    if (this.#isOld || this.#clock.now() - this.#at > ageMsMax) this.#asking ??= this.#renew();
    this.#cancelIdle ??= this.#clock.wakeAt(this.#clock.now() + idleMs, () => {
      this.#cancelIdle = undefined;
      this.keepCurrent();
    });
  }

  close(): void {
    this.#cancelIdle?.();
  }

  /** The servers have changed at this log index, so older views are out of date. */
  heard(changedAt: number): void {
    if (this.#view !== undefined && changedAt > this.#view.epoch) this.#isOld = true;
  }

  failed(server: ServerId): void {
    this.#avoidedUntil.set(server, this.#clock.now() + avoidMs);
  }

  stalled(server: ServerId): void {
    const now = this.#clock.now();
    const { count, at } = this.#stalls.get(server) ?? { count: 0, at: -Infinity };
    if (now - at < this.#stallMs) return; // one pause stalls many transfers at about the same time
    const stalls = now - at < 2 * avoidMs ? count + 1 : 1;
    this.#stalls.set(server, { count: stalls, at: now });
    if (stalls >= stallsMax) this.failed(server);
  }

  /** The best servers to read from, in order. */
  preferred(): readonly ServerId[] {
    const near = this.#near;
    const all = this.#view?.servers.filter(({ id, up }) => up && !this.#isAvoided(id)).map(({ id }) => id) ?? [];
    const turn = all.length === 0 ? 0 : this.#turn++ % all.length;
    const rest = [...all.slice(turn), ...all.slice(0, turn)];
    return near !== undefined && rest.includes(near) ? [near, ...rest.filter((id) => id !== near)] : rest;
  }

  #isAvoided(server: ServerId): boolean {
    return (this.#avoidedUntil.get(server) ?? 0) > this.#clock.now();
  }

  /** The view without servers that have just failed, if enough others are left. */
  #withoutAvoided(): ServerView | undefined {
    const view = this.#view;
    if (view === undefined || this.#avoidedUntil.size === 0) return view;
    const servers = view.servers.map((server): FileServer =>
      this.#isAvoided(server.id) ? { ...server, up: false } : server,
    );
    return servers.filter(({ up }) => up).length >= 3 ? { ...view, servers } : view;
  }

  async #renew(): Promise<void> {
    const reply = await this.#meta.ask({ kind: 'servers' });
    if (reply?.kind === 'servers-listed') {
      this.#view = reply.view;
      this.#at = this.#clock.now();
      this.#isOld = false;
      const running = reply.view.servers.filter(({ up }) => up).map(({ address }) => address);
      this.#meta.learn(running, reply.leader);
    }
    this.#asking = undefined;
  }
}
