// The client of nodes, on servers that refuse, fall silent and cut their responses.
import { type Clock, GrpError } from '@grp/core';
import { sleep, create } from '@grp/core/internal';
import { createWorld } from '@grp/sim';
import { expect, test } from 'vitest';
import { utf8 } from '../src/bytes.ts';
import { encodeBatch, encodeCommand } from '../src/codec.ts';
import { PutRequest } from '../src/messages.ts';
import { answerKvRequest } from '../src/http/documents.ts';
import { watchLines } from '../src/http/watch-lines.ts';
import { connectKv, type KvTransport } from '../src/index.ts';
import { oneServer } from './support/one-server.ts';

test('a client asks the next server, and a request that reaches two takes effect once', async () => {
  const { service, machine, clock } = oneServer();
  const asked: string[] = [];
  const transport: KvTransport = {
    async post(server, path, body, { signal }) {
      asked.push(server);
      if (server === 'dead:1') throw new Error('connection refused');
      const json = JSON.parse(JSON.stringify(body)) as Parameters<typeof watchLines>[1];
      if (path === '/v1/kv/watch') return watchLines(service, json, { clock, signal });
      const result = await answerKvRequest(service, { name: path.slice('/v1/kv/'.length), body: json }, { signal });
      if (server === 'lossy:1') throw new Error('connection reset');
      return one(JSON.stringify(result));
    },
    get: async () => one('{}'),
  };
  await using kv = connectKv({ servers: ['dead:1', 'lossy:1', 'good:1'], transport });
  for (let at = 0; at < 10; at++) await kv.put('count', `${at}`);
  expect(machine.state.store.revision).toBe(11);
  expect(await kv.get('count')).toMatchObject({ value: '9', version: 10 });
  expect(new Set(asked).has('good:1')).toBe(true);
  await expect(kv.put('', 'x')).rejects.toMatchObject({ code: 'KV_KEY_INVALID' });
  await expect(kv.renewLease(5n)).rejects.toMatchObject({ code: 'KV_LEASE_NOT_FOUND' });
});

test('writes that come together are one request, which takes effect once, also if its response is lost', async () => {
  const { service, machine } = oneServer();
  let asked = 0;
  const transport: KvTransport = {
    async post(_server, path, body, { signal }) {
      const json = JSON.parse(JSON.stringify(body)) as Parameters<typeof watchLines>[1];
      const result = await answerKvRequest(service, { name: path.slice('/v1/kv/'.length), body: json }, { signal });
      if (++asked % 2 === 1) throw new Error('connection reset');
      return one(JSON.stringify(result));
    },
    get: async () => one('{}'),
  };
  await using kv = connectKv({ servers: ['one:1', 'two:1'], transport });
  const puts = Array.from({ length: 64 }, (_, at) => kv.put(at === 5 ? '' : `${at}`, 'x'));
  const results = await Promise.allSettled([...puts, kv.txn({ if: [{ key: '7', exists: true }], do: [{ get: '7' }] })]);
  expect(results[5]).toMatchObject({ reason: { code: 'KV_KEY_INVALID' } });
  expect(results.filter(({ status }) => status === 'fulfilled')).toHaveLength(64);
  expect(machine.state.store.revision).toBe(64);
  expect(asked).toBeLessThanOrEqual(4);
});

/** A client whose requests wait until the test lets them pass or fail. */
function heldClient() {
  const { service } = oneServer();
  const held: PromiseWithResolvers<void>[] = [];
  const transport: KvTransport = {
    async post(_server, path, body) {
      const request = { name: path.slice('/v1/kv/'.length), body: { ...body } };
      if (request.name === 'batch') {
        const turn = Promise.withResolvers<void>();
        held.push(turn);
        await turn.promise;
      }
      return one(JSON.stringify(await answerKvRequest(service, request, {})));
    },
    get: async () => one('{}'),
  };
  const kv = connectKv({ servers: ['one:1'], transport });
  const putAndList = (value: string) => kv.txn({ do: [{ put: 'a', value }, { get: { prefix: 'list/' } }] });
  return { kv, held, putAndList };
}

