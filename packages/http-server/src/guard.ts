// Access control for the HTTP API, and the audit log of requests that change something.
//
// A node often listens on loopback without a token, where any web page in the operator's browser could send it
// requests. So every request, even to an unknown route, passes these checks in order:
// 1. If the connection lacks TLS although it should have it, only the health probes and `keyFilePath` are served.
// 2. If the API listens on loopback, the `Host` header must name loopback too. This prevents DNS rebinding, in which a
//    foreign page points its own domain at 127.0.0.1 and thereby becomes same-origin with the node.
// 3. The request must not come from a page of another origin, judging by `Origin` and `Sec-Fetch-Site`.
// 4. If the node has tokens or a cluster key, the client must have proved in its TLS handshake that it has the key, or
//    send a token with the route's "right": `metrics`, `read`, `write` or `all`, in increasing order. This applies on
//    loopback too, where the caller may be another user, a proxy, or a web service that was tricked into the request.
//    If the node has neither, programs may do anything, but pages in a browser may only read.
//
// The exceptions are explained at `cannotBeRebinding`, `isLink` and `isLivenessProbe`. A route declares what it
// requires in its Fastify `config`.
import type { Socket } from 'node:net';
import { TLSSocket } from 'node:tls';
import type { Logger, TokenRefusal, TokenRight } from '@grp/core';
import { isLoopback, tryParseAddress } from '@grp/core/internal';
import type { HttpRequest, NodeListener } from '@grp/host';
import { httpError } from '@grp/host/api';
import type { FastifyInstance, FastifyRequest } from 'fastify';

declare module 'fastify' {
  interface FastifyContextConfig {
    /** The minimum right that a token needs for this route (default `all`). */
    readonly right?: TokenRight;
    /**
     * Returns true for individual requests that need the right `all`, although the route normally needs less. It is
     * called before the body is read, and for a POST again with the validated body.
     */
    readonly isConfidential?: (request: FastifyRequest) => boolean;
    /** The route needs no token. */
    readonly isOpen?: boolean;
    /** Returns true to allow a GET or HEAD without a sufficient token, for example one that another node has signed. */
    readonly admits?: (request: FastifyRequest) => boolean;
    /** If present, each successful request is logged with the name of its token and the listed query or body fields. */
    readonly logs?: readonly string[];
  }
}

/** The parts of the node's client listener that check credentials and record refusals. */
export interface Gate extends Pick<NodeListener, 'tokens' | 'refused' | 'isKeyHolder' | 'isOnlyForProbes'> {
  readonly hasKey?: boolean;
  /** True if the node needs credentials, but has no tokens that a client could send. */
  readonly isOnlyForKeyHolders?: boolean;
}

/** The route of key-file-route.ts. */
export const keyFilePath = '/v1/node/key-file';

/**
 * Installs the checks and the audit log. Call it before the routes are added.
 * @param host the host on which the API listens, as the user has configured it
 */
export function guardApi(app: FastifyInstance, host: string, gate: Gate, logger: Logger): void {
  const checkHost = isLoopback(host);
  app.addHook('onRequest', async (request, reply) => {
    const { headers, socket } = request;
    if (gate.isOnlyForProbes(socket) && !isProbe(request) && request.routeOptions.url !== keyFilePath) {
      if (isFirstTry(request, gate)) throw httpError('NODE_KEY_NEEDED');
      gate.refused(socket.remoteAddress, 'tls', 'it sent a request without TLS');
      throw httpError('NODE_TLS_NEEDED');
    }
    if (checkHost && !isLocalName(headers.host) && !cannotBeRebinding(request, gate)) {
      throw httpError('NODE_HOST_REFUSED');
    }
    const isForeignRequest = isCrossSite(headers['sec-fetch-site']) && !isLink(request);
    if ((isForeignRequest || !isSameOrigin(headers.origin, headers.host)) && !isLivenessProbe(request)) {
      throw httpError('NODE_ORIGIN_REFUSED');
    }
    if (!gate.tokens.isNeeded) {
      if (isChangeByPage(request)) throw httpError('NODE_PAGE_READ_ONLY');
      return;
    }
    const refusal = refusalOf(request, gate);
    if (refusal === undefined) return;
    if (refusal !== 'right') reply.header('www-authenticate', 'Bearer realm="grp"');
    throw refuse(request, gate, refusal);
  });
  app.addHook('onRoute', (route) => {
    if (route.method !== 'POST' || route.config?.isConfidential === undefined) return;
    const checkWithBody = async (request: FastifyRequest): Promise<void> => {
      const refusal = refusalOf(request, gate);
      if (refusal !== undefined) throw refuse(request, gate, refusal);
    };
    route.preHandler = [checkWithBody, route.preHandler ?? []].flat();
  });
  // Add the audit hook only to routes with `logs`, so that the other routes pay nothing for it.
  app.addHook('onRoute', (route) => {
    const fields = route.config?.logs;
    if (fields === undefined) return;
    const log = async (request: FastifyRequest, { statusCode }: { readonly statusCode: number }): Promise<void> => {
      if (statusCode < 300) logger.log('info', 'client.changed', changeOf(request, gate, fields));
    };
    route.onSend = [route.onSend ?? [], log].flat();
  });
}

