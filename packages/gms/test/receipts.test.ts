import { getHeapStatistics, setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { expect, test } from 'vitest';
import { systemClock } from '@grp/core';
import { Receipts } from '../src/driver/receipts.ts';

function heapBytes(): number {
  setFlagsFromString('--expose-gc');
  (runInNewContext('gc') as () => void)();
  return getHeapStatistics().used_heap_size;
}

test('the memory of a sender does not grow while it always has a multicast pending', async () => {
  const count = 200_000;
  const receipts = new Receipts(systemClock());
  let last = receipts.wait(0);

  const before = heapBytes();
  for (let number = 1; number <= count; number++) {
    last = receipts.wait(number);
    receipts.delivered(number - 1, 1, number - 1, 1);
    receipts.secured(number - 1);
  }
  expect((heapBytes() - before) / count).toBeLessThan(2); // a slot of a list has 8 bytes

  receipts.delivered(count, 1, count, 1);
  receipts.secured(count);
  expect(await last).toEqual({ sequence: count, view: 1 });
});
