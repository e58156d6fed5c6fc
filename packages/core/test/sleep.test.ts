import { ManualClock } from '@grp/testkit/manual-clock';
import { expect, test } from 'vitest';
import { sleep } from '../src/deadlines.ts';
import { isRecord } from '../src/records.ts';
import { systemErrorCode } from '../src/system-errors.ts';

test('sleep ends after its time, at an abort, and at once if the signal was aborted before', async () => {
  const clock = new ManualClock();
  const ended: string[] = [];
  const abort = new AbortController();
  const sleeps = [
    sleep(clock, 10).then(() => ended.push('time')),
    sleep(clock, 1_000, abort.signal).then(() => ended.push('abort')),
    sleep(clock, 1_000, AbortSignal.abort()).then(() => ended.push('aborted before')),
  ];
  await sleeps[2];
  expect(ended).toEqual(['aborted before']);
  clock.advanceSync(10);
  await sleeps[0];
  abort.abort();
  await sleeps[1];
  expect(ended).toEqual(['aborted before', 'time', 'abort']);
});

test('isRecord accepts objects only, and systemErrorCode only the codes of errors', () => {
  expect([{}, [], null, 'text', undefined].map(isRecord)).toEqual([true, false, false, false, false]);
  const full = Object.assign(new Error('no space'), { code: 'ENOSPC' });
  expect([full, new Error('other'), 'ENOSPC'].map(systemErrorCode)).toEqual(['ENOSPC', undefined, undefined]);
});
