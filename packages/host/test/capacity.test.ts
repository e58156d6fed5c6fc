import type { Logger } from '@grp/core';
import { ManualClock } from '@grp/testkit/manual-clock';
import { channel } from 'node:diagnostics_channel';
import { EventEmitter } from 'node:events';
import { expect, onTestFinished, test, vi } from 'vitest';
import { CapacityLog, capacityWarning } from '../src/health/capacity.ts';
import { ConnectionGuard } from '../src/network/connection-guard.ts';

test('a warning with the way out comes at 80 % of a limit', () => {
  const at = (used: number, max = 100) => capacityWarning({ name: 'files', used, max, wayOut: 'remove files' });
  expect(at(79)).toBeUndefined();
  expect(at(80)).toEqual({
    code: 'files-limit',
    reason: 'it is near its limit for files, with 80 of 100; remove files',
  });
  expect(at(0, 0)?.reason).toContain('it is at its limit');
});

test('the log tells once that a limit is near, once that it is reached, and again after a quiet time', () => {
  const log = vi.fn<Logger['log']>();
  const capacities = new CapacityLog({ log });
  const at = (minute: number, used: number): number => {
    capacities.note([{ role: 'dfs', name: 'files', used, max: 100, wayOut: 'remove files' }], minute * 60_000);
    return log.mock.calls.length;
  };
  expect([at(0, 79), at(1, 80), at(2, 79), at(3, 90), at(4, 100), at(5, 100), at(6, 0), at(20, 80)]).toEqual([
    0, 1, 1, 1, 2, 2, 2, 3,
  ]);
  expect(log).toHaveBeenCalledWith('warn', 'node.limit', {
    role: 'dfs',
    limit: 'files',
    reason: expect.stringContaining('remove files'),
  });
});

test('connections leave descriptors to the log, to other ports and to the other servers', () => {
  const [log, clock] = [vi.fn<Logger['log']>(), new ManualClock()];
  const guard = new ConnectionGuard(
    256,
    () => ({ kv: 1, http: 2, raft: 3 }),
    () => ({ clock, logger: { log } }),
  );
  guard.start();
  onTestFinished(() => guard.stop());
  /** Returns the connections that stay open. */
  const flood = (localPort: number) =>
    Array.from({ length: 300 }, () => {
      const socket = Object.assign(new EventEmitter(), {
        localPort,
        destroyed: false,
        destroy: () => void (socket.destroyed = true),
      });
      channel('net.server.socket').publish({ socket });
      return socket;
    }).filter(({ destroyed }) => !destroyed);
  const [kv, http, raft, foreign] = [flood(1), flood(2), flood(3), flood(4)];
  expect([kv, http, raft, foreign].map(({ length }) => length)).toEqual([96, 32, 32, 300]);
  expect(capacityWarning(guard.capacity())?.code).toBe('connections-limit');
  for (const socket of [...kv, ...http, ...raft]) socket.emit('close');
  expect(guard.capacity()).toMatchObject({ used: 0, max: 128 });
  expect(log.mock.calls).toMatchObject([1, 2, 3].map((port) => ['warn', 'node.connections-refused', { port }]));
});

test('the log reports connections that a port closes at its own limit', () => {
  const log = vi.fn<Logger['log']>();
  const guard = new ConnectionGuard(
    256,
    () => ({ http: 2 }),
    () => ({ clock: new ManualClock(), logger: { log } }),
  );
  guard.start();
  onTestFinished(() => guard.stop());
  const server = Object.assign(new EventEmitter(), { maxConnections: 1 });
  const socket = Object.assign(new EventEmitter(), { localPort: 2, server });
  channel('net.server.socket').publish({ socket });
  server.emit('drop');
  socket.emit('close');
  expect(log.mock.calls).toMatchObject([
    ['warn', 'node.connections-refused', { reason: expect.stringContaining('takes 1') }],
  ]);
});
