// While a put looks for servers, a web stream must hold its source, and keep its chunks.
import { PassThrough, Readable } from 'node:stream';
import { text } from 'node:stream/consumers';
import { setImmediate } from 'node:timers/promises';
import { describe, expect, test } from 'vitest';
import { openSource, type PutSource } from '../../src/nodejs/client/put-source.ts';

const open = (from: unknown): PutSource => openSource(from, { name: 'a', frees: false, signal: undefined });
const lengthOf = (source: PutSource) =>
  new Promise((onEnd, onFailed) => {
    source.start({ onFrame() {}, onEnd, onFailed });
    source.demand(100);
  });

describe.each<[string, (from: Readable) => unknown]>([
  ['ReadableStream.from', (from) => ReadableStream.from(from)],
  ['Response', (from) => new Response(from).body],
  ['Readable.toWeb', (from) => Readable.toWeb(from)],
])('a stream of %s', (_, wrap) => {
  test('is stored whole if its source is resumed meanwhile, as that of a child that exits', async () => {
    const from = new PassThrough().end('content');
    const source = open(wrap(from));
    await setImmediate();
    from.resume();
    await setImmediate();
    expect(await lengthOf(source)).toBe(7);
  });

  test('fails the put if its source fails meanwhile', async () => {
    const from = new PassThrough();
    const source = open(wrap(from));
    await setImmediate();
    from.destroy(new Error('no such file'));
    await setImmediate();
    await expect(lengthOf(source)).rejects.toContain('no such file');
  });

  test('is whole after two puts that have reached no server', async () => {
    const stream = wrap(Readable.from([Buffer.from('first '), Buffer.from('second')]));
    for (let count = 0; count < 2; count++) {
      const source = open(stream);
      await setImmediate();
      source.stop();
      await setImmediate();
    }
    expect(await text(stream as ReadableStream)).toBe('first second');
  });
});

test('a chunk that comes within the first read is stored', async () => {
  const pull = (stream: ReadableStreamDefaultController): void => {
    stream.enqueue(Buffer.from('content'));
    stream.close();
  };
  const source = open(new ReadableStream({ pull }, { highWaterMark: 0 }));
  await setImmediate();
  expect(await lengthOf(source)).toBe(7);
});