/** Returns why the request's credentials do not allow its route, or undefined if the request is allowed. */
export function refusalOf(request: FastifyRequest, { tokens, isKeyHolder }: Gate): TokenRefusal | undefined {
  if (isKeyHolder(request.socket)) return undefined;
  const { isOpen, admits } = request.routeOptions.config;
  const refusal = isOpen === true ? undefined : tokens.refusalOf(sentToken(request), rightOf(request));
  const isRead = request.method === 'GET' || request.method === 'HEAD';
  return refusal !== undefined && isRead && admits?.(request) === true ? undefined : refusal;
}

/** Whether the request's credentials allow it to see the node's status, whichever route it is for. */
export function maySeeStatus(request: FastifyRequest, { tokens, isKeyHolder, isOnlyForProbes }: Gate): boolean {
  if (isOnlyForProbes(request.socket)) return false;
  return isKeyHolder(request.socket) || tokens.refusalOf(sentToken(request), 'metrics') === undefined;
}

/**
 * Whether this may be the first try of a command on this machine, which looks for the key file only after a refusal.
 * Such a refusal is routine, so it is neither logged nor counted.
 */
function isFirstTry(request: FastifyRequest, { hasKey = false }: Gate): boolean {
  const isPlain = !(request.socket instanceof TLSSocket);
  return hasKey && isPlain && sentToken(request) === undefined && isOwnSocket(request.socket);
}

/** Returns the right that a request needs. An unknown route needs the weakest, so that any valid token gets a 404. */
function rightOf(request: FastifyRequest): TokenRight {
  if (request.is404) return 'metrics';
  const { right = 'all', isConfidential } = request.routeOptions.config;
  return isConfidential?.(request) === true ? 'all' : right;
}

/**
 * Records a refusal, and returns the error to send. The record names the route instead of the URL, because a client can
 * put anything into a URL.
 */
function refuse(request: FastifyRequest, gate: Gate, refusal: TokenRefusal): Error {
  const name = gate.tokens.nameOf(sentToken(request));
  const route = `${request.method} ${request.routeOptions.url ?? 'of an unknown route'}`;
  const detail = name === undefined ? route : `${route} with the token ${name}`;
  if (!isFirstTry(request, gate)) gate.refused(request.socket.remoteAddress, refusal, detail);
  if (refusal !== 'right') {
    return httpError(gate.isOnlyForKeyHolders === true ? 'NODE_KEY_NEEDED' : 'NODE_TOKEN_REFUSED');
  }
  return httpError('NODE_RIGHT_MISSING', { context: { name: name ?? '', right: rightOf(request) } });
}

/** Returns the bearer token of a request: undefined without an `Authorization` header, and '' for another scheme. */
export function sentToken({ headers }: Pick<HttpRequest, 'headers'>): string | undefined {
  const { authorization } = headers;
  return authorization === undefined ? undefined : (/^Bearer (.*)$/i.exec(authorization)?.[1] ?? '');
}

const valueLengthMax = 200;

