// One suite for the files of `openNode` and of `connectNode`, which has a token and the CA instead of the cluster key.
import { createHash, randomBytes } from 'node:crypto';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { PassThrough, Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { authorityOf } from '@grp/certificates/internal';
import { httpTransport } from '@grp/kv/api';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { connectNode, openNode, type ConnectedNode, type NodeFiles, type OpenedNode } from '../src/index.ts';

const folder = mkdtempSync(join(tmpdir(), 'grp-node-files-'));
const [small, large] = [randomBytes(4_096), randomBytes(3_000_000)];
const tokens = { write: randomBytes(16).toString('hex'), read: randomBytes(16).toString('hex') };
const key = randomBytes(32);
const logger = { log() {} };
let node: OpenedNode;
let writer: ConnectedNode;
let reader: ConnectedNode;
let http: string;

beforeAll(async () => {
  const [tokenFile, keyFile] = [join(folder, 'tokens'), join(folder, 'key')];
  writeFileSync(tokenFile, `${tokens.write} right=write\n${tokens.read} right=read\n`, { mode: 0o600 });
  writeFileSync(keyFile, key.toString('base64'), { mode: 0o600 });
  const dataDir = join(folder, 'data');
  node = await openNode({ bind: '127.0.0.1:0', dataDir, dfsReplicas: 1, keyFile, tokenFile, logger });
  http = `127.0.0.1:${node.host.status().ports['http']}`;
  const tls = { ca: (await authorityOf(key)).certificate };
  writer = connectNode({ servers: [http], tls, token: tokens.write, logger });
  reader = connectNode({ servers: [http], tls, token: tokens.read, logger });
}, 60_000);

afterAll(async () => {
  await Promise.all([writer.close(), reader.close(), node.close()]);
  rmSync(folder, { recursive: true, force: true });
});

const ways: readonly [string, () => NodeFiles][] = [
  ['openNode', () => node.files],
  ['connectNode', () => writer.files],
];

describe.for(ways)('the files of %s', { timeout: 30_000 }, ([way, filesOf]) => {
  const named = (name: string): string => `${way}/${name}`;

  test.for([
    ['nothing', new Uint8Array(0)],
    ['a small file', small],
    ['a large file', large],
  ] as const)('put and read %s as bytes and as streams', async ([what, content]) => {
    const [files, name] = [filesOf(), named(`${what} é 100%?#+&.bin`)];
    const sha256 = createHash('sha256').update(content).digest('hex');
    for (const from of [content, Readable.from([content]), new Blob([content]), new Blob([content]).stream()]) {
      const put = await files.put(name, from);
      expect(put).toEqual({ name, version: put.version, bytes: content.length, sha256, replicas: expect.any(Array) });
      expect(Buffer.compare(await files.read(name), content)).toBe(0);
      const { stream, found } = files.get(name);
      expect(await found).toMatchObject({ manifest: { version: put.version, sha256 }, length: content.length });
      expect(Buffer.compare(await buffer(stream), content)).toBe(0);
    }
  });

  test('describe a file and its versions as the store has them', async () => {
    const [files, name] = [filesOf(), named('described')];
    await files.put(name, small, { attributes: 'text/plain; ü+&' });
    const { version } = await files.put(name, large, { keep: 3, replicas: 1 });
    await expect.poll(async () => (await files.versions(name)).at(-1)?.holders).toHaveLength(1);
    const stat = await files.stat(name);
    expect(stat).toMatchObject({ version, manifest: (await node.files.stat(name)).manifest, holders: [{ up: true }] });
    expect(await files.list(name)).toEqual(await node.files.list(name));

    await files.remove(name, { ifVersion: version });
    const versions = await files.versions(name);
    expect(versions).toEqual(await node.files.versions(name));
    expect(versions.map(({ blob, attributes }) => blob && attributes)).toEqual([
      undefined,
      undefined,
      'text/plain; ü+&',
    ]);
    expect(await files.versions(name, { limit: 1 })).toHaveLength(1);
    expect(Buffer.compare(await files.read(name, { version }), large)).toBe(0);
    await expect(files.stat(name)).rejects.toMatchObject({ code: 'DFS_NOT_FOUND' });

    await files.remove(name, { erase: 0 });
    await expect(files.versions(name)).rejects.toMatchObject({ code: 'DFS_NOT_FOUND' });
  });

  test('list page by page', async () => {
    const files = filesOf();
    await Promise.all(Array.from({ length: 150 }, (_, at) => files.put(named(`many/${100 + at}`), small)));
    const first = await files.list(named('many/'), { limit: 149 });
    const rest = await files.list(named('many/'), { after: first.files.at(-1)?.name });
    expect([first.more, rest]).toMatchObject([true, { files: [{ name: named('many/249') }], more: false }]);
  });

  test('read ranges', async () => {
    const [files, name] = [filesOf(), named('digits')];
    await files.put(name, Buffer.from('0123456789'));
    const known = await files.stat(name);
    await files.put(name, Buffer.from('abcdefghij'));
    const { stream, found } = files.get(name, { known, range: { offset: 2, length: 4 } });
    expect(await found).toMatchObject({ manifest: { version: known.version, bytes: 10 }, offset: 2, length: 4 });
    expect(String(await buffer(stream))).toBe('2345');

    const read = async (offset: number, length?: number) =>
      Buffer.from(await files.read(name, { range: { offset, length } })).toString();
    expect([await read(7), await read(8, 50), await read(10), await read(3, 0)]).toEqual(['hij', 'ij', '', '']);
    await expect(read(11)).rejects.toMatchObject({ code: 'DFS_REQUEST_INVALID' });
  });

  test('apply a repeated change once, even if it has made its own condition false', async () => {
    const [files, name] = [filesOf(), named('once')];
    for (const [at, content] of [small, large].entries()) {
      const put = () => files.put(name, content, { ifAbsent: true, requestId: `${way}-put-${at}` });
      expect((await put()).version).toBe((await put()).version);
      const remove = () => files.remove(name, { requestId: `${way}-remove-${at}` });
      expect(await remove()).toEqual(await remove());
    }
  });

  test('fail with the same errors', async () => {
    const [files, name, missing] = [filesOf(), named('taken'), named('missing')];
    const { version } = await files.put(name, small);
    const broken = async function* () {
      yield large;
      throw new Error('no more');
    };
    const failures: readonly [string, string, () => Promise<unknown>][] = [
      ['DFS_NOT_FOUND', 'not-found', () => files.read(missing)],
      ['DFS_NOT_FOUND', 'not-found', () => files.read(name, { version: version + 1_000 })],
      ['DFS_NOT_FOUND', 'not-found', () => buffer(files.get(missing).stream)],
      ['DFS_NOT_FOUND', 'not-found', () => files.get(missing).found],
      ['DFS_NOT_FOUND', 'not-found', () => files.stat(missing)],
      ['DFS_NOT_FOUND', 'not-found', () => files.remove(missing)],
      ['DFS_CONFLICT', 'conflict', () => files.put(name, large, { ifAbsent: true })],
      ['DFS_CONFLICT', 'conflict', () => files.put(name, Readable.from([large, large]), { ifVersion: version - 1 })],
      ['DFS_CONFLICT', 'conflict', () => files.remove(name, { ifVersion: version - 1 })],
      ['DFS_NAME_INVALID', 'usage', () => files.read('..')],
      ['DFS_NAME_INVALID', 'usage', () => files.versions('/s3/key/a')],
      ['DFS_REQUEST_INVALID', 'usage', () => files.put(name, 'text' as never)],
      ['DFS_REQUEST_INVALID', 'usage', () => files.put(name, small, { replicas: 1_000 })],
      ['DFS_REQUEST_INVALID', 'usage', () => files.list('', { limit: 1_000_000 })],
      ['OPTION_UNKNOWN', 'usage', () => files.put(name, small, { ifAbsend: true } as never)],
      ['DFS_SOURCE_CHANGED', 'failure', () => files.put(name, broken())],
      ['DFS_SOURCE_CHANGED', 'failure', () => files.put(name, Readable.from([small]), { bytesHint: 5_000 })],
      ['DFS_ABORTED', 'failure', () => files.put(name, large, { signal: AbortSignal.abort() })],
      ['DFS_ABORTED', 'failure', () => buffer(files.get(name, { signal: AbortSignal.abort() }).stream)],
      ['DFS_TIMEOUT', 'unreachable', () => files.put(name, new PassThrough(), { timeoutMs: 200 })],
    ];
    for (const [code, kind, call] of failures) {
      const error = await call().catch((cause: unknown) => cause);
      expect([String(call), error]).toMatchObject([String(call), { code, kind }]);
    }
    expect((await files.stat(name)).version).toBe(version);
  });

  test('store a stream in full that is longer than its hint, and that reuses its buffer', async () => {
    const [files, name, chunk] = [filesOf(), named('reused'), Buffer.alloc(100_000)];
    const reusing = async function* () {
      for (let value = 0; value < 30; value++) yield chunk.fill(value);
    };
    await files.put(name, reusing(), { bytesHint: 10 });
    const expected = Buffer.concat(Array.from({ length: 30 }, (_, value) => Buffer.alloc(100_000, value)));
    expect(expected.equals(await files.read(name))).toBe(true);
  });
});

describe('a token', { timeout: 30_000 }, () => {
  test('with the right read cannot write', async () => {
    await writer.files.put('a', small);
    await writer.kv.put('a', 'b');
    expect([(await reader.files.stat('a')).manifest.bytes, (await reader.kv.get('a'))?.value]).toEqual([4_096, 'b']);
    for (const from of [large, Readable.from([large])]) {
      await expect(reader.files.put('a', from)).rejects.toMatchObject({ code: 'NODE_RIGHT_MISSING', kind: 'denied' });
    }
    await expect(reader.files.remove('a')).rejects.toMatchObject({ kind: 'denied' });
  });

  test('does not open the files of rooms', async () => {
    const { files } = writer;
    const name = '.rooms/general/secret';
    await node.files.put(name, small, { attributes: 'private' });
    const refused = { code: 'NODE_RIGHT_MISSING' };
    await expect(files.put(name, small)).rejects.toMatchObject(refused);
    for (const call of ['read', 'stat', 'versions', 'remove'] as const) {
      await expect(files[call](name)).rejects.toMatchObject(refused);
    }
  });

  test('neither sees nor sets the attributes of S3 objects', async () => {
    const operator = httpTransport({ keyFile: join(folder, 'key'), tls: true });
    await operator.post(
      http,
      '/v1/dfs/bucket',
      { name: 'photos', owner: 'ann' },
      { signal: new AbortController().signal },
    );
    await node.files.put('photos/a', small, { attributes: '{"private":true}' });
    expect((await writer.files.stat('photos/a')).manifest).not.toHaveProperty('attributes');
    expect((await writer.files.versions('photos/a'))[0]).not.toHaveProperty('attributes');
    await expect(writer.files.put('photos/a', small, { attributes: '{}' })).rejects.toThrow('in a bucket');
  });

  test('is refused the options that the routes lack or read differently', async () => {
    const { files } = writer;
    const { version } = await files.put('kept', small);
    await expect(files.remove('kept', { erase: version as 0 })).rejects.toThrow('only all versions');
    await expect(files.put('kept', small, { author: 'ann' } as never)).rejects.toMatchObject({
      code: 'OPTION_UNKNOWN',
    });
    await expect(files.put('kept', small, { attributes: 'x'.repeat(8_001) })).rejects.toThrow('up to 8000');
    await files.put('é'.repeat(512), small, { attributes: 'x'.repeat(8_000) });
    expect((await files.stat('kept')).version).toBe(version);
  });
});
