import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { Agent, get, request, type IncomingMessage } from 'node:http';
import { Readable } from 'node:stream';
import { text } from 'node:stream/consumers';
import { freePorts } from '@grp/testkit/free-ports';
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest';
import { GrpError, silentLogger, systemClock, type Logger } from '@grp/core';
import { Access } from '../src/access.ts';
import type { ObjectStore, StoredVersion } from '../src/ports.ts';
import { S3Server } from '../src/server.ts';
import { TestClient } from '@grp/testkit/s3-client';
import { MemoryStore } from './memory-store.ts';

const store = new MemoryStore();
const server = new S3Server({ store, clock: systemClock(), logger: silentLogger, config: { requestsMax: 100 } });
let [ann, bob, nobody] = [] as unknown as [TestClient, TestClient, TestClient];
const mebibyte = 1_048_576;
let port = 0;

beforeAll(async () => {
  port = await server.listen('127.0.0.1', 0);
  ann = new TestClient(port, await server.access.createKey('ann'));
  bob = new TestClient(port, await server.access.createKey('bob'));
  nobody = new TestClient(port);
});

afterAll(() => server.close());

let buckets = 0;

async function newBucket(versions = false): Promise<string> {
  const bucket = `bucket-${++buckets}`;
  expect((await ann.send('PUT', `/${bucket}`)).status).toBe(200);
  const body = '<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>';
  if (versions) await ann.send('PUT', `/${bucket}`, { query: { versioning: '' }, body });
  return `/${bucket}`;
}

async function codeOf(reply: ReturnType<TestClient['send']>): Promise<string> {
  const { status, all } = await reply;
  return `${status} ${all('Code')[0] ?? ''}`;
}

describe('an object', () => {
  test('has its content, its MD5 and everything that was said about it', async () => {
    const bucket = await newBucket();
    const key = `${bucket}/a b/ä+&?%.txt`;
    const headers = { 'content-type': 'text/plain', 'x-amz-meta-colour': 'blue', 'cache-control': 'no-store' };
    const etag = `"${createHash('md5').update('content').digest('hex')}"`;
    expect((await ann.send('PUT', key, { headers, body: 'content' })).headers.get('etag')).toBe(etag);
    const found = await ann.send('GET', key);
    expect([found.status, found.text]).toEqual([200, 'content']);
    for (const [name, value] of Object.entries({ ...headers, etag })) expect(found.headers.get(name)).toBe(value);
    const part = await ann.send('GET', key, { headers: { range: 'bytes=2-4' } });
    expect([part.status, part.text, part.headers.get('content-range')]).toEqual([206, 'nte', 'bytes 2-4/7']);
    expect((await ann.send('GET', bucket, { query: { 'encoding-type': 'url' } })).all('Key')).toEqual([
      'a%20b/%C3%A4%2B%26%3F%25.txt',
    ]);
  });

  test('changes only under the conditions of the request', async () => {
    const key = `${await newBucket()}/a`;
    const put = (headers: Record<string, string>) => codeOf(ann.send('PUT', key, { headers, body: 'x' }));
    expect(await put({ 'if-match': '*' })).toBe('404 NoSuchKey');
    const all = await Promise.all([1, 2, 3].map(() => put({ 'if-none-match': '*' })));
    expect(all.toSorted()).toEqual(['200 ', '412 PreconditionFailed', '412 PreconditionFailed']);
    expect(await put({ 'if-none-match': '*' })).toBe('412 PreconditionFailed');
    expect(await put({ 'if-match': '"other"' })).toBe('412 PreconditionFailed');
    // All find the same version first. Those that come late try again with the next one.
    expect(await Promise.all([1, 2, 3].map(() => put({ 'if-match': '*' })))).toEqual(['200 ', '200 ', '200 ']);
    const etag = (await ann.send('HEAD', key)).headers.get('etag') ?? '';
    expect(await put({ 'if-match': etag })).toBe('200 ');
    expect((await ann.send('GET', key, { headers: { 'if-none-match': etag } })).status).toBe(304);
    expect(await codeOf(ann.send('GET', key, { headers: { 'if-match': '"other"' } }))).toBe('412 PreconditionFailed');
  });

  test('is not stored if a byte is missing or wrong', async () => {
    const bucket = await newBucket();
    const key = `${bucket}/a`;
    const md5 = createHash('md5').update('other').digest('base64');
    expect(await codeOf(ann.send('PUT', key, { headers: { 'content-md5': md5 }, body: 'x' }))).toBe('400 BadDigest');
    const headers = { 'x-amz-checksum-crc32': 'AAAAAA==' };
    const body = new Uint8Array(2 * mebibyte);
    expect(await codeOf(ann.send('PUT', key, { headers, body }))).toBe('400 BadDigest');
    await server.access.changeBucket(bucket.slice(1), () => ({ rights: { '*': 'write' } }));
    const other = { 'x-amz-content-sha256': '0'.repeat(64) };
    for (const content of ['x', body]) {
      expect(await codeOf(nobody.send('PUT', key, { headers: other, body: content }))).toBe(
        '400 XAmzContentSHA256Mismatch',
      );
    }
    expect((await ann.send('HEAD', key)).status).toBe(404);
  });

  test('is copied with its metadata, or with other metadata', async () => {
    const bucket = await newBucket();
    await ann.send('PUT', `${bucket}/a`, { headers: { 'x-amz-meta-x': '1' }, body: 'x' });
    const headers = { 'x-amz-copy-source': `${bucket}/a` };
    await ann.send('PUT', `${bucket}/b`, { headers });
    expect((await ann.send('GET', `${bucket}/b`)).headers.get('x-amz-meta-x')).toBe('1');
    expect(await codeOf(ann.send('PUT', `${bucket}/a`, { headers }))).toBe('400 InvalidRequest');
    const replaced = { ...headers, 'x-amz-metadata-directive': 'REPLACE', 'x-amz-meta-x': '2' };
    await ann.send('PUT', `${bucket}/a`, { headers: replaced });
    expect((await ann.send('HEAD', `${bucket}/a`)).headers.get('x-amz-meta-x')).toBe('2');
  });
});

