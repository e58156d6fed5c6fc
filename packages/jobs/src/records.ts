// How jobs are laid out in the key-value store. `Jobs` reads and writes its state through this file, which also has the
// public functions that inspect and control jobs: `listJobs`, `listRuns` and `changeJob`.
//
// All keys begin with `grp.jobs/`:
//
//   state/job/NAME       The job's `JobRecord`, as JSON.
//   state/held/NAME      The "hold": the session of the host that is running the job. Absent if no host is.
//   state/clock/SESSION  A recent reading of that host's wall clock.
//   runs/NAME/NN         The history: a ring of the last 100 `JobRun`s, as JSON.
//
// A session is the id of a host's lease, in hexadecimal. Holds and clocks are attached to that lease, so the store
// deletes them if the host crashes. Every host watches the keys under `state/`. A record is only changed by
// compare-and-swap on its revision, so if several hosts try to begin the same run, only one succeeds.
//
// A record has the job's schedule, its latest run, and the watermark `through`: all scheduled times up to and including
// it have been dealt with. The job's next time is therefore the first one after the watermark.
import type { Millis } from '@grp/core';
import { isRecord, checkOptions, checkValue, is, waitChecks } from '@grp/core/internal';
import { jobError } from './errors.ts';
import type { JobView } from './job.ts';
import type { JobWrite } from './machine.ts';
import { memo } from './memo.ts';
import { storedSchedule, withOwed } from './owed.ts';
import type { JobStore, JobStoreEntry, JobStoreOperation, JobStoreOptions } from './ports.ts';
import { isOpen, overdueMs, throughOf, type JobRecord, type JobRun } from './state.ts';

const root = 'grp.jobs/';
export const statePrefix = `${root}state/`;
const heldPrefix = `${statePrefix}held/`;
const clockPrefix = `${statePrefix}clock/`;
/** The number of runs that the history keeps for each job. */
const runsMax = 100;
/** How many times `changeJob` tries its compare-and-swap before it fails with JOB_BUSY. */
const changeTriesMax = 20;
/** The size of the cache in `nextTime`. An entry takes about 150 bytes. */
const nextTimesMax = 50_000;

const recordKey = (name: string): string => `${statePrefix}job/${name}`;
const heldKey = (name: string): string => heldPrefix + name;
export const clockKey = (session: string): string => clockPrefix + session;
const runKey = (name: string, number: number): string =>
  `${root}runs/${name}/${String(number % runsMax).padStart(2, '0')}`;

/** @throws GrpError JOB_NAME_INVALID */
export function checkName(name: string): void {
  if (typeof name === 'string' && /^[\w.-]{1,100}$/.test(name)) return;
  const shown = typeof name === 'string' ? JSON.stringify(name) : `of the type ${typeof name}`;
  throw jobError('JOB_NAME_INVALID', { context: { name: shown } });
}

const storeCheck = is.objectWith('txn');
const checksWithNow = { ...waitChecks, now: is.number() };

type Keys = string | { readonly prefix: string };

/** Reads with `list` if the store has it, because a token that may only read cannot send transactions. */
async function readEntries(
  store: Pick<JobStore, 'txn'> & { list?(keys: Keys, options: JobStoreOptions): Promise<readonly JobStoreEntry[]> },
  keys: Keys,
  options: JobStoreOptions,
): Promise<readonly JobStoreEntry[]> {
  if (typeof store.list === 'function') return store.list(keys, options);
  return (await store.txn({ do: [{ get: keys }] }, options)).results[0]?.entries ?? [];
}

/** A change of a key under `statePrefix`, in the form of an input for `JobsMachine`. */
export type StateChange =
  | { readonly type: 'view'; readonly view: JobView }
  | { readonly type: 'clock'; readonly session: string; readonly wall: Millis | undefined };

/**
 * Decodes an event of the watch. `entry` is undefined if the key was deleted. Returns undefined for a kind of key that
 * this release does not know.
 */
