import { expect, test } from 'vitest';
import { clockDoubt } from '../src/health/clock-vote.ts';

const year = 31_536_000_000;

test.each([
  [[], true],
  [[500, year], true],
  [[undefined, -59_000], true],
  [[-year, -year], false],
  [[year], false],
  [[undefined, undefined], false],
])('with the other clocks ahead by %j, this one is trusted: %s', (aheadMs, isTrusted) => {
  expect(clockDoubt(aheadMs) === undefined).toBe(isTrusted);
});
