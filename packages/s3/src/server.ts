import { randomUUID } from 'node:crypto';
import type { IncomingMessage, Server, ServerResponse } from 'node:http';
import { finished } from 'node:stream/promises';
import { setTimeout as pause } from 'node:timers/promises';
import { defineConfig, freeMemory, setting, type Clock, type ConfigOf, type Logger } from '@grp/core';
import { Access } from './access.ts';
import * as buckets from './buckets.ts';
import type { Answer, Call, S3 } from './calls.ts';
import { bucketCors, corsHeaders } from './cors.ts';
import { S3Error, s3ErrorOf } from './errors.ts';
import { Md5Thread } from './md5.ts';
import * as multipart from './multipart.ts';
import * as objects from './objects.ts';
import { Payload } from './payload.ts';
import type { ObjectStore } from './ports.ts';
import {
  authorizationOf,
  checkSignature,
  decoded,
  headersFor,
  queryOf,
  type Signer,
  type SigningKeys,
} from './signature.ts';
import { xmlDocument } from './xml.ts';

/** Limits of the S3 server. */
export const s3Config = defineConfig({
  /** Requests at the same time. More get SlowDown. An upload needs up to 12 MiB of memory. */
  requestsMax: setting(256, 'count', [1, 100_000]),
  /** Connections of clients. Further ones are closed. */
  connectionsMax: setting(2_048, 'count', [1, 1_000_000]),
  /** A connection without any data is closed after this time. */
  stallMs: setting(60_000, 'ms', [1_000, 3_600_000]),
  /** Multipart uploads that were not completed are deleted after this time. */
  uploadKeepMs: setting(604_800_000, 'ms', [1_000, 31_536_000_000]),
});

/** What an S3 server needs. */
export interface S3ServerOptions {
  readonly store: ObjectStore;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly config?: Partial<ConfigOf<typeof s3Config.table>> | undefined;
  /** Names of this server: `BUCKET.NAME` is then the host of a bucket. `localhost` always is one. */
  readonly domains?: readonly string[] | undefined;
  /** In PEM. Without them, the server speaks plain HTTP. */
  readonly tls?: { readonly cert: string | Buffer; readonly key: string | Buffer } | undefined;
}

type Operation = (s3: S3, call: Call) => Promise<Answer>;

/** Parameters that stand for a part of a bucket or object that is not supported. */
const unsupported = [
  'accelerate',
  'analytics',
  'encryption',
  'intelligent-tiering',
  'inventory',
  'legal-hold',
  'lifecycle',
  'logging',
  'metrics',
  'notification',
  'object-lock',
  'ownershipControls',
  'policy',
  'policyStatus',
  'publicAccessBlock',
  'replication',
  'requestPayment',
  'restore',
  'retention',
  'select',
  'torrent',
  'website',
];
const unsupportedHeaders = /^x-amz-(?:server-side-encryption|object-lock|website-redirect|write-offset)/;

const bucketOperations: Readonly<Record<string, Operation>> = {
  'GET location': buckets.bucketLocation,
  'GET versioning': buckets.bucketVersioning,
  'PUT versioning': buckets.bucketVersioning,
  'GET acl': buckets.bucketAcl,
  'PUT acl': buckets.bucketAcl,
  'GET cors': bucketCors,
  'PUT cors': bucketCors,
  'DELETE cors': bucketCors,
  'GET uploads': multipart.listUploads,
  'GET versions': buckets.listVersions,
  'POST delete': objects.deleteObjects,
  GET: buckets.listObjects,
  PUT: buckets.createBucket,
  HEAD: buckets.headBucket,
  DELETE: buckets.deleteBucket,
};

const objectOperations: Readonly<Record<string, Operation>> = {
  'GET attributes': objects.getAttributes,
  'GET tagging': objects.objectTags,
  'PUT tagging': objects.objectTags,
  'DELETE tagging': objects.objectTags,
  'GET acl': objects.objectAcl,
  'PUT acl': objects.objectAcl,
  'GET uploadId': multipart.listParts,
  'POST uploads': multipart.createUpload,
  'POST uploadId': multipart.completeUpload,
  'PUT uploadId': multipart.uploadPart,
  'DELETE uploadId': multipart.abortUpload,
  GET: objects.getObject,
  HEAD: objects.getObject,
  DELETE: objects.deleteObject,
  PUT: (s3, call) =>
    (call.headers['x-amz-copy-source'] === undefined ? objects.putObject : objects.copyObject)(s3, call),
};

/** Parameters that choose an operation. */
const choices = [
  'location',
  'versioning',
  'acl',
  'cors',
  'uploads',
  'versions',
  'delete',
  'attributes',
  'tagging',
  'uploadId',
];

