import { describe, expect, test } from 'vitest';
import type { JobPolicy, JobRecord, JobRun } from '../src/index.ts';
import { parseSchedule } from '../src/schedule.ts';
import { nextStep, recordEnd, type AttemptEnd, type JobSituation } from '../src/rules.ts';

const minuteMs = 60_000;
const schedule = parseSchedule({ cron: 'every 10 minutes' });
const usual: JobPolicy = {
  overlap: 'wait',
  missed: 'last',
  notLaterThan: Infinity,
  retries: 2,
  retryPause: minuteMs,
  afterCrash: 'again',
};

/** The run of minute 10, whose host is working or has crashed. */
const working: JobRun = {
  at: 10 * minuteMs,
  by: 'schedule',
  number: 4,
  attempt: 1,
  host: 'b',
  startedAt: 10 * minuteMs,
  failures: 0,
};
const failed: JobRun = { ...working, result: 'failed', endedAt: 11 * minuteMs, retryAt: 12 * minuteMs, failures: 1 };

function recordOf(changes: Partial<JobRecord>): JobRecord {
  return { cron: 'every 10 minutes', timeZone: 'UTC', through: 10 * minuteMs, number: 4, ...changes };
}

interface Case {
  readonly title: string;
  readonly minute: number;
  readonly policy?: Partial<JobPolicy>;
  readonly record?: Partial<JobRecord>;
  readonly situation?: Partial<JobSituation>;
  readonly step: object;
}

const begins = (run: Partial<JobRun>, record: Partial<JobRecord> = {}): object => ({
  type: 'write',
  takes: true,
  record: { ...record, run },
});
const waits = (minute: number): object => ({ type: 'wait', until: minute * minuteMs });

const cases: readonly Case[] = [
  { title: 'a run begins at its time', minute: 20, step: begins({ at: 20 * minuteMs, number: 5, attempt: 1 }) },
  {
    title: 'of several runs that were missed, the last begins',
    minute: 55,
    step: begins({ at: 50 * minuteMs, missed: 3 }),
  },
  {
    title: 'missed runs are left out if the job says so',
    minute: 22,
    policy: { missed: 'none' },
    step: waits(30),
  },
  {
    title: 'a run that somebody has asked for begins once',
    minute: 15,
    record: { asked: 14 * minuteMs },
    step: begins({ at: 14 * minuteMs, by: 'hand' }, { asked: undefined }),
  },
  { title: 'a paused job begins no run', minute: 20, record: { paused: true }, step: waits(Infinity) },
  {
    title: 'a run begins again after a crash of its host',
    minute: 11,
    record: { run: { ...working, crashes: 1 } },
    step: begins({ attempt: 2, crashes: 2 }),
  },
  {
    title: 'a run that has crashed three hosts is given up',
    minute: 11,
    record: { run: { ...working, crashes: 2 } },
    step: { type: 'write', takes: false, record: { run: { result: 'crashed' } } },
  },
  {
    title: 'a run does not begin again after a crash if the job says so',
    minute: 11,
    policy: { afterCrash: 'report' },
    record: { run: working },
    step: { type: 'write', takes: false, record: { run: { result: 'crashed' } } },
  },
  {
    title: 'a run that a closing host has left open does not begin again if the job says so',
    minute: 11,
    policy: { afterCrash: 'report' },
    record: { run: { ...working, result: 'stopped', error: 'stopped', retryAt: 11 * minuteMs } },
    step: { takes: false, record: { failingSince: 11 * minuteMs, run: { result: 'stopped', retryAt: undefined } } },
  },
  {
    title: 'a run whose function was never called begins on another host, whatever the job says',
    minute: 11,
    policy: { afterCrash: 'report' },
    record: { run: { ...working, result: 'stopped', retryAt: 11 * minuteMs } },
    step: begins({ attempt: 2 }),
  },
  {
    title: 'a run that had to stop for the next one does not begin again after a crash',
    minute: 11,
    record: { run: { ...working, stop: true } },
    step: { type: 'write', takes: false, record: { run: { result: 'crashed' } } },
  },
  {
    title: 'a host begins no run of a job that it may not run',
    minute: 20,
    situation: { mayRun: false },
    step: waits(Infinity),
  },
  { title: 'a paused job has no retries', minute: 12, record: { run: failed, paused: true }, step: waits(Infinity) },
  { title: 'a retry waits for its time', minute: 11, record: { run: failed }, step: waits(12) },
  {
    title: 'a retry begins at its time',
    minute: 12,
    record: { run: failed },
    step: begins({ attempt: 2, failures: 1 }),
  },
  {
    title: 'a retry does not wait for a time that a wrong clock has set',
    minute: 11,
    record: { run: { ...failed, retryAt: 1e6 * minuteMs } },
    step: begins({ attempt: 2 }),
  },
  {
    title: 'no run begins while a host still works on one that is not recorded any more',
    minute: 20,
    situation: { isHeld: true },
    step: waits(Infinity),
  },
  {
    title: 'the next run waits for one that takes longer',
    minute: 20,
    record: { run: working },
    situation: { isHeld: true },
    step: waits(Infinity),
  },
  {
    title: 'the next run stops one that takes longer if the job says so',
    minute: 20,
    policy: { overlap: 'stop' },
    record: { run: working },
    situation: { isHeld: true },
    step: { type: 'write', takes: false, record: { run: { stop: true } } },
  },
];

