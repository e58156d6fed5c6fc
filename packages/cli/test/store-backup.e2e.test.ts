import { randomBytes } from 'node:crypto';
import { readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { BackupEncoder, createNode, type Node, type NodeOptions } from '@grp/node';
import { dfsApi, s3Api } from '@grp/node/api';
import { restoreApi } from '@grp/dfs-server/api';
import { backupParts, readChunks } from '@grp/host/internal/recovery';
import { isLong } from '@grp/testkit/long';
import { recordingLogger } from '@grp/testkit/recording-logger';
import { TestClient } from '@grp/testkit/s3-client';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { expect, onTestFinished, test, vi } from 'vitest';
import { NodeClient } from '../src/client/http-client.ts';
import { backUpStore } from '../src/commands/dfs/backup.ts';
import { computeSha256 } from '../src/commands/dfs/read-backup.ts';
import { filePath, getBytes, objectHeaders, putBytes, fetchRepair } from '../src/commands/dfs/files.ts';
import { restoreStore } from '../src/commands/dfs/restore.ts';
import { keyPrefix } from '../src/commands/dfs/restore-choice.ts';
import { cliError } from '../src/frame/errors.ts';
import { grp } from './support/run.ts';

const { signal } = new AbortController();
const mebibyte = 1_048_576;
/** More than the buffers between a node and a paused backup take. */
const ballast = randomBytes(32 * mebibyte);

async function start(options: Partial<NodeOptions>): Promise<Node> {
  const free = { bind: '127.0.0.1:0', http: '127.0.0.1:0', s3: '127.0.0.1:0' };
  const node = await createNode({ ...free, roles: ['dfs'], dataDir: await temporaryFolder(), ...options });
  onTestFinished(() => node.stop({ leave: false }));
  await node.start();
  return node;
}

async function openStore(count: 1 | 3, options: Partial<NodeOptions> = {}) {
  const dataDirs = await Promise.all(Array.from({ length: count }, () => temporaryFolder()));
  const head = await start({
    name: 'a',
    dataDir: dataDirs[0],
    ...(count === 1 ? { dfsReplicas: 1 } : { expect: 3 }),
    ...options,
  });
  const seeds = [`127.0.0.1:${head.status().ports['swim']}`];
  const others = ['b', 'c']
    .slice(0, count - 1)
    .map((name, index) => start({ name, dataDir: dataDirs[index + 1], expect: 3, join: seeds }));
  const nodes = [head, ...(await Promise.all(others))];
  await expect.poll(() => nodes.flatMap((node) => node.status().notReady)).toEqual([]);

  const client = NodeClient.local(head.http, 60_000);
  return {
    nodes,
    dataDirs,
    client,
    put: (name: string, content: string | Buffer) => putBytes([client], name, Buffer.from(content)),
    get: async (name: string) => (await getBytes([client], name)).content,
    erase: (name: string) => client.delete(filePath(name, { erase: true })),
    dfs: (...args: string[]) => grp('dfs', ...args, '--node', head.http),
    async withBucket(name: string) {
      const key = await client.ask(s3Api.key, { user: 'ann' });
      await client.ask(s3Api.bucket, { name, owner: 'ann' });
      return { key, s3: new TestClient(head.status().ports.s3 ?? 0, key) };
    },
    /** All facts of all versions, except their replication factor. */
    async inventory() {
      const response = await client.download('/v1/dfs/inventory', { headers: objectHeaders });
      const lines = Buffer.concat(await response.toArray())
        .toString()
        .replaceAll(/"replicas":\d+/g, '');
      return lines.split('\n').slice(1).toSorted();
    },
  };
}

/** Makes a backup, which waits after its first bytes until `meanwhile` has ended. */
async function saved(client: NodeClient, meanwhile = async (): Promise<unknown> => undefined): Promise<string> {
  const pieces: Uint8Array[] = [];
  const write = async (bytes: Uint8Array): Promise<void> => {
    if (pieces.push(Buffer.from(bytes)) === 1) await meanwhile();
  };
  expect((await backUpStore({ clients: [client], signal, write, onHead() {} })).missing).toEqual([]);
  return written(pieces);
}

async function written(pieces: readonly Uint8Array[]): Promise<string> {
  const path = join(await temporaryFolder(), 'files.backup');
  writeFileSync(path, Buffer.concat(pieces));
  return path;
}

async function putInParts(s3: TestClient, path: string, content: Buffer, cutAt: number): Promise<void> {
  const [uploadId = ''] = (await s3.send('POST', path, { query: { uploads: '' } })).all('UploadId');
  let parts = '';
  const bodies = cutAt > content.length ? [content] : [content.subarray(0, cutAt), content.subarray(cutAt)];
  for (const [index, body] of bodies.entries()) {
    const { headers } = await s3.send('PUT', path, { query: { uploadId, partNumber: `${index + 1}` }, body });
    parts += `<Part><PartNumber>${index + 1}</PartNumber><ETag>${headers.get('etag')}</ETag></Part>`;
  }
  const body = `<CompleteMultipartUpload>${parts}</CompleteMultipartUpload>`;
  expect((await s3.send('POST', path, { query: { uploadId }, body })).status).toBe(200);
}

/** A backup with these records. A text or a buffer is content. */
function encoded(...records: readonly (object | string)[]): Uint8Array[] {
  const encoder = new BackupEncoder();
  const piecesOf = (one: object | string) =>
    typeof one === 'string' || Buffer.isBuffer(one)
      ? [encoder.headOf(Buffer.from(one)), Buffer.from(one)]
      : [encoder.facts(one)];
  return [encoder.begin(), ...records.flatMap(piecesOf), encoder.end()];
}

async function factsOf(version: number, content: string) {
  const sha256 = await computeSha256([Buffer.from(content)]);
  return { version, bytes: content.length, sha256, replicas: 1, at: '2020-01-01T00:00:00.000Z' };
}

test('with one of three servers down, a backup has the files of its instant, and one host restores them', async () => {
  const old = await openStore(3);
  const { s3 } = await old.withBucket('docs');
  await old.put('ballast', ballast);
  // More files than the node reads ahead.
  const names = Array.from({ length: 100 }, (_, index) => `file ${index}`);
  await Promise.all(names.map((name, index) => old.put(name, randomBytes(300 * index))));
  const object = randomBytes(5 * mebibyte + 9);
  await putInParts(s3, '/docs/parts', object, 5 * mebibyte);
  await old.put('history', 'first');
  await old.client.delete(filePath('history'));
  await old.nodes[2]?.stop({ leave: false });
  await old.put('history', 'only in the log');
  const before = await old.inventory();

  const path = await saved(old.client, async () => {
    await Promise.all([...names, 'ballast', 'history', 'docs/parts'].map(old.erase));
    await old.put('too new', 'x');
    await expect.poll(async () => (await fetchRepair([old.client])).deletionsPending).toBe(0);
  });

  const fresh = await openStore(1);
  expect(await fresh.dfs('restore', path, '--check')).toMatchObject({ code: 0 });
  expect(await fresh.dfs('restore', path)).toMatchObject({ code: 0, stdout: expect.stringContaining('setrep 3') });
  expect(await fresh.inventory()).toEqual(before);
  expect((await fresh.get('docs/parts')).equals(object)).toBe(true);
  expect(await fresh.dfs('restore', path, '--json')).toMatchObject({ code: 0, lines: [{ put: 0, present: 107 }] });
});

test('a part returns to the running store with its numbers, overwrites nothing, and revives no key', async () => {
  const store = await openStore(1);
  const { s3, key } = await store.withBucket('docs');
  const object = randomBytes(5 * mebibyte + 9);
  for (const name of ['same', 'other']) await putInParts(s3, `/docs/${name}`, object, 5 * mebibyte);
  await s3.send('PUT', '/docs/gone', { body: 'gone' });
  const { version } = await store.put('a,b', 'old');
  for (const name of ['logs/1', 'logs/2', 'unasked']) await store.put(name, 'old');
  const path = await saved(store.client);
  const restore = (...flags: string[]) => store.dfs('restore', path, '--json', ...flags);

  await putInParts(s3, '/docs/same', object, 5 * mebibyte + 1);
  await putInParts(s3, '/docs/other', randomBytes(object.length), 5 * mebibyte);
  await Promise.all(['a,b', 'logs/1', 'unasked', 'docs/gone'].map(store.erase));
  await store.put('logs/2', 'new');
  await store.dfs('revoke', key.id);

  const before = await store.inventory();
  const part = ['--only', 'a,b', '--prefix', 'logs/', '--bucket', 'docs', '--only', 'typo'];
  const report = {
    put: 3,
    restored: ['a,b', 'docs/gone', 'logs/1'],
    conflicts: ['docs/other', 'logs/2'],
    unmatched: ['typo'],
  };
  expect(await restore(...part, '--dry-run')).toMatchObject({ code: 1, lines: [report] });
  expect(await store.inventory()).toEqual(before);
  expect(await restore(...part)).toMatchObject({ code: 1, lines: [report] });
  expect(await getBytes([store.client], 'a,b')).toMatchObject({ version });
  expect(String(await store.get('logs/2'))).toBe('new');
  expect((await store.put('later', 'x')).version).toBeLessThan(10_000);

  await store.client.ask(s3Api.bucket, { name: 'docs', versions: 'on' });
  expect(await restore('--only', 'docs/gone')).toMatchObject({ code: 0 });
  const conflicts = ['/s3/bucket/docs', ...report.conflicts];
  expect((await restore()).lines).toMatchObject([{ put: 1, skippedKeys: [key.id], conflicts }]);
  expect((await s3.send('GET', '/docs/gone')).status).toBe(403);
  expect((await restore('--s3-keys')).lines).toMatchObject([{ put: 1, skippedKeys: [] }]);
  expect((await s3.send('GET', '/docs/gone')).text).toBe('gone');
});

test('a restore says which part it takes, and fails if a new store gets none of the S3 keys', async () => {
  const [old, fresh] = await Promise.all([openStore(1), openStore(1)]);
  const [{ key }] = await Promise.all([old.withBucket('docs'), fresh.withBucket('docs')]);
  for (const name of ['reports/may', 'reports/may', 'invoices/may']) await old.put(name, 'text');
  const path = join(await temporaryFolder(), 'files.backup');
  await old.dfs('backup', path);

  expect((await old.dfs('restore', path, '--prefix', 'reports/')).stdout).toContain('1 of 2 files');
  await old.dfs('revoke', key.id);
  expect(await old.dfs('restore', path, '--json')).toMatchObject({ code: 0, lines: [{ skippedKeys: [key.id] }] });

  expect(await fresh.dfs('restore', path, '--json')).toMatchObject({
    code: 1,
    lines: [{ put: 3, conflicts: [], skippedKeys: [key.id], lacksKeys: true }],
    stderr: expect.stringMatching(/--s3-keys.*--no-s3-keys/),
  });
  const [empty, staging] = await Promise.all([openStore(1), openStore(1)]);
  await staging.withBucket('docs');
  for (const store of [empty, staging]) {
    expect(await store.dfs('restore', path, '--no-s3-keys', '--json')).toMatchObject({
      code: 0,
      lines: [{ skippedKeys: [key.id], lacksKeys: false }],
    });
  }
  expect(await fresh.dfs('restore', path, '--s3-keys', '--json')).toMatchObject({ code: 0, lines: [{ put: 1 }] });
});

test('a restore with new numbers stores whole histories, and does not overwrite a concurrent write', async () => {
  const store = await openStore(1);
  const { s3 } = await store.withBucket('docs');
  const versioning = '<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>';
  await s3.send('PUT', '/docs', { query: { versioning: '' }, body: versioning });
  for (const method of ['DELETE', 'DELETE', 'PUT', 'DELETE', 'PUT']) {
    await s3.send(method, '/docs/object', method === 'PUT' ? { body: 'x' } : {});
  }
  // A large version is alone in its batch, so this history spans several batches.
  for (const content of ['first', ballast]) await store.put('history', content);
  await store.client.delete(filePath('history'));
  await store.put('history', 'last');
  await store.put('busy', 'old');
  const [path, before] = [await saved(store.client), await store.inventory()];
  await Promise.all(['busy', 'history', 'docs/object'].map((name) => store.erase(name)));

  const client = NodeClient.local((store.nodes[0] as Node).http, 60_000);
  const ask = client.ask.bind(client);
  vi.spyOn(client, 'ask').mockImplementation(async (route, ...rest) =>
    route.path === restoreApi.position.path ? { position: 0, problem: 'it cannot advance' } : ask(route, ...rest),
  );
  const upload = client.upload.bind(client);
  vi.spyOn(client, 'upload').mockImplementation(async (to, ...rest) => {
    if (to.includes('busy')) await store.put('busy', 'new');
    return upload(to, ...rest);
  });
  const result = await restoreStore({ path, clients: [client], signal, onHead() {}, onBytes() {} });
  expect(result).toMatchObject({ conflicts: ['busy'], renumbered: 'it cannot advance' });
  expect([String(await store.get('busy')), String(await store.get('history'))]).toEqual(['new', 'last']);
  expect((await s3.send('GET', '/docs', { query: { versions: '' } })).all('VersionId')).toHaveLength(5);
  expect(await store.inventory()).toHaveLength(before.length);
});

test.each([false, true])('a restore that changes its node counts each version once (dry run: %s)', async (dryRun) => {
  const store = await openStore(1);
  // The large version is stored before the file behind it is looked up.
  const contents = { kept: 'x', large: ballast.subarray(0, 5 * mebibyte), later: 'x' };
  for (const [name, content] of Object.entries(contents)) await store.put(name, content);
  const path = await saved(store.client);
  for (const name of ['large', 'later']) await store.erase(name);

  const failing = NodeClient.local(`${store.client.url}/`, 60_000); // to the restore, another URL is another node
  const ask = failing.ask.bind(failing);
  vi.spyOn(failing, 'ask').mockImplementation(async (route, input, options) => {
    if (!JSON.stringify(input).includes('later')) return ask(route, input, options);
    throw cliError('CLI_NODE_UNREACHABLE', { context: { url: failing.url, reason: 'it has stopped' } });
  });
  const onHead = vi.fn<() => void>();
  const result = await restoreStore({ path, clients: [failing, store.client], dryRun, signal, onHead, onBytes() {} });
  expect(onHead).toHaveBeenCalledTimes(2);
  expect(result).toMatchObject({ put: 2, present: 1, files: 3, chosenFiles: 3, conflicts: [], lacksKeys: false });
});

test.runIf(isLong)('a restore continues at the next node, and a backup that loses its only node fails', async () => {
  const old = await openStore(1);
  await old.put('small', 'x');
  await old.put('ballast', ballast);
  await old.client.ask(dfsApi.setrep, { replicas: 3, prefix: '' }); // with one replica, a put fails with its server
  const [path, before] = [await saved(old.client), await old.inventory()];
  await expect(saved(old.client, async () => old.nodes[0]?.stop({ leave: false }))).rejects.toMatchObject({
    kind: 'unreachable',
  });

  const fresh = await openStore(3);
  const failing = fresh.nodes[2] as Node;
  let read = 0;
  const onBytes = (bytes: number): void => {
    if ((read += bytes) > mebibyte) void failing.stop({ leave: false });
  };
  const clients = [old.client, NodeClient.local(failing.http, 60_000), fresh.client];
  expect(await restoreStore({ path, clients, signal, onHead() {}, onBytes })).toMatchObject({ conflicts: [] });
  expect(await fresh.inventory()).toEqual(before);
});

test('a node ends the backup of a client that reads nothing', async () => {
  const logger = recordingLogger();
  const store = await openStore(1, { logger, roleOptions: { dfs: { config: { backupStallMs: 100 } } } });
  await store.put('ballast', ballast);
  const untilEnded = () => expect.poll(() => logger.events()).toContain('dfs.backup-failed');
  await expect(saved(store.client, untilEnded)).rejects.toMatchObject({ kind: 'unreachable' });
});

test('a backup names lost content, and has all other files, also one whose facts exceed a record', async () => {
  const dataDir = await temporaryFolder();
  const store = await openStore(1, { dataDir });
  const headers = { ...objectHeaders, 'content-type': 'text/plain', 'grp-attributes': 'x'.repeat(15_000) };
  await store.put('lost', ballast);
  for (let count = 0; count < 75; count++) {
    await store.client.upload(filePath('long', { keep: 100 }), Readable.from(['same']), { headers });
  }
  const before = (await store.inventory()).filter((line) => !line.includes('"lost"'));
  for (const file of readdirSync(join(dataDir, 'dfs/large'))) rmSync(join(dataDir, 'dfs/large', file));

  const path = join(await temporaryFolder(), 'files.backup');
  expect(await store.dfs('backup', path, '--json')).toMatchObject({
    code: 1,
    lines: [{ missing: [{ name: 'lost' }] }],
  });
  await Promise.all(['lost', 'long'].map(store.erase));
  expect(await store.dfs('restore', path, '--json')).toMatchObject({ code: 1, lines: [{ put: 75, conflicts: [] }] });
  expect(await store.inventory()).toEqual(before);
});

test('an interrupted restore of a backup without a position continues, and what the backup lacks is an error', async () => {
  const large = { ...(await factsOf(800, '')), bytes: 5 * mebibyte };
  const file = { type: 'file', name: 'a', keep: 5 };
  const path = await written(
    encoded(
      { kind: 'dfs', files: 1, bytes: 6, at: new Date().toISOString() },
      { ...file, versions: [await factsOf(700, 'one'), large] },
      { type: 'version', index: 0 },
      'one',
      { type: 'version', index: 1 },
      'cut',
      { type: 'discard' },
      { type: 'missing', name: 'a', version: 800, problem: 'lost' },
      { ...file, versions: [await factsOf(9e9, 'two')], continues: true },
      { type: 'version', index: 0 },
      'two',
    ),
  );
  const store = await openStore(1);
  expect(await store.dfs('restore', path, '--check')).toMatchObject({
    code: 1,
    stdout: expect.stringContaining('MISSING a'),
  });

  expect((await store.dfs('restore', await written([readFileSync(path).subarray(0, -30)]))).code).toBe(1);
  const report = { put: 1, present: 1, conflicts: [], missing: [{ version: 800 }] };
  expect(await store.dfs('restore', path, '--json')).toMatchObject({ code: 1, lines: [report] });
  expect((await store.client.ask(dfsApi.versions, { name: 'a' })).versions).toMatchObject([
    { version: 9e9 },
    { version: 700 },
  ]);
});

/** Rewrites a backup as one without `keysFirst`, in which other files lie between the S3 keys. */
async function withLastKeyAtEnd(path: string): Promise<string> {
  /** The head, and then the records and the content of each file. */
  const groups: { readonly name: string; readonly records: (object | Buffer)[] }[] = [{ name: '', records: [] }];
  for await (const part of backupParts(readChunks(path), path)) {
    const facts = part.type === 'facts' ? (part.facts as { type?: string; name: string }) : undefined;
    if (facts?.type === 'file') groups.push({ name: facts.name, records: [] });
    groups.at(-1)?.records.push(part.type === 'bytes' ? Buffer.from(part.bytes) : { ...facts, keysFirst: undefined });
  }
  const lastKey = groups.findLastIndex(({ name }) => name.startsWith(keyPrefix));
  groups.push(...groups.splice(lastKey, 1));
  return written(encoded(...groups.flatMap(({ records }) => records)));
}

test('a restore that is interrupted and repeated brings all keys, wherever the backup has them', async () => {
  const old = await openStore(1);
  await old.withBucket('docs');
  await old.put('large', ballast.subarray(0, 5 * mebibyte));
  await old.client.ask(s3Api.key, { user: 'bob' });
  const path = await withLastKeyAtEnd(await saved(old.client));

  const fresh = await openStore(1);
  const interruption = new AbortController();
  const options = { path, clients: [fresh.client], onHead() {}, onBytes: () => interruption.abort() };
  await expect(restoreStore({ ...options, signal: interruption.signal })).rejects.toThrow(/abort|interrupted/);

  expect(await fresh.dfs('restore', path, '--json')).toMatchObject({ code: 0, lines: [{ skippedKeys: [] }] });
  expect(await fresh.inventory()).toEqual(await old.inventory());
});

test('a node stores no version whose description is wrong', async () => {
  const store = await openStore(1);
  const facts = await factsOf(1, 'one');
  const send = (...pieces: Uint8Array[]) =>
    store.client.upload('/v1/dfs/restore-batch', Readable.from(pieces), {
      headers: { 'content-type': 'application/octet-stream' },
    });
  const sendWith = (wrong: object) =>
    send(
      ...encoded(
        { type: 'file', name: 'a', keep: 5, versions: [{ ...facts, ...wrong }] },
        { type: 'version', index: 0 },
        'one',
      ),
    );

  for (const wrong of [
    { bytes: 2 },
    { bytes: 4 },
    { version: 0 },
    { at: 'never' },
    { replicas: 99 },
    { partBytes: 1 },
  ]) {
    await expect(sendWith(wrong)).rejects.toMatchObject({ code: 'DFS_REQUEST_INVALID' });
  }
  await expect(sendWith({ sha256: '0'.repeat(64) })).rejects.toMatchObject({ code: 'DFS_SOURCE_CHANGED' });
  await expect(send(ballast)).rejects.toMatchObject({ code: 'STORAGE_NO_BACKUP' });
  expect(await sendWith({ version: 9e9 })).toMatchObject({ stored: 0, refused: ['a'] });
  expect(await store.inventory()).toEqual(['']);
});

/** Alters each place in the stored content that begins with this text. */
function corruptContent(dataDir: string, text: string): void {
  for (const file of readdirSync(join(dataDir, 'dfs'), { recursive: true, withFileTypes: true })) {
    const path = join(file.parentPath, file.name);
    const bytes = file.isFile() ? readFileSync(path) : Buffer.alloc(0);
    for (let at = bytes.indexOf(text); at >= 0; at = bytes.indexOf(text)) {
      writeFileSync(path, bytes.fill(0, at, at + 1).subarray(0, at + 1), { flag: 'r+' });
    }
  }
}

const marked = (bytes: number): Buffer => Buffer.concat([randomBytes(bytes), Buffer.from('THE SPOT')]);

test('a restore repairs corrupt and lost versions that nobody has noticed, and changes no version', async () => {
  const dataDir = await temporaryFolder();
  const store = await openStore(1, { dataDir });
  const { s3 } = await store.withBucket('docs');
  const [small, large] = [marked(100_000), marked(6 * mebibyte)];
  await store.put('lost', large);
  const lostFiles = readdirSync(join(dataDir, 'dfs/large'));
  const { version } = await store.put('changed', small);
  await store.put('good', 'x');
  await putInParts(s3, '/docs/parts', large, 5 * mebibyte + 1);
  const path = await saved(store.client);

  await store.put('changed', 'newer');
  const before = await store.inventory();
  for (const file of lostFiles) rmSync(join(dataDir, 'dfs/large', file));
  corruptContent(dataDir, 'THE SPOT');

  const repaired = [{ name: 'changed', version }, { name: 'docs/parts' }, { name: 'lost' }];
  for (const flags of [['--dry-run'], []]) {
    expect((await store.dfs('restore', path, '--json', ...flags)).lines).toMatchObject([
      { put: 0, present: 3, repaired, unreadable: [], conflicts: ['changed'] },
    ]);
  }
  expect(await store.inventory()).toEqual(before);
  for (const name of ['lost', 'docs/parts']) expect((await store.get(name)).equals(large)).toBe(true);
  expect((await getBytes([store.client], 'changed', version)).content.equals(small)).toBe(true);
  await expect.poll(() => fetchRepair([store.client])).toMatchObject({ idle: true, lost: 0 });
});

test('a restore repairs a version whose three replicas are all corrupt, and the store then replaces the others', async () => {
  const store = await openStore(3);
  await store.put('ledger', marked(100_000));
  await expect.poll(() => fetchRepair([store.client])).toMatchObject({ idle: true });
  const path = await saved(store.client);
  for (const dataDir of store.dataDirs) corruptContent(dataDir, 'THE SPOT');

  expect(await store.dfs('restore', path)).toMatchObject({
    code: 0,
    stdout: expect.stringContaining('Repaired ledger'),
  });
  await expect
    .poll(async () => (await store.client.ask(dfsApi.stat, { name: 'ledger', verify: true })).replicas)
    .toMatchObject([{ state: 'live' }, { state: 'live' }, { state: 'live' }]);
});

test('a restore continues after an object that was overwritten in parts, and is corrupt now', async () => {
  const store = await openStore(1);
  const { s3 } = await store.withBucket('docs');
  await putInParts(s3, '/docs/image', marked(6 * mebibyte), 5 * mebibyte);
  await store.put('later', marked(100_000));
  const path = await saved(store.client);
  await putInParts(s3, '/docs/image', marked(6 * mebibyte), 5 * mebibyte);
  await expect.poll(() => fetchRepair([store.client])).toMatchObject({ idle: true });
  for (const dataDir of store.dataDirs) corruptContent(dataDir, 'THE SPOT');

  expect(await store.dfs('restore', path, '--json')).toMatchObject({
    lines: [{ repaired: [{ name: 'later' }], conflicts: ['docs/image'] }],
  });
});

test('other bytes do not become a replica, and the restore names the version', async () => {
  const dataDir = await temporaryFolder();
  const store = await openStore(1, { dataDir });
  const content = 'THE SPOT'.padEnd(100_000);
  const { version } = await store.put('a', content);
  corruptContent(dataDir, 'THE SPOT');

  const file = { type: 'file', name: 'a', keep: 5, versions: [await factsOf(version, content)] };
  const path = await written(encoded({ kind: 'dfs' }, file, { type: 'version', index: 0 }, content.toLowerCase()));
  expect(await store.dfs('restore', path)).toMatchObject({
    code: 1,
    stdout: expect.stringMatching(/UNREADABLE a.*another SHA-256/),
  });
});

test('corrupt places in a backup cost only their own files, which the restore names', async () => {
  const old = await openStore(1);
  const contents = { a: 'a', large: marked(5 * mebibyte), small: marked(9), b: 'b', 'b THE SPOT': 'x', c: 'c' };
  for (const [name, content] of Object.entries(contents)) await old.put(name, content);
  await old.put('large', 'newer');
  const bytes = readFileSync(await saved(old.client));
  for (let at = bytes.indexOf('THE SPOT'); at >= 0; at = bytes.indexOf('THE SPOT')) bytes[at] = 0;
  const path = await written([bytes]);

  const fresh = await openStore(1);
  const report = {
    corrupt: [{ name: 'large' }, { name: 'small' }],
    gaps: [{ after: 'b', before: 'c' }],
    conflicts: [],
  };
  expect(await fresh.dfs('restore', path, '--only', 'a')).toMatchObject({ code: 0 });
  expect(await fresh.dfs('restore', path, '--json')).toMatchObject({ code: 1, lines: [{ ...report, put: 3 }] });
  expect((await Promise.all(['a', 'large', 'b', 'c'].map(fresh.get))).join()).toBe('a,newer,b,c');
  expect(await old.dfs('restore', path, '--json')).toMatchObject({ code: 1, lines: [{ ...report, put: 0 }] });
});

test('objects whose bucket is corrupt in the backup return only into a bucket', async () => {
  const old = await openStore(1);
  for (const name of ['hidden', 'kept']) await old.withBucket(name);
  for (const name of ['hidden/a', 'kept/a', 'plain/a']) await old.put(name, 'x');
  const bytes = readFileSync(await saved(old.client));
  bytes[bytes.indexOf('bucket/hidden')] = 0;
  const path = await written([bytes]);

  const fresh = await openStore(1);
  const first = await fresh.dfs('restore', path);
  await expect(fresh.get('hidden/a')).rejects.toMatchObject({ kind: 'not-found' });
  expect(first).toMatchObject({ code: 1, stdout: expect.stringContaining('objects of the bucket hidden') });
  expect((await Promise.all(['kept/a', 'plain/a'].map(fresh.get))).join()).toBe('x,x');

  await fresh.withBucket('hidden');
  expect((await fresh.dfs('restore', path, '--json')).lines).toMatchObject([{ put: 1, skippedBuckets: [] }]);
});

test('restore-version keeps the factor, the metadata and the parts of an object, but not its id', async () => {
  const store = await openStore(1);
  const { s3 } = await store.withBucket('docs');
  const headers = { 'content-type': 'text/html', 'x-amz-meta-build': '42' };
  await s3.send('PUT', '/docs/page', { body: 'page', headers });
  await store.client.ask(s3Api.bucket, { name: 'docs', versions: 'on' });
  await putInParts(s3, '/docs/parts', ballast.subarray(0, 5 * mebibyte + 9), 5 * mebibyte);
  const undo = async (name: string) => {
    const { version } = await store.client.ask(dfsApi.stat, { name });
    await s3.send('DELETE', `/${name}`);
    return store.client.ask(dfsApi.restoreVersion, { name, version });
  };

  const { version } = await undo('docs/page');
  const found = Object.fromEntries((await s3.send('GET', '/docs/page')).headers);
  expect(found).toMatchObject({ ...headers, 'x-amz-version-id': String(version) });
  await undo('docs/parts');
  expect((await s3.send('GET', '/docs/parts', { query: { partNumber: '2' } })).headers.get('content-length')).toBe('9');
  // This object is shorter than the digest of its parts.
  await putInParts(s3, '/docs/short', ballast.subarray(0, 9), 5 * mebibyte);
  expect(await undo('docs/short')).toMatchObject({ bytes: 9 });

  await store.client.ask(dfsApi.setrep, { replicas: 3, prefix: '' });
  expect(await undo('docs/page')).toMatchObject({ loweredFrom: 3 });

  const three = await openStore(3);
  const first = await three.put('a', 'x');
  await three.client.ask(dfsApi.setrep, { replicas: 2, prefix: '', lower: true });
  await three.client.ask(dfsApi.restoreVersion, { name: 'a', version: first.version });
  expect(await three.client.ask(dfsApi.stat, { name: 'a' })).toMatchObject({ versions: 2, replicasWanted: 2 });
});
