// Encodes the order of a blob's holders (the servers that store it) as a single number. Blobs with the same holders can
// then share one group in blob-table.ts, whatever the order in which the servers received them. The order must be
// preserved because the master prefers the newest holder when it verifies one replica before dropping another.
//
// The number is a Lehmer code: its digits, lowest first, say which of the remaining servers comes next. For example,
// with the servers [a, b, c], the order [c, b, a] has the digits 2 (of 3), 1 (of 2) and 0 (of 1), which gives the
// number 2 + 3 × 1 = 5.
import type { ServerId } from '../model.ts';

/** The most servers whose orders a double can number exactly: 18! < 2⁵³. The replication factor is at most 16. */
export const orderedMax = 18;

/**
 * Returns the sorted list that order numbers refer to. A list of more than `orderedMax` holders is returned unsorted,
 * so that its order number is 0.
 */
export function canonicalOrder(holders: readonly ServerId[]): readonly ServerId[] {
  return holders.length > orderedMax ? holders : holders.toSorted();
}

/** Returns the number of the order in which `holders` lists some or all of `servers`. */
export function encodeOrder(servers: readonly ServerId[], holders: readonly ServerId[]): number {
  const remaining = [...servers];
  let order = 0;
  let weight = 1;
  for (const holder of holders) {
    const digit = remaining.indexOf(holder);
    order += digit * weight;
    weight *= remaining.length;
    removeAt(remaining, digit);
  }
  return order;
}

/** Returns all of `servers` in the given order. Servers that were not among the encoded holders come last. */
export function decodeOrder(servers: readonly ServerId[], order: number): readonly ServerId[] {
  if (order === 0) return servers;
  const ordered = [...servers];
  for (let at = 0, rest = order; rest > 0; at++) {
    const base = servers.length - at;
    const digit = rest % base;
    rest = (rest - digit) / base;
    const next = ordered[at + digit] as ServerId;
    for (let to = at + digit; to > at; to--) ordered[to] = ordered[to - 1] as ServerId;
    ordered[at] = next;
  }
  return ordered;
}

/** Unlike `splice`, this allocates nothing. It runs for each holder of each blob when a snapshot is restored. */
function removeAt(list: ServerId[], index: number): void {
  for (let at = index + 1; at < list.length; at++) list[at - 1] = list[at] as ServerId;
  list.pop();
}
