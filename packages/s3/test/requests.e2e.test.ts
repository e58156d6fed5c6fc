import { createHmac, hash } from 'node:crypto';
import { once } from 'node:events';
import { connect } from 'node:net';
import { setTimeout as pause } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest';
import { silentLogger, systemClock } from '@grp/core';
import type { Bucket } from '../src/records.ts';
import { checksumAlgorithms, createChecksum, type ChecksumAlgorithm } from '../src/checksums.ts';
import { S3Error } from '../src/errors.ts';
import type { ObjectStore } from '../src/ports.ts';
import { S3Server } from '../src/server.ts';
import { canonicalRequest } from '../src/signature.ts';
import { signedHeaders, TestClient, type Key, type Reply } from '@grp/testkit/s3-client';
import { MemoryStore } from './memory-store.ts';

type Fields = Readonly<Record<string, string>>;

const store = new MemoryStore();
const server = new S3Server({ store, clock: systemClock(), logger: silentLogger });
let port = 0;
let key: Key;
let ann: TestClient;
let buckets = 0;

beforeAll(async () => {
  port = await server.listen('127.0.0.1', 0);
  key = await server.access.createKey('ann');
  ann = new TestClient(port, key);
});

afterAll(() => server.close());

async function newBucket(settings: Partial<Bucket> = {}): Promise<string> {
  const name = `bucket-${++buckets}`;
  await server.access.createBucket({ name, owner: 'ann', ...settings }, false);
  return `/${name}`;
}

async function codeOf(reply: Promise<Reply>): Promise<string> {
  const { status, all } = await reply;
  return `${status} ${all('Code')[0] ?? ''}`.trim();
}

function sumOf(algorithm: ChecksumAlgorithm, content: string): string {
  const checksum = createChecksum(algorithm);
  checksum.update(Buffer.from(content));
  return checksum.digest();
}

/** Begins an upload and stores its only part. */
async function upload(path: string, body: string, headers: Fields = {}) {
  const [uploadId = ''] = (await ann.send('POST', path, { query: { uploads: '' }, headers })).all('UploadId');
  const part = await ann.send('PUT', path, { query: { uploadId, partNumber: '1' }, body });
  const complete = (given: Fields = {}, sum = ''): Promise<Reply> => {
    const parts = `<Part><PartNumber>1</PartNumber><ETag>${part.headers.get('etag')}</ETag>${sum}</Part>`;
    const document = `<CompleteMultipartUpload>${parts}</CompleteMultipartUpload>`;
    return ann.send('POST', path, { query: { uploadId }, headers: given, body: document });
  };
  return { uploadId, complete };
}

describe('a request that the server does not know', () => {
  test.each<[string, Fields, Fields, string?]>([
    ['PUT', { annotation: '', annotationName: 'note' }, {}, 'a note'],
    ['DELETE', { annotation: '', annotationName: 'note' }, {}],
    ['GET', { annotation: '' }, {}],
    ['PUT', { renameObject: '' }, { 'x-amz-rename-source': 'other' }],
    ['PUT', { partNumber: '1' }, {}, 'a part without its upload'],
    ['PUT', { versionId: '1' }, {}, 'another content for a version'],
    ['PUT', {}, { 'content-range': 'bytes 0-0/7' }, 'x'],
    ['PUT', {}, { 'x-amz-checksum-xxhash64': 'AAAAAAAAAAA=' }, 'x'],
    ['PUT', {}, { 'x-amz-sdk-checksum-algorithm': 'XXHASH3' }, 'x'],
    ['DELETE', {}, { 'if-none-match': '*' }],
    ['PUT', { tagging: '' }, {}, '<Tagging><TagSet/><NewThing/></Tagging>'],
  ])('changes nothing: %s %j %j', async (method, query, headers, body) => {
    const path = `${await newBucket()}/a`;
    await ann.send('PUT', path, { body: 'content' });
    expect(await codeOf(ann.send(method, path, { query, headers, ...(body && { body }) }))).toBe('501 NotImplemented');
    expect((await ann.send('GET', path, { query: { v: '3' } })).text).toBe('content');
  });

  test('neither deletes nor creates a bucket', async () => {
    const bucket = await newBucket();
    const tags = '<CreateBucketConfiguration><Tags><Tag/></Tags></CreateBucketConfiguration>';
    const refused = [
      ann.send('DELETE', bucket, { query: { metadataConfiguration: '' } }),
      ann.send('POST', bucket, { body: 'a form' }),
      ann.send('PUT', '/new', { body: tags }),
      ann.send('PUT', '/new', { headers: { 'x-amz-bucket-object-lock-enabled': 'true' } }),
    ];
    expect(await Promise.all(refused.map(codeOf))).toEqual(refused.map(() => '501 NotImplemented'));
    expect([await codeOf(ann.send('HEAD', bucket)), await codeOf(ann.send('HEAD', '/new'))]).toEqual(['200', '404']);
  });
});

