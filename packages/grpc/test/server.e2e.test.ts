// The server with clients of other implementations: Node's own HTTP/2 and grpc-js.
import { lookup } from 'node:dns/promises';
import { once } from 'node:events';
import { request as httpRequest, type IncomingMessage } from 'node:http';
import { connect } from 'node:http2';
import { request as httpsRequest } from 'node:https';
import { connect as connectSocket } from 'node:net';
import { TLSSocket } from 'node:tls';
import { gzipSync } from 'node:zlib';
import { systemClock, type Address } from '@grp/core';
import {
  Client,
  compressionAlgorithms,
  credentials,
  Metadata,
  status,
  type ClientOptions,
  type ServiceError,
} from '@grpc/grpc-js';
import { expect, onTestFinished, test, vi } from 'vitest';
import { cert, key, nextCert, nextKey } from '@grp/testkit/certificate';
import type { CallHandlers, GrpcCall } from '../src/call.ts';
import { Health, reflection } from '../src/services.ts';
import { StatusError } from '../src/status.ts';
import { GrpcServer, type GrpcServerOptions } from '../src/server.ts';

const requestBytesMax = 300_000;

/** Responds to each message with the same message, and the header `echo` with its value. */
function echo(call: GrpcCall): CallHandlers {
  const header = call.metadata.get('echo');
  return {
    onMessage: (message) => void call.send(header === undefined ? message : Buffer.from(header, 'latin1')),
    onEnd: () => call.end(),
  };
}

function fail(): never {
  throw new Error('nothing works');
}

async function open(options: Partial<GrpcServerOptions> = {}, bind = '127.0.0.1:0' as Address) {
  const server = new GrpcServer({
    clock: systemClock(),
    requestBytesMax,
    methods: new Map([
      ['/test.Test/Echo', echo],
      ['/test.Test/Fail', fail],
    ]),
    errorOf: (cause) =>
      cause instanceof StatusError ? cause.status : { code: status.UNKNOWN, details: String(cause) },
    ...options,
  });
  const { port } = await server.start(bind);
  onTestFinished(() => server.close(0));
  return { server, port };
}

const same = (bytes: Buffer): Buffer => bytes;

function ask(client: Client, path: string, request: Buffer): Promise<Buffer | undefined> {
  return new Promise((resolve, reject) => {
    client.makeUnaryRequest(path, same, same, request, new Metadata(), (error, response) =>
      error === null ? resolve(response) : reject(error),
    );
  });
}

function connects(host: string, port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connectSocket({ host, port }, () => resolve(true));
    socket.on('error', () => resolve(false));
    onTestFinished(() => void socket.destroy());
  });
}

function grpcClient(port: number, given = credentials.createInsecure(), options: ClientOptions = {}): Client {
  const client = new Client(`127.0.0.1:${port}`, given, options);
  onTestFinished(() => client.close());
  return client;
}

test('Node reads the responses, and each character of its headers arrives', async () => {
  const { port } = await open();
  const session = connect(`http://127.0.0.1:${port}`);
  onTestFinished(() => session.destroy());
  const characters = Array.from({ length: 256 }, (_, code) => code).filter((code) => code > 0x20 && code !== 0x7f);
  for (const code of characters) {
    const value = `${'a'.repeat(20)}${String.fromCharCode(code)}`; // so long that the Huffman code pays
    const request = session.request({
      ':method': 'POST',
      ':path': '/test.Test/Echo',
      'content-type': 'application/grpc',
      echo: value,
    });
    const parts: Buffer[] = [];
    request.on('data', (part: Buffer) => parts.push(part));
    request.end(Buffer.from([0, 0, 0, 0, 1, 65]));
    const [trailers] = (await once(request, 'trailers')) as [Record<string, string>];
    expect(trailers['grpc-status']).toBe('0');
    expect(Buffer.concat(parts).subarray(5).toString('latin1')).toBe(value);
  }
});

