import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import type { IncomingMessage, Server, ServerResponse } from 'node:http';
import type { Server as TlsServer } from 'node:https';
import type { Socket } from 'node:net';
import { finished } from 'node:stream/promises';
import { setTimeout as pause } from 'node:timers/promises';
import {
  causeText,
  defineConfig,
  Events,
  freeMemory,
  GrpError,
  setting,
  systemClock,
  type Clock,
  type Closable,
  type ConfigOf,
  type IterateOptions,
  type Listenable,
  type Logger,
  type OpenOptions,
} from '@grp/core';
import {
  callbackError,
  checkOptions,
  checkValue,
  Ending,
  guardedLogger,
  is,
  openChecks,
  reporterOf,
  required,
  secret,
  type ClientListener,
  type ClientPort,
  type OptionChecks,
  type Report,
} from '@grp/core/edge';
import { Access, type AccessKey } from './access.ts';
import { checkKey, type S3Response, type Call, type S3 } from './calls.ts';
import { isClock, isStore } from './checks.ts';
import { corsHeaders } from './cors.ts';
import { S3Error, s3ErrorOf } from './errors.ts';
import { UploadExpiry } from './expiry.ts';
import { Md5Thread } from './md5.ts';
import { isRead, resolveOperation } from './operations.ts';
import { Payload } from './payload.ts';
import type { ObjectStore } from './ports.ts';
import {
  parseAuthorization,
  checkSignature,
  decoded,
  headersFor,
  headerText,
  parametersFor,
  type Signer,
  type SigningKeys,
} from './signature.ts';
import { xmlDeclaration, xmlDocument } from './xml.ts';

/** Limits of the S3 server. */
export const s3Config = defineConfig({
  /** Requests at the same time. More get SlowDown. An upload needs up to 12 MiB of memory. */
  requestsMax: setting(256, 'count', [1, 100_000]),
  /** Connections of clients. Further ones are closed. */
  connectionsMax: setting(2_048, 'count', [1, 1_000_000]),
  /** How long a client may send or read nothing before it is disconnected. */
  stallMs: setting(60_000, 'ms', [1_000, 3_600_000]),
  /** How long an incomplete multipart upload is kept without a new part. */
  uploadKeepMs: setting(604_800_000, 'ms', [1_000, 31_536_000_000]),
});

/** What an S3 server needs. */
export interface S3ServerOptions extends OpenOptions {
  /** If one of its functions throws anything but a `GrpError`, the client gets the status 500, and `onError` the error. */
  readonly store: ObjectStore;
  /** Default: the system's. */
  readonly clock?: Clock | undefined;
  readonly config?: Partial<ConfigOf<typeof s3Config.table>> | undefined;
  /** Names of this server: `BUCKET.NAME` is then the host of a bucket. `localhost` always is one. */
  readonly domains?: readonly string[] | undefined;
  /** In PEM. Without them, the server speaks plain HTTP. */
  readonly tls?: { readonly cert: string | Buffer; readonly key: string | Buffer } | undefined;
  /** The listener of a node. With it, the server opens no socket of its own, and the listener does TLS. */
  readonly listener?: ClientListener<Socket> | undefined;
}

// Node.js gets the whole object, so it may have further options of TLS.
const isTls = secret(
  is.such('an object with cert and key in PEM', (value) => {
    const { cert, key, pfx } = (value ?? {}) as Readonly<Record<string, unknown>>;
    return Boolean((cert && key) || pfx);
  }),
);

const serverChecks: OptionChecks<S3ServerOptions> = {
  ...openChecks,
  store: required(isStore),
  clock: isClock,
  config: is.recordOf(is.anything),
  domains: is.listOf(is.string),
  tls: isTls,
  listener: is.objectWith('listen'),
};

const isHost = is.such('a host name or an IP address', (host) => typeof host === 'string' && host.length <= 255);
/** Programs take it from the environment as digits. */
const isPort = is.such('a port from 0 to 65535', (value) => /^\d{1,5}$/.test(String(value)) && Number(value) <= 65_535);

