// The S3 operations on objects: put, get, delete, attributes, tags and ACLs. operations.ts routes requests here. The
// handlers build on object-lookups.ts and object-writes.ts, which explain versioning and the races between servers.
//
// The object KEY in the bucket BUCKET is the file `BUCKET/KEY` in the store, and its S3 metadata is in the attributes
// of each version (see docs/adr/0016-objects-are-files.md).
//
// `S3` holds the dependencies that all requests share, and a `Call` is one authenticated request, whose body is its
// `payload`. The attributes are a string, which `parseInfo` decodes into an `ObjectInfo`.
import { GrpError } from '@grp/core';
import { defined } from '@grp/core/internal';
import type { Bucket } from './records.ts';
import { aclAsked, aclDocument } from './acl-documents.ts';
import { encodeAttributes, parseInfo, type ObjectChecksum, type ObjectInfo } from './attributes.ts';
import { allowedAcl, parseAcl, bucketFor, requireBucket, checkListable, checkReadable } from './authorization.ts';
import { checkKey, parseChoice, header, nameOf, parseNumber, type S3Response, type Call, type S3 } from './calls.ts';
import { changeIf, checkRead, checkRemoval, rangeFor } from './conditions.ts';
import { destinationOf, refresh, writeTo } from './destination.ts';
import { readDocument } from './documents.ts';
import { isConflict, S3Error } from './errors.ts';
import {
  checkedTags,
  checksumHeaders,
  checksumXml,
  etagOf,
  headersOf,
  idOfNumber,
  isPlainFile,
  parseInfoHeaders,
  versionIdOf,
} from './object-info.ts';
import { isNewest, lookUp, versionFor, wantedBy, whileReplaced, type Wanted } from './object-lookups.ts';
import {
  bufferedBytesMax,
  givesIds,
  putVersion,
  removeOlderNullVersion,
  storeContent,
  versionHeader,
} from './object-writes.ts';
import { filesWith, type ByteRange, type StoreCondition, type StoredVersion } from './ports.ts';
import { headerValue } from './signature.ts';
import { textIn, texts, xmlDocument, type XmlElement } from './xml.ts';

/** The most objects in one DeleteObjects request, and the most parts in one page of GetObjectAttributes. */
const keysMax = 1_000;
/** How many objects of one DeleteObjects request are deleted concurrently. */
const concurrentDeletes = 32;

/**
 * The limit on attempts to change a version's attributes. When several requests race, one of them wins each round, so
 * this allows for about as many concurrent requests.
 */
const annotateTriesMax = 100;

/** Returns the header with the id of an existing version, if versioning is enabled or suspended. */
function existingVersionHeader(bucket: Bucket, version: StoredVersion): Record<string, string> {
  return bucket.versioning === undefined ? {} : { 'x-amz-version-id': versionIdOf(version, bucket) };
}

/** Handles PutObject. */
export async function putObject(s3: S3, call: Call): Promise<S3Response> {
  const to = await destinationOf(s3, call);
  const requestInfo = { ...parseInfoHeaders(call.headers), acl: allowedAcl(to.bucket, parseAcl(call)) };
  const { signal, payload } = call;
  const content = {
    to,
    name: nameOf(call),
    payload,
    info: () => ({ ...requestInfo, isVersioned: givesIds(to.bucket) }),
  };
  const isRepeatable = (payload.length ?? Infinity) <= bufferedBytesMax;

  const { version, digests } = await putVersion(s3, call, { to, isRepeatable }, (how) =>
    storeContent(s3, content, { ...how, signal }),
  );
  const headers = {
    etag: `"${digests.etag}"`,
    ...checksumHeaders(digests.checksum),
    ...versionHeader(to.bucket, version),
  };
  return { status: 200, headers };
}

/**
 * Returns the size and metadata of each part of an object. An object from a single put has one part. A multipart object
 * that was restored as a single file has only the sizes of its original parts, in `partBytes`. They are
 * run-length encoded as `[bytes, count]` pairs.
 */
