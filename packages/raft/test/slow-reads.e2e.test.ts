// Reads of `openRaft`, while each round of heartbeats waits for seconds behind a writer.
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { silentLogger as logger } from '@grp/core';
import { freePorts } from '@grp/testkit/free-ports';
import { slowProxy } from '@grp/testkit/slow-proxy';
import { until } from '@grp/testkit/until';
import { expect, onTestFinished, test } from 'vitest';
import { openRaft } from '../src/nodejs/open-raft.ts';

test('the reads of a leader and of its followers finish behind a writer on slow lines', async () => {
  const root = mkdtempSync(join(tmpdir(), 'grp-slow-reads-'));
  const ports = await freePorts(3);
  const lines = await Promise.all(ports.map((port) => slowProxy(port)));
  for (const line of lines) line.isSlow = false;
  const servers = Object.fromEntries(lines.map(({ address }, index) => [`n${index}`, address]));
  const stateMachine = { apply: (text: string) => text.length, query: () => 'read', snapshot: () => 0, restore() {} };
  const common = { servers, stateMachine, logger, preset: 'wan', timeoutMs: 15_000 } as const;
  const all = await Promise.all(
    ports.map((port, index) =>
      openRaft({ ...common, id: `n${index}`, bind: `127.0.0.1:${port}`, dataDir: join(root, `${index}`) }),
    ),
  );
  onTestFinished(async () => {
    await Promise.all(all.map((server) => server.close()));
    rmSync(root, { recursive: true, force: true });
  });
  await Promise.all(all.map((server) => server.propose('')));
  const leader = await until(async () => all.find(({ raft }) => raft.status().role === 'leader'), 'a leader');

  for (const [index, line] of lines.entries()) line.isSlow = all[index] !== leader;
  const { lastIndex } = leader.raft.status();
  const write = (): void => void leader.propose('x'.repeat(120_000)).then(write, () => {});
  write();
  write();
  await until(async () => leader.raft.status().lastIndex >= lastIndex + 2, 'the first writes');
  expect(await Promise.all(all.map((server) => server.read('')))).toEqual(['read', 'read', 'read']);
});
