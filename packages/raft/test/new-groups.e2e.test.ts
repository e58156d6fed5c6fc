// The format level at which a group of `openRaft` begins, and the guide's steps from five servers to three.
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { levelMark } from '@grp/storage/node';
import { freePorts } from '@grp/testkit/free-ports';
import { recordingLogger } from '@grp/testkit/recording-logger';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { expect, onTestFinished, test } from 'vitest';
import { openRaft, restoreRaft } from '../src/nodejs/index.ts';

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

test('a group begins at format level 6 when its last founder has run, and so does a restored one', async () => {
  const { folder, optionsOf, open, levels } = await group('abc');
  const [a, b] = await Promise.all([open('a'), open('b')]);
  await a.propose(1);
  expect(levels('ab')).toEqual([1, 1]);

  const c = await open('c');
  await expect.poll(() => levels('abc'), longWait).toEqual([6, 6, 6]);

  const file = join(folder, 'backup');
  await a.backup(file);
  await Promise.all([a, b, c].map((server) => server.close()));
  for (const formatLevelMax of [0, 4]) {
    rmSync(join(folder, 'a'), { recursive: true });
    await restoreRaft(optionsOf('a'), { file });
    const restored = await open('a', 'abc', { config: { formatLevelMax } });
    await expect.poll(() => levels('a'), longWait).toEqual([formatLevelMax || 6]);
    await restored.close();
  }
});

test('one server holds the level of its group, and without the hold it rises only for a feature, with a warning', async () => {
  const { open, levels } = await group('ab');
  const [logger, errors] = [recordingLogger(), [] as string[]];
  const stateMachine = { apply: () => 0, snapshot: () => Uint8Array.of(1), restore() {} };
  const common = { stateMachine, logger, onError: ({ message }: Error) => errors.push(message) };
  const warnings = () => logger.lines.filter(({ level, event }) => level === 'warn' && event === 'raft.format-level');
  const [a, held] = await Promise.all([
    open('a', 'ab', common),
    open('b', 'ab', { ...common, config: { formatLevelMax: 5 } }),
  ]);
  await a.propose(1);
  await expect.poll(() => levels('ab'), longWait).toEqual([5, 5]);

  for (const server of [a, held]) server.raft.snapshot();
  await expect
    .poll(() => errors.filter((text) => /b holds level 5.*formatLevelMax/.test(text)), longWait)
    .toHaveLength(2);
  await Promise.all([a.close(), held.close()]);

  const [again] = await Promise.all([open('a', 'ab', common), open('b', 'ab', common)]);
  await again.propose(1);
  expect([levels('ab'), warnings()]).toEqual([[5, 5], []]);
  again.raft.snapshot();
  await expect.poll(() => levels('ab'), longWait).toEqual([6, 6]);
  expect(warnings()).toHaveLength(2);
});

test('a rise gets its warning after the founder that has held the level was removed', async () => {
  const { open, levels } = await group('ab');
  const logger = recordingLogger();
  const stateMachine = { apply: () => 0, snapshot: () => Uint8Array.of(1), restore() {} };
  const common = { stateMachine, autopilot: false };
  const [a, held] = await Promise.all([
    open('a', 'ab', { ...common, logger }),
    open('b', 'ab', { ...common, config: { formatLevelMax: 5 } }),
  ]);
  await expect.poll(() => levels('ab'), longWait).toEqual([5, 5]);
  await a.change([{ type: 'remove', id: 'b' }]);
  await a.propose(1);
  await held.close();

  a.raft.snapshot();
  await expect.poll(() => levels('a'), longWait).toEqual([6]);
  expect(logger.lines.findLast(({ event }) => event === 'raft.format-level')?.level).toBe('warn');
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
