// Groups with many learners, on simulated hosts: what they send, and that they still notice failures.
import { expect, test } from 'vitest';
import { judgeGroup } from '@grp/core/internal';
import { Operator } from './support/operator.ts';

async function grow(operator: Operator, count: number): Promise<void> {
  while (operator.nodes.length < count) operator.add();
  await operator.untilReady();
  await operator.until('seven voters', () => operator.voters.length === 7);
}

async function group(count: number): Promise<Operator> {
  const operator = new Operator(1);
  await operator.found('join');
  await grow(operator, count);
  return operator;
}

/** The writes to streams of each server in a second. */
async function writesPerServer({ world, nodes }: Operator, ms: number): Promise<number> {
  const before = world.counts()['stream.data'];
  await world.run(ms);
  return ((world.counts()['stream.data'] - before) / nodes.length / ms) * 1_000;
}

const leaderOf = ({ platform }: Operator): string =>
  platform.running.find((name) => platform.host(name).status()?.role === 'leader') ?? '';

test('a server of 25 sends no more than one of 10, when idle and after a crash of the leader', async () => {
  const operator = await group(10);
  operator.isWriting = false;
  const measure = async (): Promise<{ idle: number; failover: number }> => {
    await operator.world.run(12_000);
    const idle = await writesPerServer(operator, 5_000);
    const leader = leaderOf(operator);
    operator.world.crash(leader);
    const failover = await writesPerServer(operator, 2_000);
    operator.platform.start(leader);
    return { idle, failover };
  };

  const few = await measure();
  await grow(operator, 25);
  const many = await measure();

  expect(many.idle).toBeLessThan(1.1 * few.idle);
  expect(many.failover).toBeLessThan(1.3 * few.failover);
});

test('learners follow a new leader at once, also if their resting streams have died', async () => {
  const operator = await group(10);
  const { world, platform } = operator;
  const learners = operator.nodes.filter((name) => !operator.voters.includes(name));
  const [cutOff = '', ...others] = learners;
  await world.run(12_000);

  // Nobody notices the power cut on a stream that rests.
  world.crash(cutOff, 'host');
  platform.start(cutOff);
  await operator.untilReady();
  const former = leaderOf(operator);
  world.crash(former);

  const follows = (name: string): boolean => platform.host(name).status()?.leader?.startsWith(former) === false;
  await world.run(500);
  expect(others.filter(follows)).toEqual(others);
  await world.run(1_500);
  expect(follows(cutOff)).toBe(true);
});

test('idle learners get few heartbeats, keep their leader, and notice when it hangs', async () => {
  const operator = await group(10);
  const { world, platform } = operator;
  operator.isWriting = false;
  const learners = operator.nodes.filter((name) => !operator.voters.includes(name)).map((name) => platform.host(name));
  await world.run(12_000);

  const leader = platform.host(leaderOf(operator));
  const silences: number[] = [];
  const leaders = new Set<string | undefined>();
  for (let turn = 0; turn < 40; turn++) {
    await world.run(50);
    silences.push(leader.status()?.followers[learners[0]?.status()?.id ?? '']?.silentMs ?? 0);
    for (const learner of learners) leaders.add(learner.status()?.leader);
  }
  expect([Math.max(...silences) > 300, [...leaders]]).toEqual([true, [leader.status()?.id]]);

  for (const name of operator.voters) world.pause(name);
  await world.run(2_000);
  expect(learners.map((learner) => learner.status()?.leader)).toEqual(learners.map(() => undefined));
});

test('each server of a large group knows how many failures the group tolerates', async () => {
  const operator = await group(14);
  const { platform, world } = operator;
  await world.run(4_000);
  for (let turn = 0; turn < 3; turn++) {
    await world.run(4_100);
    const known = operator.nodes.map((name) => judgeGroup(platform.host(name).keeper.reports()).tolerance);
    expect(new Set(known)).toEqual(new Set([3]));
  }
});

test('all servers soon count the learners that have replaced lost voters', async () => {
  const operator = await group(16);
  const { platform, world } = operator;
  await world.run(4_000);
  const lost = operator.voters.filter((name) => name !== leaderOf(operator)).slice(0, 3);
  for (const name of lost) world.crash(name);
  operator.nodes = operator.nodes.filter((name) => !lost.includes(name));
  await operator.until('seven living voters', () => operator.livingVoters.length === 7);

  await world.run(10_000);
  const known = operator.nodes.map((name) => judgeGroup(platform.host(name).keeper.reports()).tolerance);
  expect(new Set(known)).toEqual(new Set([3]));
});

test('idle learners keep a leader that has a longer quorumTimeoutMs', async () => {
  const operator = new Operator(1);
  operator.flags = { ...operator.flags, quorumTimeoutMs: 3_000 };
  await operator.found('expect');
  while (operator.nodes.length < 8) operator.add({ cluster: 'main', join: true, neverVotes: true });
  await operator.untilReady();
  operator.isWriting = false;
  await operator.world.run(3_000);

  for (let turn = 0; turn < 40; turn++) {
    await operator.world.run(100);
    expect(operator.platform.host('n8').status()?.leader).toBeDefined();
  }
});
