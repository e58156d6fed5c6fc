import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { type Address } from '@grp/core';
import type { ClusterServer } from '../src/network/cluster-file.ts';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { expect, test } from 'vitest';
import { createHost, defineRole } from '../src/index.ts';
import { ownAddresses } from '../src/network/addresses.ts';

const server = (id: string, host: string, port: number): ClusterServer => ({
  id,
  client: `${host}:${port}` as Address,
  peer: `${host}:${port + 1_000}` as Address,
});

const host = '127.94.0.1';
const cluster = [server('a', host, 8_001), server('b', '127.94.0.2', 8_001), server('c', host, 8_002)];

const allFree = async (): Promise<boolean> => true;

test('without a cluster file and options a node has the documented ports', async () => {
  const { base, http } = await ownAddresses({}, []);
  expect([base, http]).toEqual([
    { host: '127.0.0.1', port: 7_946 },
    { host: '127.0.0.1', port: 7_953 },
  ]);
  expect((await ownAddresses({ bind: '0.0.0.0:9000' }, cluster)).http.port).toBe(9_007);
});

test('by a cluster file the first server of a host has the documented ports, the next one those 8 above', async () => {
  const baseOf = async (name: string) => (await ownAddresses({ name }, cluster, allFree)).base;
  expect(await baseOf('a')).toEqual({ host, port: 7_946 });
  expect(await baseOf('b')).toEqual({ host: '127.94.0.2', port: 7_946 });
  expect(await baseOf('c')).toEqual({ host, port: 7_954 });
});

test('of the ports that are taken, only that of the HTTP API is replaced by a free one', async () => {
  const { base, http } = await ownAddresses({ name: 'a' }, cluster, async () => false);
  expect([base.port, http.port]).toEqual([7_946, 0]);
});

test('a server keeps a stored base port, and its usual port for HTTP', async () => {
  const given = { name: 'c', dataDir: await temporaryFolder() };
  const stored = '{"schema":"grp.node.base-port/1","port":7986,"insteadOf":7954}\n';
  await writeFile(join(given.dataDir, 'base-port.json'), stored);
  expect(await ownAddresses(given, cluster, allFree)).toMatchObject({ base: { port: 7_986 }, http: { port: 7_961 } });
  expect((await ownAddresses(given, cluster.slice(1), allFree)).base.port).toBe(7_946);
  expect((await ownAddresses({ ...given, bind: `${host}:7954` }, cluster, allFree)).base.port).toBe(7_954);
});

test.each([
  [3, true],
  [4, false],
])('a server that loses a port %i times while it starts opens: %s', async (losses, opens) => {
  const clusterConfig = join(await temporaryFolder(), 'cluster.json');
  await writeFile(clusterConfig, JSON.stringify({ servers: { a: '127.0.0.1:8001' } }));
  let attempts = 0;
  const unlucky = defineRole({
    name: 'unlucky',
    summary: 'Finds its port taken',
    open() {
      if (++attempts <= losses) throw Object.assign(new Error('taken'), { code: 'EADDRINUSE' });
      return {};
    },
  });

  const opening = createHost({ name: 'a', clusterConfig, http: '127.0.0.1:0', roles: [unlucky()] });
  const opened = await opening.catch(() => undefined);
  await opened?.close();
  expect([attempts, opened !== undefined]).toEqual([4, opens]);
});
