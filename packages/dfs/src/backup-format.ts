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
  /** The versions of each name, oldest first. Only buckets have their attributes. */
  readonly files: readonly (readonly Omit<VersionFacts, 'replicas'>[])[];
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
  for (let from = 0; from < parts.length; from += partsPerRecord)
    yield { type: 'parts', parts: parts.slice(from, from + partsPerRecord) };
  yield { type: 'version', index };
}

type Piece =
  | { readonly type: 'facts'; readonly facts: unknown }
  | { readonly type: 'bytes'; readonly bytes: Uint8Array };

interface Reading {
  readonly onMissing?: (missing: MissingVersion) => void;
  /** Returns the error for a file whose records are invalid, or do not fit its content. */
  readonly invalid: (name: string) => Error;
}

/** The versions in the decoded pieces of a backup. Each content has the length that its facts state. */
export async function* savedVersions(
  pieces: AsyncIterator<Piece>,
  { onMissing, invalid }: Reading,
): AsyncGenerator<SavedVersion> {
  // Both loops look at this piece. Whichever uses it up asks for the next one.
  let next: Promise<IteratorResult<Piece>> | undefined;
  let current: VersionFacts | undefined;

  async function* contentOf({ name }: FileFacts, facts: VersionFacts): AsyncGenerator<Uint8Array> {
    for (let left = facts.deleted === true ? 0 : facts.bytes; ;) {
      const { done, value } = await (next ??= pieces.next());
      if (current !== facts || (done !== true && recordIn(value)?.type === 'discard')) throw new Discarded();
      if (done === true || value.type !== 'bytes') {
        if (left > 0) throw invalid(name);
        return;
      }

      next = undefined;
      left -= value.bytes.length;
      if (left < 0) throw invalid(name);
      if (value.bytes.length > 0) yield value.bytes;
    }
  }

  let file: FileFacts | undefined;
  let parts: PartFacts[] = [];
  for (;;) {
    const { done, value } = await (next ??= pieces.next());
    if (done === true) return;
    next = undefined;

    const record = recordIn(value);
    if (record?.type === 'missing') onMissing?.(record);
    else if (record?.type === 'file') file = record;
    else if (record?.type === 'parts') {
      if (!Array.isArray(record.parts) || parts.length + record.parts.length > partsMax) throw invalid(`${file?.name}`);
      parts.push(...(record.parts as PartFacts[]));
    } else if (record?.type === 'version') {
      const facts = file?.versions?.[record.index];
      if (typeof file?.name !== 'string' || !isDescribed(facts, parts)) throw invalid(`${file?.name}`);
      current = facts;
      yield { file, facts, parts, content: contentOf(file, facts) };
      [current, parts] = [undefined, []];
    }
  }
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
export async function* contentOfParts({ parts, content }: SavedVersion) {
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
