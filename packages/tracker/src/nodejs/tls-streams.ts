import { connect, TLSSocket, createSecureContext, type SecureContext } from 'node:tls';
import { isIP } from 'node:net';
import {
  defined,
  invariant,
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
  checkOptions,
  checkValue,
  guardedLogger,
  is,
  required,
  secret,
  warn,
  type Check,
  type OptionChecks,
} from '@grp/core/edge';
import { acceptedBy, checkDial, guardedHandlers, writtenBytes } from '@grp/transport-udp/internal';
import { Duplex } from 'node:stream';
import { commonChecks } from '../checks.ts';

/** The certificate of a server, and the certificates that it requires. */
export interface TlsServerOptions {
  /** PEM, the whole chain. */
  readonly cert: string;
  /** PEM. */
  readonly key: string;
  /** PEM: only clients with a certificate of these authorities can connect. */
  readonly clientCa?: string | undefined;
}

/** How a client trusts a server. */
export interface TlsClientOptions {
  /** PEM: the authorities to trust (default: those that Node.js trusts). */
  readonly ca?: string | undefined;
  /** Default: the host to which the client connects. */
  readonly servername?: string | undefined;
  /**
   * SHA-256 of the server's certificate, as `AB:CD:…`. Only this certificate is accepted, regardless of its authority.
   */
  readonly fingerprint256?: string | undefined;
  /** PEM, for servers that require client certificates. */
  readonly cert?: string | undefined;
  /** PEM: the private key of `cert`. */
  readonly key?: string | undefined;
}

/** The options of `tlsStreams`. */
export interface TlsStreamsOptions {
  /** The streams below TLS: `openNetwork(…).streams`. Their allow-list, limits and faults also apply. */
  readonly streams: Streams;
  /** For incoming streams. Without it, all of them are refused. */
  readonly server?: TlsServerOptions | undefined;
  /** For outgoing streams. */
  readonly client?: TlsClientOptions | undefined;
  /** How long an incoming handshake may take (default 5,000 ms). */
  readonly handshakeTimeoutMs?: number | undefined;
  /** Handshakes at the same time (default 256). More are refused. */
  readonly handshakesMax?: number | undefined;
  readonly clock?: Clock | undefined;
  /** Receives the reasons of failed handshakes. */
  readonly logger?: Logger | undefined;
}

/** Streams with TLS whose certificate can be replaced. */
export interface RenewableStreams extends Streams {
  /**
   * Uses this certificate from the next handshake on. Open streams continue.
   * @throws Error when the certificate or the key cannot be read, or no server certificate was given before
   */
  renew(server: TlsServerOptions): void;
}

const dialTimeoutMsDefault = 10_000;
const handshakeTimeoutMsDefault = 5_000;
const handshakesMaxDefault = 256;

// Node.js also takes PEM as bytes, and in lists.
const pem = secret(is.either(is.string, is.bytes, is.listOf(is.anything)));

export const tlsServerCheck: Check = secret(
  is.options({ cert: required(pem), key: required(pem), clientCa: pem }, { meant: { ca: 'clientCa' } }),
);

/** `true` stands for `{}`. */
export const tlsClientCheck: Check = secret(
  is.either(
    is.options(
      { ca: pem, servername: secret(is.string), fingerprint256: secret(is.string), cert: pem, key: pem },
      { meant: { fingerprint: 'fingerprint256' } },
    ),
    is.oneOf(true),
  ),
);

const checks: OptionChecks<TlsStreamsOptions> = {
  streams: required(is.objectWith('dial')),
  server: tlsServerCheck,
  client: tlsClientCheck,
  handshakeTimeoutMs: is.duration,
  handshakesMax: is.whole({ max: Infinity }),
  clock: commonChecks.clock,
  logger: commonChecks.logger,
};

/**
 * Adds TLS 1.3 to other streams. Streams are reported as open after the handshake. If the server's certificate is not
 * trusted, the outgoing stream ends with `refused`. Closing these streams also closes those below.
 * @throws Error when a certificate or key cannot be read
 * @example
 * const streams = tlsStreams({ streams: network.streams, server: { cert, key } });
 */
export function tlsStreams(options: TlsStreamsOptions): RenewableStreams {
  const checked = checkOptions('tlsStreams', options, checks);
  return new TlsStreams({ ...checked, client: { ...checked.client } });
}

class TlsStreams implements RenewableStreams {
  readonly self: Address;
  readonly #options: TlsStreamsOptions;
  readonly #clock: Clock;
  readonly #logger: Logger;
  #context: SecureContext | undefined;
  readonly #open = new Set<TlsStream>();
  #handshakes = 0;
  #isClosed = false;

  constructor(options: TlsStreamsOptions) {
    const { streams, server, clock = systemClock(), logger } = options;
    this.self = streams.self;
    this.#options = options;
    this.#clock = clock;
    this.#logger = guardedLogger(logger);
    if (server !== undefined) this.#context = contextOf(server);
  }

