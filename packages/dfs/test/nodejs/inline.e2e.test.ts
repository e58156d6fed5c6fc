import { setTimeout } from 'node:timers/promises';
import { until } from '@grp/testkit/until';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { silentLogger, systemClock } from '@grp/core';
import { InlineWriter } from '../../src/nodejs/store/inline-writer.ts';
import { blobId, Log } from '../support.ts';
import { startCluster, type Cluster } from './cluster.ts';
import { sha256Of, tempFolder } from './store-support.ts';

let folder = tempFolder();
let cluster: Cluster;
let writers: readonly InlineWriter[] = [];
beforeEach(async () => {
  folder = tempFolder();
  cluster = await startCluster(folder.above, 3);
  const client = cluster.client();
  writers = cluster.nodes.map(
    ({ id, store, incarnation }) =>
      new InlineWriter({
        node: id,
        meta: cluster.meta,
        store,
        clock: systemClock(),
        logger: silentLogger,
        incarnation: () => incarnation,
        ask: (request) => client.request(request),
      }),
  );
  for (const { id: node, incarnation } of cluster.nodes) {
    await client.request({ kind: 'heartbeat', node, incarnation, freeBytes: 2 ** 40 });
  }
});
afterEach(async () => {
  await Promise.all(writers.map((writer) => writer.close()));
  await cluster.close();
  folder.remove();
});

test.each([0, 1, 16_384])('a file of %i bytes is read at once, and soon from each server', async (bytes) => {
  const client = cluster.client();
  const content = Buffer.alloc(bytes, 'x');
  const reported: number[] = [];
  const put = await client.put('a', content, { onProgress: (done) => reported.push(done) });
  expect(put).toMatchObject({ bytes, sha256: sha256Of(content), replicas: [{}, {}, {}].map(() => expect.any(String)) });
  expect(cluster.meta.state.inline.size).toBe(1);
  expect(reported).toEqual([bytes]);
  expect(content.equals(await client.read('a'))).toBe(true);
  await until(() => cluster.meta.state.inline.size === 0);
  const [blob = ''] = cluster.meta.state.blobs.keys();
  for (const { store } of cluster.nodes) {
    const reader = await store.open(blob);
    expect(reader).toMatchObject({ bytes, sha256: sha256Of(content) });
    reader.close();
  }
  expect(content.equals(await client.read('a'))).toBe(true);
});

test('a larger file and a missing one', async () => {
  const client = cluster.client();
  const content = Buffer.alloc(2_000_000, 'y');
  await client.put('large', content);
  expect(content.equals(await client.read('large'))).toBe(true);
  await expect(client.read('missing')).rejects.toMatchObject({ code: 'DFS_NOT_FOUND' });
});

test('a replica that was corrupt is written once, and reported until the master responds', async () => {
  const [blob, content, log] = [blobId(1), Buffer.from('abc'), new Log()];
  log.join(2);
  log.put('a', 1, ['n1', 'n2'], { content, bytes: 3, sha256: sha256Of(content), replicas: 2 });
  const incarnation = log.meta.state.servers.get('n1')?.incarnation ?? 0;
  const { store } = cluster.nodes[0]!;
  const create = vi.spyOn(store, 'create');
  const ask = vi.fn<() => Promise<{ kind: 'done' } | undefined>>().mockResolvedValue({ kind: 'done' });
  ask.mockResolvedValueOnce(undefined);
  const isCorrupt = () => create.mock.calls.length === 0;
  const options = { node: 'n1', meta: log.meta, store, clock: systemClock(), incarnation: () => incarnation };
  writers = [...writers, new InlineWriter({ ...options, ask, isCorrupt })];

  log.do({ kind: 'add-holders', items: [{ blob, ack: { node: 'n1', incarnation, epoch: log.meta.state.position } }] });
  await until(() => ask.mock.calls.length === 2);
  await setTimeout(500);
  expect([create.mock.calls.length, ask.mock.calls.length]).toEqual([1, 2]);
});
