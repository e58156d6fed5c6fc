// What the store keeps of an object, whichever way it is written. One real node runs in this process.
import { randomBytes } from 'node:crypto';
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { PassThrough } from 'node:stream';
import { S3 } from '@aws-sdk/client-s3';
import { ownPrefix } from '@grp/dfs/internal';
import { DfsClient } from '@grp/dfs/node';
import { createNode } from '@grp/node';
import { until } from '@grp/testkit/until';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { grp } from './support/run.ts';

const dir = mkdtempSync(join(tmpdir(), 'grp-versioning-'));
let node: Awaited<ReturnType<typeof createNode>>;
let http = '';
let s3: S3;
let client: DfsClient;
const bucketPrefix = `${ownPrefix}bucket/`;
let bucketCount = 0;

const dfs = (...argv: readonly string[]) => grp('dfs', ...argv, '--node', http);
const json = async (...argv: readonly string[]) => (await dfs(...argv, '--json')).lines[0];

beforeAll(async () => {
  node = await createNode({
    bind: '127.0.0.1:0',
    dataDir: join(dir, 'data'),
    roles: ['dfs'],
    dfsReplicas: 1,
    s3: '127.0.0.1:0',
  });
  await node.start();
  await until(() => node.status().ready);
  const { ports } = node.status();
  http = node.status().http ?? '';
  const key = await json('key', 'ann');
  const credentials = { accessKeyId: String(key?.['id']), secretAccessKey: String(key?.['secret']) };
  s3 = new S3({
    endpoint: `http://127.0.0.1:${ports['s3']}`,
    region: 'us-east-1',
    forcePathStyle: true,
    maxAttempts: 1,
    credentials,
  });
  client = new DfsClient({ servers: [`127.0.0.1:${ports['dfs']}`], anyNames: true });
}, 60_000);

afterAll(async () => {
  s3.destroy();
  await client.close();
  await node.stop();
  rmSync(dir, { recursive: true, force: true });
});

async function newBucket(): Promise<string> {
  const Bucket = `bucket${++bucketCount}`;
  await s3.createBucket({ Bucket });
  return Bucket;
}

const setVersioning = (Bucket: string, Status: 'Enabled' | 'Suspended') =>
  s3.putBucketVersioning({ Bucket, VersioningConfiguration: { Status } });

/** The contents that can be read, oldest first. `-` is a deletion marker. */
async function history(name: string): Promise<string> {
  const versions = await client.versions(name).catch(() => []);
  const contents = versions.map(async ({ blob, version }) =>
    blob === undefined ? '-' : Buffer.from(await client.read(name, { version })).toString(),
  );
  return (await Promise.all(contents)).toReversed().join('');
}

interface Door {
  put(bucket: string, key: string, text: string): Promise<unknown>;
  remove(bucket: string, key: string): Promise<unknown>;
}

const doors = {
  S3: {
    put: (Bucket, Key, Body) => s3.putObject({ Bucket, Key, Body }),
    remove: (Bucket, Key) => s3.deleteObject({ Bucket, Key }),
  },
  'the HTTP API': {
    put: (bucket, key, body) => fetch(`${http}/v1/dfs/files/${bucket}/${key}`, { method: 'PUT', body }),
    remove: (bucket, key) => fetch(`${http}/v1/dfs/files/${bucket}/${key}`, { method: 'DELETE' }),
  },
  'the command': {
    put(bucket, key, text) {
      writeFileSync(join(dir, 'source'), text);
      return dfs('put', join(dir, 'source'), `${bucket}/${key}`);
    },
    remove: (bucket, key) => dfs('rm', `${bucket}/${key}`),
  },
  DfsClient: {
    put: (bucket, key, text) => client.put(`${bucket}/${key}`, Buffer.from(text), { attributes: 'text/plain' }),
    remove: (bucket, key) => client.remove(`${bucket}/${key}`),
  },
} satisfies Record<string, Door>;

/**
 * The histories of six keys. S3 has stored `o` in the first two before any switch, and in the next two after versioning
 * was turned on. Of each pair, one is replaced by `n`, and one is removed. The last two are put after the switch: 1 to 6, and 1 with
 * a removal.
 */
