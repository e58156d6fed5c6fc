import type { Disk } from '@grp/core';
import { createWorld } from '@grp/sim';
import { expect, test } from 'vitest';
import { createTracker } from '../src/index.ts';
import { crypto, trackerPort } from './support/world.ts';

/** Calls `onCall` after each operation of the disk has begun. */
function watched(disk: Disk, onCall: (name: string) => void): Disk {
  return new Proxy(disk, {
    get(target, name: keyof Disk) {
      const member: unknown = Reflect.get(target, name);
      if (typeof member !== 'function') return member;
      return (...args: unknown[]): unknown => {
        queueMicrotask(() => onCall(name));
        return member.apply(target, args);
      };
    },
  });
}

test('a tracker that is closed at any step of its start leaves the disk alone once close() has resolved', async () => {
  for (let closeAt = 1, hasStarted = false; !hasStarted; closeAt++) {
    const world = createWorld({ seed: 1, nodes: ['a'], start: (host) => ({ host }) });
    const { host } = world.node('a');
    const ports = { streams: host.streams(trackerPort), crypto, clock: host.clock, random: host.random };
    const lateCalls: string[] = [];
    let callCount = 0;
    let isClosed = false;
    const disk = watched(host.disk, (name) => {
      if (isClosed) lateCalls.push(name);
      if (++callCount === closeAt) void tracker.close().then(() => (isClosed = true));
    });
    const tracker = createTracker({ ...ports, disk });
    const starting = tracker.start();
    await world.run(5_000);
    await starting;

    hasStarted = callCount < closeAt;
    expect({ isClosed, lateCalls }, `closed at call ${closeAt}`).toEqual({ isClosed: !hasStarted, lateCalls: [] });
  }
});
