import type { Logger } from '@grp/core';
import { createWorld } from '@grp/sim';
import { expect, test } from 'vitest';
import { createSwim, type OpenedSwim } from '../src/index.ts';

const keepTrying = true;

/** The seed ann does not run yet. */
function withoutSeed() {
  const stalls: unknown[] = [];
  const warnings: string[] = [];
  const logger: Logger = {
    log(level, event, fields) {
      if (level === 'warn') warnings.push(event);
      if (event === 'swim.stalled') stalls.push(fields?.['message']);
    },
  };
  const world = createWorld<OpenedSwim>({
    seed: 1,
    nodes: ['ann', 'bob'],
    start({ name, transport, streams, clock, random }) {
      const swim = createSwim(
        { transport: transport(7_946), streams: streams(7_946), clock, random, logger },
        { name },
      );
      swim.start();
      return swim;
    },
  });
  const seed = world.node('ann').self.address;
  world.crash('ann');
  const outcome = async (call: Promise<unknown>, ms: number): Promise<unknown> => {
    const settled = call.catch((cause: unknown) => cause);
    await world.run(ms);
    return Promise.race([settled, Promise.resolve('waits')]);
  };
  return { world, seed, bob: world.node('bob'), stalls, warnings, outcome };
}

test('a join waits for its seed, says so once, and finds the seed again after it has left and returned', async () => {
  const { world, seed, bob, stalls, warnings, outcome } = withoutSeed();
  const joining = bob.join([seed], { keepTrying });
  expect(await outcome(joining, 30_000)).toBe('waits');
  expect(stalls).toEqual([expect.stringContaining(`It waits for a response from ${seed}.`)]);
  expect(warnings).toEqual(['swim.stalled']);
  world.restart('ann');
  expect(await outcome(joining, 11_000)).toMatchObject({ contacted: [seed] });
  await outcome(world.node('ann').leave(), 6_000);
  world.crash('ann');
  world.restart('ann');
  await world.run(6_000);
  expect(world.node('ann').members()).toMatchObject([{ name: 'ann' }, { name: 'bob', status: 'alive' }]);
});

test('a member among its own seeds continues alone, and its result names the silent ones', async () => {
  const { seed, bob, stalls, outcome } = withoutSeed();
  expect(await outcome(bob.join([seed, bob.self.address], { keepTrying }), 15_000)).toMatchObject({
    contacted: [],
    failed: [{ seed }],
  });
  expect(stalls).toEqual([]);
});

test('a join fails at once if no seed is host:port', async () => {
  const { seed, bob, outcome } = withoutSeed();
  expect(await outcome(bob.join(['ann:99999'], { keepTrying }), 10)).toMatchObject({ code: 'SWIM_JOIN_FAILED' });
  expect(await outcome(bob.join(['ann:99999', seed], { keepTrying }), 1_000)).toBe('waits');
});

test('the time limit, the signal and the end of the member end the attempts', async () => {
  const { world, seed, bob, outcome } = withoutSeed();
  const late = bob.join([seed], { keepTrying, timeoutMs: 1_000 });
  expect(await outcome(late, 1_100)).toMatchObject({ code: 'SWIM_JOIN_FAILED' });
  const abort = new AbortController();
  const aborted = bob.join([seed], { keepTrying, signal: abort.signal });
  abort.abort(new Error('mine'));
  expect(await outcome(aborted, 10)).toMatchObject({ message: 'mine' });
  world.restart('ann');
  await world.run(15_000);
  expect(bob.members()).toHaveLength(1);
  world.crash('ann');
  const stopped = bob.join([seed], { keepTrying });
  world.at(world.now + 500, () => void bob.close());
  expect(await outcome(stopped, 600)).toMatchObject({ code: 'SWIM_STOPPED' });
});
