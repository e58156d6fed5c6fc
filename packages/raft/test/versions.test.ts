import { isLong } from '@grp/testkit/long';
import { expect, test } from 'vitest';
import { openRaft } from '../src/nodejs/open-raft.ts';
import { checkStateMachine } from '../src/nodejs/testing/index.ts';
import { counters, Deployment, names, rollOut, type Code } from './support/deployment.ts';

test('a version rises at the first command that needs it, when all servers have the code', async () => {
  const group = new Deployment(1, counters(1));
  const { world } = group;
  await group.propose({ add: 'tea' });
  for (const name of ['b', 'c']) group.deploy(name, counters(2));
  await world.run(5_000); // c leads
  const lastIndex = () => world.node('c').raft?.status().lastIndex;
  const before = lastIndex();
  const refusal = { code: 'RAFT_VERSION_UNAVAILABLE', message: expect.stringContaining('a has older code') };
  expect(await group.propose({ reset: 'milk' })).toMatchObject(refusal);
  expect(await group.outcome(world.node('b').overseer.versions.raise(2))).toMatchObject(refusal);
  expect(await group.outcome(world.node('b').overseer.versions.possible(2, { timeoutMs: 900 }))).toMatchObject(refusal);
  expect(lastIndex()).toBe(before);

  const possible = world.node('b').overseer.versions.possible(2);
  group.deploy('a', counters(2));
  expect(await group.outcome(possible)).toBeUndefined();
  expect(group.each(({ overseer }) => overseer.versions.current)).toEqual([1, 1, 1]);
  expect(await group.propose({ reset: 'milk' })).toBe(true);
  await world.run(1_000);
  expect(group.each(({ machine, overseer }) => [machine.snapshot(2), overseer.versions.current])).toEqual(
    names.map(() => [{ tea: 100 }, 2]),
  );
});

test.each(['log', 'snapshot'])('older code stops and says why, if the %s has a newer version', async (where) => {
  const group = new Deployment(2, counters(2));
  await group.propose({ reset: 'milk' });
  await group.world.run(500);
  if (where === 'snapshot') group.world.node('a').raft?.snapshot();
  await group.world.run(500);
  group.deploy('a', counters(1));
  expect(await group.propose({ add: 'tea' })).toBe(1);
  await group.world.run(2_000);
  expect(group.world.node('a').fault).toMatchObject({ code: 'RAFT_VERSION_NEWER' });
  group.deploy('a', counters(2));
  await group.world.run(2_000);
  expect(group.world.node('a').machine.snapshot(2)).toEqual({ tea: 100 });
});

test('a command that a leader with older code has stored is refused by all servers', async () => {
  const group = new Deployment(3, counters(1));
  group.deploy('a', counters(2));
  await group.world.run(5_000);
  expect(await group.propose({ reset: 'tea' })).toMatchObject({ code: 'RAFT_COMMAND_REFUSED' });
  await group.world.run(3_000);
  expect(group.errors).toEqual([]);
});

test.each(isLong ? [1, 2, 3] : [1])(
  'replicas end equal after upgrades and rollbacks with crashes and partitions (seed %i)',
  async (seed) => {
    expect(await rollOut(seed)).toEqual([]);
  },
);

test.each(['async', 'plain'])('a state in parts reaches a server that was away, by a %s restore', async (kind) => {
  const code: Code = () => {
    let items: unknown[] = [];
    const restores = {
      plain: (parts: unknown[]) => void (items = parts),
      async async(parts: AsyncIterable<unknown>) {
        items = [];
        for await (const part of parts) items.push(part);
      },
    };
    return {
      version: 1,
      apply: (count: number) => items.push(new Map([[count, 'x'.repeat(9_000)]])),
      *snapshot() {
        yield* items.slice();
      },
      restore: restores[kind as 'plain'],
    };
  };
  const group = new Deployment(4, code);
  for (let count = 0; count < 30; count++) await group.propose(count);
  group.world.crash('a');
  for (let count = 30; count < 90; count++) await group.propose(count);
  group.world.node('c').raft?.snapshot();
  await group.world.run(1_000);
  group.world.restart('a');
  group.deploy('b');
  await group.world.run(5_000);
  expect(group.world.node('a').raft?.status().snapshotIndex).toBeGreaterThan(90);
  expect(await group.outcome(group.world.node('a').overseer.check.verify())).toMatchObject({ isEqual: true });
  expect(group.errors).toEqual([]);
});

test('a failed migration fails raise, and the server says what to do', async () => {
  const migrate = (): void => {
    throw new Error('a bug');
  };
  const group = new Deployment(5, (host) => ({ ...counters(2)(host), migrate }));
  await group.propose({ add: 'tea' });
  await group.world.run(5_000); // c leads
  const { overseer } = group.world.node('c');
  const failed = { code: 'RAFT_MIGRATION_FAILED', cause: { message: 'a bug' } };
  const hint = expect.stringContaining('Correct migrate');
  expect(await group.outcome(overseer.versions.raise(2))).toMatchObject({ code: 'RAFT_STOPPED', hint, cause: failed });
  expect([overseer.versions.current, group.world.node('c').fault]).toMatchObject([1, failed]);
  for (const name of names) group.deploy(name, counters(2));
  await group.world.run(5_000);
  expect(group.world.node('c').machine.snapshot(2)).toEqual({ tea: 100 });
});

test.each(['versionOf', 'migrate'])('%s without a version is refused', async (name) => {
  const machine = () => ({ apply: () => 1, snapshot: () => 1, restore() {}, [name]: () => 1 });
  const refusal = { code: 'ARGUMENT_INVALID', message: expect.stringContaining(`state machine with ${name}`) };
  const options = { id: 'a', servers: { a: '127.0.0.1:0' }, dataDir: 'never-made', signal: AbortSignal.abort() };
  await expect(openRaft({ ...options, stateMachine: machine() })).rejects.toMatchObject(refusal);
  await expect(checkStateMachine({ machine, commands: [1] })).rejects.toMatchObject(refusal);
});

test('a read without a response does not speak of a command', async () => {
  const group = new Deployment(6, counters(1));
  await group.propose({ add: 'tea' });
  await group.world.run(5_000);
  for (const name of ['a', 'b']) group.world.crash(name);
  const reads = [group.world.node('c').raft?.read(() => 1, { timeoutMs: 20 }), group.client.read('tea')];
  const proposed = group.client.propose({ add: 'tea' });
  const ended = Promise.allSettled([...reads, proposed]);
  await group.world.run(30);
  await group.client.close();
  const read = { reason: { code: 'RAFT_NO_LEADER', message: 'The read got no response.' } };
  const command = { reason: { code: 'RAFT_OUTCOME_UNKNOWN', hint: expect.stringContaining('Check the state first') } };
  expect(await group.outcome(ended)).toMatchObject([read, { reason: { code: 'RAFT_CLIENT_CLOSED' } }, command]);
});
