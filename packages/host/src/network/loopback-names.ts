// Debian and Ubuntu map the name of a host to 127.0.1.1 on that host, while other hosts resolve it to its real address.
// So a name that resolves to loopback means this host, and says nothing about how the others reach it.
import { isIP } from 'node:net';
import { formatAddress, parseAddress, systemClock, systemErrorCode, tryParseAddress, type Logger } from '@grp/core';
import type { ClusterServer } from '@grp/core/cluster-file';
import { settlesWithin } from '@grp/core/edge';
import { lookUp } from '@grp/transport-udp/internal';
import { nodeError } from '../errors.ts';
import { isLoopback } from '../http/sockets.ts';
import { defaultPort } from '../roles/membership.ts';
import type { CommonOptions } from '../options/options.ts';
import { reachableHost } from './own-address.ts';

/** What this host knows about names and about its network. */
export interface NameParts {
  /** The first address of a name. @throws Error if it has none */
  readonly addressOf: (name: string) => Promise<string>;
  /** The address at which these hosts are likely to reach this one; undefined: it has only loopback. */
  readonly reachable: (others: readonly string[], dataDir: string | undefined) => Promise<string | undefined>;
}

const everywhere = '0.0.0.0';
/** The start waits this long for the names of other nodes. */
const othersMs = 2_000;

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

/** The addresses of a node, with those that other hosts can reach instead of loopback. */
interface Reachable extends Pick<Given, 'bind' | 'advertise'> {
  /**
   * With IP addresses for the peers, because the log starts with addresses. A name that does not resolve yet stays, and
   * is looked up for each connection.
   */
  readonly cluster: readonly ClusterServer[];
  /** Why `advertise` is not the given one. */
  readonly advertiseReason?: string;
  /** Where to listen for a host of the cluster file. */
  readonly listenAt: (host: string) => string;
}

/** A name other than `localhost`, which people write only if they mean loopback. */
function isName(host: string | undefined): host is string {
  return host !== undefined && isIP(host) === 0 && !/(?:^|[.-])(?:localhost|loopback)(?:\.|$)/i.test(host);
}

const hostIn = (address: string | undefined): string | undefined =>
  address === undefined ? undefined : tryParseAddress(address, defaultPort)?.host;

/** The servers and seeds that are not on this host. A name that does not resolve is not one of this host. */
async function otherHosts(
  { join = [] }: Given,
  cluster: readonly ClusterServer[],
  found: (host: string) => Promise<string | undefined>,
): Promise<readonly string[]> {
  const hosts = [...cluster.map(({ peer }) => peer), ...join].flatMap((one) => hostIn(one) ?? []);
  const addresses = await Promise.all(hosts.map(async (host) => (await inTime(found(host), host)) ?? host));
  return addresses.filter((host) => !isLoopback(host));
}

/**
 * If a name of this node resolves to loopback, and other nodes are on other hosts, the node listens on all addresses and
 * tells them one that they reach.
 * @throws GrpError NODE_OPTION_INVALID if its name in the cluster file does not resolve, NODE_ADDRESS_LOOPBACK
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
      const resolving = resolved(server, given.name, addressOf);
      return server.id === given.name ? resolving : inTime(resolving, server);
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
  const configured = [advertise, bind]
    .map((one) => hostIn(one) ?? '')
    .find((host) => isIP(host) === 4 && host !== everywhere);
  const real = configured ?? (await reachable(others, given.dataDir));
  if (real === undefined) throw nodeError('NODE_ADDRESS_LOOPBACK', { context: { name } });
  const because = `${name} is a loopback address on this host`;
  logger.log('info', 'node.advertised', { address: real, because, hint });
  const moved = (address: string, host: string): string => host + address.slice(hostIn(address)?.length);
  const listenAt = (host: string): string =>
    looping.includes(host) || (host === real && isLooping(own?.peer)) ? everywhere : host;
  const isEverywhere = isLooping(bind) || (bind === undefined && isLooping(own?.peer));
  const chosen = isEverywhere ? real : undefined;
  return {
    bind: bind !== undefined && isLooping(bind) ? moved(bind, everywhere) : bind,
    advertise: advertise !== undefined && isLooping(advertise) ? moved(advertise, real) : (advertise ?? chosen),
    cluster: cluster.map((server, index) =>
      isLooping(listed[index]?.peer)
        ? { ...server, peer: formatAddress(real, parseAddress(server.peer).port) }
        : server,
    ),
    listenAt,
    ...(isLooping(advertise) || (advertise === undefined && isEverywhere) ? { advertiseReason: because } : {}),
  };
}

async function inTime<Value>(lookup: Promise<Value>, otherwise: Value): Promise<Value> {
  return (await settlesWithin(systemClock(), lookup, { ms: othersMs })) ? lookup : otherwise;
}

async function resolved(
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
