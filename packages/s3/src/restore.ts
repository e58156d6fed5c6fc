// Computes the attributes for a version that @grp/dfs-server stores a second time, either from a backup or as a copy of
// an earlier version.
import { randomBytes } from 'node:crypto';
import { defined, checkValue, is } from '@grp/core/internal';
import { bucketPrefix } from './records.ts';
import { encodeAttributes, parseInfo, parseAttributes } from './attributes.ts';
import { isVersion } from './checks.ts';
import { etagOf } from './object-info.ts';
import type { StoredVersion } from './ports.ts';

/** A version in a backup. */
export interface BackedUpVersion extends Pick<StoredVersion, 'name' | 'version' | 'sha256' | 'attributes'> {
  /** The id by which S3 clients knew the version (see `versionIdOf`). Undefined if the file is not in a bucket. */
  readonly id?: string | undefined;
  /**
   * The sizes of a multipart object's parts, run-length encoded. For example, `[[8, 3], [5, 1]]` means three parts of 8
   * bytes, followed by one of 5 bytes.
   */
  readonly partBytes?: readonly (readonly [bytes: number, count: number])[] | undefined;
}

/**
 * Returns the attributes with which to restore a version from a backup, as a single file with a new version number.
 * They record its old id and the sizes of its parts, so that S3 clients see the same version as before.
 *
 * Call it for the files that represent buckets too. Each gets a random suffix for its future version ids, so that no
 * new version reuses an id that clients already know.
 */
export function restoredAttributes(backedUp: BackedUpVersion): string | undefined {
  checkValue('restoredAttributes', 'backedUp', backedUp, isVersion);
  const { name, version, sha256, attributes, id, partBytes } = backedUp;
  checkValue('restoredAttributes', 'name', name, is.string);
  if (name.startsWith(bucketPrefix)) {
    return JSON.stringify({ ...parseAttributes(attributes), restored: randomBytes(4).toString('hex') });
  }
  // This file was not stored through S3. If it is in a bucket, its id was derived from its version number, so record
  // the id explicitly, along with the ETag. A delete marker has an empty `sha256` and gets no ETag.
  if (attributes === undefined) {
    return (
      id && encodeAttributes({ isVersioned: true, versionId: id, etag: sha256 === '' ? undefined : etagOf(backedUp) })
    );
  }
  const info = parseInfo(backedUp);
  // Other programs can set attributes too, and those must not be changed. An `id` shows that the file is in a bucket.
  // Older backups have no ids, so S3's objects and delete markers are also recognized by their attributes.
  const isDeleteMarker = attributes === encodeAttributes({ isVersioned: true });
  const isObject = id !== undefined || info.etag !== undefined || isDeleteMarker;
  const versionId = info.isVersioned ? (id ?? info.versionId ?? String(version)) : undefined;
  if (!isObject || (versionId === undefined && partBytes === undefined)) return attributes;
  return encodeAttributes(defined({ versionId, partBytes }), attributes);
}

/**
 * Returns the attributes for a new version that copies an earlier one into a single file. The copy keeps the metadata
 * and the sizes of the parts, but not the version id.
 * @param hasVersions whether versioning is enabled or suspended in the bucket
 */
export function copiedAttributes(earlier: Pick<BackedUpVersion, 'attributes' | 'partBytes'>, hasVersions: boolean) {
  const { attributes, partBytes } = earlier;
  if (parseInfo(earlier).etag === undefined) return attributes; // no S3 client has stored it
  return encodeAttributes({ versionId: undefined, isVersioned: hasVersions, ...defined({ partBytes }) }, attributes);
}
