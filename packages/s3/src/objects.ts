import { Readable } from 'node:stream';
import { defined, GrpError } from '@grp/core';
import type { Bucket } from './access.ts';
import {
  aclIn,
  bucketFor,
  bucketOf,
  changeIf,
  checkListable,
  checkRead,
  checkReadable,
  checkRemoval,
  header,
  nameOf,
  numberIn,
  onlyCanned,
  type Answer,
  type Call,
  type S3,
} from './calls.ts';
import { S3Error } from './errors.ts';
import {
  checkedTags,
  checksumHeaders,
  copySource,
  etagOf,
  headersOf,
  notesIn,
  notesOf,
  versionIdOf,
  type CannedAcl,
  type Notes,
} from './notes.ts';
import { copied, type Digests, type Payload } from './payload.ts';
import {
  filesWith,
  versionWith,
  type ByteRange,
  type StoreCondition,
  type StoredVersion,
  type StorePut,
} from './ports.ts';
import { headerValue } from './signature.ts';
import { parseXml, textIn, xmlDocument, type XmlElement } from './xml.ts';

/** Shorter content is read into memory first, so that the store can repeat the put at another server. */
const gatheredBytesMax = 1_048_576;
/** A longer object needs a multipart upload, as with S3. */
const putBytesMax = 5_368_709_120;
const documentBytesMax = 4_194_304;
const keysMax = 1_000;
const atOnce = 32;
const triesMax = 10;

/**
 * The XML that a request contains.
 * @param hasChecksum false: the headers have the checksum of something else
 * @throws S3Error MalformedXML
 */
export async function documentOf({ payload }: Call, name: string, hasChecksum = true): Promise<XmlElement> {
  const document = parseXml((await payload.read(documentBytesMax, hasChecksum)).toString('utf8'));
  if (document.name === name) return document;
  throw new S3Error('MalformedXML', `The request takes the XML element ${name}.`);
}

/** Reads the content of a request while the store stores it. The attributes are sent after the content. */
export async function store(
  { store }: S3,
  name: string,
  payload: Payload,
  put: Omit<StorePut, 'attributes' | 'length'>,
  notes: Notes,
): Promise<{ readonly version: number; readonly digests: Digests }> {
  const { length } = payload;
  if ((length ?? 0) > putBytesMax)
    throw new S3Error('EntityTooLarge', 'An object of more than 5 GiB needs a multipart upload.');
  const attributes = (): string => JSON.stringify({ ...notes, ...payload.digests });
  const options = { ...put, ...defined({ length, sha256: payload.takeSha256() }) };
  if (length !== undefined && length <= gatheredBytesMax) {
    const bytes = await payload.read(gatheredBytesMax);
    const { version } = await store.put(name, bytes, { ...options, attributes: attributes() });
    return { version, digests: payload.digests };
  }
  const content = Readable.from(payload.blocks(), { objectMode: false, highWaterMark: 2 * gatheredBytesMax });
  const { version } = await store.put(name, content, { ...options, attributes }).catch((cause: unknown) => {
    // The store only knows that the content has ended too early.
    throw content.errored instanceof S3Error || content.errored instanceof GrpError ? content.errored : cause;
  });
  return { version, digests: payload.digests };
}

/** How a new version is kept, according to the bucket. */
export function keeping({ versioning }: Bucket): { readonly keepsAll: boolean; readonly v?: 1 } {
  return versioning === undefined ? { keepsAll: false } : { keepsAll: true, ...(versioning === 'Enabled' && { v: 1 }) };
}

/** In a bucket whose versions are suspended, a new version without an id replaces the last one without an id. */
export async function afterChange({ store }: S3, bucket: Bucket, name: string, version: number): Promise<void> {
  if (bucket.versioning !== 'Suspended') return;
  let isFound = false;
  for await (const one of store.versions(name)) {
    const isNull = one.version < version && versionIdOf(one) === 'null';
    if (isNull) await store.remove(name, { erase: one.version });
    // There may be several, one after the other, if a server has failed before it removed one.
    if (isFound && !isNull) return;
    isFound = isNull;
  }
}

export function versionHeader({ versioning }: Bucket, version: number): Record<string, string> {
  return versioning === 'Enabled' ? { 'x-amz-version-id': String(version) } : {};
}

