// The checks of `grp doctor` that concern the addresses, ports and interfaces of this machine.
import { createSocket, type Socket } from 'node:dgram';
import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { isIPv6, SocketAddress } from 'node:net';
import { formatAddress, parseAddress } from '@grp/core';
import { hostAddresses, isLoopback, isWildcard, pathBytes, systemInterfaces } from '@grp/transport-udp/internal';
import { portsPerNode, takenPort } from '../cluster/up.ts';
import { ok, problem, warning, type Finding } from './finding.ts';

/** An IP address in its canonical form, without the zone. Other texts are not changed. */
export function canonical(host: string): string {
  const [plain = ''] = host.split('%');
  return isIPv6(plain) ? new SocketAddress({ address: plain, family: 'ipv6' }).address : host;
}

/** The addresses of this machine that others may reach, for a hint. */
function ownAddresses(): string {
  const found = hostAddresses().map(({ host, link }) => `${host} (${link})`);
  return found.length === 0 ? 'none but loopback' : found.join(', ');
}

/** Checks whether peers can reach a node that is bound to `host`. */
export function checkReach(host: string, peers: readonly string[]): readonly Finding[] {
  const elsewhere = peers.filter((peer) => !isLoopback(parseAddress(peer, 7_946).host));
  if (!isLoopback(host) || elsewhere.length === 0) return [];
  const message = `Only this machine reaches ${host}, and ${elsewhere.join(', ')} is on another one.`;
  return [warning('bind', message, `Use an address that the others reach in --bind: ${ownAddresses()}`)];
}

/** The longest datagram of links and swim, with its UDP header. */
const datagramBytes = pathBytes + 8;

/** Checks whether the network interface of an address can send the datagrams of grp without fragments. */
export async function checkMtu(
  host: string,
  readMtu = (name: string): Promise<string> => readFile(`/sys/class/net/${name}/mtu`, 'utf8'),
): Promise<Finding> {
  const every = isWildcard(host);
  const linkBytesWanted = datagramBytes + (isIPv6(host) ? 40 : 20);
  const interfaces = Object.entries(systemInterfaces());
  if (interfaces.length === 0) return ok('mtu', 'This system does not list its network interfaces.');
  const names = interfaces
    .filter(
      ([, addresses]) =>
        addresses?.some(({ address, internal }) => (every ? !internal : canonical(address) === canonical(host))) ===
        true,
    )
    .map(([name]) => name);
  if (names.length === 0 && !every) {
    return ok('mtu', `${host} is not an address of this machine, so its network is not checked.`);
  }
  const small: string[] = [];
  for (const name of names) {
    const mtu = Number(await readMtu(name).catch(() => '')) || undefined;
    if (mtu === undefined) return ok('mtu', 'This system does not tell the packet size of the network.');
    if (mtu < linkBytesWanted) small.push(`${name} ${mtu}`);
  }
  // If the node listens on all addresses, its peers may be reachable through another interface.
  if (every && small.length > 0 && small.length < names.length) {
    return ok('mtu', `Datagrams of 1,200 bytes are split on ${small.join(', ')}, and whole on the others.`);
  }
  if (names.length === 0) return ok('mtu', 'This machine has no network except loopback.');
  if (small.length === 0) {
    return ok('mtu', `The network of ${host} carries datagrams of 1,200 bytes without splitting them.`);
  }
  return warning(
    'mtu',
    `The network carries packets of at most ${small.join(', ')} bytes. Datagrams of 1,200 bytes are split, and one lost part loses all of them.`,
    `As root: ip link set ${(small[0] ?? '').split(' ')[0] ?? 'LINK'} mtu 1500, if the network below carries that (a tunnel may not)`,
  );
}

const responseTimeoutMs = 2_000;
/** Several, because a single one may be lost on a busy machine. */
const datagrams = 3;
const bufferBytesWanted = 1_048_576;

/** Checks whether a datagram from this machine to `host` arrives. */
export async function checkDatagrams(host: string, check: string): Promise<Finding> {
  const socket = createSocket(isIPv6(host) ? 'udp6' : 'udp4');
  try {
    const port = await bound(socket, host);
    const arrived = hears(socket, responseTimeoutMs);
    const target = isWildcard(host) ? (isIPv6(host) ? '::1' : '127.0.0.1') : host;
    for (let count = 0; count < datagrams; count++) await sent(socket, Buffer.from('grp'), port, target);
    if (await arrived) return ok(check, `Datagrams reach ${host}.`);
    return problem(
      check,
      `${datagrams} datagrams sent to ${target} on this machine did not arrive within ${responseTimeoutMs / 1_000} s.`,
      'If there is a firewall on this machine, allow UDP in it (iptables -L, nft list ruleset).',
    );
  } catch (cause) {
    const { code } = cause as NodeJS.ErrnoException;
    return problem(check, `UDP on ${host} does not work (${code ?? String(cause)}).`, bindFix(host, code));
  } finally {
    socket.close();
  }
}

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

/** Checks whether the ports of a node are free. `node`: a node that already runs here. */
export async function checkPorts(
  host: string,
  base: number,
  node?: { readonly name: string; readonly ports: readonly number[] },
): Promise<Finding> {
  if (base === 0) return ok('ports', 'Port 0 takes free ports.');
  // A node need not have a role at its base port.
  const used = node?.ports.find((port) => port >= base && port < base + portsPerNode);
  if (node !== undefined && used !== undefined) {
    return ok('ports', `Port ${used} is in use by the node ${node.name}, which runs here.`);
  }
  if (!(await isHere(host))) return ok('ports', `${host} cannot be used here, so its ports are not checked.`);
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

/** Checks the buffer size of UDP sockets. If many datagrams arrive at once, those that do not fit are lost. */
export async function checkBuffers(): Promise<Finding> {
  const socket = createSocket('udp4');
  try {
    await bound(socket, '127.0.0.1');
    socket.setRecvBufferSize(bufferBytesWanted);
    socket.setSendBufferSize(bufferBytesWanted);
    // Linux returns twice the size, because it counts its own data as well (socket(7)).
    const share = process.platform === 'linux' ? 2 : 1;
    const granted = Math.min(socket.getRecvBufferSize(), socket.getSendBufferSize()) / share;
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

/** Whether sockets can be bound to this address at all. */
async function isHere(host: string): Promise<boolean> {
  const socket = createSocket(isIPv6(host) ? 'udp6' : 'udp4');
  try {
    return (await bound(socket, host)) > 0;
  } catch {
    return false;
  } finally {
    socket.close();
  }
}

/** Binds to a free port and returns it. */
async function bound(socket: Socket, host: string): Promise<number> {
  await once(socket.bind({ address: host, port: 0 }), 'listening');
  return socket.address().port;
}

/** Sends one datagram. */
function sent(socket: Socket, payload: Uint8Array, port: number, host: string): Promise<void> {
  return new Promise((resolve, reject) => {
    socket.send(payload, port, host, (cause) => (cause === null ? resolve() : reject(cause)));
  });
}

/** Whether a datagram arrives in time. Rejects with an error of the socket, such as a refusal. */
async function hears(socket: Socket, withinMs: number): Promise<boolean> {
  const signal = AbortSignal.timeout(withinMs);
  return once(socket, 'message', { signal }).then(
    () => true,
    (cause: unknown) => {
      if (signal.aborted) return false;
      throw cause;
    },
  );
}
