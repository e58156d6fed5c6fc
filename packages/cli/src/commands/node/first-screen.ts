// The block that `grp node start` shows in a terminal: what runs where, how another node joins, and what to try.
import { basename, dirname, join } from 'node:path';
import { formatAddress, parseAddress, sanitizeText, shellWord } from '@grp/core';
import { isLoopback } from '@grp/core/edge';
import type { NodeStatus } from '@grp/node';
import { invocation } from '../../frame/errors.ts';
import { hanging, textWidth, wrapAdvice, type Colours } from '../../frame/output.ts';
import { defaultBasePort, portOffsets } from '../../frame/values.ts';
import { clusterWideFlags, securityFlags } from './flags.ts';

/** How a node was started. */
export interface Start {
  /** The values of the flags of `node start`, also those from variables and the config file. */
  readonly flags: Readonly<Record<string, unknown>>;
  /** The HTTP API that a command without `--node` asks. Undefined: it is not known. */
  readonly defaultUrl: string | undefined;
  /** False: the node runs from sources, and nobody has built the page of the console yet. */
  readonly hasConsole?: boolean;
  /** The replication factor of its files, if a flag or a section of the config file sets it. */
  readonly dfsReplicas?: number | undefined;
}

/** What the block says of the node. */
export type ScreenStatus = Pick<
  NodeStatus,
  'name' | 'ready' | 'roles' | 'ports' | 'http' | 'advertised' | 'web' | 's3' | 'disk'
>;

/** A member of the cluster that is alive. It may be the node itself. */
export interface ScreenMember {
  readonly name: string;
  /** With its base port. */
  readonly address: string;
  readonly tags?: Readonly<Record<string, string>>;
}

/** The terminal. */
export interface Page {
  readonly colours: Colours;
  readonly width: number;
}

const namesMax = 8;
const dfsReplicasDefault = 3;
const closingText = 'Ctrl-C stops the node; closing the terminal does not. For its whole log, add --log-level info.';

/** The block for a node. */
export function firstScreen(status: ScreenStatus, members: readonly ScreenMember[], start: Start, page: Page): string {
  const { bold, dim, green, yellow } = page.colours;
  const state = status.ready ? green('is ready.') : yellow('is running, but cannot serve yet.');

  const hasFile = start.flags['cluster-config'] !== undefined;
  const { label: addressLabel, address } = addressRow(status, hasFile);
  const reach =
    address !== undefined && isLocal(address) && !hasFile ? ' (for other hosts, start with --bind 0.0.0.0)' : '';
  const ports = Object.entries(status.ports).filter(([role]) => !['http', 'web', 's3'].includes(role));
  const names = members.map(({ name }) => name).toSorted();
  const more = names.length > namesMax ? ` and ${names.length - namesMax} more` : '';
  const rows = Object.entries({
    Roles: status.roles.join(', '),
    [addressLabel]: address && address + reach,
    Ports: ports.length > 1 ? ports.map(([role, port]) => `${role} ${port}`).join(', ') : undefined,
    ...(start.hasConsole === false
      ? { 'HTTP API': `${status.http} (to build the console: ${invocation()} console)` }
      : { Console: `${status.http} (also the HTTP API)` }),
    'Web chat': status.web && reachableUrl(status.web, status),
    S3: status.s3 && reachableUrl(status.s3.url, status),
    Data: status.disk?.folder,
    Members: names.length > 1 ? names.slice(0, namesMax).join(', ') + more : undefined,
  }).flatMap(([label, value]) =>
    value ? hanging(`  ${dim(label.padEnd(8))}  `, sanitizeText(value), page.width) : [],
  );

  const steps = [joinStep(status, members, start), tryStep(status, start)].flatMap((step) =>
    step === undefined ? [] : [`${wrapAdvice('  ', step.title, page.width)}\n${commandText(step.words, page)}`],
  );
  const notes = fileServerNotes(status, members, start).map((note) => yellow(wrapAdvice('  ', note, page.width)));
  const closing = dim(wrapAdvice('', closingText, page.width, ''));
  return `${[`${bold(status.name)} ${state}`, rows.join('\n'), ...notes, ...steps, closing].join('\n\n')}\n`;
}

