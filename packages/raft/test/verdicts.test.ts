// The simulated operator acts on what grp says: a yes must be true, and advice must lead to one.
import { assertSeeds, runSeeds } from '@grp/sim';
import { isLong, scaled } from '@grp/testkit/long';
import { expect, test } from 'vitest';
import type { Mistakes } from './support/group-hosts.ts';
import { actOnVerdict, Operator, playOperator, troubles } from './support/operator.ts';

test('verdicts are true, and advice leads to a yes', async () => {
  const run = (seed: number) => playOperator(seed, { names: ['verdict'], count: 2 });
  const report = await runSeeds({ from: 1, to: scaled(3), repeatEvery: 3, run });
  expect(() => assertSeeds(report)).not.toThrow();
});

test
  .runIf(isLong)
  .each<[string, keyof typeof troubles, Parameters<typeof actOnVerdict>[1], checker: string, Mistakes]>([
    ['a full disk counts', 'full disk', 'stop', 'verdict', { report: (one) => ({ ...one, isFull: false }) }],
    ['old facts count', 'crash', 'discard-disk', 'verdict', { report: (one) => ({ ...one, ageMs: 0 }) }],
    [
      'a node without the role counts',
      'no role',
      'fail',
      'verdict',
      { report: (one) => (one.state === 'absent' ? { ...one, id: one.node, state: 'member' } : one) },
    ],
    [
      'the advice is to wait',
      'interrupted retire',
      'stop',
      'advice',
      { advice: () => ({ action: 'wait', node: null }) },
    ],
    ['the advice gives up a disk', 'stop', 'stop', 'advice', { advice: (one) => ({ ...one, action: 'set-aside' }) }],
  ])('the checks notice it if %s, and only then', async (_, trouble, question, checker, planted) => {
  const checkersWith = async (mistakes: Mistakes): Promise<readonly string[]> => {
    const operator = new Operator(2, mistakes);
    await operator.found('expect');
    await troubles[trouble](operator, 'n3');
    await actOnVerdict(operator, question, 'n2');
    return operator.violations.map((violation) => violation.checker);
  };
  expect(await checkersWith(planted)).toContain(checker);
  expect(await checkersWith({})).toEqual([]);
});
