// Puts and repair copies on simulated disks that have only a few megabytes beside their reserve.
import { Readable } from 'node:stream';
import type { Clock } from '@grp/core';
import { sleep } from '@grp/core/internal';
import { createWorld } from '@grp/sim';
import { isLong } from '@grp/testkit/long';
import { describe, expect, test } from 'vitest';
import type { BlobStore } from '../../src/nodejs/store/blob-store.ts';
import type { BlobWriter } from '../../src/nodejs/store/blob-writer.ts';
import { frameBytes } from '../../src/nodejs/store/config.ts';
import type { StoreFolder } from '../../src/nodejs/store/files.ts';
import { openSimulated } from './simulated-folder.ts';
import { inStore, type Scene } from './simulated-store.ts';
import { contentOf, framesOf, isIntact, newBlobId, sha256Of, store } from './store-support.ts';

const mebibyte = 1_048_576;
const reserveBytes = 4 * mebibyte;
const diskFull = { code: 'DFS_DISK_FULL' };

interface Disk {
  readonly opened: BlobStore;
  readonly clock: Clock;
  readonly folder: StoreFolder;
  /** `otherBytes` is the space that other programs use, and `writeMs` delays each write to a segment. */
  readonly conditions: { otherBytes: number; writeMs: number };
}

/** Runs a story with a store that has room for 10.5 MiB of content. */
async function onDisk(story: (disk: Disk) => Promise<void>): Promise<void> {
  const world = createWorld<BlobStore>({ seed: 1, disk: { capacityBytes: reserveBytes + 10.5 * mebibyte } });
  const conditions = { otherBytes: 0, writeMs: 0 };
  let folder!: StoreFolder;
  world.addNode('n', (host) => {
    const through = (real: StoreFolder): StoreFolder =>
      (folder = {
        ...real,
        freeBytes: async () => (await real.freeBytes()) - conditions.otherBytes,
        async open(name, how) {
          const file = await real.open(name, how);
          const write = file.write.bind(file);
          if (name.endsWith('.log')) {
            file.write = (parts, offset) => sleep(host.clock, conditions.writeMs).then(() => write(parts, offset));
          }
          return file;
        },
      });
    return openSimulated(host, through, reserveBytes);
  });
  await world.runUntil(() => world.everyNode(() => true));
  let isDone = false;
  const told = story({ opened: world.node('n'), clock: world.host('n').clock, folder, conditions });
  await Promise.all([told.finally(() => (isDone = true)), world.runUntil(() => isDone)]);
}

/** Writes all frames of a blob, one after the other, and finishes it. */
async function fill(writer: BlobWriter, bytes: number, afterFrame = async (): Promise<void> => {}): Promise<void> {
  const content = contentOf(writer.blob, bytes);
  for (const frame of framesOf(writer.blob, content)) await writer.write(frame).then(afterFrame);
  await writer.finish(sha256Of(content));
}

