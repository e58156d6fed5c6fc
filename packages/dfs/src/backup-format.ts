// The records in a backup of a file store. A restore sends versions to a node in the same form.
import { isRecord } from '@grp/core';

/** The first record. */
export interface StoreFacts {
  readonly kind: 'dfs';
  readonly files: number;
  readonly bytes: number;
  readonly at: string;
  /** The position of the log. Backups of releases up to 0.3.0 have none. */
  readonly position?: number;
  /** The S3 keys come before all other files. Releases up to 0.3.0 list them anywhere. */
  readonly keysFirst?: boolean;
}

/** A version in a backup. */
export interface VersionFacts {
  readonly version: number;
  readonly bytes: number;
  readonly sha256: string;
  readonly replicas: number;
  readonly at: string | null;
  readonly deleted?: boolean;
  readonly author?: string;
  readonly attributes?: string;
  /** The id that S3 clients know. */
  readonly id?: string;
  /** It was stored in parts, so `sha256` is not that of its content. */
  readonly parts?: boolean;
  /** The lengths of these parts, for a restore in one piece. */
  readonly partBytes?: readonly (readonly [bytes: number, count: number])[];
}

/** A part of a version. Its `name` is what follows the prefix of the parts. */
export interface PartFacts extends Pick<VersionFacts, 'bytes' | 'sha256' | 'attributes'> {
  readonly name: string;
}

/** A file and its versions, oldest first. */
export interface FileFacts {
  readonly type: 'file';
  readonly name: string;
  readonly keep: number;
  readonly versions: readonly VersionFacts[];
  /** These are further versions of the file before. */
  readonly continues?: boolean;
  /** In a restore: the version that must be the newest one in the store; 0: none. */
  readonly ifVersion?: number;
}

/** A version whose content the store could not provide. */
export interface MissingVersion {
  readonly name: string;
  readonly version: number;
  readonly problem: string;
}

/**
 * The records after the first one. The content follows each `version`, and `parts` come before it. `discard`: the content
 * before it is not complete. Readers skip unknown records.
 */
export type StoreRecord =
  | FileFacts
  | { readonly type: 'parts'; readonly parts: readonly PartFacts[] }
  | { readonly type: 'version'; readonly index: number }
  | { readonly type: 'discard' }
  | ({ readonly type: 'missing' } & MissingVersion);

/** What a store has, for a restore to compare with its backup. */
export interface RestoreLookup {
  /** The versions of each name, oldest first. Only buckets have their attributes. After 0.5.0, the newest has the file's `keep`. */
  readonly files: readonly (readonly (Omit<VersionFacts, 'replicas'> & { readonly keep?: number })[])[];
  /** False: it never had a key, so none was revoked. */
  readonly hadKeys: boolean;
}

/** One version, while a backup is read. */
export interface SavedVersion {
  readonly file: FileFacts;
  readonly facts: VersionFacts;
  /** Empty: it has none, or the backup does not describe them. */
  readonly parts: readonly PartFacts[];
  /** Can be read until the next version is asked for. @throws Discarded */
  readonly content: AsyncIterable<Uint8Array> | Iterable<Uint8Array>;
}

/** The backup does not have the whole content of this version. */
export class Discarded extends Error {}

/** With the longest attributes, so many still fit into one record. */
const partsPerRecord = 10;
/** Ten times what S3 allows. */
const partsMax = 100_000;

/** The records before the content of a version. @param index its place in the record of its file */
export function* recordsBefore(index: number, parts: readonly PartFacts[]): Generator<StoreRecord> {
  for (let from = 0; from < parts.length; from += partsPerRecord) {
    yield { type: 'parts', parts: parts.slice(from, from + partsPerRecord) };
  }
  yield { type: 'version', index };
}

type Piece =
  | { readonly type: 'facts'; readonly facts: unknown }
  | { readonly type: 'bytes'; readonly bytes: Uint8Array }
  | { readonly type: 'gap'; readonly at: number; readonly lostBytes: number };

/** What the corrupt places of a backup have cost. */
export interface Corruption {
  readonly versions: { readonly name: string; readonly version: number }[];
  /** Places that may have had whole files, with their names. `after` and `before` are the files around the offset `at`. */
  readonly gaps: { readonly at: number; readonly after?: string; before?: string }[];
}

interface Reading {
  readonly onMissing?: (missing: MissingVersion) => void;
  /** Grows while the backup is read. */
  readonly corruption?: Corruption;
  /** Returns the error for a file whose records are invalid, or do not fit its content. */
  readonly invalid: (name: string) => Error;
}

