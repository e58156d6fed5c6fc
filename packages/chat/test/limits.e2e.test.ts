// What one address, one response and one page hold.
import { afterEach, expect, test } from 'vitest';
import { ChatClient } from '../src/client/client.ts';
import { addressKey } from '../src/server/login-limits.ts';
import { codes, TestServer, type Stream } from './calls.ts';

let server: TestServer;
afterEach(() => server?.close());

const endOf = (stream: Stream): Promise<number> =>
  new Promise((resolve) => stream.once('error', ({ code }: { readonly code?: number }) => resolve(code ?? 0)));

test('a stream without a session ends when it opens, though nothing is asked on it', async () => {
  server = await new TestServer().start();
  expect(await endOf(server.converse(undefined))).toBe(codes.UNAUTHENTICATED);
  expect(await endOf(server.converse('an-unknown-token'))).toBe(codes.UNAUTHENTICATED);
});

test('one address has so many streams, and gets a place again when one ends', async () => {
  server = await new TestServer({ config: { streamsPerAddressMax: 2 } }).start();
  const token = await server.arrive('ann');
  const streams = [server.converse(token), server.converse(token)];
  for (const stream of streams) {
    stream.write({ request: { case: 'follow', value: { room: 'general' } } } as never);
    await new Promise((resolve) => stream.once('data', resolve));
  }
  expect(await endOf(server.converse(token))).toBe(codes.RESOURCE_EXHAUSTED);
  streams[0]?.cancel();
  await expect
    .poll(async () => {
      const stream = server.converse(token);
      stream.write({ request: { case: 'follow', value: { room: 'general' } } } as never);
      return Promise.race([endOf(stream), new Promise((resolve) => stream.once('data', () => resolve('open')))]);
    })
    .toBe('open');
});

test('registrations are limited by address', async () => {
  server = await new TestServer({ config: { registrationsMax: 2 } }).start();
  for (const name of ['a', 'b']) await server.arrive(name);
  expect(await server.failure('register', { name: 'c', password: 'password of c' })).toEqual([
    codes.RESOURCE_EXHAUSTED,
    'CHAT_TOO_MANY_ACCOUNTS',
  ]);
});

test('addresses are told apart as their owners are', () => {
  expect(['192.0.2.1', '::ffff:192.0.2.1', '[::ffff:192.0.2.1]'].map(addressKey)).toEqual(Array(3).fill('192.0.2.1'));
  expect(['2001:db8::1', '[2001:0db8:0:0:ffff::2]', '2001:db8:0:1::1'].map(addressKey)).toEqual([
    '2001:db8:0:0',
    '2001:db8:0:0',
    '2001:db8:0:1',
  ]);
  expect(['::1', 'fe80::1%eth0', ''].map(addressKey)).toEqual(['0:0:0:0', 'fe80:0:0:0', '']);
});

test('a page of history that is larger than a response may be is cut, and nothing is missing', async () => {
  server = await new TestServer().start();
  const client = new ChatClient({ servers: [`127.0.0.1:${server.port}`] });
  await client.register('ann', 'password of ann');
  await client.login('ann', 'password of ann');
  await client.join('long');
  const count = 1_200;
  const text = (number: number): string => `${number} `.padEnd(4_000, 'x');
  for (let sent = 0; sent < count; sent += 50) {
    await Promise.all(Array.from({ length: 50 }, (_, at) => client.send('long', text(sent + at))));
  }
  const all = await client.history('long');
  expect(all.map(({ sequence }) => sequence)).toEqual(Array.from({ length: count }, (_, at) => at + 1));
  expect(new Set(all.map((message) => message.text)).size).toBe(count);
  for (const limit of [3, 500, 1_100]) {
    expect((await client.history('long', { limit })).map(({ sequence }) => sequence)).toEqual(
      Array.from({ length: limit }, (_, at) => count - limit + at + 1),
    );
  }
  client.close();
}, 60_000);

test('a client of commit ea23c49 gets all rooms at once, ours gets them in pages', async () => {
  server = await new TestServer().start();
  const token = await server.arrive('ann');
  const count = 2_100;
  for (let at = 0; at < count; at += 100) {
    await Promise.all(
      Array.from({ length: 100 }, (_, index) => server.call('joinRoom', { room: `r${at + index}` }, { token })),
    );
  }
  const { rooms, next } = await server.call('listRooms', {}, { token });
  expect([(rooms as unknown[]).length, next]).toEqual([count, 0n]);
  const page = await server.call('listRooms', { limit: 10, from: 2_095n }, { token });
  expect([(page['rooms'] as unknown[]).length, page['next']]).toEqual([5, 0n]);
  const client = new ChatClient({ servers: [`127.0.0.1:${server.port}`], token });
  const names = (await client.rooms()).map(({ name }) => name);
  expect([names.length, new Set(names).size]).toEqual([count, count]);
  expect(await client.unread()).toEqual([]);
  client.close();
}, 60_000);

test('streamsMax does not limit the clients that have no stream', async () => {
  server = await new TestServer({ config: { streamsMax: 1 } }).start();
  const token = await server.arrive('ann');
  const clients = Array.from({ length: 4 }, () => new ChatClient({ servers: [`127.0.0.1:${server.port}`], token }));
  try {
    for (const client of clients) expect(await client.whoAmI({ timeoutMs: 5_000 })).toBe('ann');
  } finally {
    for (const client of clients) client.close();
  }
});
