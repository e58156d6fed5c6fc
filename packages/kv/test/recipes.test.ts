import { once } from 'node:events';
import { expect, test } from 'vitest';
import { sleep } from '@grp/core/internal';
import { kvError } from '../src/errors.ts';
import type { Kv, KvLock, LeaderContext } from '../src/index.ts';
import { Group } from './group.ts';

const ttlMs = 5_000;

function start(seed: number): { readonly group: Group; readonly kvs: readonly Kv[] } {
  const group = new Group({ seed });
  return { group, kvs: group.names.map((name) => group.world.node(name).kv) };
}

/** Lets virtual time pass until the promise has settled. */
async function settled<Value>({ world }: Group, promise: Promise<Value>, withinMs = 60_000): Promise<Value> {
  let isOver = false;
  const end = (): void => void (isOver = true);
  promise.then(end, end);
  await world.runUntil(() => isOver, { withinMs });
  return promise;
}

function lostAt({ world }: Group, lock: KvLock): { at: number } {
  const noted = { at: Infinity };
  lock.signal.addEventListener('abort', () => (noted.at = world.now));
  return noted;
}

test('a holder that is cut off hears that the lock is lost before another has it', async () => {
  const { group, kvs } = start(1);
  const [a, b] = kvs as [Kv, Kv];
  const lock = await settled(group, a.lock('job', { ttlMs }));
  const lost = lostAt(group, lock);
  group.cut('a');
  const next = await settled(group, b.lock('job', { ttlMs }));
  expect(lost.at).toBeLessThan(group.world.now);
  expect(lock.isHeld).toBe(false);
  expect(next.token).toBeGreaterThan(lock.token);
});

test('a holder that stood still longer than its lease knows at once, and what it still writes is refused', async () => {
  const { group, kvs } = start(2);
  const [a, b] = kvs as [Kv, Kv];
  const lock = await settled(group, a.lock('job', { ttlMs }));
  group.world.pause('a');
  group.elect();
  const next = await settled(group, b.lock('job', { ttlMs }));
  const steps = [{ put: 'result', value: 'late' }];
  group.world.resume('a');
  expect(lock.isHeld).toBe(false);
  expect(() => lock.check()).toThrow(expect.objectContaining({ code: 'KV_LOCK_LOST' }));
  expect((await settled(group, a.txn({ if: [lock.condition], do: steps }))).succeeded).toBe(false);
  expect((await settled(group, b.txn({ if: [next.condition], do: steps }))).succeeded).toBe(true);
});

test('a holder counts the time of its lease from the request for it, also if the response comes late', async () => {
  const { group } = start(4);
  const { kv, service, host } = group.world.node('a');
  const execute = service.execute.bind(service);
  service.execute = async (request, options) => {
    const result = await execute(request, options);
    if (request.case === 'leaseKeepAlive') await sleep(host.clock, 3_000);
    return result;
  };
  const openedAt = group.world.now;
  const lock = await settled(group, kv.lock('job', { ttlMs: 10_000 }));
  await group.world.run(6_500); // the first renewal began after 3.3 s, and its response came after 6.3 s
  group.cut('a');
  await group.world.runUntil(() => !lock.isHeld, { withinMs: 60_000 });
  expect(group.world.now - openedAt).toBeLessThan(3_333 + 10_000);
});

test('a clock that jumps by an hour neither ends a lock nor keeps one', async () => {
  const { group, kvs } = start(3);
  const [a, b] = kvs as [Kv, Kv];
  const lock = await settled(group, a.lock('job', { ttlMs }));
  const next = b.lock('job', { ttlMs });
  for (const jumpMs of [3_600_000, -7_200_000]) {
    for (const name of group.names) group.world.setClock(name, { jumpMs });
    await group.world.run(3 * ttlMs);
    expect(lock.isHeld).toBe(true);
  }
  group.world.crash('a');
  group.elect();
  const startedAt = group.world.now;
  await settled(group, next);
  expect(group.world.now - startedAt).toBeLessThan(ttlMs + 2_000);
});

test('whoever revokes the lease of a lock ends the lock', async () => {
  const { group, kvs } = start(4);
  const [a, b] = kvs as [Kv, Kv];
  const lock = await settled(group, a.lock('job', { ttlMs: 60_000 }));
  await settled(group, b.delete(lock.key));
  await group.world.run(500);
  expect(lock.signal.aborted).toBe(true);
});

test('locks, elections and barriers do not mind other keys below their names', async () => {
  const { group, kvs } = start(16);
  const [a, b] = kvs as [Kv, Kv];
  for (const key of ['orders/limit', 'orders/beef']) await settled(group, a.put(key, '10'));
  await settled(group, a.lock('orders/7', { ttlMs }));
  const outer = await settled(group, a.lock('orders', { ttlMs, waitMs: 0 }));
  await expect(settled(group, b.lock('orders', { ttlMs, waitMs: 0 }))).rejects.toMatchObject({ code: 'KV_LOCK_TAKEN' });
  const next = b.semaphore('orders', 2, { ttlMs, waitMs: 0 });
  expect((await settled(group, next)).isHeld).toBe(true);
  expect((await settled(group, b.election('orders').leader()))?.key).toBe(outer.key);
  let passed = 0;
  void a.barrier('gate', 2, { ttlMs }).then(() => passed++);
  await settled(group, a.lock('gate/1', { ttlMs }));
  await group.world.run(500);
  expect(passed).toBe(0);
});

