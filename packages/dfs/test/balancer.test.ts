// How fast the balancer moves replicas, how many it moves, what it gives way to, and what the status says meanwhile.
import { isLong } from '@grp/testkit/long';
import { describe, expect, test } from 'vitest';
import { ImitatedStore } from './imitated-store.ts';

const hourMs = 3_600_000;

/** Runs until the status names no more moves, and checks that none follows. Returns the time until then. */
function untilLevel(store: ImitatedStore): number {
  let ms = 0;
  while (store.master.status().movesRemaining !== undefined && ms < 120_000) ms += store.run(20);
  const { length } = store.copies;
  store.run(5_000);
  expect(store.copies).toHaveLength(length);
  expect(store.master.status()).toMatchObject({ idle: true, copying: 0, deletionsPending: 0 });
  return ms;
}

describe('a new server', () => {
  /** The time from the first copy until a new server holds half of all bytes. */
  function fillMs(store: ImitatedStore): number {
    const added = store.add();
    store.run(hourMs, () => store.copies.length > 0);
    return store.run(hourMs, () => store.heldBytes(added) >= store.log.meta.state.bytes / 2);
  }

  test.each([
    { files: 400, bytes: 200_000 },
    ...(isLong ? [{ files: 4_000, bytes: 200_000 }] : []),
    { files: isLong ? 4_000 : 1_000, bytes: 4_096 },
    { files: 16, bytes: 67_108_864 },
  ])('is filled at least half as fast as a replaced one, with $files files of $bytes bytes', (size) => {
    const [grown, repaired] = [new ImitatedStore({ servers: 3, ...size }), new ImitatedStore({ servers: 3, ...size })];
    repaired.crash('n1');
    repaired.run(4_000);
    expect(fillMs(grown)).toBeLessThanOrEqual(2 * fillMs(repaired));
  });

  test.each([3, 12])('beside %i others gets its share, and no replica moves anywhere else', (servers) => {
    const files = isLong ? 3_000 : 1_000;
    const store = new ImitatedStore({ servers, files });
    untilLevel(store);
    store.copies.length = 0;
    const added = store.add();
    untilLevel(store);

    expect(store.spread()).toBeLessThanOrEqual(0.1);
    expect(store.copies.filter(({ to }) => to.id !== added)).toEqual([]);
    expect(store.copies.length).toBeLessThanOrEqual((3 * files) / (servers + 1));
  });

  test('is filled without delay although the fullest servers may give it nothing, because of their zones', () => {
    const store = new ImitatedStore({ servers: 'aaabbcc', files: 2_000 });
    untilLevel(store);
    const added = store.add('a');
    // Its 100 MB take one second, and the next check is due within another.
    expect(untilLevel(store)).toBeLessThan(2_500);
    expect(store.spread(['n1', 'n2', 'n3', added])).toBeLessThan(0.2);
  });

  test('keeps a tenth of a small disk free, although it could be filled between two heartbeats', () => {
    const store = new ImitatedStore({ servers: 3, files: 2_000 });
    const added = store.add('a', 50e6);
    untilLevel(store);
    expect(store.heldBytes(added)).toBe(45e6);
  });

  test('that takes no copy does not keep another one empty', () => {
    const store = new ImitatedStore({ servers: 3, files: 1_000 });
    store.unreachable.add(store.add());
    const added = store.add();
    store.run(5_000);
    expect(store.spread(['n1', 'n2', 'n3', added])).toBeLessThanOrEqual(0.1);
    expect(store.master.status().movesRemaining).toBeGreaterThan(0);
  });
});

