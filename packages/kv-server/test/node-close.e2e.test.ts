import { createHost } from '@grp/host';
import type { Kv } from '@grp/kv';
import { swim } from '@grp/swim-server';
import { freePorts } from '@grp/testkit/free-ports';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { expect, onTestFinished, test } from 'vitest';
import { kv } from '../src/index.ts';

test('a node that closes withdraws its waiters, keeps its held locks, and ends its store last', async () => {
  const join = (await freePorts(3, 20)).map((port) => `127.0.0.1:${port}`);
  const hosts = await Promise.all(
    join.map(async (bind, at) => {
      const dataDir = await temporaryFolder();
      const host = await createHost({ name: `k${at}`, bind, join, expect: 3, dataDir, roles: [swim(), kv()] });
      onTestFinished(() => host.stop({ leave: false }));
      await host.start();
      await host.ready();
      return host;
    }),
  );
  const [own, other] = hosts.map((host) => host.service(kv)) as [Kv, Kv];
  const keys = async (): Promise<string[]> => (await other.list({ prefix: 'report/' })).map(({ key }) => key);

  const held = await own.lock('report', { ttlMs: 600_000 });
  const waiting = own.lock('report', { ttlMs: 600_000 }).catch((error: unknown) => error);
  await expect.poll(keys, { timeout: 30_000 }).toHaveLength(2);
  const stateAtEnd = own.closed.then((error) => [error, hosts[0]?.status().state]);
  await hosts[0]?.close();

  expect(await waiting).toMatchObject({ code: 'KV_CLOSED' });
  expect(await keys()).toEqual([held.key]);
  expect(held.signal.aborted).toBe(true);
  expect(await stateAtEnd).toEqual([undefined, 'stopped']);
});
