import { once } from 'node:events';
import { GrpError } from '@grp/core';
import { sleep } from '@grp/core/internal';
import {
  changeJob,
  listJobs,
  listRuns,
  openJobs,
  type JobContext,
  type JobsOptions,
  type JobStore,
} from '../src/index.ts';
import { owedMax } from '../src/owed.ts';
import { statePrefix } from '../src/records.ts';
import { kvError, memoryKv, type KvLease } from '@grp/testkit/memory-kv';
import { pino } from 'pino';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { ManualClock, settle } from '@grp/testkit/manual-clock';

const dayMs = 864e5;

/** A store of one server, and hosts that share it. */
function start() {
  const clock = new ManualClock();
  const { kv, service } = memoryKv(clock);
  const errors: unknown[] = [];
  const news: string[] = [];
  const warnings: string[] = [];
  /** `wrongMs`: by how much the wall clock of the host is ahead. */
  const open = (host: string, { wrongMs = 0, store = kv, ...more }: HostOptions = {}) => {
    const own = { now: () => clock.now(), wallMs: () => clock.wallMs() + wrongMs, wakeAt: clock.wakeAt.bind(clock) };
    return openJobs(store, {
      host,
      clock: own,
      onError: (error) => errors.push(error),
      onChange: ({ state, run }) => news.push([state, run.error].join(' ').trim()),
      logger: { log: (level, event) => void (level === 'warn' && warnings.push(event)) },
      ...more,
    });
  };
  return { clock, kv, service, errors, news, warnings, open };
}

interface HostOptions extends JobsOptions {
  readonly wrongMs?: number;
  readonly store?: JobStore;
}

/** The first run is due six minutes after the start of the clock. */
const daily = { cron: '10 3 * * *' };
const until = async (clock: ManualClock, minute: number): Promise<void> =>
  clock.advance(Date.UTC(2026, 0, 2, 3, minute) - clock.wallMs());

test('a host whose clock is a day ahead begins no run too early, also right after its start', async () => {
  const { clock, kv, open } = start();
  const runs: string[] = [];
  const hosts = ['a', 'b'].map((host) => open(host));
  for (const jobs of hosts) jobs.schedule('report', daily, ({ run }) => runs.push(run.host));
  await clock.advance(15_000);
  const wrong = open('wrong', { wrongMs: dayMs });
  wrong.schedule('report', daily, ({ run }) => runs.push(run.host));
  await until(clock, 9);
  expect(runs).toEqual([]);
  await until(clock, 11);
  expect(runs).toHaveLength(1);
  expect(await listJobs(kv)).toMatchObject([{ number: 1, through: Date.UTC(2026, 0, 2, 3, 10) }]);
});

test('without onError, one line says why no job can start, and one why a job was lost', async () => {
  const warnings = vi.spyOn(process, 'emitWarning').mockReturnValue();
  onTestFinished(() => warnings.mockRestore());
  const { clock, kv } = start();
  let lease: KvLease | undefined;
  const store: JobStore = {
    txn: (...given) => kv.txn(...given),
    watch: (...given) => kv.watch(...given),
    async lease(...given) {
      if (clock.now() < 5_000) throw kvError('KV_UNAVAILABLE', { context: { problem: 'there is no leader' } });
      return (lease = await kv.lease(...given));
    },
  };
  const jobs = openJobs(store, { host: 'a', clock });
  jobs.schedule('report', daily, ({ signal }) => once(signal, 'abort'));
  await until(clock, 11);
  lease?.lose();
  await clock.advance(100);
  const [first, second, ...more] = warnings.mock.calls.map(([text]) => String(text));
  expect(first).toBe('No job can start here now. The store cannot respond, because there is no leader.');
  expect(second).toMatch(
    /^This host may no longer run the job report, because it was frozen [^\n]+ begins the run again\.$/,
  );
  expect(more).toEqual([]);
});

test('a host whose clock is a year ahead removes no jobs', async () => {
  const { clock, kv, open } = start();
  for (const host of ['a', 'b']) open(host).schedule('report', daily, () => {});
  await clock.advance(15_000);
  await changeJob(kv, 'report', 'run', { now: clock.wallMs() });
  open('wrong', { wrongMs: 365 * dayMs });
  await clock.advance(3_700_000);
  expect(await listJobs(kv)).toMatchObject([{ name: 'report', number: 2 }]);
});

