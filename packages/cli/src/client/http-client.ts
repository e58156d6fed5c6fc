// `NodeClient`, the client for the HTTP API of one node. Most commands use it, and it is exported for programs.
//
// It sends JSON requests, uploads and downloads streams, and subscribes to server-sent events. If a connection fails,
// failure.ts finds out why, so that the error can say what to do.
//
// Requests share their connections, because a TLS handshake costs more than a small request. But a node may close an
// idle connection just as a request is written to it, and the client cannot tell whether that request was executed. So
// only requests that are safe to repeat (`isRepeatable`) share connections, and any other opens its own.
//
// The client does not fail over. It repeats a request only in that case, or to try other credentials (access.ts). For a
// request that any of several nodes can handle, see group-client.ts.
import type { Agent, IncomingMessage, ClientRequest } from 'node:http';
import { isIP } from 'node:net';
import type { Readable } from 'node:stream';
import { GrpError } from '@grp/core';
import {
  isRecord,
  failoverDefaults,
  parseRecord,
  checkOptions,
  checkValue,
  is,
  isInsecure,
  isLoopback,
  required,
  secret,
  type OptionChecks,
} from '@grp/core/internal';
import { httpModule, readWhole, type Fields, type Given, type Route } from '@grp/host/api';
import { cliError, errorFromResponse } from '../frame/errors.ts';
import { Access, type AccessFlags, type Way } from './access.ts';
import { explainFailure, parsePlace, unreachable } from './failure.ts';
import { tlsProblemOf } from './tls.ts';

/** The response type of a route of the HTTP API, such as `nodeApi.status`. */
export type ResponseOf<Entry extends { readonly answer: (...given: never) => unknown }> = Awaited<
  ReturnType<Entry['answer']>
>;

/** An event of a node. `noun` names the part of the node that reports it, and `type` says what happened. */
export interface NodeEvent {
  readonly schema: string;
  readonly at: string;
  readonly noun: string;
  readonly type: string;
  readonly member?: {
    readonly id: string;
    readonly name: string;
    readonly status: string;
    readonly incarnation: number;
  };
  readonly [field: string]: unknown;
}

/** Limits how much of an unfinished server-sent event the parser buffers. */
const eventBufferMax = 1_048_576;

/** Yields the server-sent events of a response until it ends or `signal` is aborted. Skips invalid events. */
async function* readEvents(response: IncomingMessage, signal: AbortSignal): AsyncGenerator<NodeEvent, void, void> {
  const { createParser } = await import('eventsource-parser');
  const ready: NodeEvent[] = [];
  const parser = createParser({
    maxBufferSize: eventBufferMax,
    onEvent({ data }) {
      const event = readEvent(data);
      if (event !== undefined) ready.push(event);
    },
  });
  response.setEncoding('utf8');
  try {
    for await (const chunk of response) {
      parser.feed(chunk as string);
      yield* ready.splice(0);
    }
  } catch (cause) {
    // A node that stops may reset the connection. Treat that as the end of the stream, and let the caller react.
    if (!signal.aborted && (cause as NodeJS.ErrnoException).code !== 'ECONNRESET') throw cause;
  }
}

function readEvent(text: string): NodeEvent | undefined {
  const value = parseRecord(text);
  return typeof value?.['noun'] === 'string' && typeof value['type'] === 'string' ? (value as NodeEvent) : undefined;
}

const probePaths: readonly string[] = ['/livez', '/readyz'];
/** How much longer the client waits for a response than the timeout that it has given the node. */
const responseGraceMs = 2_000;
/** Larger JSON responses are rejected. For comparison, a list of 10,000 members takes about 4 MB. */
const responseBytesMax = 64 * 1_024 * 1_024;

/** The options of `NodeClient.open`. */
export interface NodeClientOptions {
  /** The URL of the node's HTTP API. */
  readonly url: string;
  /** A request fails if its connection is idle for this long. 0 means no limit. */
  readonly timeoutMs: number;
  /** The file with the cluster key, which gives the client its trust in the node and all rights. */
  readonly keyFile?: string | undefined;
  /** The file with a token of the node's API. */
  readonly tokenFile?: string | undefined;
  /** The file with the certificate of the CA to trust. */
  readonly caFile?: string | undefined;
  /** The file with the client's certificate. Requires `certKeyFile`. */
  readonly certFile?: string | undefined;
  /** The file with the private key of `certFile`. Other users must not be able to read it. */
  readonly certKeyFile?: string | undefined;
  /** Allows plain connections to other hosts despite a token or key (default: the variable `GRP_INSECURE`). */
  readonly insecure?: boolean | undefined;
}

