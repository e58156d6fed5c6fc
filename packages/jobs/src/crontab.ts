// Time zone rules for `jobs.once`, which is called by a program that cron starts on every host.
//
// We call one such invocation a "start". Cron does not tell a program which scheduled time it was started for, so a
// start is responsible for the most recent time of its schedule. That time depends on the zone in which the schedule is
// read, and hosts that disagree about the zone could each perform the same run. This file picks the zone, and
// recognizes a run that another host has already begun under a different zone.
import type { Millis } from '@grp/core';
import { lastDue, parseSchedule, type Schedule, type ScheduleText } from './schedule.ts';
import type { JobRecord } from './state.ts';

/** A start within this long after a scheduled time "fits" that time: we assume that cron started it for that time. */
const promptMs = 5 * 60_000;
/** The clock skew between hosts that these rules tolerate. */
const clockErrorMs = 30_000;

/** A start whose options give no time zone. */
interface Start {
  readonly cron: string;
  readonly now: Millis;
  /** The zones that this host's cron may be using, the most likely one first. */
  readonly hostZones: readonly string[];
  readonly record: JobRecord | undefined;
}

/**
 * Chooses the time zone in which to read the schedule of a start. This is normally the host's zone, as for cron, with
 * two exceptions:
 * - The schedule was converted to UTC by hand. If cron starts the program at 04:00 in Berlin in summer, and the program
 *   passes `0 2 * * *`, then the start fits UTC but is two hours late for Berlin.
 * - Hosts in several zones share the job. They all keep to the zone in the job's record, so that a daily job does not
 *   run once per zone.
 */
export function zoneOfStart({ cron, now, hostZones, record }: Start): string {
  const known = record?.cron === cron && isKnownZone(record.timeZone ?? 'UTC') ? record : undefined;
  const current = known?.timeZone ?? hostZones[0] ?? 'UTC';
  const lastStart = known?.run?.by === 'schedule' ? known.run.startedAt : undefined;
  const zones = new Set([current, ...hostZones, 'UTC']);
  const schedules = new Map([...zones].map((timeZone) => [timeZone, parseSchedule({ cron, timeZone })]));
  // How long after the schedule's most recent time in `zone` a start at `at` would be.
  const delayIn = (zone: string, at: Millis): Millis => at - (lastDue(schedules.get(zone) as Schedule, at) ?? 0);
  const lastStartFits = (zone: string): boolean =>
    lastStart !== undefined && delayIn(zone, lastStart + clockErrorMs) < promptMs;
  const isBetter = (zone: string): boolean => {
    const delayMs = delayIn(zone, now);
    if (delayMs >= delayIn(current, now)) return false;
    // A start can be late, for example if the crontab line sleeps first. A late start may switch the job to the host's
    // most likely zone, but any other zone has to fit.
    if (zone !== hostZones[0] && delayMs >= promptMs) return false;
    // If the previous run fits only the current zone, some host's cron uses that zone, so don't switch away from it.
    const isCurrentInUse = lastStartFits(current) && !lastStartFits(zone);
    return !isCurrentInUse;
  };
  return [...zones].find((zone) => isBetter(zone)) ?? current;
}

/** Whether this host knows the zone. The record may have been written by a host that knows more zones. */
function isKnownZone(timeZone: string): boolean {
  try {
    parseSchedule({ cron: 'every minute', timeZone });
    return true;
  } catch {
    return false;
  }
}

/**
 * Whether the record's last run is really the run for `at`, even though it is recorded under an earlier time.
 *
 * This happens when another host reads the same cron expression in a different zone. For example, if cron starts
 * `0 2 * * *` in New York at 06:00 UTC, a host that reads the expression in UTC records the run under 02:00
 * UTC. We recognize the run because it began at about `at` or later.
 */
export function isRunOfStart(record: JobRecord, own: Required<ScheduleText>, schedule: Schedule, at: Millis): boolean {
  const { run } = record;
  if (record.cron !== own.cron || record.timeZone === own.timeZone || run?.by !== 'schedule') return false;
  const periodMs = (schedule.next(at) ?? Infinity) - at;
  return run.at < at && run.startedAt >= at - Math.min(clockErrorMs, periodMs / 2);
}
