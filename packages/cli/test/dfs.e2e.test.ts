import { createHash, randomBytes } from 'node:crypto';
import {
  appendFileSync,
  globSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { open } from 'node:fs/promises';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { busyMs, isLong } from '@grp/testkit/long';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { killNode, restartNode, killClusterNow } from '../src/commands/cluster/control.ts';
import {
  getBytes,
  putBytes,
  fetchRepair,
  fetchStat,
  untilRepaired,
  sendFile,
  openSource,
} from '../src/commands/dfs/files.ts';
import type { RaftStatusDocument, RepairDocument } from '@grp/node/api';
import { openClients, grpBytes, findMaster } from './support/files.ts';
import { runGrp } from './support/process.ts';
import { grp } from './support/run.ts';

const dir = mkdtempSync(join(tmpdir(), 'grp-dfs-'));
const own = join(dir, 'own');
const here = ['--dir', join(dir, 'cluster')];
const cluster = join(dir, 'cluster');
const ids = ['n1', 'n2', 'n3', 'n4', 'n5'];
const sha256 = (bytes: Buffer): string => createHash('sha256').update(bytes).digest('hex');
const big = randomBytes(5_000_001);

beforeAll(async () => {
  mkdirSync(own);
  writeFileSync(join(own, 'big'), big);
  const up = await runGrp('cluster', 'up', '-n', '5', '--role', 'swim,dfs', '--base-port', '0', '--detach', ...here);
  if (up.code !== 0) throw new Error(`cluster up: ${JSON.stringify(up)}`);
}, 120_000);
afterAll(() => killClusterNow(cluster));

test('files go in and come out by the command line: from files and pipes, whole and in parts, by version', async () => {
  const [put, piped] = await Promise.all([
    runGrp('dfs', 'put', join(own, 'big'), 'dir/big', ...here),
    grpBytes(['dfs', 'put', '-', 'dir/ä b.txt', '--json', ...here], Buffer.from('first\n')),
  ]);
  expect(put).toMatchObject({
    code: 0,
    documents: [{ schema: 'grp.dfs.put/1', name: 'dir/big', bytes: big.length, sha256: sha256(big) }],
  });
  expect(put.documents[0]?.['replicas']).toEqual(expect.arrayContaining([expect.stringMatching(/^n\d$/)]));
  const first = JSON.parse(piped.stdout.toString()) as { readonly version: number };
  const clients = await openClients(cluster);
  const second = await putBytes(clients, 'dir/ä b.txt', Buffer.from('second\n'));
  expect(second.version).toBeGreaterThan(first.version);
  const [got, tail] = await Promise.all([
    runGrp('dfs', 'get', 'dir/big', own, ...here),
    grpBytes(['dfs', 'get', 'dir/big', '-', '--range', '-1000', ...here]),
  ]);
  const older = await json('cat', 'dir/ä b.txt', '--version', String(first.version));
  expect(got).toMatchObject({ code: 0, documents: [{ sha256: sha256(big), path: join(own, 'big') }] });
  expect(sha256(readFileSync(join(own, 'big')))).toBe(sha256(big));
  expect((await grp('dfs', 'cat', 'dir/ä b.txt', ...here)).stdout).toBe('second\n');
  expect(older).toMatchObject({ code: 0, document: { version: first.version, text: 'first\n' } });
  expect(tail.stdout.equals(big.subarray(-1000))).toBe(true);
  expect((await json('ls', 'dir/')).document).toMatchObject({
    files: [
      { name: 'dir/big', bytes: big.length, replicas: expect.any(Array) },
      { name: 'dir/ä b.txt', version: second.version },
    ],
  });
  await putBytes(clients, 'odd/ä\u200B', Buffer.from('x'));
  expect((await grp('dfs', 'ls', 'odd/', ...here)).stdout).toContain('odd/ä\\u200b ');
  expect((await json('versions', 'dir/ä b.txt', '-n', '5')).document).toMatchObject({
    name: 'dir/ä b.txt',
    versions: [
      { version: second.version, bytes: 7, sha256: second.sha256, at: expect.any(String) },
      { version: first.version, bytes: 6 },
    ],
  });
});

test('a condition that does not hold, a file that is not there, and one that is removed', async () => {
  const clients = await openClients(cluster);
  const { version } = await putBytes(clients, 'c', Buffer.from('c'));
  const absent = await grpBytes(['dfs', 'put', '-', 'c', '--if-absent', '--json', ...here], big);
  expect(absent).toMatchObject({ code: 6, stderr: '' });
  expect(JSON.parse(absent.stdout.toString())).toMatchObject({ error: { code: 'DFS_CONFLICT' } });
  const other = await json('put', join(own, 'big'), 'c', '--if-version', String(version - 1));
  expect(other).toMatchObject({ code: 6, document: { error: { code: 'DFS_CONFLICT' } } });
  const none = await json('get', 'nothing', join(own, 'nothing'));
  expect(none).toMatchObject({ code: 3, document: { error: { code: 'DFS_NOT_FOUND' } } });
  await untilRepaired(clients, { timeoutMs: 30_000 });
  const verified = { state: 'live', sha256: sha256(Buffer.from('c')) };
  // On a busy machine, the repair can make a fourth copy beside a late one. The master then drops it.
  await expect
    .poll(async () => (await json('stat', 'c', '--verify')).document)
    .toMatchObject({ replicas: [verified, verified, verified] });
  expect((await json('rm', 'c', '--if-version', String(version))).code).toBe(0);
  await expect(getBytes(clients, 'c')).rejects.toMatchObject({ code: 'DFS_NOT_FOUND' });
  expect((await getBytes(clients, 'c', version)).content.toString()).toBe('c');
  expect(readdirSync(own)).toEqual(['big']);
});

test('people see the order of versions, get several at once, and learn that only a version is missing', async () => {
  const clients = await openClients(cluster);
  const numbers: number[] = [];
  for (const text of ['one', 'two', 'three']) {
    numbers.push((await putBytes(clients, 'dir/v.txt', Buffer.from(text))).version);
  }
  expect((await grp('dfs', 'delete', 'dir/v.txt', ...here)).code).toBe(0);
  writeFileSync(join(dir, 'four'), 'four');
  expect((await grp('dfs', 'put', join(dir, 'four'), 'dir/v.txt', ...here)).stdout).toContain('dir/v.txt: version');
  expect((await grp('dfs', 'versions', 'dir/v.txt', ...here)).stdout).toMatch(/4th[^]*removed[^]*3rd[^]*2nd[^]*1st/);
  const folder = join(dir, 'versions');
  expect((await json('get-versions', 'dir/v.txt', '3', folder)).code).toBe(0);
  const saved = readdirSync(folder).toSorted();
  expect(saved.slice(0, 2)).toEqual([`2-v${numbers[1]}-v.txt`, `3-v${numbers[2]}-v.txt`]);
  expect(saved.map((file) => readFileSync(join(folder, file), 'utf8'))).toEqual(['two', 'three', 'four']);
  expect((await grp('dfs', 'get-versions', 'dir/v.txt', '9', folder, ...here)).stdout).toContain(
    'keeps only 4 versions',
  );
  expect((await json('get-versions', 'nothing', '2', folder)).code).toBe(3);
  const hint = expect.stringContaining(numbers.join(', '));
  expect(await json('cat', 'dir/v.txt', '--version', '1')).toMatchObject({
    code: 3,
    document: { error: { code: 'DFS_NOT_FOUND', message: 'Not found: version 1 of "dir/v.txt".', hint } },
  });
  expect((await json('rm', 'dir/v.txt')).code).toBe(0);
  expect((await json('restore-version', 'dir/v.txt', '1')).code).toBe(3);
  expect((await json('restore-version', 'dir/v.txt', String(numbers[2]))).code).toBe(0);
  expect((await grp('dfs', 'cat', 'dir/v.txt', ...here)).stdout).toBe('three');
  expect((await json('rm', 'dir/v.txt', '--erase')).code).toBe(0);
  expect((await json('restore-version', 'dir/v.txt', String(numbers[2]))).code).toBe(3);
  expect((await json('cat', 'nothing', '--version', '1')).document).toMatchObject({
    error: { message: 'Not found: "nothing".' },
  });
});

test('top and check-stop name setrep for a file with one replica, and it makes the others', async () => {
  expect((await json('put', join(own, 'big'), 'single/a', '--replicas', '1')).code).toBe(0);
  const clients = await openClients(cluster);
  const [holder] = (await fetchStat(clients, 'single/a')).replicas;
  expect((await grp('node', 'check-stop', holder?.node ?? '', ...here)).stdout).toContain('grp dfs setrep 3');
  await expect
    .poll(async () => (await grp('top', '--once', ...here)).stdout, { timeout: busyMs })
    .toContain('dfs setrep 3');
  expect((await json('setrep', '3', 'none/')).code).toBe(3);
  expect(await json('setrep', '3', 'single/')).toMatchObject({ code: 0, document: { changed: 1, underReplicated: 0 } });
  expect(await fetchStat(clients, 'single/a')).toMatchObject({ replicasWanted: 3, underReplicated: false });
  expect((await json('rm', 'single/a', '--erase')).code).toBe(0);
});

interface CorruptFile {
  readonly name: string;
  readonly content: Buffer;
  readonly replicas?: number;
  /** The place of a replica that stays intact. */
  readonly kept?: number;
}

/**
 * Stores the files, and corrupts their replicas.
 *
 * The balancer may begin to move a file many seconds after its put, and no status announces that. If it copies a replica
 * just before we corrupt it, an intact one survives. So this starts over if anything was copied in the meantime.
 */
async function putCorrupt(...files: readonly CorruptFile[]): Promise<void> {
  const clients = await openClients(cluster);
  const source = join(dir, 'intact');
  const isStill = ({ copying, deletionsPending, movesRemaining }: RepairDocument): boolean =>
    copying + deletionsPending === 0 && movesRemaining === undefined;
  for (;;) {
    for (const { name, content, replicas = 3 } of files) {
      writeFileSync(source, content);
      expect((await json('put', source, name, '--replicas', String(replicas))).code).toBe(0);
    }
    await untilRepaired(clients, { also: isStill, timeoutMs: 30_000 });

    const before = await fetchRepair(clients);
    const failures: unknown[] = [];
    for (const file of files) await corrupt(file).catch((cause: unknown) => failures.push(cause));
    const after = await fetchRepair(clients);
    if (isStill(before) && isStill(after) && after.copiesDone === before.copiesDone) {
      if (failures.length > 0) throw failures[0];
      return;
    }
    for (const { name } of files) expect((await json('rm', name, '--erase')).code).toBe(0);
  }
}

/** Overwrites some bytes of the replicas of a file, except in the one at the place `kept`. */
async function corrupt({ name, content, kept }: CorruptFile): Promise<void> {
  const { replicas } = await fetchStat(await openClients(cluster), name);
  for (const { node } of replicas.filter((_, at) => at !== kept)) {
    const places = globSync(join(cluster, 'nodes', node, 'data/dfs/**'))
      .filter((path) => (statSync(path, { throwIfNoEntry: false })?.size ?? 0) > 1_000_000)
      .map((path) => ({ path, offset: readFileSync(path).lastIndexOf(content.subarray(0, 32)) }))
      .filter(({ offset }) => offset >= 0);
    expect(places).not.toEqual([]);
    for (const { path, offset } of places) {
      await using file = await open(path, 'r+');
      await file.write('corrupt', offset);
    }
  }
}

test('repair ends if the last replica of a file is corrupt', async () => {
  await putCorrupt({ name: 'rotten', content: randomBytes(2_000_000) });

  expect(await grp('dfs', 'repair', ...here)).toMatchObject({
    code: 1,
    stdout: expect.stringContaining('CORRUPT rotten, version'),
  });
  expect((await json('rm', 'rotten', '--erase')).code).toBe(0);
});

test('repair names a corrupt file with a factor of 1, and not one that it can repair', async () => {
  const clients = await openClients(cluster);
  const [single, triple] = [randomBytes(2_000_000), randomBytes(2_000_000)];
  await putCorrupt({ name: 'single', content: single, replicas: 1 }, { name: 'triple', content: triple, kept: 0 });
  const { version } = await fetchStat(clients, 'single');

  const { code, document } = await json('repair');
  expect(code).toBe(1);
  const checked = document?.['checked'] as readonly { unrepairable?: object[] }[];
  expect(checked.flatMap(({ unrepairable }) => unrepairable ?? [])).toEqual([{ name: 'single', version }]);

  // As the command advises.
  await grpBytes(['dfs', 'put', '-', 'single', '--keep', '1', ...here], single);
  expect((await json('repair')).code).toBe(0);
});

test('setrep --lower keeps the only intact replica, whichever server has it', async () => {
  const contents = [0, 1, 2].map(() => randomBytes(2_000_000));
  await putCorrupt(...contents.map((content, at) => ({ name: `lower/${at}`, content, kept: at })));

  expect(await json('setrep', '1', 'lower/', '--lower')).toMatchObject({ code: 0, document: { changed: 3 } });
  for (const [at, content] of contents.entries()) {
    await expect
      .poll(async () => (await json('stat', `lower/${at}`, '--verify')).document)
      .toMatchObject({ replicas: [{ state: 'live', sha256: sha256(content) }] });
    expect((await json('rm', `lower/${at}`, '--erase')).code).toBe(0);
  }
});

test('setrep reports no success while there are fewer servers than replicas', async () => {
  const alone = join(dir, 'alone');
  onTestFinished(() => killClusterNow(alone));
  await runGrp('cluster', 'up', '-n', '1', '--role', 'swim,dfs', '--base-port', '0', '--detach', '--dir', alone);
  await grp('dfs', 'put', join(own, 'big'), 'a', '--replicas', '1', '--dir', alone);
  const result = await runGrp('dfs', 'setrep', '3', '--dir', alone);
  expect(result).toMatchObject({ code: 1, documents: [{ changed: 1, underReplicated: 1 }] });
});

test.each([
  ['a way up', ['put', 'SRC', '../x'], 2, 'DFS_NAME_INVALID'],
  ['an absolute name', ['put', 'SRC', '/etc/x'], 2, 'DFS_NAME_INVALID'],
  ['4 KiB of name', ['put', 'SRC', 'x'.repeat(4_096)], 2, 'DFS_NAME_INVALID'],
  ['no UTF-8', ['put', 'SRC', '\uFFFD'], 2, 'DFS_NAME_INVALID'],
  ['no source', ['put', '/nowhere/at/all', 'x'], 3, 'DFS_SOURCE_UNREADABLE'],
  ['a directory as a source', ['put', tmpdir(), 'x'], 3, 'DFS_SOURCE_UNREADABLE'],
  ['a directory that is not there', ['get', 'dir/big', '/nowhere/at/all/x'], 1, 'DFS_TARGET_UNWRITABLE'],
  ['no range', ['get', 'dir/big', '-', '--range', '9-1'], 2, 'DFS_'],
] as const)('bad input: %s', async (_what, argv, code, error) => {
  const words = argv.map((word) => (word === 'SRC' ? join(own, 'big') : word));
  const ran = await grp('dfs', ...words, '--json', ...here);
  expect({ code: ran.code, error: ran.lines[0]?.['error'] }).toMatchObject({
    code,
    error: { code: expect.stringContaining(error), hint: expect.any(String), message: expect.any(String) },
  });
});

test('bad input over HTTP: names, lies about length and digest, a source that changes; nothing of it is visible', async () => {
  const clients = await openClients(cluster);
  const [{ url }] = clients as [(typeof clients)[0]];
  const put = (path: string, init: RequestInit = {}) =>
    fetch(`${url}/v1/dfs/files/${path}`, { method: 'PUT', body: 'bytes', ...init });
  for (const path of ['%2E%2E%2Fx', 'a%00b', 'a%FFb', '%2Fetc', 'x'.repeat(4_096)]) {
    const response = await put(path);
    expect({
      path,
      status: response.status,
      error: ((await response.json()) as { error: object }).error,
    }).toMatchObject({
      status: 400,
      error: { code: 'DFS_NAME_INVALID' },
    });
  }
  expect((await put('lie', { headers: { 'grp-sha256': '0'.repeat(64) } })).status).toBe(400);
  expect((await put('lie?if-versoin=3')).status).toBe(400);
  expect((await put('lie?replicas=16')).status).toBe(503); // more copies are wanted than there can be
  await cutOff(url, 'PUT /v1/dfs/files/lie HTTP/1.1\r\nHost: localhost\r\nContent-Length: 100\r\n\r\nshort');
  const file = join(own, 'changing');
  writeFileSync(file, randomBytes(3_000_000));
  const source = await openSource(file);
  const sending = sendFile({ clients, name: 'lie', source, onBytes: () => appendFileSync(file, 'x') });
  await expect(sending).rejects.toMatchObject({ code: 'DFS_SOURCE_CHANGED' });
  await source.close();
  await expect(fetchStat(clients, 'lie')).rejects.toMatchObject({ code: 'DFS_NOT_FOUND' });
});

test.runIf(isLong)(
  'a holder dies: reads stay right, and there are three replicas again; it comes back empty and takes part',
  async () => {
    const before = await openClients(cluster);
    const small = await Promise.all(
      Array.from({ length: 20 }, (_, index) => putBytes(before, `many/${index}`, randomBytes(20_000))),
    );
    await untilRepaired(before, { timeoutMs: 30_000 });
    const master = await findMaster(cluster);
    const { replicas } = await fetchStat(before, 'dir/big');
    const holder = replicas.map(({ node }) => node).find((node) => node !== master) as string;
    await killNode(cluster, holder);
    const others = await openClients(
      cluster,
      ids.filter((id) => id !== holder),
    );
    for (const client of others) expect(sha256((await getBytes([client], 'dir/big')).content)).toBe(sha256(big));
    await untilRepaired(others, {
      timeoutMs: 60_000,
      also: ({ servers }) => servers.some(({ node, up }) => node === holder && !up),
    });
    const after = await fetchStat(others, 'dir/big');
    expect(after.replicas.map(({ state }) => state)).toEqual(['live', 'live', 'live']);
    expect(after.replicas.map(({ node }) => node)).not.toContain(holder);

    expect((await runGrp('cluster', 'restart', holder, '--empty', ...here)).code).toBe(0);
    const isBack = {
      timeoutMs: 60_000,
      also: (status: RepairDocument) => status.servers.every(({ up }) => up),
    };
    await untilRepaired(before, isBack);
    // As a new server of the metadata: the old one, which had voted perhaps, is nobody any more.
    const group = async () => {
      const { voters = [], learners = [] } =
        (await before[0]?.get<RaftStatusDocument>('/v1/raft/status?group=dfs-meta')) ?? {};
      return { voterCount: voters.length, ids: [...voters, ...learners].filter((id) => id.startsWith(holder)) };
    };
    const renewed = { voterCount: 5, ids: [expect.stringMatching(/^n\d\.[0-9a-f]{8}$/)] };
    await expect.poll(group).toEqual(renewed);
    for (const { name, version, sha256: digest } of small) {
      expect(await getBytes(before, name, version)).toMatchObject({ sha256: digest });
    }
  },
);

test('the master dies: puts continue within a second', async () => {
  const master = await findMaster(cluster);
  const others = await openClients(
    cluster,
    ids.filter((id) => id !== master),
  );
  const [client] = others as [(typeof others)[0]];
  await putBytes([client], 'before', Buffer.from('x'));
  await killNode(cluster, master);
  const began = performance.now();
  await putBytes([client], 'after', Buffer.from('y'));
  const ms = performance.now() - began;
  expect(ms).toBeLessThan(1_000 + busyMs);
  process.stderr.write(`a put after the master's death took ${Math.round(ms)} ms\n`);
  await restartNode(cluster, master, { empty: false, timeoutMs: 60_000 });
  expect((await getBytes(others, 'after')).content.toString()).toBe('y');
});

/** Runs one command in this process. */
async function json(...argv: readonly string[]) {
  const { code, lines } = await grp('dfs', ...argv, '--json', ...here);
  return { code, document: lines[0] };
}

/** Says something and hangs up. */
function cutOff(url: string, text: string): Promise<void> {
  return new Promise((resolve) => {
    const socket = connect(Number(new URL(url).port), '127.0.0.1', () => {
      socket.write(text, () => socket.destroy());
    });
    socket.once('close', () => resolve());
  });
}
