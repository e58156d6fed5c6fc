import { decodeState, digestOf, encodeOlderState, encodeState } from '@grp/core/internal';
import { isLong } from '@grp/testkit/long';
import { ManualClock } from '@grp/testkit/manual-clock';
import { expect, test, vi } from 'vitest';
import { raftError } from '../src/errors.ts';
import { Outcomes, outcomesMax } from '../src/managed/check/outcomes.ts';
import { ReplicaCheck } from '../src/managed/check/replica-check.ts';
import { differenceText } from '../src/managed/check/rules.ts';
import { Deployment, names, type Code } from './support/deployment.ts';
import { guests } from './support/guests.ts';

/** A sum. The command `odd` shows a mistake in its response, and `hidden` only in the state. */
function sum(errorOf: (name: string, chance: number) => number, declared: { version?: 1 } = { version: 1 }): Code {
  return ({ name, random }) => {
    let total = 0;
    return {
      ...declared,
      apply(command: string) {
        total += command === 'plain' ? 1 : errorOf(name, random.nextU32());
        return command === 'odd' ? total : null;
      },
      query: () => total,
      snapshot: () => total,
      restore: (saved: number) => void (total = saved),
    };
  };
}
const onC = (name: string): number => Number(name === 'c');
const quarantined = (group: Deployment): boolean[] => group.each(({ overseer }) => overseer.check.isAside);

test('an odd leader is named with the first command, stops reading and leading, and still votes', async () => {
  const group = new Deployment(1, sum(onC));
  const { world } = group;
  await group.propose('plain');
  await world.run(5_000);
  const { role, lastIndex = 0 } = world.node('c').raft?.status() ?? {};
  expect(role).toBe('leader');
  await group.outcome(Promise.all(['plain', 'plain', 'odd', 'plain', 'odd'].map((one) => group.client.propose(one))));
  await world.run(10_000);
  const difference = { kind: 'outcome', index: lastIndex + 3, sides: [['a', 'b'], ['c']], odd: ['c'] };
  expect(group.each(({ overseer }) => overseer.check.difference)).toMatchObject(names.map(() => difference));
  expect(quarantined(group)).toEqual([false, false, true]);
  const odd = () => world.node('c').raft;
  expect(await group.outcome(odd()?.read(() => 1) as Promise<1>)).toMatchObject({ code: 'RAFT_REPLICAS_DIFFER' });
  odd()?.snapshot();
  await world.run(500);
  group.deploy('c');
  await world.run(3_000);
  world.crash('b');
  await group.propose('plain');
  expect(await group.outcome(group.client.read(null))).toBe(5);
  expect([odd()?.status().role, world.node('c').overseer.check.isAside]).toEqual(['follower', true]);
});

test('a difference that no response shows is found in the state, on request and by itself', async () => {
  for (const isAsked of [true, false]) {
    const group = new Deployment(2, sum(onC));
    const { check } = group.world.node('a').overseer;
    await group.propose('plain');
    const { index } = (await group.outcome(check.verify())) as { index: number };
    await group.propose('hidden');
    if (isAsked) await group.outcome(check.verify());
    await group.world.run(isAsked ? 3_000 : 610_000);
    expect(check.difference).toMatchObject({ kind: 'state', since: index + 1, odd: ['c'] });
    expect(quarantined(group)).toEqual([false, false, true]);
  }
});

test.each([
  ['only raises the alarm if no majority agrees', sum((name) => names.indexOf(name)), false],
  ['quarantines the odd server also if the machine declares no version', sum(onC, {}), true],
])('a difference %s', async (_, code, isAside) => {
  const group = new Deployment(3, code);
  await group.propose('plain');
  await group.world.run(1_000);
  await group.propose('odd');
  await group.world.run(4_000);
  expect(group.errors.map(({ code: name }) => name)).toEqual(names.map(() => 'RAFT_REPLICAS_DIFFER'));
  expect(quarantined(group)).toEqual([false, false, isAside]);
});