function operationOf({ method, bucket, key, query, headers }: Call): Operation {
  const missing = unsupported.find((name) => query.has(name));
  const header = Object.keys(headers).find((name) => unsupportedHeaders.test(name));
  const choice = choices.find((name) => query.has(name));
  const table = key === '' ? bucketOperations : objectOperations;
  const operation = bucket === '' ? undefined : table[choice === undefined ? method : `${method} ${choice}`];
  if (bucket === '' && method === 'GET') return buckets.listBuckets;
  if (missing === undefined && header === undefined && operation !== undefined) return operation;
  const what = missing ?? header ?? choice;
  if (what !== undefined) throw new S3Error('NotImplemented', `${method} with ${what} is not supported.`);
  throw new S3Error('MethodNotAllowed', `${method} is not possible here.`);
}

/** Bucket and key, from `/BUCKET/KEY` or from the host `BUCKET.DOMAIN`. */
function placeOf(
  request: IncomingMessage,
  domains: readonly string[],
): { readonly bucket: string; readonly key: string; readonly isHost?: true } {
  const [path = ''] = (request.url ?? '/').split('?', 1);
  const host = (request.headers.host ?? '').replace(/:\d+$/, '').toLowerCase();
  const domain = domains.find((name) => host.endsWith(`.${name}`));
  const rest = decoded(path.slice(1));
  if (domain !== undefined) return { bucket: host.slice(0, -domain.length - 1), key: rest, isHost: true };
  const at = rest.indexOf('/');
  return at === -1 ? { bucket: rest, key: '' } : { bucket: rest.slice(0, at), key: rest.slice(at + 1) };
}

const keyBytesMax = 1_024;
/** Content that is read after an error, so that the client reads the answer instead of failing to send. */
const drainMs = 1_000;
const expiryMs = 3_600_000;

/** Counts of the server since its start. */
export interface S3Status {
  readonly running: number;
  readonly requests: readonly (readonly [kind: { readonly method: string; readonly status: string }, count: number])[];
}

/** Answers requests of S3 clients with the files of a store. */
export class S3Server {
  readonly access: Access;
  readonly #s3: S3;
  readonly #config: ConfigOf<typeof s3Config.table>;
  readonly #logger: Logger;
  readonly #domains: readonly string[];
  readonly #server: Server;
  readonly #requests = new Map<string, number>();
  readonly #closed = new AbortController();
  readonly #signingKeys: SigningKeys = new Map();
  readonly #md5Thread = new Md5Thread();
  #running = 0;

