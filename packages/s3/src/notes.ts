import type { IncomingHttpHeaders } from 'node:http';
import { defined } from '@grp/core';
import type { ChecksumAlgorithm } from './checksums.ts';
import { S3Error } from './errors.ts';
import type { StoredVersion } from './ports.ts';
import { decoded, headerText, queryOf } from './signature.ts';

type Tags = readonly (readonly [key: string, value: string])[];

/** Who else may use a bucket or an object, in the words of S3. Only the anonymous reading of objects is supported beside them. */
export const cannedAcls = ['private', 'public-read', 'public-read-write', 'authenticated-read'] as const;
export type CannedAcl = (typeof cannedAcls)[number];

/** What S3 keeps with a version. The names are short because every node has them in memory. */
export interface Notes {
  /** The ETag without its quotes. */
  readonly e?: string;
  /** Content type. */
  readonly t?: string;
  /** Further headers, by their names in lower case. */
  readonly h?: Readonly<Record<string, string>>;
  /** Metadata of the user, without `x-amz-meta-`. */
  readonly m?: Readonly<Record<string, string>>;
  /** Tags, in the order in which they were set. */
  readonly g?: Tags;
  /** Checksum: algorithm and value. With a third field, it is made of the checksums of the parts. */
  readonly c?: readonly [algorithm: ChecksumAlgorithm, value: string, composite?: 1];
  /** 1: the version has an id of its own, because the bucket kept all versions. */
  readonly v?: 1;
  /** The id of the version, if it is not made of its number: it was restored, or was named before it was stored. */
  readonly i?: string;
  /** The number of parts. */
  readonly p?: number;
  /** The lengths of the parts of an object that was restored in one piece. Equal ones that follow each other are counted. */
  readonly z?: readonly (readonly [bytes: number, count: number])[];
  readonly a?: CannedAcl;
}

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

/** Files that `grp dfs` has stored have no notes, and other programs can give their files other attributes. */
export function notesOf({ attributes = '{}' }: Pick<StoredVersion, 'attributes'>): Notes {
  try {
    const notes = Object(JSON.parse(attributes)) as Notes;
    // Before tags had an order, they were stored as an object.
    const isOld = notes.g !== undefined && !Array.isArray(notes.g);
    return isOld ? { ...notes, g: Object.entries(notes.g as unknown as Record<string, string>) } : notes;
  } catch {
    return {};
  }
}

/** What the headers of a put say about the object, each byte as one character. @throws S3Error MetadataTooLarge, InvalidTag */
export function notesIn(headers: IncomingHttpHeaders): Notes {
  const meta: Record<string, string> = {};
  let size = 0;
  for (const [name, value] of Object.entries(headers)) {
    if (!name.startsWith('x-amz-meta-')) continue;
    meta[name.slice('x-amz-meta-'.length)] = String(value);
    size += name.length - 'x-amz-meta-'.length + String(value).length;
  }
  if (size > metadataBytesMax)
    throw new S3Error('MetadataTooLarge', `The metadata of an object has at most ${metadataBytesMax} bytes.`);
  const kept: Record<string, string> = {};
  for (const name of keptHeaders) {
    // `aws-chunked` only describes the request.
    const values = (headers[name] ?? '').split(',').filter((value) => value.trim() !== 'aws-chunked');
    if (values.join('') !== '') kept[name] = values.join(',').trim();
  }
  const type = headers['content-type'];
  const tags = headers['x-amz-tagging'];
  return defined({
    t: type === '' || type === defaultType ? undefined : type,
    h: isEmpty(kept) ? undefined : kept,
    m: isEmpty(meta) ? undefined : meta,
    g: tags === undefined ? undefined : checkedTags(queryOf(`?${headerText(String(tags))}`)),
  });
}

/** @throws S3Error InvalidTag */
export function checkedTags(tags: Tags): Tags {
  const isWrong = tags.some(([key, value]) => key === '' || key.length > 128 || value.length > 256);
  if (isWrong || tags.length > tagsMax || new Map(tags).size < tags.length)
    throw new S3Error('InvalidTag', 'An object has at most 10 different tags, with 128 characters and a value of 256.');
  return tags;
}

function isEmpty(record: object): boolean {
  return Object.keys(record).length === 0;
}

/** The headers that describe an object. */
export function headersOf(version: StoredVersion): Record<string, string> {
  const { t = defaultType, h = {}, m = {}, g } = notesOf(version);
  const headers: Record<string, string> = {
    ...h,
    'content-type': t,
    etag: `"${etagOf(version)}"`,
    'last-modified': new Date(version.at).toUTCString(),
    'accept-ranges': 'bytes',
  };
  for (const [name, value] of Object.entries(m)) headers[`x-amz-meta-${name}`] = value;
  if (g !== undefined) headers['x-amz-tagging-count'] = String(g.length);
  return headers;
}

/** The headers with the checksum of an object, for clients that want it. */
export function checksumHeaders({ c }: Notes): Record<string, string> {
  if (c === undefined) return {};
  const [algorithm, value, isComposite] = c;
  return { [`x-amz-checksum-${algorithm}`]: value, 'x-amz-checksum-type': isComposite ? 'COMPOSITE' : 'FULL_OBJECT' };
}

/** Files without notes have no MD5. The hyphen says so to clients. */
export function etagOf(version: Pick<StoredVersion, 'attributes' | 'sha256'>): string {
  return notesOf(version).e ?? `${version.sha256.slice(0, 32)}-1`;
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

/** The id of a version. Those from a time without versions are called `null`. */
export function versionIdOf(version: Pick<StoredVersion, 'version' | 'attributes'>, bucket: Numbering): string {
  const { v, i } = notesOf(version);
  return version.attributes === undefined || v === 1 ? (i ?? idOfNumber(version.version, bucket)) : 'null';
}

/** Bucket, key and version in the header of a copy. @throws S3Error InvalidArgument */
export function copySource(header: string): {
  readonly bucket: string;
  readonly key: string;
  readonly versionId?: string;
} {
  const [, path = '', versionId] = /^\/?(.*?)(?:\?versionId=(.*))?$/s.exec(header) ?? [];
  const [, bucket, key] = /^([^/]+)\/([^]+)$/.exec(decoded(headerText(path))) ?? [];
  if (bucket === undefined || key === undefined)
    throw new S3Error('InvalidArgument', 'x-amz-copy-source must be BUCKET/KEY, encoded as in a URL.');
  return { bucket, key, ...defined({ versionId }) };
}
