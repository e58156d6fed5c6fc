// When a client's connections open and close, as a server sees them.
import { once } from 'node:events';
import { createServer, type ServerHttp2Session, type ServerHttp2Stream } from 'node:http2';
import type { AddressInfo } from 'node:net';
import { systemClock } from '@grp/core';
import { create, encodeShape } from '@grp/core/internal';
import { ManualClock } from '@grp/testkit/manual-clock';
import { expect, onTestFinished, test } from 'vitest';
import { Channels } from '../src/client/channels.ts';
import { ChatClient } from '../src/client/client.ts';
import { Trust } from '../src/client/security.ts';
import { Message, methods } from '../src/messages.ts';

/** A gRPC server that holds back each response until the test calls `respond`. It never answers `ListServers`. */
async function heldServer() {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const sessions: ServerHttp2Session[] = [];
  const held: ServerHttp2Stream[] = [];
  server.on('session', (session) => sessions.push(session));
  server.on('stream', (stream: ServerHttp2Stream, headers) => {
    stream.on('error', () => {}).resume();
    if (headers[':path']?.endsWith('/ListServers') !== true) held.push(stream);
  });
  onTestFinished(() => {
    for (const session of sessions) session.destroy();
    server.close();
  });

  return {
    address: `127.0.0.1:${(server.address() as AddressInfo).port}`,
    /** For each connection so far, whether it is still open. */
    connections: () => sessions.map(({ closed, destroyed }) => !closed && !destroyed),
    waitFor: (count: number) => expect.poll(() => held.length, patience).toBe(count),
    /** Answers the oldest request that is held back. */
    async respond(message: Uint8Array = new Uint8Array(0)): Promise<void> {
      await expect.poll(() => held.length, patience).toBeGreaterThan(0);
      const stream = held.shift() as ServerHttp2Stream;
      stream.respond({ 'content-type': 'application/grpc' }, { waitForTrailers: true });
      stream.once('wantTrailers', () => stream.sendTrailers({ 'grpc-status': '0' }));
      stream.end(Buffer.concat([Buffer.of(0, 0, 0, 0, message.length), message]));
    },
  };
}

const patience = { timeout: 5_000 };
/** Keeps a client from repeating a request that is held back. */
const slowRetries = { attemptMs: 60_000, hedgeMs: 60_000 };

test('a connection that is still opening at close() does not stay open', async () => {
  const server = await heldServer();
  const channels = new Channels(systemClock(), new Trust({ servers: [] }));
  const request = { server: server.address, method: 'whoAmI', request: {}, token: undefined } as const;
  const ended = new AbortController();
  const attempt = channels.unary(request, { timeoutMs: 1_000, signal: ended.signal });
  ended.abort();
  channels.close();

  expect(await attempt).toMatchObject({ outcome: 'unreached' });
  await expect.poll(() => server.connections(), patience).not.toContain(true);
});

test('a call after close() keeps its connection when the earlier calls end, until the next close()', async () => {
  const server = await heldServer();
  const client = new ChatClient({ servers: [server.address], config: slowRetries });
  const earlier = client.whoAmI();
  await server.waitFor(1);
  client.close();
  const later = client.whoAmI();
  await server.waitFor(2);
  await server.respond();
  await earlier;
  await server.respond();
  await later;
  await Promise.all([client.whoAmI(), server.respond()]);
  expect(server.connections()).toEqual([true]);

  client.close();
  await expect.poll(() => server.connections(), patience).toEqual([false]);
});

test('a call with several requests finishes on its connection, which closes then, even after two close()', async () => {
  const server = await heldServer();
  const client = new ChatClient({ servers: [server.address], config: slowRetries });
  const history = client.history('general', { limit: 1, markRead: true });
  await server.waitFor(1);
  client.close();
  client.close();
  const [, , page] = methods.history;
  await server.respond(encodeShape(page, create(page, { messages: [create(Message, { sequence: 1 })], read: 0 })));
  await server.respond(); // the response to `MarkRead`
  expect(await history).toMatchObject([{ sequence: 1 }]);
  await expect.poll(() => server.connections(), patience).toEqual([false]);
});

test('close() fails a call that does not finish in time, and then closes its connection', async () => {
  const server = await heldServer();
  const clock = new ManualClock();
  const client = new ChatClient({ servers: [server.address], clock, config: slowRetries });
  const failure = client.whoAmI().catch((cause: unknown) => cause);
  await server.waitFor(1);
  client.close();
  clock.advanceSync(3_000);
  expect(await failure).toMatchObject({ code: 'CHAT_UNREACHABLE', context: { problem: 'the client was closed' } });
  await expect.poll(() => server.connections(), patience).toEqual([false]);
});

test.each<readonly [name: string, attemptMs: number, call: (client: ChatClient) => Promise<unknown>]>([
  ['whoAmI', 100, (client) => client.whoAmI()],
  ['send', 100, (client) => client.send('general', 'hello')],
  ['search', 400, (client) => client.search('hello')],
  ['register', 400, (client) => client.register('ann', 'password')],
  ['login', 400, (client) => client.login('ann', 'password')],
  ['changePassword', 400, (client) => client.changePassword('old', 'new')],
  ['deleteAccount', 400, (client) => client.deleteAccount('password')],
])('with an attemptMs of 100, an attempt of %s waits for %i ms', async (_, attemptMs, call) => {
  const server = await heldServer();
  const clock = new ManualClock();
  const client = new ChatClient({ servers: [server.address], clock, config: { attemptMs: 100, timeoutMs: 1_000 } });
  onTestFinished(() => client.close());
  const failure = call(client).catch((cause: unknown) => cause);
  await server.waitFor(1);
  await clock.advance(attemptMs);
  clock.advanceSync(1_000);
  expect(String(await failure)).toContain(`no response within ${attemptMs} ms`);
});
