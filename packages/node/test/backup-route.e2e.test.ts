import { readdir } from 'node:fs/promises';
import { connect } from 'node:net';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { post } from './support/http-client.ts';
import { openNode } from './support/real-nodes.ts';

test('a client that leaves before its backup begins keeps no snapshot on the disk', async () => {
  const dataDir = await temporaryFolder();
  const node = await openNode({ roles: ['kv'], dataDir });
  const snapshots = async (): Promise<string[]> =>
    (await readdir(join(dataDir, 'raft', 'kv', 'log'))).filter((name) => /^0.*\.snapshot$/.test(name));
  await node.start();
  await node.ready();
  await node.kv?.put('colour', 'blue');

  const socket = connect(Number(new URL(node.http).port), '127.0.0.1');
  socket.write('GET /v1/raft/backup HTTP/1.1\r\nHost: localhost\r\n\r\n', () => socket.destroy());
  await expect.poll(snapshots).toHaveLength(1);
  const [first] = await snapshots();

  await node.kv?.put('colour', 'red');
  expect((await post(node, '/v1/raft/snapshot')).status).toBe(200);
  await expect.poll(snapshots).not.toContain(first);
});
