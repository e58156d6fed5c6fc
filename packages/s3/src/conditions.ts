// Range requests and conditional requests (`If-Match` and its relatives) for reads, writes, copies and deletions. The
// general HTTP rules are in core/src/edge/http-conditions.ts. This file adds S3's special cases and error codes.
import { evaluateConditions, ifRangeHolds, parseByteRange, wholeSeconds, type Validators } from '@grp/core/internal';
import { header, nameOf, type Call, type S3 } from './calls.ts';
import { isConflict, S3Error } from './errors.ts';
import { etagOf } from './object-info.ts';
import type { ByteRange, StoreCondition, StoredVersion } from './ports.ts';

/**
 * Parses a `Range` header for an object of size `bytes`. Returns undefined, which means the whole object, if the header
 * is missing or is not a single valid range, or if it asks for the last bytes of an empty object.
 * @throws S3Error InvalidRange if any other range selects no byte of the object
 */
export function parseRange(text: string | undefined, bytes: number): ByteRange | undefined {
  const asked = /^bytes=(.*)$/.exec(text?.trim() ?? '')?.[1] ?? '';
  const range = parseByteRange(asked, bytes);
  if (range !== 'outside') return range === 'invalid' ? undefined : range;
  if (bytes === 0 && /^-0*[1-9]/.test(asked)) return undefined;
  // Amazon's CRT client starts each download with a range, and recognizes an empty object by `ActualObjectSize`.
  const fields = { RangeRequested: `bytes=${asked}`, ActualObjectSize: String(bytes) };
  const headers = { 'content-range': `bytes */${bytes}` };
  throw new S3Error('InvalidRange', 'The range is outside of the object.', headers, fields);
}

/** Returns the range to read, or undefined for the whole object. `Range` is ignored if `If-Range` does not match. */
export function rangeFor({ method, headers, nowMs }: Call, version: StoredVersion): ByteRange | undefined {
  if (headers.range === undefined) return undefined;
  const holds = ifRangeHolds({ method, headers, nowMs, isLenient: true }, validatorsOf(version));
  return holds ? parseRange(headers.range, version.bytes) : undefined;
}

function validatorsOf(version: StoredVersion): Validators {
  return { tag: etagOf(version), modifiedAtMs: version.at };
}

const conditionHeaders = ['if-match', 'if-none-match', 'if-modified-since', 'if-unmodified-since'];

/**
 * Evaluates the request's conditions by the rules for GET, whatever its real method. A delete marker is treated as a
 * missing object. `prefix` is `x-amz-copy-source-` for the conditions on the source of a copy, and otherwise empty.
 */
function evaluate(
  call: Call,
  version: StoredVersion | undefined,
  prefix: string,
): ReturnType<typeof evaluateConditions> {
  if (conditionHeaders.every((name) => call.headers[prefix + name] === undefined)) return 'holds';
  const headers = Object.fromEntries(conditionHeaders.map((name) => [name, call.headers[prefix + name]]));
  const current = version === undefined || version.isDeleted ? undefined : validatorsOf(version);
  return evaluateConditions({ method: 'GET', headers, nowMs: call.nowMs, isLenient: true }, current);
}

function failed(): S3Error {
  return new S3Error('PreconditionFailed', 'At least one of the conditions does not hold.');
}

/**
 * Checks the conditions of a read, and returns true if the response should be 304 Not Modified. A copy, which passes a
 * `prefix`, has no such response and fails instead.
 * @throws S3Error PreconditionFailed
 */
export function checkRead(call: Call, version: StoredVersion, prefix = ''): boolean {
  const found = evaluate(call, version, prefix);
  if (found === 'failed' || (found === 'not-modified' && prefix !== '')) throw failed();
  return found === 'not-modified';
}

const triesMax = 10;

/**
 * Writes or deletes an object if the request's conditions hold. They are evaluated against the newest version, and
 * `change` receives a store condition that this version is still the newest, which makes the check and the change
 * atomic. If a concurrent write wins the race, both steps are retried.
 * @param isRepeatable false if `change` cannot be retried, because it streams the request's body
 * @throws S3Error PreconditionFailed, NoSuchKey
 * @throws GrpError the store's conflict, if no retry is left. The client sees it as ConditionalRequestConflict.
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
    // CompleteMultipartUpload is a POST with an `uploadId`, but it creates an object just as a PUT does.
    const isPut = call.method === 'PUT' || call.query.has('uploadId');
    if (isPut && (current === undefined || current.isDeleted) && call.headers['if-match'] !== undefined) {
      throw new S3Error('NoSuchKey', 'The object of the condition does not exist.');
    }
    if (isPut && evaluate(call, current, '') !== 'holds') throw failed();
    if (!isPut && current !== undefined) checkRemoval(call, current);
    try {
      return await change({ ifVersion: current?.version ?? 0 });
    } catch (cause) {
      if (!isConflict(cause) || !isRepeatable || tries === triesMax) throw cause;
    }
  }
}

/**
 * Checks the conditions of a deletion against the version to be deleted. They can name its ETag, size and modification
 * time. A delete marker fails all of these, but passes `If-Match: *`. Callers skip this check if there is no version
 * at all, because deleting a missing object succeeds.
 * @throws S3Error PreconditionFailed
 */
export function checkRemoval(call: Call, version: StoredVersion): void {
  const { at, bytes, isDeleted } = version;
  const time = header(call, 'x-amz-if-match-last-modified-time');
  const size = header(call, 'x-amz-if-match-size');
  const acceptsAnyVersion =
    ['*', undefined].includes(header(call, 'if-match')) && time === undefined && size === undefined;
  const isSameTime = time === undefined || wholeSeconds(Date.parse(time)) === wholeSeconds(at);
  const isSame =
    isSameTime && (size === undefined || Number(size) === bytes) && evaluate(call, version, '') === 'holds';
  if (!acceptsAnyVersion && (isDeleted || !isSame)) throw failed();
}
