// A sole voter whose revisions come from the clock reaches format level 7 when it has to skip revisions, and only then.
import { readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { freePorts } from '@grp/testkit/free-ports';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { until } from '@grp/testkit/until';
import { expect, onTestFinished, test } from 'vitest';
import { createNode, type Node } from '../src/node.ts';
import { ask } from './support/damaged-roles.ts';

/** Makes the log end in the remains of a write, as after a power failure. */
async function tear(dataDir: string): Promise<void> {
  const log = join(dataDir, 'raft/kv/log');
  for (const name of (await readdir(log)).filter((one) => one.endsWith('.seg'))) {
    const bytes = await readFile(join(log, name));
    const end = bytes.findLastIndex((byte) => byte !== 0) + 8;
    if (bytes.includes('the last value')) await writeFile(join(log, name), bytes.fill(0xee, end, end + 100));
  }
}

async function stateOf(node: Node) {
  const metrics = await (await fetch(`${node.http}/metrics`)).text();
  const { revision } = await ask(node, '/v1/kv/status');
  const { snapshotIndex } = await ask(node, '/v1/raft/status');
  const level = Number(/format_level\{group="kv"\} (\d+)/.exec(metrics)?.[1]);
  return { revision, level, hasSnapshot: Number(snapshotIndex) > 0 };
}

test('a sole voter skips the revisions of a torn write, and its learner gets the level from a snapshot', async () => {
  const folder = await temporaryFolder();
  const addresses = (await freePorts(2, 10)).map((port) => `127.0.0.1:${port}`);
  const start = async (name: 'voter' | 'learner'): Promise<Node> => {
    const node = await createNode({
      roles: ['kv'],
      name,
      dataDir: join(folder, name),
      bind: addresses[name === 'voter' ? 0 : 1],
      http: '127.0.0.1:0',
      preset: 'local',
      kvClockRevisions: true,
      ...(name === 'learner' && { join: addresses.slice(0, 1) }),
    });
    onTestFinished(() => node.stop({ leave: false }));
    await node.start();
    await until(() => node.status().ready);
    return node;
  };
  const put = async ({ kv }: Node, value: string): Promise<number> => (await kv?.put('a', value)) ?? NaN;
  let voter = await start('voter');
  const learner = await start('learner');
  const states = () => Promise.all([voter, learner].map(stateOf));
  const first = await put(voter, 'the first value');

  // An ordinary restart skips nothing, and leaves the level as it is.
  await voter.stop({ leave: false });
  voter = await start('voter');
  const last = await put(voter, 'the last value');
  const before = { revision: first + 1, level: 6, hasSnapshot: false };
  await expect.poll(states).toEqual([before, before]);

  await voter.stop({ leave: false });
  await tear(join(folder, 'voter'));
  // The learner knows nothing of the dropped write, and keeps forwarding this one while the voter starts.
  const forwarded = learner.kv?.put('a', 'new', { timeoutMs: 60_000 });
  voter = await start('voter');
  const revision = (await forwarded) ?? NaN;
  expect(revision).toBe(last + 1_000_001);
  // Without a snapshot, a server of 0.10.0 would ignore the skip command.
  const after = { revision, level: 7, hasSnapshot: true };
  await expect.poll(states).toEqual([after, after]);

  await voter.stop({ leave: false });
  voter = await start('voter');
  expect(await put(voter, 'newer')).toBe(revision + 1);
});
