import { create, fromBinary, toBinary, type DescMessage, type MessageInitShape } from '@bufbuild/protobuf';
import { systemClock, type Address } from '@grp/core';
import { ManualClock } from '@grp/testkit/manual-clock';
import { Client, credentials, Metadata, status, type ClientDuplexStream } from '@grpc/grpc-js';
import { expect, onTestFinished, test } from 'vitest';
import { utf8 } from '../src/bytes.ts';
import {
  AuthenticateRequestSchema,
  AuthenticateResponseSchema,
  LockRequestSchema,
  WatchRequestSchema,
  WatchResponseSchema,
} from './gen/grp/kv/v1/etcd_pb.ts';
import {
  CompactionRequestSchema,
  LeaseGrantRequestSchema,
  PutRequestSchema,
  PutResponseSchema,
  RangeRequestSchema,
  TxnRequestSchema,
  TxnResponseSchema,
} from './gen/grp/kv/v1/kv_pb.ts';
import type { EtcdCluster } from '../src/etcd/ports.ts';
import { EtcdServer, type EtcdServerOptions } from '../src/etcd/server.ts';
import { answerKvRequest } from '../src/http/documents.ts';
import type { KvConfig } from '../src/index.ts';
import { aloneInCluster, localService } from './local-log.ts';

async function start(config: Partial<KvConfig> = {}, options: Partial<EtcdServerOptions> = {}) {
  const { service } = localService(config);
  const parts = { service, cluster: aloneInCluster, clock: systemClock() };
  const server = new EtcdServer({ bind: '127.0.0.1:0' as Address, ...parts, ...options });
  const { port } = await server.start();
  const client = new Client(`127.0.0.1:${port}`, credentials.createInsecure());
  onTestFinished(async () => {
    client.close();
    await server.close();
  });
  return { client, port, service };
}

async function open(config: Partial<KvConfig> = {}, options: Partial<EtcdServerOptions> = {}): Promise<Client> {
  return (await start(config, options)).client;
}

const same = (bytes: Buffer): Buffer => bytes;

function ask<Schema extends DescMessage>(
  client: Client,
  path: string,
  [schema, init]: readonly [Schema, MessageInitShape<Schema>],
  metadata = new Metadata(),
): Promise<Uint8Array> {
  const request = Buffer.from(toBinary(schema, create(schema, init)));
  return new Promise((resolve, reject) => {
    client.makeUnaryRequest(path, same, same, request, metadata, (error, response) => {
      if (error === null) resolve(response ?? new Uint8Array());
      else reject(error);
    });
  });
}

const put = (client: Client, key: string, value = '') =>
  ask(client, '/etcdserverpb.KV/Put', [PutRequestSchema, { key: utf8(key), value: utf8(value) }]);

/** Sends requests, and gives the responses one by one. */
function watch(client: Client) {
  const call: ClientDuplexStream<Buffer, Buffer> = client.makeBidiStreamRequest(
    '/etcdserverpb.Watch/Watch',
    same,
    same,
  );
  call.on('error', () => {});
  onTestFinished(() => call.cancel());
  const responses = call[Symbol.asyncIterator]();
  return {
    send(requestUnion: NonNullable<MessageInitShape<typeof WatchRequestSchema>['requestUnion']>) {
      call.write(Buffer.from(toBinary(WatchRequestSchema, create(WatchRequestSchema, { requestUnion }))));
    },
    async next() {
      return fromBinary(WatchResponseSchema, (await responses.next()).value as Buffer);
    },
  };
}

test.each([
  ['KV/Put', PutRequestSchema, {}, status.INVALID_ARGUMENT, 'etcdserver: key is not provided'],
  [
    'KV/Put',
    PutRequestSchema,
    { key: utf8('a'), value: utf8('1'), ignoreValue: true },
    status.INVALID_ARGUMENT,
    'etcdserver: value is provided',
  ],
  [
    'KV/Put',
    PutRequestSchema,
    { key: utf8('a'), lease: 5n },
    status.NOT_FOUND,
    'etcdserver: requested lease not found',
  ],
  [
    'KV/Range',
    RangeRequestSchema,
    { key: utf8('a'), sortTarget: 9 },
    status.INVALID_ARGUMENT,
    'etcdserver: invalid sort option',
  ],
  [
    'KV/Range',
    RangeRequestSchema,
    { key: utf8('a'), revision: 99n },
    status.OUT_OF_RANGE,
    'etcdserver: mvcc: required revision is a future revision',
  ],
  [
    'Lease/LeaseGrant',
    LeaseGrantRequestSchema,
    { TTL: 9_000_000_001n },
    status.OUT_OF_RANGE,
    'etcdserver: too large lease TTL',
  ],
] as const)('%s refuses with the code and the text of etcd (%#)', async (path, schema, init, code, details) => {
  const client = await open();
  await expect(ask(client, `/etcdserverpb.${path}`, [schema as DescMessage, init])).rejects.toMatchObject({
    code,
    details,
  });
});

