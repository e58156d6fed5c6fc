import { isLong } from '@grp/testkit/long';
import { expect, test } from 'vitest';
import { storm } from './support/storm.ts';

// Ring 1: bare machines over perfect links. A failing seed is replayed by its number alone.
test.each(['agreed', 'safe'] as const)('%s: storms break no property', (delivery) => {
  for (let seed = 1; seed <= (isLong ? 100 : 25); seed++) {
    const { violations } = storm({ seed, delivery });
    expect(violations, `storm({ seed: ${seed}, delivery: '${delivery}' })`).toEqual([]);
  }
});
