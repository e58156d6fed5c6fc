import { GrpError, type Address } from '@grp/core';
import type { World } from '@grp/sim';
import { describe, expect, test } from 'vitest';
import type { GroupHandle, JoinOptions } from '../src/index.ts';
import { membersNeeded } from '../src/views/opening.ts';
import { compareGroups, type GroupStrength } from '../src/views/history.ts';
import { Ring } from './support/ring.ts';
import { addressOf, groupWorld } from './support/world.ts';

const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);

/** As a node's supervisor starts it: the same way each time. */
function start(world: World<GroupHandle>, name: string, seeds: readonly string[], options: JoinOptions = {}): void {
  const addresses = seeds.map((seed) => addressOf(world, seed));
  void world
    .node(name)
    .join(addresses, { expect: 1, timeoutMs: 3_600_000, ...options })
    .catch(() => {});
}

function isOneGroup(world: World<GroupHandle>, names: readonly string[] = world.names): boolean {
  const groups = names.map((name) => world.node(name));
  const isWhole = groups.every(({ status, view }) => status === 'joined' && view?.members.length === names.length);
  return isWhole && new Set(groups.map(({ foundingId }) => foundingId)).size === 1;
}

describe('founding a group', () => {
  test('of nodes that all name all, exactly one founds the group', async () => {
    const world = groupWorld(['c', 'a', 'b']);
    for (const name of world.names) start(world, name, world.names);
    await world.runUntil(() => isOneGroup(world), { withinMs: 3_000 });
    expect(world.node('b').view?.members[0]?.name).toBe('a');
  });

  test('a node alone founds the group when the nodes that it knows do not respond', async () => {
    const world = groupWorld(['a', 'b', 'c']);
    world.crash('b');
    world.crash('c');
    start(world, 'a', world.names);
    await world.run(4_000);
    expect(world.node('a').trouble).toBe('there is no group yet: 2 known nodes have not responded yet');
    await world.runUntil(() => world.node('a').status === 'joined', { withinMs: 2_000 });
  });

  test('a node that only joins creates no group, however long its seed is silent', async () => {
    const world = groupWorld(['a', 'b']);
    world.crash('b');
    start(world, 'a', ['b'], { joinOnly: true });
    await world.run(60_000);
    expect(world.node('a')).toMatchObject({ status: 'joining', isGroupFound: false });
    expect(world.node('a').trouble).toBe('no member of the group has responded yet');
    world.restart('b');
    start(world, 'b', []);
    await world.runUntil(() => isOneGroup(world), { withinMs: 10_000 });
    expect(world.node('a').view?.members[0]?.name).toBe('b');
  });

  test('nodes that only join count for expect, and are not chosen despite lower names', async () => {
    const world = groupWorld(['a', 'b', 'c']);
    start(world, 'c', [], { expect: 3 });
    for (const name of ['a', 'b']) start(world, name, ['c'], { joinOnly: true });
    await world.runUntil(() => isOneGroup(world), { withinMs: 10_000 });
    expect(world.node('a').view?.members[0]?.name).toBe('c');
  });

  /** As the role starts a node with `--join` and without `--expect`. It may know further nodes, as from swim. */
  function startListing(lists: Readonly<Record<string, string>>, seed = 1, alsoKnown = ''): World<GroupHandle> {
    const world = groupWorld(['a', 'b', 'c', 'd'], undefined, seed);
    for (const name of world.names) {
      const listed = lists[name];
      if (listed === undefined) world.crash(name);
      else {
        const foundWith = listed.split('').map((other) => addressOf(world, other));
        start(world, name, (listed + alsoKnown).split(''), { joinOnly: true, foundWith });
      }
    }
    return world;
  }

  test.each<[string, Record<string, string>]>([
    ['each lists all others', { a: 'bc', b: 'ac', c: 'ab' }],
    ['one of the listed nodes is down', { a: 'bd', b: 'ad' }],
    ['each lists the next', { a: 'b', b: 'c', c: 'd', d: 'a' }],
    ['the lowest name is listed by nobody', { a: 'b', b: 'c', c: 'b' }],
  ])('nodes that list each other create exactly one group: %s', async (_, lists) => {
    for (let seed = 1; seed <= 3; seed++) {
      const world = startListing(lists, seed);
      const names = Object.keys(lists);
      const foundings = new Set<string | undefined>();
      for (const group of names.map((name) => world.node(name))) {
        group.on('view', () => foundings.add(group.foundingId));
      }
      await world.runUntil(() => isOneGroup(world, names), { withinMs: 10_000 });
      expect(foundings.size).toBe(1);
    }
  });

  test.each<[string, Record<string, string>, string]>([
    ['all list a silent node, and know each other', { a: 'd', b: 'd', c: 'd' }, 'abc'],
    ['a chain ends at a silent node', { a: 'b', b: 'c', c: 'd' }, ''],
  ])('nodes that do not list each other create no group: %s', async (_, lists, alsoKnown) => {
    const world = startListing(lists, 1, alsoKnown);
    await world.run(30_000);
    for (const name of Object.keys(lists)) expect(world.node(name).isGroupFound).toBe(false);
  });

  test('with expect nobody sends before so many members are there', async () => {
    const world = groupWorld(['a', 'b', 'c']);
    for (const name of ['a', 'b']) start(world, name, world.names, { expect: 3 });
    await world.run(30_000);
    expect(world.node('a').trouble).toBe('there is no group yet: 2 of 3 nodes are there');
    start(world, 'c', world.names, { expect: 3 });
    await world.runUntil(() => world.node('c').view?.members.length === 3);
    expect(world.node('a').status).toBe('blocked');
    await world.runUntil(() => isOneGroup(world), { withinMs: 10_000 });
    world.crash('b');
    await world.runUntil(() => isOneGroup(world, ['a', 'c']), { withinMs: 10_000 }); // all three are known, so two are enough
  });

  test('of five nodes that expect three, two that are left take no messages', async () => {
    const world = groupWorld(['a', 'b', 'c', 'd', 'e']);
    for (const name of world.names) start(world, name, world.names, { expect: 3 });
    await world.runUntil(() => isOneGroup(world), { withinMs: 15_000 });
    for (const [name, left] of [
      ['e', 4],
      ['d', 3],
      ['c', 2],
    ] as const) {
      world.crash(name);
      await world.runUntil(() => world.node('a').view?.members.length === left, { withinMs: 10_000 });
    }
    const refusal = await world
      .node('a')
      .multicast(bytes('x'))
      .catch((cause: unknown) => cause);
    expect(refusal).toMatchObject({ code: 'GMS_TOO_FEW', kind: 'no-quorum' });
    expect(refusal instanceof GrpError && refusal.message).toContain('2 of the 3 members');
  });
});

