// The bucket of a write. A server's view of it may lag, and an upload may take hours, so the store checks the view.
import { findBucket, type Bucket } from './access.ts';
import { bucketFor } from './authorization.ts';
import type { Call, S3 } from './calls.ts';
import { isConflict, S3Error } from './errors.ts';
import type { StoreCondition } from './ports.ts';

export interface Destination {
  /** As it was last read. After a write, its versioning is that under which the write took place. */
  bucket: Bucket;
}

type BucketCondition = NonNullable<StoreCondition['ifBucket']>;

const triesMax = 10;

/** @throws S3Error NoSuchBucket, AccessDenied */
export async function destinationOf(s3: S3, call: Call): Promise<Destination> {
  return { bucket: await bucketFor(s3, call, 'write') };
}

/** Reads the bucket again. @throws S3Error NoSuchBucket, also if another bucket has its name by now */
export async function refresh({ store }: S3, to: Destination): Promise<void> {
  const { name, createdAt } = to.bucket;
  const now = await findBucket(store, name);
  if (now === undefined || now.createdAt !== createdAt) {
    throw new S3Error('NoSuchBucket', `The bucket ${name} was deleted meanwhile.`);
  }
  to.bucket = now;
}

/**
 * Writes under the condition that the bucket is as in `to`, and again if its versioning has changed.
 * @param isRepeatable false: the content cannot be read again, so the client has to repeat its request
 * @throws S3Error NoSuchBucket, ServiceUnavailable
 */
export async function writeTo<Result>(
  s3: S3,
  to: Destination,
  write: (ifBucket: BucketCondition) => Promise<Result>,
  isRepeatable = true,
): Promise<Result> {
  const ifBucket = {
    name: to.bucket.name,
    created: String(to.bucket.createdAt),
    get versioning() {
      return to.bucket.versioning;
    },
  };

  for (let tries = isRepeatable ? triesMax : 1; tries > 0; tries--) {
    try {
      return await write(ifBucket);
    } catch (cause) {
      const { versioning } = to.bucket;
      if (isConflict(cause)) await refresh(s3, to);
      if (to.bucket.versioning === versioning) throw cause;
    }
  }
  throw new S3Error('ServiceUnavailable', 'The versioning of the bucket has just changed. Repeat the request.');
}
