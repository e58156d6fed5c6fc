// Who takes part in a raft group, on real sockets: founding without a list, changes through any server, removal, new addresses.
import { join } from 'node:path';
import { isLong } from '@grp/testkit/long';
import { expect, test, vi } from 'vitest';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import type { Node } from '../src/node.ts';
import { post } from './support/http-client.ts';
import {
  isReady,
  findLeader,
  fetchRaftStatus,
  read,
  startNode,
  untilReady,
  writeAtLeader,
} from './support/raft-nodes.ts';
import { seedOf } from './support/real-nodes.ts';

/** Three nodes that were told the same, and no names. */
async function foundedByThree(folder: string): Promise<readonly Node[]> {
  const options = { roles: ['raft'], expect: 3 } as const;
  const first = await startNode({ ...options, name: 'c', dataDir: join(folder, 'c') });
  expect(await isReady(first)).toBe(false);
  const seeds = [seedOf(first)];
  const others = ['a', 'b'].map((name) => startNode({ ...options, name, dataDir: join(folder, name), join: seeds }));
  const nodes = [first, ...(await Promise.all(others))];
  await untilReady(nodes);
  return nodes;
}

test.runIf(isLong)(
  'three nodes found one group of three voters, and continue when all come back at new addresses',
  async () => {
    const folder = await temporaryFolder();
    const nodes = await foundedByThree(folder);
    for (const node of nodes) {
      expect(await fetchRaftStatus(node)).toMatchObject({ voters: ['a', 'b', 'c'], caughtUp: true });
    }
    await writeAtLeader(nodes, 'k');
    await Promise.all(nodes.map((node) => node.stop()));

    const options = { roles: ['raft'], expect: 3 } as const;
    const first = await startNode({ ...options, name: 'b', dataDir: join(folder, 'b') });
    const rest = ['a', 'c'].map((name) =>
      startNode({ ...options, name, dataDir: join(folder, name), join: [seedOf(first)] }),
    );
    const again = [first, ...(await Promise.all(rest))];
    await untilReady(again);
    expect((await read(first, 'k')).body).toMatchObject({ value: 'x' });
    // The log, too, learns where they are now.
    const peers = again.map((node) => `127.0.0.1:${node.status().ports.raft}`).toSorted();
    const known = async () =>
      Object.values((await fetchRaftStatus(first))['addresses'] as Record<string, string>).toSorted();
    await expect.poll(known).toEqual(peers);
  },
);

test('nodes that were started without `expect` say what is missing, and found the group when they are started with it', async () => {
  const folder = await temporaryFolder();
  const names = ['a', 'b', 'c'];
  const start = (name: string, rest: object) =>
    startNode({ roles: ['raft'], name, dataDir: join(folder, name), ...rest });
  const wrong = await Promise.all(names.map((name) => start(name, { join: ['127.0.0.1:1'] })));
  const missing = /it knows no Raft group raft; .* all nodes need --expect and their number/;
  for (const node of wrong) expect(node.status().notReady).toMatchObject([{ code: 'unfounded', reason: missing }]);
  await Promise.all(wrong.map((node) => node.stop()));

  const first = await start('a', { expect: 3 });
  const rest = ['b', 'c'].map((name) => start(name, { expect: 3, join: [seedOf(first)] }));
  await untilReady([first, ...(await Promise.all(rest))]);
  expect(await fetchRaftStatus(first)).toMatchObject({ voters: names });
});

test('a node that comes later, or back with an empty directory, is taken in by itself', async () => {
  const folder = await temporaryFolder();
  const nodes = await foundedByThree(folder);
  const victim = nodes.find((node) => node.name === 'b') as Node;
  await victim.stop();
  const survivors = nodes.filter((node) => node !== victim);
  const options = { roles: ['raft'], expect: 3, join: survivors.map(seedOf) } as const;
  const empty = await startNode({ ...options, name: 'b', dataDir: join(folder, 'b-empty') });
  await untilReady([...survivors, empty]);
  const voters = async () => (await fetchRaftStatus(await findLeader([...survivors, empty])))['voters'];
  await expect.poll(voters).toEqual(['a', expect.stringMatching(/^b\.[0-9a-f]{8}$/), 'c']);

  // The name of its node stands for its id.
  const b = [expect.stringMatching(/^b\./)];
  await expect.poll(async () => (await fetchRaftStatus(empty))['learners']).toEqual([]);
  const demoted = await post(empty, '/v1/raft/demote', { id: 'b' });
  expect(demoted.body).toMatchObject({ voters: ['a', 'c'], learners: b, permanentLearners: b });
  await expect
    .poll(async () => (await post(empty, '/v1/raft/promote', { id: 'b' })).body)
    .toMatchObject({ learners: [] });
});

