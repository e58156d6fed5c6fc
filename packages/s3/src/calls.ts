import type { IncomingHttpHeaders } from 'node:http';
import type { Readable } from 'node:stream';
import { GrpError, type Clock, type Right } from '@grp/core';
import { mayRead, hasRight, type Access, type Bucket } from './access.ts';
import { cannedAcls, type CannedAcl } from './attributes.ts';
import { S3Error } from './errors.ts';
import { etagOf } from './object-info.ts';
import type { Payload } from './payload.ts';
import { encoded } from './signature.ts';
import type { Browse, Browsed, ObjectStore, StoreCondition, StoredVersion } from './ports.ts';

/** What all requests share. */
export interface S3 {
  readonly store: ObjectStore;
  readonly access: Access;
  readonly clock: Clock;
  /** During a copy, the client gets a byte after this time. */
  readonly silenceMsMax: number;
}

/** One request, after its signature was checked. */
export interface Call {
  readonly method: string;
  /** Empty: the request is about all buckets. */
  readonly bucket: string;
  /** Empty: the request is about the bucket. */
  readonly key: string;
  /** As the client has named it, without parameters. */
  readonly url: string;
  /** Without those of a signature. */
  readonly query: ReadonlyMap<string, string>;
  readonly headers: IncomingHttpHeaders;
  readonly payload: Payload;
  /** Empty: the request is not signed. */
  readonly user: string;
  /** False: the key of the request must not create buckets. */
  readonly createsBuckets: boolean;
  /** When it arrived, in Unix ms. */
  readonly nowMs: number;
  /** Aborted when the client is gone. */
  readonly signal: AbortSignal;
}

export interface Answer {
  /** Default: 200, or 204 without a body. */
  readonly status?: number;
  readonly headers?: Readonly<Record<string, string>>;
  /** A text is XML. */
  readonly body?: string | Uint8Array | Readable;
  /** Instead of `body`: XML that is sent when the work has ended. */
  readonly lateBody?: Promise<string>;
}

/** The name of an object in the store. */
export function nameOf({ bucket, key }: Pick<Call, 'bucket' | 'key'>): string {
  return `${bucket}/${key}`;
}

export function header(call: Pick<Call, 'headers'>, name: string): string | undefined {
  const value = call.headers[name];
  return value === undefined ? undefined : String(value);
}

/** The value of a header that takes some words, in any case. @throws S3Error InvalidArgument */
export function choiceIn<Word extends string>(call: Call, name: string, words: readonly Word[]): Word | undefined {
  const text = header(call, name)?.toUpperCase();
  const word = words.find((one) => one === text);
  if (text === undefined || word !== undefined) return word;
  throw new S3Error('InvalidArgument', `${name} must be ${words.join(' or ')}.`);
}

/** A time in a document. It has whole seconds, as in headers, because clients compare the two. */
export function listedTime(ms: number): string {
  return new Date(wholeSeconds(ms)).toISOString();
}

export function wholeSeconds(ms: number): number {
  return Math.floor(ms / 1_000) * 1_000;
}

const numberMax = 2_147_483_647;

/**
 * The number in a parameter of a list.
 * @param otherwise if the client has not given it
 * @throws S3Error InvalidArgument
 */
export function numberIn(
  text: string | undefined,
  name: string,
  otherwise: number,
  [min, max]: readonly [number, number] = [0, numberMax],
): number {
  if (text === undefined || text === '') return otherwise;
  if (/^\d{1,10}$/.test(text) && Number(text) >= min && Number(text) <= max) return Number(text);
  throw new S3Error('InvalidArgument', `${name} must be a whole number from ${min} to ${max}.`);
}

/** How a list writes names: encoded, if the client wants it. @throws S3Error InvalidArgument */
export function encodingIn({ query }: Call): (name: string) => string {
  const encoding = query.get('encoding-type');
  if (encoding === undefined) return (name) => name;
  if (encoding === 'url') return (name) => encoded(name, true);
  throw new S3Error('InvalidArgument', 'encoding-type must be url.');
}

/** One page of a list. Clients may ask for an empty one. */
export async function browse({ store }: S3, request: Browse): Promise<Browsed> {
  return request.limit === 0 ? { versions: [], prefixes: [], more: false } : store.browse(request);
}

/** The last name of a page. The next page begins after it. */
export function lastOf({ versions, prefixes }: Browsed): string {
  const names = [versions.at(-1)?.name ?? '', prefixes.at(-1) ?? ''];
  return names.toSorted((a, b) => Buffer.compare(Buffer.from(a), Buffer.from(b)))[1] as string;
}

function denied({ name }: Bucket, user: string, right: Right | 'list'): S3Error {
  const needed = right === 'list' ? 'read' : right;
  const problem =
    user === ''
      ? `The bucket ${name} is not open to requests without a key.`
      : `${user} may not do this. To allow it: grp dfs bucket ${name} --allow ${user}=${needed}`;
  return new S3Error('AccessDenied', problem);
}

/** The bucket of a request, whoever asks. @throws S3Error NoSuchBucket, AccessDenied */
export async function bucketOf({ access }: S3, call: Pick<Call, 'bucket' | 'headers'>): Promise<Bucket> {
  const bucket = await access.bucket(call.bucket);
  if (bucket === undefined) throw new S3Error('NoSuchBucket', `There is no bucket ${call.bucket}.`);
  const expected = header(call, 'x-amz-expected-bucket-owner');
  if (expected !== undefined && expected !== bucket.owner)
    throw new S3Error('AccessDenied', `The bucket ${bucket.name} does not belong to the expected owner.`);
  return bucket;
}

