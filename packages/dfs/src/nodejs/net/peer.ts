import { GrpError, systemClock, type Address, type Cancel, type Clock, type Millis, type Streams } from '@grp/core';
import { checkOptions, checkValue, is, PendingMap, required, type OptionChecks } from '@grp/core/edge';
import type { CopyFinding, CopyOrder, CopyProblem, DeletionOrder, VerifyOrder } from '../../master/context.ts';
import type { Ack } from '../../model.ts';
import { isClock, isSettings, isStreams } from '../../port-checks.ts';
import type { FileServerOrders } from '../../service/service.ts';
import { dfsError } from '../../errors.ts';
import type { FrameBuffers } from '../store/frame-buffers.ts';
import {
  bodies,
  itemsMax,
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
import { awaitHello, fenced, keepAlive, noRequest, Session } from './session.ts';

/** Receives the frames of a request, and the end of the connection. */
export interface Heard {
  onFrame(frame: WireFrame): void;
  /** The start value for the CRC of content, by frame number. */
  seedOf?(index: number): number | undefined;
  /** See `FrameReaderOptions.memoryOf`. */
  readonly memoryOf?: ((bytes: number) => Uint8Array | undefined) | undefined;
  /** A frame of this request, or of one that it waits behind, advances in either direction. */
  readonly onProgress?: (() => void) | undefined;
  /** The connection has ended or failed. */
  onGone(problem: string): void;
}

/** A frame has 32 bits for the number of its request, and 0 is that of keepalives. After this one, numbers begin again. */
const requestMax = 0xffff_ffff;
/** A disk responds in any order, so a request can also wait behind the content of one that began this much later. */
const overtakingMs = 100;

/** One connection to a file server, and the requests on it. */
export class Connection {
  readonly session: Session;
  /** The requests of that connection can wait behind those of this one, because both use the same link. */
  sibling: Connection | undefined;
  readonly #heard = new PendingMap<number, { readonly heard: Heard; readonly begunAt: Millis }>();
  readonly #clock: Clock;
  #respondedAt: Millis = -Infinity;
  readonly #onFree: () => void;
  /** The number of the last request. */
  #last: number;
  #problem: string | undefined;

  constructor(
    session: (onFrame: (frame: WireFrame) => void, onGone: (problem: string) => void) => Session,
    onFree: () => void,
    last = 0,
    clock = systemClock(),
  ) {
    this.#clock = clock;
    this.#last = last;
    this.#onFree = onFree;
    this.session = session(
      (frame) => this.#onFrame(frame),
      (problem) => this.#gone(problem),
    );
  }

  seedOf(request: number, index: number): number | undefined {
    return this.#heard.get(request)?.heard.seedOf?.(index);
  }

  memoryOf(request: number, bytes: number): Uint8Array | undefined {
    return this.#heard.get(request)?.heard.memoryOf?.(bytes);
  }

  get isGone(): boolean {
    return this.#problem !== undefined || this.session.isCut;
  }

  /** How many requests wait for their responses. */
  get busyCount(): number {
    return this.#heard.size;
  }

  /** Starts a request, and returns its number. */
  begin(heard: Heard): number {
    do this.#last = (this.#last % requestMax) + 1;
    while (this.#heard.has(this.#last));
    const request = this.#last;
    if (this.#problem !== undefined) {
      const problem = this.#problem;
      queueMicrotask(() => heard.onGone(problem));
    } else this.#heard.set(request, { heard, begunAt: this.#clock.now() });
    return request;
  }

  /** Ends a request. Later frames of it are ignored. */
  end(request: number): void {
    if (this.#heard.delete(request) && this.#heard.size === 0) this.#onFree();
  }

  /** Closes the connection, because the content in progress would delay other requests. */
  discard(): void {
    this.#problem ??= 'discarded';
    this.session.close();
  }

  /** A frame of this request is arriving, here or at the server. If it was cancelled, all others wait behind it. */
  advanced(request: number): void {
    this.#notify((this.#heard.get(request)?.begunAt ?? -Infinity) - overtakingMs);
  }

  /** A response is progress for later requests, but not for earlier ones: a server can hold one, and respond to all others. */
  #onFrame(frame: WireFrame): void {
    const pending = this.#heard.get(frame.request);
    if (pending === undefined) return;
    pending.heard.onFrame(frame);

    const now = this.#clock.now();
    if (now - Math.max(this.#respondedAt, pending.begunAt) < frameProgress.reportMsMin) return;
    this.#respondedAt = now;
    this.#notify(pending.begunAt);
  }

  /** The oldest request comes last: the failover keeps only the last reports, and that one counts for all later requests. */
  #notify(begunFrom: Millis): void {
    const others = this.sibling === undefined ? [] : this.sibling.#heard.values();
    const waiting = [...this.#heard.values(), ...others].filter(({ begunAt }) => begunAt >= begunFrom);
    for (const { heard } of waiting.toSorted((a, b) => b.begunAt - a.begunAt)) heard.onProgress?.();
  }

  #gone(problem: string): void {
    this.#problem ??= problem;
    const all = this.#heard.values();
    this.#heard.clear();
    for (const { heard } of all) heard.onGone(problem);
  }
}

const deepDigestMs = 600_000;
const gatherMs = 10;
/** The result of a check in the background counts for this time, so that a file that is read often is not checked each time. */
const checkedMs = 10_000;
/** How many results are remembered. */
const checkedMax = 1_024;

/** Options of `Peers`. */
export interface PeersOptions {
  readonly streams: Streams;
  readonly config: TransferConfig;
  /** This side's id; empty for a client. */
  readonly node?: string;
  /** Buffers for received content. Without them, it stays in the pieces in which it arrived. */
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

/** The file servers with which this process has connections. */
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

  at(address: string): Peer {
    checkValue('peers.at', 'address', address, is.string);
    let peer = this.#peers.get(address);
    if (peer === undefined) this.#peers.set(address, (peer = new Peer(address, this.#options)));
    return peer;
  }

  close(): void {
    this.isClosed = true;
    for (const peer of this.#peers.values()) peer.close();
    this.#peers.clear();
  }
}

/** The connections to one file server: one for requests and small blobs, and one for each large transfer. */
export class Peer {
  readonly address: string;
  readonly #options: PeersOptions;
  readonly #clock: Clock;
  #shared: Connection | undefined;
  /** For requests to the metadata service while the link is slow. */
  #beside: Connection | undefined;
  readonly #idle: { readonly connection: Connection; readonly cancel: () => void }[] = [];
  readonly #all = new Set<Connection>();
  #gathering: Promise<void> | undefined;
  /** The last checks in the background, by blob, oldest first. */
  readonly #checks = new Map<string, { readonly at: Millis; readonly found: Promise<Content> }>();
  /** The number of frames from the server, on all connections. */
  #heardCount = 0;
  #slowest: SlowFrame | undefined;
  #isClosed = false;

  constructor(address: string, options: PeersOptions) {
    this.address = address;
    this.#options = options;
    this.#clock = options.clock ?? systemClock();
  }

  /** How much longer this server may be silent, because the link to it is slow. */
  get patienceMs(): Millis {
    return graceOf(this.#slowest, this.#clock.now());
  }

  /** The connection for requests and small blobs. */
  shared(): Connection {
    this.#shared = this.#usable(this.#shared);
    return this.#shared;
  }

  /** On a slow link, a commit must not wait behind a replica that its put no longer needs. */
  #forMeta(): Connection {
    if (this.patienceMs === 0) return this.shared();
    this.#beside = this.#usable(this.#beside);
    this.#beside.sibling = this.#shared;
    if (this.#shared !== undefined) this.#shared.sibling = this.#beside;
    return this.#beside;
  }

  #usable(known: Connection | undefined): Connection {
    known?.session.checkStore();
    return known === undefined || known.isGone ? this.#connect(() => {}) : known;
  }

  /** A connection for one large transfer, so that other requests do not wait for it. */
  own(): Connection {
    for (let idle = this.#idle.pop(); idle !== undefined; idle = this.#idle.pop()) {
      idle.cancel();
      idle.connection.session.checkStore();
      if (!idle.connection.isGone) return idle.connection;
    }
    const connection: Connection = this.#connect(() => this.#rest(connection));
    return connection;
  }

  /** Sends a request to the metadata service of this server. @throws GrpError DFS_META_UNREACHABLE */
  async meta(request: Uint8Array, onProgress?: () => void): Promise<Uint8Array> {
    return this.#ask(kinds.metaRequest, request, { expected: kinds.metaReply, decode: (bytes) => bytes, onProgress });
  }

  /**
   * The digest that the server has stored for its replica. With `deep`, the server reads the replica.
   * @throws GrpError
   */
  async digest(blob: string, deep: boolean, deepMs = deepDigestMs): Promise<Content> {
    // Reading a large blob takes a while. Without a limit, a stopped server would block the caller forever.
    const milliseconds = deep ? deepMs : undefined;
    const how = { expected: kinds.digestReply, decode: bodies.content.decode, milliseconds };
    return this.#ask(kinds.digest, bodies.digest.encode({ blob, deep }), how);
  }

  /**
   * Like `digest`, for checks in the background: those within some milliseconds are sent together, and the last result is
   * used again for a while.
   * @throws GrpError
   */
  digestSoon(blob: string, deep: boolean): Promise<Content> {
    const at = this.#clock.now();
    const known = this.#checks.get(blob);
    if (known !== undefined && at - known.at < checkedMs) return known.found;
    const found = this.#digestGathered(blob, deep);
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

  /** Deletes blobs. Resolves when they cannot return, even after a restart. @throws GrpError */
  async remove(order: RemoveOrder): Promise<void> {
    await this.#ask(kinds.remove, bodies.remove.encode(order), { expected: kinds.removed, decode: () => true });
  }

  /** @throws GrpError */
  async list(limit: number, after = '0'.repeat(32)): Promise<readonly ListedBlob[]> {
    const how = { expected: kinds.listed, decode: bodies.listed.decode };
    return this.#ask(kinds.list, bodies.list.encode({ limit, after }), how);
  }

  close(): void {
    this.#isClosed = true;
    for (const { cancel } of this.#idle) cancel();
    for (const connection of this.#all) connection.session.close();
  }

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
      const over = (): void => {
        cancel();
        connection.end(request);
      };
      const fail = (problem: string): void => {
        over();
        reject(this.#unreachable(problem));
      };
      const { moved, cancel } = watchSilence(
        this.#clock,
        () => milliseconds,
        () => fail('no response'),
      );
      const request = connection.begin({
        onFrame: (frame) => {
          over();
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

  #connect(onFree: () => void): Connection {
    const { streams, node = '', config, buffers } = this.#options;
    const after = (ms: Millis, callback: () => void): Cancel => this.#after(ms, callback);
    const open = (onFrame: Heard['onFrame'], onGone: Heard['onGone']): Session => {
      const session: Session = new Session({
        node,
        cluster: checkOf(streams, this.address, true),
        windowBytes: config.windowBytes,
        buffers,
        seedOf: (request, index) => connection.seedOf(request, index),
        memoryOf: (request, bytes) => connection.memoryOf(request, bytes),
        onFrame: (frame) => {
          this.#heardCount++;
          const isReport = frame.kind === kinds.credit && frame.request === noRequest;
          const progress = isReport ? bodies.progress.decode(joined(frame)) : undefined;
          if (progress === undefined) onFrame(frame);
          else this.#advanced(connection, progress);
        },
        arrivals: { clock: this.#clock, onProgress: (progress) => this.#advanced(connection, progress) },
        onHello: () => {
          this.#heardCount++;
          cancel();
          cancel = keepAlive(session, after, () => this.patienceMs);
        },
        onClose: (end, why) => {
          cancel();
          this.#all.delete(connection);
          onGone(why ?? end);
        },
      });
      let cancel = awaitHello(session, config, () => this.#heardCount, after);
      return session;
    };
    const connection: Connection = new Connection(open, onFree, 0, this.#clock);
    this.#all.add(connection);
    const { session } = connection;
    const timeoutMs = Math.max(config.dialMs, config.stallMs); // `awaitHello` usually gives up earlier
    if (isFenced(streams)) session.cut(fenced);
    else session.attach(streams.dial(this.address as Address, session.handlers, { timeoutMs }));
    return connection;
  }

  #advanced(connection: Connection, { request, flowingMs }: Progress): void {
    this.#heardCount++;
    if (flowingMs >= this.patienceMs) this.#slowest = { flowingMs, at: this.#clock.now() };
    connection.advanced(request);
  }

  #after(ms: Millis, callback: () => void): Cancel {
    return this.#clock.wakeAt(this.#clock.now() + ms, callback);
  }

  /** The transfer has ended. The connection waits for the next one. */
  #rest(connection: Connection): void {
    if (connection.isGone) return;
    const cancel = this.#after(this.#options.config.idleMs, () => {
      const at = this.#idle.findIndex((idle) => idle.connection === connection);
      if (at >= 0) this.#idle.splice(at, 1);
      connection.session.close();
    });
    this.#idle.push({ connection, cancel });
  }
}

/** The error in a response. Undefined: the response is no error. */
export function decodeError(frame: WireFrame): GrpError | undefined {
  const error = frame.kind === kinds.error ? bodies.error.decode(joined(frame)) : undefined;
  return error && new GrpError({ ...error, kind: kindOf(error.code) });
}

function kindOf(code: string): GrpError['kind'] {
  if (code === 'DFS_BLOB_NOT_FOUND') return 'not-found';
  return code === 'DFS_CORRUPT' || code === 'DFS_BLOB_DAMAGED' ? 'violated' : 'failure';
}

/** The master tries another server earlier, but a late copy still counts. */
const copyMs = 600_000;

/** Sends the orders of the master to file servers, over their normal port. */
export function fileServerOrders(peers: Peers): FileServerOrders {
  checkValue('fileServerOrders', 'peers', peers, is.objectWith('at'));
  return {
    async copy({ blob, bytes, sha256, from, to, epoch }: CopyOrder): Promise<Ack | CopyProblem> {
      try {
        const order = { blob, bytes, sha256, epoch, from: from.address, incarnation: to.incarnation };
        return await peers.at(to.address).copy(order, copyMs);
      } catch (cause) {
        return problemOf(cause);
      }
    },
    async verify({ blob, sha256, at, timeoutMs }: VerifyOrder): Promise<CopyFinding> {
      try {
        const found = await peers.at(at.address).digest(blob, true, timeoutMs);
        return found.sha256 === sha256 ? 'intact' : 'bad';
      } catch (cause) {
        const { code } = cause as GrpError;
        return code === 'DFS_BLOB_DAMAGED' || code === 'DFS_BLOB_NOT_FOUND' ? 'bad' : 'unknown';
      }
    },
    async remove({ at, items }: DeletionOrder): Promise<boolean> {
      try {
        for (let from = 0; from < items.length; from += itemsMax) {
          await peers.at(at.address).remove({ incarnation: at.incarnation, items: items.slice(from, from + itemsMax) });
        }
        return true;
      } catch {
        return false;
      }
    },
  };
}

function problemOf(cause: unknown): CopyProblem {
  const { code } = cause as GrpError;
  if (code === 'DFS_COPY_SOURCE_BAD') return 'source-bad';
  if (code === 'DFS_COPY_SOURCE_UNREACHABLE') return 'source-unreachable';
  return code === 'DFS_DISK_FULL' ? 'target-full' : 'target-unreachable';
}
