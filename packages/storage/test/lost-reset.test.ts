// The frame of a reset is corrupt, and the indexes after it have 15 digits.
import { expect, test } from 'vitest';
import { inspectLog } from '../src/index.ts';
import { memoryDisk } from './memory-disk.ts';
import { bytes, done, durable, entries, oneHost, open } from './world.ts';

const point = { index: 450_000_000_000_000, term: 1 };
const last = point.index + 10;

/** A log with ten entries after a reset. So many bytes are zeros, from the index in the reset's frame on. */
async function corruptFiles(zeroBytes: number): Promise<Map<string, Uint8Array>> {
  const world = oneHost();
  const log = await open(world);
  await done(world, log.snapshots.create({ ...point, metadata: bytes('members') }).commit());
  await durable(world, log, log.reset(point));
  await durable(world, log, log.append(entries(point.index + 1, last)));
  await done(world, log.close());

  const disk = world.disk('a');
  const files = new Map(disk.files().map((file) => [file, Buffer.from(disk.peek(file))]));
  const index = Buffer.alloc(8);
  index.writeBigUInt64LE(BigInt(point.index));
  const [, segment] = [...files].find(([file, all]) => file.endsWith('.seg') && all.includes(index)) as [
    string,
    Buffer,
  ];
  segment.fill(0, segment.indexOf(index), segment.indexOf(index) + zeroBytes);
  return files;
}

test.each([[[]], [['state']], [['snapshot']], [['state', 'snapshot']]])(
  'a log that has lost a reset and the files %j keeps its later entries, and reports what it lacks',
  async (endings: readonly string[]) => {
    for (const zeroBytes of [8, 300]) {
      const files = await corruptFiles(zeroBytes);
      for (const file of files.keys()) if (endings.some((ending) => file.endsWith(ending))) files.delete(file);

      const found = await inspectLog({ disk: memoryDisk(files) });
      const { corrupt = [], snapshotLost } = found.recovered.damage ?? {};
      expect(await found.entries.read(last, last, 1_000)).toMatchObject([{ index: last }]);
      expect(snapshotLost !== undefined).toBe(endings.includes('snapshot'));
      expect(corrupt.map(({ from }) => from)).toEqual(zeroBytes > 8 && endings.length < 2 ? [point.index + 1] : []);
    }
  },
);