  renew(server: TlsServerOptions): void {
    checkValue('streams.renew', 'server', server, tlsServerCheck);
    invariant(this.#context !== undefined, 'a server has a certificate from the beginning');
    this.#context = contextOf(server);
  }

  dial(to: Address, handlers: StreamHandlers, options?: { timeoutMs?: number }): ByteStream {
    checkDial(to, handlers, options);
    const timeoutMs = options?.timeoutMs ?? dialTimeoutMsDefault;
    const { client: { ca, servername, fingerprint256, cert, key } = {} } = this.#options;
    const below = new StreamDuplex();
    below.attach(this.#options.streams.dial(to, below.handlers, { timeoutMs }));
    const host = servername ?? tryParseAddress(to)?.host ?? '';
    const socket = connect({
      socket: below,
      host,
      minVersion: 'TLSv1.3',
      rejectUnauthorized: fingerprint256 === undefined,
      ...(isIP(host) === 0 && { servername: host }),
      ...defined({ ca, cert, key }),
    });
    const stream = this.#track(new TlsStream(to, socket, below), below);
    const cancelTimer = this.#clock.wakeAt(this.#clock.now() + timeoutMs, () => stream.fail('timeout'));
    below.once('close', cancelTimer);
    socket.on('error', (cause: NodeJS.ErrnoException) => {
      if (below.ending !== undefined) return; // the stream below has ended, which is the reason
      this.#logger.log('warn', 'tls.refused', { peer: to, code: cause.code ?? cause.message });
      stream.fail('refused');
    });
    socket.once('secureConnect', () => {
      cancelTimer();
      if (fingerprint256 !== undefined && socket.getPeerCertificate().fingerprint256 !== fingerprint256.toUpperCase()) {
        this.#logger.log('warn', 'tls.other-certificate', { peer: to });
        stream.fail('refused');
        return;
      }
      stream.opened();
    });
    stream.attach(handlers);
    return stream;
  }

  onAccept(accept: (stream: ByteStream) => StreamHandlers | undefined): Cancel {
    checkValue('onAccept', 'the listener', accept, is.function);
    return this.#options.streams.onAccept((stream) => this.#accept(stream, accept));
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#options.streams.close();
    for (const stream of this.#open) stream.abort();
  }

  #accept(raw: ByteStream, accept: (stream: ByteStream) => StreamHandlers | undefined): StreamHandlers | undefined {
    const {
      server,
      handshakesMax = handshakesMaxDefault,
      handshakeTimeoutMs = handshakeTimeoutMsDefault,
    } = this.#options;
    if (server === undefined || this.#context === undefined || this.#handshakes >= handshakesMax) return undefined;
    const below = new StreamDuplex();
    below.attach(raw);
    const asksClient = server.clientCa !== undefined;
    const clients = { requestCert: asksClient, rejectUnauthorized: asksClient };
    const socket = new TLSSocket(below, { isServer: true, secureContext: this.#context, ...clients });
    const stream = this.#track(new TlsStream(raw.peer, socket, below), below);
    this.#handshakes++;
    let isInHandshake = true;
    const endHandshake = (): void => {
      if (isInHandshake) this.#handshakes--;
      isInHandshake = false;
      cancelTimer();
    };
    const cancelTimer = this.#clock.wakeAt(this.#clock.now() + handshakeTimeoutMs, () => stream.fail('timeout'));
    below.once('close', endHandshake);
    socket.on('error', (cause: NodeJS.ErrnoException) => {
      this.#logger.log('debug', 'tls.handshake', { peer: raw.peer, code: cause.code ?? cause.message });
      stream.fail('reset');
    });
    socket.once('secure', () => {
      endHandshake();
      const isTrusted = !asksClient || socket.authorized || !this.#hasVerifyError(socket);
      const handlers = isTrusted && !this.#isClosed ? acceptedBy(warn, () => accept(stream)) : undefined;
      if (handlers === undefined) stream.abort();
      else stream.attach(handlers);
    });
    return below.handlers;
  }

  /**
   * Without a `tls.Server`, Node.js does not reject an invalid client certificate. So this reads the result from the
   * socket's internal handle. If that handle is missing, the client is refused.
   */
  #hasVerifyError(socket: TLSSocket): boolean {
    const { ssl } = socket as unknown as { readonly ssl?: { verifyError?(): Error | null } };
    return ssl?.verifyError?.() !== null;
  }

  #track(stream: TlsStream, below: StreamDuplex): TlsStream {
    this.#open.add(stream);
    below.once('close', () => this.#open.delete(stream));
    return stream;
  }
}

function contextOf({ cert, key, clientCa }: TlsServerOptions): SecureContext {
  const ca = clientCa === undefined ? {} : { ca: clientCa };
  return createSecureContext({ cert, key, minVersion: 'TLSv1.3', ...ca });
}

/** Bytes that wait to be sent. A program that continues to write after `false` loses the stream at this limit. */
const bufferBytesMax = 16_777_216;

/** A `ByteStream` over one TLS connection. `onClose` is called after it has closed, never during a call. */
class TlsStream implements ByteStream {
  readonly peer: Address;
  readonly #socket: TLSSocket;
  readonly #below: StreamDuplex;
  #handlers: StreamHandlers = {};
  #reason: StreamEnd | undefined; // the first cause wins
  #isWritable = true;
  #isClosed = false;

  constructor(peer: Address, socket: TLSSocket, below: StreamDuplex) {
    this.peer = peer;
    this.#socket = socket;
    this.#below = below;
    socket.on('error', () => {}); // `close` follows, and `reason` is known by then
    // If one of the two streams closes, the other is closed, too. TLS alone might wait for a closing message that never
    // arrives.
    below.on('close', () => this.#closed());
    socket.on('close', () => below.destroy());
  }

  /** Sets the handlers of the owner. */
  attach(given: StreamHandlers): void {
    const handlers = guardedHandlers(warn, given, this);
    this.#handlers = handlers;
    const socket = this.#socket;
    socket.on('data', (chunk: Buffer) => {
      if (this.#isAlive()) handlers.onData?.(new Uint8Array(chunk));
    });
    socket.on('end', () => this.#isAlive() && handlers.onEnd?.());
    socket.on('drain', () => this.#isAlive() && handlers.onDrain?.());
  }

  /** The handshake is done. */
  opened(): void {
    if (this.#isAlive()) this.#handlers.onOpen?.();
  }

  write(given: Uint8Array): boolean {
    const bytes = writtenBytes(given);
    if (!this.#isWritable || !this.#isAlive()) return false;
    if (this.#socket.writableLength >= bufferBytesMax) {
      this.abort();
      return false;
    }
    return this.#socket.write(Buffer.from(bytes)); // a copy: the caller may reuse its buffer
  }

  pause(): void {
    this.#socket.pause();
  }

  resume(): void {
    this.#socket.resume();
  }

  end(): void {
    if (!this.#isWritable) return;
    this.#isWritable = false;
    this.#socket.end();
  }

  abort(): void {
    this.fail('aborted');
  }

  /** Like `abort`, with another reason. */
  fail(reason: StreamEnd): void {
    this.#reason ??= reason;
    this.#isWritable = false;
    this.#below.destroy();
    this.#socket.destroy();
  }

  #isAlive(): boolean {
    return this.#reason === undefined && !this.#isClosed;
  }

  #closed(): void {
    if (this.#isClosed) return;
    const isOrderly = this.#socket.readableEnded && this.#socket.writableFinished;
    const below = this.#below.ending;
    // If the stream below ends normally but TLS does not, somebody may have cut the connection.
    this.#reason ??= below !== undefined && below !== 'ended' ? below : isOrderly ? 'ended' : 'reset';
    this.#isClosed = true;
    this.#isWritable = false;
    this.#socket.destroy();
    this.#handlers.onClose?.(this.#reason);
    this.#handlers = {};
  }
}

/**
 * Turns a byte stream of the `Streams` port into a stream of Node.js, which `node:tls` needs. Attach the byte stream
 * right after it was opened with these handlers.
 */
class StreamDuplex extends Duplex {
  readonly handlers: StreamHandlers;
  /** How the byte stream ended. */
  ending: StreamEnd | undefined;
  #stream: ByteStream | undefined;
  #written: (() => void) | undefined;

  constructor() {
    super({ allowHalfOpen: true, autoDestroy: false });
    this.handlers = {
      onData: (bytes) => {
        if (!this.push(bytes)) this.#stream?.pause();
      },
      onEnd: () => void this.push(null),
      onDrain: () => this.#onDrain(),
      onClose: (reason) => {
        this.ending = reason;
        this.#onDrain();
        // After an orderly end, TLS closes this stream when its owner has read everything.
        if (reason !== 'ended') this.destroy();
      },
    };
  }

  attach(stream: ByteStream): void {
    this.#stream = stream;
  }

  override _read(): void {
    this.#stream?.resume();
  }

  override _write(bytes: Uint8Array, _encoding: BufferEncoding, callback: () => void): void {
    if (this.#stream?.write(bytes) === false && this.ending === undefined) this.#written = callback;
    else callback();
  }

  override _final(callback: () => void): void {
    this.#stream?.end();
    callback();
  }

  override _destroy(error: Error | null, callback: (error: Error | null) => void): void {
    if (this.ending === undefined) this.#stream?.abort();
    callback(error);
  }

  #onDrain(): void {
    const written = this.#written;
    this.#written = undefined;
    written?.();
  }
}