describe('two groups of one name', () => {
  test('a first node that was restarted with nothing gives way to the running group, and gets its state', async () => {
    const world = groupWorld(['a', 'b', 'c']);
    start(world, 'a', []);
    for (const name of ['b', 'c']) start(world, name, ['a']);
    await world.runUntil(() => isOneGroup(world));
    world.node('b').post(bytes('kept'));
    await world.runUntil(() => world.node('c').delivered.sequence === 1);
    world.crash('a');
    await world.runUntil(() => isOneGroup(world, ['b', 'c']), { withinMs: 10_000 });
    world.restart('a');
    const events: string[] = [];
    world.node('a').on('yielded', () => events.push(`yielded, ${world.node('a').status}`));
    world.node('a').on('excluded', () => events.push('excluded'));
    start(world, 'a', []);
    await world.runUntil(() => isOneGroup(world), { withinMs: 10_000 });
    expect(events).toEqual(['yielded, excluded', 'excluded']);
    expect(world.node('a').delivered).toEqual(world.node('b').delivered);
    expect(world.node('a').delivered.sequence).toBe(1);
  });

  test.each([
    [1, 1],
    [2, 3],
    [4, 4],
  ])('groups of %i and %i that meet are one group within ten seconds', async (few, many) => {
    const names = ['a', 'b', 'c', 'd', 'e', 'f', 'g', 'h'].slice(0, few + many);
    for (let seed = 1; seed <= 2; seed++) {
      const world = groupWorld(names, undefined, seed);
      const sides = [names.slice(0, few), names.slice(few)];
      world.network.set({ loss: 0.05 });
      world.network.partition(...sides);
      for (const name of names) start(world, name, names);
      await world.runUntil(() => sides.every((side) => isOneGroup(world, side)), { withinMs: 20_000 });
      const larger = world.node(names.at(-1) ?? '').foundingId;
      await world.run(seed * 10_000);
      world.network.heal();
      await world.runUntil(() => isOneGroup(world), { withinMs: 10_000 });
      expect(few === many || world.node('a').foundingId === larger).toBe(true);
    }
  });

  // No detector suspects the members that have gone, because their nodes run.
  test.each([
    ['c', 'runs'],
    ['b', 'runs'],
    ['bc', 'runs'],
    ['c', 'crashes'],
    ['bc', 'crashes'],
  ])('of abc, %s can miss the end of the group, if the other group then %s', (missing, other) => {
    const ring = new Ring({ seed: 1 });
    const weaker = ['a:1', 'b:1', 'c:1'];
    const stronger = ['w:1', 'x:1', 'y:1', 'z:1'] as Address[];
    for (const side of [weaker, stronger]) {
      for (const name of side) {
        ring.start(name, name === side[0] ? [] : side.slice(0, 1), { expect: 1, nodes: 7 });
        ring.runFor(1_000);
      }
    }
    ring.loses = (to, { kind }) => kind === 'excluded' && missing.includes(to.charAt(0));
    ring.send('a:1', { type: 'contacts', addresses: stronger });
    expect(ring.runUntil(() => ring.peer('a:1').machine.status === 'excluded', 5_000)).toBe(true);
    if (other === 'crashes') for (const name of stronger) ring.crash(name);
    ring.runUntil(() => ring.isWhole(), 30_000);
    expect(ring.isWhole() ? 'one group' : ring.statuses()).toBe('one group');
  });

  test('a survivor keeps the state when all others were restarted', async () => {
    const world = groupWorld(['a', 'b', 'c']);
    for (const name of world.names) start(world, name, world.names);
    await world.runUntil(() => isOneGroup(world));
    world.node('a').post(bytes('kept'));
    await world.runUntil(() => world.node('c').delivered.sequence === 1);
    const { orderHash } = world.node('c').delivered;
    for (const name of ['a', 'b']) world.crash(name);
    for (const name of ['a', 'b']) {
      world.restart(name);
      start(world, name, world.names);
    }
    await world.runUntil(() => isOneGroup(world), { withinMs: 15_000 });
    for (const name of world.names) expect(world.node(name).delivered).toEqual({ sequence: 1, orderHash });
  });

  test.each([
    ['has no messages', false],
    ['has sent a message at once', true],
  ])('a blocked survivor keeps its state if the restarted first node %s', async (_, sends) => {
    const world = groupWorld(['a', 'b', 'c']);
    start(world, 'a', []);
    for (const name of ['b', 'c']) start(world, name, ['a'], { joinOnly: true });
    await world.runUntil(() => isOneGroup(world));
    world.crash('a');
    await world.runUntil(() => isOneGroup(world, ['b', 'c']), { withinMs: 10_000 });
    world.node('c').post(bytes('kept'));
    await world.runUntil(() => world.node('c').delivered.sequence === 1);
    const kept = world.node('c').delivered;
    world.crash('b');
    await world.run(8_000);
    world.restart('a');
    start(world, 'a', []);
    await world.runUntil(() => world.node('a').status === 'joined');
    if (sends) world.node('a').post(bytes('hello'));
    await world.run(20_000);
    expect(world.node('c')).toMatchObject({ status: 'blocked', delivered: kept });
    world.restart('b');
    start(world, 'b', ['a'], { joinOnly: true });
    await world.runUntil(() => isOneGroup(world), { withinMs: 15_000 });
    for (const name of world.names) expect(world.node(name).delivered).toEqual(kept);
  });

  test('a member without a majority names the missing members and says what to do', async () => {
    const world = groupWorld(['a', 'b', 'c'], () => ({ hasUniqueNames: true }));
    for (const name of world.names) start(world, name, world.names);
    await world.runUntil(() => isOneGroup(world));
    for (const name of ['a', 'b']) world.crash(name);
    await world.runUntil(() => world.node('c').status === 'blocked', { withinMs: 5_000 });
    expect(world.node('c').trouble).toBe(
      '2 of 3 members do not respond (a, b), and the group needs a majority: ' +
        'repair the network, or start them again with the same names, on any host. ' +
        'If they have ended permanently, a program can pass their names or ids to group.down()',
    );
  });

  test('members that only ever join work in one group with members that may found it', async () => {
    const world = groupWorld(['a', 'b', 'c']);
    const options = { expect: undefined };
    start(world, 'a', [], options);
    start(world, 'b', ['a'], options);
    start(world, 'c', world.names);
    await world.runUntil(() => isOneGroup(world), { withinMs: 5_000 });
    world.crash('a');
    world.restart('a');
    start(world, 'a', world.names);
    await world.runUntil(() => isOneGroup(world), { withinMs: 10_000 });
    expect(
      world
        .node('b')
        .view?.members.map(({ name }) => name)
        .toSorted(),
    ).toEqual(['a', 'b', 'c']);
  });
});

