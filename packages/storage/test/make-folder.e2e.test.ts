import { existsSync } from 'node:fs';
import { stat, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { expect, test } from 'vitest';
import { makeFolder } from '../src/nodejs/open-files.ts';

test('a directory and its parents are private, also if several callers make them at once', async () => {
  const root = await temporaryFolder();
  await Promise.all(['b/c', 'b/c', 'b/d'].map((path) => makeFolder(join(root, 'a', path))));
  for (const path of ['a', 'a/b/c', 'a/b/d']) expect((await stat(join(root, path))).mode & 0o777).toBe(0o700);
  await makeFolder(join(root, 'plain'), { isPlain: true });
  expect((await stat(join(root, 'plain'))).mode & 0o777).toBe(0o777 & ~process.umask());
});

test('a file in the way, and a link to a disk that is not mounted, give the errors of the system', async () => {
  const root = await temporaryFolder();
  await writeFile(join(root, 'file'), '');
  await symlink(join(root, 'disk/data'), join(root, 'link'));
  const codes = { file: 'EEXIST', 'file/a': 'ENOTDIR', link: 'ENOENT', 'link/a': 'ENOENT' };
  for (const [path, code] of Object.entries(codes)) {
    await expect(makeFolder(join(root, path))).rejects.toMatchObject({ code });
  }
});

test.skipIf(!existsSync('/proc/self'))(
  'a parent that takes no directories gives an error, and no endless loop',
  async () => {
    await expect(makeFolder('/proc/none/a')).rejects.toMatchObject({ syscall: 'mkdir', path: '/proc/none' });
  },
);
