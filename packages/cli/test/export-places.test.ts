import { mkdirSync, readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { expect, test } from 'vitest';
import { exportPlaces } from '../src/commands/dfs/export-places.ts';

test('a name is its path below the directory', async () => {
  const out = join(await temporaryFolder(), 'out');
  const places = exportPlaces(out);
  expect(places.pathOf('notes/2026/ä b.txt')).toBe(join(out, 'notes', '2026', 'ä b.txt'));
  expect(places.renamed).toEqual([]);
});

test('names that would meet in one path get places of their own, and are listed', async () => {
  const out = join(await temporaryFolder(), 'out');
  const places = exportPlaces(out);
  const names = ['a', 'A', 'a/b', 'c/d', 'c', 'c//d', 'e/', 'x\\y', 'y'.repeat(256), 'grp-renamed/1', 'grp-renamed'];
  const paths = names.map((name) => places.pathOf(name));
  expect(new Set(paths).size).toBe(names.length);
  expect(places.renamed.map(({ name }) => name)).toEqual(names.filter((name) => name !== 'a' && name !== 'c/d'));
});

test('no name leaves the directory', async () => {
  const out = join(await temporaryFolder(), 'out');
  const places = exportPlaces(out);
  for (const name of ['photos/../../x', 'photos/..', 'photos/./a', 'photos/a\0b', 'photos/..\\x']) {
    expect(places.pathOf(name)).toMatch(/out.grp-renamed.\d$/);
  }
});

test('a later export gives a name its old number, and other names new ones', async () => {
  const out = await temporaryFolder();
  const numbers = (...names: readonly string[]): readonly string[] => {
    const { pathOf } = exportPlaces(out);
    return names.map((name) => pathOf(name).slice(join(out, 'grp-renamed/').length));
  };
  mkdirSync(join(out, 'grp-renamed'));
  writeFileSync(join(out, 'grp-renamed', '1'), 'from 0.4.0');

  expect(numbers('a//1', 'a//2')).toEqual(['2', '3']);
  expect(numbers('b//1', 'a//2', 'b//2')).toEqual(['4', '3', '5']);
});

test('two exports at the same time never share a number', async () => {
  const out = await temporaryFolder();
  const [one, other] = [exportPlaces(out), exportPlaces(out)];
  const paths = [one.pathOf('a//1'), other.pathOf('b//1'), one.pathOf('a//2'), other.pathOf('b//2')];
  expect(new Set(paths).size).toBe(4);
});

test('a file replaces its earlier export, but nothing in a directory of its name, and no file that is spelt otherwise', async () => {
  const out = await temporaryFolder();
  mkdirSync(join(out, 'a'));
  for (const name of ['a/a', 'same', 'img']) writeFileSync(join(out, name), '');
  const places = exportPlaces(out, (path) => path.replace(/img$/, 'IMG')); // as a file system that ignores case

  for (const name of ['a', 'same', 'img']) places.pathOf(name);
  expect(places.renamed.map(({ name }) => name)).toEqual(['a', 'img']);
});

test.runIf(process.platform === 'linux')(
  'a name below an earlier file, or too long as it is spelt, gets a number',
  async () => {
    const out = await temporaryFolder();
    writeFileSync(join(out, 'a'), '');
    const [places, long] = [exportPlaces(out), '\uD55C'.repeat(40).normalize('NFD')];

    for (const name of ['a/b', 'a/c/d', `e/${long}`, `f/${long.normalize()}`]) places.pathOf(name);
    expect(places.renamed.map(({ name }) => name)).toEqual(['a/b', 'a/c/d', `e/${long}`]);
  },
);

const alike = ['VERSION', 'version/a', '\u00E9', 'e\u0301', 'x\\y'];

function renamedOf(places: ReturnType<typeof exportPlaces>): readonly string[] {
  for (const name of alike) places.pathOf(name);
  return places.renamed.map(({ name }) => name);
}

test.runIf(process.platform === 'linux')(
  'only the file system decides what is renamed, but earlier numbers stay',
  async () => {
    const out = await temporaryFolder();
    expect([renamedOf(exportPlaces(out)), readdirSync(out)]).toEqual([[], []]);

    const strict = { foldsCase: true, foldsAccents: true, holdsBackslash: false };
    for (const rules of [strict, undefined]) {
      expect(renamedOf(exportPlaces(out, undefined, rules))).toEqual(['version/a', 'e\u0301', 'x\\y']);
    }
  },
);

test('the marker of a directory is that directory, unless a file has its name', async () => {
  const out = await temporaryFolder();
  mkdirSync(join(out, 'old'));
  writeFileSync(join(out, 'file'), '');
  const places = exportPlaces(out);

  expect(places.pathOf('new/', true)).toBe(join(out, 'new/'));
  for (const name of ['new/a', 'old/', 'file/', 'new/../']) places.pathOf(name, true);
  expect(places.renamed.map(({ name }) => name)).toEqual(['file/', 'new/../']);
});