/** Where a reader is in a backup. */
interface Cursor {
  /** Undefined: no file has begun, or it may have ended in a gap. */
  file: FileFacts | undefined;
  /** So many versions of the file have begun. */
  begun: number;
  /** The bytes that the last of them still lacks. */
  left: number;
  parts: PartFacts[];
  /** Since the last gap, no file and no version has begun. */
  isAfterGap: boolean;
  /** The offset of that gap. */
  gapAt?: number;
}

/** The state of `savedVersions`, which it shares with the content of each version. */
interface Reader extends Required<Reading> {
  readonly pieces: AsyncIterator<Piece>;
  /** The next piece. It stays here until somebody has used it up. */
  next: Promise<IteratorResult<Piece>> | undefined;
  /** The version whose content may be read. */
  current: VersionFacts | undefined;
  cursor: Cursor;
}

/**
 * The versions in the decoded pieces of a backup. Each content has the length that its facts state.
 *
 * Invariant: each piece is used up once. A content takes only bytes, and this loop all the rest. So if the caller reads half
 * of a content, the loop counts the other half, and the next version is the same as after a whole read.
 */
export async function* savedVersions(
  pieces: AsyncIterator<Piece>,
  { onMissing = () => {}, corruption = { versions: [], gaps: [] }, invalid }: Reading,
): AsyncGenerator<SavedVersion> {
  const reader: Reader = {
    pieces,
    onMissing,
    corruption,
    invalid,
    next: undefined,
    current: undefined,
    cursor: cursorAt(undefined),
  };
  for (;;) {
    const { done, value } = await peek(reader);
    if (done === true) return endFile(reader);
    reader.next = undefined;

    const version = takePiece(reader, value);
    if (version === undefined) continue;
    reader.current = version.facts;
    yield version;
    reader.current = undefined;
  }
}

function peek(reader: Reader): Promise<IteratorResult<Piece>> {
  reader.next ??= reader.pieces.next();
  return reader.next;
}

/** Returns the version that begins with this piece. */
function takePiece(reader: Reader, piece: Piece): SavedVersion | undefined {
  const { cursor, corruption } = reader;
  if (piece.type === 'bytes') cursor.left -= piece.bytes.length;
  if (piece.type === 'gap') passGap(cursor, corruption, piece);

  const record = recordIn(piece);
  switch (record?.type) {
    case 'file':
      endFile(reader);
      beginFile(reader, record);
      break;
    case 'parts':
      addParts(reader, record.parts);
      break;
    case 'version':
      return beginVersion(reader, record.index);
    case 'discard':
      // After a gap, this record may belong to another file.
      if (!cursor.isAfterGap) cursor.left = 0;
      break;
    case 'missing':
      reader.onMissing(record);
      break;
    default: // no record, or one of a newer release
  }
  return undefined;
}

function endFile({ cursor, corruption }: Reader): void {
  checkGap(cursor, corruption);
  noteSkipped(cursor, corruption);
}

function beginFile(reader: Reader, file: FileFacts): void {
  const gap = reader.corruption.gaps.at(-1);
  if (gap !== undefined) gap.before ??= file.name;
  reader.cursor = cursorAt(file);
}

function addParts({ cursor, invalid }: Reader, parts: readonly PartFacts[]): void {
  if (isFileUnknown(cursor)) return;
  if (!Array.isArray(parts) || cursor.parts.length + parts.length > partsMax) throw invalid(`${cursor.file?.name}`);
  cursor.parts.push(...(parts as PartFacts[]));
}

function beginVersion(reader: Reader, index: number): SavedVersion | undefined {
  const { cursor, corruption, invalid } = reader;
  checkGap(cursor, corruption, index);
  if (isFileUnknown(cursor)) return undefined;

  const { file } = cursor;
  const facts = file?.versions?.[index];
  // Without the description of its parts, a version returns in one piece.
  const parts = cursor.isAfterGap && !isDescribed(facts, cursor.parts) ? [] : cursor.parts;
  if (typeof file?.name !== 'string' || !isDescribed(facts, parts)) throw invalid(`${file?.name}`);
  noteSkipped(cursor, corruption, index);

  reader.cursor = { ...cursorAt(file), begun: index + 1, left: lengthOf(facts) };
  return { file, facts, parts, content: readContent(reader, file, facts) };
}

async function* readContent(reader: Reader, { name }: FileFacts, facts: VersionFacts): AsyncGenerator<Uint8Array> {
  for (;;) {
    const { done, value } = await peek(reader);
    if (reader.current !== facts) throw new Discarded();
    const piece = done === true ? undefined : value;
    if (piece?.type !== 'bytes') return checkContentEnd(reader, name, piece);

    reader.next = undefined;
    reader.cursor.left -= piece.bytes.length;
    if (reader.cursor.left < 0) throw reader.invalid(name);
    if (piece.bytes.length > 0) yield piece.bytes;
  }
}

