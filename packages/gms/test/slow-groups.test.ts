import type { Address } from '@grp/core';
import { expect, test } from 'vitest';
import { Ring } from './support/ring.ts';
import { wholeRing } from './support/small.ts';
import { groupWorld, joinAll } from './support/world.ts';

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

test('a view change ends although a round trip takes longer than flushTimeoutMs', async () => {
  const world = groupWorld(['a', 'b', 'c', 'd', 'e'], () => ({ config: { flushTimeoutMs: 300 } }));
  await joinAll(world);
  world.network.set({ delay: 400 });
  void world.node('e').leave({ timeoutMs: 60_000 });
  await world.run(10_000);
  expect([world.node('a').status, world.node('a').view?.members.length]).toEqual(['joined', 4]);
});

test('a transfer starts again if the link to the donor is reset', () => {
  const ring = wholeRing(1, { config: { stateChunkBytes: 1_024, stateWindowBytes: 2_048 } });
  for (let count = 0; count < 1_000; count++) ring.post('n1');
  ring.runFor(100);

  let chunkCount = 0;
  ring.loses = (_, { kind }) => kind === 'state-chunk' && ++chunkCount === 3;
  ring.start('n2', ['n1']);
  ring.runUntil(() => chunkCount >= 3, 1_000);
  ring.tell('n2', { type: 'reset', peer: 'n1' as Address });
  ring.runFor(1_000);
  expect(ring.peer('n2').state).toEqual(ring.peer('n1').state);
});
