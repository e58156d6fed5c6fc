import { readFile } from 'node:fs/promises';
import { BlockList, isIP } from 'node:net';
import { networkInterfaces, type NetworkInterfaceInfo } from 'node:os';
import {
  defined,
  formatAddress,
  parseAddress,
  tryParseAddress,
  type Address,
  type Logger,
  type Random,
  type Streams,
} from '@grp/core';
import { fnv1a } from '@grp/core/wire';
import { sealStreams, type Faults, type FaultSettings, type Network } from '@grp/transport-udp';
import { isLoopback } from './http/sockets.ts';
import type { HostContext, ResolvedOptions } from './options.ts';
import type { HostParts, RolePort } from './ports.ts';
import { sharePort } from './shared-port.ts';

/** The faults of a node, as the HTTP API shows them. */
export interface NodeFaults extends FaultSettings {
  /** Addresses that are blocked in both directions. */
  readonly block: readonly Address[];
}

/** A change of the faults. `block` replaces the whole list. */
export type FaultChange = Partial<FaultSettings> & { readonly block?: readonly string[] | undefined };

/** The faults of all networks of a node, which are changed together. */
export class FaultSet {
  readonly #controls: readonly Faults[];
  #blocked: readonly Address[] = [];

  constructor(controls: readonly Faults[]) {
    this.#controls = controls;
  }

