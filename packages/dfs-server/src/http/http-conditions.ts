// Applies `Range` and conditional headers to the file routes (file-routes.ts). The rules of RFC 9110 are implemented in
// core/src/edge/http-conditions.ts, which the S3 server shares. This file turns their results into the HTTP API's
// errors.
import {
  evaluateConditions,
  ifRangeHolds,
  parseByteRange,
  type ByteRange,
  type ConditionalRequest,
  type Validators,
} from '@grp/core/internal';
import { httpError } from '@grp/host/api';
import { invalid } from '@grp/host/internal';

/**
 * Parses a `Range` header, such as `bytes=0-99`, `bytes=100-` or `bytes=-100`, for a resource of size `bytes`. Returns
 * undefined if the whole resource should be sent: there is no header, it has a different unit or several ranges, or the
 * resource is empty (RFC 9110 §14.2).
 * @throws GrpError NODE_RANGE_INVALID if the header is malformed, or all its ranges are outside the resource
 */
export function parseRange(header: string | undefined, bytes: number): ByteRange | undefined {
  if (header === undefined || bytes === 0) return undefined;
  const [, unit = 'bytes', list = ''] = /^([!#$%&'*+.^_`|~\w-]+)=(.*)$/.exec(header.trim()) ?? [];
  if (unit.toLowerCase() !== 'bytes') return undefined;
  const parts = list.split(',').map((text) => text.trim());
  const wanted = parts.filter((text) => text !== '').map((text) => parseByteRange(text, bytes));
  const inside = wanted.filter((part) => part !== 'outside');
  if (inside.length === 0 || inside.includes('invalid')) {
    throw httpError('NODE_RANGE_INVALID', { context: { range: header.slice(0, 80), bytes } });
  }
  return wanted.length === 1 ? (inside[0] as ByteRange) : undefined;
}

/** The outcome of a request's conditional headers: proceed, respond with 304, or respond with 412. */
export type Verdict = 'holds' | 'not-modified' | 'failed';

/**
 * Whether a PUT or DELETE has conditional headers. `If-Modified-Since` is left out because it applies only to reads.
 */
export function hasConditions(headers: ConditionalRequest['headers']): boolean {
  return ['if-match', 'if-none-match', 'if-unmodified-since'].some((name) => headers[name] !== undefined);
}

/**
 * Evaluates the conditional headers against the current version, which is undefined if the file does not exist.
 * @throws GrpError NODE_REQUEST_INVALID if a list of entity tags is malformed
 */
export function evaluate(request: ConditionalRequest, current: Validators | undefined): Verdict {
  const verdict = evaluateConditions(request, current);
  if (typeof verdict === 'string') return verdict;
  throw invalid(`${verdict.invalid} takes * or tags in double quotes, as ETag has them, with commas between them`);
}

/** Whether the request has a `Range` header that applies. It must be a GET, and its `If-Range`, if any, must hold. */
export function isRangeWanted(request: ConditionalRequest, current: Validators): boolean {
  return request.method === 'GET' && request.headers['range'] !== undefined && ifRangeHolds(request, current);
}
