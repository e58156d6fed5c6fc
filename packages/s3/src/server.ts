// `S3Server`, the HTTP server that speaks the S3 protocol on top of an `ObjectStore` (ports.ts). @grp/dfs-server runs
// one on each node that offers S3. Buckets, objects and access keys are all in the store, so several servers can share
// them. An "access key" is a user's credential: an id, and a secret that signs requests. A plain "key" is S3's word for
// the name of an object within its bucket.
//
// A request goes through these steps:
// 1. `#respond` enforces the limit on concurrent requests, and turns any later error into an S3 error response.
// 2. `#call` finds the bucket and key in the URL, handles CORS, and verifies the signature (signature.ts).
// 3. `#run` picks the operation (operations.ts) and runs it. Each operation checks the user's rights itself.
// 4. `#send` writes the response. For a slow copy, `#sendLate` keeps the client waiting until the result is known.
//
// Between `listen` and `close`, two background loops delete abandoned multipart uploads and abort running requests
// whose access key has been revoked.
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import type { IncomingMessage, Server, ServerResponse } from 'node:http';
import type { Server as TlsServer } from 'node:https';
import type { Socket } from 'node:net';
import { finished } from 'node:stream/promises';
import { setTimeout as pause } from 'node:timers/promises';
import {
  defineConfig,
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
  type ClientListener,
  type ClientPort,
  type Report,
} from '@grp/core';
import {
  causeText,
  Events,
  freeMemory,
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
  type OptionChecks,
} from '@grp/core/internal';
import { Access } from './access.ts';
import type { AccessKey } from './records.ts';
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
  checkHeadersAreSigned,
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
  /**
   * The maximum number of concurrent requests. Further requests get the error SlowDown. Each upload needs up to 12 MiB
   * of memory, so a node with little memory lowers the default.
   */
  requestsMax: setting(256, 'count', [1, 100_000]),
  /** The maximum number of client connections. Further connections are closed. */
  connectionsMax: setting(2_048, 'count', [1, 1_000_000]),
  /**
   * How long a client may go without sending or reading any data before it is disconnected. It is also the time that a
   * client has for sending the headers of a request.
   */
  stallMs: setting(60_000, 'ms', [1_000, 3_600_000]),
  /** How long an incomplete multipart upload is kept after it last received a part. */
  uploadKeepMs: setting(604_800_000, 'ms', [1_000, 31_536_000_000]),
});

/** The options of `new S3Server`. */
export interface S3ServerOptions extends OpenOptions {
  /**
   * The store that holds the objects, buckets and access keys. If one of its methods throws anything but a `GrpError`,
   * the client gets the status 500 and the error is passed to `onError`.
   */
  readonly store: ObjectStore;
  /** Defaults to the system clock. */
  readonly clock?: Clock | undefined;
  readonly config?: Partial<ConfigOf<typeof s3Config.table>> | undefined;
  /**
   * The server's domain names, for virtual-hosted-style URLs: a request to the host `BUCKET.DOMAIN` addresses that
   * bucket. `localhost` is always included.
   */
  readonly domains?: readonly string[] | undefined;
  /** The certificate and private key, in PEM format. Without them, the server speaks plain HTTP. */
  readonly tls?: { readonly cert: string | Buffer; readonly key: string | Buffer } | undefined;
  /** A grp node's listener, which then accepts the connections and handles TLS for the server. `tls` is ignored. */
  readonly listener?: ClientListener<Socket> | undefined;
}

// The whole object is passed on to Node.js, so it may use other TLS options, such as `pfx`.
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
/** Accepts a string of digits too, because programs often take the port from an environment variable. */
const isPort = is.such('a port from 0 to 65535', (value) => /^\d{1,5}$/.test(String(value)) && Number(value) <= 65_535);

/** The event that an S3 server emits whenever a request has ended. */
export interface S3Event {
  readonly type: 'request';
  /** The request's id, which the client receives in the header `x-amz-request-id`. */
  readonly id: string;
  readonly method: string;
  /** The URL's path. The query is left out, because it can contain a signature. */
  readonly path: string;
  readonly status: number;
}

