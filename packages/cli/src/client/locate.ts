// From the text of `--node` to the port that a command needs.
import { networkInterfaces } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import { formatAddress, GrpError, systemErrorCode, tryParseAddress } from '@grp/core';
import { bindHint } from '@grp/core/internal';
import { isLoopback } from '@grp/core/edge';
import { resolveNode } from './cluster-state.ts';
import { cliError } from '../frame/errors.ts';
import { defaultBasePort, portOffsets, withoutBarePorts } from '../frame/values.ts';
import { clusterPortsHint, isClosed, listenerAt, parsePlace, probeMs, reworded } from './failure.ts';
import { nodeStatus, type NodeStatusDocument } from './node-status.ts';
import { NodeClient, type FileFlags } from './http-client.ts';

/** The search for a port waits this long for a host, so that one that is down delays a command only briefly. */
const hostTimeoutMs = 1_000;

/** The nodes that `--node` names: one, or several with commas between. Undefined stands for the default node. */
export function namedNodes(node: string | undefined): readonly (string | undefined)[] {
  const names = (node ?? '')
    .split(',')
    .map((name) => name.trim())
    .filter((name) => name !== '');
  return names.length === 0 ? [undefined] : withoutBarePorts(names);
}

/** Like `resolveNode`. If `host:port` is the base port of a node, as in `--join`, the URL is that of its HTTP API. */
export async function locateNode(
  node: string | undefined,
  dir: string,
  files: FileFlags,
): ReturnType<typeof resolveNode> {
  const named = await resolveNode(node, dir);
  if (node !== undefined && (await isOnLoopback(node, named.url, files))) return { url: loopbackUrl, isInstead: false };

  const given = tryParseAddress(node ?? '');
  const port = (given?.port ?? 0) + portOffsets.http;
  if (given === undefined || given.port === defaultBasePort + portOffsets.http || port > 65_535) return named;
  const found = await listenerAt(given, hostTimeoutMs);
  const isDown = found === 'silent' || (found instanceof Error && systemErrorCode(found) !== 'ECONNREFUSED');
  if (found === 'http' || isDown) return named;
  if (found === 'other' && files['tls-ca'] !== undefined && (await isNode(named.url, files).catch(() => false))) {
    return named;
  }
  const url = `http://${formatAddress(given.host, port)}`;
  const isBase = (given.port === defaultBasePort && found === 'other') || (await hasBasePort(url, given.port, files));
  return isBase ? { url, isInstead: false } : named;
}

const loopbackUrl = `http://127.0.0.1:${defaultBasePort + portOffsets.http}`;

/** The HTTP API listens on loopback, whatever `--bind` says. Whether `node` is the address of such a node on this host. */
async function isOnLoopback(node: string, url: string, files: FileFlags): Promise<boolean> {
  const place = parsePlace(url);
  const { port } = tryParseAddress(node, defaultBasePort) ?? {};
  if (port !== defaultBasePort || ['127.0.0.1', 'localhost'].includes(place.host)) return false;

  try {
    const { lookup } = process.getBuiltinModule('node:dns/promises');
    const found = await Promise.race([lookup(place.host, { all: true }), sleep(hostTimeoutMs, [], { ref: false })]);
    const own = Object.values(networkInterfaces()).flatMap((link = []) => link.map(({ address }) => address));
    const hosts = found.map(({ address }) => address).filter((host) => isLoopback(host) || own.includes(host));
    if (hosts.length === 0 || !(await isClosed({ ...place, port: port + portOffsets.http }))) return false;

    // One host can run several nodes, each at its own address.
    const { name, advertised } = (await statusAt(loopbackUrl, files)) ?? {};
    return (
      name === place.host || [place.host, ...hosts].includes(tryParseAddress(advertised?.address ?? '')?.host ?? '')
    );
  } catch {
    return false; // the command fails at the named address, and says why
  }
}