const table = [
  ['off', ['n', '', 'n', '', '6', ''], ['n', '-', 'n', '-', '23456', '1-']],
  ['on', ['on', 'o-', 'on', 'o-', '123456', '1-'], ['on', 'o-', 'on', 'o-', '123456', '1-']],
  ['suspended', ['n', '-', 'on', 'o-', '6', '-'], ['on', 'o-', 'on', 'o-', '23456', '1-']],
] as const;

describe.each(table)('with versioning %s', (versioning, throughS3, throughOthers) => {
  test.each(Object.entries(doors))('put, replace and remove through %s keep their versions', async (name, door) => {
    const bucket = await newBucket();
    for (const key of 'ab') await doors.S3.put(bucket, key, 'o');
    if (versioning !== 'off') await setVersioning(bucket, 'Enabled');
    for (const key of 'cd') await doors.S3.put(bucket, key, 'o');
    if (versioning === 'suspended') await setVersioning(bucket, 'Suspended');

    for (const key of 'ac') await door.put(bucket, key, 'n');
    for (const text of '123456') await door.put(bucket, 'e', text);
    await door.put(bucket, 'f', '1');
    for (const key of 'bdf') await door.remove(bucket, key);

    const kept = await Promise.all(Array.from('abcdef', (key) => history(`${bucket}/${key}`)));
    expect(kept).toEqual(name === 'S3' ? throughS3 : throughOthers);
    const { Versions = [] } = await s3.listObjectVersions({ Bucket: bucket });
    expect(new Set(Versions.map(({ Key, VersionId }) => `${Key} ${VersionId}`)).size).toBe(Versions.length);
  });
});

test('keep and erase also count in a bucket with versioning', async () => {
  const bucket = await newBucket();
  await setVersioning(bucket, 'Enabled');
  for (const text of '123') await client.put(`${bucket}/a`, Buffer.from(text), { keep: 2 });
  expect(await history(`${bucket}/a`)).toBe('23');
  await dfs('rm', '--erase', `${bucket}/a`);
  expect(await history(`${bucket}/a`)).toBe('');
});

describe('after versioning is suspended', () => {
  /** A file with seven versions from the time of versioning. */
  async function suspended() {
    const bucket = await newBucket();
    const name = `${bucket}/a`;
    const put = async (texts: string, options = {}): Promise<void> => {
      for (const text of texts) await client.put(name, Buffer.from(text), options);
    };
    await setVersioning(bucket, 'Enabled');
    await put('abcdefg');
    await setVersioning(bucket, 'Suspended');
    return { bucket, name, put };
  }

  test.each(Object.entries(doors))('%s keeps the earlier versions, and limits a new file', async (way, door) => {
    const { bucket, name } = await suspended();
    for (const key of 'ab') for (const text of '123') await door.put(bucket, key, text);
    await s3.putBucketAcl({ Bucket: bucket, ACL: 'public-read' });
    for (const key of 'ab') for (const text of '4567') await door.put(bucket, key, text);
    const kept = [await history(name), await history(`${bucket}/b`)];
    expect(kept).toEqual(way === 'S3' ? ['abcdefg7', '7'] : ['abcdefg1234567', '34567']);
  });

  test('single versions can be erased, through S3 and DfsClient', async () => {
    const { bucket, name, put } = await suspended();
    await put('123');
    const [, second, first] = await client.versions(name);
    await s3.deleteObject({ Bucket: bucket, Key: 'a', VersionId: String(first?.version) });
    await client.remove(name, { erase: second?.version ?? NaN });
    expect(await history(name)).toBe('abcdefg3');
  });

  test('an explicit keep counts', async () => {
    const { name, put } = await suspended();
    await put('1', { keep: 13 });
    await put('234567');
    expect(await history(name)).toBe('bcdefg1234567');
  });

  test('plain puts erase nothing after a put with the highest keep', async () => {
    const { name, put } = await suspended();
    await put('1', { keep: 100_000 });
    await put('234567');
    expect(await history(name)).toBe('abcdefg1234567');
  });

  test('a position that was copied from another record does not count', async () => {
    const { bucket } = await suspended();
    await client.put(`${bucket}/c`, Buffer.from('o'));
    const [record] = await client.versions(bucketPrefix + bucket);
    await client.put(bucketPrefix + bucket, Buffer.alloc(0), { attributes: record?.attributes, at: 1 });
    for (const text of '123456') await doors.DfsClient.put(bucket, 'c', text);
    expect(await history(`${bucket}/c`)).toBe('o123456');
  });

  test('an object of S3 stays beside the later files of its name', async () => {
    const { bucket } = await suspended();
    await doors.S3.put(bucket, 'b', 'o');
    for (const text of '1234567') await doors.DfsClient.put(bucket, 'b', text);
    expect(await history(`${bucket}/b`)).toBe('o1234567');
  });
});

