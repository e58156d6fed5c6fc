import { isLong } from '@grp/testkit/long';
import { describe, expect, test } from 'vitest';
import { parseSchedule, type Schedule } from '../src/schedule.ts';
import { slowTimes } from './slow-times.ts';

const dayMs = 864e5;

function timesOf(schedule: Schedule, from: number, to: number): number[] {
  const times: number[] = [];
  for (let at = schedule.next(from - 1); at !== undefined && at <= to; at = schedule.next(at)) times.push(at);
  return times;
}

/** The days on which the clocks of a zone change, between two years. */
function changesOf(timeZone: string, fromYear: number, toYear: number): number[] {
  const format = new Intl.DateTimeFormat('en-US', { timeZone, timeZoneName: 'longOffset' });
  const offset = (at: number): string => format.format(at).split(', ')[1] as string;
  const days: number[] = [];
  for (let day = Date.UTC(fromYear, 0); day < Date.UTC(toYear, 0); day += dayMs) {
    if (offset(day) !== offset(day + dayMs)) days.push(day);
  }
  return days;
}

describe('a schedule', () => {
  const expressions = [
    '30 2 * * *',
    '0 * * * *',
    '*/20 * * * *',
    '0 0 * * *',
    '15,45 1-3 * * *',
    '0 */2 * * 0',
    '10 3 29 3 1',
    '*/30 2 */2 * 0',
  ];
  test.each([
    ['Europe/Berlin', 2026, 2029],
    ['America/New_York', 2026, 2028],
    ['America/Santiago', 2026, 2028], // at midnight
    ['Africa/Cairo', 2026, 2028], // at midnight
    ['Australia/Lord_Howe', 2026, 2028], // by half an hour
    ['Africa/Casablanca', 2026, 2028], // around Ramadan
    ['Pacific/Apia', 2011, 2012], // 30 December 2011 was left out
    ['Asia/Kolkata', 2026, 2027],
  ])('has the times that the clocks of %s show when they change', (timeZone, fromYear, toYear) => {
    const days = [...changesOf(timeZone, fromYear, isLong ? toYear : fromYear + 1), Date.UTC(fromYear, 5, 5)];
    for (const day of days) {
      for (const cron of expressions) {
        const [from, to] = [day - dayMs, day + 2 * dayMs] as const;
        const expected = slowTimes(cron, timeZone, [from, to], 300_000);
        const label = `${cron} ${new Date(day).toISOString()}`;
        const found = timesOf(parseSchedule({ cron, timeZone }), from, to);
        expect([label, ...found.map((at) => new Date(at).toISOString())]).toEqual([
          label,
          ...expected.map((at) => new Date(at).toISOString()),
        ]);
      }
    }
  });

  test.each([
    ['0 0 */2 * 1', 27], // Mondays with an odd date
    ['0 3 1-7 * */7', 12], // the first Sunday of each month
    ['0 3 1 * 1', 61], // each 1st and each Monday
    ['0 0 3 */2 * 1', 27], // with seconds
  ])('%s has the days that cron gives it: %i in 2027', (cron, count) => {
    expect(timesOf(parseSchedule({ cron }), Date.UTC(2027, 0), Date.UTC(2028, 0) - 1)).toHaveLength(count);
  });

  test.runIf(isLong)('continues in every time zone', () => {
    for (const timeZone of Intl.supportedValuesOf('timeZone')) {
      const times = timesOf(parseSchedule({ cron: '30 2 * * 0', timeZone }), Date.UTC(2026, 0), Date.UTC(2027, 0));
      expect([timeZone, times.length]).toEqual([timeZone, 52]);
    }
  });

  test('of a fixed period does not depend on when a program starts', () => {
    const schedule = parseSchedule({ cron: 'every 10 minutes' });
    expect(schedule.next(Date.UTC(2026, 0, 1, 0, 3))).toBe(Date.UTC(2026, 0, 1, 0, 10));
    expect(schedule.next(Date.UTC(2026, 0, 1, 0, 10))).toBe(Date.UTC(2026, 0, 1, 0, 20));
  });

  test.each(['', 'x', '* * *', '99 * * * *', '0 0 30 2 *', 'every 0 minutes', 'every day at 2', '2027-01-01T00:00:00'])(
    'refuses %j',
    (cron) => {
      expect(() => parseSchedule({ cron })).toThrow(expect.objectContaining({ code: 'JOB_SCHEDULE_INVALID' }));
    },
  );

  test('refuses an unknown time zone', () => {
    const schedule = { cron: '0 2 * * *', timeZone: 'Europe/Atlantis' };
    expect(() => parseSchedule(schedule)).toThrow(expect.objectContaining({ code: 'JOB_TIME_ZONE_INVALID' }));
  });
});
