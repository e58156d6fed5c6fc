import type { Address } from '@grp/core';
import type { ClusterServer } from '@grp/core/cluster-file';
import { expect, test } from 'vitest';
import { ownAddresses } from '../src/network/addresses.ts';

const server = (id: string, host: string, port: number): ClusterServer => ({
  id,
  client: `${host}:${port}` as Address,
  peer: `${host}:${port + 1_000}` as Address,
});

const host = '127.94.0.1';
const cluster = [server('a', host, 8_001), server('b', '127.94.0.2', 8_001), server('c', host, 8_002)];

/** The base address of a server while other programs have the ports `taken`. */
async function baseOf(
  name: string,
  offsets: number[],
  { servers = cluster, taken = [] as number[], usesClientPorts = false } = {},
) {
  const isFree = async (_host: string, port: number): Promise<boolean> => !taken.includes(port);
  return (await ownAddresses({ name }, servers, offsets, { isFree, usesClientPorts })).base;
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
  const portOf = (name: string) => baseOf(name, [0, 6]);
  expect(await portOf('a')).toEqual({ host, port: 7_946 });
  expect(await portOf('b')).toEqual({ host: '127.94.0.2', port: 7_946 });
  expect(await portOf('c')).toEqual({ host, port: 7_954 });
});

test('a node takes free ports where another program has one of the documented ports', async () => {
  expect(await baseOf('a', [0, 6], { taken: [7_952] })).toEqual({ host, port: 0 });
  expect(await baseOf('a', [0], { taken: [7_952] })).toEqual({ host, port: 7_946 });
});

test.each([
  ['kv', [8], false, [7_946, 7_954, 7_962]],
  ['swim and dfs', [0, 6], false, [7_946, 7_954, 7_962]],
  ['swim and kv', [0, 8], false, [7_946, 7_962, 7_978]],
  ['swim, dfs and chat, whose listed port is 7960', [0, 6], true, [7_946, 7_962, 7_970]],
])('servers on one host share no port with %s', async (_, offsets, usesClientPorts, ports) => {
  const servers = [server('a', host, 8_001), server('b', host, 7_960), server('c', host, 8_003)];
  const bases = await Promise.all(servers.map(({ id }) => baseOf(id, offsets, { servers, usesClientPorts })));
  expect(bases.map(({ port }) => port)).toEqual(ports);
});
