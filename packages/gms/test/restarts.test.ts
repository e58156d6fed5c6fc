// Members that join without the option `expect` still find the other half of their group.
import { expect, test } from 'vitest';
import type { LocalGroup } from '../src/index.ts';
import { Lists } from './support/lists.ts';
import { outcome } from './support/world.ts';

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

test.each([['a'], ['a b']])('a member that was cut off creates no second group after restarts of %s', async (names) => {
  // Seed 475 of the simulation found this. The group goes on with members that c has never heard of.
  const restarted = names.split(' ');
  const lists = new Lists(['a', 'b', 'c', 'd', 'e', 'f']);
  const { world } = lists;
  await lists.form(['a', 'b', 'c']);
  world.network.partition(['c']);
  await world.run(3_000);
  for (const name of ['d', 'e', 'f']) await outcome(world, lists.join(name, ['a']));
  for (const name of restarted) world.crash(name, 'host');
  world.network.partition(['c', ...restarted]);
  for (const name of restarted) void lists.join(name, ['c', 'd']);
  await world.run(15_000);
  expect(await outcome(world, lists.send('d', 'eggs'))).toBe('delivered');
  expect(await outcome(world, lists.send('c', 'tea'))).toBe('GMS_NO_QUORUM');
});

test('a member of a pair that has accepted a third member creates no second group', async () => {
  const lists = new Lists(['a', 'b', 'c', 'd']);
  const { world } = lists;
  await lists.form(['a', 'b']);
  // b is cut off after its vote for the view with c, and before it learns that this view is decided.
  world.node('a').on('view', ({ view }) => view.id === 3 && world.network.partition(['b']));
  for (const name of ['c', 'd']) await outcome(world, lists.join(name, ['a']));
  expect(world.node('b').view?.members).toHaveLength(2);
  world.crash('a', 'host');
  world.network.partition(['a', 'b']);
  void lists.join('a', ['b']);
  await world.run(15_000);
  expect(await outcome(world, lists.send('c', 'eggs'))).toBe('delivered');
  expect(await outcome(world, lists.send('b', 'tea'))).toBe('GMS_NO_QUORUM');
});

/** Two of three members crash. The first restarts without seeds, and the other at a new address. */
async function withBlockedSurvivor(): Promise<Lists> {
  const lists = new Lists(['a', 'b', 'c', 'new b']);
  const { world } = lists;
  await lists.form(['a', 'b', 'c']);
  for (const name of ['a', 'b']) world.crash(name, 'host');
  await world.run(5_000);
  void lists.join('a', []);
  void lists.join('new b', ['a']);
  await world.run(20_000);
  expect(await outcome(world, lists.send('a', 'eggs'))).toBe('GMS_NOT_JOINED');
  return lists;
}

test('a restarted majority waits for the survivor, and gets its state after down()', async () => {
  const lists = await withBlockedSurvivor();
  (lists.world.node('c') as LocalGroup).down(['a', 'b']);
  await lists.untilWhole(['a', 'new b', 'c']);
  for (const name of ['a', 'new b', 'c']) expect(lists.process(name).items).toEqual(['milk']);
});

test('a restarted majority keeps waiting while the survivor is unreachable, so that its state is not lost', async () => {
  const lists = await withBlockedSurvivor();
  const { world } = lists;
  world.network.partition(['c']);
  await world.run(30_000);
  expect(await outcome(world, lists.send('a', 'eggs'))).toBe('GMS_NOT_JOINED');
  world.network.heal();
  await world.run(15_000);
  expect(lists.process('c').items).toEqual(['milk']);
});
