// Chooses the address that this host advertises to others. A socket bound to `0.0.0.0` or `[::]` listens on all of the
// host's addresses, but peers must be told a single one. A host often has several (a LAN, a VPN, a Docker bridge), and
// the peers may be unable to reach some of them.
//
// `openNetwork`, the node in @grp/host and the messenger all call `chooseHostAddress`. In this file, a "link" is the
// name of a network interface, such as `eth0`.
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { BlockList, isIP } from 'node:net';
/** @ts-ignore: a browser project reads this declaration without the types of Node.js. */
import { networkInterfaces, type NetworkInterfaceInfo } from 'node:os';
import { isLoopback } from '@grp/core/internal';
import { canonicalHost, type Family } from './endpoints.ts';

/** The queries about this host's interfaces and routes. Tests replace them. */
export interface HostFacts {
  readonly interfaces: () => Readonly<Record<string, readonly NetworkInterfaceInfo[] | undefined>>;
  /** Returns the source address that packets to this IP address would have, or undefined if there is no route. */
  readonly sourceTo: (host: string) => Promise<string | undefined>;
  /** Returns the interface of the default route, or undefined if it is unknown. */
  readonly defaultLink: (family: Family) => Promise<string | undefined>;
}

/** What is known about the hosts that must reach this one. */
export interface HostWishes {
  readonly family: Family;
  /** The address that this host has advertised before, and by which the peers therefore know it. */
  readonly kept?: string | undefined;
  /**
   * Returns the peers' IP addresses, typically from a list of seeds, which may include this host itself. It may have to
   * look up names, so it is called only if there is a choice to make. If it is omitted, routes are not consulted, not
   * even the default route.
   */
  readonly peers?: (() => Promise<readonly string[]>) | undefined;
}

/** An address of this host. */
export interface HostAddress {
  readonly host: string;
  /** The name of its interface. */
  readonly link: string;
  /** Its network, such as `10.0.0.5/24`. */
  readonly cidr: string | null;
}

/** Like `networkInterfaces` of Node.js, but returns no interfaces if a sandbox forbids the query. */
export function systemInterfaces(read = networkInterfaces): ReturnType<HostFacts['interfaces']> {
  try {
    return read();
  } catch {
    return {};
  }
}

const systemFacts: HostFacts = { interfaces: systemInterfaces, sourceTo, defaultLink };
/**
 * The maximum number of peers whose route is checked. Further peers are likely to be in the same few networks, so their
 * routes would add nothing.
 */
const routesMax = 8;

/**
 * Chooses the address to advertise for a socket that listens on all addresses. The first rule that applies wins:
 * 1. The host's only usable address in this family.
 * 2. The address that it has advertised before (`kept`), if it still has that address.
 * 3. The source address of the route to a peer, unless rule 4 gives another address of the same interface. Peers in one
 *    of this host's own networks are tried first.
 * 4. An address of this host that appears among the peers, unless it belongs to a bridge (see `bridge`).
 * 5. The address of the interface that has the default route.
 * 6. The first address, preferably one that does not belong to a bridge.
 *
 * `because` names the rule, as a clause for messages to the user. Returns undefined if the host has only loopback and
 * link-local addresses in this family.
 */
export async function chooseHostAddress(
  { family, kept, peers }: HostWishes,
  facts: HostFacts = systemFacts,
): Promise<(HostAddress & { readonly because: string }) | undefined> {
  const usable = hostAddresses(facts).filter(({ host }) => isIP(host) === family);
  const find = (host: string | undefined): HostAddress | undefined => usable.find((one) => one.host === host);
  const [first] = [...usable.filter(({ link }) => !isBridge(link)), ...usable];
  if (first === undefined) return undefined;
  if (usable.length === 1) return { ...first, because: `it is the only IPv${family} address of this host` };
  const known = find(kept);
  if (known !== undefined) return { ...known, because: 'the cluster knows this node by it' };

  const hosts = ((await peers?.()) ?? []).filter((host) => isIP(host) === family && !isLoopback(host));
  const others = hosts.filter((host) => find(host) === undefined);
  const near = others.filter((host) => usable.some((own) => isInNetwork(host, own)));
  const listed = hosts.map(find).find((own) => own !== undefined && !isBridge(own.link));
  for (const host of [...new Set([...near, ...others])].slice(0, routesMax)) {
    const source = find(await facts.sourceTo(host));
    if (source === undefined) continue;
    // The route's interface has a second address, and the seeds name that one. Prefer it, because the peers know it.
    if (source !== listed && source.link === listed?.link) break;
    return { ...source, because: `the route to ${host} uses it` };
  }
  if (listed !== undefined) return { ...listed, because: 'it is among the seeds' };
  const link = peers && (await facts.defaultLink(family));
  const routed = usable.find((own) => own.link === link);
  if (routed !== undefined) return { ...routed, because: 'the default route uses it' };
  return { ...first, because: 'it is the first address of this host' };
}

