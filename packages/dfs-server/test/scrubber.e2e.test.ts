import { existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { silentLogger, systemClock } from '@grp/core';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { expect, test } from 'vitest';
import { ScrubPosition } from '../src/replicas/scrub-position.ts';
import { createScrubber } from '../src/replicas/scrubber.ts';

const blobs = [1, 2, 3, 4, 5].map((number) => String(number).padStart(32, '0'));
const emptySha256 = 'e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855';

/** Runs a server until it has read `count` blobs or finished a pass, and returns the numbers of those that it read. */
async function runServer(file: string, count = Infinity): Promise<readonly number[]> {
  const read: number[] = [];
  const stopped = Promise.withResolvers<void>();
  const stop = (): void => stopped.resolve(scrubber.stop());
  const store = {
    list: (limit: number, after: string) => blobs.flatMap((blob) => (blob > after ? { blob } : [])).slice(0, limit),
    async open(blob: string) {
      if (read.push(Number(blob)) === count) stop();
      return { bytes: 0, frameCount: 0, sha256: emptySha256, close() {} };
    },
    checkFiles: async () => {},
    status: () => ({}),
    write() {},
    begin() {},
    find() {},
  };
  const scrubber = createScrubber({
    store: store as never,
    registration: { scrubbed() {}, report: async () => stop() } as never,
    position: new ScrubPosition(file),
    intervalMs: 1,
    bytesPerSecond: 1_000,
    clock: systemClock(),
    logger: silentLogger,
  });
  scrubber.start();
  await stopped.promise;
  return read;
}

test('a server that restarts more often than a scrub takes still checks every replica', async () => {
  const file = join(await temporaryFolder(), 'dfs-scrub');
  expect([...(await runServer(file, 2)), ...(await runServer(file, 2)), ...(await runServer(file, 2))]).toEqual([
    1, 2, 3, 4, 5, 1,
  ]);
  expect(await runServer(file)).toEqual([2, 3, 4, 5, 1]);
  expect(existsSync(file)).toBe(false);
});

test.for([undefined, '\0\0 7\n'])('a scrub without a position (%j) reads each replica once', async (text) => {
  const file = join(await temporaryFolder(), 'dfs-scrub');
  if (text !== undefined) writeFileSync(file, text);
  expect(await runServer(file)).toEqual([1, 2, 3, 4, 5]);
});
