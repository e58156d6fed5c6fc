// The lowest layer of the HTTP client: sends one request to one node, and returns the response as lines. Failover and
// retries are in client.ts. `KvTransport` is the interface, which applications can implement themselves, and
// `httpTransport` is the default implementation on `node:http` and `node:https`. For its own transport, `connectKv`
// also gets a function that posts bytes (binary.ts).
//
// `httpTransport` also reports progress while a large request or response is being transferred, so that the client does
// not mistake a slow link for a dead server. For a response, it counts the bytes that arrive. A long request gets a
// random "attempt" id, with which the transport polls the server's status until the response begins. See
// docs/adr/0038-progress-is-not-silence.md.
import type { ClientRequest, IncomingMessage } from 'node:http';
import type { SecureContextOptions } from 'node:tls';
import { GrpError, systemClock, type ErrorKind } from '@grp/core';
import { TokenFile } from '@grp/core/internal/text';
import {
  httpStatuses,
  problemOf,
  sleep,
  checkOptions,
  checkValue,
  guarded,
  httpModule,
  is,
  secret,
  warn,
  type OptionChecks,
  Arrival,
  isStoreName,
  joined,
  causeText,
  requireEncryption,
} from '@grp/core/internal';
import { isKvErrorCode, kvError } from '../errors.ts';
import { binaryType } from './binary.ts';
import { KeyFile } from './key-file.ts';
import { linesOf, responseLines } from './lines.ts';

/** The options of one request through a `KvTransport`. */
export interface TransportOptions {
  readonly signal: AbortSignal;
  /**
   * How long the caller will wait. `httpTransport` only passes this on to the server, and relies on `signal` to abort.
   */
  readonly timeoutMs?: number | undefined;
  /** `httpTransport` calls this once the request has a connection. Until then, the server has received nothing. */
  readonly onConnect?: (() => void) | undefined;
  /** Call this while a long request or response is making progress, so that the client does not ask another server. */
  readonly onProgress?: (() => void) | undefined;
  /** Send this as the header `grp-store`. A server that belongs to a different store then refuses the request. */
  readonly storeId?: string | undefined;
  /**
   * A log index that was committed before any attempt of this write that may have taken effect. Send this as the header
   * `grp-position`. Without it, a late retry of a write can take effect a second time.
   */
  readonly position?: number | undefined;
}

/**
 * Sends requests to the HTTP API of nodes. Implement this to use your own HTTP client with `connectKv`.
 *
 * Both methods resolve with the lines of the response body, which are yielded as they arrive. If the node refuses the
 * request, they must reject with a GrpError that has the node's error code. Any other error is treated as a connection
 * failure.
 */
export interface KvTransport {
  post(server: string, path: string, body: object, options: TransportOptions): Promise<AsyncIterable<string>>;
  get(server: string, path: string, options: TransportOptions): Promise<AsyncIterable<string>>;
}

/** Like `KvTransport.post`, for a binary request. It resolves with the whole body of the response. */
export type PostBytes = (
  server: string,
  path: string,
  body: Uint8Array,
  options: TransportOptions,
) => Promise<Uint8Array>;

/** The body of a request: the text of its JSON, or its bytes. */
type Body = string | Uint8Array;

/** The options of `httpTransport`. */
export interface HttpTransportOptions {
  /** The file with the cluster key. It gives the client TLS and all rights, in place of `tls` and a token. */
  readonly keyFile?: string | undefined;
  /** The bearer token of the HTTP API. */
  readonly token?: string | undefined;
  /** A file whose first token is used instead of `token`. The file is read again when a node rejects the token. */
  readonly tokenFile?: string | undefined;
  /** True to use HTTPS, or the certificates to use for it (default false). */
  readonly tls?: boolean | Pick<SecureContextOptions, 'ca' | 'cert' | 'key'> | undefined;
  /** Allows sending the token to other hosts without TLS (default: the variable `GRP_INSECURE`). */
  readonly insecure?: boolean | undefined;
  /** Creates the error for a response with a status other than 200. `body` is its JSON, or undefined if it has none. */
  readonly errorOf?: (status: number, body: unknown, url: string) => Error;
}

