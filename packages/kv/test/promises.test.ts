// Promises of the guide that need an unusual order of calls, or much data.
import { setImmediate } from 'node:timers/promises';
import { create, encodeShape } from '@grp/core/internal';
import { expect, test, vi } from 'vitest';
import { utf8 } from '../src/bytes.ts';
import { gateOf } from '../src/etcd/admission.ts';
import { lockCalls, type UnaryCall } from '../src/etcd/calls.ts';
import { LockRequest, WatchCreateRequest, WatchRequest } from '../src/etcd/messages.ts';
import { EventCodec } from '../src/etcd/responses.ts';
import { WatchStream } from '../src/etcd/watch-stream.ts';
import type { KvService } from '../src/service.ts';
import { leaseText } from '../src/leases.ts';
import { Group } from './group.ts';
import { aloneInCluster } from './local-log.ts';
import { oneServer } from './one-server.ts';

function etcdLock(service: KvService, lease: bigint, gone = new AbortController()): Promise<unknown> {
  const { tokens } = gateOf(() => undefined);
  const lock = lockCalls({ service, cluster: aloneInCluster, tokens, scheme: 'http' }).lock['Lock'] as UnaryCall;
  return lock(encodeShape(LockRequest, { name: utf8('job'), lease }), () => gone.signal);
}

test('a server stops while a client of etcd waits for a lock', async () => {
  const { kv, service } = oneServer();
  await kv.lock('job');
  const waiting = etcdLock(service, 0n);
  await setImmediate();

  // A loop of reads would block the event loop, and with it the timeout of this test.
  vi.spyOn(service, 'range').mockRejectedValue(new Error('the waiter reads again'));
  service.close();
  await expect(waiting).rejects.toMatchObject({ code: 'KV_CLOSED' });
});

test('a client of etcd that asks for a lock again keeps its place when its first call ends', async () => {
  const { kv, service } = oneServer();
  const held = await kv.lock('job');
  const { id } = await kv.grantLease({ ttlMs: 60_000 });
  const gone = new AbortController();
  const first = etcdLock(service, id, gone);
  await setImmediate();
  const second = etcdLock(service, id);
  await setImmediate();

  gone.abort();
  await expect(first).rejects.toMatchObject({ name: 'AbortError' });
  await held.close();
  await second;
  expect(await kv.list({ prefix: 'job/' })).toMatchObject([{ lease: id }]);
});

test('encoded events are shared, but do not stay as long as their keys', () => {
  const codec = new EventCodec();
  const value = new Uint8Array(500_000);
  const first = { key: 'a', value, revision: 2, createdRevision: 2, version: 1, lease: 0n, previous: undefined };
  const encoded = codec.encode(first, false);
  expect(codec.encode(first, false) === encoded).toBe(true);

  for (let count = 0; count < 20; count++) codec.encode({ ...first }, false);
  expect(codec.encode(first, false) === encoded).toBe(false);
});

test('locks, elections and barriers work if the other keys with their name exceed a response', async () => {
  const { kv } = oneServer({ answerBytesMax: 2_000 });
  for (let user = 0; user < 30; user++) await kv.put(`users/${user}`, 'ann');
  await Promise.all([kv.barrier('users', 2), kv.barrier('users', 2)]);
  const election = kv.election('users');
  expect(await election.leader()).toBeUndefined();

  const term = await election.campaign('a');
  await expect(kv.lock('users', { waitMs: 0 })).rejects.toMatchObject({ code: 'KV_LOCK_TAKEN' });
  const next = election.campaign('b');
  await setImmediate();
  expect(await election.leader()).toMatchObject({ value: 'a' });

  await term.close();
  await next;
  expect(await election.leader()).toMatchObject({ value: 'b' });
});

test('a watch that is aborted before it has begun ends without an error', async () => {
  const { kv } = oneServer();
  expect(await kv.watch('a', { signal: AbortSignal.abort() }).next()).toMatchObject({ done: true });
});

test('a barrier in a loop keeps its processes in the same round', async () => {
  const { world, names } = new Group({ seed: 1 });
  const rounds = 40;
  const entered = [0, 0];
  const early: number[] = [];
  let finished = 0;
  const run = async (own: number): Promise<void> => {
    for (let round = 1; round <= rounds; round++) {
      entered[own] = round;
      await world.node(names[own] as string).kv.barrier('step', 2);
      if (Math.min(...entered) < round) early.push(round);
    }
    finished++;
  };

  void Promise.all([run(0), run(1)]);
  await world.runUntil(() => finished === 2, { withinMs: 20_000 });
  expect(early).toEqual([]);
});

test('a client remembers the last round of 1,000 barriers', async () => {
  const { kv } = oneServer();
  const slow = await kv.lease({ ttlMs: 60_000 });
  for (const name of ['forgotten', 'kept']) {
    // The key of a process that has not yet noticed the end of the round.
    await kv.put(`${name}/${leaseText(slow.id)}`, '', { lease: slow.id });
    await kv.barrier(name, 2);
  }
  for (let other = 1; other < 1_000; other++) await kv.barrier(`other${other}`, 1);

  const passed: string[] = [];
  for (const name of ['forgotten', 'kept']) void kv.barrier(name, 2).then(() => passed.push(name));
  await expect.poll(() => passed).toContain('forgotten');
  expect(passed).toEqual(['forgotten']);
  expect(await kv.list({ prefix: 'kept/' })).toHaveLength(2);
});

test('leases end at a leader whose program blocks it every second', async () => {
  const { world } = new Group({ seed: 1 });
  const { kv, service } = world.node('a');
  void kv.put('session', 'ann', { ttlMs: 2_000 });
  await world.runUntil(() => service.store.keyCount === 1, { withinMs: 1_000 });

  for (let second = 0; second < 10; second++) {
    world.pause('a');
    await world.run(600);
    world.resume('a');
    await world.run(400);
  }
  expect(service.store.keyCount).toBe(0);
});

test('leases end as fast as the log takes them, so that many short ones do not fill the store', async () => {
  const { kv, clock, service } = oneServer();
  for (let user = 0; user < 2_000; user++) await kv.put(`session/${user}`, 'ann', { ttlMs: 1_000 });

  await clock.advance(1_200);
  expect(service.store.keyCount).toBe(0);
});

test('a server that is behind reports no progress from before the start of a watch', async () => {
  const { kv, clock, service } = oneServer();
  const reported: number[] = [];
  const write = (revision: number): boolean => reported.push(revision) > 0;
  const stream = new WatchStream({ service, clock, codec: new EventCodec(), watchesMax: 1, write, fail: () => {} });
  const startRevision = BigInt((await kv.put('other', '1')) + 2);
  const value = create(WatchCreateRequest, { key: utf8('a'), startRevision, progressNotify: true });
  stream.take(encodeShape(WatchRequest, { requestUnion: { case: 'createRequest', value } }));
  reported.length = 0;
  const reportBothWays = (): void => {
    stream.take(encodeShape(WatchRequest, { requestUnion: { case: 'progressRequest', value: {} } }));
    clock.advanceSync(600_000);
  };

  reportBothWays();
  expect(reported).toEqual([]);

  const revision = await kv.put('other', '2');
  reportBothWays();
  expect(reported).toEqual([revision, revision]);
});