describe('a list', () => {
  test('has pages, prefixes and a delimiter, in both versions', async () => {
    const bucket = await newBucket();
    for (const key of ['a/1', 'a/2', 'b', 'c/1', 'd']) await ann.send('PUT', `${bucket}/${key}`, { body: key });
    const first = await ann.send('GET', bucket, { query: { 'list-type': '2', delimiter: '/', 'max-keys': '2' } });
    expect([first.all('Key'), first.all('Prefix').filter(Boolean), first.all('IsTruncated')]).toEqual([
      ['b'],
      ['a/'],
      ['true'],
    ]);
    const token = first.all('NextContinuationToken')[0] ?? '';
    const query = { 'list-type': '2', delimiter: '/', 'continuation-token': token };
    expect((await ann.send('GET', bucket, { query })).all('Key')).toEqual(['d']);
    const old = await ann.send('GET', bucket, { query: { 'max-keys': '2', marker: 'a/1' } });
    expect(old.all('Key')).toEqual(['a/2', 'b']);
  });

  test('of uploads has pages that end with a key or a common prefix, and encodes both', async () => {
    const bucket = await newBucket();
    const keys = ['a/1', 'a/2', 'b ä', 'c/1', 'd'];
    for (const key of keys) await ann.send('POST', `${bucket}/${key}`, { query: { uploads: '' } });
    const found: string[] = [];
    let query: Record<string, string> = { uploads: '', delimiter: '/', 'max-uploads': '1', 'encoding-type': 'url' };
    for (let more = 'true'; more === 'true' && found.length < 9;) {
      const { all } = await ann.send('GET', bucket, { query });
      found.push(...all('Key'), ...all('Prefix').filter(Boolean));
      const [key = '', id = ''] = [...all('NextKeyMarker'), ...all('NextUploadIdMarker')];
      query = { ...query, 'key-marker': decodeURIComponent(key), 'upload-id-marker': id };
      more = all('IsTruncated')[0] ?? '';
    }
    expect(found).toEqual(['a/', 'b%20%C3%A4', 'c/', 'd']);
  });

  test('of buckets has pages, and those with a prefix', async () => {
    for (const name of ['pages-a', 'pages-b', 'pages-c']) await ann.send('PUT', `/${name}`);
    const query = { prefix: 'pages-', 'max-buckets': '2' };
    const first = await ann.send('GET', '/', { query });
    const token = first.all('ContinuationToken')[0] ?? '';
    const last = await ann.send('GET', '/', { query: { ...query, 'continuation-token': token } });
    expect([first.all('Name'), last.all('Name')]).toEqual([['pages-a', 'pages-b'], ['pages-c']]);
    expect([last.all('Prefix'), last.all('ContinuationToken')]).toEqual([['pages-'], []]);
  });

  test('takes only whole numbers in their range', async () => {
    const bucket = await newBucket();
    const uploadId = (await ann.send('POST', `${bucket}/a`, { query: { uploads: '' } })).all('UploadId')[0] ?? '';
    const lists: readonly (readonly [path: string, query: Record<string, string>, name: string])[] = [
      ['/', {}, 'max-buckets'],
      [bucket, {}, 'max-keys'],
      [bucket, { 'list-type': '2' }, 'max-keys'],
      [bucket, { versions: '' }, 'max-keys'],
      [bucket, { uploads: '' }, 'max-uploads'],
      [`${bucket}/a`, { uploadId }, 'max-parts'],
      [`${bucket}/a`, { uploadId }, 'part-number-marker'],
    ];
    for (const [path, query, name] of lists) {
      for (const wrong of ['abc', '-1', '1.5', '1e3', '99999999999']) {
        expect(await codeOf(ann.send('GET', path, { query: { ...query, [name]: wrong } }))).toBe('400 InvalidArgument');
      }
      const none = await ann.send('GET', path, { query: { ...query, [name]: '0' } });
      expect([none.status, none.all('IsTruncated')]).toEqual(name === 'max-buckets' ? [400, []] : [200, ['false']]);
    }
  });

  test('of versions has deletion markers, and each version can be read and deleted', async () => {
    const bucket = await newBucket(true);
    const put = await ann.send('PUT', `${bucket}/a`, { body: 'old' });
    const versionId = put.headers.get('x-amz-version-id') ?? '';
    await ann.send('PUT', `${bucket}/a`, { body: 'new' });
    expect((await ann.send('DELETE', `${bucket}/a`)).headers.get('x-amz-delete-marker')).toBe('true');
    expect(await codeOf(ann.send('GET', `${bucket}/a`))).toBe('404 NoSuchKey');
    expect((await ann.send('GET', `${bucket}/a`, { query: { versionId } })).text).toBe('old');
    const listed = await ann.send('GET', bucket, { query: { versions: '' } });
    const ids = listed.all('VersionId');
    expect([ids.length, listed.all('IsLatest')]).toEqual([3, ['true', 'false', 'false']]);
    expect(await codeOf(ann.send('DELETE', bucket))).toBe('409 BucketNotEmpty');
    const objects = ids.map((id) => `<Object><Key>a</Key><VersionId>${id}</VersionId></Object>`).join('');
    const deleted = await ann.send('POST', bucket, { query: { delete: '' }, body: `<Delete>${objects}</Delete>` });
    expect(deleted.all('Key')).toHaveLength(3);
    expect((await ann.send('DELETE', bucket)).status).toBe(204);
  });

  test('of versions has no deletion marker after a conditional deletion of an object that has never existed', async () => {
    const bucket = await newBucket(true);
    for (const tag of ['*', '"other"']) {
      expect((await ann.send('DELETE', `${bucket}/a`, { headers: { 'if-match': tag } })).status).toBe(204);
    }
    expect((await ann.send('GET', bucket, { query: { versions: '' } })).all('Key')).toEqual([]);
    expect((await ann.send('HEAD', `${bucket}/a`)).headers.get('x-amz-delete-marker')).toBe('false');
  });
});

