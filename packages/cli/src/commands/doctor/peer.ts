// The checks of `grp doctor --peer`, which find out whether this machine can reach another node.
//
// A node runs several services ("roles"), each on its own port. By default, that port is at a fixed offset from the
// base port, on which the role swim listens. `checkPeer` resolves the peer's name, and then:
// - Asks the peer for its member list, which says which roles it runs and on which ports. If that fails, it assumes the
//   default ports of all roles.
// - Opens a TCP connection to each port. If the role uses UDP, it also sends short and long datagrams, to tell a
//   blocked port from a path that drops only long datagrams.
// - Meanwhile compares the peer's clock with ours, using the `Date` header of its HTTP API.
//
// The swim role speaks the protocol of HashiCorp's memberlist. Its messages are encrypted with the cluster's key, if
// there is one, and carry the cluster's "label", a name that keeps different clusters apart. The code calls these two
// settings the `wrapping` of a message.
import { createSocket } from 'node:dgram';
import { lookup } from 'node:dns/promises';
import { once } from 'node:events';
import { connect, isIPv6 } from 'node:net';
import { formatAddress, Keyring, systemRandom, type HostPort } from '@grp/core';
import { parseAddress, tryParseAddress } from '@grp/core/internal';
import { probeDatagram } from '@grp/link/internal';
import { decodeTags, encodeStream, isMalformed, sealDatagram, StreamReader } from '@grp/memberlist-wire';
import { datagramOverheadBytes } from '@grp/memberlist-wire/internal';
import { roles } from '@grp/node';
import { httpOffset } from '@grp/node/internal';
import { httpModule } from '@grp/node/api';
import { portOfRole } from '@grp/host/api';
import { nodeAead } from '@grp/transport-udp';
import { pathBytes } from '@grp/transport-udp/internal';
import { ok, problem, warning, type Finding } from './finding.ts';

/** The roles that listen on the address in `--bind`. */
const probedRoles = ['swim', 'gms', 'tracker', 'raft', 'chat', 'dfs'] as const;

/** One port of the peer. */
interface Port extends HostPort {
  readonly role: (typeof probedRoles)[number];
  /** Whether the port comes from the peer's member list. If not, it is a guess, and the peer may not run this role. */
  readonly isListed: boolean;
}

/** The settings of all probes. The peer ignores swim messages unless `keyring` and `label` match its own. */
interface Probing {
  readonly timeoutMs: number;
  readonly keyring: Keyring | undefined;
  readonly label: string | undefined;
}

/** The result of probing a port. */
interface Outcome extends Port {
  /** `open`, `timeout`, or the code of an error. */
  readonly tcp: string;
  /** Which sizes of datagram got a response. It is undefined if the role does not use UDP. */
  readonly udp: 'all' | 'short' | 'none' | undefined;
}

/**
 * Checks a peer's name, the ports of its roles, and its clock.
 * @param text the peer's host and base port, as given in `--peer`
 * @param family the IP version of this node's own address
 */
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
    const addresses = await lookup(name, { all: true });
    // Prefer an address of our own IP version, because that is what a node would use.
    host = (addresses.find((one) => one.family === family) ?? addresses[0])?.address ?? name;
  } catch {
    return [problem('peer-name', `${name} has no address.`, 'Check the name, or use the IP address.')];
  }
  const keyring = key && new Keyring({ aead: nodeAead(), random: systemRandom(), keys: [key] });
  const probing = { timeoutMs, keyring, label };
  return (await Promise.all([checkRoles({ host, port }, probing), checkSkew(host, port, timeoutMs)])).flat();
}