test('a call that is not served responds with UNIMPLEMENTED', async () => {
  const client = await open();
  const call = ask(client, '/etcdserverpb.Cluster/MemberAdd', [CompactionRequestSchema, {}]);
  await expect(call).rejects.toMatchObject({ code: status.UNIMPLEMENTED });
});

test('a call without a request is refused', async () => {
  const client = await open();
  const refused = new Promise((_, reject) => {
    client.makeClientStreamRequest('/etcdserverpb.KV/Put', same, same, (error) => reject(error)).end();
  });
  await expect(refused).rejects.toMatchObject({ code: status.INVALID_ARGUMENT });
});

test('every response has a header, also those inside of a transaction', async () => {
  const client = await open();
  const { header } = fromBinary(PutResponseSchema, await put(client, 'a', '1'));
  expect(header).toMatchObject({ revision: 2n, raftTerm: 1n });
  expect(header?.clusterId).toBeGreaterThan(0n);
  const get = { request: { case: 'requestRange', value: { key: utf8('a') } } } as const;
  const bytes = await ask(client, '/etcdserverpb.KV/Txn', [TxnRequestSchema, { success: [get] }]);
  const [inner] = fromBinary(TxnResponseSchema, bytes).responses;
  expect(inner?.response.value?.header?.revision).toBe(2n);
});

test('a watch tells what was before it, is cancelled below the compacted revision, and reports progress', async () => {
  const client = await open();
  for (const value of ['1', '2', '3']) await put(client, 'a', value);
  const stream = watch(client);
  const key = utf8('a');
  stream.send({ case: 'createRequest', value: { key, startRevision: 3n, prevKv: true } });
  expect(await stream.next()).toMatchObject({ watchId: 0n, created: true });
  const { events } = await stream.next();
  expect(events.map(({ kv, prevKv }) => [kv?.modRevision, prevKv?.modRevision])).toEqual([
    [3n, 2n],
    [4n, 3n],
  ]);
  stream.send({ case: 'progressRequest', value: {} });
  expect(await stream.next()).toMatchObject({ watchId: -1n, events: [] });
  await ask(client, '/etcdserverpb.KV/Compact', [CompactionRequestSchema, { revision: 4n }]);
  stream.send({ case: 'createRequest', value: { key, startRevision: 2n } });
  expect(await stream.next()).toMatchObject({ watchId: 1n, created: true });
  expect(await stream.next()).toMatchObject({ watchId: 1n, canceled: true, compactRevision: 4n });
  stream.send({ case: 'cancelRequest', value: { watchId: 0n } });
  expect(await stream.next()).toMatchObject({ watchId: 0n, canceled: true });
});

test('a large revision comes in fragments to a watch that asks for them', async () => {
  const client = await open();
  const stream = watch(client);
  stream.send({ case: 'createRequest', value: { key: utf8('a'), rangeEnd: utf8('b'), fragment: true } });
  await stream.next();
  const value = new Uint8Array(300_000);
  const success = ['a1', 'a2', 'a3'].map(
    (key) => ({ request: { case: 'requestPut', value: { key: utf8(key), value } } }) as const,
  );
  await ask(client, '/etcdserverpb.KV/Txn', [TxnRequestSchema, { success }]);
  await ask(client, '/etcdserverpb.KV/Txn', [TxnRequestSchema, { success }]);
  let count = 0;
  while (count < 6) {
    const { events, fragment } = await stream.next();
    count += events.length;
    expect(fragment).toBe(count < 6 && events.at(-1)?.kv?.modRevision !== undefined && count % 3 !== 0);
  }
});

