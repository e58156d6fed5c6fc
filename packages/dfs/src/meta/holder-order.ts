// Stores the order of a blob's holders as a single number. Blobs with the same holders can then share one group, whatever
// the order in which their servers got them. The order matters because the master verifies the newest holder first.
//
// The number is a Lehmer code: its digits, lowest first, say which of the remaining servers comes next. For example, with
// the servers [a, b, c], the order [c, b, a] has the digits 2 (of 3), 1 (of 2) and 0 (of 1), which gives 2 + 3 × 1 = 5.
import type { ServerId } from '../model.ts';

/** A double can number all orders of this many servers, because 18! is less than 2⁵³. The replication factor is at most 16. */
export const orderedMax = 18;

/** The list that orders refer to. A list that is too long to number its orders stays as it is, so its order is always 0. */
export function canonicalOrder(holders: readonly ServerId[]): readonly ServerId[] {
  return holders.length > orderedMax ? holders : holders.toSorted();
}

/** The number of the order in which `holders` lists some or all of `servers`. */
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

/** All of `servers` in the given order. Those that `encodeOrder` did not get as holders come last. */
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
