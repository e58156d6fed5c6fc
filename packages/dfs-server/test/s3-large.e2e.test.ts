import { silentLogger, systemClock } from '@grp/core';
import { DfsMeta, type MetaReply, type MetaRequest } from '@grp/dfs';
import { decodeResults, encodeCommands, type Command, answerLocally } from '@grp/dfs/internal';
import type { DfsClient } from '@grp/dfs/node';
import { S3Server, type ObjectStore } from '@grp/s3';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { TestClient } from '@grp/testkit/s3-client';
import { objectStore } from '../src/object-store.ts';

// 100 GiB do not fit on the disks that run tests. Here, each byte that is stored counts as 10.24 MiB, and has no content.
const scale = 10_737_418;
const partCount = 10_000;
const meta = new DfsMeta();
let index = 0;

const apply = (command: Command) => decodeResults(meta.apply(encodeCommands([command]), ++index))?.[0];

function request(asked: MetaRequest): MetaReply {
  const known = asked.kind === 'stat' ? ({ kind: 'lookup', name: asked.name } as const) : asked;
  return answerLocally(meta.state, known, []);
}

async function put(name: string, content: Uint8Array, options: NonNullable<Parameters<DfsClient['put']>[2]>) {
  const { attributes, parts, partsOf, partsAt, keep } = options;
  const bytes = content.length * scale;
  const text = typeof attributes === 'function' ? attributes() : attributes;
  const epoch = meta.state.position;
  const acks = ['n1', 'n2'].map((node) => ({
    node,
    incarnation: meta.state.servers.get(node)?.incarnation ?? 0,
    epoch,
  }));
  const blob = index.toString(16).padStart(32, '0');
  const stored = { blob, requestId: `r${blob}`, epoch, acks, bytes, sha256: 'ab'.repeat(32), replicas: 3, at: 1_000 };
  const result = apply({ kind: 'put', name, ...stored, attributes: text, parts, partsOf, partsAt, keep });
  if (result?.kind !== 'committed') throw new Error(`${name}: ${result?.kind}`);
  return result;
}

const clock = systemClock();
const client = { request: async (asked: MetaRequest) => request(asked), put } as unknown as DfsClient;
const store: ObjectStore = objectStore({ client, clock, meta, group: undefined as never });
const server = new S3Server({ store, clock, logger: silentLogger });
let ann: TestClient;

beforeAll(async () => {
  for (const node of ['n1', 'n2', 'n3']) {
    apply({ kind: 'join', node, life: `${node}-1`, address: `${node}:7952`, zone: '' });
  }
  ann = new TestClient(await server.listen('127.0.0.1', 0), await server.access.createKey('ann'));
  await ann.send('PUT', '/large');
});
afterAll(() => server.close());

test('an object of 100 GiB is made of 10,000 parts without reading them, and each part can be found', async () => {
  const uploadId = (await ann.send('POST', '/large/a', { query: { uploads: '' } })).all('UploadId')[0] ?? '';
  const partNumbers = Array.from({ length: partCount }, (_, index) => String(index + 1));
  const sendPart = (partNumber: string) =>
    ann.send('PUT', '/large/a', {
      query: { uploadId, partNumber },
      body: 'x',
      headers: { 'x-amz-checksum-crc32': 'jNwWgw==' },
    });
  const { headers } = await sendPart('1');
  // The others are stored as the server has stored the first one.
  const [upload] = (await store.browse({ prefix: '/s3/upload/', limit: 1 })).versions;
  const [first] = (await store.browse({ prefix: upload?.parts?.prefix ?? '', limit: 1 })).versions;
  for (const number of partNumbers.slice(1)) {
    const name = `${first?.name.slice(0, -5)}${number.padStart(5, '0')}`;
    await store.put(name, Buffer.from('x'), { attributes: first?.attributes ?? '', partsOf: upload?.name });
  }
  const parts = partNumbers.map(
    (number) => `<Part><PartNumber>${number}</PartNumber><ETag>${headers.get('etag')}</ETag></Part>`,
  );
  const body = `<CompleteMultipartUpload>${parts.join('')}</CompleteMultipartUpload>`;
  const putsBefore = index;
  expect((await ann.send('POST', '/large/a', { query: { uploadId }, body })).all('ETag')[0]).toMatch(/-10000/);
  expect(index).toBe(putsBefore + 1);
  const bytes = partCount * scale;
  expect((await ann.send('HEAD', '/large/a')).headers.get('content-length')).toBe(String(bytes));
  const last = await ann.send('HEAD', '/large/a', { query: { partNumber: String(partCount) } });
  expect(last.headers.get('content-range')).toBe(`bytes ${bytes - scale}-${bytes - 1}/${bytes}`);
  const asked = { 'x-amz-object-attributes': 'ObjectParts', 'x-amz-part-number-marker': '9999' };
  const listed = await ann.send('GET', '/large/a', { query: { attributes: '' }, headers: asked });
  expect([listed.all('PartNumber'), listed.all('IsTruncated')]).toEqual([['10000'], ['false']]);
});
