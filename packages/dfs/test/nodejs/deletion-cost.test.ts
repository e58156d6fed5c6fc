// A deletion checks only its own segment for garbage, so its cost does not grow with the store.
import { createWorld } from '@grp/sim';
import { expect, test } from 'vitest';
import { BlobStore } from '../../src/nodejs/store/blob-store.ts';
import type { StoreState } from '../../src/nodejs/store/store-state.ts';
import { simulatedState } from './simulated-folder.ts';
import { store } from './store-support.ts';

/** Runs a story with a store on a simulated disk. */
async function withStore<Result>(story: (opened: BlobStore, state: StoreState) => Promise<Result>): Promise<Result> {
  const world = createWorld({ seed: 1 });
  let told!: Promise<Result>;
  let isDone = false;
  world.addNode('n', (host) => {
    // In segments of this size, the removal records cause no seal, which would search all segments once.
    const state = simulatedState(host, { smallSegmentBytes: 1_048_576, logBlobBytesMax: 8_192 });
    const opened = new BlobStore(state, async () => {});
    told = opened.recover().then(() => story(opened, state));
    void told.catch(() => {}).finally(() => (isDone = true));
  });
  await world.runUntil(() => isDone);
  return told;
}

/** Counts how often the sizes of segments are read while 1,000 blobs are removed. */
function countLooks(segmentCount: number, bytes: number): Promise<number> {
  return withStore(async (opened, { segments }) => {
    const blobs = await Promise.all(Array.from({ length: 1_000 }, () => store(opened, bytes, { isBuffered: false })));
    // Further blobs keep the share of garbage too low for a rewrite.
    await Promise.all(Array.from({ length: 100 }, () => store(opened, 4_000, { isBuffered: false })));
    // These stand for full segments. Nothing reads their files, because they have no garbage.
    for (let number = 1_000_000; number < 1_000_000 + segmentCount; number++) {
      Object.assign(segments.add({ number, salt: 0 }), { isSealed: true, totalBytes: 1_000, liveBytes: 1_000 });
    }
    let looks = 0;
    for (const segment of segments.all()) {
      let { liveBytes } = segment;
      const get = (): number => {
        looks++;
        return liveBytes;
      };
      const set = (value: number): void => {
        liveBytes = value;
      };
      Object.defineProperty(segment, 'liveBytes', { get, set });
    }
    await Promise.all(blobs.map((blob) => opened.remove(blob)));
    expect(opened.status().blobs).toBe(100);
    return looks;
  });
}

test.each([
  { what: 'small blobs', bytes: 10 },
  { what: 'blobs with files of their own', bytes: 8_193 },
])('deleting 1,000 $what costs at most twice as much among 8,000 segments as among 400', async ({ bytes }) => {
  const few = await countLooks(400, bytes);
  expect(few).toBeGreaterThan(1_000);
  expect(await countLooks(8_000, bytes)).toBeLessThanOrEqual(2 * few);
});

test('the deletion that makes a segment due starts its rewrite without waiting for a measurement', () =>
  withStore(async (opened, { space }) => {
    const blobs: string[] = [];
    while (blobs.length < 160) blobs.push(await store(opened, 8_192, { isBuffered: false }));
    space.refresh = () => {};
    // A segment has 85 of them, and is rewritten when 45 % of it is garbage.
    for (const [index, blob] of blobs.slice(0, 39).entries()) {
      await opened.remove(blob);
      await opened.settled();
      expect(opened.status().compactions).toBe(index < 38 ? 0 : 1);
    }
  }));
