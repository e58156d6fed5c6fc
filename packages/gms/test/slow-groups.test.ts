import { expect, test } from 'vitest';
import { Lists } from './support/lists.ts';
import { addressOf, Ring } from './support/ring.ts';
import { wholeRing } from './support/small.ts';

test('a candidate does not flood a slow leader through the other members', () => {
  const ring = new Ring({ seed: 1 });
  const names = Array.from({ length: 12 }, (_, index) => `n${index}:1`);
  const founding = { expect: 1, nodes: 13 };
  for (const name of names) ring.start(name, ['n0:1'], founding);
  ring.runFor(3_000);

  let requestCount = 0;
  ring.loses = (to, { kind }) => to === 'n0:1' && kind === 'join' && ++requestCount > 0;
  ring.start('new:1', names, founding);
  ring.runFor(3_000);
  expect(requestCount).toBeGreaterThan(10);
  expect(requestCount).toBeLessThan(50);
});

test('a view change ends although each round takes longer than flushTimeoutMs', () => {
  const ring = wholeRing(4);
  const begunAt = new Map<number, number>();
  ring.loses = (to, message) => {
    if (message.kind !== 'propose' || to !== 'n4') return false;
    const { round } = message.ballot;
    if (!begunAt.has(round)) begunAt.set(round, ring.now);
    return ring.now - (begunAt.get(round) ?? 0) < 2_500;
  };
  ring.send('n3', { type: 'leave' });
  ring.runFor(9_000);
  expect(
    ring
      .peer('n1')
      .machine.view?.members.map(({ name }) => name)
      .toSorted(),
  ).toEqual(['n1', 'n2', 'n4']);
});

// Seed 737 of the second faults during a join.
test('a node can send after a paused leader has added it, although it had a group of its own meanwhile', async () => {
  const lists = new Lists(['a', 'b', 'c']);
  const { world } = lists;
  await lists.form(['a', 'b'], { expect: 1 });
  void lists.join('c', ['a', 'b'], { expect: 1 });
  await world.runUntil(() => world.node('a').status === 'blocked');
  for (const name of ['a', 'b']) world.pause(name);
  await lists.untilWhole(['c']);
  void lists.send('c', 'lost');
  await world.run(1_500);

  for (const name of ['a', 'b']) world.resume(name);
  await lists.untilWhole();
  void lists.send('c', 'tea');
  await world.run(1_000);
  expect(lists.process('a').items).toEqual(['milk', 'tea']);
});

test('a transfer starts again if the link to the donor is reset', () => {
  const ring = wholeRing(1, { config: { stateChunkBytes: 1_024, stateWindowBytes: 2_048 } });
  for (let count = 0; count < 1_000; count++) ring.post('n1');
  ring.runFor(100);

  let chunkCount = 0;
  ring.loses = (_, { kind }) => kind === 'state-chunk' && ++chunkCount === 3;
  ring.start('n2', ['n1']);
  ring.runUntil(() => chunkCount >= 3, 1_000);
  ring.send('n2', { type: 'reset', peer: addressOf('n1') });
  ring.runFor(1_000);
  expect(ring.peer('n2').state).toEqual(ring.peer('n1').state);
});
