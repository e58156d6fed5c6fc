import { createPublicKey, diffieHellman, generateKeyPairSync } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { Duplex } from 'node:stream';
import { createSecureContext, TLSSocket } from 'node:tls';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { sealStreams } from '../src/index.ts';
import { far, Heard, keyA, Pair, ring } from './support/pair.ts';
import { finish, firstBytes, noExchange, publicKeyIn, tlsRecords } from './support/tls-by-hand.ts';

/** An acceptor that sends "secret" on each stream, and a recording of its port. */
function recordedPort() {
  const pair = new Pair();
  const streams = sealStreams({ streams: pair, keyring: ring(keyA) });
  streams.onAccept((stream) => (stream.write(Buffer.from('secret')), {}));
  const recording = () => ({ sent: Buffer.concat(pair.sent), received: Buffer.concat(pair.received) });
  return { pair, streams, recording };
}

describe('the handshake of TLS has forward secrecy:', () => {
  test('a recording opens with the private key of its key exchange, and not with the cluster key alone', async () => {
    const { pair, recording } = recordedPort();
    const { privateKey, publicKey } = generateKeyPairSync('x25519');
    const heard = new Heard();
    const stream = pair.dial(far, heard.handlers);
    stream.write(firstBytes(keyA, publicKey.export({ type: 'spki', format: 'der' }).subarray(-32)));
    const response = await heard.until(1);
    const theirs = { kty: 'OKP', crv: 'X25519', x: publicKeyIn(response).toString('base64url') };
    const exchanged = diffieHellman({ privateKey, publicKey: createPublicKey({ key: theirs, format: 'jwk' }) });

    expect(() => finish(recording(), keyA, noExchange)).toThrow('unable to authenticate data');
    const { finished, decrypt } = finish(recording(), keyA, exchanged);
    stream.write(finished);
    await expect.poll(() => decrypt(recording().received.subarray(response.length))).toEqual(['secret']);
  });

  test('both sides use a new private key for each stream', async () => {
    const { pair, streams, recording } = recordedPort();
    const publicKeys = new Set<string>();
    for (let count = 0; count < 3; count++) {
      pair.sent.length = 0;
      pair.received.length = 0;
      const heard = new Heard();
      streams.dial(far, heard.handlers);
      await heard.until(6);
      const { sent, received } = recording();
      for (const bytes of [sent.subarray(5), received]) {
        publicKeys.add(publicKeyIn(tlsRecords(bytes)[0] as Buffer).toString('hex'));
      }
      expect(() => finish({ sent, received }, keyA, noExchange)).toThrow('unable to authenticate data');
    }
    expect([...publicKeys].map((key) => key.length)).toEqual([64, 64, 64, 64, 64, 64]);
  });

  test('a dialer that has the cluster key gets no stream without a key exchange', async () => {
    const { pair, recording } = recordedPort();
    const heard = new Heard();
    pair.dial(far, heard.handlers).write(firstBytes(keyA, undefined));
    expect(await heard.closed).toBe('reset');
    const alert = 21;
    expect(tlsRecords(recording().received).map(([type]) => type)).toEqual([alert]);
  });
});

test('a dialer sends nothing to a host with a certificate, even if the process trusts every certificate', async () => {
  vi.stubEnv('NODE_TLS_REJECT_UNAUTHORIZED', '0');
  const warn = vi.spyOn(process, 'emitWarning').mockReturnValue();
  onTestFinished(() => {
    vi.unstubAllEnvs();
    warn.mockRestore();
  });
  const pem = (name: string): Buffer => readFileSync(new URL(`../../tracker/test/fixtures/${name}`, import.meta.url));
  const secureContext = createSecureContext({ cert: pem('cert.pem'), key: pem('key.pem') });
  const pair = new Pair();
  pair.onAccept((stream) => {
    const wire = new Duplex({ read() {}, write: (bytes: Buffer, _encoding, done) => (stream.write(bytes), done()) });
    new TLSSocket(wire, { isServer: true, secureContext }).on('error', () => {});
    return { onData: (bytes) => wire.push(bytes.subarray(pair.sent.length === 1 ? 'GRPS2'.length : 0)) };
  });
  const heard = new Heard();
  const onOpen = vi.fn<() => void>();
  sealStreams({ streams: pair, keyring: ring(keyA) }).dial(far, { ...heard.handlers, onOpen });
  expect(await heard.closed).toBe('reset');
  expect(tlsRecords(Buffer.concat(pair.received)).length).toBeGreaterThan(3); // it has shown its certificate
  expect(onOpen).not.toHaveBeenCalled();
});
