// Requests that are safe to repeat share their connections, and survive a connection that the node has closed.
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, writeFileSync } from 'node:fs';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import type { AddressInfo, Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { expect, onTestFinished, test } from 'vitest';
import { NodeClient } from '../src/client/http-client.ts';
import { openSource, putBytes, sendFile } from '../src/commands/dfs/files.ts';
import { grp } from './support/run.ts';

/** Responds as a node does to an upload. */
async function store(request: IncomingMessage, response: ServerResponse): Promise<void> {
  const content = await buffer(request);
  response.end(JSON.stringify({ bytes: content.length, sha256: createHash('sha256').update(content).digest('hex') }));
}

/** Starts a server. `handle` also learns whether an earlier request has used the connection. */
async function serve(handle: (request: IncomingMessage, response: ServerResponse, isReused: boolean) => unknown) {
  const sockets = new Set<Socket>();
  const seen: string[] = [];
  const server = createServer((request, response) => {
    const isReused = sockets.has(request.socket);
    sockets.add(request.socket);
    seen.push(`${request.method} ${request.url}`);
    handle(request, response, isReused);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const stop = (): void => server.close().closeAllConnections();
  onTestFinished(stop);
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  return { url, client: NodeClient.local(url, 20_000), sockets, seen, stop };
}

/** A server that closes each connection just as its second request arrives. */
const serveOnlyNew = () =>
  serve((request, response, isReused) => (isReused ? request.socket.destroy() : store(request, response)));

function folderWith(count: number): string {
  const folder = mkdtempSync(join(tmpdir(), 'grp-connections-'));
  for (let number = 0; number < count; number++) writeFileSync(join(folder, String(number)), `file ${number}`);
  return folder;
}

test('reads, and writes with a request id, use one connection', async () => {
  const { client, sockets } = await serve(store);
  for (let round = 0; round < 20; round++) {
    await client.get('/v1/dfs/ls');
    await putBytes([client], 'a', Buffer.from('content'));
    await client.delete(`/v1/dfs/files/a?request-id=${round}`);
  }
  expect(sockets.size).toBe(1);
});

test('dfs put -r opens no connection for each file', async () => {
  const { url, sockets } = await serve(store);
  const { lines } = await grp('dfs', 'put', '-r', folderWith(100), '--node', url, '--json');
  expect(lines).toMatchObject([{ files: 100 }]);
  expect(sockets.size).toBeLessThan(20);
});

test('a request is sent again if the node closes its idle connection', async () => {
  const { client, seen } = await serveOnlyNew();
  await client.get('/first');
  await client.get('/second');
  expect(seen).toEqual(['GET /first', 'GET /second', 'GET /second']);
});

test('an upload is then sent again with the same id, and its bytes are counted once', async () => {
  const { client, seen } = await serveOnlyNew();
  await client.get('/first');
  const source = await openSource(join(folderWith(1), '0'));
  onTestFinished(() => source.close());
  let counted = 0;
  const put = await sendFile({ clients: [client], name: 'a', source, onBytes: (bytes) => (counted += bytes) });
  expect([put.bytes, counted]).toEqual([6, 6]);
  expect(seen).toEqual(['GET /first', seen[1], seen[1]]);
});

test('a request that must not be repeated gets a new connection', async () => {
  const { client, seen } = await serveOnlyNew();
  await client.get('/first');
  await client.post('/post', {});
  await client.delete('/delete');
  await client.upload('/pipe?request-id=1', Readable.from(['content']), { headers: {} });
  expect(seen).toEqual(['GET /first', 'POST /post', 'DELETE /delete', 'PUT /pipe?request-id=1']);
});

test('a node that stops during a request on a shared connection may have executed it', async () => {
  const node = await serve((request, response, isReused) => (isReused ? node.stop() : store(request, response)));
  await node.client.get('/first');
  const error = { code: 'CLI_NODE_UNREACHABLE', context: { isConnected: true } };
  await expect(node.client.delete('/a?request-id=1')).rejects.toMatchObject(error);
});

test('a silent node causes a timeout on a shared connection too', async () => {
  const { url, client, seen } = await serve((request, response, isReused) => isReused || store(request, response));
  await client.get('/first');
  await expect(NodeClient.local(url, 100).get('/second')).rejects.toMatchObject({ code: 'CLI_NODE_TIMEOUT' });
  expect(seen.length).toBeLessThanOrEqual(2);
});

test('the connection of an upload that the node refuses early is closed', async () => {
  const refusal = JSON.stringify({ error: { code: 'DFS_FULL', message: 'It is full.' } });
  const { client, sockets } = await serve((request, response) =>
    request.method === 'PUT' ? response.writeHead(507).end(refusal) : store(request, response),
  );
  const unfinished = (): Readable => {
    const stream = new Readable({ read() {} });
    stream.push('beginning');
    return stream;
  };
  await expect(client.upload('/a?request-id=1', unfinished, { headers: {} })).rejects.toThrow('It is full.');
  await expect.poll(() => [...sockets].map(({ destroyed }) => destroyed)).toEqual([true]);
  expect(await client.get('/next')).toMatchObject({ bytes: 0 });
});
