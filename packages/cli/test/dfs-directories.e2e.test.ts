// `dfs put -r` and `rm -r`, and `put` and `get` without a second name.
import { execFileSync, spawnSync } from 'node:child_process';
import { chmodSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { Readable } from 'node:stream';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { killClusterNow } from '../src/commands/cluster/control.ts';
import { filePath, getBytes, objectHeaders, putBytes } from '../src/commands/dfs/files.ts';
import { prefixOfPut, putDirectory } from '../src/commands/dfs/put-directory.ts';
import { NodeClient } from '../src/client/http-client.ts';
import { cliError } from '../src/frame/errors.ts';
import { openTarget, TransferProgress } from '../src/frame/transfer.ts';
import { openClients } from './support/files.ts';
import { grpArgs, runGrp } from './support/process.ts';
import { grp } from './support/run.ts';

const root = mkdtempSync(join(tmpdir(), 'grp-directories-'));
const cluster = join(root, 'project', '.grp');
/** Root reads every file, unless it gives up this right. */
const asUser = process.getuid?.() === 0 ? ['setpriv', '--bounding-set=-dac_override,-dac_read_search'] : [];

beforeAll(async () => {
  const up = await runGrp(
    'cluster',
    'up',
    '-n',
    '3',
    '--role',
    'dfs',
    '--base-port',
    '0',
    '--detach',
    '--dir',
    cluster,
  );
  if (up.code !== 0) throw new Error(`cluster up: ${JSON.stringify(up)}`);
}, 120_000);
afterAll(() => killClusterNow(cluster));

function folderWith(name: string, files: Readonly<Record<string, string>>): string {
  mkdirSync(join(root, name), { recursive: true });
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(root, name, path)), { recursive: true });
    writeFileSync(join(root, name, path), text);
  }
  return join(root, name);
}

/** Runs `grp dfs … --json` in a directory. */
function dfs(cwd: string, argv: readonly string[], wrapper: readonly string[] = []) {
  const [program = '', ...args] = [...wrapper, process.execPath, ...grpArgs, 'dfs', ...argv];
  const { status, stdout } = spawnSync(program, [...args, '--json', '--dir', cluster], { cwd, encoding: 'utf8' });
  return { code: status, ...(JSON.parse(stdout) as object) };
}

async function stored(name: string): Promise<string> {
  return (await getBytes(await openClients(cluster), name)).content.toString();
}

async function put(dir: string, clients: readonly NodeClient[], signal = new AbortController().signal) {
  const progress = new TransferProgress({ name: '', progress: { show() {}, note() {}, close() {} }, total: undefined });
  const [prefix, storedName] = [await prefixOfPut(dir, undefined), async (name: string) => name];
  const options = { clients, dir, prefix, clusterDir: cluster, conditions: {}, storedName, signal, progress };
  return { ...(await putDirectory(options)), shown: progress.text() };
}

const manyFiles = Object.fromEntries(Array.from({ length: 40 }, (_, index) => [`${index}.txt`, `file ${index}`]));

test.each([
  ['a/photos', undefined, 'photos/'],
  ['a/photos/', undefined, 'photos/'],
  ['a/photos', 'old', 'old/'],
  ['a/photos', 'old/', 'old/photos/'],
  ['a/photos/.', 'old/', 'old/'],
  ['.', undefined, ''],
])('the directory %s with the name %s is stored below "%s"', async (dir, name, prefix) => {
  expect(await prefixOfPut(dir, name)).toBe(prefix);
});

