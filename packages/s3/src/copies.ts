// The S3 operation CopyObject, and the helpers that it shares with UploadPartCopy in multipart.ts.
//
// A copy reads the source from the store and writes it again, so it can take longer than a client waits for a response.
// Like S3, the server then sends status 200 early and keeps the connection alive until the body is ready. That body
// holds either the result or an error.
import { randomBytes } from 'node:crypto';
import { defined, sleep } from '@grp/core/internal';
import { parseInfo, type ObjectInfo } from './attributes.ts';
import { allowedAcl, parseAcl, requireBucket, checkListable, checkReadable } from './authorization.ts';
import { parseChoice, header, nameOf, type S3Response, type Call, type S3 } from './calls.ts';
import { checkRead } from './conditions.ts';
import { destinationOf, type Destination } from './destination.ts';
import { listedTime } from './paging.ts';
import { algorithmNamed } from './checksums.ts';
import { S3Error } from './errors.ts';
import { checksumXml, copySource, parseInfoHeaders, versionIdOf } from './object-info.ts';
import { versionFor, whileReplaced } from './object-lookups.ts';
import { givesIds, putVersion, storeContent, versionHeader, type Stored } from './object-writes.ts';
import { copied } from './payload.ts';
import type { StoreCondition, StoredVersion } from './ports.ts';
import { xmlDocument } from './xml.ts';

/**
 * Finds the version that `x-amz-copy-source` names, and checks that the user may read it and that the request's
 * conditions on it hold. Returns it with the response header that reports its version id, if its bucket has versioning.
 * @throws S3Error AccessDenied, NoSuchKey, PreconditionFailed
 */
export async function sourceFor(
  s3: S3,
  call: Call,
): Promise<{ readonly version: StoredVersion; readonly headers: Record<string, string> }> {
  const source = copySource(header(call, 'x-amz-copy-source') ?? '');
  const expected = { 'x-amz-expected-bucket-owner': header(call, 'x-amz-source-expected-bucket-owner') };
  const bucket = await requireBucket(s3, { bucket: source.bucket, headers: expected });
  const version = await versionFor(s3, bucket, source, /* isRead */ true).catch((cause: unknown) => {
    checkListable(bucket, call.user);
    throw cause;
  });
  checkReadable(bucket, call.user, version);
  checkRead(call, version, 'x-amz-copy-source-');
  const id = bucket.versioning && versionIdOf(version, bucket);
  return { version, headers: defined({ 'x-amz-copy-source-version-id': id }) };
}

const directives = ['COPY', 'REPLACE'] as const;

/**
 * Returns the metadata of the copy. The content type, headers and user metadata come from the request if `isReplaced`
 * is set, and otherwise from the source. Tags have a directive of their own.
 */
function infoOfCopy(call: Call, source: StoredVersion, isReplaced: boolean): ObjectInfo {
  const given = parseInfoHeaders(call.headers);
  const known = parseInfo(source);
  const defaultDirective = given.tags === undefined ? 'COPY' : 'REPLACE';
  const { tags } =
    (parseChoice(call, 'x-amz-tagging-directive', directives) ?? defaultDirective) === 'REPLACE' ? given : known;
  const { contentType, headers, metadata } = isReplaced ? given : known;
  return { contentType, headers, metadata, tags };
}

export async function copyObject(s3: S3, call: Call): Promise<S3Response> {
  const to = await destinationOf(s3, call);
  return whileReplaced(() => copyVersion(s3, call, to));
}

async function copyVersion(s3: S3, call: Call, to: Destination): Promise<S3Response> {
  const { version: source, headers } = await sourceFor(s3, call);
  const name = nameOf(call);
  const isReplaced = parseChoice(call, 'x-amz-metadata-directive', directives) === 'REPLACE';
  const algorithm = algorithmNamed(header(call, 'x-amz-checksum-algorithm'));
  const { versionId } = copySource(header(call, 'x-amz-copy-source') ?? '');
  const changesNothing = !isReplaced && (algorithm ?? versionId ?? header(call, 'x-amz-storage-class')) === undefined;
  if (source.name === name && changesNothing) {
    throw new S3Error('InvalidRequest', 'To copy an object to itself, replace its metadata.');
  }
  // The source's ACL is never copied.
  const given = { ...infoOfCopy(call, source, isReplaced), acl: allowedAcl(to.bucket, parseAcl(call)) };
  // A version id is normally derived from the store's version number, which is known only after the write. If the
  // response has to start earlier, `earlyHeaders` makes up an id, and `info` stores it with the version. The id starts
  // with 0, which is never a version number. If `info` has already been called by then, it is too late to store an id,
  // and the response omits it.
  let id: string | undefined;
  let isInfoFinal = false;
  const info = (): ObjectInfo => {
    isInfoFinal = true;
    return { ...given, isVersioned: id !== undefined || givesIds(to.bucket), versionId: id };
  };
  const earlyHeaders = (): Record<string, string> => {
    if (givesIds(to.bucket) && !isInfoFinal) id = `0-${randomBytes(8).toString('hex')}`;
    return { ...headers, ...defined({ 'x-amz-version-id': id }) };
  };
  const put = async (how: StoreCondition): Promise<Stored> => {
    const content = await s3.store.read(source, undefined, call.signal);
    const payload = copied(content, source.bytes, algorithm ?? parseInfo(source).checksum?.algorithm);
    return storeContent(s3, { to, name, payload, info }, { ...how, signal: call.signal });
  };
  const copy = async (): Promise<CopyResponse> => {
    const stored = await putVersion(s3, call, { to, isRepeatable: true }, put);
    const body = await copyResult(s3, 'CopyObjectResult', name, stored);
    return { headers: { ...headers, ...versionHeader(to.bucket, stored.version) }, body };
  };
  return respondInTime(s3, copy(), earlyHeaders);
}

export interface CopyResponse extends S3Response {
  readonly body: string;
}

/**
 * Returns the result of `copy` if it finishes within `silenceMsMax`. Otherwise returns a response with `earlyHeaders`
 * whose body follows later, so that the client does not time out.
 */
export async function respondInTime(
  { clock, silenceMsMax }: S3,
  copy: Promise<CopyResponse>,
  earlyHeaders: () => Record<string, string>,
): Promise<S3Response> {
  const over = new AbortController();
  const response = await Promise.race([copy, sleep(clock, silenceMsMax, over.signal)]).finally(() => over.abort());
  return response ?? { headers: earlyHeaders(), lateBody: copy.then(({ body }) => body) };
}

/** Builds the XML body that reports a finished copy. `element` is the name of its root element. */
export async function copyResult(s3: S3, element: string, name: string, { version, digests }: Stored): Promise<string> {
  const { etag, checksum } = digests;
  // A newer write may already have replaced the copy. In that case, report the current time.
  const at = (await s3.store.find(name, { version }))?.at ?? s3.clock.wallMs();
  return xmlDocument(element, { LastModified: listedTime(at), ETag: `"${etag}"`, ...checksumXml(checksum) });
}
