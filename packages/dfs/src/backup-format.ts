// The records in a backup of a file store, and the code that reads them. A restore sends versions to a node in the same
// format. @grp/dfs-server and the CLI write the records, and @grp/storage does the framing and the checksums.
//
// A file has a list of versions. A large version may be stored in "parts", as after an S3 multipart upload. In a
// backup, the content of such a version is the content of its parts, one after the other.
//
// A backup is a stream of "pieces": JSON records, which are also called "facts", and chunks of content. The first
// record is a `StoreFacts`. Each file then looks like this:
//
//   file              its name, and a list that describes its versions
//   for each version:
//     parts ...       only if the version was stored in parts
//     version         the version's index in that list
//     content ...
//     discard         only if the store could not read all of the content
//     missing         follows `discard`, and gives the reason
//
// A damaged backup can still be read. The decoder then yields a "gap" in place of the pieces that it had to skip.
// Content does not name its file, so the hard part is to decide whether the pieces after a gap still belong to the file
// before it. See `passGap` and `checkGap`.
import { isRecord } from '@grp/core/internal';

/** The first record of a backup. It describes the whole store. */
export interface StoreFacts {
  readonly kind: 'dfs';
  readonly files: number;
  readonly bytes: number;
  /** When the backup was taken, in ISO 8601. */
  readonly at: string;
  /** The position of the metadata log when the backup was taken. Not every stored backup has it. */
  readonly position?: number;
  /** The metadata's Raft group and its ancestors, as in the backup of any other group. Older backups lack it. */
  readonly ancestry?: readonly string[];
  /** True if the S3 access keys come before all other files. Otherwise, they may be anywhere. */
  readonly keysFirst?: boolean;
}

/** Describes one version of a file. */
export interface VersionFacts {
  readonly version: number;
  readonly bytes: number;
  readonly sha256: string;
  /** How many replicas the version should have. */
  readonly replicas: number;
  readonly at: string | null;
  /** True for a deletion marker, which has no content. */
  readonly deleted?: boolean;
  readonly author?: string;
  /** Text that a client keeps with the version, such as a content type. */
  readonly attributes?: string;
  /** The version id under which S3 clients know this version. */
  readonly id?: string;
  /** True if the version was stored in parts. `sha256` is then not the hash of its content. */
  readonly parts?: boolean;
  /**
   * The lengths of the parts, run-length encoded. If the version is restored in one piece, they let S3 clients still
   * see the original parts.
   */
  readonly partBytes?: readonly (readonly [bytes: number, count: number])[];
}

/** Describes one part of a version. `name` omits the prefix that the names of all the version's parts share. */
export interface PartFacts extends Pick<VersionFacts, 'bytes' | 'sha256' | 'attributes'> {
  readonly name: string;
}

/** A file and its versions, oldest first. */
export interface FileFacts {
  readonly type: 'file';
  readonly name: string;
  /** How many versions the file keeps. */
  readonly keep: number;
  readonly versions: readonly VersionFacts[];
  /** True if this record lists further versions of the previous file, for example because it has very many. */
  readonly continues?: boolean;
  /**
   * Used in a restore: the write succeeds only if this is the file's newest version in the store. 0 means that the file
   * must not exist.
   */
  readonly ifVersion?: number;
}

/** A version whose content the store could not provide. */
export interface MissingVersion {
  readonly name: string;
  readonly version: number;
  readonly problem: string;
}

/**
 * The records after the first one, in the order that the overview shows. `discard` means that the content before it is
 * incomplete. Readers skip records of unknown types.
 */
export type StoreRecord =
  | FileFacts
  | { readonly type: 'parts'; readonly parts: readonly PartFacts[] }
  | { readonly type: 'version'; readonly index: number }
  | { readonly type: 'discard' }
  | ({ readonly type: 'missing' } & MissingVersion);

/** What the target store already contains. A restore compares this with its backup. */
export interface RestoreLookup {
  /**
   * For each requested name, its versions, oldest first. `attributes` is included only for buckets, and the file's
   * `keep` only with the newest version.
   */
  readonly files: readonly (readonly (Omit<VersionFacts, 'replicas'> & { readonly keep?: number })[])[];
  /** If false, the store has never had an S3 access key, so none of the backup's keys can have been revoked in it. */
  readonly hadKeys: boolean;
}

/** One version, as `savedVersions` yields it. */
export interface SavedVersion {
  readonly file: FileFacts;
  readonly facts: VersionFacts;
  /** Empty if the version has no parts, or if the backup does not describe them. */
  readonly parts: readonly PartFacts[];
  /**
   * The content. It can be read only until the caller asks for the next version.
   * @throws Discarded
   */
  readonly content: AsyncIterable<Uint8Array> | Iterable<Uint8Array>;
}

