import { lookup } from 'node:dns/promises';
import { once } from 'node:events';
import type { RequestListener, Server as HttpServer } from 'node:http';
import { createServer, isIP, type AddressInfo, type Server, type Socket } from 'node:net';
import { createServer as createTlsServer, type Server as TlsServer } from 'node:tls';
import { parseAddress, type Address, type Cancel, type Clock, type Millis } from '@grp/core';
import {
  checkOptions,
  checkValue,
  is,
  required,
  secret,
  type ClientListener,
  type ClientPort,
  type OptionChecks,
} from '@grp/core/edge';
import { type CallHandlers, type CallOptions, GrpcCall, hasGrpcType } from './call.ts';
import { HttpExchange } from './http-exchange.ts';
import { type GrpcStatus, StatusError, status } from './status.ts';
import { Http2Connection, outputBytes, turnMs } from './http2/connection.ts';
import { preface } from './http2/frames.ts';
import { Queue, type Http2Stream, type MemoryPool, type StreamHandlers } from './http2/stream.ts';

/** The certificate of a server, in PEM. */
export interface GrpcServerTls {
  readonly cert: Buffer;
  readonly key: Buffer;
  /** With it, clients must show a certificate that it has signed. */
  readonly ca?: Buffer | undefined;
}

/** Starts to serve a call. An error ends the call. */
export type GrpcMethod = (call: GrpcCall) => CallHandlers;
/** Methods by their path: `/package.Service/Method`. */
export type GrpcMethods = ReadonlyMap<string, GrpcMethod>;

/** Options of `GrpcServer`. */
export interface GrpcServerOptions {
  readonly clock: Clock;
  readonly tls?: GrpcServerTls | undefined;
  /** The listener of a node. With it, the server opens no socket of its own, and the listener does TLS. */
  readonly listener?: ClientListener<Socket> | undefined;
  /** The largest message that a client may send. */
  readonly requestBytesMax: number;
  /** The most open connections (default 10,000). Further ones are closed. */
  readonly connectionsMax?: number;
  /** The most memory for requests and responses of all clients that wait (default 256 MiB). */
  readonly waitingBytesMax?: number;
  readonly methods: GrpcMethods;
  /** Responds to requests of HTTP/1.1, and to those of HTTP/2 that are not gRPC. Without it, they are refused. */
  readonly http1?: RequestListener | undefined;
  /**
   * The status for the error of a failed call. Not used for a `StatusError`, which has its own.
   * @param peer the client's IP address
   */
  readonly errorOf: (cause: unknown, path: string, peer?: string) => GrpcStatus;
}

const tlsCheck = secret(is.recordOf(is.anything));
const amountCheck = is.numeric(is.number({ min: 0, max: Infinity }));

const optionChecks: OptionChecks<GrpcServerOptions> = {
  clock: required(is.objectWith('now', 'wakeAt')),
  tls: tlsCheck,
  listener: is.objectWith('listen'),
  requestBytesMax: amountCheck,
  connectionsMax: amountCheck,
  waitingBytesMax: amountCheck,
  methods: required(is.objectWith('get')),
  http1: is.function,
  errorOf: is.function,
};

const connectionsMaxDefault = 10_000;
const waitingBytesMaxDefault = 268_435_456;
const handshakeMs: Millis = 10_000;
/** Errors of a host that has no such address. */
const missingAddress = ['EADDRNOTAVAIL', 'EAFNOSUPPORT'];
const checkIntervalMs: Millis = 10_000;

/** A gRPC server over HTTP/2, with or without TLS. */
export class GrpcServer {
  readonly #options: GrpcServerOptions;
  /** One for each address of the host's name. */
  readonly #servers: (Server | TlsServer)[] = [];
  /** Instead of `#servers`, with the option `listener`. */
  #port: ClientPort | undefined;
  #tls: GrpcServerTls | undefined;
  readonly #connections = new Set<GrpcConnection>();
  /** All sockets, also those that have sent nothing. */
  readonly #sockets = new Set<Socket>();
  readonly #pool: MemoryPool;
  readonly #http1: HttpServer | undefined;
  readonly #turns: Turns;
  #cancelCheck: Cancel = () => {};
  /** Set while `start` is opening the port. */
  #starting: Promise<unknown> | undefined;
  /** One for each `close` that waits. */
  readonly #onEmpty: (() => void)[] = [];

