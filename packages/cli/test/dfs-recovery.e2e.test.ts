// A file store of three processes: what one survivor has is read, exported, and continues as a store of its own.
import { randomBytes } from 'node:crypto';
import { mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { killNode, restartNode, killClusterNow } from '../src/commands/cluster/control.ts';
import { nodeFiles } from '../src/client/cluster-state.ts';
import { getBytes, putBytes, untilRepaired } from '../src/commands/dfs/files.ts';
import { openClients } from './support/files.ts';
import { runGrp } from './support/process.ts';

const dir = mkdtempSync(join(tmpdir(), 'grp-dfs-recovery-'));
const here = ['--dir', dir];
const big = randomBytes(3_000_001);
const files: readonly (readonly [string, Buffer])[] = [
  ['big', big],
  ['notes/a.txt', Buffer.from('a')],
  ['notes/a.txt/b', Buffer.from('b')],
];

beforeAll(async () => {
  const up = await runGrp('cluster', 'up', '-n', '3', '--role', 'dfs', '--base-port', '0', '--detach', ...here);
  if (up.code !== 0) throw new Error(`cluster up: ${JSON.stringify(up)}`);
  const clients = await openClients(dir);
  for (const [name, bytes] of files) await putBytes(clients, name, bytes);
  await untilRepaired(clients, { timeoutMs: 60_000 });
}, 240_000);
afterAll(() => {
  killClusterNow(dir);
  rmSync(dir, { recursive: true, force: true });
});

test('a backup of the running store has all versions, and a new store takes them over, once', async () => {
  const clients = await openClients(dir);
  await putBytes(clients, 'big', Buffer.from('a newer version'));
  await putBytes(clients, 'big', big);
  const backup = join(dir, 'files.backup');
  expect(await runGrp('dfs', 'backup', backup, ...here)).toMatchObject({
    code: 0,
    documents: [{ schema: 'grp.dfs.backup/1', files: 3, missing: [], replaced: 0 }],
  });
  expect(await runGrp('dfs', 'restore', backup, '--check')).toMatchObject({ code: 0, documents: [{ versions: 5 }] });
  const cut = join(dir, 'cut.backup');
  writeFileSync(cut, readFileSync(backup).subarray(0, 2_000_000));
  expect((await runGrp('dfs', 'restore', cut, '--check')).documents[0]).toMatchObject({
    error: { code: 'STORAGE_BACKUP_INCOMPLETE' },
  });

  const there = ['--dir', join(dir, 'new')];
  const up = await runGrp('cluster', 'up', '-n', '3', '--role', 'dfs', '--base-port', '0', '--detach', ...there);
  expect(up.code).toBe(0);
  try {
    // What an interrupted restore has put is not put again.
    expect((await runGrp('dfs', 'restore', cut, ...there)).code).toBe(1);
    const rest = await runGrp('dfs', 'restore', backup, ...there);
    expect(rest).toMatchObject({ code: 0, documents: [{ conflicts: [], missing: [] }] });
    const again = await runGrp('dfs', 'restore', backup, ...there);
    expect(again).toMatchObject({ code: 0, documents: [{ put: 0, present: 5 }] });
    const restored = await openClients(join(dir, 'new'));
    for (const [name, bytes] of files) expect((await getBytes(restored, name)).content.equals(bytes)).toBe(true);
    const { documents } = await runGrp('dfs', 'versions', 'big', ...there);
    expect((documents[0] as { versions: { bytes: number }[] }).versions.map(({ bytes }) => bytes)).toEqual([
      big.length,
      15,
      big.length,
    ]);
  } finally {
    killClusterNow(join(dir, 'new'));
  }
});

test('without a majority one node still lists, gives and exports its files, marked as its own copy', async () => {
  for (const id of ['n2', 'n3']) await killNode(dir, id);
  const list = await runGrp('dfs', 'ls', '--local', '--node', 'n1', ...here);
  expect(list).toMatchObject({ code: 0, documents: [{ local: true }] });
  expect((list.documents[0] as { files: { name: string }[] }).files.map(({ name }) => name)).toEqual(
    files.map(([name]) => name),
  );
  const got = await runGrp('dfs', 'get', 'big', join(dir, 'got'), '--local', '--node', 'n1', ...here);
  expect(got).toMatchObject({ code: 0, documents: [{ local: true }] });
  expect(readFileSync(join(dir, 'got')).equals(big)).toBe(true);

  const out = join(dir, 'out');
  const exported = await runGrp('dfs', 'export', out, '--node', 'n1', ...here);
  const renamed = { name: 'notes/a.txt/b', path: join(out, 'grp-renamed', '1') };
  expect(exported).toMatchObject({
    code: 0,
    documents: [{ schema: 'grp.dfs.export/1', files: 3, missing: [], renamed: [renamed], local: true }],
  });
  expect(readFileSync(join(out, 'big')).equals(big)).toBe(true);
  expect(readFileSync(join(out, 'notes', 'a.txt'), 'utf8')).toBe('a');
  for (const file of [join(out, 'big'), renamed.path]) expect(statSync(file).mode & 0o777).toBe(0o600);
  expect(readFileSync(renamed.path, 'utf8')).toBe('b');
});

test('a file whose copies are all gone is listed, and the exit code says so', async () => {
  await killNode(dir, 'n1');
  rmSync(join(nodeFiles(dir, 'n1').data, 'dfs'), { recursive: true });
  await restartNode(dir, 'n1', { empty: false, timeoutMs: 60_000 });
  // A small file may still be in the log of the metadata.
  const exported = await runGrp('dfs', 'export', join(dir, 'lost'), '--prefix', 'big', '--node', 'n1', ...here);
  expect(exported).toMatchObject({
    code: 1,
    documents: [{ files: 0, missing: [{ name: 'big', bytes: big.length }] }],
  });
});

test('a survivor continues with all files that it has, and takes new ones', async () => {
  await killNode(dir, 'n1');
  const recovered = ['raft', 'recover', '--data-dir', nodeFiles(dir, 'n2').data, '--accept-data-loss'];
  expect(await runGrp(...recovered)).toMatchObject({ code: 0, documents: [{ group: 'dfs-meta', id: 'n2' }] });
  await restartNode(dir, 'n2', { empty: false, timeoutMs: 60_000 });
  const clients = await openClients(dir, ['n2']);
  for (const [name, bytes] of files) {
    await expect
      .poll(async () => (await getBytes(clients, name).catch(() => undefined))?.content.equals(bytes))
      .toBe(true);
  }
  // Until others have joined there is room for one copy.
  const put = await runGrp('dfs', 'put', join(dir, 'got'), 'new', '--replicas', '1', '--node', 'n2', ...here);
  expect(put).toMatchObject({ code: 0, documents: [{ replicas: ['n2'] }] });
  expect((await getBytes(clients, 'new')).content.equals(big)).toBe(true);
});
