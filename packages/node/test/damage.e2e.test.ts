// A sample of `npm run soak -- damage`, and the ways on after damage.
import { readdir, readFile, rename, rm, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import type { Node } from '../src/node.ts';
import { forkGroups, goOnFromSurvivor, setAside } from '../src/recovery.ts';
import { DamagedCluster } from './support/damage-sweep.ts';
import { ask } from './support/damaged-roles.ts';

const recordFile = 'dfs/grp-store.json';

test.each([
  ['kv', 1, /first-limits.json flipped at 83/, 'refused'],
  ['kv', 1, /server.json cut to 0/, 'whole'],
  ['raft', 1, /snapshot removed/, 'whole'],
  ['raft', 3, /1.seg cut to [1-9]/, 'whole'],
  ['tracker', 1, /journal.jsonl cut to [1-9]/, 'refused'],
] as const)('%s on %i servers after %s: %s', async (role, count, wanted, outcome) => {
  await using cluster = await DamagedCluster.open(role, count);
  const harm = (await cluster.harms()).find(({ file, what }) => wanted.test(`${file} ${what}`));
  expect(harm && (await cluster.outcomeOf(harm))).toBe(outcome);
});

test('a server whose whole log is gone does not begin again as if it were new', async () => {
  await using cluster = await DamagedCluster.open('raft', 1);
  const { file = '' } = (await cluster.harms()).find((harm) => harm.file.endsWith('log/state')) ?? {};
  expect(await cluster.outcomeOf({ file: join(file, '..'), what: 'removed', bytes: undefined })).toBe('refused');
});

test('a check finds the removed files of a running file server, and ends when their content is on disk again', async () => {
  await using cluster = await DamagedCluster.open('dfs', 1);
  const node = cluster.nodes[0] as Node;
  // Small files come in log entries, and reach the segments a moment after their put has ended.
  await expect.poll(async () => (await ask(node, '/v1/dfs/store'))['blobs']).toBe(12);
  const segments = (await cluster.files()).filter((file) => file.endsWith('.log'));
  for (const file of segments) await rm(join(cluster.folder, file));
  await expect
    .poll(async () => (await ask(node, '/v1/dfs/repair', { everywhere: true, check: 'one' }))['checked'])
    .toEqual([{ node: 'n0', copies: 12, damaged: 0, lostFiles: segments.length }]);
  expect(node.status().warnings).toContainEqual(expect.objectContaining({ code: 'damage' }));
  await cluster.stop();
  await cluster.start();
  expect(await cluster.outcome()).toBe('whole');
});

test('a check of a single file server counts all corrupt files, and names the first 20', async () => {
  await using cluster = await DamagedCluster.open('dfs', 1);
  const node = cluster.nodes[0] as Node;
  const body = Buffer.alloc(100_000, 'rotten');
  for (let item = 0; item < 21; item++) {
    const response = await fetch(`${node.http}/v1/dfs/files/rotten${item}?replicas=1`, { method: 'PUT', body });
    expect(await response.json()).toMatchObject({ bytes: body.length });
  }

  for (const file of await readdir(join(cluster.folder, 'dfs'), { recursive: true, withFileTypes: true })) {
    const path = join(file.parentPath, file.name);
    const bytes = file.isFile() ? await readFile(path) : Buffer.alloc(0);
    const at = bytes.indexOf(body.subarray(0, 600));
    if (at >= 0) await writeFile(path, bytes.fill(0, at, at + 6), { flag: 'r+' });
  }

  const versions = Array.from({ length: 20 }, () => ({ name: expect.stringMatching(/^rotten/) }));
  await expect
    .poll(async () => (await ask(node, '/v1/dfs/repair', { check: 'one' }))['checked'])
    .toMatchObject([{ damaged: 21, unrepairable: versions }]);
  await expect
    .poll(async () => (await fetch(`${node.http}/metrics`)).text())
    .toMatch(/^grp_dfs_under_replicated_files 21$/m);
});

test('a file server that has lost the list of files does not start, and keeps the content until the list is back', async () => {
  await using cluster = await DamagedCluster.open('dfs', 1);
  const warnings = () => ((cluster.nodes[0] as Node).status().warnings ?? []).filter(({ code }) => code === 'damage');
  await cluster.stop();
  const list = join(cluster.folder, 'raft/dfs-meta');
  await rename(list, `${cluster.folder}.list`);
  await expect(cluster.start()).rejects.toMatchObject({ code: 'DFS_METADATA_LOST' });
  await rename(`${cluster.folder}.list`, list);
  await cluster.start();
  expect([await cluster.outcome(), warnings()]).toEqual(['whole', []]);
});

test('a file server that has lost the list of files does not start an empty store, even if it has no content', async () => {
  await using cluster = await DamagedCluster.open('dfs', 1);
  await cluster.stop();
  for (const file of await cluster.files()) {
    if (/^(?:dfs|raft)\//.test(file) && file !== recordFile) await rm(join(cluster.folder, file));
  }
  await rm(join(cluster.folder, 'raft/dfs-meta'), { recursive: true });
  await expect(cluster.start()).rejects.toMatchObject({ code: 'DFS_METADATA_LOST' });

  await rm(join(cluster.folder, 'dfs'), { recursive: true });
  await cluster.start();
});

test('a directory that is set aside keeps its files, although they also stay for a store that deletes them', async () => {
  await using cluster = await DamagedCluster.open('dfs', 1);
  await cluster.stop();
  const { folder } = await setAside({ dataDir: cluster.folder, keepFiles: true });
  await cluster.start();
  expect((await ask(cluster.nodes[0] as Node, '/v1/dfs/store'))['others']).toBeGreaterThan(0);
  await cluster.stop();

  for (const name of ['dfs', 'raft']) {
    await rm(join(cluster.folder, name), { recursive: true });
    await rename(join(folder, name), join(cluster.folder, name));
  }
  await cluster.start();
  expect(await cluster.outcome()).toBe('whole');
});

test('a file server that starts without its segments deletes no content, so putting them back restores all files', async () => {
  await using cluster = await DamagedCluster.open('dfs', 1);
  await cluster.stop();
  const paths = (await cluster.files())
    .filter((file) => file.endsWith('.log'))
    .map((file) => join(cluster.folder, file));
  for (const path of paths) await rename(path, `${path}.away`);
  await cluster.start();
  await cluster.stop();
  for (const path of paths) await rename(`${path}.away`, path);
  await cluster.start();
  await expect.poll(async () => (await ask(cluster.nodes[0] as Node, '/v1/dfs/repair'))['lost']).toBe(0);
  expect(await cluster.outcome()).toBe('whole');
});

/** Flips a bit in the first entry with this text, and returns the file. */
async function rot({ folder }: DamagedCluster, group: string, text: string): Promise<string> {
  const log = join(folder, 'raft', group, 'log');
  for (const file of (await readdir(log)).filter((name) => name.endsWith('.seg')).map((name) => join(log, name))) {
    const bytes = await readFile(file);
    const at = bytes.indexOf(text);
    if (at < 0) continue;
    await writeFile(file, bytes.with(at, (bytes[at] as number) ^ 1));
    return file;
  }
  throw new Error(`no entry has ${text}`);
}

test('recover says which entries it gives up, waits for a yes, and keeps revisions growing', async () => {
  await using cluster = await DamagedCluster.open('kv', 1);
  const store = () => cluster.nodes[0]?.kv;
  const before = (await store()?.put('last', 'x')) ?? Infinity;
  await cluster.stop();
  const file = await rot(cluster, 'kv', 'value-8-');
  const refusal = { code: 'RAFT_DATA_LOST', hint: expect.stringContaining('grp raft recover') };
  const calledOff = goOnFromSurvivor({ dataDir: cluster.folder, confirm: () => Promise.reject(new Error('no')) });
  await expect(calledOff).rejects.toThrow('no');
  await expect(cluster.start()).rejects.toMatchObject(refusal);
  await cluster.stop();

  const { lost, lastIndex } = await goOnFromSurvivor({ dataDir: cluster.folder, confirm: async () => {} });
  // The items 8 to 11, and the last put.
  expect(lost).toEqual({ entries: `the entries ${lastIndex + 1} to ${lastIndex + 5}`, files: [file] });
  await cluster.start();
  const found = await Promise.all(['item-0', 'item-7', 'item-8', 'last'].map(async (key) => store()?.get(key)));
  expect(found.map((one) => one !== undefined)).toEqual([true, true, false, false]);
  expect(await store()?.put('new', 'x')).toBeGreaterThan(before);
});

test('a lone server warns of a torn write and skips its revisions, and warns if the files that name it are gone', async () => {
  await using cluster = await DamagedCluster.open('kv', 1);
  const node = () => cluster.nodes[0] as Node;
  const warning = (text: string) => expect.objectContaining({ code: 'damage', reason: expect.stringContaining(text) });
  const before = (await node().kv?.put('last', 'the last value')) ?? Infinity;
  await cluster.stop();
  const paths = (await cluster.files()).map((file) => join(cluster.folder, file));
  for (const path of paths.filter((one) => one.endsWith('.seg'))) {
    const bytes = await readFile(path);
    const end = bytes.findLastIndex((byte) => byte !== 0) + 8;
    if (bytes.includes('the last value')) await writeFile(path, bytes.fill(0xee, end, end + 100));
  }
  await cluster.start();
  expect(node().status().warnings).toContainEqual(warning('incomplete end'));
  expect(await node().kv?.put('new', 'x')).toBeGreaterThan(before + 1_000_000);
  await cluster.stop();

  for (const path of paths.filter((one) => /raft.kv.[^/]+\.json$/.test(one))) await rm(path, { force: true });
  await cluster.start();
  expect(node().status().warnings).toContainEqual(warning('name its server'));
  expect(await cluster.outcome()).toBe('whole');
});

test('recover keeps the content of the files that it forgets, without copying it', async () => {
  await using cluster = await DamagedCluster.open('dfs', 1);
  await cluster.stop();
  await rot(cluster, 'dfs-meta', 'item-8');
  const content = (await cluster.files()).filter((file) => file.startsWith('dfs/') && file !== recordFile);
  const { lost } = await goOnFromSurvivor({ dataDir: cluster.folder, confirm: async () => {} });
  const inodes = (folder: string) =>
    Promise.all(content.map(async (file) => (await stat(join(folder, file.slice('dfs/'.length)))).ino));
  expect(await inodes(lost?.contentKeptIn ?? '')).toEqual(await inodes(join(cluster.folder, 'dfs')));

  await cluster.start();
  const { files } = await ask(cluster.nodes[0] as Node, '/v1/dfs/ls');
  expect(files).toHaveLength(8);
  await cluster.stop();
  const large = content.filter((file) => file.endsWith('.blob')).toSorted();
  const kept = await readFile(join(lost?.contentKeptIn ?? '', (large.at(-1) as string).slice('dfs/'.length)));
  expect(kept.includes('value-11-')).toBe(true);
});

test.each([
  ['a recovery', (dataDir: string) => goOnFromSurvivor({ dataDir, confirm: async () => {} }), 1],
  ['a fork', (dataDir: string) => forkGroups({ dataDir, label: 'staging' }), 0],
  ['set-aside with the files in place', (dataDir: string) => setAside({ dataDir, keepFiles: true }), 1],
])('%s lets the next store write its own record, and changes no copy', async (_, command, copyCount) => {
  await using cluster = await DamagedCluster.open('dfs', 1);
  await cluster.stop();
  const read = (file: string) => readFile(join(cluster.folder, file), 'utf8');
  const record = await read(recordFile);
  expect(JSON.parse(record)).toEqual({ store: expect.stringMatching(/^\w+\+$/) });
  await command(cluster.folder);
  const records = (await cluster.files()).filter((file) => file.endsWith('grp-store.json'));
  expect(records).not.toContain(recordFile);
  expect(await Promise.all(records.map(read))).toEqual(Array(copyCount).fill(record));
});
