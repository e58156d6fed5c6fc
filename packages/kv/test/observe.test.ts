// `observe` applies the events of its watch to a copy of the range, and reads again only when that copy may be wrong.
import { Readable } from 'node:stream';
import { setImmediate } from 'node:timers/promises';
import { ManualClock, settle } from '@grp/testkit/manual-clock';
import { expect, onTestFinished, test, vi } from 'vitest';
import type { WatchedEvents } from '../src/backend.ts';
import { kvError } from '../src/errors.ts';
import { Kv, type KvBackend, type KvEntry } from '../src/index.ts';
import { memoryKv } from '../src/testing.ts';
import { oneServer } from './one-server.ts';

const prefix = 'api/';
const textOf = (entries: readonly KvEntry[] | void): string | undefined =>
  entries?.map(({ key, value }) => `${key.slice(prefix.length)}=${value}`).join(' ');

/** An observer whose watch is like a socket: batches wait in `net.held` until the test delivers them. */
function remoteObserver() {
  const clock = new ManualClock();
  const net = {
    store: memoryKv({ clock }),
    held: [] as WatchedEvents[],
    socket: new Readable(),
    watchCount: 0,
    readCount: 0,
  };
  const backend: KvBackend = {
    execute: (request, options) => net.store.backend.execute(request, options),
    range(request, options) {
      net.readCount++;
      return net.store.backend.range(request, options);
    },
    async *watch(range, { signal } = {}) {
      const socket = (net.socket = new Readable({ objectMode: true, read() {} }));
      signal?.addEventListener('abort', () => socket.push(null));
      void (async () => {
        for await (const batch of net.store.backend.watch(range, { signal })) {
          if (net.socket === socket) net.held.push(batch);
        }
      })();
      net.watchCount++;
      try {
        yield* socket;
      } finally {
        net.watchCount--;
      }
    },
    timeToLive: (request) => net.store.backend.timeToLive(request),
    leases: () => net.store.leases(),
    close: () => net.store.close(),
  };
  const kv = new Kv(backend, { clock });
  const states = kv.observe({ prefix });
  onTestFinished(() => states.return().then(() => kv.close()));

  const put = async (key: string, value: string): Promise<void> => {
    await net.store.put(prefix + key, value);
    await settle();
  };
  const deliver = (count = Infinity): void => {
    for (const batch of net.held.splice(0, count)) net.socket.push(batch);
  };
  const next = async (): Promise<string | undefined> => textOf((await states.next()).value);
  /** Goes through the first change, after which the observer has its copy. */
  const begin = async (): Promise<void> => {
    await next();
    const second = next();
    await put('a', '0');
    deliver();
    expect(await second).toBe('a=0');
    net.readCount = 0;
  };
  return { clock, net, states, put, deliver, next, begin };
}

test.each([100, 1_000])('among %i entries, a change causes no read and no new watch', async (count) => {
  const { kv, service } = oneServer();
  onTestFinished(() => kv.close());
  for (let at = 0; at < count; at++) await kv.put(`${prefix}old-${at}`, '');
  const states = kv.observe({ prefix });
  const register = async (at: number): Promise<number | undefined> => {
    await kv.put(`${prefix}new-${at}`, '');
    return (await states.next()).value?.length;
  };
  await states.next();
  await register(0);

  const [reads, watches] = [vi.spyOn(service, 'range'), vi.spyOn(service, 'watch')];
  for (let at = 1; at <= 10; at++) expect(await register(at)).toBe(count + 1 + at);
  expect([reads.mock.calls.length, watches.mock.calls.length]).toEqual([0, 0]);
});

test('a reader skips all changes that have arrived, whether it was waiting or busy', async () => {
  const { net, put, deliver, next, begin } = remoteObserver();
  await begin();
  const waiting = next();
  for (let value = 1; value <= 20; value++) await put('a', String(value));
  deliver();
  expect(await waiting).toBe('a=20');

  for (let value = 21; value <= 40; value++) await put('a', String(value));
  deliver();
  await settle();
  expect([await next(), net.readCount]).toEqual(['a=40', 0]);
});