test('the clock of a host that has gone does not count, although its end was not heard', async () => {
  const { clock, kv, open } = start();
  const runs: number[] = [];
  let isDeaf = false;
  const store: JobStore = {
    txn: (...given) => kv.txn(...given),
    lease: (...given) => kv.lease(...given),
    async *watch(...given) {
      for await (const changes of kv.watch(...given)) {
        if (isDeaf) return;
        yield changes;
      }
    },
  };
  open('a', { store }).schedule('report', daily, () => runs.push(clock.wallMs()));
  const slow = ['b', 'c'].map((host) => open(host, { wrongMs: -dayMs }));
  await clock.advance(15_000);
  isDeaf = true;
  await Promise.all([...slow.map((jobs) => jobs.close()), clock.advance(100)]);
  isDeaf = false;
  await until(clock, 11);
  expect(runs).toHaveLength(1);
});

test('a job that is removed during its run does not begin anew before the run has ended', async () => {
  const { clock, kv, open } = start();
  const working = new Set<string>();
  const overlaps: string[] = [];
  let began = 0;
  const work = async ({ run }: JobContext): Promise<void> => {
    began++;
    if (working.size > 0) overlaps.push(`${run.host} and ${[...working].join()}`);
    working.add(run.host);
    await new Promise<void>((resolve) => clock.wakeAt(clock.now() + 45_000, resolve));
    working.delete(run.host);
  };
  for (const host of ['a', 'b']) open(host).schedule('report', { cron: 'every 10 seconds' }, work);
  await clock.advance(15_000);
  expect(working.size).toBe(1);
  await changeJob(kv, 'report', 'remove', { now: clock.wallMs() });
  await clock.advance(200_000);
  expect(overlaps).toEqual([]);
  expect(began).toBeGreaterThan(3);
});

test('a write that the store refuses is tried again once a second, and reported once', async () => {
  const { clock, kv, errors, open } = start();
  let refusals = 0;
  const store: JobStore = {
    async txn(transaction, options) {
      if (transaction.if === undefined) return kv.txn(transaction, options);
      if (++refusals > 100) await new Promise(() => {}); // so that the test ends
      throw new GrpError({ code: 'KV_FULL', kind: 'failure', message: 'the store is full' });
    },
    watch: (...given) => kv.watch(...given),
    lease: (...given) => kv.lease(...given),
  };
  open('a', { store }).schedule('report', daily, () => {});
  await clock.advance(10_000);
  expect(refusals).toBeGreaterThan(5);
  expect(refusals).toBeLessThan(13);
  expect(errors).toHaveLength(1);
});

test('jobs end with their store at once, which is no failure, and nothing keeps the process alive', async () => {
  const { clock, kv, errors, open } = start();
  const jobs = open('a');
  const reasons: unknown[] = [];
  jobs.schedule('report', { cron: 'every 1 second' }, async ({ signal }) => {
    await once(signal, 'abort');
    reasons.push((signal.reason as GrpError).code);
  });
  await clock.advance(3_000);
  await kv.close();
  let isClosed = false;
  void jobs.close().then(() => (isClosed = true));
  await clock.advance(100);
  expect([reasons, errors, isClosed]).toEqual([['JOB_STOPPED'], [], true]);
  await clock.advance(10_000);
  expect(clock.pendingCount).toBe(0);
});

test('a lease that the store grants while the jobs are closed is given back', async () => {
  const { clock, kv, service, open } = start();
  const response = Promise.withResolvers<void>();
  const store: JobStore = {
    txn: (...given) => kv.txn(...given),
    watch: (...given) => kv.watch(...given),
    async lease({ ttlMs }) {
      const lease = await kv.lease({ ttlMs });
      await response.promise;
      return lease;
    },
  };
  const jobs = open('a', { store });
  await settle();
  await jobs.close();
  response.resolve();
  await clock.advance(30_000);
  expect(await service.leases()).toEqual([]);
  expect(clock.pendingCount).toBe(0);
});

const codesOf = (errors: readonly unknown[]) => errors.map((error) => (error as GrpError).code);
const never = (): Promise<never> => new Promise(() => {});

