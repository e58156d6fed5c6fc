// Handles a "sleep": a pause of this process so long that its member list can no longer be trusted.
//
// Suppose that a laptop sleeps for an hour. Meanwhile bob leaves, and the others eventually forget him. If the laptop
// then shared its old list, bob would seem to join again. So after a sleep, every live member is marked as outdated,
// and this node does not tell others that a member is live until it has fresh news of that member.
import type { Millis } from '@grp/core';
import { pushPullRound } from '../dissemination/exchange.ts';
import type { MemberRecord } from '../membership/members.ts';
import { startProbe } from './ping.ts';
import type { SwimState } from '../protocol/state.ts';

/** A pause of this many probe intervals is treated as a sleep, as is a pause of `forgetLeftMs` if that is shorter. */
const sleepIntervals = 30;
/** This node pings at most this many members after a sleep. It learns about the rest from the lists of others. */
const wakePingsMax = 64;

/** Detects a sleep at the start of each step of the machine. `lateMs` is how long after its deadline the step runs. */
export function checkSleep(swim: SwimState, lateMs: Millis): void {
  const { config, now, list, gossip, deadlines } = swim;
  // On some systems, the monotonic clock stops while the host is suspended, so timers don't appear late. The sleep then
  // shows as a jump of the wall clock relative to the monotonic clock.
  const leadMs = swim.wallLeadMs();
  const lostMs = lateMs + Math.max(0, leadMs - swim.lastWallLeadMs);
  swim.lastWallLeadMs = leadMs;
  if (lostMs < Math.min(sleepIntervals * config.probeIntervalMs, config.forgetLeftMs)) return;

  for (const record of list.live()) {
    record.isOutdated = true;
    gossip.queue.drop(record.name);
  }
  // The sockets may still hold messages from before the sleep. Allow time to read those before `wakeUp` runs.
  deadlines.set('awake', now + config.probeTimeoutMinMs);
}

/**
 * Refreshes the list after a sleep, by exchanging lists with a peer and pinging the members. The pings are needed
 * because no peer has a fresh list if all hosts were suspended, or all their clocks were changed. The network may not
 * be back yet, so these probes are "quiet": a member that does not respond is not suspected.
 */
export function wakeUp(swim: SwimState): void {
  pushPullRound(swim);
  for (const record of swim.list.sampleLive(wakePingsMax)) {
    const probe = startProbe(swim, record);
    if (probe !== undefined) probe.isQuiet = true;
  }
}

/**
 * Records that a message or a list has shown this member to be live. Until `wakeUp` has run, that message may itself be
 * old, so the member is still treated as outdated.
 */
export function noteCurrent(swim: SwimState, record: MemberRecord): void {
  record.isOutdated = swim.deadlines.get('awake') !== undefined;
}