test('a header that was added to a signed request is refused, unless it has no effect', async () => {
  const url = `${await newBucket()}/a`;
  const put = async (added: Fields) => {
    const signed = signedHeaders(key, { method: 'PUT', url, headers: {}, payload: hash('sha256', 'x') });
    const response = await fetch(`http://127.0.0.1:${port}${url}`, {
      method: 'PUT',
      headers: { ...signed, ...added },
      body: 'x',
    });
    return `${response.status} ${await response.text()}`;
  };
  expect(await put({ 'x-amz-acl': 'public-read' })).toMatch(/^403 .*AccessDenied.*x-amz-acl/s);
  expect(await codeOf(ann.send('HEAD', url))).toBe('404');
  expect(await put({ 'x-amz-user-agent': 'browser', 'x-amz-cf-id': '1', 'x-amzn-trace-id': '1' })).toBe('200 ');
});

test('a client that never finishes its headers is disconnected, but a slow body may take longer', async () => {
  const own = new S3Server({ store, clock: systemClock(), logger: silentLogger, config: { stallMs: 1_000 } });
  onTestFinished(() => own.close());
  const [ownPort, bucket] = [await own.listen('127.0.0.1', 0), await newBucket({ rights: { '*': 'write' } })];
  const trickle = async (head: string): Promise<string> => {
    const socket = connect(ownPort, '127.0.0.1').on('error', () => {});
    socket.write(`PUT ${bucket}/a HTTP/1.1\r\nhost: here\r\n${head}`);
    const timer = setInterval(() => socket.write('x'), 100);
    const [response] = await once(socket, 'data').finally(() => clearInterval(timer));
    socket.destroy();
    return String(response).slice(0, 12);
  };
  const responses = await Promise.all([trickle('x-padding: '), trickle('content-length: 30\r\n\r\n')]);
  expect(responses).toEqual(['HTTP/1.1 408', 'HTTP/1.1 200']);
});

test('a read ignores words that S3 does not know', async () => {
  const bucket = await newBucket({ rights: { '*': 'read' } });
  await ann.send('PUT', `${bucket}/a`, { body: 'content' });
  const read = async (path: string) => (await fetch(`http://127.0.0.1:${port}${bucket}${path}`)).text();
  for (const word of ['download', 'nocache', 'raw&v=3', 'session', 'torrent=1']) {
    expect(await read(`/a?${word}`)).toBe('content');
  }
  expect(await read('?nocache')).toContain('<Key>a</Key>');
  for (const path of ['?policy', '/a?torrent', '/a?acl&tagging']) expect(await read(path)).toContain('NotImplemented');
});

test('a cache that has got a time in the future gets the newest version', async () => {
  const path = `${await newBucket()}/a`;
  await ann.send('PUT', path, { body: 'x' });
  const since = (aheadMs: number) => ({
    headers: { 'if-modified-since': new Date(Date.now() + aheadMs).toUTCString() },
  });
  expect([await codeOf(ann.send('GET', path, since(5_000))), await codeOf(ann.send('GET', path, since(3e10)))]).toEqual(
    ['304', '200'],
  );
});

test('a range outside of an object names its size, and the last bytes of an empty object are no content', async () => {
  const bucket = await newBucket();
  await ann.send('PUT', `${bucket}/empty`, { body: '' });
  await ann.send('PUT', `${bucket}/full`, { body: 'content' });
  const read = async (name: string, range: string) => {
    const { status, text, all } = await ann.send('GET', `${bucket}/${name}`, { headers: { range } });
    return status === 416 ? [...all('RangeRequested'), ...all('ActualObjectSize')] : [status, text];
  };
  expect(await read('empty', 'bytes=0-8388607')).toEqual(['bytes=0-8388607', '0']);
  expect(await read('empty', 'bytes=-8')).toEqual([200, '']);
  expect(await read('full', 'bytes=7-')).toEqual(['bytes=7-', '7']);
  expect(await read('full', 'bytes=-0')).toEqual(['bytes=-0', '7']);
  expect(await read('full', 'bytes=-2')).toEqual([206, 'nt']);
});