/** `Address` is for `--join`, `Tracker` for `--tracker`, and `Peer` stands under this name in the cluster file. */
function addressRow(status: ScreenStatus, hasFile: boolean): { label: string; address: string | undefined } {
  const { advertised, ports } = status;
  const [first] = Object.keys(ports);
  const seed = hasFile && first === 'raft' ? undefined : seedOf(status);
  if (seed !== undefined) return { label: 'Address', address: seed };

  const label = first === 'tracker' ? 'Tracker' : first === 'raft' ? 'Peer' : 'Address';
  return { label, address: advertised?.address };
}

/** A server that listens on all addresses has `0.0.0.0` in its URL, which no other host can use. */
function reachableUrl(url: string, { advertised }: ScreenStatus): string {
  return url.replace(/(?<=\/\/)(?:0\.0\.0\.0|\[::\]):(\d+)/, (wildcard, port: string) =>
    advertised === undefined ? wildcard : formatAddress(parseAddress(advertised.address).host, Number(port)),
  );
}

/** A file server is ready when it can read. But a put needs a majority of its replicas. */
function fileServerNotes({ name, roles }: ScreenStatus, members: readonly ScreenMember[], start: Start): string[] {
  const others = members.filter((member) => member.name !== name && /\bdfs:/.test(member.tags?.['ports'] ?? ''));
  const needed = Math.floor((start.dfsReplicas ?? dfsReplicasDefault) / 2) + 1;
  if (!roles.includes('dfs') || others.length + 1 >= needed) return [];

  const alone = others.length === 0 ? ' If this node stays alone, start it with --dfs-replicas 1.' : '';
  return [`A put fails until ${needed} file servers run.${alone}`];
}

function isLocal(address: string): boolean {
  return isLoopback(parseAddress(address).host);
}

/**
 * The address for `--join`, which has the base port. A node advertises its first port. Without the membership, that is
 * not the base port: a node with only the chat advertises port 7950, and others join 7946.
 */
function seedOf({ advertised, ports }: ScreenStatus): string | undefined {
  const [joined] = (['gms', 'raft'] as const).flatMap((role) =>
    ports[role] === undefined ? [] : ports[role] - portOffsets[role],
  );
  const base = ports.swim ?? joined;
  if (advertised === undefined || base === undefined) return undefined;
  const { host, port } = parseAddress(advertised.address);
  const [first = port] = Object.values(ports);
  return formatAddress(host, base + port - first); // `--advertise` may move all ports
}

/** A command for the person. Each of its `words` stays on one line. */
interface Step {
  readonly title: string;
  readonly words: readonly string[];
}

/** The base ports of nodes on one host are this far apart. */
const portsPerNode = 10;

function joinStep(status: ScreenStatus, members: readonly ScreenMember[], { flags }: Start): Step | undefined {
  const address = seedOf(status);
  if (address === undefined) return messengerStep(status);
  const { host, port } = parseAddress(address);

  // One replica is for a node that stays alone.
  const names = [...clusterWideFlags, ...securityFlags].filter((name) => name !== 'dfs-replicas' || flags[name] !== 1);
  const words = ['node start', ...names.flatMap((name) => flagWords(name, flags[name]))];
  const { 'data-dir': dataDir, 'cluster-config': file } = flags;
  if (file !== undefined) {
    const own = ['--name NAME', ...flagWords('cluster-config', file), '--data-dir DIR'];
    return { title: 'Start each other server of the file with its name:', words: [...words, ...own] };
  }

  const seed = `--join ${shellWord(address)}`;
  if (!isLocal(address)) {
    const bind = `--bind ${shellWord(bindLike(flags['bind'], host, port))}`;
    const name = flags['name'] === undefined ? [] : ['--name $(hostname)'];
    const files = { 'key-file': 'a copy of the key', 'token-file': 'the tokens', 'tls-cert': 'its own certificate' };
    const needs = Object.entries(files).flatMap(([flag, what]) => (flags[flag] === undefined ? [] : what));
    const title = `Another host joins with${needs.length === 0 ? '' : ` ${needs.join(', ')}, and`}:`;
    return { title, words: [...words, ...name, bind, ...flagWords('data-dir', dataDir), seed] };
  }

  const next = Math.max(port, ...members.map((member) => parseAddress(member.address).port)) + portsPerNode;
  const nextDir = typeof dataDir === 'string' ? siblingOf(status.disk?.folder ?? dataDir, dataDir, next) : undefined;
  const own = [`--bind ${shellWord(formatAddress(host, next))}`, ...flagWords('data-dir', nextDir)];
  return { title: 'Another node on this host joins with:', words: [...words, ...own, seed] };
}

