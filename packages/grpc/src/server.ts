// The gRPC server: it accepts connections, routes calls to methods, and shares CPU time fairly between clients. It uses
// our own HTTP/2 implementation, which needs far less CPU time per call than `node:http2`. See
// docs/adr/0015-own-grpc-server.md.
//
// A request passes through these layers:
// 1. `GrpcServer` listens and accepts the socket. With the option `http1`, it hands HTTP/1.1 clients to `node:http`.
// 2. `GrpcConnection` moves bytes between the socket and an `Http2Connection` (http2/connection.ts), which implements
//    the protocol without doing any I/O.
// 3. Each HTTP/2 stream becomes a `GrpcCall` (call.ts), or an `HttpExchange` (http-exchange.ts) if it is not a gRPC
//    call and the option `http1` is set.
//
// Parsing frames and building deferred responses run through the scheduler `Turns`. It gives each client address a
// short time slice, called a "turn", so that a busy client cannot starve other clients or the rest of the process.
import { lookup } from 'node:dns/promises';
import { once } from 'node:events';
import type { IncomingMessage, RequestListener, Server as HttpServer } from 'node:http';
import { createServer, isIP, type AddressInfo, type Server, type Socket } from 'node:net';
import { createServer as createTlsServer, type Server as TlsServer } from 'node:tls';
import type { Address, Cancel, Clock, Millis, ClientListener, ClientPort } from '@grp/core';
import { parseAddress, checkOptions, checkValue, is, required, secret, type OptionChecks } from '@grp/core/internal';
import { type CallHandlers, type CallOptions, endIfStalled, GrpcCall, hasGrpcType } from './call.ts';
import { HttpExchange, ofKeyHolders } from './http-exchange.ts';
import { type GrpcStatus, StatusError, status } from './status.ts';
import { Http2Connection, outputBytes, turnMs } from './http2/connection.ts';
import { preface } from './http2/frames.ts';
import type { MemoryPool } from './http2/memory.ts';
import type { Http2Stream, StreamHandlers } from './http2/stream.ts';
import { Queue } from './queue.ts';
import { Turns } from './turns.ts';

/** The server's certificate and private key, in PEM format. */
export interface GrpcServerTls {
  readonly cert: Buffer;
  readonly key: Buffer;
  /** If set, clients must present a certificate that this certificate authority has signed. */
  readonly ca?: Buffer | undefined;
}

/** Starts serving a call, and returns the handlers for its events. If it throws, the call fails with that error. */
export type GrpcMethod = (call: GrpcCall) => CallHandlers;
/** Methods by their path: `/package.Service/Method`. */
export type GrpcMethods = ReadonlyMap<string, GrpcMethod>;

/** Options of `GrpcServer`. */
export interface GrpcServerOptions {
  readonly clock: Clock;
  readonly tls?: GrpcServerTls | undefined;
  /** The client listener of a grp node. If set, the server leaves opening the port and handling TLS to it. */
  readonly listener?: ClientListener<Socket> | undefined;
  /** The size of the largest message that a client may send, both before and after decompression. */
  readonly requestBytesMax: number;
  /** The maximum number of open connections (default 10,000). Further connections are closed. */
  readonly connectionsMax?: number;
  /** The maximum memory for the buffered requests and responses of all clients together (default 256 MiB). */
  readonly waitingBytesMax?: number;
  /**
   * Lets the application limit the memory of requests over 16 KiB while they arrive. `charge` is called for each piece of
   * such a request, and throws to refuse the request. `refund` is called just before a message is delivered, and when a
   * call has ended. An HTTP/2 request to `http1` stays charged until its response has ended.
   */
  readonly uploads?: { charge(bytes: number, path: string): void; refund(bytes: number): void } | undefined;
  readonly methods: GrpcMethods;
  /** Handles HTTP/1.1 requests, and HTTP/2 requests that are not gRPC calls. Without it, both are refused. */
  readonly http1?: RequestListener | undefined;
  /**
   * Converts the error of a failed call into the status that the client receives. It is not called for a `StatusError`,
   * which carries its own status.
   * @param peer the client's IP address
   */
  readonly errorOf: (cause: unknown, path: string, peer?: string) => GrpcStatus;
}

const pem = is.either(is.string, is.bytes, is.listOf(is.anything));
/** A misspelt `ca` must be refused here, or clients would need no certificate. */
const tlsCheck = secret(is.options({ cert: required(pem), key: required(pem), ca: pem }));
const amountCheck = is.numeric(is.number({ min: 0, max: Infinity }));

