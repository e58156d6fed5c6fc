import { RequestAllowance } from '@grp/core/internal';
import { expect, test } from 'vitest';
import { allowanceBytesOf, scaledToMemory } from '../src/clients/request-allowance.ts';

const mebibyte = 1_048_576;

test.for([
  [128, 8_192, 8],
  [4_096, 512, 16],
  [48, 64, 4],
  [65_536, 65_536, 256],
] as const)('a heap of %i MiB in %i MiB of memory allows %i MiB of requests', ([heap, memory, allowed]) => {
  expect(allowanceBytesOf({ heapBytes: heap * mebibyte, memoryBytes: memory * mebibyte })).toBe(allowed * mebibyte);
});

test('an allowance below 64 MiB lowers the number of transfers, at most to a quarter', () => {
  const counts = [256, 64, 32, 4].map((allowed) => scaledToMemory(256, new RequestAllowance(allowed * mebibyte)));
  expect(counts).toEqual([256, 256, 128, 64]);
});