  constructor(given: GrpcServerOptions) {
    const options = checkOptions('new GrpcServer', given, optionChecks);
    this.#options = options;
    this.#tls = options.tls;
    this.#turns = new Turns(() => options.clock.now(), setImmediate);
    this.#pool = { used: 0, max: options.waitingBytesMax ?? waitingBytesMaxDefault };
    if (options.http1 === undefined) return;
    this.#http1 = process.getBuiltinModule('node:http').createServer(options.http1);
    this.#http1.emit('listening'); // from now on, it ends slow requests
  }

  /** Listens on all addresses of the host's name. Port 0 takes a free one. Rejects with the error of the system. */
  start(bind: Address): Promise<{ readonly port: number }> {
    const starting = this.#start(bind).finally(() => (this.#starting = undefined));
    this.#starting = starting;
    return starting;
  }

  async #start(bind: Address): Promise<{ readonly port: number }> {
    const { host, port: wanted } = parseAddress(bind);
    const { listener, connectionsMax = connectionsMaxDefault } = this.#options;
    if (listener !== undefined) {
      const accept = (socket: Socket): void => this.#accept(socket);
      this.#port = await listener.listen(
        { host, port: wanted },
        { accept, protocols: this.#protocols, connectionsMax },
      );
      this.#check();
      return { port: this.#port.port };
    }
    const addresses = isIP(host) === 0 ? (await lookup(host, { all: true })).map(({ address }) => address) : [host];
    const missing: unknown[] = [];
    let port = wanted;
    for (const address of addresses) {
      try {
        port = await this.#listen(address, port);
      } catch (cause) {
        // `localhost` often has an address of IPv6 on systems without IPv6.
        if (!missingAddress.includes((cause as NodeJS.ErrnoException).code ?? '')) {
          await this.#close(0);
          throw cause;
        }
        missing.push(cause);
      }
    }
    if (missing.length === addresses.length) throw missing[0];
    this.#check();
    return { port };
  }

  /**
   * Sets the certificate for new connections. Open ones stay. Only for a server with the option `tls`. Without `ca`, the
   * previous one stays.
   */
  setTls(tls: GrpcServerTls): void {
    checkValue('setTls', 'tls', tls, tlsCheck);
    const next = { cert: tls.cert, key: tls.key, ca: tls.ca ?? this.#tls?.ca };
    for (const server of this.#servers) {
      if (!('setSecureContext' in server)) continue;
      server.setSecureContext(contextOf(next));
      if (next.ca) Object.assign(server, clientCheck); // it is no part of the context
    }
    this.#tls = next;
  }

  /** The calls that have not ended. */
  calls(): readonly GrpcCall[] {
    return [...this.#connections].flatMap((connection) => connection.calls());
  }

  /** Waits up to `graceMs` for calls to end, then cancels them. */
  async close(graceMs: Millis): Promise<void> {
    checkValue('close', 'graceMs', graceMs ?? 0, is.either(amountCheck, is.number()));
    // A port that is still being opened would otherwise stay open. The caller of `start` gets its error.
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
    for (const socket of this.#sockets) socket.destroy();
    this.#port?.abort();
    this.#http1?.close();
    await Promise.all(closed);
  }

  /** A proxy offers both, and passes gRPC on in the protocol that the server picks. So HTTP/2 comes first. */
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
    // A client without TLS or without a valid certificate. After `handshakeMs`, Node.js leaves the socket open.
    server.on('tlsClientError', (_: Error, socket: Socket) => void socket.destroy());
    server.listen({ host, port, exclusive: true }); // a worker of node:cluster would otherwise share the port
    await once(server, 'listening');
    // A connection that the system could not accept must not end the process.
    server.on('error', () => {});
    this.#servers.push(server);
    return (server.address() as AddressInfo).port;
  }

  #accept(socket: Socket): void {
    const http1 = this.#http1;
    if (http1 === undefined) return this.#connect(socket);
    socket.on('error', () => {});
    socket.setTimeout(handshakeMs, () => socket.destroy());
    // The first bytes tell the protocol.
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

  /** Finds lost clients within a minute. */
  #check(): void {
    const { clock } = this.#options;
    this.#cancelCheck = clock.wakeAt(clock.now() + checkIntervalMs, () => {
      for (const connection of this.#connections) connection.check();
      this.#check();
    });
  }
}