  get(): NodeFaults {
    const none = { loss: 0, lossIncoming: 0, delayMs: 0, delayJitterMs: 0, duplicate: 0 };
    return { ...(this.#controls[0]?.get() ?? none), block: this.#blocked };
  }

  /** Changes only the given faults. @throws GrpError ADDRESS_INVALID, CONFIG_INVALID; then nothing has changed */
  set({ block, ...settings }: FaultChange): void {
    const wanted = block?.map((text) => {
      const { host, port } = parseAddress(text);
      return formatAddress(host, port);
    });
    for (const control of this.#controls) control.set(settings);
    if (wanted === undefined) return;
    // An address that stays blocked must not be reachable in between. So everything is unblocked only if an address was
    // removed from the list.
    const heals = this.#blocked.some((address) => !wanted.includes(address));
    for (const control of this.#controls) {
      if (heals) control.unblock();
      control.block(wanted);
    }
    this.#blocked = [...new Set(wanted)];
  }
}

/** The ports that a host has opened for its roles. */
export type Networks = Awaited<ReturnType<typeof openNetworks>>;

/** Opens the port of each role, with fault injection. If one fails, closes those that were opened before. */
export async function openNetworks(options: ResolvedOptions, parts: HostParts) {
  const opened = new Map<string, Network>();
  const controls: Faults[] = [];
  const status: Streams[] = [];
  const close = async (): Promise<void> => {
    await Promise.all([...opened.values()].map((network) => network.close()));
  };
  try {
    const advertised = await advertisedHosts(options);
    for (const [role, port] of options.ports) {
      if (port.isOpenedByRole === true) continue;
      const network = await openOne(options, parts, role, { ...port, advertised });
      const shared = port.answersStatus === true ? sharePort(network.streams, parts.clock) : undefined;
      opened.set(role, shared === undefined ? network : { ...network, streams: shared.role });
      controls.push(network.faults);
      if (shared !== undefined) status.push(shared.status);
    }
  } catch (cause) {
    await close();
    throw cause;
  }
  const ports = Object.fromEntries([...opened].map(([role, { bound }]) => [role, parseAddress(bound).port]));
  for (const [role, { isOpenedByRole }] of options.ports) {
    if (isOpenedByRole === true && options.portOf(role) !== 0) ports[role] = options.portOf(role);
  }
  const [first] = opened.values();
  if (first !== undefined) warnOfAdvertised(parseAddress(first.self).host, options.seeds, options.logger);
  return {
    /** The network of a role; for a role without one, that of raft. */
    of: (role: string): Network | undefined => opened.get(role) ?? opened.get('raft'),
    /** The default name of the node: the advertised host and the first port, such as `10.0.0.1-7946`. */
    defaultName: (first?.self ?? 'node').replaceAll(/[^A-Za-z0-9.]+/g, '-').replace(/^-/, ''),
    status,
    ports,
    faults: new FaultSet(controls),
    close,
  };
}

/** The same streams, encrypted if the cluster has a key. Then only nodes with this key can use them. */
export function encrypted(
  { options: { keyring, handshakes }, clock, logger }: Pick<HostContext, 'options' | 'clock' | 'logger'>,
  streams: Streams,
): Streams {
  return keyring === undefined ? streams : sealStreams({ streams, keyring, clock, logger, ...handshakes });
}

type AdvertisedHosts = Readonly<Record<string, string | undefined>>;

/**
 * The advertised host for sockets that listen on all addresses, by bind address. It is the same for all roles. Empty if
 * the user has set it, or if no role listens on all addresses.
 */
async function advertisedHosts({ given, ports, hostOf, seeds, logger }: ResolvedOptions): Promise<AdvertisedHosts> {
  const wildcards = new Set(
    [...ports.keys()].map((role) => hostOf(role)).filter((host) => host === '0.0.0.0' || host === '::'),
  );
  const hosts: Record<string, string | undefined> = {};
  if (given.advertise !== undefined) return hosts;
  for (const bound of wildcards) {
    const chosen = await reachableHost(bound, seeds);
    if (chosen === undefined) continue; // the network then reports the missing address
    hosts[bound] = chosen.host;
    const hint = 'If the other hosts do not reach this address, say which one they do: --advertise HOST:PORT';
    logger.log('info', 'node.advertised', { address: chosen.host, link: chosen.link, because: chosen.why, hint });
  }
  return hosts;
}

/** The host at which others are likely to reach a socket that listens on all addresses. Undefined: there is no network. */
export async function reachableHost(bound: string, seeds: readonly string[] = []) {
  const family = bound === '::' ? 6 : 4;
  const facts = { interfaces: networkInterfaces(), defaultLink: await defaultLinkOf(family) };
  return chooseAdvertised(family, seeds, facts);
}

async function openOne(
  options: ResolvedOptions,
  parts: HostParts,
  name: string,
  role: RolePort & { readonly advertised: AdvertisedHosts },
) {
  const { given, logger, hostOf, portOf } = options;
  const { offset, connects = false, streams } = role;
  const { allow, loss, delayMs, duplicate, seed } = given;
  const chance = seed === undefined ? parts.random : faultRandom(`${seed}/${given.name ?? ''}`);
  const chosen = role.advertised[hostOf(name)];
  const advertise = chosen === undefined ? shifted(given.advertise, offset) : formatAddress(chosen, 0);
  const network = await parts.openNetwork({
    bind: formatAddress(hostOf(name), portOf(name)),
    advertise,
    allow,
    connect: connects,
    ...streams,
    ...defined(given.network ?? {}),
    clock: parts.clock,
    logger,
  });
  try {
    const faults = { ...defined(given.faults ?? {}), ...defined({ loss, delayMs, duplicate }) };
    return parts.injectFaults(network, { clock: parts.clock, random: chance.fork(`faults-${offset}`), ...faults });
  } catch (cause) {
    await network.close(); // a fault setting is out of bounds
    throw cause;
  }
}

/** The advertised address of a role. If the user has given a port, the role's offset is added. */
function shifted(advertise: string | undefined, offset: number): string | undefined {
  if (advertise === undefined || offset === 0) return advertise;
  const parsed = tryParseAddress(advertise);
  return parsed === undefined ? advertise : formatAddress(parsed.host, parsed.port + offset);
}

/**
 * Bridges of containers and virtual machines. Each host has its own, with the same addresses, so other hosts cannot
 * reach them.
 */
const bridge = /^(?:docker|br-|podman|cni|virbr|lxcbr|lxdbr|vmnet|vboxnet|flannel|cali|veth|kube-|nerdctl)/i;
// A link-local address needs the name of an interface, which differs from host to host.
const linkLocal = /^(?:fe[89ab]|169\.254\.)/i;

/** Whether this interface belongs to containers or virtual machines of this host. */
export function isBridge(link: string): boolean {
  return bridge.test(link);
}

/**
 * The address to advertise if the sockets listen on all addresses. The first choice is one in the network of a seed,
 * then the one of the default route, then the first that belongs to no container bridge. Undefined: there is only
 * loopback.
 */
export function chooseAdvertised(
  family: 4 | 6,
  seeds: readonly string[],
  facts: {
    readonly interfaces: Readonly<Record<string, readonly NetworkInterfaceInfo[] | undefined>>;
    /** The interface of the default route; undefined if unknown. */
    readonly defaultLink: string | undefined;
  },
) {
  const { interfaces, defaultLink } = facts;
  const usable = Object.entries(interfaces).flatMap(([link, addresses = []]) =>
    addresses
      .filter((one) => one.family === `IPv${family}` && !one.internal && !linkLocal.test(one.address))
      .map(({ address, cidr }) => ({ host: address, link, cidr })),
  );
  const hosts = seeds.flatMap((seed) => tryParseAddress(seed, 1)?.host ?? []).filter((host) => isIP(host) === family);
  const near = usable.find(({ cidr, host }) => hosts.some((seed) => seed !== host && isInside(seed, cidr)));
  if (near !== undefined) return { host: near.host, link: near.link, why: 'the network of a seed' };
  const routed = usable.find(({ link }) => link === defaultLink);
  if (routed !== undefined) return { host: routed.host, link: routed.link, why: 'the default route' };
  const best = usable.find(({ link }) => !isBridge(link)) ?? usable[0];
  if (best === undefined) return undefined;
  const why = usable.length === 1 ? 'the only one' : 'the first that is no bridge';
  return { host: best.host, link: best.link, why };
}

/** Reads the interface of the default route from the files of Linux. */
async function defaultLinkOf(family: 4 | 6): Promise<string | undefined> {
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

/**
 * Logs a warning if other hosts cannot reach an address, because it is loopback or a container bridge. Only seeds with
 * IP addresses show that there are other hosts.
 */
export function warnOfAdvertised(host: string, seeds: readonly string[], logger: Logger): void {
  const others = seeds.flatMap((seed) => tryParseAddress(seed, 1)?.host ?? []);
  const elsewhere = others.filter((seed) => isIP(seed) !== 0 && !isLoopback(seed) && seed !== host);
  if (elsewhere.length === 0) return;
  const hint = 'Give an address of this host that the other hosts reach: --bind HOST:PORT, or --advertise HOST:PORT.';
  if (isLoopback(host)) {
    const problem = 'Only this host reaches a loopback address, and the seeds are on other hosts.';
    logger.log('warn', 'node.advertised-loopback', { address: host, problem, hint });
    return;
  }
  for (const [link, addresses = []] of Object.entries(networkInterfaces())) {
    const own = addresses.find(({ address }) => address === host);
    if (own === undefined || !isBridge(link) || elsewhere.some((seed) => isInside(seed, own.cidr))) continue;
    const problem = `This is the address of ${link}, which only containers of this host reach.`;
    logger.log('warn', 'node.advertised-bridge', { address: host, problem, hint });
  }
}

function isInside(host: string, cidr: string | null): boolean {
  const [network = '', bits = ''] = cidr?.split('/') ?? [];
  const family = isIP(network);
  if (family === 0) return false;
  const list = new BlockList();
  list.addSubnet(network, Number(bits), family === 6 ? 'ipv6' : 'ipv4');
  return list.check(host, family === 6 ? 'ipv6' : 'ipv4');
}

/**
 * Random numbers that depend only on a text, for faults that must be the same in the next run. Never use them for keys,
 * names or timers.
 */
export function faultRandom(seed: string): Random {
  let state = hash(seed);
  return {
    // mulberry32 (Tommy Ettinger).
    nextU32() {
      state = (state + 0x6d2b79f5) | 0;
      let mixed = Math.imul(state ^ (state >>> 15), state | 1);
      mixed ^= mixed + Math.imul(mixed ^ (mixed >>> 7), mixed | 61);
      return (mixed ^ (mixed >>> 14)) >>> 0;
    },
    fork: (label) => faultRandom(`${seed}/${label}`),
  };
}

/** FNV-1a (Fowler, Noll, Vo) with the final mix of MurmurHash3, so that similar seeds give different sequences. */
function hash(text: string): number {
  let value = fnv1a(text);
  value = Math.imul(value ^ (value >>> 16), 0x85ebca6b);
  value = Math.imul(value ^ (value >>> 13), 0xc2b2ae35);
  return value ^ (value >>> 16);
}
