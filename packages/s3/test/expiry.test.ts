import { systemClock } from '@grp/core';
import { constantFrom, sample } from 'fast-check';
import { expect, test } from 'vitest';
import { UploadExpiry } from '../src/expiry.ts';
import { MemoryStore } from './memory-store.ts';

const hour = 3_600_000;
const week = 168 * hour;
const upload = '/s3/upload/bucket/key';

/** An upload that has just begun, and a server whose wall clock is ahead of the store's by `error`. */
async function begun() {
  const store = new MemoryStore();
  await store.put(upload, Buffer.alloc(0), { attributes: '{}', parts: { prefix: '/s3/part/1/', bytes: 0 } });
  const time = { passed: 0, error: 0 };
  const clock = { ...systemClock(), now: () => time.passed, wallMs: () => Date.now() + time.passed + time.error };
  const expiry = new UploadExpiry({ store, clock }, week);
  const survives = async (ms: number, error = 0): Promise<boolean> => {
    Object.assign(time, { passed: time.passed + ms, error });
    await expiry.sweep();
    return store.files.has(upload);
  };
  return { store, survives };
}

test('an old upload is deleted at the second check, also by a server that has just started', async () => {
  const { survives } = await begun();
  expect([await survives(week + hour), await survives(hour)]).toEqual([true, false]);
});

test('a clock that is a year ahead at some checks deletes nothing', async () => {
  const { survives } = await begun();
  for (const error of [52 * week, 0, 52 * week, 0]) expect(await survives(hour, error)).toBe(true);
});

test.each([1, 2, 3, 4, 5, 6])(
  'a clock that jumps and comes back neither deletes nor keeps an upload (seed %i)',
  async (seed) => {
    const { survives } = await begun();
    const errors = sample(constantFrom(-52 * week, -5 * hour, 5 * hour, 52 * week), { seed, numRuns: 80 });
    for (const error of errors) expect([await survives(hour, error), await survives(hour)]).toEqual([true, true]);
    for (const error of errors.slice(0, 6)) for (const one of [error, 0]) await survives(hour, one);
    expect(await survives(0)).toBe(false);
  },
);

test('an upload with a time in the future is deleted when the server has seen it for the whole time', async () => {
  const { survives } = await begun();
  const error = -52 * week;
  expect([await survives(0, error), await survives(week - hour, error), await survives(hour, error)]).toEqual([
    true,
    true,
    false,
  ]);
});

test('an upload that still gets parts stays, however old it seems', async () => {
  const { store, survives } = await begun();
  for (const part of [1, 2, 3]) {
    await store.put(`/s3/part/1/${part}`, Buffer.from('x'), { attributes: '{}', partsOf: upload });
    expect(await survives(week)).toBe(true);
  }
});