const urlCheck = is.such('a URL', (url) => url instanceof URL || (typeof url === 'string' && url.length <= 2_048));
// `secret` keeps an invalid value out of the error message, in case it is a token or key instead of a path.
const fileCheck = secret(is.such('a path', (file) => typeof file === 'string' || file instanceof URL));
const timeoutCheck = is.number({ min: 0 });

const openChecks: OptionChecks<NodeClientOptions> = {
  url: required(urlCheck),
  timeoutMs: required(timeoutCheck),
  tokenFile: fileCheck,
  caFile: fileCheck,
  certFile: fileCheck,
  certKeyFile: fileCheck,
  keyFile: fileCheck,
  insecure: is.boolean,
};

const transferChecks = { headers: is.recordOf(is.anything), signal: is.signal };

const callChecks: OptionChecks<CallOptions> = {
  ...transferChecks,
  method: is.anything,
  path: required(is.string),
  body: is.either(is.recordOf(is.anything), is.listOf(is.anything)),
  source: is.either(is.objectWith('pipe'), is.function),
  timeoutMs: timeoutCheck,
};

/** Validates the options of `NodeClient.open`, and converts them to the arguments of its other overload. */
function asFlags(options: NodeClientOptions): [url: string, timeoutMs: number, flags: AccessFlags] {
  const { url, timeoutMs, ...given } = checkOptions('NodeClient.open', options, openChecks);
  if (given.certFile !== undefined && given.certKeyFile === undefined) {
    const hint = 'Give the private key of certFile as certKeyFile. The option keyFile is for the cluster key.';
    throw cliError('CLI_TLS_PAIR', { context: { given: 'tls-cert', missing: 'tls-key' }, hint });
  }
  const tls = { 'tls-ca': given.caFile, 'tls-cert': given.certFile, 'tls-key': given.certKeyFile };
  return [
    url,
    timeoutMs,
    { ...tls, 'key-file': given.keyFile, 'token-file': given.tokenFile, insecure: given.insecure },
  ];
}

/** The settings with which a client opens its connections. */
interface Connection {
  readonly url: string;
  readonly timeoutMs: number;
  /** The timeout for establishing a connection (default: `timeoutMs`). */
  readonly connectMs?: number;
  /** A fixed value for the `authorization` header. */
  readonly authorization?: string | undefined;
  readonly access: Access;
}

/** The content of an upload: a stream, or a function that returns a new stream of the same bytes at each call. */
type UploadSource = Readable | (() => Readable);

interface CallOptions {
  readonly method: 'GET' | 'POST' | 'PUT' | 'DELETE';
  readonly path: string;
  readonly body?: unknown;
  /** Raw bytes to send instead of the JSON `body`. */
  readonly source?: UploadSource | undefined;
  readonly headers?: Readonly<Record<string, string>> | undefined;
  readonly signal?: AbortSignal | undefined;
  readonly timeoutMs?: number | undefined;
}

/**
 * A client for the HTTP API of one node. Create it with `NodeClient.open`. A failed request throws a GrpError, and an
 * error that the node reports keeps its code.
 */
export class NodeClient {
  readonly #connection: Connection;

  private constructor(connection: Connection) {
    this.#connection = connection;
  }

  /**
   * Creates a client, and reads its files. Even for an `http:` URL, the client uses TLS if it has a key or a CA and the
   * node offers TLS. Beyond loopback, a client with any of these files uses only TLS. A client without a key or token
   * uses the key file of a node on this host, if that node needs it and this user can read it.
   * @throws GrpError CLI_FILE_UNREADABLE, CLI_KEY_FILE_OPEN, CLI_TLS_FILE, CLI_TLS_PAIR, CLI_KEY_FILE
   */
  static async open(options: NodeClientOptions): Promise<NodeClient>;
  /** Creates a client from command-line flags. The keys of `flags` are flag names, such as `token-file`. */
  static async open(url: string, timeoutMs: number, flags: AccessFlags): Promise<NodeClient>;
  static async open(...given: [NodeClientOptions] | [string, number, AccessFlags]): Promise<NodeClient> {
    const [url, timeoutMs, flags] = given.length === 1 ? asFlags(given[0]) : given;
    const access = new Access({ ...flags, insecure: isInsecure(flags.insecure) });
    await access.readFiles();
    if (flags['key-file'] !== undefined) await (await import('./keys.ts')).readClusterKeys(flags['key-file']);
    return NodeClient.using(access, url, timeoutMs);
  }

