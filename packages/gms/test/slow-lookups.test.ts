import type { Address } from '@grp/core';
import { sleep } from '@grp/core/internal';
import { expect, test } from 'vitest';
import { addressOf, groupWorld } from './support/world.ts';

/** a has a group. The name `slow` is a after 3 seconds, and the name server is silent about `silent`. */
async function withNames() {
  const world = groupWorld(['a', 'b'], undefined, 1, undefined, undefined, (clock) => async (seeds) => {
    if (seeds.includes('silent')) await sleep(clock, 5_000);
    else if (seeds.includes('slow')) await sleep(clock, 3_000);
    const known = seeds.filter((seed) => seed !== 'silent');
    return { addresses: known.map((seed): Address => (seed === 'slow' ? first : (seed as Address))), failures: [] };
  });
  const first: Address = addressOf(world, 'a');
  void world.node('a').join();
  await world.run(100);
  return { world, b: world.node('b'), first };
}

test.each([{}, { expect: 1 }])('a join through an address does not wait for a silent name server: %o', async (how) => {
  const { world, b, first } = await withNames();
  void b.join(['silent', first], how);
  await world.run(1_000);
  expect(b.view?.members).toHaveLength(2);

  await world.run(10_000);
  expect([b.status, b.view?.members.length]).toEqual(['joined', 2]);
});

test('a member creates no group while the name of a seed is looked up', async () => {
  const { world, b } = await withNames();
  void b.join(['slow', addressOf(world, 'b')], { expect: 1 });
  await world.run(2_900);
  expect(b.view).toBeUndefined();

  await world.run(1_000);
  expect(b.foundingId).toBe(world.node('a').foundingId);
});

test('a member creates the group after the lookup, if no seed responds', async () => {
  const { world, b, first } = await withNames();
  world.crash('a');
  void b.join(['silent', first], { expect: 1, timeoutMs: 60_000 });
  await world.run(12_000);
  expect(b.view?.members).toHaveLength(1);
});
