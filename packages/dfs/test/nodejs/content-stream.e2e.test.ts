import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { createWriteStream, WriteStream } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { createServer, get, type IncomingMessage } from 'node:http';
import * as http2 from 'node:http2';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { PassThrough, type Writable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { expect, onTestFinished, test } from 'vitest';
import { ContentStream } from '../../src/nodejs/client/content-stream.ts';

const pieceBytes = 1_048_576;
/** Node.js 20 cannot free memory. */
const canFree = 'transfer' in ArrayBuffer.prototype;

function contentOf(count: number) {
  const whole = randomBytes(count * pieceBytes);
  const pieces = Array.from(
    { length: count },
    (_, at) => new Uint8Array(whole.subarray(at * pieceBytes, (at + 1) * pieceBytes)),
  );
  const left = [...pieces];
  const stream: ContentStream = new ContentStream({
    highWaterMark: pieceBytes,
    read: () =>
      void setImmediate(() => {
        const piece = left.shift();
        if (piece === undefined) stream.push(null);
        else stream.pushOwn(piece);
      }),
  });
  return { whole, stream, freed: () => pieces.filter(({ length }) => length === 0).length };
}

test.each<[string, number, (stream: ContentStream, file: Writable) => unknown]>([
  ['only into a file frees all pieces', 4, () => {}],
  ['with a listener frees none', 0, (stream) => queueMicrotask(() => stream.on('data', () => {}))],
  ['with a listener for one piece keeps it', 3, (stream) => queueMicrotask(() => stream.once('data', () => {}))],
  ['into a second stream frees none', 0, (stream) => stream.pipe(new PassThrough().resume())],
  ['into a file with another `write` frees none', 0, (_, file) => (file.write = file.write.bind(file))],
  ['with another `emit` frees none', 0, (stream) => (stream.emit = stream.emit.bind(stream))],
  [
    'frees none if all files have another `write`',
    0,
    (_, file) => {
      Object.assign(WriteStream.prototype, { write: file.write.bind(file) });
      onTestFinished(() => void Reflect.deleteProperty(WriteStream.prototype, 'write'));
    },
  ],
  [
    'keeps a piece that the program has read and put back',
    3,
    async (stream) => {
      await once(stream, 'readable');
      stream.unshift(stream.read());
    },
  ],
])('a pipe %s', async (_, count, prepare) => {
  const path = join(await temporaryFolder(), 'file');
  const { whole, stream, freed } = contentOf(4);
  const file = createWriteStream(path);
  const prepared = prepare(stream, file);
  if (prepared instanceof Promise) await prepared;
  await pipeline(stream, file);
  expect([whole.equals(await readFile(path)), freed()]).toEqual([true, canFree ? count : 0]);
});

/** Serves the stream, and resolves when the client, which does not read yet, makes it wait. */
async function served(stream: ContentStream): Promise<IncomingMessage> {
  const server = createServer((_request, response) => void pipeline(stream, response).catch(() => {}));
  onTestFinished(() => server.close().closeAllConnections());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const request = get({ host: '127.0.0.1', port: (server.address() as AddressInfo).port });
  const [result] = (await once(request, 'response')) as [IncomingMessage];
  await expect.poll(() => stream.isPaused() && stream.readableLength > 0).toBe(true);
  return result;
}

test('a slow HTTP client gets the right bytes, and pieces are freed only when the system has them', async () => {
  const { whole, stream, freed } = contentOf(48);
  const result = await served(stream);
  expect(freed()).toBeLessThan(47);
  expect(whole.equals(Buffer.concat(await result.toArray()))).toBe(true);
  await expect.poll(freed).toBeGreaterThanOrEqual(canFree ? 47 : 0);
});

test('a response of HTTP/2 gets the right bytes', async () => {
  const { whole, stream } = contentOf(2);
  const server = http2.createServer((_request, response) => void stream.pipe(response));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const client = http2.connect(`http://127.0.0.1:${(server.address() as AddressInfo).port}`);
  onTestFinished(() => client.close(() => server.close()));
  expect(whole.equals(Buffer.concat(await client.request().toArray()))).toBe(true);
});

test('a client that goes away ends the stream', async () => {
  const { stream, freed } = contentOf(48);
  (await served(stream)).destroy();
  await expect.poll(() => stream.destroyed).toBe(true);
  expect(freed()).toBeLessThan(47);
});
