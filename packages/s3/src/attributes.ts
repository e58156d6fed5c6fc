// The stored form of what S3 knows about a version: JSON in the version's attributes. Its fields have one letter,
// because every node keeps them in memory. No other file knows these letters.
import { isRecord } from '@grp/core';
import type { ChecksumAlgorithm } from './checksums.ts';
import type { StoredVersion } from './ports.ts';

export type Tags = readonly (readonly [key: string, value: string])[];

/** Who else may use a bucket or an object, in the words of S3. Only the anonymous reading of objects is supported beside them. */
export const cannedAcls = ['private', 'public-read', 'public-read-write', 'authenticated-read'] as const;
export type CannedAcl = (typeof cannedAcls)[number];

/** A composite checksum is made of the checksums of the parts. */
export const checksumTypes = ['COMPOSITE', 'FULL_OBJECT'] as const;
export type ChecksumType = (typeof checksumTypes)[number];

export interface ObjectChecksum {
  readonly algorithm: ChecksumAlgorithm;
  readonly value: string;
  readonly type: ChecksumType;
}

/** What S3 keeps with a version of an object, a part, or a multipart upload. */
export interface ObjectInfo {
  /** Without its quotes. */
  readonly etag?: string | undefined;
  readonly contentType?: string | undefined;
  /** Further headers, by their names in lower case. */
  readonly headers?: Readonly<Record<string, string>> | undefined;
  /** Metadata of the user, without `x-amz-meta-`. */
  readonly metadata?: Readonly<Record<string, string>> | undefined;
  /** In the order in which they were set. */
  readonly tags?: Tags | undefined;
  readonly checksum?: ObjectChecksum | undefined;
  /** True: the version has an id of its own, because versioning was enabled. */
  readonly isVersioned?: boolean | undefined;
  /** The id of the version, if it is not made of its number: it was restored, or was named before it was stored. */
  readonly versionId?: string | undefined;
  readonly partCount?: number | undefined;
  /** The lengths of the parts of an object that was restored in one piece. Equal ones that follow each other are counted. */
  readonly partBytes?: readonly (readonly [bytes: number, count: number])[] | undefined;
  readonly acl?: CannedAcl | undefined;
  /** Of an upload: the user who began it. */
  readonly initiator?: string | undefined;
  /** Of an upload: the checksum that the client wants for the object. */
  readonly wantedChecksum?: Omit<ObjectChecksum, 'value'> | undefined;
}

interface Stored {
  readonly e?: ObjectInfo['etag'];
  readonly t?: ObjectInfo['contentType'];
  readonly h?: ObjectInfo['headers'];
  readonly m?: ObjectInfo['metadata'];
  /** Before tags had an order, they were stored as an object. */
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

/** Never throws: files that `grp dfs` has stored have no attributes, and other programs can give their files any. */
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
 * The attributes that store `info`.
 * @param before attributes to change. A field that `info` sets to undefined is removed. The others stay, also unknown ones.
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

/** The fields of attributes. There are none if the text is no JSON object. */
export function parseAttributes(attributes: string | undefined): Record<string, unknown> {
  if (attributes === undefined) return {};
  try {
    const value: unknown = JSON.parse(attributes);
    return isRecord(value) ? value : {};
  } catch {
    return {};
  }
}
