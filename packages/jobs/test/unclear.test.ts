import { ManualClock } from '@grp/testkit/manual-clock';
import { memoryKv } from '@grp/testkit/memory-kv';
import { recordingLogger } from '@grp/testkit/recording-logger';
import { expect, onTestFinished, test, vi } from 'vitest';
import { openJobs, type JobsOptions } from '../src/index.ts';

function processWarnings(): () => readonly string[] {
  const spy = vi.spyOn(process, 'emitWarning').mockReturnValue();
  onTestFinished(() => spy.mockRestore());
  return () => spy.mock.calls.map(([warning]) => String(warning));
}

function open(options: JobsOptions = {}) {
  const clock = new ManualClock();
  return openJobs(memoryKv(clock).kv, { clock, ...options });
}

test.each([
  [{ cron: '0 10 * * ? *' }, 'second 0, minute 10, hour *, day *, month *, weekday *.'],
  [{ cron: '0 10 ? * * *' }, 'second 0, minute 10, hour *, day *'],
  [{ cron: '? 10 * * *' }, 'reads it as: minute *, hour 10'],
  [{ cron: '0 2 * * *', timeZone: 'BST' }, 'reads it as Asia/Dhaka'],
  [{ cron: '@daily', timeZone: 'ast' }, 'reads it as America/Anchorage'],
])('%j is accepted with one warning', (options, reading) => {
  const warnings = processWarnings();
  open().schedule('report', options, () => {});
  expect(warnings()).toEqual([expect.stringContaining(reading)]);
  open().schedule('report', options, () => {});
  expect(warnings()).toHaveLength(1);
});

test.each([
  ...['0 10 * * ?', '0 10 ? * 1', '0 0 10 ? * mon', '0 0 10 * * ?', '30 0 2 * * *'].map((cron) => ({ cron })),
  ...['UTC', 'gmt', 'CET', 'EST', 'GB', 'Europe/London'].map((timeZone) => ({ cron: '0 2 * * *', timeZone })),
  { cron: 'every 10 minutes', timeZone: 'BST' },
])('%j gives no warning', (options) => {
  const warnings = processWarnings();
  open().schedule('report', options, () => {});
  expect(warnings()).toEqual([]);
});

test('the logger of the jobs gets the warning instead of the process', () => {
  const warnings = processWarnings();
  const logger = recordingLogger();
  open({ logger }).schedule('report', { cron: '0 2 * * *', timeZone: 'IST' }, () => {});
  expect(logger.lines).toMatchObject([{ level: 'warn', event: 'job.schedule-unclear', job: 'report' }]);
  expect(warnings()).toEqual([]);
});