/** What an S3 server reports. */
export interface S3Event {
  /** A request has ended. */
  readonly type: 'request';
  /** The header `x-amz-request-id` of its response. */
  readonly id: string;
  readonly method: string;
  /** Without the parameters, which can contain a signature. */
  readonly path: string;
  readonly status: number;
}

/** Bucket and key, from `/BUCKET/KEY` or from the host `BUCKET.DOMAIN`. */
function parseTarget(
  path: string,
  hostHeader: string,
  domains: readonly string[],
): { readonly bucket: string; readonly key: string; readonly isHost?: true } {
  const host = hostHeader.replace(/:\d+$/, '').toLowerCase();
  const domain = domains.find((name) => host.endsWith(`.${name}`));
  const rest = decoded(path.slice(1));
  if (domain !== undefined) return { bucket: host.slice(0, -domain.length - 1), key: rest, isHost: true };
  const at = rest.indexOf('/');
  return at === -1 ? { bucket: rest, key: '' } : { bucket: rest.slice(0, at), key: rest.slice(at + 1) };
}

/** Content that is read after an error, so that the client reads the response instead of failing to send. */
const drainMs = 1_000;
const keyPollMs = 1_000;
const expiryMs = 3_600_000;
/** Clients wait 30 s or more for the next byte of a response. */
const silenceMsMax = 10_000;
/** A timer of Node.js with a longer time ends at once. */
const timerMsMax = 2_147_483_647;

interface Refusal {
  readonly status: number;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: string;
}

/** Counts of the server since its start. */
export interface S3Status {
  readonly running: number;
  readonly requests: readonly (readonly [kind: { readonly method: string; readonly status: string }, count: number])[];
}

/** Responds to requests of S3 clients with the files of a store. */
export class S3Server implements Closable, Listenable<S3Event> {
  readonly access: Access;
  /** Calls the listener for each event with this name, until the returned function is called. */
  readonly on: Listenable<S3Event>['on'];
  readonly #ending = new Ending();
  /** Resolves after `close`. It never rejects. */
  readonly closed: Promise<Error | undefined> = this.#ending.closed;
  readonly #events: Events<S3Event>;
  readonly #report: Report;
  readonly #s3: S3;
  readonly #config: ConfigOf<typeof s3Config.table>;
  readonly #logger: Logger;
  readonly #domains: readonly string[];
  readonly #server: Server;
  readonly #hasTls: boolean;
  readonly #listener: ClientListener<Socket> | undefined;
  #port: ClientPort | undefined;
  readonly #requests = new Map<string, number>();
  readonly #closed = new AbortController();
  readonly #signingKeys: SigningKeys = new Map();
  readonly #md5Thread = new Md5Thread();
  /** The id of the key of each request that runs. */
  readonly #signed = new Map<ServerResponse, string>();
  #running = 0;

