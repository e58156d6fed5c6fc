// Turns a role's table of routes (see api/route.ts) into HTTP handlers. For each route, `serve` derives a JSON Schema
// from the declared arguments and flags, and registers a handler that calls the route's `answer` and sends the result.
// A GET request has its input in the query, and a POST request in a JSON body.
//
// A role is a service of the node, such as `kv`. Each route also defines a command of the command line, which is why
// its parameters are divided into `args` (the positional arguments) and `flags`. Over HTTP, both are sent by name.
//
// The file also has helpers for handlers that are written by hand: parsers for query parameters, and abort signals that
// fire when the client has disconnected or is about to time out.
import type { Clock } from '@grp/core';
import { defined, anySignal, checkValue, guarded, is, warn } from '@grp/core/internal';
import type { Field, Fields } from '../api/fields.ts';
import type { Route } from '../api/route.ts';
import { httpError } from '../errors.ts';
import type { HttpReply, HttpRequest, Router } from './router.ts';

/** The query parameters of a URL. The values are single strings once `checkQuery` has rejected repeated names. */
export type Query = Readonly<Record<string, string | undefined>>;

/**
 * Reads an integer from the query. Returns undefined if the parameter is missing.
 * @throws GrpError NODE_REQUEST_INVALID if it is not an integer from `min` to `max`
 */
export function parseWhole(query: Query, key: string, min: number, max: number): number | undefined {
  const text = query[key];
  if (text === undefined) return undefined;
  const value = /^(?:-(?!0))?\d{1,16}$/.test(text) ? Number(text) : Number.NaN;
  if (value >= min && value <= max) return value;
  throw invalid(`${key} must be a whole number from ${min} to ${max}`);
}

/**
 * Reads a boolean from the query. A missing parameter is false, and one without a value is true.
 * @throws GrpError NODE_REQUEST_INVALID
 */
export function parseSwitch(query: Query, key: string): boolean {
  const text = query[key];
  if (text === undefined || text === 'false' || text === '0') return false;
  if (text === 'true' || text === '1' || text === '') return true;
  throw invalid(`${key} must be true or false`);
}

/** Throws if a query parameter is unknown or repeated, so that a misspelled condition is not silently ignored. */
export function checkQuery(query: Query, known: readonly string[]): void {
  const unknown = Object.keys(query).find((key) => !known.includes(key));
  if (unknown !== undefined) throw invalid(`${JSON.stringify(unknown.slice(0, 40))} is none of ${known.join(', ')}`);
  const twice = Object.keys(query).find((key) => typeof query[key] !== 'string');
  if (twice !== undefined) throw invalid(`${twice} is given more than once`);
}

/** Returns the value of a header, or undefined if it is missing or is a list. */
export function headerOf({ headers }: HttpRequest, name: string): string | undefined {
  const value = headers[name];
  return typeof value === 'string' ? value : undefined;
}

/** Creates a NODE_REQUEST_INVALID error that names the problem. */
export function invalid(problem: string): Error {
  return httpError('NODE_REQUEST_INVALID', { context: { problem } });
}

/** The header in which a client says how many ms it will wait without progress before it gives up. */
const timeoutHeader = 'grp-timeout-ms';
/** The longest delay that a Node.js timer supports. */
const timeoutMsMax = 2_147_483_647;
/** The node gives up after this fraction of the client's timeout, which leaves time for the response to arrive. */
const timeoutShare = 0.9;
/** How often `watchForStall` looks for progress within one timeout. */
const checksPerTimeout = 10;

/** How long a client waits for its response. */
export interface ClientTimeout {
  /** Aborts when the client disconnects, or shortly before its timeout expires. */
  readonly signal: AbortSignal;
  /** Whether `signal` aborted because the timeout was about to expire. If so, the client can still be told why. */
  readonly ranOut: () => boolean;
  /** The client's timeout in ms, or `Infinity` if it did not send one. */
  readonly ms: number;
  /** Stops the timer. Call this once the response has started. */
  readonly end: () => void;
}

/**
 * Reads the client's timeout from the `grp-timeout-ms` header, and starts a timer for it. This lets the node respond
 * with a useful error, such as a missing majority, before the client gives up. It is an idle timeout: traffic on the
 * socket in either direction restarts it.
 * @throws GrpError NODE_REQUEST_INVALID if the header is malformed
 */
export function readClientTimeout(request: HttpRequest, reply: HttpReply, clock: Clock): ClientTimeout {
  const header = request.headers[timeoutHeader];
  const gone = goneSignal(reply);
  if (header === undefined) return { signal: gone, ranOut: () => false, ms: Infinity, end: () => {} };
  const ms = typeof header === 'string' && /^\d{1,10}$/.test(header) ? Number(header) : 0;
  if (ms < 1 || ms > timeoutMsMax) throw invalid(`${timeoutHeader} must be a whole number from 1 to ${timeoutMsMax}`);
  const nearTimeout = new AbortController();
  const cancel = watchForStall(
    clock,
    ms * timeoutShare,
    () => request.raw.socket.bytesRead + request.raw.socket.bytesWritten,
    () => nearTimeout.abort(),
  );
  reply.raw.once('close', cancel);
  return { signal: anySignal([gone, nearTimeout.signal]), ranOut: () => nearTimeout.signal.aborted, ms, end: cancel };
}

/**
 * Calls `onStall` once there has been no progress for `ms`. It polls, so that transferring bytes has no extra cost.
 * Returns a function that cancels the watch.
 * @param bytesMoved returns a counter that grows with every byte transferred
 */
