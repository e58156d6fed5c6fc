// Where a node listens: from its options, from the cluster file, or by default.
import { readFile } from 'node:fs/promises';
import { createServer as createTcpServer } from 'node:net';
import { decodeText, formatAddress, invariant, parseAddress, type HostPort } from '@grp/core';
import type { ClusterServer } from '@grp/core/cluster-file';
import { isLoopback } from '@grp/transport-udp/internal';
import { unreadable } from '../data/data-dir.ts';
import { nodeError } from '../errors.ts';
import type { HostOptions } from '../host.ts';
import { defaultPort } from '../roles/membership.ts';
import type { ResolvedOptions } from '../options/options.ts';
import { chooseBase, placeOf, type PortNeeds } from './base-port.ts';
import { httpOffset, type RolePort } from './ports.ts';

/**
 * Reads the servers of the cluster file. This node must be one of them, unless it has seeds; then it can be added
 * later.
 * @throws GrpError NODE_FILE_UNREADABLE, TEXT_ENCODING, CHAT_CLUSTER_FILE, NODE_OPTION_INVALID
 */
export async function readCluster(given: HostOptions): Promise<readonly ClusterServer[]> {
  const { clusterConfig: file, name, join = [] } = given;
  if (file === undefined) return [];
  const bytes = await readFile(file).catch(unreadable(file));
  const { parseClusterFile } = await import('@grp/core/cluster-file');
  const servers = parseClusterFile(decodeText(bytes, file));
  const names = servers.map(({ id }) => id).join(', ');
  const problem =
    name === undefined
      ? 'say which server of the cluster file this is'
      : `the cluster file has only ${names}. To add ${name} to these servers, also give the option join (--join) with the host of one of them`;
  if (!servers.some(({ id }) => id === name) && (name === undefined || join.length === 0)) {
    throw nodeError('NODE_OPTION_INVALID', { context: { option: 'name', problem } });
  }
  return servers;
}

const loopback = '127.0.0.1';

/**
 * The base address of a node and the address of its HTTP API: from the options, otherwise the default ports. A node of
 * a cluster file that has no option `bind` takes free ports if another program uses its default ones.
 * @param offsets of the roles whose ports the file does not name
 */
export async function ownAddresses(
  { bind, name, http, dataDir }: Pick<HostOptions, 'bind' | 'name' | 'http' | 'dataDir'>,
  cluster: readonly ClusterServer[],
  offsets: readonly number[],
  { listed = [], isFree = canListen }: Partial<Omit<PortNeeds, 'offsets'>> = {},
): Promise<{ readonly base: HostPort; readonly http: HostPort }> {
  const place = placeOf(cluster, name);
  const wantedBase =
    bind === undefined ? (place?.usual ?? { host: loopback, port: defaultPort }) : parseAddress(bind, defaultPort);
  const httpPort = offsetPort(wantedBase, httpOffset);
  const wantedHttp = http === undefined ? { host: loopback, port: httpPort } : parseAddress(http, httpPort);
  if (bind !== undefined || cluster.length === 0) return { base: wantedBase, http: wantedHttp };

  const orFreePort = async ({ host, port }: HostPort, needed: readonly number[]): Promise<HostPort> => {
    const areFree = await Promise.all(needed.map((offset) => isFree(host, port + offset)));
    return { host, port: areFree.every(Boolean) ? port : 0 };
  };
  const base = place === undefined ? wantedBase : await chooseBase(place, { offsets, listed, isFree }, dataDir);
  return {
    base: await orFreePort(base, offsets),
    http: http === undefined ? await orFreePort(wantedHttp, [0]) : wantedHttp,
  };
}

/** With the base port 0, the system chooses all ports. */
function offsetPort(base: HostPort, offset: number): number {
  return base.port === 0 ? 0 : base.port + offset;
}

function canListen(host: string, port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const server = createTcpServer();
    server.once('error', () => resolve(false));
    server.listen({ host, port, exclusive: true }, () => server.close(() => resolve(true)));
  });
}

/** The addresses of the roles: from the cluster file, otherwise the base port plus the role's offset. */
export function roleAddresses(
  given: HostOptions,
  base: HostPort,
  cluster: readonly ClusterServer[],
  ports: ReadonlyMap<string, RolePort>,
): Pick<ResolvedOptions, 'hostOf' | 'portOf'> {
  const own = cluster.find(({ id }) => id === given.name);
  const listed = (role: string): HostPort | undefined => {
    const address = role === 'raft' ? own?.peer : ports.get(role)?.isInClusterFile === true ? own?.client : undefined;
    return address === undefined ? undefined : parseAddress(address);
  };
  return {
    // The file contains the address for other servers. `bind` has priority, because that address need not be one of
    // this host.
    hostOf: (role) => (given.bind === undefined ? (listed(role)?.host ?? base.host) : base.host),
    portOf(role) {
      const port = ports.get(role);
      invariant(port !== undefined, 'a role that listens has a port in its definition');
      return listed(role)?.port ?? offsetPort(base, port.offset);
    },
  };
}

/** The ports that other hosts can reach without encryption, with a hint; undefined if there are none. */
export function unprotectedPorts(
  { keyring, tls, hostOf, ports }: Pick<ResolvedOptions, 'keyring' | 'tls' | 'hostOf' | 'ports'>,
  numbers: Readonly<Record<string, number>>,
): { readonly ports: string; readonly hint: string } | undefined {
  const protectionOf = (role: string) => ports.get(role)?.protectedBy;
  const open = Object.entries(numbers).filter(([role]) => {
    const isProtected = protectionOf(role) === 'key' ? keyring !== undefined : tls !== undefined;
    return protectionOf(role) !== undefined && !isProtected && !isLoopback(hostOf(role));
  });
  if (open.length === 0) return undefined;
  const needed = new Set(open.map(([role]) => protectionOf(role)));
  const flags = [needed.has('key') && '--key-file', needed.has('tls') && '--tls-cert and --tls-key'].filter(Boolean);
  return {
    ports: open.map(([role, port]) => `${role} ${formatAddress(hostOf(role), port)}`).join(', '),
    hint: `Anybody on the network can read and change this traffic: give ${flags.join(', and ')}.`,
  };
}
