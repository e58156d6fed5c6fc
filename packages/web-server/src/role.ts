// The role web, an HTTP server for the page on which people chat and share files. It has a port of its own, so that
// users can reach it without reaching the operator's API.
//
// The server stores nothing itself. It serves the page's static files, and translates the page's requests into calls to
// the chat (chat-access.ts), whose servers may run on other nodes. This file creates the server, guards it against
// requests from other origins, finds the chat servers, and registers the routes:
// - session-routes.ts: login, registration and logout
// - room-routes.ts: rooms, messages and invitations
// - message-stream.ts: new messages, as server-sent events
// - file-routes.ts: files, if this node has a file store
import { X509Certificate } from 'node:crypto';
import type { Socket } from 'node:net';
import type { LocalChat } from '@grp/chat';
import { formatAddress, GrpError } from '@grp/core';
import { parseAddress, tryParseAddress } from '@grp/core/internal';
import type { ClientListener, Membership, RunningRole } from '@grp/host';
import { httpError, portOfRole } from '@grp/host/api';
import {
  announcePort,
  parseTlsName,
  isWildcard,
  reachableHost,
  requestAllowance,
  vouchFor,
  type InternalRoleContext,
} from '@grp/host/internal';
import { PageFiles, pageRoutes } from '@grp/http-server/api';
import { createServer, isCrossSite, isLink, isLivenessProbe, isSameOrigin, listen } from '@grp/http-server/internal';
import type { FastifyInstance, FastifyRequest } from 'fastify';
import { createChatAccess, type ChatSecurity } from './chat-access.ts';
import { fileScope, type FileScopeParts } from './file-routes.ts';
import { messageStream } from './message-stream.ts';
import type { WebPageOptions } from './options.ts';
import { admitOnlyProxies, warnOfLongerChain } from './proxies.ts';
import { roomRoutes } from './room-routes.ts';
import { logoutPath, sessionRoutes } from './session-routes.ts';
import { createTickets } from './tickets.ts';

/**
 * Refuses requests from other origins, except for links to the page, liveness probes and logouts by ticket. Other ports
 * of the same host are refused too: browsers treat them as the same site, so `SameSite` does not keep them out.
 */
function guardPage(app: FastifyInstance): void {
  app.addHook('onRequest', async (request) => {
    const isOpen = isLivenessProbe(request) || isLink(request) || request.routeOptions.url === logoutPath;
    if (!isOpen && !isFromOwnOrigin(request)) throw httpError('NODE_ORIGIN_REFUSED');
  });
}

/** Prefers the browser's `Sec-Fetch-Site` to comparing `Origin` with `Host`, because a proxy may rewrite the host. */
function isFromOwnOrigin({ headers, host }: FastifyRequest): boolean {
  const site = headers['sec-fetch-site'];
  return site === undefined ? isSameOrigin(headers.origin, host) : !isCrossSite(site);
}

function recordRefusals(app: FastifyInstance, listener: ClientListener<Socket>): void {
  app.addHook('onError', async ({ ip }, _reply, cause) => {
    if (cause instanceof GrpError && cause.kind === 'denied') listener.refused(ip, 'denied', cause.code);
  });
}

const closeGraceMs = 500;
const othersMax = 16;

/**
 * The chat server on this node passes `pageUrl` to its clients, which build invitation links from it. Behind a proxy,
 * it returns undefined, because the node does not know the public address.
 */
type RunningPage = RunningRole<undefined> & { pageUrl(): string | undefined };

