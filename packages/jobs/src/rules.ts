// The rules that decide when a run begins, is retried, is stopped or is given up. They are pure functions from a job's
// stored record to its next record. `JobsMachine` calls them, mainly `nextStep` and `recordEnd`.
//
// There is no leader. Every host applies these rules to the same record, and the store accepts only the first write.
//
// A run consists of one or more attempts, each of which calls the job's function on one host. It has these states:
//
//              due, or requested             succeeded, or no retry follows
//     (none) ---------------------> working --------------------------------> ended
//                                    |   ^                                      ^
//            failed, stopped,        v   | another attempt                      | given up
//            or its host crashed    waiting ------------------------------------+
//
// A run is "open" while it is working or waiting, and a job has at most one open run. A working run is "held" by the
// host of its attempt, through a key that disappears with that host's lease. So if a run has neither a result nor a
// holder, its host has crashed or lost its lease.
//
// The record (state.ts) tracks the schedule with a watermark, `through`. All scheduled times up to and including it
// have been dealt with, and later times become due as the clock reaches them. If the watermark passes a time whose run
// never began, that run is one of two things (owed.ts):
// - "Owed": it was already due when the job was paused or got a new schedule. A job with `missed: 'all'` makes it up.
// - "Left out": it will not take place. `record.leftOut` counts such runs until the next scheduled run reports them.
//
// Somebody can also request an extra run, outside the schedule. `record.asked` is the time of that pending request.
//
// Times are in milliseconds. `schedule.next(a)`, `countRuns(schedule, a, b)` and `firstOwed(record, a, b)` exclude the
// time `a`, and the last two include `b`. So `a - 1` makes them include `a`, and `b - 1` makes them exclude `b`.
import { invariant, type Millis } from '@grp/core';
import { countRuns, firstOwed, withLeftOut, withoutOwed } from './owed.ts';
import { hasFixedTimes, lastTime, type Schedule } from './schedule.ts';
import {
  isOpen,
  throughOf,
  withThrough,
  type JobPolicy,
  type JobRecord,
  type JobRun,
  type RunResult,
} from './state.ts';

/** With `missed: 'none'`, a run may still begin this late, because a failover takes time and clocks differ. */
const onTimeMs = 60_000;
const retryPauseMaxMs = 3_600_000;
/** A retry that is further away than this was planned by a clock that was far ahead, so we don't wait for it. */
const retryWaitMaxMs = 2 * retryPauseMaxMs;
/** A run is given up after this many crashes, because it may be what kills its hosts, one after another. */
const crashesMax = 3;

/** What to do for a job now. */
export type JobStep =
  /** Do nothing until `until`. `needsHost` means that an attempt could begin now, but not on this host. */
  | { readonly type: 'wait'; readonly until: Millis; readonly needsHost?: true }
  /** Replace the stored record. If `takes` is true, this host also takes the hold and begins `record.run`. */
  | { readonly type: 'write'; readonly record: JobRecord; readonly takes: boolean };

/** The current situation of a job, as one host sees it. */
export interface JobSituation {
  readonly record: JobRecord;
  /** The parsed schedule of `record`. */
  readonly schedule: Schedule;
  /** Whether a host with a live lease holds the job. */
  readonly isHeld: boolean;
  readonly now: Millis;
  readonly host: string;
  /** Whether this host may run the job. */
  readonly mayRun: boolean;
}

const waitUntil = (until: Millis): JobStep => ({ type: 'wait', until });
const waitForChange = waitUntil(Infinity);
/** Returns the step that writes a record without beginning an attempt. */
export const replaceWith = (record: JobRecord): JobStep => ({ type: 'write', record, takes: false });

/**
 * Decides what a host does next for a job that it is not running itself. An open run comes first, then a run that
 * somebody has requested, then an owed run, and finally a run that is due by the schedule.
 */
