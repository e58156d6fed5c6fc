// The real file servers and clients in the simulator. `npm run soak -- seeds dfs-cluster` runs many seeds.
import { runSeeds } from '@grp/sim';
import { scaled } from '@grp/testkit/long';
import { expect, test } from 'vitest';
import { clusterRun } from './simulated-cluster.ts';

test('clients read what was written while servers crash, disks fail and the network is cut', async () => {
  const { failures, counts } = await runSeeds({
    from: 1,
    to: scaled(4),
    repeatEvery: 4,
    run: (seed) => clusterRun(seed, 2_000),
  });
  expect(failures).toEqual([]);
  expect([counts['put'], counts['get']]).not.toContain(undefined);
});
