// A call on the main thread would freeze the process while the disk hangs.
import fs from 'node:fs';
import { expect, onTestFinished, test, vi } from 'vitest';
import { openBlobStore } from '../../src/nodejs/store/blob-store.ts';
import { scrub } from '../../src/nodejs/store/scrub.ts';
import { store, tempFolder } from './store-support.ts';

test('writes, removals, compactions and the scrub do not wait for the disk on the main thread', async () => {
  const folder = tempFolder();
  const config = { smallSegmentBytes: 65_536, aheadBytes: 4_096, reserveBytes: 0 };
  const opened = await openBlobStore({ dataDir: folder.path, config });
  const calls = (['writevSync', 'writeSync', 'readSync', 'fdatasyncSync'] as const).map((name) => vi.spyOn(fs, name));
  onTestFinished(async () => {
    vi.restoreAllMocks();
    await opened.close();
    folder.remove();
  });

  const blobs: string[] = [];
  for (const bytes of [100, ...Array.from({ length: 12 }, () => 20_000), 100_000, 4_200_000]) {
    blobs.push(await store(opened, bytes, { isBuffered: false }));
  }
  for (const blob of blobs.slice(1, 13)) await opened.remove(blob);
  await opened.settled();

  expect(await scrub(opened, { onDamaged: () => {}, bytesPerSecond: 1e12 })).toMatchObject({ blobs: 3, damaged: 0 });
  expect(opened.status().compactions).toBeGreaterThan(0);
  expect(calls.flatMap(({ mock }) => mock.calls)).toEqual([]);
});
