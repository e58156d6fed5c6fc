import { isIP, SocketAddress, BlockList } from 'node:net';
import { formatAddress, tryParseAddress, type Address } from '@grp/core';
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

// Both tables are caches, so a full one is simply cleared. An attacker who fills it causes only some work and no memory
// use.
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

  /** Undefined: the host is not an IP address, or the port is 0. */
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

/** Converts the source of a datagram or stream to an address; undefined if it is not in the allow-list. */
export class Origins {
  readonly #allow: AllowList;
  #hosts = new Map<string, Map<number, Address> | undefined>();
  #size = 0;

  constructor(allow: AllowList) {
    this.#allow = allow;
  }

  find(host: string, port: number): Address | undefined {
    let ports = this.#hosts.get(host);
    if (ports === undefined) {
      if (this.#hosts.has(host)) return undefined;
      ports = this.#allow.has(host) ? new Map() : undefined;
      this.#remember();
      this.#hosts.set(host, ports);
      if (ports === undefined) return undefined;
    }
    let address = ports.get(port);
    if (address === undefined) {
      address = formatAddress(host, port);
      this.#remember();
      ports.set(port, address);
    }
    return address;
  }

  #remember(): void {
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
 * Makes an allow-list of CIDR ranges or single addresses. An IPv4 range also holds for IPv4-mapped IPv6 addresses.
 * @param ranges undefined allows everyone; an empty list allows no one
 * @throws GrpError NETWORK_CIDR_INVALID, naming every bad range
 */
export function allowList(ranges: readonly string[] | undefined): AllowList {
  if (ranges === undefined) return { has: () => true };
  const list = new BlockList();
  const bad = ranges.filter((range) => !add(list, range.trim()));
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

function add(list: BlockList, range: string): boolean {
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
