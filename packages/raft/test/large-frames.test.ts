// The buffers in which entries travel are freed or reused, without harm to the entries and to bytes that are in flight.
import type { ByteStream } from '@grp/core';
import { ByteWriter } from '@grp/core/wire';
import { expect, test } from 'vitest';
import { FrameSender, handOver } from '../src/network/frames.ts';
import type { Entry } from '../src/protocol.ts';
import { EntriesCodec } from '../src/protocol/messages.ts';
import { PayloadCodec } from '../src/protocol/payload.ts';

test('a large write is freed when the stream is done with it, and the buffer of the next short write at once', () => {
  const given: (() => void)[] = [];
  const written: number[][] = [];
  const stream = {
    write: (bytes: Uint8Array) => written.push([...bytes]) > 0,
    give: (_bytes: Uint8Array, onFree: () => void) => given.push(onFree) > 0,
  } as ByteStream;
  const buffers: ArrayBufferLike[] = [];
  const sender = new FrameSender((bytes) => {
    buffers.push(bytes.buffer);
    return handOver(stream, bytes);
  });
  for (const length of [750_000, 1]) {
    sender.frame((writer) => writer.raw(new Uint8Array(length).fill(9)));
    sender.flush();
  }
  expect(written).toEqual([[0, 0, 0, 1, 9]]);
  expect(buffers.map(({ byteLength }) => byteLength > 0)).toEqual([true, false]);
  given[0]?.();
  expect(buffers[0]?.byteLength).toBe(0);
});

test('a stream without `give` may keep the bytes that it was asked to write', () => {
  const written: Uint8Array[] = [];
  const stream = { write: (bytes: Uint8Array) => written.push(bytes) > 0 } as ByteStream;
  const sender = new FrameSender((bytes) => handOver(stream, bytes));
  for (const length of [750_000, 1]) {
    sender.frame((writer) => writer.raw(new Uint8Array(length)));
    sender.flush();
  }
  expect(written.map(({ length }) => length)).toEqual([750_004, 5]);
});

test('a codec that is used for many lists encodes each like a new codec', () => {
  const payloads = new PayloadCodec();
  const listOf = (length: number): readonly Entry[] => {
    const command = new Uint8Array(length).fill(length % 251);
    const payload = payloads.prepare({ type: 'command', session: 0, sequence: 0, acknowledged: 0, command });
    return [{ index: 1, term: 1, payload }];
  };
  const encode = (codec: EntriesCodec, entries: readonly Entry[]): Buffer => {
    const writer = new ByteWriter();
    codec.write(writer, entries);
    return Buffer.from(writer.finish());
  };
  const [large, small] = [listOf(100_000), listOf(10)];
  const used = new EntriesCodec(payloads);
  for (const entries of [small, large, large, [], small, listOf(300_000), large]) {
    expect(encode(used, entries).equals(encode(new EntriesCodec(payloads), entries))).toBe(true);
  }
});