test('with a token, a client must log in with it as its password', async () => {
  const client = await open({}, { token: () => 'secret' });
  await expect(put(client, 'a')).rejects.toMatchObject({ details: 'etcdserver: user name is empty' });
  const members = await ask(client, '/etcdserverpb.Cluster/MemberList', [PutRequestSchema, {}]);
  expect(members.length, 'Patroni asks this before it logs in').toBeGreaterThan(0);
  const logIn = (password: string) =>
    ask(client, '/etcdserverpb.Auth/Authenticate', [AuthenticateRequestSchema, { name: 'root', password }]);
  await expect(logIn('wrong')).rejects.toMatchObject({ code: status.INVALID_ARGUMENT });
  const metadata = new Metadata();
  metadata.set('token', fromBinary(AuthenticateResponseSchema, await logIn('secret')).token);
  const request = [PutRequestSchema, { key: utf8('a') }] as const;
  await ask(client, '/etcdserverpb.KV/Put', request, metadata);
  metadata.set('token', 'old');
  const late = ask(client, '/etcdserverpb.KV/Put', request, metadata);
  await expect(late).rejects.toMatchObject({ code: status.UNAUTHENTICATED, details: 'etcdserver: invalid auth token' });
});

test('a call that comes before the server knows its cluster is refused, and the server lives', async () => {
  const client = await open({}, { cluster: { ...aloneInCluster, status: () => undefined } });
  const early = ask(client, '/etcdserverpb.Auth/AuthStatus', [RangeRequestSchema, {}]);
  await expect(early).rejects.toMatchObject({ code: status.UNAVAILABLE });
});

test('a client that needs a leader is refused without one, and its open stream ends 3 seconds later', async () => {
  let leader: string | undefined = 'a';
  const cluster: EtcdCluster = { ...aloneInCluster, status: () => ({ ...aloneInCluster.status()!, leader }) };
  const real = systemClock();
  const clock = {
    ...real,
    now: () => 20 * real.now(),
    wakeAt: (at: number, wake: () => void) => real.wakeAt(at / 20, wake),
  };
  const client = await open({}, { cluster, clock });
  const metadata = new Metadata();
  metadata.set('hasleader', 'true');
  const start = () => client.makeBidiStreamRequest('/etcdserverpb.Watch/Watch', same, same, metadata);
  const ended = (call: ReturnType<typeof start>) => new Promise((resolve) => void call.on('error', resolve));
  const noLeader = { code: status.UNAVAILABLE, details: 'etcdserver: no leader' };
  const watching = start();
  const isOver = ended(watching);
  watching.write(Buffer.of(10, 3, 10, 1, 97));
  await new Promise((resolve) => void watching.once('data', resolve));
  leader = undefined;
  // Etcd's client for Go gives up a watch that ends with the text of etcd.
  const elsewhere = { code: status.UNAVAILABLE, details: expect.stringContaining('ask another') };
  await expect(isOver).resolves.toMatchObject(elsewhere);
  await expect(ended(start())).resolves.toMatchObject(elsewhere);
  const request = [PutRequestSchema, { key: utf8('a') }] as const;
  await expect(ask(client, '/etcdserverpb.KV/Put', request, metadata)).rejects.toMatchObject(noLeader);
  await ask(client, '/etcdserverpb.KV/Put', request);
  // Not all clients send `hasleader` with renewals, and those wait as long as the lease lasts.
  const renewal = client.makeBidiStreamRequest('/etcdserverpb.Lease/LeaseKeepAlive', same, same, new Metadata());
  await expect(ended(renewal)).resolves.toMatchObject(noLeader);
});

test.each([
  ['packed', [42, 1, 0]],
  ['unpacked', [40, 0]],
])('a watch without puts only reports deletions, if its filters are %s', async (_, filters) => {
  const { port, service } = await start();
  const client = new Client(`127.0.0.1:${port}`, credentials.createInsecure());
  onTestFinished(() => client.close());
  const call = client.makeBidiStreamRequest('/etcdserverpb.Watch/Watch', same, same, new Metadata());
  call.on('error', () => {});
  onTestFinished(() => call.cancel());
  const responses = call[Symbol.asyncIterator]();
  call.write(Buffer.of(10, 3 + filters.length, 10, 1, 97, ...filters));
  await responses.next();
  await put(client, 'a');
  await service.execute({ case: 'deleteRange', value: { key: utf8('a'), rangeEnd: utf8(''), prevKv: false } });
  const { events } = fromBinary(WatchResponseSchema, (await responses.next()).value as Buffer);
  expect(events).toMatchObject([{ type: 1 }]);
});

