// Two deployments with real Raft servers and file servers in the simulator. `npm run soak -- seeds dfs-two-stores` runs many seeds.
import { expect, test } from 'vitest';
import { twoStoresRun } from './two-stores.ts';

test.each([
  ['reused address', 1],
  ['exchanged disks', 1],
  ['lost metadata', 1],
])('two file stores keep their own files after the episode "%s" (seed %i)', async (episode, seed) => {
  const { violations, counts } = await twoStoresRun(seed, [episode]);
  expect(violations).toEqual([]);
  expect(counts?.['read']).toBeGreaterThan(10);
});
