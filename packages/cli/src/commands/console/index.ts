// The command `grp console`, which opens the console, the web page that shows a running cluster.
//
// Normally a node serves the page, and the command only prints and opens its URL. The command runs a local proxy
// (relay.ts) until Ctrl-C if it uses the cluster key, if the node's certificate comes from that key, if the user names
// several nodes, or if the node does not serve the page's files.
import { clusterApi, type ClusterOverview, type nodeApi } from '@grp/node/api';
import type { Way } from '../../client/access.ts';
import { parsePlace } from '../../client/failure.ts';
import type { NodeClient, ResponseOf } from '../../client/http-client.ts';
import { nodeStatus } from '../../client/node-status.ts';
import { command, GrpCommand } from '../../frame/base.ts';
import { openBrowser } from '../../frame/browser.ts';
import { cliError } from '../../frame/errors.ts';
import { toggle } from '../../frame/flags.ts';
import { openTokenFile } from '../../frame/input.ts';
import { document } from '../../frame/output.ts';
import { pageOf } from './local-server.ts';
import { builtConsole } from './page.ts';
import { createPass, openRelay } from './relay.ts';

/**
 * Whether the node serves the files of the page. A node that is embedded in a user's program may serve only the API
 * from which the page gets its data.
 * @throws GrpError CONSOLE_NOT_SERVED if the node serves neither the files nor that API
 */
async function servesPage(client: NodeClient): Promise<boolean> {
  // `/v1` lists the routes of the node in the same format as `nodeApi.api`. It has no entry in `nodeApi`, so we cannot
  // use `client.ask`.
  const { routes } = await client.get<ResponseOf<typeof nodeApi.api>>('/v1');
  const paths = routes.map(({ path }) => path);
  if (paths.includes('/')) return true;
  if (paths.includes(clusterApi.overview.path)) return false;
  throw cliError('CONSOLE_NOT_SERVED', { context: { url: client.url } });
}

/**
 * Whether a browser would reject the node's certificate, because it comes from the cluster key and this machine trusts
 * it only through `--tls-ca`.
 */
async function isDistrusted(way: Way | undefined): Promise<boolean> {
  if (way?.tls?.ca === undefined) return false;
  const { hasDerivedCertificate } = await import('@grp/certificates/internal');
  return hasDerivedCertificate({ ...parsePlace(way.url), ...way.tls });
}

/** Whether the token lacks the right to change anything. With only the right `metrics`, it gets no overview. */
function isReadOnly(overview: ClusterOverview | undefined): boolean {
  return overview === undefined || overview.isReadOnly === true;
}

/** Returns the URL of the page. The token goes into the fragment, which a browser does not send to the server. */
function pageUrl(server: string, token: string | undefined): string {
  const fragment = token === undefined ? '/' : `token=${encodeURIComponent(token)}`;
  return `${server.replace(/\/$/, '')}/#${fragment}`;
}

export const Console = command(GrpCommand, {
  summary: 'Open the web page of a running cluster',
  description: `The page shows the whole cluster, as the node in --node sees it.
Normally the node serves the page. If the command uses the cluster key, the node's certificate comes from that key, --node lists several nodes, or the node is embedded in your own program, this command serves the page until you press Ctrl-C. When a node stops responding, the command switches to another node of the cluster.
On a node's host, the command needs no flags. Elsewhere, pass --key-file or --token-file. Keep the printed URL to yourself, because it gives the same rights.`,
  examples: {
    'The local cluster, or the node at the default port': 'grp console',
    "Print the URL of the third node's page as JSON": 'grp console --node n3 --json',
    'A cluster on several hosts, through either of two nodes':
      'grp console --node server1,server2 --key-file cluster.key',
    'Only print the URL, for nodes that require a token': 'grp console --token-file cluster.token --no-open',
  },
  flags: { 'no-open': toggle('print the URL without opening a browser (automatic if there is no display)') },
  oneNode: false,
  shared: { sets: ['no-open'] },
  async run({ flags }) {
    const clients = await this.namedClients(flags);
    const client = await this.client(flags);
    const status = await nodeStatus(client);
    const folder = await builtConsole((text) => this.say(text));

    const isServed = await servesPage(client);
    const access = this.access(flags);
    const way = access.wayTo(client.url);
    const pass = way?.isKeyHolder === true ? createPass() : undefined;
    const files = !isServed || pass !== undefined || (await isDistrusted(way)) ? pageOf(folder) : undefined;
    const token = pass ?? (await openTokenFile(flags['token-file']))?.token;
    const urls = clients.map(({ url }) => url);
    const onMoved = (from: string, to: string): void =>
      this.say(`${from} does not respond: ${to} tells of the cluster now.`);
    const isRelayed = urls.length > 1 || files !== undefined;
    const overview = await client.get<ClusterOverview>(clusterApi.overview.path).catch(() => undefined);
    const relay = isRelayed ? await openRelay({ urls, overview, access, pass, page: files, onMoved }) : undefined;

    const page = pageUrl(relay?.url ?? way?.url ?? client.url, token);
    const readOnly = token === undefined || (pass === undefined && isReadOnly(overview));
    const result = document('grp.console.open/1', { url: page, node: status.name, readOnly });
    const interruption = this.armSignals();
    if (!flags['no-open'] && !this.jsonEnabled()) openBrowser(page);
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
