// What the blob store finds at its next start after a crash, a failed fsync or a full disk. Each test builds one such
// situation on a simulated disk.
import { createWorld } from '@grp/sim';
import { expect, test } from 'vitest';
import type { BlobStore } from '../../src/nodejs/store/blob-store.ts';
import type { StoreFolder } from '../../src/nodejs/store/files.ts';
import { openSimulated } from './simulated-folder.ts';
import { isIntact, store } from './store-support.ts';

const noSpace = Object.assign(new Error('no space'), { code: 'ENOSPC' });

/** A store on a simulated disk, which a test can crash and start again. */
function storeWorld(through?: (folder: StoreFolder) => StoreFolder) {
  const world = createWorld<BlobStore>({ seed: 1 });
  world.addNode('n', (host) => openSimulated(host, through));
  const started = async (): Promise<BlobStore> => {
    await world.runUntil(() => world.everyNode(() => true));
    return world.node('n');
  };
  return {
    world,
    started,
    restart: (kind: 'process' | 'host'): Promise<BlobStore> => {
      world.crash('n', kind);
      world.disk('n').setFaults({});
      world.restart('n');
      return started();
    },
    finish: async <Result>(work: Promise<Result>): Promise<Result> => {
      let isDone = false;
      const [result] = await Promise.all([work.finally(() => (isDone = true)), world.runUntil(() => isDone)]);
      return result;
    },
  };
}

/** Lets a test decide what happens to each write that appends a record of this blob. */
function interceptWrites(blob: string, intercept: (write: () => Promise<void>) => Promise<void>) {
  return (folder: StoreFolder): StoreFolder => ({
    ...folder,
    async open(name, how) {
      const file = await folder.open(name, how);
      if (how === 'existing') return file;
      const write = file.write.bind(file);
      file.write = (parts, offset) =>
        Buffer.concat(parts).includes(blob, 0, 'hex') ? intercept(() => write(parts, offset)) : write(parts, offset);
      return file;
    },
  });
}

/** Runs `step` before each overwrite of an earlier run's segment, or before the fsync that follows one. */
function beforeOverwrite(call: 'write' | 'sync', step: () => void) {
  return (folder: StoreFolder): StoreFolder => ({
    ...folder,
    async open(name, how) {
      const file = await folder.open(name, how);
      if (how !== 'existing') return file;
      const [write, sync] = [file.write.bind(file), file.sync.bind(file)];
      let isWritten = false;
      file.write = async (parts, offset) => {
        if (call === 'write') step();
        isWritten = true;
        return write(parts, offset);
      };
      file.sync = async () => {
        if (call === 'sync' && isWritten) step();
        return sync();
      };
      return file;
    },
  });
}

test('a blob that is removed while it is copied stays away, even if the disk is full at that moment', async () => {
  const blob = 'ab'.repeat(16);
  /** What happens before each of the next writes of a record of the blob. */
  const steps: (() => unknown)[] = [];
  const through = interceptWrites(blob, async (write) => {
    await steps.shift()?.();
    return write();
  });
  const { started, restart, finish } = storeWorld(through);
  const opened = await started();
  const churn = async (count: number, bytes: number, beforeRemoval = () => {}): Promise<void> => {
    const blobs: string[] = [];
    while (blobs.length < count) blobs.push(await store(opened, bytes));
    beforeRemoval();
    await Promise.all(blobs.map((one) => opened.remove(one)));
    await opened.settled();
  };
  const story = async (): Promise<void> => {
    await store(opened, 20_000, { blob });
    const [copy, removal, removalOfCopy] = [() => opened.remove(blob), () => {}, () => Promise.reject(noSpace)];
    await churn(50, 20_000, () => steps.push(copy, removal, removalOfCopy));
    // Keeps the segment of the copy in use, and has the segment of the first removal rewritten.
    for (let kept = 0; kept < 20; kept++) await store(opened, 20_000);
    for (let round = 0; round < 3; round++) await churn(50, 3_000);
    await opened.close();
  };
  await finish(story());
  expect(steps).toEqual([]);
  expect((await restart('process')).has(blob)).toBe(false);
});

// Found by seed 460 of `dfs-store`.
test.each([300, 20_000])(
  'a blob of %i bytes found at startup survives a power failure, even if the process had died in a failed sync',
  async (bytes) => {
    const blob = 'ab'.repeat(16);
    let hasFailed = false;
    const { world, started, restart, finish } = storeWorld((folder) => ({
      ...folder,
      async open(name, how) {
        const file = await folder.open(name, how);
        const sync = file.sync.bind(file);
        // The store never hears of the failure.
        file.sync = () => sync().catch(() => new Promise(() => (hasFailed = true)));
        return file;
      },
    }));
    const first = await started();
    world.disk('n').setFaults({ syncError: 1 });
    void store(first, bytes, { blob });
    await world.runUntil(() => hasFailed);

    expect((await restart('process')).has(blob)).toBe(true);
    expect(await finish(isIntact(await restart('host'), blob, bytes))).toBe(true);
  },
);

