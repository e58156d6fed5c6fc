import { X509Certificate } from 'node:crypto';
import type { Socket } from 'node:net';
import type { ChatClientOptions, LocalChat } from '@grp/chat';
import { formatAddress, GrpError, parseAddress, tryParseAddress, type Logger } from '@grp/core';
import type { ClientListener, Membership, RoleContext, RunningRole } from '@grp/host';
import { httpError, portOfRole } from '@grp/host/api';
import { announcePort, parseTlsName, isWildcard, reachableHost, vouchFor } from '@grp/host/internal';
import { PageFiles, pageRoutes } from '@grp/http-server/api';
import { createServer, isCrossSite, isLink, isLivenessProbe, isSameOrigin, listen } from '@grp/http-server/internal';
import type { FastifyInstance, FastifyRequest } from 'fastify';
import { createChatAccess } from './chat-access.ts';
import { fileScope, type FileScopeParts } from './file-routes.ts';
import { messageStream } from './message-stream.ts';
import type { WebPageOptions } from './options.ts';
import { roomRoutes } from './room-routes.ts';
import { sessionRoutes } from './session-routes.ts';

/**
 * Accepts requests of this page and links to it. Requests from other origins are refused, also from other ports of this
 * host, because browsers send the same cookie to them.
 */
function guardPage(app: FastifyInstance): void {
  app.addHook('onRequest', async (request) => {
    if (!isLivenessProbe(request) && !isLink(request) && !isOwn(request)) throw httpError('NODE_ORIGIN_REFUSED');
  });
}

/** A proxy may change the host name, so the browser's own information about the origin has priority. */
function isOwn({ headers, host }: FastifyRequest): boolean {
  const site = headers['sec-fetch-site'];
  return site === undefined ? isSameOrigin(headers.origin, host) : !isCrossSite(site);
}

function recordRefusals(app: FastifyInstance, listener: ClientListener<Socket>): void {
  app.addHook('onError', async ({ ip }, _reply, cause) => {
    if (cause instanceof GrpError && cause.kind === 'denied') listener.refused(ip, 'denied', cause.code);
  });
}

/** With more proxies than `hops`, all visitors would share the address of one of them. */
function warnOfLongerChain(app: FastifyInstance, hops: number, logger: Logger): void {
  let hasWarned = false;
  app.addHook('onRequest', async ({ headers, ip }) => {
    const entries = hasWarned ? 0 : String(headers['x-forwarded-for'] ?? '').split(',').length;
    if (entries <= hops) return;
    hasWarned = true;
    const hint = 'If this address belongs to a proxy of yours, raise the setting host.webProxyHops.';
    logger.log('warn', 'web.proxy-chain', { entries, hops, address: ip.slice(0, 64), hint });
  });
}

const closeGraceMs = 500;
const othersMax = 16;

/** The chat of the same node tells its clients `pageUrl`. The node does not know the address of a proxy. */
type RunningPage = RunningRole<undefined> & { pageUrl(): string | undefined };

/** The web page for chat and files. It has its own port, which does not offer the operator's API. */
export function openWebRole(context: RoleContext, own: WebPageOptions): RunningPage {
  const { options, clock, membership, host, report } = context;
  const { given, config, logger, tls } = options;
  const { behindProxy = false } = own;
  const at = parseAddress(own.address);
  const scheme = tls === undefined ? 'http' : 'https';
  // Users of the page have no client certificates.
  const listener = context.clients.listener('web', { asksCertificate: false });
  const proxyHops = behindProxy ? config.webProxyHops : 0;
  const server = createServer({ config, clock, logger, report, guard: guardPage, proxyHops });
  const { app } = server;
  recordRefusals(app, listener);
  if (behindProxy) warnOfLongerChain(app, proxyHops, logger);
  // For browsers whose node has stopped.
  const others = () =>
    othersWith(membership, 'web')
      .slice(0, othersMax)
      .map((address) => `${scheme}://${address}`);
  const chat = createChatAccess(chatWays(context));
  const files = [...host.roles.values()].find((role) => role.userRoutes !== undefined);
  const routes = files?.userRoutes?.bind(files);
  const hasCommon = own.files === true && routes !== undefined;
  app.get('/livez', async () => ({}));
  pageRoutes(app, new PageFiles(own.page), { page: 'web.html', others });
  sessionRoutes(app, {
    chat,
    isSecure: tls !== undefined || behindProxy,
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
      // People open it on their own devices.
      url =
        isEverywhere && advertised !== undefined
          ? `${scheme}://${formatAddress(advertised.host, port)}`
          : listening.url;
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

/** The chat servers: from this node's own chat group, or without this role, from the tags of other members. */
function chatServers({ host, membership }: RoleContext): readonly string[] {
  const known =
    host
      .groups()
      .find(({ name }) => name === 'chat')
      ?.clientAddresses() ?? [];
  return known.length > 0 ? known : othersWith(membership, 'chat');
}

function othersWith(membership: Membership | undefined, service: 'chat' | 'web'): readonly string[] {
  return (membership?.members() ?? []).flatMap(({ id, address, tags, status }) => {
    const port = portOfRole(tags['ports'], service);
    if (id === membership?.self.id || status !== 'alive' || port === undefined) return [];
    return formatAddress(parseTlsName(tags) ?? parseAddress(address).host, port);
  });
}

function chatWays(context: RoleContext): Parameters<typeof createChatAccess>[0] {
  return {
    servers: () => chatServers(context),
    local: () => (context.host.roles.get('chat') as { readonly local?: LocalChat } | undefined)?.local,
    tls: () => chatTls(context),
    vouch: (address) => vouchFor(context, address),
    clock: context.clock,
  };
}

/** Without `tlsTrust`, a node with a self-signed certificate expects that the other nodes have the same one. */
function chatTls({ clients, options }: RoleContext): ChatClientOptions['tls'] {
  const files = clients.tls();
  if (files === undefined) return undefined;
  const [cert, key] = [files.cert.toString(), files.key.toString()];
  const { issuer, subject } = new X509Certificate(cert);
  return { cert, key, ca: options.trust?.toString() ?? (issuer === subject ? cert : undefined) };
}
