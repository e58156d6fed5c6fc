import { expect, test } from 'vitest';
import { groupBy, withResolvers } from '../src/compat.ts';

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
