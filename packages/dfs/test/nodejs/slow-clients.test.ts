import { randomBytes } from 'node:crypto';
import type { Clock, Streams } from '@grp/core';
import { sleep } from '@grp/core/internal';
import { expect, test } from 'vitest';
import type { BlobStore, DfsClient } from '../../src/nodejs/index.ts';
import { keptMs, Readers } from '../../src/nodejs/net/readers.ts';
import { blobId } from '../support.ts';
import { inStore } from './simulated-store.ts';

const mebibyte = 1_048_576;

test('a put succeeds at 10 KiB a second, with a pause of five minutes', () =>
  inStore(async ({ client, clock }) => {
    const content = randomBytes(2 * mebibyte + 5);
    const slowly = async function* (): AsyncGenerator<Buffer> {
      for (let at = 0; at < content.length; at += 102_400) {
        await sleep(clock, at === 12 * 102_400 ? 300_000 : 10_000);
        yield content.subarray(at, at + 102_400);
      }
    };
    await client.put('a', slowly());
    expect(content.equals(await client.read('a'))).toBe(true);
  }));

/** Like Node.js on a slow link: it reports written bytes as free long after the server has the first of them. */
function reportingLate(streams: Streams, clock: Clock): Streams {
  return {
    self: streams.self,
    onAccept: (accept) => streams.onAccept(accept),
    close: () => streams.close(),
    dial(to, handlers, options) {
      const stream = streams.dial(to, handlers, options);
      stream.give = (bytes, onFree) => {
        stream.write(bytes);
        clock.wakeAt(clock.now() + 1_000, onFree);
        return true;
      };
      return stream;
    },
  };
}

test('a large put succeeds if the system reports its writes late', () =>
  inStore(async ({ client }) => {
    const content = randomBytes(16 * mebibyte);
    await client.put('a', content);
    expect(content.equals(await client.read('a'))).toBe(true);
  }, reportingLate));

test('a put whose source sends nothing for an hour fails', () =>
  inStore(async ({ client, clock, stores }) => {
    const silent = async function* (): AsyncGenerator<Buffer> {
      yield randomBytes(mebibyte);
      await sleep(clock, 5_000_000);
    };
    await expect(client.put('a', silent())).rejects.toMatchObject({ code: 'DFS_NO_QUORUM' });
    await sleep(clock, 100); // the client may hear from one server just before the other gives up
    expect(stores.map((store) => store.status().writing)).toEqual([0, 0]);
  }));

/** Stores the pieces as one file, or as its parts. Returns their blobs. */
async function stored(client: DfsClient, pieces: readonly Buffer[]): Promise<readonly string[]> {
  const prefix = '/s3/part/1/';
  const files = pieces.length === 1 ? ['a'] : pieces.map((_, index) => prefix + index);
  for (const [index, name] of files.entries()) await client.put(name, pieces[index] as Buffer);
  const parts = { prefix, bytes: Buffer.concat(pieces).length };
  if (pieces.length > 1) await client.put('a', Buffer.from('digest'), { parts });
  return Promise.all(files.map(async (name) => (await client.stat(name)).manifest.blob ?? ''));
}

test.each([
  ['one piece', [11 * mebibyte]],
  ['parts', [3 * mebibyte, 30_000, mebibyte, 9]],
])('a get of %s ends with its version after a replacement and a long pause; then the content is freed', (_, lengths) =>
  inStore(async ({ client, clock, stores, readable }) => {
    const pieces = lengths.map((bytes) => randomBytes(bytes));
    const blobs = await stored(client, pieces);
    const { stream, found } = client.get('a');
    await found;
    await client.put('a', Buffer.from('newer'), { keep: 1 });
    await sleep(clock, 200_000);
    expect(stores.flatMap((store) => blobs.filter((blob) => store.has(blob)))).toEqual([]);
    expect(stream.readableLength).toBeLessThanOrEqual(9 * mebibyte);
    expect(Buffer.concat(pieces).equals(Buffer.concat(await stream.toArray()))).toBe(true);
    await sleep(clock, 1_000);
    expect(await readable(blobs)).toBe(0);
  }),
);

test('the content of a reader that has vanished is freed after a minute', () =>
  inStore(async ({ client, clock, readable }) => {
    const blobs = await stored(client, [randomBytes(2 * mebibyte), randomBytes(mebibyte)]);
    const { stream, found } = client.get('a');
    stream.on('error', () => {});
    await found;
    await client.remove('a', { erase: 0 });
    await client.close();
    await sleep(clock, keptMs / 2);
    expect(await readable(blobs)).toBe(4);
    await sleep(clock, keptMs);
    expect(await readable(blobs)).toBe(0);
  }));

test('a get of a deleted file in parts fails, instead of ending without its content', () =>
  inStore(async ({ client }) => {
    await stored(client, [randomBytes(20_000), randomBytes(20_000)]);
    const known = await client.stat('a');
    await client.remove('a', { erase: 0 });
    await expect(client.get('a', { known }).stream.toArray()).rejects.toMatchObject({ code: 'DFS_NOT_FOUND' });
  }));

test('a get of a file in parts that is destroyed before its lookup keeps nothing on the servers', () =>
  inStore(async ({ client, clock, readable }) => {
    const blobs = await stored(client, [randomBytes(20_000), randomBytes(20_000)]);
    client.get('a').stream.destroy();
    await sleep(clock, 1_000);
    await client.remove('a', { erase: 0 });
    await sleep(clock, keptMs / 2);
    expect(await readable(blobs)).toBe(0);
  }));

test('a server keeps a limited number of blobs for readers', () =>
  inStore(async ({ clock, stores }) => {
    const readers = new Readers(stores[0] as BlobStore, clock, 2);
    const keep = (reader: number, ...blobs: number[]): string =>
      readers.keep({ kind: 'keep-blobs', reader: blobId(reader), blobs: blobs.map(blobId) }).kind;
    expect([keep(1, 7, 8), keep(1, 7, 8), keep(2, 9), keep(1), keep(2, 9)]).toEqual([
      'done',
      'done',
      'failed',
      'done',
      'done',
    ]);
  }));

test('a put that reaches no server takes nothing from a web stream, so it can be repeated', () =>
  inStore(async ({ client, world }) => {
    const body = ReadableStream.from(['first ', 'second'].map((word) => Buffer.from(word)));
    for (const name of ['n1', 'n2']) world.pause(name);
    await expect(client.put('a', body)).rejects.toMatchObject({ code: 'DFS_META_UNREACHABLE' });
    for (const name of ['n1', 'n2']) world.resume(name);
    await client.put('a', body);
    expect(Buffer.from(await client.read('a')).toString()).toBe('first second');
  }));
