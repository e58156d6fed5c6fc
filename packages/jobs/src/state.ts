// The state of a job that all hosts share through the store: its `JobRecord`, which contains its latest `JobRun`.
//
// A "run" is one occurrence of a job, such as last night's report. It consists of one or more "attempts", each of which
// calls the job's function on one host. rules.ts decides how a record changes, and records.ts stores it as JSON. Hosts
// of different releases read the same records, so the field names are part of the stored format.
import type { Millis } from '@grp/core';
import type { ScheduleText } from './schedule.ts';

/**
 * How an attempt ended. `stopped` means that its host was closed or that it had to yield to the next run. `crashed`
 * means that its host lost the run without recording a result. If that host is still alive, its own `ended` event
 * reports the aborted attempt as `stopped`.
 */
export type RunResult = 'ok' | 'failed' | 'timeout' | 'stopped' | 'crashed';

/** One run of a job. The name of the job and `at` identify it. All times are in ms since 1970. */
export interface JobRun {
  /** The scheduled time, or the time at which somebody asked for the run. */
  readonly at: Millis;
  /** Whether the run was scheduled, or requested by hand. */
  readonly by: 'schedule' | 'hand';
  /** The sequence number of this run within the job, starting at 1. */
  readonly number: number;
  /** The number of the latest attempt of this run, starting at 1. */
  readonly attempt: number;
  /** The host of the latest attempt. */
  readonly host: string;
  /** When the latest attempt began. */
  readonly startedAt: Millis;
  /** When the latest attempt ended. It is undefined while the attempt is running. */
  readonly endedAt?: Millis | undefined;
  readonly result?: RunResult | undefined;
  /** When the next attempt may begin. It is undefined if no further attempt is planned. */
  readonly retryAt?: Millis | undefined;
  /** How many attempts have failed or timed out. Attempts that were stopped or crashed are not included. */
  readonly failures: number;
  /** How many attempts were lost because their host crashed. */
  readonly crashes?: number | undefined;
  readonly error?: string | undefined;
  /** The end of the attempt's output, such as what a command printed. Use `listRuns` to read it. */
  readonly output?: string | undefined;
  /** How many scheduled runs before this one were left out (at most 100 are counted). */
  readonly missed?: number | undefined;
  /** True if the host that is working on this run must stop, because the next run is due (`overlap: 'stop'`). */
  readonly stop?: boolean | undefined;
}

/** Runs that a job may still make up: the times of this schedule in the interval (`after`, `until`]. */
export interface OwedRuns extends Required<ScheduleText> {
  readonly after: Millis;
  readonly until: Millis;
}

/** What the store keeps about a job. */
export interface JobRecord extends Required<ScheduleText> {
  /**
   * The time up to which the schedule has been dealt with. Every run that was scheduled up to and including this time
   * has been started or left out, or is in `owed`.
   */
  readonly through: Millis;
  /**
   * The runs that were already due when the job was paused or its schedule changed, the oldest first. A job with
   * `missed: 'all'` still performs them.
   */
  readonly owed?: readonly OwedRuns[] | undefined;
  /** How many runs have been left out and not yet reported. The next scheduled run reports them as `missed`. */
  readonly leftOut?: number | undefined;
  /**
   * Set if `through` was stored as a later time than the true one, which a stored record may have after the clocks
   * skipped a scheduled time. As long as `through` equals `stored`, its true value is `exact`.
   */
  readonly shifted?: { readonly stored: Millis; readonly exact: Millis } | undefined;
  /** A new record has the value 2. Only hosts of 0.10.0 read it: without it, they warn that the job's times changed. */
  readonly rules?: number | undefined;
  /** The number of runs so far. */
  readonly number: number;
  readonly paused?: boolean | undefined;
  readonly pausedAt?: Millis | undefined;
  /** When somebody requested an extra run. It is cleared when that run begins. */
  readonly asked?: Millis | undefined;
  /** The latest run, which may still be in progress. */
  readonly run?: JobRun | undefined;
  readonly succeededAt?: Millis | undefined;
  /** When the job started failing. It is cleared when a run succeeds. */
  readonly failingSince?: Millis | undefined;
  /** Why the job is failing although no run has ended: no host begins its run, or its function does not return. */
  readonly problem?: string | undefined;
}

/** How a job handles overlapping, missed, failed and crashed runs. See `JobOptions`. Durations are in ms. */
export interface JobPolicy {
  readonly overlap: 'wait' | 'skip' | 'stop';
  readonly missed: 'last' | 'all' | 'none';
  readonly notLaterThan: Millis;
  readonly retries: number;
  readonly retryPause: Millis;
  readonly afterCrash: 'again' | 'report';
}

/** A job is overdue if a run has not begun this long after its scheduled time. */
export const overdueMs = 60_000;

/** Whether the run is unfinished: its latest attempt has no result yet, or another attempt will follow. */
export function isOpen(run: JobRun | undefined): run is JobRun {
  return run !== undefined && (run.result === undefined || run.retryAt !== undefined);
}

/** Returns the true value of `through` (see `JobRecord.shifted`). */
export function throughOf({ through, shifted }: JobRecord): Millis {
  return shifted?.stored === through ? shifted.exact : through;
}

/** Advances `through` to `at`, without ever lowering the stored value (see `JobRecord.shifted`). */
export function withThrough(record: JobRecord, at: Millis): JobRecord {
  if (at <= throughOf(record)) return record;
  const through = Math.max(record.through, at);
  return { ...record, through, shifted: through === at ? undefined : { stored: through, exact: at } };
}
