// Empty nodes create a Raft group only when every entry of `join` has answered, on real sockets.
import { expect, onTestFinished, test } from 'vitest';
import { freePorts } from '@grp/testkit/free-ports';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { createNode } from '../src/node.ts';
import type { NodeOptions } from '../src/options.ts';
import { startNode, untilReady } from './support/raft-nodes.ts';

test.each<[what: string, options: NodeOptions]>([
  ['kv with expect', { roles: ['kv'], expect: 1 }],
  ['dfs with its own list of voters', { roles: ['dfs'], dfsVoters: ['a'], dfsReplicas: 1 }],
])('%s waits for a seed, until a member without the role runs there', async (_, options) => {
  const join = (await freePorts(2, 10)).map((port) => `127.0.0.1:${port}`);
  const node = await createNode({ ...options, name: 'a', bind: join[0], join, dataDir: await temporaryFolder() });
  onTestFinished(() => node.stop({ leave: false }));
  await node.start();
  const reasons = () => node.status().notReady.map(({ reason }) => reason);
  await expect.poll(reasons).toContainEqual(expect.stringContaining(`it waits for ${join[1]};`));

  await startNode({ roles: ['swim'], name: 'b', bind: join[1], join });
  await untilReady([node]);
});
