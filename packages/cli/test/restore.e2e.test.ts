// `grp restore` brings back the keys and the files before the first start, or leaves a directory on which no node runs.
import { spawnSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import * as fs from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { seededRandom } from '@grp/sim/internal';
import { loadOfflineRestore } from '@grp/dfs-server/internal';
import { restoreGroups } from '@grp/host/internal/recovery';
import { createNode, type Node, type NodeOptions } from '@grp/node';
import { s3Api } from '@grp/node/api';
import { roleDefinitions } from '@grp/node/internal';
import { isLong } from '@grp/testkit/long';
import { TestClient } from '@grp/testkit/s3-client';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { until } from '@grp/testkit/until';
import { expect, onTestFinished, test } from 'vitest';
import { NodeClient } from '../src/client/http-client.ts';
import { filePath, getBytes, objectHeaders, putBytes } from '../src/commands/dfs/files.ts';
import { startGrp } from './support/process.ts';
import { grp } from './support/run.ts';

const mebibyte = 1_048_576;
const testMs = 240_000;

async function open(dataDir: string, options: Partial<NodeOptions> = {}): Promise<Node> {
  const free = { bind: '127.0.0.1:0', http: '127.0.0.1:0', preset: 'local', name: 'a' } as const;
  const roles = options.roles ?? ['kv', 'dfs'];
  const files = roles.includes('dfs') ? { s3: '127.0.0.1:0', dfsReplicas: 1 } : {};
  const node = await createNode({ ...free, ...files, roles, dataDir, ...options });
  onTestFinished(() => node.stop({ leave: false }));
  await node.start();
  return node;
}

async function start(dataDir: string, options: Partial<NodeOptions> = {}): Promise<Node> {
  const node = await open(dataDir, options);
  await expect.poll(() => node.status().notReady, { timeout: 60_000 }).toEqual([]);
  return node;
}

const clientOf = ({ http }: Node): NodeClient => NodeClient.local(http, 60_000);
const put = (node: Node, name: string, content: string | Buffer) =>
  putBytes([clientOf(node)], name, Buffer.from(content));
const read = async (node: Node, name: string): Promise<Buffer> => (await getBytes([clientOf(node)], name)).content;
const seedOf = (node: Node): string[] => [`127.0.0.1:${node.status().ports['swim']}`];

/** All facts of all versions. */
async function inventoryOf(node: Node): Promise<readonly string[]> {
  const response = await clientOf(node).download('/v1/dfs/inventory', { headers: objectHeaders });
  const text = Buffer.concat(await response.toArray()).toString();
  return text.split('\n').slice(1).toSorted();
}

/** Backs up a node with a key, files of several sizes and an S3 object in parts, and then stops it. */
async function saved() {
  const top = await temporaryFolder();
  const node = await start(join(top, 'old'));
  const files = new Map([
    ...Array.from({ length: 30 }, (_, at) => [`small ${at}`, randomBytes(500 * at)] as const),
    ['large', randomBytes(6 * mebibyte)],
    ['plan', Buffer.from('the second draft')],
  ]);
  await node.kv?.put('colour', 'blue');
  await put(node, 'plan', 'the first draft');
  await Promise.all([...files].map(([name, content]) => put(node, name, content)));
  await put(node, 'removed', 'text');
  await clientOf(node).delete(filePath('removed'));

  const key = await clientOf(node).ask(s3Api.key, { user: 'ann' });
  await clientOf(node).ask(s3Api.bucket, { name: 'docs', owner: 'ann' });
  const s3Of = (at: Node): TestClient => new TestClient(at.status().ports.s3 ?? 0, key);
  const object = randomBytes(5 * mebibyte + 900);
  const [uploadId = ''] = (await s3Of(node).send('POST', '/docs/parts', { query: { uploads: '' } })).all('UploadId');
  let parts = '';
  for (const [at, body] of [object.subarray(0, 5 * mebibyte), object.subarray(5 * mebibyte)].entries()) {
    const query = { uploadId, partNumber: `${at + 1}` };
    const { headers } = await s3Of(node).send('PUT', '/docs/parts', { query, body });
    parts += `<Part><PartNumber>${at + 1}</PartNumber><ETag>${headers.get('etag')}</ETag></Part>`;
  }
  const body = `<CompleteMultipartUpload>${parts}</CompleteMultipartUpload>`;
  await s3Of(node).send('POST', '/docs/parts', { query: { uploadId }, body });
  files.set('docs/parts', object);

  const inventory = await inventoryOf(node);
  const run = String((await grp('backup', join(top, 'backups'), '--node', node.http, '--json')).lines[0]?.['path']);
  const { version: lostVersion } = await put(node, 'plan', 'written after the backup');
  await node.stop({ leave: false });

  const filesBackup = join(run, 'files.backup');
  return {
    top,
    run,
    files,
    filesBackup,
    inventory,
    lostVersion,
    s3Of,
    isMarked: (): boolean => fs.existsSync(join(run, 'restoring')),
    restore: (dataDir: string, ...flags: string[]) =>
      grp('restore', run, '--data-dir', dataDir, '--name', 'a', ...flags),
    async expectFiles(at: Node, except: readonly string[] = []): Promise<void> {
      expect(await inventoryOf(at)).toEqual(inventory);
      const wrong: string[] = [];
      for (const [name, content] of files) {
        if (!except.includes(name) && !(await read(at, name)).equals(content)) wrong.push(name);
      }
      expect(wrong).toEqual([]);
    },
    /** Flips a bit in the backup of the files, where it has `bytes`. Returns a function that undoes this. */
    damage(bytes: Buffer | string): () => void {
      const intact = fs.readFileSync(filesBackup);
      const at = intact.indexOf(bytes);
      expect(at).toBeGreaterThan(0);
      fs.writeFileSync(filesBackup, Buffer.from(intact).fill(intact.readUInt8(at) ^ 1, at, at + 1));
      return () => fs.writeFileSync(filesBackup, intact);
    },
  };
}

/** Returns the path of a new, empty file system, or undefined if this user may not mount one. */
async function smallDisk(megabytes: number): Promise<string | undefined> {
  const path = await temporaryFolder();
  if (spawnSync('mount', ['-t', 'tmpfs', '-o', `size=${megabytes}m`, 'tmpfs', path]).status !== 0) return undefined;
  onTestFinished(() => void spawnSync('umount', ['-l', path]));
  return path;
}

test(
  'keys and files are there at the first start, and no version number comes twice',
  { timeout: testMs },
  async () => {
    const backup = await saved();
    let { lostVersion } = backup;
    // The second restore must also stay above the numbers of the first.
    for (const name of ['first', 'second']) {
      const { code, stdout } = await backup.restore(join(backup.top, name));
      expect([code, stdout.includes('dfs restore'), backup.isMarked()]).toEqual([0, false, false]);
      const node = await start(join(backup.top, name));
      expect((await node.kv?.get('colour'))?.value).toBe('blue');
      await backup.expectFiles(node);
      expect((await backup.s3Of(node).send('HEAD', '/docs/parts')).status).toBe(200);
      expect(node.status().warnings).toEqual([]);
      const again = await grp('dfs', 'restore', backup.filesBackup, '--node', node.http, '--json');
      expect(again).toMatchObject({ code: 0, lines: [{ put: 0 }] });

      const { version } = await put(node, 'plan', name);
      expect(version).toBeGreaterThan(lostVersion);
      lostVersion = version;
      await node.stop({ leave: false });
    }

    const empty = await start(join(backup.top, 'empty'));
    expect((await grp('dfs', 'restore', backup.filesBackup, '--node', empty.http)).code).toBe(0);
    expect((await put(empty, 'plan', 'third')).version).toBeGreaterThan(lostVersion);
  },
);

test('a restore that is killed at random points and repeated ends whole', { timeout: 600_000 }, async () => {
  const backup = await saved();
  const random = seededRandom('killed restores');
  let refusals = 0;
  for (let round = 0; round < (isLong ? 12 : 2); round++) {
    const dataDir = join(backup.top, `round ${round}`);
    // In every other round, there is old content to move aside.
    if (round % 2 === 1) fs.cpSync(join(backup.top, 'old/dfs'), join(dataDir, 'dfs'), { recursive: true });
    // Each kill comes shortly after a step of the restore has begun. The last one hits the final renames.
    for (const step of ['raft/kv.restoring', 'dfs/grp.draft/large', 'raft/dfs-meta.restoring/log', 'grp.moves']) {
      const { child, ended } = startGrp(['restore', backup.run, '--data-dir', dataDir, '--name', 'a']);
      onTestFinished(() => void child.kill('SIGKILL'));
      while (child.exitCode === null && !fs.existsSync(join(dataDir, step))) await pause(1);
      await pause(step === 'grp.moves' ? 0 : random.nextU32() % 40);
      child.kill('SIGKILL');
      await ended;
      if (['grp.moves', 'raft/kv'].some((name) => fs.existsSync(join(dataDir, name)))) break;

      await expect(open(dataDir)).rejects.toMatchObject({ code: 'NODE_RESTORE_INTERRUPTED' });
      expect(backup.isMarked()).toBe(true);
      refusals++;
    }

    // If the killed command had already decided its renames, the repeated one finds the groups, and exits with 6.
    expect([0, 6]).toContain((await backup.restore(dataDir)).code);
    const node = await start(dataDir);
    expect((await node.kv?.get('colour'))?.value).toBe('blue');
    await backup.expectFiles(node);
    expect(node.status().warnings).toEqual([]);
    await node.stop({ leave: false });
  }
  expect(refusals).toBeGreaterThan(0);
});

test('a draft stops a node only while its group is missing, until it is deleted', { timeout: testMs }, async () => {
  const dataDir = await temporaryFolder();
  const draft = join(dataDir, 'raft/chat.restoring');
  fs.mkdirSync(draft, { recursive: true });
  const refusal = { code: 'NODE_RESTORE_INTERRUPTED', hint: expect.stringContaining(draft) };
  await expect(open(dataDir, { roles: ['kv'] })).rejects.toMatchObject(refusal);
  fs.rmdirSync(draft);
  await (await start(dataDir, { roles: ['kv'] })).stop();
  for (const name of ['raft/kv.restoring', 'restoring']) fs.mkdirSync(join(dataDir, name));
  await start(dataDir, { roles: ['kv'] });
});

test(
  'a disk that is too small gets the names, and dfs restore brings the rest',
  { timeout: testMs },
  async (context) => {
    const disk = (await smallDisk(100)) ?? context.skip('this user may not mount');
    const backup = await saved();
    const { code, stdout } = await backup.restore(disk);
    expect([code, backup.isMarked()]).toEqual([0, true]);
    expect(stdout).toMatch(/only the NAMES[^]*dfs restore .*files\.backup/);

    const larger = join(backup.top, 'larger');
    fs.cpSync(disk, larger, { recursive: true, filter: (path) => !path.includes('lock') });
    const node = await open(larger);
    const isJoined = (): boolean => node.status().notReady.every(({ code: why }) => why === 'behind');
    await until(isJoined, 'the file server has joined', 60_000);
    await expect(read(node, 'plan')).rejects.toMatchObject({ code: 'DFS_UNREADABLE' });
    expect((await backup.s3Of(node).send('HEAD', '/docs/parts')).status).toBe(200);

    const partly = await grp('dfs', 'restore', backup.filesBackup, '--only', 'plan', '--node', node.http);
    expect([partly.code, backup.isMarked()]).toEqual([0, true]);
    const rest = await grp('dfs', 'restore', backup.filesBackup, '--node', node.http);
    expect([rest.code, backup.isMarked()]).toEqual([0, false]);
    await backup.expectFiles(node);
  },
);

test('a disk that fills up during the restore is emptied again', { timeout: testMs }, async (context) => {
  // Beside the reserve of 256 MiB, this has room for only a part of the content.
  const dataDir = (await smallDisk(266)) ?? context.skip('this user may not mount');
  const backup = await saved();
  const { group, report } = await (await loadOfflineRestore()).openOfflineRestore(backup.filesBackup, 1, () => {});
  const roles = roleDefinitions.map((definition) => ({ definition }));
  await restoreGroups({ dataDir, name: 'a' }, [], roles, [group]);
  expect(report).toMatchObject({ hasContent: false, corrupt: [] });
  expect(fs.readdirSync(join(dataDir, 'dfs/large'))).toEqual([]);
});

test('damaged content is listed and stays unreadable, and the rest is restored', { timeout: testMs }, async () => {
  const backup = await saved();
  const damaged = ['large', 'plan', 'docs/parts'];
  const [repair] = [
    backup.damage(backup.files.get('large')?.subarray(3_000_000, 3_000_016) ?? ''),
    backup.damage(backup.files.get('docs/parts')?.subarray(1_000, 1_016) ?? ''),
    backup.damage('the second draft'),
  ];
  const dataDir = join(backup.top, 'new');
  const { code, stdout } = await backup.restore(dataDir);
  expect(code).toBe(1);
  expect(stdout.match(/(?<=^CORRUPT )[^:]+/gm)?.toSorted()).toEqual(damaged.toSorted());

  const node = await start(dataDir);
  await backup.expectFiles(node, damaged);
  await expect(read(node, 'plan')).rejects.toMatchObject({ code: 'DFS_UNREADABLE' });
  repair();
  expect((await grp('dfs', 'restore', backup.filesBackup, '--node', node.http)).code).toBe(0);
  await backup.expectFiles(node);
});

test('a lost bucket publishes no object, and a damaged Raft group writes nothing', { timeout: testMs }, async () => {
  const backup = await saved();
  const repair = backup.damage('bucket/docs');
  const lost = await backup.restore(join(backup.top, 'no bucket'), '--json');
  expect(lost).toMatchObject({ code: 1, lines: [{ files: { skippedBuckets: ['docs'], gaps: [{}] } }] });
  expect(backup.isMarked()).toBe(true);
  const node = await start(join(backup.top, 'no bucket'));
  await expect(read(node, 'docs/parts')).rejects.toMatchObject({ code: 'DFS_NOT_FOUND' });
  repair();

  backup.damage('"kind":"dfs"');
  const dataDir = await temporaryFolder();
  expect(await backup.restore(dataDir)).toMatchObject({ code: 1, stderr: expect.stringContaining('--role') });
  expect((await backup.restore(join(backup.top, 'keys'), '--role', 'kv')).code).toBe(0);
  repair();

  const group = join(backup.run, 'raft-kv.backup');
  const bytes = fs.readFileSync(group);
  fs.writeFileSync(group, bytes.fill(bytes.readUInt8(bytes.length - 3) ^ 1, bytes.length - 3, bytes.length - 2));
  expect((await backup.restore(dataDir)).code).toBe(1);
  expect(fs.readdirSync(dataDir).filter((name) => !name.includes('lock'))).toEqual([]);
});

test('kv and dfs can be restored on different hosts', { timeout: testMs }, async () => {
  const backup = await saved();
  const [keys, files] = [join(backup.top, 'keys'), join(backup.top, 'files')];
  for (const role of ['dsf', 'chat']) expect((await backup.restore(keys, '--role', role)).code).toBe(2);
  expect((await backup.restore(keys, '--role', 'swim,kv')).stdout).toContain('--role dfs');
  expect([fs.readdirSync(join(keys, 'raft')), backup.isMarked()]).toEqual([['kv'], true]);
  await grp('restore', backup.run, '--data-dir', files, '--name', 'b', '--role', 'dfs');
  expect([fs.readdirSync(join(files, 'raft')), backup.isMarked()]).toEqual([['dfs-meta'], false]);

  const first = await start(keys, { roles: ['swim', 'kv'] });
  expect((await first.kv?.get('colour'))?.value).toBe('blue');
  await backup.expectFiles(await start(files, { name: 'b', roles: ['swim', 'dfs'], join: seedOf(first) }));
});

test('a node with content but no metadata creates no store, and a restore keeps it', { timeout: testMs }, async () => {
  const backup = await saved();
  const dataDir = join(backup.top, 'old');
  fs.rmSync(join(dataDir, 'raft'), { recursive: true });
  await expect(open(dataDir)).rejects.toMatchObject({ code: 'DFS_METADATA_LOST' });

  const { code, lines } = await backup.restore(dataDir, '--json');
  expect(code).toBe(0);
  expect(fs.readdirSync(join(String(lines[0]?.['setAside']), 'dfs'))).toContain('grp-store.json');
  await backup.expectFiles(await start(dataDir));
});

test('a node with content but no metadata waits for its store, and joins it', { timeout: testMs }, async () => {
  const top = await temporaryFolder();
  const three = { roles: ['swim', 'dfs'], expect: 3, dfsReplicas: 3 } as const;
  const openAll = async (): Promise<readonly [Node, Node, Node]> => {
    const a = await open(join(top, 'a'), three);
    const other = (name: string): Promise<Node> => open(join(top, name), { ...three, name, join: seedOf(a) });
    return [a, await other('b'), await other('c')];
  };
  const notReady = (nodes: readonly Node[]) => () => nodes.flatMap((node) => node.status().notReady);
  const content = randomBytes(100_000);
  const lose = async (nodes: readonly Node[], names: readonly string[]): Promise<void> => {
    await expect.poll(notReady(nodes), { timeout: 60_000 }).toEqual([]);
    await until(() => names.every((name) => fs.existsSync(join(top, name, 'dfs/grp-store.json'))), 'records', 60_000);
    await Promise.all(nodes.map((node) => node.stop({ leave: false })));
    for (const name of names) fs.rmSync(join(top, name, 'raft'), { recursive: true });
  };

  const first = await openAll();
  await expect.poll(notReady(first), { timeout: 60_000 }).toEqual([]);
  await put(first[0], 'file', content);
  for (const { http } of first) {
    await expect.poll(async () => (await fetch(`${http}/metrics`)).text()).toMatch(/^grp_dfs_store_blobs 1$/m);
  }
  await lose(first, ['a']);

  const second = await openAll();
  await expect.poll(notReady(second), { timeout: 60_000 }).toEqual([]);
  expect((await read(second[0], 'file')).equals(content)).toBe(true);
  await lose(second, ['a', 'b', 'c']);

  const third = await openAll();
  await pause(3_000);
  expect(notReady(third)()).toMatchObject(third.map(() => ({ reason: expect.stringContaining('creates none') })));
});
