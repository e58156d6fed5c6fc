import { runSeeds } from '@grp/sim';
import { describe, expect, test } from 'vitest';
import {
  acknowledgedBeforeFsync,
  directoryNotSynced,
  noFraming,
  renamedBeforeFsync,
} from '../examples/gallery/bytes.ts';
import { deliveredOnArrival, splitBrain } from '../examples/gallery/groups.ts';
import { lateResponse, lostUpdate, retryAppliedTwice, staleRead } from '../examples/gallery/requests.ts';

const seeds = { from: 1, to: 50, repeatEvery: 50, failuresMax: 1 };

describe.each([
  ['a stale read', staleRead, 'linearizability'],
  ['a lost update', lostUpdate, 'linearizability'],
  ['a retry that applies twice', retryAppliedTwice, 'linearizability'],
  ['a late response taken for the next one', lateResponse, 'linearizability'],
  ['an acknowledgement before fsync', acknowledgedBeforeFsync, 'durability'],
  ['a directory without fsync', directoryNotSynced, 'durability'],
  ['a rename before fsync', renamedBeforeFsync, 'the node is back'],
  ['no framing', noFraming, 'framing'],
  ['a split brain', splitBrain, 'primary uniqueness'],
  ['delivery in the order of arrival', deliveredOnArrival, 'total order'],
] as const)('a program with %s', (_, scenario, reason) => {
  test('fails within 50 seeds', async () => {
    const { failures } = await runSeeds({ ...seeds, run: (seed) => scenario(seed, false) });
    expect(failures.flatMap(({ reasons }) => reasons)).toContainEqual(expect.stringContaining(reason));
  });

  test('passes them when it is corrected', async () => {
    const report = await runSeeds({ ...seeds, run: (seed) => scenario(seed, true) });
    expect(report).toMatchObject({ seedCount: 50, failures: [] });
  });
});
