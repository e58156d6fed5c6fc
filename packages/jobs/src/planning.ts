// Decides for `JobsMachine` (machine.ts) the next step of a job that this host is not running: which record to write,
// or how long to wait. rules.ts says which run is due. This file adds what depends on the program and the hosts: whose
// schedule applies, clocks that were set back, and runs that no host begins.
//
// The record tracks the schedule with a watermark, `through`: all scheduled times up to and including it have been
// dealt with. So setting it to `at - 1` keeps the run for `at` due. A run that the watermark passes before it has begun
// is either "owed" (a job with `missed: 'all'` still makes it up) or "left out" (it will not take place). Somebody can
// also request an extra run, and the record's `asked` is then the time of that request.
//
// A job is defined either by `jobs.schedule`, for all future runs, or by `jobs.once`, in a program that cron has
// started for one scheduled time. We call such a program a "start" (see crontab.ts). Cron starts it on every host. One
// start wins the run, and the others "stand by": they wait until it has ended, in case it needs another attempt.
import type { Millis } from '@grp/core';
import { isRunOfStart } from './crontab.ts';
import { hasSchedule, scheduleOf, withSchedule, type Job } from './job.ts';
import {
  dueRun,
  giveUp,
  nextStep,
  recordProblem,
  replaceWith,
  wouldPause,
  type JobSituation,
  type JobStep,
} from './rules.ts';
import { isOpen, throughOf, type JobRecord } from './state.ts';

/**
 * If a record's `through` is further in the future than this, we assume that a wrong clock has produced it. Debian's
 * cron has the same limit.
 */
const clockErrorMaxMs = 3 * 3_600_000;
/** Replaces `clockErrorMaxMs` for a job that runs so often that it would sit out several runs (see `wouldPause`). */
const pauseMaxMs = 3_600_000;
/**
 * How long a job must appear to be ahead of the clocks before its `through` is moved back. The delay allows for clock
 * readings from other hosts that have not arrived here yet.
 */
const setBackMs = 15_000;

/** A job is marked as failing if no host has begun its run for this long. This is enough for a host to restart. */
const noHostMs = 30_000;
/** Hosts that stand by for a run begin its next attempt immediately. If none has after this long, all are gone. */
const abandonedMs = 5_000;

/** `now` is the cluster time. `latest` is the later of `now` and this host's wall clock. */
export interface ClusterTime {
  readonly now: Millis;
  readonly latest: Millis;
}

/** Decides the next step for a job that this host is not running. `host` is the name of this host. */
export function planStep(job: Job, record: JobRecord | undefined, { now, latest }: ClusterTime, host: string): JobStep {
  const { cron, timeZone, only } = job.definition;
  // Create the record. A new job has no missed runs, but for a start, the run for `only` must still be due.
  if (record === undefined) {
    return replaceWith({
      cron,
      timeZone,
      through: only === undefined ? now : only - 1,
      number: 0,
      rules: 2,
    });
  }

  // `through` was stored by a clock that was far ahead. Reset it, or the job would not run until that time.
  const aheadMs = record.through - latest;
  if (aheadMs > clockErrorMaxMs || (aheadMs > pauseMaxMs && wouldPause(scheduleOf(job, record), record, latest))) {
    return replaceWith({ ...record, through: now });
  }
  // After a smaller correction of the clocks, reset it only if the job would otherwise stall for several of its runs,
  // and only once that has been so for `setBackMs`.
  const isAhead = only === undefined && wouldPause(scheduleOf(job, record), record, latest);
  job.aheadSince = isAhead ? Math.min(job.aheadSince ?? now, now) : undefined;
  if (job.aheadSince !== undefined) {
    const until = job.aheadSince + setBackMs;
    return now < until ? { type: 'wait', until } : replaceWith({ ...record, through: now });
  }

  // Apply the scheduling rules. If they only say to wait, there may still be a missing host to report.
  if (hasSchedule(record, job)) job.isScheduleStored = true;
  const step = only === undefined ? planScheduled(job, record, now, host) : planStart(job, record, only, now, host);
  if (step.type === 'write') return step;
  return watchHosts(job, record, step, now);
}

