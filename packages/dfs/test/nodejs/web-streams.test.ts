// While a put looks for servers, a web stream must hold its source, and keep its chunks. If it has lost one, it stays locked.
import { PassThrough, Readable } from 'node:stream';
import { text } from 'node:stream/consumers';
import { setImmediate } from 'node:timers/promises';
import { describe, expect, test, vi } from 'vitest';
import { openSource, type PutSource } from '../../src/nodejs/client/put-source.ts';
import { inStore } from './simulated-store.ts';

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

describe('a web stream that a failed put has read from', () => {
  test('stays locked if it gave a chunk before any server was found', async () => {
    const stream = new ReadableStream({ pull: (one) => one.enqueue(Buffer.from('x')) }, { highWaterMark: 0 });
    const source = open(stream);
    await setImmediate();
    source.stop();
    await expect(text(stream)).rejects.toThrow('locked');
  });

  test('stays locked if the put has read all of it', async () => {
    const stream = new Blob(['content']).stream();
    const source = open(stream);
    await lengthOf(source);
    source.stop();
    await setImmediate();
    await expect(text(stream)).rejects.toThrow('locked');
    expect(() => open(stream)).toThrow(expect.objectContaining({ code: 'DFS_SOURCE_CHANGED' }));
  });

  test('stays locked if its first chunk comes just before the failure', async () => {
    const { promise: started, resolve: start } = Promise.withResolvers<ReadableStreamDefaultController>();
    const stream = new ReadableStream({ start });
    const [controller, source] = [await started, open(stream)];
    void lengthOf(source);
    await setImmediate();
    controller.enqueue(Buffer.from('first'));
    source.stop();
    await setImmediate();
    expect(stream.locked).toBe(true);
  });

  test('is not cancelled until the program cancels it', async () => {
    const cancel = vi.fn<(reason: unknown) => void>();
    const stream = new ReadableStream({ start: (one) => one.enqueue(Buffer.from('first')), cancel });
    const source = open(stream);
    void lengthOf(source);
    await setImmediate();
    source.stop();
    await setImmediate();
    expect([stream.locked, cancel.mock.calls]).toEqual([true, []]);
    await stream.cancel('not needed');
    expect(cancel.mock.calls).toEqual([['not needed']]);
  });
});

test('a web stream that gave nothing to a failed put stays usable', async () => {
  const from = new PassThrough();
  const stream = ReadableStream.from<Buffer>(from);
  const source = open(stream);
  void lengthOf(source);
  await setImmediate();
  source.stop();
  from.end('content');
  expect(await text(stream)).toBe('content');
});

test('a web stream is unlocked after a put that succeeds', () =>
  inStore(async ({ client }) => {
    const stream = ReadableStream.from([Buffer.from('content')]);
    await client.put('a', stream);
    expect(stream.locked).toBe(false);
    await stream.cancel();
  }));
