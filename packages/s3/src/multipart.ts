// The S3 operations for multipart uploads, in which a client sends a large object as separate parts. operations.ts
// routes requests here. The design is in docs/adr/0016-objects-are-files.md.
//
// An upload lives entirely in the store, so each of its requests can go to a different server:
// 1. `createUpload` stores an empty file named `/s3/upload/BUCKET/KEY\0ID`. Its attributes hold the metadata of the
//    future object. This file "owns" all files under `/s3/part/ID/`, which means that the store deletes them with it.
// 2. `uploadPart` or `copyPart` stores each part as one of those files, such as `/s3/part/ID/00001`.
// 3. `completeUpload` stores the object. In the same atomic step, the store transfers the parts to the object and
//    deletes the upload's file. No content is copied.
//
// An upload that is never completed is deleted by `abortUpload`, by expiry.ts, or together with its bucket.
//
// `S3` holds the dependencies that all requests share, and a `Call` is one authenticated request. A file's "attributes"
// are its S3 metadata, encoded as a string. `parseInfo` decodes them into an `ObjectInfo`.
import { createHash, randomBytes } from 'node:crypto';
import { defined, wholeSeconds } from '@grp/core/internal';
import { uploadPrefix, type Bucket } from './records.ts';
import {
  encodeAttributes,
  checksumTypes,
  parseInfo,
  type ChecksumType,
  type ObjectChecksum,
  type ObjectInfo,
} from './attributes.ts';
import { allowedAcl, parseAcl, bucketFor } from './authorization.ts';
import { parseChoice, header, nameOf, parseNumber, type S3Response, type Call, type S3 } from './calls.ts';
import { parseRange } from './conditions.ts';
import { destinationOf, writeTo, type Destination } from './destination.ts';
import { browse, parseEncoding, lastOf, listedTime } from './paging.ts';
import { algorithmNamed, checksumAlgorithms, combinedCrc, createChecksum, isCombinable } from './checksums.ts';
import { respondInTime, copyResult, sourceFor, type CopyResponse } from './copies.ts';
import { isConflict, S3Error } from './errors.ts';
import { checksumElement, checksumHeaders, checksumXml, parseInfoHeaders } from './object-info.ts';
import { readDocument } from './documents.ts';
import { whileReplaced } from './object-lookups.ts';
import { givesIds, putVersion, storeContent, versionHeader, type Stored } from './object-writes.ts';
import { copied, type Payload } from './payload.ts';
import { filesWith, versionWith, type StoredVersion } from './ports.ts';
import { textIn, texts, xmlDocument, type XmlElement } from './xml.ts';

interface Upload {
  /** The empty file that represents the upload. */
  readonly file: StoredVersion;
  /** The metadata of the future object, plus who began the upload and which checksum they want (`wantedChecksum`). */
  readonly info: ObjectInfo;
  /** The common prefix of the names of its parts. */
  readonly prefix: string;
}

const partPrefix = '/s3/part/';
const partNumberMax = 10_000;
/** As in S3, every part except the last must have at least 5 MiB. */
const partBytesMin = 5_242_880;
/** The most parts or uploads in one page of a listing. */
const pageMax = 1_000;
const completionTriesMax = 10;

function uploadName(call: Pick<Call, 'bucket' | 'key'>, id: string): string {
  return `${uploadPrefix}${nameOf(call)}\0${id}`;
}

/** Pads the number with zeros, because the store joins an object's parts in the order of their names. */
function partName(prefix: string, number: number): string {
  return prefix + String(number).padStart(5, '0');
}

/** Returns a part's number, which is the last five digits of its name. */
function numberOf({ name }: StoredVersion): number {
  return Number(name.slice(-5));
}

