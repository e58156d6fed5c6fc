import { describe, expect, test } from 'vitest';
import { zoneOfStart } from '../src/crontab.ts';
import type { JobRecord } from '../src/index.ts';
import type { JobDefinition } from '../src/job.ts';
import { JobsMachine, type JobsInput } from '../src/machine.ts';
import { parseSchedule, lastDue } from '../src/schedule.ts';

const berlin = 'Europe/Berlin';
const newYork = 'America/New_York';
const policy = {
  overlap: 'wait',
  missed: 'last',
  notLaterThan: Infinity,
  retries: 0,
  retryPause: 10_000,
  afterCrash: 'again',
} as const;

/** The stored record of one job, and the hosts that come one after another. Each run succeeds at once. */
class Job {
  record: JobRecord | undefined;
  #revision = 1;

  constructor(record?: JobRecord) {
    this.record = record;
  }

  /** Cron starts `once` on a host in this zone. Returns the times of the runs that it does. */
  start(cron: string, zone: string, time: string | number): readonly string[] {
    const now = new Date(time).getTime() + 1_000;
    const timeZone = zoneOfStart({ cron, now, hostZones: [zone], record: this.record });
    return this.run({ cron, timeZone, only: lastDue(parseSchedule({ cron, timeZone }), now) }, now);
  }