describe.each([20_000, 2_000_000])('an upload of %i bytes', (bytes) => {
  /** Returns the function that ends it. */
  async function begin(Bucket: string) {
    const Body = new PassThrough();
    const done = s3.putObject({ Bucket, Key: 'a', Body, ContentLength: bytes });
    Body.write(Buffer.alloc(bytes / 2));
    await until(async () => /^grp_s3_running\S* 1$/m.test(await (await fetch(`${http}/metrics`)).text()));
    return () => {
      Body.end(Buffer.alloc(bytes / 2));
      return done;
    };
  }

  test('obeys the versioning that is turned on meanwhile', async () => {
    const Bucket = await newBucket();
    const finish = await begin(Bucket);
    await setVersioning(Bucket, 'Enabled');
    const ids = [await doors.S3.put(Bucket, 'a', '1'), await finish()].map(({ VersionId }) => ({ VersionId }));
    expect((await s3.listObjectVersions({ Bucket })).Versions).toMatchObject(ids.toReversed());
  });

  test('fails if its bucket is replaced meanwhile', async () => {
    const Bucket = await newBucket();
    const finish = await begin(Bucket);
    await s3.deleteBucket({ Bucket });
    await s3.createBucket({ Bucket });
    await expect(finish()).rejects.toMatchObject({ name: 'NoSuchBucket' });
    expect(await history(`${Bucket}/a`)).toBe('');
  });
});

test('tags and an ACL that are set at once both stay', async () => {
  const object = { Bucket: await newBucket(), Key: 'a' };
  const TagSet = [{ Key: 'state', Value: 'withdrawn' }];
  for (let round = 0; round < 5; round++) {
    await s3.putObject({ ...object, Body: 'x', ACL: 'public-read' });
    await Promise.all([
      s3.putObjectAcl({ ...object, ACL: 'private' }),
      s3.putObjectTagging({ ...object, Tagging: { TagSet } }),
    ]);
    expect([await s3.getObjectAcl(object), await s3.getObjectTagging(object)]).toMatchObject([
      { Grants: [{}] },
      { TagSet },
    ]);
  }
});

test('rm warns of the removals that cannot be undone, and of no others', async () => {
  const bucket = await newBucket();
  for (const key of ['a', 'b', 'd/object']) await doors.S3.put(bucket, key, 'o');
  await doors.DfsClient.put(bucket, 'd/file', 'o');
  const warning = (key: string) => expect.stringMatching(new RegExp(`no undo for 1 file .*: ${bucket}/${key}`));

  expect(await dfs('rm', `${bucket}/a`)).toMatchObject({ code: 0, stderr: warning('a') });
  expect(await json('rm', '-r', `${bucket}/d`)).toMatchObject({ error: { message: warning('d/object') } });
  expect(await dfs('rm', '-r', `${bucket}/d`, '--yes')).toMatchObject({ code: 0, stderr: warning('d/object') });
  await setVersioning(bucket, 'Enabled');
  expect(await dfs('rm', `${bucket}/b`)).toMatchObject({ code: 0, stderr: '' });
});

test('rm --json says in its document, and only there, that it cannot be undone', async () => {
  const bucket = await newBucket();
  for (const key of ['ab', 'd/object']) await doors.S3.put(bucket, key, 'o');
  for (const key of ['a', 'd/file', 'e/file']) await doors.DfsClient.put(bucket, key, 'o');
  const isFinal = async (key: string, ...flags: readonly string[]) => {
    const result = await dfs('rm', `${bucket}/${key}`, ...flags, '--json');
    expect(result).toMatchObject({ code: 0, stderr: '', lines: [{ name: `${bucket}/${key}` }] });
    return result.lines[0]?.['removalIsFinal'];
  };

  expect([await isFinal('a'), await isFinal('ab')]).toEqual([undefined, true]);
  expect([await isFinal('e', '-r', '--yes'), await isFinal('d', '-r', '--yes')]).toEqual([undefined, true]);
});