  /** @throws GrpError ARGUMENT_INVALID, OPTION_UNKNOWN, CONFIG_INVALID */
  constructor(given: S3ServerOptions) {
    const checked = checkOptions('new S3Server', given, serverChecks, { meant: { cert: 'tls', https: 'tls' } });
    const { store, clock = systemClock(), config, domains = [], listener, signal, onError } = checked;
    const tls = listener === undefined ? checked.tls : undefined;
    signal?.throwIfAborted();
    this.#report = reporterOf({ onError });
    this.#events = new Events((cause) => this.#report(callbackError('A listener', cause)), ['request']);
    this.on = this.#events.on.bind(this.#events);
    this.access = new Access(store, clock);
    this.#config = s3Config.resolve(config);
    this.#s3 = { store, access: this.access, clock, silenceMsMax: Math.min(silenceMsMax, this.#config.stallMs / 2) };
    this.#hasTls = tls !== undefined;
    this.#listener = listener;
    this.#logger = guardedLogger(checked.logger);
    this.#domains = [...domains.map((name) => name.toLowerCase()), 'localhost'];
    // Large objects take longer than the usual limit for a request, so only connections without data are closed.
    const options = { requestTimeout: 0, keepAliveTimeout: this.#config.stallMs, noDelay: true };
    this.#server =
      tls === undefined
        ? process.getBuiltinModule('node:http').createServer(options)
        : process.getBuiltinModule('node:https').createServer({ ...options, ...tls });
    this.#server.maxConnections = this.#config.connectionsMax;
    this.#server.setTimeout(this.#config.stallMs);
    this.#server.on('request', (request, response) => void this.#respond(request, response, () => {}));
    this.#server.on('checkContinue', (request: IncomingMessage, response: ServerResponse) => {
      void this.#respond(request, response, () => response.writeContinue());
    });
  }

  /** Resolves with the port. */
  async listen(host: string, port: number): Promise<number> {
    if (host !== undefined) checkValue('listen', 'host', host, isHost);
    checkValue('listen', 'port', port, isPort);
    if (this.#listener !== undefined) {
      const accept = (socket: Socket): void => void this.#server.emit('connection', socket);
      const service = { accept, protocols: ['http/1.1'], connectionsMax: this.#config.connectionsMax };
      this.#port = await this.#listener.listen({ host, port }, service);
      this.#server.emit('listening'); // from now on, it ends slow requests
      this.#begin();
      return this.#port.port;
    }
    await once(this.#server.listen({ host, port }), 'listening');
    // For example, the process has no descriptor for a new connection. The server continues.
    this.#server.on('error', (cause) => this.#report(callbackError('Accepting a connection', cause)));
    this.#begin();
    return (this.#server.address() as { readonly port: number }).port;
  }

  /** New connections get this certificate. Does nothing on a server that speaks plain HTTP. */
  setTls(tls: NonNullable<S3ServerOptions['tls']>): void {
    checkValue('setTls', 'tls', tls, isTls);
    const { cert, key } = tls;
    if (this.#hasTls) (this.#server as TlsServer).setSecureContext({ cert, key });
  }

  /** The events from now on. The iteration ends when the server does. */
  events(options?: IterateOptions): AsyncIterableIterator<S3Event> {
    return this.#events.iterate(options);
  }

  status(): S3Status {
    const requests = [...this.#requests].map(([kind, count]) => {
      const [method = '', status = ''] = kind.split(' ');
      return [{ method, status }, count] as const;
    });
    return { running: this.#running, requests };
  }

  /** Accepts no more connections, and closes each after its present request, at the latest after `graceMs`. */
  async close(graceMs = 0): Promise<void> {
    checkValue('close', 'graceMs', graceMs, is.number({ min: -Infinity, max: Infinity }));
    this.#closed.abort();
    const closed = Promise.all([new Promise((resolve) => this.#server.close(resolve)), this.#port?.close()]);
    if (graceMs > 0) await Promise.race([closed, pause(Math.min(graceMs, timerMsMax), undefined, { ref: false })]);
    this.#server.closeAllConnections();
    this.#port?.abort();
    await closed;
    await this.#ending.end(async () => {
      await this.#md5Thread.close();
      this.#events.close();
    });
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  #begin(): void {
    void this.#expire();
    void this.#endRevoked();
  }

  /** Ends long uploads and downloads whose key was removed, on whichever server. */
  async #endRevoked(): Promise<void> {
    const { signal } = this.#closed;
    while (!signal.aborted) {
      const before = [...this.#signed];
      await pause(keyPollMs, undefined, { signal, ref: false }).catch(() => {});
      for (const [response, id] of before) {
        if (signal.aborted || !this.#signed.has(response)) continue;
        // If the store cannot respond now, the next poll tries again.
        if ((await this.access.key(id).catch(() => null)) === undefined) response.destroy();
      }
    }
  }

  /** Looks for abandoned uploads now and every hour. All servers do it, which does no harm. */
  async #expire(): Promise<void> {
    const { signal } = this.#closed;
    const expiry = new UploadExpiry(this.#s3, this.#config.uploadKeepMs);
    while (!signal.aborted) {
      try {
        await expiry.sweep();
      } catch (cause) {
        // After a `GrpError`, the store has no majority at the moment.
        if (!(cause instanceof GrpError)) this.#report(callbackError('Deleting abandoned uploads', cause));
      }
      await pause(expiryMs, undefined, { signal, ref: false }).catch(() => {});
    }
  }

  async #respond(request: IncomingMessage, response: ServerResponse, onRead: () => void): Promise<void> {
    const id = randomUUID();
    const gone = new AbortController();
    response.once('close', () => {
      if (!response.writableFinished) gone.abort();
      if (this.#closed.signal.aborted) request.socket.destroySoon();
    });
    // The time in which the server works is no silence of the client.
    response.on('timeout', () => {
      const isClientsTurn = (!request.complete && request.readableLength === 0) || request.socket.writableLength > 0;
      if (isClientsTurn) request.socket.destroy();
      else request.socket.setTimeout(this.#config.stallMs);
    });
    // The body reports its errors to its reader; without one, nobody needs them.
    request.on('error', () => {});
    response.setHeader('x-amz-request-id', id);
    this.#running++;
    try {
      if (this.#running > this.#config.requestsMax) throw new S3Error('SlowDown', 'The server has too many requests.');
      const reply = await this.#call(request, response, onRead, gone.signal);
      await this.#send(response, reply);
      if (reply.lateBody !== undefined) {
        const refusal = (cause: unknown): string => this.#refusal(request, cause, id, gone.signal).body;
        await this.#sendLate(response, reply.lateBody.catch(refusal));
      }
    } catch (cause) {
      // A write can fail before the connection is closed.
      if (!gone.signal.aborted && !request.socket.errored) {
        await this.#refuse(request, response, this.#refusal(request, cause, id, gone.signal));
      }
    } finally {
      this.#running--;
      this.#signed.delete(response);
      // Node.js accepts only known methods, so there are few kinds.
      const kind = `${request.method} ${response.statusCode}`;
      this.#requests.set(kind, (this.#requests.get(kind) ?? 0) + 1);
      if (this.#events.listenerCount > 0) {
        const [path = ''] = (request.url ?? '').split('?', 1);
        this.#events.emit({ type: 'request', id, method: request.method ?? '', path, status: response.statusCode });
      }
    }
  }

  async #call(
    request: IncomingMessage,
    response: ServerResponse,
    onRead: () => void,
    signal: AbortSignal,
  ): Promise<S3Response> {
    const { method = '', rawHeaders } = request;
    const url = headerText(request.url ?? '/');
    const [path = ''] = url.split('?', 1);
    let { headers } = request;
    const { isHost, ...target } = parseTarget(path, headers.host ?? '', this.#domains);
    if (method === 'OPTIONS' || headers.origin !== undefined) {
      const allowed = corsHeaders(await this.access.bucket(target.bucket), method, headers);
      if (method === 'OPTIONS') return { status: 200, headers: allowed };
      // Also for errors, so that the page can read them.
      for (const [name, value] of Object.entries(allowed)) response.setHeader(name, value);
    }
    const sent = { method, url, rawHeaders, hostBucket: isHost && target.bucket };
    const nowMs = this.#s3.clock.wallMs();
    const authorization = parseAuthorization(sent, nowMs);
    let accessKey: AccessKey | undefined;
    let signer: Signer | undefined;
    if (authorization !== undefined) {
      const key = await this.access.key(authorization.keyId);
      if (key === undefined) throw new S3Error('InvalidAccessKeyId', `There is no key ${authorization.keyId}.`);
      signer = checkSignature(sent, authorization, key.secret, this.#signingKeys);
      accessKey = key;
      this.#signed.set(response, key.id);
      if (authorization.isPresigned) headers = headersFor(sent, authorization, headers);
    }
    checkKey(target.key);
    const body = request.iterator({ destroyOnReturn: false }) as AsyncIterable<Buffer>;
    const payload = new Payload({ body, headers, authorization, signer, onRead, md5Thread: this.#md5Thread });
    const call: Call = {
      method,
      ...target,
      url: this.#originOf(headers) + path,
      query: parametersFor(sent, authorization),
      headers,
      payload,
      user: accessKey?.user ?? '',
      createsBuckets: accessKey?.createsBuckets !== false,
      nowMs,
      signal,
    };
    return this.#run(call, accessKey);
  }

  /** The scheme and the host that the client has used, also behind a proxy. */
  #originOf(headers: IncomingMessage['headers']): string {
    const isSecure = this.#listener?.isSecure ?? this.#hasTls;
    const scheme = isSecure || headers['x-forwarded-proto'] === 'https' ? 'https' : 'http';
    return `${scheme}://${headers.host ?? 'localhost'}`;
  }

  async #run(call: Call, accessKey: AccessKey | undefined): Promise<S3Response> {
    const operation = resolveOperation(call);
    if (accessKey?.readOnly === true && !isRead(call)) {
      throw new S3Error('AccessDenied', `The key ${accessKey.id} can only read.`);
    }
    if (operation.hasContent !== true && !isRead(call)) await call.payload.expectNothing();

    const reply = await operation.run(this.#s3, call);
    call.payload.free();
    return reply;
  }

  async #send(response: ServerResponse, { status, headers = {}, body, lateBody }: S3Response): Promise<void> {
    response.statusCode = status ?? 200;
    // The client then sends its next request to another server.
    if (this.#closed.signal.aborted) response.setHeader('connection', 'close');
    for (const [name, value] of Object.entries(headers)) response.setHeader(name, value);
    if (typeof body === 'string' || lateBody !== undefined) response.setHeader('content-type', 'application/xml');
    if (lateBody !== undefined) return;
    if (typeof body === 'string' || body === undefined) return void response.end(body);
    // If Node.js knows the length of the content when it writes Content-Disposition, it encodes this header again.
    response.writeHead(response.statusCode);
    if (body instanceof Uint8Array) return void response.end(body);
    for await (const piece of body as AsyncIterable<Buffer>) {
      await written(response, piece);
      // Content that waits for the garbage collector would make it run after every few objects.
      freeMemory(piece);
    }
    response.end();
  }

  /** Sends blanks until the document is there. As with S3, it can be an error in spite of the status 200. */
  async #sendLate(response: ServerResponse, document: Promise<string>): Promise<void> {
    response.write(xmlDeclaration);
    const blanks = setInterval(() => response.write(' '), this.#s3.silenceMsMax);
    const text = await document.finally(() => clearInterval(blanks));
    response.end(text.slice(xmlDeclaration.length));
  }

  /** The response for an error. Logs those of the server, unless the client has caused them by leaving. */
  #refusal(request: IncomingMessage, cause: unknown, id: string, gone: AbortSignal): Refusal {
    const { code, message, status, headers } = s3ErrorOf(cause);
    if (status === 403) this.#listener?.refused(request.socket.remoteAddress, 'denied', code);
    if (status >= 500 && !gone.aborted) {
      const problem = cause instanceof Error ? (cause.stack ?? cause.message) : causeText(cause);
      this.#logger.log(code === 'InternalError' ? 'error' : 'debug', 's3.failed', { code, request: id, problem });
      if (code === 'InternalError' && !(cause instanceof GrpError)) {
        this.#report(callbackError(`The S3 request ${id}`, cause));
      }
    }
    const fields = { Code: code, Message: message, Resource: request.url, RequestId: id, HostId: 'grp' };
    return { status, headers, body: xmlDocument('Error', fields, true) };
  }

  /** After the first byte of a response, an error can only end the connection. */
  async #refuse(request: IncomingMessage, response: ServerResponse, { status, headers, body }: Refusal): Promise<void> {
    if (response.headersSent) return void response.destroy();
    if (request.complete || request.method === 'HEAD') {
      return this.#send(response, { status, headers, ...(request.method !== 'HEAD' && { body }) });
    }
    const length = String(Buffer.byteLength(body));
    const all = { ...headers, 'content-type': 'application/xml', 'content-length': length, connection: 'close' };
    response.writeHead(status, all).write(body);
    // With the end of the response, the connection closes. If more content arrived then, some clients would not read the response.
    await Promise.race([finished(request.resume()).catch(() => {}), pause(drainMs, undefined, { ref: false })]);
    response.end();
  }
}

/** Resolves when the system has the piece. Rejects if the connection ends before. */
function written(response: ServerResponse, piece: Buffer): Promise<void> {
  return new Promise((resolve, reject) => {
    const onClose = (): void => reject(new Error('the connection was closed'));
    response.once('close', onClose);
    response.write(piece, (cause) => {
      response.off('close', onClose);
      if (cause) reject(cause);
      else resolve();
    });
  });
}
