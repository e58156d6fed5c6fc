// Streams a backup to an HTTP client. The input is an `Instant` (instant.ts), a view of the store at one point in time.
// The format is described in backup-format.ts in @grp/dfs, where "facts" are the JSON descriptions of the store, its
// files and their versions.
//
// `readEntries` lists the versions, `readContent` fetches their content (the "blobs") from the file servers, and
// `Output` encodes the stream and applies backpressure. Small versions are prefetched, so that the backup does not wait
// for one round trip per file.
//
// A version from an S3 multipart upload has its content in "parts", each with a separate blob.
import { once } from 'node:events';
import type { Writable } from 'node:stream';
import { setImmediate as turn } from 'node:timers/promises';
import { GrpError, type Clock } from '@grp/core';
import { defined, sleep, settlesWithin } from '@grp/core/internal';
import {
  dfsError,
  backupPartBytesMax,
  recordsBefore,
  type BlobRecord,
  type FileFacts,
  type PartFacts,
  type StoreFacts,
  type StoreRecord,
  type VersionFacts,
} from '@grp/dfs/internal';
import { BackupEncoder } from '@grp/dfs/internal/node';
import { readCurrent } from '../asked.ts';
import type { DfsPart } from '../dfs-part.ts';
import { bucketNameOf, factsWithParts, hasContent } from '../version-facts.ts';
import { heldContent, type Instant } from './instant.ts';

/** Up to `aheadMax` versions of at most `aheadBytesMax` each are prefetched, which takes up to 16 MiB. */
const aheadMax = 64;
const aheadBytesMax = 262_144;
/** Small pieces are batched into writes of about this size. */
const gatheredBytes = 262_144;
/** The interval of the keepalives, which stop the client from timing out while this node waits for content. */
const aliveMs = 500;
/** The most bytes that the versions in one `file` record may take. The rest is reserved for the file's name. */
const recordBytesMax = backupPartBytesMax - 16_384;
/** Errors which mean that one version's content is lost. The backup records the loss and continues. */
const lossCodes: readonly string[] = ['DFS_NOT_FOUND', 'DFS_UNREADABLE', 'DFS_CORRUPT'];

/** The context of one running backup. */
interface Saving {
  /** This node's components of the file store. It has nothing to do with the parts of a version. */
  readonly part: DfsPart;
  readonly instant: Instant;
  readonly clock: Clock;
  /** Aborts when the response has ended. */
  readonly signal: AbortSignal;
  /** How long the client may stop reading before the backup fails. */
  readonly stallMs: number;
}

/** One version to write to the backup. */
interface Entry {
  readonly file: FileFacts;
  /** The version's index in `file.versions`. */
  readonly index: number;
  readonly facts: VersionFacts;
  /** The parts of a version from an S3 multipart upload. Empty for other versions, or if a part is missing. */
  readonly parts: readonly PartFacts[];
  /** The blobs that make up the version's content, in order. */
  readonly blobs: readonly BlobRecord[];
}

/**
 * Writes the whole backup to `target`. A version whose content is lost is recorded as `missing`. Any other error is
 * thrown before the end marker is written, so that readers can tell that the backup is incomplete.
 */
export async function writeBackup(saving: Saving, target: Writable): Promise<void> {
  const { instant, signal } = saving;
  const output = new Output(target, saving);
  // `keysFirst` tells a restore that the S3 access keys come before all other files.
  output.record({ ...instant.facts, keysFirst: true });

  /** The queued writes, one for each version, in the order of the backup. */
  const pendingWrites: (() => Promise<void>)[] = [];
  for await (const entry of readEntries(instant)) {
    signal.throwIfAborted();
    const content =
      entry.facts.bytes <= aheadBytesMax ? prefetch(readContent(saving, entry)) : readContent(saving, entry);
    pendingWrites.push(() => writeVersion(saving, output, entry, content));
    if (pendingWrites.length >= aheadMax) await pendingWrites.shift()?.();
  }
  for (const write of pendingWrites) await write();

  output.end();
}

/**
 * Yields an entry for each version of each file. If a file's versions do not fit into one `file` record, they are split
 * over several, and all but the first are marked with `continues`.
 */
async function* readEntries({ files, buckets, readParts }: Instant): AsyncGenerator<Entry> {
  let previousName: string | undefined;
  for (const { name, keep, versions } of files) {
    const bucket = buckets.get(bucketNameOf(name));

    // Describe each version, and group the versions by the `file` record that will list them.
    const records: Omit<Entry, 'file' | 'index'>[][] = [];
    let bytesLeft = 0;
    for (const version of versions) {
      const partBlobs = await readParts(version);
      const facts = factsWithParts(version, bucket, partBlobs);
      const hasAllParts = lengthOf(partBlobs) === facts.bytes;
      const parts = (hasAllParts ? partBlobs : []).map(({ name: fullName, bytes, sha256, attributes }) => {
        return { name: fullName.slice(version.parts?.prefix.length), bytes, sha256, ...defined({ attributes }) };
      });
      const blobs = hasContent(version) && version.parts === undefined ? [version] : partBlobs;

      // The extra byte is for the comma in the JSON array.
      const size = Buffer.byteLength(JSON.stringify(facts)) + 1;
      if (size > bytesLeft) {
        records.push([]);
        bytesLeft = recordBytesMax;
      }
      bytesLeft -= size;
      records.at(-1)?.push({ facts, parts, blobs });
    }

    for (const entries of records) {
      const listed = entries.map(({ facts }) => facts);
      const file = {
        type: 'file',
        name,
        keep,
        versions: listed,
        ...(name === previousName && { continues: true }),
      } as const;
      previousName = name;
      for (const [index, entry] of entries.entries()) yield { ...entry, file, index };
    }
  }
}

