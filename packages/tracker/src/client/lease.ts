import type { Millis } from '@grp/core';
import type { DecodedReply } from '../wire/messages.ts';

// Invariant: the client uses a view only while it knows that the tracker has not lost it. `lostMs` is more than two
// heartbeat intervals, so each response proves this for two intervals from the time of its request.
//
// Example: Ann's process is paused. The tracker removes Bob, and then Ann. When Ann continues, her socket still has a view
// of her alone. If she used it, she would need nobody's acknowledgement for her messages.

export interface Lease {
  expiresAt: Millis;
  /** A view that came after `expiresAt`, and the lines behind it. They are dropped with their connection. */
  held: DecodedReply[];
  /** The last request before that view. The response to a later one confirms it. */
  heldAfterId: number;
}

/** With more, the client connects again, and the tracker repeats its notices. */
export const heldLinesMax = 4_096;

/** Returns the lines that the client may use now, in their order. @param lastId of the client's requests */
export function admitLine(lease: Lease, line: DecodedReply, now: Millis, lastId: number): readonly DecodedReply[] {
  const notice = line.type === 'notice' ? line.notice.on : undefined;
  if (notice === 'bye') return [line];

  if (lease.held.length === 0) {
    const isView = notice === 'view' || notice === 'members';
    if (!isView || now <= lease.expiresAt) return [line];
    lease.heldAfterId = lastId;
  }

  lease.held.push(line);
  const isConfirmed = now <= lease.expiresAt || (line.type === 'answer' && line.re > lease.heldAfterId);
  return isConfirmed ? lease.held.splice(0) : [];
}
