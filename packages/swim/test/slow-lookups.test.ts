import type { Address } from '@grp/core';
import { sleep } from '@grp/core/internal';
import { createWorld } from '@grp/sim';
import { expect, test } from 'vitest';
import { createSwim, type OpenedSwim, type SeedResolver } from '../src/index.ts';

/** `slow` is cid after a second, and the name server is silent about `silent`. */
function withNames() {
  const world = createWorld<OpenedSwim>({
    seed: 1,
    nodes: ['ann', 'bob', 'cid'],
    start({ name, transport, streams, clock, random }) {
      const resolve: SeedResolver = async (seeds) => {
        if (seeds.includes('silent')) await sleep(clock, 5_000);
        else if (seeds.includes('slow')) await sleep(clock, 1_000);
        const known = seeds.filter((seed) => seed !== 'silent');
        return {
          addresses: known.map((seed) => (seed === 'slow' ? addressOf('cid') : (seed as Address))),
          failures: seeds.includes('silent') ? [{ seed: 'silent', code: 'SEED_TIMEOUT', message: 'late' }] : [],
        };
      };
      const swim = createSwim(
        { transport: transport(7_946), streams: streams(7_946), clock, random, resolve },
        { name },
      );
      swim.start();
      return swim;
    },
  });
  const addressOf = (name: string): Address => world.node(name).self.address;
  const outcome = async (call: Promise<unknown>, ms: number): Promise<unknown> => {
    const settled = call.catch((cause: unknown) => cause);
    await world.run(ms);
    return Promise.race([settled, Promise.resolve('waits')]);
  };
  return { world, bob: world.node('bob'), addressOf, outcome };
}

test('a join through an address does not wait for a silent name server', async () => {
  const { bob, addressOf, outcome } = withNames();
  expect(await outcome(bob.join(['silent', addressOf('ann')]), 500)).toMatchObject({
    contacted: [addressOf('ann')],
    failed: [{ seed: 'silent', code: 'SEED_TIMEOUT' }],
  });
});

test('a seed whose name comes late is still contacted after the join has ended', async () => {
  const { world, bob, addressOf, outcome } = withNames();
  await outcome(bob.join(['silent', 'slow', addressOf('ann')]), 500);
  expect(bob.members()).toHaveLength(2);
  await world.run(1_500);
  expect(bob.members()).toHaveLength(3);
});

test('a join waits for a slow name if the other seeds are this member, or down', async () => {
  const { world, bob, addressOf, outcome } = withNames();
  const seeds = ['slow', addressOf('bob'), addressOf('ann')];
  world.crash('ann');
  expect(await outcome(bob.join(seeds), 5_100)).toMatchObject({ contacted: [addressOf('cid')] });
});

test('a join that fails names the name service, not the seed', async () => {
  const { bob, outcome } = withNames();
  expect(String(await outcome(bob.join(['silent'], { timeoutMs: 2_000 }), 2_100))).toContain(
    'silent (the name service has not responded)',
  );
});
