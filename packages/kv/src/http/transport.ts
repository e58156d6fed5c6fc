// How requests reach the HTTP API of a node.
import type { ClientRequest } from 'node:http';
import type { SecureContextOptions } from 'node:tls';
import { GrpError, httpStatuses, problemOf, sleep, systemClock, type ErrorKind } from '@grp/core';
import {
  checkOptions,
  checkValue,
  guarded,
  httpModule,
  is,
  secret,
  TokenFile,
  warn,
  type OptionChecks,
} from '@grp/core/edge';
import { Arrival, isStoreName } from '@grp/core/internal';
import { isKvErrorCode, kvError } from '../errors.ts';
import { linesOf, responseLines } from './lines.ts';

/** How long one request may take, and what ends it. */
export interface TransportOptions {
  readonly signal: AbortSignal;
  readonly timeoutMs?: number | undefined;
  /** `httpTransport` calls it when the request has a connection. Until then, the server has received nothing. */
  readonly onConnect?: (() => void) | undefined;
  /** Call it while a long request or response advances. The client then sends no copy to another server. */
  readonly onProgress?: (() => void) | undefined;
  /** For the header `grp-store`, with which a server of another store refuses the request. */
  readonly storeId?: string | undefined;
  /** For the header `grp-position`. Without it, a late copy of a write can take effect a second time. */
  readonly position?: number | undefined;
}

/**
 * Sends requests to the HTTP API of nodes, for programs that have their own way to do so. The response is given line by line, as it
 * comes. What a node refuses is thrown as a GrpError with its code; any other error means that there was no connection.
 */
export interface KvTransport {
  post(server: string, path: string, body: object, options: TransportOptions): Promise<AsyncIterable<string>>;
  get(server: string, path: string, options: TransportOptions): Promise<AsyncIterable<string>>;
}

/** The options of `httpTransport`. */
export interface HttpTransportOptions {
  /** The bearer token of the HTTP API. */
  readonly token?: string | undefined;
  /** Instead of `token`: a file whose first token is used. It is read again when a node refuses the token. */
  readonly tokenFile?: string | undefined;
  /** True for https, or the certificates for it. */
  readonly tls?: boolean | Pick<SecureContextOptions, 'ca' | 'cert' | 'key'> | undefined;
  /** Makes the error of a response that refuses a request from its status and its JSON. */
  readonly errorOf?: (status: number, body: unknown, url: string) => Error;
}

export const transportChecks: OptionChecks<HttpTransportOptions> = {
  // The content of a file and a number also work, as their text.
  token: secret(
    is.such('a string', (token) => typeof token === 'string' || Number.isFinite(token) || Buffer.isBuffer(token)),
  ),
  tokenFile: secret(is.name),
  tls: secret(is.either(is.boolean, is.recordOf(is.anything))),
  errorOf: is.function,
};

const serverCheck = is.such('host:port', (server) => typeof server === 'string' && server.length <= 2_048);
const bodyCheck = is.recordOf(is.anything);
/** A time that is over counts as 1 ms. */
const requestChecks = {
  signal: is.signal,
  timeoutMs: is.number({ min: -Infinity, max: Infinity }),
  onConnect: is.function,
  onProgress: is.function,
  storeId: is.such('a store id', (id) => typeof id === 'string' && isStoreName(id)),
  position: is.whole(),
};
/** For a shorter request, a copy costs hardly more than asking how far it has come. */
const longBodyLength = 16_384;
const pollMs = 300;
/** What Node.js accepts in a header. */
const headerValue = /^[\t\x20-\x7e\x80-\xff]*$/;

