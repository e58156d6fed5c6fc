import { existsSync } from 'node:fs';
import { join } from 'node:path';
import type { MissingCopies } from '@grp/dfs/internal';
import { expect, test } from 'vitest';
import { ManualClock } from '@grp/testkit/manual-clock';
import { recordingLogger } from '@grp/testkit/recording-logger';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { markNewDisk, NewDisk } from '../src/servers/new-disk.ts';

async function newDisk(repair?: object) {
  const [clock, logger, file] = [new ManualClock(), recordingLogger(), join(await temporaryFolder(), 'mark')];
  const store: { missing: MissingCopies | undefined } = { missing: undefined };
  const start = (): NewDisk => {
    const disk = new NewDisk({
      file,
      missing: () => store.missing,
      status: async () => repair as never,
      onFilled: () => {},
      clock,
      logger,
    });
    disk.start();
    return disk;
  };
  await markNewDisk(file);
  return { clock, logger, file, store, start };
}

test('a new disk is not ready until its copies are there, also after a restart, and then stays ready', async () => {
  const { clock, file, store, start } = await newDisk();
  const first = start();
  expect(first.notReady()?.code).toBe('starting');
  first.stop();
  store.missing = { versions: 2, lost: 0 };
  const disk = start();
  await clock.advance(40_000);
  expect(disk.notReady()?.reason).toMatch(/2 file versions/);
  store.missing = { versions: 0, lost: 0 };
  await clock.advance(100);
  await expect.poll(() => existsSync(file)).toBe(false);
  store.missing = { versions: 5, lost: 0 };
  await clock.advance(1_000);
  expect([disk.notReady(), start().notReady()]).toEqual([undefined, undefined]);
});

test('it waits for versions without any copy while servers report them, and warns of the rest', async () => {
  const { clock, logger, store, start } = await newDisk();
  const disk = start();
  for (const lost of [9, 4]) {
    store.missing = { versions: 0, lost };
    await clock.advance(25_000);
    expect(disk.notReady()).toBeDefined();
  }
  await clock.advance(6_000);
  expect(disk.notReady()).toBeUndefined();
  expect(logger.lines).toMatchObject([{ event: 'dfs.versions-lost', versions: 4 }]);
});

test.each([
  [1, undefined],
  [2, 'behind'],
])(
  'it does not wait for a version whose replicas are all corrupt, but for others (%i missing)',
  async (versions, code) => {
    const { clock, store, start } = await newDisk({
      underReplicated: versions,
      lost: 1,
      unrepairable: { blobs: ['a'] },
    });
    store.missing = { versions, lost: 0 };
    const disk = start();
    for (const ms of [100, 31_000]) await clock.advance(ms);
    expect(disk.notReady()?.code).toBe(code);
  },
);
