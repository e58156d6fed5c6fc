import { sleep } from '@grp/core/internal';
import { ManualClock } from '@grp/testkit/manual-clock';
import { expect, test } from 'vitest';
import { KvLease, type Client } from '../src/client/lease.ts';

test.each([
  ['the grant', [7_000]],
  ['a renewal', [0, 5_600, 1_000]],
])('a lease of 10 s outlasts an election during %s', async (_, delaysMs) => {
  const clock = new ManualClock();
  const execute = async () => {
    await sleep(clock, delaysMs.shift() ?? 0);
    return { value: { ID: 1n, TTL: 10n } };
  };
  const opening = KvLease.open({ backend: { execute }, clock, report() {}, tell() {} } as unknown as Client, 10, {});
  await clock.advance(30_000);
  expect((await opening).isLost).toBe(false);
});