function watchForStall(clock: Clock, ms: number, bytesMoved: () => number, onStall: () => void): () => void {
  let [lastCount, progressAt] = [bytesMoved(), clock.now()];
  let cancel = clock.wakeAt(progressAt + ms / checksPerTimeout, check);
  function check(): void {
    const now = clock.now();
    const count = bytesMoved();
    if (count !== lastCount) [lastCount, progressAt] = [count, now];
    if (now - progressAt >= ms) onStall();
    else cancel = clock.wakeAt(Math.min(now + ms / checksPerTimeout, progressAt + ms), check);
  }
  return () => cancel();
}

/** Returns a signal that aborts if the client disconnects before the response is complete. */
export function goneSignal(reply: HttpReply): AbortSignal {
  const gone = new AbortController();
  reply.raw.once('close', () => {
    if (!reply.raw.writableFinished) gone.abort();
  });
  return gone.signal;
}

/** A table of routes with any input and result types. `any` is safe, as a schema checks the input of `answer`. */
type Api<Role> = Readonly<Record<string, AnyRoute<Role>>>;
// eslint-disable-next-line typescript/no-explicit-any
type AnyRoute<Role> = Route<Role, any, any, any>;

// A Fastify instance has a `then` method, so `is.objectWith` would mistake it for a promise.
const isRouter = is.such('a router', (value) => typeof (value as Partial<Router> | undefined)?.get === 'function');
const isRoute = is.such('a result of get or post', (value) => is.objectWith('answer').holds(value));
const isApi = is.either(is.recordOf(isRoute), is.listOf(isRoute));

/**
 * Registers a table of routes with `router`.
 * @param role is passed to each route's `answer` as its first argument
 * @param clock if given, a request's signal also aborts shortly before the client's timeout expires
 */
export function serve<Role>(router: Router, api: Api<Role>, role: Role, clock?: Clock): void {
  checkValue('serve', 'router', router, isRouter);
  checkValue('serve', 'api', api, isApi);
  if (clock !== undefined) checkValue('serve', 'clock', clock, is.objectWith('now', 'wakeAt'));
  servePerRequest(router, api, () => role, { clock });
}

/** Options that apply to all routes of a table. */
interface ServeOptions {
  /** As for `serve`. */
  readonly clock?: Clock | undefined;
  /** Extra values for the `config` of each route, which the HTTP server's access checks read. */
  readonly config?: object;
  /** Turns the result of `answer` into the body of the response. By default, the result is sent as JSON. */
  readonly encode?: (document: object, request: HttpRequest, reply: HttpReply) => Promise<unknown>;
}

/**
 * Like `serve`, but for routes that need more from a request than its arguments and flags, such as a header.
 * @param roleOf returns the first argument of `answer`. It is called for each request, after the input is validated.
 */
export function servePerRequest<Role>(
  router: Router,
  api: Api<Role>,
  roleOf: (request: HttpRequest, reply: HttpReply) => Role,
  { clock, config, encode }: ServeOptions = {},
): void {
  for (const route of Object.values(api)) {
    const { method, path, summary, right, logs, status = 200, bodyBytesMax: bodyLimit, answer } = route;
    const handler = async (request: HttpRequest, reply: HttpReply): Promise<unknown> => {
      // `answer` can call this to run a function after the response has been sent.
      const onAnswered = (run: () => void) =>
        void reply.raw.once('finish', guarded(warn, `onAnswered of ${path}`, run));
      const signal = clock === undefined ? goneSignal(reply) : readClientTimeout(request, reply, clock).signal;
      const input = (method === 'GET' ? request.query : request.body) as Readonly<Record<string, unknown>>;
      const document = await answer(roleOf(request, reply), input, { signal, onAnswered });
      return reply.code(status).send(encode === undefined ? document : await encode(document, request, reply));
    };

    // A GET route that declares no input has no schema, and so ignores its query.
    const takesNothing = route.args === undefined && route.flags === undefined;
    const input = method === 'POST' ? { schema: { body: inputSchema(route) } } : takesNothing ? {} : inQuery(route);
    // `right` is the weakest right that a token needs. `logs` names the parameters to log after a successful request.
    const options = {
      ...input,
      config: { ...config, summary, ...defined({ right, logs }) },
      ...(bodyLimit !== undefined && { bodyLimit }),
    };
    router[method === 'GET' ? 'get' : 'post'](path, options, handler);
  }
}

/** The fields of a route that describe which input it takes. */
type RouteInput = Partial<Pick<AnyRoute<never>, 'args' | 'flags' | 'mayOmitBody'>>;

/**
 * Returns the router options for a route that takes its input from the query. Query values arrive as strings, so a hook
 * converts integers, booleans and lists before the schema validates them.
 */
export function inQuery(route: RouteInput) {
  const fields = Object.entries<Field<unknown>>({ ...route.args, ...route.flags });
  return {
    schema: { querystring: inputSchema(route) },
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

/** Builds the JSON Schema for a route's input. Flags are optional, and arguments are required by default. */
function inputSchema({ args = {}, flags = {}, mayOmitBody = false }: RouteInput): object {
  const fields = Object.entries<Fields[string]>({ ...args, ...flags });
  return {
    type: mayOmitBody ? ['object', 'null'] : 'object',
    additionalProperties: false,
    properties: Object.fromEntries(fields.map(([name, { schema }]) => [name, schema])),
    required: fields.filter(([name, { isOptional }]) => name in args && !isOptional).map(([name]) => name),
  };
}
