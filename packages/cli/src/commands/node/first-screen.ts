// Builds the "first screen": the block of text that `grp node start` prints once in a terminal, when its node has
// started. terminal-view.ts decides when to print it.
//
// The block has a headline that says whether the node is ready, a table of its roles, addresses and members, and up to
// two commands that the user can paste: one that starts another node of this cluster, and one to try the node out. Most
// of this file derives these commands from the node's status and from the flags that it was started with.
//
// A node's "roles" are the services that it runs, such as kv (key-value store), dfs (file store), gms (multicast group)
// or tracker (the server through which users of `grp messenger` find each other). Its "advertised" address is the one
// that it tells other nodes. A "cluster file" (`--cluster-config`) lists servers that need no `--join`.
//
// A node's "base port" is the port of `--bind`, and is the port that others give to `--join`. The membership protocol
// (swim) listens on the base port itself, and the other roles at fixed offsets from it.
import { basename, dirname, join } from 'node:path';
import { formatAddress, sanitizeText } from '@grp/core';
import { parseAddress, shellWord, isLoopback } from '@grp/core/internal';
import type { NodeStatus } from '@grp/node';
import { invocation } from '../../frame/errors.ts';
import { flagWords } from '../../frame/flags.ts';
import { hanging, textWidth, wrapAdvice, type Colours } from '../../frame/output.ts';
import { defaultBasePort, portOffsets } from '../../frame/values.ts';
import { clusterWideFlags, securityFlags } from './flags.ts';

/** How a node was started. */
export interface Start {
  /** The flags of `node start`, including values that come from environment variables and the config file. */
  readonly flags: Readonly<Record<string, unknown>>;
  /** The URL of the node that a command without `--node` would contact, or undefined if that is unknown. */
  readonly defaultUrl: string | undefined;
  /** False if grp runs from its sources and the console's web page has not been built yet. */
  readonly hasConsole?: boolean;
  /** The number of replicas per stored file, if a flag or the config file sets it. */
  readonly dfsReplicas?: number | undefined;
}

/** The parts of a node's status that the first screen uses. */
export type ScreenStatus = Pick<
  NodeStatus,
  'name' | 'ready' | 'roles' | 'ports' | 'http' | 'advertised' | 'web' | 's3' | 'disk'
>;

/** A live member of the cluster, which may be this node itself. */
export interface ScreenMember {
  readonly name: string;
  /** The member's host and base port. */
  readonly address: string;
  readonly tags?: Readonly<Record<string, string>>;
}

/** The colours of the terminal, and its width in columns. */
export interface Page {
  readonly colours: Colours;
  readonly width: number;
}

/** The row `Members` lists at most this many names. */
const namesMax = 8;
const dfsReplicasDefault = 3;
const closingText = 'Ctrl-C stops the node; closing the terminal does not. For its whole log, add --log-level info.';