export const transportChecks: OptionChecks<HttpTransportOptions> = {
  // A Buffer, as read from a file, and a number are accepted too, and are converted to strings.
  token: secret(
    is.such('a string', (token) => typeof token === 'string' || Number.isFinite(token) || Buffer.isBuffer(token)),
  ),
  tokenFile: secret(is.name),
  keyFile: secret(is.name),
  insecure: is.boolean,
  tls: secret(is.either(is.boolean, is.recordOf(is.anything))),
  errorOf: is.function,
};

const serverCheck = is.such('host:port', (server) => typeof server === 'string' && server.length <= 2_048);
const bodyCheck = is.recordOf(is.anything);
const requestChecks = {
  signal: is.signal,
  // A timeout that has already expired is allowed, and is sent as 1 ms.
  timeoutMs: is.number({ min: -Infinity, max: Infinity }),
  onConnect: is.function,
  onProgress: is.function,
  storeId: is.such('a store id', (id) => typeof id === 'string' && isStoreName(id)),
  position: is.whole(),
};
/**
 * Progress is polled for request bodies of at least this length. For a shorter body, sending a copy to another server
 * costs hardly more than polling.
 */
const longBodyLength = 16_384;
const pollMs = 300;
/** The characters that Node.js accepts in a header value. */
const headerValue = /^[\t\x20-\x7e\x80-\xff]*$/;

/**
 * Creates the default transport of `connectKv`, which uses keep-alive connections.
 * Its requests fail instead of sending a token to another host without TLS.
 * @throws GrpError KV_OPTION_INVALID if `tokenFile` cannot be read, or if the options name more than one way to log in
 */
export function httpTransport(given: HttpTransportOptions = {}): KvTransport {
  return defaultTransport(given).transport;
}

/**
 * Like `httpTransport`, but also returns `postBytes`. That function is not a method of the transport, because an
 * application that wraps the transport's `post` expects to see all requests.
 */
export function defaultTransport(given: HttpTransportOptions): {
  readonly transport: KvTransport;
  readonly postBytes: PostBytes;
} {
  const request = requester(given);
  return {
    transport: {
      async post(server, path, body, options) {
        if (body !== undefined) checkValue('httpTransport', 'the body', body, bodyCheck);
        return linesIn(await request(server, path, options, JSON.stringify(body)));
      },
      get: async (server, path, options) => linesIn(await request(server, path, options)),
    },
    postBytes: async (server, path, body, options) => bytesIn(await request(server, path, options, body)),
  };
}

/** Sends a POST if there is a `body`, and otherwise a GET. Rejects unless the response has status 200. */
type Requester = (server: string, path: string, options: TransportOptions, body?: Body) => Promise<Response>;