/** Handles CreateMultipartUpload. */
export async function createUpload(s3: S3, call: Call): Promise<S3Response> {
  const to = await destinationOf(s3, call);
  const algorithm = algorithmNamed(header(call, 'x-amz-checksum-algorithm'));
  const askedType = parseChoice(call, 'x-amz-checksum-type', checksumTypes);
  if (algorithm === undefined && askedType !== undefined) {
    throw new S3Error('InvalidRequest', 'x-amz-checksum-type needs x-amz-checksum-algorithm.');
  }
  const type = askedType ?? (algorithm === 'crc64nvme' ? 'FULL_OBJECT' : 'COMPOSITE');
  // Only CRCs can be combined into a checksum of the full object, and CRC64NVME allows no other type.
  if (algorithm !== undefined && (type === 'FULL_OBJECT' ? !isCombinable(algorithm) : algorithm === 'crc64nvme')) {
    throw new S3Error('InvalidRequest', `The checksum ${algorithm} cannot have the type ${type}.`);
  }

  // The id starts with the time, so that uploads of the same object are listed in the order in which they began.
  const id = s3.clock.wallMs().toString(16).padStart(12, '0') + randomBytes(10).toString('hex');
  const wantedChecksum = algorithm && { algorithm, type };
  const attributes = encodeAttributes({
    ...parseInfoHeaders(call.headers),
    wantedChecksum,
    acl: allowedAcl(to.bucket, parseAcl(call)),
    initiator: call.user,
  });
  const parts = { prefix: `${partPrefix}${id}/`, bytes: 0 };
  // `ifBucket` makes the store reject the put if the bucket has been deleted, or its versioning has changed. In the
  // second case, `writeTo` retries.
  await writeTo(s3, to, (ifBucket) =>
    s3.store.put(uploadName(call, id), new Uint8Array(0), { attributes, parts, ifBucket }),
  );

  const headers = algorithm && { 'x-amz-checksum-algorithm': algorithm.toUpperCase(), 'x-amz-checksum-type': type };
  const result = { Bucket: call.bucket, Key: call.key, UploadId: id };
  return { ...(headers && { headers }), body: xmlDocument('InitiateMultipartUploadResult', result) };
}

/** Looks up the upload that the request's `uploadId` names. Returns undefined if it is not in progress. */
async function findUpload(s3: S3, call: Call): Promise<Upload | undefined> {
  const id = call.query.get('uploadId') ?? '';
  const file = /^[\da-f]{32}$/.test(id) ? await s3.store.find(uploadName(call, id)) : undefined;
  return file && { file, info: parseInfo(file), prefix: `${partPrefix}${id}/` };
}

function noUpload(): S3Error {
  return new S3Error('NoSuchUpload', 'There is no such upload. It may have been completed, aborted, or have expired.');
}

async function requireUpload(s3: S3, call: Call): Promise<Upload> {
  const upload = await findUpload(s3, call);
  if (upload === undefined) throw noUpload();
  return upload;
}

/** Where a request stores its part. */
interface PartTarget {
  readonly bucket: Bucket;
  readonly upload: Upload;
  readonly name: string;
}

async function targetOfPart(s3: S3, call: Call): Promise<PartTarget> {
  const bucket = await bucketFor(s3, call, 'write');
  const number = Number(call.query.get('partNumber'));
  if (!Number.isInteger(number) || number < 1 || number > partNumberMax) {
    throw new S3Error('InvalidArgument', `The part number must be 1 to ${partNumberMax}.`);
  }
  const upload = await requireUpload(s3, call);
  return { bucket, upload, name: partName(upload.prefix, number) };
}

/** Stores a part. `partsOf` makes the store check, atomically with the put, that the upload still exists. */
async function storePart(
  s3: S3,
  { signal }: Call,
  { bucket, upload, name }: PartTarget,
  payload: Payload,
): Promise<Stored> {
  // The object's checksum is derived from those of its parts, so each part needs one, even if the client sends none.
  payload.algorithm = upload.info.wantedChecksum?.algorithm;
  const content = { to: { bucket }, name, payload, info: () => ({}) };
  return storeContent(s3, content, { partsOf: upload.file.name, signal }).catch((cause: unknown) => {
    // A conflict means that the upload was completed or aborted while this part was arriving.
    throw isConflict(cause) ? noUpload() : cause;
  });
}

/** Handles UploadPart. Sending a part number again replaces that part. */
export async function uploadPart(s3: S3, call: Call): Promise<S3Response> {
  const { digests } = await storePart(s3, call, await targetOfPart(s3, call), call.payload);
  return { status: 200, headers: { etag: `"${digests.etag}"`, ...checksumHeaders(digests.checksum) } };
}

