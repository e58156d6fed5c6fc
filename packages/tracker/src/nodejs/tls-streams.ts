import {
  connect,
  TLSSocket,
  createSecureContext,
  createServer,
  type SecureContext,
  type SecureContextOptions,
} from 'node:tls';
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
import {
  acceptedBy,
  checkDial,
  guardedHandlers,
  SealedStream,
  TlsSession,
  type SealingPort,
  type SessionEvents,
} from '@grp/transport-udp/internal';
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
   * Uses this certificate from the next handshake on. Open streams continue. Without `clientCa`, the last one stays.
   * @throws Error when the certificate or the key cannot be read, or no server certificate was given before
   */
  renew(server: TlsServerOptions): void;
}

const dialTimeoutMsDefault = 10_000;
const handshakeTimeoutMsDefault = 5_000;
const handshakesMaxDefault = 256;
/** OpenSSL limits the length of a certificate chain. */
const limits = { handshakeBytesMax: Infinity, unsentBytesMax: 16_777_216 };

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

type Accept = (stream: ByteStream) => StreamHandlers | undefined;

/** The certificate of a server, and the authorities of its clients in `options.ca`. */
interface Identity {
  readonly options: SecureContextOptions;
  readonly context: SecureContext;
}

class TlsStreams implements RenewableStreams {
  readonly self: Address;
  readonly #options: TlsStreamsOptions;
  readonly #clock: Clock;
  readonly #logger: Logger;
  #identity: Identity | undefined;
  readonly #open = new Set<SealedStream>();
  /** Incoming streams in their handshake. */
  readonly #unproven = new Set<SealedStream>();
  #isClosed = false;

  constructor(options: TlsStreamsOptions) {
    const { streams, server, clock = systemClock(), logger } = options;
    this.self = streams.self;
    this.#options = options;
    this.#clock = clock;
    this.#logger = guardedLogger(logger);
    if (server !== undefined) this.#identity = identityOf(server, server.clientCa);
  }

  renew(server: TlsServerOptions): void {
    checkValue('streams.renew', 'server', server, tlsServerCheck);
    invariant(this.#identity !== undefined, 'a server has a certificate from the beginning');
    this.#identity = identityOf(server, server.clientCa ?? this.#identity.options.ca);
  }

  dial(to: Address, handlers: StreamHandlers, options?: { timeoutMs?: number }): ByteStream {
    checkDial(to, handlers, options);
    const timeoutMs = options?.timeoutMs ?? dialTimeoutMsDefault;
    const { streams, client: { ca, cert, key } = {} } = this.#options;
    // An unreadable key throws here, before there is a connection.
    const context = createSecureContext({ minVersion: 'TLSv1.3', ...defined({ ca, cert, key }) });
    const stream = this.#newStream(to);
    stream.attach(guardedHandlers(warn, handlers, stream));
    stream.dial({
      timeoutMs,
      connect: (below) => streams.dial(to, below, { timeoutMs }),
      start: (connection, events) => this.#startClient(stream, connection, events, context),
    });
    return stream;
  }

  onAccept(accept: Accept): Cancel {
    checkValue('onAccept', 'the listener', accept, is.function);
    return this.#options.streams.onAccept((connection) => this.#accept(connection, accept));
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#options.streams.close();
    for (const stream of this.#open) stream.abort();
  }

  #newStream(peer: Address, accept?: Accept): SealedStream {
    const port: SealingPort = {
      clock: this.#clock,
      proven: (stream) => {
        this.#unproven.delete(stream);
        const handlers = this.#isClosed ? undefined : acceptedBy(warn, () => accept?.(stream));
        if (handlers === undefined) stream.abort();
        else stream.attach(guardedHandlers(warn, handlers, stream));
      },
      closed: (stream) => {
        this.#unproven.delete(stream);
        this.#open.delete(stream);
      },
    };
    const created = new SealedStream(port, peer);
    this.#open.add(created);
    return created;
  }

  #startClient(
    stream: SealedStream,
    connection: ByteStream,
    events: SessionEvents,
    secureContext: SecureContext,
  ): TlsSession {
    const { peer } = stream;
    const { servername, fingerprint256 } = this.#options.client ?? {};
    const host = servername ?? tryParseAddress(peer)?.host ?? '';
    // Why the stream counts as refused if it fails now. Without an error of TLS, the server has ended the handshake.
    let code: string | undefined = 'ECONNRESET';
    const failed = (): void => {
      if (code === undefined) return stream.fail('reset');
      this.#logger.log('warn', 'tls.refused', { peer, code });
      stream.fail('refused');
    };
    // The session can learn of an error just before the listener below.
    const session = new TlsSession(connection, { ...events, failed: () => queueMicrotask(failed) }, limits);
    const socket = connect({
      socket: session.wire,
      host,
      secureContext,
      rejectUnauthorized: fingerprint256 === undefined,
      ...(isIP(host) === 0 && { servername: host }),
    });
    // In TLS 1.3, a server rejects a client's certificate after the client has finished its handshake.
    socket.on('error', (cause: Error) => (code = codeOf(cause)));
    socket.once('secureConnect', () => {
      code = undefined;
      if (fingerprint256 === undefined) return session.open();
      if (socket.getPeerCertificate().fingerprint256 === fingerprint256.toUpperCase()) return session.open();
      this.#logger.log('warn', 'tls.other-certificate', { peer });
      stream.fail('refused');
    });
    session.use(socket);
    return session;
  }

  #accept(connection: ByteStream, accept: Accept): StreamHandlers | undefined {
    const { handshakesMax = handshakesMaxDefault, handshakeTimeoutMs = handshakeTimeoutMsDefault } = this.#options;
    const identity = this.#identity;
    if (identity === undefined || this.#unproven.size >= handshakesMax) return undefined;
    const stream = this.#newStream(connection.peer, accept);
    this.#unproven.add(stream);
    return stream.accept(connection, {
      timeoutMs: handshakeTimeoutMs,
      markBytes: 0,
      start: (_, events) => this.#startServer(identity, connection, events),
    });
  }

  #startServer({ options, context }: Identity, connection: ByteStream, events: SessionEvents): TlsSession {
    const session = new TlsSession(connection, events, limits);
    const onError = (cause: Error): void => {
      this.#logger.log('debug', 'tls.handshake', { peer: connection.peer, code: codeOf(cause) });
      session.fail(undefined);
    };
    if (options.ca === undefined) {
      const socket = new TLSSocket(session.wire, { isServer: true, secureContext: context });
      session.use(socket.on('error', onError).once('secure', () => session.open()));
      return session;
    }

    // Only a `tls.Server` verifies client certificates. Its events do not name the connection, so each gets its own server.
    const server = createServer({ ...options, requestCert: true, rejectUnauthorized: true }, (socket) => {
      session.use(socket);
      session.open();
    });
    server.on('tlsClientError', onError).emit('connection', session.wire);
    return session;
  }
}

function identityOf({ cert, key }: TlsServerOptions, ca: SecureContextOptions['ca']): Identity {
  const options: SecureContextOptions = { cert, key, minVersion: 'TLSv1.3', ...defined({ ca }) };
  return { options, context: createSecureContext(options) };
}

function codeOf({ code, message }: NodeJS.ErrnoException): string {
  return code ?? message;
}
