// `grp doctor --peer`: tries each port of another node, with short and long datagrams where a role sends any.
import { createSocket } from 'node:dgram';
import { lookup } from 'node:dns/promises';
import { once } from 'node:events';
import { connect, isIPv6 } from 'node:net';
import { formatAddress, Keyring, parseAddress, systemRandom, tryParseAddress, type HostPort } from '@grp/core';
import { probeDatagram } from '@grp/link/internal';
import {
  datagramOverheadBytes,
  decodeTags,
  encodeStream,
  isMalformed,
  sealDatagram,
  StreamReader,
} from '@grp/memberlist-wire';
import { httpOffset, roles } from '@grp/node';
import { httpModule } from '@grp/node/api';
import { portOfRole } from '@grp/host/api';
import { nodeAead } from '@grp/transport-udp';
import { pathBytes } from '@grp/transport-udp/internal';
import { ok, problem, warning, type Finding } from './finding.ts';

/** The roles whose ports listen where `--bind` says. */
const probedRoles = ['swim', 'gms', 'tracker', 'raft', 'chat', 'dfs'] as const;

/** One port of the peer. */
interface Port extends HostPort {
  readonly role: (typeof probedRoles)[number];
  /** False: the peer has not said which roles it has, so it may not have this one. */
  readonly isListed: boolean;
}

interface Probing {
  readonly timeoutMs: number;
  readonly keyring: Keyring | undefined;
  readonly label: string | undefined;
}

/** What a port does. */
interface Outcome extends Port {
  /** `open`, `timeout`, or the code of an error. */
  readonly tcp: string;
  /** The datagrams that it responds to; undefined: its role has none. */
  readonly udp: 'all' | 'short' | 'none' | undefined;
}

/** Checks whether a peer can be reached: its name, the ports of its roles, and its clock. */
export async function checkPeer(
  text: string,
  timeoutMs: number,
  family: 4 | 6 = 4,
  key?: Uint8Array,
  label?: string,
): Promise<readonly Finding[]> {
  const { host: name, port } = parseAddress(text, 7_946);
  let host: string;
  try {
    const found = await lookup(name, { all: true });
    // A node talks to peers over the protocol of its own address.
    host = (found.find((one) => one.family === family) ?? found[0])?.address ?? name;
  } catch {
    return [problem('peer-name', `${name} has no address.`, 'Check the name, or use the IP address.')];
  }
  const keyring = key && new Keyring({ aead: nodeAead(), random: systemRandom(), keys: [key] });
  const probing = { timeoutMs, keyring, label };
  return (await Promise.all([checkRoles({ host, port }, probing), checkSkew(host, port, timeoutMs)])).flat();
}

async function checkRoles(base: HostPort, probing: Probing): Promise<readonly Finding[]> {
  const usual = probedRoles
    .map((role) => ({ role, host: base.host, port: base.port + roles[role].offset, isListed: false }))
    .filter(({ port }) => port <= 65_535);
  const ports = (await listedPorts(base, probing)) ?? usual;
  const outcomes = await Promise.all(ports.map((port) => tryPort(port, probing)));
  const isThere = ({ isListed, tcp, udp = 'none' }: Outcome): boolean => isListed || tcp === 'open' || udp !== 'none';
  const present = outcomes.filter(isThere);
  // If nothing responds, the base port stands for all.
  if (present.length === 0) return outcomes.slice(0, 1).flatMap((outcome) => findingsOf(outcome, probing));
  const dropped = outcomes.filter((outcome) => !isThere(outcome) && outcome.tcp !== 'ECONNREFUSED');
  const list = dropped.map(({ role, port }) => `${port} (${role})`).join(', ');
  const fix = 'If the peer has one of these roles, allow its port in the firewall.';
  const unclear =
    dropped.length === 0 ? [] : [warning('peer-tcp', `TCP to ${base.host} gets no response at ${list}.`, fix)];
  return [...present.flatMap((outcome) => findingsOf(outcome, probing)), ...unclear];
}

