import { isLong } from '@grp/testkit/long';
import { describe, expect, test } from 'vitest';
import type { JobDefinition } from '../src/job.ts';
import { SimulatedCluster, type Mistake } from './cluster.ts';
import { slowTimes } from './slow-times.ts';

const hourMs = 36e5;
const yearMs = 365.25 * 24 * hourMs;
const start = Date.UTC(2026, 0, 1, 12, 10);

const definition: JobDefinition = {
  name: 'report',
  cron: '30 2 * * *',
  timeZone: 'Europe/Berlin',
  mayRun: true,
  overlap: 'wait',
  missed: 'all',
  notLaterThan: Infinity,
  retries: 0,
  retryPause: 10_000,
  afterCrash: 'again',
};

interface Plan {
  readonly job?: Partial<JobDefinition>;
  readonly years: number;
  readonly seed: number;
  readonly workMs?: number;
  readonly mistake?: Mistake;
  /** How likely a fault hits a run. */
  readonly faults?: number;
  /** The longest time without any host. */
  readonly awayMaxMs?: number;
}

/** Runs a cluster with faults, and returns it with the scheduled times that were missed, doubled or wrong. */
function simulate({ job, years, seed, workMs = 60_000, mistake, faults = 0.3, awayMaxMs = 60 * hourMs }: Plan) {
  const settings = { ...definition, ...job };
  const cluster = new SimulatedCluster({ definition: settings, seed, from: start, workMs, mistake });
  const end = start + years * yearMs;
  let isCalm = true;
  cluster.onAttempt = (host) => {
    if (!isCalm || cluster.now > end - 30 * hourMs || cluster.between(0, 1) > faults) return;
    isCalm = false;
    const longMs = cluster.between(1, 120) * 1_000;
    const kind = Math.floor(cluster.between(0, 5));
    cluster.after(cluster.between(0, workMs), () => {
      if (kind === 0) cluster.crash(host);
      else if (kind === 1) cluster.disturb(host, 'paused', longMs);
      else if (kind === 2) cluster.disturb(host, 'cut', longMs);
      else if (kind === 3) cluster.setClock(host, cluster.between(-2, 2) * (longMs < 60_000 ? 24 * hourMs : yearMs));
      else for (const one of cluster.hosts) cluster.crash(one);
      // Sometimes all hosts are away for more than two periods.
      const awayMs = kind === 4 ? cluster.between(0, awayMaxMs) : longMs;
      cluster.after(awayMs, () => {
        for (const one of cluster.hosts) cluster.start(one);
        if (kind === 3) cluster.setClock(host, cluster.between(-30, 30) * 1_000);
        cluster.after(60_000, () => {
          isCalm = true;
        });
      });
    });
  };
  cluster.run(end);
  const expected = slowTimes(
    settings.cron,
    settings.timeZone ?? 'UTC',
    [start + 20 * 60_000, end - 30 * hourMs],
    30 * 60_000,
  );
  const missed = expected.filter((at) => !cluster.succeeded.has(at));
  const doubled = [...cluster.succeeded].filter(([, runs]) => runs.size > 1);
  const isExpected = new Set(expected);
  const invented = [...cluster.succeeded.keys()].filter((at) => at <= end - 30 * hourMs && !isExpected.has(at));
  return { cluster, expected, missed, doubled, invented };
}

describe('jobs in a cluster with faults', () => {
  test.runIf(isLong)(
    'ten years of a daily job: every run takes place once, and no two attempts at the same time',
    () => {
      const { cluster, expected, ...wrong } = simulate({ years: 10, seed: 1 });
      expect({ ...wrong, problems: cluster.problems }).toEqual({ missed: [], doubled: [], invented: [], problems: [] });
      expect(expected.length).toBeGreaterThan(3_640);
      expect(cluster.takeOvers).toBeGreaterThan(100);
    },
  );

  test.each(isLong ? [2, 3, 4] : [2])(
    'a job that often takes longer than its period misses no run (seed %i)',
    (seed) => {
      const job = { cron: '0,30 * * * *' };
      const busy = { workMs: 25 * 60_000, faults: 0.05, awayMaxMs: 3 * hourMs };
      const { cluster, expected: _, ...wrong } = simulate({ job, years: 0.1, seed, ...busy });
      expect({ ...wrong, problems: cluster.problems }).toEqual({ missed: [], doubled: [], invented: [], problems: [] });
    },
  );

  test('of the runs that were due while all hosts were away, only the last takes place by default', () => {
    const { cluster, missed, doubled } = simulate({ job: { missed: 'last' }, years: 2, seed: 5 });
    expect([cluster.problems, doubled]).toEqual([[], []]);
    expect(missed.length).toBeGreaterThan(0);
    // After each missed run, a later one has taken place.
    for (const at of missed) {
      expect([...cluster.succeeded.keys()].some((one) => one > at && one < at + 72 * hourMs)).toBe(true);
    }
  });

  test.each([
    ['every 5 seconds', 50 * 60_000, true],
    ['* * * * *', 10 * 60_000, true],
    ['every 5 seconds', 20_000, false],
    ['every 30 minutes', 50 * 60_000, false],
    ['0-59 12 * * *', 10 * 60_000, false],
  ])('the job "%s" after all clocks have gone back by %i ms repeats times: %s', (cron, backMs, repeats) => {
    const job = { ...definition, cron, timeZone: 'UTC' };
    const cluster = new SimulatedCluster({ definition: job, seed: 1, from: start, workMs: 100 });
    for (const host of cluster.hosts) cluster.setClock(host, 0);
    cluster.run(start + 21 * 60_000);
    const last = Math.max(...cluster.succeeded.keys());
    const times: number[] = [];
    cluster.onAttempt = ({ attempt }) => void times.push(attempt?.run.at ?? 0);
    for (const host of cluster.hosts) cluster.setClock(host, -backMs);
    cluster.run(cluster.now + 3 * 60_000);
    expect([times.some((at) => at <= last), cluster.problems]).toEqual([repeats, []]);
  });

  test.runIf(isLong).each<[Mistake, string]>([
    ['lease-ends-early', 'overlap'],
    ['writes-without-condition', 'overlap'],
    ['ends-before-work', 'missed'],
  ])('the checker notices the mistake %s', (mistake, what) => {
    const { cluster, missed } = simulate({ years: 1, seed: 6, mistake });
    expect(what === 'missed' ? missed.length : cluster.problems.length).toBeGreaterThan(0);
  });
});
