import { readdir, writeFile } from 'node:fs/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, onTestFinished, test } from 'vitest';
import { hostConfig } from '../src/config.ts';
import { openDataDir } from '../src/data/data-dir.ts';
import { DataDisk, type CheckDisk } from '../src/data/data-disk.ts';
import { ManualClock, settle } from '@grp/testkit/manual-clock';
import { recordingLogger } from '@grp/testkit/recording-logger';
import { temporaryFolder } from '@grp/testkit/temporary-folder';

const mebibyte = 1_048_576;
const dataDir = { folder: '/data', file: (name: string) => `/data/${name}`, release: async () => {} };

function disk(check: CheckDisk, volumes: readonly string[] = []) {
  const clock = new ManualClock();
  const logger = recordingLogger();
  const watched = new DataDisk({
    dataDir: { ...dataDir, volumes },
    clock,
    logger,
    config: hostConfig.resolve({}),
    check,
  });
  return { clock, logger, watched };
}

function failure(code: string): Error {
  return Object.assign(new Error(code), { code });
}

test.each([
  ['ok', 1_024, 100_000],
  ['low', 1_023, 100_000],
  ['low', 64, 100_000],
  ['full', 63, 100_000],
  // On small disks a tenth and a hundredth count.
  ['ok', 10, 100],
  ['low', 9, 100],
  ['full', 0.5, 100],
])('a disk is %s with %d MiB free of %d MiB', async (state, free, all) => {
  const { watched } = disk(async () => ({ bytes: all * mebibyte, freeBytes: free * mebibyte }));
  watched.watch();
  await settle();
  expect(watched.status()).toMatchObject({ state, freeBytes: free * mebibyte });
  expect(watched.problem() === undefined).toBe(state !== 'full');
});

test.each([
  ['ENOSPC', 'full', '/data cannot store more data: the disk is full', 'free some space, or use a larger disk'],
  ['EROFS', 'failing', '/data cannot be written: the file system is read-only', 'check this disk'],
  ['EIO', 'failing', '/data cannot be written: EIO', 'check this disk'],
])('a disk that responds with %s is %s until it works again', async (code, state, problem, remedy) => {
  let works = false;
  const { watched, clock, logger } = disk(async () => {
    if (!works) throw failure(code);
    return { bytes: 100_000 * mebibyte, freeBytes: 50_000 * mebibyte };
  });
  watched.watch();
  await settle();
  expect([watched.status().state, watched.problem()]).toEqual([state, `${problem}; ${remedy}`]);
  works = true;
  await clock.advance(10_000);
  expect([watched.status().state, watched.problem()]).toEqual(['ok', undefined]);
  expect(logger.lines).toMatchObject([
    { level: 'error', event: 'node.disk', state, problem },
    { level: 'info', event: 'node.disk', state: 'ok' },
  ]);
});

test('a disk that does not respond is failing, and is not asked again meanwhile', async () => {
  let asked = 0;
  const { watched, clock } = disk(() => {
    asked++;
    return new Promise(() => {});
  });
  watched.watch();
  await clock.advance(9_999);
  expect(watched.problem()).toBeUndefined();
  await clock.advance(20_001);
  expect(watched.problem()).toBe('/data has not responded for 30 s; check this disk');
  expect(asked).toBe(1);
});

test('a check that is in progress writes nothing after the stop', async () => {
  const folder = await openDataDir(await temporaryFolder());
  onTestFinished(() => folder.release());
  const written = sleep(100).then(() => writeFile(folder.file('disk-check'), ''));
  const check: CheckDisk = () => written.then(() => ({ bytes: 1, freeBytes: 1 }));
  const parts = { clock: new ManualClock(), logger: recordingLogger(), config: hostConfig.resolve({}) };
  const watched = new DataDisk({ ...parts, dataDir: folder, check });

  watched.watch();
  await Promise.all([watched.stop(), written]);
  expect(await readdir(folder.folder)).not.toContain('disk-check');
});

test('a real directory is measured, and nothing is left in it', async () => {
  const folder = await openDataDir(await temporaryFolder());
  onTestFinished(() => folder.release());
  const clock = new ManualClock();
  const watched = new DataDisk({
    dataDir: folder,
    clock,
    logger: recordingLogger(),
    config: hostConfig.resolve({ diskLowBytes: 0, diskFullBytes: 0 }),
  });
  watched.watch();
  await expect.poll(() => watched.status().bytes).toBeGreaterThan(0);
  expect(watched.status().state).toBe('ok');
  await watched.stop();
  expect(clock.pendingCount).toBe(0);
  expect(await readdir(folder.folder)).toEqual(['lock', 'lock.kernel', 'lock.twin']);
});

test('of several disks, the status has the fullest one', async () => {
  const check: CheckDisk = async (folder) => ({
    bytes: 100 * mebibyte,
    freeBytes: folder === '/data/raft' ? 0 : 50 * mebibyte,
  });
  const { watched } = disk(check, ['/data/raft', '/data/dfs']);
  watched.watch();
  await settle();
  expect(watched.status()).toMatchObject({ state: 'full', problem: '/data/raft has 0 MB left', folder: '/data' });
});