describe('a multipart upload', () => {
  const part = Buffer.alloc(5 * mebibyte, 'p');

  async function begin(key: string): Promise<string> {
    return (await ann.send('POST', key, { query: { uploads: '' } })).all('UploadId')[0] ?? '';
  }

  async function sendPart(key: string, uploadId: string, partNumber: string, body: Buffer): Promise<string> {
    const { status, headers } = await ann.send('PUT', key, { query: { uploadId, partNumber }, body });
    return `${status} ${headers.get('etag')}`;
  }

  function complete(key: string, uploadId: string, tags: readonly string[]): ReturnType<TestClient['send']> {
    const parts = tags.map(
      (tag, index) => `<Part><PartNumber>${index + 1}</PartNumber><ETag>${tag.slice(4)}</ETag></Part>`,
    );
    const body = `<CompleteMultipartUpload>${parts.join('')}</CompleteMultipartUpload>`;
    return ann.send('POST', key, { query: { uploadId }, body });
  }

  test('becomes one object, also if the client asks twice', async () => {
    const key = `${await newBucket()}/big`;
    const id = await begin(key);
    const tags = [await sendPart(key, id, '1', part), await sendPart(key, id, '2', Buffer.from('end'))];
    await sendPart(key, id, '3', Buffer.from('not wanted'));
    const first = await complete(key, id, tags);
    expect(first.all('ETag')[0]).toMatch(/-2/);
    expect((await complete(key, id, tags)).all('ETag')).toEqual(first.all('ETag'));
    const range = { range: `bytes=${part.length - 2}-` };
    expect((await ann.send('GET', key, { headers: range })).text).toBe('ppend');
    const last = await ann.send('GET', key, { query: { partNumber: '2' } });
    expect([last.text, last.headers.get('x-amz-mp-parts-count')]).toEqual(['end', '2']);
    expect(await sendPart(key, id, '1', part)).toBe('404 null');
    await ann.send('DELETE', key);
    expect([...store.files.keys()].filter((name) => name.includes(id))).toEqual([]);
  });

  test.each([
    ['put', 'end'],
    ['remove', 'end'],
    ['remove', 'sent again'],
  ] as const)('keeps its parts if a shorter list is overtaken before its %s (last part: %s)', async (step, last) => {
    const key = `${await newBucket()}/big`;
    const id = await begin(key);
    const tags = [await sendPart(key, id, '1', part), await sendPart(key, id, '2', Buffer.from('end'))];
    let longer: Awaited<ReturnType<typeof complete>> | undefined;
    const proceed = store[step].bind(store) as (...args: unknown[]) => Promise<never>;
    const spy = vi.spyOn(store, step).mockImplementationOnce(async (...args: unknown[]) => {
      if (last !== 'end') tags[1] = await sendPart(key, id, '2', Buffer.from(last));
      longer = await complete(key, id, tags);
      return proceed(...args);
    });
    onTestFinished(() => spy.mockRestore());
    const shorter = await complete(key, id, tags.slice(0, 1));
    // Either list may win, but the object must have all the parts of the list that did.
    const found = await ann.send('GET', key);
    expect(found.text.slice(part.length - 1)).toBe(longer?.status === 200 ? `p${last}` : 'p');
    expect(shorter.status).toBe(200);
  });

  test('is completed while a repetition of the request is still discarding an unlisted part', async () => {
    const key = `${await newBucket()}/big`;
    const id = await begin(key);
    const tags = [await sendPart(key, id, '1', Buffer.from('wanted'))];
    await sendPart(key, id, '2', Buffer.from('not wanted'));
    const remove = store.remove.bind(store);
    const spy = vi.spyOn(store, 'remove').mockImplementationOnce(async (name, removal) => {
      const removed = await remove(name, removal);
      // The other request has just stored its empty replacement for the same part.
      await sendPart(key, id, '2', Buffer.alloc(0));
      return removed;
    });
    onTestFinished(() => spy.mockRestore());
    expect((await complete(key, id, tags)).status).toBe(200);
    expect((await ann.send('GET', key)).text).toBe('wanted');
  });

  test('needs the parts that were sent, of 5 MiB, in their order', async () => {
    const key = `${await newBucket()}/big`;
    const id = await begin(key);
    const [one, two] = [await sendPart(key, id, '1', Buffer.from('short')), await sendPart(key, id, '2', part)];
    expect(await codeOf(complete(key, id, [one, two]))).toBe('400 EntityTooSmall');
    expect(await codeOf(complete(key, id, [two, one]))).toBe('400 InvalidPart');
    expect(await codeOf(complete(key, 'f'.repeat(32), [one]))).toBe('404 NoSuchUpload');
  });

  test('is deleted with its bucket, but not by a request for an earlier bucket of that name', async () => {
    const bucket = await newBucket();
    const record = `/s3/bucket${bucket}`;
    const find = store.find.bind(store);
    const current = (await find(record)) as StoredVersion;
    const settings = JSON.parse(current.attributes ?? '') as { createdAt: number };
    const earlier = { ...current, attributes: JSON.stringify({ ...settings, createdAt: settings.createdAt - 1 }) };
    const uploadId = await begin(`${bucket}/big`);
    await sendPart(`${bucket}/big`, uploadId, '1', Buffer.from('x'));

    // The replica of this server still shows the earlier bucket, and the store checks the condition of each removal.
    const lagging = vi
      .spyOn(store, 'find')
      .mockImplementation(async (name, options?: Parameters<ObjectStore['find']>[1]) =>
        name === record && options?.mayLag === true ? earlier : find(name, options),
      );
    onTestFinished(() => lagging.mockRestore());
    const remove = store.remove.bind(store);
    const checking = vi.spyOn(store, 'remove').mockImplementation(async (name, removal) => {
      if (removal.ifBucket === undefined || removal.ifBucket.created === String(settings.createdAt)) {
        return remove(name, removal);
      }
      throw new GrpError({ code: 'TEST_CONFLICT', kind: 'conflict', message: 'The bucket has changed.' });
    });
    onTestFinished(() => checking.mockRestore());
    expect(await codeOf(ann.send('DELETE', bucket))).toBe('404 NoSuchBucket');
    lagging.mockRestore();
    expect((await ann.send('GET', `${bucket}/big`, { query: { uploadId } })).all('PartNumber')).toEqual(['1']);

    expect((await ann.send('DELETE', bucket)).status).toBe(204);
    expect([...store.files.keys()].filter((name) => name.includes(uploadId))).toEqual([]);
  });

  test('outlives a DeleteBucket that a concurrent put makes fail, as do the versions of a removed file', async () => {
    const bucket = await newBucket();
    const uploadId = await begin(`${bucket}/big`);
    const removedFile = `${bucket.slice(1)}/removed`;
    await store.put(removedFile, Buffer.from('x'), { attributes: '' });
    await store.remove(removedFile, {});
    const remove = store.remove.bind(store);
    const racing = vi.spyOn(store, 'remove').mockImplementation(async (name, removal) => {
      if (removal.ifBucket?.isEmpty !== true) return remove(name, removal);
      throw new GrpError({ code: 'TEST_CONFLICT', kind: 'conflict', message: 'The bucket is not empty.' });
    });
    onTestFinished(() => racing.mockRestore());
    const left = async () => [
      (await ann.send('GET', bucket, { query: { uploads: '' } })).all('UploadId'),
      store.files.has(removedFile),
    ];
    expect(await codeOf(ann.send('DELETE', bucket))).toBe('409 BucketNotEmpty');
    expect(await left()).toEqual([[uploadId], true]);

    racing.mockRestore();
    expect([await codeOf(ann.send('DELETE', bucket)), await codeOf(ann.send('PUT', bucket))]).toEqual(['204 ', '200 ']);
    expect(await left()).toEqual([[], false]);
  });

  test('that a crash has left behind is not in a new bucket, but stays if its bucket is created again', async () => {
    const bucket = await newBucket();
    const uploadId = await begin(`${bucket}/big`);
    const afterCreating = async () => {
      await ann.send('PUT', bucket);
      return (await ann.send('GET', bucket, { query: { uploads: '' } })).all('UploadId');
    };
    expect(await afterCreating()).toEqual([uploadId]);
    await server.access.removeBucket(bucket.slice(1));
    expect(await afterCreating()).toEqual([]);
  });

  test('that is aborted is deleted with its parts', async () => {
    const key = `${await newBucket()}/big`;
    const uploadId = await begin(key);
    await sendPart(key, uploadId, '1', Buffer.from('x'));
    await ann.send('DELETE', key, { query: { uploadId } });
    expect([...store.files.keys()].filter((name) => name.includes(uploadId))).toEqual([]);
  });
});

