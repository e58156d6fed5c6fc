// Hints about the two usual reasons why a client cannot connect: it uses the wrong port, or the node listens only on
// loopback. Each function returns either '' or a sentence with a leading space, to be appended to an error's hint.
import { isLoopback, tryParseAddress } from './address.ts';

/** The default base port of a node, which other nodes use to join it. Each service listens at an offset from it. */
const basePort = 7_946;

/**
 * Suggests the right port to a client that no server has answered. Each service of a node has its own port, but users
 * often give the address at which nodes join. Returns '' if the first server already has the service's default port.
 * @param offset the distance of the service's port from the base port
 */
export function portHint(servers: readonly string[], offset: number): string {
  const server = (servers[0] ?? '').replaceAll(/^\w+:\/\/|\/.*$/g, '');
  const port = tryParseAddress(server)?.port;
  if (port === undefined || port === basePort + offset || port + offset > 65_535) return '';
  return ` If other nodes join at ${server}, this client needs port ${port + offset} instead.`;
}

/**
 * Suggests `--bind` for unreachable servers, because a node on another host listens only on loopback by default.
 * Returns '' if all the addresses are loopback addresses themselves.
 */
export function bindHint(servers: readonly string[]): string {
  const hosts = servers.flatMap((server) => tryParseAddress(server, basePort)?.host ?? []);
  if (hosts.every((host) => isLoopback(host))) return '';
  const everywhere = hosts.every((host) => host.includes(':')) ? '[::]' : '0.0.0.0';
  return ` If a node runs on that host, it may listen only on loopback: start it with --bind ${everywhere}.`;
}

/**
 * Like `bindHint`, for the unresponsive seeds in a node's status, such as `10.0.0.1:7946 (connection refused)`. Only
 * seeds that refused the connection are considered.
 */
export function seedBindHint(silentSeeds: readonly string[]): string {
  return bindHint(silentSeeds.flatMap((seed) => /^(\S+) \(connection refused\)$/.exec(seed)?.[1] ?? []));
}
