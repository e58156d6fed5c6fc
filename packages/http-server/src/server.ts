// Sets up the Fastify server behind the HTTP API (role.ts) and behind the chat's web page (`@grp/web-server`).
//
// `createServer` builds the server without routes. It adds strict validation of JSON bodies, limits on size, time and
// connections, and one format for all errors. The caller adds its routes and then calls `listen`.
//
// The server does not open a socket itself. The host's client listener accepts the connections and handles TLS, as it
// does for other client protocols, and `listen` hands each connection to Fastify.
//
// A "role" is a service that a node runs, such as swim or kv, and its routes are under `/v1/ROLE/`. A "stream" is a
// response that stays open for as long as the client wants, such as a watch. `HttpStreams` limits their number. It is
// unrelated to the route option `streams`, which is about request bodies.
import type { Socket } from 'node:net';
import { AjvCompiler, type BuildCompilerFromPool } from '@fastify/ajv-compiler';
import {
  defineErrors,
  formatAddress,
  GrpError,
  type Clock,
  type HostPort,
  type Logger,
  type ClientPort,
  type Report,
} from '@grp/core';
import { httpStatuses, callbackError, settlesWithin, type RequestAllowance } from '@grp/core/internal';
import type { HostConfig, NodeListener } from '@grp/host';
import { httpError, HttpStreams } from '@grp/host/api';
import { listenError, refuseUnreadable } from '@grp/host/internal';
import { fastify, type FastifyError, type FastifyInstance, type FastifyReply, type FastifyRequest } from 'fastify';
import { limitBodies, limitResponses, protobufType } from './bodies.ts';

declare module 'fastify' {
  interface FastifyContextConfig {
    /** The description of the route, for `GET /v1`. */
    readonly summary?: string;
    /** The route streams its request body, so the limits of bodies.ts do not apply. */
    readonly streams?: boolean;
    /** The most objects and lists that a JSON body may have (default: no limit). */
    readonly objectsMax?: number;
    /** The route also takes a body of Protocol Buffers, which its handler gets as a `Buffer`. */
    readonly takesProtobuf?: boolean;
  }
}

// The error codes that have a more specific HTTP status than the default for their kind.
const finerStatuses: Readonly<Record<string, number>> = {
  NODE_TOKEN_REFUSED: 401,
  NODE_KEY_NEEDED: 401,
  NODE_METHOD_WRONG: 405,
  NODE_BODY_TOO_LARGE: 413,
  NODE_MEDIA_TYPE: 415,
  NODE_EVENTS_FULL: 429,
  NODE_RANGE_INVALID: 416,
  NODE_BUSY: 503,
  DFS_BUSY: 429,
  DFS_FULL: 507,
  DFS_DISK_FULL: 507,
  KV_FULL: 507,
  KV_WATCHERS_FULL: 429,
};

/** Returns the HTTP status for an error. A failed precondition of a conditional request gets 412, whatever its code. */
function httpStatusOf(error: GrpError): number {
  if (error.context['precondition'] === true) return 412;
  return finerStatuses[error.code] ?? httpStatuses[error.kind];
}

/** Responds to every error with `{"error":{code,message,hint}}` and its status. */
function handleFailures(app: FastifyInstance, { logger, config, report }: ServerOptions): void {
  app.setErrorHandler((cause: FastifyError | GrpError, request, reply) => {
    // A role's route may throw anything, even null or undefined.
    const error = asGrpError(cause ?? new Error(String(cause)), config.bodyBytesMax, request.routeOptions.bodyLimit);
    // Log unexpected errors, unless the client has disconnected. In that case the request was merely cancelled.
    if (error.code === 'NODE_INTERNAL' && !reply.raw.destroyed) {
      const { method, url } = request;
      const detail = cause instanceof Error ? (cause.stack ?? cause.message) : String(cause);
      logger.log('error', 'node.http-failed', { method, url: url.slice(0, 200), detail });
      report?.(callbackError(`The route ${method} ${request.routeOptions.url ?? ''}`, cause));
    }
    return send(reply, error);
  });
  app.setNotFoundHandler((request, reply) => send(reply, notFound(app, request, reply)));
}

