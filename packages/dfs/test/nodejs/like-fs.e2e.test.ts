// Wherever a program can use the streams of node:fs, it can use the file store, with the same result.
import { spawn } from 'node:child_process';
import { hash, randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { createReadStream, createWriteStream } from 'node:fs';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { createServer, request, type IncomingMessage } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { PassThrough, Readable, Writable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { pipeline } from 'node:stream/promises';
import { setImmediate, setTimeout } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import type { DfsClient } from '../../src/nodejs/index.ts';
import { startCluster, type Cluster } from './cluster.ts';

/** Small, so that a short file fills it. */
const windowBytes = 1_048_576;
const contents = { small: randomBytes(100), large: randomBytes(3_300_000), multipart: randomBytes(3_300_000) };
type Size = keyof typeof contents;

let folder: string;
let cluster: Cluster;
let client: DfsClient;
const connect = (): DfsClient =>
  cluster.client({ replicas: 1, anyNames: true, config: { windowBytes }, transfer: { windowBytes } });
const digestOf = (bytes: Uint8Array): string => hash('sha256', bytes);

beforeAll(async () => {
  folder = await mkdtemp(join(tmpdir(), 'grp-like-fs-'));
  cluster = await startCluster(folder, 1);
  client = connect();
  for (const { id: node, incarnation } of cluster.nodes) {
    await client.request({ kind: 'heartbeat', node, incarnation, freeBytes: 1e12 });
  }

  for (const [name, content] of Object.entries(contents)) await writeFile(join(folder, name), content);
  await client.put('small', contents.small);
  await client.put('large', contents.large);
  const parts = { prefix: '/s3/part/1/', bytes: contents.multipart.length };
  for (const [index, part] of [...chunksOf('multipart', 1_649_000)].entries()) {
    await client.put(parts.prefix + index, part);
  }
  await client.put('multipart', Buffer.from('digest'), { parts });
});

afterAll(async () => {
  await cluster.close();
  await rm(folder, { recursive: true });
});

function* chunksOf(size: Size, bytes = size === 'small' ? 30 : 300_000): Generator<Buffer, void> {
  for (let at = 0; at < contents[size].length; at += bytes) yield contents[size].subarray(at, at + bytes);
}

/** Each chunk is in the same memory. */
async function* reusing(size: Size, { released }: Destination): AsyncGenerator<Buffer, void> {
  const memory = Buffer.alloc(300_000);
  for (const chunk of chunksOf(size)) {
    await released();
    yield memory.subarray(0, chunk.copy(memory));
  }
}

interface Destination {
  readonly store: (source: Readable | AsyncIterable<Uint8Array>) => Promise<unknown>;
  /** Resolves when the last chunk may be overwritten. */
  readonly released: () => Promise<void>;
}

const flowing = (size: Size): Readable => new PassThrough().end(contents[size]).on('data', () => {});

const sources: Record<string, (size: Size, to: Destination) => Promise<unknown>> = {
  'a flowing stream': (size, to) => to.store(flowing(size)),
  'a paused stream': (size, to) => to.store(createReadStream(join(folder, size)).pause()),
  'a stream that reuses its buffer'(size, to) {
    const chunks = reusing(size, to);
    const read = (): void => void chunks.next().then(({ value }) => stream.push(value ?? null));
    const stream: Readable = new Readable({ highWaterMark: 0, read });
    return to.store(stream);
  },
  'a stream whose other pipe ends early'(size, to) {
    const stream = new PassThrough();
    const detector: PassThrough = new PassThrough().once('data', () => queueMicrotask(() => detector.destroy()));
    stream.write(contents[size].subarray(0, 10));
    stream.pipe(detector).on('close', () => stream.end(contents[size].subarray(10)));
    return to.store(stream);
  },
  async 'a stream that gets and loses another pipe meanwhile'(size, to) {
    const stream = new PassThrough();
    const stored = to.store(stream);
    stream.write(contents[size].subarray(0, 10));
    do await setTimeout(1);
    while (stream.readableLength > 0);

    await once(stream.pipe(new PassThrough()).destroy(), 'close');
    stream.end(contents[size].subarray(10));
    return stored;
  },
  'the output of a child': (size, to) => to.store(spawn('cat', [join(folder, size)]).stdout),
  async 'a counted HTTP request'(size, to) {
    const server = createServer();
    onTestFinished(() => server.close().closeAllConnections());
    await once(server.listen(0, '127.0.0.1'), 'listening');
    const { port } = server.address() as AddressInfo;
    request({ host: '127.0.0.1', port, method: 'PUT' })
      .on('error', () => {})
      .end(contents[size]);
    return new Promise((resolve) => {
      server.on('request', (upload: IncomingMessage) => resolve(to.store(upload.on('data', () => {}))));
    });
  },
  'a web stream that reuses its buffer': (size, to) => to.store(ReadableStream.from(reusing(size, to))),
  'a generator that reuses its buffer': (size, to) => to.store(reusing(size, to)),
  'a generator around a flowing stream'(size, to) {
    const stream = flowing(size);
    const around = async function* (): AsyncGenerator<Buffer> {
      yield* stream;
    };
    return to.store(around());
  },
};

describe.each(['small', 'large'] as const)('a %s put stores the same as a file from', (size) => {
  test.each(Object.entries(sources))('%s', async (_, give) => {
    const file = createWriteStream(join(folder, 'copy'));
    const written = async (): Promise<void> => {
      do await setTimeout(1);
      while (file.writableLength > 0);
    };
    await give(size, { store: (source) => pipeline(source, file), released: written });
    // A new client has to look for its servers first.
    await give(size, { store: (source) => connect().put('copy', source), released: () => setImmediate() });

    const copies = [await readFile(file.path), await client.read('copy')];
    expect(copies.map(digestOf)).toEqual([contents[size], contents[size]].map(digestOf));
  });
});

const outcomeOf = (work: Promise<unknown>): Promise<string> =>
  work.then(
    () => 'done',
    ({ code }: { readonly code: string }) => (code === 'DFS_ABORTED' ? 'ABORT_ERR' : code),
  );

test('a put continues when another put of the same stream fails', async () => {
  const [stream, other] = [new PassThrough(), connect()];
  const puts = Promise.all([client.put('kept', stream), other.put('lost', stream)].map(outcomeOf));
  stream.write('first ');
  await once(stream, 'data');

  await other.close();
  stream.end('second');

  expect(await puts).toEqual(['done', 'ABORT_ERR']);
  expect(Buffer.from(await client.read('kept')).toString()).toBe('first second');
});

const readers: Record<string, (stream: Readable, abort: () => void) => Promise<unknown>> = {
  async 'a pipe into a file that stays open'(stream) {
    const file = createWriteStream(join(folder, 'copy'));
    stream.pipe(file, { end: false });
    await once(stream, 'close');
    const listeners = file.eventNames().filter((name) => typeof name === 'string');
    await once(file.end(), 'close');
    return [listeners, digestOf(await readFile(file.path))];
  },
  async unshift(stream) {
    await once(stream, 'readable');
    stream.unshift(stream.read());
    await setImmediate();
    return digestOf(await buffer(stream));
  },
  async 'a read of more than a window'(stream) {
    const chunks: Buffer[] = [];
    stream.on('readable', () => {
      for (let chunk; (chunk = stream.read(3 * windowBytes) as Buffer | null) !== null;) chunks.push(chunk);
    });
    await once(stream, 'end');
    return chunks.map(digestOf);
  },
  async 'an early end'(stream) {
    await once(stream, 'readable');
    return outcomeOf(once(stream.destroy(), 'close'));
  },
  'an abort at once'(stream, abort) {
    abort();
    return outcomeOf(buffer(stream));
  },
  async 'an abort while its destination is stuck'(stream, abort) {
    const stuck = new Writable({ highWaterMark: 1, write() {} });
    stuck.write('full');
    const outcome = outcomeOf(pipeline(stream, stuck));
    stream.read(0);
    while (stream.readableLength === 0) await setTimeout(1);
    abort();
    return outcome;
  },
};

describe.each(['small', 'large', 'multipart'] as const)('a %s get acts like a file with', (size) => {
  test.each(Object.entries(readers))('%s', async (_, read) => {
    const run = async (open: (signal: AbortSignal) => Readable): Promise<unknown> => {
      const controller = new AbortController();
      const stream = open(controller.signal);
      return [await read(stream, () => controller.abort()), stream.destroyed];
    };

    const expected = await run((signal) => createReadStream(join(folder, size), { signal }));
    expect(await run((signal) => client.get(size, { signal }).stream)).toEqual(expected);
  });
});
