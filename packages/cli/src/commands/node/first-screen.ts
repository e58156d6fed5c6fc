// The block that `grp node start` shows in a terminal: what runs where, how another node joins, and what to try.
import { basename, dirname, join } from 'node:path';
import { formatAddress, parseAddress, sanitizeText, shellWord } from '@grp/core';
import { isLoopback } from '@grp/core/edge';
import type { NodeStatus } from '@grp/node';
import { invocation } from '../../frame/errors.ts';
import { hanging, textWidth, wrapAdvice, type Colours } from '../../frame/output.ts';
import { defaultBasePort, portOffsets } from '../../frame/values.ts';

/** How a node was started. */
export interface Start {
  /** The values of the flags of `node start`, also those from variables and the config file. */
  readonly flags: Readonly<Record<string, unknown>>;
  /** The HTTP API that a command without `--node` asks. Undefined: it is not known. */
  readonly defaultUrl: string | undefined;
}

/** What the block says of the node. */
export type ScreenStatus = Pick<
  NodeStatus,
  'name' | 'ready' | 'roles' | 'ports' | 'http' | 'advertised' | 'web' | 's3' | 'disk'
>;

/** A member of the cluster that is alive. It may be the node itself. */
export interface ScreenMember {
  readonly name: string;
  readonly address: string;
}

/** The terminal. */
export interface Page {
  readonly colours: Colours;
  readonly width: number;
}

const namesMax = 8;

/** The block for a node. */
export function firstScreen(status: ScreenStatus, members: readonly ScreenMember[], start: Start, page: Page): string {
  const { bold, dim, green, yellow } = page.colours;
  const state = status.ready ? green('is ready.') : yellow('is running, but cannot serve yet.');

  const hasFile = start.flags['cluster-config'] !== undefined;
  const address = (hasFile ? undefined : seedOf(status)) ?? status.advertised?.address;
  const reach =
    address !== undefined && isLocal(address) && !hasFile ? ' (for other hosts, start with --bind 0.0.0.0)' : '';
  const ports = Object.entries(status.ports).filter(([role]) => !['http', 'web', 's3'].includes(role));
  const names = members.map(({ name }) => name).toSorted();
  const more = names.length > namesMax ? ` and ${names.length - namesMax} more` : '';
  const rows = Object.entries({
    Roles: status.roles.join(', '),
    Address: address && address + reach,
    Ports: ports.length > 1 ? ports.map(([role, port]) => `${role} ${port}`).join(', ') : undefined,
    Console: `${status.http} (also the HTTP API)`,
    'Web chat': status.web,
    S3: status.s3?.url,
    Data: status.disk?.folder,
    Members: names.length > 1 ? names.slice(0, namesMax).join(', ') + more : undefined,
  }).flatMap(([label, value]) =>
    value ? hanging(`  ${dim(label.padEnd(8))}  `, sanitizeText(value), page.width) : [],
  );

  const steps = [joinStep(status, members, start), tryStep(status, start)].flatMap((step) =>
    step === undefined ? [] : [`${wrapAdvice('  ', step.title, page.width)}\n${commandText(step.words, page)}`],
  );
  const closing = dim(
    wrapAdvice('', 'Ctrl-C stops the node. For its whole log, add --log-level info.', page.width, ''),
  );
  return `${[`${bold(status.name)} ${state}`, rows.join('\n'), ...steps, closing].join('\n\n')}\n`;
}

function isLocal(address: string): boolean {
  return isLoopback(parseAddress(address).host);
}

/**
 * The address for `--join`, which has the base port. A node advertises its first port. Without the membership, that is
 * not the base port: a node with only the chat advertises port 7950, and others join 7946.
 */
function seedOf({ advertised, ports }: ScreenStatus): string | undefined {
  const base = ports.swim ?? (ports.raft === undefined ? undefined : ports.raft - portOffsets.raft);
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

/** A node works with the others only if it has the same values for these flags. */
const sharedFlags: readonly string[] = [
  'role',
  'expect',
  'label',
  'preset',
  'key-file',
  'group',
  'delivery',
  'quorum',
  'chat-invited-only',
  'dfs-replicas',
  'dfs-voters',
  'dfs-reads',
  'kv-clock-revisions',
  'jobs',
];

/** Each node serves all data, so one node without these flags would open the whole cluster. */
const protectingFlags: readonly string[] = [
  'old-handshake',
  'raft-plaintext',
  'allow',
  'allow-clients',
  'token-file',
  'tls-cert',
  'tls-key',
  'tls-client-ca',
  'tls-trust',
  'tls-ca',
];

/** The base ports of nodes on one host are this far apart. */
const portsPerNode = 10;

function joinStep(status: ScreenStatus, members: readonly ScreenMember[], { flags }: Start): Step | undefined {
  const address = seedOf(status);
  if (address === undefined) return messengerStep(status);
  const { host, port } = parseAddress(address);

  const words = ['node start', ...[...sharedFlags, ...protectingFlags].flatMap((name) => flagWords(name, flags[name]))];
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
  if (typeof bind === 'string' && !/^(?:0\.0\.0\.0|\[::\]|::$|:\d)/.test(bind))
    return port === defaultBasePort ? 'ITS_ADDRESS' : `ITS_ADDRESS:${port}`;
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
