// A disk that cannot read some blocks, in a compaction and at a start.
import { createWorld } from '@grp/sim';
import { expect, test } from 'vitest';
import type { BlobStore } from '../../src/nodejs/store/blob-store.ts';
import type { StoreFile, StoreFolder } from '../../src/nodejs/store/files.ts';
import { badBlocksMax, salvage } from '../../src/nodejs/store/recovery.ts';
import { blobId } from '../support.ts';
import { openSimulated } from './simulated-folder.ts';
import { isIntact, store } from './store-support.ts';

const [block, bytes] = [4_096, 3_000];
const blobs = Array.from({ length: 16 }, (_, at) => blobId(at + 1));
const unreadable = Object.assign(new Error('i/o error'), { code: 'EIO' });

/** A store with 16 blobs in its first segment. Each story ends with a restart. `bad` has offsets in that segment. */
async function filledStore(isSealed: boolean) {
  const bad = new Set<number>();
  let first: string | undefined;
  const through = (folder: StoreFolder): StoreFolder => ({
    ...folder,
    async open(name, how) {
      first ??= name;
      const file = await folder.open(name, how);
      const read = file.read.bind(file);
      const isBad = (from: number, to: number) => name === first && [...bad].some((at) => at < to && at + block > from);
      file.read = (into, from) => (isBad(from, from + into.length) ? Promise.reject(unreadable) : read(into, from));
      return file;
    },
  });
  const world = createWorld<BlobStore>({ seed: 1 });
  world.addNode('n', (host) => openSimulated(host, through));
  const run = async <Result>(story: (opened: BlobStore) => Promise<Result>): Promise<Result> => {
    await world.runUntil(() => world.everyNode(() => true));
    let isDone = false;
    const result = story(world.node('n')).finally(() => (isDone = true));
    await Promise.all([result, world.runUntil(() => isDone)]);
    world.crash('n', 'host');
    world.restart('n');
    return result;
  };

  await run(async (opened) => {
    await storeAll(opened, blobs);
    if (isSealed) await opened.close();
  });
  return { bad, run };
}

async function storeAll(opened: BlobStore, ids: readonly string[]): Promise<void> {
  for (const blob of ids) await store(opened, bytes, { blob, isBuffered: false });
}

async function removeAll(opened: BlobStore, ids: readonly string[]): Promise<void> {
  for (const blob of ids) await opened.remove(blob);
  await opened.settled();
}

async function countIntact(opened: BlobStore): Promise<number> {
  const found = await Promise.all(blobs.map((blob) => isIntact(opened, blob, bytes).catch(() => false)));
  return found.filter(Boolean).length;
}

test.each([true, false])('at a start, a bad block costs only its own records (sealed: %s)', async (isSealed) => {
  const { bad, run } = await filledStore(isSealed);
  for (const [number, lost] of [
    [0, 2],
    [3, 3],
    [12, 1],
  ] as const) {
    bad.add(number * block);
    expect(await run(countIntact)).toBe(16 - lost);
    bad.clear();
  }
});

test('a start deletes no segment that it cannot read', async () => {
  const { bad, run } = await filledStore(true);
  for (let number = 0; number < 20; number++) bad.add(number * block);
  expect(await run(async (opened) => opened.status())).toMatchObject({ blobs: 0, damagedAtStart: 1 });
  bad.clear();
  expect(await run(countIntact)).toBe(16);
});

test('a compaction leaves unreadable blobs behind, and no removed blob returns from their segment', async () => {
  const { bad, run } = await filledStore(true);
  bad.add(block);
  await run(async (opened) => {
    await removeAll(opened, blobs.slice(5));
    expect(await countIntact(opened)).toBe(3);

    // The moved blobs and their removal records are compacted away, too.
    const fillers = Array.from({ length: 50 }, (_, at) => blobId(100 + at));
    await removeAll(opened, [1, 4, 5].map(blobId));
    await storeAll(opened, fillers);
    await removeAll(opened, fillers);
  });

  bad.clear();
  expect(await run(async (opened) => [opened.status().blobs, await countIntact(opened)])).toEqual([2, 2]);
});

test('with too many bad blocks in one file, the disk counts as failed', async () => {
  const file = await salvage({ size: async () => 1e9, read: () => Promise.reject(unreadable) } as unknown as StoreFile);
  expect(await file.read(Buffer.alloc(badBlocksMax * block), 0)).toBe(badBlocksMax * block);
  await expect(file.read(Buffer.alloc(1), badBlocksMax * block)).rejects.toBe(unreadable);
});
