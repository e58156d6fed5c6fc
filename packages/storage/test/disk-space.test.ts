import fs from 'node:fs';
import { afterEach, expect, test, vi } from 'vitest';
import { diskSpace } from '../src/nodejs/disk-space.ts';

afterEach(() => void vi.restoreAllMocks());

test.each([
  ['virtiofs, whose transfers are larger than its blocks', { bsize: 1_048_576, frsize: 4_096 }],
  ['a release of Node.js without frsize', { bsize: 4_096 }],
  ['a file system that leaves frsize at 0', { bsize: 4_096, frsize: 0 }],
])('the space of a disk is counted in its blocks: %s', async (_, sizes) => {
  const stats = { type: 0, blocks: 1_000, bfree: 20, bavail: 10, files: 0, ffree: 0, ...sizes };
  vi.spyOn(fs.promises, 'statfs').mockResolvedValue(stats as fs.StatsFs);
  expect(await diskSpace('.')).toEqual({ bytes: 4_096_000, freeBytes: 40_960 });
});
