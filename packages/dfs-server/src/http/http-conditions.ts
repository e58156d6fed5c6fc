// What the HTTP API makes of ranges and conditions. `core/src/edge/http-conditions.ts` has the rules.
import {
  evaluateConditions,
  ifRangeHolds,
  parseByteRange,
  type ByteRange,
  type ConditionalRequest,
  type Validators,
} from '@grp/core/edge';
import { httpError } from '@grp/host/api';
import { invalid } from '@grp/host/internal';

/**
 * The part that a `Range` header asks for: `bytes=0-99`, `bytes=100-` or `bytes=-100`. Undefined: the whole resource,
 * also for other units, several parts, and an empty resource (RFC 9110 §14.2).
 * @throws GrpError NODE_RANGE_INVALID if the range is outside the resource, or the header is invalid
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

/** The result of the conditions of a request. */
export type Verdict = 'holds' | 'not-modified' | 'failed';

/** Whether a change depends on the current state. `If-Modified-Since` is only for reads. */
export function hasConditions(headers: ConditionalRequest['headers']): boolean {
  return ['if-match', 'if-none-match', 'if-unmodified-since'].some((name) => headers[name] !== undefined);
}

/** @throws GrpError NODE_REQUEST_INVALID for an invalid list of tags */
export function evaluate(request: ConditionalRequest, current: Validators | undefined): Verdict {
  const verdict = evaluateConditions(request, current);
  if (typeof verdict === 'string') return verdict;
  throw invalid(`${verdict.invalid} takes * or tags in double quotes, as ETag has them, with commas between them`);
}

/** Only a GET has a range. */
export function isRangeWanted(request: ConditionalRequest, current: Validators): boolean {
  return request.method === 'GET' && request.headers['range'] !== undefined && ifRangeHolds(request, current);
}
