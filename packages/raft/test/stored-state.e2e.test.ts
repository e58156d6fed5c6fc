// A server of `openRaft` starts again with what it has stored, or not at all.
import { execFile, spawnSync } from 'node:child_process';
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { expect, test } from 'vitest';
import { openRaft } from '../src/nodejs/open-raft.ts';

test('a server refuses to start while the disk of its log is not mounted', async (context) => {
  const dataDir = await temporaryFolder();
  const log = join(dataDir, 'log');
  const stateMachine = { apply() {}, snapshot: () => null, restore() {} };
  const open = () => openRaft({ id: 'a', servers: { a: '127.0.0.1:0' }, dataDir, stateMachine });
  mkdirSync(log);
  if (spawnSync('mount', ['-t', 'tmpfs', 'tmpfs', log]).status !== 0) context.skip('this user may not mount');
  try {
    await (await open()).close();
  } finally {
    spawnSync('umount', ['-l', log]);
  }
  await expect(open()).rejects.toMatchObject({ code: 'DISK_NOT_MOUNTED' });
});

test('a Map with 32 MB of floats is written and read in the heap that the manual asks for', async () => {
  const program = `
    import { decodeState, encodeState } from '@grp/core/internal';
    const series = JSON.stringify(Array.from({ length: 1000 }, (_, at) => (at % 100) + 0.5));
    const write = () => encodeState(new Map(Array.from({ length: 4000 }, (_, id) => [id, JSON.parse(series)]))).bytes;
    process.stdout.write(String(decodeState(write()).state.get(3999)[999]));`;
  const flags = [
    '--conditions=@grp/source',
    '--max-old-space-size=109',
    '--max-semi-space-size=2',
    '--input-type=module',
  ];
  const { stdout } = await promisify(execFile)(process.execPath, [...flags, '-e', program], {
    cwd: import.meta.dirname,
  });
  expect(stdout).toBe('99.5');
});
