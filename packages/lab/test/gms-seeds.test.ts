import { assertSeeds, runSeeds } from '@grp/sim';
import { scaled } from '@grp/testkit/long';
import { expect, onTestFinished, test, vi } from 'vitest';
import { GmsMember } from '../src/gms/cluster.ts';
import { GmsRun } from '../src/gms/run.ts';
import { gmsChaosRun } from '../src/gms/scenarios.ts';
import { gms } from './support/protocols.ts';

// Ring 2: whole members over @grp/link and the simulated network, at 10 % loss with duplication and reordering.
const network = { loss: 0.1, duplication: 0.05, reorder: 0.1 };
const mustHappen = [
  'drop.loss',
  'duplicate',
  'crash',
  'mid-multicast',
  'leave',
  'pause',
  'partition',
  'exclude',
  'state',
];

test.each(['agreed', 'safe'] as const)('%s: chaos breaks no property of group communication', async (delivery) => {
  const report = await runSeeds({
    from: 1,
    to: scaled(30),
    repeatEvery: 20,
    run: (seed) => gmsChaosRun({ seed, nodeCount: 5, durationMs: 6_000, network, delivery }),
    replay: (seed) => `grp sim run gms --seed ${seed} --scenario ${delivery === 'safe' ? 'safe' : 'chaos'} --loss 0.1`,
  });
  assertSeeds(report, { mustHappen });
  expect(report.failures).toEqual([]);
});

test('groups of one to four members empty full queues, and keep a member that pauses just below the timeout', () => {
  for (let seed = 1; seed <= scaled(8); seed++) {
    const { violations } = gms.run('limits', { seed, nodeCount: 4, durationMs: 4_000 });
    expect(violations, `seed ${seed}`).toEqual([]);
  }
});

test.each(gms.scenarios)('the scenario %s runs by name, and twice the same', (scenario) => {
  const options = { seed: 7, nodeCount: 5, durationMs: 3_000, loss: 0.02 };
  const first = gms.run(scenario, options);
  expect(first.violations).toEqual([]);
  expect(gms.run(scenario, options).traceHash).toBe(first.traceHash);
});

test.each([
  { seed: 2_043, who: 'leader' },
  { seed: 190, who: 'follower' },
])('the others serve in time beside a slow $who, although all lines lose packets', ({ seed }) => {
  expect(gms.run('slow', { seed, nodeCount: 5, durationMs: 10_000, loss: 0.1 }).violations).toEqual([]);
});

test.each([
  ['crash', 'crash'],
  ['churn', 'leave'],
  ['pause', 'pause'],
] as const)('in the scenario %s, a group of three loses a member and recovers', (scenario, fault) => {
  let count = 0;
  for (let seed = 1; seed <= scaled(4); seed++) {
    const { violations, faults } = gms.run(scenario, { seed, nodeCount: 3, durationMs: 6_000 });
    expect(violations, `seed ${seed}`).toEqual([]);
    count += faults?.[fault] ?? 0;
  }
  expect(count).toBeGreaterThan(0);
});

test('a group of three can spare no member while its view changes', () => {
  const run = new GmsRun({ seed: 1, nodeCount: 3 });
  run.converge(20_000);
  expect(run.maySpare()).toBe(true);
  run.world.network.partition(['n1'], ['n2'], ['n3']);
  run.until(() => run.world.node('n2').group.status === 'blocked', 5_000, 'the view change');
  expect(run.maySpare()).toBe(false);
});

test('a group of three recovers if one member is excluded while the leave of another stays unconfirmed', () => {
  // In this seed, n2 begins to leave, and n3 is excluded. Then n1 accepts a view that adds n3 again, and loses its link
  // to n2 before that view is installed.
  const report = gms.run('chaos', { seed: 184, nodeCount: 3, durationMs: 20_000 });
  expect(report).toMatchObject({ violations: [], counts: { 'declared-dead': 1 } });
});

test('a member that returns from a partition does not take the running majority for crashed', () => {
  // In this seed, n3 is cut off while n1 restarts. When the network heals, n3 hears only one of the others at first.
  expect(gms.run('safe', { seed: 15, nodeCount: 5, durationMs: 6_000, loss: 0.05 }).violations).toEqual([]);
});

test('a run fails if a pair that should recover by a restart of its leaver stays blocked', () => {
  const run = new GmsRun({ seed: 1, nodeCount: 3 });
  const { world } = run;
  run.converge(20_000);
  run.crash('n3');
  run.until(() => world.node('n1').group.view?.members.length === 2, 10_000, 'the view of two');
  world.runFor(500);
  world.network.partition(['n1'], ['n2']);
  run.leave('n2');
  run.until(() => world.node('n2').group.status === 'left', 10_000, 'the end of the leave');

  // The restarted members never ask to join, which stands in for a fault in the recovery of a pair.
  const join = vi.spyOn(GmsMember.prototype, 'join').mockImplementation(() => {});
  onTestFinished(() => join.mockRestore());
  run.settle();
  expect(world.node('n1').group.status).toBe('blocked');
  const { counts, violations } = run.finish();
  expect(counts).not.toHaveProperty('declared-dead');
  expect(violations[0]).toMatchObject({ checker: 'convergence' });
});
