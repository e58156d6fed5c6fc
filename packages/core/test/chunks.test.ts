import { expect, test } from 'vitest';
import { FrameReader } from '../src/wire/byte-reader.ts';
import { chunksOf, frameOf } from '../src/wire/byte-writer.ts';
import { joined } from '../src/wire/bytes.ts';

test('what goes into chunks comes out as it was, in pieces of at most 64 KiB', () => {
  const sizes = [0, 1, 8_191, 8_192, 3, 70_000, 140_000, 65_536, 5];
  const contents = sizes.map((size, at) => new Uint8Array(size).fill(at + 1));
  let isDone = false;
  const chunks = [...chunksOf(contents.map(frameOf), () => (isDone = true))];
  expect([isDone, Math.max(...chunks.map(({ length }) => length))]).toEqual([true, 65_536]);
  expect(new FrameReader(200_000).push(joined(chunks))).toEqual(contents);
});

test('the owner hears when nobody wants more chunks', () => {
  let isDone = false;
  for (const _ of chunksOf([new Uint8Array(100_000)], () => (isDone = true))) break;
  expect(isDone).toBe(true);
});

test('the owner hears once when the iteration ends before its first chunk, and no piece is read', () => {
  const events: string[] = [];
  function* pieces(): Generator<Uint8Array> {
    events.push('read');
    yield new Uint8Array(1);
  }
  const chunks = chunksOf(pieces(), () => events.push('done'));
  expect(events).toEqual([]);
  chunks.return();
  expect([[...chunks], events]).toEqual([[], ['done']]);
});
