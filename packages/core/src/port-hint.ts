import { isLoopback, tryParseAddress } from './address.ts';

/** The default base port of a node, with which other nodes join it. */
const basePort = 7_946;

/**
 * For a client that no server has answered: each service of a node has its own port, but users often give the address
 * with which nodes join. Returns a sentence with a space in front, or nothing if the client has the service's usual port.
 * @param offset the distance of the service's port from the base port
 */
export function portHint(servers: readonly string[], offset: number): string {
  const server = (servers[0] ?? '').replaceAll(/^\w+:\/\/|\/.*$/g, '');
  const port = tryParseAddress(server)?.port;
  if (port === undefined || port === basePort + offset || port + offset > 65_535) return '';
  return ` If other nodes join at ${server}, this client needs port ${port + offset} instead.`;
}

/**
 * For servers that a client could not reach: a node that runs on another host may be listening only on loopback, which is
 * the default. Returns a sentence with a space in front, or nothing if all these servers are on loopback themselves.
 */
export function bindHint(servers: readonly string[]): string {
  const hosts = servers.flatMap((server) => tryParseAddress(server, basePort)?.host ?? []);
  if (hosts.every((host) => isLoopback(host))) return '';
  const everywhere = hosts.every((host) => host.includes(':')) ? '[::]' : '0.0.0.0';
  return ` If a node runs on that host, it may listen only on loopback: start it with --bind ${everywhere}.`;
}

/** Like `bindHint`, for the silent seeds in a node's status, such as `10.0.0.1:7946 (connection refused)`. */
export function seedBindHint(silentSeeds: readonly string[]): string {
  return bindHint(silentSeeds.flatMap((seed) => /^(\S+) \(connection refused\)$/.exec(seed)?.[1] ?? []));
}