describe('a job that sends 20 invoices, one a second, and returns when its signal aborts', () => {
  async function begin(options: { readonly timeLimitMs?: number } = {}) {
    const store = start();
    const { clock, open } = store;
    const sent: string[] = [];
    const work = async ({ signal, run }: JobContext): Promise<void> => {
      for (let invoice = 1; invoice <= 20 && !signal.aborted; invoice++) {
        await sleep(clock, 1_000);
        sent.push(run.host);
      }
    };
    const old = open('old');
    old.schedule('invoices', { ...daily, ...options }, work);
    await until(clock, 10);
    await clock.advance(3_500);
    open('new').schedule('invoices', { ...daily, ...options }, work);
    const countOf = (host: string): number => sent.filter((one) => one === host).length;
    return { ...store, old, countOf };
  }

  test.each([
    ['is repeated elsewhere after close', undefined, [4, 20], 2],
    ['is repeated elsewhere after a wait that is too short', { waitMs: 5_000 }, [9, 20], 2],
    ['may finish within the wait of close', { waitMs: 25_000 }, [20, 0], 1],
  ])('%s', async (_, options, counts, attempt) => {
    const { clock, kv, old, countOf, errors } = await begin();
    await Promise.all([old.close(options), clock.advance(60_000)]);
    expect([countOf('old'), countOf('new')]).toEqual(counts);
    expect(await listRuns(kv, 'invoices')).toMatchObject([{ result: 'ok', attempt }]);
    expect(errors).toEqual([]);
  });

  test('is stopped at once by a second close without a wait', async () => {
    const { clock, old, countOf } = await begin();
    await Promise.all([old.close({ waitMs: 25_000 }), old.close(), clock.advance(60_000)]);
    expect(countOf('old')).toBe(4);
  });

  test('has failed at its time limit', async () => {
    const { clock, kv, errors, news } = await begin({ timeLimitMs: 5_000 });
    await clock.advance(60_000);
    expect(await listRuns(kv, 'invoices')).toMatchObject([{ result: 'timeout' }]);
    expect([codesOf(errors), news]).toEqual([['JOB_TIMEOUT'], [expect.stringMatching(/^failing .* time limit/)]]);
  });
});

test('a function that never takes its signal and finishes during close is not repeated, and no new run begins', async () => {
  const { clock, kv, open } = start();
  const jobs = open('a');
  jobs.schedule('report', { cron: 'every 10 seconds' }, () => sleep(clock, 8_000));
  jobs.schedule('other', { cron: 'every 1 second' }, () => {});
  await clock.advance(6_500);
  const { length } = await listRuns(kv, 'other');
  await Promise.all([jobs.close({ waitMs: 2_000 }), clock.advance(60_000)]);
  expect(await listRuns(kv, 'report')).toMatchObject([{ result: 'ok', attempt: 1 }]);
  expect(await listRuns(kv, 'other')).toHaveLength(length);
});

test('work that has ended after its lease counts, if no other attempt has begun', async () => {
  const { clock, kv, open } = start();
  let lease: KvLease | undefined;
  const store: JobStore = {
    txn: (...given) => kv.txn(...given),
    watch: (...given) => kv.watch(...given),
    lease: async (...given) => (lease = await kv.lease(...given)),
  };
  open('a', { store }).schedule('report', daily, () => sleep(clock, 75_000));
  await until(clock, 11);
  lease?.lose();
  await until(clock, 15);
  expect(await listRuns(kv, 'report')).toMatchObject([{ result: 'ok', attempt: 1 }]);
});

