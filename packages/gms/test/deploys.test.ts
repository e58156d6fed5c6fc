import { sleep } from '@grp/core/internal';
import { describe, expect, expectTypeOf, test } from 'vitest';
import type { LocalGroup, OpenedGroup } from '../src/index.ts';
import { Lists } from './support/lists.ts';
import { Service } from './support/service.ts';
import { outcome } from './support/world.ts';

const tea = Uint8Array.of(1);

describe('a leave whose time is over', () => {
  test.each([
    ['a', 'x'],
    ['a b c', 'x y z'],
    ['a sender', 'x'],
  ])('hands the state of %s over to %s, whose restore is slow', async (before, after) => {
    const [leavers, successors] = [before.split(' '), after.split(' ')];
    const lists = new Lists([...leavers, ...successors], (name) => (name === 'sender' ? { state: undefined } : {}));
    const { world } = lists;
    await lists.form(leavers);
    for (const name of successors) {
      void lists.join(name, ['a']);
      lists.process(name).onRestore = () => sleep(world.host(name).clock, 9_000);
    }
    await world.run(1_000);

    const leave = (name: string) =>
      world
        .node(name)
        .leave()
        .then(() => world.crash(name));
    await outcome(world, Promise.all(leavers.map(leave)));
    await lists.untilWhole(successors);
    await outcome(world, lists.send('x', 'tea'));
    expect(lists.process('x').items).toEqual(['milk', 'tea']);
  });

  test.each([
    ['timeout', {}, 5_300],
    ['aborted signal', { signal: AbortSignal.abort() }, 300],
  ])('after its %s reports posted messages, and does not block the other member', async (_, options, withinMs) => {
    const service = new Service(['a', 'b']);
    const { world } = service;
    await service.result(Promise.all(world.names.map((name) => world.node(name).join(world.names, { expect: 2 }))));
    world.node('b').post(tea); // the group opens only after `openDelayMs`

    const began = world.now;
    await service.result(world.node('b').leave(options));
    expect(world.now - began).toBeLessThan(withinMs);
    expect([service.problems, world.node('a').view?.members.length]).toEqual([['b GMS_UNSENT'], 1]);
  });
});

test.each(['agreed', 'safe'] as const)('%s: a leave reports nothing if its messages arrive', async (delivery) => {
  const service = new Service(['a', 'b', 'c'], { member: () => ({ delivery }) });
  await service.form();
  for (const name of ['b', 'a', 'c']) {
    service.world.node(name).post(tea);
    await service.result(service.world.node(name).leave());
  }
  expect([service.problems, service.world.node('c').delivered.sequence]).toEqual([[], 3]);
});

describe('down()', () => {
  test('lets the old instance continue after the new one has crashed in its join', async () => {
    const lists = new Lists(['a', 'bad', 'next']);
    const { world } = lists;
    const a = world.node('a') as LocalGroup;
    await lists.form(['a']);
    void lists.join('bad', ['a']);
    await world.runUntil(() => lists.captures > 0);
    world.crash('bad');
    void lists.join('next', ['a']);
    await world.run(10_000);
    expect(a.trouble).toMatch(/\(bad\).*group\.down\(\)/);

    expect(a.down(['bad', 'unknown'])).toMatchObject([{ id: 'bad#1' }]);
    await lists.untilWhole(['a', 'next']);
    expect(lists.process('next').items).toEqual(['milk']);
  });

  test.each(['a', 'c', 'a b c'])('at %s ends a tie, and the other half rejoins later', async (callers) => {
    const service = new Service(['a', 'b', 'c', 'x', 'y', 'z']);
    const { world } = service;
    await service.form();
    world.network.partition(['x', 'y', 'z']);
    await world.run(4_000);
    await expect(world.node('b').multicast(tea)).rejects.toMatchObject({ hint: expect.stringContaining('down()') });

    for (const name of callers.split(' ')) world.node(name).down(['x', 'y#1', 'z']);
    await world.run(200);
    await service.result(world.node('b').multicast(tea));

    world.network.heal();
    await world.runUntil(() => world.names.every((name) => world.node(name).delivered.sequence === 1));
    expect(service.problems).toEqual(['x excluded', 'y excluded', 'z excluded']);
  });

  test('is not required of a wrapper or a fake', () => {
    expectTypeOf<Omit<LocalGroup, 'down'>>().toExtend<OpenedGroup>();
  });

  test('lets all survivors finish their leave', async () => {
    const service = new Service(['a', 'b', 'x', 'y', 'z']);
    const { world } = service;
    await service.form();
    for (const name of ['x', 'y', 'z']) world.crash(name);
    await world.run(4_000);
    const leaves = Promise.all(['a', 'b'].map((name) => world.node(name).leave()));
    await world.run(100);

    const began = world.now;
    world.node('a').down(['x', 'y', 'z']);
    await service.result(leaves);
    expect(service.problems).toEqual([]);
    expect(world.now - began).toBeLessThan(1_000);
  });

  test('needs a majority of the others, and takes neither a shared name nor the own one', async () => {
    const service = new Service(['a', 'b', 'c'], { member: (name) => (name === 'a' ? {} : { name: 'worker' }) });
    const { world } = service;
    const a = world.node('a');
    await service.form();
    world.network.partition(['a']);

    expect(() => a.down(['a'])).toThrow('other members than this one');
    expect(a.down(['worker', 'b#1'])).toHaveLength(1);
    await world.run(15_000);
    expect(a.status).toBe('blocked');
  });
});

test.each([
  ['leave', 2],
  ['close', 3],
] as const)('after %s(), a new group at that address leaves the old one with %i members', async (end, count) => {
  const service = new Service(['a', 'b', 'c']);
  const { world } = service;
  await service.form(world.names, { expect: 1 });
  await service.result(world.node('c')[end]());
  world.crash('c');
  await world.run(20_000);

  world.restart('c');
  await service.form(['c'], { expect: 1 });
  await world.run(10_000);
  expect(world.node('b').view?.members).toHaveLength(count);
});

test('a donor ends the capture that the new member has given up', async () => {
  const counts = { begun: 0, ended: 0 };
  const state = {
    async *capture() {
      try {
        if (++counts.begun === 2) await sleep(service.world.host('a').clock, 6_000);
        yield new Uint8Array(200_000);
      } finally {
        counts.ended++;
      }
    },
    async restore() {},
  };
  const service: Service = new Service(['a', 'b', 'c'], { member: () => ({ state }) });
  await service.form();
  expect(counts).toEqual({ begun: 3, ended: 3 });
});
