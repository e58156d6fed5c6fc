import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { systemClock } from '@grp/core';
import { expect, test } from 'vitest';
import { followClusterFile } from '../src/raft/contacts.ts';
import { ManualClock } from '@grp/testkit/manual-clock';
import { recordingLogger } from '@grp/testkit/recording-logger';
import { temporaryFolder } from '@grp/testkit/temporary-folder';

test('a cluster file that was saved as UTF-16 is followed as any other', async () => {
  const file = join(await temporaryFolder(), 'cluster_config.json');
  await writeFile(file, Buffer.from('\uFEFF{"servers": {"a": "h:1"}}\r\n', 'utf16le'));
  const logger = recordingLogger();
  const watch = followClusterFile(file, systemClock(), logger);
  await watch.poll();
  expect([watch.servers().map(({ client }) => client), logger.events()]).toEqual([['h:1'], []]);
});

test('a cluster file that becomes invalid is logged, and its earlier servers stay', async () => {
  const file = join(await temporaryFolder(), 'cluster_config.json');
  await writeFile(file, '{"servers": {"a": "h:1"}}');
  const [clock, logger] = [new ManualClock(), recordingLogger()];
  const watch = followClusterFile(file, clock, logger);
  await watch.poll();
  await writeFile(file, '{"servers": {"a": "h:1", "a": "h:3"}}');
  await clock.advance(60_000);
  await watch.poll();
  expect(watch.servers().map(({ client }) => client)).toEqual(['h:1']);
  expect(logger.lines).toMatchObject([
    { event: 'raft.cluster-file-unreadable', problem: expect.stringMatching(/unique/) },
  ]);
});
