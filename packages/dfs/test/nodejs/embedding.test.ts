// The client in somebody else's program: its options, that program's mistakes, and the streams that it lends.
import { hash, randomBytes } from 'node:crypto';
import { PassThrough, Readable, Writable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import type { GrpError } from '@grp/core';
import { sleep } from '@grp/core/internal';
import { describe, expect, test, vi } from 'vitest';
import type { MetaReply, MetaRequest } from '../../src/index.ts';
import { DfsClient, type DfsClientEvent } from '../../src/nodejs/index.ts';
import { inStore, type Scene } from './simulated-store.ts';

const bytes = (text: string): Buffer => Buffer.from(text);
const codeOf = (call: () => unknown): Promise<string> =>
  Promise.resolve()
    .then(call)
    .then(
      () => 'done',
      (cause: GrpError) => cause.code,
    );
const thrower = (): never => {
  throw new Error('mine');
};

/** A client whose only server never responds. */
const silentClient = ({ open }: Scene): DfsClient => open({ servers: [], local: () => new Promise(() => {}) });

function reporting({ open }: Scene, options: Parameters<Scene['open']>[0] = {}) {
  const errors: GrpError[] = [];
  return { errors, client: open({ onError: (error) => errors.push(error), ...options }) };
}

describe('each option takes effect:', () => {
  test('those of put', () =>
    inStore(async ({ client }) => {
      const onProgress = vi.fn<(bytes: number) => void>();
      const details = { author: 'ann', attributes: 'text/plain', at: 1_000, replicas: 1 };
      const first = await client.put('a', bytes('one'), { ...details, ifAbsent: true, requestId: 'r', onProgress });
      expect((await client.stat('a')).manifest).toMatchObject(details);
      expect(onProgress).toHaveBeenLastCalledWith(3);
      expect((await client.put('a', bytes('one'), { requestId: 'r' })).version).toBe(first.version);
      for (const condition of [{ ifAbsent: true }, { ifVersion: first.version + 1 }]) {
        expect(await codeOf(() => client.put('a', bytes('two'), condition))).toBe('DFS_CONFLICT');
      }
      const sha256 = hash('sha256', 'two', 'hex');
      expect(await codeOf(() => client.put('a', bytes('other'), { sha256 }))).toBe('DFS_SOURCE_CHANGED');
      expect(await codeOf(() => client.put('a', Readable.from([]), { bytesHint: 2 ** 52, replicas: 2 }))).toBe(
        'DFS_NO_SERVERS',
      );
      await client.put('a', Readable.from(['two']), { sha256, keep: 1, attributes: () => 'late' });
      expect(await client.versions('a')).toMatchObject([{ sha256, attributes: 'late', replicas: 2 }]);
    }));

  test('those of get, read, list, versions and remove', () =>
    inStore(async ({ client }) => {
      const { version } = await client.put('a', bytes('first'));
      const known = await client.stat('a');
      for (const name of ['a', 'b', 'c']) await client.put(name, bytes('second'));
      const got = async (options: object) => String(await buffer(client.get('a', options).stream));
      expect([await got({ version }), await got({ known })]).toEqual(['first', 'first']);
      expect(await got({ range: { offset: 1, length: 2 } })).toBe('ec');
      const into = Buffer.alloc(9);
      await client.read('a', { version, into });
      expect(String(into.subarray(0, 5))).toBe('first');
      expect(await client.list('', { after: 'a', limit: 1 })).toMatchObject({ files: [{ name: 'b' }], more: true });
      expect(await client.versions('a', { limit: 1 })).toHaveLength(1);
      expect(await codeOf(() => client.remove('a', { ifVersion: version }))).toBe('DFS_CONFLICT');
      await client.remove('a', { erase: version });
      expect(await client.versions('a')).toMatchObject([{ bytes: 6 }]);
      const marker = { attributes: 'gone', at: 2_000 };
      const removed = await client.remove('b', { ...marker, keep: 1, requestId: 'r' });
      expect(await client.versions('b')).toMatchObject([marker]);
      expect(await client.remove('b', { requestId: 'r' })).toEqual(removed);
    }));

  const calls: Record<string, (client: DfsClient, wait: object) => Promise<unknown>> = {
    put: (client, wait) => client.put('a', bytes('x'), wait),
    'the stream of get': (client, wait) => buffer(client.get('a', wait).stream),
    'found of get': (client, wait) => client.get('a', wait).found,
    read: (client, wait) => client.read('a', wait),
    list: (client, wait) => client.list('', wait),
    versions: (client, wait) => client.versions('a', wait),
    stat: (client, wait) => client.stat('a', wait),
    remove: (client, wait) => client.remove('a', wait),
    servers: (client, wait) => client.servers(wait),
    repairStatus: (client, wait) => client.repairStatus(wait),
  };

  test.each(Object.entries(calls))('signal and timeoutMs of %s', (_name, call) =>
    inStore(async (scene) => {
      const { clock } = scene;
      const client = silentClient(scene);
      const begun = clock.now();
      expect(await codeOf(() => call(client, { timeoutMs: 700 }))).toBe('DFS_TIMEOUT');
      const controller = new AbortController();
      clock.wakeAt(clock.now() + 300, () => controller.abort());
      expect(await codeOf(() => call(client, { signal: controller.signal, timeoutMs: 5_000 }))).toBe('DFS_ABORTED');
      expect(clock.now() - begun).toBeLessThan(1_100);
    }),
  );

  test('an unclear or unknown one is refused, and nothing is overwritten', () =>
    inStore(async ({ client }) => {
      await client.put('a', bytes('x'));
      const put = (options: object) => codeOf(() => client.put('a', bytes('y'), options));
      for (const options of [{ ifVersion: null }, { ifAbsent: 'yes' }, { at: new Date(5_000) }, AbortSignal.abort()]) {
        expect(await put(options)).toBe('DFS_REQUEST_INVALID');
      }
      expect(await put({ ifNoneMatch: '*' })).toBe('OPTION_UNKNOWN');
      expect(await put({ ifBucket: { name: 'b', created: '1', empty: true } })).toBe('OPTION_UNKNOWN');
      expect(await codeOf(() => client.versions('a', 5 as never))).toBe('DFS_REQUEST_INVALID');
      expect(await client.versions('a')).toHaveLength(1);
      expect(await put({ ifVersion: undefined })).toBe('done');
    }));
});

describe('a wrong value', () => {
  test('in an option fails only its call', () =>
    inStore(async ({ client }) => {
      const wrong = [{}, -1, Number.NaN, 1e300, Promise.resolve(1), Symbol('s'), 'x\ud800'];
      for (const value of wrong) {
        for (const name of ['attributes', 'author', 'requestId', 'keep', 'replicas', 'ifVersion', 'ifAbsent', 'at']) {
          expect([name, await codeOf(() => client.put('a', bytes('x'), { [name]: value }))]).toEqual([
            name,
            'DFS_REQUEST_INVALID',
          ]);
        }
        expect(await codeOf(() => client.get('a', { range: { offset: value as never } }))).toBe('DFS_REQUEST_INVALID');
        expect(await codeOf(() => client.remove('a', { erase: value as never }))).toBe('DFS_REQUEST_INVALID');
        expect(await codeOf(() => client.stat(value as never))).toBe('DFS_NAME_INVALID');
      }
      expect(await client.put('a', bytes('x'))).toMatchObject({ bytes: 1 });
    }));

  test('in a request is refused by the server, before the log', () =>
    inStore(async ({ client, service }) => {
      const removal = { kind: 'remove', name: 'a', requestId: 'r' };
      const requests = [
        undefined,
        { kind: 'rename' },
        { kind: 'join', node: 'n9' },
        { kind: 'add-holders', items: [null] },
        { ...removal, attributes: { type: 'text/plain' } },
        { ...removal, ifVersion: Infinity },
        { ...removal, at: 9e15 },
      ] as unknown as MetaRequest[];
      for (const request of requests) {
        for (const reply of [await service.answer(request), await client.request(request)]) {
          expect(reply).toMatchObject({ kind: 'failed', code: 'DFS_REQUEST_INVALID' });
        }
      }
      expect(await client.put('a', bytes('x'))).toMatchObject({ bytes: 1 });
    }));

  test('for the client is refused, and so is a name that resembles keys', () => {
    const servers = ['127.0.0.1:1'];
    const refusals = [{ servers: servers[0] }, { servers, keys: ['no key!'] }, { servers, key: 'secret' }];
    const codes = ['ARGUMENT_INVALID', 'KEY_SIZE', 'OPTION_UNKNOWN'];
    for (const [index, options] of refusals.entries()) {
      expect(() => new DfsClient(options as never)).toThrow(expect.objectContaining({ code: codes[index] }));
    }
    expect(() => new DfsClient({ servers, signal: AbortSignal.abort(new Error('enough')) })).toThrow('enough');
  });
});

describe('a function of the program', () => {
  test('that gets progress cannot fail the put', () =>
    inStore(async (scene) => {
      const { client, errors } = reporting(scene);
      for (const onProgress of [thrower, async () => thrower()]) {
        errors.length = 0;
        await client.put('a', randomBytes(100_000), { onProgress });
        expect(errors[0]).toMatchObject({ code: 'CALLBACK_FAILED', cause: { message: 'mine' } });
      }
    }));

  test.each([
    ['throws', thrower, 'CALLBACK_FAILED'],
    ['returns an object', () => ({}), 'CALLBACK_FAILED'],
    ['is asynchronous', async () => thrower(), 'CALLBACK_ASYNC'],
  ])('for attributes that %s fails the put, and nothing is stored', (_what, attributes, code) =>
    inStore(async ({ client }) => {
      for (const content of [bytes('x'), randomBytes(100_000), Readable.from(['x'])]) {
        expect(await codeOf(() => client.put('a', content, { attributes: attributes as never }))).toBe(code);
      }
      expect(await codeOf(() => client.stat('a'))).toBe('DFS_NOT_FOUND');
    }),
  );

  test('that stands for a server in this process is reported, and the other servers respond', () =>
    inStore(async (scene) => {
      const { client, errors } = reporting(scene, { local: async (): Promise<MetaReply> => thrower() });
      expect(await client.list()).toEqual({ files: [], more: false });
      expect(errors[0]).toMatchObject({ cause: { message: 'mine' } });
    }));

  test('that gives the content fails the put with its error as cause', () =>
    inStore(async ({ client }) => {
      const content = async function* (): AsyncGenerator<Buffer> {
        yield bytes('x');
        thrower();
      };
      const failure = { code: 'DFS_SOURCE_CHANGED', cause: { message: 'mine' } };
      await expect(client.put('a', content())).rejects.toMatchObject(failure);
    }));
});

test('memory that the program fills again does not change a file', () =>
  inStore(async ({ client }) => {
    const memory = Buffer.alloc(30_000, 1);
    const put = client.put('a', memory);
    memory.fill(2);
    await put;
    expect(new Set(await client.read('a'))).toEqual(new Set([1]));
    const pieces = async function* (): AsyncGenerator<Buffer> {
      for (const value of [1, 2, 3]) yield memory.fill(value).subarray(0, 1);
    };
    await client.put('b', pieces());
    expect([...(await client.read('b'))]).toEqual([1, 2, 3]);
  }));

test.each([
  ['filled again at once', (memory: Buffer) => void memory.fill(2), false],
  ['changed in its last byte after the first frames', (memory: Buffer) => void memory.fill(2, memory.length - 1), true],
  ['transferred', ({ buffer: all }: Buffer) => void structuredClone(all, { transfer: [all as ArrayBuffer] }), false],
])('a put of large memory that is %s fails, and stores nothing', (_, change, isLater) =>
  inStore(async ({ open }) => {
    const client = open({ config: { windowBytes: 1_048_576 } });
    const memory = Buffer.alloc(5_000_000, 1);
    const put = client.put('a', memory, isLater ? { onProgress: () => change(memory) } : {});
    if (!isLater) change(memory);
    expect(await codeOf(() => put)).toBe('DFS_SOURCE_CHANGED');
    expect(await codeOf(() => client.stat('a'))).toBe('DFS_NOT_FOUND');
    await client.put('a', Buffer.alloc(2_500_001, 3));
  }),
);

test('a program cannot change the metadata of its process through a result', () =>
  inStore(async ({ open, service }) => {
    const client = open({ local: (request) => service.answer(request) });
    await client.put('a', bytes('x'));
    const { files } = await client.list();
    const lists = [(await client.stat('a')).manifest, ...files, ...(await client.versions('a'))];
    for (const { holders } of lists) (holders as string[]).length = 0;
    expect((await client.stat('a')).manifest.holders).toHaveLength(2);
  }));

describe('a stream that a failed put was lent', () => {
  test('can be put again if nothing was read', () =>
    inStore(async ({ client }) => {
      const source = Readable.from([bytes('content')]);
      expect(await codeOf(() => client.put('a', source, { replicas: 16 }))).toBe('DFS_NO_SERVERS');
      expect(await client.put('a', source)).toMatchObject({ bytes: 7 });
    }));

  test('stays open for the program, but its rest is not stored as a whole file', () =>
    inStore(async ({ client }) => {
      const source = new PassThrough();
      source.write('first');
      expect(await codeOf(() => client.put('a', source, { timeoutMs: 1_000 }))).toBe('DFS_TIMEOUT');
      source.end('rest');
      expect(await codeOf(() => client.put('a', source))).toBe('DFS_SOURCE_CHANGED');
      expect(String(await buffer(source))).toBe('rest');
    }));

  test('can be dropped at once after a timeout', () =>
    inStore(async (scene) => {
      const source = new PassThrough();
      expect(await codeOf(() => silentClient(scene).put('a', source, { timeoutMs: 10 }))).toBe('DFS_TIMEOUT');
      source.resume();
      await sleep(scene.clock, 1_000);
      expect(source.isPaused()).toBe(false);
    }));

  test('is not cancelled if it is a web stream', () =>
    inStore(async ({ client, clock }) => {
      const cancel = vi.fn<() => void>();
      const source = new ReadableStream<Uint8Array>({ cancel, pull: (stream) => stream.enqueue(bytes('x')) });
      expect(await codeOf(() => client.put('a', source, { replicas: 16 }))).toBe('DFS_NO_SERVERS');
      await sleep(clock, 100);
      expect([cancel.mock.calls, source.locked]).toEqual([[], false]);
    }));

  test('is not destroyed by the signal if it is the request of a server', () =>
    inStore(async ({ client }) => {
      const request = Object.assign(new PassThrough(), { httpVersion: '1.1', method: 'PUT' });
      expect(await codeOf(() => client.put('a', request, { signal: AbortSignal.abort() }))).toBe('DFS_ABORTED');
      expect(request.destroyed).toBe(false);
    }));
});

test('the error of a get goes to onError only if the program cannot learn of it otherwise', () =>
  inStore(async (scene) => {
    const { client, errors } = reporting(scene);
    expect(await codeOf(() => client.get('a').found)).toBe('DFS_NOT_FOUND');
    expect(await codeOf(() => buffer(client.get('a').stream))).toBe('DFS_NOT_FOUND');
    await sleep(scene.clock, 100);
    expect(errors).toEqual([]);
    client.get('a').stream.pipe(new Writable());
    await sleep(scene.clock, 100);
    expect(errors).toMatchObject([{ code: 'DFS_NOT_FOUND' }]);
  }));

test('a client reports changes of the servers, and of its end', () =>
  inStore(async (scene) => {
    const { client, errors } = reporting(scene);
    const heard: number[] = [];
    client.on('servers', thrower);
    const cancel = client.on('servers', ({ servers }) => heard.push(servers.length));
    const events = Readable.from(client.events()).toArray();
    await sleep(scene.clock, 25_000);
    cancel();
    await scene.service.answer({ kind: 'join', node: 'n3', life: 'l', address: '10.0.0.9:1', zone: '', freeBytes: 0 });
    await sleep(scene.clock, 10_000);
    expect(() => client.on('server' as never, thrower)).toThrow('"servers"');
    const error = new Error('the node has failed');
    await client.destroy(error);
    await client.close();
    expect([heard, (await events).map(({ servers }: DfsClientEvent) => servers.length)]).toEqual([[2], [2, 3]]);
    expect([await client.closed, errors.length]).toEqual([error, 2]);
    await scene.client.close();
    expect(await scene.client.closed).toBeUndefined();
  }));

test('a put has the chunks that its stream yields while it looks for servers', () =>
  inStore(async ({ client }) => {
    const source = new PassThrough().end('content');
    const put = client.put('a', source);
    source.read();
    expect(await put).toMatchObject({ bytes: 7 });
  }));

test('a put takes a SHA-256 in capitals, and ignores a hint for content whose length it knows', () =>
  inStore(async ({ client }) => {
    const options = { sha256: hash('sha256', 'x').toUpperCase(), bytesHint: 2 ** 52 };
    for (const content of [bytes('x'), new Blob(['x'])]) {
      expect(await client.put('a', content, options)).toMatchObject({ bytes: 1 });
    }
  }));

test('a put takes the length of a chunked upload, which is NaN, as unknown', () =>
  inStore(async ({ client }) => {
    const put = (bytesHint: number) => client.put('a', Readable.from([bytes('x')]), { bytesHint });
    expect(await put(Number(undefined))).toMatchObject({ bytes: 1 });
    expect(await codeOf(() => put(-1))).toBe('DFS_REQUEST_INVALID');
  }));

test.each([0, 5, 3_000_000])('a stream of %i bytes is stored only if it reaches its bytesHint', (length) =>
  inStore(async ({ client }) => {
    const put = (bytesHint: number) => client.put('a', Readable.from([Buffer.alloc(length)]), { bytesHint });
    await expect(put(length + 1)).rejects.toMatchObject({
      code: 'DFS_SOURCE_CHANGED',
      hint: expect.stringContaining('leave out bytesHint'),
    });
    expect(await codeOf(() => client.stat('a'))).toBe('DFS_NOT_FOUND');
    for (const bytesHint of [length, Math.floor(length / 2)]) {
      expect(await put(bytesHint)).toMatchObject({ bytes: length });
    }
  }),
);

test('the hint for a form that is no longer accepted names its replacement', () =>
  inStore(async ({ client }) => {
    const put = (options: object) => client.put('a', bytes('x'), options);
    for (const [call, replacement] of [
      [() => put({ ifVersion: null }), '{ ifAbsent: true }'],
      [() => put({ at: new Date() }), 'date.getTime()'],
      [() => client.stat('a', AbortSignal.abort() as never), '{ signal }'],
      [() => client.versions('a', 5 as never), '{ limit, signal }'],
      [() => client.remove('a', { ifVersion: null as never }), 'Correct the call'],
    ] as const) {
      await expect(call()).rejects.toMatchObject({ hint: expect.stringContaining(replacement) });
    }
  }));
