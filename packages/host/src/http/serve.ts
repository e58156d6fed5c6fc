import { defined, type Clock } from '@grp/core';
import { anySignal } from '@grp/core/compat';
import { checkValue, guarded, is, warn } from '@grp/core/edge';
import type { Field, Fields } from '../api/fields.ts';
import type { Route } from '../api/route.ts';
import { httpError } from '../errors.ts';
import type { HttpReply, HttpRequest, Router } from './router.ts';

/** The query of a URL, after `checkQuery`. */
export type Query = Readonly<Record<string, string | undefined>>;

/** Reads a whole number from the query; undefined if it is missing. @throws GrpError NODE_REQUEST_INVALID */
export function parseWhole(query: Query, key: string, min: number, max: number): number | undefined {
  const text = query[key];
  if (text === undefined) return undefined;
  const value = /^(?:-(?!0))?\d{1,16}$/.test(text) ? Number(text) : Number.NaN;
  if (value >= min && value <= max) return value;
  throw invalid(`${key} must be a whole number from ${min} to ${max}`);
}

/** Reads a boolean from the query. @throws GrpError NODE_REQUEST_INVALID */
export function parseSwitch(query: Query, key: string): boolean {
  const text = query[key];
  if (text === undefined || text === 'false' || text === '0') return false;
  if (text === 'true' || text === '1' || text === '') return true;
  throw invalid(`${key} must be true or false`);
}

/** Refuses unknown and repeated names, because a condition with a typing error would otherwise be ignored. */
export function checkQuery(query: Query, known: readonly string[]): void {
  const unknown = Object.keys(query).find((key) => !known.includes(key));
  if (unknown !== undefined) throw invalid(`${JSON.stringify(unknown.slice(0, 40))} is none of ${known.join(', ')}`);
  const twice = Object.keys(query).find((key) => typeof query[key] !== 'string');
  if (twice !== undefined) throw invalid(`${twice} is given more than once`);
}

/** Reads a header that may occur only once. */
export function headerOf({ headers }: HttpRequest, name: string): string | undefined {
  const value = headers[name];
  return typeof value === 'string' ? value : undefined;
}

/** The error for an invalid request. */
export function invalid(problem: string): Error {
  return httpError('NODE_REQUEST_INVALID', { context: { problem } });
}

/** The header with the time in ms that a client waits without progress. */
const timeoutHeader = 'grp-timeout-ms';
const timeoutMsMax = 2_147_483_647;
/** The share of this time after which the node responds. The rest is for the way back. */
const share = 0.9;
const checksPerTimeout = 10;

/** How long a client waits for its response. */
export interface ClientTimeout {
  /** Aborts when the client has disconnected, and shortly before its time is over. */
  readonly signal: AbortSignal;
  /** Whether it has aborted because the time is nearly over. Then the client still gets the reason. */
  readonly ranOut: () => boolean;
  /** The client's time in ms; infinite if it has sent none. */
  readonly ms: number;
  /** The response has started, so the time no longer counts. */
  readonly end: () => void;
}

/**
 * Reads how long the client of a request waits. With this header, the node can respond with a reason, such as a missing
 * majority, before the client gives up. Bytes in both directions count as progress.
 * @throws GrpError NODE_REQUEST_INVALID
 */
export function readClientTimeout(request: HttpRequest, reply: HttpReply, clock: Clock): ClientTimeout {
  const given = request.headers[timeoutHeader];
  const gone = goneSignal(reply);
  if (given === undefined) return { signal: gone, ranOut: () => false, ms: Infinity, end: () => {} };
  const ms = typeof given === 'string' && /^\d{1,10}$/.test(given) ? Number(given) : 0;
  if (ms < 1 || ms > timeoutMsMax) throw invalid(`${timeoutHeader} must be a whole number from 1 to ${timeoutMsMax}`);
  const late = new AbortController();
  const cancel = whenStill(
    clock,
    ms * share,
    () => request.raw.socket.bytesRead + request.raw.socket.bytesWritten,
    () => late.abort(),
  );
  reply.raw.once('close', cancel);
  return { signal: anySignal([gone, late.signal]), ranOut: () => late.signal.aborted, ms, end: cancel };
}

/**
 * Calls back when there was no progress for `ms`. It checks at intervals, so that each byte costs nothing.
 * @param moved returns a number that grows with every byte
 */
function whenStill(clock: Clock, ms: number, moved: () => number, onStill: () => void): () => void {
  let [seen, since] = [moved(), clock.now()];
  let cancel = clock.wakeAt(since + ms / checksPerTimeout, check);
  function check(): void {
    const now = clock.now();
    const count = moved();
    if (count !== seen) [seen, since] = [count, now];
    if (now - since >= ms) onStill();
    else cancel = clock.wakeAt(Math.min(now + ms / checksPerTimeout, since + ms), check);
  }
  return () => cancel();
}