export function changeOf(key: string, entry: JobStoreEntry | undefined, revision: number): StateChange | undefined {
  const [kind, name = ''] = key.slice(statePrefix.length).split('/');
  if (kind === 'clock') return { type: 'clock', session: name, wall: entry && timeOf(entry) };
  if (kind === 'held') {
    // The revision at which a hold was written is its fencing token.
    const value = entry && { session: entry.value, token: entry.revision };
    return { type: 'view', view: { name, revision, hold: { value } } };
  }
  if (kind !== 'job') return undefined;
  const record = { value: entry && parseJobRecord(entry.value), revision: entry?.revision ?? 0 };
  return { type: 'view', view: { name, revision, record } };
}

/** Parses the value of a clock key. Returns 0 if somebody has stored something other than a number there. */
const timeOf = ({ value }: JobStoreEntry): Millis => Number(value) || 0;

/** Reads the stored clocks of all hosts, and the store's current revision. @throws the errors of the store */
export async function readClocks(store: JobStore, options?: JobStoreOptions) {
  const { revision, results } = await store.txn({ do: [{ get: { prefix: clockPrefix } }] }, options);
  const entries = results[0]?.entries ?? [];
  return { revision, walls: entries.map((entry) => [entry.key.slice(clockPrefix.length), timeOf(entry)] as const) };
}

/** Returns undefined if the text is not a valid record. The job is then treated as new, and the key is overwritten. */
function parseJobRecord(text: string): JobRecord | undefined {
  const value = parseObject(text);
  const isValid =
    value !== undefined &&
    typeof value['cron'] === 'string' &&
    typeof value['timeZone'] === 'string' &&
    Number.isFinite(value['through']) &&
    Number.isSafeInteger(value['number']);
  return isValid ? (value as unknown as JobRecord) : undefined;
}

function parseObject(text: string): Readonly<Record<string, unknown>> | undefined {
  try {
    const value: unknown = JSON.parse(text);
    return isRecord(value) ? value : undefined;
  } catch {
    return undefined;
  }
}

const readOperations = (name: string): readonly JobStoreOperation[] => [
  { get: recordKey(name) },
  { get: heldKey(name) },
];

/** Decodes the response to `readOperations`. A record that does not exist gets the revision 0. */
function viewOf(
  name: string,
  {
    revision,
    results,
  }: { readonly revision: number; readonly results: Awaited<ReturnType<JobStore['txn']>>['results'] },
): JobView {
  const [stored, held] = results.slice(-2).map(({ entries }) => entries[0]);
  const record = { value: stored && parseJobRecord(stored.value), revision: stored?.revision ?? 0 };
  return { name, revision, record, hold: { value: held && { session: held.value, token: held.revision } } };
}

/** Reads a job's record and its hold, both at the same revision. @throws the errors of the store */
export async function readJob(store: JobStore, name: string, options?: JobStoreOptions): Promise<JobView> {
  return viewOf(name, await store.txn({ do: readOperations(name) }, options));
}

/**
 * Performs a write in one transaction, unless the job's record or hold has changed since the machine saw it. Returns
 * the job's current state in either case. If the write took effect, the result's `record.value` is the same object as
 * the write's `record`, which is how the caller can tell.
 * @throws the errors of the store
 */
export async function writeJob(
  store: JobStore,
  { name, revision, held, hold, session, record, changesRun }: JobWrite,
  options?: JobStoreOptions,
): Promise<JobView> {
  const { run } = record;
  const lease = BigInt(`0x${session}`);
  // Store the output only in the history, because every change of the record is sent to every host.
  const stored = run === undefined ? record : { ...record, run: { ...run, output: undefined } };
  const steps: JobStoreOperation[] = [{ put: recordKey(name), value: JSON.stringify(stored) }];
  if (run !== undefined && changesRun) {
    // A run that is given up after a failed attempt comes from the record, which lacks that attempt's output.
    const isGivenUp = hold === 'keep' && run.result !== undefined;
    const output = isGivenUp ? await readOutput(store, runKey(name, run.number), options) : run.output;
    steps.push({ put: runKey(name, run.number), value: JSON.stringify({ ...run, output }) });
  }
  if (hold === 'take') steps.push({ put: heldKey(name), value: session, lease });
  if (hold === 'release') steps.push({ delete: heldKey(name) });

  // The revision 0 means that the job has no record yet. A hold's token is the revision at which it was written.
  const transaction = {
    if: [
      revision === 0 ? { key: recordKey(name), exists: false } : { key: recordKey(name), revision },
      held === undefined ? { key: heldKey(name), exists: false } : { key: heldKey(name), revision: held.token },
    ],
    do: steps,
    else: readOperations(name),
  };
  const response = await store.txn(transaction, options);
  if (!response.succeeded) return viewOf(name, response);

  // The write took effect, so the new state is known without reading it.
  const holdAfter = { take: { session, token: response.revision }, release: undefined, keep: held };
  const next = { value: record, revision: response.revision };
  return { name, revision: response.revision, record: next, hold: { value: holdAfter[hold] } };
}