/** Probes the port of each role, and reports on the roles that the peer lists or that show a sign of life. */
async function checkRoles(base: HostPort, probing: Probing): Promise<readonly Finding[]> {
  const defaultPorts = probedRoles
    .map((role) => ({ role, host: base.host, port: base.port + roles[role].offset, isListed: false }))
    .filter(({ port }) => port <= 65_535);
  const ports = (await listedPorts(base, probing)) ?? defaultPorts;
  const outcomes = await Promise.all(ports.map((port) => tryPort(port, probing)));
  const isThere = ({ isListed, tcp, udp = 'none' }: Outcome): boolean => isListed || tcp === 'open' || udp !== 'none';
  const present = outcomes.filter(isThere);

  // If nothing responds, report only the base port, instead of repeating the same problem for every role.
  if (present.length === 0) return outcomes.slice(0, 1).flatMap((outcome) => findingsOf(outcome, probing));

  // At a guessed port, a refused connection just means that the peer does not run the role. Any other failure could
  // also be a firewall, so it gets a warning.
  const dropped = outcomes.filter((outcome) => !isThere(outcome) && outcome.tcp !== 'ECONNREFUSED');
  const list = dropped.map(({ role, port }) => `${port} (${role})`).join(', ');
  const fix = 'If the peer has one of these roles, allow its port in the firewall.';
  const unclear =
    dropped.length === 0 ? [] : [warning('peer-tcp', `TCP to ${base.host} gets no response at ${list}.`, fix)];
  return [...present.flatMap((outcome) => findingsOf(outcome, probing)), ...unclear];
}

/**
 * Returns the addresses at which other nodes would contact the peer's roles. It reads them from the peer's own entry in
 * its member list, which it requests with a push-pull, memberlist's exchange of full state over TCP. Returns undefined
 * if the peer sends no usable list.
 */
