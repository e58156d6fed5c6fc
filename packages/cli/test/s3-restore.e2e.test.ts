import { randomBytes } from 'node:crypto';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createNode, type Node } from '@grp/node';
import { s3Api } from '@grp/node/api';
import { afterAll, expect, test } from 'vitest';
import { TestClient, type Key } from '@grp/testkit/s3-client';
import { NodeClient } from '../src/client/http-client.ts';
import { backUpStore } from '../src/commands/dfs/backup.ts';
import { restoreStore } from '../src/commands/dfs/restore.ts';
import { putBytes } from '../src/commands/dfs/files.ts';

const dir = mkdtempSync(join(tmpdir(), 'grp-s3-restore-'));
const nodes: Node[] = [];
const { signal } = new AbortController();

afterAll(async () => {
  await Promise.all(nodes.map((node) => node.stop()));
  rmSync(dir, { recursive: true, force: true });
});

interface Store {
  readonly client: NodeClient;
  readonly port: number;
}

async function newStore(): Promise<Store> {
  const dataDir = join(dir, String(nodes.length));
  const node = await createNode({ roles: ['dfs'], bind: '127.0.0.1:0', s3: '127.0.0.1:0', dfsReplicas: 1, dataDir });
  nodes.push(node);
  await node.start();
  await expect.poll(() => node.status().ready, { timeout: 60_000 }).toBe(true);
  return { client: NodeClient.local(node.status().http ?? '', 30_000), port: node.status().ports.s3 ?? 0 };
}

/** Backs up a store, and restores it into a new one. `meanwhile` runs when the backup has its list of files. */
async function moved({ client }: Store, meanwhile = async (): Promise<unknown> => undefined): Promise<Store> {
  const pieces: Uint8Array[] = [];
  const write = async (bytes: Uint8Array): Promise<void> => {
    if (pieces.push(Buffer.from(bytes)) === 1) await meanwhile();
  };
  await backUpStore({ clients: [client], signal, write, onHead: () => {} });
  const path = join(dir, 'backup');
  writeFileSync(path, Buffer.concat(pieces));
  const next = await newStore();
  const report = await restoreStore({ path, clients: [next.client], signal, onHead: () => {}, onBytes: () => {} });
  expect(report).toMatchObject({ conflicts: [], missing: [] });
  return next;
}

/** All that a client can know of the versions in the buckets. */
async function known({ port }: Store, key: Key): Promise<object> {
  const s3 = new TestClient(port, key);
  const found: unknown[] = [];
  for (const bucket of ['/docs', '/plain']) {
    const { text, all } = await s3.send('GET', bucket, { query: { versions: '' } });
    found.push(text);
    for (const [index, versionId] of all('VersionId').entries()) {
      const path = `${bucket}/${all('Key')[index]}`;
      const { headers, ...reply } = await s3.send('GET', path, {
        query: { versionId, partNumber: path.endsWith('large') ? '2' : '1' },
      });
      const fields = [...headers].filter(([name]) => !['date', 'x-amz-request-id'].includes(name));
      found.push([path, reply.status, reply.status === 405 || reply.text, fields]);
    }
  }
  return found;
}

test('clients know the same version ids, ETags, times and parts after a restore, and after a second one', async () => {
  const first = await newStore();
  const key = await first.client.ask(s3Api.key, { user: 'ann' });
  await first.client.ask(s3Api.bucket, { name: 'plain', owner: 'ann', quota: '1.5MiB' });
  await first.client.ask(s3Api.bucket, { name: 'docs', owner: 'ann' });
  const s3 = new TestClient(first.port, key);
  await s3.send('PUT', '/docs/a', { body: 'without an id' });
  await first.client.ask(s3Api.bucket, { name: 'docs', versions: 'on' });
  for (let draft = 0; draft < 4; draft++) await s3.send('PUT', '/docs/a', { body: `draft ${draft}` });
  for (const name of ['a', 'a', 'never']) await s3.send('DELETE', `/docs/${name}`);
  await putBytes([first.client], 'docs/file', Buffer.from('not from S3'));
  const [uploadId = ''] = (await s3.send('POST', '/docs/large', { query: { uploads: '' } })).all('UploadId');
  let parts = '';
  for (const [partNumber, body] of [
    ['1', randomBytes(5_242_880)],
    ['2', 'the end'],
  ] as const) {
    const { headers } = await s3.send('PUT', '/docs/large', { query: { uploadId, partNumber }, body });
    parts += `<Part><PartNumber>${partNumber}</PartNumber><ETag>${headers.get('etag')}</ETag></Part>`;
  }
  await s3.send('POST', '/docs/large', {
    query: { uploadId },
    body: `<CompleteMultipartUpload>${parts}</CompleteMultipartUpload>`,
  });
  await s3.send('PUT', '/plain/b', { body: 'old' });
  // Times have whole seconds.
  const stored = Math.floor(Date.now() / 1_000);
  await expect.poll(() => Math.floor(Date.now() / 1_000)).toBeGreaterThan(stored);

  const before = await known(first, key);
  const second = await moved(first, () =>
    s3.send('PUT', '/plain/b', { body: 'new', headers: { 'x-amz-meta-m': '1' } }),
  );
  expect(await known(second, key)).toEqual(before);
  expect(JSON.stringify(await known(second, key))).toMatch(
    /draft 3.*draft 0.*without an id.*not from S3.*the end.*old/,
  );

  const later = new TestClient(second.port, key);
  // An id that the first store has given out after its backup must not name other content.
  const lostId = (await s3.send('PUT', '/docs/later', { body: 'lost' })).headers.get('x-amz-version-id') ?? '';
  const id = (await later.send('PUT', '/docs/later', { body: 'later' })).headers.get('x-amz-version-id') ?? '';
  expect(Number(id)).toBeGreaterThan(Number(lostId) + 1_000_000);
  const unknown = await later.send('GET', '/docs/later', { query: { versionId: lostId } });
  expect(unknown.all('Code')).toEqual(['NoSuchVersion']);
  await later.send('PUT', '/docs/a', { body: 'later' });
  expect((await later.send('PUT', '/plain/c', { body: new Uint8Array(1_572_862) })).all('Code')).toEqual([
    'QuotaExceeded',
  ]);
  expect(await known(await moved(second), key)).toEqual(await known(second, key));
}, 120_000);
