// Real nodes of a file store: one gets a new disk, and one retires.
import { randomBytes } from 'node:crypto';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { DfsClient } from '@grp/dfs/node';
import type { Role, RunningRole } from '@grp/host';
import { realParts } from '@grp/host/internal';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { expect, onTestFinished, test } from 'vitest';
import type { Node } from '../src/node.ts';
import { assembleNode } from './support/assemble.ts';
import { get } from './support/http-client.ts';
import { isReady, untilReady } from './support/raft-nodes.ts';
import { seedOf } from './support/real-nodes.ts';

const fileCount = 30;

test('programs get the replicas of the nodes, a new disk is ready with its copies, and a node retires', async () => {
  const folder = await temporaryFolder();
  const nodes = new Map<string, Node>();
  const running = new Map<string, RunningRole>();
  const start = async (name: string): Promise<Node> => {
    const watched = (role: Role): Role => {
      const open: Role['definition']['open'] = async (context, own) =>
        running.set(name, await role.definition.open(context, own)).get(name) as RunningRole;
      return role.definition.name === 'dfs' ? { ...role, definition: { ...role.definition, open } } : role;
    };
    const place = { name, bind: '127.0.0.1:0', http: '127.0.0.1:0', dataDir: join(folder, name) };
    const options = {
      ...place,
      roles: ['dfs'],
      expect: 3,
      dfsReplicas: 2,
      join: [...nodes.values()].map(seedOf),
    } as const;
    const node = await assembleNode(options, realParts(), watched);
    onTestFinished(() => node.stop({ leave: false }));
    await node.start();
    nodes.set(name, node);
    return node;
  };
  const [a, b, c] = [await start('a'), await start('b'), await start('c')];
  await untilReady([a, b, c]);
  const lacking = async (): Promise<unknown> => (await get(a, '/v1/dfs/repair')).body['underReplicated'];
  // After a stall, a put makes a further copy, and the master may then delete the one that this test follows.
  const client = new DfsClient({ servers: [`127.0.0.1:${a.status().ports.dfs}`], config: { stallMs: 20_000 } });
  onTestFinished(() => client.close());
  const content = randomBytes(500_000);
  for (let number = 0; number < fileCount; number++) await client.put(`f${number}`, content, { replicas: 3 });
  await client.put('only', content, { replicas: 1 });
  await client.put('usual', content);
  expect((await client.versions('usual'))[0]?.replicas).toBe(2);
  await expect.poll(lacking).toBe(0);

  const obstacles = async (name: string) => (await running.get('a')?.obstacles?.(name, 'discard-disk')) ?? [];
  const [holder = ''] = (await client.versions('only'))[0]?.holders ?? [];
  await expect
    .poll(() => obstacles(holder))
    .toEqual([{ reason: expect.stringMatching(/1 file version would have no replica/) }]);
  expect(JSON.stringify(await obstacles(holder)), 'a token for metrics may read this').not.toContain('only');

  const emptied = holder === 'c' ? 'b' : 'c';
  await expect.poll(() => obstacles(emptied)).toEqual([]);
  await nodes.get(emptied)?.stop();
  nodes.delete(emptied);
  await rm(join(folder, emptied), { recursive: true });
  const fresh = await start(emptied);
  await expect.poll(() => isReady(fresh), { interval: 1 }).toBe(true);
  expect(await lacking()).toBe(0);

  await untilReady([await start('d')]);
  const retire = (name: string) => running.get(holder)?.retire?.(name, { isCancelled: false });
  expect((await retire('d'))?.obstacle).toMatch(/only d itself/);
  // About a quarter of its copies may have moved to d already, to balance the servers.
  expect((await retire(holder))?.bytesLeft).toBeGreaterThan((fileCount / 2) * content.length);
  await expect.poll(() => retire(holder), { interval: 250 }).toEqual({ filesLeft: 0, bytesLeft: 0 });
  await client.put('later', content, { replicas: 3 });
  for (const name of ['f0', 'only', 'usual', 'later']) {
    await expect.poll(async () => (await client.versions(name))[0]?.holders).not.toContain(holder);
  }
  expect(content.equals(await client.read('only'))).toBe(true);
});
