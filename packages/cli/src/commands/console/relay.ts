// The relay is a reverse proxy on the loopback address, which `grp console` puts between the browser and the nodes. It
// fails over among the nodes that the user has named and those that the latest overview of the cluster lists, so the
// console keeps working when a node dies. It can also serve the page's files.
//
// The relay forwards the browser's headers, so the node checks the token that the page sends. But a browser cannot prove
// that it has the cluster key, so the relay does that for it. Other users of this machine can reach the relay too, so
// it uses the key only for requests with its "pass", a random token that the command has put into the page's URL.
import { hash, randomBytes, timingSafeEqual } from 'node:crypto';
import type { IncomingMessage, RequestListener, ServerResponse } from 'node:http';
import { buffer } from 'node:stream/consumers';
import { defined, maySendToken, parseRecord, tryParseAddress } from '@grp/core/internal';
import { httpModule, readWhole } from '@grp/host/api';
import { clusterApi, type ClusterOverview } from '@grp/node/api';
import type { Access, Way } from '../../client/access.ts';
import { firstResponse } from '../../client/group-client.ts';
import { serveHere, type LocalServer } from './local-server.ts';

type Overview = Partial<Pick<ClusterOverview, 'nodes'>>;

interface RelayOptions {
  /** URLs of the nodes that the user named. */
  readonly urls: readonly string[];
  /** An overview of the cluster, which names further nodes until the page has fetched a newer one. */
  readonly overview?: Overview | undefined;
  readonly access: Access;
  /**
   * If given, the relay adds the command's credentials to requests with this bearer token, and refuses all others.
   * Requires `page`, because a browser loads the page's files without a token.
   */
  readonly pass?: string | undefined;
  /**
   * Serves the page's files. The header `grp-needs-relay` then tells the page not to send the browser to a node.
   * Without this option, requests for these files are forwarded like all others.
   */
  readonly page?: RequestListener | undefined;
  /** Called with the URLs of both nodes when the relay fails over from one node to another. */
  readonly onMoved: (from: string, to: string) => void;
}

/**
 * How long to wait for a node's response headers before trying the next node. This leaves room for the 0.8 s that a
 * node may itself spend waiting for the other nodes.
 */
const responseTimeoutMs = 3_000;
/** How long to wait for the response to a change, once no other node may be tried. The page waits as long. */
const changeTimeoutMs = 15_000;
const bodyBytesMax = 1_048_576;
/** The paths of the page's own files. */
const pagePaths = /^\/(?:$|[?]|assets\/)/;

/**
 * Starts the relay. Each request goes to the node that responded most recently. If that node does not respond, the
 * others are tried in turn, unless the request is a change that may have arrived.
 */
export async function openRelay({ urls, overview, access, pass, page, onMoved }: RelayOptions): Promise<LocalServer> {
  let [current = ''] = urls;
  let learnt = reachableIn(overview);
  const knownUrls = (): readonly string[] => [...new Set([current, ...urls, ...learnt])];

  function authorizationOf(way: Way, request: IncomingMessage): string | undefined {
    if (pass !== undefined) return way.tokenFile && `Bearer ${way.tokenFile.token}`;
    if (way.isKeyHolder === true) throw new Error('the key is only for requests with the pass');
    // `Access` allows a plain connection to another host if the command has no token, but the page may send its own.
    const { authorization } = request.headers;
    if (authorization !== undefined && way.tls === undefined) access.requireEncryption(way.url, 'token');
    return authorization;
  }

  /** Resolves with a node's response, or else with the text that tells the user why there is none. */
  async function forwardToAny(request: IncomingMessage, body: Buffer): Promise<IncomingMessage | string> {
    let mayBeDone = false;
    const onChangeSent = isRead(request) ? undefined : (): void => void (mayBeDone = true);
    const ask = async ({ url }: { readonly url: string }): Promise<IncomingMessage> => {
      const response = await access.send(url, (way) =>
        forward(way, request, { body, authorization: authorizationOf(way, request), onChangeSent }),
      );
      if (current !== url) onMoved(current, url);
      current = url;
      return response;
    };
    const tried = knownUrls();
    const nodes = tried.map((url) => ({ url }));
    return firstResponse(nodes, ask, () => !mayBeDone).catch(() => (mayBeDone ? doubtText : silenceText(tried)));
  }

  async function relay(request: IncomingMessage, reply: ServerResponse): Promise<void> {
    const isOwn = isFromOwnPage(request, server.url);
    // Buffer the body, because it may have to be sent to more than one node.
    const body = isOwn ? await readWhole(request.iterator({ destroyOnReturn: false }), bodyBytesMax) : undefined;
    request.resume(); // discard the unread part of a refused body, which would block the connection
    if (body === undefined) return refuse(reply, isOwn ? 413 : 403, 'The relay accepts only requests of its own page.');
    if (page !== undefined && pagePaths.test(request.url ?? '/')) return page(request, reply);
    if (pass !== undefined && !hasPass(request, pass)) {
      return refuse(reply, 401, 'Open the URL that "grp console" prints.');
    }

    const response = await forwardToAny(request, body);
    if (typeof response === 'string') return refuse(reply, 502, response);

    reply.writeHead(response.statusCode ?? 502, { ...response.headers, ...(page && { 'grp-needs-relay': 'true' }) });
    if (request.url === clusterApi.overview.path && response.statusCode === 200) {
      const document = await buffer(response);
      learnt = reachableIn(parseRecord(document.toString()));
      return void reply.end(document);
    }
    response.pipe(reply);
    // If the node dies during an event stream, close the stream to the browser too. The page then reconnects, and the
    // relay picks another node.
    response.on('error', () => reply.destroy());
    reply.on('close', () => response.destroy());
  }

  // `relay` rejects if the browser aborts a request in the middle of its body, or a node dies during an overview.
  const server = await serveHere((request, reply) => void relay(request, reply).catch(() => reply.destroy()));
  return server;
}