test.each([
  ['the file keeps more', 9, false, '1234'],
  ['its bucket has versioning', 3, true, '1234'],
  ['the file keeps fewer', 1, false, '34'],
])('a restore that continues a history deletes no version if %s', async (_, keep, hasVersioning, expected) => {
  const bucket = await newBucket();
  const [name, backup] = [`${bucket}/a`, join(dir, `${bucket}.backup`)];
  for (const text of '34') await client.put(name, Buffer.from(text), { keep: 2 });
  await dfs('backup', backup);

  // The file as an earlier backup would leave it.
  await client.remove(name, { erase: 0 });
  for (const text of '123') await client.put(name, Buffer.from(text), { keep, restoredVersion: Number(text) });
  if (hasVersioning) await setVersioning(bucket, 'Enabled');

  expect(await dfs('restore', backup, '--only', name)).toMatchObject({ code: 0 });
  expect(await history(name)).toBe(expected);
});

test('the files of a removed directory can be listed, restored and erased', async () => {
  const { version } = await doors.DfsClient.put('old', 'a', '1');
  await doors.DfsClient.put('old', 'b', '2');
  await dfs('rm', '-r', 'old', '--yes');
  expect(await json('ls', 'old/', '--removed')).toMatchObject({
    files: [{ name: 'old/a', version }, { name: 'old/b' }],
  });

  await dfs('restore-version', 'old/a', String(version));
  expect(await json('rm', '-r', 'old', '--erase', '--removed', '--yes')).toMatchObject({ files: 1, changed: [] });
  expect([await history('old/a'), await history('old/b')]).toEqual(['1-1', '']);
});

test('a changed zone says that it needs a restart', async () => {
  expect((await grp('swim', 'tags', '--set', 'zone=west', '--node', http)).stderr).toContain('restart');
});

/** Returns the function that completes the upload. */
async function uploadPart(Bucket: string, Body: Buffer) {
  const { UploadId } = await s3.createMultipartUpload({ Bucket, Key: 'film' });
  const upload = { Bucket, Key: 'film', UploadId };
  const { ETag } = await s3.uploadPart({ ...upload, PartNumber: 1, Body });
  return () => s3.completeMultipartUpload({ ...upload, MultipartUpload: { Parts: [{ PartNumber: 1, ETag }] } });
}

test('two completions of an upload at once both succeed', async () => {
  const complete = await uploadPart(await newBucket(), Buffer.from('x'));
  const [one, other] = await Promise.all([complete(), complete()]);
  expect(one.ETag).toBe(other.ETag);
});

test('stat and the repair show a corrupt part under the name of its object', async () => {
  const [bucket, content] = [await newBucket(), randomBytes(100_000)];
  const name = `${bucket}/film`;
  await (
    await uploadPart(bucket, content)
  )();
  // The server stores the small record of the object a moment after the log has it.
  await expect
    .poll(() => json('stat', name, '--verify'))
    .toMatchObject({ underReplicated: false, parts: { count: 1 } });

  const folder = join(dir, 'data', 'dfs');
  for (const file of readdirSync(folder).filter((one) => one.endsWith('.log'))) {
    const bytes = readFileSync(join(folder, file));
    const at = bytes.indexOf(content);
    if (at >= 0) writeFileSync(join(folder, file), bytes.fill(0, at, at + 100).subarray(0, at + 100), { flag: 'r+' });
  }
  const corrupt = { underReplicated: true, replicas: [{ state: 'altered' }] };
  expect(await json('stat', name, '--verify')).toMatchObject(corrupt);
  expect((await dfs('repair')).stdout).toContain(`CORRUPT ${name},`);
  await expect.poll(() => json('stat', name), { timeout: 20_000 }).toMatchObject(corrupt);
});
