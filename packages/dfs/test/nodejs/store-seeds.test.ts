// The real blob store on a simulated disk, whose power is cut in the middle of writes and which fills up.
import { assertSeeds, runSeeds } from '@grp/sim';
import { isLong, scaled } from '@grp/testkit/long';
import { expect, test } from 'vitest';
import { storeRuns } from './store-runs.ts';

test('a store keeps what it has acknowledged, and nothing that was removed comes back', async () => {
  const report = await runSeeds({ from: 1, to: scaled(8), repeatEvery: 8, run: storeRuns });
  expect(report.failures).toEqual([]);
  assertSeeds(report, {
    mustHappen: [
      'stored',
      'stored again',
      'removed',
      'host',
      'process',
      'compactions',
      ...(isLong ? ['DFS_DISK_FULL'] : []),
    ],
  });
}, 120_000);