/**
 * Extracts the bucket and key from a path-style URL (`/BUCKET/KEY`) or a virtual-hosted-style URL
 * (`BUCKET.DOMAIN/KEY`). `isHost` is set for the latter.
 */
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

/** How long the server keeps discarding a rejected request's body before it closes the connection. See `#refuse`. */
const drainMs = 1_000;
/** How often the server checks whether the access keys of running requests have been revoked. */
const keyPollMs = 1_000;
/** How often the server looks for abandoned multipart uploads. */
const expiryMs = 3_600_000;
/** The longest that a slow copy leaves its client without a byte. Clients wait 30 s or more before they time out. */
const silenceMsMax = 10_000;
/** The longest delay that Node.js supports. A timer with a longer delay fires immediately. */
const timerMsMax = 2_147_483_647;

/** An error response. */
interface Refusal {
  readonly status: number;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: string;
}

/** The number of requests that are running now, and of all finished requests by HTTP method and status. */
export interface S3Status {
  readonly running: number;
  readonly requests: readonly (readonly [kind: { readonly method: string; readonly status: string }, count: number])[];
}

/**
 * An S3-compatible HTTP server for the files of an `ObjectStore`. Create access keys with `access`, and then call
 * `listen`.
 */
export class S3Server implements Closable, Listenable<S3Event> {
  /** Manages the access keys and buckets. */
  readonly access: Access;
  /** Calls the listener for each event with this name, until the returned function is called. */
  readonly on: Listenable<S3Event>['on'];
  readonly #ending = new Ending();
  /** Resolves after `close`. It never rejects. */
  readonly closed: Promise<Error | undefined> = this.#ending.closed;
  readonly #events: Events<S3Event>;
  /** Passes an error that no caller is waiting for to the option `onError`. */
  readonly #report: Report;
  /** The dependencies that every operation's handler gets. */
  readonly #s3: S3;
  readonly #config: ConfigOf<typeof s3Config.table>;
  readonly #logger: Logger;
  readonly #domains: readonly string[];
  readonly #server: Server;
  readonly #hasTls: boolean;
  readonly #listener: ClientListener<Socket> | undefined;
  /** The port that `#listener` has opened. It is undefined if `#server` listens by itself. */
  #port: ClientPort | undefined;
  /** Counts the finished requests under keys such as `GET 200`. */
  readonly #finishedCounts = new Map<string, number>();
  /** Aborted as soon as `close` is called, whereas `closed` resolves only when the shutdown has finished. */
  readonly #closing = new AbortController();
  /** Caches the HMAC keys that signature.ts derives from the secrets of access keys. */
  readonly #signingKeys: SigningKeys = new Map();
  readonly #md5Thread = new Md5Thread();
  /** The access key id of each running request that is signed, for `#endRevoked`. */
  readonly #keyIds = new Map<ServerResponse, string>();
  #running = 0;