/** The ports at which other nodes look for the peer, from its list of members. Undefined: it sends no list. */
async function listedPorts(base: HostPort, { timeoutMs, ...wrapping }: Probing): Promise<readonly Port[] | undefined> {
  const socket = connect({ ...base, signal: AbortSignal.timeout(timeoutMs) });
  const reader = new StreamReader(wrapping);
  try {
    // A list without members changes nothing.
    socket.write(encodeStream({ type: 'push-pull', join: true, nodes: [], userState: new Uint8Array(0) }, wrapping));
    for await (const bytes of socket) {
      const response = reader.push(bytes as Buffer);
      if (response === undefined) continue;
      if (isMalformed(response) || response.type !== 'push-pull') return undefined;
      // A node of grp is the first in its own list.
      const self =
        response.nodes.find(({ address }) => address === formatAddress(base.host, base.port)) ?? response.nodes[0];
      const advertised = tryParseAddress(self?.address ?? '');
      if (self === undefined || advertised === undefined) return undefined;
      const tag = (decodeTags(self.meta) as Readonly<Record<string, string>>)['ports'];
      return probedRoles.flatMap((role) => {
        const port = role === 'swim' ? advertised.port : portOfRole(tag, role);
        return port === undefined ? [] : { role, host: advertised.host, port, isListed: true };
      });
    }
  } catch {
    // Trying the port shows why.
  } finally {
    socket.destroy();
  }
  return undefined;
}

async function tryPort(port: Port, probing: Probing): Promise<Outcome> {
  const hasUdp = roles[port.role].protocols.includes('udp');
  const [tcp, udp] = await Promise.all([tryTcp(port, probing), hasUdp ? tryUdp(port, probing) : undefined]);
  return { ...port, tcp, udp };
}

async function tryTcp({ host, port }: Port, { timeoutMs }: Probing): Promise<string> {
  const signal = AbortSignal.timeout(timeoutMs);
  const socket = connect({ host, port });
  try {
    await once(socket, 'connect', { signal });
    return 'open';
  } catch (cause) {
    const { code, message } = cause as NodeJS.ErrnoException;
    return signal.aborted ? 'timeout' : (code ?? message);
  } finally {
    socket.destroy();
  }
}

const shortBytes = 100;
/** Several, because a single one may be lost. */
const datagrams = 3;

async function tryUdp(port: Port, probing: Probing): Promise<Outcome['udp']> {
  const [short, long] = await Promise.all([shortBytes, pathBytes].map((bytes) => responds(port, bytes, probing)));
  return long === true ? 'all' : short === true ? 'short' : 'none';
}

async function responds(
  { role, host, port }: Port,
  bytes: number,
  { timeoutMs, ...wrapping }: Probing,
): Promise<boolean> {
  // Not connected, because a host with several addresses may respond from another one.
  const socket = createSocket(isIPv6(host) ? 'udp6' : 'udp4');
  try {
    const heard = once(socket, 'message', { signal: AbortSignal.timeout(timeoutMs) });
    const datagram = role === 'swim' ? pingOf(bytes, wrapping) : probeDatagram(bytes, wrapping.keyring);
    for (let count = 0; count < datagrams; count++) socket.send(datagram, port, host);
    await heard;
    return true;
  } catch {
    return false;
  } finally {
    socket.close();
  }
}

// A memberlist ping for any member: type 0, then a MessagePack map {SeqNo: 1, Node: "", Pad: bytes}. Members ignore the
// last field, whose length follows in two bytes.
const pingHead = Buffer.from('\u0000\u0083\u00A5SeqNo\u0001\u00A4Node\u00A0\u00A3Pad\u00C5', 'latin1');

function pingOf(bytes: number, wrapping: Omit<Probing, 'timeoutMs'>): Uint8Array {
  const ping = Buffer.alloc(Math.max(bytes - datagramOverheadBytes(wrapping), pingHead.length + 2));
  pingHead.copy(ping);
  ping.writeUInt16BE(ping.length - pingHead.length - 2, pingHead.length);
  return sealDatagram([ping], wrapping);
}

function findingsOf(outcome: Outcome, probing: Probing): readonly Finding[] {
  const where = `${formatAddress(outcome.host, outcome.port)} (${outcome.role})`;
  const tcp = tcpFinding(where, outcome, probing);
  return outcome.udp === undefined ? [tcp] : [tcp, udpFinding(where, outcome, probing)];
}