describe('rights', () => {
  test('are needed for everything, and a key can be taken back', async () => {
    const bucket = await newBucket();
    await ann.send('PUT', `${bucket}/a`, { body: 'x' });
    for (const client of [bob, nobody]) {
      for (const [method, path] of [
        ['GET', bucket],
        ['GET', `${bucket}/a`],
        ['GET', `${bucket}/none`],
        ['DELETE', `${bucket}/a`],
      ] as const) {
        expect(await codeOf(client.send(method, path))).toBe('403 AccessDenied');
      }
    }
    await server.access.changeBucket(bucket.slice(1), () => ({ rights: { bob: 'read', '*': 'read' } }));
    expect((await nobody.send('GET', `${bucket}/a`)).text).toBe('x');
    expect(await codeOf(bob.send('PUT', `${bucket}/a`, { body: 'y' }))).toBe('403 AccessDenied');
    expect(await codeOf(bob.send('PUT', bucket))).toBe('409 BucketAlreadyExists');
    const key = await server.access.createKey('ann');
    await server.access.removeKey(key.id);
    expect((await server.access.keys()).map(({ id }) => id)).not.toContain(key.id);
  });

  test('end with the key or the bucket, also while the copy of this node lacks the last changes', async () => {
    const lagging = new MemoryStore();
    const seen = new Map<string, StoredVersion>();
    const find = lagging.find.bind(lagging);
    lagging.find = async (name, options?: Parameters<ObjectStore['find']>[1]) => {
      const found = (options?.mayLag && seen.get(name)) || (await find(name, options));
      if (found !== undefined) seen.set(name, found);
      return found;
    };
    const access = new Access(lagging, systemClock());
    const { id } = await access.createKey('ann');
    await access.createBucket({ name: 'photos', owner: 'ann' }, false);
    expect([(await access.key(id))?.user, (await access.bucket('photos'))?.owner]).toEqual(['ann', 'ann']);
    await access.removeKey(id);
    await access.removeBucket('photos');
    expect([await access.key(id), await access.bucket('photos')]).toEqual([undefined, undefined]);
  });

  test('of a link are those of its parameters, and a header cannot add others', async () => {
    const bucket = await newBucket();
    await ann.send('PUT', `${bucket}/secret`, { body: 'x' });
    const put = ann.link('PUT', `${bucket}/a`);
    const fetchStatus = async (url: string, init?: RequestInit): Promise<number> => (await fetch(url, init)).status;
    for (const headers of [{ 'x-amz-copy-source': `${bucket}/secret` }, { 'x-amz-acl': 'public-read' }]) {
      expect(await fetchStatus(put, { method: 'PUT', headers })).toBe(403);
    }
    const open = { 'x-amz-acl': 'public-read', 'x-amz-meta-colour': 'blue' };
    for (const headers of [{}, { 'x-amz-acl': 'public-read' }]) {
      expect(await fetchStatus(ann.link('PUT', `${bucket}/a`, open), { method: 'PUT', headers, body: 'y' })).toBe(200);
    }
    const found = await nobody.send('GET', `${bucket}/a`);
    expect([found.text, found.headers.get('x-amz-meta-colour')]).toEqual(['y', 'blue']);
    const named = (name: string) => fetch(ann.link('GET', `${bucket}/a`, { 'response-content-disposition': name }));
    const disposition = (await named('attachment; filename="日本.pdf"')).headers.get('content-disposition') ?? '';
    expect(Buffer.from(disposition, 'latin1').toString()).toBe('attachment; filename="日本.pdf"');
    expect((await named('a\nb')).status).toBe(400);
    expect(await fetchStatus(ann.link('PUT', `${bucket}/a`, { 'x-amz-meta-x': 'a\nb' }), { method: 'PUT' })).toBe(400);
  });

  test('for everybody can be a document, as s3cmd sends it', async () => {
    const bucket = await newBucket();
    await ann.send('PUT', `${bucket}/a`, { body: 'x' });
    const query = { acl: '' };
    const before = (await ann.send('GET', `${bucket}/a`, { query })).text;
    const grant = (who: string, right: string): string =>
      before.replace(
        '</AccessControlList>',
        `<Grant><Grantee>${who}</Grantee><Permission>${right}</Permission></Grant>$&`,
      );
    const everybody = '<URI>http://acs.amazonaws.com/groups/global/AllUsers</URI>';
    expect((await ann.send('PUT', `${bucket}/a`, { query, body: grant(everybody, 'READ') })).status).toBe(200);
    expect((await nobody.send('GET', `${bucket}/a`)).text).toBe('x');
    for (const body of [grant('<ID>bob</ID>', 'READ'), grant(everybody, 'READ_ACP')]) {
      expect(await codeOf(ann.send('PUT', `${bucket}/a`, { query, body }))).toBe('501 NotImplemented');
    }
    expect((await ann.send('PUT', `${bucket}/a`, { query, body: before })).status).toBe(200);
    expect(await codeOf(nobody.send('GET', `${bucket}/a`))).toBe('403 AccessDenied');
  });

  test('to files that exist are not given with a new bucket', async () => {
    await store.put('papers/a', Buffer.from('x'), { attributes: 'of another program' });
    expect(await codeOf(bob.send('PUT', '/papers'))).toBe('409 BucketAlreadyExists');
    await server.access.createBucket({ name: 'papers', owner: 'bob' }, true);
    expect((await bob.send('GET', '/papers')).all('Key')).toEqual(['a']);
  });
});

