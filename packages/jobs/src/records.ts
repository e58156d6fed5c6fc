// How jobs are laid out in the key-value store. `Jobs` and the functions in admin.ts read and write the store through
// this file.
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
import { isRecord } from '@grp/core/internal';
import { jobError } from './errors.ts';
import type { JobView } from './job.ts';
import type { JobWrite } from './machine.ts';
import type { JobStore, JobStoreCondition, JobStoreEntry, JobStoreOperation, JobStoreOptions } from './ports.ts';
import type { JobRecord, JobRun } from './state.ts';

const root = 'grp.jobs/';
export const statePrefix = `${root}state/`;
const recordPrefix = `${statePrefix}job/`;
const heldPrefix = `${statePrefix}held/`;
const clockPrefix = `${statePrefix}clock/`;
/** The number of runs that the history keeps for each job. */
const runsMax = 100;

const recordKey = (name: string): string => recordPrefix + name;
const heldKey = (name: string): string => heldPrefix + name;
export const clockKey = (session: string): string => clockPrefix + session;
const runPrefix = (name: string): string => `${root}runs/${name}/`;
const runKey = (name: string, number: number): string => runPrefix(name) + String(number % runsMax).padStart(2, '0');

/** @throws GrpError JOB_NAME_INVALID */
export function checkName(name: string): void {
  if (typeof name === 'string' && /^[\w.-]{1,100}$/.test(name)) return;
  const shown = typeof name === 'string' ? JSON.stringify(name) : `of the type ${typeof name}`;
  throw jobError('JOB_NAME_INVALID', { context: { name: shown } });
}

type Keys = string | { readonly prefix: string };
type Reader = Pick<JobStore, 'txn'> & {
  list?(keys: Keys, options: JobStoreOptions): Promise<readonly JobStoreEntry[]>;
};
type TxnResponse = Awaited<ReturnType<JobStore['txn']>>;

/** Reads with `list` if the store has it, because a token that may only read cannot send transactions. */
async function readEntries(store: Reader, keys: Keys, options: JobStoreOptions): Promise<readonly JobStoreEntry[]> {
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
  if (kind === 'held') return { type: 'view', view: { name, revision, hold: holdOf(entry) } };
  if (kind === 'job') return { type: 'view', view: { name, revision, record: recordOf(entry) } };
  return undefined;
}

/** Decodes a job's record. A record that does not exist gets the revision 0. */
function recordOf(entry: JobStoreEntry | undefined) {
  return { value: entry && parseJobRecord(entry.value), revision: entry?.revision ?? 0 };
}

/** Decodes a job's hold. The revision at which it was written is its fencing token. */
function holdOf(entry: JobStoreEntry | undefined) {
  return { value: entry && { session: entry.value, token: entry.revision } };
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

/** Decodes the response to `readOperations`. */
function viewOf(name: string, { revision, results }: TxnResponse): JobView {
  const [stored, held] = results.slice(-2).map(({ entries }) => entries[0]);
  return { name, revision, record: recordOf(stored), hold: holdOf(held) };
}

/** The condition that a key was last changed at `revision`. The revision 0 requires that the key does not exist. */
const isAt = (key: string, revision: number): JobStoreCondition =>
  revision === 0 ? { key, exists: false } : { key, revision };

/** Reads a job's record and its hold, both at the same revision. @throws the errors of the store */
export async function readJob(store: JobStore, name: string, options?: JobStoreOptions): Promise<JobView> {
  return viewOf(name, await store.txn({ do: readOperations(name) }, options));
}

/**
 * Performs a write in one transaction, unless the job's record or hold has changed since the machine saw it. Returns
 * the job's current state in either case.
 * @throws the errors of the store
 */
export async function writeJob(
  store: JobStore,
  { name, revision, held, hold, session, record, changesRun }: JobWrite,
  options?: JobStoreOptions,
): Promise<{ readonly hasTakenEffect: boolean; readonly view: JobView }> {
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

  const conditions = [isAt(recordKey(name), revision), isAt(heldKey(name), held?.token ?? 0)];
  const response = await store.txn({ if: conditions, do: steps, else: readOperations(name) }, options);
  if (!response.succeeded) return { hasTakenEffect: false, view: viewOf(name, response) };

  // The write took effect, so the new state is known without reading it.
  const holdAfter = { take: { session, token: response.revision }, release: undefined, keep: held };
  const next = { value: record, revision: response.revision };
  const view = { name, revision: response.revision, record: next, hold: { value: holdAfter[hold] } };
  return { hasTakenEffect: true, view };
}

/** Reads the output of a run from its key in the history. */
async function readOutput(store: JobStore, key: string, options: JobStoreOptions = {}): Promise<unknown> {
  const [entry] = await readEntries(store, key, options);
  return entry && parseObject(entry.value)?.['output'];
}

/** A valid record, and the revision at which it was last changed. */
interface StoredJob {
  readonly name: string;
  readonly record: JobRecord;
  readonly revision: number;
}

function jobsIn(entries: readonly JobStoreEntry[]): readonly StoredJob[] {
  return entries.flatMap(({ key, value, revision }) => {
    const record = key.startsWith(recordPrefix) ? parseJobRecord(value) : undefined;
    return record === undefined ? [] : [{ name: key.slice(recordPrefix.length), record, revision }];
  });
}

/** Reads the records of all jobs, sorted by name. */
export async function readJobs(store: Reader, options: JobStoreOptions): Promise<readonly StoredJob[]> {
  return jobsIn(await readEntries(store, { prefix: recordPrefix }, options));
}

/** Like `readJobs`, but also tells which jobs a host is running. */
export async function readJobsWithHolds(store: Reader, options: JobStoreOptions) {
  const entries = await readEntries(store, { prefix: statePrefix }, options);
  const keys = new Set(entries.map(({ key }) => key));
  return jobsIn(entries).map(({ name, record }) => ({ name, record, isHeld: keys.has(heldKey(name)) }));
}

/** Reads a job's history, in no particular order. Returns undefined if the job has neither a history nor a record. */
export async function readRuns(store: Reader, name: string, options: JobStoreOptions) {
  const runs = await readEntries(store, { prefix: runPrefix(name) }, options);
  if (runs.length === 0 && (await readEntries(store, recordKey(name), options)).length === 0) return undefined;
  return runs.map(({ value }) => JSON.parse(value) as JobRun);
}

/** Returns a transaction that replaces a job's record, provided that it is still at `revision`. */
export function replacement(name: string, revision: number, record: JobRecord) {
  return { if: [isAt(recordKey(name), revision)], do: [{ put: recordKey(name), value: JSON.stringify(record) }] };
}

/** Returns a transaction that deletes a job's record and its history, if the record is still at `revision`. */
export function removal(name: string, revision: number, { unlessHeld = false } = {}) {
  const runKeys = Array.from({ length: runsMax }, (_, number) => runKey(name, number));
  return {
    if: [isAt(recordKey(name), revision), ...(unlessHeld ? [isAt(heldKey(name), 0)] : [])],
    do: [recordKey(name), ...runKeys].map((key) => ({ delete: key })),
  };
}
