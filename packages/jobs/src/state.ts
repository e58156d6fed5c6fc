import type { Millis } from '@grp/core';
import { earlierThrough } from './earlier-rules.ts';
import type { ScheduleText } from './schedule.ts';

/** How an attempt ended. `stopped`: its host was closed, or the next run was due. `crashed`: its host lost the run. */
export type RunResult = 'ok' | 'failed' | 'timeout' | 'stopped' | 'crashed';

/** One run of a job. The name of the job and `at` identify it. All times are in ms since 1970. */
export interface JobRun {
  /** The scheduled time, or the time at which somebody asked for the run. */
  readonly at: Millis;
  readonly by: 'schedule' | 'hand';
  /** Counts the runs of the job, from 1. */
  readonly number: number;
  /** Counts the attempts of this run, from 1. */
  readonly attempt: number;
  /** The host of the last attempt. */
  readonly host: string;
  readonly startedAt: Millis;
  /** When the last attempt ended; undefined: it is still running. */
  readonly endedAt?: Millis | undefined;
  readonly result?: RunResult | undefined;
  /** When the next attempt can begin; undefined: there will be none. */
  readonly retryAt?: Millis | undefined;
  /** The attempts that failed, without those whose host was closed or crashed. */
  readonly failures: number;
  /** The attempts whose host crashed. */
  readonly crashes?: number | undefined;
  readonly error?: string | undefined;
  /** The end of what the command printed. */
  readonly output?: string | undefined;
  /** How many scheduled runs before this one were left out (at most 100 are counted). */
  readonly missed?: number | undefined;
  /** True: the holder has to stop, because the next run is due. */
  readonly stop?: boolean | undefined;
}

/** The times of a schedule after `after`, up to `until`. */
export interface OwedRuns extends Required<ScheduleText> {
  readonly after: Millis;
  readonly until: Millis;
}

/** What the store keeps about a job. */
export interface JobRecord extends Required<ScheduleText> {
  /** Every run that was scheduled until then has been started or left out, or is in `owed`. */
  readonly through: Millis;
  /** The runs that were due before a pause or a new schedule, the oldest first. Hosts up to 0.5.0 only keep this field. */
  readonly owed?: readonly OwedRuns[] | undefined;
  /** How many runs were left out that no run counts as `missed` yet. */
  readonly leftOut?: number | undefined;
  /** `through` was set to `stored` for hosts of an earlier release, and means `exact`. */
  readonly shifted?: { readonly stored: Millis; readonly exact: Millis } | undefined;
  /** 2: nobody has to be warned that the times of the job differ from those of an earlier release. */
  readonly rules?: number | undefined;
  /** The number of runs so far. */
  readonly number: number;
  readonly paused?: boolean | undefined;
  readonly pausedAt?: Millis | undefined;
  /** When somebody asked for a run. */
  readonly asked?: Millis | undefined;
  /** The last run. */
  readonly run?: JobRun | undefined;
  readonly succeededAt?: Millis | undefined;
  /** When the first run failed after the last one that succeeded. */
  readonly failingSince?: Millis | undefined;
  /** Why the job fails although no run has ended: no host begins it, or its function does not return. */
  readonly problem?: string | undefined;
}

/** What a host does in special cases. Times are in ms. */
export interface JobPolicy {
  readonly overlap: 'wait' | 'skip' | 'stop';
  readonly missed: 'last' | 'all' | 'none';
  readonly notLaterThan: Millis;
  readonly retries: number;
  readonly retryPause: Millis;
  readonly afterCrash: 'again' | 'report';
}

/** A job is overdue if a run has not begun so long after its time. */
export const overdueMs = 60_000;

/** Whether the run works, or will have another attempt. */
export function isOpen(run: JobRun | undefined): run is JobRun {
  return run !== undefined && (run.result === undefined || run.retryAt !== undefined);
}

/** The time until which every scheduled run has been started or left out. */
export function throughOf({ through, shifted }: JobRecord): Millis {
  return shifted?.stored === through ? shifted.exact : through;
}

/** The record in which every run until `at` has been started or left out, also for hosts of an earlier release. */
export function withThrough(record: JobRecord, at: Millis): JobRecord {
  if (at <= throughOf(record)) return record;
  const through = Math.max(record.through, earlierThrough(record, at));
  return { ...record, through, shifted: through === at ? undefined : { stored: through, exact: at } };
}
