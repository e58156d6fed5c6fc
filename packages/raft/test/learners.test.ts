// Learners that an operator has chosen, names instead of ids, and data of previews, on simulated hosts.
import { judgeGroup } from '@grp/core/internal';
import { assertSeeds, runSeeds } from '@grp/sim';
import { isLong } from '@grp/testkit/long';
import { describe, expect, test } from 'vitest';
import { pinnedMax } from '../src/managed/group/facts.ts';
import type { MembershipStep } from '../src/index.ts';
import { Operator, playOperator } from './support/operator.ts';

const flagsOf = (name: string, isPreview: boolean) => ({ cluster: 'main', join: name !== 'n1', isPreview });
const addressOf = ({ world }: Operator, name: string) => world.address(name, 7_950);
const leaderOf = ({ platform }: Operator) =>
  platform.host(platform.running.find((name) => platform.host(name).status()?.role === 'leader') ?? '');

/** A group that an operator has grown by hand with a preview. */
async function previewGroup(voterCount: number, learnerCount: number): Promise<Operator> {
  const operator = new Operator(1);
  await operator.untilReady([operator.add(flagsOf('n1', true))]);
  while (operator.nodes.length < voterCount + learnerCount) {
    const id = operator.add(flagsOf('', true));
    await operator.change({ type: 'add-learner', id, address: addressOf(operator, id) });
    if (operator.nodes.length <= voterCount) await operator.change({ type: 'promote', id });
  }
  await operator.untilReady();
  return operator;
}

/** Stops all nodes, and starts them with today's release in this order. */
async function upgrade(operator: Operator, names: readonly string[]): Promise<void> {
  await operator.platform.stop(...names);
  for (const name of names) {
    operator.platform.start(name, flagsOf(name, false));
    await operator.world.run(1_500);
  }
  await operator.untilReady();
}

async function group(count: number): Promise<Operator> {
  const operator = new Operator(1);
  await operator.found('join');
  while (operator.nodes.length < count) operator.add();
  await operator.untilReady();
  await operator.world.run(2_000);
  return operator;
}

/** The message with which the leader refuses a change. */
async function refusalOf(operator: Operator, steps: readonly MembershipStep[]): Promise<string> {
  const refusal = leaderOf(operator)
    .keeper.changeByOperator(steps, {})
    .then(() => 'done', String);
  await operator.world.run(3_000);
  return refusal;
}

describe('a learner stays one until it is promoted', () => {
  test.each(['n1 n2 n3', 'n3 n2 n1'])('if a preview had it, and the upgrade has the order %s', async (order) => {
    const operator = await previewGroup(1, 2);
    operator.copies.add('n2').add('n3');
    await upgrade(operator, order.split(' '));
    await operator.platform.stop('n2', 'n3');
    await operator.untilWritten();
    expect([operator.configuration?.learners, operator.violations]).toEqual([['n2', 'n3'], []]);
    await operator.untilReady([operator.add(), operator.add()]);
    await operator.until('the new nodes vote', () => operator.voters.join(' ') === 'n1 n4 n5');
  });

  test.runIf(isLong)('if an operator has demoted it, whatever fails', async () => {
    const run = (seed: number) => playOperator(seed, { names: ['demote'], count: 1 });
    const report = await runSeeds({ from: 1, to: 3, run });
    expect(() => assertSeeds(report)).not.toThrow();
  });

  test('also if the leader crashes right after the command', async () => {
    const operator = await group(5);
    const leader = leaderOf(operator).keeper.answer({}).node;
    const [first, second] = operator.nodes.filter((name) => name !== leader) as [string, string];
    await operator.change({ type: 'demote', id: first }, { type: 'demote', id: second });
    operator.world.crash(leader, 'host');
    await operator.world.run(8_000);
    expect(operator.voters).toEqual(operator.nodes.filter((name) => name !== first && name !== second));
  });

  test('if its disk has moved, and a new server votes on its first node', async () => {
    const operator = await group(3);
    const moved = await operator.addCopy(await operator.platform.image('n3'));
    await operator.untilReady([moved]);
    operator.platform.start('n3', operator.flags, { disk: 'empty' });
    await operator.untilReady([...operator.nodes, operator.add()]);
    await operator.until('five voters', () => operator.configuration?.voters.length === 5);
    await operator.change({ type: 'demote', id: moved });
    await operator.world.run(8_000);
    expect(leaderOf(operator).keeper.permanentLearners()).toEqual(operator.configuration?.learners);
    expect(operator.configuration?.learners).toEqual([operator.platform.host(moved).status()?.id]);
  });

  test('if an operator has added it by its name before it ran, also without seeds', async () => {
    const operator = await group(4);
    const name = operator.add({ cluster: 'not started', join: true });
    operator.world.crash(name);
    await operator.change({ type: 'add-learner', id: name, address: addressOf(operator, name) });
    operator.platform.start(name, { cluster: 'no seeds', join: true }, { disk: 'empty' });
    await operator.untilReady();
    await operator.world.run(3_000);
    expect(leaderOf(operator).keeper.permanentLearners()).toEqual([expect.stringMatching(/^n5\.[0-9a-f]{8}$/)]);
    expect(operator.voters).toHaveLength(3);
    await operator.change({ type: 'promote', id: name });
    await operator.until('five voters', () => operator.voters.length === 5);
    await operator.change({ type: 'remove', id: name });
    await operator.until('n5 removed', () => operator.platform.host(name).keeper.isRemoved);
  });

  test('but not if only the id of a group that 0.1.0 has managed was lost', async () => {
    const operator = await group(4);
    const { disk } = operator.platform.host('n1');
    void disk.remove('group.json');
    await operator.world.run(100);
    operator.platform.start('n1');
    await operator.untilReady();
    expect(operator.platform.host('n1').keeper.permanentLearners()).toEqual([]);
  });

  test('and a group has a limited number of such learners', async () => {
    const steps = Array.from(
      { length: pinnedMax + 1 },
      (_, index) => ({ type: 'add-learner', id: `c${index}` }) as const,
    );
    expect(await refusalOf(await group(3), steps)).toMatch(/has 64 pinned learners/);
  });
});

