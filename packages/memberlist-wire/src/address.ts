// Converts between grp's textual addresses (`10.0.0.1:7946`, `[::1]:7946`) and the form that memberlist and Serf use in
// messages: the raw bytes of an IP address, and a port. Host names have no such form and are never looked up here.
import type { Address } from '@grp/core';
import { tryParseAddress } from '@grp/core/internal';
import { wireError } from './malformed.ts';

const octet = String.raw`(25[0-5]|2[0-4]\d|1\d\d|[1-9]?\d)`;
const ipv4 = new RegExp(`^${octet}\\.${octet}\\.${octet}\\.${octet}$`);

/** Caches parsed addresses, because most messages contain an address. The whole cache is cleared when it is full. */
const cache = new Map<Address, WireAddress>();
const cacheMax = 4_096;

/** An address as it appears in messages. `ip` has 4 or 16 bytes. */
export interface WireAddress {
  readonly ip: Uint8Array;
  readonly port: number;
}

/**
 * Parses an IP address with a port. An IPv6 zone is dropped, because messages have no field for it. The result is
 * cached, so the caller must not modify it.
 * @throws GrpError WIRE_ADDRESS for anything else, including a host name
 */
export function parseWireAddress(address: Address): WireAddress {
  const cached = cache.get(address);
  if (cached !== undefined) return cached;
  const parsed = tryParseAddress(address);
  const host = parsed?.host.replace(/%.*$/, '') ?? '';
  const ip = parseIpv4(host) ?? parseIpv6(host);
  if (parsed === undefined || ip === undefined) {
    throw wireError('WIRE_ADDRESS', { context: { address: String(address).slice(0, 80) } });
  }
  const found = { ip, port: parsed.port };
  if (cache.size >= cacheMax) cache.clear();
  cache.set(address, found);
  return found;
}

function parseIpv4(host: string): Uint8Array | undefined {
  const octets = ipv4.exec(host)?.slice(1);
  return octets && Uint8Array.from(octets, Number);
}

/** Accepts the three forms of RFC 4291 §2.2: full, shortened with `::`, and ending in an IPv4 address. */
function parseIpv6(host: string): Uint8Array | undefined {
  if (!host.includes(':')) return undefined;
  const halves = host.split('::');
  if (halves.length > 2) return undefined;
  const head = parseGroups(halves[0] as string);
  const tail = halves.length === 2 ? parseGroups(halves[1] as string) : [];
  if (head === undefined || tail === undefined) return undefined;
  const missing = 8 - head.length - tail.length;
  if (halves.length === 1 ? missing !== 0 : missing < 1) return undefined;
  const groups = [...head, ...Array.from({ length: missing }, () => 0), ...tail];
  return Uint8Array.from(groups.flatMap((group) => [group >> 8, group & 0xff]));
}

/** Parses colon-separated 16-bit groups. The last word may be an IPv4 address, which yields two groups. */
function parseGroups(text: string): number[] | undefined {
  if (text === '') return [];
  const groups: number[] = [];
  const words = text.split(':');
  for (const [index, word] of words.entries()) {
    if (/^[0-9a-f]{1,4}$/i.test(word)) groups.push(Number.parseInt(word, 16));
    else {
      const octets = index === words.length - 1 ? parseIpv4(word) : undefined;
      if (octets === undefined) return undefined;
      const [a = 0, b = 0, c = 0, d = 0] = octets;
      groups.push((a << 8) | b, (c << 8) | d);
    }
  }
  return groups;
}

/**
 * Formats an IP address and a port as text, or returns undefined if `ip` does not have 4 or 16 bytes. IPv6 follows RFC
 * 5952. An IPv4-mapped address is formatted as IPv4, because peers use both forms for the same node and grp compares
 * addresses as text.
 */
export function formatWireAddress(ip: Uint8Array, port: number): Address | undefined {
  if (ip.length === 4) return formatIpv4(ip, 0, port);
  if (ip.length !== 16) return undefined;
  return isMapped(ip) ? formatIpv4(ip, 12, port) : (`[${formatIpv6(ip)}]:${port}` as Address);
}

function formatIpv4(bytes: Uint8Array, start: number, port: number): Address {
  return `${bytes[start]}.${bytes[start + 1]}.${bytes[start + 2]}.${bytes[start + 3]}:${port}` as Address;
}

function isMapped(bytes: Uint8Array): boolean {
  return bytes.subarray(0, 10).every((byte) => byte === 0) && bytes[10] === 0xff && bytes[11] === 0xff;
}

function formatIpv6(bytes: Uint8Array): string {
  const groups: number[] = [];
  for (let index = 0; index < 16; index += 2) {
    groups.push(((bytes[index] as number) << 8) | (bytes[index + 1] as number));
  }
  // Find the longest run of zero groups, to replace it with `::`. The first run wins a tie, and a single zero group is
  // not replaced (RFC 5952 §4.2).
  let [from, count] = [-1, 1];
  for (let index = 0; index < 8; index++) {
    let run = 0;
    while (index + run < 8 && groups[index + run] === 0) run++;
    if (run > count) [from, count] = [index, run];
  }
  const hex = (part: readonly number[]): string => part.map((group) => group.toString(16)).join(':');
  return from < 0 ? hex(groups) : `${hex(groups.slice(0, from))}::${hex(groups.slice(from + count))}`;
}
