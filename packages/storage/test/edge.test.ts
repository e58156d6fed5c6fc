// Mistakes of a program that uses a log.
import type { GrpError } from '@grp/core';
import { expect, test } from 'vitest';
import { BackupDecoder, BackupEncoder, openLog } from '../src/index.ts';
import { nodeDisk } from '../src/nodejs/index.ts';
import { done, durable, entry, oneHost, open, smallConfig } from './world.ts';

test('wrong values fail at the call, and change nothing', async () => {
  const world = oneHost();
  const log = await open(world);
  const { disk, clock } = world.host('a');
  const calls: (() => unknown)[] = [
    () => log.append([entry(1), { ...entry(2), payload: 'text' as never }]),
    () => log.append([{ ...entry(1), term: Number.NaN }]),
    () => log.append([entry(2)]),
    () => log.append(entry(1) as never),
    () => log.append([], 'text' as never),
    () => log.truncate(1.5),
    () => log.compact(1),
    () => log.reset({ index: 0 } as never),
    () => log.repair([entry(1)]),
    () => log.hintCommit(Number.NaN),
    () => log.entries.read(1, 1, 100),
    () => log.on('synced' as never, () => {}),
    () => log.snapshots.create({ index: 0, term: 1 }),
    () => log.snapshots.create({ index: 1, term: 1 }).write('text' as never),
    () => openLog({ disk, clock, folder: '../other' }),
    () => openLog({ disk } as never),
    () => nodeDisk('data', { sync: 'Inline' as never }),
    () => new BackupEncoder().headOf('text' as never),
    () => new BackupDecoder('file').push('text' as never),
  ];
  for (const call of calls) await expect((async () => call())()).rejects.toMatchObject({ code: 'ARGUMENT_INVALID' });
  await durable(world, log, log.append([entry(1)]));
  expect(log.entries.lastIndex).toBe(1);
});

test('entries and snapshots are not changed by what the caller does with its bytes', async () => {
  const world = oneHost();
  const log = await open(world);
  const payload = Buffer.alloc(1);
  for (const index of [1, 2, 3]) log.append([{ index, term: 1, payload: payload.fill(index) }]);
  log.entries.peek(1, 1, 100)?.[0]?.payload.fill(9);
  expect(log.entries.peek(1, 3, 1_000)?.map((one) => one.payload[0])).toEqual([1, 2, 3]);
  const writer = log.snapshots.create({ index: 3, term: 1, metadata: payload });
  const writing = writer.write(payload);
  payload.fill(9);
  await done(
    world,
    writing.then(() => writer.commit()),
  );
  const reader = await done(world, log.snapshots.open());
  expect([...reader.info.metadata, ...(await done(world, reader.read(0, 10)))]).toEqual([3, 3]);
});

test('a log opens, reports and ends by the convention', async () => {
  const world = oneHost();
  const errors: GrpError[] = [];
  const { disk, clock } = world.host('a');
  const options = { disk, clock, config: smallConfig, onError: (error: GrpError) => errors.push(error) };
  const controller = new AbortController();
  const cancelled = openLog({ ...options, signal: controller.signal });
  controller.abort(new Error('enough'));
  await expect(done(world, cancelled)).rejects.toThrow('enough');
  const log = await done(world, openLog(options));
  const events = log.events();
  log.on('durable', () => JSON.parse(''));
  await durable(world, log, log.append([entry(1)]));
  expect(errors).toMatchObject([{ code: 'CALLBACK_FAILED' }]);
  world.disk('a').setFaults({ syncError: 1 });
  log.append([entry(2)]);
  expect(await done(world, log.closed)).toMatchObject({ code: 'STORAGE_FAILED' });
  const types: string[] = [];
  for await (const { type } of events) types.push(type);
  expect(types).toEqual(['durable', 'failed']);
});