async function parseJson(_request: FastifyRequest, text: string): Promise<unknown> {
  try {
    return JSON.parse(text) as unknown;
  } catch {
    throw httpError('NODE_BODY_INVALID', { context: { problem: 'it is not JSON' } });
  }
}

/** Refuses the body unless its route takes Protocol Buffers. A request without a route is left to `notFound`. */
async function passProtobuf({ is404, routeOptions }: FastifyRequest, body: Buffer): Promise<Buffer> {
  if (!is404 && routeOptions.config.takesProtobuf !== true) throw httpError('NODE_MEDIA_TYPE');
  return body;
}

/** Responds to errors that occur before a route is found, such as a URL that cannot be decoded. */
function frameworkFailure(cause: FastifyError, request: { readonly url?: string }, reply: unknown): void {
  const isFile = request.url?.startsWith('/v1/dfs/files/') === true;
  void send(reply as FastifyReply, isFile ? nameError('DFS_NAME_INVALID') : asGrpError(cause, 0));
}

// A file name that cannot be decoded never reaches the file store's routes, so we send its error code from here.
const nameError = defineErrors({
  DFS_NAME_INVALID: {
    kind: 'usage',
    message: 'That is not a valid file name: it is not valid UTF-8, URL-encoded.',
    hint: 'A name has 1 to 1,024 bytes of UTF-8, such as logs/a.txt. It must not start with / or contain NUL, and no part of its path may be "." or "..".',
  },
});

function send(reply: FastifyReply, error: GrpError): FastifyReply {
  return reply.code(httpStatusOf(error)).type('application/json; charset=utf-8').send({ error });
}

/**
 * Translates an error of Fastify into a `GrpError`. An error that is not the client's fault becomes NODE_INTERNAL.
 * @param routeBytesMax the body limit of this route, which may differ from the setting `bodyBytesMax`
 */
function asGrpError(cause: FastifyError | GrpError, bodyBytesMax: number, routeBytesMax = bodyBytesMax): GrpError {
  if (cause instanceof GrpError) return cause;
  const { code, statusCode, validation } = cause;
  if (validation !== undefined) {
    const errorCode = cause.validationContext === 'body' ? 'NODE_BODY_INVALID' : 'NODE_REQUEST_INVALID';
    const extra = validation[0]?.params['additionalProperty'];
    const problem = typeof extra === 'string' ? `it takes no ${JSON.stringify(extra.slice(0, 40))}` : cause.message;
    return httpError(errorCode, { context: { problem } });
  }
  if (statusCode === 413) {
    // Raising the setting does not help if the route has its own limit, so give a different hint.
    const hint = routeBytesMax === bodyBytesMax ? undefined : 'Split the request.';
    return httpError('NODE_BODY_TOO_LARGE', { context: { max: routeBytesMax }, hint });
  }
  if (statusCode === 415) return httpError('NODE_MEDIA_TYPE');
  if (code === 'FST_ERR_CTP_EMPTY_JSON_BODY') {
    const hint = 'Send {} when there is nothing to say.';
    return httpError('NODE_BODY_INVALID', { context: { problem: 'it is empty' }, hint });
  }
  if (code === 'FST_ERR_CTP_INVALID_JSON_BODY' || (cause instanceof SyntaxError && statusCode === 400)) {
    return httpError('NODE_BODY_INVALID', { context: { problem: 'it is not JSON' } });
  }
  if (statusCode !== undefined && statusCode >= 400 && statusCode < 500) {
    return httpError('NODE_REQUEST_INVALID', { context: { problem: cause.message } });
  }
  return httpError('NODE_INTERNAL', { cause });
}

/** For each role, a route that every node with the role has. `absentRole` uses it to detect the role. */
const routeOfRole: Readonly<Record<string, string>> = {
  swim: '/v1/swim/members',
  gms: '/v1/gms/view',
  raft: '/v1/raft/status',
  dfs: '/v1/dfs/store',
  chat: '/v1/chat/rooms',
  tracker: '/v1/tracker/groups',
  kv: '/v1/kv/status',
};