test('messages of all sizes come back as they were sent', async () => {
  const { port } = await open();
  const client = grpcClient(port);
  for (const size of [0, 1, 16_379, 16_380, 65_535, 65_536, requestBytesMax]) {
    const request = Buffer.alloc(size, size % 251);
    expect((await ask(client, '/test.Test/Echo', request))?.equals(request)).toBe(true);
  }
});

test.each([
  ['a message that is too long', '/test.Test/Echo', requestBytesMax + 1, status.RESOURCE_EXHAUSTED],
  ['an unknown method', '/test.Test/Nothing', 0, status.UNIMPLEMENTED],
])('%s is refused', async (_, path, size, code) => {
  const { port } = await open();
  await expect(ask(grpcClient(port), path, Buffer.alloc(size))).rejects.toMatchObject({ code });
});

test('an error arrives with text of any kind, and with its trailers', async () => {
  const details = 'not 100 %: "ü" 👋\n';
  const { port } = await open({
    errorOf: () => ({ code: status.NOT_FOUND, details, trailers: { reason: 'missing' } }),
  });
  const cause = await ask(grpcClient(port), '/test.Test/Fail', Buffer.alloc(0)).catch((error: ServiceError) => error);
  expect(cause).toMatchObject({ code: status.NOT_FOUND, details });
  expect((cause as ServiceError).metadata.get('reason')).toEqual(['missing']);
});

test('with TLS, the certificate can be renewed while the server runs', async () => {
  const { port, server } = await open({ tls: { cert, key } });
  const request = Buffer.from('secret');
  expect(await ask(grpcClient(port, credentials.createSsl(cert)), '/test.Test/Echo', request)).toEqual(request);
  server.setTls({ cert: nextCert, key: nextKey });
  expect(await ask(grpcClient(port, credentials.createSsl(nextCert)), '/test.Test/Echo', request)).toEqual(request);
});

test('with an authority, clients need a certificate that it has signed', async () => {
  const { port } = await open({ tls: { cert, key, ca: cert } });
  const request = Buffer.from('secret');
  const known = grpcClient(port, credentials.createSsl(cert, key, cert));
  expect(await ask(known, '/test.Test/Echo', request)).toEqual(request);
  const unknownClient = ask(grpcClient(port, credentials.createSsl(cert)), '/test.Test/Echo', request);
  await expect(unknownClient).rejects.toMatchObject({ code: status.UNAVAILABLE });
});

test('a client that does not speak HTTP/2 is cut off', async () => {
  const { port } = await open();
  const socket = connectSocket(port, '127.0.0.1');
  socket.write('GET / HTTP/1.1\r\n\r\n');
  socket.resume();
  await once(socket, 'close');
  expect(socket.bytesRead).toBeGreaterThan(0);
});

test('close lets a call end, and cuts one that does not', async () => {
  const { port, server } = await open();
  const client = grpcClient(port);
  const [quick, slow] = [0, 1].map(() => client.makeBidiStreamRequest('/test.Test/Echo', same, same));
  const isCut = new Promise<{ code: number }>((resolve) => void slow?.on('error', resolve));
  for (const call of [quick, slow]) {
    call?.write(Buffer.from('hello'));
    await once(call as NonNullable<typeof call>, 'data');
  }
  quick?.on('data', () => {});
  const isOver = once(quick as NonNullable<typeof quick>, 'status');
  const closed = server.close(500);
  quick?.end();
  expect((await isOver)[0]).toMatchObject({ code: status.OK });
  await closed;
  expect(await isCut).toMatchObject({ code: status.UNAVAILABLE });
});

test.each([
  ['gzip', compressionAlgorithms.gzip],
  ['deflate', compressionAlgorithms.deflate],
])('requests may be compressed with %s', async (_, algorithm) => {
  const { port } = await open();
  const client = grpcClient(port, undefined, { 'grpc.default_compression_algorithm': algorithm });
  const request = Buffer.alloc(requestBytesMax, 'a');
  expect((await ask(client, '/test.Test/Echo', request))?.equals(request)).toBe(true);
  const tooLong = ask(client, '/test.Test/Echo', Buffer.alloc(requestBytesMax + 1, 'a'));
  await expect(tooLong).rejects.toMatchObject({ code: status.RESOURCE_EXHAUSTED });
});

