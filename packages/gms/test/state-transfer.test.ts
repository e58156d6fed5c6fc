import { buffer } from 'node:stream/consumers';
import { LinkDriver } from '@grp/link/internal';
import { expect, onTestFinished, test, vi } from 'vitest';
import { judge, wholeRing } from './support/small.ts';
import { addressOf, groupWorld, outcome } from './support/world.ts';

// One member sends the state to a joining member. If it crashes, another one starts again.
test('one member sends the state', () => {
  const ring = wholeRing(4, { seed: 3 });
  for (let count = 0; count < 50; count++) ring.post('n2');
  ring.runFor(200);
  let heads = 0;
  ring.crashAt = (_, effect) => {
    if (effect.type === 'send' && effect.message.kind === 'state-head') heads++;
    return false;
  };
  ring.start('n5', ['n3']);
  expect(ring.runUntil(() => ring.isWhole() && ring.peers.size === 5, 5_000)).toBe(true);
  expect(heads).toBe(1);
  expect(ring.peer('n5').state).toEqual(ring.peer('n1').state);
});

test('another member sends the state if the first one crashes, while messages continue', () => {
  for (let chunks = 1; chunks <= 7; chunks += 2) {
    const ring = wholeRing(4, { seed: 30 + chunks });
    for (let count = 0; count < 200; count++) ring.post('n2');
    ring.runFor(200);
    let left = chunks;
    let donor: string | undefined;
    ring.crashAt = (name, effect) => {
      const isChunk = effect.type === 'send' && effect.message.kind === 'state-chunk';
      if (donor !== undefined || !isChunk || --left > 0) return false;
      donor = name;
      const { id } = ring.peer(name).member;
      ring.later(1, () => ring.suspectEverywhere(id, 20));
      return true;
    };
    ring.start('n5', ['n2']);
    for (let count = 0; count < 80; count++) {
      for (const name of ['n1', 'n2']) if (ring.peers.has(name)) ring.post(name);
      ring.runFor(5);
    }
    expect(donor).toBeDefined();
    expect(ring.runUntil(() => ring.isWhole() && ring.peers.size === 4, 10_000)).toBe(true);
    expect(judge(ring)).toEqual([]);
    expect(ring.failures).toEqual([]);
  }
});

test('a joining member searches again if all members with the state crash', () => {
  const ring = wholeRing(1);
  ring.start('n2', ['n1']);
  ring.crashAt = (_, effect) => effect.type === 'send' && effect.message.kind === 'state-head';
  ring.runFor(500);
  expect(ring.peers.has('n1')).toBe(false);
  ring.send('n2', { type: 'suspect', member: 'n1#1' as never });
  expect(ring.runUntil(() => (ring.counters['gms.start-over'] ?? 0) > 0, 30_000)).toBe(true);
  expect(ring.peer('n2').machine.status).toBe('joining');
});

test('a stalled stream is not reset early while it carries the state', async () => {
  const resetEarly = vi.spyOn(LinkDriver.prototype, 'resetIfStalled');
  onTestFinished(() => resetEarly.mockRestore());
  const state = {
    capture: () => [new Uint8Array(6_000_000)],
    restore: async (chunks: AsyncIterable<Uint8Array>) => void (await buffer(chunks)),
  };
  const world = groupWorld(['ann', 'bob'], () => ({ state }), 1, 4_000);
  world.network.set({ bandwidth: 2_000_000 });
  const stall = async (): Promise<void> => {
    world.network.set({ loss: 1 });
    await world.run(380);
    world.network.set({ loss: 0 });
    await world.run(500);
  };

  await outcome(world, world.node('ann').join());
  const joined = world.node('bob').join([addressOf(world, 'ann')]);
  await world.run(700);
  await stall();
  expect(resetEarly).not.toHaveBeenCalled();

  await outcome(world, joined);
  await stall();
  expect(new Set(resetEarly.mock.calls.flat())).toEqual(new Set(world.names.map((name) => addressOf(world, name))));
});
