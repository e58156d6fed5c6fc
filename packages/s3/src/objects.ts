import { Readable } from 'node:stream';
import { defined, GrpError } from '@grp/core';
import type { Bucket } from './access.ts';
import { encodeAttributes, parseInfo, type CannedAcl, type ObjectChecksum, type ObjectInfo } from './attributes.ts';
import { parseAcl, bucketFor, requireBucket, checkListable, checkReadable, onlyCanned } from './authorization.ts';
import { checkKey, parseChoice, header, nameOf, parseNumber, type S3Response, type Call, type S3 } from './calls.ts';
import { changeIf, checkRead, checkRemoval, rangeFor } from './conditions.ts';
import { destinationOf, refresh, writeTo, type Destination } from './destination.ts';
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
import type { Digests, Payload } from './payload.ts';
import {
  filesWith,
  versionWith,
  type ByteRange,
  type StoreCondition,
  type StoredVersion,
  type StorePut,
} from './ports.ts';
import { headerValue } from './signature.ts';
import { checkShape, parseXml, textIn, texts, xmlDocument, type XmlElement, type XmlShape } from './xml.ts';

/** Shorter content is read into memory first, so that the store can repeat the put at another server. */
const gatheredBytesMax = 1_048_576;
/** A longer object needs a multipart upload, as with S3. */
const putBytesMax = 5_368_709_120;
const documentBytesMax = 4_194_304;
const keysMax = 1_000;
const atOnce = 32;
const triesMax = 10;
/** Of those who change the attributes of a version at once, one succeeds each time. */
const annotationsMax = 100;

/** The content of a request that is no object. */
export function readContent({ payload }: Call, hasChecksum = true): Promise<Buffer> {
  return payload.read(documentBytesMax, hasChecksum);
}

/**
 * The XML that a request contains.
 * @param hasChecksum false: the headers have the checksum of something else
 * @throws S3Error MalformedXML, NotImplemented
 */
export async function readDocument(call: Call, name: string, shape: XmlShape, hasChecksum = true): Promise<XmlElement> {
  const document = parseXml((await readContent(call, hasChecksum)).toString('utf8'));
  if (document.name !== name) throw new S3Error('MalformedXML', `The request takes the XML element ${name}.`);
  checkShape(document, shape);
  return document;
}

/** An object, or a part of one, that is to be stored. */
interface Content {
  readonly to: Destination;
  /** In the store. */
  readonly name: string;
  readonly payload: Payload;
  /** Called when all content was read. */
  readonly info: () => ObjectInfo;
}

export interface Stored {
  readonly version: number;
  readonly digests: Digests;
}

type Put = Omit<StorePut, 'attributes' | 'length'>;

/** Reads the content of a request while the store stores it. @throws S3Error EntityTooLarge, QuotaExceeded */
export async function store(s3: S3, content: Content, put: Put): Promise<Stored> {
  const { to, name, payload } = content;
  if ((payload.length ?? 0) > putBytesMax) {
    throw new S3Error('EntityTooLarge', 'An object of more than 5 GiB needs a multipart upload.');
  }
  const replaced = put.keepsAll === true ? undefined : name;
  return s3.access.withinQuota(to.bucket, { bytes: payload.length, replaced }, () => send(s3, content, put));
}

/** The attributes are sent after the content. */
async function send(s3: S3, { to, name, payload, info }: Content, put: Put): Promise<Stored> {
  const { store } = s3;
  const { length } = payload;
  const attributes = (): string => encodeAttributes({ ...info(), ...payload.digests });
  const options = { ...put, ...defined({ length, sha256: payload.takeSha256() }) };
  if (length !== undefined && length <= gatheredBytesMax) {
    const bytes = await payload.read(gatheredBytesMax);
    const { version } = await store.put(name, bytes, { ...options, attributes: attributes() });
    return { version, digests: payload.digests };
  }

  // A stream cannot be sent again, so its condition must be as new as possible.
  async function* blocks(): AsyncGenerator<Buffer> {
    yield* payload.blocks();
    if (put.ifBucket !== undefined) await refresh(s3, to);
  }
  const content = Readable.from(blocks(), { objectMode: false, highWaterMark: 2 * gatheredBytesMax });
  const { version } = await store.put(name, content, { ...options, attributes }).catch((cause: unknown) => {
    const { errored } = content;
    content.on('error', () => {}).destroy();
    // The store only knows that the content has ended too early.
    throw errored instanceof S3Error || errored instanceof GrpError ? errored : cause;
  });
  return { version, digests: payload.digests };
}

