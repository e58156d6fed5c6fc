// Rules for members that fall silent together. SWIM and Lifeguard expect that most members are healthy: the others
// confirm a suspicion, and a member that hears nobody takes itself for the cause and waits longer.
import type { Millis } from '@grp/core';
import type { Runtime } from './runtime.ts';

/** Two or more members of a small cluster that are suspects, or have just been declared down. */
export interface Outage {
  /** At least half of the members are silent. Too few may be left to confirm, or this node is cut off itself. */
  readonly isWide: boolean;
  /** If they have failed at the same time, they must be declared down by then. */
  readonly endsAt: Millis;
}

/**
 * The outage that this node sees now, if there is one.
 * @param firstSuspicionAt when the oldest open suspicion began
 * @param resumedAt when this node last continued after a pause, in which it could not hear anybody
 */
export function currentOutage(runtime: Runtime, firstSuspicionAt: Millis, resumedAt: Millis): Outage | undefined {
  const { list, config, now, canSweep } = runtime;
  if (!canSweep) return undefined;
  // In the worst case, three intervals pass until a survivor probes one of them, and half a one until it probes all.
  const lengthMs = 3.5 * config.probeIntervalMs + config.suspicionMinMs;
  const down = [...list.down.values()].filter(({ changedAt }) => now - changedAt < config.suspicionMinMs);
  const silent = [...down, ...list.live().filter(({ status }) => status === 'suspect')];
  if (silent.length < 2) return undefined;
  const isWide = 2 * silent.length >= list.liveCount + down.length;
  // The failure came after the last message from any of them. A few members may not have sent one for a long time. But
  // then the schedule lets a survivor probe one of them within two intervals, and this probe fails within a third.
  const heardAt = silent.reduce((last, member) => Math.max(last, member.heardAt), resumedAt);
  const beganAt = isWide ? heardAt : Math.max(heardAt, firstSuspicionAt - 3 * config.probeIntervalMs);
  return { isWide, endsAt: beganAt + lengthMs };
}
