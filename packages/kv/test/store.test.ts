import { setImmediate } from 'node:timers/promises';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { expect, test } from 'vitest';
import { Store } from '../src/store.ts';

test.each([
  ['changes', { historyChangesMax: 10, historyBytesMax: 1e9 }],
  ['bytes', { historyChangesMax: 1e9, historyBytesMax: 100_000 }],
])('values beyond the limit of %s of the history leave the memory at once', async (_, limits) => {
  const store = new Store(limits);
  const values = Array.from({ length: 500 }, () => {
    const value = new Uint8Array(10_000);
    store.put('key', value, 0n);
    store.commit();
    return new WeakRef(value);
  });
  await setImmediate(); // a weak reference holds its value until the end of the turn
  setFlagsFromString('--expose-gc');
  (runInNewContext('gc') as () => void)();
  // The history, and the version before its first change.
  expect(values.filter((value) => value.deref() !== undefined).length).toBeLessThanOrEqual(11);
  expect(
    store.changesWithin({ from: '', to: undefined }, store.compactedRevision, 100).found.length,
  ).toBeGreaterThanOrEqual(9);
});