test('a start overwrites only the segments that were open when the last run ended', async () => {
  const rewritten = new Set<string>();
  const { world, started, restart, finish } = storeWorld((folder) => ({
    ...folder,
    async open(name, how) {
      const file = await folder.open(name, how);
      const write = file.write.bind(file);
      if (how === 'existing') file.write = (parts, offset) => (rewritten.add(name), write(parts, offset));
      return file;
    },
  }));
  const segments = () =>
    world
      .disk('n')
      .files()
      .filter((name) => name.endsWith('.log'));
  const first = await started();
  // This fills and seals the first segment for small blobs, and begins a second.
  for (let count = 0; count < 30; count++) await finish(store(first, 3_000));
  await finish(store(first, 20_000));
  const [_sealed, ...open] = segments();
  expect(open).toHaveLength(2);

  await restart('process');
  expect([...rewritten]).toEqual(open);

  rewritten.clear();
  const third = await restart('process');
  expect(open.filter((name) => rewritten.has(name))).toEqual([]);

  await finish(store(third, 3_000));
  await finish(third.close());
  expect(world.disk('n').files()).toEqual(segments());
  rewritten.clear();
  await restart('process');
  expect([...rewritten]).toEqual([]);
});

test.each(['write', 'sync'] as const)(
  'a store starts although a full file system refuses the %s of an overwrite, and tries again next time',
  async (call) => {
    let isFull = true;
    let overwrites = 0;
    const { world, started, restart, finish } = storeWorld(
      beforeOverwrite(call, () => {
        if (isFull) throw noSpace;
        overwrites++;
      }),
    );
    const markers = () =>
      world
        .disk('n')
        .files()
        .filter((name) => name.startsWith('doubtful-'));
    const blob = await finish(store(await started(), 20_000));
    expect(await finish(isIntact(await restart('process'), blob, 20_000))).toBe(true);
    // Segment 2 has the blob. Segment 1 was empty and is gone, and 3 and 4 are the new current ones.
    expect(markers()).toEqual(['doubtful-2', 'doubtful-3', 'doubtful-4']);

    isFull = false;
    await restart('process');
    expect(overwrites).toBeGreaterThan(0);
    expect(markers()).not.toContain('doubtful-2');
  },
);

test('a store does not start if the disk fails while it overwrites a segment', async () => {
  const { started, restart, finish } = storeWorld(
    beforeOverwrite('write', () => {
      throw Object.assign(new Error('the disk is broken'), { code: 'EIO' });
    }),
  );
  await finish(store(await started(), 20_000));
  await expect(restart('process')).rejects.toThrow('the disk is broken');
});

test.each([
  { what: 'the process is killed before the fsync', hasSyncFailed: false, hasMarkers: true },
  { what: 'a release before 0.9.0 is killed before the fsync', hasSyncFailed: false, hasMarkers: false },
  { what: 'the fsync fails', hasSyncFailed: true, hasMarkers: true },
  { what: 'the fsync fails and the next run is killed', hasSyncFailed: true, hasMarkers: true, kills: 1 },
])(
  'a blob that a compaction has copied survives on a full copy-on-write file system when $what',
  async ({ hasSyncFailed, hasMarkers, kills = 0 }) => {
    const blob = 'ab'.repeat(16);
    let onWrite = (write: () => Promise<void>): Promise<void> => write();
    const intercepted = interceptWrites(blob, (write) => onWrite(write));
    const full = beforeOverwrite('write', () => {
      throw noSpace;
    });
    const { world, started, restart, finish } = storeWorld((folder) => ({
      ...full(intercepted(folder)),
      list: async (below) => (await folder.list(below)).filter((name) => hasMarkers || !name.startsWith('doubtful-')),
    }));
    const first = await started();
    await finish(store(first, 20_000, { blob }));
    const filler = await finish(store(first, 60_000));
    await finish(first.close());
    const original = world.disk('n').files()[1];
    expect(original).toMatch(/^0+2-.*\.log$/);

    // Removing the filler starts a compaction, whose copy of the blob gets no further than the page cache.
    const second = await restart('host');
    // These blobs keep the segment of that copy from being compacted.
    for (let count = 0; count < 4; count++) await finish(store(second, 60_000));
    let isCopied = false;
    onWrite = async (writeCopy) => {
      onWrite = (write) => write();
      await writeCopy();
      isCopied = true;
      if (hasSyncFailed) world.disk('n').setFaults({ syncError: 1 });
      else await new Promise(() => {});
    };
    await finish(second.remove(filler));
    await world.runUntil(() => (hasSyncFailed ? second.status().failure !== undefined : isCopied));

    // The next run finishes the compaction, and deletes the segment with the original.
    const third = await restart('process');
    await finish(third.settled());
    expect(world.disk('n').files()).not.toContain(original);

    for (let count = 0; count < kills; count++) await finish((await restart('process')).settled());
    expect(await finish(isIntact(await restart('host'), blob, 20_000))).toBe(true);
  },
);

