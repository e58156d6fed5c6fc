// A member that could not decode a message gives its state only if no other member has a complete one.
import { expect, test } from 'vitest';
import type { GroupOptions } from '../src/index.ts';
import { Lists } from './support/lists.ts';
import { outcome } from './support/world.ts';

/** The codec of an old release, which rejects the items that a new one sends. */
const oldCodec = {
  encode: (bytes: Uint8Array) => bytes,
  decode(bytes: Uint8Array): Uint8Array {
    if (new TextDecoder().decode(bytes).includes(':')) throw new Error('unknown field');
    return bytes;
  },
};

/** The members in `old` run the old release. */
function listsOf(names: string, old: string): Lists {
  return new Lists(names.split(''), (name) => (old.includes(name) ? { codec: oldCodec } : {}) as GroupOptions);
}

/** Lets x, y and z join a, b and c after `eggs:12`, at intervals of `gapMs`. Returns their lists. */
async function listsOfNewMembers(old: string, gapMs: number): Promise<string[]> {
  const lists = listsOf('abcxyz', old);
  await lists.form(['a', 'b', 'c']);
  await outcome(lists.world, lists.send('a', 'eggs:12'));
  for (const name of 'xyz') {
    void lists.join(name, ['a']);
    await lists.world.run(gapMs);
  }
  await lists.world.runUntil(() => lists.isWhole(), { withinMs: 4_000 });
  return ['x', 'y', 'z'].map((name) => lists.process(name).items.join());
}

test.each(['bc', 'ac', 'ab', ''])('new members get the message that "%s" have skipped', async (old) => {
  expect(await listsOfNewMembers(old, 0)).toEqual(Array(3).fill('milk,eggs:12'));
});

test.each([0, 300])('a message that nobody can decode blocks no joins that are %i ms apart', async (gapMs) => {
  expect(await listsOfNewMembers('abc', gapMs)).toEqual(Array(3).fill('milk'));
});

test('a member that has restored a complete state gives it to others again', async () => {
  const lists = listsOf('abcx', 'bc');
  const { world } = lists;
  await lists.form(['a', 'b', 'c']);
  await outcome(world, lists.send('a', 'eggs:12'));
  world.pause('b');
  await world.run(2_000);
  world.resume('b');
  await lists.untilWhole(['a', 'b', 'c']);
  await outcome(world, world.node('a').leave());
  await outcome(world, lists.join('x', ['c']));
  expect(lists.process('x').items).toEqual(['milk', 'eggs:12']);
});

test.each([
  ['a', 'milk,eggs:12'],
  ['ab', 'milk'],
])('after a crash of the majority, the survivors a and b, of which "%s" skipped, have %s', async (old, items) => {
  const lists = listsOf('abcd', old);
  const { world } = lists;
  await lists.form(world.names, { expect: 1 });
  await outcome(world, lists.send('c', 'eggs:12'));
  for (const name of 'cd') world.crash(name, 'host');
  for (const name of 'cd') void lists.join(name, world.names, { expect: 1 });
  await lists.untilWhole();
  expect(world.names.map((name) => lists.process(name).items.join())).toEqual(Array(4).fill(items));
});

test('a recovery passes over all survivors that have skipped a message', async () => {
  const lists = listsOf('abcdef', 'ab');
  const { world } = lists;
  await lists.form(world.names, { expect: 1 });
  await outcome(world, lists.send('c', 'eggs:12'));
  for (const name of 'def') world.crash(name, 'host');
  for (const name of 'def') void lists.join(name, world.names, { expect: 1 });
  await lists.untilWhole();
  expect(world.names.map((name) => lists.process(name).items.join())).toEqual(Array(6).fill('milk,eggs:12'));
});