describe('the rules', () => {
  const group: GroupStrength = { state: 'open', size: 2, ageMs: 1_000, lineage: 7 };
  test.each<[string, Partial<GroupStrength>]>([
    ['a group that takes messages beats one that waits for members', { state: 'waiting', size: 9 }],
    ['more members win', { size: 1, ageMs: 9_000 }],
    ['the older founding wins among equals', { ageMs: 999, lineage: 1 }],
    ['the lower id decides in the end', { lineage: 8 }],
  ])('%s', (_, other) => {
    expect(compareGroups(group, { ...group, ...other })).toBeGreaterThan(0);
    expect(compareGroups({ ...group, ...other }, group)).toBeLessThan(0);
  });

  test.each<[string, Partial<GroupStrength>, boolean]>([
    ['has no messages', { history: 'empty' }, true],
    ['has only just begun', { history: 'messages', ageMs: 9_999 }, true],
    ['has worked for some time', { history: 'messages', ageMs: 10_000 }, false],
    ['does not say whether it has messages', {}, false],
  ])('a blocked group with messages, against an open one that %s', (_, other, wins) => {
    const blocked: GroupStrength = { state: 'minority', size: 1, ageMs: 60_000, lineage: 1, history: 'messages' };
    expect(compareGroups(blocked, { ...group, ...other }) > 0).toBe(wins);
    expect(compareGroups({ ...group, ...other }, blocked) < 0).toBe(wins);
  });

  test('a group that continues and one that is founded always have a node in common', () => {
    for (let nodes = 1; nodes <= 12; nodes++) {
      for (let expected = Math.floor(nodes / 2) + 1; expected <= nodes; expected++) {
        expect(membersNeeded(expected, nodes) + expected).toBeGreaterThan(nodes);
      }
    }
  });
});
