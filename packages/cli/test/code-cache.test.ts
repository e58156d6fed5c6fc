import {
  chmodSync,
  chownSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { expect, test } from 'vitest';
import { filesMax, openCodeCache } from '../src/code-cache.ts';

const code = Buffer.from('compiled');
const isRoot = process.geteuid?.() === 0;

/** A cache that has been written once. */
async function writtenCache() {
  const parent = await temporaryFolder();
  const open = () => openCodeCache({ NODE_COMPILE_CACHE: parent });
  expect(open()?.read('kv-get')).toBeUndefined();
  open()?.write('kv-get', code);
  const folder = join(parent, readdirSync(parent)[0] ?? '');
  return { open, parent, folder, file: join(folder, 'kv-get') };
}

test('code is kept in a private file of a private directory', async () => {
  const { open, folder, file } = await writtenCache();
  expect(open()?.read('kv-get')).toEqual(code);
  expect(readdirSync(folder)).toEqual(['kv-get']);
  expect([folder, file].map((path) => statSync(path).mode & 0o777)).toEqual([0o700, 0o600]);
});

test.each(['folder', 'file'] as const)('a %s that others can write to is not trusted', async (which) => {
  const cache = await writtenCache();
  chmodSync(cache[which], 0o770);
  expect(cache.open()?.read('kv-get')).toBeUndefined();
});

test.runIf(isRoot).each(['folder', 'file'] as const)('a %s of another user is not trusted', async (which) => {
  const cache = await writtenCache();
  chownSync(cache[which], 12_345, 12_345);
  expect(cache.open()?.read('kv-get')).toBeUndefined();
});

test.each([
  ['a changed byte', (bytes: Buffer) => bytes.fill(0, 2, 3)],
  ['no end', (bytes: Buffer) => bytes.subarray(0, -1)],
  ['no content', () => ''],
])('a file with %s is not used', async (_, damage) => {
  const { open, file } = await writtenCache();
  writeFileSync(file, damage(readFileSync(file)));
  expect(open()?.read('kv-get')).toBeUndefined();
});

test('a full directory loses its oldest file', async () => {
  const { open, folder, file } = await writtenCache();
  utimesSync(file, 1, 1);
  for (let number = 1; number < filesMax; number++) open()?.write(`other-${number}`, code);
  expect(open()?.read('kv-get')).toEqual(code);
  open()?.write('kv-put', code);
  expect(open()?.read('kv-get')).toBeUndefined();
  expect(readdirSync(folder)).toHaveLength(filesMax);
});

test('a link in place of the directory is not followed', async () => {
  const { open, parent, folder } = await writtenCache();
  rmSync(folder, { recursive: true });
  mkdirSync(join(parent, 'other'), { mode: 0o700 });
  symlinkSync(join(parent, 'other'), folder);
  expect(open()).toBeUndefined();
});

test('a write that fails throws nothing and leaves nothing', async () => {
  const { open, folder, file } = await writtenCache();
  rmSync(file);
  mkdirSync(file);
  open()?.write('kv-get', code);
  expect(readdirSync(folder)).toEqual(['kv-get']);
  expect(open()?.read('kv-get')).toBeUndefined();
});

test('there is no cache if its directory cannot be created, or if Node.js is told to keep none', async () => {
  const parent = await temporaryFolder();
  writeFileSync(join(parent, 'file'), '');
  expect(openCodeCache({ NODE_COMPILE_CACHE: join(parent, 'file') })).toBeUndefined();
  expect(openCodeCache({ NODE_COMPILE_CACHE: parent, NODE_DISABLE_COMPILE_CACHE: '1' })).toBeUndefined();
  expect(readdirSync(parent)).toEqual(['file']);
});
