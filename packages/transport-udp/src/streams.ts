/** @ts-ignore: a browser project reads this declaration without the types of Node.js. */
import { connect, type OnReadOpts, type Server, type Socket } from 'node:net';
import {
  BandwidthMeter,
  formatAddress,
  systemClock,
  tryParseAddress,
  type Address,
  type ByteStream,
  type Cancel,
  type Clock,
  type Logger,
  type StreamEnd,
  type StreamHandlers,
  type Streams,
} from '@grp/core';
import {
  callbackError,
  checkOptions,
  checkValue,
  detached,
  guardedLogger,
  is,
  openChecks,
  reporterOf,
  type Report,
} from '@grp/core/edge';
import { acceptedBy, checkDial, clockCheck, guardedHandlers, meterCheck, streamReports, writtenBytes } from './edge.ts';
import { allowList, Endpoints, Origins, type Endpoint, type Family } from './endpoints.ts';
import { systemCode } from './errors.ts';
import { networkConfig, type NetworkOptions, type NetworkSettings } from './options.ts';

export interface StreamsOptions {
  /** The listening server; undefined: these streams only connect to others. */
  readonly server: Server | undefined;
  readonly self: Address;
  /** Undefined: both. */
  readonly family: Family | undefined;
  /**
   * The local address of outgoing streams, so that allow-lists of peers see the bound address; undefined: the system
   * chooses it.
   */
  readonly localHost: string | undefined;
  readonly origins: Origins;
  readonly meter: BandwidthMeter;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Gets the errors of handlers. */
  readonly report: Report;
  readonly settings: NetworkSettings;
}

/** An endpoint, or a name. */
type Target = Omit<Endpoint, 'family'> & { readonly family: Family | undefined };
type Accept = (stream: ByteStream) => StreamHandlers | undefined;

const dialTimeoutMsDefault = 10_000;
// `close` must take less than a second. The rest of the time is for the caller.
const closeWithinMs = 900;

/** `Streams` over one TCP server and its incoming and outgoing sockets. */
export class TcpStreams implements Streams {
  readonly self: Address;
  readonly #options: StreamsOptions;
  readonly #endpoints = new Endpoints();
  readonly #open = new Set<SocketStream>();
  readonly #incoming = new Map<string, number>(); // streams by host; no entry is 0
  #incomingCount = 0;
  #accept: Accept | undefined;
  #closing: Promise<void> | undefined;

