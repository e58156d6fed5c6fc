// The checks of `grp doctor` (index.ts) that concern this machine's network: whether UDP works, whether the node's
// ports are free, and whether the MTU and the socket buffers are large enough. They send nothing to other machines.
// The checks that do are in peer.ts.
//
// The checks report "findings", which they create with `ok`, `warning` or `problem`. These functions take the name of
// the check and a message, and the last two also take a suggested fix. `host` is normally the host in `--bind`. A node
// reserves `portsPerNode` consecutive ports, starting at its "base port".
import { createSocket, type Socket } from 'node:dgram';
import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { isIPv6, SocketAddress } from 'node:net';
import { formatAddress } from '@grp/core';
import { isLoopback, parseAddress } from '@grp/core/internal';
import { hostAddresses, isWildcard, pathBytes, systemInterfaces } from '@grp/transport-udp/internal';
import { portsPerNode, takenPort } from '../cluster/up.ts';
import { ok, problem, warning, type Finding } from './finding.ts';

/**
 * Returns the canonical form of an IPv6 address, without a zone such as `%eth0`, so that addresses can be compared.
 * Returns any other text unchanged.
 */
export function canonical(host: string): string {
  const [plain = ''] = host.split('%');
  return isIPv6(plain) ? new SocketAddress({ address: plain, family: 'ipv6' }).address : host;
}

/** Lists the addresses of this machine that others may be able to reach, to suggest them in a fix. */
function ownAddresses(): string {
  const addresses = hostAddresses().map(({ host, link }) => `${host} (${link})`);
  return addresses.length === 0 ? 'none but loopback' : addresses.join(', ');
}

/** Warns if `host` is a loopback address although some peers are on other machines, which could not reach it. */
export function checkReach(host: string, peers: readonly string[]): readonly Finding[] {
  const elsewhere = peers.filter((peer) => !isLoopback(parseAddress(peer, 7_946).host));
  if (!isLoopback(host) || elsewhere.length === 0) return [];
  const message = `Only this machine reaches ${host}, and ${elsewhere.join(', ')} is on another one.`;
  return [warning('bind', message, `Use an address that the others reach in --bind: ${ownAddresses()}`)];
}

/** The longest datagram that @grp/link and @grp/swim send to other machines by default, including its UDP header. */
const datagramBytes = pathBytes + 8; // `pathBytes` is 1,200

/**
 * Checks that the network interface of `host` can send grp's longest datagrams without fragmenting them. For a wildcard
 * address, it checks all interfaces except loopback.
 */
export async function checkMtu(
  host: string,
  readMtu = (name: string): Promise<string> => readFile(`/sys/class/net/${name}/mtu`, 'utf8'),
): Promise<Finding> {
  const isEveryAddress = isWildcard(host);
  const linkBytesWanted = datagramBytes + (isIPv6(host) ? 40 : 20); // the MTU includes the IP header
  const interfaces = Object.entries(systemInterfaces());
  if (interfaces.length === 0) return ok('mtu', 'This system does not list its network interfaces.');
  const names = interfaces
    .filter(
      ([, addresses]) =>
        addresses?.some(({ address, internal }) =>
          isEveryAddress ? !internal : canonical(address) === canonical(host),
        ) === true,
    )
    .map(([name]) => name);
  if (names.length === 0 && !isEveryAddress) {
    return ok('mtu', `${host} is not an address of this machine, so its network is not checked.`);
  }

  // Collect the interfaces whose MTU is too small, each as its name and its MTU, such as `wg0 1200`.
  const tooSmall: string[] = [];
  for (const name of names) {
    const mtu = Number(await readMtu(name).catch(() => '')) || undefined;
    if (mtu === undefined) return ok('mtu', 'This system does not tell the packet size of the network.');
    if (mtu < linkBytesWanted) tooSmall.push(`${name} ${mtu}`);
  }

  // If the node listens on all addresses, a small MTU on only some interfaces is not worth a warning, because its peers
  // may be reachable through the others.
  if (isEveryAddress && tooSmall.length > 0 && tooSmall.length < names.length) {
    return ok('mtu', `Datagrams of 1,200 bytes are split on ${tooSmall.join(', ')}, and whole on the others.`);
  }
  if (names.length === 0) return ok('mtu', 'This machine has no network except loopback.');
  if (tooSmall.length === 0) {
    return ok('mtu', `The network of ${host} carries datagrams of 1,200 bytes without splitting them.`);
  }
  return warning(
    'mtu',
    `The network carries packets of at most ${tooSmall.join(', ')} bytes. Datagrams of 1,200 bytes are split, and one lost part loses all of them.`,
    `As root: ip link set ${(tooSmall[0] ?? '').split(' ')[0] ?? 'LINK'} mtu 1500, if the network below carries that (a tunnel may not)`,
  );
}

const responseTimeoutMs = 2_000;
/** How many test datagrams are sent. A single one could be lost on a busy machine. */
const datagramCount = 3;
const bufferBytesWanted = 1_048_576;

