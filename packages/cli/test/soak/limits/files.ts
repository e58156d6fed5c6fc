// The table "Files and S3".
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { createWriteStream, rmSync, writeFileSync } from 'node:fs';
import { get, request, type IncomingMessage } from 'node:http';
import { text } from 'node:stream/consumers';
import { pipeline } from 'node:stream/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import { metaConfig } from '@grp/dfs';
import { diskSpace } from '@grp/storage/internal/node';
import { signedHeaders, type Key } from '@grp/testkit/s3-client';
import { Connection, sentOf } from '@grp/testkit/s3-connection';
import { until } from '@grp/testkit/until';
import { openBucket, dfsOf } from './clients.ts';
import type { Part } from './page.ts';
import { catchError, forEach, type Cluster, type Rig } from './rig.ts';

const mebibyte = 1_048_576;
const small = Buffer.from('small');
const block = randomBytes(mebibyte);

/** A client, and the check that the store serves. Its write replaces a file, which a full store allows. */
async function open(rig: Rig, cluster: Cluster) {
  const dfs = dfsOf(rig, cluster);
  const write = () => dfs.put('probe', small);
  await until(async () => (await catchError(write)) === undefined, 'the store takes a file', 120_000);
  return { cluster, dfs, serves: () => rig.serves(write) };
}

const shared = async (rig: Rig) => open(rig, await rig.shared('dfs'));
const fresh = async (rig: Rig, dfs = {}) => open(rig, await rig.fresh({ role: 'dfs', config: { dfs } }));

/** Puts small objects, faster than `fetch` can. After an error of the server, it tries again, as the SDKs do. */
async function putObjects(cluster: Cluster, key: Key, count: number, pathOf: (index: number) => string): Promise<void> {
  const ports = cluster.nodes.map((node) => node.ports.s3);
  const idle = Array.from(
    { length: 96 },
    (_, index) => new Connection({ port: ports[index % ports.length] ?? 0, key }),
  );
  const content = sentOf(small);
  await forEach([0, count], idle.length, async (index) => {
    const connection = idle.shift() as Connection;
    let response = await connection.send('PUT', pathOf(index), content);
    for (let tries = 1; response.status >= 500 && tries < 3; tries++) {
      response = await connection.send('PUT', pathOf(index), content);
    }
    assert.equal(response.status, 200, `object ${index}: ${response.body}`);
    idle.push(connection);
  }).finally(() => idle.forEach((connection) => connection.close()));
}

/** Puts `block` again and again, up to `bytes`, and gives the ETag. @throws Error with the response of a refusal */
async function putLarge(cluster: Cluster, key: Key, url: string, bytes: number): Promise<string> {
  const host = cluster.addresses('s3')[0] ?? '';
  const unsigned = { host, 'content-length': String(bytes), expect: '100-continue' };
  const headers = signedHeaders(key, { method: 'PUT', url, headers: unsigned, payload: 'UNSIGNED-PAYLOAD' });
  const asked = request(`http://${host}${url}`, { method: 'PUT', headers, agent: false });
  const blocks = function* (): Generator<Buffer> {
    for (let left = bytes; left > 0; left -= block.length) yield block.subarray(0, left);
  };
  asked.once('continue', () => void pipeline(blocks, asked).catch(() => {}));

  const [response] = (await once(asked, 'response')) as [IncomingMessage];
  const body = await text(response).finally(() => asked.destroy());
  if (response.statusCode !== 200) throw new Error(`${response.statusCode} ${body}`);
  return response.headers.etag ?? '';
}

/** Asserts that a content is `block`, again and again, up to `bytes`. */
async function assertBlocks(pieces: AsyncIterable<Uint8Array>, bytes: number): Promise<void> {
  const twice = Buffer.concat([block, block]);
  let at = 0;
  for await (const piece of pieces) {
    for (let from = 0; from < piece.length; from += block.length) {
      const part = piece.subarray(from, from + block.length);
      assert.ok(twice.subarray(at % block.length, (at % block.length) + part.length).equals(part), `wrong at ${at}`);
      at += part.length;
    }
  }
  assert.equal(at, bytes);
}

