// Converts between the metadata's record of a file version and its "facts": the JSON that describes the version in a
// backup, in the inventory (the list of all versions of all files) and in HTTP headers. The first half of this file
// produces facts. The second half parses and validates the facts that a client sends to restore a version.
//
// A version from an S3 multipart upload is stored in "parts", which are separate files whose names share a prefix. Its
// facts include the lengths of the parts, so that S3 clients still see them if the version is restored in one piece.
import type { GrpError } from '@grp/core';
import { defined } from '@grp/core/internal';
import { dfsError, type DfsMeta, type Manifest, type BlobRecord, type VersionRecord } from '@grp/dfs/internal';
import { isoTime } from '@grp/host/api';
import type { Bucket } from '@grp/s3';
import { restoredAttributes, versionIdOf, type BackedUpVersion } from '@grp/s3/internal';

export { bucketNameOf } from '@grp/dfs/internal';

/**
 * The most entries in `partBytes`, the run-length encoded lengths of the parts. More would not fit into an HTTP header.
 * Two are typical, because clients make all parts but the last the same size.
 */
const lengthsMax = 300;

type Version = Omit<Manifest, 'name' | 'holders'>;

/** Returns the basic facts of a version. For a version in parts, `bytes` is the total size of the parts. */
export function factsOf({ version, bytes, sha256, replicas, at, blob, parts }: Version) {
  return {
    version,
    bytes: parts?.bytes ?? bytes,
    sha256,
    replicas,
    at: isoTime(at),
    ...(blob === undefined && { deleted: true }),
  };
}

/**
 * Like `factsOf`, but adds everything that a restore needs, such as the attributes and the S3 version id.
 * @param bucket the file's bucket, or undefined if it is not in one
 */
export function wholeFactsOf(version: Version, bucket: Bucket | undefined, meta: DfsMeta) {
  return factsWithParts(version, bucket, partsOf(version, meta));
}

/** Looks up a version's parts in the current metadata. The list is empty if it has none, or they have been deleted. */
export function partsOf({ parts }: Version, { state }: DfsMeta): readonly BlobRecord[] {
  const names = parts === undefined ? [] : [...state.namesWith(parts.prefix, parts.prefix)];
  return names.map((name) => state.newest(name)).filter(hasContent);
}

/** Whether the version exists and is not a deletion marker, which only records that its file was removed. */
export function hasContent(version: VersionRecord | undefined): version is BlobRecord {
  return version?.blob !== undefined;
}

/**
 * Like `wholeFactsOf`, but the caller supplies the version's parts as `owned`. A backup needs this because the version
 * may have been deleted since the backup began. `partBytes` is omitted if parts are missing.
 */
export function factsWithParts(
  version: Version,
  bucket: Pick<Bucket, 'restored'> | undefined,
  owned: readonly Version[],
) {
  const { attributes, author, parts } = version;
  const lengths: [bytes: number, count: number][] = [];
  for (const { bytes } of owned) {
    const last = lengths.at(-1);
    if (last?.[0] === bytes) last[1]++;
    else lengths.push([bytes, 1]);
  }
  const isWhole = lengths.reduce((sum, [bytes, count]) => sum + bytes * count, 0) === parts?.bytes;
  const partBytes = isWhole && lengths.length <= lengthsMax ? lengths : undefined;
  const id = bucket && versionIdOf(version, bucket);
  return { ...factsOf(version), ...defined({ attributes, author, parts: parts && true, partBytes, id }) };
}

/**
 * The content of the header `grp-restored`: the facts of the version that a put or a removal restores. The attributes
 * have their own header, `grp-attributes`.
 */
interface Restored extends Omit<BackedUpVersion, 'name' | 'attributes'> {
  readonly at?: string | null;
  readonly author?: string;
}

/** What is stored with a version besides its content. `at` is its time in Unix milliseconds. */
interface Details {
  readonly attributes?: string;
  readonly author?: string;
  readonly at?: number;
}

/**
 * Parses the headers `grp-attributes` and `grp-restored` into the details to store with a new version.
 * @throws GrpError DFS_REQUEST_INVALID
 */
export function parseDetails(name: string, headerOf: (header: string) => string | undefined): Details {
  const attributes = decodeHeader('grp-attributes', headerOf, (text) => text);
  const restored = decodeHeader('grp-restored', headerOf, (text) => Object(JSON.parse(text)) as Restored);
  if (restored === undefined) return defined({ attributes });
  if (!isRestorable(restored)) throw invalid('grp-restored');
  const { author } = restored;
  return defined({
    attributes: restoredAttributes({ ...restored, name, attributes }),
    author,
    at: parseTime(restored),
  });
}

/** Returns the time of a version from a backup in Unix milliseconds, or undefined if the backup does not give one. */
export function parseTime({ at }: Restored): number | undefined {
  return typeof at === 'string' ? Date.parse(at) : undefined;
}

/** Whether the facts that a client has sent have valid types and ranges. */
export function isRestorable(restored: Restored): boolean {
  const { version, sha256, id = '', author = '', partBytes = [] } = restored;
  const isCount = (value: unknown): boolean => Number.isSafeInteger(value) && (value as number) >= 0;
  // Each run is `[bytes, count]`. S3 allows at most 10,000 parts.
  const areParts =
    Array.isArray(partBytes) &&
    partBytes.every((run) => Array.isArray(run) && isCount(run[0]) && isCount(run[1]) && run[1] <= 10_000);
  const areTexts = [sha256, id, author].every((text) => typeof text === 'string');
  return [version, parseTime(restored) ?? 0].every(isCount) && areTexts && areParts;
}

function decodeHeader<Value>(
  header: string,
  headerOf: (header: string) => string | undefined,
  read: (text: string) => Value,
): Value | undefined {
  const text = headerOf(header);
  try {
    return text === undefined ? undefined : read(decodeURIComponent(text));
  } catch {
    throw invalid(header);
  }
}

function invalid(header: string): GrpError {
  const problem = `the header ${header} is not valid, or not encoded as in a URL`;
  return dfsError('DFS_REQUEST_INVALID', { context: { problem } });
}
