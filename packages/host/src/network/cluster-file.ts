// Parses and validates the cluster file (`cluster_config.json`), a fixed list of the servers of a cluster and their
// addresses. Both the CLI and nodes read it. The caller does the file I/O. This file loads a YAML parser, so import it
// only when there is a cluster file.
import { defineErrors, formatAddress, type Address, type HostPort } from '@grp/core';
import { isRecord, tryParseAddress } from '@grp/core/internal';
import { parseDocument } from 'yaml';

/** Creates the error for an invalid cluster file. */
const clusterFileError = defineErrors({
  CHAT_CLUSTER_FILE: {
    kind: 'usage',
    message: 'The cluster file is invalid: $problem.',
    hint: 'Example: {"servers": {"server1": "localhost:8001", "server2": "localhost:8002"}}',
  },
});

/** One server of the cluster file. */
export interface ClusterServer {
  readonly id: string;
  /** The address for clients (gRPC). */
  readonly client: Address;
  /** The address for the other servers. */
  readonly peer: Address;
}

const serversMax = 64;
/** If the file gives only a server's client port, its peer port is this much higher. */
const peerPortOffset = 1_000;
/** The default ports of a node, which apply if the file gives a host without a port. */
const defaultPorts = { client: 7_951, peer: 7_950 };
const idPattern = /^[A-Za-z0-9.-]{1,63}$/;

/**
 * Parses the content of a cluster file, such as `{"servers": {"server1": "localhost:8001", …}}`.
 *
 * A server's entry is either its address for clients, or an object `{"client": …, "peer": …}` that also gives its
 * address for the other servers. Without `peer`, the peer port is the client port plus 1,000. A host without a port
 * gets the default ports: 7951 for clients and 7950 for peers.
 * @param text the file's content, as decoded by `decodeText` of `@grp/core`
 * @throws GrpError CHAT_CLUSTER_FILE, which lists the problems of all servers together
 */
export function parseClusterFile(text: string): readonly ClusterServer[] {
  const problems: string[] = [];
  const servers = Object.entries(parseServers(text)).flatMap(([id, value]) => {
    const server = parseServer(id, value);
    if (typeof server !== 'string') return [server];
    problems.push(server);
    return [];
  });
  if (servers.length === 0 && problems.length === 0) problems.push('it names no servers');
  if (servers.length > serversMax) problems.push(`it names more than ${serversMax} servers`);
  const addresses = servers.flatMap(({ client, peer }) => [client, peer]);
  const doubled = addresses.find((address, index) => addresses.indexOf(address) !== index);
  if (doubled !== undefined) problems.push(`${doubled} is there twice`);
  if (problems.length > 0) throw invalid(problems.join('; '));
  return servers;
}

function parseServers(text: string): Readonly<Record<string, unknown>> {
  // Unlike `JSON.parse`, this parser refuses duplicate keys, and names the line of a mistake.
  const document = parseDocument(text, { schema: 'json' });
  const [error] = document.errors;
  // The first line of the message has the problem and its position. An excerpt of the file follows.
  if (error !== undefined) throw invalid(error.message.replace(/:?\n.*/s, ''));
  const value: unknown = document.toJS();
  const servers = isRecord(value) ? value['servers'] : undefined;
  if (!isRecord(servers)) throw invalid('it has no object "servers"');
  return servers;
}

/** Returns the server, or a description of the problem if its entry is invalid. */
function parseServer(id: string, value: unknown): ClusterServer | string {
  if (!idPattern.test(id)) return `${JSON.stringify(id)} is not a valid server name`;
  const {
    client: clientText,
    peer: peerText,
    ...others
  } = isRecord(value) ? value : { client: value, peer: undefined };
  const [unknown] = Object.keys(others);
  // Without `peer`, another key may be a misspelling of it, and the server would silently get a different peer address.
  if (unknown !== undefined && peerText === undefined) {
    return `${id} has ${JSON.stringify(unknown)}, but only "client" and "peer" are allowed, so correct or remove it`;
  }
  const client = parseHostPort(clientText, defaultPorts.client);
  if (client === undefined) return `${id} has no address host:port`;
  const peer = peerText === undefined ? peerOf(client, clientText) : parseHostPort(peerText, defaultPorts.peer);
  if (peer === undefined || peer.port > 65_535) return `${id} has no usable peer address`;
  return { id, client: formatAddress(client.host, client.port), peer: formatAddress(peer.host, peer.port) };
}

function parseHostPort(text: unknown, defaultPort: number): HostPort | undefined {
  return typeof text === 'string' ? tryParseAddress(text.trim(), defaultPort) : undefined;
}

/** Derives the peer address from the client address, for an entry without `peer`. */
function peerOf({ host, port }: HostPort, clientText: unknown): HostPort {
  const hasPort = tryParseAddress(String(clientText).trim()) !== undefined;
  return { host, port: hasPort ? port + peerPortOffset : defaultPorts.peer };
}

function invalid(problem: string) {
  return clusterFileError('CHAT_CLUSTER_FILE', { context: { problem } });
}