describe('a bucket', () => {
  const create = (bucket: string, acl?: string) =>
    codeOf(ann.send('PUT', bucket, { headers: acl === undefined ? {} : { 'x-amz-acl': acl } }));
  const isPublic = async (bucket: string) => (await fetch(`http://127.0.0.1:${port}${bucket}`)).ok;

  const enforced = { 'x-amz-object-ownership': 'BucketOwnerEnforced' };
  const published = { 'x-amz-acl': 'public-read' };

  test('with ACLs turned off refuses every ACL that grants access, and takes the others', async () => {
    const both = { headers: { ...enforced, ...published } };
    expect(await codeOf(ann.send('PUT', '/enforced', both))).toBe('400 InvalidBucketAclWithObjectOwnership');
    expect(await codeOf(ann.send('PUT', '/enforced', { headers: enforced }))).toBe('200');
    for (const acl of ['private', 'bucket-owner-full-control']) {
      expect(await codeOf(ann.send('PUT', '/enforced/a', { headers: { 'x-amz-acl': acl }, body: 'x' }))).toBe('200');
    }
    const refused = await Promise.all(
      [
        ann.send('PUT', '/enforced/b', { headers: published, body: 'x' }),
        ann.send('PUT', '/enforced/b', { headers: { ...published, 'x-amz-copy-source': '/enforced/a' } }),
        ann.send('POST', '/enforced/b', { headers: published, query: { uploads: '' } }),
        ann.send('PUT', '/enforced/a', { headers: published, query: { acl: '' } }),
        ann.send('PUT', '/enforced', { headers: published, query: { acl: '' } }),
        ann.send('PUT', '/enforced', { headers: published }),
      ].map(codeOf),
    );
    expect(refused).toEqual(refused.map(() => '400 AccessControlListNotSupported'));
    expect([await isPublic('/enforced'), await isPublic('/enforced/a')]).toEqual([false, false]);
  });

  test('stops publishing when its ACLs are turned off, but keeps the rights that an operator has given', async () => {
    const bucket = await newBucket({ acl: 'public-read' });
    await ann.send('PUT', `${bucket}/a`, { headers: published, body: 'x' });
    const open = async () => [await isPublic(bucket), await isPublic(`${bucket}/a`)];
    expect(await open()).toEqual([true, true]);
    expect(await codeOf(ann.send('PUT', bucket, { headers: enforced }))).toBe('200');
    expect(await codeOf(ann.send('PUT', bucket))).toBe('200');
    expect(await open()).toEqual([false, false]);
    expect((await ann.send('GET', `${bucket}/a`, { query: { acl: '' } })).all('Permission')).toEqual(['FULL_CONTROL']);

    await server.access.changeBucket(bucket.slice(1), () => ({ rights: { '*': 'read' } }));
    expect(await open()).toEqual([true, true]);
  });

  test('that is created again gets the ACL of the request, if that has one', async () => {
    expect([await create('/again', 'public-read'), await isPublic('/again')]).toEqual(['200', true]);
    expect([await create('/again'), await isPublic('/again')]).toEqual(['200', true]);
    expect([await create('/again', 'private'), await isPublic('/again')]).toEqual(['200', false]);
    const { version } = (await store.find('/s3/bucket/again')) ?? {};
    expect(await create('/again', 'private')).toBe('200');
    expect(await store.find('/s3/bucket/again')).toMatchObject({ version });
  });

  test('that an operator has opened to everybody cannot be created again as private', async () => {
    expect(await create(await newBucket({ rights: { '*': 'read' } }), 'private')).toBe('409 BucketAlreadyOwnedByYou');
  });

  test('is not created with a mistyped ACL, and the response names the right ones', async () => {
    const { status, text } = await ann.send('PUT', '/mistyped', { headers: { 'x-amz-acl': 'public_read' } });
    expect([status, text]).toEqual([400, expect.stringContaining('public_read is none of private, public-read')]);
    expect(await create('/mistyped', 'log-delivery-write')).toBe('501 NotImplemented');
  });

  test.each([
    ['https://app.example.org', 'true'],
    ['*', null],
  ])('with the CORS origin %s responds with Access-Control-Allow-Credentials: %s', async (allowed, expected) => {
    const url = `http://127.0.0.1:${port}${await newBucket({ cors: [{ origins: [allowed], methods: ['GET'] }] })}/a`;
    const headers = { origin: 'https://app.example.org', 'access-control-request-method': 'GET' };
    for (const method of ['OPTIONS', 'GET']) {
      expect((await fetch(url, { method, headers })).headers.get('access-control-allow-credentials')).toBe(expected);
    }
  });
});

