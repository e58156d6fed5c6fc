import { describe, expect, test } from 'vitest';
import type { ByteStream, Keyring } from '@grp/core';
import { sealStreams } from '../src/index.ts';
import { far, HandClock, Heard, keyA, keyB, Pair, ring } from './support/pair.ts';

function open(dialer: Keyring, acceptor: Keyring, accepts = true) {
  const pair = new Pair();
  const refused: string[] = [];
  const onRefused = (_peer: string, why: string): void => void refused.push(why);
  const server = new Heard();
  let accepted: ByteStream | undefined;
  sealStreams({ streams: pair, keyring: acceptor, onRefused }).onAccept((stream) => {
    accepted = stream;
    return accepts ? server.handlers : undefined;
  });
  const client = new Heard();
  const stream = sealStreams({ streams: pair, keyring: dialer, onRefused }).dial(far, client.handlers);
  return { pair, refused, server, client, stream, back: () => accepted as ByteStream };
}

describe('sealed streams', () => {
  test('carry bytes of any length both ways, and nothing of them is to be seen', async () => {
    const { pair, server, client, stream, back } = open(ring(keyA), ring(keyA));
    const content = Buffer.alloc(700_001, 'secret ');
    let freed = 0;
    stream.give?.(content, () => freed++);
    stream.write(Buffer.from('and more'));
    expect((await server.until(content.length + 8)).equals(Buffer.concat([content, Buffer.from('and more')]))).toBe(
      true,
    );
    back().write(Buffer.from('answer'));
    expect((await client.until(6)).toString()).toBe('answer');
    expect([freed, Buffer.concat(pair.sent).includes('secret')]).toEqual([1, false]);
  });

  test('take any key that the acceptor holds, so that keys rotate; and no other', async () => {
    const rotating = open(ring(keyB), ring(keyA, keyB));
    rotating.stream.write(Buffer.from('x'));
    expect((await rotating.server.until(1)).toString()).toBe('x');
    const strange = open(ring(keyB), ring(keyA));
    strange.stream.write(Buffer.from('x'));
    expect([await strange.client.closed, strange.server.bytes, strange.refused]).toEqual(['reset', 0, ['no-key']]);
  });

  test('are reset when the acceptor removes their key, and do not open with it again', async () => {
    const acceptor = ring(keyB, keyA);
    const { pair, server, client, stream } = open(ring(keyA), acceptor);
    stream.write(Buffer.from('x'));
    await server.until(1);
    acceptor.remove(keyA);
    stream.write(Buffer.from('y'));
    expect([await server.closed, await client.closed, server.bytes]).toEqual(['reset', 'reset', 1]);
    const late = new Heard();
    sealStreams({ streams: pair, keyring: ring(keyA) }).dial(far, late.handlers);
    expect(await late.closed).toBe('reset');
  });

  test.each(['open', 'in their handshake'])('are reset when the dialer removes their key while %s', async (when) => {
    const dialer = ring(keyA, keyB);
    const { server, client, stream } = open(dialer, ring(keyA));
    stream.write(Buffer.from('x'));
    if (when === 'open') await server.until(1);
    dialer.use(keyB);
    dialer.remove(keyA);
    expect(await client.closed).toBe('reset');
  });

  test('stay open when another key is removed', async () => {
    const [dialer, acceptor] = [ring(keyA, keyB), ring(keyB, keyA)];
    const { server, stream } = open(dialer, acceptor);
    stream.write(Buffer.from('x'));
    await server.until(1);
    acceptor.use(keyA);
    for (const keyring of [dialer, acceptor]) keyring.remove(keyB);
    stream.write(Buffer.from('y'));
    expect((await server.until(2)).toString()).toBe('xy');
  });

  test('tell the dialer once that another key is primary, and stay open', async () => {
    const keyring = ring(keyA);
    const { server, client, stream } = open(keyring, keyring);
    const told: string[] = [];
    client.handlers.onOldKey = () => void told.push('dialer');
    server.handlers.onOldKey = () => void told.push('acceptor');
    stream.write(Buffer.from('x'));
    await server.until(1);
    keyring.install(keyB);
    expect(told).toEqual([]);
    keyring.use(keyB);
    keyring.install(new Uint8Array(16));
    stream.write(Buffer.from('y'));
    expect([(await server.until(2)).toString(), told]).toEqual(['xy', ['dialer']]);
  });

  test.each([16, 24])('open with a key of %i bytes', async (size) => {
    const { server, stream } = open(ring(keyA.slice(0, size)), ring(keyA.slice(0, size)));
    stream.write(Buffer.from('x'));
    expect((await server.until(1)).toString()).toBe('x');
  });

  test('open when their bytes arrive one by one', async () => {
    const { pair, server, client, stream, back } = open(ring(keyA), ring(keyA));
    pair.pieces = (bytes) => Array.from(bytes, (byte) => Uint8Array.of(byte));
    stream.write(Buffer.from('question'));
    stream.end();
    await server.ended;
    back().write(Buffer.from('answer'));
    expect([String(await server.until(8)), String(await client.until(6))]).toEqual(['question', 'answer']);
  });

  test('are reset, and do not end, when somebody cuts off their last records', async () => {
    const { pair, server, stream } = open(ring(keyA), ring(keyA));
    stream.write(Buffer.from('first'));
    await server.until(5);
    pair.alter = () => new Uint8Array(0);
    stream.write(Buffer.from('second'));
    stream.end();
    expect(await Promise.race([server.ended, server.closed])).toBe('reset');
  });

  test('are closed when 64 MiB wait for their encryption, and free all that they were given', async () => {
    const { server, client, stream } = open(ring(keyA), ring(keyA));
    stream.write(Buffer.from('x'));
    await server.until(1);
    const megabyte = new Uint8Array(1_048_576);
    let freed = 0;
    for (let count = 0; count < 65; count++) stream.give?.(megabyte, () => freed++);
    expect([await client.closed, freed]).toEqual(['aborted', 65]);
  });

  test('keep bytes and their end for an owner that has paused', async () => {
    const { server, client, stream, back } = open(ring(keyA), ring(keyA));
    stream.write(Buffer.from('x'));
    await server.until(1);
    stream.pause();
    back().write(Buffer.from('answer'));
    back().end();
    stream.end();
    await server.ended;
    expect(client.bytes).toBe(0);
    stream.resume();
    await client.ended;
    expect(String(await client.until(6))).toBe('answer');
  });

  test('are closed when a handshake is longer than 16 KiB', async () => {
    const pair = new Pair();
    sealStreams({ streams: pair, keyring: ring(keyA), clock: new HandClock() }).onAccept(() => ({}));
    const intruder = new Heard();
    const raw = pair.dial(far, intruder.handlers);
    // Two records with the start of a ClientHello of 60,000 bytes.
    raw.write(Buffer.concat([Buffer.from('47525053021603012ee00100ea60', 'hex'), Buffer.alloc(11_996)]));
    raw.write(Buffer.concat([Buffer.from('1603012ee0', 'hex'), Buffer.alloc(12_000)]));
    expect([await intruder.closed, pair.received]).toEqual(['reset', []]);
  });

  test.each([
    ['a flipped bit', (bytes: Uint8Array) => bytes.with(bytes.length - 1, (bytes.at(-1) ?? 0) ^ 1)],
    ['a wrong length', (bytes: Uint8Array) => bytes.with(0, 255)],
  ])('end at %s', async (_what, altered) => {
    const { pair, server, client, stream, back, refused } = open(ring(keyA), ring(keyA));
    stream.write(Buffer.from('first'));
    await server.until(5);
    back().write(Buffer.from('ok'));
    await client.until(2);
    pair.alter = altered;
    stream.write(Buffer.alloc(300_000, 1));
    expect([await server.closed, server.bytes, refused]).toEqual(['reset', 5, ['altered']]);
  });

  test('do not take what was said before, on this stream or another', async () => {
    const { pair, server, stream, client, refused } = open(ring(keyA), ring(keyA));
    stream.write(Buffer.from('pay'));
    await server.until(3);
    const said = [...pair.sent];
    const replayed = open(ring(keyA), ring(keyA));
    const intruder = new Heard();
    const raw = replayed.pair.dial(far, intruder.handlers);
    for (const bytes of said) raw.write(bytes);
    expect([await intruder.closed, replayed.server.bytes, replayed.refused]).toEqual(['reset', 0, ['no-key']]);
    const last = said.at(-1) as Uint8Array;
    pair.alter = () => last;
    stream.write(Buffer.from('pay'));
    expect([await client.closed, server.bytes, refused]).toEqual(['reset', 3, ['altered']]);
  });

  test('cut plaintext off, and are refused as others are', async () => {
    const { pair, server, refused, stream, back } = open(ring(keyA), ring(keyA));
    stream.end();
    await server.ended;
    const before = back();
    const intruder = new Heard();
    pair.dial(far, intruder.handlers).write(Buffer.alloc(100, 'GDFS'));
    expect([await intruder.closed, server.bytes, refused]).toEqual(['reset', 0, ['no-key']]);
    expect(back()).toBe(before); // nobody was told of the stream
    const { client } = open(ring(keyA), ring(keyA), false);
    expect(await client.closed).toBe('reset');
  });

  test('do not dial again after a connection was closed without a response', async () => {
    const pair = new Pair();
    pair.onAccept((stream) => ({ onData: () => stream.abort() }));
    const dialer = new Heard();
    sealStreams({ streams: pair, keyring: ring(keyA) }).dial(far, dialer.handlers);
    expect([await dialer.closed, pair.dials]).toEqual(['reset', 1]);
  });

  test('end when no proof comes in time, or when too many others wait for theirs; the log says so once a minute', async () => {
    const pair = new Pair();
    const clock = new HandClock();
    const lines: string[] = [];
    const logger = { log: (_level: string, event: string) => void lines.push(event) };
    sealStreams({ streams: pair, keyring: ring(keyA), clock, logger }).onAccept(() => ({}));
    const [first, second] = [new Heard(), new Heard()];
    pair.dial(far, first.handlers);
    for (let count = 1; count < 256; count++) pair.dial(far, {});
    pair.dial(far, second.handlers);
    expect(await first.closed).toBe('reset');
    clock.advance(10_000);
    expect(await second.closed).toBe('reset');
    for (let count = 0; count < 20; count++) {
      const intruder = new Heard();
      pair.dial(far, intruder.handlers).write(Buffer.alloc(100));
      await intruder.closed;
    }
    expect(lines).toEqual(['network.unsealed']);
  });

  test('of a host that accepts and says nothing are given up in time', async () => {
    const pair = new Pair();
    pair.onAccept(() => ({}));
    const clock = new HandClock();
    const client = new Heard();
    sealStreams({ streams: pair, keyring: ring(keyA), clock }).dial(far, client.handlers, { timeoutMs: 1_000 });
    clock.advance(1_000);
    expect(await client.closed).toBe('timeout');
  });

  test('of a host that has accepted get the time for the handshake instead', async () => {
    const pair = new Pair();
    pair.onAccept(() => ({}));
    const clock = new HandClock();
    const dial = pair.dial.bind(pair);
    pair.dial = (to, handlers) => (queueMicrotask(() => handlers.onOpen?.()), dial(to, handlers));
    const ends: string[] = [];
    const streams = sealStreams({ streams: pair, keyring: ring(keyA), clock });
    streams.dial(far, { onClose: (end) => void ends.push(end) }, { timeoutMs: 1_000, handshakeMs: 15_000 });
    for (const [ms, expected] of [
      [0, []],
      [14_999, []],
      [1, ['timeout']],
    ] as const) {
      clock.advance(ms);
      await new Promise(setImmediate);
      expect(ends).toEqual(expected);
    }
  });
});
