import type { IncomingHttpHeaders } from 'node:http';
import { defined, isRecord } from '@grp/core';
import { checkValue, is } from '@grp/core/edge';
import { parseInfo, type ObjectChecksum, type ObjectInfo, type Tags } from './attributes.ts';
import { isVersion } from './checks.ts';
import type { ChecksumAlgorithm } from './checksums.ts';
import { S3Error } from './errors.ts';
import type { StoredVersion } from './ports.ts';
import { decoded, headerText, parseQuery } from './signature.ts';

export const defaultType = 'binary/octet-stream';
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

/** What the headers of a put say about the object, each byte as one character. @throws S3Error MetadataTooLarge, InvalidTag */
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
    // `aws-chunked` only describes the request.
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

/** @throws S3Error InvalidTag */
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

/** The headers that describe an object. */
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

/** The headers with the checksum of an object, for clients that want it. */
export function checksumHeaders(checksum: ObjectChecksum | undefined): Record<string, string> {
  if (checksum === undefined) return {};
  return { [`x-amz-checksum-${checksum.algorithm}`]: checksum.value, 'x-amz-checksum-type': checksum.type };
}

/** The name of the XML element for a checksum, such as `ChecksumCRC32`. */
export function checksumElement(algorithm: ChecksumAlgorithm): string {
  return `Checksum${algorithm.toUpperCase()}`;
}

/** The XML element with the value of a checksum. */
export function checksumXml(checksum: ObjectChecksum | undefined): Record<string, string> {
  return checksum === undefined ? {} : { [checksumElement(checksum.algorithm)]: checksum.value };
}

/** Files without attributes have no MD5. The hyphen says so to clients. */
export function etagOf(version: Pick<StoredVersion, 'attributes' | 'sha256'>): string {
  return parseInfo(version).etag ?? `${version.sha256.slice(0, 32)}-1`;
}

/** What the ids of versions depend on. */
export interface Numbering {
  /** A restored store uses the numbers of versions again. This ending keeps the new ids apart from those that clients know. */
  readonly restored?: string | undefined;
}

/** The id of a new version with this number. */
export function idOfNumber(version: number, { restored }: Numbering): string {
  return restored === undefined ? String(version) : `${version}-${restored}`;
}

/** Whether no S3 client has stored a version. Objects have an ETag, and deletion markers at most their id. */
export function isPlainFile(version: Pick<StoredVersion, 'attributes'>): boolean {
  const { etag, isVersioned } = parseInfo(version);
  return etag === undefined && isVersioned !== true && version.attributes !== '{}';
}

/** The id of a version. Those from a time without versions are called `null`. */
export function versionIdOf(version: Pick<StoredVersion, 'version' | 'attributes'>, bucket: Numbering): string {
  checkValue('versionIdOf', 'version', version, isVersion);
  checkValue('versionIdOf', 'bucket', bucket, isNumbering);
  const { isVersioned, versionId } = parseInfo(version);
  return isVersioned || isPlainFile(version) ? (versionId ?? idOfNumber(version.version, bucket)) : 'null';
}

/** Bucket, key and version in the header of a copy. @throws S3Error InvalidArgument */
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
