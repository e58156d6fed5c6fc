// Large requests on the etcd port, over gRPC and as JSON, share the node's allowance.
import { once } from 'node:events';
import { connect } from 'node:http2';
import { text } from 'node:stream/consumers';
import type { Address } from '@grp/core';
import { create, encodeShape, RequestAllowance } from '@grp/core/internal';
import { ManualClock } from '@grp/testkit/manual-clock';
import { expect, onTestFinished, test } from 'vitest';
import { utf8 } from '../src/bytes.ts';
import { classifyFailure } from '../src/etcd-client/responses.ts';
import { EtcdServer } from '../src/etcd/server.ts';
import { PutRequest } from '../src/messages.ts';
import { aloneInCluster, localService } from './local-log.ts';

const allowedBytes = 500_000;

function framedPut(bytes: number): Buffer {
  const message = encodeShape(PutRequest, create(PutRequest, { key: utf8('a'), value: new Uint8Array(bytes) }));
  const head = Buffer.alloc(5);
  head.writeUInt32BE(message.length, 1);
  return Buffer.concat([head, message]);
}

const jsonPut = (bytes: number): string =>
  JSON.stringify({ key: 'YQ==', value: Buffer.alloc(bytes).toString('base64') });

async function open() {
  const [allowance, clock] = [new RequestAllowance(allowedBytes), new ManualClock()];
  const { service } = localService();
  const server = new EtcdServer({ bind: '127.0.0.1:0' as Address, service, cluster: aloneInCluster, clock, allowance });
  const url = `http://127.0.0.1:${(await server.start()).port}`;
  const session = connect(url).on('error', () => {});
  onTestFinished(async () => {
    session.destroy();
    const closing = server.close(0);
    await clock.advance(1);
    await closing;
    service.close();
  });
  const stream = (path: string, type: string) =>
    session.request({ ':method': 'POST', ':path': path, 'content-type': type }).on('error', () => {});
  const call = (path = '/etcdserverpb.KV/Put') => {
    const sent = stream(path, 'application/grpc').resume();
    const outcome = once(sent, 'trailers').then(([trailers]) => decodeURIComponent(trailers['grpc-message'] ?? 'ok'));
    return { sent, outcome };
  };
  const grpc = (bytes: number, path?: string): Promise<string> => {
    const { sent, outcome } = call(path);
    sent.end(framedPut(bytes));
    return outcome;
  };
  const http1 = async (body: string, path = '/v3/kv/put'): Promise<string> => {
    const response = await fetch(url + path, { method: 'POST', headers: { 'content-type': 'application/json' }, body });
    return ((await response.json()) as { message?: string }).message ?? 'ok';
  };
  const http2 = async (body: string): Promise<unknown> => {
    const sent = stream('/v3/kv/put', 'application/json').end(body);
    const [headers] = await once(sent, 'response');
    await text(sent).catch(() => {});
    return headers[':status'];
  };
  return { allowance, clock, call, grpc, http1, http2 };
}

test('large requests are served if there is room, and give it back', async () => {
  const { allowance, grpc, http1, http2 } = await open();
  expect([await grpc(300_000), await http1(jsonPut(300_000)), await http2(jsonPut(300_000))]).toEqual([
    'ok',
    'ok',
    200,
  ]);
  await expect.poll(() => allowance.usedBytes).toBe(0);
});

test('without room, large requests get a refusal that is safe to retry, and small ones are served', async () => {
  const { allowance, clock, grpc, http1, http2 } = await open();
  allowance.take(allowedBytes);
  expect([await grpc(16_000), await http1(jsonPut(10_000)), await http2(jsonPut(10_000))]).toEqual(['ok', 'ok', 200]);
  const details = await grpc(300_000);
  expect(classifyFailure('a', { details }, /* isSent */ true)).toMatchObject({ outcome: 'unreached' });
  expect(await http2(jsonPut(300_000))).toBe(429);

  const time = setInterval(() => void clock.advance(1_000), 20);
  onTestFinished(() => clearInterval(time));
  expect([await http1(jsonPut(30_000)), allowance.usedBytes]).toEqual(['etcdserver: too many requests', allowedBytes]);
});

test('a call that stalls in the middle of its request loses its room after a minute', async () => {
  const { allowance, clock, call, grpc } = await open();
  const { sent, outcome } = call();
  sent.write(framedPut(300_000).subarray(0, 200_000));
  await expect.poll(() => allowance.usedBytes).toBe(200_000);
  for (let checks = 0; checks < 7; checks++) {
    expect([await grpc(1), allowance.usedBytes]).toEqual(['ok', 200_000]);
    await clock.advance(10_000);
  }
  expect([await outcome, allowance.usedBytes]).toEqual(['the rest of the request has not arrived', 0]);
});

test('a method that needs no token takes no large request', async () => {
  const { grpc, http1 } = await open();
  const tooLarge = 'etcdserver: request is too large';
  expect(await grpc(100_000, '/etcdserverpb.Auth/Authenticate')).toBe(tooLarge);
  expect(await http1(jsonPut(20_000), '/v3/auth/authenticate')).toBe(tooLarge);
});

test('the gateway refuses an oversized transaction before it decodes it', async () => {
  const { http1 } = await open();
  const withComparisons = (count: number) => http1(`{"compare":[${'{},'.repeat(count - 1)}{}]}`, '/v3/kv/txn');
  expect(await withComparisons(129)).toBe('etcdserver: too many operations in txn request');
  expect(await withComparisons(250_000)).toBe('etcdserver: request is too large');
});

test.each([
  ['/v3/kv/range', { key: 'YQ==' }],
  ['/v3/kv/txn', { success: [{ request_range: { key: 'YQ==' } }] }],
])('a large response to %s waits for room', async (path, request) => {
  const { allowance, grpc, http1 } = await open();
  await grpc(300_000);
  allowance.take(allowedBytes);
  const reading = http1(JSON.stringify(request), path);
  await expect.poll(() => allowance.hasWaiters).toBe(true);
  expect(await http1('{"key":"Yg=="}', '/v3/kv/range')).toBe('ok');

  allowance.free(allowedBytes);
  expect(await reading).toBe('ok');
  await expect.poll(() => allowance.usedBytes).toBe(0);
});
