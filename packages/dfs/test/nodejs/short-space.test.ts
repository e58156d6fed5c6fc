// The real blob store on a simulated disk that is nearly full.
import { sleep } from '@grp/core/internal';
import { createWorld } from '@grp/sim';
import { expect, test } from 'vitest';
import type { BlobStore } from '../../src/nodejs/store/blob-store.ts';
import type { StoreFolder } from '../../src/nodejs/store/files.ts';
import { openSimulated } from './simulated-folder.ts';
import { isIntact, store } from './store-support.ts';

interface Scene {
  readonly opened: BlobStore;
  /** The free space that the disk reports, and whether it refuses seals. */
  readonly disk: { freeBytes: number; refusesSeals: boolean };
  /** From now on, the disk is slow, and its free space follows its files. Returns what the store reports meanwhile. */
  readonly follow: () => Promise<readonly number[]>;
  readonly storeMany: (count: number, bytes: number) => Promise<string[]>;
  /** Removes blobs, and polls the status as heartbeats do. Resolves with the bytes that the disk has gained. */
  readonly remove: (blobs: readonly string[]) => Promise<number>;
}

const [plenty, short] = [1e9, 1_000_000];

/** Runs a story. After a power failure, the store must have the same blobs, all intact. */
async function onDisk(story: (scene: Scene) => Promise<void>, reserveBytes = 0): Promise<void> {
  const disk = { freeBytes: plenty, refusesSeals: false };
  let following: { readonly from: number; readonly beforeWrite: () => Promise<void> } | undefined;
  const through = (folder: StoreFolder): StoreFolder => ({
    ...folder,
    freeBytes: async () => disk.freeBytes + (following ? (await folder.freeBytes()) - following.from : 0),
    async open(name, how) {
      const file = await folder.open(name, how);
      const write = file.write.bind(file);
      // Only a seal ends with a part of 16 bytes, its trailer.
      file.write = (parts, offset) =>
        disk.refusesSeals && parts.length === 4 && parts[3]?.length === 16
          ? Promise.reject(Object.assign(new Error('no space'), { code: 'ENOSPC' }))
          : (following?.beforeWrite().then(() => write(parts, offset)) ?? write(parts, offset));
      return file;
    },
  });
  const world = createWorld<BlobStore>({ seed: 1 });
  world.addNode('n', (host) => openSimulated(host, through, reserveBytes));
  const run = async (action: (opened: BlobStore) => Promise<void>): Promise<void> => {
    await world.runUntil(() => world.everyNode(() => true));
    let isDone = false;
    await Promise.all([action(world.node('n')).finally(() => (isDone = true)), world.runUntil(() => isDone)]);
  };

  await run((opened) => {
    const host = world.host('n');
    const poll = async (): Promise<void> => {
      await sleep(host.clock, 1_000);
      opened.status();
      await sleep(host.clock, 1_000);
      await opened.settled();
    };
    const storeMany: Scene['storeMany'] = async (count, bytes) => {
      const blobs: string[] = [];
      while (blobs.length < count) blobs.push(await store(opened, bytes, { isBuffered: false }));
      return blobs;
    };
    const remove: Scene['remove'] = async (blobs) => {
      const before = await host.disk.freeBytes();
      await poll();
      await Promise.all(blobs.map((blob) => opened.remove(blob)));
      await poll();
      return (await host.disk.freeBytes()) - before;
    };
    const follow: Scene['follow'] = async () => {
      const reported: number[] = [];
      await poll();
      const beforeWrite = async (): Promise<void> => {
        for (let turn = 0; turn < 2; turn++) {
          reported.push(opened.status().freeBytes);
          await sleep(host.clock, 300);
        }
      };
      following = { from: await host.disk.freeBytes(), beforeWrite };
      return reported;
    };
    return story({ opened, disk, follow, storeMany, remove }).finally(() => (following = undefined));
  });

  const kept = world.node('n').list(1_000);
  world.crash('n', 'host');
  world.restart('n');
  await run(async (opened) => {
    expect(opened.list(1_000)).toEqual(kept);
    for (const { blob, bytes } of kept) expect(await isIntact(opened, blob, bytes)).toBe(true);
  });
}

test.each([
  { what: 'larger', count: 10, bytes: 60_000 },
  { what: 'small', count: 12, bytes: 4_000 },
])('the current segment of $what blobs is rewritten only when space is short', ({ count, bytes }) =>
  onDisk(async ({ opened, disk, storeMany, remove }) => {
    const blobs = await storeMany(count, bytes);
    await remove(blobs.slice(0, 8));
    expect(opened.status().compactions).toBe(0);

    disk.freeBytes = short;
    expect(await remove([])).toBeGreaterThan(6 * bytes);
    expect(opened.status()).toMatchObject({ compactions: 1, blobs: count - 8 });
  }),
);

test('on a nearly full disk, the removal of a fifth frees space, but that of a twentieth copies nothing', () =>
  onDisk(async ({ opened, disk, storeMany, remove }) => {
    const blobs = await storeMany(20, 30_000);
    disk.freeBytes = short;
    await remove(blobs.slice(0, 1));
    expect(opened.status().compactions).toBe(0);
    expect(await remove(blobs.slice(1, 4))).toBeGreaterThan(100_000);
  }));

test('a segment waits until its blobs fit on the disk, and does not delay one without blobs', () =>
  onDisk(async ({ opened, disk, storeMany, remove }) => {
    const blobs = await storeMany(40, 60_000);
    disk.freeBytes = 0;
    // A segment has 16 of them.
    expect(await remove([...blobs.slice(0, 10), ...blobs.slice(16, 32)])).toBeGreaterThan(900_000);
    expect(opened.status().compactions).toBe(1);

    disk.freeBytes = short;
    expect(await remove([])).toBeGreaterThan(550_000);
  }));

test('a segment whose seal did not fit on the disk is rewritten, too', () =>
  onDisk(async ({ disk, storeMany, remove }) => {
    disk.refusesSeals = true;
    const blobs = await storeMany(20, 60_000);
    expect(await remove(blobs.slice(0, 12))).toBeGreaterThan(650_000);
  }));

test('while a backup keeps removed blobs, no rewrite uses the reserve', () =>
  onDisk(async ({ opened, disk, storeMany, remove }) => {
    const blobs = await storeMany(20, 60_000);
    const release = opened.keep(blobs);
    disk.freeBytes = short;
    await remove(blobs.slice(0, 10));
    expect(opened.status().compactions).toBe(0);

    release();
    expect(await remove([])).toBeGreaterThan(500_000);
  }, short));

test('while a backup keeps removed blobs, no early rewrite takes the space of puts', () =>
  onDisk(async ({ opened, disk, storeMany, remove }) => {
    const blobs = await storeMany(20, 60_000);
    const release = opened.keep(blobs);
    disk.freeBytes = short;
    await remove(blobs.slice(0, 4));
    expect(opened.status().compactions).toBe(0);

    release();
    expect(await remove([])).toBeGreaterThan(200_000);
  }));

test('the copies of a rewrite do not make the server look full', () =>
  onDisk(async ({ opened, disk, follow, storeMany, remove }) => {
    const blobs = await storeMany(20, 60_000);
    disk.freeBytes = 2 * short + 400_000;
    const reported = await follow();
    await remove(blobs.slice(0, 4));

    expect(opened.status().compactions).toBe(1);
    expect(Math.min(...reported)).toBeGreaterThan(300_000);
    expect(Math.max(...reported)).toBeLessThanOrEqual(400_000 + 4 * 61_000);
  }, 2 * short));
