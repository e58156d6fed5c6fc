import { ManualClock } from '@grp/testkit/manual-clock';
import { memoryKv } from '@grp/testkit/memory-kv';
import { expect, test } from 'vitest';
import { openJobs } from '../src/index.ts';

function open() {
  const clock = new ManualClock();
  return openJobs(memoryKv(clock).kv, { clock });
}

test.each([
  [{ cron: '0 10 * * ? *' }, 'second 0, minute 10, hour *, day *, month *, weekday *.'],
  [{ cron: '0 10 ? * * *' }, 'second 0, minute 10, hour *, day *'],
  [{ cron: '? 10 * * *' }, 'read it as: minute *, hour 10'],
  [{ cron: '0 2 * * *', timeZone: 'BST' }, 'read it as Asia/Dhaka'],
  [{ cron: '@daily', timeZone: 'ast' }, 'read it as America/Anchorage'],
  [{ cron: 'every day', timeZone: 'America/New_York' }, 'cannot follow the time zone "America/New_York"'],
  [{ cron: 'every 61 minutes', timeZone: 'CET' }, 'is counted in UTC'],
])('%j is refused', async (options, reading) => {
  expect(() => open().schedule('report', options, () => {})).toThrow(reading);
  await expect(open().once('report', options, () => {})).rejects.toThrow(reading);
});

test.each([
  ...['0 10 * * ?', '0 10 ? * 1', '0 0 10 ? * mon', '0 0 10 * * ?', '30 0 2 * * *'].map((cron) => ({ cron })),
  ...['UTC', 'gmt', 'CET', 'EST', 'GB', 'Europe/London'].map((timeZone) => ({ cron: '0 2 * * *', timeZone })),
  ...[undefined, 'UTC', 'Etc/UTC'].map((timeZone) => ({ cron: 'every day', timeZone })),
  { cron: 'every hour', timeZone: 'Europe/London' },
  { cron: 'every 10 minutes', timeZone: 'BST' },
])('%j is accepted', (options) => {
  expect(() => open().schedule('report', options, () => {})).not.toThrow();
});
