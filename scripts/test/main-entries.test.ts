// In Node.js, the main entry of a protocol has its opener. released-packages.e2e.test.ts tries the tarballs.
import { readFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { expect, test } from 'vitest';
import { readPrograms } from '../release/readme-programs.ts';
import { seven } from '../site/tiers.ts';
import { publicEntries } from '../workspace/entries.ts';
import { publicPackages, readManifest } from '../workspace/packages.ts';

const root = join(import.meta.dirname, '../..');
const withOpener = publicPackages(root)
  .filter(({ manifest }) => 'node' in Object(manifest.exports?.['.']))
  .map(({ folder }) => basename(folder));

test('each of the seven packages that runs in a browser has a main entry without its opener', () => {
  expect(withOpener).toEqual(expect.arrayContaining(seven.folders.filter((name) => name !== 'transport-udp')));
});

test('a public entry lists its names, so that none becomes public by accident', () => {
  const takesAll = /^export \* from (?!'..\/index.ts')/m;
  expect(publicEntries(root).filter(({ source }) => takesAll.test(readFileSync(source, 'utf8')))).toEqual([]);
});

test.each(withOpener)('an install from a git URL gives grp/%s its opener only in Node.js', (name) => {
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
