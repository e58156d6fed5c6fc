// A member that has lost its majority continues as a new group only if its old group cannot still be running.
import type { NodeId } from '@grp/core';
import { describe, expect, test } from 'vitest';
import type { LocalGroup } from '../src/index.ts';
import { Lists } from './support/lists.ts';
import { crashNoticed, wholeRing } from './support/small.ts';
import { addressOf, groupWorld, outcome } from './support/world.ts';

/** Forms a group as the guide recommends for production. `restart` starts a member again in the same way. */
async function production(names: readonly string[]) {
  const lists = new Lists(names);
  const options = { expect: Math.floor(names.length / 2) + 1 };
  await lists.form(names, options);
  const restart = (name: string) => lists.join(name, names, options);
  const itemsOf = (members: readonly string[]) => members.map((name) => lists.process(name).items.join());
  return { lists, world: lists.world, restart, itemsOf };
}

describe('a member that was cut off', () => {
  test.each(['leave', 'crash'])('does not replace the group whose members restart after a %s', async (how) => {
    const { lists, world, restart, itemsOf } = await production(['a', 'b', 'c']);
    const stop = async (name: string): Promise<void> => {
      if (how === 'leave') await outcome(world, world.node(name).leave());
      world.crash(name);
    };
    world.network.partition(['b']);
    await world.run(3_000);
    await stop('a');
    void restart('a');
    await lists.untilWhole(['a', 'c']);
    expect(await outcome(world, lists.send('a', 'tea'))).toBe('delivered');

    await stop('c');
    world.network.heal();
    void restart('c');
    await lists.untilWhole();
    expect(itemsOf(world.names)).toEqual(['milk,tea', 'milk,tea', 'milk,tea']);
  });

  test('does not recover when it finds the lost members in a group with messages', async () => {
    const { lists, world, restart, itemsOf } = await production(['a', 'b', 'c']);
    const foundingIds = new Set<string | undefined>();
    world.node('b').on('view', () => foundingIds.add(world.node('b').foundingId));
    world.network.partition(['b']);
    await world.run(3_000);
    // Each crash makes the other one recover, so the group that b meets has another lineage.
    for (const name of ['a', 'c']) {
      world.crash(name);
      void restart(name);
      await lists.untilWhole(['a', 'c']);
    }
    await outcome(world, lists.send('a', 'tea'));

    world.network.heal();
    await lists.untilWhole();
    expect([...foundingIds]).toEqual([world.node('a').foundingId]);
    expect(itemsOf(['b'])).toEqual(['milk,tea']);
  });

  test('does not count a member that came back and has since joined the running group', async () => {
    const { lists, world, restart, itemsOf } = await production(['a', 'b', 'c']);
    const isolate = (name: string): void => {
      world.network.heal();
      world.network.partition([name]);
    };
    // The restarted member reaches only b at first.
    const restartNextToB = async (name: string, other: string): Promise<void> => {
      await outcome(world, world.node(name).leave());
      world.crash(name);
      isolate(other);
      void restart(name);
      await world.run(5_000);
    };
    isolate('b');
    await world.run(3_000);
    await restartNextToB('a', 'c');
    isolate('b');
    await lists.untilWhole(['a', 'c']);
    await world.run(10_000);
    expect(await outcome(world, lists.send('a', 'tea'))).toBe('delivered');

    await restartNextToB('c', 'a');
    expect(world.node('b').trouble).toMatch(/^1 of 3 members do not respond \(a\)/);
    world.network.heal();
    await lists.untilWhole();
    expect(itemsOf(world.names)).toEqual(['milk,tea', 'milk,tea', 'milk,tea']);
  });

  test('accepts its exclusion from a member that it has never known', async () => {
    const lists = new Lists(['a', 'b', 'c', 'd', 'e']);
    const { world } = lists;
    await lists.form(['a', 'b', 'c'], { expect: 1 });
    world.node('b').on('yielded', () => expect.unreachable());
    world.network.partition(['b']);
    await world.run(3_000);
    for (const name of ['d', 'e']) await outcome(world, lists.join(name, ['a']));
    for (const name of ['a', 'c']) {
      await outcome(world, world.node(name).leave());
      world.crash(name);
    }
    await outcome(world, lists.send('d', 'tea'));

    world.network.heal();
    await lists.untilWhole(['b', 'd', 'e']);
    expect(lists.process('b')).toMatchObject({ items: ['milk', 'tea'], errors: [] });
  });

  test('keeps its place if the others have not continued without it', async () => {
    const { lists, world } = await production(['a', 'b', 'c']);
    world.network.partition(['a'], ['b'], ['c']);
    await world.run(3_000);
    world.network.partition(['c']);
    await lists.untilWhole(['a', 'b']);
    expect([lists.process('a').exclusions, lists.process('b').exclusions]).toEqual([0, 0]);
  });
});

