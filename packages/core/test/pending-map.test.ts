import { expect, test } from 'vitest';
import { PendingMap } from '../src/edge/pending-map.ts';

test('a pending map keeps its entries and their order while many others come and go', () => {
  const map = new PendingMap<number, string>();
  for (let key = 0; key < 3_000; key++) {
    map.set(key, `call ${key}`);
    expect(map.get(key)).toBe(`call ${key}`);
    if (key % 1_000 !== 0) map.delete(key);
  }
  expect(map.keys()).toEqual([0, 1_000, 2_000]);
  expect(map.values()).toEqual(['call 0', 'call 1000', 'call 2000']);
  expect([map.size, map.has(1_000), map.has(1), map.delete(1), map.delete(0)]).toEqual([3, true, false, false, true]);
});

test('the lists of a pending map do not change with it', () => {
  const map = new PendingMap<number, string>();
  map.set(1, 'one');
  const lists = [map.keys(), map.values()];
  map.clear();
  expect([map.size, ...lists]).toEqual([0, [1], ['one']]);
});