  /** A host is there for ten seconds. */
  run(job: Pick<JobDefinition, 'cron' | 'timeZone' | 'only'>, from: number): readonly string[] {
    const machine = new JobsMachine('a');
    const name = 'report';
    const runs: string[] = [];
    let hold: { session: string; token: number } | undefined;
    const view = () => {
      const record = { value: this.record, revision: this.#revision };
      return { name, revision: this.#revision, record, hold: { value: hold } };
    };
    const inbox: JobsInput[] = [
      { type: 'define', job: { name, mayRun: true, ...policy, ...job } },
      { type: 'session', session: '1' },
      { type: 'clocks', walls: [] },
      { type: 'view', view: view() },
    ];
    for (let now = from; now < from + 10_000; now += 500) {
      for (const effect of machine.step(inbox.splice(0), { now, wall: now })) {
        if (effect.type === 'run') {
          runs.push(new Date(effect.run.at).toISOString().slice(5, 16));
          inbox.push({ type: 'ended', name, end: { result: 'ok' } });
        } else if (effect.type === 'write') {
          this.record = effect.write.record;
          this.#revision++;
          if (effect.write.hold !== 'keep') {
            hold = effect.write.hold === 'take' ? { session: '1', token: this.#revision } : undefined;
          }
          inbox.push({ type: 'written', view: view() });
        }
      }
    }
    return runs;
  }
}

/** What a host of an earlier release leaves after a run. */
function earlierRecord(cron: string, timeZone: string, due: string, started = due): JobRecord {
  const at = Date.parse(due);
  const run = { at, by: 'schedule', number: 1, attempt: 1, host: 'old', startedAt: Date.parse(started) } as const;
  return { cron, timeZone, through: at, number: 1, run: { ...run, failures: 0, result: 'ok' } };
}

/** The times at which cron starts a line from 1 to 3 April 2027. */
function startsOf(cron: string, timeZone: string): readonly number[] {
  const schedule = parseSchedule({ cron, timeZone });
  const times = [schedule.next(Date.UTC(2027, 3, 1)) as number];
  while ((times.at(-1) as number) < Date.UTC(2027, 3, 3)) times.push(schedule.next(times.at(-1) as number) as number);
  return times;
}

describe('a line of a crontab without a time zone', () => {
  test.each([
    ['0 8-18 * * *', newYork, '0 8-18 * * *'],
    ['0 8-18 * * 1-5', berlin, '0 8-18 * * 1-5'],
    ['30 0 * * *', 'Asia/Kolkata', '30 0 * * *'],
    ['0 8-18 * * *', newYork, '0 12-22 * * *'], // converted to UTC by hand
    ['0 14-20 * * *', berlin, '0 12-18 * * *'],
    ['0 4 * * *', berlin, '0 2 * * *'],
  ])('"%s" in %s with --cron "%s" runs once for each start of two hosts', (line, zone, cron) => {
    const [first = 0, ...starts] = startsOf(line, zone);
    const due = new Date(lastDue(parseSchedule({ cron }), first) as number).toISOString();
    const upgraded = new Job(earlierRecord(cron, 'UTC', due, new Date(first).toISOString()));
    for (const job of [new Job(), upgraded]) {
      const counts = starts.map((at) => job.start(cron, zone, at).length + job.start(cron, zone, at + 2_000).length);
      expect(counts).toEqual(starts.map(() => 1));
    }
  });

  test('runs once a day on hosts in several zones', () => {
    const cron = '0 2 * * *';
    const starts = [berlin, 'UTC', newYork].flatMap((zone) => startsOf(cron, zone).map((at) => ({ at, zone })));
    const job = new Job();
    const runs = starts.toSorted((a, b) => a.at - b.at).flatMap(({ at, zone }) => job.start(cron, zone, at));
    expect(runs.map((run) => run.slice(0, 5))).toEqual([1, 2, 3].map((day) => `04-0${day}`));
  });

  test('does not repeat the run that a host of an earlier release has just done in UTC', () => {
    const job = new Job(earlierRecord('0 2 * * *', 'UTC', '2027-04-01T02:00Z', '2027-04-01T05:59:58Z'));
    expect(job.start('0 2 * * *', newYork, '2027-04-01T06:00Z')).toEqual([]);
    expect(job.start('0 2 * * *', newYork, '2027-04-02T06:00Z')).toEqual(['04-02T06:00']);
  });
});

describe('one start by cron does one run', () => {
  const cron = '0 2 * * *';
  const yesterday = earlierRecord(cron, 'UTC', '2027-04-01T02:00Z');
  const crashed = { ...yesterday, run: yesterday.run && { ...yesterday.run, result: undefined } };

  test('after the job was moved to a later time', () => {
    expect(new Job(yesterday).start('0 3 * * *', 'UTC', '2027-04-02T03:00Z')).toEqual(['04-02T03:00']);
  });

  test.each([
    ['after the host of the day before has crashed', crashed],
    ['after somebody has asked for a run', { ...yesterday, asked: Date.parse('2027-04-01T12:00Z') }],
  ])('%s', (_, record) => {
    const job = new Job(record);
    expect(job.start(cron, 'UTC', '2027-04-02T02:00Z')).toEqual(['04-02T02:00']);
    expect(job.start(cron, 'UTC', '2027-04-03T02:00Z')).toEqual(['04-03T02:00']);
  });
});

describe('when the clocks skip 02:30', () => {
  const schedule = { cron: '30 2,3 * * *', timeZone: berlin };
  const before = earlierRecord(schedule.cron, berlin, '2027-03-27T02:30Z');

  test('the run begins at 03:00, and that of 03:30 is not lost', () => {
    const job = new Job(before);
    expect(job.run(schedule, Date.parse('2027-03-28T01:00Z'))).toEqual(['03-28T01:00']);
    expect(job.run(schedule, Date.parse('2027-03-28T01:10Z'))).toEqual([]);
    expect(job.run(schedule, Date.parse('2027-03-28T01:30Z'))).toEqual(['03-28T01:30']);
    expect(job.run(schedule, Date.parse('2027-03-28T01:40Z'))).toEqual([]);
  });

  test('a stored record that is shifted to 03:30 neither repeats the run of 03:00 nor loses that of 03:30', () => {
    const [exact, stored] = [Date.parse('2027-03-28T01:00Z'), Date.parse('2027-03-28T01:30Z')];
    const job = new Job({ ...before, through: stored, shifted: { stored, exact } });
    expect(job.run(schedule, Date.parse('2027-03-28T01:10Z'))).toEqual([]);
    expect(job.run(schedule, stored)).toEqual(['03-28T01:30']);
    expect(job.run(schedule, Date.parse('2027-03-28T01:40Z'))).toEqual([]);
  });
});

describe('after the clocks were set back', () => {
  test.each(['0 2 * * *', 'every day'])('"%s" repeats its run only if they went back by over three hours', (cron) => {
    const at = parseSchedule({ cron }).next(Date.UTC(2027, 5, 1)) as number;
    const runsAfter = (backMinutes: number): number => {
      const job = new Job({ cron, timeZone: 'UTC', through: at, number: 1, rules: 2 });
      job.run({ cron, timeZone: 'UTC' }, at - backMinutes * 60_000);
      return job.run({ cron, timeZone: 'UTC' }, at).length;
    };
    expect([runsAfter(170), runsAfter(190)]).toEqual([0, 1]);
  });

  test('a frequent job in a crontab does not stand still for more than an hour', () => {
    const job = new Job();
    job.start('* * * * *', 'UTC', '2027-06-01T12:00Z');
    job.start('* * * * *', 'UTC', '2027-06-01T10:30Z');
    expect(job.start('* * * * *', 'UTC', '2027-06-01T10:31Z')).toEqual(['06-01T10:31']);
  });
});