describe('a blob store', () => {
  test.each([
    { what: 'of unknown length', bytesHint: 0 },
    { what: 'that exceeds its announced length', bytesHint: 2 * mebibyte },
  ])('stops a write $what at the reserve, and has the room again immediately', ({ bytesHint }) =>
    onDisk(async ({ opened, folder }) => {
      const writer = opened.create(newBlobId(), 1, bytesHint);
      await expect(fill(writer, 12 * mebibyte)).rejects.toMatchObject(diskFull);
      expect(writer.bytes).toBe(10 * mebibyte);
      await expect(writer.finish(sha256Of(new Uint8Array()))).rejects.toMatchObject(diskFull);
      expect(opened.status()).toMatchObject({ blobs: 0, writing: 0 });

      const next = opened.create(newBlobId(), 1, 10 * mebibyte);
      expect(await folder.list('large')).toEqual([]);
      await fill(next, 10 * mebibyte);
    }),
  );

  // Without a claim, a write needs some slack, because a measurement may count the frame in flight a second time.
  test.each([
    { what: 'known', bytesHint: 10 * mebibyte, bytes: 10 * mebibyte },
    { what: 'unknown', bytesHint: 0, bytes: 9 * mebibyte },
  ])('stores a slow write of $what length that just fits', ({ bytesHint, bytes }) =>
    onDisk(async ({ opened, clock }) => {
      const writer = opened.create(newBlobId(), 1, bytesHint);
      await fill(writer, bytes, () => sleep(clock, 200));
      expect(await isIntact(opened, writer.blob, bytes)).toBe(true);
    }),
  );

  test('admits as many concurrent writes as fit, and finishes all of them', () =>
    onDisk(async ({ opened, folder }) => {
      const outcomes = await Promise.allSettled(Array.from({ length: 5 }, () => store(opened, 3 * mebibyte)));
      const refused = { status: 'rejected', reason: diskFull };
      const stored = { status: 'fulfilled' };
      expect(outcomes).toMatchObject([stored, stored, stored, refused, refused]);
      expect(await folder.freeBytes()).toBeGreaterThan(reserveBytes);
    }));

  test('does not let a write of unknown length take the room that another one has claimed', () =>
    onDisk(async ({ opened }) => {
      const known = opened.create(newBlobId(), 1, 7 * mebibyte);
      await expect(fill(opened.create(newBlobId(), 1), 4 * mebibyte)).rejects.toMatchObject(diskFull);
      await fill(known, 7 * mebibyte);
    }));

  test('has the room again after a write was aborted, was shorter than announced, or was removed', () =>
    onDisk(async ({ opened }) => {
      await opened.create(newBlobId(), 1, 10 * mebibyte).abort();
      await fill(opened.create(newBlobId(), 1, 10 * mebibyte), 100);
      for (let round = 0; round < 3; round++) await opened.remove(await store(opened, 10 * mebibyte));
      expect(opened.status()).toMatchObject({ blobs: 1, writing: 0 });
    }));

  test('counts small blobs between two measurements, and still deletes when it is full', () =>
    onDisk(async ({ opened, folder }) => {
      const storeTen = () => Promise.all(Array.from({ length: 10 }, () => store(opened, 65_536).catch(() => {})));
      for (let round = 0; round < 20; round++) await storeTen();
      const { blobs } = opened.status();
      expect(blobs).toBeGreaterThan(140);
      // Each record also has a header of one block, which only the next measurement sees.
      expect(await folder.freeBytes()).toBeGreaterThan(reserveBytes - blobs * 4_096);

      await Promise.all(opened.list(1_000).map(({ blob }) => opened.remove(blob)));
      await opened.settled();
      await store(opened, 8 * mebibyte);
    }));

  test('stops a write of known length if another program takes its room', () =>
    onDisk(async ({ opened, clock, folder, conditions }) => {
      const writer = opened.create(newBlobId(), 1, 10 * mebibyte);
      conditions.otherBytes = 5 * mebibyte;
      const checkReserve = async (): Promise<void> => {
        expect(await folder.freeBytes()).toBeGreaterThan(reserveBytes);
        await sleep(clock, 200);
      };
      await expect(fill(writer, 10 * mebibyte, checkReserve)).rejects.toMatchObject(diskFull);
    }));

  test('keeps the room of a write during a compaction, and gives it out only once', () =>
    onDisk(async ({ opened, clock, conditions }) => {
      const blobs: string[] = [];
      while (blobs.length < 20) blobs.push(await store(opened, 60_000));
      await sleep(clock, 1_000);
      opened.status();
      await sleep(clock, 1_000);
      const { freeBytes } = opened.status();
      const writer = opened.create(newBlobId(), 1, freeBytes - 1);
      conditions.writeMs = 2_000;
      await Promise.all(blobs.slice(0, 8).map((blob) => opened.remove(blob)));

      const finishing = fill(writer, freeBytes - 1, () => sleep(clock, 10));
      await sleep(clock, 1_000);
      opened.status();
      await sleep(clock, 100);
      expect(opened.status()).toMatchObject({ compactions: 0, freeBytes: 1 });
      await finishing;
      await opened.settled();
      expect(opened.status().compactions).toBeGreaterThan(0);
    }));
});

