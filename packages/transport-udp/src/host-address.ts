// Chooses the address at which other hosts reach this one. Nodes, messengers and single sockets all use it.
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { BlockList, isIP } from 'node:net';
/** @ts-ignore: a browser project reads this declaration without the types of Node.js. */
import { networkInterfaces, type NetworkInterfaceInfo } from 'node:os';
import { isLoopback } from '@grp/core/edge';
import { canonicalHost, type Family } from './endpoints.ts';

/** What this host knows about its networks. Tests replace it. */
export interface HostFacts {
  readonly interfaces: () => Readonly<Record<string, readonly NetworkInterfaceInfo[] | undefined>>;
  /** The source address of packets to this IP address; undefined: there is no route. */
  readonly sourceTo: (host: string) => Promise<string | undefined>;
  /** The interface of the default route; undefined if unknown. */
  readonly defaultLink: (family: Family) => Promise<string | undefined>;
}

/** What is known about the hosts that must reach this one. */
export interface HostWishes {
  readonly family: Family;
  /** The address by which they know this host. */
  readonly kept?: string | undefined;
  /**
   * Their IP addresses, which may include this host. Called only if there is a choice, because it may look up names.
   * Without it, routes do not count.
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

/** As `networkInterfaces` of Node.js. Empty: a sandbox forbids this query. */
export function systemInterfaces(read = networkInterfaces): ReturnType<HostFacts['interfaces']> {
  try {
    return read();
  } catch {
    return {};
  }
}

const systemFacts: HostFacts = { interfaces: systemInterfaces, sourceTo, defaultLink };
/** A name with more addresses has them in the same few networks. */
const routesMax = 8;

/**
 * The address to advertise for a socket that listens on all addresses, with the reason as a clause. Undefined: this host
 * has only loopback in this family.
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
    if (source !== listed && source.link === listed?.link) break; // the others know a second address of that interface
    return { ...source, because: `the route to ${host} uses it` };
  }
  if (listed !== undefined) return { ...listed, because: 'it is among the seeds' };
  const link = peers && (await facts.defaultLink(family));
  const routed = usable.find((own) => own.link === link);
  if (routed !== undefined) return { ...routed, because: 'the default route uses it' };
  return { ...first, because: 'it is the first address of this host' };
}

// A link-local address needs the name of an interface, which differs from host to host.
const linkLocal = /^(?:fe[89ab]|169\.254\.)/i;

/** The addresses of this host that other hosts may reach. */
export function hostAddresses({ interfaces }: Pick<HostFacts, 'interfaces'> = systemFacts): readonly HostAddress[] {
  return Object.entries(interfaces()).flatMap(([link, addresses = []]) =>
    addresses
      .filter(({ address, internal }) => !internal && !linkLocal.test(address))
      .map(({ address, cidr }) => ({ host: address, link, cidr })),
  );
}

/** Whether this IP address belongs to this host. */
export function isOwnHost(host: string): boolean {
  const own = Object.values(systemInterfaces()).flatMap((addresses) => addresses ?? []);
  return isLoopback(host) || own.some(({ address }) => address === canonicalHost(host.replace(/%.*/, '')));
}

/**
 * Bridges of containers and virtual machines. Each host has its own, with the same addresses, so other hosts cannot
 * reach them.
 */
const bridge = /^(?:docker|br-|podman|cni|virbr|lxcbr|lxdbr|vmnet|vboxnet|flannel|cali|veth|kube-|nerdctl)/i;

/** Whether this interface belongs to containers or virtual machines of this host. */
export function isBridge(link: string): boolean {
  return bridge.test(link);
}

/** Whether an IP address is in the network of an address of this host. */
export function isInNetwork(host: string, { cidr }: HostAddress): boolean {
  const [network = '', bits = ''] = cidr?.split('/') ?? [];
  if (isIP(network) === 0) return false;
  const family = isIP(network) === 6 ? 'ipv6' : 'ipv4';
  const list = new BlockList();
  list.addSubnet(network, Number(bits), family);
  return list.check(host, family);
}

/** Connecting a UDP socket asks the system for the route, and sends nothing. */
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

/** Reads the interface of the default route from the files of Linux. */
async function defaultLink(family: Family): Promise<string | undefined> {
  const text = await readFile(family === 4 ? '/proc/net/route' : '/proc/net/ipv6_route', 'utf8').catch(() => '');
  const routes = text.split('\n').map((line) => line.trim().split(/\s+/));
  if (family === 4) {
    // Interface, destination, gateway, flags, references, use, metric, mask …
    const defaults = routes.filter(([, destination, , , , , , mask]) => isZero(destination) && isZero(mask));
    return defaults.toSorted((a, b) => Number(a[6]) - Number(b[6]))[0]?.[0];
  }
  // Destination, its length, source, its length, next hop, metric, references, use, flags, interface.
  const defaults = routes.filter(([to, bits, , , , , , , , link]) => isZero(to) && isZero(bits) && link !== 'lo');
  return defaults.toSorted((a, b) => Number.parseInt(a[5] ?? '', 16) - Number.parseInt(b[5] ?? '', 16))[0]?.[9];
}

function isZero(hex: string | undefined): boolean {
  return hex !== undefined && /^0+$/.test(hex);
}