  /** @throws GrpError CONFIG_INVALID */
  constructor({ store, clock, logger, config, domains = [], tls }: S3ServerOptions) {
    this.access = new Access(store, clock);
    this.#s3 = { store, access: this.access, clock };
    this.#config = s3Config.resolve(config);
    this.#logger = logger;
    this.#domains = [...domains.map((name) => name.toLowerCase()), 'localhost'];
    // Large objects take longer than the usual limit for a request, so only connections without data are closed.
    const options = { requestTimeout: 0, keepAliveTimeout: this.#config.stallMs, noDelay: true };
    this.#server =
      tls === undefined
        ? process.getBuiltinModule('node:http').createServer(options)
        : process.getBuiltinModule('node:https').createServer({ ...options, ...tls });
    this.#server.maxConnections = this.#config.connectionsMax;
    this.#server.setTimeout(this.#config.stallMs);
    this.#server.on('request', (request, response) => void this.#answer(request, response, () => {}));
    this.#server.on('checkContinue', (request: IncomingMessage, response: ServerResponse) => {
      void this.#answer(request, response, () => response.writeContinue());
    });
  }

  /** Resolves with the port. */
  async listen(host: string, port: number): Promise<number> {
    await new Promise<void>((resolve, reject) => {
      this.#server.once('error', reject);
      this.#server.listen({ host, port }, resolve);
    });
    void this.#expire();
    return (this.#server.address() as { readonly port: number }).port;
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
    this.#closed.abort();
    const closed = new Promise((resolve) => this.#server.close(resolve));
    if (graceMs > 0) await Promise.race([closed, pause(graceMs, undefined, { ref: false })]);
    this.#server.closeAllConnections();
    await closed;
    await this.#md5Thread.close();
  }

  /** Deletes abandoned uploads now and every hour. All servers do it, which does no harm. */
  async #expire(): Promise<void> {
    const { signal } = this.#closed;
    while (!signal.aborted) {
      try {
        await multipart.expireUploads(this.#s3, this.#s3.clock.wallMs() - this.#config.uploadKeepMs);
      } catch {
        // The store has no majority at the moment.
      }
      await pause(expiryMs, undefined, { signal, ref: false }).catch(() => {});
    }
  }

  async #answer(request: IncomingMessage, response: ServerResponse, onRead: () => void): Promise<void> {
    const id = randomUUID();
    const gone = new AbortController();
    response.once('close', () => {
      if (!response.writableFinished) gone.abort();
      if (this.#closed.signal.aborted) request.socket.destroySoon();
    });
    // The body reports its errors to its reader; without one, nobody needs them.
    request.on('error', () => {});
    response.setHeader('x-amz-request-id', id);
    this.#running++;
    try {
      if (this.#running > this.#config.requestsMax) throw new S3Error('SlowDown', 'The server has too many requests.');
      const answer = await this.#call(request, response, onRead, gone.signal);
      await this.#send(response, answer);
    } catch (cause) {
      // A write can fail before the connection is closed.
      if (!gone.signal.aborted && !request.socket.errored) await this.#refuse(request, response, cause, id);
    } finally {
      this.#running--;
      // Node.js accepts only known methods, so there are few kinds.
      const kind = `${request.method} ${response.statusCode}`;
      this.#requests.set(kind, (this.#requests.get(kind) ?? 0) + 1);
    }
  }

  async #call(
    request: IncomingMessage,
    response: ServerResponse,
    onRead: () => void,
    signal: AbortSignal,
  ): Promise<Answer> {
    const { method = '', url = '/', rawHeaders } = request;
    let { headers } = request;
    const { isHost, ...place } = placeOf(request, this.#domains);
    if (method === 'OPTIONS' || headers.origin !== undefined) {
      const allowed = corsHeaders(await this.access.bucket(place.bucket), method, headers);
      if (method === 'OPTIONS') return { status: 200, headers: allowed };
      // Also for errors, so that the page can read them.
      for (const [name, value] of Object.entries(allowed)) response.setHeader(name, value);
    }
    const sent = { method, url, rawHeaders, hostBucket: isHost && place.bucket };
    const authorization = authorizationOf(sent, this.#s3.clock.wallMs());
    let [user, signer]: [string, Signer | undefined] = ['', undefined];
    if (authorization !== undefined) {
      const key = await this.access.key(authorization.keyId);
      if (key === undefined) throw new S3Error('InvalidAccessKeyId', `There is no key ${authorization.keyId}.`);
      signer = checkSignature(sent, authorization, key.secret, this.#signingKeys);
      ({ user } = key);
      if (authorization.isPresigned) headers = headersFor(sent, authorization, headers);
    }
    if (Buffer.byteLength(place.key) > keyBytesMax)
      throw new S3Error('KeyTooLongError', `The key of an object has at most ${keyBytesMax} bytes.`);
    const body = request.iterator({ destroyOnReturn: false }) as AsyncIterable<Buffer>;
    const payload = new Payload({ body, headers, authorization, signer, onRead, md5Thread: this.#md5Thread });
    const call: Call = { method, ...place, query: new Map(queryOf(url)), headers, payload, user, signal };
    const answer = await operationOf(call)(this.#s3, call);
    payload.free();
    return answer;
  }

  async #send(response: ServerResponse, { status, headers = {}, body }: Answer): Promise<void> {
    const isText = typeof body === 'string';
    response.statusCode = status ?? 200;
    // The client then sends its next request to another server.
    if (this.#closed.signal.aborted) response.setHeader('connection', 'close');
    for (const [name, value] of Object.entries(headers)) response.setHeader(name, value);
    if (isText) response.setHeader('content-type', 'application/xml');
    if (isText || body === undefined || body instanceof Uint8Array) return void response.end(body);
    for await (const piece of body as AsyncIterable<Buffer>) {
      await written(response, piece);
      // Content that waits for the garbage collector would make it run after every few objects.
      freeMemory(piece);
    }
    response.end();
  }

  /** After the first byte of an answer, an error can only end the connection. */
  async #refuse(request: IncomingMessage, response: ServerResponse, cause: unknown, id: string): Promise<void> {
    const { code, message, status, headers } = s3ErrorOf(cause);
    if (status >= 500) {
      const problem = cause instanceof Error ? (cause.stack ?? cause.message) : String(cause);
      this.#logger.log(code === 'InternalError' ? 'error' : 'debug', 's3.failed', { code, request: id, problem });
    }
    if (response.headersSent) return void response.destroy();
    const fields = { Code: code, Message: message, Resource: request.url, RequestId: id, HostId: 'grp' };
    const body = errorText(fields);
    if (request.complete || request.method === 'HEAD')
      return this.#send(response, { status, headers, ...(request.method !== 'HEAD' && { body }) });
    const length = String(Buffer.byteLength(body));
    const all = { ...headers, 'content-type': 'application/xml', 'content-length': length, connection: 'close' };
    response.writeHead(status, all).write(body);
    // With the end of the answer, the connection closes. If more content arrived then, some clients would not read the answer.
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

function errorText(fields: Readonly<Record<string, string | undefined>>): string {
  return xmlDocument('Error', fields, true);
}