test('a transaction that only reads the own copy needs no majority', async () => {
  const { client, service } = await start();
  await put(client, 'a', '1');
  service.barrier = () => Promise.reject(new Error('no majority'));
  const read = (serializable: boolean) => {
    const get = { request: { case: 'requestRange', value: { key: utf8('a'), serializable } } } as const;
    return ask(client, '/etcdserverpb.KV/Txn', [TxnRequestSchema, { success: [get] }]);
  };
  expect(fromBinary(TxnResponseSchema, await read(true)).responses).toHaveLength(1);
  await expect(read(false)).rejects.toMatchObject({ code: status.INTERNAL });
});

test('the health service tells whether the server serves', async () => {
  const check = (client: Client) => ask(client, '/grpc.health.v1.Health/Check', [RangeRequestSchema, {}]);
  expect(await check(await open())).toEqual(Buffer.of(8, 1));
  expect(await check(await open({}, { cluster: { ...aloneInCluster, status: () => undefined } }))).toEqual(
    Buffer.of(8, 2),
  );
});

test('a watch of the health service follows the server without other calls', async () => {
  let isServing = false;
  const cluster = { ...aloneInCluster, status: () => (isServing ? aloneInCluster.status() : undefined) };
  const clock = new ManualClock();
  const client = await open({}, { cluster, clock });
  const call = client.makeServerStreamRequest('/grpc.health.v1.Health/Watch', same, same, Buffer.alloc(0));
  const seen: unknown[] = [];
  call.on('data', (response: Buffer) => seen.push(response[1])).on('error', () => {});
  onTestFinished(() => call.cancel());
  await expect.poll(() => seen).toEqual([2]);

  // A state that stays the same is not sent again.
  for (isServing of [false, true, true, false]) await clock.advance(500);
  await expect.poll(() => seen).toEqual([2, 1, 2]);
  isServing = true;
  await clock.advance(500);
  await expect.poll(() => seen).toEqual([2, 1, 2, 1]);
});

test.each([
  [1, status.OK],
  [2, status.INTERNAL],
])('a snapshot call with %i requests starts one backup, and ends with the status %i', async (count, code) => {
  let backups = 0;
  async function* backup() {
    backups++;
    yield Buffer.alloc(1);
    if (count > 1) await ended; // The call must still be open when the second request arrives.
  }
  const client = await open({}, { cluster: { ...aloneInCluster, backup } });
  const call = client.makeBidiStreamRequest('/etcdserverpb.Maintenance/Snapshot', same, same);
  const ended: Promise<unknown> = new Promise((resolve) => call.on('status', resolve).on('error', () => {}));
  for (let sent = 0; sent < count; sent++) call.write(Buffer.alloc(0));
  call.end().resume();
  expect(await ended).toMatchObject({ code });
  expect(backups).toBe(1);
});

/** Sends JSON over HTTP/1.1, as Patroni and etcd3gw do. */
async function post(port: number, path: string, body: object, headers: Record<string, string> = {}) {
  const sent = { 'content-type': 'application/json', ...headers };
  const response = await fetch(`http://127.0.0.1:${port}${path}`, {
    method: 'POST',
    headers: sent,
    body: JSON.stringify(body),
  });
  return [response.status, (await response.json()) as Record<string, unknown>] as const;
}

const base64 = (text: string): string => Buffer.from(text).toString('base64');

