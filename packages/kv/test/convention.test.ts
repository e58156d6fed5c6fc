// The client as a program meets it: wrong values, every option, and how its handles listen and end.
import { Readable } from 'node:stream';
import { runInNewContext } from 'node:vm';
import type { GrpError } from '@grp/core';
import { ManualClock, settle } from '@grp/testkit/manual-clock';
import { recordingLogger } from '@grp/testkit/recording-logger';
import { expect, test, vi } from 'vitest';
import { connectEtcd } from '../src/etcd-client/index.ts';
import { kvError } from '../src/errors.ts';
import { connectKv, Kv, type KvOptions, type ReadOptions } from '../src/index.ts';
import { KvMachine } from '../src/kv-machine.ts';
import { KvService } from '../src/service.ts';

function start(options: KvOptions = {}) {
  const clock = new ManualClock();
  const machine = new KvMachine();
  const state = { hasMajority: true };
  const majority = ({ signal }: ReadOptions): Promise<void> =>
    new Promise((resolve, reject) => {
      if (state.hasMajority) resolve();
      else signal?.addEventListener('abort', () => reject(signal.reason));
    });
  const log = {
    propose: (command: Uint8Array, how: ReadOptions) => majority(how).then(() => machine.apply(command)),
    readBarrier: majority,
    leading: true,
    serving: true,
  };
  const service = new KvService({ machine, log, clock });
  const errors: GrpError[] = [];
  const kv = new Kv(service, { clock, onError: (error) => errors.push(error), ...options });
  /** The result, or the code of the error, after this time. */
  const after = async (ms: number, call: Promise<unknown>): Promise<unknown> => {
    let outcome: unknown = 'pending';
    call.then(
      (value) => (outcome = value),
      (error: GrpError) => (outcome = error.code ?? error),
    );
    await settle();
    await clock.advance(ms);
    return outcome;
  };
  return { clock, kv, service, state, errors, after };
}

const unknown = (meant: string) => ({ code: 'OPTION_UNKNOWN', context: { suggestion: meant } });
const wrong = (value: unknown): never => value as never;

test('of two writers that have found no entry, one wins', async () => {
  const { kv } = start();
  for (const name of ['revision', 'value', 'version', 'createdRevision']) {
    const write = () => kv.txn({ if: [{ key: name, [name]: undefined }], do: [{ put: name, value: '' }] });
    expect([(await write()).succeeded, (await write()).succeeded]).toEqual([true, false]);
  }
  expect(await kv.txn({ if: [{ key: 'value', exists: true, revision: undefined }] })).toMatchObject({
    succeeded: true,
  });
});

test('a wrong value is refused at the call, and nothing is stored', async () => {
  const { kv, service } = start();
  const step = { put: 'a', value: '' };
  const calls: readonly (() => unknown)[] = [
    () => kv.txn({ if: [{ key: 'a' }], do: [step] }),
    () => kv.txn({ if: [{ key: 'a', exists: wrong('no') }], do: [step] }),
    () => kv.txn(wrong({ when: [{ key: 'a', exists: true }], do: [step] })),
    () => kv.txn({ if: wrong({ key: 'a', exists: true }), do: [step] }),
    () => kv.txn({ do: [step, wrong({ set: 'a' })] }),
    () => kv.txn(wrong([step])),
    () => kv.txn(wrong(undefined)),
    () => kv.put(wrong(undefined), ''),
    () => kv.put('a', wrong(['one'])),
    () => kv.put('a', wrong(Uint16Array.of(300))),
    () => kv.put('a', wrong(Promise.resolve(''))),
    () => kv.put('a', '', { lease: 2n ** 70n }),
    () => kv.put('a', '', { lease: 1n, ttlMs: 1_000 }),
    () => kv.put('a', '', { ttlMs: Number.NaN }),
    () => kv.get(wrong(undefined)),
    () => kv.get('a', { local: wrong({}) }),
    () => kv.delete({ prefix: wrong(undefined) }),
    () => kv.delete('a', { timeoutMs: wrong('5s') }),
    () => kv.watch(wrong(['a'])).next(),
    () => kv.observe('a', { signal: wrong(new AbortController()) }).next(),
    () => kv.lease(wrong({})),
    () => kv.grantLease(wrong(60)),
    () => kv.lock(wrong(undefined)),
    () =>
      kv.lock(
        'a',
        wrong(async () => {}),
      ),
    () => kv.lock('a', { waitMs: Number.NaN }),
    () => kv.lock('a', { ttlMs: Infinity }),
    () => kv.lock('a', { value: wrong({}) }),
    () => kv.barrier(wrong({}), 1),
    () => kv.election(wrong(null)),
    () => kv.election('a').lead('', wrong(undefined)),
    () => kv.on(wrong('change'), () => {}),
    () => connectKv(wrong(undefined)),
    () => connectKv({ servers: wrong('a:1') }),
    () => connectKv(wrong({ servers: ['a:1'], tokenFile: 'token' })),
    () => connectKv({ servers: ['http://a:1/store'] }),
    () => connectKv({ servers: ['a:1'], token: 'secret', transport: wrong({ get() {}, post() {} }) }),
    () => connectEtcd({ endpoints: [wrong(2379)] }),
    () => connectEtcd({ endpoints: ['a:1'], tls: wrong({ caFile: 'ca.pem' }) }),
  ];
  for (const call of calls) {
    await expect((async () => call())(), `at ${call.toString()}`).rejects.toMatchObject({ kind: 'usage' });
  }
  expect([service.revision, await kv.leases()]).toEqual([1, []]);
});

