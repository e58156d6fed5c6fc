import { sleep } from '@grp/core/internal';
import { describe, expect, test } from 'vitest';
import { valueState, type GroupOptions, type JoinOptions } from '../src/index.ts';
import { machineOf } from '../src/group.ts';
import { Service } from './support/service.ts';

const mbit = 125_000;
const state = valueState({ capture: () => 0, restore() {} });

async function groupOf(names: string, member: (name: string) => GroupOptions = () => ({})) {
  const service = new Service(names.split(' '), { member });
  for (const name of service.world.names) service.world.node(name).on('message', () => {});
  await service.form();
  return service;
}

/** The sender multicasts 200 KB a second. Returns how long each delivered message took. */
async function load({ world }: Service, sender: string, seconds: number): Promise<number[]> {
  const latencies: number[] = [];
  for (let count = 0; count < 10 * seconds; count++) {
    const began = world.now;
    const sent = world.node(sender).multicast(new Uint8Array(20_000));
    sent.then(() => latencies.push(world.now - began)).catch(() => {});
    await world.run(100);
  }
  return latencies;
}

const membersAt = ({ world }: Service, at: string) =>
  world
    .node(at)
    .view?.members.map(({ name }) => name)
    .join(' ');
const findingAt = ({ world }: Service, at: string) =>
  machineOf(world.node(at)).slowMemberAt(world.host(at).clock.now());

describe('a slow leader', () => {
  test.each([
    { names: 'a b c', pair: { from: 'a' }, sender: 'b', member: { state } },
    { names: 'a b c', pair: { to: 'a' }, sender: 'c', member: {} },
    { names: 'a b c d e', pair: { from: 'a' }, sender: 'd', member: { delivery: 'safe' } },
  ] as const)('of $names with a slow line $pair is replaced, and rejoins', async ({ names, pair, sender, member }) => {
    const service = await groupOf(names, () => member);
    service.world.network.set({ bandwidth: mbit, queueBytesMax: 25_000 }, pair);
    await load(service, sender, 8);
    expect((await load(service, sender, 4)).filter((ms) => ms < 1_000)).toHaveLength(40);
    expect([membersAt(service, sender), service.problems]).toEqual([`${names.slice(2)} a`, ['a excluded']]);
    expect(findingAt(service, sender)).toBe('a was too slow to lead the multicast group');
  });

  test.each([
    { why: 'it alone has the state', names: 'a b c', slow: ['a'], holder: 'a' },
    { why: 'the other member is no quorum', names: 'a b', slow: ['a'] },
    { why: 'the fast members are no quorum', names: 'a b c', slow: ['a', 'c'] },
  ])('stays if $why', async ({ names, slow, holder }) => {
    const service = await groupOf(names, (name) => (name === holder ? { state } : {}));
    for (const name of slow) service.slow(name, mbit);
    await load(service, 'b', 12);
    expect([membersAt(service, 'b'), service.problems]).toEqual([names, []]);
  });

  test('is replaced although all lines lose packets', async () => {
    const service = await groupOf('a b c d e');
    service.world.network.set({ loss: 0.1 });
    service.slow('a', mbit);
    await load(service, 'b', 12);
    expect(service.problems).toEqual(['a excluded']);
  });

  test('is replaced although only a large message every four seconds makes others late', async () => {
    const service = await groupOf('a b c');
    const sender = service.world.node('b');
    service.slow('a', mbit);
    const sendInTurn = async () => {
      while (service.problems.length === 0) await sender.multicast(new Uint8Array(10_000));
    };
    for (let count = 0; count < 4; count++) sendInTurn().catch(() => {});
    for (let count = 0; count < 4; count++) {
      sender.multicast(new Uint8Array(100_000)).catch(() => {});
      await service.world.run(4_000);
    }
    expect(service.problems).toEqual(['a excluded']);
  });

  test('is replaced by the first trial, although a reset drops its probes', async () => {
    const service = await groupOf('a b c');
    const { world } = service;
    const { links } = world.node('c');
    const { address } = world.node('b').self;
    service.slow('a', mbit);
    for (let count = 0; count < 100; count++) world.node('b').post(new Uint8Array(20_000));
    await world.runUntil(() => (links.progress?.(address).receivedBytes ?? 0) > 200_000, { everyMs: 1 });
    world.network.cut({ from: 'b', to: 'c' });
    await world.run(50);
    links.forget(address);
    world.network.heal();
    await world.run(1_500);
    expect(findingAt(service, 'b')).toBe('a was too slow to lead the multicast group');
  });

  test('stays if the others are too few for expect', async () => {
    const service = new Service(['a', 'b', 'c']);
    const { world } = service;
    await service.result(
      Promise.all(world.names.map((name) => world.node(name).join(world.names, { expect: 3, nodes: 5 }))),
    );
    await world.run(7_000);
    service.slow('a', mbit);
    await load(service, 'b', 12);
    expect(service.problems).toEqual([]);
  });
});