test('the headers that s3cmd repeats when it copies an object are accepted', async () => {
  const bucket = await newBucket();
  await ann.send('PUT', `${bucket}/a`, { body: 'x' });
  const headers = {
    'x-amz-metadata-directive': 'REPLACE',
    'x-amz-tagging-count': '1',
    'x-amz-storage-class': 'STANDARD',
  };
  const requests = [
    ann.send('POST', `${bucket}/b`, { query: { uploads: '' }, headers }),
    ann.send('PUT', `${bucket}/b`, { headers: { ...headers, 'x-amz-copy-source': `${bucket}/a` } }),
  ];
  expect(await Promise.all(requests.map(codeOf))).toEqual(['200', '200']);
});

describe('a checksum', () => {
  test.each(checksumAlgorithms)('%s is checked in a header and in a link', async (algorithm) => {
    const path = `${await newBucket()}/a`;
    const name = `x-amz-checksum-${algorithm}`;
    const headers = { [name]: sumOf(algorithm, 'right') };
    const byLink = async (fixed: Fields, body: string) =>
      (await fetch(ann.link('PUT', path, fixed), { method: 'PUT', body })).status;
    expect(await codeOf(ann.send('PUT', path, { headers, body: 'wrong' }))).toBe('400 BadDigest');
    expect([await byLink(headers, 'wrong'), await byLink(headers, 'right')]).toEqual([400, 200]);
    // The SDKs put this into every link.
    expect(await byLink({ [name]: sumOf(algorithm, '') }, 'any')).toBe(200);
  });

  test('is checked also beside another one, and must come if it is announced', async () => {
    const path = `${await newBucket({ rights: { '*': 'write' } })}/a`;
    const both = { 'x-amz-checksum-crc32': sumOf('crc32', 'x'), 'x-amz-checksum-sha1': sumOf('sha1', 'y') };
    expect(await codeOf(ann.send('PUT', path, { headers: both, body: 'x' }))).toBe('400 BadDigest');
    const chunked = (announced: Fields, trailer: string) => {
      const headers = {
        'x-amz-content-sha256': 'STREAMING-UNSIGNED-PAYLOAD-TRAILER',
        'x-amz-decoded-content-length': '1',
        ...announced,
      };
      return codeOf(new TestClient(port).send('PUT', path, { headers, body: `1\r\nx\r\n0\r\n${trailer}\r\n` }));
    };
    const announced = { 'x-amz-trailer': 'x-amz-checksum-crc32' };
    expect(await chunked(announced, '')).toBe('400 IncompleteBody');
    expect(await chunked({}, 'x-amz-checksum-crc32:AAAAAA==\r\n')).toBe('400 InvalidRequest');
    // minio-go sends empty lines between the trailing headers.
    expect(await chunked(announced, '\r\nx-amz-checksum-crc32:AAAAAA==\n\r\n')).toBe('400 BadDigest');
    expect(await chunked(announced, '\n'.repeat(9_000))).toBe('400 IncompleteBody');
    expect(await chunked(announced, `\r\nx-amz-checksum-crc32:${sumOf('crc32', 'x')}\n\r\n`)).toBe('200');
    expect(await chunked({ 'x-amz-content-sha256': 'no hash' }, '')).toBe('400 InvalidArgument');
  });

  test('of a whole upload is checked also if its parts came without one', async () => {
    const path = `${await newBucket()}/a`;
    const asked = { 'x-amz-checksum-algorithm': 'CRC32', 'x-amz-checksum-type': 'FULL_OBJECT' };
    const { complete } = await upload(path, 'content', asked);
    expect(await codeOf(complete({ 'x-amz-checksum-crc32': 'AAAAAA==' }))).toBe('400 BadDigest');
    expect(await codeOf(complete({ 'x-amz-checksum-type': 'COMPOSITE' }))).toBe('400 BadDigest');
    expect(await codeOf(complete({ 'x-amz-checksum-sha1': sumOf('sha1', 'content') }))).toBe('400 InvalidRequest');
    expect(await codeOf(complete({}, '<ChecksumSHA1>AAAA</ChecksumSHA1>'))).toBe('400 InvalidPart');
    expect(await codeOf(complete({ 'x-amz-mp-object-size': '8' }))).toBe('400 InvalidRequest');
    const done = await complete({ 'x-amz-checksum-crc32': sumOf('crc32', 'content') });
    expect(done.all('Location')).toEqual([`http://127.0.0.1:${port}${path}`]);
  });
});

