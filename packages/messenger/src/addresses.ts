import { formatAddress, tryParseAddress, type Address } from '@grp/core';
import { isLoopback } from '@grp/core/edge';

/** Whether only the own host can reach this address. Debian gives the name of a host the address 127.0.1.1. */
export function isLoopbackAddress(address: string): boolean {
  return isLoopback(tryParseAddress(address)?.host ?? '');
}

/** Where this member reaches another one. A member that has given a loopback address runs on the tracker's host. */
export function reachableAddress(address: Address, tracker: string): Address {
  if (!isLoopbackAddress(address) || isLoopbackAddress(tracker)) return address;
  const [host, port] = [tryParseAddress(tracker)?.host, tryParseAddress(address)?.port];
  return host === undefined || port === undefined ? address : formatAddress(host, port);
}
