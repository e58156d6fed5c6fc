// What a server does while it knows no leader, and after that.
import { GrpError, type Clock } from '@grp/core';
import { sleep } from '@grp/core/internal';
import { createWorld } from '@grp/sim';
import { expect, test } from 'vitest';
import { kvError } from '../src/errors.ts';
import { watchLines } from '../src/http/watch-lines.ts';
import { Kv } from '../src/index.ts';
import { KvMachine } from '../src/kv-machine.ts';
import { KvService } from '../src/service.ts';

interface Server {
  readonly kv: Kv;
  readonly service: KvService;
  readonly clock: Clock;
}

/** One server, whose leader comes and goes with `leader.term`. */
function open() {
  const leader: { term: number | undefined } = { term: 1 };
  const world = createWorld<Server>({
    seed: 1,
    start: ({ clock, random }) => {
      const machine = new KvMachine();
      const log = {
        async propose(command: Uint8Array, { timeoutMs = 5_000 }: { readonly timeoutMs?: number }) {
          if (leader.term !== undefined) return machine.apply(command);
          await sleep(clock, timeoutMs);
          throw new GrpError({ code: 'TEST_UNKNOWN', kind: 'unreachable', message: 'no answer' });
        },
        readBarrier: async () => {},
        leaderTerm: () => leader.term,
        get leading() {
          return leader.term !== undefined;
        },
        serving: true,
      };
      const service = new KvService({ machine, log, clock, random });
      return { kv: new Kv(service, { clock }), service, clock };
    },
  });
  world.addNode('a');
  return { ...world.node('a'), world, leader };
}

test('after a time without a leader, a lease has its whole time again', async () => {
  const { kv, world, leader } = open();
  await kv.grantLease({ ttlMs: 10_000 });
  await world.run(1_000);
  leader.term = undefined;
  await world.run(30_000);
  leader.term = 2;
  await world.run(9_500);
  expect(await kv.leases()).toHaveLength(1);
  await world.run(1_000);
  expect(await kv.leases()).toHaveLength(0);
});

test('a lease has its whole time again after its leader was frozen, but ends if that happens again and again', async () => {
  const { kv, world } = open();
  const freeze = async (): Promise<void> => {
    world.pause('a');
    await world.run(12_000);
    world.resume('a');
  };
  await kv.grantLease({ ttlMs: 10_000 });
  await world.run(7_000);
  await freeze();
  await world.run(5_000);
  await freeze();
  await world.run(4_500);
  expect(await kv.leases()).toHaveLength(1);
  await world.run(1_000);
  expect(await kv.leases()).toHaveLength(0);
});

test('a watch over HTTP ends 3 seconds after the leader is gone, and a new one is refused', async () => {
  const { service, clock, world, leader } = open();
  const hasLeader = (): boolean => leader.term !== undefined;
  const lines = watchLines(service, { key: 'YQ==' }, { clock, hasLeader });
  expect(await lines.next()).toMatchObject({ done: false });
  let isOver = false;
  const ended = (async () => {
    while (!isOver) isOver = (await lines.next()).done === true;
  })();
  await world.run(6_000);
  leader.term = undefined;
  await world.run(2_000);
  expect(isOver).toBe(false);
  await world.run(2_000);
  await ended;
  expect(isOver).toBe(true);
  const refused = watchLines(service, { key: 'YQ==' }, { clock, hasLeader }).next();
  await expect(refused).rejects.toMatchObject({ code: 'KV_UNAVAILABLE' });
});

test('who waits for a lock of a store that closes is told so', async () => {
  const { kv, world } = open();
  await kv.lock('report');
  const refused = kv.lock('report').catch((cause: unknown) => cause);
  await world.run(100);
  await kv.close();
  await world.run(1_000);
  expect(await refused).toMatchObject({ code: 'KV_CLOSED' });
});

test('who observes keys is told at the beginning that no majority runs, and ends when the store is closed', async () => {
  const { kv, service, world } = open();
  const range = service.range.bind(service);
  service.range = () => Promise.reject(kvError('KV_UNAVAILABLE', { context: { problem: 'there is no leader' } }));
  await expect(kv.observe('a').next()).rejects.toMatchObject({ code: 'KV_UNAVAILABLE' });
  service.range = range;
  const seen: number[] = [];
  const ended = (async () => {
    for await (const entries of kv.observe({ prefix: '' })) seen.push(entries.length);
  })();
  await world.run(100);
  await kv.close();
  await world.run(2_000);
  await ended;
  expect(seen).toEqual([0]);
});

test('a closed store renews no leases', async () => {
  const { kv, world } = open();
  const lease = await kv.lease({ ttlMs: 60_000 });
  await kv.close();
  expect(lease.signal.reason).toMatchObject({ code: 'KV_CLOSED' });
  await world.run(1_000);
});

test('close waits for the outcome of a write that has begun, and refuses new requests meanwhile', async () => {
  const { kv, service, world, leader } = open();
  leader.term = undefined;
  const begun = kv.put('state', 'stopped', { timeoutMs: 1_000 }).catch((cause: unknown) => cause);
  const closed = kv.close();
  await expect(kv.get('state')).rejects.toMatchObject({ code: 'KV_CLOSED' });
  await world.run(900);
  expect(service.closed.aborted).toBe(false);
  await world.run(200);
  await closed;
  expect(await begun).toMatchObject({ code: 'KV_UNAVAILABLE' });
});

test('a write that has begun before close takes effect, also in the process of its server', async () => {
  const { kv, service } = open();
  const begun = kv.put('state', 'stopped');
  await kv.close();
  expect([await begun, service.revision]).toEqual([2, 2]);
});
