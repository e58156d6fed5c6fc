import { dfsError } from './errors.ts';

/** In bytes of UTF-8, as S3's keys. */
export const nameBytesMax = 1_024;

const encoder = new TextEncoder();

/**
 * Why a text is no valid file name, as part of a sentence. Undefined: it is valid. A name has 1 to 1,024 bytes of
 * UTF-8, such as `logs/2026/a b.txt`. Absolute names and the parts `.` and `..` are refused, because a client that
 * saves a file with such a name could write outside its directory. NUL is refused because file systems do not support it,
 * and a lone surrogate because it is not valid UTF-8. Names are compared byte by byte, without normalisation.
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

/** Names that begin with it belong to the store: keys, buckets, and the parts of files. Lists do not show them. */
export const ownPrefix = '/s3/';
/** A bucket is a file below this prefix. Its attributes are its settings, in JSON. */
export const bucketPrefix = `${ownPrefix}bucket/`;
/** An unfinished upload is a file below this prefix and the name of its bucket. It owns its parts. */
export const uploadPrefix = `${ownPrefix}upload/`;

/** The name of the bucket that a file would be in. Empty: none. */
export function bucketNameOf(name: string): string {
  return name.slice(0, Math.max(0, name.indexOf('/')));
}

/** Records of the store itself have the name of an object, and an id. */
const ownNameBytesMax = 1_200;

/**
 * As `nameProblem`, for all names that the store can have. Objects of a bucket are files `BUCKET/KEY`, and S3 allows every
 * key.
 */
export function storedNameProblem(name: string): string | undefined {
  if (typeof name !== 'string') return nameProblem(name);
  const [, key] = /^[a-z0-9][a-z0-9.-]{1,61}[a-z0-9]\/([^]+)$/.exec(name) ?? [];
  const isOwn = name.startsWith(ownPrefix);
  if ((key === undefined && !isOwn) || !name.isWellFormed()) return nameProblem(name);
  const max = isOwn ? ownNameBytesMax : nameBytesMax;
  return isLonger(key ?? name, max) ? `it is longer than ${max} bytes` : undefined;
}

/** A character has one to three bytes, so most names need not be encoded. */
function isLonger(text: string, bytesMax: number): boolean {
  return text.length > bytesMax || (3 * text.length > bytesMax && encoder.encode(text).length > bytesMax);
}

/** @throws GrpError DFS_NAME_INVALID */
export function assertName(name: string): void {
  refuse(name, nameProblem(name));
}

/** As `assertName`, for all names that the store can have. @throws GrpError DFS_NAME_INVALID */
export function assertStoredName(name: string): void {
  refuse(name, storedNameProblem(name));
}

function refuse(name: unknown, problem: string | undefined): void {
  if (problem === undefined) return;
  throw dfsError('DFS_NAME_INVALID', { context: typeof name === 'string' ? { name, problem } : { problem } });
}

/**
 * Creates a name from bytes, for example from a file system or a URL.
 * @param isAny all names that the store can have are valid
 * @throws GrpError DFS_NAME_INVALID, also for bytes that are no UTF-8
 */
export function nameFromBytes(bytes: Uint8Array, isAny = false): string {
  let name: string;
  try {
    name = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(bytes);
  } catch (cause) {
    throw dfsError('DFS_NAME_INVALID', { context: { problem: 'it is not valid UTF-8' }, cause });
  }
  (isAny ? assertStoredName : assertName)(name);
  return name;
}

/** The order of the names' bytes in UTF-8, which is the order of their code points. */
export function compareNames(a: string, b: string): number {
  const length = Math.min(a.length, b.length);
  for (let index = 0; index < length; index++) {
    const [x, y] = [a.charCodeAt(index), b.charCodeAt(index)];
    if (x === y) continue;
    // Surrogates stand for the highest code points, but their code units are below U+E000 … U+FFFF.
    return rank(x) - rank(y);
  }
  return a.length - b.length;
}

/** The first possible name after all that begin with `prefix`. Undefined: there is none. */
export function nameAfterAll(prefix: string): string | undefined {
  const points = Array.from(prefix);
  for (let last = points.pop(); last !== undefined; last = points.pop()) {
    const next = (last.codePointAt(0) as number) + 1;
    // Surrogates are no code points of their own.
    if (next <= 0x10_ffff) return points.join('') + String.fromCodePoint(next === 0xd800 ? 0xe000 : next);
  }
  return undefined;
}

function rank(unit: number): number {
  return unit >= 0xd800 && unit <= 0xdfff ? unit + 0x1_0000 : unit;
}
