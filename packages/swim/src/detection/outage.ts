import type { Millis } from '@grp/core';
import { canSweep, type SwimState } from '../protocol/state.ts';
import type { Outage } from './suspicion.ts';

// Rules for members that fall silent together. SWIM and Lifeguard expect that most members are healthy: the others
// confirm a suspicion, and a member that hears nobody takes itself for the cause and waits longer.

/**
 * The outage that this node sees now, if there is one.
 * @param firstSuspicionAt when the oldest open suspicion began
 */
export function currentOutage(swim: SwimState, firstSuspicionAt: Millis): Outage | undefined {
  const { list, config, now, resumedAt } = swim;
  if (!canSweep(swim)) return undefined;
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