test('a bucket can be the host of a request', async () => {
  const bucket = await newBucket();
  await ann.send('PUT', `${bucket}/a/b`, { headers: { 'x-amz-acl': 'public-read' }, body: 'x' });
  const found = await new Promise<IncomingMessage>((resolve, reject) => {
    const headers = { host: `${bucket.slice(1)}.localhost:${port}` };
    get({ host: '127.0.0.1', port, path: '/a/b', headers }, resolve).on('error', reject);
  });
  expect([found.statusCode, await text(found)]).toEqual([200, 'x']);
});

test('pages of other origins may do what the rules of the bucket allow', async () => {
  const bucket = await newBucket();
  const [url, query] = [`http://127.0.0.1:${port}${bucket}/a`, { cors: '' }];
  const ask = async (origin: string, method: string, names = 'content-type') => {
    const wanted = { 'access-control-request-method': method, 'access-control-request-headers': names };
    const { status, headers } = await fetch(url, { method: 'OPTIONS', headers: { origin, ...wanted } });
    return [status, headers.get('access-control-allow-origin')];
  };
  const page = 'https://app.example.org';
  expect(await ask(page, 'PUT')).toEqual([403, null]);
  expect(await codeOf(ann.send('GET', bucket, { query }))).toBe('404 NoSuchCORSConfiguration');
  const rule = [
    '<AllowedOrigin>https://*.example.org</AllowedOrigin><AllowedMethod>PUT</AllowedMethod>',
    '<AllowedHeader>Content-*</AllowedHeader><ExposeHeader>ETag</ExposeHeader>',
  ].join('');
  const body = `<CORSConfiguration><CORSRule>${rule}</CORSRule></CORSConfiguration>`;
  expect((await ann.send('PUT', bucket, { query, body })).status).toBe(200);
  expect((await ann.send('GET', bucket, { query })).text).toContain(rule);
  expect(await ask(page, 'PUT')).toEqual([200, page]);
  expect([
    await ask(page, 'GET'),
    await ask(page, 'PUT', 'x-amz-acl'),
    await ask('https://example.org', 'PUT'),
  ]).toEqual(Array.from({ length: 3 }, () => [403, null]));
  const headers = { origin: page };
  for (const link of [ann.link('PUT', `${bucket}/a`), url]) {
    const put = await fetch(link, { method: 'PUT', headers, body: 'x' });
    const reported = ['allow-origin', 'expose-headers'].map((name) => put.headers.get(`access-control-${name}`));
    expect([put.status, ...reported]).toEqual([link === url ? 403 : 200, page, 'ETag']);
  }
  expect((await ann.send('DELETE', bucket, { query })).status).toBe(204);
  expect(await ask(page, 'PUT')).toEqual([403, null]);
});