test('bytes arrive as they were given, and neither the writer nor a reader can change them later', async () => {
  const { kv } = start();
  const bytes = new Uint8Array(1_000).fill(7);
  const forms = [
    bytes,
    bytes.buffer,
    new DataView(bytes.buffer),
    runInNewContext('new Uint8Array(1000).fill(7).buffer'),
  ];
  const written = Promise.all([
    ...forms.map((form, at) => kv.put(`${at}`, wrong(form))),
    kv.lock('l', { value: bytes }),
  ]);
  bytes.fill(0);
  await written;
  for (const entry of await kv.list({ prefix: '' })) entry.bytes.fill(1);
  const values = (await kv.list({ prefix: '' })).map(({ value }) => value);
  expect(values).toEqual(Array.from({ length: 5 }, () => '\u0007'.repeat(1_000)));
});

test('an unknown option is refused with the nearest name', async () => {
  const { kv } = start();
  await expect(kv.lock('a', wrong({ timeout: 5 }))).rejects.toMatchObject(unknown('timeoutMs'));
  await expect(kv.lock('a', wrong({ wait: 0 }))).rejects.toMatchObject(unknown('waitMs'));
  await expect(kv.put('a', '', wrong({ ttl: 5 }))).rejects.toMatchObject(unknown('ttlMs'));
  expect(await kv.list({ prefix: '' })).toEqual([]);
});

test('a write with an unknown condition is refused, and the key keeps its value', async () => {
  const { kv } = start();
  await kv.put('a', 'kept');
  const writes = [
    () => kv.put('a', 'other', wrong({ ifAbsent: true })),
    () => kv.delete('a', wrong({ revision: 1 })),
    () => kv.txn({ do: [wrong({ put: 'a', value: 'other', ifAbsent: true })] }),
    () => kv.txn(wrong({ unless: { key: 'a', exists: true }, do: [{ delete: 'a' }] })),
    () => kv.txn({ if: [wrong({ key: 'a', exists: true, modRevision: 1 })], do: [{ delete: 'a' }] }),
  ];
  for (const write of writes) {
    await expect(write(), `at ${write.toString()}`).rejects.toMatchObject({ code: 'OPTION_UNKNOWN' });
  }
  await expect(kv.put('a', 'other', wrong({ ifAbsent: true }))).rejects.toMatchObject({
    hint: expect.stringContaining('kv.txn'),
  });
  expect(await kv.get('a')).toMatchObject({ value: 'kept', version: 1 });

  await kv.put('a', 'new', { ttlMs: 60_000, signal: undefined });
  expect(await kv.get('a')).toMatchObject({ value: 'new' });
});

