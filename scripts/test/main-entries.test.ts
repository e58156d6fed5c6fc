// In Node.js, the main entry of a protocol has its opener. released-packages.e2e.test.ts tries the tarballs.
import { readFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { expect, test } from 'vitest';
import { readPrograms } from '../release/readme-programs.ts';
import { seven } from '../site/tiers.ts';
import { readNames } from '../surface/surface.ts';
import { entryFiles, publicPackages, readManifest } from '../workspace/packages.ts';

const root = join(import.meta.dirname, '../..');
const withPortable = publicPackages(root)
  .filter(({ manifest }) => entryFiles(manifest).has('./portable'))
  .map(({ folder }) => basename(folder));

test('each of the seven packages that runs in a browser has a portable entry', () => {
  expect(withPortable).toEqual(seven.folders.filter((name) => name !== 'transport-udp').toSorted());
});

test.each(withPortable)('a browser lacks only those names of %s that /node has', (name) => {
  const folder = join(root, 'packages', name);
  const namesOf = (path: string): readonly string[] =>
    readNames(join(folder, entryFiles(readManifest(folder)).get(path)?.['@grp/source'] ?? ''));
  const portable = namesOf('./portable');
  const added = namesOf('.').filter((one) => !portable.includes(one));

  expect(added).not.toEqual([]);
  expect(namesOf('./node')).toEqual(expect.arrayContaining(added));
});

test.each(withPortable)('an install from a git URL gives grp/%s its opener only in Node.js', (name) => {
  expect(Object.entries(readManifest(root).exports?.[`./${name}`] ?? {})).toEqual([
    ['types', `./dist/${name}.d.ts`],
    ['node', `./dist/${name}.js`],
    ['default', `./dist/${name}/portable.js`],
  ]);
});

test.each(seven.folders)('the example of %s imports only the main entry, and that of dfs also its server', (name) => {
  const [example] = readPrograms(join(root, 'packages', name, 'README.md'));
  const imported = example?.code.match(/(?<=from ')@grp\/[^']+/g);

  expect(imported).toEqual(name === 'dfs' ? ['@grp/dfs', '@grp/dfs-server'] : [`@grp/${name}`]);
});

test.each(seven.folders)('the calls of %s include each method of grp that its example calls', (name) => {
  const file = join(root, 'packages', name, 'README.md');
  const [calls = ''] = /^## Calls\n.*?^## /ms.exec(readFileSync(file, 'utf8')) ?? [];
  const called = readPrograms(file)[0]?.code.match(/(?<=\.|await )\w+(?=\()/g) ?? [];
  const notOfGrp = ['all', 'entries', 'from', 'get', 'log', 'map', 'set', 'text'];

  expect(called).not.toEqual([]);
  expect(called.filter((method) => !notOfGrp.includes(method) && !calls.includes(`${method}(`))).toEqual([]);
});