test('a name with several addresses is served at each of them', async () => {
  const addresses = (await lookup('localhost', { all: true })).map(({ address }) => address);
  const { port } = await open({}, 'localhost:0' as Address);
  for (const address of addresses) expect(await connects(address, port)).toBe(true);
});

test('the port of another program is refused, whatever the address is called', async () => {
  const { port } = await open();
  await expect(open({}, `localhost:${port}` as Address)).rejects.toMatchObject({ code: 'EADDRINUSE' });
});

test('health follows what the server says, for each service and for all', async () => {
  const health = new Health(['test.Test']);
  const { port } = await open({ methods: health.methods });
  const client = grpcClient(port);
  const nameOf = (name: string): Buffer => Buffer.concat([Buffer.of(10, name.length), Buffer.from(name)]);
  const watch = client.makeServerStreamRequest('/grpc.health.v1.Health/Watch', same, same, nameOf('test.Test'));
  const seen: number[] = [];
  watch.on('data', (response: Buffer) => seen.push(response[1] ?? 0));
  watch.on('error', () => {});
  await expect.poll(() => seen).toEqual([2]);
  expect(() => health.set(undefined as never)).toThrow(expect.objectContaining({ code: 'ARGUMENT_INVALID' }));
  health.set(true);
  await expect.poll(() => seen).toEqual([2, 1]);
  for (const name of ['', 'test.Test']) {
    expect(await ask(client, '/grpc.health.v1.Health/Check', nameOf(name))).toEqual(Buffer.of(8, 1));
  }
  const unknown = ask(client, '/grpc.health.v1.Health/Check', nameOf('test.Other'));
  await expect(unknown).rejects.toMatchObject({ code: status.NOT_FOUND });
  watch.cancel();
});

test('a method hears once that its call is over, however it ends', async () => {
  const over: string[] = [];
  const noted = (name: string, handlers: (call: GrpcCall) => CallHandlers) => (call: GrpcCall) => ({
    ...handlers(call),
    onClose: () => void over.push(name),
  });
  const methods = new Map([
    ['/answered', noted('answered', echo)],
    ['/refused', noted('refused', () => ({ onMessage: fail }))],
    ['/cancelled', noted('cancelled', () => ({ onMessage: () => {} }))],
  ]);
  const { port } = await open({ methods });
  const client = grpcClient(port);
  await ask(client, '/answered', Buffer.from('a'));
  await ask(client, '/refused', Buffer.from('a')).catch(() => {});
  const call = client.makeUnaryRequest('/cancelled', same, same, Buffer.from('a'), new Metadata(), () => {});
  setTimeout(() => call.cancel(), 100);
  await expect.poll(() => over).toEqual(['answered', 'refused', 'cancelled']);
});

test.each([
  ['a form of a web page', { 'content-type': 'text/plain' }, 415],
  ['a request without a type', {}, 415],
  ['another method than POST', { ':method': 'PUT', 'content-type': 'application/grpc' }, 405],
])('%s changes nothing', async (_, headers, code) => {
  let calls = 0;
  const { port } = await open({ methods: new Map([['/a', (call) => (calls++, echo(call))]]) });
  const session = connect(`http://127.0.0.1:${port}`);
  onTestFinished(() => session.destroy());
  const request = session.request({ ':method': 'POST', ':path': '/a', ...headers });
  request.end(Buffer.alloc(5));
  expect((await once(request, 'response'))[0]).toMatchObject({ ':status': code });
  expect(calls).toBe(0);
});

