// Revisions, and with them fencing tokens, grow also when a store has lost its newest entries or all of them.
import type { Clock } from '@grp/core';
import { createWorld } from '@grp/sim';
import { ManualClock } from '@grp/testkit/manual-clock';
import { expect, test } from 'vitest';
import { skipLostRevisions } from '../src/clock-revisions.ts';
import { encodeCommand } from '../src/codec.ts';
import { Kv } from '../src/index.ts';
import { KvMachine } from '../src/kv-machine.ts';
import { KvService } from '../src/service.ts';
import { localService } from './local-log.ts';
import { apply, clone, del, op, put, range, snapshotBytes, txn } from './support.ts';

const today = Date.UTC(2027, 0, 1);

test('a restored store continues above all lost revisions, keeps its keys, and tells watchers of the gap', () => {
  const machine = new KvMachine();
  for (const command of [put('a', '1'), put('a', '2'), put('b', ''), del('b')]) apply(machine, command);
  skipLostRevisions(machine.state.store, today);
  const restored = clone(machine, new KvMachine());
  const { store } = restored.state;
  expect(apply(restored, put('c', '')).revision).toBe(today * 1_000 + 1);
  expect([store.get('a'), store.get('b')]).toMatchObject([{ content: '2', revision: 3 }, undefined]);
  expect(() => store.changesWithin({ from: '', to: undefined }, 100, 10)).toThrow(/was deleted/);
  skipLostRevisions(store, today - 3_600_000);
  expect(store.revision, 'also if the clock is behind').toBeGreaterThan(today * 1_000 + 1e6);
  expect(Number.isSafeInteger(Date.UTC(2250, 0) * 1_000)).toBe(true);
});

test('the revisions of a backup can be read after a restore, but neither watched nor mixed up with lost ones', async () => {
  const machine = new KvMachine();
  for (const command of [put('a', 'right'), put('a', 'wrong')]) apply(machine, command);
  skipLostRevisions(machine.state.store, today);
  const local = localService();
  clone(clone(machine, new KvMachine()), local.machine);
  await using kv = new Kv(local.service);
  const first = today * 1_000;
  const compacted = { code: 'KV_COMPACTED', context: { oldest: first } };
  expect(await kv.get('a', { revision: 2 })).toMatchObject({ value: 'right' });
  expect(await kv.list({ prefix: '' }, { revision: first })).toMatchObject([{ value: 'wrong' }]);
  await expect(kv.get('a', { revision: 4 })).rejects.toMatchObject(compacted);
  for (const fromRevision of [2, 4, first - 1]) {
    await expect(kv.watch('a', { fromRevision }).next()).rejects.toMatchObject(compacted);
  }
  const why = `: the store was restored or recovered at revision 3, and continued at ${first}.`;
  await expect(kv.get('a', { revision: 4 })).rejects.toThrow(`Revision 4 was deleted or skipped${why}`);
  await expect(kv.watch('a', { fromRevision: 2 }).next()).rejects.toThrow(`A watch cannot begin at revision 2${why}`);
  await kv.put('a', 'new');
  const { value } = await kv.watch({ prefix: '' }, { fromRevision: first }).next();
  expect(value?.changes).toMatchObject([{ entry: { value: 'new' } }]);
  await kv.compact(first);
  expect(Buffer.from(snapshotBytes(local.machine)).includes('lost/'), 'the note ends with the history').toBe(false);
});

test('a command of the log that reads a lost revision takes effect, as it did when it was stored', () => {
  const machine = new KvMachine();
  apply(machine, put('a', '1'));
  skipLostRevisions(machine.state.store, today);
  const command = txn([], [op(range('a', { revision: 50n })), op(put('b', ''))]);
  expect(apply(machine, command).revision).toBe(today * 1_000 + 1);
});

