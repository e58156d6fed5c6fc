import { hash, timingSafeEqual } from 'node:crypto';
import type { AddressInfo } from 'node:net';
import { Server as TlsServer, type SecureContextOptions } from 'node:tls';
import { AjvCompiler, type BuildCompilerFromPool } from '@fastify/ajv-compiler';
import {
  defineErrors,
  formatAddress,
  GrpError,
  httpStatuses,
  tryParseAddress,
  type Clock,
  type HostPort,
  type Logger,
} from '@grp/core';
import { callbackError, type Report } from '@grp/core/edge';
import type { HostConfig, HttpRequest } from '@grp/host';
import { httpError } from '@grp/host/api';
import {
  isLoopback,
  listenError,
  refuseSlow,
  refuseUnreadable,
  settlesWithin,
  type TlsFiles,
} from '@grp/host/internal';
import { fastify, type FastifyError, type FastifyInstance, type FastifyReply, type FastifyRequest } from 'fastify';

declare module 'fastify' {
  interface FastifyContextConfig {
    /** Accepts a GET or HEAD without the token, for example from another node with a proof. */
    readonly admits?: (request: FastifyRequest) => boolean;
    /** The description of the route, for `GET /v1`. */
    readonly summary?: string;
    /** The body has no time limit. */
    readonly streams?: boolean;
  }
}

// Paths without a token. Orchestrators use the probes, which answer only yes or no. The files of the console contain no
// data, and a browser cannot send a token when it opens a URL.
const openPaths: ReadonlySet<string> = new Set(['/livez', '/readyz', '/', '/assets/*']);

/**
 * Checks every request, also to unknown routes. Other web pages in the operator's browser must not reach the node. So
 * requests from other origins are refused (Origin and Sec-Fetch-Site), and on loopback also requests with another host
 * name (DNS rebinding). With a token, all routes except the probes and the files of the console need it. Without one,
 * pages in a browser can only read.
 * @param host on which HTTP listens, as given
 * @param token called for each request, because the token can change
 */
function guard(app: FastifyInstance, host: string, token: () => string | undefined): void {
  const checkHost = isLoopback(host);
  app.addHook('onRequest', async (request, reply) => {
    const { headers } = request;
    const expected = token();
    if (checkHost && !isLocalName(headers.host)) throw httpError('NODE_HOST_REFUSED');
    const isForeignLink = isCrossSite(headers['sec-fetch-site']) && !isLink(request);
    if ((isForeignLink || !isSameOrigin(headers.origin, headers.host)) && !isLivenessProbe(request))
      throw httpError('NODE_ORIGIN_REFUSED');
    if (expected === undefined && isChangeByPage(request)) throw httpError('NODE_PAGE_READ_ONLY');
    if (expected === undefined || openPaths.has(request.routeOptions.url ?? '')) return;
    const isRead = request.method === 'GET' || request.method === 'HEAD';
    if (isRead && request.routeOptions.config.admits?.(request) === true) return;
    if (!sendsToken(request, expected)) {
      reply.header('www-authenticate', 'Bearer realm="grp"');
      throw httpError('NODE_TOKEN_REFUSED');
    }
  });
}

function sendsToken({ headers }: HttpRequest, expected: string): boolean {
  const given = /^Bearer ([\u0021-\u007E]{1,512})$/i.exec(headers.authorization ?? '')?.[1];
  // Digests have the same length, so that the time of the comparison does not depend on the sent token.
  return given !== undefined && timingSafeEqual(digest(given), digest(expected));
}

function isLocalName(header: string | undefined): boolean {
  const parsed = header === undefined ? undefined : tryParseAddress(header, 80);
  return parsed !== undefined && isLoopback(parsed.host);
}

/** Whether a request comes from a page of this host and port, or not from a page. */
export function isSameOrigin(origin: string | undefined, host: string | undefined): boolean {
  if (origin === undefined) return true;
  const match = /^https?:\/\/([^/]+)$/i.exec(origin);
  return match?.[1] !== undefined && match[1].toLowerCase() === host?.toLowerCase();
}

/** Whether the browser has marked the request as coming from another origin. */
export function isCrossSite(header: string | string[] | undefined): boolean {
  return header !== undefined && header !== 'same-origin' && header !== 'none';
}

/**
 * Whether a user has followed a link to the console. This is allowed, because the page with the link cannot read the
 * answer.
 */
