// The clients of `memoryKv`, under the default fake timers of Vitest.
import { recordingLogger } from '@grp/testkit/recording-logger';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { memoryKv, type MemoryKv } from '../src/testing.ts';

let store: MemoryKv;
beforeEach(() => {
  vi.useFakeTimers();
  store = memoryKv();
});
afterEach(async () => {
  const closing = store.close();
  await vi.advanceTimersByTimeAsync(3_000);
  await closing;
  vi.useRealTimers();
});

const advance = (ms: number): Promise<unknown> => vi.advanceTimersByTimeAsync(ms);
const valueOf = async (key: string): Promise<string | undefined> => (await store.get(key))?.value;

/** Follows a call. Its `state` is `waiting`, `done` or the code of its error. */
function follow(call: Promise<unknown>): { state: string } {
  const followed = { state: 'waiting' };
  call.then(
    () => (followed.state = 'done'),
    (error: { code: string }) => (followed.state = error.code),
  );
  return followed;
}

test('clients share the store, and their calls need no time to pass', async () => {
  const [a, b] = [store.connect(), store.connect()];
  for (let round = 0; round < 500; round++) {
    await Promise.all([a.put('a', String(round)), b.put('b', '')]);
    await a.put('c', '');
    expect((await b.get('a'))?.value).toBe(String(round));
  }
  await expect(a.renewLease(1n)).rejects.toMatchObject({ code: 'KV_LEASE_NOT_FOUND' });
});

test('a holder that is cut off loses its lock before the next gets it, and its late write is refused', async () => {
  const [a, b] = [store.connect(), store.connect()];
  const lock = await a.lock('doc', { ttlMs: 5_000 });
  a.cut();
  const late = a.txn({ if: [lock.condition], do: [{ put: 'text', value: 'stale' }] });
  const next = b.lock('doc').then(({ token }) => ({ token, hadAborted: lock.signal.aborted }));
  await advance(6_000);
  expect(await next).toEqual({ token: expect.toSatisfy((token: number) => token > lock.token), hadAborted: true });
  a.heal();
  expect((await late).succeeded).toBe(false);
});

test('a holder keeps its lock through a short cut', async () => {
  const a = store.connect();
  const lock = await a.lock('doc');
  a.cut();
  await advance(5_000);
  a.heal();
  await advance(60_000);
  expect(lock.signal.aborted).toBe(false);
});

test.each([
  [undefined, undefined],
  ['responses', 'v'],
] as const)('after cut(%s), a write fails at its timeout, and the key has the value %s', async (what, value) => {
  const a = store.connect();
  a.cut(what);
  const put = follow(a.put('k', 'v'));
  await advance(9_900);
  expect(put.state).toBe('waiting');
  await advance(200);
  expect(put.state).toBe('KV_UNAVAILABLE');
  a.heal();
  await advance(1_000);
  expect(await valueOf('k')).toBe(value);
});

test.each([undefined, 'responses'] as const)('writes wait through cut(%s), and take effect once', async (what) => {
  const a = store.connect();
  a.cut(what);
  const puts = Promise.all(['1', '2', '3'].map((value) => a.put('k', value)));
  await advance(5_000);
  a.heal();
  await puts;
  expect(await store.get('k')).toMatchObject({ value: '3', version: 3 });
});

test('a second cut replaces the first', async () => {
  const a = store.connect();
  a.cut();
  const put = follow(a.put('k', 'v'));
  a.cut();
  await advance(100);
  expect(await valueOf('k')).toBeUndefined();
  a.cut('responses');
  await advance(100);
  expect([put.state, await valueOf('k')]).toEqual(['waiting', 'v']);
});

test.each([undefined, 'responses'] as const)('no result or error passes cut(%s)', async (what) => {
  const [a, b] = [store.connect({ timeoutMs: 500 }), store.connect()];
  a.cut(what);
  const calls = [a.get('k'), a.get('k', { local: true }), a.leases(), a.members(), a.revokeLease(1n)].map(follow);
  await advance(600);
  expect(new Set(calls.map(({ state }) => state))).toEqual(new Set(['KV_UNAVAILABLE']));
  expect(await b.members()).toEqual([]);
});