async function name(rig: Rig, bytesMax: number): Promise<void> {
  const { cluster, dfs, serves } = await shared(rig);
  const bucket = await openBucket(cluster, 'names');
  const longest = 'ä'.repeat(bytesMax / 2);
  await dfs.put(longest, small);
  await bucket.send('PUT', longest, { body: 'found' });
  assert.ok(small.equals(await dfs.read(longest)));
  assert.equal((await bucket.send('GET', longest)).text, 'found');
  await serves();

  const figure = new RegExp(`${bytesMax} bytes`);
  await rig.refuses(() => dfs.put(`${longest}a`, small), /DFS_NAME_INVALID/, figure);
  await rig.refuses(() => bucket.send('PUT', `${longest}a`, { body: '' }), /KeyTooLongError/, figure);
}

async function metadata(rig: Rig, bytesMax: number, tagsMax: number): Promise<void> {
  const { cluster, serves } = await shared(rig);
  const bucket = await openBucket(cluster, 'details');
  const put = (bytes: number, length: number) => {
    const tags = Array.from({ length }, (_, index) => `${String(index).padStart(128, 'k')}=${'v'.repeat(256)}`);
    const headers = { 'x-amz-meta-a': 'm'.repeat(bytes - 1), 'x-amz-tagging': tags.join('&') };
    return bucket.send('PUT', 'described', { headers, body: '' });
  };
  await put(bytesMax, tagsMax);
  assert.equal((await bucket.send('HEAD', 'described')).headers.get('x-amz-meta-a')?.length, bytesMax - 1);
  assert.equal((await bucket.send('GET', 'described', { query: { tagging: '' } })).all('Key').length, tagsMax);
  await serves();

  await rig.refuses(() => put(bytesMax + 1, tagsMax), /MetadataTooLarge/);
  await rig.refuses(() => put(bytesMax, tagsMax + 1), /InvalidTag/);
}

async function fileVersions(rig: Rig, count: number): Promise<void> {
  const { dfs, serves } = await shared(rig);
  await forEach([0, count + 1], 1, (index) => dfs.put('changing', Buffer.from(String(index))));
  const versions = await dfs.versions('changing');
  assert.equal(versions.length, count);
  assert.equal(Buffer.from(await dfs.read('changing', { version: versions.at(-1)?.version })).toString(), '1');
  await serves();
}

/** Begins a backup, and reads nothing of it. */
async function beginBackup(rig: Rig, cluster: Cluster, index: number): Promise<IncomingMessage> {
  const addresses = cluster.addresses('http');
  const asked = get(`http://${addresses[index % addresses.length]}/v1/dfs/backup`, { agent: false });
  rig.defer(() => asked.on('error', () => {}).destroy());
  const [response] = (await once(asked, 'response')) as [IncomingMessage];
  if (response.statusCode !== 200) throw new Error(await text(response));
  return response;
}

/** The first file of a backup is so large that the backup waits for its reader. */
const obstacle = { name: 'a-large-file', content: () => Buffer.concat(Array.from({ length: 64 }, () => block)) };

async function backups(rig: Rig, countMax: number): Promise<void> {
  const { cluster, dfs, serves } = await fresh(rig);
  await dfs.put(obstacle.name, obstacle.content());
  await forEach([0, countMax], 1, (index) => beginBackup(rig, cluster, index));
  await serves();

  await rig.refuses(() => beginBackup(rig, cluster, countMax), /DFS_BUSY/, /backups/);
}

async function keptBlobs(rig: Rig, countMax: number): Promise<void> {
  const count = countMax / 10;
  const { cluster, dfs, serves } = await fresh(rig);
  await dfs.put(obstacle.name, obstacle.content());
  await forEach([0, count], 256, (index) => dfs.put(`kept/${index}`, small));
  await until(async () => (await dfs.repairStatus()).idle, 'all replicas are stored', 120_000);
  const backup = await beginBackup(rig, cluster, 0);
  await forEach([0, count], 256, (index) => dfs.remove(`kept/${index}`, { erase: 0 }));
  await until(async () => (await dfs.repairStatus()).idle, 'all replicas are deleted', 120_000);
  await serves();

  const file = rig.path('files.backup');
  rig.defer(() => rmSync(file));
  await pipeline(backup, createWriteStream(file));
  const checked = await cluster.grp<{ files: number; missing: unknown }>('dfs', 'restore', file, '--check');
  assert.deepEqual([checked.files, checked.missing], [count + 2, []]);
}

