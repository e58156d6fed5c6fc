// Detects a node that its peers on other hosts cannot reach, because it uses loopback or the address of a container
// bridge. The checks run when the node starts, and tell the operator which option to add.
import { isIP } from 'node:net';
import type { GrpError, Logger } from '@grp/core';
import { isLoopback, tryParseAddress } from '@grp/core/internal';
import { hostAddresses, isBridge, isInNetwork, isOwnHost } from '@grp/transport-udp/internal';
import { nodeError } from '../errors.ts';
import type { ResolvedOptions } from '../options/options.ts';
import type { NamedPeers } from './named-peers.ts';

/**
 * Refuses to start a node that listens on loopback by default while all its seeds are on other hosts, because it could
 * never join them. We don't switch to another address, since only the operator may expose a node to the network.
 * @throws GrpError NODE_BIND_NEEDED
 */
export async function checkBind({ given, seeds, cluster }: ResolvedOptions, peers: NamedPeers): Promise<void> {
  const isListed = cluster.some(({ id }) => id === given.name);
  const hasClusterAddress = isListed || (cluster.length > 0 && given.advertise !== undefined);
  if (given.bind !== undefined || hasClusterAddress || peers.numeric.some(isOwnHost)) return;
  const hosts = await peers.resolved();
  // A seed whose name does not resolve might be this host, so the node may start.
  if (hosts.length === 0 || hosts.some(isOwnHost) || (await peers.hasUnresolvedSeed())) return;
  throw bindNeeded(seeds, hosts);
}

/**
 * Like `checkBind`, but for the peers that the data directory remembers from an earlier run. This only logs a warning,
 * because the node may now be meant to run alone.
 */
export function warnOfBind({ given, cluster, logger }: ResolvedOptions, remembered: readonly string[]): void {
  if (given.bind !== undefined || cluster.length > 0) return;
  const hosts = new Set(remembered.flatMap((address) => tryParseAddress(address)?.host ?? []));
  const elsewhere = [...hosts].filter((host) => isIP(host) !== 0 && !isOwnHost(host)).slice(0, 3);
  if (elsewhere.length === 0) return;

  const { message, hint = '' } = bindNeeded(elsewhere, elsewhere);
  logger.log('warn', 'node.bind-needed', { problem: message, hint });
}

/** Creates the error, which suggests listening on all interfaces. `hosts` decides between IPv4 and IPv6. */
function bindNeeded(seeds: readonly string[], hosts: readonly string[]): GrpError {
  const everywhere = hosts.some((host) => isIP(host) === 4) ? '0.0.0.0' : '[::]';
  return nodeError('NODE_BIND_NEEDED', { context: { seeds: seeds.join(', '), everywhere } });
}

/**
 * Logs a warning if the node has peers on other hosts, but advertises loopback or the address of a container bridge.
 */
export async function warnOfAdvertised(
  host: string,
  peers: Pick<NamedPeers, 'resolved'>,
  logger: Logger,
): Promise<void> {
  const bridge = hostAddresses().find((own) => own.host === host && isBridge(own.link));
  if (bridge === undefined && !isLoopback(host)) return;
  const elsewhere = (await peers.resolved()).filter((peer) => !isOwnHost(peer));
  if (elsewhere.length === 0) return;
  const hint = 'Give an address of this host that the other hosts reach: --bind HOST:PORT, or --advertise HOST:PORT.';
  if (bridge === undefined) {
    const problem = 'Only this host reaches a loopback address, and the seeds are on other hosts.';
    logger.log('warn', 'node.advertised-loopback', { address: host, problem, hint });
  } else if (!elsewhere.some((peer) => isInNetwork(peer, bridge))) {
    const problem = `This is the address of ${bridge.link}, which only containers of this host reach.`;
    logger.log('warn', 'node.advertised-bridge', { address: host, problem, hint });
  }
}
