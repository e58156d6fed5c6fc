// What a service expects of a client: a clean shutdown, results as JSON, its async contexts, and traces.
import { deepStrictEqual } from 'node:assert';
import { AsyncLocalStorage } from 'node:async_hooks';
import { tracingChannel } from 'node:diagnostics_channel';
import type { GrpError } from '@grp/core';
import { sleep } from '@grp/core/internal';
import { ManualClock, settle } from '@grp/testkit/manual-clock';
import { describe, expect, onTestFinished, test } from 'vitest';
import { kvError } from '../src/errors.ts';
import { Kv, type KvBackend, type KvEntry } from '../src/index.ts';
import { memoryKv } from '../src/testing.ts';

const tenant = new AsyncLocalStorage<string>();

/** `kv` reaches the store with a latency of 10 ms (1 s for `leases`), and `other` directly. */
function remoteStore() {
  const clock = new ManualClock();
  const other = memoryKv({ clock });
  const { backend: server } = other;
  const closed = new AbortController();
  const seen = { watches: 0, reads: 0, backgroundContexts: new Set<string | undefined>() };
  const travel = async (): Promise<void> => {
    await sleep(clock, 10, closed.signal);
    closed.signal.throwIfAborted();
  };
  const backend: KvBackend = {
    async execute(request, options) {
      if (request.case === 'leaseKeepAlive') seen.backgroundContexts.add(tenant.getStore());
      await travel();
      return server.execute(request, options);
    },
    async range(request, options) {
      seen.reads++;
      await travel();
      return server.range(request, options);
    },
    watch(range, options) {
      seen.watches++;
      seen.backgroundContexts.add(tenant.getStore());
      return server.watch(range, options);
    },
    timeToLive: (request) => server.timeToLive(request),
    leases: () => sleep(clock, 1_000).then(() => server.leases()),
    closed: closed.signal,
    close: () => closed.abort(kvError('KV_CLOSED')),
  };

  /** The result, or the code of the error, after this time. */
  const after = async <Result>(ms: number, call: Promise<Result>): Promise<Result> => {
    let outcome: unknown = 'pending';
    call.then(
      (value) => (outcome = value),
      (error: GrpError) => (outcome = error.code ?? error),
    );
    await settle();
    await clock.advance(ms);
    return outcome as Result;
  };
  const keys = async (): Promise<string[]> => (await other.list({ prefix: '' })).map(({ key }) => key);
  return { clock, kv: new Kv(backend, { clock }), other, seen, after, keys };
}

