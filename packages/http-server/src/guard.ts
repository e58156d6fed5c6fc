// Access control for the HTTP API, and the audit log of requests that change something.
//
// A node often listens on loopback without a token, where any web page in the operator's browser could send it
// requests. So every request, even to an unknown route, passes these checks in order:
// 1. If the API listens on loopback, the `Host` header must name loopback too. This prevents DNS rebinding, in which a
//    foreign page points its own domain at 127.0.0.1 and thereby becomes same-origin with the node.
// 2. The request must not come from a page of another origin, judging by `Origin` and `Sec-Fetch-Site`.
// 3. If the node has tokens, the request needs one with the route's "right": `metrics`, `read` or `all`, in increasing
//    order. If the node has none, programs may do anything, but pages in a browser may only read.
//
// The exceptions are explained at `cannotBeRebinding`, `isLink` and `isLivenessProbe`. A route declares what it
// requires in its Fastify `config`.
import type { Socket } from 'node:net';
import { TLSSocket } from 'node:tls';
import type { Logger, ClientListener, TokenRefusal, TokenRight } from '@grp/core';
import { tryParseAddress } from '@grp/core/internal';
import type { HttpRequest } from '@grp/host';
import { httpError } from '@grp/host/api';
import { isLoopback } from '@grp/host/internal';
import type { FastifyInstance, FastifyRequest } from 'fastify';

declare module 'fastify' {
  interface FastifyContextConfig {
    /** The minimum right that a token needs for this route (default `all`). */
    readonly right?: TokenRight;
    /** Returns true for individual requests that need the right `all`, although the route normally needs less. */
    readonly isConfidential?: (request: FastifyRequest) => boolean;
    /** The route needs no token. */
    readonly isOpen?: boolean;
    /** Returns true to allow a GET or HEAD without a sufficient token, for example one that another node has signed. */
    readonly admits?: (request: FastifyRequest) => boolean;
    /** If present, each successful request is logged with the name of its token and the listed query or body fields. */
    readonly logs?: readonly string[];
  }
}

/** The parts of the node's client listener that check tokens and record refusals. */
export type Gate = Pick<ClientListener<Socket>, 'tokens' | 'refused'>;

/**
 * Installs the checks and the audit log. Call it before the routes are added.
 * @param host the host on which the API listens, as the user has configured it
 */
export function guardApi(app: FastifyInstance, host: string, gate: Gate, logger: Logger): void {
  const checkHost = isLoopback(host);
  app.addHook('onRequest', async (request, reply) => {
    const { headers } = request;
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

/** Returns why the request's token does not allow its route, or undefined if the request is allowed. */
export function refusalOf(request: FastifyRequest, { tokens }: Gate): TokenRefusal | undefined {
  const { isOpen, admits } = request.routeOptions.config;
  const refusal = isOpen === true ? undefined : tokens.refusalOf(sentToken(request), rightOf(request));
  const isRead = request.method === 'GET' || request.method === 'HEAD';
  return refusal !== undefined && isRead && admits?.(request) === true ? undefined : refusal;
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
  gate.refused(request.socket.remoteAddress, refusal, name === undefined ? route : `${route} with the token ${name}`);
  if (refusal !== 'right') return httpError('NODE_TOKEN_REFUSED');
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
  const certificate = socket instanceof TLSSocket ? socket.getPeerCertificate().subject?.CN : undefined;
  const values = fields.filter((name) => input[name] !== undefined).map((name) => [name, input[name]] as const);
  return {
    request: `${method} ${routeOptions.url}`,
    ...(values.length > 0 && { values: JSON.stringify(Object.fromEntries(values)).slice(0, valueLengthMax) }),
    ...(token !== undefined && { token }),
    ...(certificate !== undefined && { certificate: String(certificate).slice(0, valueLengthMax) }),
    address: socket.remoteAddress ?? 'unknown',
  };
}

function isLocalName(header: string | undefined): boolean {
  const parsed = header === undefined ? undefined : tryParseAddress(header, 80);
  return parsed !== undefined && isLoopback(parsed.host);
}

/**
 * Whether a request is safe to accept although its `Host` is not loopback. There are two such cases:
 * - It has a valid token, which a foreign page would not know. This lets clients come through a proxy.
 * - It is a health probe without a `Host` header, as some load balancers send. Browsers always send the header.
 */
function cannotBeRebinding(request: FastifyRequest, { tokens }: Gate): boolean {
  const isProbe = request.headers.host === undefined && ['/livez', '/readyz'].includes(request.routeOptions.url ?? '');
  return isProbe || (tokens.isNeeded && tokens.nameOf(sentToken(request)) !== undefined);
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

/** Whether a page in a browser has sent the request, with a method that can change something. */
function isChangeByPage({ method, headers }: FastifyRequest): boolean {
  const isPage = headers.origin !== undefined || headers['sec-fetch-site'] === 'same-origin';
  return isPage && method !== 'GET' && method !== 'HEAD';
}
