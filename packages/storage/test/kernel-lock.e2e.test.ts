import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, readdir, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { expect, onTestFinished, test } from 'vitest';
import { lockFolder } from '../src/nodejs/folder-lock.ts';
import { lockByKernel, type KernelLock } from '../src/nodejs/kernel-lock.ts';

async function lockedFile(): Promise<{ folder: string; file: string }> {
  const folder = await mkdtemp(join(tmpdir(), 'grp-lock-'));
  onTestFinished(() => rm(folder, { recursive: true, force: true }));
  return { folder, file: join(folder, 'lock') };
}

async function release(lock: KernelLock): Promise<void> {
  expect(lock.state).toBe('held');
  if (lock.state === 'held') await lock.release();
}

const program = `
import { createInterface } from 'node:readline';
import { lockByKernel } from '${new URL('../src/nodejs/kernel-lock.ts', import.meta.url).href}';
const locks = [];
for await (const line of createInterface(process.stdin)) {
  if (line === 'lock') locks.push(await lockByKernel(process.argv[1]));
  else for (const lock of locks.splice(0)) await lock.release?.();
  console.log(locks.at(-1)?.state ?? 'released');
}`;

/** Starts a process that locks and releases the file when it is told to, and responds with the result. */
function otherProcess(file: string, flag: string): (command: 'lock' | 'release') => Promise<unknown> {
  const sources = ['--conditions=@grp/source', '--disable-warning=ExperimentalWarning'];
  const child = spawn(process.execPath, [...sources, flag, '--input-type=module', '-e', program, file], {
    stdio: ['pipe', 'pipe', 'inherit'],
  });
  onTestFinished(() => void child.kill('SIGKILL'));
  const responses = createInterface(child.stdout)[Symbol.asyncIterator]();
  return async (command) => {
    child.stdin.write(`${command}\n`);
    return (await responses.next()).value;
  };
}

test.each([
  ['with the module of SQLite', '--experimental-sqlite'],
  ['where that module needs a flag, as in Node 22.12', '--no-experimental-sqlite'],
])('a file has one holder at a time, %s', async (_, flag) => {
  const { folder, file } = await lockedFile();
  const other = otherProcess(file, flag);
  expect(await other('lock')).toBe('held');
  expect(await other('lock')).toBe('busy');
  expect((await lockByKernel(file)).state).toBe('busy');
  await other('release');
  const own = await lockByKernel(file);
  expect(await other('lock')).toBe('busy');
  await release(own);
  expect(await other('lock')).toBe('held');
  expect(await readdir(folder)).toEqual(['lock']);
});

test('a directory that is not there is named as the reason', async () => {
  const { folder } = await lockedFile();
  await expect(lockByKernel(join(folder, 'none', 'lock'))).rejects.toMatchObject({ code: 'ENOENT' });
});

test('a process that copies its own directory keeps it until it ends, and the copy is free', async () => {
  const { folder } = await lockedFile();
  const [data, copy] = [join(folder, 'data'), join(folder, 'copy')];
  const copying = `
    import { cp } from 'node:fs/promises';
    import { lockFolder } from '${new URL('../src/nodejs/folder-lock.ts', import.meta.url).href}';
    globalThis.release = await lockFolder(process.argv[1]);
    await cp(process.argv[1], process.argv[2], { recursive: true });
    console.log('copied');
    process.stdin.resume();`;
  const flags = ['--conditions=@grp/source', '--disable-warning=ExperimentalWarning', '--input-type=module'];
  const child = spawn(process.execPath, [...flags, '-e', copying, data, copy], { stdio: ['pipe', 'pipe', 'inherit'] });
  onTestFinished(() => void child.kill('SIGKILL'));
  await once(child.stdout, 'data');
  await expect(lockFolder(data)).rejects.toMatchObject({ code: 'DISK_LOCKED', context: { pid: child.pid } });
  await lockFolder(copy).then((unlock) => unlock());
  child.kill('SIGKILL');
  await once(child, 'exit');
  await lockFolder(data).then((unlock) => unlock());
});
