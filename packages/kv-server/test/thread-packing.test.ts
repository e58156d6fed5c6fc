import { expect, test } from 'vitest';
import { packings } from '../src/thread-packing.ts';

const pool = Uint8Array.from({ length: 1_000 }, (_, at) => at);
// Empty, with every byte, and too long for a text.
const [none, short, long] = [pool.subarray(0, 0), pool.subarray(3, 259), pool.subarray(3, 260)];
const put = { key: short, value: long, lease: -(2n ** 63n), prevKv: true, ignoreValue: false, ignoreLease: true };
const range = {
  key: short,
  rangeEnd: none,
  limit: 1n,
  revision: 2n,
  sortOrder: 3,
  sortTarget: 4,
  serializable: true,
  keysOnly: false,
  countOnly: true,
  minModRevision: 5n,
  maxModRevision: 6n,
  minCreateRevision: 7n,
  maxCreateRevision: 8n,
};
const entry = { key: short, createRevision: 1n, modRevision: 2n, version: 3n, value: long, lease: 4n };

test.each([
  ['a put', packings.execute.request, { case: 'put', value: put }],
  ['another command', packings.execute.request, { case: 'deleteRange', value: { key: short, rangeEnd: none } }],
  ['a read', packings.range.request, range],
  ['its response', packings.range.response, { revision: 9, value: { kvs: [entry, entry], more: true, count: 5n } }],
])('%s crosses to a thread unchanged', (_, { pack, unpack }, value) => {
  expect(unpack(structuredClone(pack(value)))).toStrictEqual(value);
});