/** Returns the text of the first screen, wrapped to the width of the terminal. */
export function firstScreen(status: ScreenStatus, members: readonly ScreenMember[], start: Start, page: Page): string {
  const { bold, dim, green, yellow } = page.colours;
  const state = status.ready ? green('is ready.') : yellow('is running, but cannot serve yet.');

  // Build the table. Rows without a value are left out.
  const hasClusterFile = start.flags['cluster-config'] !== undefined;
  const { label: addressLabel, address } = addressRow(status, hasClusterFile);
  const hasKey = start.flags['key-file'] !== undefined;
  const forOthers = ` (for other hosts, start with --bind 0.0.0.0${hasKey ? '' : ' and --key-file'})`;
  const bindHint = address !== undefined && isLocal(address) && !hasClusterFile ? forOthers : '';
  const ports = Object.entries(status.ports).filter(([role]) => !['http', 'web', 's3'].includes(role));
  const names = members.map(({ name }) => name).toSorted();
  const more = names.length > namesMax ? ` and ${names.length - namesMax} more` : '';
  const rows = Object.entries({
    Roles: status.roles.join(', '),
    [addressLabel]: address && address + bindHint,
    Ports: ports.length > 1 ? ports.map(([role, port]) => `${role} ${port}`).join(', ') : undefined,
    ...httpRow(status, start),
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

/** Returns the table row with the URL of the HTTP API. A browser has no key, so it may need `grp console` to get in. */
function httpRow({ http }: ScreenStatus, { flags, hasConsole }: Start): Readonly<Record<string, string>> {
  if (hasConsole === false) return { 'HTTP API': `${http} (to build the console: ${invocation()} console)` };
  if (flags['key-file'] !== undefined) return { 'HTTP API': `${http} (to open the console: ${invocation()} console)` };
  return { Console: `${http} (also the HTTP API)` };
}

/**
 * Returns the table row with the node's address. Its label says what the address is for:
 * - `Address`: other nodes give it to `--join`.
 * - `Tracker`: users of the messenger give it to `--tracker`.
 * - `Peer`: it is the Raft address that the cluster file lists as this server's peer address.
 */
function addressRow(status: ScreenStatus, hasClusterFile: boolean): { label: string; address: string | undefined } {
  const { advertised, ports } = status;
  // A node advertises the first port that it has opened, so that port's role says what the address is for.
  const [firstRole] = Object.keys(ports);
  const joinAddress = hasClusterFile && firstRole === 'raft' ? undefined : joinAddressOf(status);
  if (joinAddress !== undefined) return { label: 'Address', address: joinAddress };

  const label = firstRole === 'tracker' ? 'Tracker' : firstRole === 'raft' ? 'Peer' : 'Address';
  return { label, address: advertised?.address };
}

/** Replaces a wildcard host (`0.0.0.0` or `[::]`) in a URL with the advertised host, which other machines can use. */
function reachableUrl(url: string, { advertised }: ScreenStatus): string {
  return url.replace(/(?<=\/\/)(?:0\.0\.0\.0|\[::\]):(\d+)/, (wildcard, port: string) =>
    advertised === undefined ? wildcard : formatAddress(parseAddress(advertised.address).host, Number(port)),
  );
}

/**
 * Returns a note if too few file servers are running to store a file. A file server counts as ready once it can serve
 * reads, but a put needs a majority of the replicas, such as 2 of 3.
 */
function fileServerNotes({ name, roles }: ScreenStatus, members: readonly ScreenMember[], start: Start): string[] {
  // A member's tag `ports` lists the ports of its roles as `ROLE:PORT`, so `dfs:` marks a file server.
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
 * Returns the address that other nodes give to `--join`, or undefined if the node has no port through which they could
 * join.
 *
 * That address has the base port, but a node advertises the first port that it has opened, and the two differ if it
 * runs without swim. For example, a node with only the role chat advertises its Raft port 7950, and others join it at
 * 7946.
 */
function joinAddressOf({ advertised, ports }: ScreenStatus): string | undefined {
  const [derivedBase] = (['gms', 'raft'] as const).flatMap((role) =>
    ports[role] === undefined ? [] : ports[role] - portOffsets[role],
  );
  const base = ports.swim ?? derivedBase;
  if (advertised === undefined || base === undefined) return undefined;
  const { host, port } = parseAddress(advertised.address);
  const [firstPort = port] = Object.values(ports);
  // If `--advertise` names a port that differs from the first one, all ports are shifted by that difference.
  return formatAddress(host, base + port - firstPort);
}

/** A command that the screen suggests. Each item of `words`, such as a flag with its value, is kept on one line. */
interface Step {
  readonly title: string;
  readonly words: readonly string[];
}

/** The distance between the base ports that are suggested for nodes on the same host. */
const portsPerNode = 10;

/**
 * Suggests the command that starts another node of this cluster. There are three forms: for a server of the cluster
 * file, for another host, and, if this node is reachable only on loopback, for a second node on this host.
 */
function joinStep(status: ScreenStatus, members: readonly ScreenMember[], { flags }: Start): Step | undefined {
  const address = joinAddressOf(status);
  if (address === undefined) return messengerStep(status);
  const { host, port } = parseAddress(address);

  // Repeat the flags that all nodes need. Leave out `--dfs-replicas 1`, which is meant for a node that stays alone.
  const names = [...clusterWideFlags, ...securityFlags].filter((name) => name !== 'dfs-replicas' || flags[name] !== 1);
  const words = ['node start', ...names.flatMap((name) => flagWords(name, flags[name]))];
  const { 'data-dir': dataDir, 'cluster-config': file } = flags;
  if (file !== undefined) {
    const own = ['--name NAME', ...flagWords('cluster-config', file), '--data-dir DIR'];
    return { title: 'Start each other server of the file with its name:', words: [...words, ...own] };
  }

  const joinFlag = `--join ${shellWord(address)}`;
  if (!isLocal(address)) {
    // The new node runs on another host, which needs its own copies of the files that the security flags name.
    const bind = `--bind ${shellWord(bindLike(flags['bind'], host, port))}`;
    const name = flags['name'] === undefined ? [] : ['--name $(hostname)'];
    const files = { 'key-file': 'a copy of the key', 'token-file': 'the tokens', 'tls-cert': 'its own certificate' };
    const needs = Object.entries(files).flatMap(([flag, what]) => (flags[flag] === undefined ? [] : what));
    const title = `Another host joins with${needs.length === 0 ? '' : ` ${needs.join(', ')}, and`}:`;
    // A node's HTTP API is reachable from other hosts only with `--http`, and clients may be sent to any node.
    const http = typeof flags['http'] === 'string' ? flagWords('http', httpLike(flags['http'])) : [];
    return { title, words: [...words, ...name, bind, ...http, ...flagWords('data-dir', dataDir), joinFlag] };
  }

  // The new node shares this host, so it needs a base port above those of all members, and its own data directory.
  const nextPort = Math.max(port, ...members.map((member) => parseAddress(member.address).port)) + portsPerNode;
  const nextDir =
    typeof dataDir === 'string' ? siblingOf(status.disk?.folder ?? dataDir, dataDir, nextPort) : undefined;
  const own = [`--bind ${shellWord(formatAddress(host, nextPort))}`, ...flagWords('data-dir', nextDir)];
  return { title: 'Another node on this host joins with:', words: [...words, ...own, joinFlag] };
}

/** Suggests how people on other hosts connect to a tracker. Trackers form no cluster, so there is no node to add. */
function messengerStep({ advertised, ports }: ScreenStatus): Step | undefined {
  if (ports.tracker === undefined || advertised === undefined || isLocal(advertised.address)) return undefined;
  return {
    title: 'People on other hosts join with:',
    words: ['messenger', ...flagWords('tracker', advertised.address)],
  };
}

/**
 * Returns the `--bind` value for another host. If this node is bound to one specific address, that is a placeholder for
 * the other host's own address. Otherwise, it is the wildcard address in the IP family of `host`.
 */
function bindLike(bind: unknown, host: string, port: number): string {
  if (typeof bind === 'string' && !/^(?:0\.0\.0\.0|\[::\]|::$|:\d)/.test(bind)) {
    return port === defaultBasePort ? 'ITS_ADDRESS' : `ITS_ADDRESS:${port}`;
  }
  if (host.includes(':')) return formatAddress('::', port);
  return port === defaultBasePort ? '0.0.0.0' : formatAddress('0.0.0.0', port);
}

/** Returns the `--http` value for another host, with a placeholder in place of an address that only this host has. */
function httpLike(http: string): string {
  const { host, port } = parseAddress(http, 0);
  if (['0.0.0.0', '::'].includes(host) || isLoopback(host)) return http;
  return port === 0 ? 'ITS_ADDRESS' : `ITS_ADDRESS:${port}`;
}

/**
 * Returns a data directory next to this node's, for a node with the base port `port`. For port 7966, both `data` and
 * `data-7956` become `data-7966`.
 * @param absolute the absolute path of `dataDir`, used if that ends in `.` or `..` and so has no name to extend
 */
function siblingOf(absolute: string, dataDir: string, port: number): string {
  const path = /^\.*$/.test(basename(dataDir)) ? absolute : dataDir;
  return join(dirname(path), `${basename(path).replace(/-\d{4,5}$/, '')}-${port}`);
}

/** The command to try first, by role. The order matters: the first role that the node has is used. */
const firstCommands = {
  kv: 'kv put hello world',
  chat: 'chat register ann',
  dfs: 'dfs ls',
  gms: 'gms mcast hello',
  tracker: 'messenger',
  swim: 'swim members',
} as const;

/** Suggests a first command to run against this node, with the flags that are needed to reach it. */
function tryStep({ roles, http, ready }: ScreenStatus, { flags, defaultUrl }: Start): Step {
  const [, firstCommand = 'node status'] =
    Object.entries(firstCommands).find(([role]) => roles.includes(role as never)) ?? [];
  const isByInvitation = firstCommand === firstCommands.chat && flags['chat-invited-only'] === true;
  const url = new URL(http);
  const hasDefaultHttpPort = url.protocol === 'http:' && Number(url.port) === defaultBasePort + portOffsets.http;
  const words = [
    isByInvitation ? 'chat create-account ann' : firstCommand,
    // `--node` is not needed for the default node, and the host alone is enough for plain HTTP on the default port.
    ...flagWords('node', http === defaultUrl ? undefined : hasDefaultHttpPort ? url.hostname : http),
    ...credentialWords(url, flags),
  ];
  return { title: `${ready ? 'Try' : 'When it is ready, try'} this in another terminal:`, words };
}

/** Returns the flags with which a command on this host gets access to the node at `url`. */
function credentialWords(url: URL, flags: Start['flags']): readonly string[] {
  const isMutualTls = flags['tls-client-ca'] !== undefined;
  const isOnLoopback = isLoopback(parseAddress(url.host, 80).host);
  // A command finds the key file of a node on its host by itself.
  if (flags['key-file'] !== undefined) return [];
  return [
    ...flagWords('token-file', flags['token-file']),
    ...(url.protocol === 'https:' ? ['--tls-ca CA_FILE'] : []),
    ...(isMutualTls ? ['--tls-cert CERT_FILE', '--tls-key KEY_FILE'] : []),
    ...flagWords('insecure', url.protocol === 'http:' && !isOnLoopback),
  ];
}

/**
 * Formats a command so that it can be pasted into a shell. A long command is wrapped with backslashes, except on
 * Windows, whose shells do not continue lines that way.
 */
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
