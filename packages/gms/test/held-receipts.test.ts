// A group that was created without seeds holds its receipts until a running group has had time to find it.
import { expect, test } from 'vitest';
import { Lists } from './support/lists.ts';
import { outcome } from './support/world.ts';

/** All members are in their second process, because in these worlds the first one knows that its address is new. */
function restarted(names: readonly string[]): Lists {
  const lists = new Lists(names);
  for (const name of names) lists.world.crash(name);
  return lists;
}

/** Returns how the multicast ends, and how long that takes. */
async function timedSend(lists: Lists, name: string): Promise<[string | Error, number]> {
  const startedAt = lists.world.now;
  return [await outcome(lists.world, lists.send(name, 'eggs')), lists.world.now - startedAt];
}

test.each([0, 3_000, 40_000])('a first member that restarts after %i ms gets no void receipt', async (pauseMs) => {
  const lists = new Lists(['a', 'b', 'c']);
  const { world } = lists;
  await lists.form(world.names);
  world.crash('a', 'host');
  await world.run(pauseMs);
  await outcome(world, lists.join('a', []));
  expect(await outcome(world, lists.send('a', 'eggs'))).toBe('GMS_OUTCOME_UNKNOWN');

  // The running group holds nothing.
  await lists.untilWhole();
  expect(await timedSend(lists, 'a')).toEqual(['delivered', expect.toSatisfy((ms: number) => ms < 500)]);
});

test('a new group delivers immediately, and all its members get their receipts after three seconds', async () => {
  const lists = restarted(['a', 'b']);
  const { world } = lists;
  await outcome(world, Promise.all([lists.join('a', []), lists.join('b', ['a'])]));
  const results: string[] = [];
  for (const name of world.names) void lists.send(name, name).then((result) => results.push(result));
  await world.run(2_900 - world.now);
  expect([lists.process('b').items, results]).toEqual([['a', 'b'], []]);
  await world.run(1_000);
  expect(results).toEqual(['delivered', 'delivered']);
});

test('a group that was created after a search holds no receipts', async () => {
  const lists = restarted(['a', 'b']);
  const { world } = lists;
  await outcome(world, Promise.all(world.names.map((name) => lists.join(name, world.names, { expect: 1 }))));
  expect(await timedSend(lists, 'a')).toEqual(['delivered', expect.toSatisfy((ms: number) => ms < 500)]);
});

test('a leave waits for held receipts', async () => {
  const lists = restarted(['a']);
  const { world } = lists;
  await outcome(world, lists.join('a', []));
  const [result] = (await outcome(world, Promise.all([lists.send('a', 'eggs'), world.node('a').leave()]))) as unknown[];
  expect(result).toBe('delivered');
});

test('a member that has not called multicast leaves a new group immediately', async () => {
  const lists = restarted(['a']);
  const { world } = lists;
  await outcome(world, lists.join('a', []));
  await outcome(world, world.node('a').leave());
  expect(world.now).toBeLessThan(500);
});
