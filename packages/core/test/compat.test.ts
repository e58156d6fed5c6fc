import { getEventListeners } from 'node:events';
import { collectGarbage } from '@grp/testkit/garbage';
import { expect, test } from 'vitest';
import { anySignal, groupBy, withResolvers } from '../src/compat.ts';

test('groupBy gives the groups of Map.groupBy, in the same order', () => {
  const items = new Set([3, Number.NaN, 4, 0, 7, 6]);
  const keyOf = (item: number, index: number) => (index === 3 ? undefined : item % 2);
  expect([...groupBy(items, keyOf)]).toEqual([...Map.groupBy(items, keyOf)]);
});

test('the first call of resolve or reject settles the promise', async () => {
  const kept = withResolvers<number>();
  kept.resolve(1);
  kept.reject(new Error('late'));
  await expect(kept.promise).resolves.toBe(1);

  const broken = withResolvers<number>();
  broken.reject(new Error('first'));
  broken.resolve(2);
  await expect(broken.promise).rejects.toThrow('first');
});

test('a signal that is used often aborts all its dependants, also after a garbage collection', async () => {
  const source = new AbortController();
  const often = (make: () => AbortSignal) => Array.from({ length: 300 }, make);
  const nested = often(() => anySignal([anySignal([source.signal]), new AbortController().signal]));
  const ofOne = ((middle) => often(() => anySignal([middle])))(anySignal([source.signal]));
  let heard = 0;
  for (let count = 0; count < 300; count++) anySignal([source.signal]).addEventListener('abort', () => heard++);
  await collectGarbage();

  source.abort('why');
  const reasons = [...nested, ...ofOne, anySignal([source.signal])].map(({ reason }) => reason);
  expect({ heard, reasons: new Set(reasons) }).toEqual({ heard: 300, reasons: new Set(['why']) });
});

test('a signal that is used often has one listener, and none when its dependants are gone', async () => {
  const source = new AbortController();
  for (let count = 0; count < 1_000; count++) anySignal([source.signal]);
  expect(getEventListeners(source.signal, 'abort')).toHaveLength(1);
  while (getEventListeners(source.signal, 'abort').length > 0) await collectGarbage();

  const later = anySignal([source.signal]);
  source.abort();
  expect(later.aborted).toBe(true);
});
