// The leases that puts with a time to live create.
import { expect, test } from 'vitest';
import { readRelease } from '../src/codec.ts';
import { KvMachine } from '../src/kv-machine.ts';
import { isKeyLease, newLeaseId } from '../src/leases.ts';
import { oneServer } from './one-server.ts';
import { apply, clone, put } from './support.ts';

const hour = { ttlMs: 3_600_000 };

/** A store in which the key `session` has left one lease behind. By default, leases are scarce. */
async function withFormerLease(leasesMax = 4) {
  const server = oneServer({ leasesMax });
  await server.kv.put('session', 'ann', hour);
  const former = (await server.kv.get('session'))?.lease ?? 0n;
  await server.kv.put('session', 'ann', hour);
  return { ...server, former };
}

test('keys that are refreshed, replaced or deleted never use up the leases', async () => {
  const { kv, clock } = oneServer({ leasesMax: 20 });
  for (let round = 0; round < 30; round++) {
    await kv.put('session', 'ann', { ttlMs: 3_600_000 - 1_000 * round });
    await kv.put(`other/${round}`, 'bob', hour);
    await (round % 2 === 0 ? kv.delete(`other/${round}`) : kv.put(`other/${round}`, 'stays'));
    await clock.advance(1);
  }
  await clock.advance(2_000);
  expect(await kv.leases()).toContain((await kv.get('session'))?.lease);
  expect((await kv.leases()).length).toBeLessThan(10);
});

test('a refreshed key ends at the time of its last put', async () => {
  const { kv, clock } = await withFormerLease();
  await kv.put('session', 'ann', { ttlMs: 5_000 });
  await clock.advance(4_900);
  expect(await kv.get('session')).toBeDefined();
  await clock.advance(300);
  expect([await kv.get('session'), await kv.leases()]).toEqual([undefined, []]);
});

test('leases are released only when half of them are in use', async () => {
  const { kv, clock } = oneServer({ leasesMax: 100 });
  for (let round = 0; round < 49; round++) await kv.put('session', 'ann', hour);
  await clock.advance(3_000);
  expect(await kv.leases()).toHaveLength(49);

  await kv.put('session', 'ann', hour);
  await clock.advance(1);
  expect((await kv.leases()).length).toBeLessThan(49);
});

test('a key that gets a former lease while its release is on the way stays', async () => {
  const { kv, clock, log, machine, former } = await withFormerLease();
  log.propose = async (command) => {
    if (readRelease(command) !== undefined) apply(machine, put('other', 'bob', { lease: former }));
    return machine.apply(command);
  };
  await clock.advance(3_000);
  expect((await kv.get('other'))?.lease).toBe(former);
  expect(await kv.leases()).toContain(former);
});

test('leases that a program has asked for, or has renewed, stay without keys', async () => {
  const { kv, clock, former } = await withFormerLease();
  const { id } = await kv.grantLease(hour);
  await kv.put('host', 'a', { lease: id });
  await kv.delete('host');
  await kv.renewLease(former);
  await clock.advance(3_000);
  expect(await kv.leases()).toEqual(expect.arrayContaining([id, former]));
});

test('while there are enough leases, a program can use a former one', async () => {
  const { kv, clock, former } = await withFormerLease(100);
  await clock.advance(60_000);
  await kv.put('other', 'bob', { lease: former });
  expect((await kv.get('other'))?.lease).toBe(former);
});

test('a server that becomes the leader releases the leases of its snapshot', async () => {
  const { machine } = await withFormerLease();
  const next = oneServer({ leasesMax: 4 });
  next.log.leading = false;
  clone(machine, next.machine);
  await next.clock.advance(3_000);
  expect(await next.kv.leases()).toHaveLength(2);
  next.log.leading = true;
  await next.clock.advance(2_000);
  expect(await next.kv.leases()).toHaveLength(1);
});

test('a put whose lease was released before its key came gets another one', async () => {
  const { kv, log, machine, clock } = oneServer({ leasesMax: 2 });
  let proposals = 0;
  log.propose = async (command) => {
    if (++proposals === 2) {
      clone(clone(machine, new KvMachine()), machine);
      await clock.advance(2_000);
    }
    return machine.apply(command);
  };
  await kv.put('session', 'ann', { ...hour, signal: new AbortController().signal });
  expect(proposals).toBe(5);
  expect(await kv.leases()).toEqual([(await kv.get('session'))?.lease]);
});

test('a put that is refused leaves no lease', async () => {
  const { kv } = oneServer({ valueBytesMax: 1 });
  await expect(kv.put('session', 'ann', hour)).rejects.toMatchObject({ code: 'KV_VALUE_TOO_LARGE' });
  expect(await kv.leases()).toEqual([]);
});

test('the lease of a program never gets the id of the lease of a put', () => {
  const random = { nextU32: () => 0xe7b5_0000, fork: () => random };
  expect(isKeyLease(newLeaseId(random))).toBe(false);
});
