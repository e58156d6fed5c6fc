import { crc32 as zlibCrc32 } from 'node:zlib';
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { FrameReader } from '../src/wire/byte-reader.ts';
import { frameOf } from '../src/wire/byte-writer.ts';
import { crc32, equalBytes, fnv1a, freeBytes, fromUtf8, joined, utf8 } from '../src/wire/bytes.ts';
import {
  blob,
  create,
  decodeShape,
  double,
  encodeShape,
  fixed32,
  int64,
  message,
  oneof,
  text,
  uint,
  uint64,
  uints,
} from '../src/wire/fields.ts';
import { ByteReader, ByteWriter, TokenBucket } from '../src/wire/index.ts';

const hex = (bytes: Uint8Array): string => Buffer.from(bytes).toString('hex');

test('numbers of a list come together in one field, or each in its own', () => {
  const shape = message({ numbers: uints(1), last: uint(2) });
  const expected = { numbers: [1, 300], last: 7 };
  expect(decodeShape(shape, Buffer.of(10, 3, 1, 0xac, 2, 16, 7))).toEqual(expected);
  expect(decodeShape(shape, Buffer.of(8, 1, 8, 0xac, 2, 16, 7))).toEqual(expected);
  expect(decodeShape(shape, encodeShape(shape, expected))).toEqual(expected);
  expect(decodeShape(shape, Buffer.of(10, 3, 1, 0xac))).toBeUndefined();
});

describe('ByteWriter and ByteReader', () => {
  test('the bytes of each kind of value stay the same', () => {
    const bytes = new ByteWriter(1)
      .u8(0xab)
      .u16(0x0102)
      .u32(0x0304_0506)
      .u32Le(0x0304_0506)
      .u53Le(2 ** 53 - 1)
      .f64(1.5)
      .varint(300)
      .bytes(Uint8Array.of(1, 2))
      .text('é')
      .text16('é')
      .hex('00ff')
      .finish();
    expect(hex(bytes)).toBe('ab01020304050606050403ffffffffffff1f003ff8000000000000ac0202010202c3a90002c3a900ff');
    const reader = new ByteReader(bytes);
    expect([reader.u8(), reader.u16(), reader.u32(), reader.u32Le(), reader.u53Le(), reader.f64()]).toEqual([
      0xab,
      0x0102,
      0x0304_0506,
      0x0304_0506,
      2 ** 53 - 1,
      1.5,
    ]);
    expect([reader.varint(), hex(reader.bytes()), reader.text(), reader.text16(), reader.hex(2)]).toEqual([
      300,
      '0102',
      'é',
      'é',
      '00ff',
    ]);
    expect(reader.whole('all')).toBe('all');
  });

  test('all whole numbers and texts come back', () => {
    fc.assert(
      fc.property(fc.array(fc.tuple(fc.maxSafeNat(), fc.string({ unit: 'grapheme', maxLength: 200 }))), (pairs) => {
        const writer = new ByteWriter(8);
        for (const [number, text] of pairs) writer.varint(number).text(text).u53Le(number);
        const reader = new ByteReader(writer.finish());
        for (const [number, text] of pairs) {
          expect([reader.varint(), reader.text(), reader.u53Le()]).toEqual([number, text, number]);
        }
        expect(reader.remaining).toBe(0);
        expect(reader.isBroken).toBe(false);
      }),
    );
  });

  test('a nested message keeps its length, and nobody reads beyond it', () => {
    for (const size of [0, 1, 127, 128, 20_000]) {
      const writer = new ByteWriter(1);
      writer.nested(() => writer.raw(new Uint8Array(size).fill(7))).u8(9);
      const reader = new ByteReader(writer.finish());
      expect(reader.nested(() => reader.raw(reader.remaining).length)).toBe(size);
      expect(reader.u8()).toBe(9);
      const greedy = new ByteReader(writer.finish());
      expect(greedy.nested(() => greedy.raw(size + 1)).length).toBe(0);
      expect(greedy.isBroken).toBe(true);
    }
  });

  test.each([
    ['a varint above 2⁵³−1', 'ffffffffffffff7f', (reader: ByteReader) => reader.varint()],
    ['a varint that does not end', 'ffff', (reader: ByteReader) => reader.varint()],
    ['a length beyond the end', '0501', (reader: ByteReader) => reader.bytes()],
    ['a count beyond the end', '0501', (reader: ByteReader) => reader.count()],
    ['text that is not UTF-8', '01ff', (reader: ByteReader) => reader.text()],
    ['a missing byte', '000000', (reader: ByteReader) => reader.u32()],
  ])('%s is invalid, and everything after it reads as 0', (_, digits, read) => {
    const reader = new ByteReader(Buffer.from(digits, 'hex'));
    read(reader);
    expect(reader.isBroken).toBe(true);
    expect([reader.u8(), reader.varint(), reader.text(), reader.f64(), reader.remaining]).toEqual([0, 0, '', 0, 0]);
    expect(reader.whole('all')).toBeUndefined();
  });
});

