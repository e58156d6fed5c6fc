import type { Address, ByteStream, Clock, StreamHandlers, Streams } from '@grp/core';
import { expect, test } from 'vitest';
import { createSwimCluster } from '../src/swim/cluster.ts';

const nodeCount = 4;
const pauseMs = 700;

/** A firewall that lets datagrams through and refuses every TCP connection. */
function refuse(clock: Clock, peer: Address, handlers: StreamHandlers): ByteStream {
  clock.wakeAt(clock.now() + 1, () => handlers.onClose?.('refused'));
  return { peer, write: () => false, pause() {}, resume() {}, end() {}, abort() {} };
}

test.each([1, 2])(
  'members behind a firewall that refuses TCP are declared down at most once for a pause, seed %i',
  (seed) => {
    const downs: number[] = [];
    let isRefusing = false;
    const world = createSwimCluster({
      seed,
      nodeCount,
      ports({ clock }, ports) {
        const { streams } = ports;
        const guarded: Streams = {
          self: streams.self,
          dial: (to, handlers, options) =>
            isRefusing ? refuse(clock, to, handlers) : streams.dial(to, handlers, options),
          onAccept: (accept) => streams.onAccept(accept),
          close: () => streams.close(),
        };
        return { ...ports, streams: guarded };
      },
      onEvent({ at, event }) {
        if (event.type === 'down') downs.push(at);
      },
    });
    world.runFor(20_000);
    isRefusing = true;
    const pauseAll = (rounds: number): void => {
      for (let round = 0; round < rounds; round++) {
        for (const name of world.names) {
          world.pause(name);
          world.runFor(pauseMs);
          world.resume(name);
          world.runFor(5_000);
        }
      }
    };
    pauseAll(6);
    expect(downs.length).toBeLessThanOrEqual(nodeCount * (nodeCount - 1));
    downs.length = 0;
    pauseAll(6);
    expect(downs).toEqual([]);
  },
);