describe('the balancer', () => {
  test('respects repairBytesPerSecond', () => {
    const settings = { repairBytesPerSecond: 10e6, repairBurstBytes: 1e6 };
    const store = new ImitatedStore({ servers: 3, files: 2_000, settings });
    const added = store.add();
    store.run(hourMs, () => store.copies.length > 0);
    store.run(10_000);
    expect(store.heldBytes(added)).toBeGreaterThan(90e6);
    expect(store.heldBytes(added)).toBeLessThanOrEqual(101.2e6);
  });

  test('starts no move while missing replicas are copied, and continues afterwards', () => {
    // Several pages of small files: between two of them, no copy of the repair is in progress.
    const store = new ImitatedStore({ servers: 3, files: 4_000, bytes: 4_096, settings: { graceMs: 0 } });
    const added = [store.add(), store.add()];
    store.run(hourMs, () => store.copies.length > 200);
    store.crash('n1');
    const { blobs } = store.log.meta.state;
    store.run(hourMs, () => blobs.deficientCount > 0);
    store.run(20);

    let checked = store.copies.length;
    store.run(hourMs, () => {
      for (const { blob } of store.copies.slice(checked)) expect(blobs.get(blob)?.holders).toHaveLength(2);
      checked = store.copies.length;
      expect(store.master.status().movesRemaining).toBeUndefined();
      return blobs.deficientCount < 200;
    });
    store.run(3_000);
    expect(store.spread(['n2', 'n3', ...added])).toBeLessThanOrEqual(0.1);
  });

  test('works although the repair of one file fails again and again at its only source', () => {
    const store = new ImitatedStore({ servers: 3, files: 1_000 });
    store.put(1, 1_000, 1);
    const { blob } = [...store.log.meta.state.blobs.values()].find(({ replicas }) => replicas === 1)!;
    store.undeliverable.add(blob);
    store.log.do({ kind: 'set-replicas', replicas: 2, blobs: [blob] });
    store.run(4_000);
    store.add();
    store.run(10_000);
    expect(store.spread()).toBeLessThanOrEqual(0.1);

    store.undeliverable.clear();
    store.run(3_000);
    expect(store.master.status()).toMatchObject({ idle: true, underReplicated: 0 });
  });

  test('moves nothing between level servers, nor a file that would only make another server the fullest', () => {
    for (const store of [
      new ImitatedStore({ servers: 4, files: 4_000 }),
      new ImitatedStore({ servers: 3, files: 1 }),
    ]) {
      if (store.log.meta.state.blobs.size === 1) store.add();
      expect([untilLevel(store), store.copies]).toEqual([0, []]);
    }
  });
});

describe('the status', () => {
  test('is idle and counts down the moves at every step, from the join to the last deletion', () => {
    const store = new ImitatedStore({ servers: 3, files: 600 });
    store.add();
    const first = store.master.status().movesRemaining ?? 0;
    store.run(10_000, () => {
      const { idle, overReplicated, movesRemaining = 0, copying, deletionsPending } = store.master.status();
      expect([idle, overReplicated]).toEqual([true, undefined]);
      expect(movesRemaining).toBeGreaterThanOrEqual(copying + deletionsPending);
      return movesRemaining === 0;
    });
    expect(untilLevel(store)).toBe(0);
    expect(first / store.copies.length).toBeCloseTo(1, 1);
  });

  test('names no moves while a repair waits for repairBytesPerSecond', () => {
    const settings = { repairBytesPerSecond: 5e6, repairBurstBytes: 1e6, graceMs: 0 };
    const store = new ImitatedStore({ servers: 3, files: 100, bytes: 2e6, settings });
    store.crash('n1');
    store.run(4_000);
    store.add();
    store.run(5_000, () => {
      expect(store.master.status().movesRemaining).toBeUndefined();
      return false;
    });
    expect(store.master.status().underReplicated).toBeGreaterThan(0);
  });

  test.each(['deletion', 'surplus replica'])('is not idle while a %s that is no move waits', (what) => {
    const store = new ImitatedStore({ servers: 3, files: 600 });
    store.add();
    store.run(hourMs, () => store.copies.length > 100);
    const { blob, name } = [...store.log.meta.state.blobs.values()].findLast(
      (one) => !store.copies.some((copy) => copy.blob === one.blob),
    )!;
    if (what === 'deletion') store.log.do({ kind: 'remove', name, requestId: 'erase', at: 1, erase: 0 });
    else store.log.do({ kind: 'set-replicas', replicas: 2, blobs: [blob] });

    expect(store.master.status().idle).toBe(false);
    expect(store.run(hourMs, () => store.master.status().idle)).toBeLessThan(200);
    expect(store.master.status().movesRemaining).toBeGreaterThan(0);
  });
});