/** Whether new versions get ids of their own. */
export function givesIds({ versioning }: Bucket): boolean {
  return versioning === 'Enabled';
}

/** In a bucket whose versions are suspended, a new version without an id replaces the last one without an id. */
async function afterChange({ store }: S3, bucket: Bucket, name: string, version: number): Promise<void> {
  if (bucket.versioning !== 'Suspended') return;
  let isFound = false;
  for await (const one of store.versions(name)) {
    const isNull = one.version < version && versionIdOf(one, bucket) === 'null';
    if (isNull) await store.remove(name, { erase: one.version });
    // There may be several, one after the other, if a server has failed before it removed one.
    if (isFound && !isNull) return;
    isFound = isNull;
  }
}

export function versionHeader(bucket: Bucket, version: number): Record<string, string> {
  return givesIds(bucket) ? { 'x-amz-version-id': idOfNumber(version, bucket) } : {};
}

/** Names the version that a request was about. */
function foundHeader(bucket: Bucket, version: StoredVersion): Record<string, string> {
  return bucket.versioning === undefined ? {} : { 'x-amz-version-id': versionIdOf(version, bucket) };
}

/** Stores a new version of an object, under the conditions of its request and the versioning of its bucket. */
export async function putVersion<Result extends { readonly version: number }>(
  s3: S3,
  call: Call,
  { to, isRepeatable }: { readonly to: Destination; readonly isRepeatable: boolean },
  put: (how: StoreCondition & Pick<StorePut, 'keepsAll'>) => Promise<Result>,
): Promise<Result> {
  const stored = await changeIf(s3, call, isRepeatable, (condition) =>
    writeTo(
      s3,
      to,
      (ifBucket) => put({ ...condition, ifBucket, keepsAll: ifBucket.versioning !== undefined }),
      isRepeatable,
    ),
  );
  await afterChange(s3, to.bucket, nameOf(call), stored.version);
  return stored;
}

export async function putObject(s3: S3, call: Call): Promise<S3Response> {
  const to = await destinationOf(s3, call);
  const given = { ...parseInfoHeaders(call.headers), acl: parseAcl(call) };
  const { signal, payload } = call;
  const content = { to, name: nameOf(call), payload, info: () => ({ ...given, isVersioned: givesIds(to.bucket) }) };
  const isRepeatable = (payload.length ?? Infinity) <= gatheredBytesMax;

  const { version, digests } = await putVersion(s3, call, { to, isRepeatable }, (how) =>
    store(s3, content, { ...how, signal }),
  );
  const headers = {
    etag: `"${digests.etag}"`,
    ...checksumHeaders(digests.checksum),
    ...versionHeader(to.bucket, version),
  };
  return { status: 200, headers };
}

/** An object, and perhaps one of its versions. */
interface Wanted {
  readonly key: string;
  readonly versionId?: string | undefined;
}

function wantedBy({ key, query }: Call): Wanted {
  return { key, versionId: query.get('versionId') };
}

/** Without versioning, `null` is the id of the newest version. */
function isNewest({ versioning }: Bucket, versionId: string | undefined): versionId is 'null' | undefined {
  return versionId === undefined || (versioning === undefined && versionId === 'null');
}

/** The version with this id, or the newest one; also a deletion marker. @throws S3Error InvalidArgument */
export async function lookUp(
  { store }: S3,
  bucket: Bucket,
  { key, versionId }: Wanted,
  isRead = false,
): Promise<StoredVersion | undefined> {
  const name = nameOf({ bucket: bucket.name, key });
  if (isNewest(bucket, versionId)) return store.find(name, { isRead });
  if (!/^(?:null|\d{1,15}(?:-[\da-f]{1,32})?)$/.test(versionId)) {
    throw new S3Error('InvalidArgument', 'The version id is not valid.');
  }
  const version = numberOfId(versionId, bucket);
  const found = await store.find(name, { isRead, ...defined({ version }) });
  if (found !== undefined && version !== undefined && parseInfo(found).versionId === undefined) return found;
  const isWanted = (one: StoredVersion): boolean => versionIdOf(one, bucket) === versionId;
  return found !== undefined && isWanted(found) ? found : versionWith(store, name, isWanted);
}

