import type { Millis } from '@grp/core';
import { pushPullRound } from '../dissemination/exchange.ts';
import type { MemberRecord } from '../membership/members.ts';
import { startProbe } from './ping.ts';
import type { SwimState } from '../protocol/state.ts';

// After a long pause, the list of this node is outdated. Example: a laptop sleeps for an hour. Meanwhile bob leaves, and
// all others forget him. The laptop's list would make him join again.
//
// Invariant: after a sleep, this node passes a member on as live only if it has news of it from after the sleep.

/** A pause of so many probe intervals is a sleep. */
const sleepIntervals = 30;
/** The most members that this node pings after a sleep. It learns of further ones from the lists of others. */
const wakePingsMax = 64;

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
  // Until then, this node reads old messages from its sockets.
  deadlines.set('awake', now + config.probeTimeoutMinMs);
}

/**
 * Asks for a current list, and pings the members: if all hosts were suspended, or all clocks were set, nobody has such a
 * list. The network may not be back yet, so these pings make no suspects.
 */
export function wakeUp(swim: SwimState): void {
  pushPullRound(swim);
  for (const record of swim.list.sampleLive(wakePingsMax)) {
    const probe = startProbe(swim, record);
    if (probe !== undefined) probe.isQuiet = true;
  }
}

/** A message or a list shows that this member is live. */
export function noteCurrent(swim: SwimState, record: MemberRecord): void {
  record.isOutdated = swim.deadlines.get('awake') !== undefined;
}
