// Prevents the client from acting on a stale view (list of members) after the tracker has removed it for being silent.
//
// Suppose that Ann's process is paused. The tracker removes Bob from the group, and later Ann. When Ann continues, her
// socket still holds the view in which she is the only member. If she used it, she would consider her messages
// delivered without anybody's acknowledgement.
//
// The client therefore uses a new view only when it has evidence that the tracker has not removed it. The tracker waits
// for more than two heartbeat intervals (`lostMs`) before it removes a silent client. So each successful response
// grants a "lease" that lasts for two intervals from the time when the request was created. A view that arrives after
// the lease has expired is held back, together with the lines that follow it, until another response confirms it.
import type { Millis } from '@grp/core';
import type { DecodedReply } from '../wire/messages.ts';

export interface Lease {
  expiresAt: Millis;
  /** A view that arrived after `expiresAt`, and all lines since. They are discarded if the connection closes. */
  held: DecodedReply[];
  /** The id of the last request created before that view arrived. A response to a later request confirms the view. */
  heldAfterId: number;
}

/** If more lines than this are held back, the client reconnects, and the tracker sends what the client has missed. */
export const heldLinesMax = 4_096;

/**
 * Takes a line from the tracker, and returns the lines that the client may process now, in order of arrival.
 * @param lastId the id of the client's most recent request
 */
export function admitLine(lease: Lease, line: DecodedReply, now: Millis, lastId: number): readonly DecodedReply[] {
  const notice = line.type === 'notice' ? line.notice.on : undefined;
  // The tracker closes the connection after `bye`, so holding it back would lose the reason.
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
