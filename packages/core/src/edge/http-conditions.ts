// Ranges and conditional requests (RFC 9110), for the HTTP API and for S3. Each turns the results into its own errors.
//
// | A request has                           | strict: the HTTP API | lenient: S3             |
// | --------------------------------------- | -------------------- | ----------------------- |
// | a tag without quotes                    | is invalid           | counts                  |
// | a weak tag in `If-Match`                | matches nothing      | counts                  |
// | a date in another format, such as ISO   | is ignored           | counts                  |
// | the current second in `If-Range`        | gets the whole       | gets the range          |

/** A part of a resource. */
export interface ByteRange {
  readonly offset: number;
  readonly length: number;
}

/** The values that distinguish two states of a resource. */
export interface Validators {
  /** A strong entity tag without its quotes. */
  readonly tag: string;
  readonly modifiedAtMs: number;
}

/** The parts of a request that its conditions depend on. */
export interface ConditionalRequest {
  readonly method: string;
  readonly headers: Readonly<Record<string, string | readonly string[] | undefined>>;
  /** The current time in Unix ms. */
  readonly nowMs: number;
  /** Whether to read the headers as S3 does. */
  readonly isLenient?: boolean;
}

interface EntityTag {
  readonly isWeak: boolean;
  readonly tag: string;
}

/** How far the clock of a client may be ahead. */
const clockErrorMsMax = 900_000;

/** One element of a `Range` header, for a resource of this size: `0-99`, `100-` or `-100` (§14.1.2). */
export function parseByteRange(text: string, bytes: number): ByteRange | 'outside' | 'invalid' {
  const [, first = '', last = ''] = /^(\d*)-(\d*)$/.exec(text) ?? [];
  if (first === '' && last === '') return 'invalid';
  if (first === '') {
    const length = Math.min(bytes, Number(last));
    return length === 0 ? 'outside' : { offset: bytes - length, length };
  }
  const offset = Number(first);
  if (last !== '' && Number(last) < offset) return 'invalid';
  if (offset >= bytes) return 'outside';
  return { offset, length: Math.min(bytes, last === '' ? bytes : Number(last) + 1) - offset };
}

/**
 * Evaluates the preconditions of a request in the order of §13.2.2. `If-Range` is left to `ifRangeHolds`.
 * @param current undefined: the resource does not exist
 * @returns `invalid` names a header with an invalid list of tags, if ignoring it could destroy data
 */
export function evaluateConditions(
  { method, headers, nowMs, isLenient = false }: ConditionalRequest,
  current: Validators | undefined,
): 'holds' | 'not-modified' | 'failed' | { readonly invalid: string } {
  const isRead = method === 'GET' || method === 'HEAD';
  const tagsIn = (name: string) => (isLenient ? readLenientTags : readTags)(String(headers[name]));
  // Without a date or without a resource, each comparison is false, so the condition is ignored.
  const parseDateHeader = (name: string): number => parseHttpDate(String(headers[name] ?? ''), isLenient) ?? Number.NaN;
  const modifiedAtMs = wholeSeconds(current?.modifiedAtMs ?? Number.NaN);

  if (headers['if-match'] !== undefined) {
    const tags = tagsIn('if-match');
    if (tags === undefined) return { invalid: 'If-Match' };
    if (!matches(tags, current, true)) return 'failed';
  } else if (modifiedAtMs > parseDateHeader('if-unmodified-since')) return 'failed';

  if (headers['if-none-match'] !== undefined) {
    const tags = tagsIn('if-none-match');
    if (tags === undefined && !isRead) return { invalid: 'If-None-Match' };
    if (!matches(tags ?? [], current, false)) return 'holds';
    return isRead ? 'not-modified' : 'failed';
  }

  // A date in the future comes from a version that got a wrong time. It would hide all later versions from this cache.
  const sinceMs = parseDateHeader('if-modified-since');
  return isRead && modifiedAtMs <= sinceMs && sinceMs <= nowMs + clockErrorMsMax ? 'not-modified' : 'holds';
}

/** Whether the `Range` of a request counts: an `If-Range` must name exactly the current state (§13.1.5). */
export function ifRangeHolds({ headers, nowMs, isLenient = false }: ConditionalRequest, current: Validators): boolean {
  const ifRange = headers['if-range'];
  if (typeof ifRange !== 'string') return true;
  const tags = readTags(ifRange);
  if (Array.isArray(tags)) return tags.length === 1 && matches(tags, current, true);

  // The resource may change again within the same second, so the date alone is not enough yet (§8.8.2.2).
  const modifiedAtMs = wholeSeconds(current.modifiedAtMs);
  return parseHttpDate(ifRange, isLenient) === modifiedAtMs && (isLenient || nowMs - modifiedAtMs >= 1_000);
}

/** @param isStrong weak tags match nothing */
function matches(tags: readonly EntityTag[] | '*', current: Validators | undefined, isStrong: boolean): boolean {
  if (current === undefined) return false;
  return tags === '*' || tags.some(({ isWeak, tag }) => tag === current.tag && !(isStrong && isWeak));
}

/** The precision of `Last-Modified`. */
export function wholeSeconds(wallMs: number): number {
  return Math.floor(wallMs / 1_000) * 1_000;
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

function readLenientTags(header: string): readonly EntityTag[] | '*' {
  const tags = header.split(',').map((tag) => tag.trim().replace(/^W\//, '').replaceAll('"', ''));
  return tags.includes('*') ? '*' : tags.map((tag) => ({ isWeak: false, tag }));
}

const httpDate =
  /^(?:[A-Z][a-z]{2}, \d\d [A-Z][a-z]{2} \d{4} [\d:]{8} GMT|[A-Z][a-z]+, \d\d-[A-Z][a-z]{2}-\d\d [\d:]{8} GMT|[A-Z][a-z]{2} [A-Z][a-z]{2} [ \d]\d [\d:]{8} \d{4})$/;

/**
 * Unix ms of a date in one of the three forms of RFC 9110 §5.6.7; undefined: it is invalid. `Date.parse` accepts many
 * other forms, and reads the third form as local time.
 */
export function parseHttpDate(text: string, isLenient = false): number | undefined {
  if (!isLenient && !httpDate.test(text)) return undefined;
  // oxlint-disable-next-line no-restricted-globals -- reads no clock
  const ms = Date.parse(isLenient || text.endsWith('GMT') ? text : `${text} GMT`);
  return Number.isNaN(ms) ? undefined : ms;
}
