// A write of the key-value store takes effect once, however late its copy comes, and ordinary writes pay nothing for it.
import { isLong } from '@grp/testkit/long';
import { expect, test } from 'vitest';
import { chaosRun, names, SimulatedKv, violationsOf, Writers } from './support/simulated-kv.ts';

test('under faults that outlast the table of request ids, each write takes effect once', async () => {
  for (let seed = 1; seed <= (isLong ? 200 : 1); seed++) {
    const { violations, acknowledged } = await chaosRun(seed);
    expect({ seed, violations }).toEqual({ seed, violations: [] });
    expect(acknowledged).toBeGreaterThan(100);
  }
}, 1_200_000);

test('the checker finds a second effect if clients name no positions', async () => {
  let found: readonly string[] = [];
  for (let seed = 1; seed <= 30 && found.length === 0; seed += 3) found = (await chaosRun(seed, true)).violations;
  expect(found[0]).toMatch(/took effect \d times/);
}, 300_000);

async function started(requestsMax: number, sendsNoPositions = false) {
  const store = new SimulatedKv({ seed: 1, limits: { requestsMax }, sendsNoPositions });
  await store.world.run(3_000);
  const writers = new Writers();
  const write = (name: string, pauseMs: number, servers = names): void => {
    const { kv, host } = store.connect(name, servers);
    void writers.run(kv, host, pauseMs);
  };
  const leader = store.leader() as string;
  return { store, world: store.world, writers, write, leader, followers: names.filter((name) => name !== leader) };
}

test('a steady writer sends one request for each write, and reads the status only at its start', async () => {
  const { store, world, writers, write, followers } = await started(1_000);
  write('steady', 500, followers.slice(0, 1));
  await world.run(1_000);
  const before = { requests: store.requests.length, writes: writers.acknowledged.length };
  await world.run(8_000);
  const later = store.requests.slice(before.requests);
  expect(later).toHaveLength(writers.acknowledged.length - before.writes);
  expect(later).not.toContain('steady /v1/kv/status');
});

test('a write that is too old at its first attempt is repeated with a new position', async () => {
  const { store, world, writers, write, leader, followers } = await started(16);
  write('busy', 0, [leader]);
  write('slow', 900, followers.slice(0, 1));
  await world.run(4_000);
  const writes = writers.acknowledged.filter((value) => value.startsWith('slow'));
  expect(store.requests.filter((one) => /^slow .*(put|batch)/.test(one)).length).toBeGreaterThan(writes.length + 1);
  expect(writes.length).toBeGreaterThan(3);
  expect([writers.failed, violationsOf(store, writers)]).toEqual([[], []]);
});

test.each([
  ['the leader crashes', 'crash', false],
  ['the leader pauses', 'pause', false],
  ['the leader crashes, and clients name no positions', 'crash', true],
] as const)(
  'no writer fails and no lock is lost if %s under load',
  async (_, fault, sendsNoPositions) => {
    // The table holds the ids of a few seconds, as it does under the full load of real servers.
    const { store, world, writers, write, leader } = await started(200, sendsNoPositions);
    write('busy', 15);
    write('other', 15);
    write('rare', 4_500, [leader, ...names]);
    const locking = store.connect('holder').kv.lock('job', { ttlMs: 9_000 });
    await world.run(4_400);
    const lock = await locking;

    world[fault](leader);
    await world.run(6_000);
    world.calm();
    await world.run(1_000);
    expect(writers.acknowledged.length).toBeGreaterThan(400);
    expect([writers.failed, violationsOf(store, writers), lock.isHeld]).toEqual([[], [], true]);
  },
  120_000,
);

test('the put of a client without positions that has waited at a paused server is not applied again', async () => {
  const { store, world, writers, write, leader, followers } = await started(16, true);
  const [paused] = followers as [string];
  const { kv } = store.connect('client', [paused, leader]);
  write('busy', 0, [leader]);
  world.pause(paused);
  for (const value of ['first', 'second']) {
    void kv.put('config', value);
    await world.run(1_500);
  }
  world.resume(paused);
  await world.run(1_000);
  expect([store.effects.has('first'), violationsOf(store, writers)]).toEqual([true, []]);
});
