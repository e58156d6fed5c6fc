// After a restore or a recovery, no number is issued twice and no lock goes on.
import { cp, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { ChatClient } from '@grp/chat';
import { silentLogger } from '@grp/core';
import { DfsClient } from '@grp/dfs/node';
import { connectKv } from '@grp/kv';
import { connectEtcd } from '@grp/kv/etcd';
import { levelMark } from '@grp/storage/internal/node';
import { freePorts } from '@grp/testkit/free-ports';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { until } from '@grp/testkit/until';
import { expect, onTestFinished, test } from 'vitest';
import { createNode, type Node } from '../src/node.ts';
import { forkGroups, goOnFromSurvivor, restoreGroup } from '../src/recovery.ts';

async function setUp(roles: readonly ('kv' | 'chat' | 'dfs')[]) {
  const folder = await temporaryFolder();
  const dataDir = join(folder, 'data');
  const [port = 0] = await freePorts(1, 10);
  const at = (offset: number): string => `127.0.0.1:${port + offset}`;
  const start = async (label?: string): Promise<Node> => {
    const node = await createNode({ roles, name: 'a', label, dataDir, preset: 'local', bind: at(0), http: at(7) });
    onTestFinished(() => node.stop({ leave: false }));
    await node.start();
    await until(() => node.status().ready);
    return node;
  };
  return { folder, dataDir, at, start };
}

async function levelsOf({ http }: Node): Promise<readonly string[] | undefined> {
  const metrics = await (await fetch(`${http}/metrics`)).text();
  return ['kv', 'chat'].map(
    (group) => new RegExp(`format_level\\{group="${group}"\\} (\\d+)`).exec(metrics)?.[1] ?? '',
  );
}

test.each(['restore', 'recovery'])(
  'a %s skips the lost numbers, and ends the locks',
  { timeout: 120_000 },
  async (kind) => {
    const { folder, dataDir, at, start } = await setUp(['kv', 'chat', 'dfs']);
    let node = await start();
    const quiet = { logger: silentLogger };
    await using kv = connectKv({ servers: [at(7)], ...quiet });
    await using etcd = connectEtcd({ endpoints: [at(8)], ...quiet });
    await using files = new DfsClient({ servers: [at(6)], replicas: 1, ...quiet });
    const chat = new ChatClient({ servers: [at(5)], ...quiet });
    onTestFinished(() => chat.close());
    await chat.register('ann', 'password of ann');
    const token = await chat.login('ann', 'password of ann');
    const write = async (text: string): Promise<readonly number[]> => [
      await kv.put('a', text),
      (await chat.send('general', text)).sequence,
      ...(kind === 'recovery' ? [(await files.put('a', Buffer.from(text))).version] : []),
    ];
    await write('saved');
    const locks = [await kv.lock('one', { ttlMs: 600_000 }), await etcd.lock('two', { ttlMs: 600_000 })];
    for (const group of ['kv', 'chat']) {
      const backup = await fetch(`${node.http}/v1/raft/backup?group=${group}`);
      await writeFile(join(folder, group), Buffer.from(await backup.arrayBuffer()));
    }
    await node.stop({ leave: false });
    await cp(dataDir, join(folder, 'survivor'), { recursive: true });

    // A restart changes nothing.
    node = await start();
    await write('lost');
    const lost = await write('lost too');
    await etcd.get('a');
    expect([await levelsOf(node), locks.map(({ isHeld }) => isHeld), lost[1]]).toEqual([['6', '6'], [true, true], 3]);

    await node.stop({ leave: false });
    await rm(dataDir, { recursive: true });
    if (kind === 'restore') {
      for (const group of ['kv', 'chat']) await restoreGroup({ file: join(folder, group), dataDir, name: 'a' });
    } else {
      await cp(join(folder, 'survivor'), dataDir, { recursive: true });
      for (const group of ['kv', 'chat', 'dfs-meta']) {
        await goOnFromSurvivor({ dataDir, group, confirm: async () => {} });
      }
    }
    // An earlier release must refuse the directory even before its first start.
    expect(['kv', 'chat'].map((group) => levelMark(join(dataDir, 'raft', group)).read())).toEqual([7, 7]);
    node = await start();
    await Promise.all([kv.get('a'), etcd.get('a')]);
    expect(locks.map(({ isHeld }) => isHeld)).toEqual([false, false]);
    expect(await kv.leases()).toHaveLength(2);
    for (const [index, number] of (await write('new')).entries()) expect(number).toBeGreaterThan(lost[index] as number);
    expect(await levelsOf(node)).toEqual(['7', '7']);

    const response = await fetch(`${node.http}/v1/chat/history?room=general&limit=2`, {
      headers: { 'grp-chat-token': token },
    });
    expect(await response.json()).toMatchObject({ messages: [{ text: 'saved' }, { text: 'new' }] });
  },
);

test('a fork raises only the level of kv, even with a corrupt level mark', { timeout: 60_000 }, async () => {
  const { dataDir, start } = await setUp(['kv', 'chat']);
  await (await start()).stop({ leave: false });
  await forkGroups({ dataDir, label: 'staging', singleCopy: true });
  await writeFile(join(dataDir, 'raft/kv/log/9999999999999999-0.snapshot'), 'corrupt');
  expect(await levelsOf(await start('staging'))).toEqual(['7', '6']);
});
