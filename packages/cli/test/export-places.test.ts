import { join } from 'node:path';
import { expect, test } from 'vitest';
import { exportPlaces } from '../src/commands/dfs/export.ts';

test('a name is its path below the directory', () => {
  const places = exportPlaces('out');
  expect(places.pathOf('notes/2026/ä b.txt')).toBe(join('out', 'notes', '2026', 'ä b.txt'));
  expect(places.renamed).toEqual([]);
});

test('names that would meet in one path get places of their own, and are listed', () => {
  const places = exportPlaces('out');
  const names = ['a', 'A', 'a/b', 'c/d', 'c', 'c//d', 'e/', 'x\\y', 'y'.repeat(256), 'grp-renamed/1', 'grp-renamed'];
  const paths = names.map((name) => places.pathOf(name));
  expect(new Set(paths).size).toBe(names.length);
  expect(places.renamed.map(({ name }) => name)).toEqual(names.filter((name) => name !== 'a' && name !== 'c/d'));
});

test('no name leaves the directory', () => {
  const places = exportPlaces('out');
  for (const name of ['photos/../../x', 'photos/..', 'photos/./a', 'photos/a\0b', 'photos/..\\x'])
    expect(places.pathOf(name)).toMatch(/^out.grp-renamed.\d$/);
});
