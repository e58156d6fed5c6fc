// The simulated operator acts on what grp says: a yes must be true, and advice must lead to one.
import { assertSeeds, runSeeds } from '@grp/sim';
import { isLong, scaled } from '@grp/testkit/long';
import { expect, test, vi } from 'vitest';
import type { Mistakes } from './support/group-hosts.ts';
import { actOnVerdict, Operator, playOperator, faults } from './support/operator.ts';

test('verdicts are true, and advice leads to a yes', async () => {
  const run = (seed: number) => playOperator(seed, { names: ['verdict'], count: 2 });
  const report = await runSeeds({ from: 1, to: scaled(3), repeatEvery: 3, run });
  expect(() => assertSeeds(report)).not.toThrow();
});

test.runIf(isLong).each<[string, keyof typeof faults, Parameters<typeof actOnVerdict>[1], checker: string, Mistakes]>([
  ['a full disk counts', 'full disk', 'stop', 'verdict', { report: (one) => ({ ...one, isFull: false }) }],
  ['old facts count', 'crash', 'discard-disk', 'verdict', { report: (one) => ({ ...one, ageMs: 0 }) }],
  [
    'a node without the role counts',
    'no role',
    'fail',
    'verdict',
    { report: (one) => (one.state === 'absent' ? { ...one, id: one.node as string, state: 'member' } : one) },
  ],
  ['the advice is to wait', 'interrupted retire', 'stop', 'advice', { advice: () => ({ action: 'wait', node: null }) }],
  ['the advice gives up a disk', 'stop', 'stop', 'advice', { advice: (one) => ({ ...one, action: 'set-aside' }) }],
])('the checks notice it if %s, and only then', async (_, fault, action, checker, planted) => {
  const checkersWith = async (mistakes: Mistakes): Promise<readonly string[]> => {
    const operator = new Operator(2, mistakes);
    await operator.found('expect');
    // The last facts of n3 must say that it has caught up.
    await operator.untilWritten();
    await operator.world.run(2_000);
    await faults[fault](operator, 'n3');
    await actOnVerdict(operator, action, 'n2');
    return operator.violations.map((violation) => violation.checker);
  };
  expect(await checkersWith(planted)).toContain(checker);
  expect(await checkersWith({})).toEqual([]);
});

test.each(['host', 'process'] as const)('the leader does not count on a %s that has just crashed', async (what) => {
  for (const afterMs of [0, 300, 800]) {
    const operator = new Operator(1);
    await operator.found('join');
    await operator.untilWritten();
    await operator.world.run(2_000);
    const leader = operator.nodes.find((name) => operator.platform.host(name).status()?.role === 'leader')!;
    const [crashed, other] = operator.nodes.filter((name) => name !== leader) as [string, string];
    await operator.untilSafe(leader);

    operator.world.crash(crashed, what);
    await operator.world.run(afterMs);
    const judgement = await operator.judgementOf(leader);
    expect(judgement?.obstacleTo(other)?.reason ?? `yes after ${afterMs} ms`).toMatch(`${crashed} does not run`);
  }
});

test('a follower knows the voters of a leader that has started from a snapshot', async () => {
  const operator = new Operator(1);
  const { platform, world } = operator;
  await operator.found('expect');
  await operator.untilWritten();
  const statusOf = (name: string) => platform.host(name).status();
  platform.host('n2').raft?.snapshot();
  await operator.until('a snapshot', () => (statusOf('n2')?.snapshotIndex ?? 0) > 0);
  platform.start('n2');
  await operator.untilReady();
  const leader = operator.nodes.find((name) => statusOf(name)?.role === 'leader') ?? '';
  if (leader !== 'n2') void platform.host(leader).raft?.transfer('n2');
  await world.run(2_000);
  expect(statusOf('n1')).toMatchObject({ leader: 'n2', configurationIndex: 0 });
  expect(statusOf('n2')?.configurationIndex).toBeGreaterThan(0);
  expect(await operator.judgementOf('n1')).toMatchObject({ doubt: undefined });
});

test.each([
  ['adds it again', { isOlder: false, learnerCount: 1, leader: expect.any(String) }],
  ['never adds it again', { isOlder: true, learnerCount: 0, leader: undefined }],
])('a learner that retires and was dropped while cut off may go if the leader %s', async (_, expected) => {
  const operator = new Operator(1);
  await operator.found('expect');
  const voters = operator.nodes.map((voter) => operator.platform.host(voter));
  const name = operator.add();
  await operator.untilReady();
  await faults['interrupted retire'](operator, name);
  await operator.world.run(1_000);
  await faults['cut off'](operator, name);
  await operator.until('it is dropped', () => operator.configuration?.learners.length === 0);
  if (expected.isOlder) for (const { raft } of voters) vi.spyOn(raft!, 'change').mockRejectedValue(new Error('older'));
  await operator.world.run(3_000);
  const obstacle = async () => (await operator.judgementOf(name))?.obstacleTo(name);
  expect(await obstacle()).toMatchObject({ isUnknown: true });
  operator.world.network.heal();
  await operator.world.run(3_000);
  expect(operator.configuration?.learners).toHaveLength(expected.learnerCount);
  // A server that nobody adds reopens its log from time to time, and knows no verdict meanwhile.
  for (let asked = 0; (await obstacle()) !== undefined; asked++) expect(asked).toBeLessThan(100);
  expect(operator.platform.host(name).status()?.leader).toEqual(expected.leader);
});

test('no server relies on a replica that differs', async () => {
  const operator = new Operator(1);
  await operator.found('expect');
  operator.platform.differing.add('n3');
  await operator.world.run(2_000);
  for (const name of operator.nodes) {
    expect((await operator.judgementOf(name))?.obstacleTo('n1')?.advice).toEqual([{ action: 'refill', node: 'n3' }]);
  }
});