export function isLink({ method, headers, routeOptions }: FastifyRequest): boolean {
  const isTop = headers['sec-fetch-mode'] === 'navigate' && headers['sec-fetch-dest'] === 'document';
  return isTop && method === 'GET' && routeOptions.url === '/';
}

/**
 * Whether the console of another node checks that this one is running. This is allowed, because a browser does not pass
 * the answer to pages of other origins.
 */
export function isLivenessProbe({ method, routeOptions }: FastifyRequest): boolean {
  return method === 'GET' && routeOptions.url === '/livez';
}

function isChangeByPage({ method, headers }: FastifyRequest): boolean {
  const isPage = headers.origin !== undefined || headers['sec-fetch-site'] === 'same-origin';
  return isPage && method !== 'GET' && method !== 'HEAD';
}

function digest(text: string): Buffer {
  return hash('sha256', text, 'buffer');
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

/** Answers every error with `{"error":{code,message,hint}}` and its status. */
function handleFailures(app: FastifyInstance, { logger, config, report }: ServerOptions): void {
  app.setErrorHandler((cause: FastifyError | GrpError, request, reply) => {
    // The route of a role may throw anything.
    const error = asGrpError(cause ?? new Error(String(cause)), config.bodyBytesMax);
    // If the client has disconnected, its request was cancelled.
    if (error.code === 'NODE_INTERNAL' && !reply.raw.destroyed) {
      const { method, url } = request;
      const detail = cause instanceof Error ? (cause.stack ?? cause.message) : String(cause);
      logger.log('error', 'node.http-failed', { method, url: url.slice(0, 200), detail });
      report?.(callbackError(`The route ${method} ${request.routeOptions.url ?? ''}`, cause));
    }
    return send(reply, error);
  });
  app.setNotFoundHandler((request, reply) => send(reply, notFound(app, request)));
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
    hint: 'A name has 1 to 1,024 bytes of UTF-8, such as logs/a.txt. It must not start with / or contain NUL, "." or "..".',
  },
});

function send(reply: FastifyReply, error: GrpError): FastifyReply {
  return reply.code(httpStatusOf(error)).type('application/json; charset=utf-8').send({ error });
}

