// Inspects and controls the jobs in a store: the public functions `listJobs`, `listRuns` and `changeJob`, and the
// cleanup of jobs that no program schedules any more.
//
// These functions need only the store, and never talk to the hosts that run the jobs. They change a job's record by
// compare-and-swap, and the hosts see the change through their watch. records.ts describes the keys.
import type { Millis } from '@grp/core';
import { checkOptions, checkValue, is, waitChecks } from '@grp/core/internal';
import { jobError } from './errors.ts';
import { memo } from './memo.ts';
import { storedSchedule, withOwed } from './owed.ts';
import type { JobStore, JobStoreOptions } from './ports.ts';
import { checkName, readJob, readJobs, readJobsWithHolds, readRuns, removal, replacement } from './records.ts';
import { isOpen, overdueMs, throughOf, type JobRecord, type JobRun } from './state.ts';

/** How many times `changeJob` tries its compare-and-swap before it fails with JOB_BUSY. */
const changeTriesMax = 20;
/** The size of the cache in `nextTime`. An entry takes about 150 bytes. */
const nextTimesMax = 50_000;
/** How long a job must be overdue before `removeForgotten` may remove it. */
const forgottenMs = 30 * 864e5;

const storeCheck = is.objectWith('txn');
const checksWithNow = { ...waitChecks, now: is.number() };

/** The state of a job, as `listJobs` returns it. */
export interface JobStatus extends Omit<JobRecord, 'shifted' | 'rules' | 'owed' | 'leftOut' | 'pausedAt'> {
  readonly name: string;
  /** The next scheduled time. It is undefined if there is none or if the job is paused. */
  readonly next?: Millis | undefined;
  readonly isRunning: boolean;
  /** True if `next` is more than a minute ago, because no host begins that run or the previous run has not ended. */
  readonly isOverdue?: boolean | undefined;
}

/**
 * Lists all jobs in the store, sorted by name. This includes jobs that no host schedules any more, until they are
 * removed.
 * @throws the errors of the store
 */
export async function listJobs(
  store: Pick<JobStore, 'txn'>,
  given: JobStoreOptions & { readonly now?: Millis | undefined } = {},
): Promise<readonly JobStatus[]> {
  checkValue('listJobs', 'store', store, storeCheck);
  // oxlint-disable-next-line no-restricted-globals -- the default of a public function
  const { now = Date.now(), ...options } = checkOptions('listJobs', given, checksWithNow);
  return (await readJobsWithHolds(store, options)).map(({ name, record, isHeld }) => {
    // Drop the fields that are only internal bookkeeping.
    const { shifted: _shifted, rules: _rules, owed: _owed, leftOut: _leftOut, pausedAt: _pausedAt, ...fields } = record;
    const next = nextOf(record);
    const isOverdue = next !== undefined && next < now - overdueMs;
    return { ...fields, through: throughOf(record), name, next, isRunning: isHeld, isOverdue };
  });
}

/** Returns the job's next scheduled time, which may be in the past. Undefined if there is none or the job is paused. */
function nextOf(record: JobRecord): Millis | undefined {
  return record.paused === true
    ? undefined
    : nextTime(JSON.stringify([record.cron, record.timeZone, throughOf(record)]));
}

/**
 * Calculates a job's next time. The result is cached, because every scrape of the metrics lists all jobs, and few of
 * them have run since the previous scrape.
 */
const nextTime = memo(nextTimesMax, (key: string): Millis | undefined => {
  const [cron, timeZone, through] = JSON.parse(key) as [string, string, Millis];
  return storedSchedule({ cron, timeZone }).next(through);
});

/**
 * Lists the most recent runs of a job, the newest first. The store keeps at most 100.
 * @throws GrpError JOB_NOT_FOUND, and the errors of the store
 */
export async function listRuns(
  store: Pick<JobStore, 'txn'>,
  name: string,
  given?: JobStoreOptions,
): Promise<readonly JobRun[]> {
  checkValue('listRuns', 'store', store, storeCheck);
  checkName(name);
  const options = checkOptions('listRuns', given, waitChecks);
  const runs = await readRuns(store, name, options);
  if (runs === undefined) throw jobError('JOB_NOT_FOUND', { context: { name } });
  return runs.toSorted((a, b) => b.number - a.number);
}

/**
 * Controls a job on all hosts. The actions are:
 * - `run`: request one extra run, which begins as soon as possible.
 * - `pause`: begin no scheduled runs or retries until `resume`.
 * - `remove`: delete the job and its history. A host that still schedules the job creates it again.
 * @throws GrpError JOB_NOT_FOUND, JOB_BUSY, and the errors of the store
 */
export async function changeJob(
  store: JobStore,
  name: string,
  action: 'run' | 'pause' | 'resume' | 'remove',
  given: JobStoreOptions & { readonly now?: Millis | undefined } = {},
): Promise<void> {
  checkValue('changeJob', 'store', store, storeCheck);
  checkName(name);
  checkValue('changeJob', 'action', action, is.oneOf('run', 'pause', 'resume', 'remove'));
  // oxlint-disable-next-line no-restricted-globals -- the default of a public function
  const { now = Date.now(), ...options } = checkOptions('changeJob', given, checksWithNow);
  for (let tries = 0; tries < changeTriesMax; tries++) {
    const { record } = await readJob(store, name, options);
    if (record?.value === undefined) throw jobError('JOB_NOT_FOUND', { context: { name } });
    const { value: old, revision } = record;
    const change =
      action === 'remove' ? removal(name, revision) : replacement(name, revision, applyAction(old, action, now));
    if ((await store.txn(change, options)).succeeded) return;
  }
  throw jobError('JOB_BUSY', { context: { name } });
}

/** Returns the record after an action of `changeJob`. `asked` is the time of a pending request for an extra run. */
function applyAction(old: JobRecord, action: 'run' | 'pause' | 'resume', now: Millis): JobRecord {
  if (action === 'run') return { ...old, asked: now };
  if (action === 'pause') return old.paused === true ? old : { ...old, paused: true, pausedAt: now };
  if (old.paused !== true) return old;

  // Move the watermark past the pause, so that the runs that became due during it are not made up. `withOwed` remembers
  // the runs that were already due before the pause, which a job with `missed: 'all'` still performs.
  const resumed = now > old.through ? { ...withOwed(old, storedSchedule(old), now), through: now } : old;
  return { ...resumed, paused: undefined, pausedAt: undefined };
}

/**
 * Removes the jobs that apparently no program schedules any more: those that are more than 30 days overdue and have
 * missed at least two runs. Paused jobs and jobs with an unfinished run are kept.
 * @throws the errors of the store
 */
export async function removeForgotten(store: JobStore, now: Millis, options: JobStoreOptions = {}): Promise<void> {
  for (const { name, record, revision } of await readJobs(store, options)) {
    // A host may have started the job again since the record was read. The removal then has no effect.
    if (isForgotten(record, now)) await store.txn(removal(name, revision, { unlessHeld: true }), options);
  }
}

function isForgotten(record: JobRecord, now: Millis): boolean {
  const next = nextOf(record);
  if (isOpen(record.run) || next === undefined || next >= now - forgottenMs) return false;
  // One missed run is not enough, because a job that is rarely due, such as a yearly one, may still be in use.
  return (storedSchedule(record).next(next) ?? Infinity) < now;
}
