// The states of a run. Every host applies these rules to the same record, and the store accepts the first write.
//
//            due, or asked for             ok; failed without retries
//   (none) ---------------------> working -----------------------------> ended
//                                  |   ^                                   ^
//          failed, stopped,        v   | another attempt                   | given up
//          or its host has crashed  waiting -------------------------------+
//
// A run is open while it works or waits. A job has at most one open run, and a host holds it while it works.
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

/** With `missed: none`, a run may still be this late. A take-over takes up to 10 s, and clocks differ. */
const onTimeMs = 60_000;
const retryPauseMaxMs = 3_600_000;
/** A later retry was planned by a clock that was far ahead. Without this, the job would pause until then. */
const retryWaitMaxMs = 2 * retryPauseMaxMs;
/** A run that has ended its host so often is given up, because it may end all hosts one after another. */
const crashesMax = 3;

/** What to do for a job now. */
export type JobStep =
  /** `needsHost`: an attempt could begin, but not on this host. */
  | { readonly type: 'wait'; readonly until: Millis; readonly needsHost?: true }
  /** Replace the record. `takes`: this host then begins the attempt `record.run`. */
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

const waitUntil = (until: Millis): JobStep => ({ type: 'wait', until });
const waitForChange = waitUntil(Infinity);
/** The step that writes a record, and begins no attempt. */
export const replaceWith = (record: JobRecord): JobStep => ({ type: 'write', record, takes: false });

/** Decides what a host does for a job that it is not running itself. */
export function nextStep(policy: JobPolicy, situation: JobSituation): JobStep {
  const { record, schedule, isHeld, now } = situation;
  const { run } = record;
  const due = record.paused === true ? { next: Infinity } : dueRun(schedule, record, now, policy);
  if (isOpen(run)) {
    if (isHeld) return whileWorking(run, policy, situation);
    return whileWaiting(run, stopTime(run, policy, situation), policy, situation);
  }
  // The job was removed during a run, which still works.
  if (isHeld) return waitForChange;
  if (record.asked !== undefined) return beginRequestedRun(record.asked, situation);

  const takesOwed = policy.missed === 'all' && record.paused !== true;
  const owedAt = takesOwed ? firstOwed(record, now - policy.notLaterThan - 1, now) : undefined;
  if (owedAt !== undefined) return beginCountingRun(withoutOwed(record, owedAt), owedAt, situation);
  return due.at === undefined ? waitUntil(due.next) : beginScheduledRun(due.at, situation);
}

/** `next` is the first scheduled time that is neither done nor too late. If it has come, `at` is the run to begin. */
interface Due {
  readonly next: Millis;
  readonly at?: Millis;
}

/** The run that is due now, or the time of the next one. */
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
 * Whether the clocks have gone back so far that a frequent job would pause for several runs. It then follows the clocks,
 * as with cron. A job at fixed times does not, because people expect it once.
 */
export function wouldPause(schedule: Schedule, record: JobRecord, now: Millis): boolean {
  const through = throughOf(record);
  return through > now + onTimeMs && countRuns(schedule, now, through - 1) > 1 && !hasFixedTimes(record.cron);
}

type JobTimes = Pick<JobSituation, 'record' | 'schedule' | 'now'>;

/** With `overlap: 'stop'`, an open run ends when a further one becomes due. */
function stopTime(run: JobRun, policy: JobPolicy, { record, schedule, now }: JobTimes): Millis {
  if (policy.overlap !== 'stop' || record.paused === true) return Infinity;

  // A job that catches up has due runs all the time. They would stop each run at its start.
  return Math.max(dueRun(schedule, record, now, policy).next, schedule.next(Math.min(run.startedAt, now)) ?? Infinity);
}

/** This host or another works on the run. */
export function whileWorking(run: JobRun, policy: JobPolicy, times: JobTimes): JobStep {
  if (run.stop === true) return waitForChange;

  const { record, now } = times;
  const stopAt = stopTime(run, policy, times);
  if (stopAt <= now) return replaceWith({ ...record, run: { ...run, stop: true } });
  return waitUntil(stopAt);
}