describe('after a crash of the majority', () => {
  /** Of five members, c and d have come back, and e has not. */
  async function withMissingMember() {
    const group = await production(['a', 'b', 'c', 'd', 'e']);
    for (const name of ['c', 'd', 'e']) group.world.crash(name, 'host');
    for (const name of ['c', 'd']) void group.restart(name);
    await group.world.run(20_000);
    return group;
  }

  test('the survivors wait for the last member, name it, and continue when it is back', async () => {
    const { lists, world, restart, itemsOf } = await withMissingMember();
    for (const name of ['a', 'b']) {
      expect(world.node(name).trouble).toMatch(/^1 of 5 members do not respond \(e\).*group\.down\(\)$/);
    }
    void restart('e');
    await lists.untilWhole();
    expect(new Set(itemsOf(world.names))).toEqual(new Set(['milk']));
  });

  test.each(['a', 'b'])('the group continues when %s declares the last member dead', async (survivor) => {
    const { lists, world, itemsOf } = await withMissingMember();
    (world.node(survivor) as LocalGroup).down(['e']);
    await lists.untilWhole(['a', 'b', 'c', 'd']);
    expect(new Set(itemsOf(['a', 'b', 'c', 'd']))).toEqual(new Set(['milk']));
  });

  test('a request to join that may have been queued for long starts no recovery until its sender confirms it', () => {
    const ring = wholeRing(2);
    const member = { ...ring.peer('n1').member, id: 'n1#2' as NodeId };
    crashNoticed(ring, 'n1');
    ring.runFor(500);
    const join = {
      kind: 'join',
      member,
      nextRequest: 1,
      group: 'test',
      delivery: 'agreed',
      isForwarded: false,
    } as const;
    ring.send('n2', { type: 'message', from: member.address, message: { ...join, lineage: 0, epoch: 0 } });
    ring.runFor(500);
    expect(ring.peer('n2').machine.status).toBe('blocked');

    ring.start('n1', ['n2']);
    expect(ring.runUntil(() => ring.isWhole(), 1_000)).toBe(true);
  });

  test('members with unique names come back on other hosts', async () => {
    const lists = new Lists(['a', 'b', 'c', 'b2', 'c2'], (host) => ({ name: host.charAt(0), hasUniqueNames: true }));
    await lists.form(['a', 'b', 'c'], { expect: 2, nodes: 3 });
    for (const name of ['b', 'c']) lists.world.crash(name, 'host');
    for (const name of ['b2', 'c2']) void lists.join(name, ['a'], { expect: 2, nodes: 3 });
    await lists.untilWhole(['a', 'b2', 'c2']);
    expect(lists.process('c2').items).toEqual(['milk']);
  });

  test('a first member that has created an empty group has come back', async () => {
    const world = groupWorld(['a', 'b']);
    void world.node('a').join();
    await outcome(world, world.node('b').join([addressOf(world, 'a')]));
    await world.run(2_000);
    world.crash('a');
    world.restart('a');
    void world.node('a').join();
    await world.run(4_000);
    expect(world.node('a').view?.members.map(({ name }) => name)).toEqual(['b', 'a']);
  });

  test('the survivor of a pair keeps its state if the first member has restarted behind a partition', async () => {
    const lists = new Lists(['a', 'b']);
    const { world } = lists;
    await lists.form(world.names);
    world.network.partition(['b']);
    world.crash('a', 'host');
    await outcome(world, lists.join('a', []));
    await outcome(world, lists.send('a', 'eggs'));
    await world.run(15_000);
    world.network.heal();
    await lists.untilWhole();
    expect(lists.process('a').items).toEqual(['milk']);
  });

  test('the setting recoverMs is refused', () => {
    const config = { recoverMs: 5_000 } as never;
    expect(() => groupWorld(['a'], () => ({ config }))).toThrow('recoverMs');
  });
});