const optionChecks: OptionChecks<GrpcServerOptions> = {
  clock: required(is.objectWith('now', 'wakeAt')),
  tls: tlsCheck,
  listener: is.objectWith('listen'),
  requestBytesMax: amountCheck,
  connectionsMax: amountCheck,
  waitingBytesMax: amountCheck,
  uploads: is.objectWith('charge', 'refund'),
  methods: required(is.objectWith('get')),
  http1: is.function,
  errorOf: is.function,
};

const connectionsMaxDefault = 10_000;
const waitingBytesMaxDefault = 268_435_456;
/** How long a client may take for the TLS handshake and, with the option `http1`, to send its first bytes. */
const handshakeMs: Millis = 10_000;
/** The errors with which `listen` fails if this host doesn't have the address or its address family. */
const missingAddressCodes = ['EADDRNOTAVAIL', 'EAFNOSUPPORT'];
/** How often each connection is checked for a silent client and for responses that the client does not read. */
const checkIntervalMs: Millis = 10_000;

/** A gRPC server over HTTP/2, with or without TLS. */
export class GrpcServer {
  readonly #options: GrpcServerOptions;
  /** One listening server for each IP address that the host name resolves to. */
  readonly #servers: (Server | TlsServer)[] = [];
  /** The port that the option `listener` has opened. `#servers` is then empty. */
  #port: ClientPort | undefined;
  #tls: GrpcServerTls | undefined;
  readonly #connections = new Set<GrpcConnection>();
  /** All sockets that `#servers` have accepted, including those that use HTTP/1.1 or have not sent anything yet. */
  readonly #sockets = new Set<Socket>();
  readonly #pool: MemoryPool;
  readonly #http1: HttpServer | undefined;
  readonly #turns: Turns;
  #cancelCheck: Cancel = () => {};
  /** Set while `start` is opening the port. */
  #starting: Promise<unknown> | undefined;
  /** Callbacks of the `close` calls that are waiting for the last connection to end. */
  readonly #onEmpty: (() => void)[] = [];

  constructor(given: GrpcServerOptions) {
    const options = checkOptions('new GrpcServer', given, optionChecks);
    this.#options = options;
    this.#tls = options.tls;
    this.#turns = new Turns(() => options.clock.now(), setImmediate);
    this.#pool = { used: 0, max: options.waitingBytesMax ?? waitingBytesMaxDefault };
    if (options.http1 === undefined) return;
    this.#http1 = process.getBuiltinModule('node:http').createServer(options.http1);
    // This server never listens, because we hand it its sockets. But Node.js enforces its request timeouts only after
    // the event `listening`.
    this.#http1.emit('listening');
  }

  /**
   * Listens on every address that the host name in `bind` resolves to, and resolves with the port. Port 0 picks a free
   * port. If listening fails, rejects with the system's error, such as EADDRINUSE.
   */
  start(bind: Address): Promise<{ readonly port: number }> {
    const starting = this.#start(bind).finally(() => (this.#starting = undefined));
    this.#starting = starting;
    return starting;
  }

  async #start(bind: Address): Promise<{ readonly port: number }> {
    const { host, port: wantedPort } = parseAddress(bind);
    const { listener, connectionsMax = connectionsMaxDefault } = this.#options;
    if (listener !== undefined) {
      const accept = (socket: Socket): void => this.#accept(socket);
      this.#port = await listener.listen(
        { host, port: wantedPort },
        { accept, protocols: this.#protocols, connectionsMax },
      );
      this.#scheduleCheck();
      return { port: this.#port.port };
    }

    // If port 0 was requested, the first address picks a port, and the other addresses use the same one.
    const addresses = isIP(host) === 0 ? (await lookup(host, { all: true })).map(({ address }) => address) : [host];
    const skippedErrors: unknown[] = [];
    let port = wantedPort;
    for (const address of addresses) {
      try {
        port = await this.#listen(address, port);
      } catch (cause) {
        // Skip addresses that this host lacks: `localhost` often resolves to ::1 even on systems without IPv6.
        if (!missingAddressCodes.includes((cause as NodeJS.ErrnoException).code ?? '')) {
          await this.#close(0);
          throw cause;
        }
        skippedErrors.push(cause);
      }
    }
    if (skippedErrors.length === addresses.length) throw skippedErrors[0];
    this.#scheduleCheck();
    return { port };
  }