test('clients without gRPC send JSON to the same port', async () => {
  const { port } = await start();
  const get = async (path: string) => (await fetch(`http://127.0.0.1:${port}${path}`)).json();
  expect(await get('/version')).toEqual({ etcdserver: '3.5.17', etcdcluster: '3.5.17' });
  expect(await get('/health')).toMatchObject({ health: 'true' });
  const [, { members }] = await post(port, '/v3/cluster/member/list', {});
  expect(members).toMatchObject([{ name: 'a', clientURLs: ['http://127.0.0.1:2'] }]);
  const [, lease] = await post(port, '/v3/lease/grant', { TTL: 30 });
  expect(lease).toMatchObject({ TTL: '30', header: { revision: '1' } });
  const request = { key: base64('a'), value: base64('1'), lease: lease['ID'] };
  const condition = { key: base64('a'), result: 'EQUAL', target: 'CREATE', create_revision: '0' };
  const create = { compare: [condition], success: [{ request_put: request }] };
  expect((await post(port, '/v3/kv/txn', create))[1]).toMatchObject({ succeeded: true, header: { revision: '2' } });
  expect((await post(port, '/v3/kv/txn', create))[1]).not.toHaveProperty('succeeded');
  const [, range] = await post(port, '/v3/kv/range', { key: base64('a'), serializable: true });
  expect(range).toMatchObject({ count: '1', kvs: [{ key: base64('a'), value: base64('1'), create_revision: '2' }] });
  const sorted = { key: base64('a'), sortOrder: 'DESCEND', sortTarget: 'MOD' };
  expect(await post(port, '/v3/kv/range', sorted)).toMatchObject([200, { count: '1' }]);
  const [, renewed] = await post(port, '/v3/lease/keepalive', { ID: lease['ID'] });
  expect(renewed).toMatchObject({ result: { ID: lease['ID'], TTL: '30' } });
  const missing = { code: 5, error: 'etcdserver: requested lease not found' };
  expect(await post(port, '/v3/kv/lease/revoke', { ID: '5' })).toMatchObject([404, missing]);
  expect(await post(port, '/v3/kv/put', [])).toMatchObject([400, { code: 3 }]);
  expect(await post(port, '/v3/nothing', {})).toMatchObject([404, { code: 5 }]);
});

test('every JSON response has its header, and a new store has a size', async () => {
  const { port } = await start();
  const [, result] = await post(port, '/v3/maintenance/status', {});
  expect(result).toMatchObject({ header: { member_id: result['leader'] }, dbSize: '4096', dbSizeInUse: '4096' });
  const [, ended] = await post(port, '/v3/lease/timetolive', { ID: 5 });
  expect(ended).toMatchObject({ header: { revision: '1' }, TTL: '-1' });
});

test('an unknown field of a request is skipped, also a negative number', async () => {
  const client = await open();
  const later = Buffer.from('0a0161f801ffffffffffffffffff01', 'hex'); // the key a, and -1 in field 31
  for (const name of ['Put', 'Range', 'DeleteRange']) {
    const error = await new Promise((done) =>
      client.makeUnaryRequest(`/etcdserverpb.KV/${name}`, same, same, later, done),
    );
    expect({ name, error }).toEqual({ name, error: null });
  }
});

test('curl -d works, and a lease id of 63 bits keeps its digits as a number', async () => {
  const { port, service } = await start();
  const curl = async (path: string, body: string, agent = 'curl/8.14.1') => {
    const headers = { 'content-type': 'application/x-www-form-urlencoded', 'user-agent': agent };
    return (await fetch(`http://127.0.0.1:${port}${path}`, { method: 'POST', headers, body })).json();
  };
  const ID = '7587848875457839901';
  expect(await curl('/v3/lease/grant', `{"note":"\\" ${ID}","ID":${ID},"TTL":60}`)).toMatchObject({ ID });
  expect(await service.leases()).toEqual([BigInt(ID)]);
  expect(await curl('/v3/lease/grant', `{"ID":${ID}0,"TTL":60}`)).toMatchObject({
    error: expect.stringMatching(/64 bits/),
    code: 3,
  });
  expect(await curl('/v3/lease/grant', '{"TTL":60}', 'Mozilla/5.0')).toMatchObject({
    error: expect.stringMatching(/web page/),
    code: 3,
  });
  const body = { ID: Number(ID), TTL: 60 };
  await expect(answerKvRequest(service, { name: 'lease-grant', body }, {})).rejects.toThrow('send it as text');
});

