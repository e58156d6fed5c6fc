// A group that continues from one of three servers after the disks of the others were lost.
import { rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { freePorts } from '@grp/testkit/free-ports';
import { expect, onTestFinished, test } from 'vitest';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { createNode, type Node } from '../src/node.ts';
import { goOnFromSurvivor } from '../src/recovery.ts';
import { raftStatusOf, read, untilReady, writeAtLeader } from './support/raft-nodes.ts';

test('emptied servers of a cluster file do not found the old group again: they join the new one', async () => {
  const folder = await temporaryFolder();
  const names = ['a', 'b', 'c'];
  const addresses = (await freePorts(names.length * 2)).map((port) => `127.0.0.1:${port}`);
  const servers = names.map((name, at) => [name, { client: addresses[at * 2], peer: addresses[at * 2 + 1] }]);
  const clusterConfig = join(folder, 'cluster.json');
  await writeFile(clusterConfig, JSON.stringify({ servers: Object.fromEntries(servers) }));
  const startOne = async (name: string): Promise<Node> => {
    const node = await createNode({
      roles: ['raft'],
      name,
      clusterConfig,
      dataDir: join(folder, name),
      http: '127.0.0.1:0',
    });
    onTestFinished(() => node.stop({ leave: false }));
    await node.start();
    return node;
  };
  const nodes = await Promise.all(names.map(startOne));
  await untilReady(nodes);
  await writeAtLeader(nodes, 'k');
  await Promise.all(nodes.map((node) => node.stop()));

  await goOnFromSurvivor({ dataDir: join(folder, 'a'), confirm: () => Promise.resolve() });
  await Promise.all(['b', 'c'].map((name) => rm(join(folder, name), { recursive: true })));
  const survivor = await startOne('a');
  await untilReady([survivor]);
  for (const name of ['b', 'c']) {
    const node = await startOne(name);
    await untilReady([node]);
    expect((await raftStatusOf(node))['id']).toMatch(/^[bc]\.[0-9a-f]{8}$/);
    expect((await read(node, 'k')).body).toMatchObject({ value: 'x' });
  }
  await expect.poll(async () => (await raftStatusOf(survivor))['voters']).toHaveLength(3);
});
