// How commands and clients get access to a node: with the cluster key, with the key file of a node on this host, or
// with a token.
//
// A client reaches a server on loopback under the name 0.0.0.0 too, which it treats as another host.
import { randomBytes } from 'node:crypto';
import { chmodSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { networkInterfaces, tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { keyHolderTls } from '@grp/certificates';
import { proveKeyFile } from '@grp/certificates/internal';
import { silentLogger } from '@grp/core';
import { connectKv } from '@grp/kv';
import { connectEtcd } from '@grp/kv/etcd';
import { createNode, type NodeOptions } from '@grp/node';
import { cert, key as certKey } from '@grp/testkit/certificate';
import { afterAll, afterEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import { Access } from '../src/client/access.ts';
import { NodeClient } from '../src/client/http-client.ts';
import { createPass, openRelay } from '../src/commands/console/relay.ts';
import { fakeNode, type FakeNode } from './support/fake-node.ts';
import { startGrp } from './support/process.ts';
import { grp } from './support/run.ts';

const dir = mkdtempSync(join(tmpdir(), 'grp-cluster-key-'));
afterAll(() => rmSync(dir, { recursive: true }));
afterEach(() => vi.unstubAllEnvs());

function secretFile(content: string = randomBytes(32).toString('base64')): string {
  const file = join(dir, randomBytes(8).toString('hex'));
  writeFileSync(file, `${content}\n`, { mode: 0o600 });
  return file;
}

const keyIn = (file: string): Buffer => Buffer.from(readFileSync(file, 'utf8'), 'base64');
const elsewhere = (url: string): string => url.replace('127.0.0.1', '0.0.0.0');
const ownAddress = Object.values(networkInterfaces())
  .flat()
  .find((link) => link?.family === 'IPv4' && !link.internal)?.address;
const token = 'a-token-with-all-rights';
const tokenFile = secretFile(token);

async function startNode(options: Partial<NodeOptions> = {}) {
  const dataDir = mkdtempSync(join(dir, 'data-'));
  const node = await createNode({
    roles: ['swim', 'kv'],
    bind: '127.0.0.1:0',
    dataDir,
    logger: silentLogger,
    ...options,
  });
  onTestFinished(() => node.close());
  await node.start();
  await node.ready();
  return { node, url: `http://127.0.0.1:${node.status().ports.http}` };
}

/** A server without TLS that responds like a node. */
async function plainNode(): Promise<FakeNode> {
  const node = await fakeNode();
  onTestFinished(() => node.close());
  node.respond('GET /ok', { status: 200, body: { ok: true } });
  return node;
}

describe('a node with a key', () => {
  test('serves a command with the key under any name, and one on its host without a flag', async () => {
    const keyFile = secretFile();
    const { url } = await startNode({ keyFile });
    const remote = ['--node', elsewhere(url), '--key-file', keyFile];
    expect(await grp('kv', 'put', 'colour', 'blue', ...remote)).toMatchObject({ code: 0, stderr: '' });
    expect((await grp('node', 'status', ...remote)).code).toBe(0);
    expect((await grp('kv', 'get', 'colour', '--node', url)).stdout).toBe('blue\n');
    const offline = await grp('node', 'ca', '--fingerprint', '--key-file', keyFile);
    expect((await grp('node', 'ca', '--fingerprint', '--node', url)).stdout).toBe(offline.stdout);
  });

  test('takes an upload as the first request of a client', async () => {
    const { url } = await startNode({
      keyFile: secretFile(),
      roles: ['swim', 'dfs'],
      roleOptions: { dfs: { replicas: 1 } },
    });
    const headers = { 'content-type': 'application/octet-stream' };
    const upload = (): Promise<object> =>
      NodeClient.local(url, 20_000).upload('/v1/dfs/files/a', Readable.from([Buffer.from('content')]), { headers });
    // The node is ready before its file server has joined the store.
    await expect.poll(upload, { timeout: 30_000 }).toHaveProperty('version');
    const client = NodeClient.local(url, 20_000);
    expect(String(Buffer.concat(await (await client.download('/v1/dfs/files/a')).toArray()))).toBe('content');
  });

  test('needs only one of the keys in the file, and a command says at once if it has none', async () => {
    const [keyFile, other] = [secretFile(), secretFile()];
    const { url } = await startNode({ keyFile });
    const both = secretFile(readFileSync(other, 'utf8') + readFileSync(keyFile, 'utf8'));
    expect((await grp('kv', 'put', 'a', '1', '--node', url, '--key-file', both)).code).toBe(0);
    for (const words of [
      ['kv', 'ls'],
      ['node', 'status'],
    ]) {
      const { stderr } = await grp(...words, '--node', url, '--key-file', other, '--timeout', '10m');
      expect(stderr).toContain(`does not come from a key in ${other}`);
    }
  });

  test('tells a user who cannot read its key file what to do', async () => {
    const keyFile = secretFile();
    const { url } = await startNode({ keyFile });
    rmSync(keyFile);
    const { code, stderr } = await grp('kv', 'ls', '--node', url);
    expect(code).not.toBe(0);
    expect(stderr).toMatch(new RegExp(`${keyFile}, but you cannot read it[^]*--key-file`));
  });

  test("gives a command with a token only the token's rights", async () => {
    const reader = secretFile('a-token-that-only-reads name=reader right=read');
    const keyFile = secretFile();
    const { url } = await startNode({ keyFile, tokenFile: reader });
    expect((await grp('kv', 'ls', '--node', url, '--token-file', reader)).code).toBe(0);
    expect((await grp('kv', 'put', 'a', '1', '--node', url, '--token-file', reader)).code).not.toBe(0);
    vi.stubEnv('GRP_KEY_FILE', keyFile);
    expect((await grp('kv', 'put', 'a', '1', '--node', url, '--token-file', reader)).code).not.toBe(0);
    expect((await grp('kv', 'put', 'a', '1', '--node', url, '--token-file', reader, '--key-file', keyFile)).code).toBe(
      0,
    );
    expect((await grp('kv', 'ls', '--node', url, '--token-file', tokenFile)).stderr).toContain('refuses the token in');
  });

  test('lets commands and clients use keys and files with a token that may write', async () => {
    const [writes, reads] = ['a-token-that-may-write right=write', 'a-token-that-only-reads right=read'];
    const [writer, reader] = [secretFile(writes), secretFile(reads)];
    const { url } = await startNode({
      roles: ['swim', 'kv', 'dfs'],
      roleOptions: { dfs: { replicas: 1 } },
      keyFile: secretFile(),
      tokenFile: secretFile(`${writes}\n${reads}`),
    });
    const as = (file: string, ...words: string[]) => grp(...words, '--node', url, '--token-file', file);

    await using kv = connectKv({ servers: [url], tokenFile: writer });
    await using lock = await kv.lock('report');
    expect(await kv.txn({ if: [lock.condition], do: [{ put: 'a', value: '1' }] })).toMatchObject({ succeeded: true });

    const copy = join(dir, 'copy');
    expect(await as(writer, 'dfs', 'put', secretFile('hello'), 'notes/a')).toMatchObject({ code: 0 });
    expect(await as(reader, 'dfs', 'get', 'notes/a', copy)).toMatchObject({ code: 0 });
    expect(readFileSync(copy, 'utf8')).toBe('hello\n');
    expect((await as(reader, 'dfs', 'rm', 'notes/a')).stderr).toContain('needs the right write');
    expect(await as(writer, 'dfs', 'rm', 'notes/a')).toMatchObject({ code: 0 });
    expect((await as(writer, 'dfs', 'keys')).stderr).toContain('needs the right all');
  });

  test('that requires client certificates needs no flag either', async () => {
    const [tlsCert, tlsKey] = [secretFile(String(cert)), secretFile(String(certKey))];
    const { node } = await startNode({ keyFile: secretFile(), tlsCert, tlsKey, tlsClientCa: tlsCert });
    const { http } = node.status();
    for (const url of [http, http.replace('https:', 'http:')]) {
      expect(await grp('kv', 'ls', '--node', url)).toMatchObject({ code: 0 });
    }
  });

  test('serves connectKv, NodeClient and etcd clients that have the key', async () => {
    const keyFile = secretFile();
    const { url, node } = await startNode({ keyFile });
    await using kv = connectKv({ servers: [elsewhere(url)], keyFile });
    await kv.put('a', '1');
    const client = await NodeClient.open({ url: elsewhere(url), timeoutMs: 5_000, keyFile });
    expect(await client.get('/v1/kv/status')).toHaveProperty('servers');

    const endpoints = [`127.0.0.1:${node.status().ports.kv}`];
    const { servername: _servername, ...tls } = await keyHolderTls(keyIn(keyFile));
    await using holder = connectEtcd({ endpoints, tls });
    expect((await holder.get('a'))?.value).toBe('1');
    await using stranger = connectEtcd({ endpoints, tls: { ca: tls.ca } });
    await expect(stranger.get('a')).rejects.toMatchObject({ code: 'KV_DENIED' });
  });

  test.each([
    ['keeps its etcd member list from strangers', undefined, 400],
    ['shows its etcd member list to anybody if it has tokens', tokenFile, 200],
  ])('%s', async (_, tokens, status) => {
    const { node } = await startNode({ keyFile: secretFile(), tokenFile: tokens });
    const request = { method: 'POST', body: '{}', headers: { 'content-type': 'application/json' } };
    const url = `http://127.0.0.1:${node.status().ports.kv}/v3/cluster/member/list`;
    expect((await fetch(url, request)).status).toBe(status);
  });

  test.runIf(ownAddress)("needs no flag at this host's own address either", async () => {
    const { node } = await startNode({ keyFile: secretFile(), http: `${ownAddress}:0` });
    for (const url of [node.status().http, node.status().http.replace('https:', 'http:')]) {
      expect((await grp('kv', 'put', 'a', '1', '--node', url)).code).toBe(0);
      expect((await grp('node', 'faults', '--clear', '--node', url)).code).toBe(0);
    }
  });

  test('is found again by clients whose key file gets its key later', async () => {
    const [keyFile, late] = [secretFile(), secretFile()];
    const { url } = await startNode({ keyFile });
    await using kv = connectKv({ servers: [url], keyFile: late, timeoutMs: 2_000, logger: silentLogger });
    const client = await NodeClient.open({ url, timeoutMs: 5_000, keyFile: late });
    await expect(kv.get('a')).rejects.toThrow(/does not come from a key in keyFile/);
    await expect(kv.watch('a').next()).rejects.toMatchObject({ code: 'TLS_REFUSED' });
    expect(() => connectKv({ servers: [url], tls: { ca: 'ca.pem' } })).toThrow('readFileSync');
    await expect(client.get('/v1')).rejects.toThrow(/does not come from a key in/);
    writeFileSync(late, readFileSync(keyFile));
    expect(await kv.get('a')).toBeUndefined();
    expect(await client.get('/v1')).toHaveProperty('routes');
  });

  test('is sent an upload with the key, although a probe has succeeded without it', async () => {
    const { url } = await startNode({ keyFile: secretFile() });
    const client = NodeClient.local(url, 5_000);
    await client.get('/livez');
    const upload = client.upload('/v1/nothing', Readable.from(['text']), { headers: {} });
    await expect(upload).rejects.toMatchObject({ code: 'NODE_ROUTE_UNKNOWN' });
  });

  test('opens its console only to the URL that the command prints', async () => {
    const { url } = await startNode({ keyFile: secretFile() });
    const access = new Access({});
    await NodeClient.using(access, url, 5_000).get('/v1');
    const statusOf = async (pass: string | undefined, sent: string): Promise<number> => {
      const relay = await openRelay({ urls: [url], access, pass, onMoved: () => {} });
      onTestFinished(() => relay.close());
      return (await fetch(`${relay.url}/v1/kv/status`, { headers: { authorization: `Bearer ${sent}` } })).status;
    };
    const pass = createPass();
    expect(await statusOf(pass, pass)).toBe(200);
    expect(await statusOf(pass, createPass())).toBe(401);
    expect(await statusOf(undefined, pass)).toBe(502);
  });
});

describe('a program on a loopback port that names a key file', () => {
  /** Returns the error of a request to a server that names `keyFile`, with a proof for its own or another port. */
  async function askNamer(keyFile: string, key: Uint8Array, portOffset = 0): Promise<string> {
    const node = await plainNode();
    const error = { code: 'NODE_KEY_NEEDED', message: 'The key is needed.' };
    node.respond('GET /ok', { status: 401, body: { error } });
    node.respond('GET /v1/node/key-file', (response) => {
      const challenge = new URL(response.req.url ?? '', node.url).searchParams.get('challenge') ?? '';
      const port = Number(new URL(node.url).port) + portOffset;
      const proofs = [proveKeyFile(key, { keyFile, challenge, address: '127.0.0.1', port })];
      response.end(JSON.stringify({ keyFile, proofs }));
    });
    return NodeClient.local(node.url, 5_000)
      .get('/ok')
      .then(String, ({ message }: Error) => message);
  }

  test('must prove that it has the key, at its own port', async () => {
    const keyFile = secretFile();
    const unproven = /does not have a key that is in this file/;
    expect(await askNamer(keyFile, randomBytes(32))).toMatch(unproven);
    expect(await askNamer(keyFile, keyIn(keyFile), 1)).toMatch(unproven);
    expect(await askNamer(secretFile('some other text'), randomBytes(32))).toMatch(unproven);
    // With a valid proof, the client goes on, and this server refuses it again.
    expect(await askNamer(keyFile, keyIn(keyFile))).toBe('The key is needed.');
  });

  test('is reported as slow if it does not name the file in time', async () => {
    const node = await plainNode();
    node.respond('GET /ok', {
      status: 401,
      body: { error: { code: 'NODE_KEY_NEEDED', message: 'The key is needed.' } },
    });
    node.respond('GET /v1/node/key-file', () => {});
    await expect(NodeClient.local(node.url, 300).get('/ok')).rejects.toMatchObject({ code: 'CLI_NODE_TIMEOUT' });
  });

  test('cannot make a command open what is not a small private file', async () => {
    const shared = secretFile();
    chmodSync(shared, 0o644);
    for (const file of [dir, shared, secretFile('a'.repeat(100_000))]) {
      expect(await askNamer(file, randomBytes(32))).toMatch(/not a small file that only its owner can read/);
    }
  });
});

describe('a node without TLS', () => {
  test('gets no request from another host that has a token or a key', async () => {
    const node = await plainNode();
    const url = elsewhere(node.url);
    for (const words of [['kv', 'get', 'a'], ['node', 'status'], ['top']]) {
      expect((await grp(...words, '--node', url, '--token-file', tokenFile)).stderr).toMatch(/token was not sent/);
      expect((await grp(...words, '--node', url, '--key-file', secretFile())).stderr).toMatch(
        /not use TLS[^]*--insecure/,
      );
    }
    const local = await NodeClient.open({ url: node.url, timeoutMs: 5_000, tokenFile });
    await expect(local.at(url).get('/ok')).rejects.toMatchObject({ code: 'SECRET_UNENCRYPTED' });
    await expect(NodeClient.local(url, 5_000, `Bearer ${token}`).get('/ok')).rejects.toThrow(/token was not sent/);
    expect(node.seen).toEqual([]);
  });

  test('gets no body from another host, unless with insecure', async () => {
    const node = await plainNode();
    const install = ['swim', 'keys', 'install', '--key-file', secretFile(), '--node'];
    const upload = NodeClient.local(elsewhere(node.url), 5_000).upload('/ok', Readable.from(['a']), { headers: {} });
    await expect(upload).rejects.toMatchObject({ code: 'SECRET_UNENCRYPTED' });
    for (const words of [install, ['chat', 'create-account', 'ann', '--node']]) {
      expect((await grp(...words, elsewhere(node.url))).code).not.toBe(0);
    }
    expect((await grp(...install, elsewhere(node.url))).stderr).toMatch(/request was not sent/);
    expect(node.seen.filter(({ method }) => method !== 'GET')).toEqual([]);
    await grp(...install, elsewhere(node.url), '--insecure');
    expect(node.seen.at(-1)?.body).toHaveProperty('key');
  });

  test('gets no key in a body if it refuses strangers, even on loopback', async () => {
    const node = await plainNode();
    node.respond('GET /v1', { status: 401, body: { error: { code: 'NODE_KEY_NEEDED', message: 'No.' } } });
    await grp('swim', 'keys', 'install', '--key-file', secretFile(), '--node', node.url);
    expect(new Set(node.seen.map(({ method }) => method))).toEqual(new Set(['GET']));
  });

  test('gets the token on loopback, and from another host with insecure, even if a key is named', async () => {
    const node = await plainNode();
    const options = { timeoutMs: 5_000, tokenFile, keyFile: secretFile() };
    await (await NodeClient.open({ ...options, url: node.url })).get('/ok');
    await (await NodeClient.open({ ...options, url: elsewhere(node.url), insecure: true })).get('/ok');
    vi.stubEnv('GRP_INSECURE', '1');
    await grp('node', 'status', '--node', elsewhere(node.url), '--token-file', tokenFile);
    expect(node.seen.map(({ authorization }) => authorization)).toEqual(Array(3).fill(`Bearer ${token}`));
  });

  test('serves a command whose GRP_KEY_FILE is unreadable, but not one whose --key-file is', async () => {
    const { url } = await startNode();
    const absent = join(dir, 'absent');
    expect((await grp('kv', 'ls', '--node', url, '--key-file', absent)).stderr).toContain('cannot be read');
    for (const file of [absent, secretFile()]) {
      vi.stubEnv('GRP_KEY_FILE', file);
      expect((await grp('kv', 'put', 'a', '1', '--node', url)).code).toBe(0);
    }
  });
});

test('a command with a key still trusts a node without a key by --tls-ca', async () => {
  const [tlsCert, tlsKey] = [secretFile(String(cert)), secretFile(String(certKey))];
  const { url } = await startNode({ tlsCert, tlsKey, tokenFile });
  const flags = ['--key-file', secretFile(), '--tls-ca', tlsCert, '--token-file', tokenFile];
  expect(await grp('kv', 'put', 'a', '1', '--node', url, ...flags)).toMatchObject({ code: 0 });
});

test('node status, top and doctor show an insecure node', async () => {
  const child = startGrp(['node', 'start', '--name', 'open', '--bind', '127.0.0.1:0', '--insecure', '--json']);
  onTestFinished(async () => void (child.child.kill() && (await child.ended)));
  const { http } = JSON.parse(await child.line(/grp\.node\.ready/)) as { readonly http: string };
  for (const words of [['node', 'status'], ['top'], ['doctor', '--bind', '127.0.0.1:0']]) {
    expect((await grp(...words, '--node', http)).stdout).toContain('insecure');
  }
});

test('a local cluster with a key needs no further flags', { timeout: 90_000 }, async () => {
  const place = ['--dir', join(dir, 'cluster')];
  onTestFinished(async () => void (await grp('cluster', 'down', ...place)));
  const up = ['-n', '2', '--role', 'swim,kv', '--base-port', '0', '--detach', '--key-file', secretFile()];
  expect(await grp('cluster', 'up', ...up, ...place)).toMatchObject({ code: 0 });
  for (const words of [['kv', 'put', 'a', '1'], ['cluster', 'status'], ['raft', 'status'], ['top']]) {
    expect(await grp(...words, ...place)).toMatchObject({ code: 0, stdout: expect.not.stringContaining('unknown') });
  }
});
