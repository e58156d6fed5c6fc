import { chaos, createWorld, TypedMessages } from '@grp/sim';
import { describe, expect, test } from 'vitest';

const slowWorld = () =>
  createWorld({ seed: 1, nodes: ['a', 'b'], start: () => ({}), network: { bandwidth: 100_000, delay: 1 } });

describe('on a slow line', () => {
  test('the bytes of a stream arrive bit by bit, and two streams share the line', () => {
    const world = slowWorld();
    const received: number[] = [];
    const server = world.host('b').streams(80);
    server.onAccept(() => {
      const index = received.push(0) - 1;
      return { onData: (bytes) => void (received[index] = (received[index] ?? 0) + bytes.length) };
    });
    const client = world.host('a').streams(80);
    for (let count = 0; count < 2; count++) client.dial(server.self, {}).write(new Uint8Array(100_000));

    world.runFor(220);
    expect(received.map((bytes) => Math.round(bytes / 10_000))).toEqual([1, 1]);
    world.runFor(2_000);
    expect(received).toEqual([100_000, 100_000]);
  });

  test('a typed message takes the time of its size, and a change of settings lets no other overtake it', () => {
    const world = slowWorld();
    const bus = new TypedMessages<number>({ sizeOf: (bytes) => bytes });
    const [a, b] = [bus.over(world.host('a').transport(80)), bus.over(world.host('b').transport(80))];
    const received: number[] = [];
    let parts = 0;
    b.onReceive(
      (_, bytes) => received.push(bytes),
      () => parts++,
    );
    a.send(b.self, 14_000);
    world.network.set({ delay: 2 });
    a.send(b.self, 10);

    world.runFor(140);
    expect([received, parts]).toEqual([[], 9]);
    world.runFor(10);
    expect(received).toEqual([14_000, 10]);
  });
});

test('chaos makes lines slow only if its kinds name that', () => {
  const world = createWorld({ seed: 1, nodes: ['a', 'b'], start: () => ({}) });
  const storm = chaos(world, { kinds: ['bandwidth'], lastsMs: 1e9 });
  world.runFor(5_000);
  const port = world.host('a').transport(80);
  for (let count = 0; count < 300; count++) port.send(world.address('b', 80), new Uint8Array(1_000));

  expect(world.counts()['drop.queue-full']).toBeGreaterThan(0);
  expect(storm.report().bandwidth).toBeGreaterThan(0);
  expect(chaos(world, { swarm: false }).plan).not.toHaveProperty('bandwidth');
});
