import { createSocket, type Socket } from 'node:dgram';
import { once } from 'node:events';
import { createServer, type Server } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { networkError, systemCode } from './errors.ts';
import type { Endpoint, Family } from './endpoints.ts';

/** A datagram socket, and perhaps a stream server on the same number. */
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
 * Binds UDP and TCP to one port; port 0 means any that is free for both.
 * @throws GrpError NETWORK_PORT_IN_USE, NETWORK_PERMISSION, NETWORK_ADDRESS_UNAVAILABLE, NETWORK_FAMILY_UNSUPPORTED,
 * NETWORK_BIND_FAILED
 */
export async function bindPair(wanted: Endpoint, binders: Binders = ownPort): Promise<Required<BoundPort>> {
  for (let attempt = 1; ; attempt++) {
    const { udp, port } = await bindDatagrams(wanted, binders);
    try {
      return { udp, tcp: await binders.tcp({ ...wanted, port }), port };
    } catch (cause) {
      const closed = once(udp, 'close');
      udp.close();
      await closed;
      const another = wanted.port === 0 && systemCode(cause) === 'EADDRINUSE' && attempt < attemptsMax;
      if (!another) throw bindError('TCP', { ...wanted, port }, cause);
    }
  }
}

/** Binds only UDP. @throws GrpError as `bindPair` */
export async function bindDatagrams(wanted: Endpoint, binders: Binders = ownPort): Promise<BoundPort> {
  const udp = await binders.udp(wanted).catch((cause: unknown) => {
    throw bindError('UDP', wanted, cause);
  });
  return { udp, port: udp.address().port };
}

const ownPort: Binders = { udp: bindUdp, tcp: listenTcp };

/**
 * Allows further sockets on the same UDP port: the connected ones, each for one peer. First checks whether the port is
 * free, because a shared bind also succeeds on a port in use.
 */
export const sharedPort: Binders = {
  tcp: listenTcp,
  async udp(endpoint) {
    // With port 0, only the claim tells which port to lock.
    const chosen = endpoint.port === 0 ? await bindUdp(endpoint) : undefined;
    const port = chosen?.address().port ?? endpoint.port;
    const lock = await lockPort(port);
    try {
      const claim = chosen ?? (await bindUdp(endpoint));
      // Node.js frees the port at once, so nothing in this process comes between. Deno frees it with the event.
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
/** Versions of Node.js differ in whether they fill the name of a socket with zeros up to this length. */
const lockNameBytes = 108;

/**
 * Keeps other processes of grp from checking a port between this one's check and its shared bind. The lock is an abstract
 * socket of Linux, which ends with its process. Undefined: a sandbox forbids that, or its holder hangs.
 */
async function lockPort(port: number): Promise<Server | undefined> {
  if (isDeno) return undefined; // it would need a permission for files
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

/** Creates an unbound socket without name lookups. */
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