/** Handles UploadPartCopy, which takes the part's content from an existing object or a range of it. */
export async function copyPart(s3: S3, call: Call): Promise<S3Response> {
  const target = await targetOfPart(s3, call);
  return whileReplaced(() => copyToPart(s3, call, target));
}

async function copyToPart(s3: S3, call: Call, target: PartTarget): Promise<S3Response> {
  const { version, headers } = await sourceFor(s3, call);
  const rangeText = header(call, 'x-amz-copy-source-range');
  if (rangeText !== undefined && !/^bytes=\d+-\d+$/.test(rangeText)) {
    throw new S3Error('InvalidArgument', 'x-amz-copy-source-range must be bytes=FIRST-LAST.');
  }
  const range = parseRange(rangeText, version.bytes);
  // `parseRange` shortens a range that extends past the end, as a download requires. A copy must reject such a range.
  const end = Number(rangeText?.split('-')[1]);
  if (rangeText !== undefined && (range === undefined || end >= version.bytes)) {
    throw new S3Error('InvalidRange', `The range is not in the source, which has ${version.bytes} bytes.`);
  }

  // If the copy is slow, `respondInTime` sends the headers early, so that the client does not time out.
  const copy = async (): Promise<CopyResponse> => {
    const content = await s3.store.read(version, range, call.signal);
    const stored = await storePart(s3, call, target, copied(content, range?.length ?? version.bytes, undefined));
    return { headers, body: await copyResult(s3, 'CopyPartResult', target.name, stored) };
  };
  return respondInTime(s3, copy(), () => headers);
}

/** The XML elements that a CompleteMultipartUpload document may contain. */
const partsShape = {
  Part: texts('PartNumber', 'ETag', ...checksumAlgorithms.map(checksumElement)),
};
const emptyElement: XmlElement = { name: '', text: '', children: [] };

/**
 * Returns the stored parts that a CompleteMultipartUpload document lists. The client may leave out parts that it has
 * uploaded, but each listed part must match the ETag and any checksums that the document gives for it.
 * @throws S3Error InvalidPart, InvalidPartOrder, EntityTooSmall, MalformedXML
 */
function chosenParts(stored: readonly StoredVersion[], document: XmlElement): readonly StoredVersion[] {
  const byNumber = new Map(stored.map((part) => [numberOf(part), part]));
  const listed = document.children.filter(({ name }) => name === 'Part');
  if (listed.length === 0) throw new S3Error('MalformedXML', 'The object needs at least one part.');

  let previousNumber = 0;
  // If the document lists the same part number several times in a row, use the last entry.
  const distinct = listed.filter(
    (one, at) => textIn(one, 'PartNumber') !== textIn(listed[at + 1] ?? emptyElement, 'PartNumber'),
  );
  const parts = distinct.map((element) => {
    const number = Number(textIn(element, 'PartNumber'));
    if (number <= previousNumber) {
      throw new S3Error('InvalidPartOrder', 'The parts must be in the order of their numbers.');
    }
    previousNumber = number;
    const part = byNumber.get(number);
    const { etag, checksum } = part === undefined ? {} : parseInfo(part);
    const checksums = element.children.filter(({ name, text }) => name.startsWith('Checksum') && text !== '');
    const checksumsMatch = checksums.every(({ name, text }) => checksumXml(checksum)[name] === text);
    const isSame = textIn(element, 'ETag')?.replaceAll('"', '') === etag && checksumsMatch;
    if (part === undefined || !isSame) throw new S3Error('InvalidPart', `Part ${number} was not uploaded like this.`);
    return part;
  });
  if (parts.slice(0, -1).some(({ bytes }) => bytes < partBytesMin)) {
    throw new S3Error('EntityTooSmall', 'Each part except the last one has at least 5 MiB.');
  }
  return parts;
}

/**
 * Derives the object's checksum from those of its parts. Returns undefined unless all parts have a checksum with the
 * same algorithm.
 *
 * A FULL_OBJECT checksum equals the checksum of the whole content. A COMPOSITE checksum is the checksum of the parts'
 * checksums, followed by `-` and the number of parts.
 * @param askedType the type in the completing request. It applies only if the upload was created without an algorithm.
 */
