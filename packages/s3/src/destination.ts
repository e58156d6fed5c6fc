// Protects a write against changes to its bucket. The settings with which a request starts may be stale, because they
// come from a lagging replica or because the upload takes hours. Meanwhile, the bucket may have been deleted, or its
// versioning enabled, and a write under the old settings could destroy versions that must be kept. So each write tells
// the store which settings it assumes, and the store rejects it if they no longer hold.
import { findBucket, type Bucket } from './records.ts';
import { bucketFor } from './authorization.ts';
import type { Call, S3 } from './calls.ts';
import { isConflict, S3Error } from './errors.ts';
import type { StoreCondition } from './ports.ts';

/** The bucket that a request writes to. */
export interface Destination {
  /** The settings as last read. After a successful write, `versioning` is the setting under which it took place. */
  bucket: Bucket;
}

type BucketCondition = NonNullable<StoreCondition['ifBucket']>;

const triesMax = 10;

/** Returns the request's bucket, provided that the user may write to it. @throws S3Error NoSuchBucket, AccessDenied */
export async function destinationOf(s3: S3, call: Call): Promise<Destination> {
  return { bucket: await bucketFor(s3, call, 'write') };
}

/**
 * Updates `to.bucket` with the current settings.
 * @throws S3Error NoSuchBucket if the bucket was deleted, even if a new bucket now has the same name
 */
export async function refresh({ store }: S3, to: Destination): Promise<void> {
  const { name, createdAt } = to.bucket;
  const now = await findBucket(store, name);
  if (now === undefined || now.createdAt !== createdAt) {
    throw new S3Error('NoSuchBucket', `The bucket ${name} was deleted meanwhile.`);
  }
  to.bucket = now;
}

/**
 * Calls `write` with the store condition that the bucket still matches `to`. If the write fails because the bucket's
 * versioning has changed, retries it with the new setting. Other conflicts are passed on to the caller.
 * @param isRepeatable false if the content cannot be read again, in which case the client has to retry the request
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
    // This is a getter so that it follows `refresh`, which a streamed upload calls after reading its last byte.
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
