// Jobs as a program meets them: wrong values, the options in milliseconds, events, and a store that is replaced.
import { once } from 'node:events';
import { Readable } from 'node:stream';
import type { GrpError } from '@grp/core';
import { sleep } from '@grp/core/internal';
import { changeJob, listJobs, listRuns, openJobs, type JobsOptions, type JobStore } from '../src/index.ts';
import { memoryKv } from '@grp/testkit/memory-kv';
import { ManualClock, settle } from '@grp/testkit/manual-clock';
import { expect, test } from 'vitest';

function start() {
  const clock = new ManualClock();
  const { kv } = memoryKv(clock);
  const errors: GrpError[] = [];
  const open = (options: JobsOptions = {}, store: JobStore = kv) =>
    openJobs(store, { clock, onError: (error) => errors.push(error as GrpError), ...options });
  const storeWith = (parts: Partial<JobStore>): JobStore => ({
    txn: (...given) => kv.txn(...given),
    watch: (...given) => kv.watch(...given),
    lease: (...given) => kv.lease(...given),
    ...parts,
  });
  return { clock, kv, errors, open, storeWith };
}

const wrong = (value: unknown): never => value as never;
const yearly = { cron: '0 0 1 1 *' };

test('a wrong value is refused at the call, and no job is stored', async () => {
  const { clock, kv, open } = start();
  const jobs = open();
  const calls: readonly (() => unknown)[] = [
    () => openJobs(wrong(Promise.resolve(kv))),
    () => open({ ttlMs: Number.NaN }),
    () => open({ ttlMs: 0 }),
    () => open(wrong({ ttl: 5 })),
    () => open({ blockLimitMs: -1 }),
    () => open({ tags: wrong(['gpu']) }),
    () => open({ onChange: wrong('mail') }),
    () => jobs.schedule(wrong(undefined), yearly, () => {}),
    () => jobs.schedule('a', wrong(yearly.cron), () => {}),
    () => jobs.schedule('a', wrong({}), () => {}),
    () => jobs.schedule('a', yearly, wrong(Promise.resolve())),
    () => jobs.schedule('a', { ...yearly, on: wrong('gpu') }, () => {}),
    () => jobs.schedule('a', { ...yearly, timeLimitMs: wrong('5s') }, () => {}),
    () => jobs.schedule('a', wrong({ ...yearly, timeLimit: 5 }), () => {}),
    () => jobs.once('a', yearly, wrong(undefined)),
    () => jobs.ready({ timeoutMs: Number.NaN }),
    () => jobs.on(wrong('done'), () => {}),
    () => jobs.close({ waitMs: -1 }),
    () => jobs.close(wrong({ wait: 5 })),
    () => changeJob(kv, 'a', wrong('stop')),
    () => changeJob(kv, 'a', 'run', { now: wrong(new Date()) }),
    () => listJobs(wrong(jobs)),
    () => listRuns(kv, wrong(undefined)),
  ];
  for (const call of calls) {
    await expect((async () => call())(), `at ${call.toString()}`).rejects.toMatchObject({ kind: 'usage' });
  }
  expect(() => open({ signal: AbortSignal.abort(new Error('enough')) })).toThrow('enough');
  await clock.advance(100);
  expect(await listJobs(kv)).toEqual([]);
});

test('the durations of a job and of close take effect, and events report each attempt', async () => {
  const { clock, kv, open, errors } = start();
  const jobs = open({ host: 'a' });
  const all = Readable.from(jobs.events()).toArray();
  const times: number[] = [];
  for (const name of ['started', 'ended'] as const) jobs.on(name, () => times.push(clock.now()));
  jobs.on('failing', () => Promise.reject(new Error('no mail')));
  const options = { ...yearly, timeLimitMs: 700, retries: 1, retryPauseMs: 1_500 };
  jobs.schedule('report', options, ({ signal }) => once(signal, 'abort'));
  await jobs.ready();
  const run = () => changeJob(kv, 'report', 'run', { now: clock.wallMs() }).then(settle);
  await run();
  await clock.advance(5_000);
  await run();
  await Promise.all([jobs.close({ waitMs: 300 }), clock.advance(5_000)]);
  expect(times.map((time) => time - (times[0] ?? 0))).toEqual([0, 700, 2_200, 2_900, 5_000, 5_300]);
  expect((await all).map(({ type }) => type).join(' ')).toBe('started ended started ended failing started ended');
  expect(errors.map(({ code }) => code)).toEqual(['JOB_TIMEOUT', 'JOB_TIMEOUT', 'CALLBACK_FAILED']);
  expect(await jobs.closed).toBeUndefined();
});

test('a run that is later than notLaterThanMs is left out', async () => {
  const { clock, open } = start();
  const late: number[] = [];
  open().schedule('report', { cron: 'every 10 seconds', notLaterThanMs: 500 }, ({ run }) => {
    late.push(clock.wallMs() - run.at);
    return sleep(clock, 11_000);
  });
  await clock.advance(40_000);
  expect(late).toEqual([0, 0]);
});

test('ttlMs and blockLimitMs reach the lease', async () => {
  const { clock, kv, open, storeWith } = start();
  const given: number[] = [];
  const store = storeWith({
    async lease({ ttlMs }) {
      const lease = await kv.lease({ ttlMs });
      given.push(lease.ttlMs);
      lease.keepWhileBlocked = async ({ limitMs }) => (given.push(limitMs), () => {});
      return lease;
    },
  });
  open({ ttlMs: 4_000, blockLimitMs: 250 }, store).schedule('report', { cron: 'every 10 seconds' }, () => {});
  await clock.advance(10_000);
  expect(given).toEqual([4_000, 250]);
});

test('a wait for a store that does not respond ends with its timeoutMs or its signal', async () => {
  const { clock, open, storeWith } = start();
  const jobs = open({}, storeWith({ txn: () => new Promise(() => {}) }));
  jobs.schedule('a', yearly, () => {});
  const stop = new AbortController();
  const waits = Promise.allSettled([
    jobs.ready({ timeoutMs: 500 }),
    jobs.once('b', yearly, () => {}, { timeoutMs: 500 }),
    jobs.ready({ signal: stop.signal }),
  ]);
  stop.abort('enough');
  await clock.advance(500);
  const timedOut = { reason: { code: 'JOB_WAIT_TIMEOUT' } };
  expect(await waits).toMatchObject([timedOut, timedOut, { reason: 'enough' }]);
});

test('jobs say that their store has ended them, and a job that comes too late is reported', async () => {
  const { clock, kv, open, errors } = start();
  const jobs = open();
  await clock.advance(100);
  await Promise.all([kv.close(), clock.advance(100)]);
  expect(await jobs.closed).toMatchObject({ code: 'KV_CLOSED' });
  jobs.schedule('late', yearly, () => {});
  expect(errors).toMatchObject([{ code: 'JOB_STOPPED' }]);
});

test('jobs continue in a new store, whose revisions are smaller', async () => {
  const { clock, kv, open } = start();
  for (let count = 0; count < 200; count++) await kv.put('other', '');
  let store = kv;
  const leases: { lose(): void }[] = [];
  const changing: JobStore = {
    txn: (...given) => store.txn(...given),
    watch: (...given) => store.watch(...given),
    lease: (...given) => store.lease(...given).then((lease) => (leases.push(lease), lease)),
  };
  open({}, changing).schedule('report', { cron: 'every 10 seconds' }, () => {});
  await clock.advance(30_000);
  store = memoryKv(clock).kv;
  leases[0]?.lose();
  await clock.advance(30_000);
  expect(await listRuns(store, 'report')).toHaveLength(3);
});
