import type { Logger } from '@grp/core';
import type { RaftStatus } from '@grp/raft';
import { expect, test } from 'vitest';
import { majorityWatch, silenceWatch } from '../src/raft/group-reports.ts';

const voters = ['a', 'b', 'c'];

function watch() {
  const lines: unknown[] = [];
  const logger: Logger = { log: (level, event, fields) => void lines.push([level, event, fields]) };
  const watched = majorityWatch('chat', '/var/lib/grp', logger);
  const check = (now: number, running: readonly string[], leader?: string): void => {
    const status = { leader, configuration: { voters, outgoing: [], learners: [], addresses: {} } } as unknown;
    watched(now, status as RaftStatus, running);
  };
  return { lines, check };
}

test('a group without its majority for a minute tells the operator once which servers to start', () => {
  const { lines, check } = watch();
  check(0, ['a']);
  check(59_999, ['a']);
  expect(lines).toEqual([]);
  check(60_000, ['a']);
  check(200_000, ['a']);
  const hint = expect.stringContaining('grp raft recover --data-dir /var/lib/grp --group chat') as unknown;
  expect(lines).toEqual([['error', 'raft.majority-away', { group: 'chat', missing: 'b c', hint }]]);
  check(201_000, ['a', 'b'], 'b');
  check(202_000, ['a']);
  check(262_000, ['a']);
  expect(lines).toHaveLength(2);
});

test('nothing is said while a majority responds, or while there is a leader', () => {
  const { lines, check } = watch();
  for (let now = 0; now < 300_000; now += 10_000) check(now, ['a', 'b']);
  for (let now = 300_000; now < 600_000; now += 10_000) check(now, ['a'], 'a');
  expect(lines).toEqual([]);
});

test('the log names a node that is silent for two seconds, and its return, also with a new disk', () => {
  const lines: string[] = [];
  const watched = silenceWatch('chat', {
    log: (_, event, fields) => void lines.push(`${event} ${String(fields?.['node'])}`),
  });
  const poll = (now: number, ...states: readonly ('running' | 'silent' | 'unasked')[]): readonly string[] => {
    watched(
      now,
      states.map((state) => ({ node: 'b', isRunning: state === 'running', isSilent: state === 'silent' })),
    );
    return lines.splice(0);
  };

  expect([poll(0, 'unasked'), poll(5_000, 'silent'), poll(6_999, 'silent'), poll(7_000, 'running')].flat()).toEqual([]);
  expect([poll(8_000, 'silent'), poll(10_000, 'silent'), poll(20_000, 'silent')].flat()).toEqual([
    'raft.server-silent b',
  ]);
  expect([poll(21_000, 'silent', 'running'), poll(30_000, 'silent', 'running')].flat()).toEqual(['raft.server-back b']);
  expect([poll(31_000, 'silent'), poll(40_000), poll(41_000, 'running')].flat()).toEqual([]);
});
