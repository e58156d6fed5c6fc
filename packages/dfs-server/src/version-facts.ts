import { defined, type GrpError } from '@grp/core';
import { dfsError, type DfsMeta, type Manifest } from '@grp/dfs/portable';
import type { BlobRecord, VersionRecord } from '@grp/dfs/internal';
import { isoTime } from '@grp/host/api';
import { restoredAttributes, versionIdOf, type BackedUpVersion, type Bucket } from '@grp/s3';

export { bucketNameOf } from '@grp/dfs/internal';

// What a backup notes of each version, and what a restore makes of it.

/** More lengths of parts would not fit into a header. Clients cut objects into equal parts, so two are usual. */
const lengthsMax = 300;

type Version = Omit<Manifest, 'name' | 'holders'>;

/** The description of a version in the inventory. */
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

/** The same with all that a restore needs. @param bucket undefined: the file is in none */
export function wholeFactsOf(version: Version, bucket: Bucket | undefined, meta: DfsMeta) {
  return factsWithParts(version, bucket, partsOf(version, meta));
}

/** The parts that a version has now. */
export function partsOf({ parts }: Version, { state }: DfsMeta): readonly BlobRecord[] {
  const names = parts === undefined ? [] : [...state.namesWith(parts.prefix, parts.prefix)];
  return names.map((name) => state.newest(name)).filter(hasContent);
}

/** False for a deletion marker. */
export function hasContent(version: VersionRecord | undefined): version is BlobRecord {
  return version?.blob !== undefined;
}

/** As `wholeFactsOf`, for a version that may be deleted by now. */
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

/** The header `grp-restored`: the facts of the version that a put or a removal restores, without its attributes. */
interface Restored extends Omit<BackedUpVersion, 'name' | 'attributes'> {
  readonly at?: string | null;
  readonly author?: string;
}

/** What a version keeps besides its content. */
interface Details {
  readonly attributes?: string;
  readonly author?: string;
  readonly at?: number;
}

/**
 * The details of a version, from the headers `grp-attributes` and `grp-restored`.
 * @throws GrpError DFS_REQUEST_INVALID
 */
export function parseDetails(name: string, headerOf: (header: string) => string | undefined): Details {
  const attributes = decoded('grp-attributes', headerOf, (text) => text);
  const restored = decoded('grp-restored', headerOf, (text) => Object(JSON.parse(text)) as Restored);
  if (restored === undefined) return defined({ attributes });
  if (!isRestorable(restored)) throw invalid('grp-restored');
  const { author } = restored;
  return defined({
    attributes: restoredAttributes({ ...restored, name, attributes }),
    author,
    at: parseTime(restored),
  });
}

/** The time of a version in a backup, in Unix ms. Undefined: the backup has none. */
export function parseTime({ at }: Restored): number | undefined {
  return typeof at === 'string' ? Date.parse(at) : undefined;
}

/** Whether the facts from a client have the right types. */
export function isRestorable(restored: Restored): boolean {
  const { version, sha256, id = '', author = '', partBytes = [] } = restored;
  const isCount = (value: unknown): boolean => Number.isSafeInteger(value) && (value as number) >= 0;
  const areParts =
    Array.isArray(partBytes) &&
    partBytes.every((run) => Array.isArray(run) && isCount(run[0]) && isCount(run[1]) && run[1] <= 10_000);
  const areTexts = [sha256, id, author].every((text) => typeof text === 'string');
  return [version, parseTime(restored) ?? 0].every(isCount) && areTexts && areParts;
}

function decoded<Value>(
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