/** The bucket, if the user has this right. @throws S3Error NoSuchBucket, AccessDenied */
export async function bucketFor(s3: S3, call: Call, right: Right | 'list'): Promise<Bucket> {
  const bucket = await bucketOf(s3, call);
  if (hasRight(bucket, call.user, right)) return bucket;
  throw denied(bucket, call.user, right);
}

/** Only those who may list the bucket learn that an object does not exist. @throws S3Error AccessDenied */
export function checkListable(bucket: Bucket, user: string): void {
  if (!hasRight(bucket, user, 'list')) throw denied(bucket, user, 'list');
}

/** Whether somebody may read an object. @throws S3Error AccessDenied */
export function checkReadable(bucket: Bucket, user: string, version: StoredVersion): void {
  if (!mayRead(bucket, user, version)) throw denied(bucket, user, 'read');
}

export function onlyCanned({ bucket }: Pick<Call, 'bucket'>): S3Error {
  const how = `grp dfs bucket ${bucket} --allow USER=read`;
  return new S3Error('NotImplemented', `An ACL cannot name single people. Give them rights to the bucket: ${how}`);
}

/** @throws S3Error InvalidArgument; NotImplemented for the ACLs of S3 that name a service of AWS */
export function aclIn(call: Call): CannedAcl | undefined {
  const acl = header(call, 'x-amz-acl');
  if (acl === undefined) return undefined;
  if (acl === 'bucket-owner-full-control' || acl === 'bucket-owner-read') return 'private';
  if (cannedAcls.includes(acl as CannedAcl)) return acl as CannedAcl;
  if (acl === 'aws-exec-read' || acl === 'log-delivery-write') throw onlyCanned(call);
  throw new S3Error('InvalidArgument', `The ACL ${acl.slice(0, 64)} is none of ${cannedAcls.join(', ')}.`);
}

/** As for signatures. */
const clockErrorMsMax = 900_000;

/** The conditions of a request about a version. `match`: the headers with a prefix, such as that of a copy's source. */
function verdict(call: Call, version: StoredVersion | undefined, prefix: string): 'holds' | 'changed' | 'same' {
  const read = (name: string): string | undefined => header(call, prefix + name);
  const current = version === undefined || version.isDeleted ? undefined : version;
  const isIn = (tags: string): boolean =>
    current !== undefined &&
    tags.split(',').some((tag) => ['*', etagOf(current)].includes(tag.trim().replace(/^W\//, '').replaceAll('"', '')));
  const match = read('if-match');
  const noneMatch = read('if-none-match');
  const seconds = wholeSeconds(current?.at ?? 0);
  if (match !== undefined && !isIn(match)) return 'changed';
  if (match === undefined && seconds > Date.parse(read('if-unmodified-since') ?? '')) return 'changed';
  if (noneMatch !== undefined && isIn(noneMatch)) return 'same';
  const since = Date.parse(read('if-modified-since') ?? '');
  // A date in the future comes from a version that got a wrong time. It would hide all later versions from this cache.
  return noneMatch === undefined && seconds <= since && since <= call.nowMs + clockErrorMsMax ? 'same' : 'holds';
}

function failed(): S3Error {
  return new S3Error('PreconditionFailed', 'At least one of the conditions does not hold.');
}

/** @returns whether the client has this version already @throws S3Error PreconditionFailed */
export function checkRead(call: Call, version: StoredVersion, prefix = ''): boolean {
  const found = verdict(call, version, prefix);
  if (found === 'changed' || (found === 'same' && prefix !== '')) throw failed();
  return found === 'same';
}

const triesMax = 10;

/**
 * Changes an object under the conditions of the request. They are checked with the newest version, and the store carries out
 * the change only if it is still the newest then.
 * @param isRepeatable the change can be tried again, because its content is in memory
 * @throws S3Error PreconditionFailed, NoSuchKey, ConditionalRequestConflict
 */
export async function changeIf<Result>(
  { store }: S3,
  call: Call,
  isRepeatable: boolean,
  change: (condition: StoreCondition) => Promise<Result>,
): Promise<Result> {
  const isConditional = Object.keys(call.headers).some((name) => /^(?:x-amz-)?if-/.test(name));
  if (!isConditional) return change({});
  for (let tries = 1; ; tries++) {
    const current = await store.find(nameOf(call));
    const isPut = call.method === 'PUT' || call.query.has('uploadId');
    if (isPut && (current === undefined || current.isDeleted) && call.headers['if-match'] !== undefined)
      throw new S3Error('NoSuchKey', 'The object of the condition does not exist.');
    if (isPut && verdict(call, current, '') !== 'holds') throw failed();
    if (!isPut && current !== undefined) checkRemoval(call, current);
    try {
      return await change({ ifVersion: current?.version ?? 0 });
    } catch (cause) {
      const isChanged = cause instanceof GrpError && cause.kind === 'conflict';
      if (!isChanged || !isRepeatable || tries === triesMax) throw cause;
    }
  }
}

/** The conditions of a deletion. What does not exist need not be deleted. @throws S3Error PreconditionFailed */
export function checkRemoval(call: Call, version: StoredVersion): void {
  const { at, bytes, isDeleted } = version;
  const time = header(call, 'x-amz-if-match-last-modified-time');
  const size = header(call, 'x-amz-if-match-size');
  const isAny = ['*', undefined].includes(header(call, 'if-match')) && (time ?? size) === undefined;
  const isSameTime = time === undefined || wholeSeconds(Date.parse(time)) === wholeSeconds(at);
  const isSame = isSameTime && (size === undefined || Number(size) === bytes) && verdict(call, version, '') === 'holds';
  if (!isAny && (isDeleted || !isSame)) throw failed();
}
