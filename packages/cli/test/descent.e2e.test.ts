// A backup of `grp backup` is restored while the node that it comes from runs, or before that node returns.
import { randomBytes } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { createNode, type Node } from '@grp/node';
import { freePorts } from '@grp/testkit/free-ports';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { expect, onTestFinished, test } from 'vitest';
import { grp } from './support/run.ts';

/** The node `old` has a key and a file. Its backup is restored for the node `fresh`, which has not started yet. */
async function restored() {
  const top = await temporaryFolder();
  const keyFile = join(top, 'key');
  writeFileSync(keyFile, randomBytes(32).toString('base64'), { mode: 0o600 });
  const [first, second] = await freePorts(2, 10);
  const addresses = { old: `127.0.0.1:${first}`, fresh: `127.0.0.1:${second}` };
  type Name = keyof typeof addresses;
  const start = async (name: Name, ...seeds: Name[]): Promise<Node> => {
    const place = { name, dataDir: join(top, name), bind: addresses[name], join: seeds.map((one) => addresses[one]) };
    const node = await createNode({ ...place, roles: ['swim', 'kv', 'dfs'], dfsReplicas: 1, keyFile });
    onTestFinished(() => node.stop({ leave: false }));
    await node.start();
    return node;
  };

  const old = await start('old');
  await expect.poll(() => old.status().notReady).toEqual([]);
  await old.kv?.put('stock', '10');
  const flags = ['--node', old.http, '--key-file', keyFile];
  expect(await grp('dfs', 'put', import.meta.filename, 'file', ...flags)).toMatchObject({ code: 0 });
  expect(await grp('backup', join(top, 'backups'), ...flags)).toMatchObject({ code: 0 });
  const restore = ['restore', join(top, 'backups'), '--data-dir', join(top, 'fresh'), '--name', 'fresh'];
  expect(await grp(...restore)).toMatchObject({ code: 0 });
  return { old, start };
}

const stoppedIn = (node: Node): string[] =>
  node.status().notReady.flatMap(({ role, reason }) => (reason.includes('stays stopped') ? role : []));
const stockAt = async (node: Node) => (await node.kv?.get('stock'))?.value;

test('a rehearsal that joins production stops, and stays stopped when production is gone', async () => {
  const { old, start } = await restored();
  const rehearsal = await start('fresh', 'old');
  await expect.poll(() => stoppedIn(rehearsal).toSorted()).toEqual(['dfs', 'kv']);
  expect([old.status().notReady, await stockAt(old)]).toEqual([[], '10']);

  await Promise.all([old, rehearsal].map((node) => node.stop({ leave: false })));
  const again = await start('fresh', 'old');
  await expect.poll(() => stoppedIn(again).toSorted()).toEqual(['dfs', 'kv']);
});

test('an old node that returns warns if only the restored one joins it, and stops if it joins that one', async () => {
  const { old, start } = await restored();
  await old.stop({ leave: false });
  const fresh = await start('fresh', 'old');
  await expect.poll(() => fresh.status().notReady).toEqual([]);
  await fresh.kv?.put('stock', '3');

  const returned = await start('old');
  const warning = { code: 'other-group', reason: expect.stringContaining('grp node set-aside') };
  for (const node of [fresh, returned]) {
    await expect.poll(() => node.status().warnings).toContainEqual(expect.objectContaining(warning));
  }
  await returned.stop({ leave: false });

  const joined = await start('old', 'fresh');
  await expect.poll(() => stoppedIn(joined).toSorted()).toEqual(['dfs', 'kv']);
  expect([fresh.status().notReady, await stockAt(fresh)]).toEqual([[], '3']);
});
