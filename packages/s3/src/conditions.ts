// What S3 makes of ranges and conditions. `core/src/edge/http-conditions.ts` has the rules.
import { evaluateConditions, ifRangeHolds, parseByteRange, wholeSeconds, type Validators } from '@grp/core/edge';
import { header, nameOf, type Call, type S3 } from './calls.ts';
import { isConflict, S3Error } from './errors.ts';
import { etagOf } from './object-info.ts';
import type { ByteRange, StoreCondition, StoredVersion } from './ports.ts';

/** The bytes that a `Range` asks for. Undefined: all, also for an invalid header. @throws S3Error InvalidRange */
export function parseRange(text: string | undefined, bytes: number): ByteRange | undefined {
  const range = parseByteRange(/^bytes=(.*)$/.exec(text?.trim() ?? '')?.[1] ?? '', bytes);
  if (range !== 'outside') return range === 'invalid' ? undefined : range;
  throw new S3Error('InvalidRange', 'The range is outside of the object.', { 'content-range': `bytes */${bytes}` });
}

/** The range of a read, unless its `If-Range` names another version. */
export function rangeFor({ method, headers, nowMs }: Call, version: StoredVersion): ByteRange | undefined {
  if (headers.range === undefined) return undefined;
  const holds = ifRangeHolds({ method, headers, nowMs, isLenient: true }, validatorsOf(version));
  return holds ? parseRange(headers.range, version.bytes) : undefined;
}

function validatorsOf(version: StoredVersion): Validators {
  return { tag: etagOf(version), modifiedAtMs: version.at };
}

const conditionHeaders = ['if-match', 'if-none-match', 'if-modified-since', 'if-unmodified-since'];

/** Evaluates the conditions as for a read. The headers about the source of a copy have a prefix. */
function verdict(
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

/** @returns whether the client has this version already @throws S3Error PreconditionFailed */
export function checkRead(call: Call, version: StoredVersion, prefix = ''): boolean {
  const found = verdict(call, version, prefix);
  if (found === 'failed' || (found === 'not-modified' && prefix !== '')) throw failed();
  return found === 'not-modified';
}

const triesMax = 10;

/**
 * Changes an object under the conditions of the request. They are checked with the newest version, and the store executes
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
    if (isPut && (current === undefined || current.isDeleted) && call.headers['if-match'] !== undefined) {
      throw new S3Error('NoSuchKey', 'The object of the condition does not exist.');
    }
    if (isPut && verdict(call, current, '') !== 'holds') throw failed();
    if (!isPut && current !== undefined) checkRemoval(call, current);
    try {
      return await change({ ifVersion: current?.version ?? 0 });
    } catch (cause) {
      if (!isConflict(cause) || !isRepeatable || tries === triesMax) throw cause;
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
