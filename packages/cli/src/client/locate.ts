// Finds the address that a command must connect to, given the text of `--node`.
//
// A node listens on several ports, by default at fixed offsets from its "base port": with base port 7946, the tracker
// is at 7949, the chat at 7951 and the HTTP API at 7953. Users should not have to know this, so `--node` also accepts
// the base port, which they know from `--join`. `locateNode` probes the address to find the HTTP API, and
// `serviceAddress` finds the chat server or the tracker.
//
// Guessing has two risks. A write must not go to a different node whose port happens to be nearby, and the token must
// not go to a program that is not a grp node. `hasBasePort` and `isNode` guard against these.
import { setTimeout as sleep } from 'node:timers/promises';
import { formatAddress, type GrpError } from '@grp/core';
import { systemErrorCode, tryParseAddress, bindHint, isLoopback } from '@grp/core/internal';
import type { Access } from './access.ts';
import { resolveNode } from './cluster-state.ts';
import { cliError } from '../frame/errors.ts';
import { defaultBasePort, portOffsets } from '../frame/values.ts';
import { clusterPortsHint, isAccessFailure, isClosed, listenerAt, parsePlace, probeMs, reworded } from './failure.ts';
import { nodeStatus, type NodeStatusDocument } from './node-status.ts';
import { NodeClient } from './http-client.ts';
import { ownAddressesOf } from './this-host.ts';

/** How long the search for a port waits for a host. It is short, so that a dead host delays a command only briefly. */
const hostTimeoutMs = 1_000;

/** Splits the comma-separated list in `--node`. If it is empty, returns `[undefined]`, meaning the default node. */
export function namedNodes(node: string | undefined): readonly (string | undefined)[] {
  const names = (node ?? '')
    .split(',')
    .map((name) => name.trim())
    .filter((name) => name !== '');
  return names.length === 0 ? [undefined] : names;
}

/**
 * Like `resolveNode`, but corrects the URL in two cases: if `node` names the base port of a node instead of its HTTP
 * port, and if it names a node on this host whose HTTP API listens only on loopback.
 */
export async function locateNode(
  node: string | undefined,
  dir: string,
  access: Access,
): ReturnType<typeof resolveNode> {
  const named = await resolveNode(node, dir);
  if (node !== undefined && (await isOnLoopback(node, named.url, access))) {
    return { url: loopbackUrl, isInstead: false };
  }

  const given = tryParseAddress(node ?? '');
  const port = (given?.port ?? 0) + portOffsets.http;
  if (given === undefined || given.port === defaultBasePort + portOffsets.http || port > 65_535) return named;
  const found = await listenerAt(given, hostTimeoutMs);
  const isDown = found === 'silent' || (found instanceof Error && systemErrorCode(found) !== 'ECONNREFUSED');
  // Keep the address if it speaks HTTP. Also keep it if the host does not respond, because more probes would only wait.
  if (found === 'http' || isDown) return named;
  // An HTTP API with TLS looks like `other` to the unencrypted probe, so try again with TLS.
  if (found === 'other' && access.hasTls && (await isNode(named.url, access).catch(() => false))) {
    return named;
  }
  const url = `http://${formatAddress(given.host, port)}`;
  // If an unknown protocol listens on the default base port, assume that it is a node. In any other case, ask the HTTP
  // API at `url` whether the given port is its base port.
  const isBase = (given.port === defaultBasePort && found === 'other') || (await hasBasePort(url, given.port, access));
  return isBase ? { url, isInstead: false } : named;
}

const loopbackUrl = `http://127.0.0.1:${defaultBasePort + portOffsets.http}`;

/**
 * Whether `node` names a node on this host whose HTTP API is reachable only at `loopbackUrl`. By default, the API
 * listens on loopback regardless of `--bind`, so the host's own name or address would not reach it. Only nodes on the
 * default ports are recognized.
 */
async function isOnLoopback(node: string, url: string, access: Access): Promise<boolean> {
  const place = parsePlace(url);
  const { port } = tryParseAddress(node, defaultBasePort) ?? {};
  if (port !== defaultBasePort || ['127.0.0.1', 'localhost'].includes(place.host)) return false;

  try {
    const hosts = await ownAddressesOf(place.host);
    if (hosts.length === 0 || !(await isClosed({ ...place, port: port + portOffsets.http }))) return false;

    // A host can run several nodes, each at its own address, so check that the node on loopback is the one named.
    const { name, advertised } = (await statusAt(loopbackUrl, access)) ?? {};
    return (
      name === place.host || [place.host, ...hosts].includes(tryParseAddress(advertised?.address ?? '')?.host ?? '')
    );
  } catch {
    return false; // the command will try the named address, and report why that fails
  }
}