  /**
   * Replaces the certificate for new connections, without affecting open ones. If `ca` is omitted, the previous `ca`
   * stays in effect. Works only on a server that was created with the option `tls`.
   */
  setTls(tls: GrpcServerTls): void {
    checkValue('setTls', 'tls', tls, tlsCheck);
    const next = { cert: tls.cert, key: tls.key, ca: tls.ca ?? this.#tls?.ca };
    for (const server of this.#servers) {
      if (!('setSecureContext' in server)) continue;
      server.setSecureContext(contextOf(next));
      // `setSecureContext` ignores the options that demand a client certificate, so set them on the server itself.
      if (next.ca) Object.assign(server, clientCheck);
    }
    this.#tls = next;
  }

  /** Whether a request to `http1` comes from a client that has proved to `listener` that it has the cluster key. */
  isKeyHolder({ socket }: IncomingMessage): boolean {
    return ofKeyHolders.has(socket) || this.#options.listener?.isKeyHolder(socket) === true;
  }

  /** Returns the calls that are in progress. */
  calls(): readonly GrpcCall[] {
    return [...this.#connections].flatMap((connection) => connection.calls());
  }

  /** Stops accepting connections and calls, waits up to `graceMs` for the open calls to end, and cancels the rest. */
  async close(graceMs: Millis): Promise<void> {
    checkValue('close', 'graceMs', graceMs ?? 0, is.either(amountCheck, is.number()));
    // Wait for a `start` in progress, or its port would open after we have closed. If it fails, its own caller gets the
    // error.
    if (this.#starting !== undefined) await this.#starting.catch(() => {});
    await this.#close(graceMs);
  }

  async #close(graceMs: Millis): Promise<void> {
    this.#cancelCheck();
    const { clock } = this.#options;
    const closed = this.#servers.map((server) => new Promise((resolve) => void server.close(resolve)));
    if (this.#port !== undefined) closed.push(this.#port.close());
    for (const connection of this.#connections) connection.shutDown();
    if (this.#connections.size > 0) {
      await new Promise<void>((resolve) => {
        const cancel = clock.wakeAt(clock.now() + (graceMs ?? 0), resolve);
        this.#onEmpty.push(() => {
          cancel();
          resolve();
        });
      });
    }

    // All connections have ended, or the grace period is over.
    for (const socket of this.#sockets) socket.destroy();
    this.#port?.abort();
    this.#http1?.close();
    await Promise.all(closed);
  }

  /**
   * The protocols to offer in the TLS handshake (ALPN), in order of preference. HTTP/2 must come first, because a proxy
   * offers both and then forwards gRPC calls over whichever protocol the server picks.
   */
  get #protocols(): string[] {
    return this.#http1 === undefined ? ['h2'] : ['h2', 'http/1.1'];
  }

  async #listen(host: string, port: number): Promise<number> {
    const accept = (socket: Socket): void => this.#accept(socket);
    const options = { ALPNProtocols: this.#protocols, handshakeTimeout: handshakeMs, noDelay: true };
    const server =
      this.#tls === undefined
        ? createServer({ noDelay: true }, accept)
        : createTlsServer({ ...contextOf(this.#tls), ...options }, accept);
    server.on('connection', (socket: Socket) => {
      this.#sockets.add(socket);
      socket.on('close', () => this.#sockets.delete(socket));
    });
    server.maxConnections = this.#options.connectionsMax ?? connectionsMaxDefault;
    // The client doesn't speak TLS, has no valid certificate, or is too slow. Destroy the socket ourselves, because
    // Node.js leaves it open after a handshake timeout.
    server.on('tlsClientError', (_: Error, socket: Socket) => void socket.destroy());
    // Without `exclusive`, the workers of `node:cluster` would share the port.
    server.listen({ host, port, exclusive: true });
    await once(server, 'listening');
    // A failure to accept one connection must not crash the process.
    server.on('error', () => {});
    this.#servers.push(server);
    return (server.address() as AddressInfo).port;
  }

  /** Serves a new socket. With the option `http1`, the client's first bytes decide between HTTP/2 and HTTP/1.1. */
  #accept(socket: Socket): void {
    const http1 = this.#http1;
    if (http1 === undefined) return this.#connect(socket);
    socket.on('error', () => {});
    socket.setTimeout(handshakeMs, () => socket.destroy());
    // An HTTP/2 client starts with a fixed preface. Peek at the first bytes, and put them back for the chosen protocol.
    socket.once('data', (bytes) => {
      socket.setTimeout(0);
      socket.removeAllListeners('timeout');
      socket.pause();
      socket.unshift(bytes);
      const start = bytes.subarray(0, preface.length);
      if (start.equals(preface.subarray(0, start.length))) this.#connect(socket);
      else http1.emit('connection', socket);
      socket.resume();
    });
  }

  #connect(socket: Socket): void {
    const connection = new GrpcConnection(socket, this.#options, {
      pool: this.#pool,
      turns: this.#turns,
      http1: this.#http1,
    });
    this.#connections.add(connection);
    socket.on('close', () => {
      this.#connections.delete(connection);
      if (this.#connections.size === 0) for (const notify of this.#onEmpty.splice(0)) notify();
    });
  }

  /** Checks all connections periodically, which detects a dead client within a minute. */
  #scheduleCheck(): void {
    const { clock } = this.#options;
    this.#cancelCheck = clock.wakeAt(clock.now() + checkIntervalMs, () => {
      for (const connection of this.#connections) connection.check();
      this.#scheduleCheck();
    });
  }
}

/** The TLS options that make the server demand a valid certificate from each client. */
const clientCheck = { requestCert: true, rejectUnauthorized: true };

function contextOf({ cert, key, ca }: GrpcServerTls) {
  return { cert, key, ...(ca && { ca, ...clientCheck }) };
}

/** The maximum number of concurrent calls on a connection. It is high because watches and lock waits stay open. */
const callsMax = 10_000;
/** A client that sends no frame is pinged after `pingAfterMs`, and disconnected after `silenceMs`. */
const pingAfterMs: Millis = 30_000;
const silenceMs: Millis = 50_000;
/** When more output than this is buffered in the socket, the connection stops reading and sending until it drains. */
const unreadBytesMax = 1_048_576;

/**
 * Connects one client's socket to its `Http2Connection`. It batches output, so that responses that become ready
 * together are sent in a single write.
 */
class GrpcConnection {
  readonly #socket: Socket;
  readonly #options: GrpcServerOptions;
  readonly #http2: Http2Connection;
  readonly #turns: Turns;
  readonly #callOptions: CallOptions;
  /** When the last complete frame was processed. */
  #lastFrameAt: Millis;
  /** The connection's frame count at `#lastFrameAt`. */
  #frames = 0;
  /** Whether received frames are waiting for the client's turn. The socket is paused meanwhile, as backpressure. */
  #isAwaitingTurn = false;
  /** Resolves when the most recently queued decompression has finished. */
  #lastDecompression: Promise<unknown> = Promise.resolve();
  /** Functions that each build and send a response, and are waiting for the client's turn. */
  readonly #lateResponses = new Queue<() => void>();
  #isFlushScheduled = false;

  constructor(
    socket: Socket,
    options: GrpcServerOptions,
    {
      pool,
      turns,
      http1,
    }: { readonly pool: MemoryPool; readonly turns: Turns; readonly http1: HttpServer | undefined },
  ) {
    const { clock } = options;
    this.#turns = turns;
    this.#socket = socket;
    this.#options = options;
    this.#lastFrameAt = clock.now();
    this.#http2 = new Http2Connection({
      now: () => clock.now(),
      pool,
      streamsMax: callsMax,
      accept: (stream) => this.#accept(stream, http1),
      onOutput: () => this.#onOutput(),
    });
    const { requestBytesMax, uploads, errorOf } = options;
    this.#callOptions = {
      peer: socket.remoteAddress ?? '',
      isKeyHolder: options.listener?.isKeyHolder(socket) === true,
      requestBytesMax,
      uploads,
      errorOf,
      memory: this.#http2.memory,
      later: this.#queueResponse,
      inTurn: this.#queueDecompression,
      isLate: () => this.#http2.isLate,
    };

