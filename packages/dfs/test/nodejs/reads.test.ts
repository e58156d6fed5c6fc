// Reads that take one request, and reads of content that is gone.
import { randomBytes } from 'node:crypto';
import type { Streams } from '@grp/core';
import { sleep } from '@grp/core/internal';
import { expect, test } from 'vitest';
import type { DfsClient } from '../../src/nodejs/index.ts';
import { headerBytes, kinds } from '../../src/nodejs/net/frames.ts';
import { inStore, type Scene } from './simulated-store.ts';

const mebibyte = 1_048_576;

/** What a test sees and changes of the connections of its clients. */
interface Tap {
  /** The kind of the first frame of each write. */
  readonly sent: number[];
  /** Gets what arrives on connections with a named get. */
  onNamed: (bytes: Uint8Array, deliver: (bytes: Uint8Array) => void, cut: () => void) => void;
}

/** @param version the one that the servers seem to have */
function tapped(story: (scene: Scene, tap: Tap) => Promise<void>, version?: number): Promise<void> {
  const tap: Tap = { sent: [], onNamed: (bytes, deliver) => deliver(bytes) };
  const wrap = (streams: Streams): Streams => ({
    self: streams.self,
    onAccept: (accept) => streams.onAccept(accept),
    close: () => streams.close(),
    dial(to, handlers, options) {
      let [isNamed, isFirst, isAborted] = [false, true, false];
      const deliver = (bytes: Uint8Array): void => (isAborted ? undefined : handlers.onData?.(bytes));
      const onData = (bytes: Uint8Array): void => {
        if (isFirst && version !== undefined) bytes[headerBytes + 4] = version;
        isFirst = false;
        if (isNamed) tap.onNamed(bytes, deliver, () => stream.abort());
        else deliver(bytes);
      };
      const stream = streams.dial(to, { ...handlers, onData }, options);
      return {
        peer: stream.peer,
        write(bytes) {
          const frames = Buffer.from(bytes);
          // A new connection sends its hello and its first request together.
          const kind = frames[4] === kinds.hello ? frames[headerBytes + frames.readUInt32LE(0) + 4] : frames[4];
          tap.sent.push(kind ?? 0);
          isNamed = kind === kinds.namedGet;
          return stream.write(bytes);
        },
        pause: () => stream.pause(),
        resume: () => stream.resume(),
        end: () => stream.end(),
        abort() {
          isAborted = true;
          stream.abort();
        },
      };
    },
  });
  return inStore((scene) => story(scene, tap), wrap);
}

/** Stores a file and reads it once, so that the client expects another one of this size. */
async function prepared(client: DfsClient, { sent }: Tap, bytes = 300_000): Promise<Buffer> {
  const content = randomBytes(bytes);
  await client.put('a', content);
  await client.read('a');
  sent.length = 0;
  return content;
}

const gets = ({ sent }: Tap): readonly number[] => sent.filter((kind) => kind === kinds.get || kind === kinds.namedGet);

test.each([20_000, 300_000, mebibyte])(
  'a read of %d bytes takes one request, and sees each completed change',
  (bytes) =>
    tapped(async ({ client, open }, tap) => {
      await prepared(client, tap, bytes);
      const writer = open({});
      const results: [Uint8Array, Buffer][] = [];
      for (const into of [undefined, new Uint8Array(mebibyte), undefined]) {
        const content = randomBytes(bytes);
        await writer.put('a', content);
        tap.sent.length = 0;
        results.push([await client.read('a', { into }), content]);
        expect(gets(tap)).toEqual([kinds.namedGet]);
      }
      expect(results.map(([read, content]) => content.equals(read))).toEqual([true, true, true]);
      await expect(client.read('a', { into: new Uint8Array(bytes - 1) })).rejects.toMatchObject({
        code: 'DFS_REQUEST_INVALID',
      });
    }),
);

test('a file that has become small, large or removed is read as it is now', () =>
  tapped(async ({ client }, tap) => {
    for (const content of [Buffer.alloc(0), randomBytes(9), randomBytes(mebibyte + 1), undefined]) {
      await prepared(client, tap);
      await (content === undefined ? client.remove('a') : client.put('a', content));
      const read = await client.read('a').then(
        (bytes) => content?.equals(bytes),
        ({ code }: { code: string }) => code,
      );
      expect([gets(tap)[0], read]).toEqual([kinds.namedGet, content === undefined ? 'DFS_NOT_FOUND' : true]);
    }
  }));

