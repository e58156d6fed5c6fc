// Converts between grp's textual addresses (`10.0.0.1:7946`, `[::1]:7946`) and the form that memberlist and Serf use in
// messages: the raw bytes of an IP address, and a port. Host names have no such form and are never looked up here.
import type { Address } from '@grp/core';
import { ipBytesOf, tryParseAddress } from '@grp/core/internal';
import { wireError } from './malformed.ts';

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
  const ip = parsed && ipBytesOf(parsed.host);
  if (parsed === undefined || ip === undefined) {
    throw wireError('WIRE_ADDRESS', { context: { address: String(address).slice(0, 80) } });
  }
  const found = { ip, port: parsed.port };
  if (cache.size >= cacheMax) cache.clear();
  cache.set(address, found);
  return found;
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