test('tags keep the order in which they were set', async () => {
  const key = `${await newBucket()}/a`;
  await ann.send('PUT', key, { headers: { 'x-amz-tagging': 'b=1&10=2&9=3' }, body: 'x' });
  expect((await ann.send('GET', key, { query: { tagging: '' } })).all('Key')).toEqual(['b', '10', '9']);
  const tags = ['z', '2', '1'].map((name) => `<Tag><Key>${name}</Key><Value></Value></Tag>`).join('');
  await ann.send('PUT', key, { query: { tagging: '' }, body: `<Tagging><TagSet>${tags}</TagSet></Tagging>` });
  expect((await ann.send('GET', key, { query: { tagging: '' } })).all('Key')).toEqual(['z', '2', '1']);
});

test('a key that cannot be decoded is refused', async () => {
  const bucket = await newBucket();
  const codes = ['%E4', '%zz', '%'].map(async (key) => {
    const [response] = (await once(get({ host: '127.0.0.1', port, path: `${bucket}/${key}` }), 'response')) as [
      IncomingMessage,
    ];
    return `${response.statusCode} ${/<Code>(\w+)/.exec(await text(response))?.[1]}`;
  });
  expect(await Promise.all(codes)).toEqual(['400 InvalidURI', '400 InvalidURI', '400 InvalidURI']);
  const headers = { 'x-amz-copy-source': `${bucket}/%E4` };
  expect(await codeOf(ann.send('PUT', `${bucket}/a`, { headers }))).toBe('400 InvalidURI');
});