/** If the path belongs to a role that this node does not run, returns an error that says so. */
function absentRole(app: FastifyInstance, path: string): GrpError | undefined {
  const role = /^\/v1\/([a-z]+)(?:\/|$)/.exec(path)?.[1] ?? '';
  const url = Object.hasOwn(routeOfRole, role) ? routeOfRole[role] : undefined;
  if (url === undefined || app.hasRoute({ method: 'GET', url })) return undefined;
  return httpError('NODE_ROLE_ABSENT', { context: { role } });
}

/** Chooses the error for a request that matches no route: a wrong method, an absent role, or an unknown path. */
function notFound(app: FastifyInstance, request: FastifyRequest, reply: FastifyReply): GrpError {
  const { method } = request;
  const path = request.url.split('?', 1)[0]?.slice(0, 200) ?? '';
  const allowed = (['GET', 'POST'] as const).filter((other) => app.hasRoute({ method: other, url: path }));
  if (allowed.length === 0) {
    return absentRole(app, path) ?? httpError('NODE_ROUTE_UNKNOWN', { context: { method, path } });
  }
  const all = app.supportedMethods.filter((other) => app.hasRoute({ method: other, url: path }));
  void reply.header('allow', all.join(', '));
  return httpError('NODE_METHOD_WRONG', { context: { method, path, allowed: allowed.join(' and ') } });
}

/** The address of the HTTP server. */
export interface Listening {
  readonly port: number;
  /** A URL that works on this host, even if HTTP listens on all addresses. */
  readonly url: string;
}

/** A wildcard address is of no use in a URL, so the URL names the loopback address of the same family. */
const loopbackOfWildcard: Readonly<Record<string, string>> = { '0.0.0.0': '127.0.0.1', '::': '::1' };

/**
 * Opens the port through the host's client listener, and passes its connections to `app`.
 * @throws GrpError NODE_PORT_IN_USE, NODE_ADDRESS_UNUSABLE
 */
export async function listen(app: FastifyInstance, at: HostPort, listener: NodeListener): Promise<Listening> {
  const { server } = app;
  let clientPort: ClientPort | undefined;
  app.addHook('onClose', async () => {
    clientPort?.abort();
    await clientPort?.close();
  });
  await app.ready();
  const accept = (socket: Socket): void => void server.emit('connection', socket);
  clientPort = await listener
    .listen(at, { accept, protocols: ['http/1.1'], connectionsMax: server.maxConnections })
    .catch((cause: unknown) => {
      throw listenError(cause, at);
    });
  const { port } = clientPort;

  // The server has no socket of its own, so stub these methods to make it behave as if it listened. Node.js enforces
  // request timeouts only after the event `listening`, and Fastify's plugins wait for `app.listen`, which now binds
  // nothing.
  Object.assign(server, {
    listen: () => process.nextTick(() => server.emit('listening')),
    address: () => ({ address: at.host, family: at.host.includes(':') ? 'IPv6' : 'IPv4', port }),
  });
  await app.listen({ host: '127.0.0.1', port });
  const host = loopbackOfWildcard[at.host] ?? at.host;
  return { port, url: `${listener.schemeAt(host)}://${formatAddress(host, port)}` };
}

interface ServerOptions {
  readonly config: HostConfig;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Receives the unexpected errors of routes, as opposed to the `GrpError`s that they throw on purpose. */
  readonly report?: Report;
  /** Adds the checks that all requests must pass. */
  readonly guard?: (app: FastifyInstance) => void;
  /** How many proxies in front of the server are trusted to forward the client's address and host name (default 0). */
  readonly proxyHops?: number;
  /** Limits the total size of the large bodies that are buffered (default: no limit). */
  readonly allowance?: RequestAllowance;
}