async function listParts(
  { store }: S3,
  version: StoredVersion,
): Promise<readonly (ObjectInfo & { readonly bytes: number })[]> {
  if (version.parts !== undefined) {
    return (await filesWith(store, version.parts.prefix)).map((part) => ({ ...parseInfo(part), bytes: part.bytes }));
  }
  const { partBytes = [[version.bytes, 1]] } = parseInfo(version);
  return partBytes.flatMap(([bytes, count]) => Array.from({ length: count }, () => ({ bytes })));
}

interface Part extends ByteRange {
  readonly checksum: ObjectChecksum | undefined;
  /** How many parts the object has. */
  readonly count: number;
}

/**
 * Returns the byte range and checksum of the part that the parameter `partNumber` selects. Parts are numbered by their
 * position in the object, starting at 1.
 * @throws S3Error InvalidArgument, InvalidPart
 */
async function partFor(s3: S3, version: StoredVersion, text: string): Promise<Part> {
  const number = Number(text);
  if (!Number.isInteger(number) || number < 1) throw new S3Error('InvalidArgument', 'partNumber must be 1 to 10000.');
  const parts = await listParts(s3, version);
  // Missing parts mean that the version was deleted after the lookup. This error makes `whileReplaced` start over.
  if (version.parts !== undefined && parts.length < (parseInfo(version).partCount ?? 0)) {
    throw new GrpError({ code: 'DFS_NOT_FOUND', kind: 'not-found', message: 'The object was replaced meanwhile.' });
  }
  const part = parts[number - 1];
  if (part === undefined) throw new S3Error('InvalidPart', `The object has ${parts.length} parts.`);
  const offset = parts.slice(0, number - 1).reduce((sum, { bytes }) => sum + bytes, 0);
  // A part reports the checksum type of its object.
  const type = parseInfo(version).checksum?.type ?? 'FULL_OBJECT';
  return { offset, length: part.bytes, checksum: part.checksum && { ...part.checksum, type }, count: parts.length };
}

/** The response headers that a signed request can override, with query parameters such as `response-expires`. */
export const replacedHeaders = [
  'content-type',
  'content-language',
  'expires',
  'cache-control',
  'content-disposition',
  'content-encoding',
];

/** Handles GetObject and HeadObject. */
export function getObject(s3: S3, call: Call): Promise<S3Response> {
  return whileReplaced(() => getVersion(s3, call));
}

/** Makes one attempt to serve a GetObject or HeadObject request. */
async function getVersion(s3: S3, call: Call): Promise<S3Response> {
  const { query, user, method, signal } = call;
  const bucket = await requireBucket(s3, call);
  const isRead = method === 'GET';
  // The lookup precedes the permission check, because the object's own ACL may allow the read. If the lookup fails,
  // only a user who may list the bucket is told why.
  const version = await versionFor(s3, bucket, wantedBy(call), isRead).catch((cause: unknown) => {
    checkListable(bucket, user);
    throw cause;
  });
  checkReadable(bucket, user, version);
  if (checkRead(call, version)) {
    // The cached copy is current. Omit the headers that describe the content, or some clients would try to read it.
    const { etag, 'last-modified': modified, 'cache-control': cache } = headersOf(version);
    return { status: 304, headers: defined({ etag, 'last-modified': modified, 'cache-control': cache }) };
  }

  // Choose the bytes to send: one part, a range, or the whole object.
  const { bytes } = version;
  const info = parseInfo(version);
  const partNumber = query.get('partNumber');
  if (partNumber !== undefined && call.headers.range !== undefined) {
    throw new S3Error('InvalidRequest', 'A request has either Range or partNumber.');
  }
  const part = partNumber === undefined ? undefined : await partFor(s3, version, partNumber);
  const range = part === undefined ? rangeFor(call, version) : { offset: part.offset, length: part.length };

  // The object's checksum is valid only for a response that contains the whole object.
  const checksum = part?.checksum ?? (range === undefined || range.length === bytes ? info.checksum : undefined);
  const headers: Record<string, string> = {
    ...headersOf(version),
    ...existingVersionHeader(bucket, version),
    ...(part !== undefined && info.partCount !== undefined && { 'x-amz-mp-parts-count': String(part.count) }),
    ...(parseChoice(call, 'x-amz-checksum-mode', ['ENABLED']) && checksumHeaders(checksum)),
    ...headersFromQuery(call),
  };
  headers['content-length'] = String(range?.length ?? bytes);
  // A part can be empty, but `Content-Range` cannot express an empty range.
  const isPartial = range !== undefined && range.length > 0;
  if (isPartial) headers['content-range'] = `bytes ${range.offset}-${range.offset + range.length - 1}/${bytes}`;
  const status = isPartial ? 206 : 200;
  return { status, headers, ...(isRead && { body: await s3.store.read(version, range, signal) }) };
}

