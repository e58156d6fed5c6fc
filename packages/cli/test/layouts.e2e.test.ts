// The table of layouts: a link and a mount at each level of a data directory, against a start and the offline commands.
import { spawnSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import fs from 'node:fs';
import { dirname, join } from 'node:path';
import { diskContents } from '@grp/host/internal';
import { createNode, type Node, type NodeOptions } from '@grp/node';
import { dataNames, decideMoves } from '@grp/storage/internal/node';
import { isLong } from '@grp/testkit/long';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { until } from '@grp/testkit/until';
import { expect, onTestFinished, test } from 'vitest';
import { grp } from './support/run.ts';

const groups = ['raft/kv', 'raft/dfs-meta'];
const logs = groups.map((group) => `${group}/log`);
const levels = { raft: ['raft'], group: groups, log: logs, dfs: ['dfs'], all: ['raft', ...groups, ...logs, 'dfs'] };
const rows = ['link', 'mount', 'bind mount']
  .flatMap((kind) => Object.entries(levels).map(([level, names]) => ({ kind, level, names })))
  .filter(({ kind, level }) => isLong || ['link all', 'mount raft'].includes(`${kind} ${level}`));

/** False: this user may not mount. */
function mount(path: string, how = ['-t', 'tmpfs', 'tmpfs']): boolean {
  fs.mkdirSync(path, { recursive: true });
  const isMounted = process.platform === 'linux' && spawnSync('mount', [...how, path]).status === 0;
  if (isMounted) onTestFinished(() => void spawnSync('umount', ['-l', path]));
  return isMounted;
}

/** A link leads to another file system if this user may mount one. */
function makeVolume(kind: string, path: string, disk: string): boolean {
  for (const folder of [dirname(path), disk]) fs.mkdirSync(folder, { recursive: true });
  if (kind !== 'link') return mount(path, kind === 'mount' ? undefined : ['--bind', disk]);
  mount(disk);
  fs.symlinkSync(disk, path);
  return true;
}

async function withNode(options: Partial<NodeOptions>, use: (node: Node) => Promise<unknown>): Promise<void> {
  const free = { bind: '127.0.0.1:0', http: '127.0.0.1:0', preset: 'local' } as const;
  const node = await createNode({ ...free, name: 'a', roles: ['kv'], ...options });
  try {
    await node.start();
    await until(
      () => node.status().ready,
      'the node is ready',
      60_000,
      () => node.status().notReady,
    );
    await use(node);
  } finally {
    await node.close();
  }
}

async function succeeds(...argv: string[]): Promise<Record<string, unknown>> {
  const outcome = await grp(...argv, '--json');
  if (outcome.code !== 0) throw new Error(`${argv.join(' ')}: ${outcome.stdout}`);
  return outcome.lines.at(-1) ?? {};
}

async function errorOf(...argv: string[]): Promise<unknown> {
  return ((await grp(...argv, '--json')).lines.at(-1)?.['error'] as { code: string } | undefined)?.code;
}

const putKey = async (node: Node): Promise<unknown> => node.kv?.put('colour', 'blue');
const hasKey = async (node: Node): Promise<void> => expect((await node.kv?.get('colour'))?.value).toBe('blue');
const withFiles = { roles: ['kv', 'dfs'], dfsReplicas: 1 } as const;
const recover = ['raft', 'recover', '--accept-data-loss', '--group'];
const fork = ['raft', 'fork', '--label', 'staging'];

test.for(rows)('a $kind at $level stays in use through recover, fork, set-aside and restore', async (row, context) => {
  const top = await temporaryFolder();
  const [dataDir, file, backups] = [join(top, 'my data'), join(top, 'file'), join(top, 'backups')];
  const volumes = row.names.map((name) => join(dataDir, name));
  for (const [at, path] of volumes.entries()) {
    if (!makeVolume(row.kind, path, join(top, `disk${at}`))) context.skip('this user may not mount');
    fs.mkdirSync(join(path, 'lost+found'));
    fs.writeFileSync(join(path, '.DS_Store'), '');
  }
  const photos = join(dataDir, 'dfs/photos');
  const sharesDisk = row.names.includes('dfs');
  if (sharesDisk) fs.mkdirSync(photos);
  const inDir = ['--data-dir', dataDir];
  const hasAll = async (node: Node): Promise<void> => {
    const back = join(fs.mkdtempSync(join(top, 'back')), 'file');
    await succeeds('dfs', 'get', 'file', back, '--node', node.http);
    expect(fs.readFileSync(back).equals(fs.readFileSync(file))).toBe(true);
    await hasKey(node);
  };

  fs.writeFileSync(file, randomBytes(2_000_000));
  await withNode({ ...withFiles, dataDir }, async (node) => {
    await putKey(node);
    await succeeds('dfs', 'put', file, 'file', '--node', node.http);
    await succeeds('backup', backups, '--node', node.http);
  });
  await withNode({ ...withFiles, dataDir }, hasAll);

  await succeeds(...recover, 'kv', ...inDir);
  const kept = String((await succeeds(...recover, 'dfs-meta', ...inDir))['contentKeptIn']);
  expect(fs.statSync(kept).dev).toBe(fs.statSync(join(dataDir, 'dfs')).dev);
  await withNode({ ...withFiles, dataDir }, hasAll);

  for (const flags of [[], ['--single-copy']]) {
    expect(await succeeds(...fork, ...flags, ...inDir)).toMatchObject({ groups: ['dfs-meta', 'kv'] });
  }
  await withNode({ ...withFiles, dataDir, label: 'staging' }, hasAll);

  const { folder } = await succeeds('node', 'set-aside', ...inDir);
  const left = (await dataNames(dirname(photos))).filter((name) => !/\block\b/i.test(name));
  expect(left).toEqual(sharesDisk ? ['photos'] : []);
  expect(fs.readdirSync(kept)).not.toContain('photos');
  await succeeds('restore', backups, '--name', 'a', ...inDir);
  await withNode({ ...withFiles, dataDir }, hasAll);
  await withNode({ ...withFiles, dataDir: String(folder), label: 'staging' }, hasAll);

  for (const path of volumes) expect(fs.readdirSync(path)).toEqual(expect.arrayContaining(['lost+found', '.DS_Store']));
  fs.rmSync(join(dataDir, 'set-aside'), { recursive: true });
  expect((await diskContents(dataDir)).setAside).not.toEqual([]);
});

test('a copy may not use the links of its original, and a moved directory may', async () => {
  const top = await temporaryFolder();
  const [dataDir, copy, disk, backup] = [join(top, 'data'), join(top, 'copy'), join(top, 'disk'), join(top, 'backup')];
  fs.mkdirSync(disk);
  fs.mkdirSync(join(dataDir, 'raft/kv'), { recursive: true });
  fs.symlinkSync(disk, join(dataDir, 'raft/kv/log'));
  await withNode({ dataDir }, (node) =>
    putKey(node).then(() => succeeds('raft', 'backup', backup, '--node', node.http)),
  );
  fs.cpSync(dataDir, copy, { recursive: true });
  const refusals = async (): Promise<unknown[]> => {
    const codes: unknown[] = [await withNode({ dataDir: copy }, hasKey).catch(({ code }: { code: string }) => code)];
    for (const argv of [fork, [...recover, 'kv'], ['node', 'set-aside'], ['raft', 'restore', backup, '--name', 'a']]) {
      codes.push(await errorOf(...argv, '--data-dir', copy));
    }
    return [...new Set(codes)];
  };
  expect(await refusals()).toEqual(['DISK_SHARED']);

  fs.renameSync(dataDir, join(top, 'moved'));
  await withNode({ dataDir: join(top, 'moved') }, async (node) => {
    await hasKey(node);
    fs.rmSync(join(disk, 'grp.owner')); // as in another container, which does not see the owner
    expect(await errorOf(...fork, '--data-dir', copy)).toBe('DISK_SHARED');
  });

  fs.rmSync(disk, { recursive: true });
  expect(await refusals()).toEqual(['DISK_LINK_DANGLING']);
});

test('fork refuses a copy that was made file by file, and its advice works', async () => {
  const top = await temporaryFolder();
  const [dataDir, copy] = [join(top, 'data'), join(top, 'copy')];
  await withNode({ dataDir }, putKey);
  makeVolume('link', join(copy, 'raft'), join(top, 'disk'));
  fs.cpSync(join(dataDir, 'raft/kv'), join(copy, 'raft/kv'), { recursive: true });
  await withNode({ dataDir }, putKey);
  fs.cpSync(join(dataDir, 'raft/kv/log/state'), join(copy, 'raft/kv/log/state'));

  expect(await errorOf(...fork, '--data-dir', copy)).toBe('RECOVERY_COPY_INCOMPLETE');
  expect(fs.readdirSync(copy)).not.toContain('fork.json');
  await succeeds(...fork, '--single-copy', '--data-dir', copy);
  await withNode({ dataDir: copy, label: 'staging' }, hasKey);
  expect(fs.readdirSync(join(top, 'disk/grp.set-aside'))).toEqual([expect.stringContaining('kv-log-before')]);
});

test('set-aside refuses what it can neither move nor copy, and changes nothing', async (context) => {
  const dataDir = await temporaryFolder();
  if (!mount(join(dataDir, 'dfs'), ['-t', 'tmpfs', '-o', 'size=1m', 'tmpfs'])) context.skip('this user may not mount');
  mount(join(dataDir, 'dfs/large'));
  fs.writeFileSync(join(dataDir, 'dfs/large/blob'), Buffer.alloc(2_000_000));
  fs.mkdirSync(join(dataDir, 'raft/dfs-meta'), { recursive: true });

  expect(await errorOf('node', 'set-aside', '--data-dir', dataDir)).toBe('RECOVERY_UNMOVABLE');
  expect(await errorOf('node', 'set-aside', '--keep-files', '--data-dir', dataDir)).toBe('RECOVERY_NO_SPACE');
  expect(await diskContents(dataDir)).toEqual({ groups: ['dfs-meta'], setAside: [] });
});

test('raft log reads a read-only disk', async (context) => {
  const top = await temporaryFolder();
  await withNode({ dataDir: join(top, 'data') }, putKey);
  if (!mount(join(top, 'view'), ['--bind', '-o', 'ro', join(top, 'data')])) context.skip('this user may not mount');
  expect(await succeeds('raft', 'log', '--data-dir', join(top, 'view'))).toHaveProperty('index');
});

/** A stopped node with a key, in which each of `names` is a link to the same directory. */
async function linkedNode(...names: string[]) {
  const top = await temporaryFolder();
  const [dataDir, disk] = [join(top, 'data'), join(top, 'disk')];
  fs.mkdirSync(disk);
  for (const path of names.map((name) => join(dataDir, name))) {
    fs.mkdirSync(dirname(path), { recursive: true });
    fs.symlinkSync(disk, path);
  }
  await withNode({ dataDir }, putKey);
  return { top, dataDir, disk };
}

test('set-aside refuses two links to the same directory', async () => {
  const { dataDir } = await linkedNode('raft/kv', 'dfs');
  fs.mkdirSync(join(dataDir, 'raft/dfs-meta'));

  for (const flags of [['--group', 'kv'], []]) {
    expect(await errorOf('node', 'set-aside', ...flags, '--data-dir', dataDir)).toBe('RECOVERY_UNMOVABLE');
  }
  await withNode({ dataDir }, hasKey);
});

test('a repeated set-aside completes the interrupted one, and names no empty directory', async () => {
  const { dataDir } = await linkedNode();
  const kept = join(dataDir, 'set-aside/first');
  fs.mkdirSync(join(kept, 'raft'), { recursive: true });
  await decideMoves(dataDir, [[join(dataDir, 'raft/kv'), join(kept, 'raft/kv')]]);

  expect(await errorOf('node', 'set-aside', '--data-dir', dataDir)).toBe('RECOVERY_NO_SERVER');
  await withNode({ dataDir: kept }, hasKey);
});

test('recover ignores a draft that an interrupted command has left in a linked log', async () => {
  expect.hasAssertions();
  const { dataDir, disk } = await linkedNode('raft/kv/log');
  const other = await linkedNode();
  for (const name of ['old', 'log']) {
    fs.cpSync(join(other.dataDir, 'raft/kv/log'), join(disk, 'grp.draft', name), { recursive: true });
  }

  await succeeds(...recover, 'kv', '--data-dir', dataDir);
  await withNode({ dataDir }, hasKey);
});

test('a node starts if raft is a disk on which it owns only its group', async (context) => {
  if (process.geteuid?.() !== 0) context.skip('this user may not act as another one');
  expect.hasAssertions();
  const { top, dataDir, disk } = await linkedNode('raft');
  for (const name of ['grp.lock', 'grp.owner']) fs.rmSync(join(disk, name));
  fs.mkdirSync(join(disk, 'postgres'), { mode: 0o700 });
  fs.chmodSync(top, 0o755);
  spawnSync('chown', ['-R', '65534', dataDir, join(disk, 'kv')]);

  process.seteuid?.(65_534);
  await withNode({ dataDir }, hasKey).finally(() => process.seteuid?.(0));
});

test('set-aside moves everything back if the system refuses one rename', async (context) => {
  if (process.geteuid?.() !== 0) context.skip('this user may not act as another one');
  const { top, dataDir } = await linkedNode();
  fs.chmodSync(top, 0o755);
  spawnSync('chown', ['-R', '65534', dataDir]);
  fs.mkdirSync(join(dataDir, 'raft/of-root'));

  expect((await grp('node', 'set-aside', '--data-dir', dataDir)).code).not.toBe(0);
  await withNode({ dataDir }, hasKey);
});

test('set-aside leaves the directories of other programs on the disk of raft', async () => {
  const { dataDir, disk } = await linkedNode('raft');
  fs.mkdirSync(join(disk, 'photos'));

  expect(await succeeds('node', 'set-aside', '--data-dir', dataDir)).toMatchObject({ groups: ['kv'] });
  expect(await dataNames(disk)).toEqual(['photos']);
});

test.for(['mount', 'link to a mount'])('a node refuses to start while its %s has no disk', async (kind, context) => {
  const top = await temporaryFolder();
  const [dataDir, disk, copy] = [join(top, 'data'), join(top, 'disk'), join(top, 'copy')];
  const point = kind === 'mount' ? join(dataDir, 'raft') : join(top, 'mnt');
  for (const folder of [dataDir, disk]) fs.mkdirSync(folder);
  if (!mount(point, ['--bind', disk])) context.skip('this user may not mount');
  if (kind !== 'mount') fs.symlinkSync(point, join(dataDir, 'raft'));
  const unmount = (): void => expect(spawnSync('umount', [point]).status).toBe(0);
  await withNode({ dataDir }, putKey);

  unmount();
  await expect(withNode({ dataDir }, hasKey)).rejects.toMatchObject({ code: 'DISK_NOT_MOUNTED' });
  expect(fs.readdirSync(point)).toEqual([]);
  mount(point, ['--bind', disk]);
  await withNode({ dataDir }, hasKey);
  spawnSync('cp', ['-aL', dataDir, copy]);
  await withNode({ dataDir: copy }, hasKey);

  // An empty mount may hide a missing disk, so a new disk has to be declared. So does going on without one.
  unmount();
  mount(point);
  const refusal = { code: 'DISK_NOT_MOUNTED', hint: expect.stringContaining(join(dataDir, 'grp.mounts')) };
  await expect(withNode({ dataDir }, hasKey)).rejects.toMatchObject(refusal);
  fs.rmSync(join(dataDir, 'grp.mounts'));
  await withNode({ dataDir }, putKey);
  unmount();
  fs.rmSync(join(dataDir, 'grp.mounts'));
  await withNode({ dataDir }, putKey);
});

test('a mount on which the first start has failed is not taken for a lost disk', async (context) => {
  const dataDir = await temporaryFolder();
  const disk = join(dataDir, 'dfs');
  if (!mount(disk, ['-t', 'tmpfs', '-o', 'ro', 'tmpfs'])) context.skip('this user may not mount');
  await expect(withNode({ ...withFiles, dataDir }, putKey)).rejects.toMatchObject({ code: 'NODE_DATA_DIR_UNUSABLE' });
  expect(spawnSync('mount', ['-o', 'remount,rw', disk]).status).toBe(0);
  await withNode({ ...withFiles, dataDir }, putKey);
});

test('a node whose link leads to a read-only disk says what a systemd unit needs', async (context) => {
  const top = await temporaryFolder();
  const [dataDir, disk] = [join(top, 'data'), join(top, 'disk')];
  if (!mount(disk, ['-t', 'tmpfs', '-o', 'ro', 'tmpfs'])) context.skip('this user may not mount');
  fs.mkdirSync(dataDir);
  fs.symlinkSync(disk, join(dataDir, 'raft'));
  const refusal = { code: 'NODE_DATA_DIR_UNUSABLE', hint: expect.stringContaining('ReadWritePaths=') };
  await expect(withNode({ dataDir }, putKey)).rejects.toMatchObject(refusal);
});