describe('close', () => {
  test('lets a call of several requests finish, and refuses new calls', async () => {
    const { kv, after, keys } = remoteStore();
    const put = kv.put('session', 'cart', { ttlMs: 60_000 });
    const closing = kv.close();
    expect(await after(0, kv.put('late', ''))).toBe('KV_CLOSED');
    expect(await after(30, Promise.all([put, closing]))).toEqual([2, undefined]);
    expect(await keys()).toEqual(['session']);
  });

  const waits: Readonly<Record<string, (kv: Kv) => Promise<unknown>>> = {
    lock: (kv) => kv.lock('a'),
    semaphore: (kv) => kv.semaphore('a', 2),
    campaign: (kv) => kv.election('a').campaign(''),
    lead: (kv) => kv.election('a').lead('', async () => expect.unreachable()),
    barrier: (kv) => kv.barrier('a', 9),
  };

  test.for(Object.entries(waits))('withdraws a waiting %s at each of its steps', async ([name, wait]) => {
    for (const ms of [0, 5, 15, 25, 500]) {
      const { kv, other, after, keys } = remoteStore();
      const holders = [await other.semaphore('a', 2), await other.semaphore('a', 2)];
      const waiting = wait(kv);
      expect(await after(ms, waiting)).toBe('pending');
      expect(await after(50, kv.close())).toBeUndefined();
      expect(await after(0, waiting)).toBe(name === 'lead' ? undefined : 'KV_CLOSED');
      expect(await keys()).toEqual(holders.map(({ key }) => key).toSorted());
    }
  });

  test('keeps a held lock, whose work may still run, and does not wait for a leader', async () => {
    const { kv, after, keys } = remoteStore();
    const lock = await after(50, kv.lock('a'));
    const leading = kv.election('e').lead('', ({ term }) => term.closed);
    await after(50, leading);
    expect(await after(0, Promise.all([kv.close(), leading]))).toEqual([undefined, undefined]);
    expect([lock.isHeld, (await keys()).length]).toEqual([false, 2]);
  });

  test('lets a leader that was stopped release its term', async () => {
    const { kv, clock, after, keys } = remoteStore();
    const stop = new AbortController();
    const work = ({ signal }: { signal: AbortSignal }) => sleep(clock, 60_000, signal).then(() => sleep(clock, 100));
    await after(50, kv.election('e').lead('', work, { signal: stop.signal }));
    stop.abort();
    expect(await after(150, kv.close())).toBeUndefined();
    expect(await keys()).toEqual([]);
  });

  test('ends `lead` without an error if it refuses a call of the leader', async () => {
    const { kv, clock, after, keys } = remoteStore();
    const leading = kv.election('e').lead('', () => sleep(clock, 500).then(() => kv.put('late', '')));
    const slowCall = kv.leases();
    await after(100, Promise.all([leading, slowCall]));
    expect(await after(1_000, Promise.all([kv.close(), leading]))).toEqual([undefined, undefined]);
    expect(await keys()).toEqual([]);
  });

  test.each<[string, (kv: Kv) => Promise<unknown>]>([
    ['put', (kv) => kv.put('late', '')],
    ['observe', (kv) => kv.observe('late').next()],
    ['election.observe', (kv) => kv.election('e').observe().next()],
  ])('is not starved by a leader that repeats %s without a pause', async (_, call) => {
    const { kv, clock, after } = remoteStore();
    let refusals = 0;
    const leading = kv.election('e').lead('', async ({ signal }) => {
      await sleep(clock, 500);
      for (; !signal.aborted && refusals < 20_000; refusals++) await call(kv).catch(() => {});
    });
    const slowCall = kv.leases();
    await after(100, Promise.all([leading, slowCall]));
    expect(await after(1_000, Promise.all([kv.close(), leading]))).toEqual([undefined, undefined]);
    expect(refusals).toBeLessThan(20_000);
    await expect(kv.get('late')).rejects.toMatchObject({ code: 'KV_CLOSED' }); // without a timer
  });
});

describe('a lock at a remote store', () => {
  test('needs no watch if it is short', async () => {
    const { kv, clock, seen, after } = remoteStore();
    const lock = await after(80, kv.lock('a'));
    await after(20, lock.close());
    await clock.advance(1_000);
    expect(seen.watches).toBe(0);
  });

  test.for([0, 105, 500])('notices a deletion after %i ms', async (ms) => {
    const { kv, other, clock, after } = remoteStore();
    const lock = await after(30, kv.lock('a'));
    await clock.advance(ms);
    await other.delete(lock.key);
    expect(await after(120, lock.closed)).toMatchObject({ code: 'KV_LOCK_LOST' });
  });
});

test('observe keeps one watch, and skips the changes that it has missed while it was not read', async () => {
  const { kv, other, seen, after } = remoteStore();
  const states = kv.observe('a');
  const next = async () => (await after(20, states.next())).value?.map(({ value }) => value);
  expect(await next()).toEqual([]);

  for (const values of [['1'], ['2', '3', '4'], ['5']]) {
    for (const value of values) await other.put('a', value);
    expect(await next()).toEqual(values.slice(-1));
  }
  expect(await after(100, states.next())).toBe('pending');
  expect(seen).toMatchObject({ watches: 1, reads: 2 });
});

