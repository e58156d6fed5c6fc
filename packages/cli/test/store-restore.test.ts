import { expect, test } from 'vitest';
import { restoredCount } from '../src/commands/dfs/backup.ts';

const versions = ['a', 'b', 'c'].map((sha256) => ({ sha256 }));

test('a restore goes on after the versions that are there', () => {
  expect(restoredCount([], versions)).toBe(0);
  expect(restoredCount(['a'], versions)).toBe(1);
  expect(restoredCount(['a', 'b', 'c'], versions)).toBe(3);
});

test('a version that the backup had to discard is in no store, and those behind it count', () => {
  expect(restoredCount(['b'], versions)).toBe(2);
});

test('anything else under the name is a conflict', () => {
  expect(restoredCount(['x'], versions)).toBeUndefined();
  expect(restoredCount(['b', 'a'], versions)).toBeUndefined();
  expect(restoredCount(['a', 'b', 'c', 'd'], versions)).toBeUndefined();
});
