// The real blob store on a simulated disk, whose power is cut in the middle of writes and which fills up.
import { assertSeeds, createWorld, runSeeds } from '@grp/sim';
import { isLong, scaled } from '@grp/testkit/long';
import { expect, test } from 'vitest';
import type { BlobStore } from '../../src/nodejs/store/blob-store.ts';
import type { StoreFolder } from '../../src/nodejs/store/files.ts';
import { openSimulated } from './simulated-folder.ts';
import { storeRuns } from './store-runs.ts';
import { store } from './store-support.ts';

test('a store keeps what it has acknowledged, and nothing that was removed comes back', async () => {
  const report = await runSeeds({ from: 1, to: scaled(8), repeatEvery: 8, run: storeRuns });
  expect(report.failures).toEqual([]);
  assertSeeds(report, {
    mustHappen: [
      'stored',
      'stored again',
      'removed',
      'host',
      'process',
      'compactions',
      ...(isLong ? ['DFS_DISK_FULL'] : []),
    ],
  });
}, 120_000);

test.each([
  // An error that nobody handled ended the process.
  { seed: 106, what: 'its disk fills up while a segment is rewritten' },
  // The system took bytes for written that were only in its memory, and the next start believed it.
  { seed: 178, what: 'it starts again after a failed sync, and then the power fails' },
  // The rewriting ended at the gap, and lost the removal behind it.
  { seed: 888, what: 'it rewrites a segment in which a power failure has left a gap' },
])(
  'a store loses nothing when $what',
  async ({ seed }) => {
    expect((await storeRuns(seed, 'plain')).violations).toEqual([]);
  },
  120_000,
);

test('a store starts on a full disk, although a crash has left copies that need a removal record', async () => {
  expect((await storeRuns(234)).violations).toEqual([]);
}, 120_000);

test('a blob that is removed while it is copied stays away, even if the disk is full at that moment', async () => {
  const blob = 'ab'.repeat(16);
  /** What happens before each of the next writes of a record of the blob. */
  const steps: (() => unknown)[] = [];
  const through = (folder: StoreFolder): StoreFolder => ({
    ...folder,
    async open(name, how) {
      const file = await folder.open(name, how);
      const write = file.write.bind(file);
      file.write = async (parts, offset) => {
        if (Buffer.concat(parts).includes(blob, 0, 'hex')) await steps.shift()?.();
        return write(parts, offset);
      };
      return file;
    },
  });
  const world = createWorld<BlobStore>({ seed: 1 });
  world.addNode('n', (host) => openSimulated(host, through));
  await world.runUntil(() => world.everyNode(() => true));
  const opened = world.node('n');
  const churn = async (count: number, bytes: number, beforeRemoval = () => {}): Promise<void> => {
    const blobs: string[] = [];
    while (blobs.length < count) blobs.push(await store(opened, bytes));
    beforeRemoval();
    await Promise.all(blobs.map((one) => opened.remove(one)));
    await opened.settled();
  };
  let isDone = false;
  const story = (async () => {
    await store(opened, 20_000, { blob });
    const full = Object.assign(new Error('no space'), { code: 'ENOSPC' });
    const [copy, removal, removalOfCopy] = [() => opened.remove(blob), () => {}, () => Promise.reject(full)];
    await churn(50, 20_000, () => steps.push(copy, removal, removalOfCopy));
    // Keeps the segment of the copy in use, and has the segment of the first removal rewritten.
    for (let kept = 0; kept < 20; kept++) await store(opened, 20_000);
    for (let round = 0; round < 3; round++) await churn(50, 3_000);
    await opened.close();
  })().finally(() => (isDone = true));
  await Promise.all([story, world.runUntil(() => isDone)]);
  expect(steps).toEqual([]);
  world.crash('n');
  world.restart('n');
  await world.runUntil(() => world.everyNode(() => true));
  expect(world.node('n').has(blob)).toBe(false);
});