export function nextStep(policy: JobPolicy, situation: JobSituation): JobStep {
  const { record, schedule, isHeld, now } = situation;
  const { run } = record;
  const due = record.paused === true ? { next: Infinity } : dueRun(schedule, record, now, policy);
  if (isOpen(run)) {
    if (isHeld) return whileWorking(run, policy, situation);
    return whileWaiting(run, stopTime(run, policy, situation), policy, situation);
  }
  // A hold without an open run means that the job was removed and created again while its function was running.
  if (isHeld) return waitForChange;
  if (record.asked !== undefined) return beginRequestedRun(record.asked, situation);

  const takesOwed = policy.missed === 'all' && record.paused !== true;
  const owedAt = takesOwed ? firstOwed(record, now - policy.notLaterThan - 1, now) : undefined;
  if (owedAt !== undefined) return beginCountingRun(withoutOwed(record, owedAt), owedAt, situation);
  return due.at === undefined ? waitUntil(due.next) : beginScheduledRun(due.at, situation);
}

interface Due {
  /** The first scheduled time that has not been dealt with and is not too late. Infinity if there is none. */
  readonly next: Millis;
  /** The run to begin now, if any. If several are due, this is the newest, or the oldest with `missed: 'all'`. */
  readonly at?: Millis;
}

/**
 * Finds the scheduled run that should begin now, or else the next time. The policy `missed` says which overdue runs are
 * made up (the `last`, `all` or `none`), and `notLaterThan` how late a run may begin.
 */
export function dueRun(
  schedule: Schedule,
  record: JobRecord,
  now: Millis,
  { missed, notLaterThan }: Pick<JobPolicy, 'missed' | 'notLaterThan'>,
): Due {
  const lateMaxMs = missed === 'none' ? Math.min(notLaterThan, onTimeMs) : notLaterThan;
  const next = schedule.next(Math.max(throughOf(record), now - lateMaxMs - 1)) ?? Infinity;
  if (next > now) return { next };
  return { next, at: missed === 'all' ? next : lastTime(schedule, next, now) };
}

/**
 * Whether the job would stall because the clocks were set back. (This has nothing to do with `record.paused`.)
 *
 * Say that a job runs every minute, and just after its 12:00 run the clocks are set back to 11:30. The watermark
 * `through` is still 12:00, so nothing would run for half an hour. If this function returns true, the caller moves the
 * watermark back, and the job follows the clocks as it would under cron.
 *
 * It does so only if the watermark is more than a minute ahead, and at least two scheduled times lie in between. A job
 * at fixed times of the day is exempt, because people expect each of its times to run only once.
 */
export function wouldPause(schedule: Schedule, record: JobRecord, now: Millis): boolean {
  const through = throughOf(record);
  return through > now + onTimeMs && countRuns(schedule, now, through - 1) > 1 && !hasFixedTimes(record.cron);
}

type JobTimes = Pick<JobSituation, 'record' | 'schedule' | 'now'>;

/** Returns when an open run must yield to the next run under `overlap: 'stop'`, or Infinity if it need not. */
function stopTime(run: JobRun, policy: JobPolicy, { record, schedule, now }: JobTimes): Millis {
  if (policy.overlap !== 'stop' || record.paused === true) return Infinity;

  // Only a time after the start of this attempt can stop it. A job that is catching up always has further runs due,
  // which would otherwise stop each run as soon as it began.
  return Math.max(dueRun(schedule, record, now, policy).next, schedule.next(Math.min(run.startedAt, now)) ?? Infinity);
}

/** The next step for a run that this or another host is working on. Sets `stop` when the run must yield. */
export function whileWorking(run: JobRun, policy: JobPolicy, times: JobTimes): JobStep {
  if (run.stop === true) return waitForChange;

  const { record, now } = times;
  const stopAt = stopTime(run, policy, times);
  if (stopAt <= now) return replaceWith({ ...record, run: { ...run, stop: true } });
  return waitUntil(stopAt);
}

/**
 * The next step for an open run that no host holds: give it up, wait, or begin another attempt. Its last attempt has
 * failed, was stopped, or has no result because its host crashed.
 */
