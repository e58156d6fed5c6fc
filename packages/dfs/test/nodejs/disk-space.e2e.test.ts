import { randomBytes } from 'node:crypto';
import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { systemClock } from '@grp/core';
import { sleep } from '@grp/core/internal';
import { dialStreams } from '@grp/transport-udp/internal';
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import { Peers, transferConfig, type BlobStore } from '../../src/nodejs/index.ts';
import { startCluster, type Cluster, type Node } from './cluster.ts';
import { contentOf, sha256Of, store, tempFolder } from './store-support.ts';

const folder = tempFolder();
const bytes = 5_000_000;
let cluster: Cluster;

beforeAll(async () => {
  cluster = await startCluster(folder.above, 3, { settleMs: 10 });
});

afterAll(async () => {
  await cluster.close();
  folder.remove();
});

/** The large files on the disk, and the figure of the store, in blobs of `bytes`. */
function space(of: BlobStore): readonly [onDisk: number, counted: number] {
  const large = join(of.folder, 'large');
  const sizes = readdirSync(large).map((name) => statSync(join(large, name), { throwIfNoEntry: false })?.size ?? 0);
  return [Math.round(sizes.reduce((sum, size) => sum + size, 0) / bytes), of.status().bytes / bytes];
}

test('the disk has what the figures say, also after a copy was replaced or kept for a reader', async () => {
  const [{ store: target }] = cluster.nodes as [Node];
  const blob = await store(target, bytes);
  await store(target, bytes, { blob, epoch: 2 });
  expect(space(target)).toEqual([1, 1]);
  const free = target.keep([blob]);
  await target.remove(blob);
  const reader = await target.open(blob);
  expect([(await reader.verified(4)).bytes.length, target.has(blob)]).toEqual([bytes % 1_048_576, false]);
  reader.close();
  free();
  await expect.poll(() => space(target)).toEqual([0, 0]);
});

test('the repair sends nothing to a server that is still writing its copy from the client', async () => {
  const [slow] = cluster.nodes as [Node];
  const create = slow.store.create.bind(slow.store);
  const ordered = vi.spyOn(slow.store, 'writing');
  vi.spyOn(slow.store, 'create').mockImplementationOnce((...given) => {
    const writer = create(...given);
    const finish = writer.finish.bind(writer);
    writer.finish = async (sha256) => {
      while (ordered.mock.calls.length === 0) await sleep(systemClock(), 10);
      return finish(sha256);
    };
    return writer;
  });
  const client = cluster.client({ config: { lateMs: 60_000 } });
  await client.put('a', randomBytes(bytes));
  await expect.poll(() => client.repairStatus(), { timeout: 30_000 }).toMatchObject({ idle: true });
  expect(slow.server.status().counters['copy-bytes']).toBeUndefined();
  expect(cluster.nodes.map((node) => space(node.store))).toEqual([
    [1, 1],
    [1, 1],
    [1, 1],
  ]);
});

test('the repair sends nothing to a server whose copy the client has not reported', async () => {
  const [slow] = cluster.nodes as [Node];
  const other = await store(slow.store, bytes);
  const order = {
    blob: other,
    bytes,
    sha256: sha256Of(contentOf(other, bytes)),
    epoch: 99,
    incarnation: slow.incarnation,
    from: cluster.addresses[1] ?? '',
  };
  const peers = new Peers({ streams: dialStreams(), config: transferConfig.defaults });
  onTestFinished(() => peers.close());
  expect(await peers.at(slow.server.address).copy(order, 30_000)).toMatchObject({ epoch: 1 });
  // If the log does not count this copy, the next order fetches a new one. The source has none.
  await expect(peers.at(slow.server.address).copy(order, 30_000)).rejects.toMatchObject({
    code: 'DFS_COPY_SOURCE_BAD',
  });
});