describe('a copy', () => {
  test('takes its tags, metadata and checksum from where the request says', async () => {
    const bucket = await newBucket();
    await ann.send('PUT', `${bucket}/a`, { headers: { 'x-amz-tagging': 's=old', 'x-amz-meta-m': 'old' }, body: 'x' });
    const copy = (headers: Fields) =>
      ann.send('PUT', `${bucket}/b`, { headers: { 'x-amz-copy-source': `${bucket}/a`, ...headers } });
    const copied = async (tags: string, metadata: string) => {
      await copy({
        'x-amz-tagging': 's=new',
        'x-amz-meta-m': 'new',
        'x-amz-tagging-directive': tags,
        'x-amz-metadata-directive': metadata,
      });
      const [tag] = (await ann.send('GET', `${bucket}/b`, { query: { tagging: '' } })).all('Value');
      return [tag, (await ann.send('HEAD', `${bucket}/b`)).headers.get('x-amz-meta-m')];
    };
    expect(await copied('REPLACE', 'COPY')).toEqual(['new', 'old']);
    expect(await copied('COPY', 'REPLACE')).toEqual(['old', 'new']);
    expect((await copy({ 'x-amz-checksum-algorithm': 'SHA256' })).all('ChecksumSHA256')).toEqual([
      sumOf('sha256', 'x'),
    ]);
    expect(await codeOf(copy({ 'x-amz-metadata-directive': 'MERGE' }))).toBe('400 InvalidArgument');
    expect(await codeOf(copy({ 'x-amz-source-expected-bucket-owner': 'bob' }))).toBe('403 AccessDenied');
  });

  /** A server that disconnects silent clients after a second, and whose store waits for `before` at each put. */
  async function slowServer(before: () => Promise<void>) {
    const slow = new MemoryStore();
    const own = new S3Server({ store: slow, clock: systemClock(), logger: silentLogger, config: { stallMs: 1_000 } });
    onTestFinished(() => own.close());
    await own.access.createBucket(
      { name: 'docs', owner: 'ann', rights: { '*': 'write' }, versioning: 'Enabled' },
      false,
    );
    const ownPort = await own.listen('127.0.0.1', 0);
    const client = new TestClient(ownPort);
    await client.send('PUT', '/docs/a', { body: new Uint8Array(2_000_000) });
    const put = slow.put.bind(slow);
    slow.put = (...given) => before().then(() => put(...given));
    return { client, ownPort };
  }

  test('that takes long gets blanks and the id of its version; only a silent client is disconnected', async () => {
    const { client, ownPort } = await slowServer(() => pause(1_300));
    const silent = connect(ownPort, '127.0.0.1').resume();
    silent.write('PUT /docs/d HTTP/1.1\r\nhost: here\r\ncontent-length: 5\r\n\r\nx');
    const [copy, put] = await Promise.all([
      client.send('PUT', '/docs/b', { headers: { 'x-amz-copy-source': 'docs/a' } }),
      client.send('PUT', '/docs/c', { body: 'x' }),
      once(silent, 'close'),
    ]);
    expect(copy.text).toMatch(/^<\?xml[^>]*>\n +<CopyObjectResult/);
    expect(put.status).toBe(200);
    const versionId = copy.headers.get('x-amz-version-id') ?? '';
    const found = await client.send('HEAD', '/docs/b', { query: { versionId } });
    expect([found.status, found.headers.get('x-amz-version-id')]).toEqual([200, versionId]);
  });

  test('that fails after its response has begun ends with the error', async () => {
    const { client } = await slowServer(() => pause(700).then(() => Promise.reject(new S3Error('SlowDown', 'Later.'))));
    expect(await codeOf(client.send('PUT', '/docs/b', { headers: { 'x-amz-copy-source': 'docs/a' } }))).toBe(
      '200 SlowDown',
    );
  });
});

