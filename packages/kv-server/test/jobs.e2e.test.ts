import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { systemClock } from '@grp/core';
import { createHost, type Host } from '@grp/host';
import { httpApi } from '@grp/http-server';
import { changeJob, listJobs, listRuns, openJobs, type JobContext, type Jobs, type JobsOptions } from '@grp/jobs';
import type { Kv } from '@grp/kv';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { kv as kvRole } from '../src/index.ts';

const dir = mkdtempSync(join(tmpdir(), 'grp-jobs-'));
let node: Host;
let kv: Kv;

beforeAll(async () => {
  node = await createHost({ roles: [kvRole(), httpApi()], bind: '127.0.0.1:0', dataDir: dir });
  await node.start();
  kv = node.service(kvRole) as Kv;
});
afterAll(async () => {
  await node?.stop();
  rmSync(dir, { recursive: true, force: true });
});

/** Two hosts in one process. */
const openHost = (host: string, options: JobsOptions = {}): Jobs =>
  openJobs(kv, { host, onError: () => {}, ...options });
const openHosts = (options?: JobsOptions): readonly Jobs[] => ['a', 'b'].map((host) => openHost(host, options));
const read = async (path: string) => (await fetch(`${node.status().http}${path}`)).text();

test('each run takes place on one host, one that throws is reported, and the store has both', async () => {
  const errors: string[] = [];
  const news: string[] = [];
  const hosts = openHosts({
    onError: (error, job) => errors.push(`${job}: ${String(error)}`),
    onChange: ({ state }) => news.push(state),
  });
  const runs: number[] = [];
  for (const jobs of hosts) {
    jobs.schedule('mixed', { cron: 'every 1 second' }, ({ run }) => {
      runs.push(run.at);
      if (runs.length === 2) throw new Error('no paper');
      return `page ${runs.length}`;
    });
  }
  await expect.poll(() => news).toEqual(['failing', 'working']);
  await Promise.all(hosts.map((jobs) => jobs.close()));
  expect(new Set(runs).size).toBe(runs.length);
  expect(errors).toEqual(['mixed: Error: no paper']);
  const stored = await listRuns(kv, 'mixed');
  expect(stored.at(-2)).toMatchObject({ result: 'failed', error: 'no paper' });
  expect(stored.at(-3)).toMatchObject({ result: 'ok', output: 'page 3' });
  const mixed = { name: 'mixed', cron: 'every 1 second', run: expect.objectContaining({ result: 'ok' }) };
  expect(JSON.parse(await read('/v1/jobs'))).toMatchObject({ jobs: [mixed] });
  expect(JSON.parse(await read('/v1/jobs/mixed'))).toMatchObject({ runs: stored });
  expect(await read('/metrics')).toContain('grp_job_failing{job="mixed"} 0');
});

test('a job is paused, started by hand, resumed and removed for all hosts', async () => {
  const jobs = openHost('a');
  const runs: string[] = [];
  jobs.schedule('report', { cron: '0 0 29 2 *' }, ({ run }) => runs.push(run.by));
  await expect.poll(() => listJobs(kv)).toContainEqual(expect.objectContaining({ name: 'report' }));
  const now = Date.now();
  await changeJob(kv, 'report', 'pause', { now });
  await changeJob(kv, 'report', 'run', { now });
  await expect.poll(() => runs).toEqual(['hand']);
  const paused = async () => (await listJobs(kv)).find(({ name }) => name === 'report');
  expect(await paused()).toMatchObject({ paused: true });
  expect((await paused())?.next).toBeUndefined();
  await changeJob(kv, 'report', 'resume', { now });
  expect((await paused())?.next).toBeGreaterThan(now);
  await jobs.close();
  await changeJob(kv, 'report', 'remove', { now });
  expect(await paused()).toBeUndefined();
  await expect(listRuns(kv, 'report')).rejects.toMatchObject({ code: 'JOB_NOT_FOUND' });
  await expect(changeJob(kv, 'report', 'run', { now })).rejects.toMatchObject({ code: 'JOB_NOT_FOUND' });
});

test('an option with a wrong name is refused, because the job would run at another time', async () => {
  const jobs = openHost('a');
  const options = { cron: '0 2 * * *', timezone: 'Europe/Berlin' };
  expect(() => jobs.schedule('report', options, () => {})).toThrow(
    expect.objectContaining({ code: 'OPTION_UNKNOWN', hint: 'Did you mean timeZone?' }),
  );
  await jobs.close();
});

test('close ends although the store does not respond any more, after the functions have returned', async () => {
  let isAway = false;
  const away = new Promise<never>(() => {});
  const store = new Proxy(kv, {
    get(target, name) {
      const value = target[name as keyof Kv] as unknown;
      if (typeof value !== 'function') return value;
      return (...args: unknown[]) => (isAway ? away : (Reflect.apply(value, target, args) as unknown));
    },
  });
  const jobs = openJobs(store, { host: 'c', onError: () => {} });
  const steps: string[] = [];
  jobs.schedule('slow', { cron: 'every 1 second' }, async ({ signal }) => {
    steps.push('began');
    await new Promise((resolve) => signal.addEventListener('abort', resolve));
    await new Promise((resolve) => setTimeout(resolve, 200));
    steps.push('ended');
  });
  await expect.poll(() => steps).toEqual(['began']);
  isAway = true;
  await jobs.close();
  expect(steps).toEqual(['began', 'ended']);
});

test('once: hosts that start together do the run that is due, once, and none after it', async () => {
  const runs: number[] = [];
  const work = async ({ run }: JobContext) => {
    runs.push(run.at);
    await new Promise((resolve) => setTimeout(resolve, 2_500)); // two more runs are due meanwhile
  };
  // The clock stands during the calls. In different seconds, they would mean different runs.
  let calledAt: number | undefined = Date.now();
  const hosts = openHosts({ clock: { ...systemClock(), wallMs: () => calledAt ?? Date.now() } });
  const calls = hosts.map((jobs) => jobs.once('nightly', { cron: 'every 1 second' }, work));
  calledAt = undefined;
  for (const run of await Promise.all(calls)) expect(run).toMatchObject({ result: 'ok' });
  await Promise.all(hosts.map((jobs) => jobs.close()));
  expect(runs).toHaveLength(1);
});

test('once: another host takes over when the first is closed in the middle', async () => {
  const [first, second] = [openHost('a'), openHost('b')];
  const daily = { cron: '0 2 * * *' };
  const started = Promise.withResolvers<void>();
  const hangs = ({ signal }: JobContext) =>
    new Promise((_, reject) => {
      started.resolve();
      signal.addEventListener('abort', () => reject(signal.reason));
    });
  const stopped = first.once('backup', daily, hangs).catch((error: unknown) => error);
  await started.promise;
  const taken = second.once('backup', daily, ({ run }) => `attempt ${run.attempt}`);
  await first.close();
  expect(await taken).toMatchObject({ host: 'b', attempt: 2, result: 'ok' });
  expect(await stopped).toMatchObject({ code: 'JOB_STOPPED' });
  await second.close();
});