/** Returns the response headers that the request overrides with parameters such as `response-content-type`. */
function headersFromQuery({ query, user }: Call): Record<string, string> {
  const headers: Record<string, string> = {};
  for (const name of replacedHeaders) {
    const value = query.get(`response-${name}`);
    if (value === undefined) continue;
    if (user === '') throw new S3Error('InvalidRequest', 'Only signed requests can replace headers.');
    headers[name] = headerValue(value);
  }
  return headers;
}

/** The result of a delete: the id of the version that was erased or added, and whether it is a delete marker. */
interface Deleted {
  readonly version?: string;
  readonly isMarker: boolean;
}

/**
 * Erases the version with this id. Without an id, it erases the whole object, or adds a delete marker if versioning is
 * enabled or suspended. Deleting something that does not exist is not an error.
 */
function remove(s3: S3, call: Call, bucket: Bucket, versionId: string | undefined): Promise<Deleted> {
  const to = { bucket };
  // `writeTo` updates `to.bucket` before it retries, so each attempt must read it again.
  return writeTo(s3, to, (ifBucket) => removeFrom(s3, call, to.bucket, { versionId, ifBucket }));
}

/** Makes one attempt at `remove`, under the bucket's settings as they were last read. */
async function removeFrom(
  s3: S3,
  call: Call,
  bucket: Bucket,
  { versionId, ifBucket }: Pick<Wanted, 'versionId'> & StoreCondition,
): Promise<Deleted> {
  const name = nameOf(call);
  const { versioning } = bucket;
  if (!isNewest(bucket, versionId)) {
    const version = await lookUp(s3, bucket, { key: call.key, versionId });
    if (version !== undefined) {
      checkRemoval(call, version);
      await s3.store.remove(name, { erase: version.version, ifBucket });
    }
    return { version: versionId, isMarker: version?.isDeleted === true };
  }

  // No particular version is named. Erase all versions (`erase: 0`), or add a delete marker with these attributes.
  const isVersioned = givesIds(bucket);
  const removal = versioning === undefined ? { erase: 0 } : { attributes: encodeAttributes({ isVersioned }) };
  // `ifVersion` is 0 if the request is conditional and the object has no versions. No delete marker is added then.
  const removed = await changeIf(s3, call, /* isRepeatable */ true, async (condition) =>
    condition.ifVersion === 0 ? undefined : s3.store.remove(name, { ...condition, ...removal, ifBucket }),
  );
  if (versioning === undefined || removed === undefined) return { isMarker: false };
  await removeOlderNullVersion(s3, bucket, name, removed.version);
  return { version: isVersioned ? idOfNumber(removed.version, bucket) : 'null', isMarker: true };
}

/** Handles DeleteObject. */
export async function deleteObject(s3: S3, call: Call): Promise<S3Response> {
  const bucket = await bucketFor(s3, call, 'write');
  const { version, isMarker } = await remove(s3, call, bucket, call.query.get('versionId'));
  const headers = defined({ 'x-amz-version-id': version, 'x-amz-delete-marker': isMarker ? 'true' : undefined });
  return { status: 204, headers };
}

/**
 * Handles DeleteObjects. An S3 error for one object, such as a failed condition, is reported in the response and does
 * not stop the others. Any other error fails the whole request.
 */
