import { spawn } from 'node:child_process';
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { chmod, chown, mkdir, readdir, readFile, realpath, rename, stat, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { forbiddenIn, openDataDir } from '../src/data/data-dir.ts';
import { beginGroup } from '../src/raft/restore.ts';
import { temporaryFolder } from '@grp/testkit/temporary-folder';

const locked = { code: 'NODE_DATA_DIR_LOCKED', kind: 'conflict' };

test('the directory is made for its owner alone, claimed, and given free', async () => {
  const folder = join(await temporaryFolder(), 'a', 'b');
  const dir = await openDataDir(folder);
  expect((await stat(folder)).mode & 0o777).toBe(0o700);
  expect(dir.file('x')).toBe(join(folder, 'x'));
  await expect(openDataDir(folder)).rejects.toMatchObject({ ...locked, context: { pid: process.pid } });
  await dir.release();
  await dir.release();
  const again = await openDataDir(folder);
  await again.release();
  expect(await readdir(folder)).toEqual(['lock.kernel']);
});

test('of many that claim at once, one gets it', async () => {
  const folder = await temporaryFolder();
  const outcomes = await Promise.allSettled(Array.from({ length: 20 }, () => openDataDir(folder)));
  expect(outcomes.filter(({ status }) => status === 'fulfilled')).toHaveLength(1);
  expect(await readdir(folder)).toEqual(['lock', 'lock.kernel', 'lock.twin']);
});

test('of many that find a stale record at once, one gets it', async () => {
  const folder = await temporaryFolder();
  await forgeLock(folder, { pid: await pidOfTheDead() });
  const outcomes = await Promise.allSettled(Array.from({ length: 20 }, () => openDataDir(folder)));
  expect(outcomes.filter(({ status }) => status === 'fulfilled')).toHaveLength(1);
  expect(await readdir(folder)).toEqual(['lock', 'lock.kernel', 'lock.twin']);
});

test('the record of a living process without the lock of the kernel is respected', async () => {
  const folder = await temporaryFolder();
  const child = spawn(process.execPath, ['-e', 'setTimeout(() => {}, 60_000); console.log("up")']);
  onTestFinished(() => void child.kill('SIGKILL'));
  await once(child.stdout, 'data');
  await forgeLock(folder, { pid: child.pid, started: await readStart(child.pid as number) });
  await expect(openDataDir(folder)).rejects.toMatchObject({ ...locked, context: { pid: child.pid } });
});

test.each([
  ['a process that is gone', async () => ({ pid: await pidOfTheDead() })],
  ['a process whose number was given to another', () => ({ pid: process.ppid, started: '1' })],
  ['an earlier boot', () => ({ pid: process.ppid, boot: 'earlier' })],
])('the record of %s is taken over', async (_, made) => {
  const folder = await temporaryFolder();
  await forgeLock(folder, await made());
  const dir = await openDataDir(folder);
  expect(await readFile(dir.file('lock'), 'utf8')).toContain(`"pid":${process.pid}`);
  await dir.release();
});

test.each([
  ['another host', JSON.stringify({ pid: 1, host: 'elsewhere' })],
  ['an unknown process', ''],
  ['nonsense', 'null'],
])('the record of %s is respected: in doubt the directory is in use', async (_, text) => {
  const folder = await temporaryFolder();
  await writeFile(join(folder, 'lock'), text);
  await expect(openDataDir(folder)).rejects.toMatchObject({
    ...locked,
    hint: expect.stringContaining(join(folder, 'lock')),
  });
});

test('the record of another container with the same host name is respected: its process cannot be seen', async () => {
  const folder = await temporaryFolder();
  await forgeLock(folder, { pid: 1, pidNamespace: 'pid:[1]' });
  await expect(openDataDir(folder)).rejects.toMatchObject(locked);
});

test.each([
  ['cut', () => ''],
  ['with a flipped bit', (text: string) => text.replace('"host":"', '"host":"x')],
])('a record that is %s counts as its twin says', async (_, damaged) => {
  const folder = await temporaryFolder();
  await forgeLock(folder, { pid: await pidOfTheDead() }, { isSummed: true });
  const text = await readFile(join(folder, 'lock'), 'utf8');
  await rename(join(folder, 'lock'), join(folder, 'lock.twin'));
  await writeFile(join(folder, 'lock'), damaged(text));
  const dir = await openDataDir(folder);
  expect(await readFile(dir.file('lock'), 'utf8')).toContain(`"pid":${process.pid}`);
  await dir.release();
  expect(await readdir(folder)).toEqual(['lock.kernel']);
});

test('versions that know only records respect the record of this one, wherever they run', async () => {
  const dir = await openDataDir(await temporaryFolder());
  const { id } = JSON.parse(await readFile(dir.file('lock'), 'utf8')) as { id: string };
  await dir.release();
  // They take over the record of a process that seems gone, but never one whose id does not match this.
  expect(id).not.toMatch(/^[\w-]{1,64}$/);
});

test('a record that somebody else has written meanwhile is not removed', async () => {
  const folder = await temporaryFolder();
  const dir = await openDataDir(folder);
  await writeFile(join(folder, 'lock'), 'theirs');
  await dir.release();
  expect(await readFile(join(folder, 'lock'), 'utf8')).toBe('theirs');
});

test('what is no directory cannot be used', async () => {
  const folder = await temporaryFolder();
  await writeFile(join(folder, 'file'), '');
  await expect(openDataDir(join(folder, 'file'))).rejects.toMatchObject({ code: 'NODE_DATA_DIR_UNUSABLE' });
  await expect(openDataDir(join(folder, 'file', 'below'))).rejects.toMatchObject({ code: 'NODE_DATA_DIR_UNUSABLE' });
});

/** A record of a version without the lock of the kernel, as this process would write it, with some fields changed. */
async function forgeLock(folder: string, change: object, { isSummed = false } = {}): Promise<void> {
  const sample = await openDataDir(await temporaryFolder());
  const { sum, ...mine } = JSON.parse(await readFile(sample.file('lock'), 'utf8')) as Record<string, unknown>;
  await sample.release();
  const forged = { ...mine, id: 'forged', ...change };
  const itsSum = createHash('sha256').update(JSON.stringify(forged)).digest('hex').slice(0, String(sum).length);
  await writeFile(join(folder, 'lock'), JSON.stringify(isSummed ? { ...forged, sum: itsSum } : forged));
}

async function pidOfTheDead(): Promise<number> {
  const child = spawn(process.execPath, ['--version'], { stdio: 'ignore' });
  await once(child, 'exit');
  return child.pid as number;
}

async function readStart(pid: number): Promise<string> {
  const text = await readFile(`/proc/${pid}/stat`, 'utf8').catch(() => '');
  return text.slice(text.lastIndexOf(')') + 2).split(' ')[19] ?? '';
}

const otherUser = 65_534;
const isRoot = process.geteuid?.() === 0; // only root can give files to others

test.runIf(isRoot)('a group that root restores belongs to the owner of the data directory', async () => {
  const above = await temporaryFolder();
  await chmod(above, 0o755);
  await chown(above, otherUser, otherUser);
  const dataDir = join(above, 'data');
  const position = { index: 1, term: 1 };
  await beginGroup({ dataDir, name: 'a', group: 'kv', position, content: [Buffer.from('state')] });
  const files = await readdir(above, { recursive: true });
  expect(files).toContain('data/raft/kv');
  for (const file of files) expect([file, (await stat(join(above, file))).uid]).toEqual([file, otherUser]);
  await expect(beginGroup({ dataDir, name: 'a', group: 'kv', position, content: [] })).rejects.toMatchObject({
    code: 'RESTORE_FOLDER_TAKEN',
  });
  expect([process.geteuid?.(), process.getegid?.()]).toEqual([0, 0]);
});

test('a node that must not use a file names it, its owner, and the command that helps', async () => {
  const folder = await temporaryFolder();
  const path = join(folder, 'log');
  await writeFile(path, '');
  const refused = new Error('raft', { cause: Object.assign(new Error('open'), { code: 'EACCES', path }) });
  expect(forbiddenIn(folder, refused)).toMatchObject({
    code: 'NODE_DATA_FORBIDDEN',
    message: expect.stringContaining(path),
    hint: `Run: chmod -R u+rwX ${folder}`,
  });
  expect(forbiddenIn(join(folder, 'other'), refused)).toBeUndefined();
  expect(forbiddenIn(folder, new Error('something else'))).toBeUndefined();
  if (!isRoot) return;
  await chown(path, otherUser, otherUser);
  const foreign = forbiddenIn(folder, refused);
  expect(foreign?.message).toContain(`belongs to user ${otherUser}`);
  expect(foreign?.hint).toBe(`Run: sudo chown -R 0:0 ${folder}`);
});

test.skipIf(process.platform === 'win32')(
  'the advice for a forbidden file on a linked disk names that disk',
  async () => {
    const [folder, disk] = [await temporaryFolder(), await realpath(await temporaryFolder())];
    await symlink(disk, join(folder, 'dfs'));
    const refused = { code: 'EACCES', path: join(folder, 'dfs', 'grp.lock') };
    expect(forbiddenIn(folder, refused)?.hint).toBe(`Run: chmod -R u+rwX ${disk}`);
    if (!isRoot) return;
    await chown(disk, otherUser, otherUser);
    expect(forbiddenIn(folder, refused)?.hint).toBe(`Run: sudo chown -R 0:0 ${disk}`);
  },
);

test('a directory whose recorded mount is gone opens only with data in its place', async () => {
  const folder = await temporaryFolder();
  const record = join(folder, 'grp.mounts');
  await writeFile(record, '{"mounts":["raft"]}\n');
  const refusal = { code: 'DISK_NOT_MOUNTED', hint: expect.stringContaining(record) };
  await expect(openDataDir(folder)).rejects.toMatchObject(refusal);
  await mkdir(join(folder, 'raft/kv/log'), { recursive: true });
  await writeFile(join(folder, 'raft/.DS_Store'), '');
  await expect(openDataDir(folder)).rejects.toMatchObject(refusal);

  await writeFile(join(folder, 'raft/kv/log/state'), '');
  await (await openDataDir(folder)).release();
  expect(await readFile(record, 'utf8')).toBe('{"mounts":[]}\n');
});
