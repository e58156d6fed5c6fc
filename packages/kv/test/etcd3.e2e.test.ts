import { once } from 'node:events';
import { systemClock, type Address } from '@grp/core';
import { Etcd3, EtcdLockFailedError } from 'etcd3';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { EtcdServer } from '../src/etcd/server.ts';
import { aloneInCluster, localService } from './local-log.ts';

// The client of the npm registry, as it is.
const clients: Etcd3[] = [];
let server: EtcdServer;
let hosts: string;

beforeAll(async () => {
  const { service } = localService();
  server = new EtcdServer({
    bind: '127.0.0.1:0' as Address,
    service,
    cluster: aloneInCluster,
    clock: systemClock(),
  });
  hosts = `http://127.0.0.1:${(await server.start()).port}`;
});

afterAll(async () => {
  for (const client of clients) client.close();
  await server.close();
});

function connect(): Etcd3 {
  const client = new Etcd3({ hosts });
  clients.push(client);
  return client;
}

test('a lock of etcd3 has one holder at a time', async () => {
  const lock = await connect().lock('report').ttl(60).acquire();
  await expect(connect().lock('report').acquire()).rejects.toBeInstanceOf(EtcdLockFailedError);
  await lock.release();
  await (await connect().lock('report').acquire()).release();
});

test('an election of etcd3 hands over when its leader resigns', async () => {
  const [first, second] = [connect().election('leader', 60), connect().election('leader', 60)];
  const campaign = first.campaign('a');
  await once(campaign, 'elected');
  const observer = await second.observe();
  expect(observer.leader()).toBe('a');
  const next = second.campaign('b');
  const isElected = once(next, 'elected');
  await campaign.resign();
  await isElected;
  expect(await second.leader()).toBe('b');
  await observer.cancel();
  await next.resign();
});

test('a watcher of etcd3 hears puts and deletions of a prefix', async () => {
  const client = connect();
  const watcher = await client.watch().prefix('host/').create();
  const put = once(watcher, 'put');
  await client.put('host/a').value('up');
  expect((await put)[0]).toMatchObject({ key: Buffer.from('host/a'), value: Buffer.from('up') });
  const deleted = once(watcher, 'delete');
  await client.delete().key('host/a');
  expect((await deleted)[0]).toMatchObject({ key: Buffer.from('host/a') });
  await watcher.cancel();
});

test('a lease of etcd3 keeps its keys until it is revoked', async () => {
  const client = connect();
  const lease = client.lease(60);
  await lease.put('lease/a').value('1');
  expect(await client.get('lease/a')).toBe('1');
  await lease.revoke();
  expect(await client.get('lease/a')).toBeNull();
});

test('transactions of etcd3 that run at the same time lose no update', async () => {
  const client = connect();
  await client.put('count').value(0);
  const add = () =>
    client.stm({ retries: 50 }).transact(async (tx) => {
      const value = await tx.get('count').number();
      await tx.put('count').value((value ?? 0) + 1);
    });
  await Promise.all(Array.from({ length: 8 }, add));
  expect(await client.get('count').number()).toBe(8);
});
