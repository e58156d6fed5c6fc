// Clients that were connected before a restore or a recovery continue to write, although the log makes a jump.
import { rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { silentLogger } from '@grp/core';
import { DfsClient } from '@grp/dfs/node';
import { connectKv } from '@grp/kv';
import { freePorts } from '@grp/testkit/free-ports';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { until } from '@grp/testkit/until';
import { expect, onTestFinished, test } from 'vitest';
import { createNode, type Node } from '../src/node.ts';
import { goOnFromSurvivor, restoreGroup } from '../src/recovery.ts';

async function start(dataDir: string, port: number): Promise<Node> {
  const addresses = { bind: `127.0.0.1:${port}`, http: `127.0.0.1:${port + 7}` };
  const node = await createNode({ roles: ['kv', 'dfs'], name: 'a', dataDir, preset: 'local', ...addresses });
  onTestFinished(() => node.stop({ leave: false }));
  await node.start();
  await until(() => node.status().ready);
  return node;
}

/** A backup has no Raft group of the file store, so that begins empty. @param lost the directory that is gone */
async function restore(dataDir: string, file: string, lost = ''): Promise<void> {
  await rm(join(dataDir, lost), { recursive: true });
  await restoreGroup({ file, dataDir, name: 'a' });
}

async function recover(dataDir: string): Promise<void> {
  for (const group of ['kv', 'dfs-meta']) {
    await goOnFromSurvivor({ dataDir, group, confirm: async () => {} });
  }
}

test.each([
  ['a restore', restore, false],
  ['a restore beside content that has lost its names', (dir: string, file: string) => restore(dir, file, 'raft'), true],
  ['a recovery', recover, false],
])('clients of kv and dfs write during and after %s', async (_, replace, warns) => {
  const folder = await temporaryFolder();
  const [dataDir, file] = [join(folder, 'data'), join(folder, 'backup')];
  const [port = 0] = await freePorts(1, 10);
  const node = await start(dataDir, port);
  await using kv = connectKv({ servers: [`127.0.0.1:${port + 7}`], timeoutMs: 60_000, logger: silentLogger });
  await using files = new DfsClient({ servers: [`127.0.0.1:${port + 6}`], replicas: 1, logger: silentLogger });
  const write = (text: string) => Promise.all([kv.put('a', text), files.put('a', Buffer.from(text))]);
  await write('saved');
  const backup = await fetch(`${node.http}/v1/raft/backup?group=kv`);
  await writeFile(file, Buffer.from(await backup.arrayBuffer()));
  await files.put('newer', Buffer.alloc(20_000));
  await write('before');

  await node.stop({ leave: false });
  const during = write('during');
  await replace(dataDir, file);
  const next = await start(dataDir, port);
  await during;
  await write('after');
  expect([(await kv.get('a'))?.value, Buffer.from(await files.read('a')).toString()]).toEqual(['after', 'after']);
  await files.remove('a');
  await expect.poll(() => JSON.stringify(next.status().warnings).includes('dfs-names-lost')).toBe(warns);
});
