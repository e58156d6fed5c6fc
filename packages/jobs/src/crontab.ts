// The rules for a program that cron starts on every host. Each start stands for one run: that of the last scheduled time.
import type { Millis } from '@grp/core';
import { lastDue, parseSchedule, type Schedule, type ScheduleText } from './schedule.ts';
import type { JobRecord } from './state.ts';

/** A program that starts so soon after a scheduled time was started for that time. */
const promptMs = 5 * 60_000;
/** The clocks of hosts may differ by this much. */
const clockErrorMs = 30_000;

/** A start of a program that names no time zone. */
interface Start {
  readonly cron: string;
  readonly now: Millis;
  /** The zones in which the cron of this host may count, the most likely one first. */
  readonly hostZones: readonly string[];
  readonly record: JobRecord | undefined;
}

/**
 * The zone in which to read the schedule of a start. It is that of the host, as for cron, with two exceptions. A line
 * whose schedule was converted to UTC by hand fits UTC better. And if hosts in several zones share a job, one of the
 * zones counts for all of them.
 */
export function zoneOfStart({ cron, now, hostZones, record }: Start): string {
  const known = record?.cron === cron && isZone(record.timeZone ?? 'UTC') ? record : undefined;
  const current = known?.timeZone ?? hostZones[0] ?? 'UTC';
  const lastStart = known?.run?.by === 'schedule' ? known.run.startedAt : undefined;
  const zones = new Set([current, ...hostZones, 'UTC']);
  const schedules = new Map([...zones].map((timeZone) => [timeZone, parseSchedule({ cron, timeZone })]));
  const delayIn = (zone: string, at: Millis): Millis => at - (lastDue(schedules.get(zone) as Schedule, at) ?? 0);
  const lastStartFits = (zone: string): boolean =>
    lastStart !== undefined && delayIn(zone, lastStart + clockErrorMs) < promptMs;
  const isBetter = (zone: string): boolean => {
    const delayMs = delayIn(zone, now);
    if (delayMs >= delayIn(current, now)) return false;
    // A start that is late, for example after `sleep`, speaks only for the host's own zone.
    if (zone !== hostZones[0] && delayMs >= promptMs) return false;
    const isCurrentInUse = lastStartFits(current) && !lastStartFits(zone);
    return !isCurrentInUse;
  };
  return [...zones].find((zone) => isBetter(zone)) ?? current;
}

/** Whether this release knows the zone. */
function isZone(timeZone: string): boolean {
  try {
    parseSchedule({ cron: 'every minute', timeZone });
    return true;
  } catch {
    return false;
  }
}

/**
 * Whether the last run belongs to the start for `at`, although it has an earlier time. A host that reads the same line
 * in another zone has begun it, as those of an earlier release do.
 */
export function isRunOfStart(record: JobRecord, own: Required<ScheduleText>, schedule: Schedule, at: Millis): boolean {
  const { run } = record;
  if (record.cron !== own.cron || record.timeZone === own.timeZone || run?.by !== 'schedule') return false;
  const periodMs = (schedule.next(at) ?? Infinity) - at;
  return run.at < at && run.startedAt >= at - Math.min(clockErrorMs, periodMs / 2);
}