test('what is not supported is refused, and never ignored', async () => {
  const bucket = await newBucket();
  for (const name of ['policy', 'lifecycle', 'website', 'object-lock']) {
    expect(await codeOf(ann.send('GET', bucket, { query: { [name]: '' } }))).toBe('501 NotImplemented');
  }
  const headers = { 'x-amz-server-side-encryption': 'AES256' };
  expect(await codeOf(ann.send('PUT', `${bucket}/a`, { headers, body: 'x' }))).toBe('501 NotImplemented');
  expect(await codeOf(ann.send('PUT', `${bucket}/${'k'.repeat(1_025)}`, { body: 'x' }))).toBe('400 KeyTooLongError');
  expect(await codeOf(ann.send('PATCH', bucket))).toBe('405 MethodNotAllowed');
});

test('a client that is refused can send all of its content, and reads the response', async () => {
  const upload = request({
    host: '127.0.0.1',
    port,
    method: 'PUT',
    path: '/none/a',
    headers: { 'content-length': 3_000 },
  });
  upload.write(Buffer.alloc(1_000));
  const [response] = (await once(upload, 'response')) as [IncomingMessage];
  expect(response.statusCode).toBe(404);
  for (let piece = 0; piece < 2; piece++) {
    await new Promise((resolve) => setTimeout(resolve, 50));
    await new Promise<void>((resolve, reject) =>
      upload.write(Buffer.alloc(1_000), (cause) => (cause ? reject(cause) : resolve())),
    );
  }
  upload.end();
  expect(await text(response)).toContain('NoSuchBucket');
});

test('a client that breaks off is no error of the server', async () => {
  const own = new MemoryStore();
  const logger = { log: vi.fn<Logger['log']>() };
  const other = new S3Server({ store: own, clock: systemClock(), logger });
  await other.access.createBucket({ name: 'open', owner: 'ann', rights: { '*': 'read' } }, false);
  await own.put('open/a', Buffer.alloc(9), { attributes: '{}' });
  const next = Promise.withResolvers<Buffer>();
  own.read = async () => Readable.from([Buffer.from('first'), next.promise]);
  const asked = get({ host: '127.0.0.1', port: await other.listen('127.0.0.1', 0), path: '/open/a' });
  asked.on('error', () => {});
  const [response] = (await once(asked, 'response')) as [IncomingMessage];
  await once(
    response.on('error', () => {}),
    'data',
  );
  asked.socket?.resetAndDestroy();
  next.resolve(Buffer.from('next'));
  await expect.poll(() => other.status().running).toBe(0);
  expect(logger.log.mock.calls).toEqual([]);
  await other.close();
});

test('removing a key ends its running upload, and no other', async () => {
  const bucket = await newBucket();
  await server.access.changeBucket(bucket.slice(1), () => ({ rights: { eve: 'write' } }));
  const key = await server.access.createKey('eve');
  const begin = (client: TestClient, name: string) => {
    const upload = request(client.link('PUT', `${bucket}/${name}`), {
      method: 'PUT',
      headers: { 'content-length': 4 },
    });
    upload.write('be');
    return upload;
  };
  const [ended, kept] = [begin(new TestClient(port, key), 'ended'), begin(ann, 'kept')];
  const failed = once(ended, 'error');
  await expect.poll(() => server.status().running).toBe(2);
  await server.access.removeKey(key.id);
  expect(await failed).toMatchObject([{ code: 'ECONNRESET' }]);
  const [response] = (await once(kept.end('ef'), 'response')) as [IncomingMessage];
  expect([response.resume().statusCode, (await ann.send('GET', `${bucket}/ended`)).status]).toEqual([200, 404]);
});

test('a server that stops finishes what was begun, and sends clients to other servers', async () => {
  const bucket = await newBucket();
  await server.access.changeBucket(bucket.slice(1), () => ({ rights: { '*': 'write' } }));
  const stopping = new S3Server({ store, clock: systemClock(), logger: silentLogger });
  const [free = 0] = await freePorts(1);
  const at = { host: '127.0.0.1', port: await stopping.listen('127.0.0.1', free) };
  const agent = new Agent({ keepAlive: true });
  const upload = request({ ...at, agent, method: 'PUT', path: `${bucket}/a`, headers: { 'content-length': 4 } });
  upload.write('be');
  await expect.poll(() => stopping.status().running).toBe(1);
  const closed = stopping.close(60_000);
  const refused = await new Promise<NodeJS.ErrnoException>((resolve) =>
    get({ ...at, path: bucket }).on('error', resolve),
  );
  expect(refused.code).toBe('ECONNREFUSED');
  upload.end('ef');
  const [response] = (await once(upload, 'response')) as [IncomingMessage];
  expect([response.resume().statusCode, response.headers.connection]).toEqual([200, 'close']);
  await closed;
  expect((await ann.send('GET', `${bucket}/a`)).text).toBe('beef');
});