function whileWaiting(run: JobRun, stopAt: Millis, { afterCrash }: JobPolicy, situation: JobSituation): JobStep {
  const { record, now, mayRun } = situation;
  // A host whose job has other options leaves an interrupted run open for another host to continue.
  if (afterCrash === 'report' && isInterrupted(run)) {
    return giveUp({ ...record, failingSince: record.failingSince ?? now }, run, now);
  }

  const hasCrashed = run.result === undefined;
  const crashes = hasCrashed ? (run.crashes ?? 0) + 1 : run.crashes;
  const mustNotRestart = hasCrashed && (afterCrash === 'report' || (crashes ?? 0) >= crashesMax);
  const isSuperseded = stopAt <= now || run.stop === true;
  if (mustNotRestart || isSuperseded) return giveUp(record, run, now);

  // A requested run normally waits for the open run to end. While the job is paused, that would not happen, so the
  // request triggers the next attempt of the open run instead.
  const isAsked = record.paused === true && record.asked !== undefined;
  if (record.paused === true && !isAsked) return waitForChange;
  if (!isAsked && awaitsRetry(run, now)) return waitUntil(Math.min(run.retryAt ?? now, stopAt));
  if (!mayRun) return { type: 'wait', until: stopAt, needsHost: true };
  const next = { ...run, attempt: run.attempt + 1, crashes };
  return beginAttempt(isAsked ? { ...record, asked: undefined } : record, next, situation);
}

/** Whether the run is still in the pause before its next attempt. */
export function awaitsRetry({ retryAt = -Infinity }: JobRun, now: Millis): boolean {
  return retryAt > now && retryAt <= now + retryWaitMaxMs;
}

/** Ends a waiting run without another attempt. This marks the job as failing, unless the run was merely stopped. */
export function giveUp(record: JobRecord, run: JobRun, now: Millis): JobStep {
  invariant(isOpen(run), 'only an open run is given up');
  const result = run.result ?? 'crashed';
  const failingSince = record.failingSince ?? (result === 'stopped' ? undefined : now);
  const ended = { ...run, result, endedAt: run.endedAt ?? now, retryAt: undefined };
  return replaceWith({ ...record, run: ended, failingSince, problem: undefined });
}

/** Begins the run that somebody requested at the time `at`. Such a run is marked `by: 'hand'`. */
function beginRequestedRun(at: Millis, situation: JobSituation): JobStep {
  return beginRun({ ...situation.record, asked: undefined }, { at, by: 'hand' }, situation);
}

/** Begins the run for `at` and moves the watermark up to it. All earlier runs that have not begun are left out. */
function beginScheduledRun(at: Millis, situation: JobSituation): JobStep {
  const { record, schedule, now } = situation;
  invariant(at > throughOf(record), 'a scheduled run begins once');
  invariant(at <= now, 'no run begins before its time');
  // Without a time, `withoutOwed` leaves out all owed runs. Then add the runs between the watermark and `at`.
  const counted = withLeftOut(withoutOwed(record), countRuns(schedule, throughOf(record), at - 1));
  return beginCountingRun(withThrough(counted, at), at, situation);
}

/**
 * Begins a scheduled or owed run, and moves the record's count of left-out runs into `run.missed`. That field is a
 * number, unlike the policy of the same name.
 */
function beginCountingRun({ leftOut: missed, ...record }: JobRecord, at: Millis, situation: JobSituation): JobStep {
  return beginRun(record, { at, by: 'schedule', missed }, situation);
}

/** Begins the first attempt of a new run, or waits for another host to do so if this one may not run the job. */
function beginRun(record: JobRecord, run: Pick<JobRun, 'at' | 'by' | 'missed'>, situation: JobSituation): JobStep {
  invariant(!isOpen(record.run), 'a job has at most one open run');
  if (!situation.mayRun) return { type: 'wait', until: Infinity, needsHost: true };
  const number = record.number + 1;
  return beginAttempt({ ...record, number }, { ...run, number, attempt: 1, failures: 0 }, situation);
}