export async function deleteObjects(s3: S3, call: Call): Promise<S3Response> {
  const bucket = await bucketFor(s3, call, 'write');
  const document = await readDocument(call, 'Delete', {
    Quiet: {},
    Object: texts('Key', 'VersionId', 'ETag', 'LastModifiedTime', 'Size'),
  });
  const objects = document.children.filter(({ name }) => name === 'Object');
  if (objects.length === 0 || objects.length > keysMax) {
    throw new S3Error('MalformedXML', `The request deletes 1 to ${keysMax} objects.`);
  }

  const isQuiet = textIn(document, 'Quiet')?.toLowerCase() === 'true';
  const results: (readonly [name: string, fields: Record<string, string | boolean | undefined>])[] = [];
  const deleteOne = async (object: XmlElement, index: number): Promise<void> => {
    const key = textIn(object, 'Key') ?? '';
    const versionId = textIn(object, 'VersionId');
    // Express the entry's conditions as the headers of a single DeleteObject request, so that `remove` can check them.
    const conditions = {
      'if-match': textIn(object, 'ETag'),
      'x-amz-if-match-last-modified-time': textIn(object, 'LastModifiedTime'),
      'x-amz-if-match-size': textIn(object, 'Size'),
    };
    const fields = { Key: key, VersionId: versionId };
    try {
      checkKey(key);
      const singleCall = { ...call, key, headers: defined(conditions) };
      const { version, isMarker } = await remove(s3, singleCall, bucket, versionId);
      const marker = isMarker ? { DeleteMarker: true, DeleteMarkerVersionId: version } : {};
      results[index] = ['Deleted', { ...fields, ...marker }];
    } catch (cause) {
      if (!(cause instanceof S3Error)) throw cause;
      results[index] = ['Error', { ...fields, Code: cause.code, Message: cause.message }];
    }
  };

  for (let from = 0; from < objects.length; from += concurrentDeletes) {
    await Promise.all(
      objects.slice(from, from + concurrentDeletes).map((object, index) => deleteOne(object, from + index)),
    );
  }

  const listed = (wanted: string) => results.filter(([name]) => name === wanted).map(([, fields]) => fields);
  const body = { ...(!isQuiet && { Deleted: listed('Deleted') }), Error: listed('Error') };
  return { body: xmlDocument('DeleteResult', body) };
}

/** Handles GetObjectAttributes, which returns the fields that the header `x-amz-object-attributes` lists. */
export async function getAttributes(s3: S3, call: Call): Promise<S3Response> {
  const bucket = await bucketFor(s3, call, 'read');
  const version = await versionFor(s3, bucket, wantedBy(call));
  const wanted = (header(call, 'x-amz-object-attributes') ?? '').split(',').map((name) => name.trim());
  const { checksum } = parseInfo(version);
  const all = {
    ETag: etagOf(version),
    Checksum: checksum && { ...checksumXml(checksum), ChecksumType: checksum.type },
    ObjectParts: wanted.includes('ObjectParts') ? await fetchParts(s3, call, version) : undefined,
    StorageClass: 'STANDARD',
    ObjectSize: version.bytes,
  };
  const unknown = wanted.find((name) => !Object.hasOwn(all, name));
  if (unknown !== undefined) {
    throw new S3Error('InvalidArgument', `x-amz-object-attributes takes ${Object.keys(all).join(', ')}.`);
  }
  const fields = Object.fromEntries(Object.entries(all).filter(([name]) => wanted.includes(name)));
  const headers = {
    'last-modified': new Date(version.at).toUTCString(),
    ...existingVersionHeader(bucket, version),
  };
  return { headers, body: xmlDocument('GetObjectAttributesResponse', fields) };
}