test.each([
  ['/health', 503],
  ['/health?serializable=true', 200],
  ['/livez', 200],
  ['/readyz', 503],
  ['/readyz?exclude=linearizable_read', 200],
  ['/readyz/serializable_read', 200],
])('%s gives 200, and %d without a leader', async (path, withoutLeader) => {
  let leader: string | undefined = 'a';
  const known = { id: 'a', term: 1, lastIndex: 5, appliedIndex: 5, isLearner: false };
  const { port } = await start({}, { cluster: { ...aloneInCluster, status: () => ({ ...known, leader }) } });
  expect((await fetch(`http://127.0.0.1:${port}${path}`)).status).toBe(200);
  leader = undefined;
  expect((await fetch(`http://127.0.0.1:${port}${path}`)).status).toBe(withoutLeader);
});

test('a watch over HTTP/1.1 sends each change as a line', async () => {
  const { port } = await start();
  const body = JSON.stringify({ create_request: { key: base64('a'), filters: ['NOPUT'] } });
  const { body: lines } = await fetch(`http://127.0.0.1:${port}/v3/watch`, {
    method: 'POST',
    body,
    headers: { 'content-type': 'application/json' },
  });
  const reader = (lines as ReadableStream<Uint8Array>).getReader();
  const next = async () => JSON.parse(Buffer.from((await reader.read()).value ?? []).toString()) as object;
  expect(await next()).toMatchObject({ result: { created: true } });
  await post(port, '/v3/kv/put', { key: base64('a') });
  await post(port, '/v3/kv/deleterange', { key: base64('a') });
  expect(await next()).toMatchObject({
    result: { events: [{ type: 'DELETE', kv: { key: base64('a'), mod_revision: '3' } }] },
  });
  await reader.cancel();
});

test('a web page cannot write, and a client without the token neither', async () => {
  const { port, service } = await start({}, { token: () => 'secret' });
  const body = { key: base64('a') };
  const authorization = 'secret';
  expect((await post(port, '/v3/kv/put', body))[0]).toBe(400);
  expect((await post(port, '/v3/kv/put', body, { authorization, origin: 'https://example.com' }))[0]).toBe(400);
  expect((await post(port, '/v3/kv/put', body, { authorization, 'content-type': 'text/plain' }))[0]).toBe(400);
  expect(service.revision).toBe(1);
  expect((await post(port, '/v3/kv/put', body, { authorization }))[0]).toBe(200);
  expect((await post(port, '/v3/kv/put', body, { authorization: 'Bearer secret' }))[0]).toBe(200);
  expect((await post(port, '/v3/kv/put', body, { authorization: 'Bearer other' }))[0]).not.toBe(200);
});

test('a lock whose request was cancelled before its response is free', async () => {
  const { client, service } = await start();
  const reach = service.reach.bind(service);
  let arrived = (): void => {};
  const isEntered = new Promise<void>((resolve) => (arrived = resolve));
  let resume = (): void => {};
  const isGone = new Promise<void>((resolve) => (resume = resolve));
  service.reach = async (...args) => {
    arrived();
    await isGone;
    return reach(...args);
  };
  const name = Buffer.of(10, 1, 97);
  const call = client.makeUnaryRequest('/v3lockpb.Lock/Lock', same, same, name, new Metadata(), () => {});
  await isEntered;
  expect(service.store.keyCount).toBe(1);
  call.cancel();
  await ask(client, '/etcdserverpb.KV/Range', [RangeRequestSchema, { key: utf8('a') }]); // the cancellation came before
  resume();
  await expect.poll(() => service.store.keyCount).toBe(0);
});

test.each(['/v3lockpb.Lock/Lock', '/v3electionpb.Election/Campaign'])(
  '%s without a lease holds for 60 seconds, as in etcd',
  async (path) => {
    const { client, service } = await start();
    await ask(client, path, [LockRequestSchema, { name: utf8('a') }]);
    const [ID = 0n] = await service.leases();
    expect((await service.timeToLive({ ID, keys: false })).value.grantedTTL).toBe(60n);
  },
);

test('the cluster id changes when an empty server joins a restored group, and only then', async () => {
  const cluster = { ...aloneInCluster };
  const client = await open({}, { cluster });
  const clusterId = async () => fromBinary(PutResponseSchema, await put(client, 'a')).header?.clusterId;
  const first = await clusterId();
  expect(await clusterId()).toBe(first);
  cluster.name += '+0123abcd';
  expect(await clusterId()).not.toBe(first);
});