    socket.on('data', (bytes) => {
      if (this.#http2.isOver) return;
      this.#http2.receive(bytes);
      if (this.#isAwaitingTurn) return;
      this.#isAwaitingTurn = true;
      this.#turns.run(socket.remoteAddress ?? '', this.#proceed);
      // `#proceed` has cleared the flag if it could process everything right away.
      if (this.#isAwaitingTurn) socket.pause();
    });
    socket.on('drain', () => {
      this.#http2.setBlocked(false);
      if (!this.#isAwaitingTurn) socket.resume();
    });
    socket.on('error', () => {});
    socket.on('close', () => this.#http2.close());
    this.#scheduleFlush(); // sends the server's initial SETTINGS frame
  }

  calls(): readonly GrpcCall[] {
    return this.#http2.handlers().filter((call): call is GrpcCall => call instanceof GrpcCall && !call.isOver);
  }

  /** Refuses new calls, and closes the connection once the open calls have ended. */
  shutDown(): void {
    this.#http2.shutDown();
  }

  /** Pings a silent client, and disconnects it if it stays silent. Also ends calls that the client has let stall. */
  check(): void {
    const silentMs = this.#options.clock.now() - this.#lastFrameAt;
    if (silentMs >= silenceMs) this.#socket.destroy();
    else if (silentMs >= pingAfterMs) this.#http2.ping();
    this.#http2.endStuck();
    for (const call of this.calls()) endIfStalled(call);
  }

  /** Processes received frames for up to about `turnMs`. Returns true if no frames are left. */
  readonly #proceed = (): boolean => {
    const isDone = this.#http2.proceed();
    const { frames, isOver } = this.#http2;
    if (frames > this.#frames) this.#lastFrameAt = this.#options.clock.now();
    this.#frames = frames;
    if (isOver) this.#scheduleFlush();
    if (isDone) {
      this.#isAwaitingTurn = false;
      if (this.#socket.isPaused() && !this.#socket.writableNeedDrain) this.#socket.resume();
    }
    return isDone;
  };

  #accept(stream: Http2Stream, http1: HttpServer | undefined): StreamHandlers {
    if (http1 !== undefined && !hasGrpcType(stream.headers)) return new HttpExchange(stream, http1, this.#callOptions);
    const call = new GrpcCall(stream, this.#callOptions);
    call.serve(this.#route);
    return call;
  }

  /** Starts the method that the call's path names. */
  readonly #route: GrpcMethod = (call) => {
    const method = this.#options.methods.get(call.path);
    if (method !== undefined) return method(call);
    throw new StatusError({ code: status.UNIMPLEMENTED, details: `${call.path} is not supported` });
  };

  /** Runs `make`, which builds and sends a response, in this client's turn and after the responses queued earlier. */
  readonly #queueResponse = (make: () => void): void => {
    const isFirst = this.#lateResponses.first === undefined;
    this.#lateResponses.push(make);
    if (isFirst) this.#turns.run(this.#socket.remoteAddress ?? '', this.#makeLateResponses);
  };

  /** Builds queued responses for up to about `turnMs`. Returns true if none are left. */
  readonly #makeLateResponses = (): boolean => {
    const { clock } = this.#options;
    const until = clock.now() + turnMs;
    for (let { first } = this.#lateResponses; first !== undefined; { first } = this.#lateResponses) {
      this.#lateResponses.shift();
      first();
      if (clock.now() >= until) break;
    }
    return this.#lateResponses.first === undefined;
  };

  /** Runs `unpack` after the connection's earlier decompressions, so that only one runs at a time. */
  readonly #queueDecompression = (unpack: () => Promise<Buffer>): Promise<Buffer> => {
    const unpacked = this.#lastDecompression.then(unpack);
    this.#lastDecompression = unpacked.catch(() => {});
    return unpacked;
  };

  #onOutput(): void {
    if (this.#http2.output.length >= outputBytes) this.#flush();
    else this.#scheduleFlush();
  }

  /** Defers the write to `process.nextTick`, so that the output produced until then is sent together. */
  #scheduleFlush(): void {
    if (this.#isFlushScheduled) return;
    this.#isFlushScheduled = true;
    process.nextTick(() => {
      this.#isFlushScheduled = false;
      this.#flush();
    });
  }

  /** Writes the pending output to the socket, and ends the socket if the HTTP/2 connection is over. */
  #flush(): void {
    const socket = this.#socket;
    const { output, isOver } = this.#http2;
    if (socket.destroyed || socket.writableEnded) return;
    if (output.length > 0) socket.write(output.take());
    // If the socket has buffered nothing, the kernel has copied all the bytes, so the output buffer is free again.
    if (socket.writableLength === 0) output.reuse();
    if (isOver) socket.end();
    else if (socket.writableLength > unreadBytesMax) {
      // Apply backpressure: stop taking requests from a client that doesn't read its responses.
      socket.pause();
      this.#http2.setBlocked(true);
    }
  }
}
