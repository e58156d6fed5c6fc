import type { Millis } from '@grp/core';
import type { Schedule, ScheduleText } from './schedule.ts';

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

/** What the store keeps about a job. */
export interface JobRecord extends Required<ScheduleText> {
  /** Every run that was scheduled until then has been started or left out. */
  readonly through: Millis;
  /** The number of runs so far. */
  readonly number: number;
  readonly paused?: boolean | undefined;
  /** When somebody asked for a run. */
  readonly asked?: Millis | undefined;
  /** The last run. */
  readonly run?: JobRun | undefined;
  readonly succeededAt?: Millis | undefined;
  /** When the first run failed after the last one that succeeded. */
  readonly failingSince?: Millis | undefined;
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

/** Without `missed`, a run may still be this late. A take-over takes up to 10 s, and clocks differ. */
const onTimeMs = 60_000;
const retryPauseMaxMs = 3_600_000;
/** A later retry was planned by a clock that was far ahead. Without this, the job would pause until then. */
const retryWaitMaxMs = 2 * retryPauseMaxMs;
/** A run that has ended its host so often is given up, because it may end all hosts one after another. */
const crashesMax = 3;
const missedCountMax = 100;

/** Whether the run works, or will have another attempt. */
export function isOpen(run: JobRun | undefined): run is JobRun {
  return run !== undefined && (run.result === undefined || run.retryAt !== undefined);
}

/** The run that is due now, or the time of the next one. */
export function dueRun(
  schedule: Schedule,
  { through }: Pick<JobRecord, 'through'>,
  now: Millis,
  { missed, notLaterThan }: Pick<JobPolicy, 'missed' | 'notLaterThan'>,
): { readonly at?: Millis; readonly next: Millis } {
  const lateMax = missed === 'none' ? Math.min(notLaterThan, onTimeMs) : notLaterThan;
  const first = schedule.next(Math.max(through, now - lateMax - 1)) ?? Infinity;
  if (first > now) return { next: first };
  return { at: missed === 'all' ? first : lastTime(schedule, first, now), next: first };
}

/** The last scheduled time until `now`; undefined: there was none. */
export function lastDue(schedule: Schedule, now: Millis): Millis | undefined {
  return dueRun(schedule, { through: 0 }, now, { missed: 'last', notLaterThan: Infinity }).at;
}

/** The last scheduled time until `now`. `first` is one of them. */
function lastTime(schedule: Schedule, first: Millis, now: Millis): Millis {
  for (let back = 1_000; now - back > first; back *= 4) {
    let last = schedule.next(now - back) ?? Infinity;
    if (last > now) continue;
    for (let at = last; at <= now; at = schedule.next(at) ?? Infinity) last = at;
    return last;
  }
  let last = first;
  for (let at = first; at <= now; at = schedule.next(at) ?? Infinity) last = at;
  return last;
}

function countBetween(schedule: Schedule, after: Millis, before: Millis): number {
  let count = 0;
  for (let at = schedule.next(after); at !== undefined && at < before && count < missedCountMax; at = schedule.next(at))
    count++;
  return count;
}

/** What to do for a job now: wait, or replace its record. `takes`: this host then begins the attempt `record.run`. */
export type JobStep =
  | { readonly type: 'wait'; readonly until: Millis }
  | { readonly type: 'write'; readonly record: JobRecord; readonly takes: boolean };

/** The current situation of a job, as one host sees it. */
export interface JobSituation {
  readonly record: JobRecord;
  /** The times of `record`. */
  readonly schedule: Schedule;
  /** Whether a living host works on `record.run`. */
  readonly isHeld: boolean;
  readonly now: Millis;
  readonly host: string;
  /** Whether this host may run the job. */
  readonly mayRun: boolean;
}

/** Decides what a host does for a job that it is not running itself. */
export function nextStep(policy: JobPolicy, situation: JobSituation): JobStep {
  const { record, schedule, isHeld, now, mayRun } = situation;
  const due = record.paused === true ? { next: Infinity } : dueRun(schedule, record, now, policy);
  const { run } = record;
  if (isOpen(run)) return stepOfOpenRun(run, due, policy, situation);
  // The job was removed during a run, which still works.
  if (isHeld) return { type: 'wait', until: Infinity };
  if (record.asked !== undefined) {
    if (!mayRun) return { type: 'wait', until: Infinity };
    return start({ ...record, asked: undefined }, { at: record.asked, by: 'hand', failures: 0 }, situation);
  }
  if (due.at === undefined) return { type: 'wait', until: due.next };
  if (!mayRun) return { type: 'wait', until: Infinity };
  const missed = countBetween(schedule, record.through, due.at);
  const fresh = { at: due.at, by: 'schedule', failures: 0, ...(missed > 0 && { missed }) } as const;
  return start({ ...record, through: due.at }, fresh, situation);
}

function stepOfOpenRun(
  run: JobRun,
  due: { readonly at?: Millis; readonly next: Millis },
  { overlap, afterCrash }: JobPolicy,
  situation: JobSituation,
): JobStep {
  const { record, isHeld, now, mayRun } = situation;
  const mustStop = overlap === 'stop' && due.at !== undefined;
  const replace = (changed: JobRun, failingSince = record.failingSince): JobStep => ({
    type: 'write',
    record: { ...record, run: changed, failingSince },
    takes: false,
  });
  const untilDue = overlap === 'stop' ? due.next : Infinity;
  if (isHeld) {
    if (mustStop && run.stop !== true) return replace({ ...run, stop: true });
    return { type: 'wait', until: run.stop === true ? Infinity : untilDue };
  }
  const hasCrashed = run.result === undefined;
  const isGivenUp = hasCrashed && (afterCrash === 'report' || (run.crashes ?? 0) + 1 >= crashesMax);
  if (mustStop || run.stop === true || isGivenUp) {
    const result = run.result ?? 'crashed';
    const ended = { ...run, result, endedAt: run.endedAt ?? now, retryAt: undefined };
    return replace(ended, record.failingSince ?? (result === 'stopped' ? undefined : now));
  }
  if (record.paused === true || !mayRun) return { type: 'wait', until: untilDue };
  const retryAt = hasCrashed ? now : (run.retryAt ?? now);
  if (retryAt > now && retryAt <= now + retryWaitMaxMs) return { type: 'wait', until: Math.min(retryAt, untilDue) };
  return start(record, hasCrashed ? { ...run, crashes: (run.crashes ?? 0) + 1 } : run, situation);
}

function start(
  record: JobRecord,
  run: Pick<JobRun, 'at' | 'by' | 'failures' | 'missed'> & Partial<JobRun>,
  { now, host }: JobSituation,
): JobStep {
  const { at, by, failures, crashes, missed, number = record.number + 1, attempt = 0 } = run;
  const begun = { at, by, number, attempt: attempt + 1, host, startedAt: now, failures, crashes, missed };
  return { type: 'write', record: { ...record, number, run: begun }, takes: true };
}

/** The end of an attempt. */
export interface AttemptEnd {
  readonly result: Exclude<RunResult, 'crashed'>;
  readonly error?: string | undefined;
  readonly output?: string | undefined;
}

/** The record after the end of its current attempt. */
export function recordEnd(
  record: JobRecord,
  run: JobRun,
  { result, error, output }: AttemptEnd,
  { schedule, now, policy }: { readonly schedule: Schedule; readonly now: Millis; readonly policy: JobPolicy },
): JobRecord {
  const hasFailed = result === 'failed' || result === 'timeout';
  const failures = run.failures + (hasFailed ? 1 : 0);
  const isRepeated = result === 'stopped' ? run.stop !== true : hasFailed && failures <= policy.retries;
  const pause = hasFailed ? Math.min(policy.retryPause * 2 ** (failures - 1), retryPauseMaxMs) : 0;
  const ended: JobRun = {
    ...run,
    endedAt: now,
    result,
    error,
    output,
    failures,
    retryAt: isRepeated ? now + pause : undefined,
  };
  const first = policy.overlap === 'skip' && !isRepeated ? schedule.next(record.through) : undefined;
  const through = first !== undefined && first <= now ? lastTime(schedule, first, now) : record.through;
  const isFailure = hasFailed && !isRepeated;
  const failingSince = result === 'ok' ? undefined : (record.failingSince ?? (isFailure ? now : undefined));
  return { ...record, run: ended, through, failingSince, ...(result === 'ok' && { succeededAt: now }) };
}