/** Checks that UDP works on `host`, with a socket that sends datagrams to itself. `check` names the finding. */
export async function checkDatagrams(host: string, check: string): Promise<Finding> {
  const socket = createSocket(isIPv6(host) ? 'udp6' : 'udp4');
  try {
    const port = await bindToFreePort(socket, host);
    const arrived = waitForDatagram(socket, responseTimeoutMs);
    const target = isWildcard(host) ? (isIPv6(host) ? '::1' : '127.0.0.1') : host;
    for (let count = 0; count < datagramCount; count++) await sendDatagram(socket, Buffer.from('grp'), port, target);
    if (await arrived) return ok(check, `Datagrams reach ${host}.`);
    return problem(
      check,
      `${datagramCount} datagrams sent to ${target} on this machine did not arrive within ${responseTimeoutMs / 1_000} s.`,
      'If there is a firewall on this machine, allow UDP in it (iptables -L, nft list ruleset).',
    );
  } catch (cause) {
    const { code } = cause as NodeJS.ErrnoException;
    return problem(check, `UDP on ${host} does not work (${code ?? String(cause)}).`, bindFix(host, code));
  } finally {
    socket.close();
  }
}

/** Suggests a fix for a socket error with this code. */
function bindFix(host: string, code: string | undefined): string {
  if (isLoopback(host)) return 'The loopback interface is down or has no such address. As root: ip link set lo up';
  if (code === 'EPERM' || code === 'EACCES') {
    return 'This user may not open the socket. Check the limits of the container or service.';
  }
  if (code === 'EAFNOSUPPORT') {
    return `This machine has no IPv${isIPv6(host) ? 6 : 4}: use an address of the other kind.`;
  }
  return `Use an address of this machine in --bind (${ownAddresses()}). If others use another address, set it with --advertise.`;
}

/**
 * Checks that the ports that a node would use, from `base` upwards, are free.
 * @param node the node that is already running, if any. It is fine for that node to hold the ports.
 */
export async function checkPorts(
  host: string,
  base: number,
  node?: { readonly name: string; readonly ports: readonly number[] },
): Promise<Finding> {
  if (base === 0) return ok('ports', 'Port 0 takes free ports.');
  if (base + portsPerNode - 1 > 65_535) {
    return problem(
      'ports',
      `The base port ${base} leaves no room for the ${portsPerNode} ports of a node, because ports end at 65535.`,
      `Choose a lower base port: --bind ${formatAddress(host, 7_946)}`,
    );
  }
  // Search the whole range, because the node may not run the role that listens on the base port itself.
  const used = node?.ports.find((port) => port >= base && port < base + portsPerNode);
  if (node !== undefined && used !== undefined) {
    return ok('ports', `Port ${used} is in use by the node ${node.name}, which runs here.`);
  }
  if (!(await canBind(host))) return ok('ports', `${host} cannot be used here, so its ports are not checked.`);
  const taken = await takenPort(host, base);
  const range = `${base} to ${base + portsPerNode - 1}`;
  if (taken === undefined) return ok('ports', `Ports ${range} on ${host} are free.`);
  if (taken < 1_024 && process.getuid?.() !== 0) {
    return warning(
      'ports',
      `Port ${taken} on ${host} is taken, or only root may use it.`,
      `Choose a base port above 1023: --bind ${formatAddress(host, 7_946)}`,
    );
  }
  return warning(
    'ports',
    `Port ${taken} on ${host} is taken: a second node with this base port cannot start here.`,
    `If this is not your node, choose another base port: --bind ${formatAddress(host, base + 1_000)}`,
  );
}

/** Checks that UDP sockets may have large buffers. In a burst, datagrams that do not fit into the buffer are lost. */
export async function checkBuffers(): Promise<Finding> {
  const socket = createSocket('udp4');
  try {
    await bindToFreePort(socket, '127.0.0.1');
    socket.setRecvBufferSize(bufferBytesWanted);
    socket.setSendBufferSize(bufferBytesWanted);
    // Linux reports twice the size that was set, because it adds room for its own bookkeeping. See socket(7).
    const factor = process.platform === 'linux' ? 2 : 1;
    const granted = Math.min(socket.getRecvBufferSize(), socket.getSendBufferSize()) / factor;
    if (granted >= bufferBytesWanted) return ok('buffers', 'UDP sockets may have buffers of 1 MiB.');
    return warning(
      'buffers',
      `UDP sockets have buffers of at most ${Math.round(granted / 1_024)} KiB, so large clusters can lose datagrams.`,
      `As root, for a container on its host: sysctl -w net.core.rmem_max=${bufferBytesWanted} net.core.wmem_max=${bufferBytesWanted}`,
    );
  } catch (cause) {
    return warning(
      'buffers',
      `UDP buffer sizes cannot be set (${(cause as Error).message}).`,
      'Raise net.core.rmem_max and net.core.wmem_max.',
    );
  } finally {
    socket.close();
  }
}

async function canBind(host: string): Promise<boolean> {
  const socket = createSocket(isIPv6(host) ? 'udp6' : 'udp4');
  try {
    return (await bindToFreePort(socket, host)) > 0;
  } catch {
    return false;
  } finally {
    socket.close();
  }
}

/** Returns the port that the system chose. */
async function bindToFreePort(socket: Socket, host: string): Promise<number> {
  await once(socket.bind({ address: host, port: 0 }), 'listening');
  return socket.address().port;
}

function sendDatagram(socket: Socket, payload: Uint8Array, port: number, host: string): Promise<void> {
  return new Promise((resolve, reject) => {
    socket.send(payload, port, host, (cause) => (cause === null ? resolve() : reject(cause)));
  });
}

/** Returns true if a datagram arrives in time, and false otherwise. Rejects if the socket reports an error. */
async function waitForDatagram(socket: Socket, withinMs: number): Promise<boolean> {
  const signal = AbortSignal.timeout(withinMs);
  return once(socket, 'message', { signal }).then(
    () => true,
    (cause: unknown) => {
      if (signal.aborted) return false;
      throw cause;
    },
  );
}