/** Returns the URLs of the other nodes that have responded to the author of an overview, and may be given a token. */
function reachableIn({ nodes = [] }: Overview = {}): readonly string[] {
  return nodes.flatMap(({ isSelf, reach, http }) =>
    !isSelf && reach === 'ok' && http && maySendToken(http) ? http : [],
  );
}

/** Whether a request changes nothing, so that it may go to several nodes. The page reads keys with a POST. */
function isRead({ method, url }: IncomingMessage): boolean {
  return method === 'GET' || method === 'HEAD' || url === '/v1/kv/range';
}

const doubtText = 'The node has not responded, so the change may or may not be stored.';

function silenceText(urls: readonly string[]): string {
  return urls.length > 1
    ? `None of the nodes responds: ${urls.join(', ')}.`
    : `${urls.join()} does not respond, and "grp console" knows no other node that it can use. Name several with --node.`;
}

/**
 * Whether a request may be relayed. `forward` rewrites `Host` and `Origin`, so the node cannot check them and the relay
 * must. A different host name indicates DNS rebinding, and a different origin indicates a request from a foreign web
 * page.
 */
function isFromOwnPage({ headers: { host = '', origin } }: IncomingMessage, ownUrl: string): boolean {
  const isOwnHost = tryParseAddress(host, 80)?.host === '127.0.0.1';
  return isOwnHost && (origin === undefined || origin === ownUrl);
}

/** Returns a new pass for `openRelay`. */
export function createPass(): string {
  return randomBytes(24).toString('hex');
}

function hasPass({ headers: { authorization = '' } }: IncomingMessage, pass: string): boolean {
  // Compare digests, which have the same length, so that the time taken reveals nothing about the pass.
  return timingSafeEqual(hash('sha256', authorization, 'buffer'), hash('sha256', `Bearer ${pass}`, 'buffer'));
}

interface Forwarding {
  readonly body: Buffer;
  readonly authorization: string | undefined;
  /** Given for a change, and called once the connection is open, because the node may execute it from then on. */
  readonly onChangeSent: (() => void) | undefined;
}

/** Sends a request to one node. Rejects if the request fails or times out, so that the caller can try another node. */
function forward(
  { url, tls }: Way,
  request: IncomingMessage,
  { body, authorization, onChangeSent }: Forwarding,
): Promise<IncomingMessage> {
  const target = new URL(request.url ?? '/', url);
  // A path such as `//example.org/` resolves to a different host, which must not receive the request.
  if (target.origin !== new URL(url).origin) return Promise.reject(new Error('the path names another host'));

  const { host: _host, connection: _connection, authorization: _authorization, origin, ...kept } = request.headers;
  // The relay reads the overview itself, so responses must not be compressed.
  const own = { host: target.host, 'accept-encoding': 'identity' };
  const headers = { ...kept, ...own, ...defined({ origin: origin && target.origin, authorization }) };
  const options = { method: request.method, headers, agent: false, ...tls };
  return new Promise((resolve, reject) => {
    const sent = httpModule(target.href).request(target, options, (response) => {
      clearTimeout(timer);
      resolve(response);
    });
    let timer = setTimeout(() => sent.destroy(), responseTimeoutMs);
    sent.once('socket', (socket) =>
      socket.once(target.protocol === 'https:' ? 'secureConnect' : 'connect', () => {
        if (onChangeSent === undefined) return;
        onChangeSent();
        clearTimeout(timer);
        timer = setTimeout(() => sent.destroy(), changeTimeoutMs);
      }),
    );
    sent.on('error', (cause) => {
      clearTimeout(timer);
      reject(cause);
    });
    sent.end(body);
  });
}

function refuse(reply: ServerResponse, status: number, message: string): void {
  reply.writeHead(status, { 'content-type': 'application/json; charset=utf-8', 'cache-control': 'no-store' });
  reply.end(JSON.stringify({ error: { code: 'CONSOLE_RELAY', message } }));
}