test('who waits for a lock or follows an election continues after missing many changes', async () => {
  const { group, kvs } = start(18);
  const [a, b] = kvs as [Kv, Kv];
  const { service } = group.world.node('b');
  const watch = service.watch.bind(service);
  let gaps = 0;
  service.watch = async function* (range, options) {
    if (gaps++ < 4) throw kvError('KV_COMPACTED', { context: { revision: 1, oldest: 2 } });
    yield* watch(range, options);
  };
  const seen: (string | undefined)[] = [];
  void (async () => {
    for await (const leader of b.election('job').observe()) seen.push(leader?.value);
  })();
  const first = await settled(group, a.election('job').campaign('a', { ttlMs }));
  const next = b.election('job').campaign('b', { ttlMs });
  await group.world.run(500);
  await settled(group, first.release());
  expect((await settled(group, next)).isHeld).toBe(true);
  await group.world.run(500);
  expect([gaps > 4, seen.at(-1)]).toEqual([true, 'b']);
});

test('who observes keys gets their state at once and after each change, also after a gap and an outage', async () => {
  const { group, kvs } = start(19);
  const [a, b] = kvs as [Kv, Kv];
  const { service } = group.world.node('b');
  const { watch, range } = { watch: service.watch.bind(service), range: service.range.bind(service) };
  let asked = 0;
  service.watch = async function* (watched, options) {
    if (asked === 1) throw kvError('KV_COMPACTED', { context: { revision: 1, oldest: 2 } });
    yield* watch(watched, options);
  };
  service.range = async (request, options) => {
    if (++asked === 3) throw kvError('KV_UNAVAILABLE', { context: { problem: 'there is no leader' } });
    return range(request, options);
  };
  await settled(group, a.put('set/a', '1'));
  const seen: string[] = [];
  const stop = new AbortController();
  const ended = (async () => {
    for await (const entries of b.observe({ prefix: 'set/' }, { signal: stop.signal })) {
      seen.push(entries.map(({ key, value }) => `${key}=${value}`).join(' '));
    }
  })();
  await group.world.run(500);
  expect([...new Set(seen)]).toEqual(['set/a=1']);
  await settled(group, a.put('set/b', '2'));
  await group.world.run(2_000);
  expect(seen.at(-1)).toBe('set/a=1 set/b=2');
  await settled(group, a.delete('set/a'));
  await group.world.run(500);
  expect(seen.at(-1)).toBe('set/b=2');
  stop.abort();
  await settled(group, ended);
  expect(asked).toBe(5);
});

test('nobody holds a lock after all its keys were deleted', async () => {
  const { group, kvs } = start(17);
  const [a, b, c] = kvs as [Kv, Kv, Kv];
  const lock = await settled(group, a.lock('job', { ttlMs }));
  const waiting = Promise.allSettled([b, c].map((kv) => kv.lock('job', { ttlMs })));
  await group.world.run(500);
  await settled(group, a.delete({ prefix: 'job/' }));
  for (const result of await settled(group, waiting)) {
    expect(result).toMatchObject({ reason: { code: 'KV_LOCK_LOST' } });
  }
  expect(lock.isHeld).toBe(false);
});

test('a lock that is waited for can be given up, by a signal or after a time', async () => {
  const { group, kvs } = start(5);
  const [a, b] = kvs as [Kv, Kv];
  const lock = await settled(group, a.lock('job', { ttlMs }));
  for (const waitMs of [0, 3_000]) {
    const startedAt = group.world.now;
    await expect(settled(group, b.lock('job', { ttlMs, waitMs }))).rejects.toMatchObject({ code: 'KV_LOCK_TAKEN' });
    expect(group.world.now - startedAt).toBeLessThan(waitMs + 1_000);
  }
  const waiting = new AbortController();
  const given = b.lock('job', { ttlMs, signal: waiting.signal });
  await group.world.run(500);
  waiting.abort(new Error('enough'));
  await expect(settled(group, given)).rejects.toThrow('enough');
  await settled(group, lock.release());
  expect(await settled(group, a.list({ prefix: 'job/' }))).toEqual([]);
});

test('a semaphore has as many holders as it has permits', async () => {
  const { group, kvs } = start(6);
  const held = new Set<KvLock>();
  const taken = kvs.map(async (kv) => {
    const lock = await kv.semaphore('downloads', 2, { ttlMs });
    held.add(lock);
    return lock;
  });
  await group.world.run(3_000);
  expect(held.size).toBe(2);
  const [first] = held;
  await settled(group, first?.release() ?? Promise.reject(new Error('nobody holds it')));
  await settled(group, Promise.all(taken));
  expect(held.size).toBe(3);
});

