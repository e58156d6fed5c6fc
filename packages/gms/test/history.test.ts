import { describe, expect, test } from 'vitest';
import { chooseFounder } from '../src/views/history.ts';
import { Lists } from './support/lists.ts';

describe('an excluded member whose group crashes', () => {
  /** c has learned of its exclusion, and a and b are down. */
  async function withSurvivor(moment: 'asks to join' | 'receives the state'): Promise<Lists> {
    const lists = new Lists(['a', 'b', 'c']);
    const { world } = lists;
    await lists.form(world.names, { expect: 2 });
    world.network.partition(['c']);
    await lists.untilWhole(['a', 'b']);
    world.network.heal();

    const { captures } = lists;
    await world.runUntil(() =>
      moment === 'asks to join' ? lists.process('c').exclusions > 0 : lists.captures > captures,
    );
    for (const name of ['a', 'b']) world.crash(name);
    return lists;
  }

  test.each(['asks to join', 'receives the state'] as const)('while it %s creates the next group', async (moment) => {
    const lists = await withSurvivor(moment);
    for (const name of ['a', 'b']) void lists.join(name, lists.world.names, { expect: 2 });
    await lists.untilWhole();
    expect(lists.process('a')).toMatchObject({ items: ['milk'], exclusions: 0 });
    expect(lists.world.node('a').delivered.sequence).toBe(1);
  });

  // Seed 981 of the second faults during an exclusion.
  test('comes before the members of a new group that has yielded to it', async () => {
    const lists = await withSurvivor('receives the state');
    lists.world.network.partition(['c']);
    await lists.world.run(1_000);
    for (const name of ['a', 'b']) void lists.join(name, ['a'], { expect: 1 });
    await lists.untilWhole(['a', 'b']);
    for (const name of ['a', 'b']) void lists.send(name, 'hello');
    await lists.world.run(500);
    lists.world.network.heal();
    await lists.untilWhole();
    expect(lists.process('a').items).toEqual(['milk']);
  });

  test('does not give up its state for a group that the restarted nodes have just created', async () => {
    const lists = await withSurvivor('asks to join');
    lists.world.network.partition(['c']);
    for (const name of ['a', 'b']) void lists.join(name, ['a'], { expect: 1 });
    await lists.untilWhole(['a', 'b']);
    void lists.send('a', 'hello');
    lists.world.network.heal();
    await lists.untilWhole();
    expect(lists.process('a')).toMatchObject({ items: ['milk'], exclusions: 1 });
  });
});

test('of several nodes with a state, the one with the newest view creates the group', () => {
  const others = [
    { name: 'b', position: { view: 3, sequence: 9 } },
    { name: 'c', position: { view: 4, sequence: 7 } },
    { name: 'd', position: { view: 4, sequence: 8 } },
    { name: 'e', position: { view: 9, sequence: 0 } },
  ];
  expect(chooseFounder({ name: 'a', position: undefined }, others)).toBe('d');
});

test('two groups that were created at the same moment become one', async () => {
  const lists = new Lists(['a', 'b']);
  lists.world.network.partition(['a']);
  for (const name of ['a', 'b']) void lists.join(name, ['a', 'b'], { expect: 1 });
  await lists.untilWhole(['a']);
  lists.world.network.heal();
  await lists.world.run(10_000);
  expect(lists.isWhole()).toBe(true);
});

describe('without a majority rule', () => {
  /** Three members send `tea`, and meet a single one that has the newer view. Returns the items of each. */
  async function meetNewerView(names: readonly string[], least: number | undefined): Promise<string[]> {
    const lists = new Lists(names, () => ({ quorum: 'none' }));
    const { world } = lists;
    await lists.form(names, { expect: least });
    world.network.partition(names.slice(0, 3));
    await lists.untilWhole(names.slice(3));
    void world.node('e').leave();
    await lists.untilWhole(names.slice(3, 4));
    void lists.send('a', 'tea');
    await world.run(500);

    world.network.heal();
    await lists.untilWhole(names.slice(0, 4));
    return names.slice(0, 4).map((name) => lists.process(name).items.join());
  }

  test.each([1, undefined])('the larger side wins over one with more view changes (expect: %s)', async (least) => {
    expect(new Set(await meetNewerView(['a', 'b', 'c', 'd', 'e'], least))).toEqual(new Set(['milk,tea']));
  });

  test.each(['a old c d e', 'a b c old e'])('one side yields beside an older member: %s', async (names) => {
    expect([...new Set(await meetNewerView(names.split(' '), 1))]).toEqual([expect.stringMatching(/^milk/)]);
  });

  test('a member that hears nobody for a while does not exclude all others', async () => {
    const lists = new Lists(['a', 'b', 'c'], () => ({ quorum: 'none' }));
    const { world } = lists;
    await lists.form(world.names, { expect: 1 });
    for (const from of ['a', 'b']) world.network.cut({ from, to: 'c' });
    void lists.send('a', 'tea');
    await lists.untilWhole(['c']);
    world.network.heal();
    await lists.untilWhole();
    expect(lists.process('c').items).toEqual(['milk', 'tea']);
  });
});

test('a message that waits when the majority is lost has an unknown outcome, and a later one is never sent', async () => {
  const lists = new Lists(['a', 'b', 'c']);
  await lists.form(lists.world.names);
  lists.world.network.partition(['c']);
  const pending = lists.send('c', 'tea');
  await lists.world.run(3_000);
  expect([await pending, await lists.send('c', 'jam')]).toEqual(['GMS_OUTCOME_UNKNOWN', 'GMS_NO_QUORUM']);

  lists.world.network.heal();
  await lists.world.run(10_000);
  expect(lists.process('a').items).toEqual(['milk', 'tea']);
});

test('a member that joined during a slow lookup continues the group after a crash of the majority', async () => {
  const lists = new Lists(['a', 'b', 'c']);
  await lists.form(['a', 'b'], { expect: 2 });
  void lists.join('c', ['a', 'slow'], { expect: 2 });
  await lists.untilWhole();
  for (const name of ['a', 'b']) lists.world.crash(name);
  for (const name of ['a', 'b']) void lists.join(name, lists.world.names, { expect: 2 });
  await lists.untilWhole();
  expect(lists.process('a')).toMatchObject({ items: ['milk'], exclusions: 0 });
});
