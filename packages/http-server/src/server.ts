import type { Socket } from 'node:net';
import { AjvCompiler, type BuildCompilerFromPool } from '@fastify/ajv-compiler';
import { defineErrors, formatAddress, GrpError, httpStatuses, type Clock, type HostPort, type Logger } from '@grp/core';
import { callbackError, settlesWithin, type ClientListener, type ClientPort, type Report } from '@grp/core/edge';
import type { HostConfig } from '@grp/host';
import { httpError, HttpStreams } from '@grp/host/api';
import { listenError, refuseSlow, refuseUnreadable } from '@grp/host/internal';
import { fastify, type FastifyError, type FastifyInstance, type FastifyReply, type FastifyRequest } from 'fastify';

declare module 'fastify' {
  interface FastifyContextConfig {
    /** The description of the route, for `GET /v1`. */
    readonly summary?: string;
    /** The body has no time limit. */
    readonly streams?: boolean;
  }
}

// Errors with a more exact HTTP status than that of their kind.
const finerStatuses: Readonly<Record<string, number>> = {
  NODE_TOKEN_REFUSED: 401,
  NODE_METHOD_WRONG: 405,
  NODE_BODY_TOO_LARGE: 413,
  NODE_MEDIA_TYPE: 415,
  NODE_EVENTS_FULL: 429,
  NODE_RANGE_INVALID: 416,
  DFS_BUSY: 429,
  DFS_FULL: 507,
  DFS_DISK_FULL: 507,
  KV_FULL: 507,
  KV_WATCHERS_FULL: 429,
};

/** The HTTP status of an error: from the list above, otherwise from its kind. */
function httpStatusOf(error: GrpError): number {
  if (error.context['precondition'] === true) return 412;
  return finerStatuses[error.code] ?? httpStatuses[error.kind];
}

