// `npm run soak -- seeds dfs-chain` runs many seeds.
import { runSeeds } from '@grp/sim';
import { isLong } from '@grp/testkit/long';
import { expect, test } from 'vitest';
import { frameBytes } from '../../src/nodejs/store/config.ts';
import { chainRun, chainWorld, servers } from './simulated-chain.ts';

const timeoutMs = 60_000;

test('a client sends a large file once, besides its first frame', { timeout: timeoutMs }, async () => {
  const { world, put, settled, sent, holders } = await chainWorld(1);
  const { sha256 } = await settled(put(10.5 * frameBytes));
  await world.run(500);
  expect(sent.bytes / frameBytes).toBeCloseTo(12.5, 1);
  expect(await holders(sha256)).toEqual(servers);
});

test('the last server gets its copy although the client ends after the commit', { timeout: timeoutMs }, async () => {
  const { world, client, put, settled, chain, holders } = await chainWorld(1);
  const putting = put(6 * frameBytes);
  const [, middle, last] = await chain();
  world.network.set({ bandwidth: 20_000_000 }, { from: middle, to: last });
  const { sha256, replicas } = await settled(putting);
  expect(replicas).not.toContain(last);
  await settled(client.close());
  await world.run(500);
  expect(await holders(sha256)).toEqual(servers);
});

test.for([
  ['crash', 0],
  ['pause', 0],
  ['pause', 1],
] as const)(
  'a %s of server %i of a chain delays a put by less than 0.5 s',
  { timeout: timeoutMs },
  async ([fault, at]) => {
    const { world, put, settled, chain, holders } = await chainWorld(1);
    const startedAt = world.now;
    const putting = put(8 * frameBytes);
    const victim = (await chain())[at];
    world[fault](victim);
    const { sha256 } = await settled(putting);
    expect(world.now - startedAt).toBeLessThan(750);
    expect(await holders(sha256)).toEqual(servers.filter((name) => name !== victim));
  },
);

test.runIf(isLong)(
  'a put survives the fault of one server, and servers keep what they have acknowledged',
  { timeout: timeoutMs },
  async () => {
    const { failures } = await runSeeds({ from: 1, to: 2, run: chainRun });
    expect(failures).toEqual([]);
  },
);
