// The client of nodes over real HTTP.
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { createServer, type RequestListener } from 'node:http';
import type { AddressInfo } from 'node:net';
import { json } from 'node:stream/consumers';
import { promisify } from 'node:util';
import { create } from '@grp/core/internal';
import { expect, onTestFinished, test } from 'vitest';
import { utf8 } from '../src/bytes.ts';
import { binaryType } from '../src/http/binary.ts';
import { answerKvRequest } from '../src/http/documents.ts';
import { watchLines } from '../src/http/watch-lines.ts';
import { connectKv } from '../src/index.ts';
import { PutRequest } from '../src/messages.ts';
import { oneServer } from './support/one-server.ts';

/** Creates a server that refuses binary requests, so that `listener` has to handle only JSON. */
function createJsonServer(listener: RequestListener) {
  return createServer((request, response) => {
    if (request.headers['content-type'] === binaryType) response.writeHead(415).end();
    else listener(request, response);
  });
}

test('watches work behind a proxy that finds their list too large', async () => {
  const { service, clock } = oneServer();
  let refusedCount = 0;
  const server = createServer(async (request, response) => {
    const body = (await json(request).catch(() => ({}))) as Parameters<typeof watchLines>[1];
    if (request.url !== '/v1/kv/watch') response.end('{}');
    else if ('watches' in body) response.writeHead(413).end(`<html>${++refusedCount}</html>`);
    else for await (const line of watchLines(service, body, { clock })) response.write(line);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => server.close().closeAllConnections());
  await service.execute({ case: 'put', value: create(PutRequest, { key: utf8('a'), value: utf8('1') }) });

  await using kv = connectKv({ servers: [`127.0.0.1:${(server.address() as AddressInfo).port}`] });
  const firsts = await Promise.all(
    [1, 2, 3].map(() => kv.watch('a', { fromRevision: 1 })[Symbol.asyncIterator]().next()),
  );
  expect([refusedCount, ...firsts.map(({ done }) => done)]).toEqual([1, false, false, false]);
});

/** A client behind a proxy that responds with `refusal`, except to the routes in `passed`. `puts` gets the position of each put. */
async function behindProxy(passed: Readonly<Record<string, object>>, refusal: () => number, puts: unknown[]) {
  const server = createJsonServer((request, response) => {
    request.resume();
    const name = request.url?.slice('/v1/kv/'.length) ?? '';
    if (name === 'put') puts.push(request.headers['grp-position']);
    if (name in passed) response.end(JSON.stringify(passed[name]));
    // Some proxies send a page, and others JSON that looks like an error of grp.
    else response.writeHead(refusal()).end(name === 'range' ? '<html></html>' : '{"error":"No."}');
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => server.close().closeAllConnections());
  return connectKv({ servers: [`127.0.0.1:${(server.address() as AddressInfo).port}`] });
}

test.each([403, 404, 405, 501])('a client writes through a proxy that refuses positions with %i', async (code) => {
  const onlyPuts = { put: { revision: 2 } };
  const alsoStatus = { ...onlyPuts, status: { position: 5, notReady: 'it was removed' } };
  for (const passed of [onlyPuts, alsoStatus]) {
    const puts: unknown[] = [];
    await using kv = await behindProxy(passed, () => code, puts);
    expect(await kv.put('a', '', { timeoutMs: 10_000 })).toBe(2);
    expect(puts).toEqual(['0']);
  }
});

test.each([401, 403])('a client blames the proxy that refuses all requests with %i', async (code) => {
  await using kv = await behindProxy({}, () => code, []);
  await expect(kv.get('a', { timeoutMs: 3_000 })).rejects.toMatchObject({ hint: expect.stringContaining('proxy') });
});

test.each([500, 502, 503, 504])('a client waits for a position while a proxy responds with %i', async (code) => {
  const passed: Record<string, object> = { put: { revision: 2 } };
  const puts: unknown[] = [];
  let refusedCount = 0;
  const refusal = (): number => {
    if (++refusedCount === 6) passed['status'] = { position: 7 };
    return code;
  };
  await using kv = await behindProxy(passed, refusal, puts);
  await kv.put('a', '', { timeoutMs: 20_000 });
  expect(puts).toEqual(['7']);
});

test('requests share connections, and what a server refuses keeps its code and its hint', async () => {
  const { service } = oneServer();
  const tokens = new Set<string | undefined>();
  let connections = 0;
  const server = createJsonServer((request, response) => {
    tokens.add(request.headers.authorization);
    const name = request.url?.slice('/v1/kv/'.length) ?? '';
    const ask = async () => {
      if (request.method === 'GET') return {};
      return answerKvRequest(service, { name, body: (await json(request)) as Record<string, unknown> }, {});
    };
    void ask()
      .catch((error: unknown) => (response.writeHead(409), { error }))
      .then((found) => response.end(JSON.stringify(found)));
  });
  server.on('connection', () => connections++);
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close());
  const { port } = server.address() as AddressInfo;
  await using kv = connectKv({ servers: [`http://127.0.0.1:${port}`], token: 'secret' });
  for (let at = 0; at < 20; at++) await kv.put('Größe', 'é'.repeat(at));
  expect(await kv.get('Größe')).toMatchObject({ value: 'é'.repeat(19), version: 20 });
  await expect(kv.get('a', { revision: 99 })).rejects.toMatchObject({
    code: 'KV_REVISION_FUTURE',
    kind: 'conflict',
    hint: expect.stringMatching(/./),
  });
  expect(connections).toBeLessThanOrEqual(2); // the second one asks where the servers are
  expect([...tokens]).toEqual(['Bearer secret']);
});

test('a release that keeps failing is reported, and lets the process end', async () => {
  const { service } = oneServer();
  const server = createJsonServer(async (request, response) => {
    const name = request.url?.slice('/v1/kv/'.length) ?? '';
    if (name !== 'lease-grant') return void response.destroy();
    const body = (await json(request)) as Record<string, unknown>;
    return void response.end(JSON.stringify(await answerKvRequest(service, { name, body }, {})));
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => server.close().closeAllConnections());

  // The last timer lets the repetitions begin.
  const program = `
    import { connectKv } from '${new URL('../src/index.ts', import.meta.url).href}';
    const lease = await connectKv({ servers: ['127.0.0.1:${(server.address() as AddressInfo).port}'] }).lease({ ttlMs: 600_000 });
    await lease.close();
    setTimeout(() => {}, 500);`;
  const args = ['--conditions=@grp/source', '--input-type=module', '--eval', program];
  const { stderr } = await promisify(execFile)(process.execPath, args, { timeout: 30_000 });
  expect(stderr).toContain('KV_RELEASE_FAILED');
});
