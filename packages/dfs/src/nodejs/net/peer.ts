// The calling side of connections to file servers. Clients use it, and so do servers when they copy or forward blobs,
// and the master (which repairs and balances replicas) when orders.ts sends its orders. There are three layers:
//
// - `Peers` holds one `Peer` for each server address.
// - A `Peer` opens connections to its server on demand, and has a method for each simple request.
// - A `Connection` multiplexes requests over one `Session`, and routes each incoming frame by its request number.
//
// Frames on one connection wait behind each other, so a `Peer` keeps large content away from short requests. Requests
// and small blobs use one shared connection. Each large transfer gets a dedicated connection, which is kept for reuse
// afterwards. While the link is slow, metadata requests get a separate connection as well.
//
// Requests time out on silence, not on their total duration: a slowly arriving frame restarts the timeouts of the
// requests that wait behind it (see progress.ts). Nothing in this file retries a request.
//
// A blob is the content of one version of a file, and a "digest" request asks a server for the SHA-256 of its replica.
// Orders to copy or remove blobs carry two positions in the metadata log, so that a late order does no harm: `epoch`,
// at which the order was issued, and `incarnation`, at which the target server last joined.
import { GrpError, systemClock, type Address, type Cancel, type Clock, type Millis, type Streams } from '@grp/core';
import { checkOptions, checkValue, is, PendingMap, required, type OptionChecks } from '@grp/core/internal';
import type { Ack } from '../../model.ts';
import { isClock, isSettings, isStreams } from '../../port-checks.ts';
import { dfsError } from '../../errors.ts';
import type { FrameBuffers } from '../store/frame-buffers.ts';
import {
  bodies,
  joined,
  kinds,
  type Content,
  type Kind,
  type ListedBlob,
  type Progress,
  type RemoveOrder,
  type WireCopy,
  type WireFrame,
} from './frames.ts';
import { checkOf, isFenced } from './cluster.ts';
import { transferConfig, type TransferConfig } from './config.ts';
import { frameProgress, graceOf, watchSilence, type SlowFrame } from './progress.ts';
import { fenced, noRequest, Session } from './session.ts';
import { awaitHello, keepAlive } from './watchdogs.ts';

/** The callbacks of one request, which receive its frames and learn when the connection ends. */
export interface Heard {
  onFrame(frame: WireFrame): void;
  /** Returns the initial value for the CRC of the data frame with this number. */
  seedOf?(index: number): number | undefined;
  /** May supply the memory into which the content of the next long data frame is received, which saves a copy. */
  readonly memoryOf?: ((bytes: number) => Uint8Array | undefined) | undefined;
  /** Called while a frame of this request, or a frame that it waits behind, makes progress in either direction. */
  readonly onProgress?: (() => void) | undefined;
  /** The connection has ended or failed. */
  onGone(problem: string): void;
}

/** Request numbers have 32 bits. After this one they wrap around to 1, because 0 is reserved (`noRequest`). */
const requestMax = 0xffff_ffff;
/**
 * A server's disk reads finish in any order, so the response to a later request can overtake that to an earlier one. A
 * slow frame therefore also counts as progress for the requests that began up to this long before its own request.
 */
const overtakingMs = 100;

/** One connection to a file server, and the requests on it. */
export class Connection {
  readonly session: Session;
  /**
   * Another connection to the same server. Both compete for the same link, so progress on this connection is also
   * reported to the sibling's requests.
   */
  sibling: Connection | undefined;
  /** The open requests, by request number. */
  readonly #requests = new PendingMap<number, { readonly heard: Heard; readonly begunAt: Millis }>();
  readonly #clock: Clock;
  /** When `#onFrame` last reported a response as progress. It limits the rate of these reports. */
  #respondedAt: Millis = -Infinity;
  /** Called when the last open request ends. */
  readonly #onFree: () => void;
  /** The number of the last request. */
  #lastRequest: number;
  /** Why the connection has ended. Undefined while it is usable. */
  #problem: string | undefined;
  /** Whether `retire` was called. */
  #isRetired = false;

  /**
   * @param session creates the session, with the callbacks that it must call
   * @param last the number after which request numbers start
   */
  constructor(
    session: (onFrame: (frame: WireFrame) => void, onGone: (problem: string) => void) => Session,
    onFree: () => void,
    last = 0,
    clock = systemClock(),
  ) {
    this.#clock = clock;
    this.#lastRequest = last;
    this.#onFree = onFree;
    this.session = session(
      (frame) => this.#onFrame(frame),
      (problem) => this.#onGone(problem),
    );
  }

