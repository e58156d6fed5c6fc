// A client that finds itself in a restored store ends its locks, and nothing that their holders wrote reaches that store.
import { GrpError, silentLogger } from '@grp/core';
import { isExpectedStore } from '@grp/core/internal';
import { expect, onTestFinished, test } from 'vitest';
import { utf8 } from '../src/bytes.ts';
import { FormerLocks, formerLocksMax } from '../src/client/former-locks.ts';
import { buildTxnRequest } from '../src/client/transactions.ts';
import { kvError } from '../src/errors.ts';
import { answerKvRequest } from '../src/http/documents.ts';
import { connectKv, type KvTransport } from '../src/index.ts';
import { clone } from './support.ts';
import { oneServer } from './support/one-server.ts';

async function* one(line: string): AsyncGenerator<string> {
  yield line;
}

/** A client with a lock, and the server at its only address. The server is down while `name` is undefined. */
async function holder() {
  const server: ReturnType<typeof oneServer> & { name: string | undefined } = { ...oneServer(), name: 'a+' };
  const reach = (storeId: string | undefined): void => {
    if (server.name === undefined) throw new Error('connection refused');
    if (!isExpectedStore(server.name, storeId)) throw kvError('KV_OTHER_STORE');
  };
  const transport: KvTransport = {
    async post(_server, path, body, { signal, storeId }) {
      reach(storeId);
      // Without a watch, only the requests of the test can reveal the restore.
      if (path === '/v1/kv/watch') throw new GrpError({ code: 'KV_UNAVAILABLE', kind: 'no-quorum', message: 'no' });
      const request = { name: path.slice('/v1/kv/'.length), body: JSON.parse(JSON.stringify(body)) as {} };
      return one(JSON.stringify(await answerKvRequest(server.service, request, { signal })));
    },
    async get(_server, _path, { storeId }) {
      reach(storeId);
      return one(JSON.stringify({ storeId: server.name }));
    },
  };
  const kv = connectKv({ servers: ['one:1'], transport, logger: silentLogger });
  onTestFinished(() => kv.close());
  const lock = await kv.lock('owner', { ttlMs: 600_000 });
  const { condition } = lock;
  const restore = (): void => {
    const next = oneServer();
    clone(server.machine, next.machine);
    Object.assign(server, next, { name: 'a+0000abcd' });
  };
  return { server, kv, lock, restore, write: () => kv.txn({ if: [condition], do: [{ put: 'edit', value: 'x' }] }) };
}

test('the first request to a restored store ends all locks, terms and leases, and leaves them to expire', async () => {
  const { server, kv, lock, restore, write } = await holder();
  const others = [await kv.election('boss').campaign('me', { ttlMs: 600_000 }), await kv.lease({ ttlMs: 600_000 })];
  restore();
  await kv.get('edit');
  expect([lock, ...others].map(({ signal }) => signal.aborted)).toEqual([true, true, true]);
  expect(await lock.closed).toMatchObject({ code: 'KV_LOCK_LOST' });
  await lock.release();
  expect([server.machine.state.leases.size, (await write()).succeeded]).toEqual([3, false]);

  const next = await kv.lock('other');
  expect((await kv.txn({ if: [next.condition], do: [] })).succeeded).toBe(true);
});

test('a write that waits through the restore fails, and is not retried in the restored store', async () => {
  const { server, kv, restore, write } = await holder();
  server.name = undefined;
  const waiting = write();
  setTimeout(restore, 20);
  await expect(waiting).rejects.toMatchObject({ code: 'KV_UNAVAILABLE', message: expect.stringContaining('restored') });
  expect(await kv.get('edit')).toBeUndefined();
});

test.each([undefined, '', '?b+'])('a lock outlasts a restart, during which its server is named %j', async (name) => {
  const { server, lock, write } = await holder();
  server.name = name;
  const waiting = write();
  setTimeout(() => (server.name = 'a+'), 100);
  expect([(await waiting).succeeded, lock.isHeld]).toEqual([true, true]);
});

test('a client without leases writes on after a restore', async () => {
  const { server, kv, lock, restore } = await holder();
  await lock.release();
  server.name = undefined;
  const waiting = kv.put('edit', 'x');
  setTimeout(restore, 20);
  expect(await waiting).toBeGreaterThan(0);
});

test('only the newest former locks are remembered', () => {
  const locks = new FormerLocks();
  for (let number = 0; number <= formerLocksMax; number++) locks.add(utf8(`lock/${number}`));
  const requests = ['lock/0', 'lock/1'].map((key) => buildTxnRequest({ if: [{ key, createdRevision: 2 }] }));
  expect(requests.map((request) => locks.fence(request).compare[0] === request.compare[0])).toEqual([true, false]);
});
