import { randomBytes } from 'node:crypto';
import { defined } from '@grp/core';
import { checkValue, is } from '@grp/core/edge';
import { bucketPrefix } from './access.ts';
import { encodeAttributes, parseInfo, parseAttributes } from './attributes.ts';
import { isVersion } from './checks.ts';
import { etagOf } from './object-info.ts';
import type { StoredVersion } from './ports.ts';

/** A version in a backup. */
export interface BackedUpVersion extends Pick<StoredVersion, 'name' | 'version' | 'sha256' | 'attributes'> {
  /** The result of `versionIdOf`, if the file is in a bucket. */
  readonly id?: string | undefined;
  /** The lengths of its parts, each with the number of parts of this length that follow each other. */
  readonly partBytes?: readonly (readonly [bytes: number, count: number])[] | undefined;
}

/**
 * The attributes with which a version is stored again, in one piece and with a new number. Clients then find it by its old id, and
 * no later version gets an id that they know.
 */
export function restoredAttributes(backedUp: BackedUpVersion): string | undefined {
  checkValue('restoredAttributes', 'backedUp', backedUp, isVersion);
  const { name, version, sha256, attributes, id, partBytes } = backedUp;
  checkValue('restoredAttributes', 'name', name, is.string);
  if (name.startsWith(bucketPrefix)) {
    return JSON.stringify({ ...parseAttributes(attributes), restored: randomBytes(4).toString('hex') });
  }
  // A file that no S3 client has stored.
  if (attributes === undefined) {
    return (
      id && encodeAttributes({ isVersioned: true, versionId: id, etag: sha256 === '' ? undefined : etagOf(backedUp) })
    );
  }
  const info = parseInfo(backedUp);
  // Older backups have no ids, and other programs can give their files other attributes.
  const isDeleteMarker = attributes === encodeAttributes({ isVersioned: true });
  const isObject = id !== undefined || info.etag !== undefined || isDeleteMarker;
  const versionId = info.isVersioned ? (id ?? info.versionId ?? String(version)) : undefined;
  if (!isObject || (versionId === undefined && partBytes === undefined)) return attributes;
  return encodeAttributes(defined({ versionId, partBytes }), attributes);
}

/**
 * The attributes of a new version that is a copy of an earlier one, in one piece. It gets an id of its own.
 * @param hasVersions its bucket has, or had, versioning
 */
export function copiedAttributes(earlier: Pick<BackedUpVersion, 'attributes' | 'partBytes'>, hasVersions: boolean) {
  const { attributes, partBytes } = earlier;
  if (parseInfo(earlier).etag === undefined) return attributes; // no S3 client has stored it
  return encodeAttributes({ versionId: undefined, isVersioned: hasVersions, ...defined({ partBytes }) }, attributes);
}
