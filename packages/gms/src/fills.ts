// A fill gives a member the ordered messages that it lacks.
//
// Invariant: no fill begins while the last one to that member is under way. It is repeated at once after a reset, and
// otherwise with back-off, after it has left the queue.
//
// Example: eve has message 100 of 600, and a slow line. Bob sends her 101 to 600, which takes 20 s. Each request that she
// sends meanwhile says that she lacks messages, but has not travelled behind them. So bob ignores it.
import type { Address } from '@grp/core';
import { drop, emit, type GroupState } from './state.ts';

const backoffMaxMs = 30_000;

/** Where a member is: its view, and its last message. */
interface Position {
  readonly epoch: number;
  readonly received: number;
}

export function sendMissing(group: GroupState, to: Address, { epoch, received }: Position, upTo = Infinity): void {
  const { log, fills, now, config } = group;
  const earlier = fills.get(to);
  const isRepeat = earlier?.epoch === epoch && received < earlier.last;
  if (isRepeat && received > earlier.received) {
    earlier.received = received;
    earlier.idleSince = Math.max(earlier.idleSince, now);
  }
  if (isRepeat && now < earlier.idleSince + earlier.backoffMs) return;
  if (!log.holdsAfter(received)) return drop(group, 'cannot fill');

  const batches = [...log.after(received)].filter((batch) => batch.last <= upTo);
  const last = batches.at(-1)?.last;
  if (last === undefined) return;
  for (const { message } of batches) emit(group, { type: 'send', to, message });
  emit(group, { type: 'track', peer: to });

  const backoffMs = isRepeat ? Math.min(2 * earlier.backoffMs, backoffMaxMs) : config.flushTimeoutMs;
  fills.set(to, { epoch, received, last, backoffMs, idleSince: Infinity });
}

/** The fill to this peer has left the queue, or the links cannot tell. */
export function onDrained({ fills, now }: GroupState, peer: Address): void {
  const fill = fills.get(peer);
  if (fill !== undefined) fill.idleSince = now;
}