/** @throws GrpError KV_OPTION_INVALID */
function requester(given: HttpTransportOptions): Requester {
  const { errorOf = refusalOf, insecure, ...login } = checkOptions('httpTransport', given, transportChecks);
  const keyFile = openKeyFile(login);
  const tokenFile = openTokenFile(login);
  // A token that was read from a file often ends with a line break.
  const fixedToken = login.token?.toString().trimEnd();

  // `polledAttempt` is set only for a progress poll, and is the id of the long request that the poll asks about.
  const send = (
    tls: NonNullable<HttpTransportOptions['tls']>,
    server: string,
    path: string,
    requestOptions: TransportOptions,
    body?: Body,
    polledAttempt?: string,
  ): Promise<Response> =>
    new Promise<Response>((resolve, reject) => {
      checkValue('httpTransport', 'the server', server, serverCheck);
      checkValue('httpTransport', 'the path', path, is.string);
      const {
        signal,
        timeoutMs = Infinity,
        onConnect,
        onProgress,
        storeId,
        position,
      } = checkOptions('httpTransport', requestOptions, requestChecks);
      const url = `${tls === false ? 'http' : 'https'}://${server}${path}`;
      const token = tokenFile?.token ?? fixedToken;
      if (token !== undefined && !headerValue.test(token)) throw invalidToken();
      if (token !== undefined && tls === false) refusePlainToken(server, insecure);

      const reportProgress = onProgress && guarded(warn, 'onProgress', onProgress);
      const isLong = reportProgress !== undefined && (body?.length ?? 0) >= longBodyLength;
      const attempt = isLong ? crypto.randomUUID() : polledAttempt;
      const headers = headersOf({ attempt, body, token, storeId, position, timeoutMs });
      const options = { method: body === undefined ? 'GET' : 'POST', headers, signal, ...(tls !== true && tls) };

      const sent = httpModule(url).request(url, options, (response) => {
        const { statusCode = 0 } = response;
        if (statusCode === 200) resolve({ response, onBytes: reportProgress && reportBytes(reportProgress) });
        else if (statusCode === 401 && tokenFile?.renew(token) === true) {
          // The file now has a different token, so retry with that.
          response.resume();
          resolve(send(tls, server, path, requestOptions, body, polledAttempt));
        } else {
          jsonFrom(linesOf(response))
            .catch(() => undefined)
            .then((refusal) => reject(errorOf(statusCode, refusal, url)))
            .catch(reject);
        }
      });
      sent.on('error', reject);

      // Report the connection and the progress of the upload. `guarded` turns a callback's error into a warning.
      if (onConnect !== undefined) {
        const notify = guarded(warn, 'onConnect', onConnect);
        sent.once('socket', (socket) => (socket.connecting ? socket.once('connect', notify) : notify()));
      }
      if (isLong) {
        const askStatus = (stopPolling: AbortSignal) =>
          send(tls, server, '/v1/kv/status', { signal: stopPolling }, undefined, attempt).then(linesIn);
        void pollProgress(sent, askStatus, reportProgress);
      }
      sent.end(body);
    });
  return (server, path, options, body) =>
    keyFile === undefined
      ? send(login.tls ?? false, server, path, options, body)
      : keyFile.use(server, (tls) => send(tls, server, path, options, body));
}

/** A response with status 200, whose body has not been read yet. */
interface Response {
  readonly response: IncomingMessage;
  /** Call this with the length of each chunk of the body, to report the progress. */
  readonly onBytes: ((count: number) => void) | undefined;
}

function linesIn({ response, onBytes }: Response): AsyncIterable<string> {
  return responseLines(response, onBytes);
}

async function bytesIn({ response, onBytes }: Response): Promise<Uint8Array> {
  // Many texts would pass as Protocol Buffers, so the page of a proxy must be refused here.
  if (response.headers['content-type']?.split(';', 1)[0]?.trim().toLowerCase() !== binaryType) {
    response.destroy();
    throw new Error(`its response is not ${binaryType}`);
  }
  const chunks: Uint8Array[] = [];
  for await (const { buffer, byteOffset, length } of response as AsyncIterable<Buffer>) {
    onBytes?.(length);
    // The application gets values of the same class as the body, and that is a plain Uint8Array with JSON too.
    chunks.push(new Uint8Array(buffer, byteOffset, length));
  }
  return joined(chunks);
}

/**
 * Throws if the token would travel to another host unencrypted. The server may be one that the client has learnt, so
 * this throws a plain `Error`, after which the client goes on with its other servers.
 */
function refusePlainToken(address: string, insecure: boolean | undefined): void {
  try {
    requireEncryption({ address, secret: 'token', insecure });
  } catch (cause) {
    throw new Error(causeText(cause), { cause });
  }
}

/** @throws GrpError KV_OPTION_INVALID */
function openKeyFile({ keyFile, token, tokenFile, tls }: HttpTransportOptions): KeyFile | undefined {
  if (keyFile === undefined) return undefined;
  if (token === undefined && tokenFile === undefined && (tls ?? true) === true) return new KeyFile(keyFile);
  const problem = 'it gives the client TLS and all rights, so leave out token, tokenFile and tls';
  throw kvError('KV_OPTION_INVALID', { context: { option: 'keyFile', problem } });
}

interface HeaderValues {
  /** The id with which the client asks about the progress of a long request. */
  readonly attempt: string | undefined;
  readonly body: Body | undefined;
  readonly token: string | undefined;
  readonly storeId: string | undefined;
  readonly position: number | undefined;
  readonly timeoutMs: number;
}

