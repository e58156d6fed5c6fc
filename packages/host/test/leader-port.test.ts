import { silentLogger } from '@grp/core';
import { ManualClock } from '@grp/testkit/manual-clock';
import { expect, test } from 'vitest';
import type { HostedGroup } from '../src/raft/hosted-group.ts';
import { LeaderPort } from '../src/raft/leader-port.ts';

function watched() {
  const clock = new ManualClock();
  const facts = { id: 'a', leader: 'c' as string | undefined, term: 1, isFailing: true, isReady: true };
  const notReady = () => (facts.isReady ? undefined : { code: 'behind', reason: '' });
  const group = { name: 'g', raft: { status: () => facts }, notReady } as unknown as HostedGroup;
  const asking = { requests: 'puts', isFailing: () => facts.isFailing, address: () => '10.0.0.3:7952' };
  const port = new LeaderPort({ group, ...asking, clock, logger: silentLogger });
  port.start();
  return { clock, facts, port };
}

test('a follower warns after six seconds without a response, until there is another leader', async () => {
  const { clock, facts, port } = watched();
  await clock.advance(5_000);
  expect(port.warning()).toBeUndefined();
  await clock.advance(1_000);
  expect(port.warning()).toEqual({
    code: 'leader-port',
    reason: 'puts get no response from the leader at 10.0.0.3:7952',
  });

  Object.assign(facts, { leader: 'b', term: 2 });
  expect(port.warning()).toBeUndefined();
});

test.each([
  ['requests get through', { isFailing: false }],
  ['another server leads', { leader: 'b' }],
])('the count begins again when %s', async (_, change) => {
  const { clock, facts, port } = watched();
  const before = { ...facts };
  await clock.advance(5_000);
  Object.assign(facts, change);
  await clock.advance(1_000);
  expect(port.warning()).toBeUndefined();

  Object.assign(facts, before);
  await clock.advance(5_000);
  expect(port.warning()).toBeUndefined();
});

test.each([
  ['no server leads', { leader: undefined }],
  ['it leads itself', { leader: 'a' }],
  ['it is not ready', { isReady: false }],
])('the count pauses while %s', async (_, change) => {
  const { clock, facts, port } = watched();
  const before = { ...facts };
  await clock.advance(5_000);
  Object.assign(facts, change);
  await clock.advance(3_000);
  expect(port.warning()).toBeUndefined();

  Object.assign(facts, before, { term: 2 });
  expect(port.warning()).toBeUndefined();
  await clock.advance(1_000);
  expect(port.warning()?.code).toBe('leader-port');
});

test('the warning outlasts three seconds without a leader, but not four', async () => {
  const { clock, facts, port } = watched();
  await clock.advance(6_000);
  facts.leader = undefined;
  await clock.advance(3_000);
  expect(port.warning()?.code).toBe('leader-port');
  await clock.advance(1_000);
  expect(port.warning()).toBeUndefined();
});
