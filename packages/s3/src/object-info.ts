// Translates between an object's stored metadata (`ObjectInfo` in attributes.ts) and what S3 clients send and see:
// headers, XML elements, ETags and version ids.
//
// A bucket can also contain "plain files", which were stored without S3, for example by `grp dfs put`. They have no S3
// metadata, so their ETag and version id are derived from what the store knows about them.
import type { IncomingHttpHeaders } from 'node:http';
import { defined, isRecord, checkValue, is } from '@grp/core/internal';
import { parseInfo, type ObjectChecksum, type ObjectInfo, type Tags } from './attributes.ts';
import { isVersion } from './checks.ts';
import type { ChecksumAlgorithm } from './checksums.ts';
import { S3Error } from './errors.ts';
import type { StoredVersion } from './ports.ts';
import { decoded, headerText, parseQuery } from './signature.ts';

export const defaultType = 'binary/octet-stream';
/** The standard headers that are stored with an object and returned when it is read. */
const keptHeaders = [
  'cache-control',
  'content-disposition',
  'content-encoding',
  'content-language',
  'expires',
] as const;
const metadataBytesMax = 2_048;
const tagsMax = 10;
const isNumbering = is.such('a bucket', isRecord);

/**
 * Extracts an object's content type, stored headers, user metadata and tags from the headers of a request. Except for
 * tags, values stay as Node.js delivers them, with one character per byte, so that a read returns the same bytes.
 * @throws S3Error MetadataTooLarge, InvalidTag
 */
export function parseInfoHeaders(headers: IncomingHttpHeaders): ObjectInfo {
  const meta: Record<string, string> = {};
  let size = 0;
  for (const [name, value] of Object.entries(headers)) {
    if (!name.startsWith('x-amz-meta-')) continue;
    meta[name.slice('x-amz-meta-'.length)] = String(value);
    size += name.length - 'x-amz-meta-'.length + String(value).length;
  }
  if (size > metadataBytesMax) {
    throw new S3Error('MetadataTooLarge', `The metadata of an object has at most ${metadataBytesMax} bytes.`);
  }
  const kept: Record<string, string> = {};
  for (const name of keptHeaders) {
    // The content encoding `aws-chunked` describes how this request was sent, so it is not stored with the object.
    const values = (headers[name] ?? '').split(',').filter((value) => value.trim() !== 'aws-chunked');
    if (values.join('') !== '') kept[name] = values.join(',').trim();
  }
  const type = headers['content-type'];
  const tags = headers['x-amz-tagging'];
  return defined({
    contentType: type === '' || type === defaultType ? undefined : type,
    headers: isEmpty(kept) ? undefined : kept,
    metadata: isEmpty(meta) ? undefined : meta,
    tags: tags === undefined ? undefined : checkedTags(parseQuery(`?${headerText(String(tags))}`)),
  });
}

/** Returns the tags if they are within the limits of S3 and have distinct keys. @throws S3Error InvalidTag */
export function checkedTags(tags: Tags): Tags {
  const isWrong = tags.some(([key, value]) => key === '' || key.length > 128 || value.length > 256);
  if (isWrong || tags.length > tagsMax || new Map(tags).size < tags.length) {
    throw new S3Error('InvalidTag', 'An object has at most 10 different tags, with 128 characters and a value of 256.');
  }
  return tags;
}

function isEmpty(record: object): boolean {
  return Object.keys(record).length === 0;
}

/** Returns the response headers that describe a version of an object in GetObject and HeadObject. */
export function headersOf(version: StoredVersion): Record<string, string> {
  const { contentType = defaultType, headers: kept, metadata = {}, tags } = parseInfo(version);
  const headers: Record<string, string> = {
    ...kept,
    'content-type': contentType,
    etag: `"${etagOf(version)}"`,
    'last-modified': new Date(version.at).toUTCString(),
    'accept-ranges': 'bytes',
  };
  for (const [name, value] of Object.entries(metadata)) headers[`x-amz-meta-${name}`] = value;
  if (tags !== undefined) headers['x-amz-tagging-count'] = String(tags.length);
  return headers;
}

/** Returns the response headers that report a checksum. */
export function checksumHeaders(checksum: ObjectChecksum | undefined): Record<string, string> {
  if (checksum === undefined) return {};
  return { [`x-amz-checksum-${checksum.algorithm}`]: checksum.value, 'x-amz-checksum-type': checksum.type };
}

/** The name of the XML element for a checksum, such as `ChecksumCRC32`. */
export function checksumElement(algorithm: ChecksumAlgorithm): string {
  return `Checksum${algorithm.toUpperCase()}`;
}

/** Returns a checksum as a field for `xmlDocument`, such as `{ ChecksumCRC32: value }`. */
export function checksumXml(checksum: ObjectChecksum | undefined): Record<string, string> {
  return checksum === undefined ? {} : { [checksumElement(checksum.algorithm)]: checksum.value };
}

/**
 * Returns a version's ETag, without quotes. A plain file has no MD5, so its ETag is made from its SHA-256. The suffix
 * `-1` makes it look like the ETag of a multipart object, which tells clients not to compare it with an MD5.
 */
export function etagOf(version: Pick<StoredVersion, 'attributes' | 'sha256'>): string {
  return parseInfo(version).etag ?? `${version.sha256.slice(0, 32)}-1`;
}

/** The part of a bucket's record that its version ids depend on. */
export interface Numbering {
  /**
   * A random suffix for new version ids, set if the bucket was restored from a backup. A restored store reuses version
   * numbers, so without the suffix a new version could get an id that clients know from before the restore.
   */
  readonly restored?: string | undefined;
}

/** Returns the id of a new version with this number: `17`, or for example `17-9f3a02bc` in a restored bucket. */
export function idOfNumber(version: number, { restored }: Numbering): string {
  return restored === undefined ? String(version) : `${version}-${restored}`;
}

/**
 * Whether this version was stored without S3. An object from an S3 client has an ETag. A delete marker from an S3
 * client has either `isVersioned` or, if versioning was suspended, the empty attributes `{}`.
 */
export function isPlainFile(version: Pick<StoredVersion, 'attributes'>): boolean {
  const { etag, isVersioned } = parseInfo(version);
  return etag === undefined && isVersioned !== true && version.attributes !== '{}';
}

/**
 * Returns the id by which S3 clients know a version. As in S3, the id is the string `null` if an S3 client stored the
 * version while the bucket's versioning was not enabled.
 */
export function versionIdOf(version: Pick<StoredVersion, 'version' | 'attributes'>, bucket: Numbering): string {
  checkValue('versionIdOf', 'version', version, isVersion);
  checkValue('versionIdOf', 'bucket', bucket, isNumbering);
  const { isVersioned, versionId } = parseInfo(version);
  return isVersioned || isPlainFile(version) ? (versionId ?? idOfNumber(version.version, bucket)) : 'null';
}

/** Parses the header `x-amz-copy-source`, which is `[/]BUCKET/KEY[?versionId=ID]`. @throws S3Error InvalidArgument */
export function copySource(header: string): {
  readonly bucket: string;
  readonly key: string;
  readonly versionId?: string;
} {
  const [, path = '', versionId] = /^\/?(.*?)(?:\?versionId=(.*))?$/s.exec(header) ?? [];
  const [, bucket, key] = /^([^/]+)\/([^]+)$/.exec(decoded(headerText(path))) ?? [];
  if (bucket === undefined || key === undefined) {
    throw new S3Error('InvalidArgument', 'x-amz-copy-source must be BUCKET/KEY, encoded as in a URL.');
  }
  return { bucket, key, ...defined({ versionId }) };
}
