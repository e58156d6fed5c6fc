import { scaled } from '@grp/testkit/long';
import { expect, test } from 'vitest';
import { addressOf, groupWorld } from './support/world.ts';

const names = ['ann', 'bob', 'eve', 'joe', 'kim'];

// The sides change their views once or several times, so their view numbers differ.
test.each([
  { split: 'ann | bob eve joe kim', crashed: '' },
  { split: 'ann bob | eve joe kim', crashed: 'joe' },
  { split: 'ann bob eve | joe kim', crashed: 'ann bob' },
  { split: 'ann eve | bob joe | kim', crashed: '' },
])('without a majority rule, all sides of $split continue and become one group again', async ({ split, crashed }) => {
  const sides = split.split(' | ').map((side) => side.split(' '));
  const running = names.filter((name) => !crashed.includes(name));
  for (let seed = 1; seed <= scaled(5); seed++) {
    const world = groupWorld(names, () => ({ quorum: 'none' }), seed);
    const addresses = names.map((name) => addressOf(world, name));
    for (const name of names) void world.node(name).join(addresses, { expect: 1 });
    await world.run(10_000);
    world.network.partition(...sides);
    await world.run(5_000);
    for (const name of names.filter((each) => !running.includes(each))) {
      world.crash(name, 'host');
      await world.run(3_000);
    }
    for (const name of running) expect(world.node(name).post(Buffer.from(name))).toBe(true);
    world.network.heal();
    await world.run(30_000);
    for (const name of running) {
      const { status, view, delivered } = world.node(name);
      expect({ status, size: view?.members.length }).toEqual({ status: 'joined', size: running.length });
      expect(delivered).toEqual(world.node(running[0] as string).delivered);
    }
  }
});