  constructor(options: StreamsOptions) {
    const { server, self, meter, logger } = options;
    this.#options = options;
    this.self = self;
    streamReports.set(this, options.report);
    server?.on('connection', (socket) => this.#arrive(socket));
    server?.on('error', (cause) => {
      meter.drop(`stream.${systemCode(cause)}`);
      logger.log('warn', 'network.accept-failed', { code: systemCode(cause) });
    });
  }

  dial(to: Address, handlers: StreamHandlers, options: { readonly timeoutMs?: number } = {}): ByteStream {
    checkDial(to, handlers, options);
    // Later requests use the connection, too.
    return detached(() => this.#dial(to, handlers, options));
  }

  #dial(to: Address, handlers: StreamHandlers, options: { readonly timeoutMs?: number }): ByteStream {
    const { report } = this.#options;
    if (this.#closing !== undefined) return deadStream(report, to, handlers, 'aborted');
    const endpoint = this.#endpoints.find(to) ?? this.#named(to);
    const { family = endpoint?.family } = this.#options;
    if (endpoint === undefined || endpoint.family !== family) return deadStream(report, to, handlers, 'unreachable');
    const { readInto } = handlers;
    const onread: OnReadOpts | undefined = readInto && {
      buffer() {
        try {
          return readInto();
        } catch (cause) {
          report(callbackError('A handler of a stream', cause));
          queueMicrotask(() => stream.abort());
          return new Uint8Array(1);
        }
      },
      callback(count, memory) {
        stream.arrived(memory.subarray(0, count));
        return true;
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

  /** Only programs that just connect to others can use host names here. Nodes look them up before. */
  #named(to: Address): Target | undefined {
    const parsed = this.#options.family === undefined ? tryParseAddress(to) : undefined;
    return parsed === undefined || parsed.port === 0 ? undefined : { ...parsed, family: undefined };
  }

  #arrive(socket: Socket): void {
    const { remoteAddress: host, remotePort: port } = socket;
    const { origins, meter, report } = this.#options;
    const peer = host === undefined || port === undefined ? undefined : origins.find(host, port);
    const refusal = this.#refusal(host, peer);
    if (peer === undefined || host === undefined || refusal !== undefined) {
      meter.drop(refusal ?? 'stream.gone');
      socket.on('error', () => {});
      socket.resetAndDestroy();
      return;
    }
    this.#count(host, 1);
    socket.once('close', () => this.#count(host, -1));
    const stream = this.#track(socket, peer);
    const handlers = acceptedBy(report, () => this.#accept?.(stream));
    if (handlers === undefined) {
      meter.drop('stream.refused');
      stream.abort();
      return;
    }
    stream.attach(guardedHandlers(report, handlers, stream));
  }

  #refusal(host: string | undefined, peer: Address | undefined): string | undefined {
    const { settings } = this.#options;
    if (host === undefined) return 'stream.gone'; // it was reset before it was accepted
    if (peer === undefined) return 'stream.not-allowed';
    if (this.#closing !== undefined) return 'stream.closed';
    if (this.#incomingCount >= settings.maxStreams) return 'stream.too-many';
    if ((this.#incoming.get(host) ?? 0) >= settings.maxStreamsPerPeer) return 'stream.too-many-per-peer';
    return undefined;
  }

  #count(host: string, change: 1 | -1): void {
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

  async #release(): Promise<void> {
    const { server, clock } = this.#options;
    this.#accept = undefined;
    const closed = new Promise<void>((resolve) => void (server?.close(() => resolve()) ?? resolve()));
    const gone = [...this.#open].map((stream) => stream.gone());
    for (const stream of this.#open) stream.abort();
    let cancelLimit: Cancel = () => {};
    const limit = new Promise<void>((resolve) => {
      cancelLimit = clock.wakeAt(clock.now() + closeWithinMs, resolve);
    });
    await Promise.race([Promise.all([closed, ...gone]), limit]);
    cancelLimit();
  }
}

/** Byte streams for a program that only connects to others. It opens no port. */
export function dialStreams(options: Pick<NetworkOptions, 'meter' | 'clock' | 'logger' | 'onError'> = {}): Streams {
  const checks = { meter: meterCheck, clock: clockCheck, logger: openChecks.logger, onError: openChecks.onError };
  const checked = checkOptions('dialStreams', options, checks);
  const { clock = systemClock(), onError } = checked;
  const logger = guardedLogger(checked.logger);
  const report = reporterOf({ onError, logger }, 'network.listener-failed');
  const { meter = new BandwidthMeter(clock) } = checked;
  const self = formatAddress('0.0.0.0', 0);
  const nobody = { server: undefined, family: undefined, localHost: undefined, origins: new Origins(allowList([])) };
  return new TcpStreams({ ...nobody, self, meter, clock, logger, report, settings: networkConfig.defaults });
}

/** A stream that could not be opened. The reason is reported after the current call. */
function deadStream(report: Report, peer: Address, handlers: StreamHandlers, reason: StreamEnd): ByteStream {
  const nothing = (): void => {};
  queueMicrotask(() => guardedHandlers(report, handlers, { abort: nothing }).onClose?.(reason));
  return { peer, write: () => false, pause: nothing, resume: nothing, end: nothing, abort: nothing };
}

const endByErrorCode: Readonly<Record<string, StreamEnd>> = {
  ECONNREFUSED: 'refused',
  ECONNRESET: 'reset',
  ECONNABORTED: 'reset',
  EPIPE: 'reset',
  ETIMEDOUT: 'timeout',
};

/** A `ByteStream` over one TCP socket. `onClose` is called after the socket has closed, never during a call. */
class SocketStream implements ByteStream {
  readonly peer: Address;
  readonly bufferBytesMax: number;
  readonly #socket: Socket;
  readonly #meter: BandwidthMeter;
  #handlers: StreamHandlers = {};
  #reason: StreamEnd | undefined; // the first cause wins
  #writable = true;

  constructor(socket: Socket, peer: Address, { meter, settings }: Pick<StreamsOptions, 'meter' | 'settings'>) {
    this.peer = peer;
    this.#socket = socket;
    this.#meter = meter;
    this.bufferBytesMax = settings.streamBufferBytesMax;
    socket.setNoDelay(true);
    // A peer that disappears is noticed after about 40 s: 30 s of silence, then ten probes, one per second.
    socket.setKeepAlive(true, 30_000);
    socket.on('error', (cause) => (this.#reason ??= endByErrorCode[systemCode(cause)] ?? 'unreachable'));
    socket.on('close', () => this.#closed());
  }

  /** Sets the handlers of the owner. */
  attach(handlers: StreamHandlers): void {
    this.#handlers = handlers;
    const socket = this.#socket;
    if (socket.connecting) socket.once('connect', () => this.#alive() && handlers.onOpen?.());
    socket.on('data', (chunk) => this.arrived(new Uint8Array(chunk.buffer, chunk.byteOffset, chunk.length)));
    socket.on('end', () => this.#alive() && !this.#wasReset() && handlers.onEnd?.());
    socket.on('drain', () => this.#alive() && handlers.onDrain?.());
  }

  arrived(bytes: Uint8Array): void {
    this.#meter.stream('in', bytes.length);
    if (this.#alive()) this.#handlers.onData?.(bytes);
  }

  write(given: Uint8Array): boolean {
    const bytes = writtenBytes(given);
    if (!this.#takes(bytes)) return false;
    return this.#socket.write(Buffer.from(bytes)); // a copy: the caller may reuse its buffer
  }

  give(given: Uint8Array, onFree: () => void): boolean {
    const bytes = writtenBytes(given);
    if (this.#takes(bytes)) return this.#socket.write(bytes, () => onFree());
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

  /** Like `abort`, with another reason. */
  fail(reason: StreamEnd): void {
    this.#reason ??= reason;
    this.#writable = false;
    const socket = this.#socket;
    if (socket.destroyed) return;

    // `destroy` looks like an orderly end to the peer, so it may never drop bytes of a connection. But a socket that has
    // written everything and is ending cannot be reset; Node.js would use the CPU without end when the process exits.
    const hasUnsent = socket.writableLength > 0;
    if (socket.connecting && hasUnsent && socket.localPort !== undefined) this.#resetIfConnected();
    else if (socket.connecting || (socket.writableEnded && !socket.writableFinished && !hasUnsent)) socket.destroy();
    else socket.resetAndDestroy();
  }

  /** The kernel may have connected already. Node.js learns that in the next turn, and only then can it reset. */
  #resetIfConnected(): void {
    const socket = this.#socket;
    socket.prependOnceListener('connect', () => socket.destroyed || socket.resetAndDestroy());
    setImmediate(() => setImmediate(() => socket.destroy()));
  }

  /** Resolves when the socket has closed and the owner was informed. */
  async gone(): Promise<void> {
    if (!this.#socket.closed) await new Promise<void>((resolve) => this.#socket.once('close', () => resolve()));
  }

  #takes(bytes: Uint8Array): boolean {
    if (!this.#writable || !this.#alive()) return false;
    if (this.#socket.writableLength >= this.bufferBytesMax) {
      this.#meter.drop('stream.write-overflow');
      this.abort();
      return false;
    }
    this.#meter.stream('out', bytes.length);
    return true;
  }

  /** Node.js 20 reports a reset that arrives together with data as an end. An empty write shows the difference. */
  #wasReset(): boolean {
    if (this.#writable && this.#socket.writableLength === 0) this.#socket.write('');
    return systemCode(this.#socket.errored) === 'ECONNRESET';
  }

  #alive(): boolean {
    return this.#reason === undefined;
  }

  #closed(): void {
    const orderly = this.#socket.readableEnded && this.#socket.writableFinished;
    this.#reason ??= orderly ? 'ended' : 'reset';
    this.#writable = false;
    this.#handlers.onClose?.(this.#reason);
    this.#handlers = {};
  }
}
