// Adds TLS 1.3 with ordinary X.509 certificates to a `Streams`, which is our interface for dialing and accepting byte
// streams such as TCP connections. `openTracker` and `openTrackerClient` use it when they are given the option `tls`.
//
// Each encrypted stream consists of two objects from @grp/transport-udp. A `SealedStream` is the stream that the caller
// sees, and buffers writes during the handshake. A `TlsSession` connects a `node:tls` socket to the underlying stream.
// This file creates those sockets, decides which certificates to accept, and limits the incoming handshakes.
import {
  connect,
  TLSSocket,
  createSecureContext,
  createServer,
  type SecureContext,
  type SecureContextOptions,
} from 'node:tls';
import { isIP } from 'node:net';
import { fingerprintCheck, issuingAuthority, serverNameOf } from '@grp/certificates/internal';
import {
  systemClock,
  type Address,
  type ByteStream,
  type Cancel,
  type Clock,
  type Logger,
  type StreamHandlers,
  type Streams,
  type Check,
} from '@grp/core';
import {
  defined,
  tryParseAddress,
  checkOptions,
  checkValue,
  guardedLogger,
  is,
  required,
  secret,
  warn,
  type OptionChecks,
  caCheck,
} from '@grp/core/internal';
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
import { acceptPlainOrTls } from './plain-or-tls.ts';

/** A server's certificate, and optionally the client certificates that it requires. */
export interface TlsServerOptions {
  /** The server's whole certificate chain, in PEM. */
  readonly cert: string;
  /** The private key of `cert`, in PEM. */
  readonly key: string;
  /** Certificate authorities, in PEM. If set, only clients with a certificate from one of them can connect. */
  readonly clientCa?: string | undefined;
}

/** Which server certificate a client trusts, and optionally the certificate that the client presents. */
export interface TlsClientOptions {
  /** The certificate authorities to trust, in PEM. Default: those that Node.js trusts. */
  readonly ca?: string | undefined;
  /**
   * Trusts a tracker that derives its certificate from a key, under any host name. These are the fingerprints of its
   * authorities, from `grp node ca --fingerprint` or `OpenedTracker.fingerprints`. One match is enough. This option
   * cannot be combined with `ca`, `servername` or `fingerprint256`.
   */
  readonly fingerprints?: readonly string[] | undefined;
  /** The name that the server's certificate must be valid for. Default: the host to which the client connects. */
  readonly servername?: string | undefined;
  /**
   * Pins the server's certificate by its SHA-256 fingerprint, written as `AB:CD:…`. Only this certificate is accepted,
   * regardless of who issued it.
   */
  readonly fingerprint256?: string | undefined;
  /** The client's certificate in PEM, for servers that require one. */
  readonly cert?: string | undefined;
  /** The private key of `cert`, in PEM. */
  readonly key?: string | undefined;
}

/** How `tlsStreams` treats incoming streams. */
export interface ServerSide {
  /** Returns the certificate for the name that a client has asked for (SNI). It is called for each handshake. */
  readonly contextFor: (servername?: string) => SecureContext;
  /** Set if clients need a certificate from `clientCa`. */
  readonly mutual?: TlsServerOptions | undefined;
  /** Whether a client on this host may also connect without TLS. */
  readonly acceptsPlain: (host: string) => boolean;
}

/** The options of `tlsStreams`. */
export interface TlsStreamsOptions {
  /**
   * The streams that carry TLS, such as `network.streams`. Their allow-list, limits and injected faults still apply.
   */
  readonly streams: Streams;
  /** Without it, all incoming streams are refused. */
  readonly server?: ServerSide | undefined;
  /** The certificates to trust and to present on outgoing streams. */
  readonly client?: TlsClientOptions | undefined;
  /** How long an incoming handshake may take (default 5,000 ms). */
  readonly handshakeTimeoutMs?: number | undefined;
  /** The maximum number of concurrent incoming handshakes (default 256). Further connections are refused. */
  readonly handshakesMax?: number | undefined;
  readonly clock?: Clock | undefined;
  /** Logs why handshakes fail. */
  readonly logger?: Logger | undefined;
}

const dialTimeoutMsDefault = 10_000;
const handshakeTimeoutMsDefault = 5_000;
const handshakesMaxDefault = 256;
/** The limits of each `TlsSession`. Handshakes need no limit here, because OpenSSL limits certificate chains. */
const sessionLimits = { handshakeBytesMax: Infinity, unsentBytesMax: 16_777_216 };

// The checks of the options. `secret` keeps a value out of error messages, and `meant` maps a likely wrong name of an
// option to the right one.
//
// The types say `string`, but Node.js also accepts PEM as bytes or as an array, so the check allows these too.
const pem = secret(is.either(is.string, is.bytes, is.listOf(is.anything)));