/** @param following undefined: the backup ends */
function checkContentEnd({ cursor, invalid }: Reader, name: string, following: Piece | undefined): void {
  if (following !== undefined && recordIn(following)?.type === 'discard') throw new Discarded();
  if (cursor.left > 0) throw following?.type === 'gap' ? new Discarded() : invalid(name);
}

/** A gap may have taken the record of the file to which the next pieces belong. */
function isFileUnknown({ file, isAfterGap }: Cursor): boolean {
  return file === undefined && isAfterGap;
}

function cursorAt(file: FileFacts | undefined): Cursor {
  return { file, begun: 0, left: 0, parts: [], isAfterGap: false };
}

function lengthOf({ deleted, bytes }: VersionFacts): number {
  return deleted === true ? 0 : bytes;
}

/**
 * Invariant: content never returns under another file's name. Example: a gap has taken the end of `a` and the record of `b`. The
 * next `version` belongs to `b`. So a file continues only after a gap that is no longer than the rest of its content.
 */
function passGap(cursor: Cursor, corruption: Corruption, { at, lostBytes }: Extract<Piece, { type: 'gap' }>): void {
  const { file, begun, left, isAfterGap } = cursor;
  if (isFileUnknown(cursor)) return;
  const cut = left > 0 && !isAfterGap ? file?.versions[begun - 1] : undefined;
  if (file !== undefined && cut !== undefined) corruption.versions.push({ name: file.name, version: cut.version });
  cursor.gapAt = at;

  Object.assign(cursor, { left: left - lostBytes, parts: [], isAfterGap: true });
  const rest = file?.versions.slice(begun).reduce((sum, facts) => sum + lengthOf(facts), left);
  if (rest !== undefined && lostBytes <= rest) return;

  noteSkipped(cursor, corruption);
  corruption.gaps.push({ at, ...(file && { after: file.name }) });
  cursor.file = undefined;
}

/**
 * Ends the file if its lengths do not add up at the first version or file after a gap. A version that the backup could not read
 * is shorter than its facts say, so the gap may have reached other files. @param end the index of that version
 */
function checkGap(cursor: Cursor, corruption: Corruption, end = Infinity): void {
  const { file, begun, left, gapAt: at } = cursor;
  if (file === undefined || at === undefined) return;
  const rest = file.versions.slice(begun, end).reduce((sum, facts) => sum + lengthOf(facts), left);
  if (rest > 0 || end < begun) passGap(cursor, corruption, { type: 'gap', at, lostBytes: Infinity });
}

/** Names the versions before the index `end` that have begun in a gap. */
function noteSkipped({ file, begun, isAfterGap }: Cursor, corruption: Corruption, end?: number): void {
  if (file === undefined || !isAfterGap) return;
  for (const { version } of file.versions.slice(begun, end)) corruption.versions.push({ name: file.name, version });
}

function recordIn(piece: Piece): StoreRecord | undefined {
  return piece.type === 'facts' && isRecord(piece.facts) ? (piece.facts as unknown as StoreRecord) : undefined;
}

function isDescribed(facts: VersionFacts | undefined, parts: readonly PartFacts[]): facts is VersionFacts {
  const hasLength = (one: VersionFacts | PartFacts | undefined): boolean =>
    typeof one?.sha256 === 'string' && Number.isSafeInteger(one.bytes) && one.bytes >= 0;
  if (!hasLength(facts) || !parts.every(hasLength)) return false;
  return parts.length === 0 || parts.reduce((sum, { bytes }) => sum + bytes, 0) === facts?.bytes;
}

/** Cuts the content of a version into its parts. Read each to its end before you ask for the next one. @throws Discarded */
export async function* contentOfParts<Part extends Pick<PartFacts, 'bytes'>>({
  parts,
  content,
}: Pick<SavedVersion, 'content'> & { readonly parts: readonly Part[] }) {
  const pieces = Symbol.asyncIterator in content ? content[Symbol.asyncIterator]() : content[Symbol.iterator]();
  let rest: Uint8Array = new Uint8Array(0);

  async function* take(bytes: number): AsyncGenerator<Uint8Array> {
    for (let left = bytes; left > 0;) {
      if (rest.length === 0) rest = (await pieces.next()).value as Uint8Array;
      const piece = rest.subarray(0, left);
      rest = rest.subarray(piece.length);
      left -= piece.length;
      yield piece;
    }
  }

  for (const part of parts) yield { part, content: take(part.bytes) };
  await pieces.next(); // a `discard` can follow the last byte
}