function lengthOf(blobs: readonly BlobRecord[]): number {
  return blobs.reduce((sum, { bytes }) => sum + bytes, 0);
}

/** Yields a version's content, blob by blob. Fails if the blobs do not add up to the version's size. */
async function* readContent(
  { part, instant, signal }: Saving,
  { file, facts, blobs }: Entry,
): AsyncGenerator<Uint8Array> {
  if (lengthOf(blobs) !== facts.bytes) {
    const context = { name: file.name, version: facts.version, problem: 'some of its parts were deleted' };
    throw dfsError('DFS_UNREADABLE', { context });
  }
  for (const blob of blobs) yield* heldContent(part, instant, blob, signal);
}

/** Starts reading the content into memory immediately. An error is thrown only when the result is iterated. */
function prefetch(content: AsyncIterable<Uint8Array>): AsyncIterable<Uint8Array> {
  const pieces: Uint8Array[] = [];
  const reading = (async () => {
    for await (const piece of content) pieces.push(piece);
  })();
  reading.catch(() => {});
  return piecesAfter(reading, pieces);
}

async function* piecesAfter(reading: Promise<void>, pieces: readonly Uint8Array[]): AsyncGenerator<Uint8Array> {
  await reading;
  yield* pieces;
}

/**
 * Writes a version's records and content, preceded by the `file` record if it is the first version listed there. If the
 * content turns out to be lost, `discard` tells readers to drop what was written of it, and `missing` says why.
 */
async function writeVersion(
  { part, clock }: Saving,
  output: Output,
  { file, index, facts, parts }: Entry,
  content: AsyncIterable<Uint8Array>,
): Promise<void> {
  if (index === 0) output.record(file);
  for (const record of recordsBefore(index, parts)) output.record(record);

  try {
    for await (const piece of content) {
      output.content(piece);
      await output.room();
    }
  } catch (cause) {
    if (!(cause instanceof GrpError) || !lossCodes.includes(cause.code)) throw cause;
    // The content may only seem lost because this node is cut off from the others. In that case, this read throws and
    // fails the backup, so that it can be made through another node.
    await readCurrent(part.group, clock, () => undefined);
    const isDeleted = cause.code === 'DFS_NOT_FOUND';
    const problem = isDeleted ? 'It was deleted during the backup, and no running server has kept it.' : cause.message;
    output.record({ type: 'discard' });
    output.record({ type: 'missing', name: file.name, version: facts.version, problem });
  }
  await output.room();
}

/** Encodes a backup and writes it to a stream, with batching, backpressure and keepalives. */
class Output {
  readonly #target: Writable;
  readonly #saving: Saving;
  readonly #encoder = new BackupEncoder();
  /** Small pieces that are waiting to be written together. */
  #gathered = [this.#encoder.begin()];
  /** The bytes added since `room` last flushed and checked for backpressure. */
  #bytes = 0;

  constructor(target: Writable, saving: Saving) {
    this.#target = target;
    this.#saving = saving;
    void this.#keepAlive();
  }

  record(record: StoreFacts | StoreRecord): void {
    this.#add(this.#encoder.facts(record));
  }

  /** Adds content in chunks of at most `backupPartBytesMax`, each preceded by its header. */
  content(bytes: Uint8Array): void {
    for (let from = 0; from < bytes.length; from += backupPartBytesMax) {
      const piece = bytes.subarray(from, from + backupPartBytesMax);
      this.#add(this.#encoder.headOf(piece));
      this.#add(piece);
    }
  }

  /** Applies backpressure: resolves when more may be added. Throws if the client has stalled or disconnected. */
  async room(): Promise<void> {
    const { clock, signal, stallMs } = this.#saving;
    if (this.#bytes < gatheredBytes) return;
    this.#bytes = 0;
    this.#flush();

    // Yield to the event loop, or a fast client would keep the node from doing anything else.
    await turn();
    if (this.#target.writableNeedDrain) {
      const drained = once(this.#target, 'drain', { signal }).catch(() => {});
      if (!(await settlesWithin(clock, drained, { ms: stallMs }))) {
        throw new Error(`the client has read nothing for ${stallMs} ms`);
      }
    }
    signal.throwIfAborted();
  }

  end(): void {
    this.#add(this.#encoder.end());
    this.#flush();
    this.#target.end();
  }

  #add(bytes: Uint8Array): void {
    this.#bytes += bytes.length;
    if (bytes.length < gatheredBytes) {
      this.#gathered.push(bytes);
      return;
    }
    this.#flush();
    this.#target.write(bytes);
  }

  #flush(): void {
    if (this.#gathered.length > 0) this.#target.write(Buffer.concat(this.#gathered));
    this.#gathered = [];
  }

  /**
   * Sends an empty chunk of content every `aliveMs`, unless output is still waiting for the client. The format allows
   * such a chunk anywhere after the first record.
   */
  async #keepAlive(): Promise<void> {
    const { clock, signal } = this.#saving;
    for (;;) {
      await sleep(clock, aliveMs, signal);
      if (signal.aborted || !this.#target.writable) return;
      if (this.#target.writableLength > 0) continue;
      this.#add(this.#encoder.headOf(new Uint8Array(0)));
      this.#flush();
    }
  }
}
