import type { IncomingMessage, ClientRequest } from 'node:http';
import { isIP } from 'node:net';
import type { Readable } from 'node:stream';
import { isRecord, failoverDefaults, GrpError, parseRecord } from '@grp/core';
import { checkOptions, checkValue, is, required, secret, type OptionChecks, type TokenFile } from '@grp/core/edge';
import { httpModule, readWhole, type Fields, type Given, type Route } from '@grp/host/api';
import { cliError, errorFromResponse } from '../frame/errors.ts';
import { openTokenFile } from '../frame/input.ts';
import { explainFailure, unreachable } from './failure.ts';
import { readTls, secured, tlsProblem, type TlsFiles, type TlsMaterial } from './tls.ts';

/** The response to an entry of the API's table. */
export type ResponseOf<Entry extends { readonly answer: (...given: never) => unknown }> = Awaited<
  ReturnType<Entry['answer']>
>;

/** A response in which older nodes leave out these fields. */
export type WithOptional<Response, Field extends keyof Response> = Omit<Response, Field> &
  Partial<Pick<Response, Field>>;

/** An event of a node. `noun` is the part of the node, and `type` says what happened. */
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

const lineBytesMax = 1_048_576;

/** The events of an open stream, until `signal` or its end. Invalid lines are ignored. */
async function* readEvents(response: IncomingMessage, signal: AbortSignal): AsyncGenerator<NodeEvent, void, void> {
  const { createParser } = await import('eventsource-parser');
  const ready: NodeEvent[] = [];
  const parser = createParser({
    maxBufferSize: lineBytesMax,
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
    // A node that stops ends its streams. The caller decides whether this is an error.
    if (!signal.aborted && (cause as NodeJS.ErrnoException).code !== 'ECONNRESET') throw cause;
  }
}

function readEvent(text: string): NodeEvent | undefined {
  const value = parseRecord(text);
  return typeof value?.['noun'] === 'string' && typeof value['type'] === 'string' ? (value as NodeEvent) : undefined;
}

/** Additional time for the response after the node's time limit. */
const responseTimeoutMs = 2_000;
/** A larger response is refused: 10,000 members take about 4 MB. */
const responseBytesMax = 64 * 1_024 * 1_024;

/** The options of `NodeClient.open`. */
export interface NodeClientOptions {
  /** The URL of the node's HTTP API. */
  readonly url: string;
  readonly timeoutMs: number;
  /** The file with the token of the node's API. */
  readonly tokenFile?: string | undefined;
  /** The certificate of the trusted CA. */
  readonly caFile?: string | undefined;
  /** The client's certificate. */
  readonly certFile?: string | undefined;
  /** Its private key, which nobody else may read. */
  readonly keyFile?: string | undefined;
}

const urlCheck = is.such('a URL', (url) => url instanceof URL || (typeof url === 'string' && url.length <= 2_048));
const fileCheck = secret(is.such('a path', (file) => typeof file === 'string' || file instanceof URL));
const timeoutCheck = is.number({ min: 0 });

const openChecks: OptionChecks<NodeClientOptions> = {
  url: required(urlCheck),
  timeoutMs: required(timeoutCheck),
  tokenFile: fileCheck,
  caFile: fileCheck,
  certFile: fileCheck,
  keyFile: fileCheck,
};

const transferChecks = { headers: is.recordOf(is.anything), signal: is.signal };

const callChecks: OptionChecks<CallOptions> = {
  ...transferChecks,
  method: is.anything,
  path: required(is.string),
  body: is.either(is.recordOf(is.anything), is.listOf(is.anything)),
  source: is.objectWith('pipe'),
  timeoutMs: timeoutCheck,
};

export type FileFlags = TlsFiles & { readonly 'token-file'?: string | undefined };

function asFlags(options: NodeClientOptions): [url: string, timeoutMs: number, files: FileFlags] {
  const { url, timeoutMs, tokenFile, caFile, certFile, keyFile } = checkOptions('NodeClient.open', options, openChecks);
  return [url, timeoutMs, { 'token-file': tokenFile, 'tls-ca': caFile, 'tls-cert': certFile, 'tls-key': keyFile }];
}

interface Connection {
  readonly url: string;
  readonly timeoutMs: number;
  /** The time limit for the connection (default: `timeoutMs`). */
  readonly connectMs?: number;
  /** The value of this header. */
  readonly authorization?: string | undefined;
  /** Instead of `authorization`. */
  readonly tokenFile?: TokenFile | undefined;
  readonly tls?: TlsMaterial;
}

interface CallOptions {
  readonly method: 'GET' | 'POST' | 'PUT' | 'DELETE';
  readonly path: string;
  readonly body?: unknown;
  /** Sent as it is, instead of `body`. */
  readonly source?: Readable | undefined;
  readonly headers?: Readonly<Record<string, string>> | undefined;
  readonly signal?: AbortSignal | undefined;
  readonly timeoutMs?: number | undefined;
}

/** A client for the HTTP API of a node. Every failure is a GrpError. Errors of the node keep their code. */
export class NodeClient {
  readonly #connection: Connection;

  private constructor(connection: Connection) {
    this.#connection = connection;
  }

  /** Reads the token and the files for TLS. @throws GrpError CLI_FILE_UNREADABLE, CLI_KEY_FILE_OPEN, CLI_TLS_FILE */
  static async open(options: NodeClientOptions): Promise<NodeClient>;
  /** The same, with the files named as the flags of a command are. */
  static async open(url: string, timeoutMs: number, files: FileFlags): Promise<NodeClient>;
  static async open(...given: [NodeClientOptions] | [string, number, FileFlags]): Promise<NodeClient> {
    const [url, timeoutMs, files] = given.length === 1 ? asFlags(given[0]) : given;
    const tokenFile = await openTokenFile(files['token-file']);
    return new NodeClient({ url: await secured(url, files), timeoutMs, tokenFile, tls: await readTls(files) });
  }

  /**
   * Creates a client for a node without TLS, such as one on this machine. The node may require an authorization header.
   */
  static local(url: string, timeoutMs: number, authorization?: string): NodeClient {
    return new NodeClient({ url, timeoutMs, authorization });
  }

  /** The same client for another node of the group, with a time limit for the connection. */
  at(url: string): NodeClient {
    checkValue('NodeClient.at', 'url', url, urlCheck);
    return new NodeClient({ ...this.#connection, url, connectMs: failoverDefaults.connectMs });
  }

  get url(): string {
    return this.#connection.url;
  }

  /** @throws GrpError CLI_NODE_UNREACHABLE, CLI_NODE_TIMEOUT, CLI_NODE_ANSWER, or the error of the node */
  async get<Document extends object>(path: string, signal?: AbortSignal): Promise<Document> {
    return (await this.#call({ method: 'GET', path, signal })) as Document;
  }

  /** Like `get`. `timeoutMs` replaces the client's limit, for requests that take long. */
  async post<Document extends object>(path: string, body: object, timeoutMs?: number): Promise<Document> {
    return (await this.#call({ method: 'POST', path, body, timeoutMs })) as Document;
  }

  /** Like `get`. */
  async delete<Document extends object>(path: string, headers = {}): Promise<Document> {
    return (await this.#call({ method: 'DELETE', path, headers })) as Document;
  }

  /** Sends the bytes of a stream. If the source fails, throws its error, and the node stores nothing. */
  async upload<Document extends object>(
    path: string,
    source: Readable,
    options: { readonly headers: Readonly<Record<string, string>>; readonly signal?: AbortSignal },
  ): Promise<Document> {
    const { headers, signal } = checkOptions('NodeClient.upload', options, transferChecks);
    const call = { method: 'PUT', path, source, headers, signal } as const;
    return (await this.#call(call)) as Document;
  }

  /** Resolves when the head of the response has arrived. The caller reads the content. @throws GrpError as `get` */
  async download(
    path: string,
    options: { readonly headers?: Readonly<Record<string, string>>; readonly signal?: AbortSignal } = {},
  ): Promise<IncomingMessage> {
    const { headers, signal } = checkOptions('NodeClient.download', options, transferChecks);
    const response = await this.#send({ method: 'GET', path, headers, signal });
    const status = response.statusCode ?? 0;
    if (status < 200 || status > 299) throw await this.#refusal(response);
    return response;
  }

  /**
   * Sends a request of the API's table. The node gets the time limit, and the client waits a little longer, so that the
   * node can report the reason of a timeout.
   * @throws GrpError as `get`
   */
  async ask<Args extends Fields, Flags extends Fields, Result extends object>(
    { method, path, flags, waitMs }: Route<never, Args, Flags, Result>,
    input: Given<Args, Flags>,
    { timeoutMs = waitMs, signal }: { readonly timeoutMs?: number | undefined; readonly signal?: AbortSignal } = {},
  ): Promise<Result> {
    if (method === 'GET') return this.get<Result>(withQuery(path, input), signal);
    const field = flags?.['timeoutMs'];
    if (field === undefined || timeoutMs === undefined) return this.post<Result>(path, input, timeoutMs);
    const nodeMs = Math.min(timeoutMs, field.schema.maximum ?? timeoutMs);
    return this.post<Result>(path, { ...input, timeoutMs: nodeMs }, timeoutMs + responseTimeoutMs);
  }

  /** Whether the node is ready. Also false if it does not respond. */
  async ready(): Promise<boolean> {
    return (await this.get('/readyz').catch(() => undefined)) !== undefined;
  }

  /**
   * Subscribes to the node's events. Resolves when the node has accepted, and later events are not missed. The
   * iteration ends with `signal` or when the node ends the stream.
   */
  async events(options: {
    readonly kinds?: readonly string[];
    /** Another route with events, such as `/v1/cluster/events` (default: those of the node itself). */
    readonly path?: string;
    readonly signal: AbortSignal;
  }): Promise<AsyncIterable<NodeEvent>> {
    const checks = { kinds: is.listOf(is.string), path: is.string, signal: is.signal };
    const { kinds = [], path = '/v1/events', signal } = checkOptions('NodeClient.events', options, checks);
    const query = kinds.length === 0 ? '' : `?kinds=${kinds.map(encodeURIComponent).join(',')}`;
    const response = await this.#send({ method: 'GET', path: `${path}${query}`, signal });
    if (response.statusCode !== 200) throw await this.#refusal(response);
    // The time limit is only for the start of the stream.
    response.socket.setTimeout(0);
    return readEvents(response, signal);
  }

  async #call(options: CallOptions): Promise<object> {
    const response = await this.#send(options);
    const status = response.statusCode ?? 0;
    if (status < 200 || status > 299) throw await this.#refusal(response);
    const body = await this.#json(response);
    if (!isRecord(body)) throw this.#badResponse('no JSON object');
    return body;
  }

  async #refusal(response: IncomingMessage): Promise<Error> {
    const body = await this.#json(response).catch(() => undefined);
    return errorFromResponse(response.statusCode ?? 0, body, this.url);
  }

  /** After a rotation, the token file has another token. The bytes of a stream cannot be sent twice. */
  async #send(call: CallOptions): Promise<IncomingMessage> {
    const { tokenFile, authorization } = this.#connection;
    const token = tokenFile?.token;
    const response = await this.#sendOnce(call, token === undefined ? authorization : `Bearer ${token}`);
    if (response.statusCode !== 401 || tokenFile?.renew(token) !== true || call.source !== undefined) return response;
    response.resume();
    return this.#send(call);
  }

  #sendOnce(call: CallOptions, authorization: string | undefined): Promise<IncomingMessage> {
    const {
      method,
      path,
      body,
      source,
      signal,
      timeoutMs = this.#connection.timeoutMs,
    } = checkOptions('NodeClient', call, callChecks);
    const { url, tls, connectMs } = this.#connection;
    const payload = body === undefined ? undefined : JSON.stringify(body);
    const headers: Record<string, string> = {
      accept: 'application/json, text/event-stream',
      // If the node knows the time limit, it can report in time why it has to wait.
      ...(timeoutMs > 0 && { 'grp-timeout-ms': String(Math.ceil(timeoutMs)) }),
      ...call.headers,
    };
    if (payload !== undefined) headers['content-type'] = 'application/json';
    if (authorization !== undefined) headers['authorization'] = authorization;
    const isSecure = url.startsWith('https:');
    const { Agent, request } = httpModule(url);
    // A node may refuse an upload before all bytes have arrived. With this, it does not close the connection before its
    // response is read.
    const keepAlive = { keepAlive: true, maxSockets: 1 };
    const agent = source === undefined ? false : new Agent(keepAlive);
    return new Promise((resolve, reject) => {
      const options = { method, headers, agent, signal, ...(isSecure && tls) } as const;
      const sent = request(new URL(path, url), options, (response) => {
        if (agent !== false) response.once('end', () => agent.destroy());
        resolve(response);
      });
      let isConnected = false;
      const late = cliError('CLI_NODE_TIMEOUT', { context: { url, timeoutMs } });
      sent.setTimeout(timeoutMs, () => sent.destroy(isConnected ? late : new Error('no response')));
      if (connectMs !== undefined && connectMs < timeoutMs) {
        const timer = setTimeout(() => isConnected || sent.destroy(new Error('no connection')), connectMs);
        sent.once('close', () => clearTimeout(timer));
      }
      sent.once('socket', (socket) => {
        socket.once('connect', () => (isConnected = true));
        // Node.js starts the time limit with the connection, for which the system waits minutes if packets are dropped.
        // A lookup does not count, because it takes seconds whenever the first name server is down.
        if (isIP(sent.host) === 0) socket.once('lookup', () => socket.setTimeout(timeoutMs));
        else socket.setTimeout(timeoutMs);
      });
      sent.on('error', (cause: NodeJS.ErrnoException) => {
        if (agent !== false) agent.destroy();
        if (cause === late || cause instanceof GrpError) reject(cause);
        else void this.#explained(cause, isConnected, timeoutMs).then(reject);
      });
      if (source === undefined) sent.end(payload);
      else sendFrom(source, sent);
    });
  }

  async #json(response: IncomingMessage): Promise<unknown> {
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

  /** A broken connection has several possible reasons, such as wrong TLS settings. */
  async #explained(cause: NodeJS.ErrnoException, isConnected: boolean, timeoutMs: number): Promise<Error> {
    const { url, tls = {} } = this.#connection;
    const isCutOff = isConnected && /^(?:ECONNRESET|EPIPE|HPE_)/.test(cause.code ?? '');
    const attempt = { url, protocol: 'http', tls: url.startsWith('https:') ? tls : undefined, timeoutMs } as const;
    const isOpen = isCutOff || tlsProblem(`${cause.code} ${cause.message}`) !== undefined;
    return (isOpen ? await explainFailure(attempt, cause) : undefined) ?? unreachable(url, cause, isConnected);
  }
}

/** Adds the defined values to a path as its query. */
export function withQuery(path: string, values: Readonly<Record<string, unknown>>): string {
  const given = Object.entries(values).filter(([, value]) => value !== undefined);
  if (given.length === 0) return path;
  return `${path}?${given.map(([name, value]) => `${name}=${encodeURIComponent(String(value))}`).join('&')}`;
}

/** If the source fails, the request fails. After a response, the rest of the source is ignored. */
function sendFrom(source: Readable, sent: ClientRequest): void {
  source.once('error', (cause) => sent.destroy(cause));
  sent.once('response', () => {
    source.unpipe(sent);
    source.destroy();
  });
  sent.once('error', () => source.destroy());
  source.pipe(sent);
}
