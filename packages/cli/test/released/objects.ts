// What S3 clients store in the kept data of a release, and how they read it again.
import { createHash } from 'node:crypto';
import * as sdk from '@aws-sdk/client-s3';

/** The key of an S3 user, as `grp dfs key` prints it. */
export interface S3Key {
  readonly id: string;
  readonly secret: string;
}

/** A request of the AWS SDK: `GetObject` stands for its `GetObjectCommand`. */
export interface S3Request {
  readonly s3: string;
  readonly input: object;
  readonly key: S3Key;
}

/** Sends one request. Content comes as its length and digest; a refusal as its code. */
export async function askS3(endpoint: string, { s3, input, key }: S3Request): Promise<Record<string, unknown>> {
  const credentials = { accessKeyId: key.id, secretAccessKey: key.secret };
  const client = new sdk.S3Client({ endpoint, region: 'us-east-1', forcePathStyle: true, credentials });
  const Command = Reflect.get(sdk, `${s3}Command`) as typeof sdk.GetObjectCommand;
  try {
    const { Body, $metadata: _, ...fields } = await client.send(new Command(input as sdk.GetObjectCommandInput));
    const bytes = await Body?.transformToByteArray();
    const content = bytes && { bytes: bytes.length, sha256: createHash('sha256').update(bytes).digest('hex') };
    // S3 has times in whole seconds.
    const text = JSON.stringify({ ...fields, content }).replaceAll(/\.\d{3}Z"/g, '.000Z"');
    return JSON.parse(text) as Record<string, unknown>;
  } catch (cause) {
    if (cause instanceof sdk.S3ServiceException && cause.$fault === 'client') return { refused: cause.name };
    throw cause;
  } finally {
    client.destroy();
  }
}

/** Stores objects of every kind. `snapshot` is called in the middle. Returns the requests about them. */
export async function writeObjects(ports: {
  readonly endpoint: string;
  readonly grp: (argv: readonly string[]) => Promise<Readonly<Record<string, unknown>>>;
  readonly snapshot: () => Promise<unknown>;
  readonly patterned: (length: number, seed: string) => Buffer;
}): Promise<readonly S3Request[]> {
  const { endpoint, grp, snapshot, patterned } = ports;
  const createKey = async (user: string): Promise<S3Key> => {
    const { id, secret } = await grp(['dfs', 'key', user]);
    return { id: String(id), secret: String(secret) };
  };
  const [ann, bob, eve, revoked] = [
    await createKey('ann'),
    await createKey('bob'),
    await createKey('eve'),
    await createKey('ann'),
  ];
  const requests: S3Request[] = [];
  const later = (s3: string, input: object, key = ann): void => void requests.push({ s3, input, key });
  const send = async (s3: string, input: object): Promise<Record<string, unknown>> => {
    const response = await askS3(endpoint, { s3, input, key: ann });
    if ('refused' in response) throw new Error(`${s3}: ${String(response['refused'])}`);
    return response;
  };
  for (const Bucket of ['in-snapshot', 'in-log']) {
    await send('CreateBucket', { Bucket });
    await grp(['dfs', 'bucket', Bucket, '--allow', 'bob=read']);
    const described = { ContentType: 'text/plain; charset=utf-8', CacheControl: 'max-age=60', Metadata: { by: 'ann' } };
    await send('PutObject', { Bucket, Key: 'notes/Фото 🗻.txt', Body: 'described\n', Tagging: 'a=1', ...described });
    await send('PutObject', { Bucket, Key: 'empty', Body: '' });
    await send('PutObject', { Bucket, Key: 'medium.bin', Body: patterned(300_001, Bucket) });
    await send('CopyObject', { Bucket, Key: 'copy.bin', CopySource: `${Bucket}/medium.bin` });
    await send('PutObjectTagging', { Bucket, Key: 'copy.bin', Tagging: { TagSet: [{ Key: 'b', Value: '2' }] } });
    const upload = { Bucket, Key: 'parts.bin', UploadId: '' };
    upload.UploadId = String((await send('CreateMultipartUpload', { ...upload, ...described }))['UploadId']);
    const Parts: object[] = [];
    for (const [index, bytes] of [5_242_880, 70_001].entries()) {
      const PartNumber = index + 1;
      const { ETag } = await send('UploadPart', { ...upload, PartNumber, Body: patterned(bytes, `part ${index}`) });
      Parts.push({ PartNumber, ETag });
    }
    await send('CompleteMultipartUpload', { ...upload, MultipartUpload: { Parts } });
    await send('PutBucketVersioning', { Bucket, VersioningConfiguration: { Status: 'Enabled' } });
    for (const Body of ['first\n', 'second\n']) {
      const { VersionId } = await send('PutObject', { Bucket, Key: 'removed.txt', Body });
      later('GetObject', { Bucket, Key: 'removed.txt', VersionId });
    }
    await send('DeleteObject', { Bucket, Key: 'removed.txt' });
    for (const Key of ['notes/Фото 🗻.txt', 'empty', 'medium.bin', 'copy.bin', 'parts.bin', 'removed.txt']) {
      later('GetObject', { Bucket, Key });
    }
    for (const Key of ['notes/Фото 🗻.txt', 'copy.bin']) later('GetObjectTagging', { Bucket, Key });
    later('GetObject', { Bucket, Key: 'parts.bin', Range: 'bytes=5242000-5243000' });
    for (const key of [bob, eve, revoked]) later('GetObject', { Bucket, Key: 'medium.bin' }, key);
    for (const s3 of ['GetBucketVersioning', 'ListObjectsV2', 'ListObjectVersions']) later(s3, { Bucket });
    if (Bucket === 'in-snapshot') await snapshot();
  }
  await grp(['dfs', 'revoke', revoked.id]);
  later('ListBuckets', {});
  return requests;
}
