import { once } from 'node:events';
import { request, type ClientRequest, type IncomingMessage } from 'node:http';
import type { AddressInfo } from 'node:net';
import { json } from 'node:stream/consumers';
import { setTimeout as pause } from 'node:timers/promises';
import { GrpError, silentLogger } from '@grp/core';
import { mayRetry, RequestAllowance } from '@grp/core/internal';
import { hostConfig } from '@grp/host';
import { ManualClock } from '@grp/testkit/manual-clock';
import { expect, onTestFinished, test } from 'vitest';
import { createServer } from '../src/server.ts';

const large = JSON.stringify({ text: 'x'.repeat(300_000) });

/** Starts a server that has room for one large body. */
async function open(requestTimeoutMs = 60_000) {
  const [allowance, clock] = [new RequestAllowance(400_000), new ManualClock()];
  const server = createServer({
    config: hostConfig.resolve({ requestTimeoutMs }),
    clock,
    logger: silentLogger,
    allowance,
  });
  const options = { bodyLimit: 400_000, config: { objectsMax: 10_000 } };
  server.app.post('/put', options, async () => ({}));
  server.app.get<{ Params: { size: string } }>('/:size', async ({ params }) => ({
    text: 'x'.repeat(Number(params.size)),
  }));
  server.app.post('/watch', options, (_, reply) => void reply.hijack().raw.write('{}\n'));
  await server.app.listen({ host: '127.0.0.1', port: 0 });
  onTestFinished(() => server.app.close());
  const { port } = server.app.server.address() as AddressInfo;
  const begin = (length: number | undefined, path = '/put'): ClientRequest => {
    const size = length === undefined ? { 'transfer-encoding': 'chunked' } : { 'content-length': length };
    const headers = { 'content-type': 'application/json', ...size };
    return request({ host: '127.0.0.1', port, method: 'POST', path, headers }).on('error', () => {});
  };
  const post = (body: string) => outcomeOf(begin(body.length).end(body));
  const stall = async (): Promise<ClientRequest> => {
    const upload = begin(large.length);
    upload.write(large.slice(0, -10));
    await expect.poll(() => allowance.usedBytes).toBe(large.length);
    return upload;
  };
  const get = (size: number) => outcomeOf(request({ host: '127.0.0.1', port, path: `/${size}` }).end());
  return { allowance, clock, begin, get, post, stall };
}

async function outcomeOf(sent: ClientRequest): Promise<string> {
  const [response] = (await once(sent, 'response')) as [IncomingMessage];
  const { error } = (await json(response)) as { error?: { code: string } };
  return `${response.statusCode} ${error?.code ?? ''}`.trim();
}

test('a burst of large requests is served in turn', async () => {
  const { allowance, post } = await open();
  expect(new Set(await Promise.all(Array.from({ length: 20 }, () => post(large))))).toEqual(new Set(['200']));
  expect(allowance.usedBytes).toBe(0);
});

test('a slow uploader delays large requests, but no small one', async () => {
  const { allowance, begin, post, stall } = await open();
  const slow = await stall();
  const waiting = post(large);
  expect([await post('{}'), await outcomeOf(begin(undefined).end('{}'))]).toEqual(['200', '200']);
  expect(await Promise.race([waiting, pause(100, 'waits')])).toBe('waits');
  slow.destroy();
  expect([await waiting, allowance.usedBytes]).toEqual(['200', 0]);
});

test('a request that has waited too long gets an error that clients retry', async () => {
  const { clock, post, stall } = await open();
  await stall();
  const time = setInterval(() => void clock.advance(5_000), 20);
  onTestFinished(() => clearInterval(time));
  expect(await post(large)).toBe('503 NODE_BUSY');
  expect(mayRetry(new GrpError({ code: 'NODE_BUSY', kind: 'failure', message: '' }))).toBe(true);
});

test('the time limit for a body ends a stalled upload, but does not count the wait for room', async () => {
  const { allowance, post, stall } = await open(1_000);
  expect(await outcomeOf(await stall())).toBe('408 NODE_REQUEST_INVALID');
  await expect.poll(() => allowance.usedBytes, { timeout: 5_000 }).toBe(0);

  allowance.take(400_000);
  const waiting = post(large);
  await pause(1_500);
  allowance.free(400_000);
  expect(await waiting).toBe('200');
});

test('a response that stays open keeps no room', async () => {
  const { allowance, begin } = await open();
  await once(begin(large.length, '/watch').end(large), 'response');
  expect(allowance.usedBytes).toBe(0);
});

test('a body with too many bytes or objects is refused, and keeps no room', async () => {
  const { allowance, begin, post } = await open();
  const objects = (count: number): string => `[${'{},'.repeat(count - 2)}{}]`;
  expect([await post(objects(10_000)), await post(objects(10_001))]).toEqual(['200', '400 NODE_BODY_INVALID']);
  expect(await outcomeOf(begin(undefined).end(' '.repeat(400_001)))).toBe('413 NODE_BODY_TOO_LARGE');
  expect([await outcomeOf(begin(undefined).end(large)), allowance.usedBytes]).toEqual(['200', 0]);
});

test('a large response needs room, and gives it back', async () => {
  const { allowance, get, stall } = await open();
  const served = await get(300_000);
  await expect.poll(() => allowance.usedBytes).toBe(0);
  await stall();
  expect([await get(100_000), await get(300_000)]).toEqual([served, expect.stringContaining('NODE_BUSY')]);
});
