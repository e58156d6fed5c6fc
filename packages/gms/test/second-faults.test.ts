import { isLong } from '@grp/testkit/long';
import { expect, test } from 'vitest';
import { recoveries, secondFaultRun } from './support/second-faults.ts';

const seedCount = isLong ? 1_000 : 5;

test.each(recoveries)(
  'after a second fault during the %s, the group keeps its state, and each loss is reported',
  { timeout: 1_200_000 },
  async (recovery) => {
    for (let seed = 1; seed <= seedCount; seed++) expect(await secondFaultRun(recovery, seed)).toEqual([]);
  },
);