/**
 * The next step for a job of `jobs.schedule`. Each program stores its schedule once, so the program that started last
 * wins. If a run is already due under the old schedule, that run begins first.
 */
function planScheduled(job: Job, record: JobRecord, now: Millis, host: string): JobStep {
  const schedule = scheduleOf(job, record);
  const step = applyRules(job, { host, record, schedule, now, mayRun: job.definition.mayRun });
  if (job.isScheduleStored) return step;
  if (step.type === 'write') return step.takes ? { ...step, record: withSchedule(step.record, job, now) } : step;
  const isDue = record.paused !== true && dueRun(schedule, record, now, job.definition).at !== undefined;
  return isDue ? step : replaceWith(withSchedule(record, job, now));
}

/**
 * The next step for a job of `jobs.once`, in a program that cron has started for the time `at`. Unlike in
 * `planScheduled`, the program's own schedule applies immediately.
 */
function planStart(job: Job, stored: JobRecord, at: Millis, now: Millis, host: string): JobStep {
  const { definition, schedule } = job;
  const { run } = stored;
  // Another host has begun our run under a different time zone. Stand by until it ends, then mark `at` as done.
  if (isRunOfStart(stored, definition, schedule, at) && throughOf(stored) < at) {
    if (!isOpen(run)) return replaceWith(withSchedule(stored, job, at));
    return applyRules(job, { host, record: stored, schedule, now, mayRun: definition.mayRun });
  }

  // `own` is the record with this program's schedule. Our run is pending until the watermark has reached `at`.
  const own = withSchedule(stored, job, at - 1);
  const isPending = throughOf(own) < at;
  const isDue = isPending && own.paused !== true;
  // If somebody has requested a run, the scheduled run also satisfies that request.
  const record = isDue && !isOpen(run) ? { ...own, asked: undefined } : own;
  // An open run from an earlier start is continued only if our own run is not due, or if the job wants all missed
  // runs. Otherwise `watchHosts` gives it up, unless another host continues it.
  const takesOlder = !isDue || definition.missed === 'all';
  const isWanted = isOpen(run) ? run.at === at || (run.at < at && takesOlder) : isPending;
  const step = applyRules(job, { host, record, schedule, now, mayRun: definition.mayRun && isWanted });
  if (step.type === 'write') return step;

  // Our run is no longer pending, so this host will not store its schedule along with the run. Store it separately.
  if (!job.isScheduleStored && !isPending) return replaceWith(own);
  // Later runs belong to later starts, so drop `needsHost`: it is not this program's job to watch over them.
  return isPending || isWanted ? step : { type: 'wait', until: step.until };
}

/** Applies the scheduling rules of rules.ts to the job, from this host's point of view. */
function applyRules(job: Job, situation: Omit<JobSituation, 'isHeld'>): JobStep {
  return nextStep(job.definition, { ...situation, isHeld: job.hold.value !== undefined });
}

/**
 * Puts a time limit on a run that needs a host and that no host begins. If this host lacks the job's tags, it marks the
 * job as failing after `noHostMs`. If it has them, it gives up the abandoned run after `abandonedMs`.
 */
function watchHosts(job: Job, record: JobRecord, step: Extract<JobStep, { type: 'wait' }>, now: Millis): JobStep {
  const { mayRun, on = {} } = job.definition;
  job.needsHostSince = step.needsHost === true ? (job.needsHostSince ?? now) : undefined;
  if (job.needsHostSince === undefined) return step;
  const deadline = job.needsHostSince + (mayRun ? abandonedMs : noHostMs);
  if (now < deadline) return { type: 'wait', until: Math.min(step.until, deadline) };

  // A host with the tags gets here only as a start (`jobs.once`) that has declined another start's open run.
  if (mayRun) return isOpen(record.run) ? giveUp(record, record.run, now) : step;
  const tags = Object.entries(on).map(([tag, value]) => `${tag}=${value}`);
  const problem = `no host with ${tags.length === 1 ? 'the tag' : 'the tags'} ${tags.join(', ')} begins its run`;
  return record.problem === undefined ? replaceWith(recordProblem(record, problem, now)) : step;
}
