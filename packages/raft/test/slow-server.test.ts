// One slow server does not hold the others back, and slow lines everywhere cause few elections. `c` leads at first.
import { chaos } from '@grp/sim';
import { describe, expect, test } from 'vitest';
import { raftPresets } from '../src/index.ts';
import type { Input } from '../src/protocol.ts';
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
  await lateCount(group, 16);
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

    await lateCount(group, 16);
    await group.world.run(330_000);
    expect(leaderOf(group), 'the second cooldown is longer').toBe('b');
  });

  test('drops its queue, and tells its callers that their commands were not applied', async () => {
    const group = await slowGroup();
    limit(group, ['c']);
    await lateCount(group, 0.4, 200_000);
    const queued = group
      .server('c')
      .propose(new Uint8Array(1), { timeoutMs: 10_000 })
      .catch((error: unknown) => error);
    await lateCount(group, 5.4);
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

  test('yields again at once if it is elected during its cooldown', async () => {
    const group = await afterYield();
    await group.outcome(group.server('b').transfer('c', { isLasting: false }));
    await lateCount(group, 16);
    expect(await lateCount(group, 5)).toBe(0);
    expect(group.term()).toBe(4);
  });

  test('stays if the others have no quorum', async () => {
    const group = await slowGroup();
    group.world.network.partition(['a']);
    limit(group, ['c']);
    await lateCount(group, 25);
    expect(group.server('c').status()).toMatchObject({ role: 'leader', term: 1 });
  });

  test('leads again if the others cannot reach each other', async () => {
    const group = await slowGroup();
    group.world.network.cut({ from: 'a', to: 'b' });
    limit(group, ['c']);
    await lateCount(group, 28);
    expect(group.server('c').status()).toMatchObject({ role: 'leader', term: 2 });
  });

  test('yields before its calls time out, also if the responses of its followers arrive in bursts', () => {
    const script = new Script({ voters: names });
    script.live(500);
    for (let turn = 0; turn < 50; turn++) {
      script.propose('c');
      // The followers respond in turn, and after 3 s only in bursts.
      const pause = turn < 30 ? 2 : 6;
      if (turn % pause === 0) {
        const first = script.flying.find(({ to }) => to === (turn % (2 * pause) === 0 ? 'a' : 'b'));
        script.deliver((flying) => flying === first || flying.to === 'c');
      }
      script.pass(100);
    }
    expect(script.status('c')).toMatchObject({ role: 'follower', isSlow: true });
  });

  test('starts no election while its former followers still receive a queue that its host cannot drop', () => {
    const script = new Script({ voters: names });
    script.live(500);
    const roles = new Set<string>();
    for (let turn = 0; turn < 200; turn++) {
      script.propose('c');
      for (const id of ['a', 'b']) {
        const first = script.flying.find(({ to }) => to === id);
        script.deliver((flying) => flying === first || flying.to === 'c');
      }
      script.pass(100);
      roles.add(script.status('c').role);
    }
    expect([...roles]).toEqual(['leader', 'follower']);
  });

  test('stays if only the disks of its followers are slow', () => {
    const script = new Script({ voters: names });
    script.live(500);
    for (const id of ['a', 'b']) script.stick(id);
    for (let count = 0; count < 16; count++) {
      script.propose('c');
      script.live(500);
    }
    expect(script.status('c')).toMatchObject({ role: 'leader', term: 1, commitIndex: 1 });
  });
});

describe('writers that wait for each response', () => {
  test.each([
    ['lan', 8, 100_000],
    ['lan', 12, 300_000],
    ['wan', 5, 900_000],
  ] as const)(
    'fill links of 10 Mbit/s without an election or a failed write (%s, %i writers)',
    async (preset, count, bytes) => {
      const group = await slowGroup({ config: raftPresets[preset] });
      limit(group, names, names, 10 * megabit);
      const endsAt = group.world.now + 12_000;
      const write = async (): Promise<void> => {
        while (group.world.now < endsAt) await group.client.propose(new Uint8Array(bytes), { timeoutMs: 5_000 });
      };
      expect(await group.outcome(Promise.all(Array.from({ length: count }, write)))).toBe('done');
      expect(group.server('c').status()).toMatchObject({ role: 'leader', term: 1 });
      expect(group.server('c').status().isSlow).toBeUndefined();
    },
  );
});

