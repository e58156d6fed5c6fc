import { readFile } from 'node:fs/promises';
import { streamsConformance } from '@grp/sim/conformance';
import { openNetwork } from '@grp/transport-udp';
import { expect, onTestFinished, test } from 'vitest';
import { tlsStreams } from '../src/nodejs/tls-streams.ts';
import { onlyTls } from './support/only-tls.ts';

const cert = await readFile(new URL('fixtures/cert.pem', import.meta.url), 'utf8');
const key = await readFile(new URL('fixtures/key.pem', import.meta.url), 'utf8');
const renewed = {
  cert: await readFile(new URL('fixtures/renewed-cert.pem', import.meta.url), 'utf8'),
  key: await readFile(new URL('fixtures/renewed-key.pem', import.meta.url), 'utf8'),
};

const kinds = {
  TLS: { server: onlyTls({ cert, key }), client: { ca: cert } },
  mTLS: { server: onlyTls({ cert, key, clientCa: cert }), client: { ca: cert, cert, key } },
};

for (const [name, tls] of Object.entries(kinds)) {
  streamsConformance({
    name,
    test,
    supports: { views: true, guards: true, blackhole: 'the plain streams below are judged with one' },
    open: async () => {
      const one = await openNetwork({ bind: '127.0.0.1:0' });
      const other = await openNetwork({ bind: '127.0.0.1:0' });
      const a = tlsStreams({ ...tls, streams: one.streams });
      const b = tlsStreams({ ...tls, streams: other.streams });
      const close = async (): Promise<void> => {
        await Promise.all([a.close(), b.close()]);
        await Promise.all([one.close(), other.close()]);
      };
      return { a, b, close };
    },
  });
}

test('a renewed certificate is shown from the next connection on, and open streams stay', async () => {
  const home = await openNetwork({ bind: '127.0.0.1:0' });
  const away = await openNetwork({ bind: '127.0.0.1:0' });
  onTestFinished(async () => void (await Promise.all([home.close(), away.close()])));
  let current = onlyTls({ cert, key });
  const server = tlsStreams({ streams: home.streams, server: { ...current, contextFor: () => current.contextFor() } });
  const received: number[] = [];
  server.onAccept(() => ({ onData: (bytes) => void received.push(...bytes) }));

  const dial = (ca: string) => {
    const ending = Promise.withResolvers<string>();
    const onOpen = (): void => ending.resolve('open');
    const onClose = (reason: string): void => ending.resolve(reason);
    const stream = tlsStreams({ streams: away.streams, client: { ca } }).dial(home.self, { onOpen, onClose });
    return { stream, outcome: ending.promise };
  };
  const before = dial(cert);
  expect(await before.outcome).toBe('open');
  current = onlyTls(renewed);
  expect(await dial(cert).outcome).toBe('refused');
  expect(await dial(renewed.cert).outcome).toBe('open');
  before.stream.write(Uint8Array.of(7));
  await expect.poll(() => received).toEqual([7]);
});

test('only clients with a certificate of `clientCa` are accepted', async () => {
  await using home = await openNetwork({ bind: '127.0.0.1:0' });
  await using away = await openNetwork({ bind: '127.0.0.1:0' });
  // A refused client must lose its connection without the help of the timeout.
  const server = tlsStreams({ streams: home.streams, server: kinds.mTLS.server, handshakeTimeoutMs: 600_000 });
  const received: number[] = [];
  server.onAccept((stream) => ({ onData: (bytes) => void received.push(...bytes), onEnd: () => stream.end() }));
  const upload = (identity: object, byte: number): Promise<string> =>
    new Promise((onClose) => {
      const stream = tlsStreams({ streams: away.streams, client: { ca: cert, ...identity } }).dial(home.self, {
        onClose,
      });
      stream.write(Uint8Array.of(byte));
      stream.end();
    });
  const clients = [{}, { cert, key }, renewed];
  const refused = expect.stringMatching(/refused|reset/);

  expect(await Promise.all(clients.map(upload))).toEqual([refused, 'ended', refused]);
  expect(received).toEqual([1]);
});