/** Creates the HTTP server and returns the role's hooks. The port is opened later, by `listen`. */
export function openWebRole(context: InternalRoleContext, own: WebPageOptions): RunningPage {
  const { options, clock, membership, host, report } = context;
  const { given, config, logger, tls } = options;
  const { behindProxy = false, proxies = [] } = own;
  const at = parseAddress(own.address);
  // Users of the page have no client certificates.
  const listener = context.clients.listener('web', { asksCertificate: false, isBehindProxy: behindProxy });
  const urlOf = (address: string): string => `${listener.schemeAt(parseAddress(address).host)}://${address}`;
  const proxyHops = behindProxy ? config.webProxyHops : 0;
  const server = createServer({
    config,
    clock,
    logger,
    report,
    guard: guardPage,
    proxyHops,
    allowance: requestAllowance,
  });
  const { app } = server;
  recordRefusals(app, listener);
  if (behindProxy) {
    admitOnlyProxies(app, proxies);
    warnOfLongerChain(app, proxyHops, logger);
  }
  // The URLs of the page on other nodes. A browser moves to one of them if this node stops. Behind a proxy, that
  // would bypass the proxy and its TLS, so it is left to the proxy to choose another node.
  const others = () => (behindProxy ? [] : othersWith(membership, 'web').slice(0, othersMax).map(urlOf));
  const chat = createChatAccess(chatAccessOptions(context));
  const files = [...host.roles.values()].find((role) => role.userRoutes !== undefined);
  const routes = files?.userRoutes?.bind(files);
  const hasCommon = own.files === true && routes !== undefined;
  app.get('/livez', async () => ({}));
  pageRoutes(app, new PageFiles(own.page), { page: 'web.html', others });
  sessionRoutes(app, {
    chat,
    tickets: createTickets(options.keyring),
    behindProxy,
    files: hasCommon,
    roomFiles: routes !== undefined,
    others,
  });
  roomRoutes(app, chat);
  messageStream(app, chat);
  const store = host.roles.get('dfs')?.service as FileScopeParts['store'];
  if (routes !== undefined) fileScope(app, { routes, store, chat, clock, hasCommon });
  let port = 0;
  let url: string | undefined;
  let { cert } = tls ?? {};
  return {
    pageUrl: () => (behindProxy ? undefined : url),
    async listen() {
      const listening = await listen(app, at, listener);
      port = listening.port;
      const isEverywhere = isWildcard(at.host);
      const advertised = tryParseAddress(given.advertise ?? '', 0) ?? (await reachableHost(at.host));
      // People open the URL on other devices, so replace a wildcard address with one that they can reach.
      url = isEverywhere && advertised !== undefined ? urlOf(formatAddress(advertised.host, port)) : listening.url;
      return { web: { port, url } };
    },
    start() {
      if (membership !== undefined) announcePort(membership, 'web', port, logger);
    },
    reload(next) {
      if (cert?.equals(next.cert) === false) chat.renew();
      ({ cert } = next);
    },
    capacities: () => [server.streams.capacity()],
    async close() {
      await server.close(closeGraceMs);
      chat.close();
    },
  };
}

/**
 * Returns the addresses of the chat servers. They come from the chat's Raft group if this node runs it and it lists
 * any, and otherwise from the tags of the other members.
 */
function chatServers({ host, membership }: InternalRoleContext): readonly string[] {
  const known =
    host
      .groups()
      .find(({ name }) => name === 'chat')
      ?.clientAddresses() ?? [];
  return known.length > 0 ? known : othersWith(membership, 'chat');
}

/**
 * Returns the `host:port` of `service` on the other live members that offer it. The host is the member's TLS name if it
 * has announced one, and otherwise its IP address.
 */
function othersWith(membership: Membership | undefined, service: 'chat' | 'web'): readonly string[] {
  return (membership?.members() ?? []).flatMap(({ id, address, tags, status }) => {
    const port = portOfRole(tags['ports'], service);
    if (id === membership?.self.id || status !== 'alive' || port === undefined) return [];
    return formatAddress(parseTlsName(tags) ?? parseAddress(address).host, port);
  });
}

function chatAccessOptions(context: InternalRoleContext): Parameters<typeof createChatAccess>[0] {
  return {
    servers: () => chatServers(context),
    local: () => (context.host.roles.get('chat') as { readonly local?: LocalChat } | undefined)?.local,
    security: () => chatSecurity(context),
    vouch: (address) => vouchFor(context, address),
    clock: context.clock,
  };
}

/**
 * Returns how to connect to other chat servers: with the cluster key, and with this node's own certificate if a server
 * doesn't accept the key. If that certificate is self-signed and `tlsTrust` is not set, the other nodes are expected to
 * use the same one.
 */
export function chatSecurity({ clients, options }: Pick<InternalRoleContext, 'clients' | 'options'>): ChatSecurity {
  const keyHolders: ChatSecurity['keyHolders'] = options.keyring && (async () => [clients.keyHolderTls() ?? []].flat());
  const files = clients.tls();
  if (files === undefined) return { keyHolders, insecure: options.isInsecure };
  const [cert, key] = [files.cert.toString(), files.key.toString()];
  const { issuer, subject } = new X509Certificate(cert);
  return { keyHolders, tls: { cert, key, ca: options.trust?.toString() ?? (issuer === subject ? cert : undefined) } };
}
