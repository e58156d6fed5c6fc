import { dfsError, type FoundReply } from '@grp/dfs/internal';
import type { BlobStore } from '@grp/dfs/node';
import { ManualClock, settle } from '@grp/testkit/manual-clock';
import { expect, test } from 'vitest';
import { OwnReplicas } from '../src/replicas/own-replicas.ts';

const content = Buffer.from('content');
const stallMs = 100;

function found(manifest: object = {}, holder = 'n1'): FoundReply {
  const whole = { blob: '1'.repeat(32), bytes: content.length, ...manifest };
  return { kind: 'found', manifest: whole, holders: [{ id: holder }] } as unknown as FoundReply;
}

/** A node with one replica, whose only frame comes from `frame`. */
function node(frame = (): Promise<Buffer> => Promise.resolve(content)) {
  const clock = new ManualClock();
  const counts = { opened: 0, closed: 0 };
  const reader = {
    bytes: content.length,
    verified: async () => ({ bytes: await frame() }),
    close: () => counts.closed++,
  };
  const store = { open: async () => (counts.opened++, reader) } as unknown as BlobStore;
  return { clock, counts, replicas: new OwnReplicas({ node: 'n1', store, clock, stallMs }) };
}

test('a holder reads a short file from its own disk', async () => {
  const { replicas, counts } = node();
  expect(await (await replicas.read(found()))?.toArray()).toEqual([content]);
  expect(counts).toEqual({ opened: 1, closed: 1 });
});

test.each([
  ['a replica that the metadata does not count', found({}, 'n2')],
  ['a file of several frames', found({ bytes: 1_048_577 })],
  ['a file in parts', found({ parts: { prefix: '/s3/part/a/', bytes: content.length } })],
  ['an empty file', found({ bytes: 0 })],
])('%s is left to the usual get', async (_, reply) => {
  const { replicas, counts } = node();
  expect(await replicas.read(reply)).toBeUndefined();
  expect(counts.opened).toBe(0);
});

test('a replica with a wrong length or checksum is left to the usual get', async () => {
  const [short, corrupt] = [node(), node(() => Promise.reject(dfsError('DFS_CORRUPT')))];
  expect(await short.replicas.read(found({ bytes: content.length + 1 }))).toBeUndefined();
  expect(await corrupt.replicas.read(found())).toBeUndefined();
  expect([short.counts.closed, corrupt.counts.closed]).toEqual([1, 1]);
});

test('a disk that does not respond delays one read, and is then left to the usual get for a while', async () => {
  const late = Promise.withResolvers<Buffer>();
  const { replicas, clock, counts } = node(() => late.promise);
  const first = replicas.read(found());
  await clock.advance(stallMs);
  expect([await first, await replicas.read(found())]).toEqual([undefined, undefined]);
  late.resolve(content);
  await settle();
  expect(counts).toEqual({ opened: 1, closed: 1 });
  await clock.advance(10_000);
  expect(await replicas.read(found())).toBeDefined();
});
