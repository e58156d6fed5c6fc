import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { silentLogger, type Address } from '@grp/core';
import type { ClusterServer } from '@grp/core/cluster-file';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { expect, test } from 'vitest';
import { openDataDir } from '../src/data/data-dir.ts';
import { createHost, defineRole } from '../src/index.ts';
import { ownAddresses } from '../src/network/addresses.ts';
import { keepSpareBase } from '../src/network/base-port.ts';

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
  { servers = cluster, taken = [] as number[], listed = [] as 'client'[] } = {},
) {
  const isFree = async (_host: string, port: number): Promise<boolean> => !taken.includes(port);
  return (await ownAddresses({ name }, servers, offsets, { isFree, listed })).base;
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
  ['kv', [[8], [8], [8]], [], [7_946, 7_954, 7_962]],
  ['swim, then swim and kv, then kv', [[0], [0, 8], [8]], [], [7_946, 7_954, 7_962]],
  [
    'swim and kv',
    [
      [0, 8],
      [0, 8],
      [0, 8],
    ],
    [],
    [7_946, 7_994, 7_962],
  ],
  ['kv, then swim', [[8], [0], [0]], [], [7_946, 7_994, 7_962]],
  ['dfs', [[6], [6], [6]], [], [7_946, 7_954, 7_962]],
  ['dfs and chat, whose listed port is 7960', [[6], [6], [6]], ['client'], [7_946, 7_994, 7_962]],
] as const)('servers on one host move only if their ports collide: %s', async (_, roles, listed, ports) => {
  const servers = [server('a', host, 8_101), server('b', host, 7_960), server('c', host, 8_103)];
  const [taken, bases]: [number[], number[]] = [[], []];
  for (const [at, { id }] of servers.entries()) {
    const offsets: number[] = [...(roles[at] ?? [])];
    const { port } = await baseOf(id, offsets, { servers, taken, listed: [...listed] });
    bases.push(port);
    taken.push(...offsets.map((offset) => port + offset));
  }
  expect(bases).toEqual(ports);
});

test('a server keeps its spare base port, and its usual port for HTTP', async () => {
  const dataDir = await openDataDir(await temporaryFolder());
  const given = { name: 'c', dataDir: dataDir.folder, roles: [] };
  const base = await baseOf('c', [0, 8], { taken: [7_954] });
  await keepSpareBase({ given, cluster, base, logger: silentLogger }, dataDir).finally(() => dataDir.release());

  const how = { isFree: async () => true };
  expect(await ownAddresses(given, cluster, [0, 8], how)).toMatchObject({
    base: { port: 7_986 },
    http: { port: 7_961 },
  });
  expect((await ownAddresses(given, cluster.slice(1), [0, 8], how)).base.port).toBe(7_946);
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
