import { silentLogger, type Clock, type LogFields } from '@grp/core';
import { expect, test } from 'vitest';
import type { NotReady } from '../src/index.ts';
import type { ManagedServer } from '../src/nodejs/managed-server.ts';
import { adviceWatch } from '../src/nodejs/program-advice.ts';

/** The warnings of the server a, which is polled at these times. */
function warnings(
  times: readonly number[],
  given: {
    voters: string[];
    id?: string;
    notReady?: NotReady;
    autopilot?: true;
    lineage?: string;
    leaderlessMs?: number;
    addresses?: string[];
    listed?: string[];
  },
) {
  const { voters, id = 'a', notReady, autopilot, lineage, leaderlessMs } = given;
  const found: unknown[] = [];
  const logger = { log: (_level: string, _event: string, fields?: LogFields) => void found.push(fields?.['message']) };
  const servers = Object.fromEntries((given.listed ?? ['a', 'b']).map((name) => [name, `${name}:1`]));
  const options = { id: 'a', group: 'raft', servers, dataDir: 'data', logger, autopilot };
  let now = 0;
  const watch = adviceWatch(options, { now: () => now } as Clock, silentLogger);
  const status = () => ({ configuration: { voters, outgoing: [], learners: [] } });
  const manager = {
    strangers: () => [],
    running: () => ['a', 'b', 'c'],
    invitedMembers: () => [{ view: { leaderlessMs, voters: given.addresses ?? [] } }],
  };
  const server = { identity: { id, lineage }, notReady: () => notReady, status, manager };
  for (now of times) watch(server as unknown as ManagedServer);
  return found;
}

test('a list of servers that differs from the group gives one warning, unless that passes or autopilot ends it', () => {
  const message = 'The option servers of a names a and b, but the group raft has the servers a.';
  expect(warnings([0, 10_000, 20_000], { voters: ['a'] })).toEqual([message]);
  expect(warnings([0, 9_000], { voters: ['a'] })).toEqual([]);
  expect(warnings([0, 10_000], { voters: ['a'], autopilot: true })).toEqual([]);
  expect(warnings([0, 10_000], { voters: ['a', 'b.0a1b2c3d'] })).toEqual([]);
});

test('a server that has lost its disk says at once what to do', () => {
  const notReady = { code: 'not-added', reason: 'it waits to be added' } as const;
  const advice = expect.stringMatching(/autopilot: true.*type: 'remove', id: 'a' .*id: 'a.0a1b2c3d', address: 'a:1'/);
  expect(warnings([0, 20_000], { voters: [], id: 'a.0a1b2c3d', notReady })).toEqual([advice]);
  expect(warnings([0], { voters: [], notReady })).toEqual([]);
});

test('an empty server whose group has lost its majority does not promise that it will be added', () => {
  const notReady = { code: 'not-added', reason: 'it waits to be added' } as const;
  const given = { voters: [], id: 'a.0a1b2c3d', notReady, autopilot: true as const };
  expect(warnings([0, 10_000], { ...given, leaderlessMs: 500 })).toEqual([expect.stringContaining('by itself')]);
  expect(warnings([0, 10_000], { ...given, leaderlessMs: 10_000 })).toEqual([expect.stringContaining('recoverRaft')]);
});

test('a restored server that meets another group says how to keep the restored data', () => {
  const given = { voters: ['a'], notReady: { code: 'other-group', reason: 'it has another group' } as const };
  const advice = expect.stringContaining('call recoverRaft on this one');
  expect(warnings([0, 10_000], { ...given, lineage: '0a1b2c3d' })).toEqual([advice]);
});

test('after the second lost disk of a server, the advice also removes the voter of that disk', () => {
  const given = { voters: [], notReady: { code: 'not-added', reason: 'it waits to be added' } as const };
  const advice = expect.stringContaining("{ type: 'remove', id: 'a' }, { type: 'add-learner', id: 'a',");
  expect(warnings([0], { ...given, addresses: ['a:1', 'b:1'] })).toEqual([advice]);
  expect(warnings([0, 10_000], { ...given, addresses: ['b:1'] })).toEqual([expect.not.stringContaining('remove')]);
});

test('with autopilot, voters that are missing for longer than a restart give one warning, if the list keeps their votes', () => {
  const five = ['a', 'b', 'c', 'd', 'e'];
  const given = { voters: five, listed: five, autopilot: true } as const;
  expect(warnings([0, 30_000, 60_000], given)).toEqual([expect.stringContaining('d and e did not respond')]);
  expect(warnings([0, 29_000], given)).toEqual([]);
  expect(warnings([0, 30_000], { ...given, listed: ['a', 'b', 'c'] })).toEqual([]);
});