export async function putObject(s3: S3, call: Call): Promise<Answer> {
  const bucket = await bucketFor(s3, call, 'write');
  const name = nameOf(call);
  const { keepsAll, v } = keeping(bucket);
  const given = { ...notesIn(call.headers), ...defined({ v, a: aclIn(call) }) };
  const { signal, payload } = call;
  const isRepeatable = (payload.length ?? Infinity) <= gatheredBytesMax;
  const put = (condition: StoreCondition) => store(s3, name, payload, { ...condition, keepsAll, signal }, given);
  const { version, digests } = await changeIf(s3, call, isRepeatable, put);
  await afterChange(s3, bucket, name, version);
  const headers = { etag: `"${digests.e}"`, ...checksumHeaders(digests), ...versionHeader(bucket, version) };
  return { status: 200, headers };
}

/** The version with this id, or the newest one; also a deletion marker. */
async function lookUp({ store }: S3, name: string, versionId: string | undefined, isRead = false) {
  const isNull = versionId === 'null';
  if (versionId !== undefined && !isNull && !/^\d{1,15}$/.test(versionId))
    throw new S3Error('InvalidArgument', 'The version id is not valid.');
  const version = versionId === undefined || isNull ? undefined : Number(versionId);
  const found = await store.find(name, { isRead, ...defined({ version }) });
  if (!isNull || found === undefined || versionIdOf(found) === 'null') return found;
  return versionWith(store, name, (one) => versionIdOf(one) === 'null');
}

/** The version that a request names, or the newest one. @throws S3Error NoSuchKey, NoSuchVersion, MethodNotAllowed */
export async function versionFor(
  s3: S3,
  { bucket, key }: Pick<Call, 'bucket' | 'key'>,
  versionId: string | undefined,
  isRead = false,
): Promise<StoredVersion> {
  const found = await lookUp(s3, nameOf({ bucket, key }), versionId, isRead);
  if (found === undefined && versionId !== undefined) throw new S3Error('NoSuchVersion', `${key} has no such version.`);
  if (found === undefined)
    throw new S3Error('NoSuchKey', `There is no object ${key}.`, { 'x-amz-delete-marker': 'false' });
  if (!found.isDeleted) return found;
  const headers = { 'x-amz-delete-marker': 'true', 'x-amz-version-id': versionIdOf(found) };
  if (versionId === undefined) throw new S3Error('NoSuchKey', `The object ${key} was removed.`, headers);
  throw new S3Error('MethodNotAllowed', 'This version only says that the object was removed.', headers);
}

/** The bytes that a `Range` asks for. Undefined: all. @throws S3Error InvalidRange */
export function rangeIn(text: string | undefined, bytes: number): ByteRange | undefined {
  const [, first = '', last = ''] = /^bytes=(\d*)-(\d*)$/.exec(text?.trim() ?? '') ?? [];
  if ((first === '' && last === '') || (first !== '' && last !== '' && Number(last) < Number(first))) return undefined;
  const offset = first === '' ? Math.max(0, bytes - Number(last)) : Number(first);
  const end = first === '' || last === '' ? bytes : Math.min(bytes, Number(last) + 1);
  if (offset < end) return { offset, length: end - offset };
  throw new S3Error('InvalidRange', 'The range is outside of the object.', { 'content-range': `bytes */${bytes}` });
}

interface Part extends ByteRange {
  readonly checksum?: Notes['c'];
}

/** Where a part of the object begins and ends. @throws S3Error InvalidPart */
async function partFor(s3: S3, version: StoredVersion, text: string): Promise<Part> {
  const number = Number(text);
  const { p = 1 } = notesOf(version);
  if (!Number.isInteger(number) || number < 1) throw new S3Error('InvalidArgument', 'partNumber must be 1 to 10000.');
  if (number > p) throw new S3Error('InvalidPart', `The object has ${p} parts.`);
  if (version.parts === undefined) return { offset: 0, length: version.bytes };
  const parts = await filesWith(s3.store, version.parts.prefix);
  const part = parts[number - 1];
  if (part === undefined) throw new S3Error('NoSuchKey', 'The object was replaced meanwhile.');
  const offset = parts.slice(0, number - 1).reduce((sum, { bytes }) => sum + bytes, 0);
  const { c } = notesOf(part);
  const isComposite = notesOf(version).c?.[2];
  return { offset, length: part.bytes, checksum: c && (isComposite ? [c[0], c[1], 1] : c) };
}

/** Parameters that replace headers of the answer, for links. */
const replaced = [
  'content-type',
  'content-language',
  'expires',
  'cache-control',
  'content-disposition',
  'content-encoding',
];