test('half of an emoji in a value is stored as Buffer does it, and refused in a key', async () => {
  const { kv } = start();
  const cut = 'a😀'.slice(0, 2);
  await kv.put('put', cut);
  await kv.txn({ if: [{ key: 'put', value: cut }], do: [{ put: 'txn', value: cut }] });
  await kv.lock('lock', { value: cut });
  await kv.election('election').campaign(cut);
  expect((await kv.list({ prefix: '' })).map(({ value }) => value)).toEqual(Array(4).fill(Buffer.from(cut).toString()));
  await expect(kv.put(cut, '')).rejects.toMatchObject({ code: 'KV_REQUEST_INVALID' });
});

test('connectKv takes a list with spaces and a trailing comma', async () => {
  const asked = new Set<string>();
  const post = (server: string) => Promise.reject(new Error(`${asked.add(server).size}`));
  await using kv = connectKv({ servers: 'a:1, http://b:1 ,'.split(','), transport: { post, get: post } });
  const stop = new AbortController();
  kv.get('a', { signal: stop.signal }).catch(() => {});
  await expect.poll(() => [...asked].toSorted()).toEqual(['a:1', 'b:1']);
  stop.abort(); // otherwise, close waits for the call
});

test('the options of reads and watches take effect', async () => {
  const { kv, state } = start();
  const revision = await kv.put('a', '1');
  await Promise.all([kv.put('a', '2'), kv.put('b', '')]);
  expect(await kv.get('a', { revision })).toMatchObject({ value: '1' });
  expect(await kv.list({ from: 'a', to: 'c' }, { limit: 1, keysOnly: true })).toMatchObject([{ key: 'a', value: '' }]);
  const { value } = await kv.watch('a', { fromRevision: revision + 1, previous: true }).next();
  expect(value?.changes).toMatchObject([{ previous: { value: '1' } }]);
  state.hasMajority = false;
  expect(await kv.get('a', { local: true })).toMatchObject({ value: '2' });
});

test('a key or a lease ends after its time to live', async () => {
  const { kv, clock } = start();
  await kv.put('ms', '', { ttlMs: 1_500 });
  await kv.put('seconds', '', { ttlMs: 4_000 });
  await kv.put('lease', '', { lease: (await kv.grantLease({ ttlMs: 6_000 })).id });
  const lease = await kv.lease({ ttlMs: 3_000 });
  const lock = await kv.lock('l', { ttlMs: 30_000, value: 'me' });
  const counts: number[] = [];
  for (const ms of [1_900, 400, 2_000, 2_000]) {
    await clock.advance(ms);
    counts.push((await kv.list({ prefix: '' })).length);
  }
  const entry = await kv.get(lock.key);
  expect(counts).toEqual([4, 3, 2, 1]);
  expect([lease.ttlMs, lease.isLost, entry?.value]).toEqual([3_000, false, 'me']);
  expect(await kv.renewLease(entry?.lease ?? 0n)).toBe(30);
  await kv.put('permanent', '', { ttlMs: undefined });
  await clock.advance(2_000);
  expect(await kv.get('permanent')).toBeDefined();
});

test('a wait for others ends after waitMs or timeoutMs, and leaves no key', async () => {
  const { kv, after } = start();
  await kv.lock('a');
  const waits = [
    ['KV_LOCK_TAKEN', () => kv.lock('a', { waitMs: 500 })],
    ['KV_LOCK_TAKEN', () => kv.lock('a', { timeoutMs: 500 })],
    ['KV_LOCK_TAKEN', () => kv.semaphore('a', 1, { timeoutMs: 500 })],
    ['KV_LOCK_TAKEN', () => kv.election('a').campaign('', { waitMs: 500 })],
    ['KV_BARRIER_TIMEOUT', () => kv.barrier('b', 2, { timeoutMs: 500 })],
  ] as const;
  for (const [code, wait] of waits) {
    const call = wait();
    expect([await after(450, call), await after(100, call)], `at ${wait.toString()}`).toEqual(['pending', code]);
  }
  expect(await after(0, kv.lock('a', { waitMs: 0 }))).toBe('KV_LOCK_TAKEN');
  expect(await kv.list({ prefix: '' })).toHaveLength(1);
});