/** Undefined: another program listens there. */
async function statusAt(url: string, files: FileFlags): Promise<NodeStatusDocument | undefined> {
  return (await isNode(url, files)) ? nodeStatus(await NodeClient.open(url, probeMs, files)) : undefined;
}

/** Asks without the token, because only a node of grp may get that. */
async function isNode(url: string, files: FileFlags): Promise<boolean> {
  const client = await NodeClient.open(url, probeMs, { ...files, 'token-file': undefined });
  return (await client.get<{ readonly schema?: unknown }>('/livez')).schema === 'grp.node.livez/1';
}

/** A write must not go to another node whose port happens to be nearby, so this asks the node for its ports. */
async function hasBasePort(url: string, base: number, files: FileFlags): Promise<boolean> {
  try {
    const { ports = {} } = (await statusAt(url, files)) ?? {};
    return Object.values(ports).some((port) => port >= base && port < base + portOffsets.http);
  } catch (cause) {
    // The command fails there for the same reason, and then names it.
    return cause instanceof GrpError && (cause.kind === 'denied' || cause.context['isTls'] === true);
  }
}

/**
 * The address of a node's chat server or tracker. The HTTP API knows it. But their users often may not use that, so
 * the port then follows from the address in `--node`.
 * @throws GrpError CHAT_NO_SERVERS, MESSENGER_NO_TRACKER, and the errors of the HTTP API if nothing else listens
 */
export async function serviceAddress(
  role: 'chat' | 'tracker',
  client: NodeClient,
  node: string | undefined,
): Promise<string> {
  const { host, port: httpPort } = parsePlace(client.url);
  const over = new AbortController();
  const asking = nodeStatus(client, over.signal);
  const hasResponded = await Promise.race([
    asking.then(Boolean, () => false),
    sleep(hostTimeoutMs, false, { ref: false }),
  ]);
  const given = tryParseAddress(node ?? '')?.port;
  const bases = [httpPort - portOffsets.http, ...(given === undefined ? [] : [given, given - portOffsets[role]])];
  const guessed = hasResponded ? undefined : await servicePort(role, host, bases);
  if (guessed !== undefined) {
    over.abort();
    return formatAddress(host, guessed);
  }

  const status = await asking.catch((cause: GrpError) => {
    if (node === undefined || cause.kind !== 'unreachable') throw cause;
    // The users of these roles need only the role's own port, which `--bind` opens.
    const bind = cause.context['reason'] === 'connection refused' ? bindHint([formatAddress(host, httpPort)]) : '';
    const file = role === 'chat' ? ` ${clusterPortsHint}` : '';
    throw reworded(cause, { hint: `${cause.hint}${bind}${file}` });
  });
  const port = status.ports[role];
  if (port !== undefined) return formatAddress(await serviceHost(host, port, status), port);
  const place = `The node at ${client.url}`;
  throw cliError(role === 'chat' ? 'CHAT_NO_SERVERS' : 'MESSENGER_NO_TRACKER', { context: { place } });
}

/** With `--bind IP` or a cluster file, a role listens at the node's advertised host, and not at that of its HTTP API. */
async function serviceHost(host: string, port: number, { advertised }: NodeStatusDocument): Promise<string> {
  const other = tryParseAddress(advertised?.address ?? '')?.host ?? host;
  if (other === host || (isLoopback(other) && !isLoopback(host))) return host;
  return (await isClosed({ host, port })) ? other : host;
}

/** The port at which the role responds, for the first of these base ports that has it. */
async function servicePort(
  role: 'chat' | 'tracker',
  host: string,
  bases: readonly number[],
): Promise<number | undefined> {
  const ports = bases.map((base) => base + portOffsets[role]).filter((port) => port > 0 && port <= 65_535);
  const found = await Promise.all(ports.map((port) => listenerAt({ host, port })));
  // A port with TLS does not show its protocol, so only the default port counts.
  const usual = defaultBasePort + portOffsets[role];
  return ports.find((port, index) => found[index] === role || (found[index] === 'other' && port === usual));
}
