// On a slow line, content arrives about once, and causes no election. `c` leads.
import { below, pick } from '@grp/core/internal';
import { seededRandom } from '@grp/sim/internal';
import { isLong } from '@grp/testkit/long';
import { describe, expect, test } from 'vitest';
import { Script, type Flying } from './support/script.ts';
import { megabit, slowGroup } from './support/slow-group.ts';

describe('at 1 Mbit/s', () => {
  test('a long command is sent once to each server, without an election', async () => {
    const { world, wire, client, outcome, term, lag } = await slowGroup();
    world.network.set({ bandwidth: megabit });
    expect(await outcome(client.propose(new Uint8Array(500_000)))).toBe('done');
    await world.run(500);
    expect([term(), lag()]).toEqual([1, 0]);
    expect(wire.bytes).toBeLessThan(1.05 * 3 * 500_000);
  });

  test('a burst of short commands causes no election', async () => {
    const { world, server, outcome, term } = await slowGroup();
    world.network.set({ bandwidth: megabit });
    const responses: Promise<unknown>[] = [];
    for (let count = 0; count < 200; count++) {
      responses.push(server('c').propose(new Uint8Array(1_000)));
      await world.run(1);
    }
    expect([await outcome(Promise.all(responses)), term()]).toEqual(['done', 1]);
  });

  test('a snapshot is sent once', async () => {
    const { world, wire, client, server, outcome, term, lag } = await slowGroup({ stateBytes: 700_000 });
    world.network.partition(['a']);
    await world.run(3_000);
    await outcome(client.propose(new Uint8Array(1)));
    server('c').snapshot();
    await world.run(500);

    world.network.set({ bandwidth: megabit });
    world.network.heal();
    wire.bytes = 0;
    await world.runUntil(() => lag() === 0, { withinMs: 9_000, everyMs: 50 });
    expect([term(), Math.round(wire.bytes / 70_000)]).toEqual([1, 10]);
  });

  test('a former leader catches up within 15 s after an outage of 10 s, at 40 % of the line', async () => {
    const { world, client, lag } = await slowGroup();
    world.network.set({ bandwidth: megabit });
    world.network.partition(['c']);
    for (let tick = 0; tick < 125; tick++) {
      if (tick === 50) world.network.heal();
      client.propose(new Uint8Array(10_000)).catch(() => {});
      await world.run(200);
    }
    expect(lag()).toBeLessThan(3);
  });

  test('a client sends a long query once, and gets a long response once', async () => {
    const { world, wire, client, outcome } = await slowGroup({ stateBytes: 300_000 });
    world.network.set({ bandwidth: megabit });
    expect(await outcome(client.read(new Uint8Array(300_000)))).toBe('done');
    expect(wire.bytes).toBeLessThan(1.05 * 600_000);
  });

  test.each([
    ['read', 1, 'RAFT_NO_LEADER'],
    ['propose', 300_000, 'RAFT_OUTCOME_UNKNOWN'],
  ] as const)('the timeout of %s says that data was still moving', async (call, bytes, code) => {
    const { world, client, outcome } = await slowGroup({ stateBytes: 300_000 });
    world.network.set({ bandwidth: megabit });
    const error = await outcome(client[call](new Uint8Array(bytes), { timeoutMs: 1_000 }));
    expect(error).toMatchObject({ code, message: expect.stringContaining('still moving') });
  });

  test.each([
    ['crashes', 400],
    ['trickles', 3_500],
    ['freezes', 4_500], // its kernel still sends for 2 s
  ])('a leader that %s in a long message is replaced within %i ms', async (fault, withinMs) => {
    const { world, server, term } = await slowGroup();
    world.network.set({ bandwidth: megabit });
    server('c')
      .propose(new Uint8Array(fault === 'freezes' ? 350_000 : 900_000))
      .catch(() => {});
    await world.run(1_000);
    expect(term()).toBe(1);

    if (fault === 'crashes') world.crash('c');
    else if (fault === 'freezes') world.pause('c');
    else world.network.set({ bandwidth: 2_000 }, { from: 'c' });
    await world.run(withinMs);
    expect(term()).toBe(2);
  });
});

describe('on a fast line that delivers frames in parts', () => {
  test('the short frames of a former leader delay no election', async () => {
    const { world, server, term } = await slowGroup({ isSplit: true });
    world.network.partition(['a'], ['b'], ['c']);
    await world.runUntil(() => server('c').status().role !== 'leader', { withinMs: 5_000, everyMs: 50 });
    world.network.heal();
    await world.run(4_000);
    expect(term()).toBeGreaterThan(1);
  });

  test.each([
    ['short', 2_000],
    ['slow', 200_000],
  ])('later %s queries keep no client at a server that is behind', async (_, bytes) => {
    const { world, client, server, outcome, lag } = await slowGroup({
      isSplit: true,
      stateBytes: 700_000,
      config: { chunkBytes: 16_384 },
    });
    await outcome(server('c').transfer('b'));
    await world.run(500);
    world.network.cut({ from: 'b', to: 'c' });
    await world.run(3_000);
    await outcome(server('b').propose(new Uint8Array(1)));
    server('b').snapshot();
    await world.run(500);
    world.network.heal();
    world.network.set({ bandwidth: megabit }, { from: 'b', to: 'c' });
    await world.run(2_000);

    world.network.set({ bandwidth: 10 * megabit }, { from: 'client', to: 'c' });
    let doneCount = 0;
    for (let count = 0; count < 5; count++) {
      client.read(new Uint8Array(bytes)).then(
        () => doneCount++,
        () => {},
      );
      await world.run(500);
    }
    expect([doneCount, lag() > 0]).toEqual([5, true]);
  });
});

