// Byte streams over TCP, without encryption.
//
// `TcpStreams` dials and accepts connections, and applies the allow-list and the limits on incoming streams.
// `openNetwork` creates it with a listening server, and `dialStreams` without one. `SocketStream` adapts one Node.js
// socket to the `ByteStream` interface of @grp/core. A stream's "owner" is the code that dialled or accepted it.
//
// The delicate part is how a stream ends. The peer must be able to tell a complete stream from one that was cut off, so
// an abort has to reach it as a TCP reset and not as an orderly close. See `SocketStream.fail`.
/** @ts-ignore: a browser project reads this declaration without the types of Node.js. */
import { connect, type OnReadOpts, type Server, type Socket } from 'node:net';
import {
  BandwidthMeter,
  formatAddress,
  systemClock,
  type Address,
  type ByteStream,
  type Cancel,
  type Clock,
  type Logger,
  type StreamEnd,
  type StreamHandlers,
  type Streams,
  type Report,
} from '@grp/core';
import {
  tryParseAddress,
  callbackError,
  checkOptions,
  checkValue,
  detached,
  guardedLogger,
  is,
  openChecks,
  reporterOf,
} from '@grp/core/internal';
import { acceptedBy, checkDial, clockCheck, guardedHandlers, meterCheck, streamReports, writtenBytes } from './edge.ts';
import { allowList, Endpoints, Origins, type Endpoint, type Family } from './endpoints.ts';
import { systemCode } from './errors.ts';
import { networkConfig, type NetworkOptions, type NetworkSettings } from './options.ts';

export interface StreamsOptions {
  /** The listening server, or undefined if there are only outgoing streams. */
  readonly server: Server | undefined;
  readonly self: Address;
  /** The IP family that can be dialled. If it is undefined, both families and host names can be dialled. */
  readonly family: Family | undefined;
  /**
   * The source address of outgoing streams, so that a peer's allow-list sees the address that we are bound to. If it is
   * undefined, the system chooses.
   */
  readonly localHost: string | undefined;
  /** Converts a peer's host and port to an address, or to undefined if the allow-list excludes the host. */
  readonly origins: Origins;
  readonly meter: BandwidthMeter;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Receives the errors that handlers throw. */
  readonly report: Report;
  readonly settings: NetworkSettings;
}

/** Where to connect. Unlike in an `Endpoint`, the host may be a name, in which case the family is undefined. */
type Target = Omit<Endpoint, 'family'> & { readonly family: Family | undefined };
type Accept = (stream: ByteStream) => StreamHandlers | undefined;

const dialTimeoutMsDefault = 10_000;
// `close` promises to finish within a second. This limit leaves the caller some of that time.
const closeWithinMs = 900;

/** `Streams` over one TCP server and its incoming and outgoing sockets. */
export class TcpStreams implements Streams {
  readonly self: Address;
  readonly #options: StreamsOptions;
  readonly #endpoints = new Endpoints();
  readonly #open = new Set<SocketStream>();
  /** The number of incoming streams from each host. A host without streams has no entry. */
  readonly #incoming = new Map<string, number>();
  #incomingCount = 0;
  #accept: Accept | undefined;
  #closing: Promise<void> | undefined;