test.each(isLong ? [1, 2, 3, 4] : [1])('chance in apply never takes a majority out (seed %i)', async (seed) => {
  const group = new Deployment(
    seed,
    sum((_, chance) => chance % 2),
  );
  for (let count = 0; count < 20; count++) {
    await group.propose('odd');
    if (count % 5 === 1) group.deploy(names[count % 3] as string);
    await group.world.run(400);
  }
  await group.world.run(4_000);
  expect(group.errors).not.toEqual([]);
  expect(quarantined(group).filter(Boolean).length).toBeLessThan(2);
  expect(await group.propose('plain')).toBeNull();
});

// The test kit finds the same mistakes. A change before a throw is the same on all servers.
test.each([
  ['', undefined],
  ['clock', 'outcome'],
  ['chance', 'outcome'],
  ['chance in migrate', 'outcome'],
  ['query', 'state'],
  ['snapshot', 'outcome'],
  ['restore', 'state'],
  ['merge', 'state'],
  ['other answer', 'outcome'],
  ['no versionOf', 'outcome'],
])('a running group finds the mistake "%s"', async (mistake, kind) => {
  const code = (planted: string, version: number): Code => {
    const make = guests(planted, version);
    return ({ clock, random }) => make({ clock: () => clock.wallMs(), chance: () => random.nextU32() });
  };
  const isInNewCode = ['other answer', 'no versionOf'].includes(mistake);
  const group = new Deployment(6, isInNewCode ? code('', 1) : code(mistake, 2));
  const { world } = group;
  if (isInNewCode) group.deploy('a', code(mistake, 2));
  await group.propose({ add: 'ann' });
  await group.outcome(group.client.read('ann'));
  if (mistake === 'no versionOf') await group.propose({ clear: true });
  if (mistake === 'chance in migrate') await group.outcome(world.node('b').overseer.versions.raise(2));
  // The server a is away for so long that it needs a snapshot.
  await world.run(3_000);
  world.node('a').raft?.snapshot();
  await world.run(500);
  world.crash('a');
  await world.run(1_000);
  if (mistake !== 'query') await group.propose({ drop: 'ann' });
  for (let count = 0; count < 4; count++) await group.propose({ add: `guest ${count}` });
  if (mistake !== 'query') for (const name of ['b', 'c']) world.node(name).raft?.snapshot();
  await world.run(1_000);
  world.restart('a');
  await world.run(3_000);
  if (kind !== 'state') await group.propose({ add: 'bob' });
  await world.run(3_000);
  if (kind !== 'outcome') await group.outcome(world.node('b').overseer.check.verify());
  expect(world.node('b').overseer.check.difference?.kind).toBe(kind);
});

test('a server whose state has differed returns when it is equal again', async () => {
  const group = new Deployment(4, sum(onC));
  await group.propose('silent');
  await group.outcome(group.world.node('a').overseer.check.verify());
  await group.world.run(3_000);
  expect(quarantined(group)).toEqual([false, false, true]);
  group.deploy(
    'c',
    sum(() => 0),
  ); // replays its log
  await group.world.run(70_000);
  expect(group.each(({ overseer }) => overseer.check.difference)).toEqual([undefined, undefined, undefined]);
});

test('an alarm about outcomes outlasts equal states and restarts, until an operator clears it', async () => {
  const group = new Deployment(4, sum(onC));
  const { world } = group;
  await group.propose('odd');
  await world.run(3_000);
  for (const name of names) {
    group.deploy(
      name,
      sum(() => 0),
    );
  }
  await world.run(3_000);
  expect(await group.outcome(world.node('a').overseer.check.verify())).toMatchObject({ isEqual: true });
  await world.run(3_000);
  expect(quarantined(group)).toEqual([false, false, true]);
  world.crash('c');
  await group.outcome(world.node('a').overseer.check.clear());
  expect(world.node('b').overseer.check.difference).toBeUndefined();
  group.deploy('c', sum(onC)); // its replay differs again, in an entry that is cleared
  await world.run(5_000);
  expect(group.each(({ overseer }) => overseer.check.difference)).toEqual([undefined, undefined, undefined]);
  await group.propose('odd');
  await world.run(3_000);
  expect(quarantined(group)).toEqual([false, false, true]);
});

