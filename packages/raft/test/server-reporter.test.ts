import type { Logger } from '@grp/core';
import { expect, test } from 'vitest';
import { ServerReporter } from '../src/nodejs/server-reporter.ts';
import type { RaftStatus } from '../src/protocol/machine.ts';

test('a slow follower is logged by the name of its node, once each time it becomes slow', () => {
  const lines: unknown[] = [];
  const logger: Logger = { log: (_level, event, fields) => void lines.push([event, fields?.['follower']]) };
  const reporter = new ServerReporter(logger, 'kv');
  for (const isSlow of [true, true, false, true]) {
    const status = { followers: { b: { isSlow }, c: { isSlow: false } } } as unknown as RaftStatus;
    reporter.noteFollowers(status, (id) => `node-${id}`);
    expect(reporter.slowFollowers).toEqual(isSlow ? ['node-b'] : []);
  }
  const line = ['raft.slow-follower', 'node-b'];
  expect(lines).toEqual([line, line]);
});
