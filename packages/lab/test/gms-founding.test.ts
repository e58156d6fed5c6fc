import { assertSeeds, runSeeds } from '@grp/sim';
import { describe, expect, test } from 'vitest';
import { gmsFoundingRun, type GmsFoundingOptions } from '../src/gms/founding.ts';

// Nodes start in any order, in a network that may be cut in two, then crash, restart and are cut off.
const common = { durationMs: 20_000, network: { loss: 0.02 } };

async function failuresOf(options: Omit<GmsFoundingOptions, 'seed'>, from: number, to: number) {
  const report = await runSeeds({
    from,
    to,
    repeatEvery: 10,
    run: (seed) => gmsFoundingRun({ ...options, seed }),
    replay: (seed) => `gmsFoundingRun(${JSON.stringify({ ...options, seed })})`,
  });
  return report;
}

describe('founding a group under faults', () => {
  test.each([
    [3, 1],
    [5, 1],
    [3, 2],
    [5, 3],
  ])(
    '%i nodes with expect %i end in one group, and above half no two groups take messages',
    async (nodeCount, least) => {
      const report = await failuresOf({ ...common, nodeCount, expect: least }, 1, 10);
      assertSeeds(report, { mustHappen: ['crash', 'partition'] });
      expect(report.failures).toEqual([]);
    },
  );

  test('a node that waits for the state of a group that ends finds the other group', () => {
    const options = { seed: 9_157, nodeCount: 5, expect: 3, durationMs: 10_000, network: { loss: 0.1 } };
    expect(gmsFoundingRun(options).violations).toEqual([]);
  });

  test('the checker finds two groups when the nodes are given less than half', async () => {
    const options = { ...common, nodeCount: 5, expect: 3, givenExpect: 2, seeding: 'all' } as const;
    const { violations } = gmsFoundingRun({ ...options, seed: 7 });
    expect(violations.map(({ checker }) => checker)).toEqual(['two groups take messages']);
  });
});