/** Returns one page of the element `ObjectParts`, or undefined if the object did not come from a multipart upload. */
async function fetchParts(s3: S3, call: Call, version: StoredVersion) {
  if (parseInfo(version).partCount === undefined) return undefined;
  const markerName = 'x-amz-part-number-marker';
  const limitName = 'x-amz-max-parts';
  const marker = parseNumber(header(call, markerName), markerName, 0);
  const limit = Math.min(keysMax, parseNumber(header(call, limitName), limitName, keysMax));
  const stored = await listParts(s3, version);
  const listed = stored.slice(marker, marker + limit).map(({ bytes, checksum }, index) => ({
    PartNumber: marker + index + 1,
    Size: bytes,
    ...checksumXml(checksum),
  }));
  const next = marker + listed.length;
  return {
    PartsCount: stored.length,
    PartNumberMarker: marker,
    NextPartNumberMarker: next,
    MaxParts: limit,
    IsTruncated: next < stored.length,
    Part: listed,
  };
}

/** Handles GetObjectAcl and PutObjectAcl. */
export async function objectAcl(s3: S3, call: Call): Promise<S3Response> {
  const bucket = await bucketFor(s3, call, call.method === 'GET' ? 'read' : 'write');
  const version = await versionFor(s3, bucket, wantedBy(call));
  if (call.method === 'GET') {
    return { headers: existingVersionHeader(bucket, version), body: aclDocument(bucket, parseInfo(version).acl) };
  }
  await annotate(s3, call, { bucket, version }, { acl: allowedAcl(bucket, await aclAsked(call, bucket)) });
  return { status: 200 };
}

/** Handles GetObjectTagging, PutObjectTagging and DeleteObjectTagging. */
export async function objectTags(s3: S3, call: Call): Promise<S3Response> {
  const { method } = call;
  const bucket = await bucketFor(s3, call, method === 'GET' ? 'read' : 'write');
  const version = await versionFor(s3, bucket, wantedBy(call));
  if (method === 'GET') {
    const tags = parseInfo(version).tags?.map(([Key, Value]) => ({ Key, Value }));
    return { headers: existingVersionHeader(bucket, version), body: xmlDocument('Tagging', { TagSet: { Tag: tags } }) };
  }
  // A DELETE is treated like a PUT without tags.
  const document =
    method === 'PUT' ? await readDocument(call, 'Tagging', { TagSet: { Tag: texts('Key', 'Value') } }) : undefined;
  const set = document?.children.find(({ name }) => name === 'TagSet');
  const pairs = (set?.children ?? []).map((tag) => [textIn(tag, 'Key') ?? '', textIn(tag, 'Value') ?? ''] as const);
  const tagged = await annotate(
    s3,
    call,
    { bucket, version },
    { tags: pairs.length === 0 ? undefined : checkedTags(pairs) },
  );
  return { status: method === 'PUT' ? 200 : 204, headers: existingVersionHeader(bucket, tagged) };
}

/**
 * Merges `change` into a version's attributes. If another request has changed them since the lookup, it looks the
 * version up again and retries, so that concurrent changes of the tags and the ACL do not undo each other.
 *
 * Returns the version that it changed, which after a retry can be newer than `found.version`.
 * @throws S3Error SlowDown
 */
async function annotate(
  s3: S3,
  call: Call,
  found: { readonly bucket: Bucket; readonly version: StoredVersion },
  change: ObjectInfo,
): Promise<StoredVersion> {
  let { version } = found;
  for (let tries = 0; tries < annotateTriesMax; tries++) {
    // A "plain" file was stored without S3, so its ETag and version id are derived (see object-info.ts). Clients must
    // still see the same ones afterwards. So record its ETag, and set `isVersioned`, or the id would become `null`.
    const identity = isPlainFile(version) && { isVersioned: true, etag: etagOf(version) };
    const attributes = encodeAttributes({ ...identity, ...change }, version.attributes);
    try {
      if (tries === 0 || attributes !== version.attributes) await s3.store.annotate(version, attributes);
      return version;
    } catch (cause) {
      if (!isConflict(cause)) throw cause;
    }

    version = await versionFor(s3, found.bucket, wantedBy(call));
    // This throws if the bucket was deleted and created again. The user's rights were checked only for the old bucket.
    await refresh(s3, { bucket: found.bucket });
  }
  throw new S3Error('SlowDown', 'Too many requests change this object at once.');
}