function tcpFinding(where: string, { role, tcp, udp = 'none', isListed }: Outcome, { timeoutMs }: Probing): Finding {
  if (tcp === 'open') return ok('peer-tcp', `TCP reaches ${where}.`);
  const message = `TCP to ${where}: ${tcp === 'timeout' ? `no response within ${timeoutMs} ms` : tcp}.`;
  const allow = 'Allow TCP to this port on the peer.';
  if (role === 'gms' && udp === 'all') {
    return warning('peer-tcp', message, `Without it, the multicast group is slower. ${allow}`);
  }
  if (isListed) return problem('peer-tcp', message, `${allow} If it has another address, start it with --advertise.`);
  if (tcp === 'timeout' || udp !== 'none') {
    return problem('peer-tcp', message, `Probably a firewall stops it. ${allow}`);
  }
  if (tcp === 'ECONNREFUSED') {
    return problem('peer-tcp', message, 'Is the peer running, and is this the port of its --bind?');
  }
  return problem('peer-tcp', message, 'Check the route to the peer, and whether both use IPv4 or both IPv6.');
}

function udpFinding(where: string, { udp, isListed }: Outcome, { timeoutMs, keyring, label }: Probing): Finding {
  if (udp === 'all') return ok('peer-udp', `UDP reaches ${where}, also with ${pathBytes} bytes.`);
  if (udp === 'short') {
    return problem(
      'peer-udp',
      `UDP to ${where}: it responded to a short datagram, but not to one of ${pathBytes} bytes.`,
      'The network drops long datagrams. Increase the MTU of the tunnel to 1280, or find it with tracepath and lower the setting host.network.datagramBytesMax on all nodes.',
    );
  }
  const message = `UDP to ${where}: no response within ${timeoutMs} ms.`;
  const allow = 'Allow UDP to this port on the peer, both ways.';
  // A peer that has sent its list runs, and has the same key and label.
  if (isListed) return problem('peer-udp', message, allow);
  const key = keyring === undefined ? 'a cluster key: give it in --key-file' : 'another cluster key';
  const other = label === undefined ? 'a label (give it in --label)' : 'another label';
  return warning(
    'peer-udp',
    message,
    `${allow} A peer does not respond either if it is frozen, has ${other}, or has ${key}.`,
  );
}

/** HTTP dates have whole seconds. */
const skewMsMax = 2_000;

/** Compares a peer's clock with the local one, by the `Date` header of the peer's HTTP API, if it can be reached. */
export async function checkSkew(host: string, swimPort: number, timeoutMs: number): Promise<Finding> {
  const where = formatAddress(host, swimPort + httpOffset);
  const response = (await fetchDate(`http://${where}`, timeoutMs)) ?? (await fetchDate(`https://${where}`, timeoutMs));
  if (response === undefined) {
    return ok('clock-skew', `The HTTP API at ${where} is not reachable, so its clock is not compared.`);
  }
  // The header was created during the request, and was rounded down to a second.
  const early = response.sentAt - (response.theirMs + 1_000);
  const late = response.theirMs - response.heardAt;
  const skewMs = Math.max(0, early, late);
  if (skewMs <= skewMsMax) return ok('clock-skew', `The clock of ${where} agrees with ours within two seconds.`);
  return warning(
    'clock-skew',
    `The clock of ${where} is ${late > early ? 'ahead of' : 'behind'} ours by ${Math.round(skewMs / 1_000)} s.`,
    'Synchronize both with: timedatectl set-ntp true. Certificates, sessions and logs depend on the clock.',
  );
}

/** The time in the response of a node, and when it was asked and heard. */
function fetchDate(url: string, timeoutMs: number) {
  return new Promise<{ theirMs: number; sentAt: number; heardAt: number } | undefined>((resolve) => {
    const sentAt = Date.now();
    // The certificate need not be checked, because the request has no secrets, and only the time is read.
    const options = { timeout: timeoutMs, rejectUnauthorized: false };
    const request = httpModule(url).request(`${url}/livez`, options, ({ headers }) => {
      const theirMs = Date.parse(headers.date ?? '');
      request.destroy();
      resolve(Number.isNaN(theirMs) ? undefined : { theirMs, sentAt, heardAt: Date.now() });
    });
    request.on('timeout', () => request.destroy());
    request.on('error', () => resolve(undefined));
    request.on('close', () => resolve(undefined));
    request.end();
  });
}