test('Node with a header table of another size stays connected', async () => {
  const { port } = await open();
  const session = connect(`http://127.0.0.1:${port}`, { settings: { headerTableSize: 0 } });
  onTestFinished(() => session.destroy());
  for (let count = 0; count < 2; count++) {
    const headers = { ':method': 'POST', ':path': '/test.Test/Echo', 'content-type': 'application/grpc' };
    const request = session.request(headers);
    request.resume().end(Buffer.alloc(5));
    expect((await once(request, 'trailers'))[0]).toMatchObject({ 'grpc-status': '0' });
  }
});

test('with TLS, a client that sends nothing does not delay the end of the server', async () => {
  const { port, server } = await open({ tls: { cert, key } });
  const socket = connectSocket(port, '127.0.0.1');
  const isClosed = once(socket, 'close');
  await once(socket, 'connect');
  await server.close(100);
  socket.resume();
  await expect(isClosed).resolves.toBeDefined();
});

test('an error with a very long text arrives, and the connection continues', async () => {
  const { port } = await open();
  const client = grpcClient(port);
  const refused = ask(client, `/${'x'.repeat(17_000)}`, Buffer.alloc(0));
  await expect(refused).rejects.toMatchObject({ code: status.UNIMPLEMENTED });
  expect(await ask(client, '/test.Test/Echo', Buffer.from('a'))).toEqual(Buffer.from('a'));
});

test('messages after a compressed one keep their order, and others are served in between', async () => {
  const order: number[] = [];
  const noting = (call: GrpcCall): CallHandlers => ({
    onMessage: (message) => void order.push(message.length),
    onEnd: () => call.end(),
  });
  const { port } = await open({
    methods: new Map([
      ['/note', noting],
      ['/test.Test/Echo', echo],
    ]),
  });
  const session = connect(`http://127.0.0.1:${port}`);
  onTestFinished(() => session.destroy());
  const request = session.request({
    ':method': 'POST',
    ':path': '/note',
    'content-type': 'application/grpc',
    'grpc-encoding': 'gzip',
  });
  const message = (flag: number, content: Buffer): Buffer => {
    const head = Buffer.of(flag, 0, 0, 0, 0);
    head.writeUInt32BE(content.length, 1);
    return Buffer.concat([head, content]);
  };
  const zeros = message(1, gzipSync(Buffer.alloc(requestBytesMax)));
  request.resume().end(Buffer.concat([...Array.from({ length: 100 }, () => zeros), message(0, Buffer.of(1))]));
  expect(await ask(grpcClient(port), '/test.Test/Echo', Buffer.from('a'))).toEqual(Buffer.from('a'));
  expect(order.length).toBeLessThan(101);
  expect((await once(request, 'trailers'))[0]).toMatchObject({ 'grpc-status': '0' });
  expect(order).toEqual([...Array.from({ length: 100 }, () => requestBytesMax), 1]);
});

test('HTTP/1.1 gets a response on the same port, with and without TLS', async () => {
  const http1: GrpcServerOptions['http1'] = (request, response) => void request.pipe(response);
  for (const tls of [undefined, { cert, key }]) {
    const { port } = await open({ http1, tls });
    const response = await new Promise<IncomingMessage>((resolve) => {
      const options = { port, host: '127.0.0.1', method: 'POST', ca: cert, servername: 'localhost', agent: false };
      (tls === undefined ? httpRequest : httpsRequest)(options, resolve).end('hello');
    });
    expect((await response.toArray()).join('')).toBe('hello');
    const grpc = grpcClient(port, tls === undefined ? undefined : credentials.createSsl(cert));
    expect(await ask(grpc, '/test.Test/Echo', Buffer.from('a'))).toEqual(Buffer.from('a'));
  }
});

/** Sends these bytes as the whole request to a method, and returns the trailers. */
async function fetchTrailers(method: (call: GrpcCall) => CallHandlers, body = Buffer.alloc(5)): Promise<unknown> {
  const { port } = await open({ methods: new Map([['/', method]]) });
  const session = connect(`http://127.0.0.1:${port}`);
  onTestFinished(() => session.destroy());
  const request = session.request({ ':method': 'POST', 'content-type': 'application/grpc' });
  return (await once(request.end(body).resume(), 'trailers'))[0];
}