/** Answers GET and HEAD. Between the look-up and the first byte, a newer version may have replaced the object. */
export async function getObject(s3: S3, call: Call): Promise<Answer> {
  for (let tries = 1; ; tries++) {
    try {
      return await getVersion(s3, call);
    } catch (cause) {
      const isReplaced = cause instanceof GrpError && cause.kind === 'not-found' && !call.query.has('versionId');
      if (!isReplaced || tries === triesMax) throw cause;
    }
  }
}

async function getVersion(s3: S3, call: Call): Promise<Answer> {
  const { query, user, method, signal } = call;
  const bucket = await bucketOf(s3, call);
  const isRead = method === 'GET';
  const version = await versionFor(s3, call, query.get('versionId'), isRead).catch((cause: unknown) => {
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
  const notes = notesOf(version);
  const partNumber = query.get('partNumber');
  const part = partNumber === undefined ? undefined : await partFor(s3, version, partNumber);
  const range = part ?? rangeIn(header(call, 'range'), bytes);
  const checksum = part?.checksum ?? (range === undefined || range.length === bytes ? notes.c : undefined);
  const headers: Record<string, string> = {
    ...headersOf(version),
    ...(bucket.versioning !== undefined && { 'x-amz-version-id': versionIdOf(version) }),
    ...(part !== undefined && notes.p !== undefined && { 'x-amz-mp-parts-count': String(notes.p) }),
    ...(header(call, 'x-amz-checksum-mode') !== undefined && checksumHeaders(defined({ c: checksum }))),
  };
  for (const name of replaced) {
    const value = query.get(`response-${name}`);
    if (value === undefined) continue;
    if (user === '') throw new S3Error('InvalidRequest', 'Only signed requests can replace headers.');
    headers[name] = headerValue(value);
  }
  headers['content-length'] = String(range?.length ?? bytes);
  if (range !== undefined)
    headers['content-range'] = `bytes ${range.offset}-${range.offset + range.length - 1}/${bytes}`;
  const status = range === undefined ? 200 : 206;
  return { status, headers, ...(isRead && { body: await s3.store.read(version, range, signal) }) };
}

interface Deleted {
  readonly version?: string;
  readonly isMarker: boolean;
}

/** Deletes an object or one of its versions. In a bucket with versions, the object gets a deletion marker. */
async function remove(s3: S3, call: Call, bucket: Bucket, versionId: string | undefined): Promise<Deleted> {
  const name = nameOf(call);
  const { versioning } = bucket;
  if (versionId !== undefined && (versioning !== undefined || versionId !== 'null')) {
    const version = await lookUp(s3, name, versionId);
    if (version !== undefined) {
      checkRemoval(call, version);
      await s3.store.remove(name, { erase: version.version });
    }
    return { version: versionId, isMarker: version?.isDeleted === true };
  }
  const { v } = keeping(bucket);
  const removal = versioning === undefined ? { erase: 0 } : { attributes: JSON.stringify(defined({ v })) };
  // With a condition, an object that has never existed gets no deletion marker.
  const removed = await changeIf(s3, call, true, async (condition) =>
    condition.ifVersion === 0 ? undefined : s3.store.remove(name, { ...condition, ...removal }),
  );
  if (versioning === undefined || removed === undefined) return { isMarker: false };
  await afterChange(s3, bucket, name, removed.version);
  return { version: v === 1 ? String(removed.version) : 'null', isMarker: true };
}

export async function deleteObject(s3: S3, call: Call): Promise<Answer> {
  const bucket = await bucketFor(s3, call, 'write');
  const { version, isMarker } = await remove(s3, call, bucket, call.query.get('versionId'));
  const headers = defined({ 'x-amz-version-id': version, 'x-amz-delete-marker': isMarker ? 'true' : undefined });
  return { status: 204, headers };
}

/** Deletes up to 1,000 objects. */
export async function deleteObjects(s3: S3, call: Call): Promise<Answer> {
  const bucket = await bucketFor(s3, call, 'write');
  const document = await documentOf(call, 'Delete');
  const objects = document.children.filter(({ name }) => name === 'Object');
  if (objects.length === 0 || objects.length > keysMax)
    throw new S3Error('MalformedXML', `The request deletes 1 to ${keysMax} objects.`);
  const isQuiet = textIn(document, 'Quiet')?.toLowerCase() === 'true';
  const results: (readonly [name: string, fields: Record<string, string | boolean | undefined>])[] = [];
  const deleteOne = async (object: XmlElement, index: number): Promise<void> => {
    const [key = '', versionId] = [textIn(object, 'Key'), textIn(object, 'VersionId')];
    const conditions = {
      'if-match': textIn(object, 'ETag'),
      'x-amz-if-match-last-modified-time': textIn(object, 'LastModifiedTime'),
      'x-amz-if-match-size': textIn(object, 'Size'),
    };
    const fields = { Key: key, VersionId: versionId };
    try {
      const one = { ...call, key, headers: defined(conditions) };
      const { version, isMarker } = await remove(s3, one, bucket, versionId);
      const marker = isMarker ? { DeleteMarker: true, DeleteMarkerVersionId: version } : {};
      results[index] = ['Deleted', { ...fields, ...marker }];
    } catch (cause) {
      if (!(cause instanceof S3Error)) throw cause;
      results[index] = ['Error', { ...fields, Code: cause.code, Message: cause.message }];
    }
  };
  for (let from = 0; from < objects.length; from += atOnce)
    await Promise.all(objects.slice(from, from + atOnce).map((object, index) => deleteOne(object, from + index)));
  const listed = (wanted: string) => results.filter(([name]) => name === wanted).map(([, fields]) => fields);
  const body = { ...(!isQuiet && { Deleted: listed('Deleted') }), Error: listed('Error') };
  return { body: xmlDocument('DeleteResult', body) };
}

/** The object that a copy reads. @throws S3Error AccessDenied, NoSuchKey, PreconditionFailed */
export async function sourceFor(
  s3: S3,
  call: Call,
): Promise<{ version: StoredVersion; versionId: string | undefined }> {
  const source = copySource(header(call, 'x-amz-copy-source') ?? '');
  const bucket = await s3.access.bucket(source.bucket);
  if (bucket === undefined) throw new S3Error('NoSuchBucket', `There is no bucket ${source.bucket}.`);
  const version = await versionFor(s3, source, source.versionId, true).catch((cause: unknown) => {
    checkListable(bucket, call.user);
    throw cause;
  });
  checkReadable(bucket, call.user, version);
  checkRead(call, version, 'x-amz-copy-source-');
  return { version, versionId: bucket.versioning === undefined ? undefined : versionIdOf(version) };
}

export async function copyObject(s3: S3, call: Call): Promise<Answer> {
  const bucket = await bucketFor(s3, call, 'write');
  const { version: source, versionId } = await sourceFor(s3, call);
  const name = nameOf(call);
  const isReplaced = header(call, 'x-amz-metadata-directive')?.toUpperCase() === 'REPLACE';
  const newest = source.name === name ? await s3.store.find(name) : undefined;
  if (newest?.version === source.version && !isReplaced)
    throw new S3Error('InvalidRequest', 'To copy an object to itself, replace its metadata.');
  const { keepsAll, v } = keeping(bucket);
  const { e: _e, c, v: _v, p: _p, a: _a, ...kept } = notesOf(source);
  const tags = header(call, 'x-amz-tagging-directive')?.toUpperCase() === 'REPLACE' ? {} : defined({ g: kept.g });
  const notes = { ...(isReplaced ? { ...tags, ...notesIn(call.headers) } : kept), ...defined({ v, a: aclIn(call) }) };
  const payload = copied(await s3.store.read(source, undefined, call.signal), source.bytes, c?.[0]);
  const put = (condition: StoreCondition) =>
    store(s3, name, payload, { ...condition, keepsAll, signal: call.signal }, notes);
  const { version, digests } = await changeIf(s3, call, false, put);
  await afterChange(s3, bucket, name, version);
  const headers = { ...versionHeader(bucket, version), ...defined({ 'x-amz-copy-source-version-id': versionId }) };
  return { headers, body: copyResult('CopyObjectResult', digests, s3.clock.wallMs()) };
}

export function copyResult(name: string, { e, c }: Digests, at: number): string {
  const sum = c && { [`Checksum${c[0].toUpperCase()}`]: c[1] };
  return xmlDocument(name, { LastModified: new Date(at).toISOString(), ETag: `"${e}"`, ...sum });
}

/** `GET ?attributes` */
export async function getAttributes(s3: S3, call: Call): Promise<Answer> {
  const bucket = await bucketFor(s3, call, 'read');
  const version = await versionFor(s3, call, call.query.get('versionId'));
  const wanted = (header(call, 'x-amz-object-attributes') ?? '').split(',').map((name) => name.trim());
  const notes = notesOf(version);
  const checksum = (of: Notes) =>
    of.c && { [`Checksum${of.c[0].toUpperCase()}`]: of.c[1], ChecksumType: of.c[2] ? 'COMPOSITE' : 'FULL_OBJECT' };
  const all = {
    ETag: etagOf(version),
    Checksum: checksum(notes),
    ObjectParts: wanted.includes('ObjectParts') ? await partsOf(s3, call, version) : undefined,
    StorageClass: 'STANDARD',
    ObjectSize: version.bytes,
  };
  const fields = Object.fromEntries(Object.entries(all).filter(([name]) => wanted.includes(name)));
  const headers = {
    'last-modified': new Date(version.at).toUTCString(),
    ...(bucket.versioning !== undefined && { 'x-amz-version-id': versionIdOf(version) }),
  };
  return { headers, body: xmlDocument('GetObjectAttributesResponse', fields) };
}

async function partsOf(s3: S3, call: Call, { parts, ...version }: StoredVersion) {
  const { p } = notesOf(version);
  if (parts === undefined) return undefined;
  const [markerName, limitName] = ['x-amz-part-number-marker', 'x-amz-max-parts'];
  const marker = numberIn(header(call, markerName), markerName, 0);
  const limit = Math.min(keysMax, numberIn(header(call, limitName), limitName, keysMax));
  const stored = await filesWith(s3.store, parts.prefix);
  const listed = stored.slice(marker, marker + limit).map((part, index) => {
    const { c: sum } = notesOf(part);
    return {
      PartNumber: marker + index + 1,
      Size: part.bytes,
      ...(sum && { [`Checksum${sum[0].toUpperCase()}`]: sum[1] }),
    };
  });
  const next = marker + listed.length;
  return {
    PartsCount: p,
    PartNumberMarker: marker,
    NextPartNumberMarker: next,
    MaxParts: limit,
    IsTruncated: next < (p ?? 0),
    Part: listed,
  };
}

/** `?acl` of an object: who else may read it. */
export async function objectAcl(s3: S3, call: Call): Promise<Answer> {
  const bucket = await bucketFor(s3, call, call.method === 'GET' ? 'read' : 'write');
  const version = await versionFor(s3, call, call.query.get('versionId'));
  if (call.method === 'GET') return { body: aclDocument(bucket, notesOf(version).a) };
  await annotate(s3, version, { a: await aclAsked(call, bucket) });
  return { status: 200 };
}

/** `?tagging` of an object. */
export async function objectTags(s3: S3, call: Call): Promise<Answer> {
  const { method } = call;
  await bucketFor(s3, call, method === 'GET' ? 'read' : 'write');
  const version = await versionFor(s3, call, call.query.get('versionId'));
  if (method === 'GET') {
    const tags = notesOf(version).g?.map(([Key, Value]) => ({ Key, Value }));
    return { body: xmlDocument('Tagging', { TagSet: { Tag: tags } }) };
  }
  const set =
    method === 'PUT' ? (await documentOf(call, 'Tagging')).children.find(({ name }) => name === 'TagSet') : undefined;
  const pairs = (set?.children ?? []).map((tag) => [textIn(tag, 'Key') ?? '', textIn(tag, 'Value') ?? ''] as const);
  await annotate(s3, version, { g: pairs.length === 0 ? undefined : checkedTags(pairs) });
  return { status: method === 'PUT' ? 200 : 204 };
}

async function annotate(
  { store }: S3,
  version: StoredVersion,
  change: { readonly [Name in keyof Notes]: Notes[Name] | undefined },
) {
  // A file without notes keeps the id and the ETag that it had.
  const { attributes } = version;
  const known = attributes === undefined ? { v: 1, e: etagOf(version) } : notesOf(version);
  await store.annotate(version, JSON.stringify({ ...known, ...change }));
}

const groups = 'http://acs.amazonaws.com/groups/global/';
/** What a document opens to groups, and the canned ACL that does the same. */
const cannedBy: Readonly<Record<string, CannedAcl>> = {
  '': 'private',
  'AllUsers READ': 'public-read',
  'AllUsers READ,AllUsers WRITE': 'public-read-write',
  'AuthenticatedUsers READ': 'authenticated-read',
};

/** The canned ACL that a request names in a header, or describes in a document. @throws S3Error NotImplemented */
export async function aclAsked(call: Call, { owner }: Bucket): Promise<CannedAcl> {
  const named = aclIn(call);
  if (named !== undefined) return named;
  const list = (await documentOf(call, 'AccessControlPolicy')).children.find(
    ({ name }) => name === 'AccessControlList',
  );
  const grants = (list?.children ?? []).flatMap((grant) => {
    const grantee = grant.children.find(({ name }) => name === 'Grantee');
    const [id, group] = [grantee && textIn(grantee, 'ID'), grantee && textIn(grantee, 'URI')];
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
