// Keeps track of scheduled runs that were passed over.
//
// `JobRecord.through` is the time up to which a job's schedule has been dealt with. It sometimes moves past runs that
// never began: when a paused job is resumed, when the schedule changes, and when runs are skipped. Each such run
// becomes one of two things:
// - "Owed": it is listed in `JobRecord.owed`, and a job with `missed: 'all'` still performs it.
// - "Left out": it will not take place. It is counted in `JobRecord.leftOut`, which the next scheduled run reports as
//   `missed`.
//
// For example, a job is three runs behind when it is paused, and two more become due during the pause. With
// `missed: 'all'`, the three take place after the pause, and the first of them has `missed: 2`.
import type { Millis } from '@grp/core';
import { parseSchedule, type Schedule, type ScheduleText } from './schedule.ts';
import { throughOf, type JobRecord, type OwedRuns } from './state.ts';

const missedCountMax = 100;
/** The maximum length of `JobRecord.owed`. Once it is full, runs that would become owed are left out instead. */
export const owedMax = 16;

/**
 * Parses a schedule that was read from the store. A newer release may have stored a syntax that we don't know. Such a
 * schedule is treated as having no times, which leaves its runs to the newer hosts.
 */
export function storedSchedule({ cron, timeZone }: ScheduleText): Schedule {
  try {
    return parseSchedule({ cron, timeZone });
  } catch {
    return { next: () => undefined };
  }
}

/** Counts the scheduled times in the interval (`after`, `until`], but stops at `missedCountMax`. */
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

/** Returns the record with `count` more runs counted as left out. */
export function withLeftOut(record: JobRecord, count: number): JobRecord {
  return count === 0 ? record : { ...record, leftOut: Math.min((record.leftOut ?? 0) + count, missedCountMax) };
}

/**
 * Accounts for the runs between `through` and `until`. Call it before moving `through` to `until`. The runs become
 * owed, except for those that became due during a pause, which are left out.
 */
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

/** Returns the time of the first owed run in the interval (`after`, `until`], or undefined if there is none. */
export function firstOwed({ owed = [] }: JobRecord, after: Millis, until: Millis): Millis | undefined {
  for (const runs of owed) {
    const at = storedSchedule(runs).next(Math.max(runs.after, after)) ?? Infinity;
    if (at <= Math.min(runs.until, until)) return at;
  }
  return undefined;
}

/**
 * Removes the owed runs up to and including `at`. The caller begins the run for `at`, and the earlier runs are counted
 * as left out. Without `at`, all owed runs are left out.
 */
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
