// CPU time of the server for one call: `GrpcServer` beside the smallest echo on `node:http2`. The figures of ADR 15.
// `npm run bench -- grpc`
import { fork, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { createServer, type ServerHttp2Stream } from 'node:http2';
import type { AddressInfo } from 'node:net';
import { systemClock, type Address } from '@grp/core';
import { Http2Client } from '@grp/testkit/bench/http2-client';
import { GrpcServer, serveUnary, status } from '../src/index.ts';

const path = '/bench.Echo/Say';
const callers = 64;
const callsEach = 500;
const turns = 5;
const servers: Readonly<Record<string, () => Promise<number>>> = { GrpcServer: startOwn, 'node:http2': startOfNode };

const start = servers[process.argv[2] ?? ''];
if (start === undefined) await compare();
else {
  process.on('message', () => process.send?.(process.cpuUsage().user + process.cpuUsage().system));
  process.on('disconnect', () => process.exit());
  process.send?.(await start());
}

async function compare(): Promise<void> {
  const sides = [];
  for (const name of Object.keys(servers)) {
    const child = fork(import.meta.filename, [name]);
    const client = new Http2Client(`127.0.0.1:${await nextNumber(child)}`);
    await measure(child, client); // a warm-up
    sides.push({ name, child, client, micros: [] as number[] });
  }
  for (let turn = 0; turn < turns; turn++) {
    for (const { child, client, micros } of sides) micros.push(await measure(child, client));
  }

  for (const { name, child, client, micros } of sides) {
    console.log(`${name}: ${micros.toSorted((a, b) => a - b).join(', ')} µs for each call`);
    client.close();
    child.disconnect();
  }
}

async function measure(child: ChildProcess, client: Http2Client): Promise<number> {
  const call = client.repeated(path, Buffer.alloc(256));
  const caller = async (): Promise<void> => {
    for (let count = 0; count < callsEach; count++) {
      if (!(await new Promise(call))) throw new Error('a call has failed');
    }
  };
  child.send('cpu');
  const before = await nextNumber(child);
  await Promise.all(Array.from({ length: callers }, caller));
  child.send('cpu');
  return Math.round(((await nextNumber(child)) - before) / (callers * callsEach));
}

async function nextNumber(child: ChildProcess): Promise<number> {
  return Number((await once(child, 'message'))[0]);
}

async function startOwn(): Promise<number> {
  const server = new GrpcServer({
    clock: systemClock(),
    requestBytesMax: 1_000,
    methods: new Map([[path, (call) => serveUnary(call, async (request) => [request])]]),
    errorOf: (cause) => ({ code: status.INTERNAL, details: String(cause) }),
  });
  return (await server.start('127.0.0.1:0' as Address)).port;
}

async function startOfNode(): Promise<number> {
  const server = createServer().on('stream', (stream: ServerHttp2Stream) => {
    const chunks: Buffer[] = [];
    stream.on('data', (chunk: Buffer) => chunks.push(chunk));
    stream.on('wantTrailers', () => stream.sendTrailers({ 'grpc-status': '0' }));
    stream.on('end', () => {
      stream.respond({ ':status': 200, 'content-type': 'application/grpc' }, { waitForTrailers: true });
      stream.end(Buffer.concat(chunks));
    });
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return (server.address() as AddressInfo).port;
}