/** Undefined: the id is not made of the number of a version in this store. */
export function numberOfId(versionId: string, bucket: Bucket): number | undefined {
  const version = Number.parseInt(versionId, 10);
  return version > 0 && idOfNumber(version, bucket) === versionId ? version : undefined;
}

/** The version that a request names, or the newest one. @throws S3Error NoSuchKey, NoSuchVersion, MethodNotAllowed */
export async function versionFor(s3: S3, bucket: Bucket, wanted: Wanted, isRead = false): Promise<StoredVersion> {
  const { key, versionId } = wanted;
  const found = await lookUp(s3, bucket, wanted, isRead);
  if (found === undefined && versionId !== undefined) throw new S3Error('NoSuchVersion', `${key} has no such version.`);
  if (found === undefined) {
    throw new S3Error('NoSuchKey', `There is no object ${key}.`, { 'x-amz-delete-marker': 'false' });
  }
  if (!found.isDeleted) return found;
  const headers = { 'x-amz-delete-marker': 'true', 'x-amz-version-id': versionIdOf(found, bucket) };
  if (versionId === undefined) throw new S3Error('NoSuchKey', `The object ${key} was removed.`, headers);
  throw new S3Error('MethodNotAllowed', 'This version only says that the object was removed.', headers);
}

/** The lengths and checksums of the parts of an object. An object of one piece is its own only part. */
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

/** Where a part of the object begins and ends. @throws S3Error InvalidPart */
async function partFor(s3: S3, version: StoredVersion, text: string): Promise<Part> {
  const number = Number(text);
  if (!Number.isInteger(number) || number < 1) throw new S3Error('InvalidArgument', 'partNumber must be 1 to 10000.');
  const parts = await listParts(s3, version);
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

/** Headers of the response that a link can replace, with parameters such as `response-expires`. */
export const replacedHeaders = [
  'content-type',
  'content-language',
  'expires',
  'cache-control',
  'content-disposition',
  'content-encoding',
];

/** Repeats a look-up and a read if a newer version replaces the object between them. @throws S3Error ServiceUnavailable */
export async function whileReplaced(read: () => Promise<S3Response>): Promise<S3Response> {
  for (let tries = 0; tries < triesMax; tries++) {
    try {
      return await read();
    } catch (cause) {
      if (!(cause instanceof GrpError) || cause.kind !== 'not-found') throw cause;
    }
  }
  throw new S3Error('ServiceUnavailable', 'The object is replaced faster than it can be read. Repeat the request.');
}

/** Responds to GET and HEAD. */
export function getObject(s3: S3, call: Call): Promise<S3Response> {
  return whileReplaced(() => getVersion(s3, call));
}

async function getVersion(s3: S3, call: Call): Promise<S3Response> {
  const { query, user, method, signal } = call;
  const bucket = await requireBucket(s3, call);
  const isRead = method === 'GET';
  const version = await versionFor(s3, bucket, wantedBy(call), isRead).catch((cause: unknown) => {
    checkListable(bucket, user);
    throw cause;
  });
  checkReadable(bucket, user, version);
  if (checkRead(call, version)) {
    // Headers about the content would make some clients read it.
    const { etag, 'last-modified': modified, 'cache-control': cache } = headersOf(version);
    return { status: 304, headers: defined({ etag, 'last-modified': modified, 'cache-control': cache }) };
  }
  const { bytes } = version;
  const info = parseInfo(version);
  const partNumber = query.get('partNumber');
  if (partNumber !== undefined && call.headers.range !== undefined) {
    throw new S3Error('InvalidRequest', 'A request has either Range or partNumber.');
  }
  const part = partNumber === undefined ? undefined : await partFor(s3, version, partNumber);
  const range = part === undefined ? rangeFor(call, version) : { offset: part.offset, length: part.length };
  const checksum = part?.checksum ?? (range === undefined || range.length === bytes ? info.checksum : undefined);
  const headers: Record<string, string> = {
    ...headersOf(version),
    ...foundHeader(bucket, version),
    ...(part !== undefined && info.partCount !== undefined && { 'x-amz-mp-parts-count': String(part.count) }),
    ...(parseChoice(call, 'x-amz-checksum-mode', ['ENABLED']) && checksumHeaders(checksum)),
    ...headersFromQuery(call),
  };
  headers['content-length'] = String(range?.length ?? bytes);
  // A part can be empty, but HTTP has no range without bytes.
  const isPartial = range !== undefined && range.length > 0;
  if (isPartial) headers['content-range'] = `bytes ${range.offset}-${range.offset + range.length - 1}/${bytes}`;
  const status = isPartial ? 206 : 200;
  return { status, headers, ...(isRead && { body: await s3.store.read(version, range, signal) }) };
}

/** The headers that parameters such as `response-content-type` replace. */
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

interface Deleted {
  readonly version?: string;
  readonly isMarker: boolean;
}

/** Deletes an object or one of its versions. In a bucket with versions, the object gets a deletion marker. */
function remove(s3: S3, call: Call, bucket: Bucket, versionId: string | undefined): Promise<Deleted> {
  const to = { bucket };
  return writeTo(s3, to, (ifBucket) => removeFrom(s3, call, to.bucket, { versionId, ifBucket }));
}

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
  const isVersioned = givesIds(bucket);
  const removal = versioning === undefined ? { erase: 0 } : { attributes: encodeAttributes({ isVersioned }) };
  // With a condition, an object that has never existed gets no deletion marker.
  const removed = await changeIf(s3, call, true, async (condition) =>
    condition.ifVersion === 0 ? undefined : s3.store.remove(name, { ...condition, ...removal, ifBucket }),
  );
  if (versioning === undefined || removed === undefined) return { isMarker: false };
  await afterChange(s3, bucket, name, removed.version);
  return { version: isVersioned ? idOfNumber(removed.version, bucket) : 'null', isMarker: true };
}

