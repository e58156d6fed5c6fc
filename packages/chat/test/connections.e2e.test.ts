// When a client's connections open and close, as a server sees them.
import { once } from 'node:events';
import { createServer, type ServerHttp2Session, type ServerHttp2Stream } from 'node:http2';
import type { AddressInfo } from 'node:net';
import { systemClock } from '@grp/core';
import { expect, onTestFinished, test } from 'vitest';
import { Channels } from '../src/client/channels.ts';
import { Trust } from '../src/client/security.ts';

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
