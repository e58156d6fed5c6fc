import { DfsMeta } from '@grp/dfs';
import { expect, test } from 'vitest';
import { DfsRun } from '../src/dfs/run.ts';

test('the deprecated log of a run proposes to its raft group', async () => {
  const run = new DfsRun({ seed: 1, nodeCount: 3, clientCount: 0 });
  const { log } = run;
  await run.world.run(3_000);
  const { leader = '', lastIndex } = log;
  const follower = run.servers.find((name) => name !== leader) ?? '';
  const reported: unknown[] = [];
  log.propose(follower, Uint8Array.of(0), (response) => reported.push(response));
  await run.world.run(100);
  log.propose(leader, Uint8Array.of(0), (response) => reported.push(response));
  await run.world.run(100);
  log.barrier(follower, (failure) => reported.push(failure));
  await run.world.run(100);
  expect(reported).toEqual(['not-leader', expect.any(Uint8Array), undefined]);
  expect(log.lastIndex).toBeGreaterThan(lastIndex);
  expect([log.isCurrent(leader), log.isCurrent(follower)]).toEqual([true, false]);
  const copy = new DfsMeta();
  expect(log.restore(copy)).toBe(log.lastIndex);
  expect(copy.state.servers.size).toBe(3);
  log.trouble = { errors: 1, silence: 0 };
  expect(run.logTrouble.errors).toBe(1);
  log.calm();
  expect(run.logTrouble.errors).toBe(0);
});