export const tlsServerCheck: Check = secret(
  is.options({ cert: required(pem), key: required(pem), clientCa: pem }, { meant: { ca: 'clientCa' } }),
);

const clientOptionsCheck = is.options(
  {
    ca: caCheck,
    fingerprints: is.listOf(fingerprintCheck),
    servername: secret(is.string),
    fingerprint256: secret(is.string),
    cert: pem,
    key: pem,
  },
  { meant: { fingerprint: 'fingerprints' } },
);

/** Validates `TlsClientOptions`. It also accepts `true`, which means TLS with the default options. */
export const tlsClientCheck: Check = secret(is.either(clientOptionsCheck, is.oneOf(true)));

const checks: OptionChecks<TlsStreamsOptions> = {
  streams: required(is.objectWith('dial')),
  server: is.objectWith('contextFor', 'acceptsPlain'),
  client: tlsClientCheck,
  handshakeTimeoutMs: is.duration,
  handshakesMax: is.whole({ max: Infinity }),
  clock: commonChecks.clock,
  logger: commonChecks.logger,
};

/**
 * Wraps `options.streams` in TLS 1.3. A stream is reported as open once its handshake has succeeded. If the server's
 * certificate is not trusted, the outgoing stream ends with `refused`. Closing the wrapper closes the streams below it.
 */
export function tlsStreams(options: TlsStreamsOptions): Streams {
  const checked = checkOptions('tlsStreams', options, checks);
  const { fingerprints, ca, servername, fingerprint256 } = checked.client ?? {};
  if (fingerprints !== undefined) {
    const wanted = 'a list with at least one entry, and used without ca, servername and fingerprint256';
    const isUsable = fingerprints.length > 0 && (ca ?? servername ?? fingerprint256) === undefined;
    checkValue(
      'tls',
      'fingerprints',
      fingerprints,
      is.such(wanted, () => isUsable),
    );
  }
  return new TlsStreams({ ...checked, client: { ...checked.client } });
}

/** A listener for incoming streams. It returns the stream's handlers, or undefined to refuse the stream. */
type Accept = (stream: ByteStream) => StreamHandlers | undefined;

class TlsStreams implements Streams {
  readonly self: Address;
  readonly #options: TlsStreamsOptions;
  readonly #clock: Clock;
  readonly #logger: Logger;
  /** Counts the certificates that `client.fingerprints` did not match, so that each attempt asks for the next one. */
  #mismatches = 0;
  readonly #open = new Set<SealedStream>();
  /** The incoming streams whose handshake is still in progress. */
  readonly #handshaking = new Set<SealedStream>();
  #isClosed = false;

  constructor(options: TlsStreamsOptions) {
    const { streams, clock = systemClock(), logger } = options;
    this.self = streams.self;
    this.#options = options;
    this.#clock = clock;
    this.#logger = guardedLogger(logger);
  }

  dial(to: Address, handlers: StreamHandlers, options?: { timeoutMs?: number }): ByteStream {
    checkDial(to, handlers, options);
    const timeoutMs = options?.timeoutMs ?? dialTimeoutMsDefault;
    const { streams, client: { ca, cert, key } = {} } = this.#options;
    // Parse the certificates first, so that an unreadable key throws before a connection is opened.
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

  /** Creates a stream and tracks it until it closes. An incoming stream is offered to `accept` after its handshake. */
  #newStream(peer: Address, accept?: Accept): SealedStream {
    const port: SealingPort = {
      clock: this.#clock,
      // Called when an incoming stream has passed its handshake.
      proven: (stream) => {
        this.#handshaking.delete(stream);
        const handlers = this.#isClosed ? undefined : acceptedBy(warn, () => accept?.(stream));
        if (handlers === undefined) stream.abort();
        else stream.attach(guardedHandlers(warn, handlers, stream));
      },
      closed: (stream) => {
        this.#handshaking.delete(stream);
        this.#open.delete(stream);
      },
    };
    const created = new SealedStream(port, peer);
    this.#open.add(created);
    return created;
  }

