// Keeps a node from opening a port to other hosts without protection. `resolveOptions` calls this before the node
// touches its data directory. The rule itself is `requireProtection` of @grp/core, which all openers share.
import { lookup } from 'node:dns/promises';
import { isIP } from 'node:net';
import { formatAddress, type HostPort } from '@grp/core';
import { isLoopback, requireProtection } from '@grp/core/internal';
import { nodeError } from '../errors.ts';
import { listenError } from '../http/sockets.ts';
import type { ResolvedOptions } from '../options/options.ts';
import { isForClients } from './ports.ts';

type Secrets = Pick<ResolvedOptions, 'keyring' | 'tls' | 'isInsecure'>;

const hint =
  'Create a key with "grp keygen cluster.key", copy it to every host, and pass --key-file. On a network that you trust, pass --insecure. If the other nodes already run without a key, set GRP_INSECURE=1 instead, until you can restart all of them with a key.';

/** A port that a node is about to open. */
interface PlannedPort {
  /** Names the port in the error, such as `swim`. */
  readonly name: string;
  readonly at: HostPort;
  /** A port for clients is also protected by the node's own certificate. */
  readonly isForClients: boolean;
}

/**
 * Throws if other hosts could reach the port, although the node has no secret that protects it.
 * @throws GrpError PORT_UNPROTECTED, NODE_ADDRESS_UNUSABLE if the host's name does not resolve
 */
export async function requireProtectedPort({ keyring, tls, isInsecure }: Secrets, port: PlannedPort): Promise<void> {
  const isProtected = keyring !== undefined || (port.isForClients && tls !== undefined);
  if (isProtected || isInsecure) return; // Don't wait for a lookup whose result cannot matter.
  for (const host of await addressesOf(port.at)) {
    const address = formatAddress(host, port.at.port);
    requireProtection({ address, isProtected, insecure: isInsecure, what: `the ${port.name} port`, hint });
  }
}

async function addressesOf(at: HostPort): Promise<readonly string[]> {
  if (isIP(at.host) !== 0 || isLoopback(at.host)) return [at.host];
  const found = await lookup(at.host, { all: true }).catch((cause: unknown) => {
    throw listenError(cause, at);
  });
  return found.map(({ address }) => address);
}

/**
 * Checks the ports that the roles declare, and the HTTP API. A role checks any other port in its `check`.
 * @throws GrpError PORT_UNPROTECTED, NODE_TOKEN_NEEDED, NODE_ADDRESS_UNUSABLE
 */
export async function requireProtectedPorts(options: ResolvedOptions): Promise<void> {
  const { ports, hostOf, portOf, http, keyring, tokens, clientCa } = options;
  for (const [name, port] of ports) {
    const at = { host: hostOf(name), port: portOf(name) };
    await requireProtectedPort(options, { name, at, isForClients: isForClients(port) });
  }
  if (isLoopback(http.host)) return;
  // The API gives access to everything, so even an insecure node must know who its clients are.
  if (keyring === undefined && tokens.length === 0 && clientCa === undefined) {
    throw nodeError('NODE_TOKEN_NEEDED', { context: { host: http.host } });
  }
  await requireProtectedPort(options, { name: 'HTTP', at: http, isForClients: true });
}

/**
 * Whether the node has a cluster key, and serves its APIs only to holders of the key or a token. If it has a client CA
 * and no token file, the handshake alone decides who gets in.
 */
export function needsKeyOrToken({ keyring, given, clientCa, isInsecure, http }: ResolvedOptions): boolean {
  if (keyring === undefined) return false;
  return given.tokenFile !== undefined || (clientCa === undefined && !(isInsecure && isLoopback(http.host)));
}