test.each(['onEnd', 'onDrain'])('an error in %s ends only the call', async (name) => {
  const method = (call: GrpcCall): CallHandlers => ({
    onMessage: () => void call.send(Buffer.alloc(8_000_000)),
    onClose: fail,
    [name]: fail,
  });
  expect(await fetchTrailers(method)).toMatchObject({ 'grpc-message': 'Error: nothing works' });
});

test('a request that ends inside a message fails', async () => {
  expect(await fetchTrailers(echo, Buffer.from([0, 0, 0, 0, 2, 65]))).toMatchObject({ 'grpc-status': '13' });
});

test.each([
  ['the trailers of a success', { code: 0, details: '', trailers: { cost: '3' } }, { 'grpc-status': '0', cost: '3' }],
  ['spaces around its text', { code: 5, details: ' no key ' }, { 'grpc-message': '%20no key%20' }],
  ['at most 8 KiB', { code: 5, details: 'ü'.repeat(4_000) }, { 'grpc-message': '%C3%BC'.repeat(1_000) }],
])('a status arrives with %s', async (_, ended, trailers) => {
  expect(await fetchTrailers((call) => ({ onMessage: () => call.end(ended) }))).toMatchObject(trailers);
});

test('a server without a limit for requests reads compressed ones', async () => {
  const { port } = await open({ requestBytesMax: Infinity });
  const client = grpcClient(port, undefined, { 'grpc.default_compression_algorithm': compressionAlgorithms.gzip });
  expect(await ask(client, '/test.Test/Echo', Buffer.from('a'))).toEqual(Buffer.from('a'));
});

test('reflection names a service without a package', async () => {
  const { port } = await open({ methods: reflection([Buffer.from('\x32\x06\n\x04Echo')]) });
  const path = '/grpc.reflection.v1.ServerReflection/ServerReflectionInfo';
  expect(String(await ask(grpcClient(port), path, Buffer.of(0x3a, 0)))).toContain('\x04Echo');
});

test('a CA from setTls keeps out clients without a certificate, also after a renewal without one', async () => {
  const { server, port } = await open({ tls: { cert, key } });
  const askWith = (...own: Buffer[]) =>
    ask(grpcClient(port, credentials.createSsl(cert, own[0], own[1])), '/test.Test/Echo', Buffer.from('a'));
  for (const ca of [cert, undefined]) {
    server.setTls({ cert, key, ca });
    await expect(askWith()).rejects.toMatchObject({ code: status.UNAVAILABLE });
    expect(await askWith(key, cert)).toEqual(Buffer.from('a'));
  }
});

test('a connection that never starts TLS is closed', async () => {
  const timer = vi.spyOn(TLSSocket.prototype, 'setTimeout');
  onTestFinished(() => timer.mockRestore());
  const { port } = await open({ tls: { cert, key } });
  const socket = connectSocket({ host: '127.0.0.1', port }).resume();
  await vi.waitUntil(() => timer.mock.contexts.length > 0, 20_000);
  (timer.mock.contexts[0] as TLSSocket).emit('timeout');
  expect(await once(socket, 'close')).toEqual([false]);
});

test('a second close without grace also ends the first one', async () => {
  const { server, port } = await open();
  const call = grpcClient(port).makeBidiStreamRequest('/test.Test/Echo', same, same);
  call.on('error', () => {}).write(Buffer.from('a'));
  await once(call, 'data');
  await Promise.all([server.close(3_600_000), server.close(0)]);
  expect(server.calls()).toEqual([]);
});

test('a misspelt ca is refused, so that the server cannot run without client certificates', async () => {
  await expect(open({ tls: { cert, key, CA: cert } as never })).rejects.toMatchObject({ code: 'OPTION_UNKNOWN' });
});