/** Aborts when the client disconnects before it has its response. */
export function goneSignal(reply: HttpReply): AbortSignal {
  const gone = new AbortController();
  reply.raw.once('close', () => {
    if (!reply.raw.writableFinished) gone.abort();
  });
  return gone.signal;
}

/** A table with any entries. The schema checks the input before `answer` is called. */
type Api<Role> = Readonly<Record<string, AnyRoute<Role>>>;
// eslint-disable-next-line typescript/no-explicit-any
type AnyRoute<Role> = Route<Role, any, any, any>;

// An instance of Fastify has a method `then`, so `is.objectWith` would take it for a promise.
const isRouter = is.such('a router', (value) => typeof (value as Partial<Router> | undefined)?.get === 'function');
const isRoute = is.such('a result of get or post', (value) => is.objectWith('answer').holds(value));
const isApi = is.either(is.recordOf(isRoute), is.listOf(isRoute));

/**
 * Serves the routes of one role.
 * @param clock if given, the signal of a request also aborts shortly before the client stops waiting
 */
export function serve<Role>(router: Router, api: Api<Role>, role: Role, clock?: Clock): void {
  checkValue('serve', 'router', router, isRouter);
  checkValue('serve', 'api', api, isApi);
  if (clock !== undefined) checkValue('serve', 'clock', clock, is.objectWith('now', 'wakeAt'));
  servePerRequest(router, api, () => role, { clock });
}

/** What all routes of a table have in common. */
interface ServeOptions {
  /** As for `serve`. */
  readonly clock?: Clock | undefined;
  /** Further values for the `config` of each route, which the server's guard reads. */
  readonly config?: object;
  /** Turns a document into the body of the response (default: it is sent as JSON). */
  readonly encode?: (document: object, request: HttpRequest, reply: HttpReply) => Promise<unknown>;
}

/**
 * Like `serve`, for entries that need more of a request than its values, such as a header.
 * @param roleOf returns the first argument of `answer`; runs after the values have passed their checks
 */
export function servePerRequest<Role>(
  router: Router,
  api: Api<Role>,
  roleOf: (request: HttpRequest, reply: HttpReply) => Role,
  { clock, config, encode }: ServeOptions = {},
): void {
  for (const route of Object.values(api)) {
    const { method, path, aliases = [], summary, right, logs, status = 200, bodyBytesMax: bodyLimit, answer } = route;
    const handler = async (request: HttpRequest, reply: HttpReply): Promise<unknown> => {
      const onAnswered = (run: () => void) =>
        void reply.raw.once('finish', guarded(warn, `onAnswered of ${path}`, run));
      const signal = clock === undefined ? goneSignal(reply) : readClientTimeout(request, reply, clock).signal;
      const input = (method === 'GET' ? request.query : request.body) as Readonly<Record<string, unknown>>;
      const document = await answer(roleOf(request, reply), input, { signal, onAnswered });
      return reply.code(status).send(encode === undefined ? document : await encode(document, request, reply));
    };
    const takesNothing = route.args === undefined && route.flags === undefined;
    const input =
      method === 'GET' ? inQuery({ ignoresUnknown: takesNothing, ...route }) : { schema: { body: inputSchema(route) } };
    const options = {
      ...input,
      config: { ...config, summary, ...defined({ right, logs }) },
      ...(bodyLimit !== undefined && { bodyLimit }),
    };
    for (const url of [path, ...aliases]) router[method === 'GET' ? 'get' : 'post'](url, options, handler);
  }
}

type Taken = Partial<Pick<AnyRoute<never>, 'args' | 'flags' | 'ignoresUnknown'>>;

/**
 * The options of a route with its input in the query. Numbers, booleans and lists are converted, and all values are
 * checked.
 */
export function inQuery(taken: Taken) {
  const fields = Object.entries<Field<unknown>>({ ...taken.args, ...taken.flags });
  return {
    schema: { querystring: inputSchema(taken) },
    async preValidation(request: HttpRequest): Promise<void> {
      const query = request.query as Record<string, unknown>;
      for (const [name, { schema }] of fields) {
        const { type, minimum = 0, maximum = Number.MAX_SAFE_INTEGER } = schema;
        if (query[name] === undefined) continue;
        if (type === 'integer') query[name] = parseWhole(query as Query, name, minimum, maximum);
        if (type === 'boolean') query[name] = parseSwitch(query as Query, name);
        if (type === 'array') query[name] = [query[name]].flat();
      }
    },
  };
}

/** The schema of all values of a request. */
function inputSchema({ args = {}, flags = {}, ignoresUnknown = false }: Taken): object {
  const fields = Object.entries<Fields[string]>({ ...args, ...flags });
  return {
    type: ignoresUnknown ? ['object', 'null'] : 'object',
    additionalProperties: ignoresUnknown,
    properties: Object.fromEntries(fields.map(([name, { schema }]) => [name, schema])),
    required: fields.filter(([name, { isOptional }]) => name in args && !isOptional).map(([name]) => name),
  };
}
