// An event or a list costs what it touches. These tests count steps.
import { getEventListeners } from 'node:events';
import { sleep } from '@grp/core/internal';
import { ManualClock } from '@grp/testkit/manual-clock';
import { memoryKv } from '@grp/testkit/memory-kv';
import { expect, onTestFinished, test, vi } from 'vitest';
import { listJobs, openJobs } from '../src/index.ts';
import { JobsMachine, type JobsInput } from '../src/machine.ts';
import { resolvePolicy } from '../src/options.ts';
import { statePrefix } from '../src/records.ts';
import type { JobRecord } from '../src/state.ts';

const start = Date.UTC(2026, 5, 1);
const hourMs = 3_600_000;
const timeAt = (now: number, wall = start + now) => ({ now, wall });

function viewOf(name: string, cron: string, more: Partial<JobRecord> = {}): JobsInput {
  const value = { cron, timeZone: 'UTC', through: start, number: 0, rules: 2, ...more };
  return { type: 'view', view: { name, revision: 1, record: { value, revision: 1 }, hold: { value: undefined } } };
}

/** A host with the job `often` and 100 daily ones. `seen` has the daily jobs whose next step it has calculated. */
function withIdleJobs() {
  const machine = new JobsMachine('a');
  const seen = new Set<string>();
  const inputsOf = (name: string, cron: string): JobsInput[] => {
    const job = { name, cron, timeZone: 'UTC', mayRun: true, ...resolvePolicy({ cron }) };
    if (name !== 'often') Object.defineProperty(job, 'mayRun', { get: () => seen.add(name).size > 0 });
    return [{ type: 'define', job }, viewOf(name, cron)];
  };
  const daily = Array.from({ length: 100 }, (_, at) => inputsOf(`daily-${at}`, '0 12 * * *')).flat();
  const first: JobsInput[] = [
    { type: 'session', session: '1' },
    { type: 'clocks', walls: [] },
  ];
  machine.step([...first, ...daily, ...inputsOf('often', '* * * * *')], timeAt(0));
  expect(seen.size).toBe(100);
  seen.clear();
  return { machine, seen };
}

test('a run, a change and the clock of another host leave the other jobs alone', () => {
  const { machine, seen } = withIdleJobs();
  expect(machine.step([{ type: 'clock', session: '2', wall: start + 10_020 }], timeAt(10_000))).toEqual([]);
  expect(machine.step([viewOf('often', '* * * * *')], timeAt(20_000))).toEqual([]);
  expect(machine.step([], timeAt(60_000))).toMatchObject([{ type: 'write', write: { name: 'often', hold: 'take' } }]);
  expect(seen.size).toBe(0);
});

test('a clock that is set back concerns all jobs', () => {
  const { machine } = withIdleJobs();
  expect(machine.step([], timeAt(1_000, start - 4 * hourMs))).toHaveLength(101);
});

test('a list of jobs reads the rules of their time zone once, and the next list calculates nothing', async () => {
  const entries = Array.from({ length: 100 }, (_, at) => {
    const record = { cron: `${at % 60} 2 * * *`, timeZone: 'Europe/Lisbon', through: start + at, number: 0 };
    return { key: `${statePrefix}job/report-${at}`, value: JSON.stringify(record), revision: 1 };
  });
  const store = { txn: async () => ({ succeeded: true, revision: 1, results: [{ entries }] }) };
  const offsets = vi.spyOn(Date, 'UTC');

  const jobs = await listJobs(store, { now: start });
  expect(jobs[1]?.next).toBe(start + hourMs + 60_000);
  const formats = vi.spyOn(Intl.DateTimeFormat.prototype as { readonly format: unknown }, 'format', 'get');
  for (const entry of entries) entry.value = entry.value.replace(' 2 ', ' 3 ');
  await listJobs(store, { now: start });
  expect(formats).not.toHaveBeenCalled();

  offsets.mockClear();
  await listJobs(store, { now: start });
  expect(offsets).not.toHaveBeenCalled();
  vi.restoreAllMocks();
});

