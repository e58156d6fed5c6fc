// The soak `limits` takes its figures from docs/limits.md. This test notices at once if the two no longer fit together.
import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { figuresOf, mismatches, readRows } from './soak/limits/page.ts';
import { parts } from './soak/limits/parts.ts';

const page = readFileSync(new URL('../../../docs/limits.md', import.meta.url), 'utf8');

test('the soak has a check for each figure of keys, files, Raft and messages', () => {
  expect(mismatches(readRows(page), parts)).toEqual([]);
});

test.each([
  ['a new row', '| a command ', '| a reply | 1 MiB |\n| a command ', 'raft: the row "a reply" has no check'],
  ['a new figure', '1,000,000 bytes', '1,000,000 bytes, 7 parts', 'raft/command checks 1 figures, and its row has 2'],
  ['a check without its row', '| a command ', '| an order ', 'raft/command: there is no row "a command"'],
])('%s is noticed', (_, before, after, problem) => {
  expect(mismatches(readRows(page.replace(before, after)), parts)).toContain(problem);
});

test('a check gets the figures of its row in bytes, seconds and counts', () => {
  const cell = '1,024 bytes of UTF-8 for S3, 1.5 MiB, 335 MB, 7 days, 10,000 parts';
  const rows = readRows(page.replace('1,000,000 bytes', cell));
  const part = { name: 'raft/command', row: 'a command', run: async () => {} };
  expect(figuresOf(rows, part)).toEqual([1_024, 1_572_864, 335_000_000, 604_800, 10_000]);
});