/** Thrown while reading a version whose content is incomplete in the backup. */
export class Discarded extends Error {}

/** This many parts fit into one record even if each has attributes of the maximum length. */
const partsPerRecord = 10;
/** The most parts that a reader accepts for one version. It is ten times what S3 allows. */
const partsMax = 100_000;

/**
 * Yields the records that a writer must put before the content of a version.
 * @param index the version's index in the `file` record
 */
export function* recordsBefore(index: number, parts: readonly PartFacts[]): Generator<StoreRecord> {
  for (let from = 0; from < parts.length; from += partsPerRecord) {
    yield { type: 'parts', parts: parts.slice(from, from + partsPerRecord) };
  }
  yield { type: 'version', index };
}

/**
 * What the decoder yields: a record, a chunk of content, or a gap. A gap begins at the offset `at` in the backup. Its
 * `lostBytes` includes both the content and the records that were lost.
 */
type Piece =
  | { readonly type: 'facts'; readonly facts: unknown }
  | { readonly type: 'bytes'; readonly bytes: Uint8Array }
  | { readonly type: 'gap'; readonly at: number; readonly lostBytes: number };

/** What was lost in the gaps of a damaged backup. */
export interface Corruption {
  /** The lost versions whose names are known. */
  readonly versions: { readonly name: string; readonly version: number }[];
  /**
   * The gaps that may have swallowed whole files, including their names. `at` is the gap's offset. `after` names the
   * file that precedes the gap, and `before` the file that follows it.
   */
  readonly gaps: { readonly at: number; readonly after?: string; before?: string }[];
}

/** The options of `savedVersions`. */
interface Reading {
  /** Called for each version that the store could not read when the backup was made. */
  readonly onMissing?: (missing: MissingVersion) => void;
  /** Called for each `file` record, before its versions are yielded. */
  readonly onFile?: (file: FileFacts) => void;
  /** The reader adds each loss to this object as it finds it. */
  readonly corruption?: Corruption;
  /** Creates the error to throw for a file whose records are invalid or do not match its content. */
  readonly invalid: (name: string) => Error;
}

/** Where a reader is in a backup. */
interface Cursor {
  /** The current file. Undefined before the first file, and after a gap in which the file may have ended. */
  file: FileFacts | undefined;
  /** How many of the file's versions have begun, which is also the index of the next one. */
  begun: number;
  /** How many bytes of the current version's content are still to come. After a gap, this can be negative. */
  left: number;
  /** The parts that have been announced for the next version. */
  parts: PartFacts[];
  /** From a gap until the next file or version begins, this is the gap's offset in the backup. */
  gapAt: number | undefined;
}

/** The state of `savedVersions`, which it shares with the content of each version. */
interface Reader extends Required<Reading> {
  readonly pieces: AsyncIterator<Piece>;
  /** The piece that `peek` has fetched. Whoever consumes the piece resets this to undefined. */
  next: Promise<IteratorResult<Piece>> | undefined;
  /** The version that was yielded last. Only its content may be read. */
  current: VersionFacts | undefined;
  cursor: Cursor;
}

/**
 * Yields the versions in the decoded pieces of a backup. Reading a version's content gives exactly the number of bytes
 * that its facts state, or throws.
 *
 * The caller need not read the content to its end. This loop and `readContent` share one iterator, and each piece is
 * consumed once: `readContent` consumes only chunks of content, and this loop consumes everything else. If the caller
 * stops halfway, the loop skips and counts the remaining chunks, so the next version is the same as after a full read.
 */
export async function* savedVersions(
  pieces: AsyncIterator<Piece>,
  { onMissing = () => {}, onFile = () => {}, corruption = { versions: [], gaps: [] }, invalid }: Reading,
): AsyncGenerator<SavedVersion> {
  const reader: Reader = {
    pieces,
    onMissing,
    onFile,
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

/**
 * Like `savedVersions`, but also yields the versions that a `file` record lists and a gap has swallowed. Reading their
 * content throws `Discarded`.
 */
export async function* listedVersions(
  pieces: AsyncIterator<Piece>,
  reading: Omit<Reading, 'onFile'>,
): AsyncGenerator<SavedVersion> {
  /** The listed versions that have not been yielded yet, in the order of the backup. */
  const listed: Pick<SavedVersion, 'file' | 'facts'>[] = [];
  const onFile = (file: FileFacts): void => void listed.push(...file.versions.map((facts) => ({ file, facts })));
  const content = { [Symbol.asyncIterator]: () => ({ next: () => Promise.reject(new Discarded()) }) };
  function* swallowedBefore(facts: VersionFacts | undefined): Generator<SavedVersion> {
    for (let one = listed.shift(); one !== undefined && one.facts !== facts; one = listed.shift()) {
      yield { ...one, parts: [], content };
    }
  }

  for await (const saved of savedVersions(pieces, { ...reading, onFile })) {
    yield* swallowedBefore(saved.facts);
    yield saved;
  }
  yield* swallowedBefore(undefined);
}

/** Returns the next piece without consuming it. */
function peek(reader: Reader): Promise<IteratorResult<Piece>> {
  reader.next ??= reader.pieces.next();
  return reader.next;
}

/** Advances the cursor over one piece. If the piece begins a version, returns that version. */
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
      // No more content follows for this version. After a gap, however, the record may belong to another file.
      if (cursor.gapAt === undefined) cursor.left = 0;
      break;
    case 'missing':
      reader.onMissing(record);
      break;
    default: // The piece is not a record, or is a record from a newer release.
  }
  return undefined;
}

