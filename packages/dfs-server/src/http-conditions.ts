import type { IncomingHttpHeaders } from 'node:http';
import { httpError } from '@grp/host/api';
import { invalid } from '@grp/host/internal';

// Ranges and conditional requests, as RFC 9110 defines them.

/** A part of a resource. */
export interface ByteRange {
  readonly offset: number;
  readonly length: number;
}

/**
 * The part that a `Range` header asks for: `bytes=0-99`, `bytes=100-` or `bytes=-100`. Undefined: the whole resource,
 * also for other units, several parts, and an empty resource (RFC 9110 §14.2).
 * @throws GrpError NODE_RANGE_INVALID if the range is outside the resource, or the header is invalid
 */
export function rangeOf(header: string | undefined, bytes: number): ByteRange | undefined {
  if (header === undefined || bytes === 0) return undefined;
  const [, unit = 'bytes', list = ''] = /^([!#$%&'*+.^_`|~\w-]+)=(.*)$/.exec(header.trim()) ?? [];
  if (unit.toLowerCase() !== 'bytes') return undefined;
  const parts = list.split(',').map((text) => text.trim());
  const wanted = parts.filter((text) => text !== '').map((text) => partOf(text, bytes));
  const inside = wanted.filter((part) => part !== 'outside');
  if (inside.length === 0 || inside.includes('unreadable'))
    throw httpError('NODE_RANGE_INVALID', { context: { range: header.slice(0, 80), bytes } });
  return wanted.length === 1 ? (inside[0] as ByteRange) : undefined;
}

function partOf(text: string, bytes: number): ByteRange | 'outside' | 'unreadable' {
  const [, first = '', last = ''] = /^(\d*)-(\d*)$/.exec(text) ?? [];
  if (first === '' && last === '') return 'unreadable';
  if (first === '') {
    const length = Math.min(bytes, Number(last));
    return length === 0 ? 'outside' : { offset: bytes - length, length };
  }
  const offset = Number(first);
  if (last !== '' && Number(last) < offset) return 'unreadable';
  if (offset >= bytes) return 'outside';
  return { offset, length: Math.min(bytes, last === '' ? bytes : Number(last) + 1) - offset };
}

/** The values that distinguish two states of a resource. */
export interface Validators {
  /** A strong entity tag without its quotes. */
  readonly tag: string;
  readonly modifiedAtMs: number;
}

/** The result of the conditions of a request. */
export type Verdict = 'holds' | 'not-modified' | 'failed';

interface EntityTag {
  readonly isWeak: boolean;
  readonly tag: string;
}

export interface ConditionalRequest {
  readonly method: string;
  readonly headers: IncomingHttpHeaders;
  /** The current time in Unix ms. */
  readonly nowMs: number;
}

const stateHeaders = ['if-match', 'if-none-match', 'if-unmodified-since'] as const;

/** Whether a change depends on the current state. `If-Modified-Since` is only for reads. */
export function hasConditions(headers: IncomingHttpHeaders): boolean {
  return stateHeaders.some((name) => headers[name] !== undefined);
}

/**
 * Evaluates the preconditions of a request in the order of RFC 9110 §13.2.2. `If-Range` is left to `isRangeWanted`.
 * @param current undefined: the resource does not exist
 * @throws GrpError NODE_REQUEST_INVALID for an invalid list of tags, if ignoring it could destroy data
 */
export function evaluate({ method, headers, nowMs }: ConditionalRequest, current: Validators | undefined): Verdict {
  const isRead = method === 'GET' || method === 'HEAD';
  const match = headers['if-match'];
  if (match !== undefined) {
    if (!matches(tagsOf('If-Match', match), current, true)) return 'failed';
  } else if (isModifiedAfter(headers['if-unmodified-since'], current) === true) return 'failed';
  const noneMatch = headers['if-none-match'];
  if (noneMatch !== undefined) {
    const tags = isRead ? (readTags(noneMatch) ?? []) : tagsOf('If-None-Match', noneMatch);
    if (!matches(tags, current, false)) return 'holds';
    return isRead ? 'not-modified' : 'failed';
  }
  const since = headers['if-modified-since'];
  // A date in the future comes from a version that got a wrong time. It would hide all later versions from this cache.
  const isPossible = (parseHttpDate(since ?? '') ?? 0) <= nowMs + clockErrorMsMax;
  const isOld = isRead && isPossible && isModifiedAfter(since, current) === false;
  return isOld ? 'not-modified' : 'holds';
}

/**
 * Whether to use the `Range` of a request: if it has an `If-Range`, this must match exactly the current state
 * (§13.1.5).
 */
export function isRangeWanted({ method, headers, nowMs }: ConditionalRequest, current: Validators): boolean {
  const ifRange = headers['if-range'];
  if (method !== 'GET' || headers.range === undefined) return false;
  if (typeof ifRange !== 'string') return true;
  const tag = readTags(ifRange);
  if (Array.isArray(tag)) return tag.length === 1 && matches(tag, current, true);
  const modifiedAtMs = wholeSeconds(current.modifiedAtMs);
  // Dates have whole seconds. The resource may change again within the same second, so the date alone is not enough yet
  // (§8.8.2.2).
  return parseHttpDate(ifRange) === modifiedAtMs && nowMs - modifiedAtMs >= 1_000;
}

/** @param isStrict weak tags match nothing */
function matches(tags: readonly EntityTag[] | '*', current: Validators | undefined, isStrict: boolean): boolean {
  if (current === undefined) return false;
  return tags === '*' || tags.some(({ isWeak, tag }) => tag === current.tag && !(isStrict && isWeak));
}

/** Undefined: there is no date, or no resource. */
function isModifiedAfter(header: string | undefined, current: Validators | undefined): boolean | undefined {
  const sinceMs = header === undefined ? undefined : parseHttpDate(header);
  if (sinceMs === undefined || current === undefined) return undefined;
  return wholeSeconds(current.modifiedAtMs) > sinceMs;
}

/** The precision of `Last-Modified`. */
function wholeSeconds(wallMs: number): number {
  return Math.floor(wallMs / 1_000) * 1_000;
}

function tagsOf(name: string, header: string): readonly EntityTag[] | '*' {
  const tags = readTags(header);
  if (tags !== undefined) return tags;
  throw invalid(`${name} takes * or tags in double quotes, as ETag has them, with commas between them`);
}

/** `*`, or a list of tags, in which elements may be empty (§5.6.1, §8.8.3). Undefined: it is neither. */
function readTags(header: string): readonly EntityTag[] | '*' | undefined {
  if (header.trim() === '*') return '*';
  const tags: EntityTag[] = [];
  const element = /[ \t]*(?:(W\/)?"([\u0021\u0023-\u007E\u0080-\u00FF]*)")?[ \t]*(?:,|$)/y;
  while (element.lastIndex < header.length) {
    const match = element.exec(header);
    if (match === null) return undefined;
    const [, weak, tag] = match;
    if (tag !== undefined) tags.push({ isWeak: weak !== undefined, tag });
  }
  return tags.length === 0 ? undefined : tags;
}

const httpDate =
  /^(?:[A-Z][a-z]{2}, \d\d [A-Z][a-z]{2} \d{4} [\d:]{8} GMT|[A-Z][a-z]+, \d\d-[A-Z][a-z]{2}-\d\d [\d:]{8} GMT|[A-Z][a-z]{2} [A-Z][a-z]{2} [ \d]\d [\d:]{8} \d{4})$/;

/**
 * Unix ms of a date in one of the three forms of RFC 9110 §5.6.7; undefined: it is invalid. `Date.parse` accepts many
 * other forms, and reads the third form as local time.
 */
export function parseHttpDate(text: string): number | undefined {
  const ms = httpDate.test(text) ? Date.parse(text.endsWith('GMT') ? text : `${text} GMT`) : Number.NaN;
  return Number.isNaN(ms) ? undefined : ms;
}

const clockErrorMsMax = 900_000;
