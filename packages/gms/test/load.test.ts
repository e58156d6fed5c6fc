import { describe, expect, test } from 'vitest';
import type { DeliveryLevel } from '../src/index.ts';
import { Service } from './support/service.ts';
import { wholeRing } from './support/small.ts';

const mbit = 125_000;

describe('under full load', () => {
  const windows = { sendQueueBytes: 65_536, sendWindowBytes: 32_768, paceBytes: 8_192, ackBytes: 1_024 };
  const config = { ...windows, unstableBytesMax: 65_536, slowExcludeMs: 2_000 };

  /** Without a limit for c, the group orders one message in each round trip: about 110 KB/s. */
  async function problemsOf(delivery: DeliveryLevel, bandwidth?: number): Promise<string[]> {
    const service = new Service(['a', 'b', 'c'], { member: () => ({ config, delivery }) });
    const { world } = service;
    world.network.set({ delay: 40 });
    await service.form();
    if (bandwidth !== undefined) service.slow('c', bandwidth);

    for (let round = 0; round < 200; round++) {
      for (const name of ['a', 'b']) while (world.node(name).post(new Uint8Array(9_000)));
      await world.run(50);
    }
    expect(world.node('b').delivered.sequence).toBeGreaterThan(30);
    return service.problems;
  }

  test.each(['agreed', 'safe'] as const)('%s delivery excludes nobody', async (delivery) => {
    expect(await problemsOf(delivery)).toEqual([]);
  });

  test('links that report no progress exclude nobody either', () => {
    const ring = wholeRing(3, { config, delayMs: 20, frameBytes: 4_000 });
    for (let round = 0; round < 50; round++) {
      while (ring.post('n1'));
      ring.runFor(50);
    }
    expect(ring.counters).not.toHaveProperty(['gms.slow']);
  });

  test('a member that is a little slower sets the speed', async () => {
    expect(await problemsOf('agreed', 70_000)).toEqual([]);
  });

  test('a member that trickles is excluded', async () => {
    expect(await problemsOf('agreed', 20_000)).toContain('c excluded');
  });
});

test('an acknowledgement that a reset has lost is repeated', () => {
  const ring = wholeRing(3, { delivery: 'safe' });
  ring.runFor(100);
  ring.loses = (_, { kind }) => kind === 'ack';
  ring.post('n2');
  ring.runFor(500);

  ring.loses = () => false;
  for (const name of ['n2', 'n3']) ring.resetLinks('n1', name);
  ring.runFor(500);
  expect(ring.peer('n2').state).toHaveLength(1);
});

test('messages that vanish without a reset are repeated with back-off', () => {
  const ring = wholeRing(3);
  let copies = 0;
  ring.loses = (to, { kind }) => to === 'n3' && kind === 'ordered' && ++copies <= 4;
  ring.post('n1');
  ring.runFor(10_000);
  expect(copies).toBe(4);
  expect(ring.runUntil(() => ring.isWhole(), 10_000)).toBe(true);
});

describe.each([false, true])('at 1 Mbit/s (streams: %s)', (hasStreams) => {
  test.each(['a', 'b'])('a long message of %s is sent once, and excludes nobody', async (sender) => {
    const service = new Service(['a', 'b', 'c'], { hasStreams, member: () => ({ delivery: 'safe' }) });
    await service.form();
    service.slow(sender, mbit);
    await service.result(service.world.node(sender).multicast(new Uint8Array(400_000)));
    expect([service.problems, service.world.node('c').view?.id]).toEqual([[], 3]);
    expect(service.sentBytes).toBeLessThan(1.05 * 400_000 * (sender === 'a' ? 2 : 3));
  });

  test.each([
    { names: 'a b c', slow: 'c', bytes: 5_000 },
    { names: 'a b c', slow: 'b', bytes: 5_000 },
    { names: 'a b c d e', slow: 'c', bytes: 400_000 },
    { names: 'a b c d e', slow: 'b', bytes: 5_000 },
  ])('$slow of $names gets a burst once after the crash of the leader', async ({ names, slow, bytes }) => {
    const service = new Service(names.split(' '), { hasStreams });
    const { world } = service;
    await service.form();
    service.slow(slow, mbit);
    for (let sum = 0; sum < 800_000; sum += bytes) world.node('a').post(new Uint8Array(bytes));
    await world.run(500);

    world.crash('a', 'host');
    service.sentBytes = 0;
    const { sequence } = await service.result(world.node(slow).multicast(Uint8Array.of(1)));
    expect([sequence, service.problems]).toEqual([800_000 / bytes + 1, []]);
    expect(service.sentBytes).toBeLessThan(1.1 * 800_000);
  });
});

test('a proposer does not wait for messages that only a crashed member has promised', async () => {
  const service = new Service(['a', 'b', 'c', 'd', 'e']);
  const { world } = service;
  await service.form();
  service.slow('b', mbit);
  world.node('a').crashAfterSends(2, () => {});
  world.node('a').post(new Uint8Array(800_000));
  await world.run(500);
  world.crash('a', 'host');
  await world.run(3_000);
  expect(world.node('c').delivered.sequence).toBe(1);

  world.crash('c', 'host');
  const sent = world.node('b').multicast(Uint8Array.of(1), { timeoutMs: 3_000 });
  expect(await service.result(sent)).toMatchObject({ sequence: 1 });
});

test('a view change that has its majority waits only silentExcludeMs for a slow member', async () => {
  const service = new Service(['a', 'b', 'c', 'd', 'e'], { member: () => ({ config: { silentExcludeMs: 2_000 } }) });
  const { world } = service;
  await service.form();
  service.slow('c', mbit / 5);
  world.node('a').post(new Uint8Array(300_000));
  await world.run(500);

  world.crash('a', 'host');
  await service.result(world.node('b').multicast(Uint8Array.of(1), { timeoutMs: 5_000 }));
  await world.run(15_000);
  expect(world.node('c').delivered).toEqual(world.node('b').delivered);
});

test.each(['crashes', 'trickles'])(
  'a member that %s within a long message is excluded in the usual time',
  async (how) => {
    const service = new Service(['a', 'b', 'c']);
    const { world } = service;
    await service.form();
    service.slow('b', mbit);
    world.node('b').post(new Uint8Array(800_000));
    await world.run(3_000);

    if (how === 'crashes') world.crash('b', 'host');
    else service.slow('b', 1_000);
    expect(await world.runUntil(() => world.node('a').view?.members.length === 2)).toBeLessThan(2_300);
  },
);
