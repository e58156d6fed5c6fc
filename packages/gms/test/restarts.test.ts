// Members that join without the option `expect` still find the other half of their group.
import { expect, test } from 'vitest';
import { Lists } from './support/lists.ts';
import { addressOf, outcome } from './support/world.ts';

test.each([
  { names: 'a b', how: 'crash', pauseMs: 0 },
  { names: 'a b', how: 'crash', pauseMs: 20_000 },
  { names: 'a b c', how: 'crash', pauseMs: 0 },
  { names: 'a b c', how: 'crash', pauseMs: 20_000 },
  { names: 'a b c', how: 'leave', pauseMs: 20_000 },
])('the first of "$names" returns $pauseMs ms after a $how, and gets the state', async ({ names, how, pauseMs }) => {
  const lists = new Lists(names.split(' '));
  const { world } = lists;
  await lists.form(world.names);
  if (how === 'leave') await outcome(world, world.node('a').leave());
  world.crash('a', 'host');
  await world.run(pauseMs);
  await outcome(world, lists.join('a', []));
  await outcome(world, lists.send('a', 'eggs'));
  await lists.untilWhole();
  for (const name of world.names) expect(lists.process(name).items).toEqual(['milk']);
});

test('a wrong seed times out, and nodes that wait for each other create no group', async () => {
  const lists = new Lists(['a', 'b', 'c', 'nobody']);
  const options = { timeoutMs: 30_000 };
  const joins = [
    lists.join('a', ['nobody'], options),
    lists.join('b', ['b', 'c'], options),
    lists.join('c', ['b', 'c'], options),
  ];
  const timeout = { code: 'GMS_JOIN_TIMEOUT', hint: expect.stringContaining('Check that one of these nodes') };
  expect(await outcome(lists.world, Promise.all(joins))).toMatchObject([timeout, timeout, timeout]);
});

/** Returns once c has learned of its exclusion, and is cut off again. */
async function withExcludedMember(): Promise<Lists> {
  const lists = new Lists(['a', 'b', 'c']);
  const { world } = lists;
  await lists.form(world.names);
  world.node('c').on('excluded', () => world.network.partition(['c']));
  world.network.partition(['c']);
  await world.run(3_000);
  world.network.heal();
  await world.runUntil(() => lists.process('c').exclusions > 0);
  return lists;
}

test('an excluded member that reaches nobody creates no second group', async () => {
  const lists = await withExcludedMember();
  await lists.world.run(60_000);
  expect(await outcome(lists.world, lists.send('c', 'tea'))).toBe('GMS_NOT_JOINED');
});

test.each([[[]], [['c']]])('an excluded member keeps the last state if a restarts with the seeds %j', async (seeds) => {
  const lists = await withExcludedMember();
  const { world } = lists;
  for (const name of ['a', 'b']) world.crash(name, 'host');
  world.network.heal();
  void lists.join('a', seeds);
  void lists.join('b', ['a']);
  await lists.untilWhole();
  for (const name of world.names) expect(lists.process(name).items).toEqual(['milk']);
});

/** Cuts c off, and restarts the other members of its view one after the other, while d and e keep the group running. */
async function withOutdatedMember(restarted: readonly string[]): Promise<Lists> {
  const lists = new Lists(['a', 'b', 'c', 'd', 'e']);
  const { world } = lists;
  for (const name of ['a', 'b', 'c']) await outcome(world, lists.join(name, name === 'a' ? [] : world.names));
  await outcome(world, lists.send('a', 'milk'));
  world.network.partition(['c']);
  await world.run(3_000);
  for (const name of ['d', 'e', ...restarted]) {
    if (restarted.includes(name)) world.crash(name, 'host');
    await outcome(world, lists.join(name, world.names));
  }
  expect(await outcome(world, lists.send('d', 'eggs'))).toBe('delivered');
  return lists;
}

test.each([['a'], ['a b']])('a member that was cut off creates no second group after restarts of %s', async (names) => {
  // Seed 475 of the simulation found this.
  const restarted = names.split(' ');
  const lists = await withOutdatedMember(restarted);
  const { world } = lists;
  for (const name of restarted) world.crash(name, 'host');
  world.network.partition(['c', ...restarted]);
  for (const name of restarted) void lists.join(name, world.names);
  await world.run(30_000);
  expect(await outcome(world, lists.send('c', 'tea'))).toBe('GMS_NO_QUORUM');
  expect(world.node('c').trouble).toContain(`${addressOf(world, 'd')}, ${addressOf(world, 'e')}`);
});

test('a survivor does not continue after one request from each node, which a partition may have delayed', async () => {
  const lists = new Lists(['a', 'b', 'c']);
  const { world } = lists;
  await lists.form(world.names);
  for (const name of ['a', 'b']) world.crash(name, 'host');
  await world.run(5_000);
  const { foundingId } = world.node('c');
  for (const name of ['a', 'b']) void lists.join(name, ['c']);
  await world.run(100);
  world.network.partition(['c']);
  await world.run(10_000);
  expect(world.node('c').foundingId).toBe(foundingId);
});

test.each([[[]], [['c']]])('a survivor continues when the majority restarts, a with the seeds %j', async (seeds) => {
  const lists = new Lists(['a', 'b', 'c']);
  const { world } = lists;
  await lists.form(world.names);
  for (const name of ['a', 'b']) world.crash(name, 'host');
  await world.run(5_000);
  void lists.join('a', seeds);
  void lists.join('b', ['a']);
  await lists.untilWhole();
  for (const name of world.names) expect(lists.process(name).items).toEqual(['milk']);
});
