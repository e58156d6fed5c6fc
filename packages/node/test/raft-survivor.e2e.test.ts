// A group that continues from one of three servers after the disks of the others were lost, and forks of copies.
import { cp, readdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { DfsClient } from '@grp/dfs/node';
import { freePorts } from '@grp/testkit/free-ports';
import { expect, onTestFinished, test } from 'vitest';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { createNode, type Node } from '../src/node.ts';
import { forkGroups, goOnFromSurvivor } from '../src/recovery.ts';
import { fetchRaftStatus, read, untilReady, writeAtLeader } from './support/raft-nodes.ts';

const names = ['a', 'b', 'c'];

/** A cluster file with free ports, and the function that starts one of its nodes. */
async function cluster(listed = names, label?: string, keyFile?: string) {
  const folder = await temporaryFolder();
  const addresses = (await freePorts(listed.length * 2)).map((port) => `127.0.0.1:${port}`);
  const servers = listed.map((name, at) => [name, { client: addresses[at * 2], peer: addresses[at * 2 + 1] }]);
  const clusterConfig = join(folder, 'cluster.json');
  await writeFile(clusterConfig, JSON.stringify({ servers: Object.fromEntries(servers) }));
  const startOne = async (name: string): Promise<Node> => {
    const dataDir = join(folder, name);
    const node = await createNode({
      roles: ['raft'],
      name,
      label,
      clusterConfig,
      dataDir,
      keyFile,
      http: '127.0.0.1:0',
    });
    onTestFinished(() => node.stop({ leave: false }));
    await node.start();
    return node;
  };
  return { folder, addresses, startOne };
}

test('emptied servers of a cluster file do not found the old group again: they join the new one', async () => {
  const { folder, startOne } = await cluster();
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
    expect((await fetchRaftStatus(node))['id']).toMatch(/^[bc]\.[0-9a-f]{8}$/);
    expect((await read(node, 'k')).body).toMatchObject({ value: 'x' });
  }
  await expect.poll(async () => (await fetchRaftStatus(survivor))['voters']).toHaveLength(3);
});

test('the recovery of a cluster with a key needs that key', async () => {
  const keyFile = join(await temporaryFolder(), 'key');
  await writeFile(keyFile, Buffer.alloc(32, 1).toString('base64'), { mode: 0o600 });
  const { folder, startOne } = await cluster(names, undefined, keyFile);
  const nodes = await Promise.all(names.map(startOne));
  await untilReady(nodes);
  await Promise.all(nodes.map((node) => node.stop({ leave: false })));

  const options = { dataDir: join(folder, 'a'), confirm: async () => {} };
  const refusal = { code: 'RAFT_OLD_GROUP_UNCHECKED', hint: expect.stringContaining('--key-file') };
  await expect(goOnFromSurvivor(options)).rejects.toMatchObject(refusal);
  expect(await goOnFromSurvivor({ ...options, keyFile })).toMatchObject({ id: 'a' });
});

test('the fork of a directory that has had two node names names the files that are not on its disk, and needs its label', async () => {
  const [dataDir, bare] = [await temporaryFolder(), await temporaryFolder()];
  for (const name of ['first', 'second']) {
    await using node = await createNode({ roles: ['dfs'], name, dataDir, bind: '127.0.0.1:0', dfsReplicas: 1 });
    await node.start();
    await expect.poll(() => node.status().ready).toBe(true);
    const client = new DfsClient({ servers: [`127.0.0.1:${node.status().ports.dfs}`] });
    await client.put(name, new Uint8Array(200_000)).finally(() => client.close());
    await node.stop();
  }
  await cp(dataDir, bare, { recursive: true, filter: (path) => path !== join(dataDir, 'dfs') });
  const fork = { label: 'one', singleCopy: true };
  expect(await forkGroups({ dataDir, ...fork })).toMatchObject({ lackedFiles: [] });
  expect(await forkGroups({ dataDir: bare, ...fork })).toMatchObject({ lackedFiles: ['first', 'second'] });

  // Its label keeps it from the original, as long as it has a group of the fork.
  const open = (label?: string) => createNode({ roles: ['dfs'], dataDir, bind: '127.0.0.1:0', label });
  for (const label of [undefined, 'other']) {
    await expect(open(label)).rejects.toMatchObject({ code: 'NODE_LABEL_OF_FORK' });
  }
  await rm(join(dataDir, 'raft'), { recursive: true });
  await (await open()).stop();
});

test('beside a running original, a copy is not recovered, and its forks have the data and none of its addresses', async () => {
  const [original, single, whole] = [await cluster(), await cluster(['a'], 'one'), await cluster(names, 'all')];
  const first = await Promise.all(names.map(original.startOne));
  await untilReady(first);
  await writeAtLeader(first, 'k');
  for (const node of first) await read(node, 'k');
  await Promise.all(first.map((node) => node.stop()));
  await cp(join(original.folder, 'a'), join(single.folder, 'a'), { recursive: true });
  for (const name of names) await cp(join(original.folder, name), join(whole.folder, name), { recursive: true });
  const running = await Promise.all(names.map(original.startOne));
  await untilReady(running);

  const dataDir = join(single.folder, 'a');
  await expect(goOnFromSurvivor({ dataDir, confirm: async () => {} })).rejects.toMatchObject({
    code: 'RAFT_GROUP_RUNS',
  });
  expect(await forkGroups({ dataDir, label: 'one', singleCopy: true })).toMatchObject({ lackedFiles: [] });
  for (const name of names) await forkGroups({ dataDir: join(whole.folder, name), label: 'all' });
  const forks = await Promise.all([single.startOne('a'), ...names.map(whole.startOne)]);
  await untilReady(forks);
  for (const node of forks) {
    expect((await read(node, 'k')).body).toMatchObject({ value: 'x' });
    const known = Object.values((await fetchRaftStatus(node))['addresses'] as object);
    expect(known.filter((address: string) => original.addresses.includes(address))).toEqual([]);
  }
  await writeAtLeader(running, 'later');
});

test('a recovery of a whole log keeps the content of the files, and passes all version numbers that may be lost', async () => {
  const dataDir = await temporaryFolder();
  async function putAndRead(): Promise<number> {
    await using node = await createNode({ roles: ['dfs'], name: 'a', dataDir, bind: '127.0.0.1:0', dfsReplicas: 1 });
    await node.start();
    await expect.poll(() => node.status().ready).toBe(true);
    await using client = new DfsClient({ servers: [`127.0.0.1:${node.status().ports.dfs}`] });
    const { version } = await client.put('file', new Uint8Array(200_000));
    expect(await client.read('file', { version })).toHaveLength(200_000);
    return version;
  }

  const first = await putAndRead();
  const { contentKeptIn = '', logKeptIn } = await goOnFromSurvivor({ dataDir, confirm: async () => {} });
  // Only the copy still has the record of the former store.
  const content = await readdir(join(dataDir, 'dfs'));
  expect(await readdir(contentKeptIn)).toEqual([...content, 'grp-store.json'].toSorted());
  expect(logKeptIn).toBeUndefined();

  const second = await putAndRead();
  expect(second).toBeGreaterThan(first + 1e12);
  expect(await putAndRead()).toBeGreaterThan(second);
});