describe('a job that has stopped working is reported:', () => {
  test('a function that does not return at its time limit, and no other attempt begins beside it', async () => {
    const { clock, kv, errors, news, open } = start();
    let began = 0;
    const work = () => (++began === 1 ? sleep(clock, 100_000) : undefined);
    for (const host of ['a', 'b']) open(host).schedule('sync', { cron: 'every 2 seconds', timeLimitMs: 2_000 }, work);
    await clock.advance(20_000);
    expect([began, codesOf(errors), news]).toEqual([
      1,
      ['JOB_STUCK'],
      [expect.stringMatching(/^failing its function/)],
    ]);
    expect(await listJobs(kv)).toMatchObject([{ isRunning: true, problem: expect.stringContaining('not return') }]);
    await clock.advance(90_000);
    expect(news.slice(1)).toEqual(['working']);
    expect((await listJobs(kv))[0]?.problem).toBeUndefined();
  });

  test('a function without a time limit that holds up the next run', async () => {
    const { clock, kv, warnings, open } = start();
    open('a').schedule('sync', { cron: 'every 10 seconds' }, never);
    const status = async () => (await listJobs(kv, { now: clock.wallMs() }))[0];
    await clock.advance(60_000);
    expect([warnings, (await status())?.isOverdue]).toEqual([[], false]);
    await clock.advance(600_000);
    expect([warnings, (await status())?.isOverdue]).toEqual([['job.overdue'], true]);
  });

  test('a tag that no host has, until such a host starts', async () => {
    const { clock, errors, news, open } = start();
    const runs: string[] = [];
    const options = { ...daily, on: { disk: 'large' } };
    for (const host of ['a', 'b']) open(host).schedule('cleanup', options, ({ run }) => runs.push(run.host));
    await until(clock, 10);
    await clock.advance(25_000);
    expect(news).toEqual([]);
    await until(clock, 20);
    expect([codesOf(errors), news]).toEqual([
      ['JOB_NO_HOST'],
      ['failing no host with the tag disk=large begins its run'],
    ]);
    open('c', { tags: { disk: 'large' } }).schedule('cleanup', options, ({ run }) => runs.push(run.host));
    await until(clock, 21);
    expect([runs, news.slice(1)]).toEqual([['c'], ['working']]);
  });

  test('a clock that has not been set', async () => {
    const { clock, warnings, open } = start();
    open('a', { wrongMs: -365 * dayMs }).schedule('report', daily, () => {});
    await clock.advance(30_000);
    expect(warnings).toEqual(['job.clock-unset']);
  });
});

test('a logger of pino gets the runs and their errors, and callbacks that reject do no harm', async () => {
  const { clock, open } = start();
  const lines: unknown[] = [];
  const logger = pino({ base: null }, { write: (line) => void lines.push(JSON.parse(line)) });
  const jobs = open('a', { logger, onError: undefined, onChange: () => Promise.reject(new Error('no mail')) });
  jobs.schedule('report', daily, () => Promise.reject(new Error('no paper')));
  await until(clock, 11);
  expect(lines).toMatchObject([
    { level: 30, msg: 'job.started', job: 'report', run: 1 },
    { level: 40, msg: 'job.failed', error: 'no paper' },
    { level: 30, msg: 'job.attempt-ended', result: 'failed' },
    { level: 50, msg: 'job.failing' },
    { level: 40, msg: 'job.failed', error: 'no mail' },
  ]);
});

test('after ready, a job that was just scheduled can be changed', async () => {
  const { clock, kv, open } = start();
  const jobs = open('a');
  jobs.schedule('report', daily, () => {});
  await Promise.all([
    jobs.ready().then(() => changeJob(kv, 'report', 'run', { now: clock.wallMs() })),
    clock.advance(100),
  ]);
  expect(await listRuns(kv, 'report')).toMatchObject([{ by: 'hand', result: 'ok' }]);
});

