import { expect, test } from 'vitest';
import { judge, wholeRing } from './support/small.ts';

// Every member keeps each message until all members have it, so that another member can ask for a missing one.
test('a member gets the messages that a reset link has lost', () => {
  const ring = wholeRing(4, { seed: 6 });
  for (let round = 0; round < 20; round++) {
    for (const name of ring.peers.keys()) ring.post(name);
    ring.runFor(1);
    ring.resetLinks('n1', 'n3');
  }
  expect(ring.runUntil(() => ring.isWhole() && ring.peer('n3').state.length === 80, 10_000)).toBe(true);
  expect(judge(ring)).toEqual([]);
});

test('all members free the messages that everybody has', () => {
  const ring = wholeRing(4, { seed: 7 });
  for (let round = 0; round < 200; round++) for (const name of ring.peers.keys()) ring.post(name);
  ring.runFor(3_000);
  for (const { machine } of ring.peers.values()) {
    expect(machine.queues).toEqual({ rowBytes: 0, ownBytes: 0, earlyBytes: 0 });
  }
});
