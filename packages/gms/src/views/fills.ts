// Sends "fills", which retransmit the ordered messages that a member lacks. flush.ts decides who needs one.
//
// A fill is not repeated while its first copy is still in flight, because the copies would overload a slow link (ADR
// 38). Once it has left the send queue, it may be repeated with exponential backoff. After a link reset, it may be
// repeated immediately.
//
// Example: eve has message 100 of 600, and a slow link. Bob sends her 101 to 600, which takes 20 s. Meanwhile, each of
// her requests still says that she lacks messages, but only because they have not arrived yet. So bob ignores them.
import type { Address } from '@grp/core';
import { drop, emit, type GroupState } from '../protocol/state.ts';

const fillBackoffMaxMs = 30_000;

/** How far a member has come: the id of its view, and the sequence number of its last message. */
interface Position {
  readonly epoch: number;
  readonly received: number;
}

/** Sends a fill with the messages after `received`, up to `upTo`, unless an earlier fill may still be in flight. */
export function sendMissing(group: GroupState, to: Address, { epoch, received }: Position, upTo = Infinity): void {
  const { log, fills, now, config } = group;
  const earlier = fills.get(to);
  const isRepeat = earlier?.epoch === epoch && received < earlier.last;
  // The receiver is making progress, so the earlier fill is still arriving. Restart the backoff.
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
  // `track` makes the links report when the fill has left the send queue (`onDrained`). Until then, `idleSince` is
  // Infinity, so the backoff cannot expire.
  emit(group, { type: 'track', peer: to });

  const backoffMs = isRepeat ? Math.min(2 * earlier.backoffMs, fillBackoffMaxMs) : config.flushTimeoutMs;
  fills.set(to, { epoch, received, last, backoffMs, idleSince: Infinity });
}

/** The fill to `peer` has left the send queue, or the links cannot report when it does. Starts its backoff. */
export function onDrained({ fills, now }: GroupState, peer: Address): void {
  const fill = fills.get(peer);
  if (fill !== undefined) fill.idleSince = now;
}
