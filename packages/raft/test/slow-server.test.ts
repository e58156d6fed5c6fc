// One slow server does not hold the others back, and slow lines everywhere cause few elections. `c` leads at first.
import { chaos } from '@grp/sim';
import { describe, expect, test } from 'vitest';
import { Script } from './support/script.ts';
import { megabit, slowGroup } from './support/slow-group.ts';

type Group = Awaited<ReturnType<typeof slowGroup>>;

const names = ['a', 'b', 'c'];
/** The load needs 1.6 times as much. */
const bandwidth = megabit / 10;

function leaderOf({ server }: Group): string | undefined {
  return names.find((name) => server(name).status().role === 'leader');
}

function limit({ world }: Group, senders: readonly string[], receivers = names, to = bandwidth): void {
  for (const from of senders) for (const other of receivers) world.network.set({ bandwidth: to }, { from, to: other });
}

/** Proposes five commands a second to whichever server leads. Returns how many were not applied within 200 ms. */
async function lateCount(group: Group, seconds: number, bytes = 4_000): Promise<number> {
  let count = 0;
  for (let left = 5 * seconds; left > 0; left--) {
    const call = { isDone: false };
    group
      .server(leaderOf(group) ?? 'c')
      .propose(new Uint8Array(bytes))
      .then(
        () => (call.isDone = true),
        () => {},
      );
    await group.world.run(200);
    if (!call.isDone) count++;
  }
  return count;
}

async function afterYield(): Promise<Group> {
  const group = await slowGroup();
  chaos(group.world, { kinds: [] }); // frames arrive in parts
  limit(group, ['c']);
  await lateCount(group, 8);
  return group;
}

describe('a leader whose queue keeps ageing', () => {
  test('yields, reports that it is slow, and takes over again only after five minutes', async () => {
    const group = await afterYield();
    expect(await lateCount(group, 10)).toBe(0);
    expect(group.server('c').status()).toMatchObject({ role: 'follower', term: 2, isSlow: true });
    await group.world.run(280_000);
    expect(group.term()).toBe(2);
    expect(group.server('c').status().isSlow).toBeUndefined();
    await group.world.run(15_000);
    expect(leaderOf(group)).toBe('c');

    await lateCount(group, 8);
    await group.world.run(330_000);
    expect(leaderOf(group), 'the second rest is longer').toBe('b');
  });

  test('drops its queue, and tells its callers that their commands were not applied', async () => {
    const group = await slowGroup();
    limit(group, ['c']);
    await lateCount(group, 0.4, 200_000);
    const queued = group
      .server('c')
      .propose(new Uint8Array(1), { timeoutMs: 7_000 })
      .catch((error: unknown) => error);
    await lateCount(group, 2.4);
    await group.world.run(5_000);
    expect(leaderOf(group)).toBe('b');
    expect(await queued).toMatchObject({ code: 'RAFT_OVERWRITTEN' });
  });

  test('gets the leadership back by a transfer that names it, but not by another one', async () => {
    const group = await afterYield();
    await group.outcome(group.server('b').transfer());
    await group.world.run(500);
    expect(leaderOf(group)).toBe('a');
    await group.outcome(group.server('a').transfer('c'));
    await group.world.run(10_000);
    await lateCount(group, 5);
    expect(leaderOf(group)).toBe('c');
  });

  test('yields again at once if it is elected during its rest', async () => {
    const group = await afterYield();
    await group.outcome(group.server('b').transfer('c', { isLasting: false }));
    await lateCount(group, 8);
    expect(await lateCount(group, 5)).toBe(0);
    expect(group.term()).toBe(4);
  });

  test('stays if the others have no quorum', async () => {
    const group = await slowGroup();
    group.world.network.partition(['a']);
    limit(group, ['c']);
    await lateCount(group, 15);
    expect(group.server('c').status()).toMatchObject({ role: 'leader', term: 1 });
  });

  test('leads again if the others cannot reach each other', async () => {
    const group = await slowGroup();
    group.world.network.cut({ from: 'a', to: 'b' });
    limit(group, ['c']);
    await lateCount(group, 20);
    expect(group.server('c').status()).toMatchObject({ role: 'leader', term: 2 });
  });

  test('stays if only the disks of its followers are slow', () => {
    const script = new Script({ voters: names });
    script.live(500);
    for (const id of ['a', 'b']) script.stick(id);
    for (let count = 0; count < 8; count++) {
      script.propose('c');
      script.live(500);
    }
    expect(script.status('c')).toMatchObject({ role: 'leader', term: 1, commitIndex: 1 });
  });
});