test('any server changes who takes part; one that is removed is told so, and is not ready', async () => {
  const folder = await temporaryFolder();
  const nodes = await foundedByThree(folder);
  const leader = await findLeader(nodes);
  const [follower, other] = nodes.filter((node) => node !== leader) as [Node, Node];
  const silent = { id: 'd', address: '127.0.0.1:1' };
  const added = await post(follower, '/v1/raft/add', silent);
  expect(added).toMatchObject({
    status: 200,
    body: { learners: ['d'], warning: expect.stringMatching(/Nobody responds/) },
  });
  expect((await post(follower, '/v1/raft/promote', { id: 'd' })).body).toMatchObject({
    error: {
      code: 'RAFT_CHANGE_REFUSED',
      message: expect.stringContaining('the new voter does not respond, or has not caught up'),
      hint: expect.stringContaining('Check that it runs'),
    },
  });
  expect((await post(follower, '/v1/raft/remove', { id: 'nobody' })).status).toBe(404);
  expect((await post(follower, '/v1/raft/remove', { id: 'd' })).body).toMatchObject({ learners: [] });

  // The leader comes first. On a busy machine, it may be another one by now.
  await vi.waitFor(
    async () => {
      const [first] = (await fetchRaftStatus(follower))['servers'] as readonly { readonly id: string }[];
      expect(first?.id).toBe((await findLeader(nodes)).name);
    },
    { timeout: 20_000 },
  );
  expect((await post(follower, '/v1/raft/remove', { id: other.name })).status).toBe(200);
  await expect.poll(async () => (await fetchRaftStatus(other))['removed']).toBe(true);
  expect(await isReady(other)).toBe(false);
  // A change that is already made succeeds.
  expect((await post(follower, '/v1/raft/remove', { id: other.name })).status).toBe(200);
  expect((await post(follower, '/v1/raft/promote', { id: follower.name })).status).toBe(200);
  const advice = String((await fetchRaftStatus(other))['notReady']);
  const [, id, address] =
    /was removed from the Raft group raft; .*: grp raft add (\S+) --address (\S+)/.exec(advice) ?? [];
  expect((await post(follower, '/v1/raft/add', { id, address })).status).toBe(200);
  await untilReady([other]);
});

test('any server passes a transfer on to the leader, and says within the time limit that there is none', async () => {
  const nodes = await foundedByThree(await temporaryFolder());
  const transfer = async () => {
    const leader = await findLeader(nodes);
    const follower = nodes.find((node) => node !== leader) as Node;
    const { body } = await post(follower, '/v1/raft/transfer', { id: follower.name });
    expect(body).toMatchObject({ from: leader.name, leader: expect.any(String) });
  };
  await vi.waitFor(transfer, { timeout: 20_000 });
  const leader = await findLeader(nodes);
  const [last, other] = nodes.filter((node) => node !== leader) as [Node, Node];
  await vi.waitFor(
    async () => {
      const { body } = await post(last, '/v1/raft/transfer', { id: 'nobody' });
      expect(body).toMatchObject({ error: { code: 'RAFT_SERVER_UNKNOWN' } });
    },
    { timeout: 20_000 },
  );

  await Promise.all([leader, other].map((node) => node.stop({ leave: false })));
  await expect.poll(async () => (await fetchRaftStatus(last))['leader']).toBeNull();
  const noLeader = { status: 503, body: { error: { code: 'RAFT_NO_LEADER' } } };
  expect(await post(last, '/v1/raft/demote', { id: other.name, timeoutMs: 100 })).toMatchObject(noLeader);
  expect(await post(last, '/v1/raft/transfer', {})).toMatchObject(noLeader);
});

test('a first node that never votes says that it creates no group', async () => {
  const node = await startNode({ roles: ['raft'], name: 'a', dataDir: await temporaryFolder(), neverVote: true });
  const reason = expect.stringContaining('a node with --never-vote creates none');
  expect(node.status().notReady).toMatchObject([{ code: 'unfounded', reason }]);
});

test('a leader that removes itself says so, and another one leads', async () => {
  const nodes = await foundedByThree(await temporaryFolder());
  const leader = await findLeader(nodes);
  const rest = nodes.filter((node) => node !== leader) as [Node, Node];
  expect((await post(rest[0], '/v1/raft/remove', { id: leader.name })).status).toBe(200);
  await expect.poll(async () => (await fetchRaftStatus(leader))['removed']).toBe(true);
  expect((await fetchRaftStatus(leader))['notReady']).toMatch(/was removed from the Raft group raft/);
  await untilReady(rest);
});