describe('a server whose disk has a problem', () => {
  function started(voters = names): Script {
    const script = new Script({ voters, config: { takeoverStableMs: 100 } });
    script.live(1_000);
    return script;
  }

  /** The disk of `c` hangs during one write. Returns the leader 5 s later. */
  function stall(script: Script): string | undefined {
    script.stick('c');
    script.propose(script.leader() as string);
    script.live(4_000);
    script.unstick('c');
    script.live(5_000);
    return script.leader();
  }

  test('takes over again after one stall, but only five minutes after the second', () => {
    const script = started();
    expect([stall(script), stall(script)]).toEqual(['c', 'b']);
    expect(script.status('c').isSlow).toBe(true);
    expect(script.take('c', 'role').filter(({ startsCooldown }) => startsCooldown)).toHaveLength(1);
    script.live(285_000);
    expect(script.leader()).toBe('b');
    script.live(15_000);
    expect(script.leader()).toBe('c');

    stall(script);
    script.live(330_000);
    expect(script.leader(), 'the second cooldown is longer').toBe('b');
  });

  test('is not offered the leadership after two stalls as follower', () => {
    const script = started();
    script.ask('c', (ticket) => ({ type: 'transfer', ticket, to: 'a' }));
    script.live(1_000);
    expect([stall(script), stall(script)]).toEqual(['a', 'a']);
    script.ask('a', (ticket) => ({ type: 'transfer', ticket, to: 'b', isLasting: false }));
    script.live(5_000);
    expect(script.leader()).toBe('b');
  });

  test('starts no cooldown if its whole process is paused during writes', () => {
    const script = started();
    for (let count = 0; count < 2; count++) {
      script.stick('c');
      script.propose('c');
      script.pass(4_000, []);
      script.live(500);
      script.unstick('c');
      script.live(5_000);
    }
    expect(script.leader()).toBe('c');
  });

  test('takes over again if its stalls are more than ten minutes apart', () => {
    const script = started();
    stall(script);
    script.live(600_000);
    expect(stall(script)).toBe('c');
  });

  test('does not extend its cooldown if it leads and stalls during it', () => {
    const script = started();
    stall(script);
    stall(script);
    script.ask('b', (ticket) => ({ type: 'transfer', ticket, to: 'c' }));
    script.live(1_000);
    expect([script.leader(), stall(script)]).toEqual(['c', 'b']);
    script.live(290_000);
    expect(script.leader()).toBe('c');
  });

  test('starts no cooldown as the only voter', () => {
    const script = started(['c']);
    expect([stall(script), stall(script)]).toEqual(['c', 'c']);
    expect(script.status('c').isSlow).toBeUndefined();
  });

  test.each([
    ['low space', (isLow: boolean): Input => ({ type: 'space', isLow })],
    ['quarantine', (isAside: boolean): Input => ({ type: 'aside', isAside })],
  ])('starts no cooldown after repeated %s', (_, input) => {
    const script = started();
    for (let count = 0; count < 3; count++) {
      script.input('c', input(true));
      script.live(1_000);
      expect(script.leader()).toBe('b');
      script.input('c', input(false));
      script.live(5_000);
      expect(script.leader()).toBe('c');
    }
  });
});

describe('if all lines are slow', () => {
  test('each further leader stays twice as long', async () => {
    const group = await slowGroup();
    limit(group, names);
    const terms: number[] = [];
    for (const seconds of [16, 20, 15, 45, 20]) {
      await lateCount(group, seconds);
      terms.push(group.term());
    }
    expect(terms).toEqual([2, 2, 3, 3, 4]);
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
