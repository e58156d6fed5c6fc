// `npm run soak -- seeds two-deployments` plays many more seeds.
import { assertSeeds, runSeeds } from '@grp/sim';
import { isLong, scaled } from '@grp/testkit/long';
import { expect, test } from 'vitest';
import { Platform } from './support/group-hosts.ts';
import { deeds, foundSite, playDeployments } from './support/two-deployments.ts';

test('two deployments with the same names lose nothing and stay apart, whatever their operator does', async () => {
  const report = await runSeeds({ from: 1, to: scaled(2), repeatEvery: 2, run: (seed) => playDeployments(seed) });
  expect(() => assertSeeds(report)).not.toThrow();
});

test('a recovered deployment serves again after it has had a disk of the other', async () => {
  for (const seed of isLong ? [1, 2] : [1]) {
    const platform = new Platform(seed);
    const [staging, production] = [await foundSite(platform, 'staging'), await foundSite(platform, 'production')];
    for (const deed of ['recover', 'exchanged disks'] as const) {
      await deeds[deed](production, staging);
      for (const site of [production, staging]) await site.settle();
    }
    await expect(production.checkWrites()).resolves.toBeUndefined();
  }
});
