import fs from 'node:fs';
import { join } from 'node:path';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { afterEach, expect, test, vi } from 'vitest';
import { whenReleased, copyIfAbsent } from '../src/nodejs/file-names.ts';
import { nodeDisk } from '../src/nodejs/index.ts';

afterEach(() => void vi.restoreAllMocks());

const refusal = (code: string): Error => Object.assign(new Error(code), { code });
const actAs = (platform: NodeJS.Platform) => vi.spyOn(process, 'platform', 'get').mockReturnValue(platform);

test('on Windows, a disk repeats a rename and a removal that another program holds up', async () => {
  const disk = nodeDisk(await temporaryFolder());
  await disk.write('a', 0, Uint8Array.of(1));
  actAs('win32');
  vi.spyOn(fs.promises, 'rename').mockRejectedValueOnce(refusal('EPERM'));
  vi.spyOn(fs.promises, 'unlink').mockRejectedValueOnce(refusal('EBUSY'));
  await disk.rename('a', 'b');
  expect(await disk.list('')).toEqual(['b']);
  await disk.remove('b');
  expect(await disk.list('')).toEqual([]);
});

test.each([
  ['win32', 'EPERM', 3],
  ['win32', 'ENOENT', 1],
  ['linux', 'EPERM', 1],
] as const)('on %s, a change that always fails with %s is tried %i times', async (platform, code, count) => {
  actAs(platform);
  const change = vi.fn<() => Promise<void>>().mockRejectedValue(refusal(code));
  await expect(whenReleased(change, [0, 0])).rejects.toThrow(code);
  expect(change).toHaveBeenCalledTimes(count);
});

test('on a disk without hard links, one of several processes creates the file', async () => {
  const folder = await temporaryFolder();
  vi.spyOn(fs.promises, 'link').mockRejectedValue(refusal('EPERM'));
  const names = ['a', 'b', 'c'];
  for (const name of names) fs.writeFileSync(join(folder, name), name);
  const wins = await Promise.all(names.map((name) => copyIfAbsent(join(folder, name), join(folder, 'lock'))));
  expect(names.filter((_, at) => wins[at])).toEqual([fs.readFileSync(join(folder, 'lock'), 'utf8')]);
});

test('a refusal of the permission model is not reported as a disk failure', async () => {
  const disk = nodeDisk(await temporaryFolder());
  vi.spyOn(fs.promises, 'statfs').mockRejectedValue(refusal('ERR_ACCESS_DENIED'));
  const hint = expect.stringContaining('--permission');
  await expect(disk.freeBytes()).rejects.toMatchObject({ code: 'DISK_NOT_PERMITTED', hint });
});