function checksumOf(
  { wantedChecksum: wanted }: ObjectInfo,
  parts: readonly StoredVersion[],
  askedType: ChecksumType | undefined,
): ObjectChecksum | undefined {
  const algorithm = wanted?.algorithm ?? parseInfo(parts[0] as StoredVersion).checksum?.algorithm;
  const partChecksums = parts.flatMap((part) => {
    const { checksum } = parseInfo(part);
    const isUsable = checksum !== undefined && checksum.algorithm === algorithm;
    return isUsable ? [{ checksum: checksum.value, bytes: part.bytes }] : [];
  });
  if (algorithm === undefined || partChecksums.length < parts.length) return undefined;
  if (isCombinable(algorithm) && ((wanted?.type ?? askedType) === 'FULL_OBJECT' || algorithm === 'crc64nvme')) {
    return { algorithm, value: combinedCrc(algorithm, partChecksums), type: 'FULL_OBJECT' };
  }
  const composite = createChecksum(algorithm);
  for (const { checksum } of partChecksums) composite.update(Buffer.from(checksum, 'base64'));
  return { algorithm, value: `${composite.digest()}-${parts.length}`, type: 'COMPOSITE' };
}

/**
 * Compares the object's checksum and its type with the headers of the completing request.
 * @throws S3Error BadDigest, InvalidRequest
 */
function checkObjectChecksum(call: Call, checksum: ObjectChecksum | undefined): void {
  for (const algorithm of checksumAlgorithms) {
    const expected = header(call, `x-amz-checksum-${algorithm}`);
    if (expected === undefined) continue;
    if (checksum?.algorithm !== algorithm) {
      throw new S3Error(
        'InvalidRequest',
        `To have the ${algorithm} of the object checked, name it when you begin the upload.`,
      );
    }
    // Clients may omit the number of parts at the end of a composite checksum.
    if (expected !== checksum.value && expected !== checksum.value.split('-', 1)[0]) {
      throw new S3Error('BadDigest', 'The checksum of the whole object differs.');
    }
  }
  const type = parseChoice(call, 'x-amz-checksum-type', checksumTypes);
  if (type !== undefined && checksum !== undefined && type !== checksum.type) {
    throw new S3Error('BadDigest', `The checksum of this upload does not have the type ${type}.`);
  }
}

/**
 * Handles CompleteMultipartUpload. The request is idempotent: a client that missed the response can retry and get the
 * same result, for as long as the object's version exists.
 */
export async function completeUpload(s3: S3, call: Call): Promise<S3Response> {
  const to = await destinationOf(s3, call);
  // A checksum header in this request describes the whole object, not the XML document.
  const document = await readDocument(call, 'CompleteMultipartUpload', partsShape, /* hasChecksum */ false);
  let upload = await findUpload(s3, call);
  for (let tries = 1; upload !== undefined; tries++) {
    try {
      return await joinParts(s3, call, { to, upload, document });
    } catch (cause) {
      if (!(isConflict(cause) || cause instanceof S3Error)) throw cause;
      // The failure may only mean that a concurrent request has completed or aborted the upload. If the upload is gone,
      // ignore the error and find out below which of the two happened.
      upload = await findUpload(s3, call);
      // Otherwise, a conflict can come from the empty part that a concurrent request stores in `discardPart`, even if
      // both requests have the same list. So list the parts again.
      if (upload !== undefined && (!isConflict(cause) || tries === completionTriesMax)) throw cause;
    }
  }

  // The upload no longer exists. If it was completed, a version of the object now owns its parts.
  const prefix = `${partPrefix}${call.query.get('uploadId')}/`;
  const completed = await versionWith(s3.store, nameOf(call), ({ parts }) => parts?.prefix === prefix);
  if (completed === undefined) throw noUpload();
  checkObjectChecksum(call, parseInfo(completed).checksum);
  return completionResponse(call, to.bucket, completed.version, parseInfo(completed));
}

