import { once } from 'node:events';
import { createServer, type AddressInfo } from 'node:net';
import type { Address } from '@grp/core';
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
    code: 'TLS_REFUSED',
    hint: expect.stringContaining('tls.ca'),
  });
  expect(() => new ChatClient({ servers: ['a:1'], tls: { ca: 'ca.pem' } })).toThrow('readFileSync');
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
    ).rejects.toMatchObject({ code: 'TLS_REFUSED', hint: expect.stringContaining('--tls-name') });
  },
);

test('a reset in the handshake does not make even an insecure client go plain', async () => {
  const firstBytes = new Set<number | undefined>();
  const hangsUp = createServer((socket) => {
    socket.once('data', (bytes: Buffer) => {
      firstBytes.add(bytes[0]);
      socket.resetAndDestroy();
    });
  });
  onTestFinished(() => void hangsUp.close());
  await once(hangsUp.listen(0, '127.0.0.1'), 'listening');
  const servers = [`127.0.0.1:${(hangsUp.address() as AddressInfo).port}`];
  const options = { servers, tls: { fingerprints: ['ab'.repeat(32)] }, insecure: true, config: { timeoutMs: 1_000 } };
  await expect(signUp('fay', options)).rejects.toMatchObject({ code: 'CHAT_UNREACHABLE' });
  expect([...firstBytes]).toEqual([0x16]);
});
