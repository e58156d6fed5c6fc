import { tryParseAddress } from './address.ts';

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
