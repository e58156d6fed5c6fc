import type { Millis } from '@grp/core';
import type { MemberRecord } from './members.ts';
import type { SwimState } from './state.ts';

// After a long pause, the list of this node is outdated. Example: a laptop sleeps for an hour. Meanwhile bob leaves, and
// all others forget him. The laptop's list would make him join again.
//
// Invariant: after a sleep, this node passes a member on as live only if it has news of it from after the sleep.

/** A pause of so many probe intervals is a sleep. */
const sleepIntervals = 30;

/** Begins each step. `lateMs`: by how much the step is late. */
export function checkSleep(swim: SwimState, lateMs: Millis): void {
  const { config, now, list, gossip, deadlines } = swim;
  // On some systems, only the wall clock runs while the machine is suspended.
  const leadMs = swim.wallLeadMs();
  const lostMs = lateMs + Math.max(0, leadMs - swim.lastWallLeadMs);
  swim.lastWallLeadMs = leadMs;
  if (lostMs < Math.min(sleepIntervals * config.probeIntervalMs, config.forgetLeftMs)) return;

  for (const record of list.live()) {
    record.isOutdated = true;
    gossip.queue.drop(record.name);
  }
  // Until then, this node reads old messages from its sockets. Then it asks for a current list.
  deadlines.set('awake', now + config.probeTimeoutMinMs);
}

/** A message or a list shows that this member is live. */
export function noteCurrent(swim: SwimState, record: MemberRecord): void {
  record.isOutdated = swim.deadlines.get('awake') !== undefined;
}