test('messages have the bytes of Protocol Buffers', () => {
  interface Sample {
    readonly ratio: number;
    readonly size: number;
    readonly body: Uint8Array;
    readonly name: string;
  }
  const shape = message<Sample>({ ratio: double(1), size: fixed32(2), body: blob(3), name: text(16) });
  const sample = { ratio: 0.5, size: 258, body: Uint8Array.of(7), name: 'é' };
  expect(hex(encodeShape(shape, sample))).toBe('09000000000000e03f15020100001a0107820102c3a9');
  expect(decodeShape(shape, encodeShape(shape, sample))).toEqual(sample);
  const empty = { ratio: 0, size: 0, body: new Uint8Array(0), name: '' };
  expect(encodeShape(shape, empty).length).toBe(0);
  expect(decodeShape(shape, new Uint8Array(0))).toEqual(empty);
  // A field of a later version is skipped, whatever its type.
  const later = new ByteWriter()
    .varint(0x28)
    .varint(1)
    .varint(0x28)
    .varint64(-1n)
    .varint(0x31)
    .f64(1)
    .varint(0x3a)
    .text('new')
    .varint(0x45)
    .u32(1);
  expect(decodeShape(shape, joined([later.finish(), encodeShape(shape, sample)]))).toEqual(sample);
});

test('a message has at most one case of a oneof, also an empty one', () => {
  const shape = message({ id: uint64(1), change: oneof({ add: int64(2), name: text(3) }), last: uint(4) });
  const sample = { id: 2n ** 64n - 1n, change: { case: 'add', value: -5n }, last: 1 } as const;
  expect(hex(encodeShape(shape, sample))).toBe('08ffffffffffffffffff0110fbffffffffffffffff012001');
  expect(decodeShape(shape, encodeShape(shape, sample))).toEqual(sample);
  for (const change of [{ case: 'name', value: '' }, { case: undefined }] as const) {
    expect(decodeShape(shape, encodeShape(shape, create(shape, { change })))).toEqual({ id: 0n, change, last: 0 });
  }
});

test('at most a hundred messages are read inside each other', () => {
  const inside = (depth: number): Uint8Array => {
    let bytes = new Uint8Array(0);
    for (let level = 0; level < depth; level++) bytes = new ByteWriter().bytes(bytes).finish() as typeof bytes;
    return bytes;
  };
  const read = (reader: ByteReader, depth: number): void =>
    reader.nested(() => {
      if (depth > 1) read(reader, depth - 1);
    });
  for (const [depth, isBroken] of [
    [100, false],
    [101, true],
  ] as const) {
    const reader = new ByteReader(inside(depth));
    read(reader, depth);
    expect(reader.isBroken).toBe(isBroken);
  }
});

test('text keeps a byte order mark', () => {
  expect(fromUtf8(utf8('\uFEFFtea'))).toBe('\uFEFFtea');
});

