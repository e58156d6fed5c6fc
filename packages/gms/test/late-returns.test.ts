import type { Address } from '@grp/core';
import { expect, test } from 'vitest';
import { Lists } from './support/lists.ts';
import { Ring } from './support/ring.ts';

const first = '10.0.0.1:7947' as Address;
const second = '10.0.0.2:7947' as Address;

test('without a majority rule, a paused member does not win by counting one that has crashed', async () => {
  const lists = new Lists(['a', 'b', 'c'], () => ({ quorum: 'none' }));
  const { world } = lists;
  await lists.form(world.names);
  world.pause('a');
  world.crash('c', 'host');
  await lists.untilWhole(['b']);
  void lists.send('b', 'tea');
  await world.run(4_000);

  world.resume('a');
  await lists.untilWhole(['a', 'b']);
  expect(lists.process('a').items).toEqual(['milk', 'tea']);
});

test.each([
  [first, second],
  [second, first],
])('two groups become one although both have offered to end (%s is a little older)', (older, newer) => {
  const ring = new Ring({ seed: 1 });
  for (const name of [older, newer]) {
    ring.start(name, [], { expect: 1, nodes: 2 });
    ring.runFor(700);
  }

  // Offers cross, because the speakers always hear of each other at the same moment.
  ring.loses = (_, message) => ring.now < 8_000 && message.kind === 'presence' && message.purpose === 'offer';
  ring.send(older, { type: 'contacts', addresses: [newer] });
  ring.send(newer, { type: 'contacts', addresses: [older] });
  for (let count = 0; count < 10; count++) {
    ring.cut([older], [newer]);
    ring.runFor(1_900);
    ring.heal();
    ring.runFor(300);
  }
  expect(ring.isWhole()).toBe(true);
});

test('a member returns to a leader that always adds it with an outdated request number', () => {
  const ring = new Ring({ seed: 1 });
  for (const name of [first, second]) {
    ring.start(name, [], { expect: 1, nodes: 2 });
    ring.post(name);
    ring.runFor(2_000);
  }

  ring.loses = (_, message) => {
    if (message.kind === 'join') Object.assign(message, { nextRequest: 1 });
    return false;
  };
  ring.send(first, { type: 'contacts', addresses: [second] });
  ring.runFor(10_000);
  expect(ring.isWhole()).toBe(true);
});
