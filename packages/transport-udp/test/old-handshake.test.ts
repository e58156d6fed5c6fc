import { randomBytes } from 'node:crypto';
import { describe, expect, test } from 'vitest';
import type { ByteStream, LogFields, StreamHandlers } from '@grp/core';
import { HandshakeMeter, sealStreams, type SealStreamsOptions } from '../src/index.ts';
import { helloOf, keysOf, proves, OpeningRecords, sendSealed, sequenceOf } from '../src/sealed/old-handshake.ts';
import { far, Heard, keyA, keyB, Pair, ring } from './support/pair.ts';

/** Accepts as the releases do: resets every stream that does not begin with an old hello, and else sends "old". */
function oldAcceptor(stream: ByteStream): StreamHandlers {
  let hasResponded = false;
  return {
    onData(bytes) {
      if (hasResponded) return;
      hasResponded = true;
      if (!proves(bytes.subarray(0, 53), keyA, 'dialer', new Uint8Array(0))) return stream.abort();
      const theirs = bytes.slice(5, 21);
      const salt = randomBytes(16);
      stream.write(helloOf(keyA, 'acceptor', salt, theirs));
      sendSealed(stream, sequenceOf(keysOf(keyA, 'acceptor', [theirs, salt]).seals), Buffer.from('old'), () => {});
      stream.end();
    },
  };
}

function dialAsRelease(pair: Pair, key = keyA) {
  const heard = new Heard();
  const stream = pair.dial(far, heard.handlers);
  stream.write(helloOf(key, 'dialer', new Uint8Array(16).fill(9)));
  return { heard, stream };
}

function port(pair: Pair, options: Partial<SealStreamsOptions> = {}) {
  const meter = new HandshakeMeter();
  const lines: (LogFields & { readonly event: string })[] = [];
  const logger = { log: (_level: string, event: string, fields?: LogFields) => void lines.push({ event, ...fields }) };
  return { meter, lines, streams: sealStreams({ streams: pair, keyring: ring(keyA), meter, logger, ...options }) };
}

describe('the old handshake', () => {
  test('reaches an acceptor that closes TLS without a response, and such streams end without a last record', async () => {
    const pair = new Pair();
    pair.onAccept(oldAcceptor);
    const { streams, meter, lines } = port(pair);
    const heard = new Heard();
    const stream = streams.dial(far, heard.handlers);
    await heard.ended;
    expect([String(await heard.until(3)), pair.dials]).toEqual(['old', 2]);
    expect(meter.report()).toEqual({ tls: 0, old: 1, oldOpen: 1, oldRefused: 0, lastOldPeer: far });
    expect(lines).toEqual([{ event: 'network.old-handshake', peer: far, count: 1 }]);
    stream.abort();
    await heard.closed;
    expect(meter.report()).toMatchObject({ old: 1, oldOpen: 0 });
  });

  test('is accepted from a release, and who has recorded it can decrypt it with the cluster key', async () => {
    const pair = new Pair();
    const { streams, meter } = port(pair);
    streams.onAccept((stream) => (stream.write(Buffer.from('secret')), {}));
    await dialAsRelease(pair).heard.until(53 + 26);
    expect(meter.report()).toMatchObject({ tls: 0, old: 1, oldOpen: 1 });
    const [sent, responded] = [Buffer.concat(pair.sent), Buffer.concat(pair.received)];
    const { opens } = keysOf(keyA, 'dialer', [sent.subarray(5, 21), responded.subarray(5, 21)]);
    expect(String(new OpeningRecords(opens).open(responded.subarray(53))?.[0])).toBe('secret');
  });

  test('is never used between two programs that know TLS, even if somebody cuts the first connection', async () => {
    const pair = new Pair();
    let accept: Parameters<Pair['onAccept']>[0] | undefined;
    const behindCutter = Object.assign(new Pair(), {
      onAccept: (given: typeof accept) => ((accept = given), () => {}),
    });
    pair.onAccept((stream) => (pair.dials === 1 ? undefined : accept?.(stream)));
    const acceptor = port(behindCutter);
    acceptor.streams.onAccept(() => ({}));
    const heard = new Heard();
    port(pair).streams.dial(far, heard.handlers).write(Buffer.from('secret'));
    expect([await heard.closed, pair.dials, pair.received]).toEqual(['reset', 2, []]);
    expect(acceptor.lines).toMatchObject([{ event: 'network.unsealed', why: 'downgrade' }]);
    expect(acceptor.meter.report()).toMatchObject({ old: 0, oldRefused: 0 });
  });

  test('is not tried after an acceptor has refused the key with TLS', async () => {
    const pair = new Pair();
    port(pair, { keyring: ring(keyB) }).streams.onAccept(() => ({}));
    const heard = new Heard();
    port(pair).streams.dial(far, heard.handlers);
    expect([await heard.closed, pair.dials]).toEqual(['reset', 1]);
  });

  test('is not tried by a dialer that refuses it', async () => {
    const pair = new Pair();
    pair.onAccept(oldAcceptor);
    const heard = new Heard();
    port(pair, { oldHandshake: 'refuse' }).streams.dial(far, heard.handlers);
    expect([await heard.closed, pair.dials]).toEqual(['reset', 1]);
  });

  test('gets no response from an acceptor that refuses it, which counts only dialers with a key', async () => {
    const pair = new Pair();
    const { streams, meter, lines } = port(pair, { oldHandshake: 'refuse' });
    streams.onAccept(() => ({}));
    expect(await dialAsRelease(pair).heard.closed).toBe('reset');
    expect(await dialAsRelease(pair, keyB).heard.closed).toBe('reset');
    expect(pair.received).toEqual([]);
    expect(meter.report()).toEqual({ tls: 0, old: 0, oldOpen: 0, oldRefused: 1, lastOldPeer: far });
    expect(lines).toEqual([{ event: 'network.unsealed', peer: far, why: 'old-handshake', count: 1 }]);
  });

  test('is not switched off or on by a misspelt option', () => {
    expect(() => port(new Pair(), { oldHandshake: 'off' as 'refuse' })).toThrow('oldHandshake cannot be "off"');
  });
});