export async function deleteObject(s3: S3, call: Call): Promise<S3Response> {
  const bucket = await bucketFor(s3, call, 'write');
  const { version, isMarker } = await remove(s3, call, bucket, call.query.get('versionId'));
  const headers = defined({ 'x-amz-version-id': version, 'x-amz-delete-marker': isMarker ? 'true' : undefined });
  return { status: 204, headers };
}

/** Deletes up to 1,000 objects. */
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
    const conditions = {
      'if-match': textIn(object, 'ETag'),
      'x-amz-if-match-last-modified-time': textIn(object, 'LastModifiedTime'),
      'x-amz-if-match-size': textIn(object, 'Size'),
    };
    const fields = { Key: key, VersionId: versionId };
    try {
      checkKey(key);
      const one = { ...call, key, headers: defined(conditions) };
      const { version, isMarker } = await remove(s3, one, bucket, versionId);
      const marker = isMarker ? { DeleteMarker: true, DeleteMarkerVersionId: version } : {};
      results[index] = ['Deleted', { ...fields, ...marker }];
    } catch (cause) {
      if (!(cause instanceof S3Error)) throw cause;
      results[index] = ['Error', { ...fields, Code: cause.code, Message: cause.message }];
    }
  };
  for (let from = 0; from < objects.length; from += atOnce) {
    await Promise.all(objects.slice(from, from + atOnce).map((object, index) => deleteOne(object, from + index)));
  }
  const listed = (wanted: string) => results.filter(([name]) => name === wanted).map(([, fields]) => fields);
  const body = { ...(!isQuiet && { Deleted: listed('Deleted') }), Error: listed('Error') };
  return { body: xmlDocument('DeleteResult', body) };
}

/** `GET ?attributes` */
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
    ...foundHeader(bucket, version),
  };
  return { headers, body: xmlDocument('GetObjectAttributesResponse', fields) };
}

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

/** `?acl` of an object: who else may read it. */
export async function objectAcl(s3: S3, call: Call): Promise<S3Response> {
  const bucket = await bucketFor(s3, call, call.method === 'GET' ? 'read' : 'write');
  const version = await versionFor(s3, bucket, wantedBy(call));
  if (call.method === 'GET') {
    return { headers: foundHeader(bucket, version), body: aclDocument(bucket, parseInfo(version).acl) };
  }
  await annotate(s3, call, { bucket, version }, { acl: await aclAsked(call, bucket) });
  return { status: 200 };
}

