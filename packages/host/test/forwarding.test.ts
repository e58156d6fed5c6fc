import { ManualClock } from '@grp/testkit/manual-clock';
import { expect, test } from 'vitest';
import { forward } from '../src/raft/forwarding.ts';
import type { HostedGroup } from '../src/raft/hosted-group.ts';
import { replicatedLog, underOneLeader } from '../src/raft/replicated-log.ts';

test.each([
  ['10.0.0.2:7950', 'response'],
  ['', undefined],
])(
  'after a fork, a follower that knows no address of a third server, and %j of the second, gets %s',
  async (b, result) => {
    const servers = Object.entries({ a: '10.0.0.1:7950', b, c: '' });
    const group = {
      nodeName: 'a',
      server: { client: () => ({ propose: async () => 'response' }) },
      servers: () => servers.map(([node, peer]) => ({ node, peer })),
    } as unknown as HostedGroup;
    expect(await forward({ group, clock: new ManualClock() }, new Uint8Array(1), {})).toBe(result);
  },
);

test('an attempt at a command lasts while the leader stays, and ends when it changes', async () => {
  const clock = new ManualClock();
  let status: object = { term: 1, leader: 'b' };
  const group = { serving: true, raft: { status: () => status } } as unknown as HostedGroup;
  const timeouts: unknown[] = [];
  const errors: unknown[] = [];
  const propose = () =>
    underOneLeader({ group, clock }, 2_000, { timeoutMs: 60_000 }, ({ signal, timeoutMs }) => {
      timeouts.push(timeoutMs);
      return new Promise((_, reject) => signal?.addEventListener('abort', () => reject(signal.reason)));
    }).catch((error: unknown) => errors.push(error));

  void propose();
  await clock.advance(20_000);
  expect(errors).toEqual([]);

  status = { term: 1, leader: undefined };
  void propose();
  await clock.advance(500);
  expect([errors, timeouts, clock.pendingCount]).toMatchObject([
    [{ code: 'RAFT_OUTCOME_UNKNOWN' }],
    [60_000, 2_000],
    0,
  ]);
});

test('a short command at the leader needs no status, signal or timer', async () => {
  const clock = new ManualClock();
  const calls: unknown[] = [];
  const raft = { propose: async (_: Uint8Array, wait: object) => calls.push([wait, clock.pendingCount]) };
  const log = replicatedLog({ serving: true, raft } as unknown as HostedGroup, { clock, leader: () => 'a' });
  await log.propose(new Uint8Array(1_023), { timeoutMs: 60_000 });
  expect(calls).toEqual([[{ timeoutMs: 5_000 }, 0]]);
});

test('a cancelled command ends within 5 s at a leader that commits nothing', async () => {
  const clock = new ManualClock();
  const raft = {
    status: () => ({ term: 1, leader: 'a' }),
    propose: (_: Uint8Array, { signal }: { signal: AbortSignal }) =>
      new Promise((_resolve, reject) => signal.addEventListener('abort', () => reject(signal.reason))),
  };
  const log = replicatedLog({ serving: true, raft } as unknown as HostedGroup, { clock, leader: () => 'a' });
  const caller = new AbortController();
  const errors: unknown[] = [];
  log
    .propose(new Uint8Array(1_024), { signal: caller.signal, timeoutMs: Infinity })
    .catch((error: unknown) => errors.push(error));

  await clock.advance(100);
  caller.abort();
  await clock.advance(5_000);
  expect([errors.length, clock.pendingCount]).toEqual([1, 0]);
});