  /** @throws GrpError ARGUMENT_INVALID, OPTION_UNKNOWN, CONFIG_INVALID */
  constructor(serverOptions: S3ServerOptions) {
    // `meant` makes the message for the unknown options `cert` and `https` suggest `tls`.
    const checked = checkOptions('new S3Server', serverOptions, serverChecks, { meant: { cert: 'tls', https: 'tls' } });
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

    // A large upload can take longer than Node's default limit for a request. Disable that limit, and rely on the
    // inactivity timeout `stallMs` instead. That also disables Node's limit for the headers, so set it explicitly, or
    // clients that trickle their headers could occupy every connection.
    const { stallMs } = this.#config;
    const timeouts = {
      requestTimeout: 0,
      headersTimeout: stallMs,
      connectionsCheckingInterval: Math.ceil(stallMs / 2),
    };
    const options = { ...timeouts, keepAliveTimeout: stallMs, noDelay: true };
    this.#server =
      tls === undefined
        ? process.getBuiltinModule('node:http').createServer(options)
        : process.getBuiltinModule('node:https').createServer({ ...options, ...tls });
    this.#server.maxConnections = this.#config.connectionsMax;
    this.#server.setTimeout(stallMs);

    this.#server.on('request', (request, response) => void this.#respond(request, response, () => {}));
    // A client that sends `Expect: 100-continue` is told to continue only when the handler starts to read the body. If
    // the request is rejected before that, the client does not have to upload it.
    this.#server.on('checkContinue', (request: IncomingMessage, response: ServerResponse) => {
      void this.#respond(request, response, () => response.writeContinue());
    });
  }

  /** Starts to accept connections. Resolves with the port, which is useful if you pass 0 to get a free one. */
  async listen(host: string, port: number): Promise<number> {
    if (host !== undefined) checkValue('listen', 'host', host, isHost);
    checkValue('listen', 'port', port, isPort);
    if (this.#listener !== undefined) {
      const accept = (socket: Socket): void => void this.#server.emit('connection', socket);
      const service = { accept, protocols: ['http/1.1'], connectionsMax: this.#config.connectionsMax };
      this.#port = await this.#listener.listen({ host, port }, service);
      // Node.js starts to track a server's connections on this event, and `closeAllConnections` depends on that.
      this.#server.emit('listening');
      this.#startBackgroundLoops();
      return this.#port.port;
    }
    await once(this.#server.listen({ host, port }), 'listening');
    // Accepting can fail, for example if the process runs out of file descriptors. Report that and keep serving.
    this.#server.on('error', (cause) => this.#report(callbackError('Accepting a connection', cause)));
    this.#startBackgroundLoops();
    return (this.#server.address() as { readonly port: number }).port;
  }

  /** Replaces the certificate for new connections. Does nothing if the server speaks plain HTTP or has a `listener`. */
  setTls(tls: NonNullable<S3ServerOptions['tls']>): void {
    checkValue('setTls', 'tls', tls, isTls);
    const { cert, key } = tls;
    if (this.#hasTls) (this.#server as TlsServer).setSecureContext({ cert, key });
  }

  /** Iterates over the events from now on. The iteration ends when the server is closed. */
  events(options?: IterateOptions): AsyncIterableIterator<S3Event> {
    return this.#events.iterate(options);
  }

  status(): S3Status {
    const requests = [...this.#finishedCounts].map(([kind, count]) => {
      const [method = '', status = ''] = kind.split(' ');
      return [{ method, status }, count] as const;
    });
    return { running: this.#running, requests };
  }

  /**
   * Stops accepting connections, and gives running requests up to `graceMs` to finish. Each connection is closed after
   * its current request, or when that time is up.
   */
  async close(graceMs = 0): Promise<void> {
    checkValue('close', 'graceMs', graceMs, is.number({ min: -Infinity, max: Infinity }));
    this.#closing.abort();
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

  #startBackgroundLoops(): void {
    void this.#expireUploads();
    void this.#endRevoked();
  }

  /**
   * Aborts long uploads and downloads whose access key has been revoked. It polls the store, because the key may have
   * been revoked through another server. Only requests that have run for a whole poll interval are checked.
   */
  async #endRevoked(): Promise<void> {
    const { signal } = this.#closing;
    while (!signal.aborted) {
      const runningBefore = [...this.#keyIds];
      await pause(keyPollMs, undefined, { signal, ref: false }).catch(() => {});
      for (const [response, id] of runningBefore) {
        if (signal.aborted || !this.#keyIds.has(response)) continue;
        // `undefined` means that the key is gone. A failed lookup gives `null`, and is retried at the next poll.
        if ((await this.access.key(id).catch(() => null)) === undefined) response.destroy();
      }
    }
  }

  /** Deletes abandoned multipart uploads, at startup and every hour. It is harmless that every server does this. */
  async #expireUploads(): Promise<void> {
    const { signal } = this.#closing;
    const expiry = new UploadExpiry(this.#s3, this.#config.uploadKeepMs);
    while (!signal.aborted) {
      try {
        await expiry.sweep();
      } catch (cause) {
        // A `GrpError` is expected while the store has no quorum, for example. The next sweep tries again.
        if (!(cause instanceof GrpError)) this.#report(callbackError('Deleting abandoned uploads', cause));
      }
      await pause(expiryMs, undefined, { signal, ref: false }).catch(() => {});
    }
  }

  /**
   * Handles one request from start to finish.
   * @param onRead called just before the request's body is read
   */
  async #respond(request: IncomingMessage, response: ServerResponse, onRead: () => void): Promise<void> {
    const id = randomUUID();
    const disconnected = new AbortController();
    response.once('close', () => {
      if (!response.writableFinished) disconnected.abort();
      if (this.#closing.signal.aborted) request.socket.destroySoon();
    });
    // The socket also times out while the server itself is slow. Disconnect only if the server is waiting for the
    // client, either to send more of the body or to read the response. Otherwise, restart the timer.
    response.on('timeout', () => {
      const isClientsTurn = (!request.complete && request.readableLength === 0) || request.socket.writableLength > 0;
      if (isClientsTurn) request.socket.destroy();
      else request.socket.setTimeout(this.#config.stallMs);
    });
    // Whoever reads the body gets its errors from the iterator. If nobody reads it, they can be ignored.
    request.on('error', () => {});
    response.setHeader('x-amz-request-id', id);

    this.#running++;
    try {
      if (this.#running > this.#config.requestsMax) throw new S3Error('SlowDown', 'The server has too many requests.');
      const reply = await this.#call(request, response, onRead, disconnected.signal);
      await this.#send(response, reply);
      if (reply.lateBody !== undefined) {
        const refusal = (cause: unknown): string => this.#buildRefusal(request, cause, id, disconnected.signal).body;
        await this.#sendLate(response, reply.lateBody.catch(refusal));
      }
    } catch (cause) {
      // Do not respond to a client that has disconnected. Check the socket too, because a write can fail before the
      // `close` event aborts `disconnected`.
      if (!disconnected.signal.aborted && !request.socket.errored) {
        await this.#refuse(request, response, this.#buildRefusal(request, cause, id, disconnected.signal));
      }
    } finally {
      this.#running--;
      this.#keyIds.delete(response);
      // Node.js rejects unknown HTTP methods, so clients cannot make this map grow without bound.
      const kind = `${request.method} ${response.statusCode}`;
      this.#finishedCounts.set(kind, (this.#finishedCounts.get(kind) ?? 0) + 1);
      if (this.#events.listenerCount > 0) {
        const [path = ''] = (request.url ?? '').split('?', 1);
        this.#events.emit({ type: 'request', id, method: request.method ?? '', path, status: response.statusCode });
      }
    }
  }

  /** Parses and authenticates a request, and runs it. A request without a signature runs as the anonymous user `''`. */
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

    // A browser's CORS preflight (OPTIONS) is not signed, so answer it before authentication.
    if (method === 'OPTIONS' || headers.origin !== undefined) {
      const allowed = corsHeaders(await this.access.bucket(target.bucket), method, headers);
      if (method === 'OPTIONS') return { status: 200, headers: allowed };
      // Set the CORS headers now, so that a web page can read error responses too.
      for (const [name, value] of Object.entries(allowed)) response.setHeader(name, value);
    }

    // Authenticate the request.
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
      this.#keyIds.set(response, key.id);
      // Both branches reject `x-amz-` headers that were added after signing. A presigned URL can also carry headers in
      // its query, which `headersFor` merges in.
      if (authorization.isPresigned) headers = headersFor(sent, authorization, headers);
      else checkHeadersAreSigned(authorization, headers);
    }

    checkKey(target.key);
    // The request must stay open if the handler stops reading early, so that the client still gets the error response.
    const body = request.iterator({ destroyOnReturn: false }) as AsyncIterable<Buffer>;
    const payload = new Payload({ body, headers, authorization, signer, onRead, md5Thread: this.#md5Thread });
    const call: Call = {
      method,
      ...target,
      url: this.#originOf(headers, request.socket) + path,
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

  /** Returns the scheme and host that the client used, even if a proxy in between has terminated TLS. */
  #originOf(headers: IncomingMessage['headers'], socket: Socket): string {
    const isSecure = 'encrypted' in socket;
    const scheme = isSecure || headers['x-forwarded-proto'] === 'https' ? 'https' : 'http';
    return `${scheme}://${headers.host ?? 'localhost'}`;
  }

  /** Runs the operation that the request asks for, unless it is a write and the access key is read-only. */
  async #run(call: Call, accessKey: AccessKey | undefined): Promise<S3Response> {
    const operation = resolveOperation(call);
    if (accessKey?.readOnly === true && !isRead(call)) {
      throw new S3Error('AccessDenied', `The key ${accessKey.id} can only read.`);
    }
    // Reject a write that has a body which its handler would ignore.
    if (operation.hasContent !== true && !isRead(call)) await call.payload.expectNothing();

    const reply = await operation.run(this.#s3, call);
    call.payload.free();
    return reply;
  }

  /**
   * Writes a response. If it has a `lateBody`, this only sets the status and headers, and `#sendLate` does the rest.
   */
  async #send(response: ServerResponse, { status, headers = {}, body, lateBody }: S3Response): Promise<void> {
    response.statusCode = status ?? 200;
    // During shutdown, tell the client not to reuse the connection, so that its next request can go to another server.
    if (this.#closing.signal.aborted) response.setHeader('connection', 'close');
    for (const [name, value] of Object.entries(headers)) response.setHeader(name, value);
    if (typeof body === 'string' || lateBody !== undefined) response.setHeader('content-type', 'application/xml');
    if (lateBody !== undefined) return;
    if (typeof body === 'string' || body === undefined) return void response.end(body);
    // Write the headers before calling `end(body)`. If Node.js already knows the content's length when it writes
    // `Content-Disposition`, it encodes that header a second time.
    response.writeHead(response.statusCode);
    if (body instanceof Uint8Array) return void response.end(body);
    for await (const piece of body as AsyncIterable<Buffer>) {
      await written(response, piece);
      // Free the buffer now. Otherwise, the garbage collector would have to run after every few objects.
      freeMemory(piece);
    }
    response.end();
  }

  /**
   * Starts the response, and sends a space at intervals until the document is ready, so that the client does not time
   * out. As in S3, the document may then describe an error, although the status 200 has already been sent.
   */
  async #sendLate(response: ServerResponse, document: Promise<string>): Promise<void> {
    response.write(xmlDeclaration);
    const blanks = setInterval(() => response.write(' '), this.#s3.silenceMsMax);
    const text = await document.finally(() => clearInterval(blanks));
    response.end(text.slice(xmlDeclaration.length));
  }

  /**
   * Builds the response for an error. It also reports a status 403 to the node's listener, and logs server errors,
   * unless the client has disconnected and may thereby have caused them.
   */
  #buildRefusal(request: IncomingMessage, cause: unknown, id: string, disconnected: AbortSignal): Refusal {
    const { code, message, status, headers, fields: details } = s3ErrorOf(cause);
    if (status === 403) this.#listener?.refused(request.socket.remoteAddress, 'denied', code);
    if (status >= 500 && !disconnected.aborted) {
      const problem = cause instanceof Error ? (cause.stack ?? cause.message) : causeText(cause);
      this.#logger.log(code === 'InternalError' ? 'error' : 'debug', 's3.failed', { code, request: id, problem });
      if (code === 'InternalError' && !(cause instanceof GrpError)) {
        this.#report(callbackError(`The S3 request ${id}`, cause));
      }
    }
    const fields = { Code: code, Message: message, ...details, Resource: request.url, RequestId: id, HostId: 'grp' };
    return { status, headers, body: xmlDocument('Error', fields, /* isPlain */ true) };
  }

  /** Sends an error response. If a response has already begun, the only way to signal an error is to disconnect. */
  async #refuse(request: IncomingMessage, response: ServerResponse, { status, headers, body }: Refusal): Promise<void> {
    if (response.headersSent) return void response.destroy();
    if (request.complete || request.method === 'HEAD') {
      return this.#send(response, { status, headers, ...(request.method !== 'HEAD' && { body }) });
    }

    const length = String(Buffer.byteLength(body));
    const allHeaders = { ...headers, 'content-type': 'application/xml', 'content-length': length, connection: 'close' };
    response.writeHead(status, allHeaders).write(body);
    // The client may still be uploading, and ending the response closes the connection. Some clients would then fail on
    // their next write and never read the error. So first discard the rest of the body, for up to `drainMs`.
    await Promise.race([finished(request.resume()).catch(() => {}), pause(drainMs, undefined, { ref: false })]);
    response.end();
  }
}

/**
 * Writes a buffer, and resolves once it has been handed to the operating system, so that its memory can be freed.
 * Rejects if the connection closes first.
 */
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
