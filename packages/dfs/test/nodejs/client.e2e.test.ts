import { randomBytes } from 'node:crypto';
import { closeSync, openSync, readdirSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import { PassThrough, Readable } from 'node:stream';
import { setImmediate as turn } from 'node:timers/promises';
import { isLong } from '@grp/testkit/long';
import { until } from '@grp/testkit/until';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import type { MetaReply } from '../../src/index.ts';
import { scrub } from '../../src/nodejs/store/scrub.ts';
import { startCluster, type Cluster, type Node } from './cluster.ts';
import { sha256Of, tempFolder } from './store-support.ts';

let folder = tempFolder();
let cluster: Cluster;
beforeEach(async () => {
  folder = tempFolder();
  cluster = await startCluster(folder.above, 3, { graceMs: 50, settleMs: 50 });
});
afterEach(async () => {
  await cluster.close();
  folder.remove();
});

async function readBytes(stream: Readable): Promise<Buffer> {
  const parts: Buffer[] = [];
  for await (const part of stream) parts.push(part as Buffer);
  return Buffer.concat(parts);
}

test.each([0, 4_096, 6_000_000])('%i bytes come back, with their digest', async (bytes) => {
  const client = cluster.client();
  const content = randomBytes(bytes);
  const put = await client.put('a/b.bin', content);
  expect(put).toMatchObject({ name: 'a/b.bin', bytes, sha256: sha256Of(content) });
  expect(put.replicas.length).toBeGreaterThanOrEqual(2);
  const { stream, found } = client.get('a/b.bin');
  expect((await readBytes(stream)).equals(content)).toBe(true);
  expect((await found).manifest).toMatchObject({ version: put.version, bytes });
  expect((await readBytes(client.get('a/b.bin', { verify: 'frames' }).stream)).equals(content)).toBe(true);
});

test('a get of content that no server has fails long before its timeout', async () => {
  const client = cluster.client({ config: { getTimeoutMs: 3_600_000 } });
  await client.put('gone', randomBytes(100_000));
  await expect.poll(async () => (await client.stat('gone')).manifest.holders).toHaveLength(3);
  const { blob = '' } = (await client.stat('gone')).manifest;
  const getAfterLoss = async (): Promise<string> => {
    await Promise.all(cluster.nodes.map(({ store }) => store.remove(blob)));
    return readBytes(client.get('gone').stream).then(() => 'a server still has it', String);
  };
  await expect.poll(getAfterLoss).toContain('its content is gone');
});

test.each([4_096, 2_500_000])('%i bytes are read into memory of the caller', async (bytes) => {
  const client = cluster.client();
  const content = randomBytes(bytes);
  await client.put('x', content);
  const into = new Uint8Array(3_000_000);
  for (const verify of ['whole', 'frames'] as const) {
    const read = await client.read('x', { into: into.fill(0), verify });
    expect([read.buffer === into.buffer, read.length, content.equals(read)]).toEqual([true, bytes, true]);
  }
  await expect(client.read('x', { into: into.subarray(0, bytes - 1) })).rejects.toMatchObject({
    code: 'DFS_REQUEST_INVALID',
  });
  expect(content.equals(await client.read('x'))).toBe(true);
});

describe('memory of the caller', () => {
  const content = randomBytes(30_000_000);
  const isIdle = (): boolean => cluster.nodes.every(({ server }) => server.status().transfers === 0);

  async function stored() {
    const client = cluster.client();
    await client.put('x', content);
    await until(() => cluster.meta.state.newest('x')?.holders?.length === 3 && isIdle());
    return client;
  }

  test('has the right bytes although two copies are corrupt', async () => {
    const client = await stored();
    for (const [index, { id }] of cluster.nodes.slice(1).entries()) {
      const large = join(folder.above, id, 'large');
      const file = openSync(join(large, readdirSync(large)[0] ?? ''), 'r+');
      writeSync(file, Buffer.from('rot'), 0, 3, index * 4_000_000);
      closeSync(file);
    }
    const into = new Uint8Array(content.length);
    for (let round = 0; round < 3; round++) {
      expect(content.equals(await client.read('x', { into: into.fill(0), verify: 'frames' }))).toBe(true);
    }
  });

  test('does not change after the read was aborted', async () => {
    const client = await stored();
    const into = Buffer.alloc(content.length);
    const abort = new AbortController();
    const read = client.read('x', { into, signal: abort.signal });
    while (!into.subarray(0, 16).equals(content.subarray(0, 16))) await turn();
    abort.abort();
    await expect(read).rejects.toMatchObject({ code: 'DFS_ABORTED' });
    into.fill(0);
    await until(isIdle);
    expect(into.equals(Buffer.alloc(into.length))).toBe(true);
  });

  test('that is too short ends the transfer at the server', async () => {
    const client = await stored();
    const read = client.read('x', { into: new Uint8Array(2_000_000) });
    await expect(read).rejects.toMatchObject({ code: 'DFS_REQUEST_INVALID' });
    await until(isIdle);
  });
});

test('a file is read after a restart of all servers, before they have reported their copies', async () => {
  const client = cluster.client();
  const content = randomBytes(100_000);
  await client.put('x', content);
  for (const { id: node, server } of cluster.nodes) {
    await client.request({ kind: 'join', node, life: 'second', address: server.address, zone: '', freeBytes: 1e12 });
  }
  expect((await client.stat('x')).manifest.holders).toEqual([]);
  expect(content.equals(await client.read('x'))).toBe(true);
});

describe('a client inside a file server', () => {
  function inside() {
    const [own] = cluster.nodes as [Node];
    return { own, client: cluster.client({ near: own.id, store: own.store, incarnation: () => own.incarnation }) };
  }

  test.each([20_000, 1_048_576, 2_200_000, 9_000_000])(
    'stores its own copy of %i bytes without a connection',
    async (bytes) => {
      const { own, client } = inside();
      const content = randomBytes(bytes);
      const given = Buffer.from(content);
      await client.put('x', given);
      given.fill(0); // the third server may still need the content
      await until(() => cluster.meta.state.newest('x')?.holders?.length === 3);
      expect(own.server.status().counters).toEqual({});
      for (const { store } of cluster.nodes) {
        expect(await scrub(store, { onDamaged: () => {} })).toEqual({ blobs: 1, bytes, damaged: 0 });
      }
      expect(content.equals(await client.read('x'))).toBe(true);
    },
  );

  test.runIf(isLong)(
    'stores more large files at once than it has buffers for, and frees the pieces of their streams',
    async () => {
      const { client } = inside();
      const contents = Array.from({ length: 80 }, () => randomBytes(300_000));
      const pieces = contents.map((content) => new Uint8Array(content));
      await Promise.all(
        pieces.map((piece, index) => client.put(`${index}`, Readable.from([piece]), { freesPieces: true })),
      );
      expect(pieces.filter(({ length }) => length > 0)).toEqual([]);
      for (const [index, content] of contents.entries()) {
        expect(content.equals(await client.read(`${index}`))).toBe(true);
      }
    },
  );

  test('uses the other servers if its own store fails, and leaves nothing of a put that is aborted', async () => {
    const { own, client } = inside();
    const source = new PassThrough();
    source.write(randomBytes(6_000_000));
    const onProgress = (bytes: number): void => void (bytes >= 5_000_000 && source.destroy());
    await expect(client.put('x', source, { onProgress })).rejects.toMatchObject({ code: 'DFS_SOURCE_CHANGED' });
    await until(() => own.store.status().writing === 0 && readdirSync(join(own.store.folder, 'large')).length === 0);
    await own.store.close();
    expect((await client.put('x', randomBytes(2_000_000))).replicas.toSorted()).toEqual(['n2', 'n3']);
  });
});

test('a stream is put with flat memory, and its progress is reported', async () => {
  const client = cluster.client();
  const block = randomBytes(100_000);
  const blocks = function* (): Generator<Buffer> {
    for (let count = 0; count < 120; count++) yield block;
  };
  const reported: number[] = [];
  const put = await client.put('stream', Readable.from(blocks()), { onProgress: (bytes) => reported.push(bytes) });
  expect(put.bytes).toBe(12_000_000);
  expect(reported.at(-1)).toBe(12_000_000);
  expect(reported.every((bytes, index) => bytes >= (reported[index - 1] ?? 0))).toBe(true);
  const { stream } = client.get('stream', { range: { offset: 11_999_990, length: 100 } });
  expect((await readBytes(stream)).equals(block.subarray(-10))).toBe(true);
});

test('the other calls', async () => {
  const client = cluster.client();
  const first = await client.put('x/1', Buffer.from('one'));
  const second = await client.put('x/1', Buffer.from('two'), { ifVersion: first.version });
  await client.put('x/2', Buffer.from('three'), { ifAbsent: true });
  await expect(client.put('x/2', Buffer.from('four'), { ifAbsent: true })).rejects.toMatchObject({
    code: 'DFS_CONFLICT',
  });
  await expect(client.put('x/1', Buffer.from('z'), { ifVersion: first.version })).rejects.toMatchObject({
    code: 'DFS_CONFLICT',
  });
  expect((await client.list('x/')).files.map(({ name }) => name)).toEqual(['x/1', 'x/2']);
  expect((await client.versions('x/1')).map(({ version }) => version)).toEqual([second.version, first.version]);
  expect((await readBytes(client.get('x/1', { version: first.version }).stream)).toString()).toBe('one');
  expect((await client.stat('x/1')).manifest.version).toBe(second.version);
  await client.remove('x/1');
  const absent = { code: 'DFS_NOT_FOUND', message: 'Not found: "x/1".' };
  await expect(readBytes(client.get('x/1').stream)).rejects.toMatchObject(absent);
  await expect(client.stat('x/9')).rejects.toMatchObject({ ...absent, message: 'Not found: "x/9".' });
  expect((await client.servers()).servers.map(({ id }) => id).toSorted()).toEqual(['n1', 'n2', 'n3']);
  expect((await client.repairStatus()).lost).toBe(0);
  await expect(client.put('../x', Buffer.from(''))).rejects.toMatchObject({ code: 'DFS_NAME_INVALID' });
  expect(() => client.get('a\0')).toThrow('NUL');
  const again = { requestId: 'the-same' };
  const once = await client.put('twice', Buffer.from('1'), again);
  expect((await client.put('twice', Buffer.from('1'), again)).version).toBe(once.version);
});

describe('what goes wrong with a put', () => {
  test('its source fails before the client knows the servers', async () => {
    const source = new PassThrough();
    const put = cluster.client().put('early', source);
    source.destroy(new Error('unplugged'));
    await expect(put).rejects.toMatchObject({ code: 'DFS_SOURCE_CHANGED' });
  });

  test('its source fails', async () => {
    const client = cluster.client();
    const source = new PassThrough();
    source.write(randomBytes(3_000_000));
    const put = client.put('broken', source);
    setTimeout(() => source.destroy(new Error('unplugged')), 50);
    await expect(put).rejects.toMatchObject({
      code: 'DFS_SOURCE_CHANGED',
      message: expect.stringContaining('unplugged'),
    });
    await expect(client.stat('broken')).rejects.toMatchObject({ code: 'DFS_NOT_FOUND' });
    await until(() => cluster.nodes.every(({ store }) => store.status().writing === 0));
    expect(cluster.nodes.map(({ store }) => store.status().blobs)).toEqual([0, 0, 0]);
  });

  test('it is aborted', async () => {
    const client = cluster.client();
    const controller = new AbortController();
    const source = new PassThrough();
    source.write(randomBytes(5_000_000));
    const put = client.put('aborted', source, { signal: controller.signal });
    setTimeout(() => controller.abort(), 50);
    await expect(put).rejects.toMatchObject({ code: 'DFS_ABORTED' });
    expect(source.destroyed).toBe(true);
    await until(() => cluster.nodes.every(({ store }) => store.status().writing === 0));
  });

  test('a server dies in the middle, and two are enough', async () => {
    const client = cluster.client();
    const source = new PassThrough();
    const head = randomBytes(5_000_000);
    source.write(head);
    const put = client.put('survivor', source);
    await until(() => cluster.nodes.every(({ store }) => store.status().writing === 1));
    await cluster.stop('n2');
    const tail = randomBytes(5_000_000);
    source.end(tail);
    const { bytes, replicas } = await put;
    expect([bytes, replicas.toSorted()]).toEqual([10_000_000, ['n1', 'n3']]);
    expect((await readBytes(client.get('survivor').stream)).equals(Buffer.concat([head, tail]))).toBe(true);
  });

  test('two of three are gone', async () => {
    const client = cluster.client({ config: { putTimeoutMs: 500 } });
    await client.put('before', Buffer.from('1'));
    await cluster.stop('n2');
    await cluster.stop('n3');
    await expect(client.put('after', Buffer.from('2'))).rejects.toMatchObject({ code: 'DFS_NO_QUORUM' });
    await expect(client.stat('after')).rejects.toMatchObject({ code: 'DFS_NOT_FOUND' });
  });
});

describe('a copy in this process', () => {
  const content = randomBytes(5_300_000);
  const stored = async () => {
    const [near] = cluster.nodes;
    const config = { stallMs: 30_000 }; // a busy machine must not make it look for other servers
    const client = cluster.client({ near: 'n1', config, ...(near && { store: near.store }) });
    await client.put('here', content);
    // Two copies are enough for a put. The third one is noted later.
    await expect.poll(async () => (await client.stat('here')).manifest.holders).toContain('n1');
    return client;
  };

  test('is read without a connection', async () => {
    const client = await stored();
    const known = await client.stat('here');
    for (const { server } of cluster.nodes) await server.close();
    const range = { offset: 1_000_000, length: 2_000_000 };
    expect((await readBytes(client.get('here', { known }).stream)).equals(content)).toBe(true);
    expect((await readBytes(client.get('here', { known, range }).stream)).equals(content.subarray(1e6, 3e6))).toBe(
      true,
    );
  });

  test('is corrupt: another server has the rest', async () => {
    const client = await stored();
    const large = join(folder.above, 'n1', 'large');
    const file = openSync(join(large, readdirSync(large)[0] ?? ''), 'r+');
    writeSync(file, Buffer.from('rot'), 0, 3, 4_000_000);
    closeSync(file);
    expect((await readBytes(client.get('here', { verify: 'frames' }).stream)).equals(content)).toBe(true);
  });
});

describe('what goes wrong with a get', () => {
  test('the server that is read dies in the middle', async () => {
    const client = cluster.client();
    const content = randomBytes(17_000_000);
    await client.put('long', content);
    const { stream } = client.get('long');
    const parts: Buffer[] = [];
    let bytes = 0;
    for await (const part of stream) {
      parts.push(part as Buffer);
      bytes += (part as Buffer).length;
      if (bytes < 2_000_000) continue;
      const reading = cluster.nodes.find(({ server }) => server.status().transfers > 0);
      if (reading !== undefined && parts.length < 1e6) await cluster.stop(reading.id);
      bytes = -Infinity;
    }
    expect(Buffer.concat(parts).equals(content)).toBe(true);
  });

  test('a replica has rotted: its bytes are not handed over, and it is repaired', async () => {
    const client = cluster.client();
    const content = randomBytes(4_300_000);
    await client.put('rotten', content);
    await until(() => cluster.nodes.every(({ store }) => store.status().blobs === 1));
    for (const id of ['n1', 'n2']) {
      const large = join(folder.above, id, 'large');
      const file = openSync(join(large, readdirSync(large)[0] ?? ''), 'r+');
      writeSync(file, Buffer.from('rot'), 0, 3, 4_000_000);
      closeSync(file);
    }
    for (let count = 0; count < 3; count++) {
      expect((await readBytes(client.get('rotten').stream)).equals(content)).toBe(true);
    }
    // Reading finds what it reads; the scrub finds the rest.
    for (const { id, store, incarnation } of cluster.nodes) {
      const notify = (blob: string): void => void client.request({ kind: 'rot-report', node: id, incarnation, blob });
      await scrub(store, { bytesPerSecond: 2 ** 30, onDamaged: notify });
    }
    const holders = async (): Promise<number> => (await client.stat('rotten')).manifest.holders.length;
    const areGood = async (): Promise<boolean> => {
      const reports = await Promise.all(
        cluster.nodes.map(({ store }) => scrub(store, { bytesPerSecond: 2 ** 30, onDamaged() {} })),
      );
      return reports.every(({ blobs, damaged }) => blobs === 1 && damaged === 0);
    };
    for (let tries = 0; tries < 200 && ((await holders()) < 3 || !(await areGood())); tries++) {
      await new Promise((resolve) => setTimeout(resolve, 20));
    }
    expect([await holders(), await areGood()]).toEqual([3, true]);
  });

  test('the consumer takes nothing for a while, and then continues', async () => {
    const client = cluster.client({ config: { stallMs: 50 } });
    const content = randomBytes(12_000_000);
    await client.put('slow', content);
    const { stream } = client.get('slow');
    const iterator = stream[Symbol.asyncIterator]();
    const first = (await iterator.next()).value as Buffer;
    await new Promise((resolve) => setTimeout(resolve, 300));
    const parts = [first];
    for (let next = await iterator.next(); next.done !== true; next = await iterator.next()) {
      parts.push(next.value as Buffer);
    }
    expect(Buffer.concat(parts).equals(content)).toBe(true);
  });

  test('it is aborted, or its stream destroyed', async () => {
    const client = cluster.client();
    await client.put('long', randomBytes(12_000_000));
    const controller = new AbortController();
    const { stream } = client.get('long', { signal: controller.signal });
    stream.once('data', () => controller.abort());
    await expect(readBytes(stream)).rejects.toMatchObject({ code: 'DFS_ABORTED' });
    const other = client.get('long').stream;
    other.once('data', () => other.destroy());
    await new Promise((resolve) => other.once('close', resolve));
    await until(() => cluster.nodes.every(({ server }) => server.status().transfers === 0));
    await until(() => cluster.nodes.every(({ server }) => server.status().budgetUsedBytes === 0));
  });
});

test('a server that is lost is replaced: three replicas again', async () => {
  const other = join(folder.above, 'five');
  const five = await startCluster(other, 5, { graceMs: 50, settleMs: 50 });
  try {
    const client = five.client();
    const content = randomBytes(300_000);
    const names = Array.from({ length: 10 }, (_, index) => `file-${index}`);
    for (const name of names) await client.put(name, content);
    await five.stop('n2');
    five.setUp(['n1', 'n3', 'n4', 'n5']);
    const holders = async (name: string): Promise<readonly string[]> => (await client.stat(name)).manifest.holders;
    const places = async (name: string): Promise<string> =>
      (await holders(name)).map((id) => (id === 'n2' ? 'lost' : 'live')).join();
    // A late copy of the put can be a fourth one. These servers send no heartbeats, so the master does not drop it.
    const whole = expect.stringMatching(/^live,live,live(,live)?$/) as unknown;
    await expect.poll(() => Promise.all(names.map(places))).toEqual(names.map(() => whole));
    for (const name of names) expect((await readBytes(client.get(name).stream)).equals(content)).toBe(true);
  } finally {
    await five.close();
  }
});

test('a client that knows one server finds the others while it runs', async () => {
  const client = cluster.client({ servers: cluster.addresses.slice(0, 1) });
  await client.put('a', Buffer.from('one'));
  await cluster.stop('n1');
  expect((await readBytes(client.get('a').stream)).toString()).toBe('one');
  expect((await client.put('a', Buffer.from('two'))).version).toBeGreaterThan(1);
});

test('a get says which version it reads when the one that it found first was replaced', async () => {
  const content = randomBytes(50_000);
  const { version } = await cluster.client().put('a', content);
  const now = await cluster.client().stat('a');
  // The first lookup finds a version whose copies are already deleted.
  const old = { ...now.manifest, version: 0, bytes: 7, blob: '0'.repeat(now.manifest.blob?.length ?? 0) };
  const responses: MetaReply[] = [{ ...now, manifest: old }];
  const client = cluster.client({ local: async () => responses.shift() ?? now });
  const { stream, found } = client.get('a');
  expect((await found).manifest).toMatchObject({ version, bytes: 50_000 });
  expect((await readBytes(stream)).equals(content)).toBe(true);
});

describe('the content of a put', () => {
  const pieces = async function* (): AsyncGenerator<Buffer> {
    yield Buffer.from('he');
    yield Buffer.from('llo');
  };

  test.each([
    ['a stream', () => Readable.from(pieces())],
    ['a web stream', () => new Blob(['hello']).stream()],
    ['the body of an answer', () => new Response('hello').body as AsyncIterable<Uint8Array>],
    ['an async iterable', pieces],
    ['a stream with an encoding', () => Readable.from(pieces(), { objectMode: false }).setEncoding('hex')],
  ])('%s', async (_what, open) => {
    expect(await cluster.client().put('a', open())).toMatchObject({ bytes: 5, sha256: sha256Of(Buffer.from('hello')) });
  });

  test('an empty stream is an empty file', async () => {
    expect(await cluster.client().put('a', Readable.from([]))).toMatchObject({ bytes: 0 });
    expect(await cluster.client().put('a', new Blob([]).stream())).toMatchObject({ bytes: 0 });
  });

  test.each([
    ['a stream that was already read', async () => read(Readable.from(pieces())), 'already read'],
    ['a web stream that was already read', async () => read(new Blob(['hello']).stream()), 'already read'],
    ['a web stream that somebody reads', async () => locked(new Blob(['hello']).stream()), 'locked'],
    ['a closed stream', async () => closed(new PassThrough()), 'closed before its end'],
    ['a failed stream', async () => closed(new PassThrough(), new Error('unplugged')), 'unplugged'],
  ])('%s is refused at once', async (_what, open, problem) => {
    const put = cluster.client().put('a', await open());
    await expect(put).rejects.toMatchObject({ code: 'DFS_SOURCE_CHANGED', message: expect.stringContaining(problem) });
  });

  test.each([['a text'], [undefined], [new ArrayBuffer(3)], [[1, 2]]])('%o is refused', async (content) => {
    await expect(cluster.client().put('a', content as never)).rejects.toMatchObject({ code: 'DFS_REQUEST_INVALID' });
  });
});

async function read<Stream extends AsyncIterable<Uint8Array>>(stream: Stream): Promise<Stream> {
  for await (const piece of stream) expect(piece.length).toBeGreaterThan(0);
  return stream;
}

function locked(stream: ReadableStream<Uint8Array>): ReadableStream<Uint8Array> {
  stream.getReader();
  return stream;
}

async function closed(stream: PassThrough, cause?: Error): Promise<PassThrough> {
  stream.on('error', () => {});
  stream.destroy(cause);
  await new Promise((resolve) => setImmediate(resolve));
  return stream;
}