/** Returns the step that records an attempt on this host and takes the hold. */
function beginAttempt(record: JobRecord, run: Omit<JobRun, 'host' | 'startedAt'>, situation: JobSituation): JobStep {
  invariant(!situation.isHeld, 'attempts do not overlap');
  // Copy the fields one by one, to drop the outcome of the previous attempt, such as `result` and `retryAt`.
  const attempt: JobRun = {
    at: run.at,
    by: run.by,
    number: run.number,
    attempt: run.attempt,
    host: situation.host,
    startedAt: situation.now,
    failures: run.failures,
    crashes: run.crashes,
    missed: run.missed,
  };
  return { type: 'write', record: { ...record, run: attempt, problem: undefined }, takes: true };
}

/** The outcome of an attempt, as reported by the host that made it. */
export interface AttemptEnd {
  readonly result: Exclude<RunResult, 'crashed'>;
  readonly error?: string | undefined;
  readonly output?: string | undefined;
}

/** The end of an attempt whose function was never called. Only such a stopped attempt has no `error`. */
export const handedBack: AttemptEnd = { result: 'stopped' };

/** Whether the host was closed after it had called the job's function, so that part of the work may be done. */
function isInterrupted({ result, stop, error }: JobRun): boolean {
  return result === 'stopped' && stop !== true && error !== undefined;
}

/**
 * Returns the record after the current attempt has ended. The run stays open if another attempt follows. Otherwise its
 * result also decides whether the job is failing.
 */
export function recordEnd(
  record: JobRecord,
  run: JobRun,
  { result, error, output }: AttemptEnd,
  { schedule, now, policy }: { readonly schedule: Schedule; readonly now: Millis; readonly policy: JobPolicy },
): JobRecord {
  const hasFailed = result === 'failed' || result === 'timeout';
  const failures = run.failures + (hasFailed ? 1 : 0);
  const isGivenUp = policy.afterCrash === 'report' && isInterrupted({ ...run, result, error });
  const retryAt = isGivenUp ? undefined : retryTime({ ...run, result, failures }, now, policy);
  const ended: JobRecord = {
    ...record,
    run: { ...run, endedAt: now, result, error, output, failures, retryAt },
    problem: undefined,
  };
  if (retryAt !== undefined) {
    invariant(result !== 'ok', 'a run that has succeeded is not repeated');
    return ended;
  }
  const next = policy.overlap === 'skip' ? withoutDueRuns(ended, schedule, now) : ended;
  if (result === 'ok') return { ...next, succeededAt: now, failingSince: undefined };
  return hasFailed || isGivenUp ? { ...next, failingSince: record.failingSince ?? now } : next;
}

/** Returns when the run's next attempt may begin, or undefined if there will be none. */
function retryTime({ result, failures, stop }: JobRun, now: Millis, policy: JobPolicy): Millis | undefined {
  if (result === 'ok') return undefined;
  // If `stop` is set, the next run replaces this one. Otherwise the host was closed, and another continues immediately.
  if (result === 'stopped') return stop === true ? undefined : now;
  if (failures > policy.retries) return undefined;
  return now + Math.min(policy.retryPause * 2 ** (failures - 1), retryPauseMaxMs);
}

/** Implements `overlap: 'skip'`: leaves out all runs that are owed or due by `now`. */
function withoutDueRuns(record: JobRecord, schedule: Schedule, now: Millis): JobRecord {
  const first = schedule.next(throughOf(record)) ?? Infinity;
  const counted = withLeftOut(withoutOwed(record), countRuns(schedule, throughOf(record), now));
  return first > now ? counted : withThrough(counted, lastTime(schedule, first, now));
}

/** Marks the job as failing although no run has ended: no host begins its run, or its function does not return. */
export function recordProblem(record: JobRecord, problem: string, now: Millis): JobRecord {
  return { ...record, problem, failingSince: record.failingSince ?? now };
}