test('a good copy wins over an earlier, torn copy, even if there is no space to overwrite its segment', async () => {
  const [blob, next] = ['ab'.repeat(16), 'cd'.repeat(16)];
  let [isTearing, isTorn, isFull] = [false, false, false];
  const full = beforeOverwrite('write', () => {
    if (isFull) throw noSpace;
  });
  // A power failure leaves the copy of `blob` without one of its sectors, but the copy of `next` complete.
  const tearing = (folder: StoreFolder): StoreFolder => ({
    ...folder,
    async open(name, how) {
      const file = await folder.open(name, how);
      const write = file.write.bind(file);
      file.write = async (parts, offset) => {
        if (!isTearing) return write(parts, offset);
        const bytes = Buffer.concat(parts);
        const at = bytes.indexOf(blob, 0, 'hex');
        if (at >= 0) bytes.fill(0, at + 8_192, at + 8_192 + 512);
        await write([bytes], offset);
        if (!bytes.includes(next, 0, 'hex')) return;
        await file.sync();
        await new Promise(() => (isTorn = true));
      };
      return file;
    },
  });
  const { world, started, restart, finish } = storeWorld((folder) => full(tearing(folder)));
  const first = await started();
  await finish(store(first, 10_000, { blob }));
  await finish(store(first, 10_000, { blob: next }));
  const filler = await finish(store(first, 60_000));
  await finish(first.close());

  const second = await restart('host');
  // These blobs keep the segment of the torn copy from being compacted.
  for (let count = 0; count < 4; count++) await finish(store(second, 60_000));
  isTearing = true;
  await finish(second.remove(filler));
  await world.runUntil(() => isTorn);
  isTearing = false;

  // The third run copies the blob again, and deletes the original.
  await finish((await restart('host')).settled());

  isFull = true;
  const fourth = await restart('process');
  await finish(fourth.settled());
  expect(await finish(isIntact(fourth, blob, 10_000))).toBe(true);
});

test('a store does not start if a full disk refuses to sync the records that a crash has left', async () => {
  const { started, restart, finish } = storeWorld((folder) => ({
    ...folder,
    async open(name, how) {
      const file = await folder.open(name, how);
      if (how === 'existing') file.sync = () => Promise.reject(noSpace);
      return file;
    },
  }));
  await finish(store(await started(), 20_000));
  await expect(restart('process')).rejects.toThrow('no space');
});

test('a segment keeps its marker if a full disk refuses the seal', async () => {
  const { world, started, finish } = storeWorld();
  const opened = await started();
  await finish(store(opened, 20_000));
  world.disk('n').setFaults({ full: true });
  await finish(opened.close());
  expect(world.disk('n').files()).toContain('doubtful-2');
});

test('a store that cannot create a marker goes on in its current segment, and leaves no other behind', async () => {
  let hasInodes = true;
  const { world, started, finish } = storeWorld((folder) => ({
    ...folder,
    open: (name, how) => (hasInodes || name.endsWith('.log') ? folder.open(name, how) : Promise.reject(noSpace)),
  }));
  const opened = await started();
  const files = world.disk('n').files();
  hasInodes = false;
  for (let count = 0; count < 30; count++) await finish(store(opened, 3_000));
  await world.run(100);
  expect(world.disk('n').files()).toEqual(files);
});

test('a removed blob stays away when the compaction finds its removal record behind a gap', async () => {
  const lost = 'ab'.repeat(16);
  // A power failure leaves a gap if a later write has reached the disk, but an earlier one has not.
  const { started, restart, finish } = storeWorld(interceptWrites(lost, async () => {}));
  const first = await started();
  const blob = await finish(store(first, 20_000));
  // This blob keeps the segment with the original record from being compacted.
  await finish(store(first, 60_000));
  await finish(store(first, 3_000, { blob: lost }));
  await finish(first.remove(blob));
  const filler = await finish(store(first, 4_000));

  const second = await restart('host');
  expect(second.has(lost)).toBe(false);
  await finish(second.remove(filler));
  await finish(second.settled());
  expect(second.status().compactions).toBe(1);

  expect((await restart('host')).has(blob)).toBe(false);
});

test('a store starts on a full disk, although a crash has left a copy that needs a removal record', async () => {
  const blob = 'ab'.repeat(16);
  let onWrite = (write: () => Promise<void>): Promise<void> => write();
  const { started, restart, finish } = storeWorld(interceptWrites(blob, (write) => onWrite(write)));
  const first = await started();
  await finish(store(first, 20_000, { blob }));
  const filler = await finish(store(first, 60_000));
  await finish(first.close());

  // Removing the filler starts a compaction. The blob is removed while it is being copied, and then the disk fills up.
  const second = await restart('host');
  let refusals = 0;
  onWrite = async (writeCopy) => {
    onWrite = (write) => write();
    await second.remove(blob);
    await writeCopy();
    onWrite = () => (refusals++, Promise.reject(noSpace));
  };
  await finish(second.remove(filler));
  await finish(second.settled());
  expect(refusals).toBeGreaterThan(0);

  refusals = 0;
  const third = await restart('host');
  expect(refusals).toBeGreaterThan(0);
  expect(third.has(blob)).toBe(false);
});