/** Nobody works on the run. Its last attempt has failed, was stopped, or has no result because its host has crashed. */
function whileWaiting(run: JobRun, stopAt: Millis, { afterCrash }: JobPolicy, situation: JobSituation): JobStep {
  const { record, now, mayRun } = situation;
  const hasCrashed = run.result === undefined;
  const crashes = hasCrashed ? (run.crashes ?? 0) + 1 : run.crashes;
  const isTooDangerous = hasCrashed && (afterCrash === 'report' || (crashes ?? 0) >= crashesMax);
  const isSuperseded = stopAt <= now || run.stop === true;
  if (isTooDangerous || isSuperseded) return giveUp(record, run, now);

  // In a pause, a request cannot wait for the end of this run. So it gets the next attempt.
  const isAsked = record.paused === true && record.asked !== undefined;
  if (record.paused === true && !isAsked) return waitForChange;
  if (!isAsked && awaitsRetry(run, now)) return waitUntil(Math.min(run.retryAt ?? now, stopAt));
  if (!mayRun) return { type: 'wait', until: stopAt, needsHost: true };
  const next = { ...run, attempt: run.attempt + 1, crashes };
  return beginAttempt(isAsked ? { ...record, asked: undefined } : record, next, situation);
}

/** Whether the next attempt of a run may not begin yet. */
export function awaitsRetry({ retryAt = -Infinity }: JobRun, now: Millis): boolean {
  return retryAt > now && retryAt <= now + retryWaitMaxMs;
}

/** Ends a run that nobody works on, without another attempt. */
export function giveUp(record: JobRecord, run: JobRun, now: Millis): JobStep {
  invariant(isOpen(run), 'only an open run is given up');
  const result = run.result ?? 'crashed';
  const failingSince = record.failingSince ?? (result === 'stopped' ? undefined : now);
  const ended = { ...run, result, endedAt: run.endedAt ?? now, retryAt: undefined };
  return replaceWith({ ...record, run: ended, failingSince, problem: undefined });
}

function beginRequestedRun(at: Millis, situation: JobSituation): JobStep {
  return beginRun({ ...situation.record, asked: undefined }, { at, by: 'hand' }, situation);
}

function beginScheduledRun(at: Millis, situation: JobSituation): JobStep {
  const { record, schedule, now } = situation;
  invariant(at > throughOf(record), 'a scheduled run begins once');
  invariant(at <= now, 'no run begins before its time');
  const counted = withLeftOut(withoutOwed(record), countRuns(schedule, throughOf(record), at - 1));
  return beginCountingRun(withThrough(counted, at), at, situation);
}

function beginCountingRun({ leftOut: missed, ...record }: JobRecord, at: Millis, situation: JobSituation): JobStep {
  return beginRun(record, { at, by: 'schedule', missed }, situation);
}

function beginRun(record: JobRecord, run: Pick<JobRun, 'at' | 'by' | 'missed'>, situation: JobSituation): JobStep {
  invariant(!isOpen(record.run), 'a job has at most one open run');
  if (!situation.mayRun) return { type: 'wait', until: Infinity, needsHost: true };
  const number = record.number + 1;
  return beginAttempt({ ...record, number }, { ...run, number, attempt: 1, failures: 0 }, situation);
}

function beginAttempt(record: JobRecord, run: Omit<JobRun, 'host' | 'startedAt'>, situation: JobSituation): JobStep {
  invariant(!situation.isHeld, 'attempts do not overlap');
  // The end of the attempt before is left behind.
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
  const retryAt = retryTime({ ...run, result, failures }, now, policy);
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
  return hasFailed ? { ...next, failingSince: record.failingSince ?? now } : next;
}

/** When the next attempt of a run may begin; undefined: the run has ended. */
function retryTime({ result, failures, stop }: JobRun, now: Millis, policy: JobPolicy): Millis | undefined {
  if (result === 'ok') return undefined;
  // Its host was closed, or the next run takes its place.
  if (result === 'stopped') return stop === true ? undefined : now;
  if (failures > policy.retries) return undefined;
  return now + Math.min(policy.retryPause * 2 ** (failures - 1), retryPauseMaxMs);
}

/** Leaves out the runs that have become due. */
function withoutDueRuns(record: JobRecord, schedule: Schedule, now: Millis): JobRecord {
  const first = schedule.next(throughOf(record)) ?? Infinity;
  const counted = withLeftOut(withoutOwed(record), countRuns(schedule, throughOf(record), now));
  return first > now ? counted : withThrough(counted, lastTime(schedule, first, now));
}

/** The record of a job that fails although no run has ended. */
export function recordProblem(record: JobRecord, problem: string, now: Millis): JobRecord {
  return { ...record, problem, failingSince: record.failingSince ?? now };
}
