// Binds the sockets of a network for network.ts. A node has a single address, so its UDP socket and its TCP server must
// get the same port number.
//
// The UDP port is bound in one of two ways. Normally a single socket owns it (`exclusivePort`). With the setting
// `connect` on Linux, datagrams.ts later binds one more socket to the port for each busy peer, so the port must be
// shareable (`sharedPort`).
import { createSocket, type Socket } from 'node:dgram';
import { once } from 'node:events';
import { createServer, type Server } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { networkError, systemCode } from './errors.ts';
import type { Endpoint, Family } from './endpoints.ts';

/** A bound UDP socket and, if one was requested, a TCP server on the same port number. */
export interface BoundPort {
  readonly udp: Socket;
  readonly tcp?: Server;
  readonly port: number;
}

/** The functions that open the two sockets. Tests replace them. */
export interface Binders {
  readonly udp: (endpoint: Endpoint) => Promise<Socket>;
  readonly tcp: (endpoint: Endpoint) => Promise<Server>;
}

// With port 0, the system chooses a free UDP port, which may be in use for TCP. 32 attempts are enough even on a host
// with many connections.
const attemptsMax = 32;
const isDeno = 'deno' in process.versions;

/**
 * Binds UDP and TCP to the same port. Port 0 selects a port that is free for both.
 * @throws GrpError NETWORK_PORT_IN_USE, NETWORK_PERMISSION, NETWORK_ADDRESS_UNAVAILABLE, NETWORK_FAMILY_UNSUPPORTED,
 * NETWORK_BIND_FAILED
 */
export async function bindPair(wanted: Endpoint, binders: Binders = exclusivePort): Promise<Required<BoundPort>> {
  for (let attempt = 1; ; attempt++) {
    const { udp, port } = await bindDatagrams(wanted, binders);
    try {
      return { udp, tcp: await binders.tcp({ ...wanted, port }), port };
    } catch (cause) {
      const closed = once(udp, 'close');
      udp.close();
      await closed;
      const shouldRetry = wanted.port === 0 && systemCode(cause) === 'EADDRINUSE' && attempt < attemptsMax;
      if (!shouldRetry) throw bindError('TCP', { ...wanted, port }, cause);
    }
  }
}

/**
 * Binds only the UDP port.
 * @throws GrpError as `bindPair`
 */
export async function bindDatagrams(wanted: Endpoint, binders: Binders = exclusivePort): Promise<BoundPort> {
  const udp = await binders.udp(wanted).catch((cause: unknown) => {
    throw bindError('UDP', wanted, cause);
  });
  return { udp, port: udp.address().port };
}

const exclusivePort: Binders = { udp: bindUdp, tcp: listenTcp };

/**
 * Binds the UDP port with SO_REUSEADDR, so that the connected sockets of datagrams.ts can be bound to it later.
 *
 * Such a bind also succeeds if another process shares the port in the same way, so it would not detect a second node on
 * the port. We therefore first bind the port exclusively (the "claim"), which fails if it is in use. Then we close the
 * claim and bind the port again as shared.
 */
export const sharedPort: Binders = {
  tcp: listenTcp,
  async udp(endpoint) {
    // With port 0, we don't know which port to lock until the system has chosen one, so the claim comes first.
    const chosen = endpoint.port === 0 ? await bindUdp(endpoint) : undefined;
    const port = chosen?.address().port ?? endpoint.port;
    const lock = await lockPort(port);
    try {
      const claim = chosen ?? (await bindUdp(endpoint));
      // Node.js frees the port synchronously, so no other bind in this process can take it before ours. On Deno, the
      // port is free only after the 'close' event.
      claim.close();
      if (isDeno) await once(claim, 'close');
      return await bindUdp({ ...endpoint, port }, { isShared: true });
    } finally {
      lock?.close();
    }
  },
};

const lockRetryMs = 5;
const lockAttemptsMax = 200;
/**
 * Some versions of Node.js pad the name of an abstract socket with zeros to this length, and others don't. We pad it
 * ourselves, so that all versions use the same name.
 */
const lockNameBytes = 108;

/**
 * Takes a lock that prevents other grp processes from claiming the port in the gap between our claim and our shared
 * bind. The lock is a Linux abstract socket, which the kernel releases if the process dies. Close the returned server
 * to unlock.
 *
 * Returns undefined if the lock is unavailable: on Deno, in a sandbox that forbids it, or if another process holds it
 * for more than about a second. The caller then binds without it.
 */
async function lockPort(port: number): Promise<Server | undefined> {
  if (isDeno) return undefined; // Deno would require file permissions for the socket
  const path = `\0grp-udp-${port}`.padEnd(lockNameBytes, '\0');
  for (let attempt = 0; attempt < lockAttemptsMax; attempt++) {
    const lock = createServer((socket) => socket.destroy());
    try {
      await once(lock.listen({ path, exclusive: true }), 'listening');
      return lock;
    } catch (cause) {
      if (systemCode(cause) !== 'EADDRINUSE') return undefined;
    }
    await sleep(lockRetryMs);
  }
  return undefined;
}

async function bindUdp(
  { host, port, family }: Endpoint,
  { isShared = false }: { readonly isShared?: boolean } = {},
): Promise<Socket> {
  const socket = makeUdp(family, { isShared });
  try {
    const listening = once(socket, 'listening');
    socket.bind({ port, address: host, exclusive: true });
    await listening;
    return socket;
  } catch (cause) {
    socket.close();
    throw cause;
  }
}

/** Creates an unbound UDP socket that does not look up host names. `isShared` lets other sockets bind its port too. */
export function makeUdp(family: Family, { isShared }: { readonly isShared: boolean }): Socket {
  return createSocket({
    type: family === 4 ? 'udp4' : 'udp6',
    ipv6Only: family === 6,
    reuseAddr: isShared,
    lookup: sameAddress(family),
  });
}

async function listenTcp({ host, port, family }: Endpoint): Promise<Server> {
  const server = createServer({ allowHalfOpen: true, noDelay: true });
  const listening = once(server, 'listening');
  server.listen({ port, host, exclusive: true, ipv6Only: family === 6 });
  await listening;
  return server;
}

type Lookup = (
  host: string,
  options: unknown,
  callback: (error: null, address: string, family: number) => void,
) => void;

/**
 * By default, Node.js resolves the host of every datagram, even an IP address, and sends one tick later. All hosts here
 * are IP addresses, so this function returns them unchanged.
 */
function sameAddress(family: Family): Lookup {
  return (host, _options, callback) => callback(null, host, family);
}

function bindError(protocol: 'UDP' | 'TCP', { host, port, family }: Endpoint, cause: unknown): Error {
  const code = systemCode(cause);
  const details = { cause, context: { protocol, host, port, family: family === 4 ? 'IPv4' : 'IPv6', reason: code } };
  if (code === 'EADDRINUSE') return networkError('NETWORK_PORT_IN_USE', details);
  if (code === 'EACCES' || code === 'EPERM') return networkError('NETWORK_PERMISSION', details);
  if (code === 'EADDRNOTAVAIL') return networkError('NETWORK_ADDRESS_UNAVAILABLE', details);
  if (code === 'EAFNOSUPPORT') return networkError('NETWORK_FAMILY_UNSUPPORTED', details);
  return networkError('NETWORK_BIND_FAILED', details);
}