/** Validates the client's list of parts, and stores a new version of the object that consists of them. */
async function joinParts(
  s3: S3,
  call: Call,
  { to, upload, document }: { readonly to: Destination; readonly upload: Upload; readonly document: XmlElement },
): Promise<S3Response> {
  const stored = await filesWith(s3.store, upload.prefix);
  const parts = chosenParts(stored, document);
  const checksum = checksumOf(upload.info, parts, parseChoice(call, 'x-amz-checksum-type', checksumTypes));
  checkObjectChecksum(call, checksum);

  // As in S3, the ETag is the MD5 of the parts' MD5s, followed by the number of parts.
  const etags = parts.map((part) => parseInfo(part).etag).join('');
  const etag = `${createHash('md5').update(Buffer.from(etags, 'hex')).digest('hex')}-${parts.length}`;
  const info: ObjectInfo = {
    etag,
    checksum,
    partCount: parts.length,
    // The object inherits the upload's attributes. `undefined` removes the two that only an upload needs.
    initiator: undefined,
    wantedChecksum: undefined,
  };
  const size = parts.reduce((sum, { bytes }) => sum + bytes, 0);
  const expectedSize = header(call, 'x-amz-mp-object-size');
  if (expectedSize !== undefined && Number(expectedSize) !== size) {
    throw new S3Error('InvalidRequest', `The parts have ${size} bytes.`);
  }

  // `putVersion` calls `put` with the store conditions that enforce the request's preconditions and the bucket's
  // versioning, and calls it again if they have changed concurrently.
  const chosen = new Set(parts);
  const put = async (conditions: object) => {
    // The object will consist of every file under the prefix, so delete the parts that the client has not listed.
    for (const part of stored) if (!chosen.has(part)) await discardPart(s3, upload, part.name);
    // The object's own content is only a digest of its parts' hashes. Its `sha256` thus stands for the whole object,
    // which helps people who compare files.
    const content = createHash('sha256')
      .update(parts.map(({ sha256 }) => sha256).join(''))
      .digest();
    return s3.store.put(nameOf(call), content, {
      ...conditions,
      attributes: encodeAttributes({ ...info, isVersioned: givesIds(to.bucket) }, upload.file.attributes),
      parts: { prefix: upload.prefix, bytes: size },
      partsOf: upload.file.name,
      // Makes the put fail if a part was added or replaced after the listing above.
      partsAt: Math.max(...parts.map((part) => part.version)),
    });
  };
  const { version } = await putVersion(s3, call, { to, isRepeatable: true }, put);
  return completionResponse(call, to.bucket, version, info);
}

/**
 * Deletes a part, or fails with a conflict if the upload has ended. A concurrent request may have completed the upload
 * with this part, and a plain removal would then damage the finished object.
 *
 * Only a put can require that the upload still exists. So this replaces the part with an empty one, which also stops
 * any completion that has listed the old part, and then erases exactly that empty version.
 */
async function discardPart(s3: S3, upload: Upload, name: string): Promise<void> {
  const attributes = encodeAttributes({ etag: createHash('md5').digest('hex') });
  const { version } = await s3.store.put(name, new Uint8Array(0), { attributes, partsOf: upload.file.name });
  await s3.store.remove(name, { erase: version });
}

function completionResponse(call: Call, bucket: Bucket, version: number, { etag, checksum }: ObjectInfo): S3Response {
  const sum = { ...checksumXml(checksum), ChecksumType: checksum?.type };
  const result = { Location: call.url, Bucket: call.bucket, Key: call.key };
  return {
    headers: { ...versionHeader(bucket, version), ...checksumHeaders(checksum) },
    body: xmlDocument('CompleteMultipartUploadResult', { ...result, ETag: `"${etag}"`, ...sum }),
  };
}

/** Handles AbortMultipartUpload. Erasing all versions (`erase: 0`) of the upload's file also deletes its parts. */
export async function abortUpload(s3: S3, call: Call): Promise<S3Response> {
  await bucketFor(s3, call, 'write');
  const { file } = await requireUpload(s3, call);
  const initiated = header(call, 'x-amz-if-match-initiated-time');
  if (initiated !== undefined && wholeSeconds(Date.parse(initiated)) !== wholeSeconds(file.at)) {
    throw new S3Error('PreconditionFailed', 'The upload began at another time.');
  }
  await s3.store.remove(file.name, { erase: 0 });
  return { status: 204 };
}

