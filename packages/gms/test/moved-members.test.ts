import { scaled } from '@grp/testkit/long';
import { expect, test } from 'vitest';
import { addressOf, groupWorld, joinAll } from './support/world.ts';

/** The longest time between two deliveries while all members move, and their old addresses do not respond any more. */
async function longestPauseMs(seed: number, kind: 'process' | 'host'): Promise<number> {
  const names = ['n1', 'n2', 'n3'];
  const world = groupWorld(names, () => ({ hasUniqueNames: true }), seed, 256);
  await joinAll(world);
  let last = world.now;
  let longest = 0;
  const writeFor = async (ms: number): Promise<void> => {
    for (const end = world.now + ms; world.now < end; await world.run(50)) {
      for (const name of names) {
        if (world.state(name) !== 'running' || world.node(name).status !== 'joined') continue;
        world
          .node(name)
          .multicast(new TextEncoder().encode(name), { timeoutMs: 10_000 })
          .then(
            () => {
              longest = Math.max(longest, world.now - last);
              last = world.now;
            },
            () => {},
          );
      }
    }
  };
  for (const name of names) {
    const others = names.filter((other) => other !== name);
    world.crash(name, kind);
    await writeFor(1_500);
    world.restart(name, { address: 'new' });
    const joined = world.node(name).join(others.map((other) => addressOf(world, other)));
    await writeFor(2_500);
    expect((await joined).members.map((member) => member.name).toSorted()).toEqual(names);
  }
  expect(world.counts()['stream.open']).toBeGreaterThan(0);
  return Math.max(longest, world.now - last);
}

test.each(['process', 'host'] as const)(
  'nobody waits for an address that is gone: messages pause for less than 2 s (crash of the %s)',
  async (kind) => {
    for (let seed = 1; seed <= scaled(3); seed++) {
      expect(await longestPauseMs(seed, kind), `seed ${seed}`).toBeLessThan(2_000);
    }
  },
);