test('put -r stores a tree that export writes again, and lists what a store cannot hold', () => {
  const files = { 'a b%.txt': 'a', '-r': '', '.hidden/deep/ü?#\n.txt': 'b', large: 'c'.repeat(2_000_000) };
  const dir = folderWith('tree', files);
  mkdirSync(join(dir, 'empty'));
  symlinkSync('..', join(dir, 'loop'));
  symlinkSync('large', join(dir, 'link'));
  execFileSync('mkfifo', [join(dir, 'pipe')]);

  expect(dfs(root, ['put', '-r', 'tree'])).toEqual({
    code: 0,
    schema: 'grp.dfs.put-directory/1',
    dir: 'tree',
    prefix: 'tree/',
    files: 4,
    bytes: 2_000_002,
    existing: 0,
    missing: [],
    skipped: [
      { path: 'tree/empty', reason: 'an empty directory' },
      { path: 'tree/link', reason: 'a symbolic link' },
      { path: 'tree/loop', reason: 'a symbolic link' },
      { path: 'tree/pipe', reason: 'a pipe, socket or device' },
    ],
  });
  expect(dfs(root, ['export', 'out', '--prefix', 'tree/'])).toMatchObject({ code: 0, files: 4 });
  const differs = ([name, text]: [string, string]) => readFileSync(join(root, 'out', 'tree', name), 'utf8') !== text;
  expect(Object.entries(files).filter(differs)).toEqual([]);
});

test.runIf(process.platform === 'linux')('put -r stores all that it can, lists the rest, and exits with 1', () => {
  const dir = folderWith('odd', { good: 'a', secret: 'b', 'closed/c': 'c', '..\\up': 'd' });
  writeFileSync(Buffer.concat([Buffer.from(`${dir}/latin`), Buffer.from([0xe4])]), 'e');
  for (const name of ['secret', 'closed']) chmodSync(join(dir, name), 0);

  const result = dfs(root, ['put', 'odd', '-r'], asUser);
  chmodSync(join(dir, 'closed'), 0o700);
  expect(result).toMatchObject({
    code: 1,
    files: 1,
    missing: [
      { path: 'odd/..\\up', problem: expect.stringContaining('a part . or ..') },
      { path: 'odd/closed', problem: expect.stringContaining('permission') },
      { path: 'odd/latin\uFFFD', problem: expect.stringContaining('UTF-8') },
      { path: 'odd/secret', problem: expect.stringContaining('permission') },
    ],
  });
});

test('put -r leaves out the local cluster, and with --if-absent the names that the store has', async () => {
  const dir = folderWith('project', { first: 'new', second: 'new' });
  await putBytes(await openClients(cluster), 'first', Buffer.from('old'));

  const skipped = [{ path: '.grp', reason: 'the directory of the local cluster' }];
  expect(dfs(dir, ['put', '-r', '.', '--if-absent'])).toMatchObject({ code: 0, files: 1, existing: 1, skipped });
  expect([await stored('first'), await stored('second')]).toEqual(['old', 'new']);
  expect(dfs(dir, ['put', '-r', '.', '--if-version', '1'])).toMatchObject({ code: 2, error: { code: 'CLI_USAGE' } });
});

test.runIf(process.platform === 'linux')('two files whose names look alike stay two files', async () => {
  await putBytes(await openClients(cluster), 'alike/\u00E4', Buffer.from('old'));
  folderWith('alike', { '\u00E4': 'one', 'a\u0308': 'two' });

  expect(dfs(root, ['put', '-r', 'alike'])).toMatchObject({ code: 0, files: 2 });
  expect([await stored('alike/\u00E4'), await stored('alike/a\u0308')]).toEqual(['one', 'two']);
});

test('only the files that have begun try a node that has failed', async () => {
  const [client] = (await openClients(cluster)) as [NodeClient];
  let tries = 0;
  const failed = NodeClient.local('http://127.0.0.1:1', 1_000);
  failed.upload = async () => {
    tries++;
    throw cliError('CLI_NODE_UNREACHABLE', { context: { url: client.url, reason: 'it has crashed' } });
  };

  const report = await put(folderWith('failover', manyFiles), [failed, client]);
  expect(report).toMatchObject({ files: 40, missing: [], shown: expect.stringContaining('100%') });
  expect(tries).toBeLessThanOrEqual(8);
});

