// Converts between grp's `Address` strings (`host:port`) and the separate host and port that sockets use. `Endpoints`
// does this for destinations. `Origins` does it for the senders of incoming traffic, and also applies the allow-list
// (the option `allow`). Both can run for every datagram, so they cache their results.
import { isIP, SocketAddress, BlockList } from 'node:net';
import { formatAddress, type Address } from '@grp/core';
import { tryParseAddress } from '@grp/core/internal';
import { networkError } from './errors.ts';

/** Which Internet protocol an address belongs to. */
export type Family = 4 | 6;

/** An IP address and a port, ready for a socket. */
export interface Endpoint {
  /** An IP address, never a name. */
  readonly host: string;
  /** 1 … 65,535. */
  readonly port: number;
  readonly family: Family;
}

// Bounds the caches of `Endpoints` and `Origins`. A full cache is simply cleared, so an attacker who sends from many
// addresses causes some extra work but cannot exhaust memory.
const cachedMax = 4_096;

/** Returns the canonical form of an IP address (`::1` instead of `0:0:0:0:0:0:0:1`); undefined for a host name. */
export function canonicalHost(host: string): string | undefined {
  const family = isIP(host);
  if (family !== 6) return family === 4 ? host : undefined;
  const zoneAt = host.indexOf('%');
  const [plain, zone] = zoneAt < 0 ? [host, ''] : [host.slice(0, zoneAt), host.slice(zoneAt)];
  return new SocketAddress({ address: plain, family: 'ipv6' }).address + zone;
}

/** True for `0.0.0.0` and `::`, which stand for all addresses. */
export function isWildcard(host: string): boolean {
  return host === '0.0.0.0' || canonicalHost(host) === '::';
}

/** Converts addresses to endpoints and caches them, so that a send need not parse them. */
export class Endpoints {
  readonly #known = new Map<Address, Endpoint>();

  /** Returns undefined if the address is malformed, its host is not an IP address, or its port is 0. */
  find(address: Address): Endpoint | undefined {
    const known = this.#known.get(address);
    if (known !== undefined) return known;
    const parsed = tryParseAddress(address);
    const family = parsed === undefined ? 0 : isIP(parsed.host);
    if (parsed === undefined || family === 0 || parsed.port === 0) return undefined;
    const endpoint = { ...parsed, family: family as Family };
    if (this.#known.size >= cachedMax) this.#known.clear();
    this.#known.set(address, endpoint);
    return endpoint;
  }
}

/** Converts the sender of a datagram or stream to an address, and checks it against the allow-list. */
export class Origins {
  readonly #allow: AllowList;
  /** The cached addresses, by host and then by port. A host that is not allowed is cached with the value undefined. */
  #hosts = new Map<string, Map<number, Address> | undefined>();
  /** The number of hosts plus the number of ports in `#hosts`. */
  #size = 0;

  constructor(allow: AllowList) {
    this.#allow = allow;
  }

  /** Returns undefined if the host is not in the allow-list. */
  find(host: string, port: number): Address | undefined {
    let ports = this.#hosts.get(host);
    if (ports === undefined) {
      if (this.#hosts.has(host)) return undefined;
      ports = this.#allow.has(host) ? new Map() : undefined;
      this.#countEntry();
      this.#hosts.set(host, ports);
      if (ports === undefined) return undefined;
    }
    let address = ports.get(port);
    if (address === undefined) {
      address = formatAddress(host, port);
      this.#countEntry();
      ports.set(port, address);
    }
    return address;
  }

  /** Counts an entry that is about to be added, and clears the cache if it is full. */
  #countEntry(): void {
    if (++this.#size <= 2 * cachedMax) return;
    this.#hosts = new Map();
    this.#size = 1;
  }
}

/** Checks whether this node accepts messages from an IP address. */
interface AllowList {
  has(host: string): boolean;
}

/**
 * Makes an allow-list of CIDR ranges or single addresses. An IPv4 range also matches IPv4-mapped IPv6 addresses.
 * @param ranges undefined allows everyone; an empty list allows no one
 * @throws GrpError NETWORK_CIDR_INVALID, naming every bad range
 */
export function allowList(ranges: readonly string[] | undefined): AllowList {
  if (ranges === undefined) return { has: () => true };
  const list = new BlockList();
  const bad = ranges.filter((range) => !addRange(list, range.trim()));
  if (bad.length > 0) {
    const shown = bad.slice(0, 8).map((range) => JSON.stringify(range.slice(0, 60)));
    throw networkError('NETWORK_CIDR_INVALID', { context: { ranges: shown.join(', '), badCount: bad.length } });
  }
  return {
    has(host) {
      const zoneAt = host.indexOf('%'); // a link-local address arrives with its interface's name
      const plain = zoneAt < 0 ? host : host.slice(0, zoneAt);
      return list.check(plain, plain.includes(':') ? 'ipv6' : 'ipv4');
    },
  };
}

/** Adds a CIDR range or a single address to the list. Returns false if it is invalid. */
function addRange(list: BlockList, range: string): boolean {
  const match = /^([0-9a-fA-F:.]+)(?:\/(\d{1,3}))?$/.exec(range);
  const host = match?.[1] ?? '';
  const family = isIP(host);
  if (match === null || family === 0) return false;
  const bits = family === 4 ? 32 : 128;
  const prefix = match[2] === undefined ? bits : Number(match[2]);
  if (prefix > bits) return false;
  list.addSubnet(host, prefix, family === 4 ? 'ipv4' : 'ipv6');
  return true;
}