describe('a leader whose writers wait for each response', () => {
  /** Four writers keep its queue short, but never empty. */
  async function termAfterWrites(group: Group): Promise<number> {
    const write = (): void =>
      void group
        .server('c')
        .propose(new Uint8Array(3_000))
        .then(write, () => {});
    for (let count = 0; count < 4; count++) {
      write();
      await group.world.run(110);
    }
    await group.world.run(8_000);
    return group.term();
  }

  test('yields if its line is slow', async () => {
    const group = await slowGroup();
    limit(group, ['c']);
    expect(await termAfterWrites(group)).toBe(2);
    expect(leaderOf(group)).toBe('b');
  });

  test('stays if its followers are only far away', async () => {
    const group = await slowGroup();
    group.world.network.set({ delay: 150 });
    expect(await termAfterWrites(group)).toBe(1);
  });

  test('stays if its own process is short of CPU', () => {
    const script = new Script({ voters: names });
    script.live(500);
    for (let turn = 0; turn < 20; turn++) {
      script.propose('c', 'x'.repeat(10_000));
      script.deliver(({ from }) => from !== 'c');
      script.pass(200, []);
      script.deliver(({ from }) => from === 'c');
      script.pass(150, []);
    }
    expect(script.status('c')).toMatchObject({ role: 'leader', term: 1, commitIndex: 20 });
  });
});

describe('a leader whose requests arrive slowly', () => {
  /** The responses of these followers wait in the same queue as the client's requests. */
  async function withQueue(followers: readonly string[], clientBandwidth = megabit): Promise<Group> {
    const group = await slowGroup();
    limit(group, ['client'], ['c'], clientBandwidth);
    for (const from of followers) group.world.network.set({ delay: 100 }, { from, to: 'c' });
    return group;
  }

  /** The client proposes five commands a second, by default at 1.6 Mbit/s. Returns how many were applied meanwhile. */
  async function appliedCount({ client, world }: Group, seconds: number, bytes = 40_000): Promise<number> {
    let count = 0;
    for (let left = 5 * seconds; left > 0; left--) {
      client.propose(new Uint8Array(bytes)).then(
        () => count++,
        () => {},
      );
      await world.run(200);
    }
    return count;
  }

  test.each([false, true])('yields if its incoming line is full (encrypted records: %s)', async (hasRecords) => {
    const group = await withQueue(['a', 'b']);
    group.wire.hasRecords = hasRecords;
    await appliedCount(group, 6);
    expect(await appliedCount(group, 1)).toBe(5);
    expect(group.server('c').status()).toMatchObject({ role: 'follower', term: 2, isSlow: true });
  });

  test.each([
    ['only the client is slow', [], megabit, 40_000],
    ['only the client and one follower are slow', ['a'], megabit, 40_000],
    ['its line has room', ['a', 'b'], megabit, 10_000],
    ['its line is fast', ['a', 'b'], 100 * megabit, 40_000],
  ])('stays if %s', async (_, followers, clientBandwidth, bytes) => {
    const group = await withQueue(followers, clientBandwidth);
    await appliedCount(group, 8, bytes);
    expect(group.term()).toBe(1);
  });

  test('stays beside a slow client if a distant follower stands in for the near one', async () => {
    const group = await withQueue(['a']);
    // In the new term, `a` is distant from the beginning.
    await group.outcome(group.server('c').transfer('b'));
    await group.world.run(1_000);
    await group.outcome(group.server('b').transfer('c'));
    await group.world.run(1_000);
    const term = group.term();

    limit(group, ['c'], ['b']);
    await appliedCount(group, 8);
    expect(group.term()).toBe(term);
  });

  test('stays during one long command beside short ones', async () => {
    const group = await withQueue(['a', 'b']);
    const long = group.client.propose(new Uint8Array(700_000));
    await lateCount(group, 7, 100);
    expect(await group.outcome(long)).toBe('done');
    expect(group.term()).toBe(1);
  });

  test('stays beside a slow client if other requests arrive fast', async () => {
    const group = await withQueue(['a', 'b']);
    group.client.propose(new Uint8Array(700_000)).catch(() => {});
    await lateCount(group, 4, 400_000);
    expect(group.term()).toBe(1);
  });
});

