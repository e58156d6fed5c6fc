// Handles a node whose own host name resolves to a loopback address.
//
// Debian and Ubuntu map a host's name to 127.0.1.1 on that host, while other hosts resolve it to the real address. A
// node started with `--bind server1:7946` would therefore listen on loopback, where no other host can reach it.
//
// `resolveOptions` passes the addresses from the options and from the cluster file through `reachableAddresses`. If one
// of the node's names resolves to loopback (a "looping" name), and some of its peers are on other hosts, the node
// listens on all interfaces instead, and advertises a real address.
import { isIP } from 'node:net';
import { formatAddress, systemClock, type Logger } from '@grp/core';
import { isLoopback, parseAddress, systemErrorCode, tryParseAddress, settlesWithin } from '@grp/core/internal';
import { lookUp } from '@grp/transport-udp/internal';
import { nodeError } from '../errors.ts';
import { defaultPort } from '../roles/membership.ts';
import type { CommonOptions } from '../options/options.ts';
import { reachableHost } from './own-address.ts';
import type { ClusterServer } from './cluster-file.ts';

/** The lookups that depend on the operating system. Tests replace them. */
export interface NameParts {
  /** Resolves a name to one IP address. @throws Error if the name has no address */
  readonly addressOf: (name: string) => Promise<string>;
  /** Returns the local address that `others` are likely to reach, or undefined if this host has only loopback. */
  readonly reachable: (others: readonly string[], dataDir: string | undefined) => Promise<string | undefined>;
}

const everywhere = '0.0.0.0';
/** How long the start waits for the DNS lookup of another node's name. */
const peerLookupMs = 2_000;

const systemNames: NameParts = {
  async addressOf(name) {
    if (isIP(name) !== 0) return name;
    const found = await lookUp(name);
    return (found.find(({ family }) => family === 4) ?? found[0])?.address ?? name;
  },
  reachable: async (others, dataDir) =>
    (await reachableHost(everywhere, { numeric: others, resolved: async () => others }, dataDir))?.host,
};

type Given = Pick<CommonOptions, 'name' | 'bind' | 'advertise' | 'join' | 'dataDir'>;

/** The addresses of a node after its looping names have been replaced. */
interface Reachable extends Pick<Given, 'bind' | 'advertise'> {
  /**
   * The servers of the cluster file, with each `peer` resolved to an IP address, because the first configuration in the
   * Raft log stores these addresses. A name that does not resolve yet is kept, and is looked up for each connection.
   */
  readonly cluster: readonly ClusterServer[];
  /** Why `advertise` differs from the option that the user gave. Absent if it does not. */
  readonly advertiseReason?: string;
  /** Maps a host from the cluster file to the host to listen on, which is either the same one or 0.0.0.0. */
  readonly listenAt: (host: string) => string;
}

/** Whether `host` is a DNS name, other than one like `localhost`, which people write only if they want loopback. */
function isName(host: string | undefined): host is string {
  return host !== undefined && isIP(host) === 0 && !/(?:^|[.-])(?:localhost|loopback)(?:\.|$)/i.test(host);
}

const hostIn = (address: string | undefined): string | undefined =>
  address === undefined ? undefined : tryParseAddress(address, defaultPort)?.host;

/**
 * Returns the hosts of the servers and seeds that do not resolve to loopback. A name that does not resolve in time is
 * assumed to belong to another host.
 */
async function otherHosts(
  { join = [] }: Given,
  cluster: readonly ClusterServer[],
  found: (host: string) => Promise<string | undefined>,
): Promise<readonly string[]> {
  const hosts = [...cluster.map(({ peer }) => peer), ...join].flatMap((one) => hostIn(one) ?? []);
  const addresses = await Promise.all(hosts.map(async (host) => (await orAfterTimeout(found(host), host)) ?? host));
  return addresses.filter((host) => !isLoopback(host));
}

/**
 * Resolves the peers in the cluster file, and replaces this node's looping names. If no other host is involved, a
 * looping name is kept and only causes a warning.
 * @param listed the servers as they are written in the cluster file
 * @throws GrpError NODE_OPTION_INVALID if this node's host in the cluster file does not resolve, NODE_ADDRESS_LOOPBACK
 * if it needs a real address and has none
 */