test('the parts of a split batch keep their order, and a later batch does not wait for them', async () => {
  const { kv, held, putAndList } = heldClient();
  const parts = Promise.all(['1', '2', '3'].map(putAndList));
  await expect.poll(() => held.length).toBe(1);
  const later = kv.put('b', '');
  await expect.poll(() => held.length).toBe(2);
  held.pop()?.resolve();
  expect(await later).toBe(2);

  for (let part = 0; part < 3; part++) {
    await expect.poll(() => held.length).toBe(1);
    held.pop()?.resolve();
  }
  expect((await parts).map(({ revision }) => revision)).toEqual([3, 4, 5]);
  await kv.close();
});

test('if a part of a split batch fails, the later parts fail with it and are not sent', async () => {
  const { kv, held, putAndList } = heldClient();
  const parts = Promise.allSettled(['1', '2', '3'].map(putAndList));
  await expect.poll(() => held.length).toBe(1);
  held[0]?.resolve();
  await expect.poll(() => held.length).toBe(2);
  held[1]?.reject(new GrpError({ code: 'NODE_TOKEN_REFUSED', kind: 'denied', message: 'refused' }));
  expect((await parts).map(({ status }) => status)).toEqual(['fulfilled', 'rejected', 'rejected']);
  expect(held).toHaveLength(2);
  await kv.close();
});

test('writes that come together stay below 1 MiB, the default limit of nginx', async () => {
  const { service } = oneServer();
  const lengths: number[] = [];
  const transport: KvTransport = {
    async post(_server, _path, body) {
      lengths.push(JSON.stringify(body).length);
      return one(JSON.stringify(await answerKvRequest(service, { name: 'batch', body: { ...body } }, {})));
    },
    get: async () => one('{}'),
  };
  await using kv = connectKv({ servers: ['one:1'], transport });
  await Promise.all(Array.from({ length: 1_000 }, (_, at) => kv.put(`${at}`, 'x'.repeat(1_000))));
  expect(lengths).toHaveLength(2);
  expect(Math.max(...lengths)).toBeLessThanOrEqual(2 ** 20);
});

test('a client cannot end leases, or hide a command in another one', async () => {
  const { service } = oneServer();
  const id = new Uint8Array(16).fill(1);
  const expiry = encodeCommand({ case: 'leaseExpiry', value: { ID: 1n, renewals: 0n } });
  const put = encodeCommand({ case: 'put', value: create(PutRequest, { key: utf8('a') }) });
  await expect(service.batch(encodeBatch([put], id))).resolves.toBeInstanceOf(Uint8Array);
  for (const commands of [[expiry], [put, Buffer.concat([put, expiry])], [encodeBatch([put], id)]]) {
    await expect(service.batch(encodeBatch(commands, id))).rejects.toMatchObject({ code: 'KV_REQUEST_INVALID' });
  }
  await expect(service.batch(encodeBatch([put], new Uint8Array(0)))).rejects.toMatchObject({
    code: 'KV_REQUEST_INVALID',
  });
  await expect(service.batch(put)).rejects.toMatchObject({ code: 'KV_REQUEST_INVALID' });
});

test('a watch continues without a gap or a double when its connection breaks', async () => {
  const { service, clock } = oneServer();
  let connections = 0;
  const transport: KvTransport = {
    async post(_server, path, body, { signal }) {
      const json = JSON.parse(JSON.stringify(body)) as Parameters<typeof watchLines>[1];
      if (path !== '/v1/kv/watch') {
        return one(
          JSON.stringify(
            await answerKvRequest(service, { name: path.slice('/v1/kv/'.length), body: json }, { signal }),
          ),
        );
      }
      connections++;
      return cutAfter(3, watchLines(service, json, { clock, signal }));
    },
    get: async () => one('{}'),
  };
  await using kv = connectKv({ servers: ['good:1'], transport });
  const seen: string[] = [];
  const watching = (async () => {
    for await (const { changes } of kv.watch({ prefix: 'k' }, { fromRevision: 1 })) {
      seen.push(...changes.map(({ key }) => key));
      if (seen.length >= 12) return;
    }
  })();
  const wanted = Array.from({ length: 12 }, (_, at) => `k${at}`);
  for (const key of wanted) {
    await kv.put(key, '');
    await kv.put('other', '');
  }
  await watching;
  expect(seen).toEqual(wanted);
  expect(connections).toBeGreaterThan(1);
});