function asGrpError(cause: FastifyError | GrpError, bodyBytesMax: number): GrpError {
  if (cause instanceof GrpError) return cause;
  const { code, statusCode, validation } = cause;
  if (validation !== undefined) {
    const where = cause.validationContext === 'body' ? 'NODE_BODY_INVALID' : 'NODE_REQUEST_INVALID';
    const unknown = validation[0]?.params['additionalProperty'];
    const problem = typeof unknown === 'string' ? `it takes no ${JSON.stringify(unknown.slice(0, 40))}` : cause.message;
    return httpError(where, { context: { problem } });
  }
  if (statusCode === 413) return httpError('NODE_BODY_TOO_LARGE', { context: { max: bodyBytesMax } });
  if (statusCode === 415) return httpError('NODE_MEDIA_TYPE');
  if (code === 'FST_ERR_CTP_EMPTY_JSON_BODY') {
    const hint = 'Send {} when there is nothing to say.';
    return httpError('NODE_BODY_INVALID', { context: { problem: 'it is empty' }, hint });
  }
  if (code === 'FST_ERR_CTP_INVALID_JSON_BODY' || (cause instanceof SyntaxError && statusCode === 400))
    return httpError('NODE_BODY_INVALID', { context: { problem: 'it is not JSON' } });
  if (statusCode !== undefined && statusCode >= 400 && statusCode < 500)
    return httpError('NODE_REQUEST_INVALID', { context: { problem: cause.message } });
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

function notFound(app: FastifyInstance, request: FastifyRequest): GrpError {
  const { method } = request;
  const path = request.url.split('?', 1)[0]?.slice(0, 200) ?? '';
  const allowed = (['GET', 'POST'] as const).filter((other) => app.hasRoute({ method: other, url: path }));
  if (allowed.length === 0)
    return absentRole(app, path) ?? httpError('NODE_ROUTE_UNKNOWN', { context: { method, path } });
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

/** Starts to listen. @throws GrpError NODE_PORT_IN_USE, NODE_ADDRESS_UNUSABLE */
export async function listen(app: FastifyInstance, at: HostPort, scheme: 'http' | 'https'): Promise<Listening> {
  try {
    // Without `exclusive`, a worker of node:cluster would share the port with the other workers.
    await app.listen({ host: at.host, port: at.port, exclusive: true });
  } catch (cause) {
    throw listenError(cause, at);
  }
  const { port } = app.server.address() as AddressInfo;
  return { port, url: `${scheme}://${formatAddress(everywhere[at.host] ?? at.host, port)}` };
}

interface ServerOptions {
  readonly host: string;
  /** Called for each request, because the token can change. */
  readonly token: () => string | undefined;
  readonly tls: TlsFiles | undefined;
  readonly config: HostConfig;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Gets the errors of routes that are no errors of grp. */
  readonly report?: Report;
  /** Replaces the check of the token. */
  readonly guard?: (app: FastifyInstance) => void;
  /** A proxy in front of the server sends the client's address and the host name. */
  readonly trustProxy?: boolean;
}

/**
 * Creates the server, with strictly checked JSON bodies, uniform errors, limits, and the token check for all routes.
 */
export function createServer(options: ServerOptions) {
  const { config, clock, logger } = options;
  const app = build(options);
  app.removeContentTypeParser('text/plain');
  const { token } = options;
  if (options.guard === undefined) guard(app, options.host, token);
  else options.guard(app);
  handleFailures(app, options);

  let openCount = 0;
  let onIdle = (): void => {};
  app.addHook('onRequest', async (_request, reply) => {
    openCount++;
    reply.raw.once('close', () => {
      openCount--;
      if (openCount === 0) onIdle();
    });
    reply.headers({ 'cache-control': 'no-store', 'x-content-type-options': 'nosniff' });
  });
  app.addHook('onResponse', async (request, reply) => {
    const { method, routeOptions } = request;
    logger.log('debug', 'node.http', { method, route: routeOptions.url ?? '', status: reply.statusCode });
  });
  app.server.maxConnections = config.connectionsMax;
  app.server.headersTimeout = config.requestTimeoutMs;
  timeBodies(app, config.requestTimeoutMs);

  let closing: Promise<void> | undefined;
  return {
    app,
    /** Finishes the current answers within `graceMs`, then closes all connections. Further calls do nothing. */
    close(graceMs: number): Promise<void> {
      closing ??= (async () => {
        const idle = new Promise<void>((resolve) => (onIdle = resolve));
        if (openCount > 0) await settlesWithin(clock, idle, { ms: graceMs });
        await app.close();
      })();
      return closing;
    },
    /** Whether a request may see everything: it sends the token, or none is needed. */
    isTrusted(request: HttpRequest): boolean {
      const expected = token();
      return expected === undefined || sendsToken(request, expected);
    },
    /** Uses new TLS files for new connections, if the server uses TLS. */
    setTls(tls: TlsFiles): void {
      if (app.server instanceof TlsServer) app.server.setSecureContext(secureContext(tls));
    },
  };
}

function build({ tls, config, trustProxy = false }: ServerOptions): FastifyInstance {
  const common = {
    bodyLimit: config.bodyBytesMax,
    trustProxy,
    // Uploads of files have no time limit. So the server limits only the time for headers, and `timeBodies` that for
    // other bodies.
    requestTimeout: 0,
    forceCloseConnections: true,
    return503OnClosing: false,
    exposeHeadRoutes: true,
    // Values in a body are not converted, and unknown ones are refused, not dropped.
    ajv: { customOptions: { coerceTypes: false, removeAdditional: false, useDefaults: true, allErrors: false } },
    schemaController: { compilersFactory: { buildValidator } },
    frameworkErrors: frameworkFailure,
    clientErrorHandler: refuseUnreadable,
  } as const;
  // How often Node.js checks for slow requests; the default is 30 s.
  const connectionsCheckingInterval = Math.min(5_000, Math.ceil(config.requestTimeoutMs / 2));
  if (tls === undefined) return fastify({ ...common, http: { connectionsCheckingInterval } });
  const clients = tls.ca && { requestCert: true, rejectUnauthorized: true };
  const https = { connectionsCheckingInterval, ...secureContext(tls), ...clients };
  return fastify({ ...common, https });
}

function secureContext({ cert, key, ca }: TlsFiles): SecureContextOptions {
  return { cert, key, minVersion: 'TLSv1.2', ...(ca === undefined ? {} : { ca }) };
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
