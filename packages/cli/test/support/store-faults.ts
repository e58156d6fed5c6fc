// What happens to a store over the months, and what a program that watches, observes and holds a lock must notice.
import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import type { GrpError } from '@grp/core';
import type { Kv, KvLock } from '@grp/kv';
import { until } from '@grp/testkit/until';
import { startRelay, type Relay, type Store } from './stores.ts';

/** A program with one client. */
interface Program {
  readonly kv: Kv;
  readonly key: string;
  readonly lock: KvLock;
  /** The values that `observe` has given. */
  readonly observed: (string | undefined)[];
  /** The values that `watch` has given, and the code with which it has ended. */
  readonly watched: string[];
}

interface Scene {
  readonly store: Store;
  /** A client that is connected directly. */
  readonly other: Kv;
  /** It leads to the first server. */
  readonly relay: Relay;
  /** The lock has a time to live that no busy machine reaches, unless `ttlMs` is given. */
  readonly program: (addresses?: readonly string[], ttlMs?: number) => Promise<Program>;
}

export type Fault = (scene: Scene) => Promise<void>;

async function writeMany(kv: Kv): Promise<number> {
  return Math.max(...(await Promise.all(Array.from({ length: 30 }, (_, at) => kv.put(`other/${at}`, '')))));
}

async function expectToContinue({ key, lock, observed, watched }: Program, other: Kv): Promise<void> {
  await other.put(key, 'last');
  await until(() => observed.at(-1) === 'last' && watched.length > 1, 'the last value arrives');
  assert.deepEqual({ observed, watched }, { observed: ['first', 'last'], watched: ['first', 'last'] });
  assert.ok(lock.isHeld, 'the lock is lost');
}

async function noticesLoss({ lock, observed, watched }: Program, value: string | undefined): Promise<void> {
  await until(() => lock.signal.aborted, 'the lock is given up');
  await until(() => observed.at(-1) === value, 'observe has the value');
  await until(() => watched.length > 1, 'the watch ends');
  assert.deepEqual(watched, ['first', 'KV_COMPACTED']);
}

/** These wait for no timer. They need one server. */
export const quickFaults: Readonly<Record<string, Fault>> = {
  async 'a broken connection changes nothing'({ program, relay, other }) {
    const mine = await program([relay.address]);
    relay.cut();
    relay.repair();
    await expectToContinue(mine, other);
  },
  async 'changes that were compacted during an absence are noticed'({ program, relay, other }) {
    const mine = await program([relay.address]);
    relay.cut();
    await Promise.all([other.delete(mine.lock.key), other.put(mine.key, 'missed')]);
    await other.compact(await writeMany(other));
    relay.repair();
    await noticesLoss(mine, 'missed');
  },
  async 'many watches through a proxy hold up neither each other nor a renewal'({ program, store, other }) {
    const mine = await program([await store.proxy()]);
    const keys = Array.from({ length: 40 }, (_, at) => `${mine.key}/${at}`);
    const fromRevision = await other.put('other', '');
    const changes = keys.map((key) => mine.kv.watch(key, { fromRevision }).next());
    const leases = await Promise.all([600_000, 700_000].map((ttlMs) => other.grantLease({ ttlMs })));
    assert.deepEqual(await Promise.all(leases.map(({ id }) => mine.kv.renewLease(id))), [600, 700]);
    await Promise.all(keys.map((key) => other.put(key, '')));
    assert.deepEqual(
      (await Promise.all(changes)).map(({ value }) => value?.changes[0]?.key),
      keys,
    );
    await expectToContinue(mine, other);
  },
  async 'a new store is noticed'({ program, store, other }) {
    await writeMany(other);
    const mine = await program();
    await store.wipe();
    await noticesLoss(mine, undefined);
  },
};

/** These need one server. */
export const slowFaults: Readonly<Record<string, Fault>> = {
  async 'a silent connection is replaced before a lock ends'({ program, relay, other }) {
    const mine = await program([relay.address], 10_000);
    await sleep(2_500);
    relay.silence();
    await sleep(10_000);
    await expectToContinue(mine, other);
  },
  async 'a quiet watch survives a compaction and a new connection'({ program, relay, other }) {
    const mine = await program([relay.address]);
    await other.compact(await writeMany(other));
    await sleep(12_000);
    relay.cut();
    relay.repair();
    await expectToContinue(mine, other);
  },
  async 'a lock behind a proxy outlasts its time to live'({ program, store, other }) {
    const mine = await program([await store.proxy()], 5_000);
    await sleep(12_000);
    await expectToContinue(mine, other);
  },
  async 'a restore is noticed, also behind a proxy'({ program, store, other }) {
    const restore = await store.backUp();
    await writeMany(other);
    const programs = [await program(), await program([await store.proxy()])];
    await restore();
    for (const mine of programs) await noticesLoss(mine, undefined);
  },
};

/** This needs three servers. */
export const frozenLeader: Fault = async ({ program, store, other }) => {
  // Their renewals fall into each part of the election.
  const programs: Program[] = [];
  for (let count = 0; count < 20; count++, await sleep(150)) programs.push(await program(undefined, 10_000));
  const leader = await store.leader();
  leader.kill('SIGSTOP');
  try {
    await sleep(12_000);
    await other.get('other'); // a write would wait at the frozen server
    await Promise.all(programs.map((mine) => expectToContinue(mine, other)));
  } finally {
    leader.kill('SIGCONT');
  }
};

let programCount = 0;

/** @throws AssertionError if a program has not behaved as it must */
export async function runFault(store: Store, fault: Fault): Promise<void> {
  const other = store.connect();
  const clients = [other];
  const relay = await startRelay(store.addresses[0] as string);
  const program: Scene['program'] = async (addresses, ttlMs = 600_000) => {
    const kv = store.connect(addresses);
    clients.push(kv);
    const key = `key${++programCount}`;
    const fromRevision = await kv.put(key, 'first');
    const mine: Program = { kv, key, lock: await kv.lock(`lock-${key}`, { ttlMs }), observed: [], watched: [] };
    const follow = (notes: unknown[], loop: () => Promise<void>): void =>
      void loop().catch(({ code }: GrpError) => notes.push(code));
    follow(mine.observed, async () => {
      for await (const [entry] of kv.observe(key)) mine.observed.push(entry?.value);
    });
    follow(mine.watched, async () => {
      for await (const { changes } of kv.watch(key, { fromRevision })) {
        for (const change of changes) mine.watched.push(change.type === 'put' ? change.entry.value : 'deleted');
      }
    });
    await until(() => mine.observed.length > 0 && mine.watched.length > 0, 'the program has begun');
    return mine;
  };
  try {
    await other.get('other');
    await fault({ store, other, relay, program });
  } finally {
    await Promise.all(clients.map((kv) => kv.close()));
    relay.close();
  }
}