function headersOf({ attempt, body, token, storeId, position, timeoutMs }: HeaderValues): Record<string, string> {
  return {
    ...(attempt !== undefined && { 'grp-attempt': attempt }),
    ...(body !== undefined && { 'content-type': typeof body === 'string' ? 'application/json' : binaryType }),
    ...(token !== undefined && { authorization: `Bearer ${token}` }),
    ...(storeId !== undefined && { 'grp-store': storeId }),
    ...(position !== undefined && { 'grp-position': `${position}` }),
    ...(timeoutMs < Infinity && { 'grp-timeout-ms': `${Math.max(1, Math.ceil(timeoutMs))}` }),
  };
}

/** Returns a listener for received bytes, which calls `onProgress` as they arrive. `Arrival` throttles the calls. */
function reportBytes(onProgress: () => void): (count: number) => void {
  const arrival = new Arrival();
  return (count) => void (arrival.advances(count, performance.now()) && onProgress());
}

/**
 * Polls the server's status to learn whether a long request is making progress, until its response begins. The client
 * cannot see this itself, because the kernel accepts the bytes long before it sends them.
 *
 * Interim (1xx) responses would be simpler, but some proxies mistake them for final responses. Polling stops if the
 * status does not report progress at all.
 */
async function pollProgress(
  sent: ClientRequest,
  askStatus: (signal: AbortSignal) => Promise<AsyncIterable<string>>,
  onProgress: () => void,
): Promise<void> {
  const stopPolling = new AbortController();
  for (const event of ['response', 'close']) sent.once(event, () => stopPolling.abort('the request has ended'));

  const clock = systemClock();
  for (;;) {
    await sleep(clock, pollMs, stopPolling.signal);
    if (stopPolling.signal.aborted) return;
    // A failed poll just ends the polling. The long request itself will report any problem with the server.
    const status = await askStatus(stopPolling.signal)
      .then(jsonFrom)
      .catch(() => undefined);
    // `advances` says whether the request with this attempt id is making progress at the server.
    const { advances } = (status ?? {}) as { readonly advances?: boolean };
    if (advances === undefined) return;
    if (advances) onProgress();
  }
}

function invalidToken(): GrpError {
  const problem = 'it has several lines, or a character that HTTP does not allow. For a file of tokens, use tokenFile';
  return kvError('KV_OPTION_INVALID', { context: { option: 'token', problem } });
}

/** @throws GrpError KV_OPTION_INVALID */
function openTokenFile({ token, tokenFile }: HttpTransportOptions): TokenFile | undefined {
  if (tokenFile === undefined) return undefined;
  const invalid = (problem: string): Error =>
    kvError('KV_OPTION_INVALID', { context: { option: 'tokenFile', problem } });
  if (token !== undefined) throw invalid('give only one of token and tokenFile');
  try {
    return new TokenFile(tokenFile);
  } catch (cause) {
    // The path is not shown, because it may be a token that was given by mistake.
    throw invalid(`the file cannot be read: ${problemOf(cause)}`);
  }
}

/** The default `errorOf`. It rebuilds the node's GrpError from an error response. */
function refusalOf(status: number, body: unknown): GrpError {
  const { error } = (body ?? {}) as { readonly error?: Partial<Record<string, string>> };
  const kinds = Object.keys(httpStatuses) as ErrorKind[];
  const kind = kinds.find((one) => httpStatuses[one] === status) ?? (status === 401 ? 'denied' : 'failure');
  // An error from a proxy has no code. Treat it as a temporary outage, except for a body that is too large, which the
  // proxy would refuse on every retry.
  const proxyCode = status === 413 ? 'NODE_BODY_TOO_LARGE' : 'KV_UNAVAILABLE';
  const { code = proxyCode, message = `The server responded with status ${status}.`, hint } = error ?? {};
  const traits = isKvErrorCode(code) ? kvError(code).traits : undefined;
  return new GrpError({ code, kind, message, hint, traits, context: { status } });
}

/** Reads a whole response body and parses it as JSON. */
export async function jsonFrom(lines: AsyncIterable<string>): Promise<object> {
  let text = '';
  for await (const line of lines) text += line;
  return JSON.parse(text) as object;
}