test('a server reports requests and errors of its store, also if a listener throws', async () => {
  const own = new MemoryStore();
  const errors: Error[] = [];
  const other = new S3Server({ store: own, onError: (error) => errors.push(error) });
  await other.access.createBucket({ name: 'open', owner: 'ann', rights: { '*': 'read' } }, false);
  const events = Readable.from(other.events()).toArray();
  other.on('request', () => expect.unreachable('a listener'));
  const url = `http://127.0.0.1:${await other.listen('127.0.0.1', 0)}/open`;
  own.browse = ({ prefix }) =>
    prefix === 'open/'
      ? Promise.reject(new Error('the store'))
      : Promise.resolve({ versions: [], prefixes: [], more: false });
  expect([(await fetch(`${url}?secret`)).status, (await fetch(`${url}/a`)).status]).toEqual([500, 404]);
  await other.close();
  expect(await events).toMatchObject([
    { type: 'request', method: 'GET', path: '/open', status: 500 },
    { path: '/open/a', status: 404 },
  ]);
  expect(errors.map(({ message }) => /the store|a listener/.exec(message)?.[0])).toEqual([
    'the store',
    'a listener',
    'a listener',
  ]);
  expect(await other.closed).toBeUndefined();
});

test('wrong values for the server, its keys and its buckets are refused, and nothing is stored', async () => {
  const { access } = server;
  const name = (await newBucket()).slice(1);
  const before = [await access.keys(), await access.buckets()];
  const calls: readonly (readonly [string, () => unknown])[] = [
    ['ARGUMENT_INVALID', () => new S3Server({} as never)],
    ['ARGUMENT_INVALID', () => new S3Server({ store, domains: 'example.org' as never })],
    ['OPTION_UNKNOWN', () => new S3Server({ store, ssl: { cert: 'c', key: 'k' } } as never)],
    ['ARGUMENT_INVALID', () => server.listen('127.0.0.1', undefined as never)],
    ['ARGUMENT_INVALID', () => access.createKey(undefined as never)],
    ['OPTION_UNKNOWN', () => access.createKey('ann', { readonly: true } as never)],
    ['ARGUMENT_INVALID', () => access.createBucket({ name: 'ownerless' } as never, false)],
    ['ARGUMENT_INVALID', () => access.changeBucket(name, () => ({ acl: 'public' as never }))],
    ['ARGUMENT_INVALID', () => access.changeBucket(name, () => ({ rights: new Map() as never }))],
    ['CALLBACK_ASYNC', () => access.changeBucket(name, (async () => ({ acl: 'private' })) as never)],
    ['ARGUMENT_INVALID', () => access.allows(undefined as never, `${name}/a`, 'read')],
  ];
  for (const [code, call] of calls) await expect(async () => call()).rejects.toMatchObject({ code });
  expect([await access.keys(), await access.buckets()]).toEqual(before);
});

test.each([
  [1, '200 '],
  [10, '503 ServiceUnavailable'],
])('a copy whose source is replaced %i times before its first byte gets %s', async (count, expected) => {
  const bucket = await newBucket();
  await ann.send('PUT', `${bucket}/a`, { body: 'x' });
  const [uploadId = ''] = (await ann.send('POST', `${bucket}/b`, { query: { uploads: '' } })).all('UploadId');
  const gone = new GrpError({ code: 'DFS_NOT_FOUND', kind: 'not-found', message: 'It was replaced.' });

  for (const query of [{}, { uploadId, partNumber: '1' }]) {
    using read = vi.spyOn(store, 'read');
    for (let left = count; left > 0; left--) read.mockRejectedValueOnce(gone);
    const headers = { 'x-amz-copy-source': `${bucket}/a` };
    expect(await codeOf(ann.send('PUT', `${bucket}/b`, { query, headers }))).toBe(expected);
  }
});

test('an object can be copied onto itself with a storage class or its version id', async () => {
  const key = `${await newBucket()}/a`;
  await ann.send('PUT', key, { body: 'x' });
  for (const more of [{ 'x-amz-storage-class': 'STANDARD' }, { 'x-amz-copy-source': `${key}?versionId=null` }]) {
    expect(await codeOf(ann.send('PUT', key, { headers: { 'x-amz-copy-source': key, ...more } }))).toBe('200 ');
  }
});

test('a key that is too long fails only its own part of a deletion', async () => {
  const body = `<Delete><Object><Key>a</Key></Object><Object><Key>${'k'.repeat(1_025)}</Key></Object></Delete>`;
  expect(await codeOf(ann.send('POST', await newBucket(), { query: { delete: '' }, body }))).toBe(
    '200 KeyTooLongError',
  );
});