describe('policies together', () => {
  const minutely = { cron: '* * * * *' };
  const broken = (): never => {
    throw new Error('no database');
  };
  /** Each run as its minute, and the number of runs that were left out before it. */
  const history = async (kv: JobStore): Promise<string> =>
    (await listRuns(kv, 'bill'))
      .map(({ at, missed }) => `${new Date(at).getUTCMinutes()}${missed === undefined ? '' : `(${missed})`}`)
      .toReversed()
      .join(' ');

  /** The run of minute 5 is done, and no host runs afterwards. */
  async function behind() {
    const world = start();
    const first = world.open('a');
    first.schedule('bill', minutely, () => {});
    await until(world.clock, 5);
    await world.clock.advance(1_000);
    await first.close();
    const change = async (minute: number, action: 'pause' | 'resume'): Promise<void> => {
      await until(world.clock, minute);
      await changeJob(world.kv, 'bill', action, { now: world.clock.wallMs() });
    };
    return { ...world, change };
  }

  test.each([
    [{ missed: 'all' }, '5 6(2) 7 8 11'],
    [{ missed: 'all', notLaterThanMs: 150_000 }, '5 8(4) 11'],
    [{ missed: 'last' }, '5 11(5)'],
  ] as const)('with %o, the runs before a pause are done or counted', async (options, expected) => {
    const { clock, kv, open, change } = await behind();
    await change(8, 'pause');
    await change(9, 'pause');
    await change(10, 'resume');
    open('a').schedule('bill', { ...minutely, ...options }, () => {});
    await clock.advance(61_000);
    expect(await history(kv)).toBe(expected);
  });

  test('the runs before too many pauses are counted', async () => {
    const { clock, kv, open, change } = await behind();
    for (let minute = 6; minute < 8 + owedMax; minute++) {
      for (const action of ['pause', 'resume'] as const) await change(minute, action);
    }
    open('a').schedule('bill', { ...minutely, missed: 'all' }, () => {});
    await clock.advance(50_000);
    expect(await history(kv)).toMatch(/^5 6\(2\) 7 .* 20 21$/);
  });

  test.each([
    [{ missed: 'all' }, '5 6 7 8 10'],
    [{ missed: 'last' }, '5 8(2) 10'],
  ] as const)('with %o, the runs before a new schedule are done or counted', async (options, expected) => {
    const { clock, kv, open } = await behind();
    await until(clock, 8);
    open('a').schedule('bill', { cron: '*/5 * * * *', ...options }, () => {});
    await until(clock, 11);
    expect(await history(kv)).toBe(expected);
  });

  test('a single host stops a run for the next one, but not for those that it has missed', async () => {
    const { clock, kv, open } = await behind();
    await until(clock, 8);
    const work = ({ run, signal }: JobContext) => sleep(clock, run.number === 4 ? dayMs : 1_000, signal);
    open('a').schedule('bill', { ...minutely, overlap: 'stop', missed: 'all' }, work);
    await clock.advance(70_000);
    expect((await listRuns(kv, 'bill')).map(({ result }) => result)).toEqual(['ok', 'stopped', 'ok', 'ok', 'ok']);
  });

  test('a run keeps the output of its failed attempt if another host gives up its retry', async () => {
    const { clock, kv, open } = start();
    const options = { ...minutely, overlap: 'stop', retries: 10 } as const;
    const first = open('a');
    first.schedule('bill', options, () => Promise.reject(Object.assign(new Error('broken'), { output: 'no paper' })));
    await clock.advance(56_000);
    await first.close();
    expect(await listRuns(kv, 'bill')).toMatchObject([{ output: 'no paper', retryAt: expect.any(Number) }]);

    await clock.advance(60_000);
    open('b').schedule('bill', options, () => {});
    await clock.advance(1_000);
    const runs = await listRuns(kv, 'bill');
    expect(runs.map(({ result, output, retryAt }) => [result, output, retryAt])).toEqual([
      ['ok', undefined, undefined],
      ['failed', 'no paper', undefined],
    ]);
  });

  test.each(['a failure', 'a restart'])('runs that are still missed do not end a run after %s', async (event) => {
    const { clock, kv, open } = await behind();
    await until(clock, 8);
    const options = { ...minutely, overlap: 'stop', missed: 'all', retries: 1 } as const;
    const first = open('a');
    first.schedule('bill', options, ({ signal }) => (event === 'a failure' ? broken() : sleep(clock, dayMs, signal)));
    await clock.advance(1_000);
    await first.close();

    open('a').schedule('bill', options, () => {});
    await clock.advance(30_000);
    expect((await listRuns(kv, 'bill')).map(({ result }) => result)).toEqual(['ok', 'ok', 'ok', 'ok']);
  });

  test('a start stands by for the missed run that another start of its time has begun', async () => {
    const { clock, kv, open } = await behind();
    await until(clock, 8);
    const options = { ...minutely, timeZone: 'UTC', overlap: 'skip', missed: 'all' } as const;
    const [first, second] = [open('a'), open('b')];
    void first.once('bill', options, ({ signal }) => sleep(clock, dayMs, signal)).catch(() => {});
    await clock.advance(1_000);
    void second.once('bill', options, () => {}).then(() => second.close());
    await clock.advance(6_000);

    await first.close();
    await clock.advance(6_000);
    expect((await listRuns(kv, 'bill'))[0]).toMatchObject({ host: 'b', attempt: 2, result: 'ok' });
  });

  test('skipped starts end and are counted, while a start of the run stands by', async () => {
    const { clock, kv, open } = start();
    const ended: string[] = [];
    for (const [host, minute] of Object.entries({ a: 5, standby: 5, b: 6, c: 7, d: 8 })) {
      await until(clock, minute);
      const options = { ...minutely, timeZone: 'UTC', overlap: 'skip' } as const;
      void open(host)
        .once('bill', options, () => sleep(clock, 150_000))
        .then(() => ended.push(host));
    }
    await clock.advance(10_000);
    expect([ended.slice(0, 2), ended.length, await history(kv)]).toEqual([['b', 'c'], 4, '5 8(2)']);
  });

  test('the starts of a job that is paused before a retry end, and one takes a request', async () => {
    const { clock, kv, open } = start();
    const results: unknown[] = [];
    const startAt = async (minute: number, work: () => void): Promise<void> => {
      await until(clock, minute);
      const jobs = open(`host${minute}`);
      const options = { ...minutely, timeZone: 'UTC', retries: 1, retryPauseMs: 600_000 };
      void jobs.once('bill', options, work).then((run) => (results.push(run?.result), jobs.close()));
      await clock.advance(5_000);
    };
    await startAt(5, broken);
    await changeJob(kv, 'bill', 'pause', { now: clock.wallMs() });
    await startAt(6, () => {});
    await changeJob(kv, 'bill', 'run', { now: clock.wallMs() });
    await startAt(7, () => {});
    expect(results).toEqual(['failed', 'failed', 'ok']);
  });

  test.each(['at once', 'later', 'never'])(
    'a failure is reported once if its write times out, and takes effect %s',
    async (when) => {
      const { clock, kv, open, news } = start();
      let stalled: Parameters<JobStore['txn']>[0] | undefined;
      const store: JobStore = {
        watch: (...args) => kv.watch(...args),
        lease: (...args) => kv.lease(...args),
        async txn(request, options) {
          if (!JSON.stringify(request.do?.[0], ['value']).includes('failingSince')) return kv.txn(request, options);
          if (stalled !== undefined && when === 'later') await kv.txn(stalled);
          if (stalled !== undefined) return kv.txn(request, options);
          stalled = request;
          if (when === 'at once') await kv.txn(request);
          throw new Error('timed out');
        },
      };
      open('a', { store }).schedule('bill', minutely, broken);
      await until(clock, 8);
      expect(news).toEqual(['failing no database']);
    },
  );
});