describe('JSON.stringify', () => {
  const json = (value: unknown): unknown => JSON.parse(JSON.stringify(value));

  test('writes each result, with the id of a lease as a string that the store accepts', async () => {
    await using kv = memoryKv();
    const [granted, lease, lock] = [
      await kv.grantLease({ ttlMs: 60_000 }),
      await kv.lease({ ttlMs: 60_000 }),
      await kv.lock('e'),
    ];
    const id = String(granted.id);
    const fromRevision = await kv.put('a', 'b', { lease: granted.id });
    const entry = { key: 'a', value: 'b', lease: id };

    expect(json([granted, lease, lock])).toMatchObject([{ id }, { id: String(lease.id) }, { token: lock.token }]);
    expect(json([await kv.get('a'), await kv.list('a')])).toMatchObject([entry, [entry]]);
    expect(json(await kv.txn({ do: [{ get: 'a' }] }))).toMatchObject({ results: [{ entries: [entry] }] });
    expect(json((await kv.watch('a', { fromRevision }).next()).value)).toMatchObject({ changes: [{ entry }] });
    expect(json((await kv.observe('a').next()).value)).toMatchObject([entry]);
    expect(json(await kv.election('e').leader())).toMatchObject({ key: lock.key });
    expect(json(await kv.leases())).toContain(id);
    expect(await kv.renewLease(id as never)).toBe(60);

    const events = kv.events();
    lease.lose();
    expect(json((await events.next()).value)).toMatchObject({
      lease: String(lease.id),
      error: { code: 'KV_LEASE_LOST' },
    });
  });

  test('leaves an entry a plain object with a bigint', async () => {
    await using kv = memoryKv();
    await kv.put('a', 'b');
    const entry = (await kv.get('a')) as KvEntry;
    const plain = { key: 'a', value: 'b', bytes: entry.bytes, revision: 2, createdRevision: 2, version: 1, lease: 0n };
    expect(entry).toStrictEqual(plain);
    deepStrictEqual(entry, plain);
    deepStrictEqual({ ...entry }, plain);
    expect(structuredClone(entry)).toMatchObject({ key: 'a', lease: 0n });
  });

  test("uses a program's own toJSON of bigints", async () => {
    await using kv = memoryKv();
    await kv.put('a', 'b');
    Reflect.set(BigInt.prototype, 'toJSON', () => 'own');
    onTestFinished(() => void Reflect.deleteProperty(BigInt.prototype, 'toJSON'));
    expect(json(await kv.get('a'))).toMatchObject({ lease: 'own' });
  });
});

describe('the async context', () => {
  test('of a request is not kept by the renewals and the watch of its lock', async () => {
    const { kv, seen, after } = remoteStore();
    await after(
      8_000,
      tenant.run('a', () => kv.lock('a')),
    );
    expect([seen.watches, [...seen.backgroundContexts]]).toEqual([1, [undefined]]);
  });

  test('of a function is that of its call or none, whoever causes it to run', async () => {
    const kv = memoryKv();
    const seen: Record<string, string | undefined> = {};
    const note = (name: string) => async () => void (seen[name] = tenant.getStore());
    const first = await kv.lock('job');
    const stop = new AbortController();
    const work = () => note('job')().then(() => stop.abort());
    const job = tenant.run('a', () => kv.election('job').lead('', work, { signal: stop.signal }));
    await tenant.run('a', async () => {
      const lock = await kv.lock('held');
      lock.on('lost', note('listener'));
      lock.signal.addEventListener('abort', () => void note('signal')());
    });

    await tenant.run('b', () => first.close());
    await job;
    await tenant.run('b', () => kv.close());
    expect(seen).toStrictEqual({ job: 'a', listener: 'a', signal: undefined });
  });
});

test('an error names the function that awaited the call or read the watch', async () => {
  await using kv = memoryKv();
  await kv.put('a', '1');
  await kv.compact(await kv.put('a', '2'));
  await kv.lock('held');
  async function checkout(call: () => Promise<unknown>): Promise<void> {
    await call();
  }

  for (const call of [
    () => kv.put('a', '', { lease: 7n }),
    () => kv.lock('held', { waitMs: 1 }),
    () => kv.watch('a', { fromRevision: 1 }).next(),
  ]) {
    await expect(checkout(call)).rejects.toMatchObject({ stack: expect.stringContaining('checkout') });
  }
});

test('each call is traced once, without its inner requests', async () => {
  const names: string[] = [];
  const { start } = tracingChannel('grp.call');
  const note = (message: unknown): void => void names.push((message as { name: string }).name);
  start.subscribe(note);
  onTestFinished(() => start.unsubscribe(note));

  await using kv = memoryKv();
  await kv.put('a', 'b', { ttlMs: 1_000 });
  await kv.get('a');
  await (await kv.lock('l')).close();
  await kv.barrier('b', 1);
  expect(names).toEqual(['kv.put', 'kv.get', 'kv.lock', 'kv.lock.release', 'kv.barrier']);
});