  /** Starts the client's side of the handshake on `connection`, the unencrypted stream that carries `stream`. */
  #startClient(
    stream: SealedStream,
    connection: ByteStream,
    events: SessionEvents,
    secureContext: SecureContext,
  ): TlsSession {
    const { peer } = stream;
    const { servername, fingerprint256, fingerprints } = this.#options.client ?? {};
    const asked = fingerprints?.[this.#mismatches % fingerprints.length];
    const host = asked === undefined ? (servername ?? tryParseAddress(peer)?.host ?? '') : serverNameOf(asked);
    const isPinned = fingerprint256 !== undefined || fingerprints !== undefined;

    // The error code to log if the stream fails now. A failure is reported as `refused` if `code` is set, and otherwise
    // as `reset`. It starts as ECONNRESET, because if the handshake fails without a TLS error, the server has hung up.
    let code: string | undefined = 'ECONNRESET';
    const failed = (): void => {
      if (code === undefined) return stream.fail('reset');
      this.#logger.log('warn', 'tls.refused', { peer, code });
      stream.fail('refused');
    };
    // The session can notice an error just before the 'error' listener below has set `code`, so defer `failed`.
    const session = new TlsSession(connection, { ...events, failed: () => queueMicrotask(failed) }, sessionLimits);

    const socket = connect({
      socket: session.wire,
      host,
      secureContext,
      // A pinned certificate or authority is checked on 'secureConnect' instead, before any data is sent.
      rejectUnauthorized: !isPinned,
      // `servername` is sent as SNI, which does not allow IP addresses.
      ...(isIP(host) === 0 && { servername: host }),
    });
    // This also sets `code` after 'secureConnect'. In TLS 1.3, the server rejects a client's certificate only after the
    // client has finished its side of the handshake, and that rejection must still be reported as `refused`.
    socket.on('error', (cause: Error) => (code = codeOf(cause)));
    socket.once('secureConnect', () => {
      code = undefined;
      if (!isPinned || matchesPin(socket, { fingerprint256, fingerprints })) return session.open();
      this.#mismatches++;
      this.#logger.log('warn', 'tls.other-certificate', { peer });
      stream.fail('refused');
    });
    session.use(socket);
    return session;
  }

  /** Returns undefined to refuse an incoming stream. */
  #accept(connection: ByteStream, accept: Accept): StreamHandlers | undefined {
    const { server } = this.#options;
    if (server === undefined) return undefined;
    const acceptTls = (): StreamHandlers | undefined => this.#acceptTls(server, connection, accept);
    if (!server.acceptsPlain(tryParseAddress(connection.peer)?.host ?? '')) return acceptTls();
    return acceptPlainOrTls(connection, this.#clock, (kind) => (kind === 'tls' ? acceptTls() : accept(connection)));
  }

  /** Begins the handshake of an incoming stream. Returns undefined if too many handshakes are in progress. */
  #acceptTls(server: ServerSide, connection: ByteStream, accept: Accept): StreamHandlers | undefined {
    const { handshakesMax = handshakesMaxDefault, handshakeTimeoutMs = handshakeTimeoutMsDefault } = this.#options;
    if (this.#handshaking.size >= handshakesMax) return undefined;
    const stream = this.#newStream(connection.peer, accept);
    this.#handshaking.add(stream);
    return stream.accept(connection, {
      timeoutMs: handshakeTimeoutMs,
      // Every stream here uses TLS, so no leading bytes are needed to choose between kinds of handshake.
      markBytes: 0,
      start: (_, events) => this.#startServer(server, connection, events),
    });
  }

  /** Starts the server's side of the handshake. It requires a client certificate if `mutual` is set. */
  #startServer({ contextFor, mutual }: ServerSide, connection: ByteStream, events: SessionEvents): TlsSession {
    const session = new TlsSession(connection, events, sessionLimits);
    const onError = (cause: Error): void => {
      this.#logger.log('debug', 'tls.handshake', { peer: connection.peer, code: codeOf(cause) });
      session.fail(undefined);
    };
    const SNICallback = (name: string, use: (error: null, context: SecureContext) => void): void =>
      use(null, contextFor(name));
    if (mutual === undefined) {
      const socket = new TLSSocket(session.wire, { isServer: true, secureContext: contextFor(), SNICallback });
      session.use(socket.on('error', onError).once('secure', () => session.open()));
      return session;
    }

    // A bare `TLSSocket` does not verify client certificates, but a `tls.Server` does. A server's events do not say
    // which connection they belong to, so create one server for each connection. It never listens on a port.
    const options = { ...contextOptions(mutual), SNICallback, requestCert: true, rejectUnauthorized: true };
    const server = createServer(options, (socket) => {
      session.use(socket);
      session.open();
    });
    server.on('tlsClientError', onError).emit('connection', session.wire);
    return session;
  }
}

/** @throws Error if the certificate or the key cannot be read */
export function serverContext(server: TlsServerOptions): SecureContext {
  return createSecureContext(contextOptions(server));
}

function contextOptions({ cert, key, clientCa: ca }: TlsServerOptions): SecureContextOptions {
  return { cert, key, minVersion: 'TLSv1.3', ...defined({ ca }) };
}

function matchesPin(socket: TLSSocket, { fingerprint256, fingerprints }: TlsClientOptions): boolean {
  if (fingerprints !== undefined) return fingerprints.some((one) => issuingAuthority(socket, one) !== undefined);
  return socket.getPeerCertificate().fingerprint256 === fingerprint256?.toUpperCase();
}

function codeOf({ code, message }: NodeJS.ErrnoException): string {
  return code ?? message;
}
