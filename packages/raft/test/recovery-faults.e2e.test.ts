// A recovery on a disk that fails. It runs in a process of its own, because that replaces the functions of node:fs.
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { isLong } from '@grp/testkit/long';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { expect, test } from 'vitest';

async function runWith(...fault: string[]): Promise<unknown> {
  const program = join(import.meta.dirname, 'support/failing-recovery.ts');
  const args = ['--conditions=@grp/source', program, await temporaryFolder(), ...fault];
  return JSON.parse((await promisify(execFile)(process.execPath, args, { timeout: 110_000 })).stdout);
}

test.each([
  ['fails once', 'once'],
  ['is the first one on a full disk', 'full'],
  ['is the end of the process', 'killed'],
])('a recovery is whole or changes nothing, whichever disk call %s', async (_, fault) => {
  expect(await runWith(fault)).toMatchObject({
    outcomes: ['nothing', 'whole'],
    calls: expect.arrayContaining(['read', 'write', 'fdatasync', 'sync', 'rename', 'rm']),
  });
});

test('a recovery copies the old log if it is kept on another disk', async () => {
  expect(await runWith('otherDisk')).toMatchObject({ outcomes: ['whole'], failedCount: 1 });
});

test.each(isLong ? ['once', 'full', 'killed'] : ['killed'])(
  'a recovery of a linked log is whole or changes nothing: %s',
  async (fault) => {
    expect(await runWith(fault, 'linked')).toMatchObject({ outcomes: ['nothing', 'whole'] });
  },
);