test.each([20, 200])('a run that starts and ends does not look at the %i other running jobs', async (count) => {
  const clock = new ManualClock();
  const { kv } = memoryKv(clock);
  const kept = new Set<string>();
  const openLease = kv.lease.bind(kv);
  kv.lease = async (ttl) => {
    const lease = await openLease(ttl);
    lease.keepWhileBlocked = async ({ name }) => {
      kept.add(name);
      return () => void kept.delete(name);
    };
    return lease;
  };
  const jobs = openJobs(kv, { clock });
  const [others, own] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  for (let at = 0; at < count; at++) jobs.schedule(`other-${at}`, { cron: 'every 10 seconds' }, () => others.promise);
  await clock.advance(10_000);
  expect(kept.size).toBe(count);

  const looks = vi.spyOn(JobsMachine.prototype, 'hasAttempt');
  onTestFinished(() => looks.mockRestore());
  jobs.schedule('own', { cron: 'every 10 seconds' }, () => own.promise);
  await clock.advance(10_000);
  expect(kept.size).toBe(count + 1);
  own.resolve();
  await clock.advance(1);
  expect([kept.size, looks.mock.calls.length]).toEqual([count, 1]);

  others.resolve();
  await jobs.close();
  expect(kept.size).toBe(0);
  await kv.close();
});

/** Opens jobs on a store that waits 100 ms before each transaction, and listens to the request's signal meanwhile. */
function jobsOnSlowStore() {
  const clock = new ManualClock();
  const { kv } = memoryKv(clock);
  const store = { isAway: false, waiting: 0 };
  const txn = kv.txn.bind(kv);
  kv.txn = async (transaction, options) => {
    store.waiting++;
    await sleep(clock, 100, options?.signal);
    store.waiting--;
    if (store.isAway) throw new Error('the store is away');
    return txn(transaction, options);
  };
  onTestFinished(() => kv.close());
  return { clock, store, jobs: openJobs(kv, { clock, onError() {} }) };
}

test.each([20, 200])('the requests and pauses of %i jobs do not pile up listeners on one signal', async (count) => {
  const { clock, store, jobs } = jobsOnSlowStore();
  let listenersMax = 0;
  const add = vi.spyOn(AbortSignal.prototype, 'addEventListener');
  onTestFinished(() => add.mockRestore());
  add.mockImplementation(function (this: AbortSignal, ...given) {
    listenersMax = Math.max(listenersMax, getEventListeners(this, 'abort').length);
    EventTarget.prototype.addEventListener.apply(this, given);
  });

  const done = new Set<number>();
  for (let at = 0; at < count; at++) jobs.schedule(`job-${at}`, { cron: 'every 10 seconds' }, () => void done.add(at));
  await clock.advance(5_000);
  store.isAway = true;
  await clock.advance(7_000);
  store.isAway = false;
  await clock.advance(15_000);
  expect(done.size).toBe(count);
  expect(listenersMax).toBeLessThan(10);
  await Promise.all([jobs.close(), clock.advance(3_000)]);
});

test('closing the jobs aborts the requests of all jobs', async () => {
  const { clock, store, jobs } = jobsOnSlowStore();
  for (let at = 0; at < 200; at++) jobs.schedule(`job-${at}`, { cron: 'every 10 seconds' }, () => {});
  await clock.advance(1);
  expect(store.waiting).toBeGreaterThanOrEqual(200);
  await jobs.close();
  await clock.advance(1);
  expect(store.waiting).toBe(0);
});

test.each([20, 200])('while `close` waits for %i runs, the end of one does not visit the others', async (count) => {
  const clock = new ManualClock();
  const { kv } = memoryKv(clock);
  onTestFinished(() => kv.close());
  const jobs = openJobs(kv, { clock });
  const ends: (() => void)[] = [];
  const work = () => new Promise<void>((resolve) => ends.push(resolve));
  for (let at = 0; at < count; at++) jobs.schedule(`job-${at}`, { cron: 'every 10 seconds' }, work);
  await clock.advance(10_000);
  expect(ends).toHaveLength(count);
  let isClosed = false;
  const closing = jobs.close({ waitMs: 60_000 }).then(() => (isClosed = true));
  await clock.advance(1);

  const iterations = vi.spyOn(Set.prototype, Symbol.iterator);
  ends.pop()?.();
  await clock.advance(1);
  const sizes = iterations.mock.contexts.map((set) => (set as Set<unknown>).size);
  iterations.mockRestore();
  expect(Math.max(...sizes)).toBeLessThan(10);
  expect(isClosed).toBe(false);

  for (const end of ends) end();
  await closing;
});