/** Records what a gap has swallowed at the end of the current file. Does nothing unless the cursor is after a gap. */
function endFile({ cursor, corruption }: Reader): void {
  checkGap(cursor, corruption);
  noteSkipped(cursor, corruption);
}

function beginFile(reader: Reader, file: FileFacts): void {
  // If this is the first file after a gap, complete the description of that gap.
  const gap = reader.corruption.gaps.at(-1);
  if (gap !== undefined) gap.before ??= file.name;
  reader.cursor = cursorAt(file);
  reader.onFile(file);
}

function addParts({ cursor, invalid }: Reader, parts: readonly PartFacts[]): void {
  if (isFileUnknown(cursor)) return;
  if (!Array.isArray(parts) || cursor.parts.length + parts.length > partsMax) throw invalid(`${cursor.file?.name}`);
  cursor.parts.push(...(parts as PartFacts[]));
}

/** Handles a `version` record. Returns undefined if a gap has made it uncertain to which file the version belongs. */
function beginVersion(reader: Reader, index: number): SavedVersion | undefined {
  const { cursor, corruption, invalid } = reader;
  checkGap(cursor, corruption, index);
  if (isFileUnknown(cursor)) return undefined;

  const { file } = cursor;
  const facts = file?.versions?.[index];
  // A gap may have swallowed some of the `parts` records. The version is then yielded as if it had no parts.
  const parts = cursor.gapAt !== undefined && !isDescribed(facts, cursor.parts) ? [] : cursor.parts;
  if (typeof file?.name !== 'string' || !isDescribed(facts, parts)) throw invalid(`${file?.name}`);
  noteSkipped(cursor, corruption, index);

  reader.cursor = { ...cursorAt(file), begun: index + 1, left: lengthOf(facts) };
  return { file, facts, parts, content: readContent(reader, file, facts) };
}

/** Yields the chunks of the current version, and leaves the first piece after them for `savedVersions`. */
async function* readContent(reader: Reader, { name }: FileFacts, facts: VersionFacts): AsyncGenerator<Uint8Array> {
  for (;;) {
    const { done, value } = await peek(reader);
    // The caller has already moved on to another version.
    if (reader.current !== facts) throw new Discarded();
    const piece = done === true ? undefined : value;
    if (piece?.type !== 'bytes') return checkContentEnd(reader, name, piece);

    reader.next = undefined;
    reader.cursor.left -= piece.bytes.length;
    if (reader.cursor.left < 0) throw reader.invalid(name);
    if (piece.bytes.length > 0) yield piece.bytes;
  }
}

/**
 * Throws if the content that has just ended is incomplete.
 * @param following the piece after the content, or undefined at the end of the backup
 */
function checkContentEnd({ cursor, invalid }: Reader, name: string, following: Piece | undefined): void {
  if (following !== undefined && recordIn(following)?.type === 'discard') throw new Discarded();
  if (cursor.left > 0) throw following?.type === 'gap' ? new Discarded() : invalid(name);
}

/** Whether a gap may have swallowed the `file` record to which the next pieces belong. Such pieces are skipped. */
function isFileUnknown({ file, gapAt }: Cursor): boolean {
  return file === undefined && gapAt !== undefined;
}

function cursorAt(file: FileFacts | undefined): Cursor {
  return { file, begun: 0, left: 0, parts: [], gapAt: undefined };
}

function lengthOf({ deleted, bytes }: VersionFacts): number {
  return deleted === true ? 0 : bytes;
}

function lengthOfAll(versions: readonly VersionFacts[]): number {
  return versions.reduce((sum, facts) => sum + lengthOf(facts), 0);
}

