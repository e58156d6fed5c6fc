// Recognizes an "outage": two or more members of a small cluster that fall silent together, as when a rack loses power.
//
// SWIM and Lifeguard assume that most members are healthy. They wait for others to confirm a suspicion, and a member
// that hears from nobody blames itself and waits longer. In an outage, both rules would delay detection. So an outage
// has a deadline by which its members are declared down, which `Suspicion.deadline` applies. See
// docs/adr/0021-outages.md.
import type { Millis } from '@grp/core';
import { canSweep, type SwimState } from '../protocol/state.ts';
import type { Outage } from './suspicion.ts';

/**
 * Returns the outage that this node currently sees, if there is one.
 * @param firstSuspicionAt when the oldest open suspicion began
 */
export function currentOutage(swim: SwimState, firstSuspicionAt: Millis): Outage | undefined {
  const { list, config, now, resumedAt } = swim;
  if (!canSweep(swim)) return undefined;
  // In the worst case, it takes three intervals until a survivor probes one of the failed members, and another half
  // interval until it probes all of them. The suspects then need time to refute. With the defaults, this is 4.7 s.
  const lengthMs = 3.5 * config.probeIntervalMs + config.suspicionMinMs;
  const down = [...list.down.values()].filter(({ changedAt }) => now - changedAt < config.suspicionMinMs);
  const silent = [...down, ...list.live().filter(({ status }) => status === 'suspect')];
  if (silent.length < 2) return undefined;
  const isWide = 2 * silent.length >= list.liveCount + down.length;
  // Estimate the earliest time at which they can all have failed. That was after the last message from any of them. If
  // only a few members are silent, that message may be old, but there is a second bound: the schedule makes a survivor
  // probe one of them within two intervals, and that probe fails within one more. So the failure happened at most three
  // intervals before the first suspicion.
  const heardAt = silent.reduce((last, member) => Math.max(last, member.heardAt), resumedAt);
  const beganAt = isWide ? heardAt : Math.max(heardAt, firstSuspicionAt - 3 * config.probeIntervalMs);
  return { isWide, endsAt: beganAt + lengthMs };
}