async function objectVersions(rig: Rig, countMax: number): Promise<void> {
  const { cluster, serves } = await fresh(rig);
  const bucket = await openBucket(cluster, 'versions', '--versions', 'on');
  const put = async (body: string) => (await bucket.send('PUT', 'one', { body })).headers.get('x-amz-version-id') ?? '';
  const read = async (versionId: string) => (await bucket.send('GET', 'one', { query: { versionId } })).text;
  const [first, second] = [await put('first'), await put('second')];
  await putObjects(cluster, bucket.key, countMax - 2, () => '/versions/one');
  assert.equal(await read(first), 'first');
  await serves();

  await put('further');
  await rig.refuses(() => read(first), /NoSuchVersion/);
  assert.equal(await read(second), 'second');
}

async function unfinished(rig: Rig, seconds: number): Promise<void> {
  const wrapper = () => ['env', `NODE_OPTIONS=--import=${import.meta.resolve('./time-travel.ts')}`];
  const { cluster, serves } = await open(rig, await rig.fresh({ role: 'dfs', wrapper }));
  const bucket = await openBucket(cluster, 'unfinished');
  const uploadId = await bucket.begin('slow');
  await bucket.send('PUT', 'slow', { query: { uploadId, partNumber: '1' }, body: 'part' });

  // The clocks return before the request, because its signature has the time.
  const uploadsAfter = async (aheadSeconds: number): Promise<readonly string[]> => {
    for (const aheadMs of [1_000 * aheadSeconds, 0]) {
      for (const { child } of cluster.nodes) child.send(aheadMs);
      await sleep(aheadMs === 0 ? 1_000 : 4_000);
    }
    return (await bucket.send('GET', '', { query: { uploads: '' } })).all('UploadId');
  };
  assert.deepEqual(await uploadsAfter(seconds - 600), [uploadId]);
  assert.deepEqual(await uploadsAfter(seconds), []);
  await serves();
}

/** Each node has a small disk of its own, in a mount namespace. */
async function freeSpace(rig: Rig, bytesMin: number): Promise<void> {
  const mount = 'mount -t tmpfs -o size=512m,mode=700 tmpfs "$0" && exec "$@"';
  const wrapper = (dataDir: string) => ['unshare', '--map-root-user', '--mount', 'sh', '-c', mount, dataDir];
  const { cluster, dfs } = await open(rig, await rig.fresh({ role: 'dfs', wrapper }));
  const bucket = await openBucket(cluster, 'space');
  const put = (key: string) => bucket.send('PUT', key, { body: block.subarray(0, 100_000) });
  const leaveFree = async (bytes: number): Promise<void> => {
    for (const { child, dataDir } of cluster.nodes) {
      const folder = `/proc/${child.pid}/root${dataDir}`;
      rmSync(`${folder}/ballast`, { force: true });
      writeFileSync(`${folder}/ballast`, Buffer.alloc((await diskSpace(folder)).freeBytes - bytes));
    }
    // Clients renew their view of the free space at the first put after five seconds.
    await sleep(7_000);
    await catchError(() => put('renewal'));
    await sleep(1_000);
  };
  await leaveFree(bytesMin + 2 * mebibyte);
  await put('first');

  await leaveFree(bytesMin - 2 * mebibyte);
  await rig.refuses(() => put('second'), /QuotaExceeded/);
  assert.equal((await dfs.read('space/first')).length, 100_000);
  await rig.serves(() => bucket.send('DELETE', 'first'));
}

async function size(rig: Rig, bytesMax: number): Promise<void> {
  const { cluster, dfs, serves } = await fresh(rig);
  const { key } = await openBucket(cluster, 'large');
  await putLarge(cluster, key, '/large/one', bytesMax);
  await serves();
  await assertBlocks(dfs.get('large/one').stream, bytesMax);

  await rig.refuses(() => putLarge(cluster, key, '/large/two', bytesMax + 1), /EntityTooLarge/);
}

