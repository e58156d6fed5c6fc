import { expect, test } from 'vitest';
import { judge, logs, wholeRing } from './support/small.ts';

// Any member can start the flush again with a higher ballot. It adopts what the crashed proposer may have decided.
test('the group continues if the proposer of a flush crashes at any of its sends', () => {
  for (let sends = 1; sends <= 24; sends++) {
    const ring = wholeRing(7, { seed: sends });
    for (let round = 0; round < 3; round++) for (const name of ring.peers.keys()) ring.post(name);
    const first = ring.peer('n1').member.id;
    const second = ring.peer('n2').member.id;
    let left = sends;
    ring.crashAt = (name, effect) => {
      const kinds = ['propose', 'sync', 'install', 'ordered'];
      const isFlush = effect.type === 'send' && kinds.includes(effect.message.kind);
      if (name !== 'n2' || ring.peers.has('n1') || !isFlush || --left > 0) return false;
      ring.later(0, () => ring.suspectEverywhere(second, 30));
      return true;
    };
    ring.crash('n1');
    ring.suspectEverywhere(first, 30);
    ring.runFor(200);
    expect(ring.runUntil(() => ring.isWhole(), 10_000)).toBe(true);
    expect(logs(ring).size).toBe(1);
    expect(judge(ring)).toEqual([]);
  }
});