const clientCheck = { requestCert: true, rejectUnauthorized: true };

function contextOf({ cert, key, ca }: GrpcServerTls) {
  return { cert, key, ...(ca && { ca, ...clientCheck }) };
}

/** The time for all connections of one address before others have their turn. */
const addressMs: Millis = 1;
/** The time for all clients before the rest of the process has its turn. */
const allMs: Millis = 2;

interface Turn {
  usedMs: Millis;
  readonly waiting: Queue<() => boolean>;
  /** What has had a turn and is not done. It comes after `waiting`, so that small requests do not wait for large ones. */
  readonly unfinished: Queue<() => boolean>;
}

/** Clients take turns by their addresses, so that one with many connections does not hold up the others. */
export class Turns {
  readonly #now: () => Millis;
  /** Runs a function after other events. */
  readonly #later: (run: () => void) => void;
  readonly #turns = new Map<string, Turn>();
  #usedMs: Millis = 0;

  constructor(now: () => Millis, later: (run: () => void) => void) {
    this.#now = now;
    this.#later = later;
  }

  /** Calls `work` until it returns true: now, if the address still has time. */
  run(address: string, work: () => boolean): void {
    let turn = this.#turns.get(address);
    if (turn === undefined) {
      turn = { usedMs: 0, waiting: new Queue(), unfinished: new Queue() };
      if (this.#turns.size === 0) this.#later(() => this.#next());
      this.#turns.set(address, turn);
    }
    turn.waiting.push(work);
    this.#serveAll(turn);
  }

  #next(): void {
    this.#usedMs = 0;
    for (const [address, turn] of Array.from(this.#turns)) {
      if (this.#usedMs >= allMs) break;
      turn.usedMs = 0;
      // At least one of each, however many others there are, and however long one of them takes.
      for (const queue of [turn.waiting, turn.unfinished]) {
        if (queue.first !== undefined) this.#serve(turn, queue, queue.first);
      }
      this.#serveAll(turn);
      this.#turns.delete(address);
      if (nextOf(turn) !== undefined) this.#turns.set(address, turn); // now it is the last
    }
    if (this.#turns.size > 0) this.#later(() => this.#next());
  }

  #serveAll(turn: Turn): void {
    for (let next = nextOf(turn); next !== undefined; next = nextOf(turn)) {
      if (turn.usedMs >= addressMs || this.#usedMs >= allMs) return;
      this.#serve(turn, ...next);
    }
  }

  #serve(turn: Turn, queue: Turn['waiting'], work: () => boolean): void {
    const from = this.#now();
    queue.shift();
    if (!work()) turn.unfinished.push(work);
    const used = this.#now() - from;
    turn.usedMs += used;
    this.#usedMs += used;
  }
}

function nextOf({ waiting, unfinished }: Turn): readonly [Turn['waiting'], () => boolean] | undefined {
  const queue = waiting.first === undefined ? unfinished : waiting;
  return queue.first && [queue, queue.first];
}

/** The most calls on a connection. Most of them wait for a lock or watch something. */
const callsMax = 10_000;
const pingAfterMs: Millis = 30_000;
const silenceMs: Millis = 50_000;
/** The most output that may wait for the client's host. */
const unreadBytesMax = 1_048_576;

/** The connection of one client. All output of one turn of the event loop is written together. */
class GrpcConnection {
  readonly #socket: Socket;
  readonly #options: GrpcServerOptions;
  readonly #http2: Http2Connection;
  readonly #turns: Turns;
  readonly #callOptions: CallOptions;
  /** When the last whole frame has arrived. */
  #heardAt: Millis;
  #frames = 0;
  /** Whether received frames wait for their turn. */
  #isBusy = false;
  #unpacked: Promise<unknown> = Promise.resolve();
  /** Responses that are made when it is this client's turn. */
  readonly #late = new Queue<() => void>();
  #isScheduled = false;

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
    this.#heardAt = clock.now();
    this.#http2 = new Http2Connection({
      now: () => clock.now(),
      pool,
      streamsMax: callsMax,
      accept: (stream) => this.#accept(stream, http1),
      onOutput: () => this.#onOutput(),
    });
    const { requestBytesMax, errorOf } = options;
    const { memory } = this.#http2;
    const isLate = (): boolean => this.#http2.isLate;
    const [inTurn, later, peer] = [this.#inTurn, this.#later, socket.remoteAddress ?? ''];
    this.#callOptions = { peer, requestBytesMax, errorOf, memory, later, inTurn, isLate };
    socket.on('data', (bytes) => {
      if (this.#http2.isOver) return;
      this.#http2.receive(bytes);
      if (this.#isBusy) return;
      this.#isBusy = true;
      this.#turns.run(socket.remoteAddress ?? '', this.#proceed);
      if (this.#isBusy) socket.pause();
    });
    socket.on('drain', () => {
      this.#http2.setBlocked(false);
      if (!this.#isBusy) socket.resume();
    });
    socket.on('error', () => {});
    socket.on('close', () => this.#http2.close());
    this.#schedule();
  }

  calls(): readonly GrpcCall[] {
    return this.#http2.handlers().filter((call): call is GrpcCall => call instanceof GrpcCall && !call.isOver);
  }

  /** Accepts no new calls, and ends the connection after the last one. */
  shutDown(): void {
    this.#http2.shutDown();
  }

  /** Sends a ping to a silent client, and ends the connection if it does not respond. */
  check(): void {
    const silentMs = this.#options.clock.now() - this.#heardAt;
    if (silentMs >= silenceMs) this.#socket.destroy();
    else if (silentMs >= pingAfterMs) this.#http2.ping();
    this.#http2.endStuck();
  }

  readonly #proceed = (): boolean => {
    const isAll = this.#http2.proceed();
    const { frames, isOver } = this.#http2;
    if (frames > this.#frames) this.#heardAt = this.#options.clock.now();
    this.#frames = frames;
    if (isOver) this.#schedule();
    if (isAll) {
      this.#isBusy = false;
      if (this.#socket.isPaused() && !this.#socket.writableNeedDrain) this.#socket.resume();
    }
    return isAll;
  };

  #accept(stream: Http2Stream, http1: HttpServer | undefined): StreamHandlers {
    if (http1 !== undefined && !hasGrpcType(stream.headers)) return new HttpExchange(stream, http1, this.#callOptions);
    const call = new GrpcCall(stream, this.#callOptions);
    call.serve(this.#begin);
    return call;
  }

  readonly #begin: GrpcMethod = (call) => {
    const method = this.#options.methods.get(call.path);
    if (method !== undefined) return method(call);
    throw new StatusError({ code: status.UNIMPLEMENTED, details: `${call.path} is not supported` });
  };

  readonly #later = (make: () => void): void => {
    const isFirst = this.#late.first === undefined;
    this.#late.push(make);
    if (isFirst) this.#turns.run(this.#socket.remoteAddress ?? '', this.#makeSome);
  };

  readonly #makeSome = (): boolean => {
    const { clock } = this.#options;
    const until = clock.now() + turnMs;
    for (let { first } = this.#late; first !== undefined; { first } = this.#late) {
      this.#late.shift();
      first();
      if (clock.now() >= until) break;
    }
    return this.#late.first === undefined;
  };

  readonly #inTurn = (unpack: () => Promise<Buffer>): Promise<Buffer> => {
    const unpacked = this.#unpacked.then(unpack);
    this.#unpacked = unpacked.catch(() => {});
    return unpacked;
  };

  #onOutput(): void {
    if (this.#http2.output.length >= outputBytes) this.#flush();
    else this.#schedule();
  }

  /** Writes after all promises that this callback has settled, so that their responses are sent together. */
  #schedule(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    process.nextTick(() => {
      this.#isScheduled = false;
      this.#flush();
    });
  }

  #flush(): void {
    const socket = this.#socket;
    const { output, isOver } = this.#http2;
    if (socket.destroyed || socket.writableEnded) return;
    if (output.length > 0) socket.write(output.take());
    if (socket.writableLength === 0) output.reuse(); // the system has its own copy
    if (isOver) socket.end();
    else if (socket.writableLength > unreadBytesMax) {
      // A client that does not read the responses cannot send further requests.
      socket.pause();
      this.#http2.setBlocked(true);
    }
  }
}