/** Speaks to the HTTP API of nodes over connections that stay open. */
export function httpTransport(given: HttpTransportOptions = {}): KvTransport {
  const { tls = false, errorOf = refusalOf, ...login } = checkOptions('httpTransport', given, transportChecks);
  const file = openTokenFile(login);
  // The content of a file often ends with a line break.
  const givenToken = login.token?.toString().trimEnd();
  const send = (
    server: string,
    path: string,
    wait: TransportOptions,
    body?: object,
    about?: string,
  ): Promise<AsyncIterable<string>> =>
    new Promise<AsyncIterable<string>>((resolve, reject) => {
      checkValue('httpTransport', 'the server', server, serverCheck);
      checkValue('httpTransport', 'the path', path, is.string);
      if (body !== undefined) checkValue('httpTransport', 'the body', body, bodyCheck);
      const {
        signal,
        timeoutMs = Infinity,
        onConnect,
        onProgress,
        storeId,
        position,
      } = checkOptions('httpTransport', wait, requestChecks);
      const url = `${tls === false ? 'http' : 'https'}://${server}${path}`;
      const token = file?.token ?? givenToken;
      if (token !== undefined && !headerValue.test(token)) throw invalidToken();

      const text = body === undefined ? undefined : JSON.stringify(body);
      const advanced = onProgress && guarded(warn, 'onProgress', onProgress);
      const isLong = advanced !== undefined && (text?.length ?? 0) >= longBodyLength;
      const attempt = isLong ? crypto.randomUUID() : about;
      const headers = headersOf({ attempt, hasBody: body !== undefined, token, storeId, position, timeoutMs });
      const options = { method: body === undefined ? 'GET' : 'POST', headers, signal, ...(tls !== true && tls) };
      const sent = httpModule(url).request(url, options, (response) => {
        const { statusCode = 0 } = response;
        if (statusCode === 200) resolve(responseLines(response, advanced && reportBytes(advanced)));
        else if (statusCode === 401 && file?.renew(token) === true) {
          response.resume();
          resolve(send(server, path, wait, body, about));
        } else {
          jsonFrom(linesOf(response))
            .catch(() => undefined)
            .then((refusal) => reject(errorOf(statusCode, refusal, url)))
            .catch(reject);
        }
      });
      sent.on('error', reject);
      if (onConnect !== undefined) {
        const notify = guarded(warn, 'onConnect', onConnect);
        sent.once('socket', (socket) => (socket.connecting ? socket.once('connect', notify) : notify()));
      }
      if (isLong) {
        const askStatus = (over: AbortSignal) => send(server, '/v1/kv/status', { signal: over }, undefined, attempt);
        void pollProgress(sent, askStatus, advanced);
      }
      sent.end(text);
    });
  return {
    post: (server, path, body, options) => send(server, path, options, body),
    get: (server, path, options) => send(server, path, options),
  };
}

interface RequestFacts {
  /** The id with which the client asks about the progress of a long request. */
  readonly attempt: string | undefined;
  readonly hasBody: boolean;
  readonly token: string | undefined;
  readonly storeId: string | undefined;
  readonly position: number | undefined;
  readonly timeoutMs: number;
}

function headersOf({ attempt, hasBody, token, storeId, position, timeoutMs }: RequestFacts): Record<string, string> {
  return {
    ...(attempt !== undefined && { 'grp-attempt': attempt }),
    ...(hasBody && { 'content-type': 'application/json' }),
    ...(token !== undefined && { authorization: `Bearer ${token}` }),
    ...(storeId !== undefined && { 'grp-store': storeId }),
    ...(position !== undefined && { 'grp-position': `${position}` }),
    ...(timeoutMs < Infinity && { 'grp-timeout-ms': `${Math.max(1, Math.ceil(timeoutMs))}` }),
  };
}

function reportBytes(onProgress: () => void): (count: number) => void {
  const arrival = new Arrival();
  return (count) => void (arrival.advances(count, performance.now()) && onProgress());
}

/**
 * Asks the server whether a long request advances, until its response begins. The client cannot see that itself, because
 * the kernel takes the bytes long before they leave. Interim responses would be simpler, but some proxies take them for
 * final ones. Servers up to 0.5.0 do not tell.
 */
async function pollProgress(
  sent: ClientRequest,
  askStatus: (signal: AbortSignal) => Promise<AsyncIterable<string>>,
  onProgress: () => void,
): Promise<void> {
  const over = new AbortController();
  for (const event of ['response', 'close']) sent.once(event, () => over.abort('the request has ended'));

  const clock = systemClock();
  for (;;) {
    await sleep(clock, pollMs, over.signal);
    if (over.signal.aborted) return;
    // The request itself reports what is wrong with the server.
    const status = await askStatus(over.signal)
      .then(jsonFrom)
      .catch(() => undefined);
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

function refusalOf(status: number, body: unknown): GrpError {
  const { error } = (body ?? {}) as { readonly error?: Partial<Record<string, string>> };
  const kinds = Object.keys(httpStatuses) as ErrorKind[];
  const kind = kinds.find((one) => httpStatuses[one] === status) ?? (status === 401 ? 'denied' : 'failure');
  // A proxy names no code. It would refuse a body that is too large at every attempt.
  const proxyCode = status === 413 ? 'NODE_BODY_TOO_LARGE' : 'KV_UNAVAILABLE';
  const { code = proxyCode, message = `The server responded with status ${status}.`, hint } = error ?? {};
  const traits = isKvErrorCode(code) ? kvError(code).traits : undefined;
  return new GrpError({ code, kind, message, hint, traits, context: { status } });
}

export async function jsonFrom(lines: AsyncIterable<string>): Promise<object> {
  let text = '';
  for await (const line of lines) text += line;
  return JSON.parse(text) as object;
}