describe('a client', () => {
  test.each([
    ['leaves', 'command', 2_000],
    ['leaves', 'response', 2_000],
    ['keeps', 'command', 8_000],
    ['keeps', 'response', 8_000],
  ])('%s a server if an encrypted %s moves at %i bytes/s', async (verb, what, bandwidth) => {
    const { world, wire, client } = await slowGroup({ stateBytes: 60_000 });
    let hasLeft = false;
    client.on('disconnected', () => (hasLeft = true));
    wire.hasRecords = true;
    world.network.set({ bandwidth }, what === 'command' ? { from: 'client', to: 'c' } : { from: 'c', to: 'client' });

    // The response to this command waits behind the long message.
    const long = what === 'command' ? client.propose(new Uint8Array(60_000)) : client.read(new Uint8Array(1));
    await world.run(100);
    void Promise.allSettled([long, client.propose(new Uint8Array(1))]);
    await world.run(4_500);
    expect(hasLeft).toBe(verb === 'leaves');
  });

  test('gets an unencrypted command through a line that only trickles', async () => {
    const { world, client, outcome } = await slowGroup();
    world.network.set({ bandwidth: 2_000 }, { from: 'client' });
    expect(await outcome(client.propose(new Uint8Array(12_000), { session: 'none' }))).toBe('done');
  });
});

describe('progress', () => {
  /** Nothing of the leader arrives whole. */
  function arriving(script: Script, ms: number): void {
    for (let passed = 0; passed < ms; passed += 200) {
      for (const id of ['a', 'b']) script.input(id, { type: 'receiving', from: 'c' });
      script.deliver(({ from }) => from !== 'c');
      script.pass(200);
      script.lose(({ from }) => from === 'c');
    }
  }

  function led(): Script {
    const script = new Script({ voters: ['a', 'b', 'c'] });
    for (const id of ['a', 'b']) script.input(id, { type: 'connected', peer: 'c' });
    script.live(500);
    return script;
  }

  test('keeps the leader, but renews no lease and confirms no read', () => {
    const script = led();
    script.ask('c', (ticket) => ({ type: 'read', ticket, mode: 'read-index' }));
    arriving(script, 2_000);
    script.input('a', { type: 'receiving', from: 'c' });
    script.deliver(({ from }) => from !== 'c');
    expect([script.leader(), script.isLeased('c'), script.take('c', 'read-ready')]).toEqual(['c', false, []]);
  });

  test('keeps it for at most a minute', () => {
    const script = led();
    arriving(script, 59_000);
    expect(script.leader()).toBe('c');
    arriving(script, 5_000);
    expect(script.leader()).toBe('b');
  });

  test('keeps a leader for at most a minute whose followers respond only to old rounds', () => {
    const script = led();
    script.input('a', { type: 'receiving', from: 'c' });
    const { message } = script.flying.at(-1) as Flying;
    const roleAfter = (ms: number): string => {
      for (let passed = 0; passed < ms; passed += 200) {
        script.receive('c', 'a', message);
        script.pass(200, ['c']);
      }
      return script.status('c').role;
    };
    expect(roleAfter(59_000)).toBe('leader');
    expect(roleAfter(2_000)).not.toBe('leader');
  });

  test('makes a follower refuse the pre-vote of one whose message has stalled, and brings that one back', () => {
    const script = led();
    const isOfLeader = ({ from }: Flying): boolean => from === 'c';
    for (let count = 0; count < 8; count++) {
      script.input('a', { type: 'receiving', from: 'c' });
      script.live(150, isOfLeader);
    }
    expect(script.status('b')).toMatchObject({ role: 'pre-candidate', term: 1 });
    script.input('b', { type: 'receiving', from: 'c' });
    expect(script.status('b')).toMatchObject({ role: 'follower', leader: 'c' });
  });
});

const seeds = Array.from({ length: isLong ? 200 : 1 }, (_, at) => at + 1);

test.each(seeds)('after random faults, the backlog ends although the line stays slow: seed %i', async (seed) => {
  const { world, client, server, outcome, lag } = await slowGroup({ seed, stateBytes: 600_000 });
  const random = seededRandom(seed).fork('faults');
  const any = (): string => pick(random, ['a', 'b', 'c']) as string;
  const faults = [
    () => world.network.partition([any()]),
    () => world.network.cut({ from: any(), to: any() }),
    () => world.network.heal(),
    () => world.network.set({ loss: below(random, 3) / 100 }),
    () => server(any()).snapshot(),
  ];
  world.network.set({ bandwidth: megabit, delay: 1 + below(random, 40) });
  for (let step = 0; step < 8; step++) {
    pick(random, faults)?.();
    client.propose(new Uint8Array(below(random, 200_000))).catch(() => {});
    await world.run(below(random, 4_000));
  }

  world.network.heal();
  expect(await outcome(client.propose(new Uint8Array(1), { timeoutMs: 50_000 }))).toBe('done');
  await world.runUntil(() => lag() === 0, { withinMs: 30_000, everyMs: 100 });
});