export async function reachableAddresses(
  given: Given,
  listed: readonly ClusterServer[],
  logger: Logger,
  { addressOf, reachable }: NameParts = systemNames,
): Promise<Reachable> {
  const { bind, advertise } = given;
  const cluster = await Promise.all(
    listed.map((server) => {
      const resolving = withResolvedPeer(server, given.name, addressOf);
      return server.id === given.name ? resolving : orAfterTimeout(resolving, server);
    }),
  );
  const asGiven = { bind, advertise, cluster, listenAt: (host: string) => host };
  const found = (host: string): Promise<string | undefined> => addressOf(host).catch(() => undefined);
  const own = listed.find(({ id }) => id === given.name);
  const names = [...new Set([bind, advertise, own?.peer, own?.client].map(hostIn).filter(isName))];
  const addresses = await Promise.all(names.map(found));
  const looping = names.filter((_, index) => isLoopback(addresses[index] ?? ''));
  const [name] = looping;
  if (name === undefined) return asGiven;

  const others = await otherHosts(given, cluster, found);
  const hint =
    'Say which address other hosts reach: --bind ADDRESS:PORT, or --bind 0.0.0.0:PORT --advertise ADDRESS:PORT.';
  if (others.length === 0) {
    const problem = `${name} is a loopback address on this host, so other hosts cannot reach this node.`;
    logger.log('warn', 'node.advertised-loopback', { address: name, problem, hint });
    return asGiven;
  }
  const isLooping = (address: string | undefined): boolean => looping.includes(hostIn(address) ?? '');
  // Prefer an IPv4 address that the user has given to one that we guess.
  const configured = [advertise, bind]
    .map((one) => hostIn(one) ?? '')
    .find((host) => isIP(host) === 4 && host !== everywhere);
  const real = configured ?? (await reachable(others, given.dataDir));
  if (real === undefined) throw nodeError('NODE_ADDRESS_LOOPBACK', { context: { name } });
  const because = `${name} is a loopback address on this host`;
  logger.log('info', 'node.advertised', { address: real, because, hint });
  const withHost = (address: string, host: string): string => host + address.slice(hostIn(address)?.length);
  const listenAt = (host: string): string =>
    looping.includes(host) || (host === real && isLooping(own?.peer)) ? everywhere : host;
  const isEverywhere = isLooping(bind) || (bind === undefined && isLooping(own?.peer));
  const chosen = isEverywhere ? real : undefined;
  return {
    bind: bind !== undefined && isLooping(bind) ? withHost(bind, everywhere) : bind,
    advertise: advertise !== undefined && isLooping(advertise) ? withHost(advertise, real) : (advertise ?? chosen),
    cluster: cluster.map((server, index) =>
      isLooping(listed[index]?.peer)
        ? { ...server, peer: formatAddress(real, parseAddress(server.peer).port) }
        : server,
    ),
    listenAt,
    ...(isLooping(advertise) || (advertise === undefined && isEverywhere) ? { advertiseReason: because } : {}),
  };
}

/** Returns the result of `lookup`, or `otherwise` if the lookup takes longer than `peerLookupMs`. */
async function orAfterTimeout<Value>(lookup: Promise<Value>, otherwise: Value): Promise<Value> {
  return (await settlesWithin(systemClock(), lookup, { ms: peerLookupMs })) ? lookup : otherwise;
}

/** Replaces the host in a server's `peer` with its IP address. A failed lookup is an error only for this node. */
async function withResolvedPeer(
  server: ClusterServer,
  self: string | undefined,
  addressOf: NameParts['addressOf'],
): Promise<ClusterServer> {
  const { host, port } = parseAddress(server.peer);
  try {
    return { ...server, peer: formatAddress(await addressOf(host), port) };
  } catch (cause) {
    if (server.id !== self) return server;
    const problem = `the name ${host} in it does not resolve (${systemErrorCode(cause) ?? 'unknown'})`;
    throw nodeError('NODE_OPTION_INVALID', { context: { option: 'clusterConfig', problem }, cause });
  }
}