test('a backlog of several batches at a server in this thread gives one state', async () => {
  const { kv } = oneServer();
  onTestFinished(() => kv.close());
  const states = kv.observe({ prefix });
  await states.next();
  await kv.put(`${prefix}a`, '0');
  await states.next();
  await Promise.all(Array.from({ length: 3_000 }, (_, at) => kv.put(`${prefix}a`, String(at + 1))));
  expect(textOf((await states.next()).value)).toBe('a=3000');
});

test('with a store in memory, a change arrives before the next turn of the event loop', async () => {
  await using kv = memoryKv();
  const seen: unknown[] = [];
  void (async () => {
    for await (const entries of kv.observe({ prefix })) seen.push(textOf(entries));
  })();
  for (const value of ['1', '2', '3']) {
    await kv.put(`${prefix}a`, value);
    await setImmediate();
    expect(seen.at(-1)).toBe(`a=${value}`);
  }
});

test('a change that was applied before an abort is not yielded after it', async () => {
  await using kv = memoryKv();
  const stop = new AbortController();
  const states = kv.observe({ prefix }, { signal: stop.signal });
  for (const value of ['1', '2']) {
    await states.next();
    await kv.put(`${prefix}a`, value);
  }
  await settle();
  stop.abort();
  expect((await states.next()).done).toBe(true);
});

test('events that a read has overtaken do not bring back an older state', async () => {
  const { net, put, deliver, next } = remoteObserver();
  await next();
  const second = next();
  await put('a', '1');
  await put('b', '1');
  await net.store.delete(`${prefix}b`);
  await put('a', '2');
  deliver(2); // the start of the watch, and the first put
  expect(await second).toBe('a=2');

  const third = next();
  await put('c', '1');
  while (net.held.length > 0) {
    deliver(1);
    await settle();
  }
  expect(await third).toBe('a=2 c=1');
});

test('a reader can change what it gets without affecting later states', async () => {
  const { states, put, deliver, begin } = remoteObserver();
  await begin();
  await put('b', 'kept');
  deliver();
  const entries = (await states.next()).value as KvEntry[];
  for (const entry of entries.splice(0)) Object.assign(entry, { key: 'other' }).bytes.fill(0);
  await put('c', '1');
  deliver();
  expect(textOf((await states.next()).value)).toBe('a=0 b=kept c=1');
});

test.each(['reconnect', 'compaction'])('after a %s, it reads the changes that it has missed', async (kind) => {
  const { net, put, deliver, next, begin } = remoteObserver();
  await begin();
  await put('b', 'delivered');
  deliver();
  await put('c', 'missed');
  net.held.length = 0;
  if (kind === 'reconnect') net.socket.push({ revision: 0, events: [], isResumed: true });
  else net.socket.destroy(kvError('KV_COMPACTED', { context: { revision: 1, oldest: 2 } }));
  await settle();
  expect([await next(), net.readCount]).toEqual(['a=0 b=delivered c=missed', 1]);
});

test('entries of a store that was replaced before the watch began do not stay', async () => {
  const { clock, net, put, deliver, next } = remoteObserver();
  await put('old', '1');
  expect(await next()).toBe('old=1');
  await net.store.close();
  net.store = memoryKv({ clock });
  await put('a', '1');
  const second = next();
  await put('b', '1');
  deliver();
  expect(await second).toBe('a=1 b=1');
});

test('an error of the watch waits for a busy reader, and a reader that leaves ends the watch', async () => {
  const [failing, leaving] = [remoteObserver(), remoteObserver()];
  await failing.begin();
  failing.net.socket.destroy(new Error('denied'));
  await settle();
  await expect(failing.next()).rejects.toThrow('denied');

  await leaving.begin();
  await leaving.states.return();
  await settle();
  expect(leaving.net.watchCount).toBe(0);
});
