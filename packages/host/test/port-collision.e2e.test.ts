import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { expect, test } from 'vitest';
import { createHost, defineRole } from '../src/index.ts';

// An address of this file's own, because a cluster file always leads to the default ports.
const host = '127.94.1.1';

test('a server of a cluster file whose port a neighbour has is refused, and starts with bind', async () => {
  const clusterConfig = join(await temporaryFolder(), 'cluster.json');
  await writeFile(clusterConfig, JSON.stringify({ servers: { a: `${host}:8001`, b: `${host}:8002` } }));
  const roles = [0, 8].map((offset) =>
    defineRole({ name: `at-${offset}`, summary: '', port: { offset }, open: () => ({}) })(),
  );
  const common = { clusterConfig, roles, http: '127.0.0.1:0' };

  await using first = await createHost({ name: 'a', ...common });
  expect(first.status().ports).toEqual({ 'at-0': 7_946, 'at-8': 7_954 });
  await expect(createHost({ name: 'b', ...common })).rejects.toMatchObject({
    code: 'NETWORK_PORT_IN_USE',
    hint: expect.stringContaining('another base port with `bind`'),
  });
  await using second = await createHost({ name: 'b', ...common, bind: `${host}:7970` });
  expect(second.status().ports).toEqual({ 'at-0': 7_970, 'at-8': 7_978 });
});