/** Returns the status of the node at `url`, or undefined if the response shows that it is not a grp node. */
async function statusAt(url: string, access: Access): Promise<NodeStatusDocument | undefined> {
  return (await isNode(url, access)) ? nodeStatus(NodeClient.using(access, url, probeMs)) : undefined;
}

/** Whether the server at `url` is a grp node. Asks without the token, which no other program should see. */
async function isNode(url: string, access: Access): Promise<boolean> {
  const client = NodeClient.using(access.withoutToken(), url, probeMs);
  return (await client.get<{ readonly schema?: unknown }>('/livez')).schema === 'grp.node.livez/1';
}

/** Whether the node whose HTTP API is at `url` has the base port `base`, judging by the ports that it reports. */
async function hasBasePort(url: string, base: number, access: Access): Promise<boolean> {
  try {
    const { ports = {} } = (await statusAt(url, access)) ?? {};
    return Object.values(ports).some((port) => port >= base && port < base + portOffsets.http);
  } catch (cause) {
    // If the token or the TLS settings are wrong, choose this URL anyway. The command will then fail there for the same
    // reason, and report it.
    return isAccessFailure(cause);
  }
}

/**
 * Returns `host:port` of a node's chat server or tracker. The node's status has the port, but users of these services
 * often have no access to the HTTP API. So if the status request fails or is slow, this probes the likely ports.
 * @throws GrpError CHAT_NO_SERVERS, MESSENGER_NO_TRACKER, or the error of the status request if no probe succeeds
 */
export async function serviceAddress(
  role: 'chat' | 'tracker',
  client: NodeClient,
  node: string | undefined,
): Promise<string> {
  const { host, port: httpPort } = parsePlace(client.url);
  const statusRequest = new AbortController();
  const asking = nodeStatus(client, statusRequest.signal);
  const hasResponded = await Promise.race([
    asking.then(Boolean, () => false),
    sleep(hostTimeoutMs, false, { ref: false }),
  ]);
  const given = tryParseAddress(node ?? '')?.port;
  // The port in `--node` may be the HTTP port, the base port or the service's own port. Each implies a base port.
  const bases = [httpPort - portOffsets.http, ...(given === undefined ? [] : [given, given - portOffsets[role]])];
  const guessed = hasResponded ? undefined : await servicePort(role, host, bases);
  if (guessed !== undefined) {
    statusRequest.abort();
    return formatAddress(host, guessed);
  }

  const status = await asking.catch((cause: GrpError) => {
    if (node === undefined || cause.kind !== 'unreachable') throw cause;
    // Suggest `--bind`, because these users need only the service's own port, and `--bind` makes that reachable.
    const bind = cause.context['reason'] === 'connection refused' ? bindHint([formatAddress(host, httpPort)]) : '';
    const file = role === 'chat' ? ` ${clusterPortsHint}` : '';
    throw reworded(cause, { hint: `${cause.hint}${bind}${file}` });
  });
  const port = status.ports[role];
  if (port !== undefined) return formatAddress(await serviceHost(host, port, status), port);
  const place = `The node at ${client.url}`;
  throw cliError(role === 'chat' ? 'CHAT_NO_SERVERS' : 'MESSENGER_NO_TRACKER', { context: { place } });
}

/**
 * Returns the host at which a service listens. That is usually `host`, the host of the HTTP API. But with `--bind IP`
 * or a cluster file, the service listens only at the node's advertised host, so that is used if `host` refuses the
 * connection.
 */
async function serviceHost(host: string, port: number, { advertised }: NodeStatusDocument): Promise<string> {
  const other = tryParseAddress(advertised?.address ?? '')?.host ?? host;
  // The loopback address of a remote node is of no use here.
  if (other === host || (isLoopback(other) && !isLoopback(host))) return host;
  return (await isClosed({ host, port })) ? other : host;
}

/** Probes the role's port for each of these base ports, and returns the first port at which the role responds. */
async function servicePort(
  role: 'chat' | 'tracker',
  host: string,
  bases: readonly number[],
): Promise<number | undefined> {
  const ports = bases.map((base) => base + portOffsets[role]).filter((port) => port > 0 && port <= 65_535);
  const found = await Promise.all(ports.map((port) => listenerAt({ host, port })));
  // A probe cannot recognize the protocol behind TLS, so accept an unknown protocol, but only on the default port.
  const usual = defaultBasePort + portOffsets[role];
  return ports.find((port, index) => found[index] === role || (found[index] === 'other' && port === usual));
}