test('an error of the store ends the work, and says how many files it has', async () => {
  const [client] = (await openClients(cluster)) as [NodeClient];
  const upload = client.upload.bind(client);
  let tries = 0;
  client.upload = async (...args) => {
    if (++tries <= 10) return upload(...args);
    throw cliError('CLI_NODE_UNREACHABLE', { context: { url: client.url, reason: 'it has crashed' } });
  };

  await expect(put(folderWith('cut', manyFiles), [client])).rejects.toMatchObject({
    code: 'CLI_NODE_UNREACHABLE',
    message: expect.stringContaining('The store has 10 of the 40 files.'),
    hint: expect.stringContaining('--if-absent'),
  });
  expect(tries).toBeLessThanOrEqual(18);
});

/** Runs `grp dfs … --json` in this process. */
async function dfsHere(...argv: readonly string[]) {
  const { code, lines } = await grp('dfs', ...argv, '--json', '--dir', cluster);
  return { code, ...lines[0] };
}

test.each([false, true])('stat calls the replicas of new small files live (verify: %s)', async (verify) => {
  await dfsHere('put', '-r', folderWith(`small-${verify}`, { empty: '', short: 'a' }));
  for (const name of ['empty', 'short']) {
    const stat = () => dfsHere('stat', `small-${verify}/${name}`, ...(verify ? ['--verify'] : []));
    await expect.poll(stat, { timeout: 10_000 }).toMatchObject({ code: 0, underReplicated: false });
  }
});

test('put -r --skip-unchanged stores only new, changed and removed files', async () => {
  const dir = folderWith('nightly', {
    same: 'a',
    empty: '',
    large: 'b'.repeat(2_000_000),
    edited: 'one',
    removed: 'c',
  });
  const night = () => dfsHere('put', '-r', dir, '--skip-unchanged');
  expect(await night()).toMatchObject({ code: 0, files: 5, unchanged: 0 });
  expect(await night()).toMatchObject({ code: 0, files: 0, unchanged: 5 });

  folderWith('nightly', { edited: 'two', new: 'd' });
  await dfsHere('rm', 'nightly/removed');
  expect(await night()).toMatchObject({ code: 0, files: 3, unchanged: 3 });
  expect([await stored('nightly/edited'), await stored('nightly/removed')]).toEqual(['two', 'c']);
  expect(await dfsHere('put', join(dir, 'same'), '--skip-unchanged')).toMatchObject({ code: 2 });
});

test('put -r --skip-unchanged stores a file again whose last replica is known to be corrupt', async () => {
  const dir = folderWith('rotting', { bad: 'r'.repeat(5_000_000), good: 'a' });
  const night = () => dfsHere('put', '-r', dir, '--skip-unchanged', '--replicas', '1', '--keep', '1');
  await night();
  for (const path of readdirSync(cluster, { recursive: true, encoding: 'utf8' })) {
    if (path.endsWith('.blob') && readFileSync(join(cluster, path)).includes('rrrrrrrr')) {
      writeFileSync(join(cluster, path), 'rot', { flag: 'r+' });
    }
  }
  expect(await dfsHere('repair')).toMatchObject({ lost: 1 });

  expect(await night()).toMatchObject({ files: 1, unchanged: 1 });
  expect(await stored('rotting/bad')).toHaveLength(5_000_000);
});

test.runIf(process.platform === 'linux')('export names a file whose directory it cannot create', async () => {
  const clients = await openClients(cluster);
  for (const name of ['locked/in/a', 'locked/b']) await putBytes(clients, name, Buffer.from('x'));
  mkdirSync(join(root, 'locked-out', 'locked'), { recursive: true });
  symlinkSync(join(root, 'unmounted', 'disk'), join(root, 'locked-out', 'locked', 'in'));

  expect(dfs(root, ['export', 'locked-out', '--prefix', 'locked/'])).toMatchObject({
    code: 1,
    files: 1,
    missing: [{ name: 'locked/in/a', problem: expect.stringContaining('its directory cannot be created') }],
  });
});