/** A tenth of the parts, with numbers up to the highest one. The last part has a tenth of the largest size. */
async function multipart(rig: Rig, countMax: number, bytesMin: number, bytesMax: number): Promise<void> {
  const { cluster, dfs, serves } = await fresh(rig);
  const bucket = await openBucket(cluster, 'parts');
  const uploadId = await bucket.begin('one');
  const etags = new Map<number, string>();
  const putPart = async (number: number, bytes: number) =>
    etags.set(
      number,
      await putLarge(cluster, bucket.key, `/parts/one?partNumber=${number}&uploadId=${uploadId}`, bytes),
    );
  const complete = () => {
    const sorted = [...etags].toSorted(([a], [b]) => a - b);
    const list = sorted.map(([number, etag]) => `<Part><PartNumber>${number}</PartNumber><ETag>${etag}</ETag></Part>`);
    const body = `<CompleteMultipartUpload>${list.join('')}</CompleteMultipartUpload>`;
    return bucket.send('POST', 'one', { query: { uploadId }, body });
  };
  await putPart(10, bytesMin - 1);
  await putPart(countMax, bytesMax / 10);
  await rig.refuses(complete, /EntityTooSmall/);
  await rig.refuses(() => putPart(countMax + 1, bytesMin), /InvalidArgument/);
  await rig.refuses(() => putPart(1, bytesMax + 1), /EntityTooLarge/);

  await forEach([1, countMax / 10], 4, (index) => putPart(10 * index, bytesMin));
  await complete();
  await serves();
  await assertBlocks(dfs.get('parts/one').stream, (countMax / 10 - 1) * bytesMin + bytesMax / 10);
}

/** A tenth, with the setting at a tenth. */
async function files(rig: Rig, countMax: number): Promise<void> {
  assert.equal(metaConfig.defaults.filesMax, countMax);
  const filesMax = countMax / 10;
  const { dfs, serves } = await fresh(rig, { limits: { filesMax } });
  await forEach([1, filesMax], 256, (index) => dfs.put(`files/${index % 365}/${index}`, small));
  assert.ok(small.equals(await dfs.read('files/1/1')));
  await serves();

  await rig.refuses(() => dfs.put('further', small), /DFS_FULL/, /filesMax/);
  await dfs.remove('files/1/1', { erase: 0 });
  await dfs.put('further', small);
}

/** A tenth, with the setting at a tenth. */
async function objects(rig: Rig, countMax: number): Promise<void> {
  assert.equal(metaConfig.defaults.objectsMax, countMax);
  const objectsMax = countMax / 10;
  const { cluster, serves } = await fresh(rig, { limits: { objectsMax } });
  const bucket = await openBucket(cluster, 'many');
  // The key, the bucket and the small write count, too.
  await putObjects(cluster, bucket.key, objectsMax - 3, (index) => `/many/${index % 365}/${index}`);
  assert.equal((await bucket.send('GET', '1/1')).text, 'small');
  await serves();

  const putMore = () => bucket.send('PUT', 'further', { body: '' });
  await rig.refuses(putMore, /QuotaExceeded/, /objectsMax/);
  await bucket.send('DELETE', '1/1');
  await putMore();
}

export const fileParts: readonly Part[] = [
  { name: 'files/name', row: 'name of a file, key of an object', run: name },
  { name: 'files/metadata', row: 'metadata and tags of an object', run: metadata },
  { name: 'files/versions', row: 'versions of a file', run: fileVersions },
  { name: 'files/backups', row: 'backups', run: backups },
  { name: 'files/unfinished', row: 'unfinished uploads', run: unfinished },
  { name: 'files/space', row: 'free disk space', run: freeSpace },
  { name: 'files/kept', row: 'deleted blobs kept for backups', run: keptBlobs },
  { name: 'files/object-versions', row: 'versions of an object', run: objectVersions },
  { name: 'files/size', row: 'size of an object', run: size },
  { name: 'files/multipart', row: 'a multipart upload', run: multipart },
  { name: 'files/files', row: 'files, in a store without S3', run: files },
  { name: 'files/objects', row: 'objects', run: objects },
];
