import { formatAddress, type Address } from '@grp/core';
import { tryParseAddress, isLoopback } from '@grp/core/internal';

/**
 * Whether `address` can be reached only from the same host. This is not just 127.0.0.1: Debian, for example, resolves a
 * machine's name to 127.0.1.1.
 */
export function isLoopbackAddress(address: string): boolean {
  return isLoopback(tryParseAddress(address)?.host ?? '');
}

/**
 * Returns the address at which this member can reach a peer that has registered `address`. A peer with a loopback
 * address runs on the tracker's host, so the tracker's host is used with the peer's port.
 */
export function reachableAddress(address: Address, tracker: string): Address {
  if (!isLoopbackAddress(address) || isLoopbackAddress(tracker)) return address;
  const [host, port] = [tryParseAddress(tracker)?.host, tryParseAddress(address)?.port];
  return host === undefined || port === undefined ? address : formatAddress(host, port);
}
