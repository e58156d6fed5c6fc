// Classifies IP addresses: which host an address belongs to for rate limits and bans, and which addresses a client may
// advertise to other members.
import type { Address } from '@grp/core';
import { tryParseAddress, isLoopback } from '@grp/core/internal';

/**
 * Returns the host that limits and bans apply to. For IPv4, this is the IP address. For IPv6, it is the /64 prefix,
 * such as `2001:db8:0:0::`, because one customer usually controls a whole /64.
 */
export function hostOf(address: Address): string {
  const host = tryParseAddress(address)?.host ?? address;
  if (!host.includes(':')) return host;
  return `${groupsOf(host).slice(0, 4).join(':')}::`;
}

/** Splits an IPv6 address at its colons. Expands `::`, and drops the zone (`%eth0`) and leading zeros. */
function groupsOf(host: string): readonly string[] {
  const [head = '', tail] = (host.split('%', 1)[0] ?? host).toLowerCase().split('::');
  const left = head === '' ? [] : head.split(':');
  const right = tail === undefined || tail === '' ? [] : tail.split(':');
  const zeros = Array<string>(Math.max(0, 8 - left.length - right.length)).fill('0');
  return [...left, ...(tail === undefined ? [] : zeros), ...right].map((group) => group.replace(/^0+(?=.)/, ''));
}

/**
 * Returns the host that an entry `host:ADDRESS` in a group's allow or deny list refers to, in the same form as
 * `hostOf`, however the address is spelled. Returns undefined for other kinds of entry.
 */
export function hostOfPattern(pattern: string): string | undefined {
  if (!pattern.startsWith('host:')) return undefined;
  const typed = pattern.slice('host:'.length);
  const host = tryParseAddress(typed, 0)?.host ?? typed;

  // An IPv4 address can be written in IPv6 notation, as `::ffff:10.0.0.1` or `::ffff:a00:1`. Stripping the prefix
  // leaves either the dotted address or two hexadecimal words.
  const plain = groupsOf(host)
    .join(':')
    .replace(/^(?:0:){5,6}ffff:/, '');
  if (isIpv4(plain)) return plain.split('.').map(Number).join('.');
  const words = plain.split(':').map((word) => Number.parseInt(word, 16));
  return words.length === 2 ? words.flatMap((word) => [word >> 8, word & 255]).join('.') : hostOf(host as Address);
}

const privateHosts =
  /^(?:10\.|127\.|169\.254\.|192\.168\.|172\.(?:1[6-9]|2\d|3[01])\.|100\.(?:6[4-9]|[7-9]\d|1[01]\d|12[0-7])\.)/;
const privateHosts6 = /^(?:::1$|f[cd]|fe[89ab])/i;

/**
 * Whether the address is not public: loopback, link-local, private (RFC 1918, RFC 4193) or carrier-grade NAT (RFC
 * 6598).
 */
export function isPrivateHost(host: string): boolean {
  return host.includes(':') ? privateHosts6.test(host) : privateHosts.test(host);
}

/** Whether a result of `hostOf` is a loopback address. `hostOf` turns `::1` into its prefix `0:0:0:0::`. */
export function isTrackerHost(host: string): boolean {
  return isLoopback(host) || host === '0:0:0:0::';
}

/**
 * Whether a client that connects from `peer` may advertise `address` to other members. The address must be private or
 * on the same host as `peer`. Otherwise, a client could direct a group's traffic at a third party. Host names are
 * refused, because what they resolve to can change.
 */
export function isOwnAddress(address: Address, peer: Address): boolean {
  const parsed = tryParseAddress(address);
  if (parsed === undefined || parsed.port === 0 || !/^[\d.]+$|:/.test(parsed.host)) return false;
  if (!parsed.host.includes(':') && !isIpv4(parsed.host)) return false;
  return isPrivateHost(parsed.host) || hostOf(address) === hostOf(peer);
}

function isIpv4(host: string): boolean {
  const parts = host.split('.');
  return parts.length === 4 && parts.every((part) => /^\d{1,3}$/.test(part) && Number(part) <= 255);
}
