// TCP waits for a lost segment, while datagrams pass.
import type { ByteStream } from '@grp/core';
import { createLinks } from '@grp/link';
import { createWorld } from '@grp/sim';
import { expect, test } from 'vitest';
import { port } from './world.ts';

/** Node a has just dialled a stream to b. While that stream is paused, it gets no acknowledgements. */
function dialled(network: object = {}, mayReset = true) {
  const opened: ByteStream[] = [];
  const world = createWorld({
    seed: 1,
    nodes: ['a', 'b'],
    network: { delay: 2, ...network },
    start: (host) => {
      const { clock, random } = host;
      const streams = host.streams(port);
      const dial = streams.dial.bind(streams);
      streams.dial = (...args) => {
        const stream = dial(...args);
        opened.push(stream);
        return stream;
      };
      return createLinks({
        transport: host.transport(port),
        streams,
        clock,
        random,
        config: { streamAfterBytes: 100 },
      });
    },
  });
  const resets: string[] = [];
  world.node('a').onReset((peer) => resets.push(peer));
  if (mayReset) world.node('a').onTrouble((peer) => world.node('a').resetIfStalled?.(peer));
  const send = (bytes = 100) => world.node('a').send(world.address('b', port), new Uint8Array(bytes));
  send();
  send();
  return { world, stream: opened[0] as ByteStream, opened, resets, send };
}

test('a stream that pings overtake ends early, and the next one comes much later', () => {
  const { world, stream, opened, resets, send } = dialled();
  world.runFor(500);
  stream.pause();
  send();
  world.runFor(400);
  expect(resets).toHaveLength(1);

  for (; opened.length === 1; world.runFor(500)) send();
  expect(world.now).toBeGreaterThan(80_000);
});

test('a program that does not ask for a reset keeps its stream through a stall', () => {
  const { world, stream, resets, send } = dialled({}, false);
  world.runFor(500);
  stream.pause();
  send();
  world.runFor(1_300);
  expect(resets).toEqual([]);
});

test('a stream ends although its first acknowledgement has never come', () => {
  const { world, stream, resets, send } = dialled();
  world.runFor(9); // the ticket is here after two round trips
  stream.pause();
  send();
  world.runFor(600);
  expect(resets).toHaveLength(1);
});

test('a busy peer keeps its stream, although it responds to a ping before it acknowledges', () => {
  const { world, resets, send } = dialled();
  world.runFor(500);
  send();
  for (let turn = 0; turn < 3; turn++) {
    world.pause('b');
    world.runFor(500);
    world.resume('b');
    world.runFor(1);
  }
  expect(resets).toEqual([]);
});

test.each([
  { stallMs: 600, count: 0 },
  { stallMs: 1_300, count: 1 },
])('a long transfer that stalls for $stallMs ms has $count resets', ({ stallMs, count }) => {
  const { world, stream, resets, send } = dialled({ bandwidth: 125_000 });
  world.runFor(500);
  send(900_000);
  world.runFor(4_000);
  stream.pause();
  world.runFor(stallMs);
  expect(resets).toHaveLength(count);
});