  /** @internal Creates a client that shares the credentials of a command. */
  static using(access: Access, url: string, timeoutMs: number): NodeClient {
    return new NodeClient({ url, timeoutMs, access });
  }

  /**
   * Creates a client for a node on this machine. If the node has a cluster key, the client uses the node's key file.
   * @param authorization the value of the `authorization` header, if the node requires one
   */
  static local(url: string, timeoutMs: number, authorization?: string): NodeClient {
    return new NodeClient({ url, timeoutMs, authorization, access: new Access({}) });
  }

  /**
   * Returns a client for another node, with the same credentials and request timeout. It uses a short timeout for
   * connecting, so that a caller can quickly move on from a host that is down.
   */
  at(url: string): NodeClient {
    checkValue('NodeClient.at', 'url', url, urlCheck);
    return new NodeClient({ ...this.#connection, url, connectMs: failoverDefaults.connectMs });
  }

  get url(): string {
    return this.#connection.url;
  }

  /**
   * Sends a GET request, and returns the JSON object in the response.
   * @throws GrpError CLI_NODE_UNREACHABLE, CLI_NODE_TIMEOUT, CLI_NODE_ANSWER, or the error that the node reports
   */
  async get<Document extends object>(path: string, signal?: AbortSignal): Promise<Document> {
    return (await this.#call({ method: 'GET', path, signal })) as Document;
  }

  /** Like `get`, but posts `body` as JSON. `timeoutMs` overrides the client's timeout, for slow requests. */
  async post<Document extends object>(path: string, body: object, timeoutMs?: number): Promise<Document> {
    return (await this.#call({ method: 'POST', path, body, timeoutMs })) as Document;
  }

  /** Like `get`, but sends a DELETE request. */
  async delete<Document extends object>(path: string, headers = {}): Promise<Document> {
    return (await this.#call({ method: 'DELETE', path, headers })) as Document;
  }

  /**
   * Sends the bytes of `source` in a PUT request, and returns the JSON object in the response. If `source` fails, the
   * call rejects with its error, and the node stores nothing. If `source` is a function that opens the stream, and the
   * path has a `request-id`, the upload can use a connection that is already open.
   */
  async upload<Document extends object>(
    path: string,
    source: Readable | (() => Readable),
    options: { readonly headers: Readonly<Record<string, string>>; readonly signal?: AbortSignal },
  ): Promise<Document> {
    const { headers, signal } = checkOptions('NodeClient.upload', options, transferChecks);
    const call = { method: 'PUT', path, source, headers, signal } as const;
    return (await this.#call(call)) as Document;
  }

  /**
   * Sends a GET request, and returns the response as soon as its headers have arrived. The caller must read the body.
   * @throws GrpError as `get`
   */
  async download(
    path: string,
    options: { readonly headers?: Readonly<Record<string, string>>; readonly signal?: AbortSignal } = {},
  ): Promise<IncomingMessage> {
    const { headers, signal } = checkOptions('NodeClient.download', options, transferChecks);
    const response = await this.#send({ method: 'GET', path, headers, signal });
    if (!isSuccess(response)) throw await this.#readError(response);
    return response;
  }

  /**
   * Calls a route of the HTTP API, such as `raftApi.status`, and returns its typed response.
   *
   * `input` has the route's arguments and its `flags`, which are its optional parameters. `timeoutMs` overrides the
   * client's timeout, and for a POST route it defaults to the route's `waitMs`. If such a route accepts a timeout, the
   * node is given `timeoutMs` and the client waits a little longer, so that the node can report why it timed out.
   * @throws GrpError as `get`
   */
  async ask<Args extends Fields, Flags extends Fields, Result extends object>(
    { method, path, flags, waitMs }: Route<never, Args, Flags, Result>,
    input: Given<Args, Flags>,
    options: { readonly timeoutMs?: number | undefined; readonly signal?: AbortSignal } = {},
  ): Promise<Result> {
    const checks = { timeoutMs: timeoutCheck, signal: is.signal };
    const given = checkOptions('NodeClient.ask', options, checks);
    if (method === 'GET') return (await this.#call({ method, path: withQuery(path, input), ...given })) as Result;

    const { timeoutMs = waitMs, signal } = given;
    const post = (body: object, limitMs: number | undefined) =>
      this.#call({ method: 'POST', path, body, signal, timeoutMs: limitMs }) as Promise<Result>;
    const timeoutField = flags?.['timeoutMs'];
    if (timeoutField === undefined || timeoutMs === undefined) return post(input, timeoutMs);
    const nodeMs = Math.min(timeoutMs, timeoutField.schema.maximum ?? timeoutMs);
    return post({ ...input, timeoutMs: nodeMs }, timeoutMs + responseGraceMs);
  }

  /** Whether the node is ready. Returns false if the request fails for any reason. */
  async ready(): Promise<boolean> {
    return (await this.get('/readyz').catch(() => undefined)) !== undefined;
  }

  /**
   * Subscribes to the node's events. Resolves once the node has accepted the subscription, so that no later event is
   * missed. The iteration ends when `signal` is aborted or the node closes the stream.
   */
  async events(options: {
    readonly kinds?: readonly string[];
    /** The route to subscribe to, such as `/v1/cluster/events` (default: the events of this node alone). */
    readonly path?: string;
    readonly signal: AbortSignal;
  }): Promise<AsyncIterable<NodeEvent>> {
    const checks = { kinds: is.listOf(is.string), path: is.string, signal: is.signal };
    const { kinds = [], path = '/v1/events', signal } = checkOptions('NodeClient.events', options, checks);
    const query = kinds.length === 0 ? '' : `?kinds=${kinds.map(encodeURIComponent).join(',')}`;
    const response = await this.#send({ method: 'GET', path: `${path}${query}`, signal });
    if (response.statusCode !== 200) throw await this.#readError(response);
    // The timeout applies only to subscribing. After that, the stream may be idle for any length of time.
    response.socket.setTimeout(0);
    return readEvents(response, signal);
  }

  /** Sends a request, and returns the JSON object in the response. Throws unless the status is 2xx. */
  async #call(options: CallOptions): Promise<object> {
    const response = await this.#send(options);
    if (!isSuccess(response)) throw await this.#readError(response);
    const body = await this.#readJson(response);
    if (!isRecord(body)) throw this.#badResponse('no JSON object');
    return body;
  }

  async #readError(response: IncomingMessage): Promise<Error> {
    const body = await this.#readJson(response).catch(() => undefined);
    return errorFromResponse(response.statusCode ?? 0, body, this.url);
  }

  /** Sends a request in a way that the node accepts. A `Way` is a choice of TLS and credentials (access.ts). */
  #send(given: CallOptions): Promise<IncomingMessage> {
    const call = checkOptions('NodeClient', given, callChecks);
    return call.source === undefined ? this.#sendInAnyWay(call) : this.#sendUpload(call);
  }

  /** Sends a request in one way after another, until the node accepts one. */
  async #sendInAnyWay(call: CallOptions): Promise<IncomingMessage> {
    const { url, access } = this.#connection;
    const { body, signal, timeoutMs = this.#connection.timeoutMs } = call;
    // Don't show a key or password to a node that is going to ask for TLS. Beyond loopback, that goes for any body.
    const hasSecret = isRecord(body) && ('key' in body || 'password' in body);
    const isPrivate = hasSecret || (body !== undefined && !isLoopback(parsePlace(url).host));
    const isFirst = access.startsWithoutCredentials(url);
    if (isPrivate && isFirst) await this.#findWay(signal);
    const response = await access.send(url, (way) => this.#sendWithToken(call, way), timeoutMs);
    // A probe needs no credentials, so its success doesn't show that other requests need none.
    if (isFirst && probePaths.includes(call.path)) access.forgetWayTo(url);
    return response;
  }

  /** Sends an upload. It may be large or readable only once, so the right way is found with another request. */
  async #sendUpload(call: CallOptions): Promise<IncomingMessage> {
    const { url, access } = this.#connection;
    const stream = typeof call.source === 'function' ? undefined : call.source;
    // An error of the stream before it is sent must not crash the process. `sendFrom` reports it.
    stream?.on('error', () => {});
    try {
      if (access.mayNeedSeveralAttempts(url)) await this.#findWay(call.signal);
      let upload: Promise<IncomingMessage> | undefined;
      return await access.send(url, (way) => (upload ??= this.#sendWithToken(call, way)));
    } catch (cause) {
      stream?.destroy();
      throw cause;
    }
  }

  /** Sends a harmless request, from which `access` learns the way that the node accepts. */
  async #findWay(signal: AbortSignal | undefined): Promise<void> {
    const response = await this.#send({ method: 'GET', path: '/v1', signal });
    // Reading the response frees its connection for the next request.
    await readWhole(response, responseBytesMax).catch(() => {});
  }

  /**
   * Sends a request, and throws if the node does not accept the client. If the token file now holds a different token,
   * first sends the request again with that, unless it is an upload.
   */
  async #sendWithToken(call: CallOptions, way: Way): Promise<IncomingMessage> {
    const token = way.tokenFile?.token;
    const authorization = token === undefined ? this.#connection.authorization : `Bearer ${token}`;
    if (way.tls === undefined) {
      const { access } = this.#connection;
      if (authorization?.startsWith('Bearer ') === true) access.requireEncryption(way.url, 'token');
      // A body may have a key, a password or a backup in it. No node accepts one from a stranger on another host anyway.
      if ((call.body ?? call.source) !== undefined) access.requireEncryption(way.url, 'request');
    }
    const response = await this.#exchange(call, way, this.#headersOf(call, authorization));
    if (response.statusCode !== 401) return response;
    if (way.tokenFile?.renew(token) !== true || call.source !== undefined) throw await this.#readError(response);
    response.resume();
    return this.#sendWithToken(call, way);
  }

  #headersOf(call: CallOptions, authorization: string | undefined): Record<string, string> {
    const { body, source, timeoutMs = this.#connection.timeoutMs } = call;
    return {
      accept: 'application/json, text/event-stream',
      // Tell the node our timeout, so that it can report what it is waiting for before we give up.
      ...(timeoutMs > 0 && { 'grp-timeout-ms': String(Math.ceil(timeoutMs)) }),
      // A node may reject an upload before all bytes have arrived. Keep-alive prevents it from closing the connection
      // before we have read that response.
      ...(source !== undefined && { connection: 'keep-alive' }),
      ...call.headers,
      ...(body !== undefined && { 'content-type': 'application/json' }),
      ...(authorization !== undefined && { authorization }),
    };
  }

  /**
   * Sends a request, and resolves when the headers of the response have arrived.
   * @param isResent true if a shared connection was closed during the first attempt, which the node may have received
   */
  #exchange(call: CallOptions, way: Way, headers: Record<string, string>, isResent = false): Promise<IncomingMessage> {
    const { method, path, body, signal, timeoutMs = this.#connection.timeoutMs } = call;
    const payload = body === undefined ? undefined : JSON.stringify(body);
    const url = new URL(path, way.url);
    // `false` gives the request a new connection of its own.
    const agent = isRepeatable(call) && !isResent ? sharedAgent(url) : false;

    return new Promise((resolve, reject) => {
      const source = typeof call.source === 'function' ? call.source() : call.source;
      let hasResponse = false;
      const outgoing = httpModule(way.url).request(url, { method, headers, agent, signal, ...way.tls }, (response) => {
        hasResponse = true;
        resolve(response);
      });

      const isConnected = limitWaiting(outgoing, { ...this.#connection, timeoutMs });
      outgoing.on('error', (cause: NodeJS.ErrnoException) => {
        if (hasResponse) return; // the reader of the response gets the error
        const wasClosedWhileIdle = outgoing.reusedSocket && (cause.code === 'ECONNRESET' || cause.code === 'EPIPE');
        if (cause instanceof GrpError || cause === source?.errored) reject(cause);
        else if (wasClosedWhileIdle) resolve(this.#exchange(call, way, headers, /* isResent */ true));
        else void this.#explainError(cause, way, isResent || isConnected(), timeoutMs).then(reject);
      });
      if (source === undefined) outgoing.end(payload);
      else sendFrom(source, outgoing);
    });
  }

  async #readJson(response: IncomingMessage): Promise<unknown> {
    const bytes = await readWhole(response, responseBytesMax).catch((cause: NodeJS.ErrnoException) => {
      throw cause instanceof GrpError ? cause : unreachable(this.url, cause, true);
    });
    if (bytes === undefined) throw this.#badResponse('too long a response');
    try {
      return JSON.parse(bytes.toString('utf8'));
    } catch {
      throw this.#badResponse('no JSON');
    }
  }

  #badResponse(reason: string): Error {
    return cliError('CLI_NODE_ANSWER', { context: { url: this.url, reason } });
  }

  /**
   * Converts a socket error into a GrpError. A TLS error, or a connection that was cut off or got an invalid response,
   * can have several causes, so `explainFailure` diagnoses those.
   */
  async #explainError(
    cause: NodeJS.ErrnoException,
    { tls }: Way,
    isConnected: boolean,
    timeoutMs: number,
  ): Promise<Error> {
    const { url } = this.#connection;
    // The codes that start with `HPE_` come from the HTTP parser of Node.js.
    const isCutOff = isConnected && /^(?:ECONNRESET|EPIPE|HPE_)/.test(cause.code ?? '');
    const attempt = { url, protocol: 'http', tls, timeoutMs } as const;
    const needsDiagnosis = isCutOff || tlsProblemOf(cause) !== undefined;
    return (needsDiagnosis ? await explainFailure(attempt, cause) : undefined) ?? unreachable(url, cause, isConnected);
  }
}

/** Whether a second copy of a request has no further effect, and its body can be sent again. */
function isRepeatable({ method, path, source }: CallOptions): boolean {
  return (method === 'GET' || /[?&]request-id=/.test(path)) && typeof source !== 'object';
}

/**
 * The shared connections of this process, by protocol. An agent keeps connections with different certificates apart,
 * and its idle connections do not keep the process alive.
 */
const agents = new Map<string, Agent>();
/** An idle connection is closed after this long, because a node limits the number of its connections. */
const idleMs = 4_000;

function sharedAgent({ href, protocol }: URL): Agent {
  const agent = agents.get(protocol) ?? new (httpModule(href).Agent)({ keepAlive: true, timeout: idleMs });
  agents.set(protocol, agent);
  return agent;
}

/** Appends `values` to a path as a query string, leaving out those that are undefined. */
export function withQuery(path: string, values: Readonly<Record<string, unknown>>): string {
  const entries = Object.entries(values).filter(([, value]) => value !== undefined);
  if (entries.length === 0) return path;
  return `${path}?${entries.map(([name, value]) => `${name}=${encodeURIComponent(String(value))}`).join('&')}`;
}

/**
 * Destroys a request whose connection takes too long to open, or is idle for too long. Returns a function that tells
 * whether the request has connected.
 *
 * A timeout after connecting is CLI_NODE_TIMEOUT, because the node may have got the request. Before that, the request
 * is destroyed with a plain error, which `#explainError` turns into CLI_NODE_UNREACHABLE.
 */
function limitWaiting(outgoing: ClientRequest, { url, timeoutMs, connectMs }: Connection): () => boolean {
  let isConnected = false;
  const timeoutError = (): Error => cliError('CLI_NODE_TIMEOUT', { context: { url, timeoutMs } });
  outgoing.setTimeout(timeoutMs, () => outgoing.destroy(isConnected ? timeoutError() : new Error('no response')));
  if (connectMs !== undefined && connectMs < timeoutMs) {
    const timer = setTimeout(() => isConnected || outgoing.destroy(new Error('no connection')), connectMs);
    outgoing.once('close', () => clearTimeout(timer));
  }
  outgoing.once('socket', (socket) => {
    isConnected = outgoing.reusedSocket;
    if (isConnected) return;
    socket.once('connect', () => (isConnected = true));
    // `outgoing.setTimeout` takes effect only once the socket has connected, and connecting can take minutes if packets
    // are dropped. So start the timeout on the socket now. For a host name, start it after the DNS lookup, which takes
    // seconds whenever the first name server is down.
    if (isIP(outgoing.host) === 0) socket.setTimeout(0).once('lookup', () => socket.setTimeout(timeoutMs));
    else socket.setTimeout(timeoutMs);
  });
  return () => isConnected;
}

function isSuccess({ statusCode = 0 }: IncomingMessage): boolean {
  return statusCode >= 200 && statusCode <= 299;
}

/** Pipes `source` into a request. If either fails, the other is destroyed. Stops sending once the node responds. */
function sendFrom(source: Readable, outgoing: ClientRequest): void {
  if (source.errored) return void outgoing.destroy(source.errored);
  source.once('error', (cause) => outgoing.destroy(cause));
  outgoing.once('response', (response) => {
    source.unpipe(outgoing);
    source.destroy();
    // After an early response, the node still waits for the rest of the body, so the connection is of no further use.
    response.once('end', () => outgoing.writableFinished || outgoing.destroy());
  });
  outgoing.once('error', () => source.destroy());
  source.pipe(outgoing);
}
