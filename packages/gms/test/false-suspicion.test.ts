import { expect, test } from 'vitest';
import { judge, logs, wholeRing } from './support/small.ts';

// Only a majority of the last view can install the next one, so a wrong suspicion never creates two leaders.
test.each([1, 2, 3, 4, 5, 6])('one member suspects the living leader (seed %i)', (seed) => {
  const ring = wholeRing(5, { seed });
  const { id } = ring.peer('n1').member;
  for (let round = 0; round < 5; round++) {
    for (const name of ring.peers.keys()) ring.post(name);
    if (round === 2) ring.send('n2', { type: 'suspect', member: id });
    ring.runFor(2);
  }
  ring.later(200, () => ring.send('n2', { type: 'trust', member: id }));
  ring.runFor(300);
  expect(ring.runUntil(() => ring.isWhole() && ring.peers.size === 5, 10_000)).toBe(true);
  expect(logs(ring).size).toBe(1);
  expect(judge(ring)).toEqual([]);
});

test('in a partition the majority continues, and the minority is blocked until the network heals', () => {
  const ring = wholeRing(5, { seed: 9 });
  const ids = new Map([...ring.peers.values()].map(({ name, member }) => [name, member.id]));
  const sides = [
    ['n1', 'n2'],
    ['n3', 'n4', 'n5'],
  ] as const;
  ring.cut(...sides);
  for (const [side, other] of [sides, [...sides].toReversed()] as const) {
    for (const name of side ?? []) {
      for (const peer of other ?? []) ring.send(name, { type: 'suspect', member: ids.get(peer) as never });
    }
  }
  expect(ring.runUntil(() => ring.peer('n3').machine.view?.members.length === 3, 5_000)).toBe(true);
  for (const name of sides[0]) {
    expect(ring.peer(name).machine.status).toBe('blocked');
    expect(ring.peer(name).machine.isMinority).toBe(true);
  }
  for (const name of sides[1]) ring.post(name);
  ring.runFor(500);
  ring.heal();
  for (const id of ids.values()) ring.trustEverywhere(id);
  expect(ring.runUntil(() => ring.isWhole() && ring.peers.size === 5, 10_000)).toBe(true);
  expect(judge(ring)).toEqual([]);
});
