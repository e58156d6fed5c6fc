// Writes a snapshot as a backup, and reads backups. It loads no protocol, because commands check backups with it.
import { crc32 } from 'node:zlib';
import { checkValue, guarded, is, warn } from '@grp/core/edge';
import { BackupDecoder, BackupEncoder, type BackupPart } from '../backup-file.ts';
import type { SnapshotReader } from '../snapshots.ts';

/** The facts at the start of a backup of a raft group. */
export interface RaftBackupFacts {
  readonly kind: 'raft';
  readonly group: string;
  /** The last entry in the backup, and its term. */
  readonly index: number;
  readonly term: number;
  /** The size of the content. */
  readonly bytes: number;
  /** When it was taken, ISO 8601. */
  readonly at: string;
  /** The server that wrote it. */
  readonly server: string;
  /** The limits of the state that are no defaults. Those in the content, if it has any, count instead. */
  readonly firstLimits?: object;
}

/** An encoder with the CRC-32 of zlib, for much content. */
export class NativeBackupEncoder extends BackupEncoder {
  protected static override readonly crc = crc32;
}

class NativeBackupDecoder extends BackupDecoder {
  protected static override readonly crc = crc32;
}

/** Checks a whole backup, but returns only its facts. */
export class BackupFactsDecoder extends NativeBackupDecoder {
  protected static override readonly skipsContent = true;
}

const readBytes = 262_144;

const chunksCheck = is.such(
  'a stream or a list of bytes',
  (chunks) => Symbol.asyncIterator in Object(chunks) || Symbol.iterator in Object(chunks),
);

function createDecoder(call: string, chunks: unknown, file: string): BackupDecoder {
  checkValue(call, 'chunks', chunks, chunksCheck);
  checkValue(call, 'file', file ?? '', is.either(is.string, is.objectWith('toJSON')));
  return new NativeBackupDecoder(file);
}

/** Nobody waits for the promise of a callback, so its rejection becomes a warning. */
function watchResult(what: string, result: unknown): void {
  guarded(warn, what, () => result)();
}

/**
 * Returns the bytes of a backup, read piece by piece from a snapshot. Closes the snapshot.
 * @param ending returns what follows the content. `size` is the number of bytes before it
 */
export async function* raftBackup(
  origin: {
    readonly name: string;
    readonly nodeName: string;
    readonly at?: string;
    readonly firstLimits?: { own(): object } | undefined;
  },
  snapshot: SnapshotReader,
  ending: (encoder: BackupEncoder, size: number) => Iterable<Uint8Array> = (encoder) => [encoder.end()],
): AsyncGenerator<Uint8Array> {
  const { name: group, nodeName: server, at = new Date().toISOString() } = origin;
  const { index, term, sizeBytes: bytes } = snapshot.info;
  const firstLimits = origin.firstLimits?.own() ?? {};
  const unusual = Object.keys(firstLimits).length > 0 && { firstLimits };
  const facts: RaftBackupFacts = { kind: 'raft', group, index, term, bytes, at, server, ...unusual };
  const encoder = new BackupEncoder();
  const parts = [encoder.begin(), encoder.facts(facts)];
  let size = 0;
  try {
    for (let offset = 0; ;) {
      for (const part of parts) size += part.length;
      yield* parts.splice(0);
      if (offset >= bytes) break;
      const content = await snapshot.read(offset, readBytes);
      parts.push(encoder.headOf(content), content);
      offset += content.length;
    }
    yield* ending(encoder, size);
  } finally {
    snapshot.close();
  }
}

/**
 * The parts of a backup, each checked; the last one comes only if the backup is complete. `file` is its name in errors.
 * @throws GrpError STORAGE_NO_BACKUP, STORAGE_NEWER, STORAGE_BACKUP_INCOMPLETE, STORAGE_BACKUP_DAMAGED
 */
export async function* backupParts(chunks: AsyncIterable<Uint8Array>, file: string): AsyncGenerator<BackupPart> {
  const decoder = createDecoder('backupParts', chunks, file);
  let held: BackupPart | undefined;
  for await (const bytes of chunks) {
    for (const part of decoder.push(bytes)) {
      if (held !== undefined) yield held;
      held = part;
    }
  }
  decoder.finish();
  if (held !== undefined) yield held;
}

/**
 * Passes on the same bytes and checks them. It throws an error at the end if the backup is incomplete.
 * @param onPart receives each part before its bytes are passed on
 * @throws GrpError as `backupParts`
 */
export async function* checkedBackup(
  chunks: AsyncIterable<Uint8Array>,
  file: string,
  onPart: (part: BackupPart) => unknown = () => {},
): AsyncGenerator<Uint8Array> {
  const decoder = createDecoder('checkedBackup', chunks, file);
  checkValue('checkedBackup', 'onPart', onPart, is.function);
  for await (const bytes of chunks) {
    for (const part of decoder.push(bytes)) watchResult('onPart', onPart(part));
    yield bytes;
  }
  decoder.finish();
}

/** The first part of a backup, with its facts. */
export async function firstPart(parts: AsyncGenerator<BackupPart>): Promise<BackupPart | undefined> {
  const { value, done } = await parts.next();
  return done === true ? undefined : value;
}

/** The content after the facts. `onProgress` gets the number of bytes that were passed on. */
export async function* readContent(
  parts: AsyncGenerator<BackupPart>,
  onProgress: (doneBytes: number) => unknown = () => {},
): AsyncGenerator<Uint8Array> {
  let done = 0;
  for await (const part of parts) {
    if (part.type !== 'bytes') continue;
    yield part.bytes;
    watchResult('onProgress', onProgress((done += part.bytes.length)));
  }
}

/** The facts in the first part of a backup; undefined: it is no backup of a raft group. */
export function raftFactsIn(part: BackupPart | undefined): RaftBackupFacts | undefined {
  const facts = (part?.type === 'facts' ? part.facts : undefined) as Partial<RaftBackupFacts> | undefined;
  const { kind, group, index, term, bytes, at, server } = facts ?? {};
  const hasNumbers = [index, term, bytes].every((value) => Number.isSafeInteger(value) && (value as number) >= 0);
  const hasTexts = [group, at, server].every((value) => typeof value === 'string');
  return kind === 'raft' && hasNumbers && hasTexts ? (facts as RaftBackupFacts) : undefined;
}