  seedOf(request: number, index: number): number | undefined {
    return this.#requests.get(request)?.heard.seedOf?.(index);
  }

  memoryOf(request: number, bytes: number): Uint8Array | undefined {
    return this.#requests.get(request)?.heard.memoryOf?.(bytes);
  }

  get isGone(): boolean {
    return this.#problem !== undefined || this.session.isCut;
  }

  /** Whether new requests may use this connection. */
  get isUsable(): boolean {
    return !this.isGone && !this.#isRetired;
  }

  /** The number of open requests. */
  get busyCount(): number {
    return this.#requests.size;
  }

  /**
   * Registers a request, and returns the number under which the caller should send it. If the connection has already
   * ended, `onGone` is called asynchronously.
   */
  begin(heard: Heard): number {
    do this.#lastRequest = (this.#lastRequest % requestMax) + 1;
    while (this.#requests.has(this.#lastRequest));
    const request = this.#lastRequest;
    if (this.#problem !== undefined) {
      const problem = this.#problem;
      queueMicrotask(() => heard.onGone(problem));
    } else this.#requests.set(request, { heard, begunAt: this.#clock.now() });
    return request;
  }

  /** Ends a request. Frames that still arrive for it are ignored. */
  end(request: number): void {
    if (!this.#requests.delete(request) || this.#requests.size > 0) return;
    if (this.#isRetired) this.discard();
    else this.#onFree();
  }

  /** Lets the open requests finish, and then closes the connection. */
  retire(): void {
    this.#isRetired = true;
    if (this.#requests.size === 0) this.discard();
  }

  /** Closes the connection of a cancelled transfer, whose content in flight would otherwise delay later requests. */
  discard(): void {
    this.#problem ??= 'discarded';
    this.session.close();
  }

  /**
   * Reports that a frame of `request` is arriving, here or at the server, to the requests that may be waiting behind
   * it. If `request` has already ended, its start time is no longer known, and all open requests are notified.
   */
  advanced(request: number): void {
    this.#notify((this.#requests.get(request)?.begunAt ?? -Infinity) - overtakingMs);
  }

  /**
   * Passes a frame to its request, and reports it as progress to the requests that began no earlier. It is not progress
   * for earlier requests, because a server could leave one request unanswered forever while it responds to all others.
   */
  #onFrame(frame: WireFrame): void {
    const pending = this.#requests.get(frame.request);
    if (pending === undefined) return;
    pending.heard.onFrame(frame);

    const now = this.#clock.now();
    if (now - Math.max(this.#respondedAt, pending.begunAt) < frameProgress.reportMsMin) return;
    this.#respondedAt = now;
    this.#notify(pending.begunAt);
  }

  /**
   * Calls `onProgress` for the requests that began at `begunFrom` or later, newest first.
   *
   * The order matters. The client's failover (`Advances` in @grp/core) takes progress of one request as progress of all
   * later requests too, but remembers only the last few reports. The report for the oldest request covers the most, so
   * it must come last.
   */
  #notify(begunFrom: Millis): void {
    const others = this.sibling === undefined ? [] : this.sibling.#requests.values();
    const waiting = [...this.#requests.values(), ...others].filter(({ begunAt }) => begunAt >= begunFrom);
    for (const { heard } of waiting.toSorted((a, b) => b.begunAt - a.begunAt)) heard.onProgress?.();
  }

  #onGone(problem: string): void {
    this.#problem ??= problem;
    const all = this.#requests.values();
    this.#requests.clear();
    for (const { heard } of all) heard.onGone(problem);
  }
}

/** The default timeout of a deep digest, for which the server reads the whole blob. */
const deepDigestMs = 600_000;
/** How long `digestSoon` collects requests before it sends them together. */
const gatherMs = 10;
/** `digestSoon` reuses a result for this long, so that a frequently read file is not checked on every read. */
const checkedMs = 10_000;
/** The maximum number of results that `digestSoon` remembers for one server. */
const checkedMax = 1_024;

/** Options of `Peers`. */
export interface PeersOptions {
  readonly streams: Streams;
  readonly config: TransferConfig;
  /** The id of the file server that opens the connections. A client omits it. */
  readonly node?: string;
  /** A pool of buffers for received content. Without it, memory is allocated as content arrives. */
  readonly buffers?: FrameBuffers;
  readonly clock?: Clock;
}

const peersChecks: OptionChecks<PeersOptions> = {
  streams: required(isStreams),
  config: required(isSettings),
  node: is.string,
  buffers: is.objectWith('giveBack'),
  clock: isClock,
};

/** Manages the connections from this process to file servers. Connections are opened on first use. */
export class Peers {
  readonly #options: PeersOptions;
  readonly #peers = new Map<string, Peer>();
  /** Whether `close` was called. */
  isClosed = false;

  /** @throws GrpError ARGUMENT_INVALID, CONFIG_INVALID */
  constructor(given: PeersOptions) {
    const options = checkOptions('new Peers', given, peersChecks);
    this.#options = { ...options, config: transferConfig.resolve(options.config) };
  }

  /** Returns the `Peer` for the server at this address, without connecting to it yet. */
  at(address: string): Peer {
    checkValue('peers.at', 'address', address, is.string);
    let peer = this.#peers.get(address);
    if (peer === undefined) {
      peer = new Peer(address, this.#options);
      this.#peers.set(address, peer);
    }
    return peer;
  }

  /** Closes all connections, which fails the requests on them. */
  close(): void {
    this.isClosed = true;
    for (const peer of this.#peers.values()) peer.close();
    this.#peers.clear();
  }
}

/** The connections to one file server. */
export class Peer {
  readonly address: string;
  readonly #options: PeersOptions;
  readonly #clock: Clock;
  #shared: Connection | undefined;
  /** The separate connection for metadata requests, which is used while the link is slow. */
  #metaConnection: Connection | undefined;
  /** The dedicated connections that are free for reuse. `cancel` stops the timer that would close the connection. */
  readonly #idle: { readonly connection: Connection; readonly cancel: () => void }[] = [];
  readonly #all = new Set<Connection>();
  /** Resolves when the current batch of `digestSoon` requests is to be sent. */
  #gathering: Promise<void> | undefined;
  /** The recent results of `digestSoon`, by blob, oldest first. */
  readonly #checks = new Map<string, { readonly at: Millis; readonly found: Promise<Content> }>();
  /** Counts the frames and progress reports on all connections. While it grows, the server is alive. */
  #receivedCount = 0;
  /** The slowest recent frame to or from this server, from which `patienceMs` is computed. */
  #slowest: SlowFrame | undefined;
  #isClosed = false;

  constructor(address: string, options: PeersOptions) {
    this.address = address;
    this.#options = options;
    this.#clock = options.clock ?? systemClock();
  }

  /** The grace period to add to timeouts for this server because the link to it is slow. It is 0 on a fast link. */
  get patienceMs(): Millis {
    return graceOf(this.#slowest, this.#clock.now());
  }

  /** The connection for requests and small blobs. */
  shared(): Connection {
    this.#shared = this.#usable(this.#shared);
    return this.#shared;
  }

  /**
   * Chooses the connection for a metadata request. A put commits once a quorum has its blob. On a slow link, that
   * commit must not be queued on the shared connection behind a replica that the put no longer needs.
   */
  #forMeta(): Connection {
    if (this.patienceMs === 0) return this.shared();
    this.#metaConnection = this.#usable(this.#metaConnection);
    this.#metaConnection.sibling = this.#shared;
    if (this.#shared !== undefined) this.#shared.sibling = this.#metaConnection;
    return this.#metaConnection;
  }

  /** Returns `known` if it is still open and leads to the right store, and otherwise a new connection. */
  #usable(known: Connection | undefined): Connection {
    known?.session.checkStore();
    return known?.isUsable === true ? known : this.#connect(() => {});
  }

  /**
   * Returns a dedicated connection for one large transfer, so that other requests don't wait behind its content. The
   * connection becomes available for reuse when its request ends.
   */
  own(): Connection {
    for (let idle = this.#idle.pop(); idle !== undefined; idle = this.#idle.pop()) {
      idle.cancel();
      idle.connection.session.checkStore();
      if (idle.connection.isUsable) return idle.connection;
    }
    const connection: Connection = this.#connect(() => this.#keepForReuse(connection));
    return connection;
  }

  /** Sends a request to the metadata service of this server. @throws GrpError DFS_META_UNREACHABLE */
  async meta(request: Uint8Array, onProgress?: () => void): Promise<Uint8Array> {
    return this.#ask(kinds.metaRequest, request, { expected: kinds.metaReply, decode: (bytes) => bytes, onProgress });
  }

  /**
   * Asks for the size and SHA-256 of the server's replica. With `deep`, the server reads the whole replica to compute
   * the SHA-256, instead of returning the stored value.
   * @throws GrpError
   */
  async digest(blob: string, deep: boolean, deepMs = deepDigestMs): Promise<Content> {
    // Reading a large blob can take longer than `requestMs`. It still needs a timeout, or a stopped server would block
    // the caller forever.
    const milliseconds = deep ? deepMs : undefined;
    const how = { expected: kinds.digestReply, decode: bodies.content.decode, milliseconds };
    return this.#ask(kinds.digest, bodies.digest.encode({ blob, deep }), how);
  }

  /**
   * Like `digest`, but cheaper, for background checks. Requests made within `gatherMs` are sent together. A successful
   * result is reused for `checkedMs`, whether or not it came from a deep check.
   * @throws GrpError
   */
  digestSoon(blob: string, deep: boolean): Promise<Content> {
    const at = this.#clock.now();
    const known = this.#checks.get(blob);
    if (known !== undefined && at - known.at < checkedMs) return known.found;
    const found = this.#digestGathered(blob, deep);
    // Delete the entry first, so that it moves to the end of the map's order.
    this.#checks.delete(blob);
    this.#checks.set(blob, { at, found });
    const [oldest] = this.#checks.keys();
    if (this.#checks.size > checkedMax && oldest !== undefined) this.#checks.delete(oldest);
    found.catch(() => {
      if (this.#checks.get(blob)?.found === found) this.#checks.delete(blob);
    });
    return found;
  }

  async #digestGathered(blob: string, deep: boolean): Promise<Content> {
    this.#gathering ??= new Promise((resolve) => {
      this.#after(gatherMs, () => {
        this.#gathering = undefined;
        resolve();
      });
    });
    await this.#gathering;
    if (this.#isClosed) throw this.#unreachable('this client is closed');
    return this.digest(blob, deep);
  }

  /** Orders the server to fetch a blob from another one. Resolves when the blob is on its disk. @throws GrpError */
  async copy(order: WireCopy, milliseconds: number): Promise<Ack> {
    const how = { expected: kinds.stored, decode: bodies.ack.decode, milliseconds };
    return this.#ask(kinds.copy, bodies.copy.encode(order), how);
  }

  /** Deletes blobs. Resolves when the deletion is durable. @throws GrpError */
  async remove(order: RemoveOrder): Promise<void> {
    await this.#ask(kinds.remove, bodies.remove.encode(order), { expected: kinds.removed, decode: () => true });
  }

  /**
   * Lists up to `limit` of the server's blobs whose ids follow `after`. By default, it starts at the first blob.
   * @throws GrpError
   */
  async list(limit: number, after = '0'.repeat(32)): Promise<readonly ListedBlob[]> {
    const how = { expected: kinds.listed, decode: bodies.listed.decode };
    return this.#ask(kinds.list, bodies.list.encode({ limit, after }), how);
  }

  close(): void {
    this.#isClosed = true;
    for (const { cancel } of this.#idle) cancel();
    for (const connection of this.#all) connection.session.close();
  }

  /**
   * Sends a request whose response is a single frame. Rejects with the server's error, or with DFS_META_UNREACHABLE if
   * the connection ends, the response is invalid, or there is no progress for `milliseconds`.
   */
  #ask<Result>(
    kind: Kind,
    body: Uint8Array,
    how: {
      readonly expected: Kind;
      readonly decode: (bytes: Buffer) => Result | undefined;
      readonly milliseconds?: number | undefined;
      readonly onProgress?: (() => void) | undefined;
    },
  ): Promise<Result> {
    const connection = kind === kinds.metaRequest ? this.#forMeta() : this.shared();
    const { expected, decode, milliseconds = this.#options.config.requestMs } = how;
    return new Promise((resolve, reject) => {
      const endRequest = (): void => {
        cancel();
        connection.end(request);
      };
      const fail = (problem: string): void => {
        endRequest();
        reject(this.#unreachable(problem));
      };
      const { moved, cancel } = watchSilence(
        this.#clock,
        () => milliseconds,
        () => fail('no response'),
      );
      const request = connection.begin({
        onFrame: (frame) => {
          endRequest();
          const response = frame.kind === expected ? decode(joined(frame)) : undefined;
          if (response !== undefined) resolve(response);
          else reject(decodeError(frame) ?? this.#unreachable('an invalid response'));
        },
        onProgress() {
          moved();
          how.onProgress?.();
        },
        onGone: fail,
      });
      connection.session.send(kind, request, [body]);
    });
  }

  #unreachable(problem: string): GrpError {
    const { requestMs } = this.#options.config;
    return dfsError('DFS_META_UNREACHABLE', {
      context: { timeoutMs: requestMs, problem: `${this.address}: ${problem}` },
    });
  }

  /** Opens a connection. Requests can be sent on it immediately, because the session queues them. */
  #connect(onFree: () => void): Connection {
    const { streams, node = '', config, buffers } = this.#options;
    const after = (ms: Millis, callback: () => void): Cancel => this.#after(ms, callback);
    const open = (onFrame: Heard['onFrame'], onGone: Heard['onGone']): Session => {
      const session: Session = new Session({
        node,
        // The checks that the server belongs to our cluster and store (true: we are the side that dials).
        cluster: checkOf(streams, this.address, true),
        windowBytes: config.windowBytes,
        buffers,
        seedOf: (request, index) => connection.seedOf(request, index),
        memoryOf: (request, bytes) => connection.memoryOf(request, bytes),
        onFrame: (frame) => {
          this.#receivedCount++;
          // A credit that belongs to no request is the server's report that one of our frames is arriving slowly.
          const isReport = frame.kind === kinds.credit && frame.request === noRequest;
          const progress = isReport ? bodies.progress.decode(joined(frame)) : undefined;
          if (progress === undefined) onFrame(frame);
          else this.#onProgress(connection, progress);
        },
        // The session itself reports the server's frames that are arriving slowly here.
        arrivals: { clock: this.#clock, onProgress: (progress) => this.#onProgress(connection, progress) },
        onHello: () => {
          this.#receivedCount++;
          cancel();
          cancel = keepAlive(session, after, () => this.patienceMs);
        },
        // The connection will be reset when its key is removed, so later requests get a new one.
        onOldKey: () => connection.retire(),
        onClose: (end, why) => {
          cancel();
          this.#all.delete(connection);
          onGone(why ?? end);
        },
      });
      // `cancel` stops the current watchdog: first the wait for the hello, and then the keepalive.
      let cancel = awaitHello(session, config, () => this.#receivedCount, after);
      return session;
    };

    const connection: Connection = new Connection(open, onFree, 0, this.#clock);
    this.#all.add(connection);
    const { session } = connection;
    const timeoutMs = Math.max(config.dialMs, config.stallMs); // `awaitHello` usually gives up earlier
    // A fenced node, which is in conflict with another group and must not serve, opens no connections.
    if (isFenced(streams)) session.cut(fenced);
    else session.attach(streams.dial(this.address as Address, session.handlers, { timeoutMs }));
    return connection;
  }

  /** Handles the progress of a slow frame in either direction, and remembers the slowest frame for `patienceMs`. */
  #onProgress(connection: Connection, { request, flowingMs }: Progress): void {
    this.#receivedCount++;
    if (flowingMs >= this.patienceMs) this.#slowest = { flowingMs, at: this.#clock.now() };
    connection.advanced(request);
  }

  #after(ms: Millis, callback: () => void): Cancel {
    return this.#clock.wakeAt(this.#clock.now() + ms, callback);
  }

  /** Keeps the connection of a finished transfer for reuse, and closes it if it stays unused for `idleMs`. */
  #keepForReuse(connection: Connection): void {
    if (connection.isGone) return;
    const cancel = this.#after(this.#options.config.idleMs, () => {
      const at = this.#idle.findIndex((idle) => idle.connection === connection);
      if (at >= 0) this.#idle.splice(at, 1);
      connection.session.close();
    });
    this.#idle.push({ connection, cancel });
  }
}

/** Returns the error that a frame carries, or undefined if it is not a valid error frame. */
export function decodeError(frame: WireFrame): GrpError | undefined {
  const error = frame.kind === kinds.error ? bodies.error.decode(joined(frame)) : undefined;
  return error && new GrpError({ ...error, kind: kindOf(error.code) });
}

function kindOf(code: string): GrpError['kind'] {
  if (code === 'DFS_BLOB_NOT_FOUND') return 'not-found';
  return code === 'DFS_CORRUPT' || code === 'DFS_BLOB_DAMAGED' ? 'violated' : 'failure';
}
