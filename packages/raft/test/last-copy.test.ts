// Several servers with corrupt logs at once. The group heals while each committed entry has a good copy, or it stops.
import { inspectLog } from '@grp/storage';
import { isLong, scaled } from '@grp/testkit/long';
import { describe, expect, test } from 'vitest';
import { encodeMapCommand } from '../src/index.ts';
import { decodeHardState, encodeHardState } from '../src/server/hard-state.ts';
import { inspectSurvivor } from '../src/server/offline.ts';
import { corruptionRun } from './support/corruption-run.ts';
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

/** Three stopped servers, of which a has begun alone. If compacted, each has a snapshot and no entries. */
async function grown(isCompacted = true): Promise<Cluster> {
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
  if (isCompacted) for (const { raft } of cluster.servers.values()) raft.snapshot();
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

describe('a group heals', () => {
  test('if one log has a corrupt entry, one is cut short, and one is behind', async () => {
    const cluster = await withOneBehind();
    cluster.rot('a', 'key-105', '.seg');
    await truncate(cluster, 'b', 'key-130');
    await run(cluster);
    expect(three.flatMap((id) => cluster.missing(id))).toEqual([]);
  });

  test('two corrupt logs from each other while the third server is down, and they stay repaired', async () => {
    const cluster = await withOneBehind();
    await cluster.settle(cluster.world.host('a').disk.remove(cluster.rot('a', 'key-100', '.seg')));
    cluster.rot('b', 'key-150', '.seg');
    await run(cluster, ['a', 'b']);
    expect([cluster.missing('a'), cluster.missing('b')]).toEqual([[], []]);
    await stopAll(cluster);
    for (const id of ['a', 'b']) expect((await cluster.start(id)).log.recovered.damage).toBeUndefined();
  });

  // Seed 265 of the corruption runs.
  test('without its third server, if a corrupt snapshot has cost no entry', async () => {
    const cluster = await new Cluster(three).fill();
    await stopAll(cluster);
    cluster.rot('a', 'key-105', '.snapshot');
    expect(await run(cluster, ['a', 'b'])).toMatchObject([{ isRecovering: false }, { isCaughtUp: true }]);
  });

  test('if only a server that is behind has a good snapshot', async () => {
    const cluster = await grown();
    await run(cluster, ['a', 'b'], ['a']);
    await cluster.write(['late']);
    await stopAll(cluster);
    for (const id of ['a', 'b']) cluster.rot(id, 'key-110', '.snapshot');
    await run(cluster, three, ['a']);
    expect(three.flatMap((id) => cluster.missing(id))).toEqual([]);
    expect(cluster.servers.get('c')?.map.get('late')).toBeDefined();
  });

  test.each([2, 3])('if one of %i voters has a corrupt entry that was never committed', async (count) => {
    const ids = three.slice(0, count);
    const cluster = new Cluster(ids);
    await run(cluster, ids, ids);
    await cluster.write(['first']);
    const leader = await cluster.leader();
    const { id } = leader.status();
    for (const other of ids) if (other !== id) cluster.cut(other);
    for (const key of ['stranded', 'behind']) {
      leader.propose(encodeMapCommand({ type: 'put', key, value: '' })).catch(() => {});
      await cluster.world.run(30);
    }
    cluster.cut(id);
    cluster.rot(id, 'stranded', '.seg');
    expect((await run(cluster, ids, ids)).filter(({ isRecovering }) => isRecovering)).toEqual([]);
  });
});

test('under random corruption of any servers, a group heals or rightly stops', async () => {
  const outcomes = new Set<string>();
  for (let seed = 1; seed <= (isLong ? 24 : 7); seed++) outcomes.add(await corruptionRun(seed));
  expect([...outcomes]).toEqual(expect.arrayContaining(['healed', 'lost']));
});

test('under random corruption of a minority, a group heals', async () => {
  for (let seed = 1; seed <= scaled(8); seed++) expect(await corruptionRun(seed, { isMinority: true })).toBe('healed');
});

describe('in a group that has grown from one server', () => {
  test.each(['a', 'b'])('%s knows the voters without its snapshot', async (id) => {
    const cluster = await grown();
    cluster.rot(id, 'key-110', '.snapshot');
    expect(await run(cluster, [id], ['a'])).toMatchObject([{ lastIndex: 0, configuration: { voters: three } }]);
  });

  test('a recovery names the voters that were added behind a corrupt entry', async () => {
    const cluster = await grown(false);
    cluster.rot('a', 'key-110', '.seg');
    const found = await cluster.settle(inspectLog({ disk: cluster.world.host('a').disk }).then(inspectSurvivor));
    expect(found.configuration?.voters).toEqual(three);
  });

  test('one good snapshot heals the two others', async () => {
    const cluster = await grown();
    for (const id of ['b', 'c']) cluster.rot(id, 'key-110', '.snapshot');
    await run(cluster, three, ['a']);
    expect(three.flatMap((id) => cluster.missing(id))).toEqual([]);
  });
});

test('the hard state keeps as much of a large configuration as fits', () => {
  const kept = (voterCount: number, learnerCount: number) => {
    const ids = Array.from({ length: voterCount + learnerCount }, (_, at) => `server-${at}`);
    const addresses = Object.fromEntries(ids.map((id) => [id, `${id}.example:7950`]));
    const configuration = {
      voters: ids.slice(0, voterCount),
      outgoing: [],
      learners: ids.slice(voterCount),
      addresses,
    };
    const bytes = encodeHardState({ hardState: { term: 1, vote: 'a' }, configuration: { index: 5, configuration } });
    const found = decodeHardState(bytes).configuration?.configuration;
    return found && [found.voters.length, found.learners.length, Object.keys(found.addresses).length];
  };
  expect([kept(3, 2), kept(7, 50), kept(50, 0), kept(200, 0)]).toEqual([[3, 2, 5], [7, 0, 7], [50, 0, 0], undefined]);
});
