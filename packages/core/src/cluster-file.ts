import { formatAddress, tryParseAddress, type HostPort } from './address.ts';
import { defineErrors } from './errors.ts';
import { foreignNotation } from './text.ts';
import type { Address } from './ports.ts';
import { isRecord } from './values.ts';

/** What is wrong with a cluster file. */
export const clusterFileError = defineErrors({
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
/** If the file has only a client port, the port for other servers is this much higher. */
const peerPortOffset = 1_000;
/** The ports of a server if the file has only its host: the default ports of a node. */
const defaultPorts = { client: 7_951, peer: 7_950 };
const idPattern = /^[A-Za-z0-9.-]{1,63}$/;

/**
 * Reads `cluster_config.json`: `{"servers": {"server1": "localhost:8001", …}}`, where the text is the address for
 * clients, and the port for other servers is 1,000 higher. Instead of the text, `{"client": …, "peer": …}` has both
 * addresses. A host without a port has the default ports, 7951 for clients and 7950 for the other servers. Every
 * problem is reported at once.
 * @param text as `decodeText` of `@grp/core` reads it from the file
 * @throws GrpError CHAT_CLUSTER_FILE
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

/** What a valid cluster file says in vain: a name that is there twice, and a misspelt `peer`. */
export function clusterFileWarnings(text: string): readonly string[] {
  const doubled = doubledKeys(text).map((key) => `${key} is there twice, and only the last one counts`);
  const unknown = Object.entries(parseServers(text)).flatMap(([id, value]) => {
    const key = isRecord(value) && !('peer' in value) ? Object.keys(value).find((one) => one !== 'client') : undefined;
    return key === undefined ? [] : `${id} has ${JSON.stringify(key)}, which is ignored; did you mean "peer"?`;
  });
  return [...doubled, ...unknown];
}

/** The keys that an object of valid JSON has twice, with their quotes. `JSON.parse` drops the first in silence. */
function doubledKeys(json: string): readonly string[] {
  const open: Set<string>[] = [];
  const doubled = new Set<string>();
  for (const [token, key = '', colon] of json.matchAll(/("(?:[^"\\]|\\.)*")(\s*:)?|[{}]/g)) {
    if (token === '{') open.push(new Set());
    else if (token === '}') open.pop();
    else if (colon === undefined) continue;
    else if (open.at(-1)?.has(key) === true) doubled.add(key);
    else open.at(-1)?.add(key);
  }
  return [...doubled];
}

function parseServers(text: string): Readonly<Record<string, unknown>> {
  let value: unknown;
  try {
    value = JSON.parse(text.replace(/^\uFEFF/, '')); // some editors on Windows add this at the start of a file
  } catch (cause) {
    throw invalid(syntaxProblem(text, cause as Error));
  }
  const servers = isRecord(value) ? value['servers'] : undefined;
  if (!isRecord(servers)) throw invalid('it has no object "servers"');
  return servers;
}

function syntaxProblem(text: string, { message }: Error): string {
  if (text.trim() === '') return 'it is empty';
  const extraComma = /,\s*[}\]]/.exec(text);
  if (extraComma === null) return foreignNotation(text) ?? `it is not valid JSON (${message})`;
  const line = text.slice(0, extraComma.index).split('\n').length;
  return `line ${line} ends with a comma, although nothing follows: remove it`;
}

function parseServer(id: string, value: unknown): ClusterServer | string {
  if (!idPattern.test(id)) return `${JSON.stringify(id)} is not a valid server name`;
  const [clientText, peerText] = isRecord(value) ? [value['client'], value['peer']] : [value, undefined];
  const client = parseHostPort(clientText, defaultPorts.client);
  if (client === undefined) return `${id} has no address host:port`;
  const peer = peerText === undefined ? peerOf(client, clientText) : parseHostPort(peerText, defaultPorts.peer);
  if (peer === undefined || peer.port > 65_535) return `${id} has no usable peer address`;
  return { id, client: formatAddress(client.host, client.port), peer: formatAddress(peer.host, peer.port) };
}

function parseHostPort(text: unknown, defaultPort: number): HostPort | undefined {
  return typeof text === 'string' ? tryParseAddress(text.trim(), defaultPort) : undefined;
}

function peerOf({ host, port }: HostPort, clientText: unknown): HostPort {
  const hasPort = tryParseAddress(String(clientText).trim()) !== undefined;
  return { host, port: hasPort ? port + peerPortOffset : defaultPorts.peer };
}

function invalid(problem: string) {
  return clusterFileError('CHAT_CLUSTER_FILE', { context: { problem } });
}
