// Finds the version of an object that a request names by its key and version id. A version may be a "delete marker",
// which has no content and says that the object was removed.
//
// Many servers share the store, so a version can disappear between its lookup and its read. `whileReplaced` then starts
// the request over.
import { GrpError } from '@grp/core';
import { defined } from '@grp/core/internal';
import type { Bucket } from './records.ts';
import { parseInfo } from './attributes.ts';
import { nameOf, type S3Response, type Call, type S3 } from './calls.ts';
import { S3Error } from './errors.ts';
import { idOfNumber, versionIdOf } from './object-info.ts';
import { versionWith, type StoredVersion } from './ports.ts';

const readTriesMax = 10;

/** An object, and perhaps one of its versions. */
export interface Wanted {
  readonly key: string;
  readonly versionId?: string | undefined;
}

export function wantedBy({ key, query }: Call): Wanted {
  return { key, versionId: query.get('versionId') };
}

/** Whether `versionId` simply means the newest version. In a bucket that never had versioning, `null` does too. */
export function isNewest({ versioning }: Bucket, versionId: string | undefined): versionId is 'null' | undefined {
  return versionId === undefined || (versioning === undefined && versionId === 'null');
}

/**
 * Finds the version with the wanted id, or the newest version if there is no id. The result may be a delete marker.
 * @param isRead tells the store that the content will be read next
 * @throws S3Error InvalidArgument
 */
export async function lookUp(
  { store }: S3,
  bucket: Bucket,
  { key, versionId }: Wanted,
  isRead = false,
): Promise<StoredVersion | undefined> {
  const name = nameOf({ bucket: bucket.name, key });
  if (isNewest(bucket, versionId)) return store.find(name, { isRead });
  if (!/^(?:null|\d{1,15}(?:-[\da-f]{1,32})?)$/.test(versionId)) {
    throw new S3Error('InvalidArgument', 'The version id is not valid.');
  }
  // Most ids are derived from the version's number, which allows a direct lookup. The id `null`, and ids that are
  // stored in the attributes (after a restore or a slow copy), may need a scan of the object's versions.
  const version = numberOfId(versionId, bucket);
  const found = await store.find(name, { isRead, ...defined({ version }) });
  // The version with that number is the right one, unless its attributes give it a different id.
  if (found !== undefined && version !== undefined && parseInfo(found).versionId === undefined) return found;
  const isWanted = (one: StoredVersion): boolean => versionIdOf(one, bucket) === versionId;
  return found !== undefined && isWanted(found) ? found : versionWith(store, name, isWanted);
}

/** The inverse of `idOfNumber`. Returns undefined if this bucket would not derive the id from any version number. */
export function numberOfId(versionId: string, bucket: Bucket): number | undefined {
  const version = Number.parseInt(versionId, 10);
  return version > 0 && idOfNumber(version, bucket) === versionId ? version : undefined;
}

/**
 * Like `lookUp`, but throws the appropriate S3 error if the version is missing or is a delete marker.
 * @throws S3Error NoSuchKey, NoSuchVersion, MethodNotAllowed
 */
export async function versionFor(s3: S3, bucket: Bucket, wanted: Wanted, isRead = false): Promise<StoredVersion> {
  const { key, versionId } = wanted;
  const found = await lookUp(s3, bucket, wanted, isRead);
  if (found === undefined && versionId !== undefined) throw new S3Error('NoSuchVersion', `${key} has no such version.`);
  if (found === undefined) {
    throw new S3Error('NoSuchKey', `There is no object ${key}.`, { 'x-amz-delete-marker': 'false' });
  }
  if (!found.isDeleted) return found;
  const headers = { 'x-amz-delete-marker': 'true', 'x-amz-version-id': versionIdOf(found, bucket) };
  if (versionId === undefined) throw new S3Error('NoSuchKey', `The object ${key} was removed.`, headers);
  throw new S3Error('MethodNotAllowed', 'This version only says that the object was removed.', headers);
}

/**
 * Runs `read`, which looks up a version and then reads it. Retries if the store reports `not-found`, which happens when
 * the version is replaced or deleted between those two steps.
 * @throws S3Error ServiceUnavailable
 */
export async function whileReplaced(read: () => Promise<S3Response>): Promise<S3Response> {
  for (let tries = 0; tries < readTriesMax; tries++) {
    try {
      return await read();
    } catch (cause) {
      if (!(cause instanceof GrpError) || cause.kind !== 'not-found') throw cause;
    }
  }
  throw new S3Error('ServiceUnavailable', 'The object is replaced faster than it can be read. Repeat the request.');
}
