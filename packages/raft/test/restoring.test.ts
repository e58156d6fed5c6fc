// Nobody reads a state that is half restored.
import { jsonCodec } from '@grp/core';
import { sleep, withResolvers } from '@grp/core/internal';
import { expect, test } from 'vitest';
import { RaftClient } from '../src/index.ts';
import { valueMachine } from '../src/state/value-machine.ts';
import { Deployment, type Code } from './support/deployment.ts';

test.each(['parts', 'one value'])('a stale read of a client gets a whole state while %s is restored', async (kind) => {
  let isHalf = false;
  const code: Code = ({ clock }) => {
    let total = 0;
    return {
      apply: () => ++total,
      query: () => total,
      snapshot: () => (kind === 'parts' ? [total].values() : [total]),
      async restore(saved: AsyncIterable<number>) {
        [total, isHalf] = [-1, true];
        await sleep(clock, 1_000);
        for await (const part of saved) total = part;
        isHalf = false;
      },
    };
  };
  const group = new Deployment(1, code);
  const { world } = group;
  for (let count = 0; count < 20; count++) await group.propose(1);
  await world.run(5_000);
  world.network.partition(['a'], ['b', 'c', 'client']);
  await world.run(5_000);
  for (let count = 20; count < 60; count++) await group.propose(1);
  await world.run(5_000);
  world.network.heal();
  await world.runUntil(() => isHalf, { withinMs: 60_000, everyMs: 10 });
  const { clock, random, streams } = world.host('client');
  const servers = [world.address('a', 7_950)];
  const client = new RaftClient<number, number>(
    { streams: streams(7_951), clock, random },
    { servers, codec: jsonCodec },
  );
  expect(await group.outcome(client.read(0, { isStale: true }))).toBe(60);
  await world.run(5_000);
  world.network.partition(['a', 'client'], ['b', 'c']);
  const later = new RaftClient<number, number>(
    { streams: streams(7_952), clock, random },
    { servers, codec: jsonCodec },
  );
  expect(await group.outcome(later.read(0, { isStale: true }))).toBe(60);
});

test('a state whose restore has failed does not count as whole, and its readers are woken', async () => {
  const restored = withResolvers<void>();
  const machine = { apply: () => 0, snapshot: () => 0, restore: () => restored.promise };
  const values = valueMachine(machine, { codec: jsonCodec, report() {} });
  const restoring = values.stateMachine.restore(jsonCodec.encode(0), { isFirst: true, isLast: true });
  const waiting = values.restoring();
  restored.reject(new Error('half'));
  await expect(restoring).rejects.toThrow('half');
  expect(waiting).toBeInstanceOf(Promise);
  values.stopWaiting();
  await waiting;
  expect(values.restoring()).toBe(waiting);
});
