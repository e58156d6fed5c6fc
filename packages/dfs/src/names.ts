// The rules for file names: which names are valid, and how they are ordered.
//
// There are two levels of validity. `nameProblem` accepts ordinary names, which are safe to use as relative paths.
// `storedNameProblem` accepts everything that the store can contain, which also includes S3 objects with arbitrary
// keys, and the store's internal files under `/s3/`. See docs/adr/0016-objects-are-files.md.
import { fromUtf8 } from '@grp/core/internal';
import { dfsError } from './errors.ts';

/** The maximum length of a file name in bytes of UTF-8. S3 has the same limit for its keys. */
export const nameBytesMax = 1_024;

const encoder = new TextEncoder();

/**
 * Checks a file name. Returns a phrase that says what is wrong, such as "it is empty", or undefined if it is valid.
 *
 * A name has 1 to 1,024 bytes of UTF-8, such as `logs/2026/a b.txt`. Absolute names and the path segments `.` and `..`
 * are refused, because a client that saves a file with such a name could write outside its directory. NUL is refused
 * because file systems do not support it, and a lone surrogate because it is not valid UTF-8. Names are compared byte
 * by byte, without normalisation.
 */
export function nameProblem(name: string): string | undefined {
  if (typeof name !== 'string') return 'it is not a string';
  if (name === '') return 'it is empty';
  if (!name.isWellFormed()) return 'it is not valid UTF-8';
  if (isLonger(name, nameBytesMax)) return `it is longer than ${nameBytesMax} bytes`;
  if (name.includes('\0')) return 'it contains a NUL';
  if (/^[/\\]/.test(name) || /^[A-Za-z]:[/\\]/.test(name)) return 'it is absolute';
  if (/(?:^|[/\\])\.{1,2}(?:$|[/\\])/.test(name)) return 'it has a part . or ..';
  return undefined;
}

/**
 * The prefix of the store's internal files: S3 access keys, buckets, uploads and the parts of files. `list` does not
 * show them.
 */
export const ownPrefix = '/s3/';
/** Each S3 bucket is recorded as a file under this prefix. The file's attributes are the bucket's settings, in JSON. */
export const bucketPrefix = `${ownPrefix}bucket/`;
/**
 * Each unfinished multipart upload is a file under this prefix, followed by the name of its bucket. That file owns the
 * parts uploaded so far.
 */
export const uploadPrefix = `${ownPrefix}upload/`;

/** Returns the bucket that a file would belong to: the text before its first slash, or '' if it has no slash. */
export function bucketNameOf(name: string): string {
  return name.slice(0, Math.max(0, name.indexOf('/')));
}

/** Internal names may be longer than others, because that of an upload contains an object's name and an id. */
const ownNameBytesMax = 1_200;

/**
 * Like `nameProblem`, but accepts every name that the store can contain. An S3 object is the file `BUCKET/KEY`, and S3
 * allows any key, even `../x`. So for objects and internal files, only the encoding and the length are checked.
 */
export function storedNameProblem(name: string): string | undefined {
  if (typeof name !== 'string') return nameProblem(name);
  const [, key] = /^[a-z0-9][a-z0-9.-]{1,61}[a-z0-9]\/([^]+)$/.exec(name) ?? [];
  const isOwn = name.startsWith(ownPrefix);
  if ((key === undefined && !isOwn) || !name.isWellFormed()) return nameProblem(name);
  const max = isOwn ? ownNameBytesMax : nameBytesMax;
  return isLonger(key ?? name, max) ? `it is longer than ${max} bytes` : undefined;
}

/**
 * Whether the text has more than `bytesMax` bytes in UTF-8. A UTF-16 code unit takes one to three bytes, so most names
 * can be judged by their length, without encoding them.
 */
function isLonger(text: string, bytesMax: number): boolean {
  return text.length > bytesMax || (3 * text.length > bytesMax && encoder.encode(text).length > bytesMax);
}

/**
 * Throws unless `name` is a valid file name: 1 to 1,024 bytes of UTF-8, not absolute, and without NUL or the path
 * segments `.` and `..`.
 * @throws GrpError DFS_NAME_INVALID
 */
export function assertName(name: string): void {
  throwIfInvalid(name, nameProblem(name));
}

/**
 * Like `assertName`, but also accepts the names of S3 objects and of the store's internal files.
 * @throws GrpError DFS_NAME_INVALID
 */
export function assertStoredName(name: string): void {
  throwIfInvalid(name, storedNameProblem(name));
}

function throwIfInvalid(name: unknown, problem: string | undefined): void {
  if (problem === undefined) return;
  throw dfsError('DFS_NAME_INVALID', { context: typeof name === 'string' ? { name, problem } : { problem } });
}

/**
 * Decodes and validates a name, for example one from a file system or a URL.
 * @param isAny if true, the names of S3 objects and of the store's internal files are accepted too
 * @throws GrpError DFS_NAME_INVALID if the bytes are not valid UTF-8, or the name is invalid
 */
export function nameFromBytes(bytes: Uint8Array, isAny = false): string {
  const name = fromUtf8(bytes);
  if (name === undefined) throw dfsError('DFS_NAME_INVALID', { context: { problem: 'it is not valid UTF-8' } });
  (isAny ? assertStoredName : assertName)(name);
  return name;
}

/**
 * Compares names by their UTF-8 bytes, which is the order of their code points. JavaScript's `<` compares UTF-16 code
 * units, which gives a different order for characters above U+FFFF.
 */
export function compareNames(a: string, b: string): number {
  const length = Math.min(a.length, b.length);
  for (let index = 0; index < length; index++) {
    const [x, y] = [a.charCodeAt(index), b.charCodeAt(index)];
    if (x === y) continue;
    return rank(x) - rank(y);
  }
  return a.length - b.length;
}

/**
 * Returns the lowest name that sorts after all names with this prefix, or undefined if there is none. For example, `a/`
 * gives `a0`. Listings use it to skip a whole directory.
 */
export function nameAfterAll(prefix: string): string | undefined {
  const points = Array.from(prefix);
  for (let last = points.pop(); last !== undefined; last = points.pop()) {
    const next = (last.codePointAt(0) as number) + 1;
    // Skip the surrogates, U+D800 to U+DFFF, which cannot appear in a name.
    if (next <= 0x10_ffff) return points.join('') + String.fromCodePoint(next === 0xd800 ? 0xe000 : next);
  }
  return undefined;
}

/**
 * The sort key of a UTF-16 code unit. Surrogates encode the highest code points, but their values are below U+E000, so
 * they are moved above all other units.
 */
function rank(unit: number): number {
  return unit >= 0xd800 && unit <= 0xdfff ? unit + 0x1_0000 : unit;
}