/** Responds to every error with `{"error":{code,message,hint}}` and its status. */
function handleFailures(app: FastifyInstance, { logger, config, report }: ServerOptions): void {
  app.setErrorHandler((cause: FastifyError | GrpError, request, reply) => {
    // The route of a role may throw anything.
    const error = asGrpError(cause ?? new Error(String(cause)), config.bodyBytesMax, request.routeOptions.bodyLimit);
    // If the client has disconnected, its request was cancelled.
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

/** For errors before the route is known, such as an invalid URL. */
function frameworkFailure(cause: FastifyError, request: { readonly url?: string }, reply: unknown): void {
  const isFile = request.url?.startsWith('/v1/dfs/files/') === true;
  void send(reply as FastifyReply, isFile ? nameError('DFS_NAME_INVALID') : asGrpError(cause, 0));
}

// The same code as in the file store, which cannot see such a name, because no route gets the request.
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

function asGrpError(cause: FastifyError | GrpError, bodyBytesMax: number, routeBytesMax = bodyBytesMax): GrpError {
  if (cause instanceof GrpError) return cause;
  const { code, statusCode, validation } = cause;
  if (validation !== undefined) {
    const where = cause.validationContext === 'body' ? 'NODE_BODY_INVALID' : 'NODE_REQUEST_INVALID';
    const unknown = validation[0]?.params['additionalProperty'];
    const problem = typeof unknown === 'string' ? `it takes no ${JSON.stringify(unknown.slice(0, 40))}` : cause.message;
    return httpError(where, { context: { problem } });
  }
  if (statusCode === 413) {
    // The setting does not change a limit that the route has itself.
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

/** For each role, a route that all nodes with this role have. */
const routeOfRole: Readonly<Record<string, string>> = {
  swim: '/v1/swim/members',
  gms: '/v1/gms/view',
  raft: '/v1/raft/status',
  dfs: '/v1/dfs/store',
  chat: '/v1/chat/rooms',
  tracker: '/v1/tracker/groups',
  kv: '/v1/kv/status',
};

/** If a node does not have a role, the error says this, instead of that the route is missing. */
function absentRole(app: FastifyInstance, path: string): GrpError | undefined {
  const role = /^\/v1\/([a-z]+)(?:\/|$)/.exec(path)?.[1] ?? '';
  const url = Object.hasOwn(routeOfRole, role) ? routeOfRole[role] : undefined;
  if (url === undefined || app.hasRoute({ method: 'GET', url })) return undefined;
  return httpError('NODE_ROLE_ABSENT', { context: { role } });
}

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

/** A host that reaches a server on this one that listens on all addresses. */
const everywhere: Readonly<Record<string, string>> = { '0.0.0.0': '127.0.0.1', '::': '::1' };

/** Serves the connections of the node's listener. @throws GrpError NODE_PORT_IN_USE, NODE_ADDRESS_UNUSABLE */
export async function listen(app: FastifyInstance, at: HostPort, listener: ClientListener<Socket>): Promise<Listening> {
  const { server } = app;
  let open: ClientPort | undefined;
  app.addHook('onClose', async () => {
    open?.abort();
    await open?.close();
  });
  await app.ready();
  const accept = (socket: Socket): void => void server.emit('connection', socket);
  open = await listener
    .listen(at, { accept, protocols: ['http/1.1'], connectionsMax: server.maxConnections })
    .catch((cause: unknown) => {
      throw listenError(cause, at);
    });
  const { port } = open;
  // The server has no socket of its own. With these, it still times its requests, and plugins learn that it listens.
  Object.assign(server, {
    listen: () => process.nextTick(() => server.emit('listening')),
    address: () => ({ address: at.host, family: at.host.includes(':') ? 'IPv6' : 'IPv4', port }),
  });
  await app.listen({ host: '127.0.0.1', port });
  const scheme = listener.isSecure ? 'https' : 'http';
  return { port, url: `${scheme}://${formatAddress(everywhere[at.host] ?? at.host, port)}` };
}

interface ServerOptions {
  readonly config: HostConfig;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Gets the errors of routes that are no errors of grp. */
  readonly report?: Report;
  /** Adds the checks that all requests must pass. */
  readonly guard?: (app: FastifyInstance) => void;
  /** So many proxies in front of the server send the client's address and the host name (default 0). */
  readonly proxyHops?: number;
}

/** Creates the server, with strictly checked JSON bodies, uniform errors and limits. */
export function createServer(options: ServerOptions) {
  const { config, clock, logger } = options;
  const app = build(options);
  app.removeContentTypeParser('text/plain');
  // Fastify's parser changes `Error`, which fails under --frozen-intrinsics. There, no body can change a prototype.
  if (Object.isFrozen(Error)) app.addContentTypeParser('application/json', { parseAs: 'string' }, parseJson);
  options.guard?.(app);
  handleFailures(app, options);

  const open = new Set<FastifyReply>();
  let onIdle = (): void => {};
  app.addHook('onRequest', async (_request, reply) => {
    open.add(reply);
    reply.raw.once('close', () => {
      open.delete(reply);
      if (open.size === 0) onIdle();
    });
    reply.headers({ 'cache-control': 'no-store', 'x-content-type-options': 'nosniff' });
  });
  app.addHook('onResponse', async (request, reply) => {
    const { method, routeOptions } = request;
    logger.log('debug', 'node.http', { method, route: routeOptions.url ?? '', status: reply.statusCode });
  });

  const streams = new HttpStreams(clock, config);
  app.decorate('grpStreams', streams);
  // The client of a stream usually keeps a second connection for its requests.
  app.server.maxConnections = config.connectionsMax + 2 * streams.max;
  app.server.headersTimeout = config.requestTimeoutMs;
  timeBodies(app, config.requestTimeoutMs);

  let closing: Promise<void> | undefined;
  return {
    app,
    streams,
    /** Finishes the current responses within `graceMs`, then closes all connections. Further calls do nothing. */
    close(graceMs: number): Promise<void> {
      closing ??= (async () => {
        const idle = new Promise<void>((resolve) => (onIdle = resolve));
        if (open.size > 0) await settlesWithin(clock, idle, { ms: graceMs });
        await app.close();
      })();
      return closing;
    },
    /** Ends the connections of the unfinished requests that match. */
    abort(matches: (request: FastifyRequest) => boolean): void {
      for (const { request, raw } of open) if (matches(request)) raw.destroy();
    },
  };
}

/** A target may be an absolute URL (RFC 9112 §3.2.2). Routes and guards see only its path and query. */
function originForm({ url = '/' }: { readonly url?: string | undefined }): string {
  return url.startsWith('/') ? url : url.replace(/^https?:\/\/[^/?]*\/?/i, '/');
}

function build({ config, proxyHops = 0 }: ServerOptions): FastifyInstance {
  const common = {
    bodyLimit: config.bodyBytesMax,
    trustProxy: proxyHops > 0 && ((_address: string, hop: number) => hop < proxyHops),
    // Uploads of files have no time limit. So the server limits only the time for headers, and `timeBodies` that for
    // other bodies.
    requestTimeout: 0,
    forceCloseConnections: true,
    return503OnClosing: false,
    exposeHeadRoutes: true,
    // Values in a body are not converted, and unknown ones are refused, not dropped.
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

/** Disconnects clients that need longer for a body, except on routes with `config: { streams: true }`. */
function timeBodies(app: FastifyInstance, timeoutMs: number): void {
  app.addHook('onRequest', async ({ raw, routeOptions }) => {
    const { streams } = routeOptions.config;
    const hasBody = raw.headers['transfer-encoding'] !== undefined || Number(raw.headers['content-length'] ?? 0) > 0;
    if (streams === true || !hasBody) return;
    const late = setTimeout(() => refuseSlow(raw.socket), timeoutMs);
    for (const event of ['end', 'close']) raw.once(event, () => clearTimeout(late));
  });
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
