// A new server begins again when it learns the lineage of a restored group. `openKv` was waiting for a read at that moment.
import { expect, test } from 'vitest';
import { stopped } from '../src/errors.ts';
import { ManagedServer } from '../src/nodejs/managed-server.ts';

/** The result of a read that waits at a server while this one stops. */
function readAcrossStop(successor: object | undefined): Promise<unknown> {
  const { promise, reject } = Promise.withResolvers();
  const server = Object.create(ManagedServer.prototype) as ManagedServer;
  let current: object = { read: () => promise };
  Object.defineProperties(server, { raft: { get: () => current }, current: { get: () => current } });
  const read = server.read(() => 'blue');
  current = successor ?? current;
  reject(stopped('a', 'it was told to'));
  return read;
}

test('a read at a server that begins again goes to its successor', async () => {
  expect(await readAcrossStop({ read: async (query: () => string) => query() })).toBe('blue');
});

test('a read at a server that stops permanently fails', async () => {
  await expect(readAcrossStop(undefined)).rejects.toMatchObject({ code: 'RAFT_STOPPED' });
});