/**
 * Advances the cursor over a gap, records the losses, and decides whether the current file continues.
 *
 * Content must never be restored under another file's name. Suppose that a gap swallows the end of file `a` and the
 * `file` record of `b`. The next `version` record belongs to `b`, but nothing in it says so. The current file therefore
 * continues only if the gap is no longer than the content that remains in all its versions.
 */
function passGap(cursor: Cursor, corruption: Corruption, { at, lostBytes }: Extract<Piece, { type: 'gap' }>): void {
  const { file, begun, left, gapAt } = cursor;
  if (isFileUnknown(cursor)) return;
  // The version whose content the gap interrupts. If there was a gap before, that one has already recorded the loss.
  const interrupted = left > 0 && gapAt === undefined ? file?.versions[begun - 1] : undefined;
  if (file !== undefined && interrupted !== undefined) {
    corruption.versions.push({ name: file.name, version: interrupted.version });
  }

  cursor.gapAt = at;
  cursor.left -= lostBytes;
  cursor.parts = [];
  const fitsIntoFile = file !== undefined && lostBytes <= left + lengthOfAll(file.versions.slice(begun));
  if (!fitsIntoFile) endFileInGap(cursor, corruption, at);
}

/** Gives up the rest of the current file, because the gap at the offset `at` may reach into another file. */
function endFileInGap(cursor: Cursor, corruption: Corruption, at: number): void {
  noteSkipped(cursor, corruption);
  corruption.gaps.push({ at, ...(cursor.file && { after: cursor.file.name }) });
  cursor.file = undefined;
}

/**
 * Verifies `passGap`'s decision to continue the file, when the first version or file after the gap begins.
 *
 * That decision relied on the lengths in the `file` record. But a version that the store could not read is shorter in
 * the backup than its facts say. If it is listed with 1,000 bytes and the backup has only 100, a gap of 500 bytes seems
 * to fit into it, but may have reached another file. So if bytes are unaccounted for, or the index of the version goes
 * backwards, this function ends the file.
 * @param end the index of the version that begins. Omit it at the end of a file.
 */
function checkGap(cursor: Cursor, corruption: Corruption, end = Infinity): void {
  const { file, begun, left, gapAt } = cursor;
  if (file === undefined || gapAt === undefined) return;
  const unaccountedBytes = left + lengthOfAll(file.versions.slice(begun, end));
  if (unaccountedBytes > 0 || end < begun) endFileInGap(cursor, corruption, gapAt);
}

/**
 * Records as lost the versions whose `version` record was in a gap: those not yet begun, up to the index `end`
 * (exclusive).
 */
function noteSkipped({ file, begun, gapAt }: Cursor, corruption: Corruption, end?: number): void {
  if (file === undefined || gapAt === undefined) return;
  for (const { version } of file.versions.slice(begun, end)) corruption.versions.push({ name: file.name, version });
}

function recordIn(piece: Piece): StoreRecord | undefined {
  return piece.type === 'facts' && isRecord(piece.facts) ? (piece.facts as unknown as StoreRecord) : undefined;
}

/** Whether the version and its parts each have a hash and a valid length, and the parts add up to the version. */
function isDescribed(facts: VersionFacts | undefined, parts: readonly PartFacts[]): facts is VersionFacts {
  const hasLength = (one: VersionFacts | PartFacts | undefined): boolean =>
    typeof one?.sha256 === 'string' && Number.isSafeInteger(one.bytes) && one.bytes >= 0;
  if (!hasLength(facts) || !parts.every(hasLength)) return false;
  return parts.length === 0 || parts.reduce((sum, { bytes }) => sum + bytes, 0) === facts?.bytes;
}

/**
 * Splits the content of a version into its parts. Read each part to its end before you ask for the next one.
 * @throws Discarded
 */
export async function* contentOfParts<Part extends Pick<PartFacts, 'bytes'>>({
  parts,
  content,
}: Pick<SavedVersion, 'content'> & { readonly parts: readonly Part[] }) {
  const chunks = Symbol.asyncIterator in content ? content[Symbol.asyncIterator]() : content[Symbol.iterator]();
  let unread: Uint8Array = new Uint8Array(0);

  async function* take(bytes: number): AsyncGenerator<Uint8Array> {
    for (let left = bytes; left > 0;) {
      if (unread.length === 0) unread = (await chunks.next()).value as Uint8Array;
      const chunk = unread.subarray(0, left);
      unread = unread.subarray(chunk.length);
      left -= chunk.length;
      yield chunk;
    }
  }

  for (const part of parts) yield { part, content: take(part.bytes) };
  // Read past the last byte, so that a `discard` record after it still throws.
  await chunks.next();
}