test.each([mbit / 4, mbit])(
  'if all lines have %i bytes/s, the leader stays, and trials cost little',
  async (bandwidth) => {
    const service = await groupOf('a b c');
    const { world } = service;
    for (const name of world.names) service.slow(name, bandwidth);
    await load(service, 'b', 40);
    expect([membersAt(service, 'b'), service.problems]).toEqual(['a b c', []]);
    const trialBytes = world.node('c').links.progress?.(world.node('b').self.address).receivedBytes;
    expect(trialBytes).toBeLessThan(0.05 * 40 * bandwidth);
  },
);

describe('a slow follower', () => {
  test.each([{ from: 'b' }, { to: 'b' }])('with a slow line %o does not blame the leader', async (pair) => {
    const service = await groupOf('a b c');
    service.world.network.set({ bandwidth: mbit, queueBytesMax: 25_000 }, pair);
    await load(service, 'b', 12);
    expect([membersAt(service, 'c'), service.problems]).toEqual(['a b c', []]);
  });

  test('that sets the speed of all does not cost the leader', async () => {
    const service = await groupOf('a b c d e', () => ({ config: { unstableBytesMax: 262_144 } }));
    service.slow('e', mbit / 2);
    expect(Math.max(...(await load(service, 'b', 12)))).toBeGreaterThan(5_000);
    expect(service.problems).toEqual([]);
  });

  test('that is far behind is named, and excluded as soon as it holds the others up', async () => {
    const service = await groupOf('a b c', () => ({ config: { unstableBytesMax: 2_500_000 } }));
    service.slow('c', mbit / 4);
    await load(service, 'b', 10);
    expect(findingAt(service, 'a')).toBe('c acknowledges the messages of the multicast group too slowly');
    expect((await load(service, 'b', 10)).filter((ms) => ms < 1_000)).toHaveLength(100);
  });
});

describe('a view change', () => {
  /** Member d is slow, and e will join. */
  async function beforeJoin(member: GroupOptions, slow = ['d']) {
    const service = new Service(['a', 'b', 'c', 'd', 'e'], { member: () => member });
    for (const name of service.world.names) service.world.node(name).on('message', () => {});
    await service.form(['a', 'b', 'c', 'd']);
    for (const name of slow) service.slow(name, 0.7 * mbit);
    return service;
  }
  const join = (service: Service) => service.result(service.world.node('e').join(['a']));

  test('continues without a follower that falls behind, which then rejoins', async () => {
    const service = await beforeJoin({ state });
    await load(service, 'b', 7);
    void service.world.node('e').join(['a']);
    expect((await load(service, 'b', 3)).filter((ms) => ms < 1_000)).toHaveLength(30);
    await service.world.run(15_000);
    expect([membersAt(service, 'd'), service.problems]).toEqual(['a b c e d', ['d excluded']]);
  });

  test.each([
    { why: 'no state would replace its messages', member: {}, slow: ['d'] },
    { why: 'the fast members are no quorum', member: { state }, slow: ['c', 'd'] },
    { why: 'all lines are slow', member: { state }, slow: ['a', 'b', 'c', 'd'] },
  ])('waits for a slow follower if $why', async ({ member, slow }) => {
    const service = await beforeJoin(member, slow);
    await load(service, 'b', 7);
    await join(service);
    expect(membersAt(service, 'a')).toBe('a b c d e');
  });

  test('waits for a follower that catches up after a burst', async () => {
    const service = await beforeJoin({ state });
    for (let count = 0; count < 45; count++) service.world.node('b').post(new Uint8Array(20_000));
    await service.world.run(4_000);
    await join(service);
    expect(membersAt(service, 'a')).toBe('a b c d e');
  });
});

