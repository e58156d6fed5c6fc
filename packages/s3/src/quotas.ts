// Measures the space that a bucket uses, and enforces its quota. `Access` checks the arguments and calls this file.
//
// The versions of a bucket's objects and its unfinished uploads count against the quota, and so do the puts that this
// server has in flight.
import { S3Error } from './errors.ts';
import { filesWith, sumBytes, versionsWith, type BucketSpace, type ObjectStore } from './ports.ts';
import { uploadPrefix } from './records.ts';

/** A put into a bucket that has a quota. */
interface LimitedPut {
  readonly bucket: string;
  readonly quota: number;
  /** The size of the new content. */
  readonly bytes: number;
  /** The file that the put overwrites, if any. */
  readonly replaced: string | undefined;
}

/** Enforces the quotas of all buckets, for one server. */
export class Quotas {
  readonly #store: ObjectStore;
  /** The total size of the puts that this instance has in flight, for each bucket with a quota. */
  readonly #bytesInFlight = new Map<string, number>();

  constructor(store: ObjectStore) {
    this.#store = store;
  }

  /** Calls `write` if the put fits, and reserves its bytes until it has ended. @throws S3Error QuotaExceeded */
  async admit<Result>({ bucket, quota, bytes, replaced }: LimitedPut, write: () => Promise<Result>): Promise<Result> {
    // Reserve the bytes before the first `await`, so that concurrent puts cannot all claim the same free space.
    const otherPutBytes = this.#bytesInFlight.get(bucket) ?? 0;
    this.#addInFlight(bucket, bytes);
    try {
      const used = otherPutBytes + (await storedBytes(this.#store, bucket));
      if (used + bytes > quota) {
        const freed = (replaced === undefined ? undefined : await this.#store.find(replaced))?.bytes ?? 0;
        // An overwrite that does not grow the object is allowed even if the bucket is already over its quota.
        if (bytes > freed && used - freed + bytes > quota) {
          const problem = `The bucket ${bucket} has ${used} bytes, and its quota of ${quota} has no room for ${bytes} more.`;
          throw new S3Error('QuotaExceeded', `${problem} Delete objects, or: grp dfs bucket ${bucket} --quota SIZE`);
        }
      }
      return await write();
    } finally {
      this.#addInFlight(bucket, -bytes);
    }
  }

  #addInFlight(bucket: string, bytes: number): void {
    const total = (this.#bytesInFlight.get(bucket) ?? 0) + bytes;
    if (total > 0) this.#bytesInFlight.set(bucket, total);
    else this.#bytesInFlight.delete(bucket);
  }
}

/** Returns the total size of a bucket's versions and unfinished uploads, including the latest writes. */
async function storedBytes(store: ObjectStore, bucket: string): Promise<number> {
  const space = await store.space?.(bucket, /* mayLag */ false);
  if (space !== undefined) return space.bytes + space.olderBytes + space.uploadBytes;

  let bytes = await sumBytes(store, `${bucket}/`);
  for (const { parts } of await filesWith(store, `${uploadPrefix}${bucket}/`)) {
    if (parts !== undefined) bytes += await sumBytes(store, parts.prefix);
  }
  return bytes;
}

/** Lists a bucket and adds up its space, for a store that cannot report the totals. Recent writes may be missing. */
export async function addUpSpace(store: ObjectStore, bucket: string): Promise<BucketSpace> {
  let objects = 0;
  let bytes = 0;
  let olderBytes = 0;
  let uploadBytes = 0;
  let previousName = '';
  for await (const version of versionsWith(store, `${bucket}/`)) {
    // The versions of each file are listed together, newest first.
    if (version.name === previousName) olderBytes += version.bytes;
    else {
      bytes += version.bytes;
      if (!version.isDeleted) objects++;
    }
    previousName = version.name;
  }
  for await (const { parts } of versionsWith(store, `${uploadPrefix}${bucket}/`)) {
    if (parts !== undefined) {
      for await (const part of versionsWith(store, parts.prefix)) uploadBytes += part.bytes;
    }
  }
  return { objects, bytes, olderBytes, uploadBytes };
}
