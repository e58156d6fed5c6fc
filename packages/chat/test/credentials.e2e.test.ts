import { createRequire } from 'node:module';
import type { Address } from '@grp/core';
import * as grpc from '@grpc/grpc-js';
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import { ChatClient, type ChatClientOptions } from '../src/index.ts';
import { TestServer } from './calls.ts';
import { cert, key } from '@grp/testkit/certificate';

let server: TestServer;
beforeAll(async () => {
  const hasher = { hash: async () => 'hash', verify: async () => true }; // costs nothing
  server = await new TestServer({ hasher, tls: { cert, key } }).start();
});
afterAll(() => server.close());

/** What a program gets that has installed gRPC itself. */
function anotherCopyOfGrpc(): typeof grpc {
  const require = createRequire(import.meta.url);
  const main = require.resolve('@grpc/grpc-js');
  const folder = main.slice(0, main.indexOf('build'));
  for (const file of Object.keys(require.cache)) if (file.startsWith(folder)) delete require.cache[file];
  return require(main) as typeof grpc;
}

async function signUp(name: string, options: Partial<ChatClientOptions>): Promise<void> {
  const client = new ChatClient({ servers: [`localhost:${server.port}`], ...options });
  try {
    await client.register(name, 'password of everybody');
  } finally {
    client.close();
  }
}

test('a client connects with TLS when it gets the certificate to trust', async () => {
  await expect(signUp('ann', { tls: { ca: cert.toString() } })).resolves.toBeUndefined();
  const config = { timeoutMs: 1_000 };
  await expect(signUp('bob', { config }), 'no TLS').rejects.toMatchObject({ code: 'CHAT_UNREACHABLE' });
  await expect(signUp('bob', { config, tls: {} }), 'other authorities').rejects.toMatchObject({
    code: 'CHAT_UNREACHABLE',
  });
});

// Only Linux has 127.0.0.2.
test.runIf(process.platform === 'linux')(
  "an IP address is not sent as the server's name, but the certificate must have it",
  async () => {
    const emitWarning = vi.spyOn(process, 'emitWarning');
    const other = await new TestServer({ bind: '127.0.0.2:0' as Address, tls: { cert, key } }).start();
    onTestFinished(() => {
      emitWarning.mockRestore();
      return other.close();
    });
    const tls = { ca: cert.toString() };
    await signUp('dora', { servers: [`127.0.0.1:${server.port}`], tls });
    expect(emitWarning).not.toHaveBeenCalled();
    await expect(
      signUp('eve', { servers: [`127.0.0.2:${other.port}`], tls, config: { timeoutMs: 1_000 } }),
    ).rejects.toMatchObject({ code: 'CHAT_UNREACHABLE' });
  },
);

test('a client takes the credentials that another copy of gRPC has made', async () => {
  const other = anotherCopyOfGrpc();
  expect(other.credentials.createSsl()).not.toBeInstanceOf(grpc.ChannelCredentials);
  await expect(signUp('cleo', { credentials: other.credentials.createSsl(cert) })).resolves.toBeUndefined();
});

test('anything else is refused with a hint', () => {
  const credentials = { _isSecure: () => true };
  expect(() => new ChatClient({ servers: [`localhost:${server.port}`], credentials })).toThrow(
    expect.objectContaining({ code: 'CHAT_CREDENTIALS_UNKNOWN' }),
  );
});