test('without a majority, each request ends with its timeoutMs or its signal', async () => {
  const { kv, state, after } = start();
  const lock = await kv.lock('held', { ttlMs: 600_000 });
  state.hasMajority = false;
  const calls: readonly ((options: ReadOptions) => Promise<unknown>)[] = [
    (options) => kv.get('a', options),
    (options) => kv.list('a', options),
    (options) => kv.put('a', '', options),
    (options) => kv.put('a', '', { ...options, ttlMs: 1 }),
    (options) => kv.delete('a', options),
    (options) => kv.txn({}, options),
    (options) => kv.lease({ ...options, ttlMs: 1 }),
    (options) => kv.grantLease({ ...options, ttlMs: 1 }),
    (options) => kv.renewLease(1n, options),
    (options) => kv.revokeLease(1n, options),
    (options) => kv.leases(options),
    (options) => kv.revision('a', options),
    (options) => kv.compact(1, options),
    (options) => kv.lock('a', options),
    (options) => kv.barrier('a', 1, options),
    (options) => kv.election('a').leader(options),
    (options) => lock.setValue('', options),
  ];
  for (const call of calls) {
    expect(await after(600, call({ timeoutMs: 500 })), `at ${call.toString()}`).toBe('KV_UNAVAILABLE');
    const stop = new AbortController();
    const withBoth = call({ timeoutMs: 500, signal: stop.signal });
    expect(await after(600, withBoth), `at ${call.toString()}`).toBe('KV_UNAVAILABLE');
    const waiting = call({ signal: stop.signal });
    stop.abort('enough');
    expect(await after(0, waiting), `at ${call.toString()}`).toBe('enough');
  }
});

test('a lost lock is reported to its listeners, its store and its logger, and closed says why', async () => {
  const lines: string[] = [];
  const { kv, errors } = start({ logger: { log: (_, event) => void lines.push(event) } });
  const [lost, released] = [await kv.lock('lost'), await kv.lock('released')];
  const heard: unknown[] = [];
  for (const source of [kv, lost, released]) source.on('lost', ({ name }) => heard.push(name));
  lost.on('lost', () => Promise.reject(new Error('no mail')));
  const all = [kv, lost, released].map((source) => Readable.from(source.events()).toArray());
  await Promise.all([kv.delete(lost.key), released.close()]);
  expect([await lost.closed, await released.closed]).toMatchObject([{ code: 'KV_LOCK_LOST' }, undefined]);
  const lease = await kv.lease({ ttlMs: 5_000 });
  await kv.close();
  expect([await lease.closed, await kv.closed]).toMatchObject([{ code: 'KV_CLOSED' }, undefined]);
  expect((await Promise.all(all)).map(({ length }) => length)).toEqual([1, 1, 0]);
  expect([heard, lines]).toEqual([
    ['lost', 'lost'],
    ['kv.lost', 'callback-failed'],
  ]);
  expect(errors).toMatchObject([{ code: 'CALLBACK_FAILED', cause: { message: 'no mail' } }]);
});

test('a store ends once with what it runs on, and gives its error', async () => {
  const fault = new Error('the disk is gone');
  const onClose = vi.fn<() => Promise<void>>(async () => {});
  const { kv } = start({ ended: Promise.resolve(fault), onClose });
  expect(await kv.closed).toBe(fault);
  await kv.close();
  expect(onClose).toHaveBeenCalledOnce();
  const plain = start();
  plain.service.close();
  expect(await plain.kv.closed).toBeUndefined();
});

test('an error of a leader that has lost its term goes to onError, unless it only says so', async () => {
  const { kv, errors, after } = start();
  const stop = new AbortController();
  let terms = 0;
  const leading = kv.election('e').lead(
    '',
    async ({ term, signal }) => {
      await kv.delete(term.key);
      await term.closed;
      if (++terms === 1) signal.throwIfAborted();
      stop.abort();
      throw new Error('half written');
    },
    { signal: stop.signal },
  );
  expect(await after(100, leading)).toBeUndefined();
  expect(errors).toMatchObject([{ cause: { message: 'half written' } }]);
});

