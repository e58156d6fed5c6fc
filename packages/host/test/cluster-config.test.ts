import { createServer, type Server } from 'node:net';
import type { Address } from '@grp/core';
import type { ClusterServer } from '@grp/core/cluster-file';
import { expect, onTestFinished, test } from 'vitest';
import { ownAddresses } from '../src/network/addresses.ts';

const server = (id: string, host: string, port: number): ClusterServer => ({
  id,
  client: `${host}:${port}` as Address,
  peer: `${host}:${port + 1_000}` as Address,
});

/** On an address of loopback that no other test uses. */
const host = '127.94.0.1';
const cluster = [server('a', host, 8_001), server('b', '127.94.0.2', 8_001), server('c', host, 8_002)];

async function occupy(port: number, at: string): Promise<void> {
  const taken: Server = createServer();
  await new Promise<void>((resolve) => taken.listen({ host: at, port }, resolve));
  onTestFinished(() => void taken.close());
}

test('without a cluster file and options a node has the documented ports', async () => {
  const { base, http } = await ownAddresses({}, [], [0]);
  expect([base, http]).toEqual([
    { host: '127.0.0.1', port: 7_946 },
    { host: '127.0.0.1', port: 7_953 },
  ]);
  expect((await ownAddresses({ bind: '0.0.0.0:9000' }, cluster, [0])).http.port).toBe(9_007);
});

test('by a cluster file the first server of a host has the documented ports, the next one those 8 above', async () => {
  const portOf = async (name: string) => (await ownAddresses({ name, http: '127.0.0.1' }, cluster, [0, 6])).base;
  expect(await portOf('a')).toEqual({ host, port: 7_946 });
  expect(await portOf('b')).toEqual({ host: '127.94.0.2', port: 7_946 });
  expect(await portOf('c')).toEqual({ host, port: 7_954 });
});

test('a node takes free ports where another program has one of the documented ports', async () => {
  await occupy(7_952, host);
  expect((await ownAddresses({ name: 'a', http: '127.0.0.1:0' }, cluster, [0, 6])).base).toEqual({ host, port: 0 });
  expect((await ownAddresses({ name: 'a', http: '127.0.0.1:0' }, cluster, [0])).base).toEqual({ host, port: 7_946 });
});