// A link-local address is usable only together with an interface name, which differs from host to host.
const linkLocal = /^(?:fe[89ab]|169\.254\.)/i;

/** Returns this host's addresses, except for loopback and link-local ones. */
export function hostAddresses({ interfaces }: Pick<HostFacts, 'interfaces'> = systemFacts): readonly HostAddress[] {
  return Object.entries(interfaces()).flatMap(([link, addresses = []]) =>
    addresses
      .filter(({ address, internal }) => !internal && !linkLocal.test(address))
      .map(({ address, cidr }) => ({ host: address, link, cidr })),
  );
}

/** Returns the IP addresses of all interfaces, including loopback, or none if a sandbox forbids the query. */
export function interfaceAddresses(): readonly string[] {
  return Object.values(systemInterfaces()).flatMap((link = []) => link.map(({ address }) => address));
}

/** Whether this IP address belongs to this host. */
export function isOwnHost(host: string): boolean {
  return isLoopback(host) || interfaceAddresses().some((address) => address === canonicalHost(host.replace(/%.*/, '')));
}

/**
 * Matches the interface names of the bridges that containers and virtual machines use. Every host has its own bridges,
 * with the same addresses, so other hosts cannot reach them.
 */
const bridge = /^(?:docker|br-|podman|cni|virbr|lxcbr|lxdbr|vmnet|vboxnet|flannel|cali|veth|kube-|nerdctl)/i;

/** Whether this interface belongs to containers or virtual machines of this host. */
export function isBridge(link: string): boolean {
  return bridge.test(link);
}

/** Whether `host` is in the same subnet as the given address of this host. */
export function isInNetwork(host: string, { cidr }: HostAddress): boolean {
  const [network = '', bits = ''] = cidr?.split('/') ?? [];
  if (isIP(network) === 0) return false;
  const family = isIP(network) === 6 ? 'ipv6' : 'ipv4';
  const list = new BlockList();
  list.addSubnet(network, Number(bits), family);
  return list.check(host, family);
}

/**
 * Finds the source address for packets to `host`. Connecting a UDP socket makes the system choose a route without
 * sending anything, so the port is arbitrary.
 */
async function sourceTo(host: string): Promise<string | undefined> {
  const socket = createSocket(isIP(host) === 6 ? 'udp6' : 'udp4');
  try {
    socket.connect(9, host);
    await once(socket, 'connect');
    return socket.address().address;
  } catch {
    return undefined;
  } finally {
    socket.close();
  }
}

/** Reads the interface of the default route with the lowest metric from Linux's /proc. Returns undefined elsewhere. */
async function defaultLink(family: Family): Promise<string | undefined> {
  const text = await readFile(family === 4 ? '/proc/net/route' : '/proc/net/ipv6_route', 'utf8').catch(() => '');
  const routes = text.split('\n').map((line) => line.trim().split(/\s+/));
  if (family === 4) {
    // The columns: interface, destination, gateway, flags, references, use, metric, mask …
    const defaults = routes.filter(([, destination, , , , , , mask]) => isZero(destination) && isZero(mask));
    return defaults.toSorted((a, b) => Number(a[6]) - Number(b[6]))[0]?.[0];
  }
  // The columns: destination, its length, source, its length, next hop, metric, references, use, flags, interface.
  const defaults = routes.filter(([to, bits, , , , , , , , link]) => isZero(to) && isZero(bits) && link !== 'lo');
  return defaults.toSorted((a, b) => Number.parseInt(a[5] ?? '', 16) - Number.parseInt(b[5] ?? '', 16))[0]?.[9];
}

function isZero(hex: string | undefined): boolean {
  return hex !== undefined && /^0+$/.test(hex);
}