test('numbers that are none, and values that are neither text nor bytes, are refused', async () => {
  const { group, kvs } = start(19);
  const [kv] = kvs as [Kv];
  const wrong: readonly Promise<unknown>[] = [
    kv.semaphore('downloads', 0),
    kv.barrier('begin', Number.NaN),
    kv.get('a', { revision: 1.5 }),
    kv.put('a', 5 as never),
    kv.txn({ do: [{ put: 'a', value: { b: 1 } as never }] }),
  ];
  for (const result of await settled(group, Promise.allSettled(wrong))) {
    expect(result).toMatchObject({ reason: { code: 'KV_REQUEST_INVALID' } });
  }
});

test('an election has one leader, everybody sees it, and the next one leads after it', async () => {
  const { group, kvs } = start(7);
  const [a, b, c] = kvs as [Kv, Kv, Kv];
  const seen: (string | undefined)[] = [];
  void (async () => {
    for await (const leader of c.election('worker').observe()) seen.push(leader?.value);
  })();
  const first = await settled(group, a.election('worker').campaign('a', { ttlMs }));
  const second = b.election('worker').campaign('b', { ttlMs });
  await settled(group, first.setValue('a, busy'));
  await group.world.run(500);
  await settled(group, first.release());
  await settled(group, second);
  await group.world.run(500);
  expect(seen.filter((value) => value !== undefined)).toEqual(['a', 'a, busy', 'b']);
  expect((await settled(group, a.election('worker').leader()))?.value).toBe('b');
});

test('a process leads again after it was cut off, and stops when it is told to or the store is closed', async () => {
  const { group, kvs } = start(12);
  const [a, b] = kvs as [Kv, Kv];
  const led: string[] = [];
  const until = ({ signal }: LeaderContext): Promise<unknown> => once(signal, 'abort');
  const lead = (kv: Kv, name: string, signal?: AbortSignal): Promise<void> =>
    kv.election('worker').lead(name, (context) => (led.push(name), until(context)), { ttlMs, signal });
  const stop = new AbortController();
  const ofA = lead(a, 'a', stop.signal);
  await group.world.run(2_000);
  const ofB = lead(b, 'b');
  group.cut('a');
  await group.world.run(40_000);
  expect(led, 'b takes over; a tries again without an error').toEqual(['a', 'b']);
  group.heal();
  await group.world.run(10_000);
  await settled(group, b.close());
  await settled(group, ofB);
  await group.world.run(10_000);
  expect(led).toEqual(['a', 'b', 'a']);
  stop.abort();
  await settled(group, ofA);
  expect(await settled(group, a.election('worker').leader()), 'the next one need not wait').toBeUndefined();

  const failing = a.election('worker').lead('a', () => Promise.reject(new Error('no mail server')));
  await expect(settled(group, failing)).rejects.toThrow('no mail server');
});

test('numbers can be given as text or bigint', async () => {
  const { group, kvs } = start(16);
  const [a] = kvs as [Kv];
  const calls = async (as: (value: number | bigint) => never): Promise<void> => {
    const { id } = await a.grantLease({ ttlMs: as(60_000) });
    const revision = await a.put('n/1', 'one', { lease: as(id) });
    await a.txn({ do: [{ put: 'n/2', value: '', lease: as(id) }] });
    expect(await a.list({ prefix: 'n/' }, { limit: as(1) })).toMatchObject([{ key: 'n/1', lease: id }]);
    expect(await a.list({ prefix: 'n/' }, { revision: as(revision) })).toHaveLength(1);
    expect(await a.txn({ if: [{ key: 'n/1', revision: as(revision) }] })).toMatchObject({ succeeded: true });
    for await (const { changes } of a.watch('n/1', { fromRevision: as(revision) })) if (changes.length > 0) break;
    const permits = [await a.semaphore('s', as(2)), await a.semaphore('s', as(2))];
    await expect(a.semaphore('s', as(2), { waitMs: 0 })).rejects.toMatchObject({ code: 'KV_LOCK_TAKEN' });
    for (const permit of permits) await permit.release();
    await a.barrier('b', as(1));
    expect(await a.renewLease(as(id))).toBe(60);
    await a.revokeLease(as(id));
    expect(await a.get('n/1')).toBeUndefined();
  };
  for (const as of [String, BigInt, Number]) await settled(group, calls(as as never));
  await expect(a.list('a', { limit: 'ten' as never })).rejects.toThrow('a whole number is needed, not "ten"');
});

test('a barrier opens when all are there, also for those who hear late that it did', async () => {
  const { group, kvs } = start(9);
  const [a, b, c] = kvs as [Kv, Kv, Kv];
  let passed = 0;
  const wait = (kv: Kv) => kv.barrier('begin', 3, { ttlMs: 60_000 }).then(() => passed++);
  const first = [wait(a), wait(b)];
  await group.world.run(5_000);
  expect(passed).toBe(0);
  group.cut('b');
  const last = settled(group, wait(c));
  group.world.at(group.world.now + 3_000, () => group.heal());
  await last;
  await settled(group, Promise.all(first));
  expect(passed).toBe(3);
  expect(await settled(group, a.list({ prefix: 'begin/' }))).toEqual([]);
});