/** Reads the output of a run from its key in the history. */
async function readOutput(store: JobStore, key: string, options: JobStoreOptions = {}): Promise<unknown> {
  const [entry] = await readEntries(store, key, options);
  return entry && parseObject(entry.value)?.['output'];
}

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
  const entries = await readEntries(store, { prefix: statePrefix }, options);
  const held = new Set(
    entries.flatMap(({ key }) => (key.startsWith(heldPrefix) ? [key.slice(heldPrefix.length)] : [])),
  );
  return entries.flatMap(({ key, value }) => {
    const name = key.slice(recordKey('').length);
    const record = key.startsWith(recordKey('')) ? parseJobRecord(value) : undefined;
    if (record === undefined) return [];
    // Drop the fields that are only internal bookkeeping.
    const { shifted: _shifted, rules: _rules, owed: _owed, leftOut: _leftOut, pausedAt: _pausedAt, ...fields } = record;
    const next = nextOf(record);
    const isOverdue = next !== undefined && next < now - overdueMs;
    return [{ ...fields, through: throughOf(record), name, next, isRunning: held.has(name), isOverdue }];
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
  const runs = await readEntries(store, { prefix: `${root}runs/${name}/` }, options);
  if (runs.length === 0 && (await readEntries(store, recordKey(name), options)).length === 0) {
    throw jobError('JOB_NOT_FOUND', { context: { name } });
  }
  return runs.map(({ value }) => JSON.parse(value) as JobRun).toSorted((a, b) => b.number - a.number);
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
    const steps: JobStoreOperation[] =
      action === 'remove'
        ? removeOperations(name)
        : [{ put: recordKey(name), value: JSON.stringify(applyAction(old, action, now)) }];
    if ((await store.txn({ if: [{ key: recordKey(name), revision }], do: steps }, options)).succeeded) return;
  }
  throw jobError('JOB_BUSY', { context: { name } });
}

/** Deletes a job's record and its history. */
const removeOperations = (name: string): JobStoreOperation[] => [
  { delete: recordKey(name) },
  ...Array.from({ length: runsMax }, (_, index) => ({ delete: runKey(name, index) })),
];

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

/** How long a job must be overdue before `removeForgotten` may remove it. */
const forgottenMs = 30 * 864e5;

/**
 * Removes the jobs that apparently no program schedules any more: those that are more than 30 days overdue and have
 * missed at least two runs. Paused jobs and jobs with an unfinished run are kept.
 * @throws the errors of the store
 */
export async function removeForgotten(store: JobStore, now: Millis, options: JobStoreOptions = {}): Promise<void> {
  for (const { key, value, revision } of await readEntries(store, { prefix: recordKey('') }, options)) {
    const record = parseJobRecord(value);
    if (record === undefined || !isForgotten(record, now)) continue;
    // A host may have started the job again since the record was read, so remove it only if it is unchanged.
    const name = key.slice(recordKey('').length);
    const conditions = [
      { key, revision },
      { key: heldKey(name), exists: false },
    ];
    await store.txn({ if: conditions, do: removeOperations(name) }, options);
  }
}

function isForgotten(record: JobRecord, now: Millis): boolean {
  const next = nextOf(record);
  if (isOpen(record.run) || next === undefined || next >= now - forgottenMs) return false;
  // One missed run is not enough, because a job that is rarely due, such as a yearly one, may still be in use.
  return (storedSchedule(record).next(next) ?? Infinity) < now;
}
