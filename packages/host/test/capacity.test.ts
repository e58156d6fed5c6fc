import { channel } from 'node:diagnostics_channel';
import { EventEmitter } from 'node:events';
import { expect, onTestFinished, test } from 'vitest';
import { capacityWarning } from '../src/capacity.ts';
import { ConnectionGuard } from '../src/connection-guard.ts';

test('a warning with the way out comes at 80 % of a limit', () => {
  const at = (used: number, max = 100) => capacityWarning({ name: 'files', used, max, wayOut: 'remove files' });
  expect(at(79)).toBeUndefined();
  expect(at(80)).toEqual({
    code: 'files-limit',
    reason: 'it is near its limit for files, with 80 of 100; remove files',
  });
  expect(at(0, 0)?.reason).toContain('it is at its limit');
});

test('connections leave descriptors to the log, to other ports and to the other servers', () => {
  const guard = new ConnectionGuard(256, () => ({ kv: 1, http: 2, raft: 3 }));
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
});
