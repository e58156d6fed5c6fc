// Requests of HTTP/2 that are not gRPC, from a client that offers both protocols, as curl and proxies do.
import { once } from 'node:events';
import type { RequestListener, ServerResponse } from 'node:http';
import { connect, type ClientHttp2Stream } from 'node:http2';
import { text } from 'node:stream/consumers';
import { connect as connectTls } from 'node:tls';
import { systemClock, type Address } from '@grp/core';
import { cert, key } from '@grp/testkit/certificate';
import { expect, onTestFinished, test } from 'vitest';
import { GrpcServer } from '../src/server.ts';

async function open(http1: RequestListener, waitingBytesMax = 2 ** 26) {
  const errorOf = () => ({ code: 2, details: '' });
  const server = new GrpcServer({
    clock: systemClock(),
    tls: { cert, key },
    requestBytesMax: 100,
    methods: new Map(),
    errorOf,
    http1,
    waitingBytesMax,
  });
  const { port } = await server.start('127.0.0.1:0' as Address);
  const offer = { host: '127.0.0.1', port, ca: cert, servername: 'localhost', ALPNProtocols: ['http/1.1', 'h2'] };
  const session = connect('https://localhost', { createConnection: () => connectTls(offer) });
  onTestFinished(() => {
    session.destroy();
    return server.close(0);
  });
  return session;
}

const post = { ':method': 'POST' };

async function readResponse(stream: ClientHttp2Stream) {
  const [headers] = (await once(stream, 'response')) as [Record<string, unknown>];
  return { status: headers[':status'], seen: headers['seen'], body: await text(stream) };
}

test('one connection carries gRPC and other requests', async () => {
  const session = await open((request, response) => {
    const seen = [request.method, request.url, request.headers.authorization, request.socket.remoteAddress].join(' ');
    request.pipe(response.writeHead(201, { seen }));
  });
  const get = session.request({ ':path': '/health?a', authorization: 't' });
  expect(await readResponse(get)).toEqual({ status: 201, seen: 'GET /health?a t 127.0.0.1', body: '' });
  expect(session.alpnProtocol).toBe('h2');

  const call = session
    .request({ ...post, 'content-type': 'application/grpc' })
    .end()
    .resume();
  expect((await once(call, 'trailers'))[0]).toMatchObject({ 'grpc-status': '12' });
  const body = 'more than a window '.repeat(100_000);
  expect((await readResponse(session.request(post).end(body))).body === body).toBe(true);
  expect(await readResponse(session.request({ ':path': '/a b' }))).toMatchObject({ status: 400 });
});

test('a large response arrives whole after the listener has finished', async () => {
  const session = await open((_, response) => response.end('x'.repeat(3_000_000)));
  expect((await readResponse(session.request())).body).toHaveLength(3_000_000);
});

test('each side learns when the other one gives up a streaming response', async () => {
  const responses: ServerResponse[] = [];
  const session = await open((_, response) => responses.push(response) && response.write('event'));
  const [left, cut] = [session.request(), session.request()];
  await Promise.all([once(left, 'data'), once(cut, 'data')]);
  left.close(8);
  await once(responses[0] as ServerResponse, 'close');
  responses[1]?.destroy();
  await expect(once(cut, 'close')).rejects.toThrow('INTERNAL_ERROR');
});

test('a request beyond the memory of its client is refused, and frees what it held', async () => {
  const session = await open((request, response) => request.resume().on('end', () => response.end()), 400_000);
  const fetchStatus = async (bytes: number) =>
    (await once(session.request(post).end(Buffer.alloc(bytes)).resume(), 'response'))[0][':status'] as number;
  expect(await fetchStatus(500_000)).toBe(429);
  for (let round = 0; round < 10; round++) expect(await fetchStatus(100_000)).toBe(200);
});

test('cookies in several headers stay separate cookies', async () => {
  const session = await open((request, response) => response.end(request.headers.cookie));
  const headers: Record<string, string[]> = { cookie: ['a=1', 'b=2'] };
  expect((await readResponse(session.request(headers))).body).toBe('a=1; b=2');
});