/** Trackers form no cluster, but people join them. */
function messengerStep({ advertised, ports }: ScreenStatus): Step | undefined {
  if (ports.tracker === undefined || advertised === undefined || isLocal(advertised.address)) return undefined;
  return {
    title: 'People on other hosts join with:',
    words: ['messenger', ...flagWords('tracker', advertised.address)],
  };
}

/** All addresses in the family of `host`. If this node listens on only one, the other host must name its own. */
function bindLike(bind: unknown, host: string, port: number): string {
  if (typeof bind === 'string' && !/^(?:0\.0\.0\.0|\[::\]|::$|:\d)/.test(bind)) {
    return port === defaultBasePort ? 'ITS_ADDRESS' : `ITS_ADDRESS:${port}`;
  }
  if (host.includes(':')) return formatAddress('::', port);
  return port === defaultBasePort ? '0.0.0.0' : formatAddress('0.0.0.0', port);
}

/** `data` and `data-7956` become `data-7966`. @param full the same directory as an absolute path */
function siblingOf(full: string, given: string, port: number): string {
  const path = /^\.*$/.test(basename(given)) ? full : given;
  return join(dirname(path), `${basename(path).replace(/-\d{4,5}$/, '')}-${port}`);
}

function flagWords(name: string, value: unknown): readonly string[] {
  if (value === undefined || value === false) return [];
  return [value === true ? `--${name}` : `--${name} ${shellWord([value].flat().map(String).join(','))}`];
}

/** A first command for each role. The first role in this order that the node has is taken. */
const firstCommands = {
  kv: 'kv put hello world',
  chat: 'chat register ann',
  dfs: 'dfs ls',
  gms: 'gms mcast hello',
  tracker: 'messenger',
  swim: 'swim members',
} as const;

function tryStep({ roles, http, ready }: ScreenStatus, { flags, defaultUrl }: Start): Step {
  const [, first = 'node status'] = Object.entries(firstCommands).find(([role]) => roles.includes(role as never)) ?? [];
  const isByInvitation = first === firstCommands.chat && flags['chat-invited-only'] === true;
  const isMutual = (flags['tls-client-ca'] ?? flags['tls-ca']) !== undefined;
  const url = new URL(http);
  const isUsual = url.protocol === 'http:' && Number(url.port) === defaultBasePort + portOffsets.http;
  const words = [
    isByInvitation ? 'chat create-account ann' : first,
    ...flagWords('node', http === defaultUrl ? undefined : isUsual ? url.hostname : http),
    ...flagWords('token-file', flags['token-file']),
    ...(url.protocol === 'https:' ? ['--tls-ca CA_FILE'] : []),
    ...(isMutual ? ['--tls-cert CERT_FILE', '--tls-key KEY_FILE'] : []),
  ];
  return { title: `${ready ? 'Try' : 'When it is ready, try'} this in another terminal:`, words };
}

/** A long command continues after a backslash, so that a shell takes it when it is pasted. */
function commandText(words: readonly string[], { colours, width }: Page): string {
  const room = process.platform === 'win32' ? Infinity : width - ' \\'.length;
  const lines = [`    ${invocation()}`];
  for (const word of words) {
    const longer = `${lines.at(-1)} ${word}`;
    if (textWidth(longer) <= room) lines[lines.length - 1] = longer;
    else lines.push(`      ${word}`);
  }
  return colours.cyan(lines.join(' \\\n'));
}