describe('a response', () => {
  test('has a range only of the content that If-Range names', async () => {
    const path = `${await newBucket()}/a`;
    const old = (await ann.send('PUT', path, { body: 'old old' })).headers.get('etag') ?? '';
    await ann.send('PUT', path, { body: 'new new' });
    const { headers } = await ann.send('HEAD', path);
    const known = [
      old,
      new Date(0).toUTCString(),
      `W/${headers.get('etag')}`,
      headers.get('etag'),
      headers.get('last-modified'),
    ];
    const replies = known.map((one) =>
      ann.send('GET', path, { headers: { range: 'bytes=4-', 'if-range': one ?? '' } }),
    );
    expect((await Promise.all(replies)).map(({ text }) => text)).toEqual([
      'new new',
      'new new',
      'new new',
      'new',
      'new',
    ]);
  });

  test('for the part of an empty object has no range', async () => {
    const path = `${await newBucket()}/a`;
    await ann.send('PUT', path, { body: '' });
    const { status, headers } = await ann.send('GET', path, { query: { partNumber: '1' } });
    expect([status, headers.get('content-range')]).toEqual([200, null]);
  });

  test('lists versions and deletion markers in one order, with the times of their headers', async () => {
    const bucket = await newBucket({ versioning: 'Enabled' });
    for (const name of ['a', 'b']) await ann.send('PUT', `${bucket}/${name}`, { body: name });
    await ann.send('DELETE', `${bucket}/a`);
    const { text, all } = await ann.send('GET', bucket, { query: { versions: '' } });
    const order = [...text.matchAll(/<(Version|DeleteMarker)><Key>(.)/g)].map(([, kind, name]) => `${kind} ${name}`);
    expect(order).toEqual(['DeleteMarker a', 'Version a', 'Version b']);
    const modified = (await ann.send('HEAD', `${bucket}/b`)).headers.get('last-modified') ?? '';
    expect(all('LastModified')[2]).toBe(new Date(modified).toISOString());
  });

  test('has a file name that is not ASCII in UTF-8, also if the store has the content in memory', async () => {
    const path = `${await newBucket()}/a`;
    await ann.send('PUT', path, { body: 'short' });
    const read = vi.spyOn(store as ObjectStore, 'read').mockImplementation(async () => Buffer.from('short'));
    onTestFinished(() => read.mockRestore());
    const wanted = 'attachment; filename="отчёт.pdf"';
    for (const method of ['GET', 'HEAD']) {
      const { headers } = await ann.send(method, path, { query: { 'response-content-disposition': wanted } });
      expect(Buffer.from(headers.get('content-disposition') ?? '', 'latin1').toString()).toBe(wanted);
    }
  });

  test('has the ID of a rule for browsers', async () => {
    const bucket = await newBucket();
    const rule = '<ID>app</ID><AllowedOrigin>*</AllowedOrigin><AllowedMethod>GET</AllowedMethod>';
    const query = { cors: '' };
    await ann.send('PUT', bucket, {
      query,
      body: `<CORSConfiguration><CORSRule>${rule}</CORSRule></CORSConfiguration>`,
    });
    expect((await ann.send('GET', bucket, { query })).all('ID')).toEqual(['app']);
  });
});

test('signatures sort parameters and headers by their names', async () => {
  const request = { method: 'PUT', url: '/b/a?user-id=7&user=b&user=a', rawHeaders: [] };
  expect(canonicalRequest(request, { signedHeaders: [], payload: '' }).split('\n')[2]).toBe('user=a&user=b&user-id=7');
  const path = `${await newBucket()}/a`;
  const signed = `PUT\n\n\n9999999999\nx-amz-meta-user:ann\nx-amz-meta-user-id:7\n${path}`;
  const Signature = createHmac('sha1', key.secret).update(signed).digest('base64');
  const query = new URLSearchParams({
    'x-amz-meta-user': 'ann',
    'x-amz-meta-user-id': '7',
    AWSAccessKeyId: key.id,
    Expires: '9999999999',
    Signature,
  });
  const put = await fetch(`http://127.0.0.1:${port}${path}?${query.toString()}`, {
    method: 'PUT',
    body: Buffer.from('x'),
  });
  expect([put.status, put.headers.get('etag')]).toEqual([200, `"${hash('md5', 'x')}"`]);
});