test('a holder whose watch fails reads its key, and gives up if it cannot know', async () => {
  const { kv, service, after } = start();
  service.watch = () => {
    throw kvError('KV_WATCHERS_FULL');
  };
  const [deleted, denied] = [await kv.lock('a'), await kv.lock('b')];
  await kv.delete(deleted.key);
  expect([await after(1_100, deleted.closed), denied.isHeld]).toMatchObject([{ code: 'KV_LOCK_LOST' }, true]);
  service.range = () => Promise.reject(kvError('KV_DENIED'));
  expect(await after(1_100, denied.closed)).toMatchObject({ code: 'KV_LOCK_LOST', cause: { code: 'KV_DENIED' } });
});

test('a process whose key at a barrier is deleted does not wait for ever', async () => {
  const { kv, after } = start();
  const waiting = kv.barrier('b', 2);
  await after(10, waiting);
  await kv.delete({ prefix: 'b/' });
  expect(await after(10, waiting)).toBe('KV_LEASE_LOST');
});

test('an opener throws the reason of its signal', () => {
  const signal = AbortSignal.abort(new Error('enough'));
  expect(() => connectKv({ servers: ['127.0.0.1:1'], signal })).toThrow('enough');
  expect(() => connectEtcd({ endpoints: ['127.0.0.1:1'], signal })).toThrow('enough');
});

test('releases that fail give one warning, and are repeated until the store responds', async () => {
  const logger = recordingLogger();
  const { kv, state, after, clock, errors } = start({ logger });
  const locks = await Promise.all(Array.from({ length: 70 }, (_, at) => kv.lock(`l${at}`, { ttlMs: 600_000 })));
  state.hasMajority = false;
  expect(await after(2_100, Promise.all(locks.map((lock) => lock.close())))).toHaveLength(70);
  await clock.advance(60_000);
  const warnings = logger.lines.filter(({ event }) => event === 'kv.release-failed');
  expect(warnings).toMatchObject([{ code: 'KV_RELEASE_FAILED', message: expect.stringContaining('lock l0') }]);

  state.hasMajority = true;
  await clock.advance(7_000);
  expect([await kv.leases(), errors]).toEqual([[], []]);
});

test('the release of a lease that is gone is no failure, and close ends the repetitions', async () => {
  const logger = recordingLogger();
  const { kv, state, after, clock } = start({ logger });
  const [gone, held] = [await kv.lease({ ttlMs: 600_000 }), await kv.lease({ ttlMs: 600_000 })];
  await kv.revokeLease(gone.id);
  await gone.close();
  expect(logger.lines).toEqual([]);

  state.hasMajority = false;
  await after(2_100, held.close());
  expect(await after(600, kv.close())).toBeUndefined();
  expect(clock.pendingCount).toBe(0);
});

test.each([
  ['a pause', 2_100],
  ['an attempt that hangs', 3_000],
])('close releases a lock if the store has returned during %s', async (_, outageMs) => {
  const { kv, service, state, after } = start({ logger: recordingLogger() });
  const lock = await kv.lock('a', { ttlMs: 600_000 });
  state.hasMajority = false;
  await after(outageMs, lock.close());
  state.hasMajority = true;
  expect(service.revision).toBe(lock.token);
  await after(0, kv.close());
  expect(service.revision).toBe(lock.token + 1);
});

test.each([
  ['KV_LOCK_TAKEN', (kv: Kv, options: object) => kv.lock('a', options)],
  ['KV_BARRIER_TIMEOUT', (kv: Kv, options: object) => kv.barrier('b', 2, options)],
])('in an outage, a waiter gets %s in time, and leaves its queue later', async (code, wait) => {
  const { kv, state, after, clock } = start({ logger: recordingLogger() });
  const held = await kv.lock('a', { ttlMs: 600_000 });
  const waiting = wait(kv, { ttlMs: 600_000, timeoutMs: 1_000 });
  expect(await after(500, waiting)).toBe('pending');
  state.hasMajority = false;
  expect(await after(700, waiting)).toBe(code);
  await clock.advance(10_000);

  state.hasMajority = true;
  await clock.advance(7_000);
  expect(await kv.list({ prefix: '' })).toMatchObject([{ key: held.key }]);
});

test.each(['lease', 'grantLease'] as const)('the hint for %s(10) names the option to use', async (call) => {
  await expect(start().kv[call](wrong(10))).rejects.toMatchObject({
    hint: expect.stringContaining('{ ttlMs: 10_000 }'),
  });
});
