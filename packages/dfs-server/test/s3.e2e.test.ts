import { execFile, spawnSync } from 'node:child_process';
import { randomBytes, X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { connect } from 'node:tls';
import { promisify } from 'node:util';
import { createHost, type Host, type HostOptions } from '@grp/host';
import { httpApi } from '@grp/http-server';
import { freeAddress } from '@grp/testkit/free-ports';
import { isLong } from '@grp/testkit/long';
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest';
import { TestClient } from '@grp/testkit/s3-client';
import { dfs, type DfsRoleOptions } from '../src/index.ts';

// Three nodes in this process. The clients are unmodified programs; those that are not installed are left out.
const run = promisify(execFile);
const mebibyte = 1_048_576;
let dir = '';
let nodes: readonly Host[] = [];
let key = { id: '', secret: '' };

function openNode(options: Partial<HostOptions>, ofRole: DfsRoleOptions = {}): Promise<Host> {
  return createHost({ bind: '127.0.0.1:0', roles: [dfs({ s3: '127.0.0.1:0', ...ofRole }), httpApi()], ...options });
}

function portOf(index: number): number {
  return nodes[index]?.status().ports['s3'] ?? 0;
}

async function post(path: string, body: object, node = nodes[0]): Promise<Record<string, unknown>> {
  const headers = { 'content-type': 'application/json' };
  const url = `${node?.status().http}/v1/dfs/${path}`;
  const response = await fetch(url, { method: 'POST', headers, body: JSON.stringify(body) });
  return (await response.json()) as Record<string, unknown>;
}

beforeAll(async () => {
  dir = await mkdtemp(join(tmpdir(), 'grp-s3-'));
  const first = await openNode({ expect: 3, name: 'n1', dataDir: join(dir, 'n1') });
  const seeds = [`127.0.0.1:${first.status().ports['swim']}`];
  const others = ['n2', 'n3'].map((name) => openNode({ expect: 3, name, join: seeds, dataDir: join(dir, name) }));
  nodes = [first, ...(await Promise.all(others))];
  await Promise.all(nodes.map((node) => node.start()));
  while (!nodes.every((node) => node.status().ready)) await pause(50);
  key = (await post('key', { user: 'ann' })) as typeof key;
});

afterAll(async () => {
  await Promise.all(nodes.map((node) => node.stop()));
  await rm(dir, { recursive: true, force: true });
});

test('reading a part causes no warning', async () => {
  const client = new TestClient(portOf(0), key);
  const body = 'x'.repeat(20_000);
  await client.send('PUT', '/parts');
  await client.send('PUT', '/parts/a', { body });
  const warned = vi.spyOn(process, 'emitWarning');
  onTestFinished(() => warned.mockRestore());
  expect(await client.send('GET', '/parts/a', { query: { partNumber: '1' } })).toMatchObject({ text: body });
  expect(warned.mock.calls).toEqual([]);
  await client.send('DELETE', '/parts/a');
  await client.send('DELETE', '/parts');
});

test('an object is a file, whichever node stores and reads it', async () => {
  const [one, two] = [new TestClient(portOf(0), key), new TestClient(portOf(1), key)];
  await one.send('PUT', '/photos');
  await one.send('PUT', '/photos/2026/a b.txt', { body: 'content', headers: { 'content-type': 'text/plain' } });
  expect(await two.send('GET', '/photos/2026/a b.txt')).toMatchObject({ status: 200, text: 'content' });
  const file = await fetch(`${nodes[2]?.status().http}/v1/dfs/files/photos%2F2026%2Fa%20b.txt`);
  expect(await file.text()).toBe('content');
  // S3 allows every key, but only S3 clients can read those that are no names of files.
  await one.send('PUT', '/photos/a\0b', { body: 'x' });
  expect((await two.send('GET', '/photos/a\0b')).text).toBe('x');
  expect((await fetch(`${nodes[2]?.status().http}/v1/dfs/files/photos%2Fa%00b`)).status).toBe(400);
  await one.send('DELETE', '/photos/a\0b');
  // The store keeps small content in memory, and each response frees the memory of its pieces.
  for (const bytes of [16_384, 3_000_000]) {
    const body = randomBytes(bytes).toString('hex').slice(0, bytes);
    await one.send('PUT', '/photos/again', { body });
    for (const client of [one, one, two, two]) {
      expect((await client.send('GET', '/photos/again')).text === body).toBe(true);
    }
  }
  // The store reads long content while it arrives.
  const wrong = { headers: { 'x-amz-checksum-crc32': 'AAAAAA==' }, body: randomBytes(3_000_000) };
  expect((await one.send('PUT', '/photos/wrong', wrong)).all('Code')).toEqual(['BadDigest']);
  await one.send('DELETE', '/photos/again');
  await one.send('DELETE', '/photos/2026/a b.txt');
  expect((await two.send('DELETE', '/photos')).status).toBe(204);
});

test('a node that stays alone keeps one copy of each object', async () => {
  const node = await openNode({ name: 'alone', dataDir: join(dir, 'alone') }, { replicas: 1 });
  onTestFinished(() => node.stop());
  await node.start();
  const client = new TestClient(
    node.status().ports['s3'] ?? 0,
    (await post('key', { user: 'bob' }, node)) as typeof key,
  );
  await client.send('PUT', '/photos');
  for (const bytes of [10, 100_000]) {
    const body = 'x'.repeat(bytes);
    expect((await client.send('PUT', '/photos/a', { body })).status).toBe(200);
    expect((await client.send('GET', '/photos/a')).text === body).toBe(true);
  }
});

test('a node refuses S3 clients until it has joined the store, so that they use another address', async () => {
  const late = await openNode({ dataDir: join(dir, 'late') }, { s3: await freeAddress() });
  const url = `http://127.0.0.1:${late.status().ports['s3']}`;
  await expect(fetch(url)).rejects.toMatchObject({ cause: { code: 'ECONNREFUSED' } });
  await late.start();
  while (!late.status().ready) await pause(50);
  expect((await fetch(url)).status).toBe(200);
  expect(late.status()).toHaveProperty('s3', { url, requests: 1, failed: 0 });
  await late.stop();
});

/** Listens on a port until the test ends, as another program would. */
async function occupy(port: number | undefined): Promise<void> {
  const server = createServer().listen(port, '127.0.0.1');
  onTestFinished(() => void server.close());
  await once(server, 'listening');
}

test('a node keeps the S3 port that the system has chosen until it has joined the store, or stops', async () => {
  const node = await openNode({ dataDir: join(dir, 'chosen') });
  onTestFinished(() => node.stop());
  const port = node.status().ports['s3'];
  await expect(occupy(port)).rejects.toMatchObject({ code: 'EADDRINUSE' });
  await expect(fetch(`http://127.0.0.1:${port}`)).rejects.toThrow('fetch failed');
  await node.start();
  await expect.poll(() => node.status().notReady).toEqual([]);
  expect((await fetch(`http://127.0.0.1:${port}`)).status).toBe(200);

  const unstarted = await openNode({ dataDir: join(dir, 'unstarted') });
  const unused = unstarted.status().ports['s3'];
  await unstarted.stop();
  await occupy(unused);
});

test('a node names the S3 port that another program has taken before the node joined the store', async () => {
  const node = await openNode({ dataDir: join(dir, 'robbed'), onError: () => {} }, { s3: await freeAddress() });
  onTestFinished(() => node.stop());
  await occupy(node.status().ports['s3']);
  await node.start().catch(() => {}); // The node may fail before or after it has started.
  expect(await node.closed).toMatchObject({ code: 'NODE_PORT_IN_USE' });
});

test('after a reload, S3 clients get the new certificate', async () => {
  const files = { tlsCert: join(dir, 'cert.pem'), tlsKey: join(dir, 'key.pem') };
  const issue = async (prefix: string): Promise<string> => {
    const read = (name: string) => readFile(new URL(`../../tracker/test/fixtures/${prefix}${name}`, import.meta.url));
    await writeFile(files.tlsCert, await read('cert.pem'));
    await writeFile(files.tlsKey, await read('key.pem'), { mode: 0o600 });
    return new X509Certificate(await read('cert.pem')).fingerprint256;
  };
  const old = await issue('');
  const node = await openNode({ dataDir: join(dir, 'tls'), ...files });
  onTestFinished(() => node.stop());
  await node.start();
  while (!node.status().ready) await pause(50);
  const served = async (): Promise<string> => {
    const socket = connect({ host: '127.0.0.1', port: node.status().ports['s3'], rejectUnauthorized: false });
    await once(socket, 'secureConnect');
    const { fingerprint256 } = socket.getPeerCertificate();
    socket.destroy();
    return fingerprint256;
  };
  expect(await served()).toBe(old);
  const renewed = await issue('renewed-');
  await node.reload();
  expect(await served()).toBe(renewed);
});

test('a port that another program uses is named, with what to do', async () => {
  const options = { name: 'taken', dataDir: join(dir, 'taken'), http: '127.0.0.1:0' };
  await expect(openNode(options, { s3: `127.0.0.1:${portOf(0)}` })).rejects.toMatchObject({
    code: 'NODE_PORT_IN_USE',
    hint: expect.stringContaining('`s3`'),
  });
});

test('files that exist become objects when an operator makes a bucket of their directory', async () => {
  const client = new TestClient(portOf(0), key);
  await fetch(`${nodes[0]?.status().http}/v1/dfs/files/papers%2Fa`, { method: 'PUT', body: 'old' });
  expect((await client.send('PUT', '/papers')).all('Code')).toEqual(['BucketAlreadyExists']);
  expect(await post('bucket', { name: 'papers', owner: 'ann' })).toMatchObject({ owner: 'ann' });
  expect((await client.send('GET', '/papers/a')).text).toBe('old');
});

async function upload(client: TestClient, path: string, parts: readonly Buffer[]) {
  const uploadId = (await client.send('POST', path, { query: { uploads: '' } })).all('UploadId')[0] ?? '';
  const listed = parts.map(async (body, index) => {
    const partNumber = String(index + 1);
    const { headers } = await client.send('PUT', path, { query: { uploadId, partNumber }, body });
    return `<Part><PartNumber>${partNumber}</PartNumber><ETag>${headers.get('etag')}</ETag></Part>`;
  });
  const body = `<CompleteMultipartUpload>${(await Promise.all(listed)).join('')}</CompleteMultipartUpload>`;
  return client.send('POST', path, { query: { uploadId }, body });
}

test('an object of one short part has its content', async () => {
  const clients = nodes.map((_, index) => new TestClient(portOf(index), key));
  const [client] = clients as [TestClient];
  await client.send('PUT', '/short');
  await upload(client, '/short/a', [Buffer.from('content')]);
  for (const { text } of await Promise.all(clients.map((one) => one.send('GET', '/short/a')))) {
    expect(text).toBe('content');
  }
});

test('an object leaves out the parts that the client has not listed', async () => {
  const client = new TestClient(portOf(0), key);
  await client.send('PUT', '/unlisted');
  const uploadId = (await client.send('POST', '/unlisted/a', { query: { uploads: '' } })).all('UploadId')[0] ?? '';
  const send = (partNumber: string, body: string) =>
    client.send('PUT', '/unlisted/a', { query: { uploadId, partNumber }, body });
  await send('1', 'before');
  const { headers } = await send('2', 'content');
  await send('3', 'after');
  const listed = `<Part><PartNumber>2</PartNumber><ETag>${headers.get('etag')}</ETag></Part>`;
  const body = `<CompleteMultipartUpload>${listed}</CompleteMultipartUpload>`;
  expect((await client.send('POST', '/unlisted/a', { query: { uploadId }, body })).status).toBe(200);
  expect((await client.send('GET', '/unlisted/a')).text).toBe('content');
  expect((await client.send('GET', '/unlisted/a', { query: { partNumber: '1' } })).text).toBe('content');
});

test('a large object has the parts of its upload, and goes with them', async () => {
  const client = new TestClient(portOf(0), key);
  await client.send('PUT', '/large');
  const parts = [randomBytes(5 * mebibyte), randomBytes(5 * mebibyte), randomBytes(9)];
  expect((await upload(client, '/large/a', parts)).all('ETag')[0]).toMatch(/-3/);
  const whole = await fetch(`${nodes[1]?.status().http}/v1/dfs/files/large%2Fa`);
  expect(Buffer.concat(parts).equals(Buffer.from(await whole.arrayBuffer()))).toBe(true);
  await client.send('DELETE', '/large/a');
  // The servers delete the content soon afterwards.
  await vi.waitFor(
    async () => {
      const metrics = await (await fetch(`${nodes[1]?.status().http}/metrics`)).text();
      expect(Number(/^grp_dfs_bytes (\d+)/m.exec(metrics)?.[1])).toBeLessThan(mebibyte);
    },
    { timeout: 60_000, interval: 200 },
  );
});

test.runIf(isLong)(
  'operators see how much each bucket contains, also of more files than are counted at once',
  async () => {
    const client = new TestClient(portOf(0), key);
    const put = (name: string) => client.send('PUT', `/space/${name}`, { body: 'four' });
    await client.send('PUT', '/space');
    await client.send('PUT', '/space-2');
    await put('a');
    await post('bucket', { name: 'space', versions: 'on' });
    await put('a');
    for (let from = 0; from < 1_000; from += 50) {
      await Promise.all(Array.from({ length: 50 }, (_, at) => put(`${from + at}`)));
    }
    await client.send('DELETE', '/space/0');
    const uploadId = (await client.send('POST', '/space/b', { query: { uploads: '' } })).all('UploadId')[0] ?? '';
    await client.send('PUT', '/space/b', { query: { uploadId, partNumber: '1' }, body: 'part of b' });
    const counted = async (): Promise<unknown> => {
      const response = await fetch(`${nodes[1]?.status().http}/v1/dfs/buckets`);
      return ((await response.json()) as { buckets: readonly { name: string }[] }).buckets.filter(({ name }) =>
        name.startsWith('space'),
      );
    };
    const none = { objects: 0, bytes: 0, olderBytes: 0, uploadBytes: 0 };
    // Another node may see the last changes a moment later.
    await expect.poll(counted).toMatchObject([
      { name: 'space', objects: 1_000, bytes: 4_000, olderBytes: 8, uploadBytes: 9 },
      { name: 'space-2', ...none },
    ]);
  },
);

test('each node counts all objects and parts for the quota of a bucket', async () => {
  const clients = nodes.map((_, index) => new TestClient(portOf(index), key));
  const put = async (index: number, name: string, bytes: number) =>
    (await clients[index]?.send('PUT', `/limited/${name}`, { body: new Uint8Array(bytes) }))?.status;
  expect(await post('bucket', { name: 'limited', owner: 'ann', quota: '1kB' })).toMatchObject({ quota: 1_000 });
  await upload(clients[0] as TestClient, '/limited/a', [Buffer.alloc(600)]);
  expect([await put(1, 'b', 401), await put(2, 'b', 400), await put(0, 'c', 1)]).toEqual([403, 200, 403]);
  await clients[1]?.send('DELETE', '/limited/a');
  expect(await put(2, 'c', 600)).toBe(200);
  expect(await post('bucket', { name: 'limited', quota: 'lots' })).toMatchObject({
    error: { code: 'NODE_REQUEST_INVALID' },
  });
  expect(await post('bucket', { name: 'limited', quota: 'none' })).toMatchObject({ quota: null });
  expect(await put(0, 'd', 1)).toBe(200);
});

test('a node that crashes is not needed', async () => {
  await nodes[2]?.stop({ leave: false });
  const client = new TestClient(portOf(1), key);
  await client.send('PUT', '/two');
  expect((await client.send('PUT', '/two/a', { body: 'x' })).status).toBe(200);
});

// One of the three nodes has crashed.
describe.each([
  ['s3cmd', ['--version']],
  ['rclone', ['version']],
  ['restic', ['version']],
  ['aws', ['--version']],
])('%s', (program, version) => {
  const isTried = (isLong || program === 'rclone') && spawnSync(program, version, { stdio: 'ignore' }).status === 0;

  test.runIf(isTried)(`stores files and reads them again (needs ${program})`, async () => {
    const endpoint = `127.0.0.1:${portOf(0)}`;
    const work = join(dir, program);
    await mkdir(work);
    const [source, target] = [join(work, 'source'), join(work, 'target')];
    const content = randomBytes(6 * mebibyte);
    await writeFile(source, content);
    const config = join(work, 'config');
    const lines = [
      `access_key=${key.id}`,
      `secret_key=${key.secret}`,
      `host_base=${endpoint}`,
      `host_bucket=${endpoint}`,
    ];
    await writeFile(config, program === 's3cmd' ? `[default]\n${lines.join('\n')}\nuse_https=False\n` : '');
    const env = {
      PATH: process.env['PATH'],
      HOME: work,
      AWS_EC2_METADATA_DISABLED: 'true',
      AWS_DEFAULT_REGION: 'us-east-1',
      AWS_ACCESS_KEY_ID: key.id,
      AWS_SECRET_ACCESS_KEY: key.secret,
      AWS_CONFIG_FILE: config,
      RCLONE_CONFIG: config,
      RCLONE_CONFIG_G_TYPE: 's3',
      RCLONE_CONFIG_G_PROVIDER: 'Other',
      RCLONE_CONFIG_G_ENV_AUTH: 'true',
      RCLONE_CONFIG_G_ENDPOINT: `http://${endpoint}`,
      RESTIC_PASSWORD: 'x',
      RESTIC_REPOSITORY: `s3:http://${endpoint}/restic/repo`,
    };
    const aws = ['--endpoint-url', `http://${endpoint}`, 's3'];
    const commands: Readonly<Record<string, readonly (readonly string[])[]>> = {
      s3cmd: [
        ['-c', config, 'mb', 's3://s3cmd'],
        ['-c', config, 'put', '--multipart-chunk-size-mb=5', source, 's3://s3cmd/a b'],
        ['-c', config, 'get', 's3://s3cmd/a b', target],
      ],
      rclone: [
        ['copyto', '--s3-upload-cutoff=5M', '--s3-chunk-size=5M', source, 'g:rclone/a b'],
        ['copyto', 'g:rclone/a b', target],
      ],
      restic: [['init'], ['backup', source], ['check', '--read-data'], ['restore', 'latest', '--target', work]],
      aws: [
        [...aws, 'mb', 's3://aws'],
        [...aws, 'cp', source, 's3://aws/a b'],
        [...aws, 'cp', 's3://aws/a b', target],
      ],
    };
    for (const args of commands[program] ?? []) await run(program, args, { env });
    const restored = program === 'restic' ? join(work, source) : target;
    expect((await readFile(restored)).equals(content)).toBe(true);
  });
});