test('an upload is aborted, and an object replaced, only if the time in the request is right', async () => {
  const bucket = await newBucket();
  const path = `${bucket}/a`;
  const { uploadId } = await upload(path, 'x');
  const [began = ''] = (await ann.send('GET', bucket, { query: { uploads: '' } })).all('Initiated');
  const abort = (time: Date) =>
    codeOf(
      ann.send('DELETE', path, {
        query: { uploadId },
        headers: { 'x-amz-if-match-initiated-time': time.toUTCString() },
      }),
    );
  expect([await abort(new Date(0)), await abort(new Date(began))]).toEqual(['412 PreconditionFailed', '204']);
  await ann.send('PUT', path, { body: 'x' });
  const headers = { 'if-unmodified-since': new Date(0).toUTCString() };
  expect(await codeOf(ann.send('PUT', path, { headers, body: 'y' }))).toBe('412 PreconditionFailed');
});

test('a bucket whose files were removed without S3 can be deleted and created again', async () => {
  const bucket = await newBucket();
  await ann.send('PUT', `${bucket}/a`, { body: 'x' });
  await store.remove(`${bucket.slice(1)}/a`, {});
  expect([await codeOf(ann.send('DELETE', bucket)), await codeOf(ann.send('PUT', bucket))]).toEqual(['204', '200']);
});

describe('limits', () => {
  test('a read-only key changes nothing, also in the buckets of its user and with a link', async () => {
    const bucket = await newBucket();
    await ann.send('PUT', `${bucket}/a`, { body: 'x' });
    const limited = await server.access.createKey('ann', { readOnly: true });
    const reader = new TestClient(port, limited);
    expect((await reader.send('GET', `${bucket}/a`)).text).toBe('x');
    const changes = [
      reader.send('PUT', '/mine'),
      reader.send('PUT', `${bucket}/b`, { body: 'x' }),
      reader.send('DELETE', `${bucket}/a`),
      reader.send('POST', `${bucket}/a`, { query: { uploads: '' } }),
    ];
    expect(await Promise.all(changes.map(codeOf))).toEqual(changes.map(() => '403 AccessDenied'));
    expect((await fetch(reader.link('PUT', `${bucket}/b`), { method: 'PUT', body: 'x' })).status).toBe(403);
    // A server of a release without limits checks signatures with this field.
    const { secret } = JSON.parse((await store.find(`/s3/key/${limited.id}`))?.attributes ?? '') as Key;
    expect([secret.length, secret === limited.secret]).toEqual([40, false]);
    expect(JSON.stringify(await server.access.keys())).not.toContain('secret');
  });

  test('a key that creates no buckets can use those that exist', async () => {
    const bucket = await newBucket();
    const client = new TestClient(port, await server.access.createKey('ann', { createsBuckets: false }));
    const requests = [
      client.send('PUT', '/mine'),
      client.send('PUT', bucket),
      client.send('PUT', `${bucket}/a`, { body: 'x' }),
    ];
    expect(await Promise.all(requests.map(codeOf))).toEqual(['403 AccessDenied', '200', '200']);
  });

  test('a quota counts objects, unfinished uploads and puts at the same time, and deletions make room', async () => {
    const bucket = await newBucket({ quota: 10 });
    const put = (name: string, bytes: number) =>
      codeOf(ann.send('PUT', `${bucket}/${name}`, { body: 'x'.repeat(bytes) }));
    expect((await Promise.all([put('a', 6), put('a2', 6)])).toSorted()).toEqual(['200', '403 QuotaExceeded']);
    await ann.send('DELETE', `${bucket}/a2`);
    expect([await put('a', 6), await put('a', 7)]).toEqual(['200', '200']);
    const { complete } = await upload(`${bucket}/b`, 'xxx');
    const copy = ann.send('PUT', `${bucket}/c`, { headers: { 'x-amz-copy-source': `${bucket}/a` } });
    expect([await codeOf(copy), await put('c', 1), await codeOf(complete())]).toEqual([
      '403 QuotaExceeded',
      '403 QuotaExceeded',
      '200',
    ]);
    await ann.send('DELETE', `${bucket}/b`);
    expect(await put('c', 3)).toBe('200');
  });

  test('a quota counts older versions', async () => {
    const path = `${await newBucket({ quota: 10, versioning: 'Enabled' })}/a`;
    const put = () => codeOf(ann.send('PUT', path, { body: 'sixsix' }));
    expect([await put(), await put()]).toEqual(['200', '403 QuotaExceeded']);
  });
});
