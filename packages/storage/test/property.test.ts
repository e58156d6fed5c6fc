import { scaled } from '@grp/testkit/long';
import { expect, test } from 'vitest';
import { RandomRuns } from './random-runs.ts';

test('random work with random crashes, failing syncs, full and rotting disks loses nothing silently', async () => {
  const failures: string[] = [];
  let damagedRuns = 0;
  for (let seed = 1; seed <= scaled(40); seed++) {
    const runs = new RandomRuns(seed);
    for (let run = 0; run < 12 && failures.length === 0; run++) {
      for (const loss of await runs.runOnce()) failures.push(`seed ${seed}, run ${run}: ${loss}`);
    }
    damagedRuns += runs.damagedRuns;
  }
  expect(failures).toEqual([]);
  expect(damagedRuns).toBeGreaterThan(scaled(10));
});

test('the same check finds what a disk loses that lies about its syncs', async () => {
  let losses = 0;
  for (let seed = 1; seed <= 10; seed++) {
    const runs = new RandomRuns(seed, { isSyncLying: true });
    for (let run = 0; run < 4 && losses === 0; run++) {
      losses += (await runs.runOnce().catch(() => ['what is left makes no sense'])).length;
    }
  }
  expect(losses).toBeGreaterThan(0);
});
