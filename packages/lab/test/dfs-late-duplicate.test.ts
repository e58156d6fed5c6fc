// Found by the seeds 4665 and 7167 of `dfs`.
import { expect, test } from 'vitest';
import { findShortfall } from '../src/dfs/best-state.ts';
import { digestOf } from '../src/dfs/blob-disk.ts';
import { DfsRun } from '../src/dfs/run.ts';

const blob = 'ab'.repeat(16);
const content = 'hello';

/** Stores a file with the factor 1 on two servers, waits until one has deleted it, and then writes it there again. */
function storeWithLateDuplicate() {
  const run = new DfsRun({ seed: 1, nodeCount: 3, clientCount: 0 });
  const { state } = run.truth;
  run.world.runFor(3_000);

  const epoch = state.position;
  const write = (name: string) => run.disk(name).blobs.set(blob, { content, epoch, isBad: false });
  const acks = [...state.servers.values()].slice(0, 2).map(({ id, incarnation }) => ({ node: id, incarnation, epoch }));
  for (const { node } of acks) write(node);
  const file = { name: 'f', requestId: 'r', blob, epoch, bytes: content.length, sha256: digestOf(content) };
  run.master()?.answer({ kind: 'commit-put', ...file, replicas: 1, acks }, () => {});
  run.world.runFor(2_000);

  const holders = () => state.blobs.get(blob)?.holders ?? [];
  expect(holders()).toHaveLength(1);
  const holder = holders()[0] as string;
  const late = acks.find(({ node }) => node !== holder)?.node as string;
  expect(run.disk(late).hasGood(blob)).toBe(false);
  write(late);
  return { run, holder, late, holders, shortfall: () => findShortfall(run, run.master()?.status()) };
}

test('a late duplicate of a deleted replica is deleted again', () => {
  const { run, holder, late, holders, shortfall } = storeWithLateDuplicate();
  expect(shortfall()).toBeDefined();
  run.world.runFor(3_000);
  expect(run.disk(late).hasGood(blob)).toBe(false);
  expect(holders()).toEqual([holder]);
  expect(shortfall()).toBeUndefined();
});

test('a late duplicate that is the last replica is kept, and counts once its server has restarted', () => {
  const { run, holder, late, holders, shortfall } = storeWithLateDuplicate();
  run.crash(holder, 'host');
  run.losses.wipe(holder);
  run.restart(holder);
  run.world.runFor(20_000);
  expect(run.disk(late).hasGood(blob)).toBe(true);
  expect(holders()).toEqual([]);
  expect(run.master()?.status().lost).toBe(1);
  expect(shortfall()).toBeUndefined();

  run.crash(late, 'process');
  run.restart(late);
  run.world.runFor(3_000);
  expect(run.goodHolders(blob)).toBe(1);
  expect(run.master()?.status().lost).toBe(0);
  expect(shortfall()).toBeUndefined();
});

test.each([
  { what: 'no fault explains the loss of the holder', isExcused: false, epochAbove: 0 },
  { what: 'the remaining replica was ordered after the deletion', isExcused: true, epochAbove: 1 },
])('the checker does not accept a lost version if $what', ({ isExcused, epochAbove }) => {
  const { run, holder, late, shortfall } = storeWithLateDuplicate();
  run.crash(holder, 'host');
  if (isExcused) run.losses.wipe(holder);
  else run.disk(holder).wipe();
  run.restart(holder);
  run.world.runFor(3_000);
  expect(run.master()?.status().lost).toBe(1);

  const droppedAt = run.truth.state.servers.get(late)?.dropped.get(blob) as number;
  run.disk(late).blobs.set(blob, { content, epoch: droppedAt + epochAbove, isBad: false });
  expect(shortfall()).toContain(`is good on ${late}`);
});
