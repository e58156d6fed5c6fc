// The format level at which a group of `openRaft` begins, and the guide's steps from five servers to three.
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { levelMark } from '@grp/storage/internal/node';
import { freePorts } from '@grp/testkit/free-ports';
import { recordingLogger } from '@grp/testkit/recording-logger';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { expect, onTestFinished, test } from 'vitest';
import { openRaft } from '../src/nodejs/open-raft.ts';
import { restoreRaft } from '../src/nodejs/program-recovery.ts';

const longWait = { timeout: 30_000 };

async function group(ids: string) {
  const [folder, ports] = await Promise.all([temporaryFolder(), freePorts(ids.length)]);
  function optionsOf(id: string, listed = ids) {
    const servers = Object.fromEntries(listed.split('').map((name, at) => [name, `127.0.0.1:${ports[at]}`]));
    let sum = 0;
    const stateMachine = {
      apply: (add: number) => (sum += add),
      snapshot: () => sum,
      restore: (saved: number) => void (sum = saved),
    };
    return { id, servers, dataDir: join(folder, id), stateMachine, autopilot: true, timeoutMs: 20_000 };
  }
  async function open(id: string, listed = ids, more: object = {}) {
    const server = await openRaft({ ...optionsOf(id, listed), ...more });
    onTestFinished(() => server.close());
    return server;
  }
  const levels = (names: string) => names.split('').map((id) => levelMark(join(folder, id)).read());
  return { folder, optionsOf, open, levels };
}

test('a group has format level 6 before its last founder has run, and so has a restored one', async () => {
  const { folder, optionsOf, open, levels } = await group('abc');
  const [a, b] = await Promise.all([open('a'), open('b')]);
  expect(levels('ab')).toEqual([6, 6]);
  await expect.poll(() => a.notReady()).toEqual({ code: 'unfounded', reason: expect.stringContaining('waits for c;') });
  const c = await open('c');
  await a.propose(1);

  const file = join(folder, 'backup');
  await a.backup(file);
  await Promise.all([a.close(), b.close(), c.close()]);
  rmSync(join(folder, 'a'), { recursive: true });
  await restoreRaft(optionsOf('a'), { file });
  await open('a');
  expect(levels('a')).toEqual([6]);
});

test('formatLevelMax cannot hold a group below level 6, and says so', async () => {
  const { open, levels } = await group('a');
  const logger = recordingLogger();
  await open('a', 'a', { logger, config: { formatLevelMax: 3 } });
  expect(levels('a')).toEqual([6]);
  expect(JSON.stringify(logger.lines)).toMatch(/warn.*formatLevelMax cannot lower/);
});

test('five servers without lasting disks become three, but not by a restart alone', async () => {
  const { folder, open } = await group('abcde');
  const [a, b, c, d, e] = await Promise.all([open('a'), open('b'), open('c'), open('d'), open('e')]);
  await a.propose(100);
  await Promise.all([c, d, e].map((server) => server.ready({ timeoutMs: 30_000 })));
  await e.close();
  await d.close();
  await a.propose(1);
  expect(a.raft.status().configuration.voters).toHaveLength(5);

  await a.change(['d', 'e'].map((id) => ({ type: 'remove', id })));
  await expect.poll(() => a.raft.status().committedConfiguration.configuration.outgoing, longWait).toEqual([]);
  await c.close();
  rmSync(join(folder, 'c'), { recursive: true });
  await (await open('c', 'abc')).ready({ timeoutMs: 30_000 });
  await b.close();
  expect(await a.propose(1)).toBe(102);
});