  constructor(options: StreamsOptions) {
    const { server, self, meter, logger } = options;
    this.#options = options;
    this.self = self;
    // If `injectFaults` wraps these streams, it reports its errors to the same place.
    streamReports.set(this, options.report);
    server?.on('connection', (socket) => this.#onConnection(socket));
    server?.on('error', (cause) => {
      meter.drop(`stream.${systemCode(cause)}`);
      logger.log('warn', 'network.accept-failed', { code: systemCode(cause) });
    });
  }

  dial(to: Address, handlers: StreamHandlers, options: { readonly timeoutMs?: number } = {}): ByteStream {
    checkDial(to, handlers, options);
    // The connection can outlive the request that dials it and serve later requests, so it must not inherit that
    // request's async context (docs/adr/0036-one-edge-for-all-calls.md).
    return detached(() => this.#dial(to, handlers, options));
  }

  #dial(to: Address, handlers: StreamHandlers, options: { readonly timeoutMs?: number }): ByteStream {
    const { report } = this.#options;
    if (this.#closing !== undefined) return deadStream(report, to, handlers, 'aborted');
    const endpoint = this.#endpoints.find(to) ?? this.#targetByName(to);
    // If we are not restricted to one IP family, take the endpoint's, so that the comparison below passes.
    const { family = endpoint?.family } = this.#options;
    if (endpoint === undefined || endpoint.family !== family) return deadStream(report, to, handlers, 'unreachable');

    const { readInto } = handlers;
    // With `readInto`, Node.js reads directly into memory that the owner provides.
    const onread: OnReadOpts | undefined = readInto && {
      buffer() {
        try {
          return readInto();
        } catch (cause) {
          report(callbackError('A handler of a stream', cause));
          queueMicrotask(() => stream.abort());
          // Node.js needs a buffer that is not empty, even though the stream is about to be aborted.
          return new Uint8Array(1);
        }
      },
      callback(count, memory) {
        stream.arrived(memory.subarray(0, count));
        return true; // keep reading
      },
    };

    let socket: Socket;
    try {
      socket = this.#connect(endpoint, onread);
    } catch {
      return deadStream(report, to, handlers, 'unreachable');
    }

    const stream = this.#track(socket, to);
    const { clock } = this.#options;
    const timeoutMs = Math.max(0, options.timeoutMs ?? dialTimeoutMsDefault);
    const cancelTimeout = clock.wakeAt(clock.now() + timeoutMs, () => stream.fail('timeout'));
    socket.once('connect', cancelTimeout);
    socket.once('close', cancelTimeout);
    stream.attach(guardedHandlers(report, handlers, stream));
    return stream;
  }

  onAccept(accept: Accept): Cancel {
    checkValue('onAccept', 'the listener', accept, is.function);
    this.#accept = accept;
    return () => {
      if (this.#accept === accept) this.#accept = undefined;
    };
  }

  close(): Promise<void> {
    this.#closing ??= this.#release();
    return this.#closing;
  }

  #connect({ host, port, family }: Target, onread: OnReadOpts | undefined): Socket {
    const { localHost } = this.#options;
    const local = localHost === undefined ? {} : { localAddress: localHost };
    return connect({ host, port, ...(family && { family }), allowHalfOpen: true, noDelay: true, onread, ...local });
  }

  /**
   * Parses an address whose host is a name. Only `dialStreams` allows names. A node has to resolve them before it
   * dials.
   */
  #targetByName(to: Address): Target | undefined {
    const parsed = this.#options.family === undefined ? tryParseAddress(to) : undefined;
    return parsed === undefined || parsed.port === 0 ? undefined : { ...parsed, family: undefined };
  }

  #onConnection(socket: Socket): void {
    const { remoteAddress: host, remotePort: port } = socket;
    const { origins, meter, report } = this.#options;
    const peer = host === undefined || port === undefined ? undefined : origins.find(host, port);
    const refusal = this.#refusalReason(host, peer);
    if (peer === undefined || host === undefined || refusal !== undefined) {
      meter.drop(refusal ?? 'stream.gone');
      socket.on('error', () => {}); // an error without a listener would crash the process
      socket.resetAndDestroy();
      return;
    }

    this.#countIncoming(host, 1);
    socket.once('close', () => this.#countIncoming(host, -1));
    const stream = this.#track(socket, peer);
    const handlers = acceptedBy(report, () => this.#accept?.(stream));
    if (handlers === undefined) {
      meter.drop('stream.refused');
      stream.abort();
      return;
    }
    stream.attach(guardedHandlers(report, handlers, stream));
  }

  /** Returns why an incoming connection must be refused, as a drop reason for the meter, or undefined to accept it. */
  #refusalReason(host: string | undefined, peer: Address | undefined): string | undefined {
    const { settings } = this.#options;
    if (host === undefined) return 'stream.gone'; // it was reset before it was accepted
    if (peer === undefined) return 'stream.not-allowed';
    if (this.#closing !== undefined) return 'stream.closed';
    if (this.#incomingCount >= settings.maxStreams) return 'stream.too-many';
    if ((this.#incoming.get(host) ?? 0) >= settings.maxStreamsPerPeer) return 'stream.too-many-per-peer';
    return undefined;
  }

  #countIncoming(host: string, change: 1 | -1): void {
    this.#incomingCount += change;
    const count = (this.#incoming.get(host) ?? 0) + change;
    if (count === 0) this.#incoming.delete(host);
    else this.#incoming.set(host, count);
  }

  #track(socket: Socket, peer: Address): SocketStream {
    const stream = new SocketStream(socket, peer, this.#options);
    this.#open.add(stream);
    socket.once('close', () => this.#open.delete(stream));
    return stream;
  }

  /** Stops listening, aborts all streams, and waits up to `closeWithinMs` for the server and the streams to close. */
  async #release(): Promise<void> {
    const { server, clock } = this.#options;
    this.#accept = undefined;
    const serverClosed = new Promise<void>((resolve) => void (server?.close(() => resolve()) ?? resolve()));
    const streamsClosed = [...this.#open].map((stream) => stream.gone());
    for (const stream of this.#open) stream.abort();
    let cancelLimit: Cancel = () => {};
    const limit = new Promise<void>((resolve) => {
      cancelLimit = clock.wakeAt(clock.now() + closeWithinMs, resolve);
    });
    await Promise.race([Promise.all([serverClosed, ...streamsClosed]), limit]);
    cancelLimit();
  }
}

/** Returns byte streams for a program that only connects to others. It listens on no port, and can dial host names. */
export function dialStreams(options: Pick<NetworkOptions, 'meter' | 'clock' | 'logger' | 'onError'> = {}): Streams {
  const checks = { meter: meterCheck, clock: clockCheck, logger: openChecks.logger, onError: openChecks.onError };
  const checked = checkOptions('dialStreams', options, checks);
  const { clock = systemClock(), onError } = checked;
  const logger = guardedLogger(checked.logger);
  const report = reporterOf({ onError, logger }, 'network.listener-failed');
  const { meter = new BandwidthMeter(clock) } = checked;
  const self = formatAddress('0.0.0.0', 0);
  const dialOnly = { server: undefined, family: undefined, localHost: undefined, origins: new Origins(allowList([])) };
  return new TcpStreams({ ...dialOnly, self, meter, clock, logger, report, settings: networkConfig.defaults });
}

/**
 * Returns a stream that failed before it had a socket. Its `onClose` is called asynchronously, after `dial` has
 * returned.
 */
function deadStream(report: Report, peer: Address, handlers: StreamHandlers, reason: StreamEnd): ByteStream {
  const nothing = (): void => {};
  queueMicrotask(() => guardedHandlers(report, handlers, { abort: nothing }).onClose?.(reason));
  return { peer, write: () => false, pause: nothing, resume: nothing, end: nothing, abort: nothing };
}

/** The reason that `onClose` gets for a socket error. Any other error is reported as `unreachable`. */
const endByErrorCode: Readonly<Record<string, StreamEnd>> = {
  ECONNREFUSED: 'refused',
  ECONNRESET: 'reset',
  ECONNABORTED: 'reset',
  EPIPE: 'reset',
  ETIMEDOUT: 'timeout',
};

/**
 * A `ByteStream` over one TCP socket. `onClose` is called from the socket's 'close' event, so never synchronously from
 * one of these methods.
 */
class SocketStream implements ByteStream {
  readonly peer: Address;
  readonly bufferBytesMax: number;
  readonly #socket: Socket;
  readonly #meter: BandwidthMeter;
  #handlers: StreamHandlers = {};
  /** Why the stream has ended. The first cause wins. Once it is set, the owner gets no more events except `onClose`. */
  #reason: StreamEnd | undefined;
  #writable = true;

  constructor(socket: Socket, peer: Address, { meter, settings }: Pick<StreamsOptions, 'meter' | 'settings'>) {
    this.peer = peer;
    this.#socket = socket;
    this.#meter = meter;
    this.bufferBytesMax = settings.streamBufferBytesMax;
    socket.setNoDelay(true);
    // TCP keepalive detects a vanished peer after about 40 s: 30 s of silence, then ten probes, one per second.
    socket.setKeepAlive(true, 30_000);
    socket.on('error', (cause) => {
      this.#reason ??= endByErrorCode[systemCode(cause)] ?? 'unreachable';
    });
    socket.on('close', () => this.#onSocketClosed());
  }

  /** Starts to deliver the socket's events to the owner's handlers. */
  attach(handlers: StreamHandlers): void {
    this.#handlers = handlers;
    const socket = this.#socket;
    if (socket.connecting) socket.once('connect', () => this.#isAlive() && handlers.onOpen?.());
    socket.on('data', (chunk) => this.arrived(new Uint8Array(chunk.buffer, chunk.byteOffset, chunk.length)));
    socket.on('end', () => this.#isAlive() && !this.#probeForReset() && handlers.onEnd?.());
    socket.on('drain', () => this.#isAlive() && handlers.onDrain?.());
  }

  /** Counts received bytes and passes them to the owner. */
  arrived(bytes: Uint8Array): void {
    this.#meter.stream('in', bytes.length);
    if (this.#isAlive()) this.#handlers.onData?.(bytes);
  }

  write(given: Uint8Array): boolean {
    const bytes = writtenBytes(given);
    if (!this.#admitWrite(bytes)) return false;
    return this.#socket.write(Buffer.from(bytes)); // a copy: the caller may reuse its buffer
  }

  /** Like `write`, but without a copy. The caller must not change the bytes until `onFree` is called. */
  give(given: Uint8Array, onFree: () => void): boolean {
    const bytes = writtenBytes(given);
    if (this.#admitWrite(bytes)) return this.#socket.write(bytes, () => onFree());
    queueMicrotask(onFree);
    return false;
  }

  pause(): void {
    this.#socket.pause();
  }

  resume(): void {
    this.#socket.resume();
  }

  end(): void {
    if (!this.#writable) return;
    this.#writable = false;
    this.#socket.end();
  }

  abort(): void {
    this.fail('aborted');
  }

  /** Aborts the stream, and gives `reason` to `onClose`. */
  fail(reason: StreamEnd): void {
    this.#reason ??= reason;
    this.#writable = false;
    const socket = this.#socket;
    if (socket.destroyed) return;

    // The peer sees `destroy` as an orderly end, so using it on a connection with unsent bytes would make a truncated
    // stream look complete. We therefore send a reset, with two exceptions:
    // - A socket that is still connecting cannot be reset yet.
    // - A socket that has written everything and is shutting down must not be reset, because Node.js would then spin
    //   forever when the process exits. No bytes are lost in this case, so `destroy` is safe.
    const hasUnsent = socket.writableLength > 0;
    const isShuttingDown = socket.writableEnded && !socket.writableFinished && !hasUnsent;
    // A connecting socket without a local port has not asked the kernel to connect yet, so the peer cannot know of it.
    if (socket.connecting && hasUnsent && socket.localPort !== undefined) this.#resetIfConnected();
    else if (socket.connecting || isShuttingDown) socket.destroy();
    else socket.resetAndDestroy();
  }

  /**
   * Aborts a connecting socket that has unsent bytes. The kernel may already have completed the connection, in which
   * case the peer would see `destroy` as an empty but complete stream. Node.js learns of the connection only in the
   * next turn of the event loop, so wait that long. Reset the socket if it connects, and destroy it otherwise.
   */
  #resetIfConnected(): void {
    const socket = this.#socket;
    socket.prependOnceListener('connect', () => socket.destroyed || socket.resetAndDestroy());
    setImmediate(() => setImmediate(() => socket.destroy()));
  }

  /** Resolves when the socket has closed and `onClose` has been called. */
  async gone(): Promise<void> {
    if (!this.#socket.closed) await new Promise<void>((resolve) => this.#socket.once('close', () => resolve()));
  }

  /**
   * Returns whether the bytes may be written, and if so, counts them in the meter. Aborts the stream if its owner has
   * ignored backpressure until the buffer reached its limit.
   */
  #admitWrite(bytes: Uint8Array): boolean {
    if (!this.#writable || !this.#isAlive()) return false;
    if (this.#socket.writableLength >= this.bufferBytesMax) {
      this.#meter.drop('stream.write-overflow');
      this.abort();
      return false;
    }
    this.#meter.stream('out', bytes.length);
    return true;
  }

  /**
   * Returns whether an 'end' event was really a reset. Node.js 20 reports a reset that arrives together with data as a
   * normal end. An empty write reveals the reset, but is possible only if our side is still open and has no unsent
   * bytes. See "A broken stream on Node.js 20" in PROTOCOL.md.
   */
  #probeForReset(): boolean {
    if (this.#writable && this.#socket.writableLength === 0) this.#socket.write('');
    return systemCode(this.#socket.errored) === 'ECONNRESET';
  }

  #isAlive(): boolean {
    return this.#reason === undefined;
  }

  #onSocketClosed(): void {
    const orderly = this.#socket.readableEnded && this.#socket.writableFinished;
    this.#reason ??= orderly ? 'ended' : 'reset';
    this.#writable = false;
    this.#handlers.onClose?.(this.#reason);
    this.#handlers = {};
  }
}