test('a watch leaves a frozen server, but neither a slow one nor a slow reader', async () => {
  const world = createWorld<{ readonly clock: Clock }>({ seed: 1, start: ({ clock }) => ({ clock }) });
  world.addNode('a');
  const { clock } = world.node('a');
  const asked: string[] = [];
  let signEveryMs = 3_500;
  const transport: KvTransport = {
    async post(server, _path, _body, { signal }) {
      asked.push(server);
      return (async function* signs() {
        for (let line = '{"revision":0,"events":[]}'; ; line = '{"signOfLifeMs":1500}') {
          yield `${line}\n`;
          await sleep(clock, signEveryMs, signal);
          signal.throwIfAborted();
        }
      })();
    },
    get: async () => one('{}'),
  };
  await using kv = connectKv({ servers: ['one:1', 'two:1'], transport, clock });
  const watching = (async () => {
    const changes = kv.watch({ prefix: '' }, { fromRevision: 1 });
    while ((await changes.next()).done !== true) await sleep(clock, 30_000);
  })();
  await world.run(120_000);
  expect(asked).toHaveLength(1);
  signEveryMs = 3_600_000;
  await world.run(3_500 + 5_100);
  expect(new Set(asked)).toEqual(new Set(['one:1', 'two:1']));
  await kv.close();
  await world.run(100);
  await watching;
});

test('close lets writes finish that have begun, but waits only 3 seconds for servers that are gone', async () => {
  const { service, machine } = oneServer();
  const world = createWorld<{ readonly clock: Clock }>({ seed: 1, start: ({ clock }) => ({ clock }) });
  world.addNode('a');
  const { clock } = world.node('a');
  const transport: KvTransport = {
    async post(server, path, body, { signal }) {
      await sleep(clock, server === 'slow:1' ? 500 : 3_600_000, signal);
      signal.throwIfAborted();
      const request = { name: path.slice('/v1/kv/'.length), body: body as Record<string, unknown> };
      return one(JSON.stringify(await answerKvRequest(service, request, {})));
    },
    get: async () => one('{}'),
  };
  const outcomes: unknown[] = [];
  for (const server of ['slow:1', 'gone:1']) {
    const kv = connectKv({ servers: [server], transport, clock });
    const begun = kv.put('state', server).catch((cause: GrpError) => cause.code);
    const closedAt = world.now;
    const closed = kv.close().then(() => world.now - closedAt);
    await world.run(5_000);
    outcomes.push([await begun, await closed]);
  }
  expect(outcomes).toEqual([
    [2, 500],
    ['KV_CLOSED', 3_000],
  ]);
  expect(machine.state.store.revision).toBe(2);
});

test('what a server refuses permanently is thrown, and silence ends as unavailable', async () => {
  const refusing = (code: string, kind: 'denied' | 'no-quorum'): KvTransport => ({
    post: async () => {
      throw new GrpError({ code, kind, message: code });
    },
    get: async () => one('{}'),
  });
  const ask = async (transport: KvTransport) => {
    await using kv = connectKv({ servers: ['one:1', 'two:1'], transport, timeoutMs: 200 });
    return await kv.get('a');
  };
  await expect(ask(refusing('NODE_TOKEN_REFUSED', 'denied'))).rejects.toMatchObject({ code: 'NODE_TOKEN_REFUSED' });
  await expect(ask(refusing('RAFT_NO_LEADER', 'no-quorum'))).rejects.toMatchObject({ code: 'KV_UNAVAILABLE' });
});

