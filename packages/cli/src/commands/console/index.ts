import type { IncomingMessage, RequestListener, ServerResponse } from 'node:http';
import { tryParseAddress } from '@grp/core';
import { httpModule, readWhole } from '@grp/node/api';
import { nodeStatus } from '../../client/node-status.ts';
import { readTls, type TlsMaterial } from '../../client/tls.ts';
import { openTokenFile } from '../../frame/input.ts';
import { cliError } from '../../frame/errors.ts';
import { openBrowser } from '../../frame/browser.ts';
import { pageOf, serveHere, type LocalServer } from './local-server.ts';
import { builtConsole } from './page.ts';
import { command, GrpCommand } from '../../frame/base.ts';
import { toggle } from '../../frame/flags.ts';
import { document } from '../../frame/output.ts';
import { firstResponse } from '../../client/group-client.ts';

interface RelayOptions {
  /** URLs of the nodes that the user named. */
  readonly urls: readonly string[];
  readonly tls: TlsMaterial;
  /** The page, for nodes that do not serve it. */
  readonly page?: RequestListener | undefined;
  /** Called when another node responds. */
  readonly onMoved: (from: string, to: string) => void;
}

/** A node asks the others for 0.8 s; one that takes longer counts as unreachable. */
const responseTimeoutMs = 3_000;
const bodyBytesMax = 1_048_576;

/**
 * Serves the console on loopback and forwards each request to a node. If that node does not respond, the next one is
 * asked. The headers of the page are forwarded, too, so the node checks the permissions. The relay has no token.
 */
export async function openRelay({ urls, tls, page, onMoved }: RelayOptions): Promise<LocalServer> {
  let [current = ''] = urls;
  async function relay(asked: IncomingMessage, reply: ServerResponse): Promise<void> {
    // Another host name or origin means an attack by a web page (DNS rebinding).
    const { host, origin } = asked.headers;
    const isOwn =
      tryParseAddress(host ?? '', 80)?.host === '127.0.0.1' && (origin === undefined || origin === server.url);
    const body = isOwn ? await readWhole(asked.iterator({ destroyOnReturn: false }), bodyBytesMax) : undefined;
    asked.resume(); // the rest of a refused body would block the connection
    if (body === undefined) return refuse(reply, isOwn ? 413 : 403, 'The relay accepts only requests of its own page.');
    if (page !== undefined && /^\/(?:$|[?]|assets\/)/.test(asked.url ?? '/')) return page(asked, reply);

    const at = urls.indexOf(current);
    const nodes = [...urls.slice(at), ...urls.slice(0, at)].map((url) => ({ url }));
    const response = await firstResponse(nodes, async ({ url }) => {
      const found = await ask(url, asked, body, tls);
      if (found === undefined) throw new Error('no response');
      if (current !== url) onMoved(current, url);
      current = url;
      return found;
    }).catch(() => undefined);
    if (response === undefined) return refuse(reply, 502, `None of the nodes responds: ${urls.join(', ')}.`);

    reply.writeHead(response.statusCode ?? 502, response.headers);
    response.pipe(reply);
    // An event stream ends with its node; the page then opens the next one.
    response.on('error', () => reply.destroy());
    reply.on('close', () => response.destroy());
  }

  const server = await serveHere((asked, reply) => void relay(asked, reply));
  return server;
}

/** Undefined: no response in time, so another node can be asked. */
function ask(
  url: string,
  asked: IncomingMessage,
  body: Buffer,
  tls: TlsMaterial,
): Promise<IncomingMessage | undefined> {
  const target = new URL(asked.url ?? '/', url);
  if (target.origin !== new URL(url).origin) return Promise.resolve(undefined);
  const { host: _host, connection: _connection, origin, ...kept } = asked.headers;
  const headers = { ...kept, host: target.host, ...(origin !== undefined && { origin: target.origin }) };
  return new Promise((resolve) => {
    const sent = httpModule(target.href).request(
      target,
      { method: asked.method, headers, agent: false, ...tls },
      (response) => {
        clearTimeout(timer);
        resolve(response);
      },
    );
    const timer = setTimeout(() => sent.destroy(), responseTimeoutMs);
    sent.on('error', () => {
      clearTimeout(timer);
      resolve(undefined);
    });
    sent.end(body);
  });
}

function refuse(reply: ServerResponse, status: number, message: string): void {
  reply.writeHead(status, { 'content-type': 'application/json; charset=utf-8', 'cache-control': 'no-store' });
  reply.end(JSON.stringify({ error: { code: 'CONSOLE_RELAY', message } }));
}

export const Console = command(GrpCommand, {
  summary: 'Open the web page of a running cluster',
  description: `The page shows the whole cluster, as the node in --node sees it.
With several nodes in --node, or a node inside your own program, this command serves the page until Ctrl-C. If one node stops responding, it asks the next one.
If the nodes have a token, name its file in --token-file.`,
  examples: {
    'The local cluster, or the node at the default port': 'grp console',
    'The page of the third node, for a script': 'grp console --node n3 --json',
    'A cluster on several hosts, through either of two nodes':
      'grp console --node 10.0.0.5,10.0.0.6 --token-file cluster.token',
    'For nodes with a token': 'grp console --token-file cluster.token --no-open',
  },
  flags: { 'no-open': toggle('only print the URL; without a display nothing is opened in any case') },
  oneNode: false,
  shared: { sets: ['no-open'] },
  async run({ flags }) {
    const clients = await this.namedClients(flags);
    const client = await this.client(flags);
    const status = await nodeStatus(client);
    const folder = await builtConsole((text) => this.say(text));
    const { url } = client;
    const onMoved = (from: string, to: string): void =>
      this.say(`${from} does not respond: ${to} tells of the cluster now.`);
    const urls = clients.map((one) => one.url);
    const { routes } = await client.get<{ readonly routes: readonly { readonly path: string }[] }>('/v1');
    const serves = (wanted: string): boolean => routes.some(({ path }) => path === wanted);
    if (!serves('/') && !serves('/v1/cluster/overview')) throw cliError('CONSOLE_NOT_SERVED', { context: { url } });
    const files = serves('/') ? undefined : pageOf(folder);
    const isRelayed = urls.length > 1 || files !== undefined;
    const relay = isRelayed ? await openRelay({ urls, tls: await readTls(flags), page: files, onMoved }) : undefined;
    const token = (await openTokenFile(flags['token-file']))?.token;
    const page = `${(relay?.url ?? url).replace(/\/$/, '')}/#${token === undefined ? '/' : `token=${encodeURIComponent(token)}`}`;
    const body = { url: page, node: status.name, readOnly: token === undefined };
    const interruption = this.armSignals();
    if (!flags['no-open'] && !this.jsonEnabled()) openBrowser(page);
    const result = document('grp.console.open/1', body);
    if (relay === undefined) return this.show(result, () => page);
    if (this.jsonEnabled()) this.emit(result);
    this.print(page);
    this.say('Ctrl-C ends.');
    await interruption.wait();
    await relay.close();
    return undefined;
  },
});

export const consoleCommands = { console: Console };