test.each([
  { afterCrash: 'report', hosts: ['a'], result: 'stopped', told: [expect.stringMatching(/^failing .*was stopped/)] },
  { afterCrash: 'again', hosts: ['a', 'b'], result: 'ok', told: [] },
] as const)('with afterCrash $afterCrash, a run whose host closes runs on $hosts', async (expected) => {
  const { clock, kv, news, open } = start();
  const hosts: string[] = [];
  const options = { ...daily, afterCrash: expected.afterCrash };
  const work = async ({ signal, run }: JobContext): Promise<void> => {
    hosts.push(run.host);
    if (run.host === 'a') await once(signal, 'abort');
  };
  const first = open('a');
  first.schedule('charge', options, work);
  await until(clock, 11);
  open('b').schedule('charge', options, work);
  void first.close();
  await until(clock, 13);
  const [run] = await listRuns(kv, 'charge');
  expect({ hosts, result: run?.result, told: news }).toEqual({ ...expected, afterCrash: undefined });
});

test('a stored job with a schedule that is now refused is listed, and takes a new schedule', async () => {
  const { clock, kv, open } = start();
  const stored = { cron: '0 10 * * ? *', timeZone: 'BST', through: clock.wallMs(), number: 0, rules: 2 };
  await kv.put(`${statePrefix}job/report`, JSON.stringify(stored));
  expect(await listJobs(kv)).toMatchObject([{ cron: stored.cron, next: expect.any(Number) }]);
  open('a').schedule('report', daily, () => {});
  await until(clock, 9);
  expect(await listJobs(kv)).toMatchObject([{ ...daily, timeZone: 'UTC' }]);
});

test('once accepts a long interval on a host that is not in UTC', async () => {
  vi.stubEnv('TZ', 'America/New_York');
  onTestFinished(() => void vi.unstubAllEnvs());
  const { clock, open } = start();
  const running = open('a').once('report', { cron: 'every day' }, () => {});
  await clock.advance(30_000);
  expect(await running).toMatchObject({ result: 'ok' });
});
