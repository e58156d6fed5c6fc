import { expect, test } from 'vitest';
import { gmsPathRun } from '../src/gms/scenarios.ts';

test.each([3, 5])('a group of %i settles although one path is broken', { timeout: 60_000 }, (nodeCount) => {
  for (let seed = 1; seed <= 6; seed++) {
    expect(gmsPathRun({ seed, nodeCount, durationMs: 15_000 }).violations, `seed ${seed}`).toEqual([]);
  }
});
