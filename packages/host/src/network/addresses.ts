// Decides which addresses a node listens on. `resolveOptions` calls this before the node opens its sockets.
//
// A node has a base address, and each role listens on the base port plus a fixed offset: with the base port 7946, Raft
// (offset 4) uses 7950. The base address comes from the option `bind`, otherwise from the node's entry in the cluster
// file (see base-port.ts), and otherwise it is 127.0.0.1:7946. The cluster file also gives each server two explicit
// addresses, which override the offsets: `peer` for Raft, and `client` for a role whose port has `isInClusterFile`.
import { readFile } from 'node:fs/promises';
import { createServer as createTcpServer } from 'node:net';
import { invariant, type HostPort } from '@grp/core';
import { parseAddress } from '@grp/core/internal';
import { decodeText } from '@grp/core/internal/text';
import { unreadable } from '../data/data-dir.ts';
import { nodeError } from '../errors.ts';
import type { HostOptions } from '../host.ts';
import { defaultPort } from '../roles/membership.ts';
import type { ResolvedOptions } from '../options/options.ts';
import { storedBase, usualBase } from './base-port.ts';
import { httpOffset, type RolePort } from './ports.ts';
import type { ClusterServer } from './cluster-file.ts';

/**
 * Returns the servers in the cluster file, or an empty list if there is no such option. The file must list this node,
 * unless the node has seeds, in which case it can be added to the listed servers later.
 * @throws GrpError NODE_FILE_UNREADABLE, TEXT_ENCODING, CHAT_CLUSTER_FILE, NODE_OPTION_INVALID
 */
export async function readCluster(given: HostOptions): Promise<readonly ClusterServer[]> {
  const { clusterConfig: file, name, join = [] } = given;
  if (file === undefined) return [];
  const bytes = await readFile(file).catch(unreadable(file));
  const { parseClusterFile } = await import('./cluster-file.ts');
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
 * Returns the node's base address and the address of its HTTP API.
 *
 * Other nodes don't depend on the port of the HTTP API. So if a node has a cluster file but neither `bind` nor `http`, and
 * that port is taken, the returned port is 0, and the system picks a free one.
 */
export async function ownAddresses(
  { bind, name, http, dataDir }: Pick<HostOptions, 'bind' | 'name' | 'http' | 'dataDir'>,
  cluster: readonly ClusterServer[],
  isFree = canListen,
): Promise<{ readonly base: HostPort; readonly http: HostPort }> {
  const listed = bind === undefined ? usualBase(cluster, name) : parseAddress(bind, defaultPort);
  const usual = listed ?? { host: loopback, port: defaultPort };
  const isFromFile = bind === undefined && cluster.length > 0;
  const base = (isFromFile ? await storedBase(dataDir, usual) : undefined) ?? usual;

  const httpPort = offsetPort(usual, httpOffset);
  if (http !== undefined) return { base, http: parseAddress(http, httpPort) };
  const isTaken = isFromFile && !(await isFree(loopback, httpPort));
  return { base, http: { host: loopback, port: isTaken ? 0 : httpPort } };
}

/** Adds an offset to the base port. The base port 0 stays 0, because it means that the system picks every port. */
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

/**
 * Returns the functions that look up the host and the port on which a role listens. An address in the cluster file
 * applies if there is one. Otherwise, the role uses the base port plus its offset.
 */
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
    // `bind` overrides the host in the file. The file says where other servers connect, which need not be a local
    // address, for example behind a NAT.
    hostOf: (role) => (given.bind === undefined ? (listed(role)?.host ?? base.host) : base.host),
    portOf(role) {
      const port = ports.get(role);
      invariant(port !== undefined, 'a role that listens has a port in its definition');
      return listed(role)?.port ?? offsetPort(base, port.offset);
    },
  };
}