describe('a node that never votes', () => {
  test('takes no vote of a lost voter, is no reason to stop another one, and cannot be promoted', async () => {
    const operator = await group(3);
    operator.copies.add(operator.add({ ...operator.flags, neverVotes: true }));
    await operator.untilReady();
    operator.world.crash('n1', 'host');
    await operator.world.run(6_000);
    const leader = leaderOf(operator);
    const node = leader.keeper.nodeOf(leader.status()?.id ?? '');
    expect(judgeGroup(leader.keeper.reports()).obstacleTo(node)).toMatchObject({
      reason: 'writes need 2 of 3 voters, and 1 would be left: n1 does not run',
    });
    expect(await refusalOf(operator, [{ type: 'promote', id: 'n4' }])).toMatch(/told never to vote/);
    expect(operator.violations).toEqual([]);
  });

  test('gives up the vote that it has', async () => {
    const operator = await group(3);
    operator.platform.flags.set('n2', { ...operator.flags, neverVotes: true });
    await operator.restart('n2');
    await operator.until('two voters', () => operator.voters.join(' ') === 'n1 n3');
    await operator.untilWritten();
    expect(leaderOf(operator).keeper.permanentLearners()).toHaveLength(1);
  });
});

describe('the name of a node', () => {
  test('works in the calls of a server', async () => {
    const operator = await group(3);
    const other = ['n2', 'n3'].find((name) => operator.platform.host(name) !== leaderOf(operator)) ?? '';
    const transfer = leaderOf(operator).raft?.transfer(other);
    await operator.world.run(200);
    expect([await transfer, operator.platform.host(other).status()?.role]).toEqual([true, 'leader']);
  });

  test('removes the server of a lost disk that had this id, and not its successor', async () => {
    const operator = await group(3);
    await operator.restart('n1', { disk: 'empty' });
    await operator.until('n1 replaced', () => operator.configuration?.addresses['n1'] === undefined);
    await operator.change({ type: 'remove', id: 'n1' });
    expect(operator.voters).toEqual(['n1', 'n2', 'n3']);
  });
});

test('a server that joins while a founder is down is not taken for a preview', async () => {
  const operator = new Operator(1);
  const names = [1, 2, 3].map(() => operator.add({ ...operator.flags, expect: 3 })).slice(0, 2);
  const hasBegun = () => operator.platform.host('n1').status() !== undefined;
  await operator.world.runUntil(hasBegun, { withinMs: 10_000, everyMs: 1 });
  operator.world.crash('n3');
  await operator.untilReady(names);
  expect(operator.platform.host('n1').keeper.finalId).toBeUndefined();

  names.push(operator.add(), operator.add(), operator.add());
  await operator.untilReady(names);
  const keepers = names.map((name) => operator.platform.host(name).keeper);
  await operator.until('a final id', () => keepers.every(({ finalId }) => finalId !== undefined), 600_000);
  await operator.world.run(10_000);
  const { keeper } = leaderOf(operator);
  expect(keeper.running().filter((id) => keeper.peer(id)?.facts.view?.isFromPreview)).toEqual([]);
});
