import type { World } from '@grp/sim';
import { isLong } from '@grp/testkit/long';
import { describe, expect, test } from 'vitest';
import {
  countFalseAlarms,
  disturbances,
  failureKinds,
  measureBusyOutage,
  measureOutage,
  stalling,
  withoutOutageRules,
} from './support/swim-outages.ts';

describe('members that fail at the same time', () => {
  test.each([2, 3, 4, 5, 6, 7, 8, 9, 10])(
    'any number of %i is in one list after 5 s, in all after 6 s',
    (nodeCount) => {
      const runs = Array.from({ length: nodeCount - 1 }, (_, index) => index + 1).flatMap((failures) =>
        failureKinds.map((kind, index) => ({ seed: 100 * failures + index, nodeCount, failures, kind })),
      );
      const results = runs.map((options) => ({ ...options, ...measureOutage(options) }));
      const late = results.filter(({ firstMs, lastMs }) => firstMs > 5_000 || lastMs > 6_000);
      expect(late).toEqual([]);
      expect(results.filter(({ falseAlarms }) => falseAlarms > 0)).toEqual([]);
    },
  );

  test('take much longer without the rules for outages', () => {
    const { firstMs } = measureOutage({ seed: 1, nodeCount: 5, failures: 3, kind: 'host', config: withoutOutageRules });
    expect(firstMs).toBeGreaterThan(7_000);
  });
});

test('three neighbours in the probe schedule of a large cluster are found within 4 s, in whichever round they crash', () => {
  const times = Array.from({ length: 19 }, (_, round) => {
    const before = (world: World<unknown>): void => world.runFor(round * 1_000);
    const victims = ['n11', 'n12', 'n13'];
    return measureOutage({ seed: 1, nodeCount: 20, failures: 3, victims, kind: 'host', before }).firstMs;
  });
  expect(Math.max(...times)).toBeLessThan(4_000);
});

// Keep the quick tests above these seeds: `npm run soak -- mistakes` gives a file 60 s to fail.
test.each(Array.from({ length: isLong ? 200 : 12 }, (_, index) => index + 1))(
  'a busy service keeps the bounds after false alarms (seed %i)',
  (seed) => {
    const { firstMs, lastMs, falseAlarms } = measureBusyOutage(seed);
    expect(firstMs).toBeLessThanOrEqual(5_000);
    expect(lastMs).toBeLessThanOrEqual(6_000);
    expect(falseAlarms).toBe(0);
  },
);

describe('running members', () => {
  test.runIf(isLong)(
    'that stall all the time are declared down no more often than by 0.5.0',
    () => {
      const counts = [1, 2, 3, 4, 5, 6, 7, 8].map((seed) => countFalseAlarms(stalling, { seed, nodeCount: 20 }));
      expect(counts.reduce((sum, count) => sum + count)).toBeLessThanOrEqual(765);
    },
    300_000,
  );

  test.each(['25 % loss', 'overload', 'pauses of 1 s'] as const)('are not declared down: %s', (name) => {
    for (const nodeCount of [3, 5, 10]) expect(countFalseAlarms(disturbances[name], { seed: 1, nodeCount })).toBe(0);
  });

  test('are not declared down by the others when a member returns that was cut off', () => {
    for (const seed of [1, 2, 3]) {
      expect(countFalseAlarms(disturbances['one member cut off for 6 s'], { seed, nodeCount: 5 })).toBe(0);
    }
  });

  test('that pause together are declared down less often than without the rules for outages', () => {
    const total = (config = {}): number =>
      [1, 2].reduce(
        (sum, seed) => sum + countFalseAlarms(disturbances['pauses of 2 s'], { seed, nodeCount: 10, config }),
        0,
      );
    expect(total()).toBeLessThan(total(withoutOutageRules));
  });
});
