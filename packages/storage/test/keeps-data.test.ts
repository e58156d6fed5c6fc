// Unusual calls, after which the stored data must still be whole.
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setImmediate } from 'node:timers/promises';
import { GrpError, type Disk } from '@grp/core';
import { expect, onTestFinished, test } from 'vitest';
import { inspectLog, openLog, type SnapshotWriter } from '../src/index.ts';
import { nodeDisk } from '../src/nodejs/index.ts';
import { memoryDisk } from './memory-disk.ts';
import { bytes, done, entries, entry, eventsOf, oneHost, open, smallConfig, text } from './world.ts';

const clock = { now: () => 0, wallMs: () => 0, wakeAt: () => () => {} };
const openOn = (disk: Disk, folder = 'log') => openLog({ disk, clock, folder, config: smallConfig });

test.each(['./log', 'log/', 'a//b', '.'])('a log in the directory %j is found again', async (folder) => {
  const disk = nodeDisk(mkdtempSync(join(tmpdir(), 'grp-log-')));
  onTestFinished(() => {
    disk.close();
    rmSync(disk.folder, { recursive: true });
  });
  for (const lastIndex of [0, 1]) {
    const log = await openOn(disk, folder);
    log.append([entry(log.entries.lastIndex + 1)]);
    await log.close();
    expect(log.recovered).toMatchObject({ lastIndex, damage: undefined });
  }
});

test('of two snapshots of one index that are committed at once, one stays', async () => {
  const disk = memoryDisk(new Map());
  const log = await openOn(disk);
  const save = async (content: string): Promise<void> => {
    const writer = log.snapshots.create({ index: 5, term: 1 });
    await writer.write(bytes(content));
    await writer.commit();
  };
  await Promise.all([save('first'), save('the second')]);
  expect(text(await (await log.snapshots.open()).read(0, 100))).toBe('first');
  expect((await inspectLog({ disk })).recovered.snapshot).toEqual(log.snapshots.latest);
});

test.each<[string, (writer: SnapshotWriter, failOnce: () => void) => Promise<unknown>]>([
  ['after abort', (writer) => writer.abort().then(() => writer.commit())],
  ['that is aborted', (writer) => Promise.all([writer.commit(), writer.abort()])],
  [
    'after a failed write',
    async (writer, failOnce) => {
      failOnce();
      await writer.write(new Uint8Array(300_000)).catch(() => {});
      await writer.commit();
    },
  ],
  [
    'after a failed commit',
    async (writer, failOnce) => {
      failOnce();
      await writer.commit().catch(() => writer.commit());
    },
  ],
])('a commit %s fails, and the previous snapshot stays', async (_, finish) => {
  const disk = memoryDisk(new Map());
  const failures: Error[] = [];
  const append: Disk['append'] = (...given) =>
    failures.length > 0 ? Promise.reject(failures.pop()) : disk.append(...given);
  const log = await openOn({ ...disk, append });
  await log.snapshots.create({ index: 1, term: 1 }).commit();
  const writer = log.snapshots.create({ index: 2, term: 1 });
  await writer.write(bytes('state'));

  await expect(finish(writer, () => void failures.push(new Error('full')))).rejects.toThrow(/aborted|full/);
  expect((await inspectLog({ disk })).recovered).toMatchObject({ snapshot: { index: 1 }, damage: undefined });
});

test('a second commit of a snapshot changes nothing', async () => {
  const { snapshots } = await openOn(memoryDisk(new Map()));
  const writer = snapshots.create({ index: 1, term: 1 });
  await writer.write(bytes('kept'));
  await writer.commit();
  await writer.commit();
  expect(text(await (await snapshots.open()).read(0, 100))).toBe('kept');
});

test('a truncation beyond the end changes nothing', async () => {
  const disk = memoryDisk(new Map());
  const log = await openOn(disk);
  log.append(entries(1, 3));
  log.truncate(10);
  await log.close();
  expect((await inspectLog({ disk })).recovered).toMatchObject({ lastIndex: 3, damage: undefined });
});

test('close waits for a batch that the commit hint fills', async () => {
  const world = oneHost();
  const log = await open(world);
  await world.run(1_000);
  const events = eventsOf(log);
  log.append([entry(1, 1, 4_040)]);
  log.hintCommit(1);
  await done(world, log.close());
  expect(events).toMatchObject([{ type: 'durable' }]);
});

test('a log on a full disk can still be compacted after it has dropped the short segment of an earlier start', async () => {
  const inner = memoryDisk(new Map());
  let isFull = false;
  const full = new GrpError({ code: 'DISK_FULL', kind: 'failure', message: 'full' });
  const disk: Disk = {
    ...inner,
    preallocate: (...given) => (isFull ? Promise.reject(full) : inner.preallocate(...given)),
  };
  const options = { disk, clock, config: { ...smallConfig, segmentBytes: 131_072, firstSegmentBytes: 131_072 } };
  const earlier = await openLog(options);
  earlier.append(entries(1, 3));
  await setImmediate();
  earlier.append([entry(4)]);
  await earlier.close();

  const log = await openLog(options);
  const fill = async (): Promise<void> => {
    for (;;) {
      await setImmediate();
      log.append([entry(log.entries.lastIndex + 1, 1, 4_000)]);
    }
  };
  const compact = async (index: number): Promise<void> => {
    await log.snapshots.create({ index, term: 1 }).commit();
    log.compact(index);
  };
  await setImmediate();
  isFull = true;
  await expect(fill()).rejects.toMatchObject({ code: 'STORAGE_FULL' });
  await compact(4);
  await expect(fill()).rejects.toMatchObject({ code: 'STORAGE_FULL' });

  for (let vote = 0; vote < 120; vote++) log.append([], bytes('v'));
  await compact(log.entries.lastIndex);
  await setImmediate();
  expect(() => log.append([entry(log.entries.lastIndex + 1, 1, 4_000)])).not.toThrow();
});
