// What one host knows about a job: its program's definition, the record and the hold as last seen in the store, and the
// attempt that runs here. `JobsMachine` (machine.ts) owns these objects, and explains the terms.
import type { Millis } from '@grp/core';
import { countRuns, storedSchedule, withLeftOut, withOwed } from './owed.ts';
import type { AttemptEnd } from './rules.ts';
import { parseSchedule, type Schedule, type ScheduleText } from './schedule.ts';
import { throughOf, type JobPolicy, type JobRecord, type JobRun } from './state.ts';

/** A job as its program defines it. */
export interface JobDefinition extends JobPolicy, Required<ScheduleText> {
  readonly name: string;
  /** Whether this host has all the tags in `on`. */
  readonly mayRun: boolean;
  /** The tags that a host needs in order to run the job. */
  readonly on?: Readonly<Record<string, string>> | undefined;
  /** Set by `jobs.once`: the scheduled time that this program was started for. */
  readonly only?: Millis | undefined;
}

/** A host's claim to run a job. The store deletes it when that host's lease ends. */
export interface JobHold {
  readonly session: string;
  /** The fencing token: the revision of the store at which the hold was taken. It increases with each attempt. */
  readonly token: number;
}

/**
 * The stored state of a job at one revision. If `record` or `hold` is absent, that key was not read. If only its
 * `value` is undefined, the key does not exist or is not valid.
 */
export interface JobView {
  readonly name: string;
  readonly revision: number;
  readonly record?: { readonly value: JobRecord | undefined; readonly revision: number };
  readonly hold?: { readonly value: JobHold | undefined };
}

/** An attempt on this host. It is kept until its end has been recorded in the store, or no longer can be. */
export interface Attempt {
  readonly token: number;
  readonly run: JobRun;
  aborted?: 'lost' | 'stopped';
  /** Set when the function has been reported as stuck. */
  problem?: string;
  /** Set when the attempt has held up the next run for `overdueMs`. */
  isOverdue?: true;
  /** Set when the function has returned or thrown. */
  end?: AttemptEnd;
}

/** What this host knows about one job. */
export interface Job {
  readonly definition: JobDefinition;
  readonly schedule: Schedule;
  /**
   * Whether the record has ever had this program's schedule. After that, a job of `jobs.schedule` accepts any schedule
   * that another program stores, so that two programs don't keep overwriting each other's.
   */
  isScheduleStored: boolean;
  /** Whether a write is in flight. A job has at most one. */
  isWriting: boolean;
  /**
   * The latest known record, or undefined until it has been read. `revision` is that of its last change. `seenAt`, here
   * and in `hold`, is the revision of the view that it came from.
   */
  record: { readonly value: JobRecord | undefined; readonly revision: number; readonly seenAt: number } | undefined;
  hold: { readonly value: JobHold | undefined; readonly seenAt: number };
  /** Caches the parsed schedule of `record`, if it differs from this program's schedule. */
  stored: { readonly text: string; readonly schedule: Schedule } | undefined;
  attempt: Attempt | undefined;
  /** The `startedAt` of this host's latest attempt. It keeps the host from reporting a takeover from itself. */
  lastStart: Millis | undefined;
  /** Since when this host has been waiting for another host to begin an attempt that it may not begin itself. */
  needsHostSince: Millis | undefined;
  /** Whether the previous attempt on this host was overdue. Used to warn only once about a job that is always slow. */
  wasOverdue: boolean;
  /** Since when the record's `through` has been so far ahead of the clocks that the job would stall. */
  aheadSince: Millis | undefined;
  /** When to check the job again if no input arrives, in cluster time. */
  until: Millis;
}

export function newJob(definition: JobDefinition): Job {
  return {
    definition,
    schedule: parseSchedule(definition),
    isScheduleStored: false,
    isWriting: false,
    record: undefined,
    hold: { value: undefined, seenAt: 0 },
    stored: undefined,
    attempt: undefined,
    lastStart: undefined,
    needsHostSince: undefined,
    aheadSince: undefined,
    wasOverdue: false,
    until: 0,
  };
}

export function hasSchedule(record: JobRecord, { definition }: Job): boolean {
  return record.cron === definition.cron && record.timeZone === definition.timeZone;
}

/** Returns the record with this program's schedule, which applies to the times after `since`. */
export function withSchedule(record: JobRecord, job: Job, since: Millis): JobRecord {
  if (hasSchedule(record, job)) return record;
  const { cron, timeZone, only } = job.definition;
  if (since <= record.through) return { ...record, cron, timeZone };

  // The runs that were due under the old schedule normally become owed (see owed.ts). A start leaves them out instead,
  // because it cannot know when the crontab was edited: a daily line that moves from 2:00 to 3:00 must not run twice
  // that day.
  const former = scheduleOf(job, record);
  const accounted =
    only === undefined
      ? withOwed(record, former, since)
      : withLeftOut(record, countRuns(former, throughOf(record), since - 1));
  return { ...accounted, cron, timeZone, through: since };
}

/** Copies a view into the job. Reads, writes and the watch can respond out of order, so stale parts are ignored. */
export function applyView(job: Job, { revision, record, hold }: JobView): void {
  if (record !== undefined && revision >= (job.record?.seenAt ?? 0)) job.record = { ...record, seenAt: revision };
  if (hold !== undefined && revision >= job.hold.seenAt) job.hold = { ...hold, seenAt: revision };
}

/** Returns the parsed schedule of `record`, which may be that of another program. */
export function scheduleOf(job: Job, record: JobRecord): Schedule {
  if (hasSchedule(record, job)) return job.schedule;
  const text = `${record.timeZone} ${record.cron}`;
  if (job.stored?.text !== text) job.stored = { text, schedule: storedSchedule(record) };
  return job.stored.schedule;
}
