// The runs that `through` passes without beginning them: at the end of a pause, with a new schedule, or when they are skipped.
//
// Invariant: each such run is either owed or counted. For example, a job is three runs behind when it is paused, and two
// more become due in the pause. With `missed: 'all'`, the three take place afterwards, and the first has `missed: 2`.
import type { Millis } from '@grp/core';
import { parseSchedule, type Schedule, type ScheduleText } from './schedule.ts';
import { throughOf, type JobRecord, type OwedRuns } from './state.ts';

const missedCountMax = 100;
/** The runs of further pauses and schedules are counted as missed. */
export const owedMax = 16;

/** The times of a stored schedule. A later release may know more kinds, whose runs only its hosts begin. */
export function storedSchedule({ cron, timeZone }: ScheduleText): Schedule {
  try {
    return parseSchedule({ cron, timeZone });
  } catch {
    return { next: () => undefined };
  }
}

/** The number of scheduled times after one time and up to another, at most `missedCountMax`. */
export function countRuns(schedule: Schedule, after: Millis, until: Millis): number {
  let count = 0;
  for (
    let at = schedule.next(after);
    at !== undefined && at <= until && count < missedCountMax;
    at = schedule.next(at)
  ) {
    count++;
  }
  return count;
}

/** Adds to the number that the next scheduled run gets as `missed`. */
export function withLeftOut(record: JobRecord, count: number): JobRecord {
  return count === 0 ? record : { ...record, leftOut: Math.min((record.leftOut ?? 0) + count, missedCountMax) };
}

/** Call this before `through` moves to `until`. The runs before a pause are owed, and those during it are counted. */
export function withOwed(record: JobRecord, schedule: Schedule, until: Millis): JobRecord {
  const { cron, timeZone, owed = [] } = record;
  const after = throughOf(record);
  const owedUntil = record.paused === true ? Math.min(record.pausedAt ?? after, until) : until;
  if ((schedule.next(after) ?? Infinity) > owedUntil || owed.length >= owedMax) {
    return withLeftOut(record, countRuns(schedule, after, until));
  }

  const next = { ...record, owed: [...owed, { cron, timeZone, after, until: owedUntil }] };
  return withLeftOut(next, countRuns(schedule, owedUntil, until));
}

/** The first owed run after one time and up to another; undefined: there is none. */
export function firstOwed({ owed = [] }: JobRecord, after: Millis, until: Millis): Millis | undefined {
  for (const runs of owed) {
    const at = storedSchedule(runs).next(Math.max(runs.after, after)) ?? Infinity;
    if (at <= Math.min(runs.until, until)) return at;
  }
  return undefined;
}

/** Removes the owed run of this time, and counts those before it. Default: counts all. */
export function withoutOwed(record: JobRecord, at: Millis = Infinity): JobRecord {
  if (record.owed === undefined) return record;

  let count = 0;
  const owed: OwedRuns[] = [];
  for (const runs of record.owed) {
    count += countRuns(storedSchedule(runs), runs.after, Math.min(runs.until, at - 1));
    if (runs.until > at) owed.push({ ...runs, after: Math.max(runs.after, at) });
  }
  return withLeftOut({ ...record, owed: owed.length > 0 ? owed : undefined }, count);
}
