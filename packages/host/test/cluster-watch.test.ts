import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { systemClock } from '@grp/core';
import { expect, test } from 'vitest';
import { followClusterFile } from '../src/raft/contacts.ts';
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

test.each([
  ['{"servers": {"a": "h:1", "b": "h:2", "a": "h:3"}}', ['"a" is there twice, and only the last one counts']],
  ['{"servers": {"a": {"client": "h:1", "per": "h:2"}}}', ['a has "per", which is ignored; did you mean "peer"?']],
  ['{"a": "{\\"a\\":", "servers": {"a": {"client": "h:1", "peer": "h:2", "rack": "a"}, "b": {"client": "h:3"}}}', []],
])('the cluster file %s is used, and the log names what it says in vain', async (text, problems) => {
  const file = join(await temporaryFolder(), 'cluster_config.json');
  await writeFile(file, text);
  const logged: unknown[] = [];
  const watch = followClusterFile(file, systemClock(), { log: (_level, _event, fields) => void logged.push(fields) });
  await watch.poll();
  expect(watch.servers()).not.toEqual([]);
  expect(logged).toEqual(problems.map((problem) => ({ file, problem })));
});
