// An operation costs what it touches. These tests count steps.
import { expect, onTestFinished, test, vi } from 'vitest';
import { utf8 } from '../src/bytes.ts';
import type { KvLock } from '../src/index.ts';
import { SortedMap } from '../src/sorted-map.ts';
import { oneServer } from './one-server.ts';
import { apply, del, op, put, range, txn } from './support.ts';

/** Counts the keys that the store passes in its ranges. */
async function keysVisitedBy(work: () => Promise<unknown>): Promise<number> {
  const original = Reflect.get(SortedMap.prototype, 'range');
  let count = 0;
  const spy = vi.spyOn(SortedMap.prototype, 'range').mockImplementation(function* (this: SortedMap<unknown>, from, to) {
    for (const entry of original.call(this, from, to)) {
      count++;
      yield entry;
    }
  });
  await work().finally(() => spy.mockRestore());
  return count;
}

function withKeys(count: number) {
  const server = oneServer();
  for (let at = 0; at < count; at++) apply(server.machine, put(`name/${at}`, ''));
  return server;
}

test.each(['lock', 'semaphore', 'barrier'] as const)(
  'a %s does not pass over the keys of past holders',
  async (kind) => {
    const { kv, machine } = withKeys(500);
    apply(machine, del('name/', 'name0'));
    const signal = new AbortController().signal;
    const use = {
      lock: () => kv.lock('name', { signal }),
      semaphore: () => kv.semaphore('name', 2, { signal }),
      barrier: () => kv.barrier('name', 1, { signal }),
    };
    expect(await keysVisitedBy(use[kind])).toBeLessThan(10);
  },
);

test('a page at an earlier revision counts the keys without reading them', async () => {
  const { service, machine } = withKeys(500);
  apply(machine, del('name/7'));
  apply(machine, put('name/new', ''));
  apply(machine, put('name/newer', ''));
  const page = range('name/', { rangeEnd: utf8('name0'), limit: 2n, revision: 501n });
  const read = async () => expect((await service.range(page)).value).toMatchObject({ count: 500n, more: true });
  expect(await keysVisitedBy(read)).toBeLessThan(10);
});

test('a transaction that writes, and reads the first key of a small store, passes over no others', async () => {
  const { service } = withKeys(500);
  const first = op(range('name/', { rangeEnd: utf8('name0'), limit: 1n }));
  const run = () => service.execute(txn([], [first, op(put('other', ''))]), { timeoutMs: 1_000 });
  expect(await keysVisitedBy(run)).toBeLessThan(10);
});

test('a change looks only at the watches of its prefixes', () => {
  const { service, machine } = oneServer();
  let reads = 0;
  for (let at = 0; at < 500; at++) {
    const watcher = service.openWatcher({ key: utf8(`user/${at}/`), rangeEnd: utf8(`user/${at}0`) });
    const { range: own } = watcher;
    Object.defineProperty(watcher, 'range', { get: () => (reads++, own) });
  }
  apply(machine, put('user/7/name', 'ann'));
  expect(reads).toBe(1);
});

/** Three holders, and waiters that note their number when they get a permit. */
async function withWaiters(count: number) {
  const server = oneServer();
  onTestFinished(() => server.kv.close());
  const { kv, clock } = server;
  const held: KvLock[] = [];
  const served: number[] = [];
  const wait = (at: number, signal = new AbortController().signal) =>
    kv.semaphore('name', 3, { signal, ttlMs: 600_000 }).then(
      (lock) => void (held.push(lock), served.push(at)),
      (cause: { readonly code: unknown }) => cause.code,
    );
  const waits = Array.from({ length: 3 + count }, (_, at) => wait(at));
  await clock.advance(10);
  return { ...server, held, served, wait, waits };
}

test('the waiters of a semaphore share a watch, and a release wakes only the next one', async () => {
  const { service, clock, held, served } = await withWaiters(20);
  expect(service.watcherCount).toBe(3 + 1);

  const reads = vi.spyOn(service, 'range');
  for (let at = 0; at < 20; at++) {
    await held.splice(at % 3, 1)[0]?.close();
    await clock.advance(1);
    expect(held).toHaveLength(3);
  }
  expect(served).toEqual(Array.from({ length: 23 }, (_, at) => at));
  expect([reads.mock.calls.length, service.watcherCount]).toEqual([20, 3]);
});

test('the shared watch outlasts a waiter that gives up or loses its key', async () => {
  const { kv, clock, held, served, wait, waits } = await withWaiters(1);
  const stop = new AbortController();
  void wait(4, stop.signal);
  void wait(5);
  await clock.advance(10);
  stop.abort();
  const keys = (await kv.list({ prefix: 'name/' })).toSorted((a, b) => a.createdRevision - b.createdRevision);
  await kv.delete(keys[3]?.key ?? '');
  await clock.advance(10);
  expect(await waits[3]).toBe('KV_LOCK_LOST');

  await held[0]?.close();
  await clock.advance(10);
  expect(served).toEqual([0, 1, 2, 5]);
});

test('the waiters of a semaphore end when their store is closed', async () => {
  const { kv, waits } = await withWaiters(2);
  await kv.close();
  expect(await Promise.all(waits.slice(3))).toEqual(['KV_CLOSED', 'KV_CLOSED']);
});
