import { expect, test } from 'vitest';
import { addressOf, groupWorld, joinAll } from './support/world.ts';

test.each([
  ['alone', ['a'], 'a'],
  ['the leader', ['a', 'b'], 'a'],
  ['not the leader', ['a', 'b'], 'b'],
])('a member that is %s delivers a full queue, and says that it has room again', async (_what, names, sender) => {
  const world = groupWorld(names);
  await joinAll(world);
  const group = world.node(sender);
  let unblockedCount = 0;
  group.on('unblocked', () => void unblockedCount++);

  let count = 0;
  while (group.post(new Uint8Array(10_000))) count++;
  await world.run(3_000);

  expect([count, group.delivered.sequence, unblockedCount]).toEqual([420, 420, 1]);
});

test('a member that has sent messages on the losing side of a partition can send after its return', async () => {
  const world = groupWorld(['a', 'b', 'c'], () => ({ quorum: 'none' }));
  const addresses = world.names.map((name) => addressOf(world, name));
  for (const name of world.names) void world.node(name).join(addresses, { expect: 1 });
  await world.run(10_000);
  const heard: unknown[] = [];
  world.node('a').on('message', ({ payload }) => void heard.push(payload[0]));

  world.network.partition(['a', 'b'], ['c']);
  await world.run(5_000);
  for (const name of ['a', 'c']) world.node(name).post(Uint8Array.of(1));
  await world.run(1_000);
  world.network.heal();
  await world.run(20_000);

  for (const name of world.names) world.node(name).post(Uint8Array.of(2));
  await world.run(1_000);
  expect(heard).toEqual([1, 2, 2, 2]);
});