describe('with safe delivery', () => {
  async function withAbsentFollower(options?: JoinOptions) {
    const service = new Service(['a', 'b', 'c'], { member: () => ({ delivery: 'safe', state }) });
    for (const name of service.world.names) service.world.node(name).on('message', () => {});
    await service.form(undefined, options);
    service.slow('c', mbit / 2);
    await load(service, 'b', 18);
    expect(membersAt(service, 'a')).toBe('a b');
    return service;
  }

  test.each([{}, { expect: 1 }])('a follower that stays slow is out for longer each time: %o', async (options) => {
    const service = await withAbsentFollower(options);
    const latencies = await load(service, 'b', 50);
    expect(latencies.filter((ms) => ms < 1_000).length).toBeGreaterThan(430);
    expect([service.world.node('c').status, service.problems]).toEqual(['excluded', ['c excluded', 'c excluded']]);
  });

  test('a slow follower returns early when the load ends', async () => {
    const service = await withAbsentFollower();
    await service.world.run(10_000);
    expect(membersAt(service, 'c')).toBe('a b c');
  });

  test.each(['a', 'b'])('a slow follower returns early when %s leaves', async (leaver) => {
    const service = await withAbsentFollower();
    service.slow('c', 100 * mbit);
    await service.result(service.world.node(leaver).leave());
    await load(service, leaver === 'a' ? 'b' : 'a', 5);
    expect(membersAt(service, 'c')).toBe(leaver === 'a' ? 'b c' : 'a c');
  });

  test('a follower is excluded when it has delayed all others for slowExcludeMs', async () => {
    const service = await groupOf('a b c', () => ({ delivery: 'safe', state }));
    service.slow('c', mbit / 4);
    const latencies = await load(service, 'b', 16);
    expect(latencies.length).toBeGreaterThan(100);
    expect(Math.max(...latencies)).toBeLessThan(12_000);
  });

  test.each([
    { why: 'no state would replace its messages', names: 'a b c', slow: ['c'], member: {} },
    { why: 'the leader is no quorum', names: 'a c', slow: ['c'], member: { state } },
    { why: 'all lines are slow', names: 'a b c', slow: ['a', 'b', 'c'], member: { state } },
  ])('a slow follower stays if $why', async ({ names, slow, member }) => {
    const service = await groupOf(names, () => ({ delivery: 'safe', ...member }));
    for (const name of slow) service.slow(name, name === 'c' ? mbit / 4 : mbit);
    const { id } = service.world.node('a').view ?? {};
    await load(service, 'a', 20);
    expect(service.world.node('a').view?.id).toBe(id);
  });
});

test('a node joins beside a distant member, also if the proposer asks rarely', async () => {
  const service = new Service(['a', 'b', 'c'], { member: () => ({ config: { flushRetryMs: 1_000 } }) });
  await service.form(['a', 'b']);
  for (const pair of [{ from: 'b' }, { to: 'b' }]) service.world.network.set({ delay: 300 }, pair);
  await service.result(service.world.node('c').join(['a']));
  expect(membersAt(service, 'c')).toBe('a b c');
});

describe('a transfer of the state', () => {
  function withState(hangsMs: number) {
    const counts = { captures: 0 };
    const large = {
      async *capture() {
        if (++counts.captures === 1) await sleep(service.world.host('a').clock, hangsMs);
        yield new Uint8Array(300_000);
      },
      async restore() {},
    };
    const service: Service = new Service(['a', 'b'], { member: () => ({ state: large }) });
    for (const name of ['a', 'b']) service.world.node(name).on('message', () => {});
    return { service, counts };
  }

  test.each([500, 250_000])('continues behind messages of %i bytes', async (bytes) => {
    const { service, counts } = withState(0);
    await service.form(['a']);
    service.slow('b', mbit / 4);
    const joined = service.world.node('b').join(['a']);
    await service.world.run(1_000);
    for (let sum = 0; sum < 250_000; sum += bytes) service.world.node('a').post(new Uint8Array(bytes));
    await service.result(joined);
    expect(counts.captures).toBe(1);
  });

  test('starts again if the capture hangs, although messages of the donor arrive', async () => {
    const { service, counts } = withState(60_000);
    await service.form(['a']);
    void service.world.node('b').join(['a']);
    await load(service, 'a', 7);
    expect([counts.captures, service.world.node('b').status]).toEqual([2, 'joined']);
  });
});