/** Returns the fields of the audit log line for a successful request. */
function changeOf(request: FastifyRequest, gate: Gate, fields: readonly string[]): Record<string, string> {
  const { socket, method, routeOptions } = request;
  const input = { ...(request.query as object), ...(request.body as object) } as Readonly<Record<string, unknown>>;
  const token = gate.tokens.nameOf(sentToken(request));
  // Anybody can present a certificate with any name, so log only one that the node has verified.
  const isVerified = socket instanceof TLSSocket && (socket.authorized || gate.isKeyHolder(socket));
  const certificate = isVerified ? socket.getPeerCertificate().subject?.CN : undefined;
  const values = fields.filter((name) => input[name] !== undefined).map((name) => [name, input[name]] as const);
  return {
    request: `${method} ${routeOptions.url}`,
    ...(values.length > 0 && { values: JSON.stringify(Object.fromEntries(values)).slice(0, valueLengthMax) }),
    ...(token !== undefined && { token }),
    ...(certificate !== undefined && { certificate: String(certificate).slice(0, valueLengthMax) }),
    address: socket.remoteAddress ?? 'unknown',
  };
}

/** Whether a request comes straight from a program on this machine, as far as the node can tell. */
export function isFromThisMachine({ socket, headers }: FastifyRequest): boolean {
  return isOwnSocket(socket) && isLocalName(headers.host);
}

/** A connection from this machine to one of its own addresses has that address at both ends. */
function isOwnSocket({ remoteAddress = '', localAddress }: Socket): boolean {
  return isLoopback(remoteAddress) || remoteAddress === localAddress;
}

function isProbe({ routeOptions }: FastifyRequest): boolean {
  return routeOptions.url === '/livez' || routeOptions.url === '/readyz';
}

function isLocalName(header: string | undefined): boolean {
  const parsed = header === undefined ? undefined : tryParseAddress(header, 80);
  return parsed !== undefined && isLoopback(parsed.host);
}

/**
 * Whether a request is safe to accept although its `Host` is not loopback. There are two such cases:
 * - It has a valid token or the cluster key, which a foreign page would not know. This lets clients come through a
 *   proxy or a tunnel.
 * - It is a health probe without a `Host` header, as some load balancers send. Browsers always send the header.
 */
function cannotBeRebinding(request: FastifyRequest, { tokens, isKeyHolder }: Gate): boolean {
  if (request.headers.host === undefined && isProbe(request)) return true;
  return isKeyHolder(request.socket) || (tokens.isNeeded && tokens.nameOf(sentToken(request)) !== undefined);
}

/** Whether the `Origin` header matches the request's host and port. A request without the header passes too. */
export function isSameOrigin(origin: string | undefined, host: string | undefined): boolean {
  if (origin === undefined) return true;
  const match = /^https?:\/\/([^/]+)$/i.exec(origin);
  return match?.[1] !== undefined && match[1].toLowerCase() === host?.toLowerCase();
}

/** Whether the header `Sec-Fetch-Site` says that the request comes from another origin. */
export function isCrossSite(header: string | string[] | undefined): boolean {
  return header !== undefined && header !== 'same-origin' && header !== 'none';
}

/**
 * Whether a user has followed a link to the console. This is allowed, because the page with the link cannot read the
 * response.
 */
export function isLink({ method, headers, routeOptions }: FastifyRequest): boolean {
  const isTop = headers['sec-fetch-mode'] === 'navigate' && headers['sec-fetch-dest'] === 'document';
  return isTop && method === 'GET' && routeOptions.url === '/';
}

/**
 * Whether the request is `GET /livez`, with which the console page of another node checks that this node is running.
 * This is allowed, because the browser does not let a page of another origin read the response.
 */
export function isLivenessProbe({ method, routeOptions }: FastifyRequest): boolean {
  return method === 'GET' && routeOptions.url === '/livez';
}

/**
 * Whether a page in a browser has sent a request that can change something. A POST cannot if its route needs only the
 * right `read`, as `/v1/kv/range` does.
 */
function isChangeByPage({ method, headers, routeOptions }: FastifyRequest): boolean {
  const isPage = headers.origin !== undefined || headers['sec-fetch-site'] === 'same-origin';
  return isPage && method !== 'GET' && method !== 'HEAD' && routeOptions.config.right !== 'read';
}
