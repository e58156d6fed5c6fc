// Several servers with corrupt logs at once. The group heals while each committed entry has a good copy, or it stops.
import { describe, expect, test } from 'vitest';
import { Cluster, keys, port } from './support/disk-cluster.ts';

const three = ['a', 'b', 'c'];

/** Three stopped servers. c has only the first 20 keys. */
async function withOneBehind(): Promise<Cluster> {
  const cluster = new Cluster(three);
  for (const id of three) await cluster.start(id);
  await cluster.write(keys.slice(0, 20));
  await cluster.world.run(100);
  cluster.cut('c');
  await cluster.write(keys.slice(20));
  await stopAll(cluster);
  return cluster;
}

/** Three stopped servers, of which a has begun alone. Each has one snapshot with all keys, and no entries. */
async function grown(): Promise<Cluster> {
  const cluster = new Cluster(three, { config: { trailingEntries: 0 } });
  for (const id of three) await cluster.start(id, { voters: ['a'] });
  await cluster.write(keys);
  const leader = await cluster.leader();
  for (const id of ['b', 'c']) {
    await cluster.settle(leader.change([{ type: 'add-learner', id, address: cluster.world.address(id, port) }]));
    await cluster.world.run(300);
    await cluster.settle(leader.change([{ type: 'promote', id }]));
  }
  await cluster.world.run(100);
  for (const { raft } of cluster.servers.values()) raft.snapshot();
  await stopAll(cluster);
  return cluster;
}

async function stopAll(cluster: Cluster): Promise<void> {
  await cluster.world.run(1_100); // the state files learn where the logs end
  for (const id of three) cluster.cut(id);
}

async function run(cluster: Cluster, ids = three, voters = three) {
  for (const id of ids) await cluster.start(id, { voters });
  await cluster.world.run(3_000);
  return [...cluster.servers.values()].map(({ raft }) => raft.status());
}

/** Cuts a log short at a key. */
async function truncate(cluster: Cluster, id: string, key: string): Promise<void> {
  const { disk } = cluster.world.host(id);
  const first = cluster.rot(id, key, '.seg');
  for (const [file, bytes] of cluster.files(id)) {
    if (!file.endsWith('.seg') || file < first) continue;
    await cluster.settle(disk.truncate(file, file === first ? Buffer.from(bytes).indexOf(key.slice(1)) : 0));
    await cluster.settle(disk.sync(file));
  }
}

describe('a group elects no leader', () => {
  test('without the entries behind a corrupt one, and keeps them', async () => {
    const cluster = await withOneBehind();
    cluster.rot('a', 'key-140', '.seg');
    await truncate(cluster, 'b', 'key-130');
    // Without this file, b cannot tell how far its log went.
    await cluster.settle(cluster.world.host('b').disk.remove('log/state'));
    const statuses = await run(cluster);
    expect(statuses.map(({ leader }) => leader)).toEqual([undefined, undefined, undefined]);
    expect(statuses[0]?.loss).toEqual({ missingIndex: (statuses[0]?.lastIndex ?? 0) + 1, silentVoters: [] });
    expect(statuses[2]?.recoveringVoters).toEqual(['a', 'b']);
    expect(cluster.servers.get('a')?.log.entries.lastIndex).toBeGreaterThan(keys.length);
  });

  test('if both copies of the newest entries are cut off, also after a restart', async () => {
    const cluster = await withOneBehind();
    for (const id of ['a', 'b']) await truncate(cluster, id, 'key-150');
    for (let start = 0; start < 2; start++) {
      expect((await run(cluster)).map(({ leader }) => leader)).toEqual([undefined, undefined, undefined]);
      await stopAll(cluster);
    }
  });

  test('while the voter is down that may have the last write of a torn log', async () => {
    const cluster = await withOneBehind();
    await run(cluster);
    cluster.cut('c');
    await cluster.write(['last']);
    for (const id of ['a', 'b']) cluster.cut(id);
    for (const key of ['key-110', 'last']) cluster.rot('a', key, '.seg');
    expect(await run(cluster, ['a', 'c'])).toMatchObject([{ leader: undefined, loss: { silentVoters: ['b'] } }, {}]);
    await run(cluster, ['b']);
    expect(cluster.servers.get('c')?.map.get('last')).toBeDefined();
  });
});

describe('in a group that has grown from one server', () => {
  test.each(['a', 'b'])('%s knows the voters without its snapshot', async (id) => {
    const cluster = await grown();
    cluster.rot(id, 'key-110', '.snapshot');
    expect(await run(cluster, [id], ['a'])).toMatchObject([{ lastIndex: 0, configuration: { voters: three } }]);
  });

  test('one good snapshot heals the two others', async () => {
    const cluster = await grown();
    for (const id of ['b', 'c']) cluster.rot(id, 'key-110', '.snapshot');
    await run(cluster, three, ['a']);
    expect(three.flatMap((id) => cluster.missing(id))).toEqual([]);
  });
});