test('servers can be given as URLs, as nodes print them, and an error names the one without the role', async () => {
  const asked: string[] = [];
  const transport: KvTransport = {
    post: async (server) => {
      asked.push(server);
      const message = 'This node does not run the role kv.';
      throw new GrpError({ code: 'NODE_ROLE_ABSENT', kind: 'not-found', message, hint: 'Start it with --role kv.' });
    },
    get: async () => one('{}'),
  };
  await using kv = connectKv({ servers: ['http://10.0.0.1:7953', 'https://[::1]'], transport, timeoutMs: 5_000 });
  await expect(kv.get('a')).rejects.toMatchObject({
    code: 'KV_UNAVAILABLE',
    message: expect.stringMatching(/^The store cannot respond, because this node does not run the role kv \(\S+\)\.$/),
    hint: 'Start it with --role kv.',
  });
  expect(asked.toSorted()).toEqual(['10.0.0.1:7953', '[::1]:443']);
});

test('a client is told which servers there are, also by earlier versions', async () => {
  const now = { id: 'a', name: 'a', address: '10.0.0.1:7946', alive: false, leader: false, http: null };
  const before = { id: 'b', leader: true, http: '10.0.0.2:7953' };
  const transport: KvTransport = {
    post: async () => one('{}'),
    get: async (server, path) => {
      if (server === 'dead:1') throw new Error('connection refused');
      return one(JSON.stringify(path === '/v1/kv/status' ? { servers: [now, before] } : {}));
    },
  };
  await using kv = connectKv({ servers: ['dead:1', 'good:1'], transport });
  expect(await kv.members()).toEqual([
    { name: 'a', address: '10.0.0.1:7946', http: undefined, alive: false, leader: false },
    { name: 'b', address: '10.0.0.2:7953', http: '10.0.0.2:7953', alive: true, leader: true },
  ]);
});

test('a client whose first requests for the status fail soon learns of the other servers', async () => {
  const world = createWorld<{ readonly clock: Clock }>({ seed: 1, start: ({ clock }) => ({ clock }) });
  world.addNode('a');
  const { service } = oneServer();
  let [statusCount, isFirstDead] = [0, false];
  const transport: KvTransport = {
    async post(server, path, body) {
      if (isFirstDead && server !== 'second:1') throw new Error('connection refused');
      const request = { name: path.slice('/v1/kv/'.length), body: { ...body } };
      return one(JSON.stringify(await answerKvRequest(service, request, {})));
    },
    async get(server) {
      if (++statusCount <= 2 || (isFirstDead && server !== 'second:1')) throw new Error('connection reset');
      return one(JSON.stringify({ servers: ['first:1', 'second:1'].map((http) => ({ id: http, http })) }));
    },
  };
  await using kv = connectKv({ servers: ['first:1'], transport, clock: world.node('a').clock });
  for (const value of ['1', '2', '3']) {
    isFirstDead = value === '3';
    const put = kv.put('a', value);
    await world.run(1_000);
    await expect(Promise.race([put, Promise.resolve('pending')])).resolves.not.toBe('pending');
  }
  expect(await kv.get('a')).toMatchObject({ value: '3' });
});

async function* one(line: string): AsyncGenerator<string, void, void> {
  yield line;
}

async function* cutAfter(count: number, lines: AsyncIterable<string>): AsyncGenerator<string, void, void> {
  let left = count;
  for await (const line of lines) {
    yield line;
    if (--left === 0) throw new Error('connection reset');
  }
}

test('a watch leaves a server that falls silent before its first sign of life', async () => {
  const world = createWorld<{ readonly clock: Clock }>({ seed: 1, start: ({ clock }) => ({ clock }) });
  world.addNode('a');
  const { clock } = world.node('a');
  const asked: string[] = [];
  const transport: KvTransport = {
    async post(server, _path, _body, { signal }) {
      asked.push(server);
      return (async function* silent() {
        yield '{"revision":0,"events":[],"newest":0}\n';
        await sleep(clock, 3_600_000, signal);
        signal.throwIfAborted();
      })();
    },
    get: async () => one('{}'),
  };
  await using kv = connectKv({ servers: ['one:1', 'two:1'], transport, clock });
  void kv.watch({ prefix: '' }, { fromRevision: 1 }).next();
  await world.run(5_500);
  expect(new Set(asked)).toEqual(new Set(['one:1', 'two:1']));
});
