// Writers and readers free large buffers early, but never one to which somebody else may refer.
import { expect, test } from 'vitest';
import { FrameReader } from '../src/wire/byte-reader.ts';
import { ByteWriter, frameOf } from '../src/wire/byte-writer.ts';
import { equalBytes, joined } from '../src/wire/bytes.ts';
import { blob, decodeShape, encodeShape, message, uint } from '../src/wire/fields.ts';

const pattern = (length: number): Uint8Array => Uint8Array.from({ length }, (_, at) => at % 251);

test('a writer that grows leaves alone the buffer that it was given, and the one that it has returned', () => {
  const given = new Uint8Array(20_000);
  const writer = new ByteWriter(given).raw(pattern(30_000));
  const first = writer.finish();
  writer.raw(first).raw(first).raw(first);
  expect([given.length, first.length]).toEqual([20_000, 30_000]);
  expect(equalBytes(writer.finish(), joined([first, first, first, first]))).toBe(true);
});

test('short fields after a large one do not double the buffer', () => {
  const writer = new ByteWriter();
  const bytes = writer
    .nested(() => writer.bytes(pattern(750_000)).varint(7))
    .u32(1)
    .finish();
  expect(bytes.buffer.byteLength).toBeLessThan(751_000);
});

test('encodeShape leaves a large field intact, and returns bytes with a buffer of their own', () => {
  const shape = message({ content: blob(1), count: uint(2) });
  const content = pattern(100_000);
  const bytes = encodeShape(shape, { content, count: 3 });
  expect(bytes.buffer.byteLength).toBe(bytes.length);
  expect(equalBytes(decodeShape(shape, bytes)?.content ?? bytes, pattern(100_000))).toBe(true);
  expect(content).toHaveLength(100_000);
});

test.each([
  { freesChunks: true, lengths: [20_000, 0, 0, 20_000] },
  { freesChunks: false, lengths: [20_000, 20_000, 20_000, 20_000] },
])('a reader frees only chunks inside a frame, and only if asked to: $freesChunks', ({ freesChunks, lengths }) => {
  // The first and the last chunk also hold a short frame, which is returned as a view.
  const bodies = [pattern(100), pattern(79_788), pattern(100)];
  const stream = joined(bodies.map(frameOf));
  const chunks = [0, 1, 2, 3].map((at) => stream.slice(at * 20_000, (at + 1) * 20_000));
  const reader = new FrameReader(100_000, { freesChunks });
  expect(chunks.flatMap((chunk) => reader.push(chunk) ?? [])).toEqual(bodies);
  expect(chunks.map(({ length }) => length)).toEqual(lengths);
});
