// `npm run soak -- seeds two-deployments` plays many more seeds.
import { assertSeeds, runSeeds } from '@grp/sim';
import { scaled } from '@grp/testkit/long';
import { expect, test } from 'vitest';
import { playDeployments } from './support/two-deployments.ts';

test('two deployments with the same names lose nothing and stay apart, whatever their operator does', async () => {
  const report = await runSeeds({ from: 1, to: scaled(2), repeatEvery: 2, run: (seed) => playDeployments(seed) });
  expect(() => assertSeeds(report)).not.toThrow();
});