describe('a put of a stream', () => {
  const inCluster = (count: number, story: (scene: Scene) => Promise<void>, seed = 1): Promise<void> =>
    inStore(
      story,
      undefined,
      Array.from({ length: count }, (_, index) => `n${index + 1}`),
      seed,
    );
  const streamOf = (content: Buffer): Readable =>
    Readable.from(framesOf(newBlobId(), content).map(({ parts }) => Buffer.concat(parts)));
  /** Claims the room of a server, as a concurrent put does, and so without the leader's knowledge. */
  const leaveRoom = (target: BlobStore, bytes: number): BlobWriter =>
    target.create(newBlobId(), 1, target.status().freeBytes - bytes);

  test.each([100_000, 12 * frameBytes])(
    'of %i bytes goes to other servers if the first ones are full',
    async (bytes) => {
      const content = contentOf(newBlobId(), bytes);
      for (const seed of isLong || bytes < frameBytes ? [1, 2, 3] : [1]) {
        const story = async ({ client, stores }: Scene): Promise<void> => {
          for (const full of stores.slice(2)) leaveRoom(full, 50_000);
          const { replicas } = await client.put('a', streamOf(content), { replicas: 3, bytesHint: bytes });
          expect(replicas.toSorted()).toEqual(['n1', 'n2']);
          const { blob = '' } = (await client.stat('a')).manifest;
          for (const holder of stores.slice(0, 2)) {
            const reader = await holder.open(blob);
            const last = await reader.verified(reader.frameCount - 1);
            expect(content.subarray(-last.bytes.length).equals(last.bytes)).toBe(true);
            reader.close();
          }
        };
        await inCluster(7, story, seed);
      }
    },
  );

  test.each([
    { what: 'known', bytesHint: 20 * frameBytes, code: 'DFS_NO_SERVERS' },
    { what: 'unknown', bytesHint: undefined, code: 'DFS_NO_QUORUM' },
  ])('of $what length fails promptly if too few servers have room, and leaves nothing', ({ bytesHint, code }) =>
    inCluster(3, async ({ client, stores, clock }) => {
      const others = stores.slice(1).map((full) => leaveRoom(full, 14 * frameBytes));
      const startedAt = clock.now();
      const put = client.put('a', streamOf(Buffer.alloc(20 * frameBytes)), { replicas: 3, bytesHint });
      await expect(put).rejects.toMatchObject({ code, hint: expect.stringMatching(/free some space/i) });
      expect(clock.now() - startedAt).toBeLessThan(5_000);

      await Promise.all(others.map((writer) => writer.abort()));
      await sleep(clock, 5_000);
      for (const one of stores) expect(one.status()).toMatchObject({ blobs: 0, writing: 0 });
    }),
  );

  test.each([1, 2, 5])('succeeds for one of five concurrent puts if only one fits (seed %i)', (seed) => {
    const bytesHint = 2 * frameBytes;
    const story = async ({ client, stores, clock }: Scene): Promise<void> => {
      for (const one of stores) leaveRoom(one, 3 * frameBytes);
      const put = (name: string) => client.put(name, streamOf(Buffer.alloc(bytesHint)), { replicas: 3, bytesHint });
      const outcomes = await Promise.allSettled(['a', 'b', 'c', 'd', 'e'].map(put));
      expect(outcomes.filter(({ status }) => status === 'fulfilled')).toHaveLength(1);

      // Each server ends up with a replica of that put, and the only writer left is that of `leaveRoom`.
      await sleep(clock, 20_000);
      for (const one of stores) expect(one.status()).toMatchObject({ blobs: 1, writing: 1 });
    };
    return inCluster(3, story, seed);
  });

  test('succeeds if only one of three servers runs out of room', () =>
    inCluster(3, async ({ client, stores }) => {
      leaveRoom(stores[2] as BlobStore, 6 * frameBytes);
      const { replicas } = await client.put('a', streamOf(Buffer.alloc(20 * frameBytes)), { replicas: 3 });
      expect(replicas.toSorted()).toEqual(['n1', 'n2']);
    }));

  test('gets its third replica from the repair only when that server has room', () =>
    inCluster(3, async ({ client, stores, clock }) => {
      const full = stores[2] as BlobStore;
      const other = leaveRoom(full, frameBytes);
      await client.put('a', streamOf(Buffer.alloc(2 * frameBytes)), { replicas: 3, bytesHint: 2 * frameBytes });
      await sleep(clock, 10_000);
      expect(full.status().blobs).toBe(0);

      await other.abort();
      await sleep(clock, 10_000);
      expect(full.status().blobs).toBe(1);
    }));
});