test("a call's own timeout and signal end its wait, and it then has no effect", async () => {
  const a = store.connect();
  const stop = new AbortController();
  a.cut();
  const calls = [a.put('k', 'v', { timeoutMs: 100 }), a.put('k', 'v', { signal: stop.signal })].map(follow);
  stop.abort({ code: 'STOPPED' });
  await advance(200);
  expect(calls).toEqual([{ state: 'KV_UNAVAILABLE' }, { state: 'STOPPED' }]);
  a.heal();
  await advance(100);
  expect(await valueOf('k')).toBeUndefined();
});

test.each([undefined, 'responses'] as const)('a watch is silent during cut(%s), and misses nothing', async (what) => {
  const a = store.connect();
  const seen: unknown[] = [];
  const watch = follow(
    (async () => {
      for await (const { changes } of a.watch('k')) {
        seen.push(...changes.map((one) => 'entry' in one && one.entry.value));
      }
    })(),
  );
  await advance(1);
  a.cut(what);
  for (const value of ['1', '2', '3']) await store.put('k', value);
  await advance(60_000);
  expect(seen).toEqual([]);
  a.heal();
  await advance(1);
  expect([seen, watch.state]).toEqual([['1', '2', '3'], 'waiting']);

  a.cut(what);
  await store.put('k', '4');
  a.crash();
  await advance(1);
  expect([seen.length, watch.state]).toEqual([3, 'done']);
});

test('a watch from a compacted revision fails once its error can pass', async () => {
  const a = store.connect();
  const fromRevision = await store.put('k', '1');
  await store.put('k', '2');
  await store.compact(await store.put('k', '3'));
  a.cut('responses');
  const watch = follow(a.watch('k', { fromRevision }).next());
  await advance(100);
  expect(watch.state).toBe('waiting');
  a.heal();
  await advance(1);
  expect(watch.state).toBe('KV_COMPACTED');
});

test('a crash releases nothing, and ends the calls and signals of that client only', async () => {
  const [a, b] = [store.connect(), store.connect()];
  const [lock, other] = [await a.lock('doc'), await b.lock('other')];
  const waiting = follow(a.lock('other'));
  await advance(200);
  a.crash();
  a.heal();
  await lock.release();
  await expect(a.put('k', 'v')).rejects.toMatchObject({ code: 'KV_CLOSED' });
  await advance(9_000);
  expect([lock.signal.aborted, other.signal.aborted, waiting.state]).toEqual([true, false, 'KV_CLOSED']);
  expect(await store.leases()).toHaveLength(3);
  await expect(b.lock('doc', { waitMs: 0 })).rejects.toMatchObject({ code: 'KV_LOCK_TAKEN' });
  await advance(2_000);
  await b.lock('doc', { waitMs: 0 });
  expect(await a.closed).toBeUndefined();
});

test('a release during a cut is logged, and repeated after it', async () => {
  const logger = recordingLogger();
  const a = store.connect({ logger });
  const lock = await a.lock('doc', { ttlMs: 60_000 });
  a.cut();
  void lock.release();
  await advance(3_000);
  a.heal();
  await advance(3_000);
  expect(logger.lines).toMatchObject([{ event: 'kv.release-failed' }]);
  expect(await store.leases()).toEqual([]);
});

test('closing a client leaves the store open, and closing the store ends its clients and their timers', async () => {
  const [a, b] = [store.connect(), store.connect()];
  await a.close();
  const lock = await b.lock('doc');
  b.cut();
  const put = follow(b.put('k', 'v'));
  await store.close();
  await b.closed;
  await advance(1);
  expect([put.state, lock.signal.aborted, vi.getTimerCount()]).toEqual(['KV_CLOSED', true, 0]);
  expect(() => store.connect()).toThrow(expect.objectContaining({ code: 'KV_CLOSED' }));
});

test('an unknown option or kind of cut is refused', () => {
  expect(() => store.connect({ servers: [] } as never)).toThrow(/servers/);
  expect(() => store.connect().cut('requests' as never)).toThrow(/responses/);
});
