// How the files of `connectNode` deal with nodes that die, hang or send wrong bytes. The nodes are scripted here.
// packages/node/test/node-files.e2e.test.ts runs the same calls against a real node.
import { createHash, randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { PassThrough, Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, onTestFinished, test } from 'vitest';
import { connectNode } from '../src/index.ts';

const content = randomBytes(600_000);
const sha256 = createHash('sha256').update(content).digest('hex');

type Script = (request: IncomingMessage, response: ServerResponse) => unknown;

const sendJson = (response: ServerResponse, status: number, body: object) =>
  response.writeHead(status).end(JSON.stringify(body));
const refusing =
  (status: number, code: string): Script =>
  (_, response) =>
    sendJson(response, status, { error: { code, message: `${code}.` } });

/** Sends the headers of a download, and returns its body. */
function beginDownload({ headers }: IncomingMessage, response: ServerResponse): Buffer {
  const offset = Number(/\d+/.exec(headers.range ?? '')?.[0] ?? 0);
  const own = { 'grp-version': 7, etag: `"${sha256}"`, 'content-length': content.length - offset };
  response.writeHead(headers.range === undefined ? 200 : 206, own);
  return content.subarray(offset);
}

const healthy: Script = async (request, response) => {
  if (request.method === 'GET') return response.end(beginDownload(request, response));
  return sendJson(response, 201, { schema: 'put', version: 7, bytes: (await buffer(request)).length });
};

/**
 * Connects to two nodes. Whichever gets the first request for content follows the script `first`, and the other one
 * `second`. `urls` lists those requests.
 */
async function connect(first: Script, second = healthy, { timeoutMs = 20_000, knowsBoth = true } = {}) {
  const urls: string[] = [];
  const scripts = new Map<number, Script>();
  const servers: string[] = [];
  for (const at of [0, 1]) {
    const server = createServer((request, response) => {
      const { url = '' } = request;
      if (url === '/v1/kv/status') {
        return sendJson(response, 200, { schema: 's', servers: servers.map((http) => ({ http })) });
      }
      if (!url.startsWith('/v1/dfs/files/')) {
        return sendJson(response, 200, {
          schema: 's',
          files: [],
          manifest: { version: 7, bytes: content.length, holders: [] },
        });
      }
      urls.push(url);
      if (!scripts.has(at)) scripts.set(at, scripts.size === 0 ? first : second);
      return scripts.get(at)?.(request, response);
    });
    await once(server.listen(0, '127.0.0.1'), 'listening');
    onTestFinished(() => server.close().closeAllConnections());
    servers.push(`127.0.0.1:${(server.address() as AddressInfo).port}`);
  }
  const node = connectNode({ servers: servers.slice(0, knowsBoth ? 2 : 1), timeoutMs, logger: { log() {} } });
  onTestFinished(() => node.close());
  return { node, files: node.files, urls };
}

const dying: Script = (request) => request.socket.destroy();
const hanging: Script = () => {};

describe.for([
  ['dies', dying],
  ['hangs', hanging],
  ['lacks the role', refusing(404, 'NODE_ROLE_ABSENT')],
  ['has no leader', refusing(503, 'DFS_META_NO_QUORUM')],
  ['is busy', refusing(429, 'DFS_BUSY')],
  ['is the page of a proxy', (_, response) => response.end('<html>')],
] satisfies [string, Script][])('if a node %s', { timeout: 20_000 }, ([, script]) => {
  test('a read and a put of bytes go to the next, with the same request id', async () => {
    const [reader, writer] = [await connect(script), await connect(script)];
    const [read, put] = await Promise.all([reader.files.read('a'), writer.files.put('a', content)]);
    expect([content.equals(read), put.bytes]).toEqual([true, content.length]);
    expect(writer.urls.length).toBeGreaterThan(1);
    expect([...new Set(writer.urls)]).toEqual([expect.stringContaining('request-id=')]);
  });
});

describe('a download', { timeout: 20_000 }, () => {
  test.for(['dies', 'hangs'])('continues with the same version if its node %s halfway', async (fault) => {
    const { files, urls } = await connect((request, response) => {
      response.write(
        beginDownload(request, response).subarray(0, 200_000),
        () => fault === 'dies' && response.destroy(),
      );
    });
    expect(content.equals(await files.read('a'))).toBe(true);
    expect(urls).toEqual(['/v1/dfs/files/a', '/v1/dfs/files/a?version=7']);
  });

  test('does not blame the node for a slow reader', async () => {
    const { files, urls } = await connect(healthy);
    const { stream } = files.get('a');
    await once(stream, 'readable');
    await sleep(2_500);
    expect([content.equals(await buffer(stream)), urls.length]).toEqual([true, 1]);
  });

  test('with wrong bytes fails before its last chunk', async () => {
    const { files } = await connect((request, response) =>
      response.end(Buffer.alloc(beginDownload(request, response).length)),
    );
    let bytes = 0;
    const stream = files.get('a').stream.on('data', (chunk: Buffer) => (bytes += chunk.length));
    expect(await once(stream, 'error')).toMatchObject([{ code: 'DFS_CORRUPT' }]);
    expect(bytes).toBeLessThan(content.length);
  });
});

describe('a put of a stream', { timeout: 20_000 }, () => {
  test.for([
    ['dies', dying],
    ['hangs', hanging],
  ] satisfies [string, Script][])('fails, and is not sent again, if its node %s', async ([, script]) => {
    const { files, urls } = await connect(script, healthy, { timeoutMs: 1_000 });
    await expect(files.put('a', Readable.from([content]))).rejects.toMatchObject({ code: 'DFS_META_UNREACHABLE' });
    expect(urls).toHaveLength(1);
  });

  test('does not blame the node for a slow stream', async () => {
    const { files } = await connect(healthy, healthy, { timeoutMs: 1_000 });
    const stream = new PassThrough();
    const put = files.put('a', stream);
    stream.write('first');
    await sleep(1_500);
    stream.end('last');
    expect(await put).toMatchObject({ bytes: 9 });
  });
});

test('the error on which all nodes agree ends the call', async () => {
  const script = refusing(503, 'DFS_NO_SERVERS');
  const { files, urls } = await connect(script, script);
  await expect(files.put('a', content)).rejects.toMatchObject({ code: 'DFS_NO_SERVERS' });
  expect(urls).toHaveLength(2);
});

test('a large put gives up if one node is dead and the other keeps refusing', async () => {
  const refusingAtEnd: Script = (request, response) =>
    request.resume().on('end', () => refusing(503, 'DFS_META_NO_QUORUM')(request, response));
  const { files } = await connect(dying, refusingAtEnd, { timeoutMs: 1_500 });
  await expect(files.put('a', content)).rejects.toMatchObject({ code: 'DFS_META_NO_QUORUM' });
}, 20_000);

test('a short timeout still leaves time to ask another node', async () => {
  const { files } = await connect(hanging, healthy, { timeoutMs: 1_900 });
  expect(content.equals(await files.read('a'))).toBe(true);
});

test('a call gives up if no node responds', async () => {
  const { files } = await connect(hanging, hanging, { timeoutMs: 300 });
  await expect(files.read('a')).rejects.toMatchObject({ code: 'DFS_META_UNREACHABLE' });
  await expect(files.read('a', { timeoutMs: 20 })).rejects.toMatchObject({ code: 'DFS_TIMEOUT' });
});

test('the client learns further nodes from the first', async () => {
  const { files } = await connect(dying, healthy, { knowsBoth: false });
  await files.list();
  expect(content.equals(await files.read('a'))).toBe(true);
});

test('64 calls run at a time, and close waits for those in flight', async () => {
  const held: (() => void)[] = [];
  const holding: Script = (request, response) => held.push(() => healthy(request, response));
  const { node, files } = await connect(holding, holding);
  await files.list();
  const reads = Array.from({ length: 65 }, () => files.read('a'));
  const waiting = new AbortController();
  const cancelled = files.read('a', { signal: waiting.signal });
  await expect.poll(() => held.length).toBe(64);
  waiting.abort();
  await expect(cancelled).rejects.toMatchObject({ code: 'DFS_ABORTED' });

  const closing = node.close();
  const releasing = setInterval(() => held.splice(0).forEach((release) => release()), 5);
  await Promise.all(reads).finally(() => clearInterval(releasing));
  await closing;
  await expect(files.read('a')).rejects.toMatchObject({ code: 'DFS_ABORTED' });
});