/** Creates the server, with strictly checked JSON bodies, uniform errors and limits. */
export function createServer(options: ServerOptions) {
  const { config, clock, logger } = options;
  const app = build(options);
  app.removeContentTypeParser('text/plain');
  // Fastify's JSON parser modifies `Error`, which fails under --frozen-intrinsics. Plain `JSON.parse` lacks Fastify's
  // protection against prototype pollution, but the built-in prototypes are frozen in that mode anyway.
  if (Object.isFrozen(Error)) app.addContentTypeParser('application/json', { parseAs: 'string' }, parseJson);
  app.addContentTypeParser(protobufType, { parseAs: 'buffer' }, passProtobuf);
  options.guard?.(app);
  handleFailures(app, options);

  // `close` waits for these responses, and `abort` searches them.
  const inFlight = new Set<FastifyReply>();
  let onIdle = (): void => {};
  app.addHook('onRequest', async (_request, reply) => {
    inFlight.add(reply);
    reply.raw.once('close', () => {
      inFlight.delete(reply);
      if (inFlight.size === 0) onIdle();
    });
    reply.headers({ 'cache-control': 'no-store', 'x-content-type-options': 'nosniff' });
  });
  app.addHook('onResponse', async (request, reply) => {
    const { method, routeOptions } = request;
    logger.log('debug', 'node.http', { method, route: routeOptions.url ?? '', status: reply.statusCode });
  });

  const streams = new HttpStreams(clock, config);
  // Routes reach the streams through this property (see streams.ts in `@grp/host`).
  app.decorate('grpStreams', streams);
  // Allow two connections for each stream, because its client usually keeps a second one for ordinary requests.
  app.server.maxConnections = config.connectionsMax + 2 * streams.max;
  app.server.headersTimeout = config.requestTimeoutMs;
  limitBodies(app, { clock, timeoutMs: config.requestTimeoutMs, allowance: options.allowance });
  if (options.allowance !== undefined) limitResponses(app, options.allowance);

  let closing: Promise<void> | undefined;
  return {
    app,
    streams,
    /** Waits up to `graceMs` for the responses in flight, and then closes all connections. It is idempotent. */
    close(graceMs: number): Promise<void> {
      closing ??= (async () => {
        const idle = new Promise<void>((resolve) => (onIdle = resolve));
        if (inFlight.size > 0) await settlesWithin(clock, idle, { ms: graceMs });
        await app.close();
      })();
      return closing;
    },
    /** Destroys the connection of each request in flight for which `matches` returns true. */
    abort(matches: (request: FastifyRequest) => boolean): void {
      for (const { request, raw } of inFlight) if (matches(request)) raw.destroy();
    },
  };
}

/**
 * A request's target may be an absolute URL (RFC 9112 §3.2.2). Reduces it to the path and query, so that routes and
 * guards see only one form.
 */
function originForm({ url = '/' }: { readonly url?: string | undefined }): string {
  return url.startsWith('/') ? url : url.replace(/^https?:\/\/[^/?]*\/?/i, '/');
}

/** Creates the Fastify instance with the options that can only be set at construction. */
function build({ config, proxyHops = 0 }: ServerOptions): FastifyInstance {
  const common = {
    bodyLimit: config.bodyBytesMax,
    trustProxy: proxyHops > 0 && ((_address: string, hop: number) => hop < proxyHops),
    // File uploads may take arbitrarily long. So Node.js limits only the time for the headers, and `limitBodies` limits
    // the time for all other bodies.
    requestTimeout: 0,
    forceCloseConnections: true,
    return503OnClosing: false,
    exposeHeadRoutes: true,
    // Do not coerce the types of values, and refuse unknown fields instead of silently dropping them.
    ajv: { customOptions: { coerceTypes: false, removeAdditional: false, useDefaults: true, allErrors: false } },
    schemaController: { compilersFactory: { buildValidator } },
    rewriteUrl: originForm,
    frameworkErrors: frameworkFailure,
    clientErrorHandler: refuseUnreadable,
  } as const;
  // How often Node.js checks for slow requests; the default is 30 s.
  const connectionsCheckingInterval = Math.min(5_000, Math.ceil(config.requestTimeoutMs / 2));
  return fastify({ ...common, http: { connectionsCheckingInterval } });
}

type Compile = ReturnType<BuildCompilerFromPool>;
type Validate = ReturnType<Compile>;

const buildCompiler = AjvCompiler();

/**
 * Compiles the schema of a route at its first request, because a node has more than 100 routes, and most are never
 * used.
 */
function buildValidator(...options: Parameters<BuildCompilerFromPool>): Compile {
  const compile = buildCompiler(...options);
  return (route) => {
    let compiled: Validate | undefined;
    const validate = ((data: unknown) => {
      compiled ??= compile(route);
      const isValid = compiled(data);
      validate.errors = compiled.errors ?? null;
      return isValid;
    }) as Validate;
    return validate;
  };
}