/** One server with the option, or one that has dropped writes. Its clock shows `wallMs` at first. */
function open(wallMs: number, machine = new KvMachine(), { hasDropped = false, isDoubted = false } = {}) {
  const group: { leading: boolean; refusal: string | undefined } = {
    leading: true,
    refusal: isDoubted ? 'the clocks differ' : undefined,
  };
  const world = createWorld<Kv>({
    seed: 1,
    start: ({ clock: simulated, random }) => {
      const clock: Clock = {
        now: () => simulated.now(),
        wakeAt: (at, wake) => simulated.wakeAt(at, wake),
        wallMs: () => wallMs + simulated.now(),
      };
      const log = {
        propose: async (command: Uint8Array) => machine.apply(command),
        readBarrier: async () => {},
        clockDoubt: () => group.refusal,
        get leading() {
          return group.leading;
        },
        serving: true,
        hasDroppedWrites: () => hasDropped,
        async allowSkips() {
          machine.raiseLevel(7);
          return true;
        },
      };
      return new Kv(new KvService({ machine, log, clock, random, clockRevisions: !hasDropped }), { clock });
    },
  });
  world.addNode('a');
  const put = async () => {
    const outcome = world
      .node('a')
      .put('a', '')
      .catch(({ message }: Error) => message);
    await world.run(11_000);
    return outcome;
  };
  return { group, put };
}

test('a store that begins anew takes its first revision from the clock, once', async () => {
  const first = open(today);
  const revision = (await first.put()) as number;
  expect(revision).toBeGreaterThan(today * 1_000);
  expect(await first.put()).toBe(revision + 1);
  expect(await open(today + 30_000).put()).toBeGreaterThan(revision + 1);
});

test('a new store takes no write before that, and says why', async () => {
  const { group, put } = open(today, new KvMachine(), { isDoubted: true });
  expect(await put()).toMatch(/the clocks differ/);
  group.refusal = undefined;
  expect(await put()).toBeGreaterThan(today * 1_000);
  expect(await open(0).put()).toMatch(/clock is not set/);
});

test('a server that has dropped its last writes skips their revisions once', async () => {
  const machine = new KvMachine();
  apply(machine, put('a', ''));
  const server = open(today, machine, { hasDropped: true });
  expect([await server.put(), await server.put()]).toEqual([1_000_003, 1_000_004]);
  expect(machine.level, 'a store that counts from 1 needs no higher level').toBe(1);
});

test('a restored server skips them too, and its snapshots keep the level for that', async () => {
  const restored = new KvMachine();
  skipLostRevisions(restored.state.store, today);
  restored.raiseLevel(7);
  const machine = clone(restored, new KvMachine());
  const server = open(today, machine, { hasDropped: true });
  expect([machine.level, await server.put()]).toEqual([7, today * 1_000 + 1_000_001]);
});

test('any other store with revisions from the clock first raises its level, but only after dropped writes', async () => {
  const machine = new KvMachine();
  skipLostRevisions(machine.state.store, today);
  const intact = clone(machine, new KvMachine());
  expect([await open(today, intact).put(), intact.level]).toEqual([today * 1_000 + 1, 1]);
  expect(await open(today, machine, { hasDropped: true }).put()).toBe(today * 1_000 + 1_000_001);
  expect(clone(machine, new KvMachine()).level).toBe(7);
});

test('a store that has counted from 1 continues while its servers get the option', async () => {
  const machine = new KvMachine();
  apply(machine, put('a', ''));
  const server = open(today, machine, { isDoubted: true });
  expect(await server.put()).toBe(3);
  server.group.refusal = undefined;
  await server.put();
  expect(await server.put()).toBeGreaterThan(today * 1_000);
});

test('until it has skipped, a server refuses forwarded writes, but renews leases', async () => {
  const [machine, clock, allowed] = [new KvMachine(), new ManualClock(), Promise.withResolvers<boolean>()];
  skipLostRevisions(machine.state.store, today);
  const log = {
    propose: async (command: Uint8Array) => machine.apply(command),
    readBarrier: async () => {},
    leading: true,
    serving: true,
    hasDroppedWrites: () => true,
    allowSkips: () => allowed.promise,
  };
  const service = new KvService({ machine, log, clock });
  const write = encodeCommand(put('a', ''));
  const renewal = encodeCommand({ case: 'leaseKeepAlive', value: { ID: 1n } });

  await expect(service.admit(write)).rejects.toMatchObject({ code: 'KV_UNAVAILABLE' });
  expect(service.admit(renewal)).toBeUndefined();

  allowed.resolve(true);
  await clock.advance(1);
  expect(service.admit(write)).toBeUndefined();
  service.close();
});
