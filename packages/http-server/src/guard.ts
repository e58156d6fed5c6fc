// Who may send which request to the HTTP API, and the record of what they have changed.
import type { Socket } from 'node:net';
import { TLSSocket } from 'node:tls';
import { tryParseAddress, type Logger } from '@grp/core';
import type { ClientListener, TokenRefusal, TokenRight } from '@grp/core/edge';
import type { HttpRequest } from '@grp/host';
import { httpError } from '@grp/host/api';
import { isLoopback } from '@grp/host/internal';
import type { FastifyInstance, FastifyRequest } from 'fastify';

declare module 'fastify' {
  interface FastifyContextConfig {
    /** The least right of a token that may send this request (default `all`). */
    readonly right?: TokenRight;
    /** Whether this request needs the right `all`, although others of its route do not. */
    readonly isConfidential?: (request: FastifyRequest) => boolean;
    /** It needs no token. */
    readonly isOpen?: boolean;
    /** Accepts a GET or HEAD without a token, for example from another node with a proof. */
    readonly admits?: (request: FastifyRequest) => boolean;
    /** Logs each request that succeeds, with the name of its token and these values. */
    readonly logs?: readonly string[];
  }
}

/** The parts of the node's listener that check and record requests. */
export type Gate = Pick<ClientListener<Socket>, 'tokens' | 'refused'>;

/**
 * Checks every request, also to unknown routes. Other web pages in the operator's browser must not reach the node. So
 * requests from other origins are refused (Origin and Sec-Fetch-Site), and on loopback also requests with another host
 * name and no valid token (DNS rebinding). With tokens, each route needs its right. Without them, pages in a browser can
 * only read.
 * @param host on which HTTP listens, as given
 */
export function guardApi(app: FastifyInstance, host: string, gate: Gate, logger: Logger): void {
  const checkHost = isLoopback(host);
  app.addHook('onRequest', async (request, reply) => {
    const { headers } = request;
    if (checkHost && !isLocalName(headers.host) && !isNoRebinding(request, gate)) throw httpError('NODE_HOST_REFUSED');
    const isForeignLink = isCrossSite(headers['sec-fetch-site']) && !isLink(request);
    if ((isForeignLink || !isSameOrigin(headers.origin, headers.host)) && !isLivenessProbe(request)) {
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
  // Only these routes get a hook, so that the others pay nothing for it.
  app.addHook('onRoute', (route) => {
    const fields = route.config?.logs;
    if (fields === undefined) return;
    const log = async (request: FastifyRequest, { statusCode }: { readonly statusCode: number }): Promise<void> => {
      if (statusCode < 300) logger.log('info', 'client.changed', changeOf(request, gate, fields));
    };
    route.onSend = [route.onSend ?? [], log].flat();
  });
}

/** Why the token of a request is not enough for its route now. */
export function refusalOf(request: FastifyRequest, { tokens }: Gate): TokenRefusal | undefined {
  const { isOpen, admits } = request.routeOptions.config;
  const refusal = isOpen === true ? undefined : tokens.refusalOf(sentToken(request), rightOf(request));
  const isRead = request.method === 'GET' || request.method === 'HEAD';
  return refusal !== undefined && isRead && admits?.(request) === true ? undefined : refusal;
}

/** Every valid token learns that a route does not exist. */
function rightOf(request: FastifyRequest): TokenRight {
  if (request.is404) return 'metrics';
  const { right = 'all', isConfidential } = request.routeOptions.config;
  return isConfidential?.(request) === true ? 'all' : right;
}

/** Records a refusal, and returns its error. The record has the route, because a URL can contain anything. */
function refuse(request: FastifyRequest, gate: Gate, refusal: TokenRefusal): Error {
  const name = gate.tokens.nameOf(sentToken(request));
  const route = `${request.method} ${request.routeOptions.url ?? 'of an unknown route'}`;
  gate.refused(request.socket.remoteAddress, refusal, name === undefined ? route : `${route} with the token ${name}`);
  if (refusal !== 'right') return httpError('NODE_TOKEN_REFUSED');
  return httpError('NODE_RIGHT_MISSING', { context: { name: name ?? '', right: rightOf(request) } });
}

/** The bearer token of a request. */
export function sentToken({ headers }: Pick<HttpRequest, 'headers'>): string | undefined {
  const { authorization } = headers;
  return authorization === undefined ? undefined : (/^Bearer (.*)$/i.exec(authorization)?.[1] ?? '');
}

const valueLengthMax = 200;

/** The fields of the log line for a request that has succeeded. */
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
 * Whether a request cannot come from a foreign page, whatever its host name. Such a page has no token, unlike the
 * client of a proxy. And browsers always send `Host`, unlike the health check of a load balancer.
 */
function isNoRebinding(request: FastifyRequest, { tokens }: Gate): boolean {
  const isProbe = request.headers.host === undefined && ['/livez', '/readyz'].includes(request.routeOptions.url ?? '');
  return isProbe || (tokens.isNeeded && tokens.nameOf(sentToken(request)) !== undefined);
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
 * response.
 */
export function isLink({ method, headers, routeOptions }: FastifyRequest): boolean {
  const isTop = headers['sec-fetch-mode'] === 'navigate' && headers['sec-fetch-dest'] === 'document';
  return isTop && method === 'GET' && routeOptions.url === '/';
}

/**
 * Whether the console of another node checks that this one is running. This is allowed, because a browser does not pass
 * the response to pages of other origins.
 */
export function isLivenessProbe({ method, routeOptions }: FastifyRequest): boolean {
  return method === 'GET' && routeOptions.url === '/livez';
}

function isChangeByPage({ method, headers }: FastifyRequest): boolean {
  const isPage = headers.origin !== undefined || headers['sec-fetch-site'] === 'same-origin';
  return isPage && method !== 'GET' && method !== 'HEAD';
}