test('crc32 agrees with zlib, also in two parts', () => {
  fc.assert(
    // From 300 bytes on, `crc32` calls zlib itself, so one part may take that path and the other part the tables.
    fc.property(fc.uint8Array({ maxLength: 900, size: 'max' }), fc.nat(900), (all, cut) => {
      const bytes = all.subarray(cut % 8); // also where no word begins
      const at = Math.min(cut, bytes.length);
      expect(crc32(bytes)).toBe(zlibCrc32(bytes));
      expect(crc32(bytes, at, bytes.length, crc32(bytes, 0, at))).toBe(zlibCrc32(bytes));
    }),
  );
});

test('fnv1a has the values of its reference', () => {
  expect([fnv1a(''), fnv1a('a'), fnv1a('foobar'), fnv1a(utf8('foobar'))]).toEqual([
    0x811c_9dc5, 0xe40c_292c, 0xbf9c_f968, 0xbf9c_f968,
  ]);
  expect(fnv1a('bar', fnv1a('foo'))).toBe(fnv1a('foobar'));
});

test('joined puts parts together, and copies a single part never', () => {
  const part = Uint8Array.of(1);
  expect(joined([part])).toBe(part);
  expect([...joined([part, Uint8Array.of(2, 3), new Uint8Array(0)])]).toEqual([1, 2, 3]);
  expect(joined([]).length).toBe(0);
});

test('equalBytes compares length and content', () => {
  const bytes = Uint8Array.of(1, 2);
  expect([Uint8Array.of(1, 2), Uint8Array.of(1), Uint8Array.of(1, 3)].map((other) => equalBytes(bytes, other))).toEqual(
    [true, false, false],
  );
});

test('FrameReader cuts a stream at any place, and refuses a frame above its limit', () => {
  const frames = [new Uint8Array(0), Uint8Array.of(1), new Uint8Array(300).fill(7)];
  const writer = new ByteWriter();
  for (const frame of frames) writer.u32(frame.length).raw(frame);
  const bytes = writer.finish();
  for (const size of [1, 3, 4, 7, bytes.length]) {
    const reader = new FrameReader(300);
    const found: Uint8Array[] = [];
    for (let at = 0; at < bytes.length; at += size) found.push(...(reader.push(bytes.subarray(at, at + size)) ?? []));
    expect(found).toEqual(frames);
    expect(reader.pendingBytes).toBe(0);
  }
  expect(new FrameReader(299).push(bytes)).toBeUndefined();
});

test('FrameReader with copies does not use a chunk after push', () => {
  const frames = [Uint8Array.of(1, 2), Uint8Array.of(3, 4, 5)];
  const bytes = joined(frames.map(frameOf));
  for (let cut = 1; cut < bytes.length; cut++) {
    const reader = new FrameReader(300, { copies: true });
    const found = [bytes.slice(0, cut), bytes.slice(cut)].flatMap((part) => {
      const chunk = Buffer.from(part); // as encrypted streams pass it; its `slice` does not copy
      const complete = reader.push(chunk) ?? [];
      chunk.fill(0);
      return complete;
    });
    expect(found).toEqual(frames);
  }
});

test('freeBytes empties an array, but not a part of a buffer that others may use', () => {
  const whole = new Uint8Array(10);
  const part = new Uint8Array(10).subarray(1);
  freeBytes(whole);
  freeBytes(part);
  expect([whole.length, part.length]).toEqual([0, 9]);
});

describe('TokenBucket', () => {
  const rate = { perSecond: 10, burst: 2 };

  test('it takes a burst, then as much as the rate allows', () => {
    const bucket = new TokenBucket(rate.burst);
    expect([bucket.take(0, rate), bucket.take(0, rate), bucket.take(0, rate)]).toEqual([0, 0, 100]);
    expect([bucket.take(50, rate), bucket.take(100, rate)]).toEqual([50, 0]);
  });

  test('a cost above the burst needs a full bucket and leaves a debt', () => {
    const bucket = new TokenBucket(rate.burst);
    expect(bucket.take(0, rate, 3)).toBe(0);
    expect(bucket.wait(0, rate, 3)).toBe(300);
  });
});
