// Encodes and decodes an object's S3 metadata, such as its ETag, content type and tags. The store knows nothing about
// S3, but keeps an opaque string, the "attributes", with each version of a file. The metadata is stored there as JSON.
//
// Every node keeps all attributes in memory, so the stored field names are only a letter or two long. Other files work
// with the readable `ObjectInfo`, and do not know the stored names.
import { isRecord } from '@grp/core/internal';
import type { ChecksumAlgorithm } from './checksums.ts';
import type { StoredVersion } from './ports.ts';

export type Tags = readonly (readonly [key: string, value: string])[];

/** The supported canned ACLs. These are S3's predefined access control lists for a bucket or an object. */
export const cannedAcls = ['private', 'public-read', 'public-read-write', 'authenticated-read'] as const;
export type CannedAcl = (typeof cannedAcls)[number];

/** A `FULL_OBJECT` checksum covers the content itself. A `COMPOSITE` checksum is a checksum of the parts' checksums. */
export const checksumTypes = ['COMPOSITE', 'FULL_OBJECT'] as const;
export type ChecksumType = (typeof checksumTypes)[number];

export interface ObjectChecksum {
  readonly algorithm: ChecksumAlgorithm;
  readonly value: string;
  readonly type: ChecksumType;
}

/** The S3 metadata of an object version, a multipart upload, or one of its parts. */
export interface ObjectInfo {
  /** The ETag, without the surrounding quotes. */
  readonly etag?: string | undefined;
  readonly contentType?: string | undefined;
  /** Other headers to return with the object, such as `cache-control`. The names are in lower case. */
  readonly headers?: Readonly<Record<string, string>> | undefined;
  /** The user-defined metadata. The names do not include the prefix `x-amz-meta-`. */
  readonly metadata?: Readonly<Record<string, string>> | undefined;
  /** The tags, in the order in which the client gave them. */
  readonly tags?: Tags | undefined;
  readonly checksum?: ObjectChecksum | undefined;
  /** Whether the version has its own id, because versioning was enabled. Other S3 writes get the id `null`. */
  readonly isVersioned?: boolean | undefined;
  /**
   * Overrides the id that is normally derived from the store's version number. It is set for a version that was
   * restored from a backup, and for a slow copy that had to announce its id before it was stored (see copies.ts).
   */
  readonly versionId?: string | undefined;
  /** The number of parts, if the object was created by a multipart upload. */
  readonly partCount?: number | undefined;
  /**
   * The original part sizes of a multipart object that was restored as a single file. They are run-length encoded:
   * `[[5, 2], [3, 1]]` means parts of 5, 5 and 3 bytes.
   */
  readonly partBytes?: readonly (readonly [bytes: number, count: number])[] | undefined;
  readonly acl?: CannedAcl | undefined;
  /** For a multipart upload: the user who started it. */
  readonly initiator?: string | undefined;
  /** For a multipart upload: the kind of checksum that the client has requested for the finished object. */
  readonly wantedChecksum?: Omit<ObjectChecksum, 'value'> | undefined;
}

/** The stored form of `ObjectInfo`. `storedNames` says which field is which. */
interface Stored {
  readonly e?: ObjectInfo['etag'];
  readonly t?: ObjectInfo['contentType'];
  readonly h?: ObjectInfo['headers'];
  readonly m?: ObjectInfo['metadata'];
  /** Stored attributes may also have the tags as an object, which does not preserve their order. */
  readonly g?: Tags | Readonly<Record<string, string>>;
  readonly c?: readonly [algorithm: ChecksumAlgorithm, value: string, composite?: 1];
  readonly v?: 1;
  readonly i?: ObjectInfo['versionId'];
  readonly p?: ObjectInfo['partCount'];
  readonly z?: ObjectInfo['partBytes'];
  readonly a?: ObjectInfo['acl'];
  readonly by?: ObjectInfo['initiator'];
  readonly s?: readonly [algorithm: ChecksumAlgorithm, type: ChecksumType];
}

const storedNames: Readonly<Record<keyof ObjectInfo, keyof Stored>> = {
  etag: 'e',
  contentType: 't',
  headers: 'h',
  metadata: 'm',
  tags: 'g',
  checksum: 'c',
  isVersioned: 'v',
  versionId: 'i',
  partCount: 'p',
  partBytes: 'z',
  acl: 'a',
  initiator: 'by',
  wantedChecksum: 's',
};

/**
 * Decodes a version's attributes. Never throws, because not every file comes from an S3 client: `grp dfs` stores files
 * without attributes, and other programs can store arbitrary text.
 */
export function parseInfo({ attributes }: Pick<StoredVersion, 'attributes'>): ObjectInfo {
  const stored: Stored = parseAttributes(attributes);
  const { g: tags, c: checksum, s: wanted } = stored;
  return {
    etag: stored.e,
    contentType: stored.t,
    headers: stored.h,
    metadata: stored.m,
    tags: isRecord(tags) ? Object.entries(tags as Record<string, string>) : (tags ?? undefined),
    checksum: Array.isArray(checksum)
      ? { algorithm: checksum[0], value: checksum[1], type: checksum[2] === 1 ? 'COMPOSITE' : 'FULL_OBJECT' }
      : undefined,
    isVersioned: stored.v === 1,
    versionId: stored.i,
    partCount: stored.p,
    partBytes: stored.z,
    acl: stored.a,
    initiator: stored.by,
    wantedChecksum: Array.isArray(wanted) ? { algorithm: wanted[0], type: wanted[1] } : undefined,
  };
}

/**
 * Encodes `info` as attributes.
 * @param before existing attributes to update. A field that `info` explicitly sets to undefined is removed. Fields that
 *   `info` does not mention are kept, even if this release does not know them.
 */
export function encodeAttributes(info: ObjectInfo, before?: string): string {
  const { checksum, isVersioned, wantedChecksum } = info;
  const values = {
    ...info,
    checksum: checksum && [checksum.algorithm, checksum.value, ...(checksum.type === 'COMPOSITE' ? [1] : [])],
    isVersioned: isVersioned === true ? 1 : undefined,
    wantedChecksum: wantedChecksum && [wantedChecksum.algorithm, wantedChecksum.type],
  };
  const stored = parseAttributes(before);
  for (const name of Object.keys(info) as (keyof ObjectInfo)[]) stored[storedNames[name]] = values[name];
  return JSON.stringify(stored);
}

/** Parses attributes as JSON. Returns an empty object if they are missing or are not a JSON object. */
export function parseAttributes(attributes: string | undefined): Record<string, unknown> {
  if (attributes === undefined) return {};
  try {
    const value: unknown = JSON.parse(attributes);
    return isRecord(value) ? value : {};
  } catch {
    return {};
  }
}
