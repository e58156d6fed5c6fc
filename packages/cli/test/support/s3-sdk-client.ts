// Stores the files of a directory as objects, reads them again into another directory: `s3-sdk-client.ts ENDPOINT BUCKET FROM TO`.
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { CreateBucketCommand, GetObjectCommand, PutObjectCommand, S3Client } from '@aws-sdk/client-s3';

const [, , endpoint = '', Bucket = '', from = '', to = ''] = process.argv;
const s3 = new S3Client({ endpoint, region: 'us-east-1', forcePathStyle: true });

/** The SDK repeats requests, but not the reading of a response that has begun. */
async function read(Key: string): Promise<Uint8Array> {
  for (let tries = 1; ; tries++) {
    const { Body } = await s3.send(new GetObjectCommand({ Bucket, Key }));
    try {
      return (await Body?.transformToByteArray()) ?? new Uint8Array(0);
    } catch (cause) {
      if (tries === 3) throw cause;
    }
  }
}

await s3.send(new CreateBucketCommand({ Bucket }));
for (const Key of readdirSync(from)) {
  await s3.send(new PutObjectCommand({ Bucket, Key, Body: readFileSync(join(from, Key)) }));
}
for (const Key of readdirSync(from)) writeFileSync(join(to, Key), await read(Key));