describe('if all lines are slow', () => {
  test('each further leader stays twice as long', async () => {
    const group = await slowGroup();
    limit(group, names);
    const terms: number[] = [];
    for (const seconds of [10, 20, 15, 45, 20]) {
      await lateCount(group, seconds);
      terms.push(group.term());
    }
    expect(terms).toEqual([2, 2, 3, 3, 4]);
  });

  test('short commands cause no election while the round trip grows', async () => {
    const group = await slowGroup();
    for (let delay = 25; delay <= 300; delay += 25) {
      group.world.network.set({ delay });
      await lateCount(group, 1, 100);
    }
    expect(group.server('c').status()).toMatchObject({ role: 'leader', term: 1 });
  });

  test('a burst of long commands causes no election', async () => {
    const group = await slowGroup();
    limit(group, names);
    const calls = [1, 2, 3].map(() => group.client.propose(new Uint8Array(60_000)));
    expect(await group.outcome(Promise.all(calls))).toBe('done');
    expect(group.term()).toBe(1);
  });

  test('the read of a client keeps its place behind a writer', async () => {
    const group = await slowGroup();
    limit(group, names);
    const write = (): void =>
      void group
        .server('c')
        .propose(new Uint8Array(20_000))
        .then(write, () => {});
    write();
    await group.world.run(100);
    write();
    await group.world.run(100);
    expect(await group.outcome(group.client.read(new Uint8Array(1), { timeoutMs: 4_000 }))).toBe('done');
    expect(group.term()).toBe(1);
  });
});

describe('a follower with the highest id', () => {
  test('is named as slow while it lags, and takes over only when it has caught up', async () => {
    const group = await slowGroup();
    await group.outcome(group.server('c').transfer('b', { isLasting: false }));
    await group.world.run(100);
    limit(group, ['b'], ['c']);
    const slowFollowers = (): string[] => names.filter((id) => group.server('b').status().followers[id]?.isSlow);

    expect(await lateCount(group, 20)).toBe(0);
    expect(slowFollowers()).toEqual(['c']);
    await group.world.runUntil(() => slowFollowers().length === 0, { withinMs: 20_000, everyMs: 100 });
    await group.world.run(5_000);
    expect(leaderOf(group)).toBe('c');
  });

  test('gets ever rarer attempts if its takeovers fail', () => {
    const script = new Script({ voters: names, config: { takeoverStableMs: 100 } });
    script.elect('b');
    const attempts = new Set<unknown>();
    script.live(10_000, (flying) => {
      if (flying.message.type === 'timeout-now') attempts.add(flying);
      return attempts.has(flying);
    });
    expect(attempts.size).toBe(6);
  });
});

test('after a slow response, a client begins its next read at another server', async () => {
  const group = await slowGroup({ stateBytes: 50_000 });
  const { client, outcome, wire } = group;
  limit(group, ['c'], ['client']);
  expect(await outcome(client.read(new Uint8Array(1)))).toBe('done');
  expect(await outcome(client.read(new Uint8Array(1), { timeoutMs: 200 }))).toBe('done');
  expect(wire.bytes).toBeLessThan(2.2 * 50_000);
});