/** `?tagging` of an object. */
export async function objectTags(s3: S3, call: Call): Promise<S3Response> {
  const { method } = call;
  const bucket = await bucketFor(s3, call, method === 'GET' ? 'read' : 'write');
  const version = await versionFor(s3, bucket, wantedBy(call));
  if (method === 'GET') {
    const tags = parseInfo(version).tags?.map(([Key, Value]) => ({ Key, Value }));
    return { headers: foundHeader(bucket, version), body: xmlDocument('Tagging', { TagSet: { Tag: tags } }) };
  }
  const set =
    method === 'PUT'
      ? (await readDocument(call, 'Tagging', { TagSet: { Tag: texts('Key', 'Value') } })).children.find(
          ({ name }) => name === 'TagSet',
        )
      : undefined;
  const pairs = (set?.children ?? []).map((tag) => [textIn(tag, 'Key') ?? '', textIn(tag, 'Value') ?? ''] as const);
  const tagged = await annotate(
    s3,
    call,
    { bucket, version },
    { tags: pairs.length === 0 ? undefined : checkedTags(pairs) },
  );
  return { status: method === 'PUT' ? 200 : 204, headers: foundHeader(bucket, tagged) };
}

/** Changes some attributes, and begins again if somebody else was faster. Returns the version. @throws S3Error SlowDown */
async function annotate(
  s3: S3,
  call: Call,
  found: { readonly bucket: Bucket; readonly version: StoredVersion },
  change: ObjectInfo,
): Promise<StoredVersion> {
  let { version } = found;
  for (let tries = 0; tries < annotationsMax; tries++) {
    // A plain file keeps the id and the ETag that it had.
    const identity = isPlainFile(version) && { isVersioned: true, etag: etagOf(version) };
    const attributes = encodeAttributes({ ...identity, ...change }, version.attributes);
    try {
      if (tries === 0 || attributes !== version.attributes) await s3.store.annotate(version, attributes);
      return version;
    } catch (cause) {
      if (!isConflict(cause)) throw cause;
    }

    version = await versionFor(s3, found.bucket, wantedBy(call));
    await refresh(s3, { bucket: found.bucket }); // the user has no rights to a later bucket with this name
  }
  throw new S3Error('SlowDown', 'Too many requests change this object at once.');
}

const groups = 'http://acs.amazonaws.com/groups/global/';
/** What a document opens to groups, and the canned ACL that does the same. */
const cannedBy: Readonly<Record<string, CannedAcl>> = {
  '': 'private',
  'AllUsers READ': 'public-read',
  'AllUsers READ,AllUsers WRITE': 'public-read-write',
  'AuthenticatedUsers READ': 'authenticated-read',
};

const aclShape = {
  Owner: texts('ID', 'DisplayName'),
  AccessControlList: { Grant: { Grantee: texts('ID', 'DisplayName', 'URI', 'EmailAddress'), Permission: {} } },
};

/** The canned ACL that a request names in a header, or describes in a document. @throws S3Error NotImplemented */
export async function aclAsked(call: Call, { owner }: Bucket): Promise<CannedAcl> {
  const named = parseAcl(call);
  if (named !== undefined) {
    await call.payload.expectNothing(true);
    return named;
  }
  const policy = await readDocument(call, 'AccessControlPolicy', aclShape);
  const claimed = policy.children.find(({ name }) => name === 'Owner');
  const list = policy.children.find(({ name }) => name === 'AccessControlList');
  if (((claimed && textIn(claimed, 'ID')) || owner) !== owner) {
    throw new S3Error('AccessDenied', `An ACL cannot change the owner, who is ${owner}.`);
  }
  const grants = (list?.children ?? []).flatMap((grant) => {
    const grantee = grant.children.find(({ name }) => name === 'Grantee');
    const id = grantee && textIn(grantee, 'ID');
    const group = grantee && textIn(grantee, 'URI');
    return id === owner ? [] : [`${group?.replace(groups, '')} ${textIn(grant, 'Permission')}`];
  });
  const acl = cannedBy[[...new Set(grants)].toSorted().join(',')];
  if (acl === undefined) throw onlyCanned(call);
  return acl;
}

/** The owner, and what is open to everybody. */
export function aclDocument({ owner }: Bucket, acl = 'private'): string {
  const schema = 'xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance"';
  const group = acl === 'authenticated-read' ? 'AuthenticatedUsers' : 'AllUsers';
  const opened = acl === 'private' ? [] : acl === 'public-read-write' ? ['READ', 'WRITE'] : ['READ'];
  const person = { ID: owner, DisplayName: owner };
  const grants = [
    ...opened.map((Permission) => ({
      [`Grantee ${schema} xsi:type="Group"`]: { URI: groups + group },
      Permission,
    })),
    { [`Grantee ${schema} xsi:type="CanonicalUser"`]: person, Permission: 'FULL_CONTROL' },
  ];
  return xmlDocument('AccessControlPolicy', { Owner: person, AccessControlList: { Grant: grants } });
}