test('a server that speaks an older protocol is not used', () =>
  tapped(async ({ client }) => {
    await expect(client.servers()).rejects.toMatchObject({ code: 'DFS_META_UNREACHABLE' });
  }, 2));

test('a server sends files with lookups to one client at a time, which asks for at most 8 at once', () =>
  tapped(async ({ client, open, clock }, tap) => {
    const content = await prepared(client, tap, 20_000);
    const all = await Promise.all(Array.from({ length: 10 }, () => client.read('a')));
    expect(all.every((read) => content.equals(read))).toBe(true);
    expect(gets(tap).filter((kind) => kind === kinds.namedGet)).toHaveLength(8);
    // Of three clients, at least two ask the same server.
    const clients = [client, open({}), open({})];
    for (const one of clients) await one.read('a');
    await sleep(clock, 200);
    tap.sent.length = 0;
    for (const read of await Promise.all(clients.map((one) => one.read('a')))) expect(content.equals(read)).toBe(true);
    expect(gets(tap).slice(0, 4)).toEqual([kinds.namedGet, kinds.namedGet, kinds.namedGet, kinds.get]);
  }));

/** Passes on the first 100,000 bytes. `then` gets the rest. */
function after100k(then: Tap['onNamed']): Tap['onNamed'] {
  let left = 100_000;
  return (bytes, deliver, cut) => {
    const [first, rest] = [bytes.slice(0, left), bytes.slice(left)];
    left -= first.length;
    if (first.length > 0) deliver(first);
    if (rest.length > 0) then(rest, deliver, cut);
  };
}

test.each<[string, Tap['onNamed']]>([
  ['fails', (_bytes, _deliver, cut) => cut()],
  ['stalls', () => {}],
  ['sends wrong bytes', (bytes, deliver) => deliver(bytes.fill(0))],
])('if the server %s in the middle of the file, the holders are asked', (_, fault) =>
  tapped(async ({ client }, tap) => {
    const content = await prepared(client, tap);
    tap.onNamed = after100k(fault);
    const read = await client.read('a', { into: new Uint8Array(mebibyte), verify: 'frames' });
    expect([content.equals(read), gets(tap)]).toEqual([true, [kinds.namedGet, kinds.get]]);
  }),
);

test("after an abort, no more bytes arrive in the caller's memory", () =>
  tapped(async ({ client, clock }, tap) => {
    await prepared(client, tap);
    const [into, over] = [Buffer.alloc(mebibyte), new AbortController()];
    tap.onNamed = after100k((bytes, deliver) => {
      over.abort();
      clock.wakeAt(clock.now() + 50, () => deliver(bytes));
    });
    await expect(client.read('a', { into, signal: over.signal })).rejects.toMatchObject({ code: 'DFS_ABORTED' });
    into.fill(0);
    await sleep(clock, 1_000);
    expect([gets(tap), into.equals(Buffer.alloc(mebibyte))]).toEqual([[kinds.namedGet], true]);
  }));

test('a read with one request still has a second server check its copy', () =>
  tapped(async ({ client, clock }, tap) => {
    await prepared(client, tap);
    await client.put('b', randomBytes(300_000));
    await sleep(clock, 1_000);
    tap.sent.length = 0;
    await client.read('b');
    await sleep(clock, 100);
    expect(tap.sent).toEqual([kinds.namedGet, kinds.digest]);
  }));

test('a get says within a second that no server has the content', () =>
  inStore(async ({ client, clock, stores }) => {
    await client.put('a', randomBytes(20_000), { replicas: 1 });
    const { blob = '' } = (await client.stat('a')).manifest;
    for (const store of stores) await store.remove(blob);
    const from = clock.now();
    await expect(client.get('a').found).rejects.toMatchObject({
      code: 'DFS_UNREADABLE',
      message: expect.stringContaining('its content is gone'),
    });
    expect(clock.now() - from).toBeLessThan(1_000);
  }));

test.each([100, 3 * mebibyte])('read returns a range of a Blob of %i bytes', (bytes) =>
  inStore(async ({ client }) => {
    const content = randomBytes(bytes);
    expect(await client.put('a', new Blob([content]))).toMatchObject({ bytes });

    const read = async (offset: number, length?: number, into?: Uint8Array): Promise<Buffer> =>
      Buffer.from(await client.read('a', { range: { offset, length }, into }));
    expect(await read(10, 20)).toEqual(content.subarray(10, 30));
    expect(await read(bytes - 5, 20, new Uint8Array(5))).toEqual(content.subarray(-5));
    expect(await read(bytes - 5)).toEqual(content.subarray(-5));
    expect(await read(bytes)).toHaveLength(0);
  }),
);
