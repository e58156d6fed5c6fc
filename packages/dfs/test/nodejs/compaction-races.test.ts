// A blob is written again or removed at each step of the compaction that copies it, on a simulated disk.
import { createWorld } from '@grp/sim';
import { expect, test } from 'vitest';
import type { BlobStore } from '../../src/nodejs/store/blob-store.ts';
import type { StoreFolder } from '../../src/nodejs/store/files.ts';
import { openSimulated } from './simulated-folder.ts';
import { isIntact, store } from './store-support.ts';

const blob = 'ab'.repeat(16);
const filler = 'cd'.repeat(16);
const bytes = 300;

type Change = (opened: BlobStore) => Promise<unknown>;

const write: Change = (opened) => store(opened, bytes, { blob, epoch: 2, isBuffered: false });
/** The order is older than that of `write`. */
const removeOld: Change = (opened) => opened.remove(blob, 1);
const removeAny: Change = (opened) => opened.remove(blob);

/** Calls `onStep` before each call of the disk. */
function stepwise(folder: StoreFolder, onStep: () => void): StoreFolder {
  const step =
    <Given extends unknown[], Result>(call: (...given: Given) => Result) =>
    (...given: Given): Result => {
      onStep();
      return call(...given);
    };
  return {
    ...folder,
    remove: step(folder.remove.bind(folder)),
    sync: step(folder.sync.bind(folder)),
    async open(name, how) {
      const file = await folder.open(name, how);
      const [read, written, sync] = [file.read.bind(file), file.write.bind(file), file.sync.bind(file)];
      return Object.assign(file, { read: step(read), write: step(written), sync: step(sync) });
    },
  };
}

/**
 * Begins each change at its step of the compaction. Returns whether the blob is there before and after a power failure.
 * Undefined: there were fewer steps.
 */
async function race(changes: readonly (readonly [step: number, change: Change])[]) {
  let onStep = (): void => {};
  const world = createWorld<BlobStore>({ seed: 1 });
  const run = async <Result>(story: (opened: BlobStore) => Promise<Result>): Promise<Result> => {
    await world.runUntil(() => world.everyNode(() => true));
    let isDone = false;
    const reported = story(world.node('n')).finally(() => (isDone = true));
    await Promise.all([reported, world.runUntil(() => isDone)]);
    onStep = () => {};
    world.crash('n', 'host');
    world.restart('n');
    return reported;
  };
  const isThere = async (opened: BlobStore): Promise<boolean> => opened.has(blob) && isIntact(opened, blob, bytes);

  world.addNode('n', (host) => openSimulated(host, (folder) => stepwise(folder, () => onStep())));
  await run(async (opened) => {
    await store(opened, bytes, { blob, isBuffered: false });
    await store(opened, 4_000, { blob: filler, isBuffered: false });
  });

  const begun: Promise<unknown>[] = [];
  const before = await run(async (opened) => {
    let count = 0;
    await opened.remove(filler);
    onStep = () => {
      const step = count++;
      for (const [at, change] of changes) if (at === step) begun.push(Promise.resolve(opened).then(change));
    };
    await opened.settled();
    onStep = () => {};
    await Promise.all(begun);
    expect(opened.status().compactions).toBeGreaterThan(0);
    return isThere(opened);
  });
  return begun.length < changes.length ? undefined : { before, after: await run(isThere) };
}

test.each([
  { what: 'removed and written again', first: removeOld, second: write, isKept: true },
  { what: 'written again and removed by an old order', first: write, second: removeOld, isKept: true },
  // The removal may overtake the write.
  { what: 'written again and removed', first: write, second: removeAny, isKept: undefined },
])('a blob that is $what during a compaction is the same after a restart', async ({ first, second, isKept }) => {
  let step = 0;
  for (let isReached = true; isReached; step++) {
    for (const gap of [2, 1]) {
      const found = await race([
        [step, first],
        [step + gap, second],
      ]);
      isReached = found !== undefined;
      if (found === undefined) continue;
      const wanted = isKept ?? found.before;
      expect(found, `steps ${step} and ${step + gap}`).toEqual({ before: wanted, after: wanted });
    }
  }
  expect(step).toBeGreaterThan(6);
});