// Seed 460 of the soak store-replicas.
test('verify on a server that is behind does not return an earlier comparison', async () => {
  const group = new Deployment(7, sum(onC));
  const { world } = group;
  await group.propose('plain');
  await world.run(5_000);
  world.network.partition(['a']);
  const earlier = (await group.outcome(world.node('b').overseer.check.verify())) as { index: number };
  await world.run(1_000);
  const asked = world.node('a').overseer.check.verify();
  world.network.heal();
  const { index, isEqual } = (await group.outcome(asked)) as { index: number; isEqual: boolean };
  expect([index > earlier.index, isEqual]).toEqual([true, true]);
});

test('a server that ignores the request is not compared', async () => {
  const group = new Deployment(
    5,
    sum(() => 0),
  );
  group.unchecked.add('a');
  await group.propose('odd');
  const verified = await group.outcome(group.world.node('b').overseer.check.verify());
  expect(verified).toMatchObject({
    isEqual: false,
    digests: { a: null, b: expect.any(String), c: expect.any(String) },
  });
  expect(group.errors).toEqual([]);
});

test('a digest depends on the content of a state, not on its order or on a restore', () => {
  class Point {
    x = -0;
    y = undefined;
  }
  const state = {
    at: new Date(5),
    bytes: Buffer.of(1),
    list: [undefined, new Point()],
    big: 1n,
    none: [NaN, -Infinity],
    map: new Map([
      ['a', new Set([1, 2])],
      ['b', undefined],
    ]),
  };
  const turned = {
    ...Object.fromEntries(Object.entries(state).toReversed()),
    map: new Map([
      ['b', undefined],
      ['a', new Set([2, 1])],
    ]),
  };
  for (const same of [decodeState(encodeOlderState(state).bytes).state, turned]) {
    expect(digestOf(same, true)).toBe(digestOf(state, true));
  }
  const others = [
    [1, 2],
    [2, 1],
    { a: 1, b: 2 },
    { a: 2, b: 1 },
    '1',
    1,
    1n,
    1.5,
    NaN,
    Infinity,
    -Infinity,
    null,
    [],
    {},
    new Set(),
    new Map(),
    true,
    false,
  ];
  expect(new Set(others.map((value) => digestOf(value, true))).size).toBe(others.length);
  for (const value of others) {
    expect(digestOf(decodeState(encodeState(value).bytes).state, true)).toBe(digestOf(value, true));
  }
  expect(digestOf(NaN, false)).toBe(digestOf(null, false));
  const ring: unknown[] = [];
  ring.push(ring, ring);
  expect(() => digestOf(ring, true)).toThrow('levels');
});

test('only the newest outcomes are kept, and their digest does not depend on the first one', () => {
  const [early, late] = [new Outcomes(), new Outcomes()];
  const last = outcomesMax + 100;
  for (let index = 2; index <= last; index += 2) early.add(index, index);
  for (let index = last - 50; index <= last; index += 2) late.add(index, index);
  expect(early.span).toEqual({ after: 101, through: last });
  expect(early.within(late.span)).toEqual(late.within(early.span));
  expect(early.within({ after: 0, through: 101 })).toBeUndefined();
});

test('the alarm names each side', () => {
  expect(differenceText({ kind: 'state', since: 1, index: 6, sides: [['a'], ['b'], ['c']], odd: [] })).toBe(
    'the state has become different between the entries 1 and 6 (one result on a, another on b, another on c), and no majority agrees',
  );
});

test('a round that fails unexpectedly is reported once, and the rounds continue', async () => {
  const noLeader = raftError('RAFT_NO_LEADER', { context: { id: 'a' } });
  const failures = [noLeader, new TypeError('a bug'), new TypeError('a bug'), new TypeError('another')];
  const raft = (): never => {
    throw failures.shift() ?? noLeader;
  };
  const [clock, onFailure] = [new ManualClock(), vi.fn<(problem: string) => void>()];
  const ports = { state: {}, version: 1, group: () => 'g', onChange() {}, ask: async () => undefined };
  const check = new ReplicaCheck({ ...ports, save: async () => {}, raft, onFailure, clock });
  check.start();
  for (let round = 0; round < 6; round++) await clock.advance(1_000);
  check.stop();
  expect(onFailure.mock.calls).toEqual([['a bug'], ['another']]);
});