async function listedPorts(base: HostPort, { timeoutMs, ...wrapping }: Probing): Promise<readonly Port[] | undefined> {
  const socket = connect({ ...base, signal: AbortSignal.timeout(timeoutMs) });
  const reader = new StreamReader(wrapping);
  try {
    // Push an empty list, so that the peer's membership does not change.
    socket.write(encodeStream({ type: 'push-pull', join: true, nodes: [], userState: new Uint8Array(0) }, wrapping));
    for await (const bytes of socket) {
      const response = reader.push(bytes as Buffer);
      if (response === undefined) continue;
      if (isMalformed(response) || response.type !== 'push-pull') return undefined;
      // The peer may advertise a different address from the one that we used. In that case, rely on a grp node being
      // the first entry of its own list.
      const self =
        response.nodes.find(({ address }) => address === formatAddress(base.host, base.port)) ?? response.nodes[0];
      const advertised = tryParseAddress(self?.address ?? '');
      if (self === undefined || advertised === undefined) return undefined;
      // A member's tag `ports` has the ports of its other roles, such as `http:7953,raft:7950`.
      const tag = decodeTags(self.meta)?.['ports'];
      return probedRoles.flatMap((role) => {
        const port = role === 'swim' ? advertised.port : portOfRole(tag, role);
        return port === undefined ? [] : { role, host: advertised.host, port, isListed: true };
      });
    }
  } catch {
    // Ignore the error. The caller goes on to probe this port, and reports what is wrong with it.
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

/** The size of the short probe. The long probe has `pathBytes` (1,200), which every network path should carry. */
const shortBytes = 100;
/** How many copies of each probe are sent, because a single one could be lost. */
const datagramCount = 3;

async function tryUdp(port: Port, probing: Probing): Promise<Outcome['udp']> {
  const [short, long] = await Promise.all([shortBytes, pathBytes].map((bytes) => responds(port, bytes, probing)));
  return long === true ? 'all' : short === true ? 'short' : 'none';
}

/** Sends datagrams of this size that the role must respond to, and returns whether any response arrives in time. */
async function responds(
  { role, host, port }: Port,
  bytes: number,
  { timeoutMs, ...wrapping }: Probing,
): Promise<boolean> {
  // Leave the socket unconnected, because a host with several addresses may respond from a different one.
  const socket = createSocket(isIPv6(host) ? 'udp6' : 'udp4');
  try {
    const heard = once(socket, 'message', { signal: AbortSignal.timeout(timeoutMs) });
    // For the other roles, the probe is a packet of a session that does not exist, which they answer with a reset.
    const datagram = role === 'swim' ? pingOf(bytes, wrapping) : probeDatagram(bytes, wrapping.keyring);
    for (let count = 0; count < datagramCount; count++) socket.send(datagram, port, host);
    await heard;
    return true;
  } catch {
    return false;
  } finally {
    socket.close();
  }
}

// The start of a memberlist ping: message type 0, and then the MessagePack map {SeqNo: 1, Node: "", Pad: bytes}. The
// empty `Node` makes any member respond. Members ignore `Pad`, which only fills the ping to the wanted size. `pingOf`
// appends the two-byte length of the padding, and the padding itself.
const pingHead = Buffer.from('\u0000\u0083\u00A5SeqNo\u0001\u00A4Node\u00A0\u00A3Pad\u00C5', 'latin1');

/** Builds a swim ping that is `bytes` long, including the overhead of the label and the encryption. */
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

/** Judges the TCP probe of a port. The UDP result helps to tell a firewall from a peer that is not running. */
function tcpFinding(where: string, { role, tcp, udp = 'none', isListed }: Outcome, { timeoutMs }: Probing): Finding {
  if (tcp === 'open') return ok('peer-tcp', `TCP reaches ${where}.`);
  const message = `TCP to ${where}: ${tcp === 'timeout' ? `no response within ${timeoutMs} ms` : tcp}.`;
  const allow = 'Allow TCP to this port on the peer.';
  // The role gms can fall back to UDP alone, so this is only a warning.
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
  // A peer that sent its member list is running and accepts our key and label, so skip the hints about those.
  if (isListed) return problem('peer-udp', message, allow);
  const key = keyring === undefined ? 'a cluster key: give it in --key-file' : 'another cluster key';
  const other = label === undefined ? 'a label (give it in --label)' : 'another label';
  return warning(
    'peer-udp',
    message,
    `${allow} A peer does not respond either if it is frozen, has ${other}, or has ${key}.`,
  );
}

/** The largest clock difference that gets no warning. It is coarse, because HTTP dates have only whole seconds. */
const skewMsMax = 2_000;

/**
 * Compares the peer's clock with ours, using the `Date` header of its HTTP API. An unreachable API is not a problem.
 */
export async function checkSkew(host: string, swimPort: number, timeoutMs: number): Promise<Finding> {
  if (swimPort + httpOffset > 65_535) {
    return ok(
      'clock-skew',
      `Port ${swimPort} leaves no room for an HTTP API, so the clock of ${host} is not compared.`,
    );
  }
  const where = formatAddress(host, swimPort + httpOffset);
  const response = (await fetchDate(`http://${where}`, timeoutMs)) ?? (await fetchDate(`https://${where}`, timeoutMs));
  if (response === undefined) {
    return ok('clock-skew', `The HTTP API at ${where} is not reachable, so its clock is not compared.`);
  }
  // The peer read its clock at some time between `sentAt` and `heardAt`, and rounded it down to a whole second. So it
  // is behind us by at least `behindMs`, or ahead of us by at least `aheadMs`, if either is positive.
  const behindMs = response.sentAt - (response.theirMs + 1_000);
  const aheadMs = response.theirMs - response.heardAt;
  const skewMs = Math.max(0, behindMs, aheadMs);
  if (skewMs <= skewMsMax) return ok('clock-skew', `The clock of ${where} agrees with ours within two seconds.`);
  return warning(
    'clock-skew',
    `The clock of ${where} is ${aheadMs > behindMs ? 'ahead of' : 'behind'} ours by ${Math.round(skewMs / 1_000)} s.`,
    'Synchronize both with: timedatectl set-ntp true. Certificates, sessions and logs depend on the clock.',
  );
}

/**
 * Returns the time in a node's `Date` header, along with our own time at the request and at the response. Returns
 * undefined if the request fails or the header is missing.
 */
function fetchDate(url: string, timeoutMs: number) {
  return new Promise<{ theirMs: number; sentAt: number; heardAt: number } | undefined>((resolve) => {
    const sentAt = Date.now();
    // It is safe to skip the certificate check, because the request contains no secrets and we only read the time.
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
