// Evaluates the `Range` header and the conditional headers (`If-Match` and so on) of HTTP requests. Section numbers
// refer to RFC 9110. Both grp's HTTP API and its S3 server use this file, and each turns the results into its own
// errors.
//
// The HTTP API reads the headers strictly, while the S3 server sets `isLenient`. The two modes differ as follows:
//
// | The request has                                  | Strict (HTTP API)       | Lenient (S3)   |
// | ------------------------------------------------ | ----------------------- | -------------- |
// | an unquoted tag in `If-Match` or `If-None-Match` | is invalid              | is accepted    |
// | a weak tag in `If-Match`                         | matches nothing         | can match      |
// | a date in another format, such as ISO 8601       | is ignored              | is accepted    |
// | a date in `If-Range` that is under a second old  | gets the whole resource | gets the range |

/** A part of a resource. */
export interface ByteRange {
  readonly offset: number;
  readonly length: number;
}

/** The values that identify one version of a resource, as sent in `ETag` and `Last-Modified`. */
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

/** How far a date in `If-Modified-Since` may be in the future, to allow for a client's clock being ahead. */
const clockErrorMsMax = 900_000;

/**
 * Parses one element of a `Range` header, such as `0-99`, `100-` or `-100` (§14.1.2), for a resource of size `bytes`.
 * The range is clipped to the resource. Returns `outside` if it selects no byte, and `invalid` if it is malformed.
 */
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
 * @param current the current version of the resource, or undefined if it does not exist
 * @returns `holds` if the request may proceed, `not-modified` for status 304, or `failed` for status 412. `{ invalid }`
 *   names a header with a malformed list of tags. A malformed `If-None-Match` is ignored in a read, where that cannot
 *   destroy data.
 */
export function evaluateConditions(
  { method, headers, nowMs, isLenient = false }: ConditionalRequest,
  current: Validators | undefined,
): 'holds' | 'not-modified' | 'failed' | { readonly invalid: string } {
  const isRead = method === 'GET' || method === 'HEAD';
  const tagsIn = (name: string) => (isLenient ? readLenientTags : readTags)(String(headers[name]));
  // A missing or invalid date and a missing resource become NaN. Every comparison with NaN is false, so the condition
  // is then ignored.
  const parseDateHeader = (name: string): number => parseHttpDate(String(headers[name] ?? ''), isLenient) ?? Number.NaN;
  const modifiedAtMs = wholeSeconds(current?.modifiedAtMs ?? Number.NaN);

  if (headers['if-match'] !== undefined) {
    const tags = tagsIn('if-match');
    if (tags === undefined) return { invalid: 'If-Match' };
    if (!matches(tags, current, 'strong')) return 'failed';
  } else if (modifiedAtMs > parseDateHeader('if-unmodified-since')) return 'failed';

  if (headers['if-none-match'] !== undefined) {
    const tags = tagsIn('if-none-match');
    if (tags === undefined && !isRead) return { invalid: 'If-None-Match' };
    if (!matches(tags ?? [], current, 'weak')) return 'holds';
    return isRead ? 'not-modified' : 'failed';
  }

  // Ignore a date far in the future. A cache may have got it from a version with a wrong timestamp, and would then be
  // told "not modified" for all later versions.
  const sinceMs = parseDateHeader('if-modified-since');
  return isRead && modifiedAtMs <= sinceMs && sinceMs <= nowMs + clockErrorMsMax ? 'not-modified' : 'holds';
}

/** Whether the `Range` header applies. If there is an `If-Range`, it must name the current version (§13.1.5). */
export function ifRangeHolds({ headers, nowMs, isLenient = false }: ConditionalRequest, current: Validators): boolean {
  const ifRange = headers['if-range'];
  if (typeof ifRange !== 'string') return true;
  const tags = readTags(ifRange);
  if (Array.isArray(tags)) return tags.length === 1 && matches(tags, current, 'strong');

  // Dates have a precision of one second, and the resource may change again within that second. So in strict mode, a
  // date identifies a version only once that second is over (§8.8.2.2).
  const modifiedAtMs = wholeSeconds(current.modifiedAtMs);
  return parseHttpDate(ifRange, isLenient) === modifiedAtMs && (isLenient || nowMs - modifiedAtMs >= 1_000);
}

/** Whether one of the tags names the current version. In a strong comparison, weak tags match nothing (§8.8.3.2). */
function matches(tags: readonly EntityTag[] | '*', current: Validators | undefined, mode: 'strong' | 'weak'): boolean {
  if (current === undefined) return false;
  return tags === '*' || tags.some(({ isWeak, tag }) => tag === current.tag && !(mode === 'strong' && isWeak));
}

/** Rounds a time down to a whole second, which is the precision of `Last-Modified`. */
export function wholeSeconds(wallMs: number): number {
  return Math.floor(wallMs / 1_000) * 1_000;
}

/**
 * Parses `*` or a list of entity tags, skipping empty elements (§5.6.1, §8.8.3). Returns undefined if it is neither.
 */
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
 * Parses a date in one of the three forms of RFC 9110 §5.6.7, and returns Unix ms, or undefined if it is invalid.
 * `Date.parse` alone would accept many other forms, and would read the third form, which has no time zone, as local
 * time. With `isLenient`, the text is passed to `Date.parse` as it is.
 */
export function parseHttpDate(text: string, isLenient = false): number | undefined {
  if (!isLenient && !httpDate.test(text)) return undefined;
  // oxlint-disable-next-line no-restricted-globals -- reads no clock
  const ms = Date.parse(isLenient || text.endsWith('GMT') ? text : `${text} GMT`);
  return Number.isNaN(ms) ? undefined : ms;
}