/** Handles ListParts, which returns a page of the parts of an upload in progress. */
export async function listParts(s3: S3, call: Call): Promise<S3Response> {
  await bucketFor(s3, call, 'write');
  const { prefix, info } = await requireUpload(s3, call);
  const marker = parseNumber(call.query.get('part-number-marker'), 'part-number-marker', 0);
  const limit = Math.min(pageMax, parseNumber(call.query.get('max-parts'), 'max-parts', pageMax));
  const after = marker > 0 ? partName(prefix, marker) : undefined;
  const { versions, more } = await browse(s3, { prefix, after, limit });
  const last = versions.at(-1);
  const person = { ID: info.initiator, DisplayName: info.initiator };
  const body = {
    Bucket: call.bucket,
    Key: call.key,
    UploadId: call.query.get('uploadId'),
    Initiator: person,
    Owner: person,
    StorageClass: 'STANDARD',
    PartNumberMarker: marker,
    MaxParts: limit,
    IsTruncated: more,
    NextPartNumberMarker: last === undefined ? marker : numberOf(last),
    Part: versions.map((part) => {
      const { etag, checksum } = parseInfo(part);
      return {
        PartNumber: numberOf(part),
        LastModified: listedTime(part.at),
        ETag: `"${etag}"`,
        Size: part.bytes,
        ...checksumXml(checksum),
      };
    }),
  };
  return { body: xmlDocument('ListPartsResult', body) };
}

/** Handles ListMultipartUploads, which returns a page of the bucket's uploads in progress. */
export async function listUploads(s3: S3, call: Call): Promise<S3Response> {
  await bucketFor(s3, call, 'list');
  const { query } = call;
  const encode = parseEncoding(call);
  const base = `${uploadPrefix}${call.bucket}/`;
  const prefix = query.get('prefix') ?? '';
  const delimiter = query.get('delimiter');
  const keyMarker = query.get('key-marker');
  const idMarker = query.get('upload-id-marker');
  const limit = Math.min(pageMax, parseNumber(query.get('max-uploads'), 'max-uploads', pageMax));
  // Without an id marker, skip all uploads of the marker's key. Ids are hexadecimal, so `g` sorts after all of them.
  const after = keyMarker ? `${base}${keyMarker}\0${idMarker || 'g'}` : undefined;
  const page = await browse(s3, { prefix: base + prefix, after, limit, ...defined({ delimiter }) });

  const uploads = page.versions.map((file) => {
    const [Key = '', UploadId] = splitKeyAndId(file.name.slice(base.length));
    const { initiator } = parseInfo(file);
    const person = { ID: initiator, DisplayName: initiator };
    const Initiated = listedTime(file.at);
    return { Key: encode(Key), UploadId, Initiator: person, Owner: person, StorageClass: 'STANDARD', Initiated };
  });
  // The page may end with a common prefix, which has no upload id.
  const last = lastOf(page).slice(base.length);
  const [lastKey = '', lastId] = last.includes('\0') ? splitKeyAndId(last) : [last];
  const body = {
    Bucket: call.bucket,
    KeyMarker: encode(keyMarker ?? ''),
    UploadIdMarker: idMarker ?? '',
    Prefix: encode(prefix),
    Delimiter: delimiter && encode(delimiter),
    EncodingType: query.get('encoding-type'),
    MaxUploads: limit,
    IsTruncated: page.more,
    Upload: uploads,
    ...(page.more && { NextKeyMarker: encode(lastKey), NextUploadIdMarker: lastId }),
    CommonPrefixes: page.prefixes.map((name) => ({ Prefix: encode(name.slice(base.length)) })),
  };
  return { body: xmlDocument('ListMultipartUploadsResult', body) };
}

/** Splits `KEY\0ID` into the key and the id. It uses the last NUL, because a key may contain that character too. */
function splitKeyAndId(text: string): readonly string[] {
  const at = text.lastIndexOf('\0');
  return [text.slice(0, at), text.slice(at + 1)];
}
