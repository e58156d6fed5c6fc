// Stores new versions of objects, for puts (objects.ts), copies (copies.ts) and multipart uploads (multipart.ts). What
// a write does depends on the bucket's versioning:
// - Never enabled: a put replaces the object, and a delete erases it.
// - Enabled: a put adds a version with its own id. A delete adds a "delete marker", a version without content.
// - Suspended: a put or delete adds a version with the id `null`, which replaces the previous version with that id.
//
// Many servers share the store, so the object or its bucket can change between a lookup and the next step. Writes
// therefore pass conditions to the store, which checks them atomically.
//
// One such condition is `ifBucket`: the bucket must still be the same one, with the same versioning. A write keeps the
// bucket's settings in a `Destination`, named `to`. If the versioning has changed, `writeTo` reloads them and retries.
import { Readable } from 'node:stream';
import { GrpError } from '@grp/core';
import { defined } from '@grp/core/internal';
import type { Bucket } from './records.ts';
import { encodeAttributes, type ObjectInfo } from './attributes.ts';
import { nameOf, type Call, type S3 } from './calls.ts';
import { changeIf } from './conditions.ts';
import { refresh, writeTo, type Destination } from './destination.ts';
import { S3Error } from './errors.ts';
import { idOfNumber, versionIdOf } from './object-info.ts';
import type { Digests, Payload } from './payload.ts';
import type { StoreCondition, StorePut } from './ports.ts';

/** Content up to this size is read into memory first, so that the store or this server can retry a failed put. */
export const bufferedBytesMax = 1_048_576;
/** The limit for a single put. As in S3, a larger object needs a multipart upload. */
const putBytesMax = 5_368_709_120;

/** An object, or a part of one, that is to be stored. */
interface Content {
  readonly to: Destination;
  /** The name of the file in the store. */
  readonly name: string;
  readonly payload: Payload;
  /** Returns the metadata to store. It is called after all content has been read. */
  readonly info: () => ObjectInfo;
}

/** The result of a put: the store's number for the new version, and the ETag and checksum of its content. */
export interface Stored {
  readonly version: number;
  readonly digests: Digests;
}

type Put = Omit<StorePut, 'attributes' | 'length'>;

/**
 * Writes a payload to the store, provided that it is within the size limit and the bucket's quota.
 * @throws S3Error EntityTooLarge, QuotaExceeded
 */
export async function storeContent(s3: S3, content: Content, put: Put): Promise<Stored> {
  const { to, name, payload } = content;
  if ((payload.length ?? 0) > putBytesMax) {
    throw new S3Error('EntityTooLarge', 'An object of more than 5 GiB needs a multipart upload.');
  }
  // If the put replaces the current version, the quota check takes the freed space into account. With `keepsAll`, the
  // store keeps the earlier versions, so nothing is freed.
  const replaced = put.keepsAll === true ? undefined : name;
  return s3.access.withinQuota(to.bucket, { bytes: payload.length, replaced }, () => send(s3, content, put));
}

/**
 * Passes the payload to the store, as a buffer if it is known to be small and otherwise as a stream. The attributes are
 * computed last, because they include the content's MD5 and checksum.
 */
async function send(s3: S3, { to, name, payload, info }: Content, put: Put): Promise<Stored> {
  const { store } = s3;
  const { length } = payload;
  const attributes = (): string => encodeAttributes({ ...info(), ...payload.digests });
  const options = { ...put, ...defined({ length, sha256: payload.takeSha256() }) };
  if (length !== undefined && length <= bufferedBytesMax) {
    const bytes = await payload.read(bufferedBytesMax);
    const { version } = await store.put(name, bytes, { ...options, attributes: attributes() });
    return { version, digests: payload.digests };
  }

  // A streamed put cannot be retried, and the bucket's versioning may change during a long upload. So reload the bucket
  // after the last block. This also updates `put.ifBucket`, which reads from `to`, just before the store checks it.
  async function* blocks(): AsyncGenerator<Buffer> {
    yield* payload.blocks();
    if (put.ifBucket !== undefined) await refresh(s3, to);
  }
  const content = Readable.from(blocks(), { objectMode: false, highWaterMark: 2 * bufferedBytesMax });
  const { version } = await store.put(name, content, { ...options, attributes }).catch((cause: unknown) => {
    const { errored } = content;
    content.on('error', () => {}).destroy();
    // If the stream failed, for example on a wrong checksum, report that error. The store knows only that the content
    // ended early.
    throw errored instanceof S3Error || errored instanceof GrpError ? errored : cause;
  });
  return { version, digests: payload.digests };
}

/** Whether new versions in this bucket get their own ids, instead of the id `null`. */
export function givesIds({ versioning }: Bucket): boolean {
  return versioning === 'Enabled';
}

/**
 * Call this after storing `version`. If versioning is suspended, it erases the previous version with the id `null`,
 * because S3 allows only one such version per object.
 */
export async function removeOlderNullVersion(
  { store }: S3,
  bucket: Bucket,
  name: string,
  version: number,
): Promise<void> {
  if (bucket.versioning !== 'Suspended') return;
  let previousWasNull = false;
  for await (const one of store.versions(name)) {
    const isNull = one.version < version && versionIdOf(one, bucket) === 'null';
    if (isNull) await store.remove(name, { erase: one.version });
    // There can be several in a row, if a server crashed between its write and this cleanup. Stop after the last one.
    if (previousWasNull && !isNull) return;
    previousWasNull = isNull;
  }
}

/** Returns the header with the id of a version that was just stored, if versioning is enabled. */
export function versionHeader(bucket: Bucket, version: number): Record<string, string> {
  return givesIds(bucket) ? { 'x-amz-version-id': idOfNumber(version, bucket) } : {};
}

/**
 * Stores a new version of an object by calling `put`, which must pass its argument on to the store. That argument
 * enforces the request's preconditions, such as `If-Match`, and the bucket's versioning.
 *
 * If the store rejects the put because the object or the versioning has changed concurrently, `put` is called again,
 * provided that `isRepeatable` says that its content can be read a second time.
 */
export async function putVersion<Result extends { readonly version: number }>(
  s3: S3,
  call: Call,
  { to, isRepeatable }: { readonly to: Destination; readonly isRepeatable: boolean },
  put: (how: StoreCondition & Pick<StorePut, 'keepsAll'>) => Promise<Result>,
): Promise<Result> {
  const stored = await changeIf(s3, call, isRepeatable, (condition) =>
    writeTo(
      s3,
      to,
      (ifBucket) => put({ ...condition, ifBucket, keepsAll: ifBucket.versioning !== undefined }),
      isRepeatable,
    ),
  );
  await removeOlderNullVersion(s3, to.bucket, nameOf(call), stored.version);
  return stored;
}