test('rm -r needs --yes, removes only its directory, and can be undone', async () => {
  const clients = await openClients(cluster);
  const { version } = await putBytes(clients, 'photos/a/1', Buffer.from('one'));
  for (const name of ['photos/2', 'photos-old/3', 'photos.txt']) await putBytes(clients, name, Buffer.from('x'));
  await clients[0]?.upload(filePath('photos/../object'), Readable.from([Buffer.from('x')]), { headers: objectHeaders });

  const leadsTo = (text: string) => ({
    code: 3,
    error: { code: 'DFS_NOT_FOUND', hint: expect.stringContaining(text) },
  });
  expect(await dfsHere('rm', 'photos/')).toMatchObject(leadsTo(`dfs rm -r photos/ --dir ${cluster}`));
  expect(await dfsHere('get', 'photos', root)).toMatchObject(leadsTo('dfs export copy --prefix photos/ --dir'));
  expect(await dfsHere('rm', '-r', 'photos')).toMatchObject({
    code: 2,
    error: { hint: expect.stringContaining('--yes') },
  });

  expect(await dfsHere('rm', '-r', 'photos', '--yes')).toMatchObject({ code: 0, files: 3, bytes: 5, changed: [] });
  expect(await dfsHere('ls', 'photos')).toMatchObject({ files: [{ name: 'photos-old/3' }, { name: 'photos.txt' }] });
  expect(await dfsHere('rm', '-r', 'photos', '--yes')).toMatchObject(leadsTo('dfs ls'));
  expect(await dfsHere('rm', '-r', 'photos', '--yes', '--erase')).toMatchObject({
    error: { message: expect.stringContaining('"photos"'), hint: expect.stringContaining('without -r') },
  });
  expect(await dfsHere('restore-version', 'photos/a/1', String(version))).toMatchObject({ code: 0 });

  expect(await dfsHere('rm', '-r', 'photos/', '--yes', '--erase')).toMatchObject({ code: 0, files: 1 });
  expect(await dfsHere('versions', 'photos/a/1')).toMatchObject({ code: 3 });
  expect(await dfsHere('rm', '-r', 'photos.txt', '--yes')).toMatchObject({ code: 0, files: 1 });
});

test('put and get need no second name, and such a get overwrites nothing', () => {
  const [from, to] = [folderWith('from', { 'sub/plan.txt': 'stored' }), folderWith('to', {})];
  expect(dfs(from, ['put', 'sub/plan.txt'])).toMatchObject({ code: 0, name: 'plan.txt' });
  expect(dfs(from, ['put', '-'])).toMatchObject({ code: 2, error: { code: 'CLI_ARGUMENT' } });
  expect(dfs(to, ['get', 'plan.txt'])).toMatchObject({ code: 0, bytes: 6 });
  expect(readFileSync(join(to, 'plan.txt'), 'utf8')).toBe('stored');

  writeFileSync(join(to, 'plan.txt'), 'edited');
  const error = { message: expect.stringContaining('exists already') };
  expect(dfs(to, ['get', 'plan.txt'])).toMatchObject({ code: 1, error });
  expect([readdirSync(to), readFileSync(join(to, 'plan.txt'), 'utf8')]).toEqual([['plan.txt'], 'edited']);
});

test('a new target stays in its directory, and keeps a link, and a file that appears during the transfer', async () => {
  const dir = folderWith('race', {});
  symlinkSync(join(root, 'nowhere'), join(dir, 'link'));
  await expect(openTarget(dir, 'a/link', { isNew: true })).rejects.toThrow('exists already');

  const target = await openTarget(dir, 'bucket/../../late', { isNew: true });
  await target.write(Buffer.from('stored'));
  writeFileSync(join(dir, 'late'), 'own');
  await expect(target.finish()).rejects.toThrow('exists already');
  await target.discard();
  expect([readdirSync(dir), readFileSync(join(dir, 'late'), 'utf8')]).toEqual([['late', 'link'], 'own']);
});