test.each(cases)('$title', ({ minute, policy, record = {}, situation, step }) => {
  const now = minute * minuteMs;
  const common = { record: recordOf(record), schedule, isHeld: false, now, host: 'a', mayRun: true };
  expect(nextStep({ ...usual, ...policy }, { ...common, ...situation })).toMatchObject(step);
});

describe('the end of an attempt', () => {
  const endOf = (result: AttemptEnd['result'], run: Partial<JobRun>, policy: Partial<JobPolicy> = {}): JobRecord =>
    recordEnd(
      recordOf({}),
      { ...working, ...run },
      { result },
      { schedule, now: 35 * minuteMs, policy: { ...usual, ...policy } },
    );

  test('after a failure, the run is repeated so many times, and each pause is twice as long', () => {
    const pauses = [0, 1, 2].map(
      (failures) => (endOf('failed', { failures }).run?.retryAt ?? Infinity) / minuteMs - 35,
    );
    expect(pauses).toEqual([1, 2, Infinity]);
    const { run } = endOf('timeout', { failures: 30 }, { retries: 99 });
    expect(run?.retryAt).toBe((35 + 60) * minuteMs);
  });

  test('a run whose host was closed continues at once, unless the next run has stopped it', () => {
    expect(endOf('stopped', {}).run).toMatchObject({ retryAt: 35 * minuteMs, failures: 0 });
    expect(endOf('stopped', { stop: true }).run?.retryAt).toBeUndefined();
  });

  test.each([
    ['report', { error: 'stopped' }, {}, { retryAt: undefined, failingSince: 35 * minuteMs }],
    ['report', { error: 'stopped' }, { stop: true }, { retryAt: undefined, failingSince: undefined }],
    ['report', {}, {}, { retryAt: 35 * minuteMs, failingSince: undefined }],
    ['again', { error: 'stopped' }, {}, { retryAt: 35 * minuteMs, failingSince: undefined }],
  ] as const)('with afterCrash %s, a stop with %j of the run %j leads to %j', (afterCrash, end, changes, expected) => {
    const rules = { schedule, now: 35 * minuteMs, policy: { ...usual, afterCrash } };
    const { run, failingSince } = recordEnd(
      recordOf({}),
      { ...working, ...changes },
      { result: 'stopped', ...end },
      rules,
    );
    expect({ retryAt: run?.retryAt, failingSince }).toEqual(expected);
  });

  test('runs that were due meanwhile take place later, or are left out if the job says so', () => {
    expect(endOf('ok', {}).through).toBe(10 * minuteMs);
    expect(endOf('ok', {}, { overlap: 'skip' }).through).toBe(30 * minuteMs);
  });
});
