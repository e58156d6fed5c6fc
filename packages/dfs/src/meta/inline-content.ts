// Holds the content of small files that were put "inline", which means inside the log entry.
//
// Such a put commits before any file server has written the content. The servers that the entry names (the "holders")
// write it after they apply the entry, and confirm that with `add-holders`. Until then the log may have the only copy,
// so every node keeps the content here and includes it in its snapshots.
import type { BlobId, ServerId } from '../model.ts';
import { writeQuorumOf, type BlobRecord } from './records.ts';

/** The size of the largest file whose content can be included in a metadata request, reply or log entry. */
export const inlineBytesMax = 16_384;

/** The estimated memory that each file needs here in addition to its content. */
const overheadBytes = 512;

interface Waiting {
  readonly content: Uint8Array;
  /** The holders that have confirmed that the content is on their disk. */
  readonly storedBy: Set<ServerId>;
}

/** The inline content that is still waiting to be written to disk, by blob id. */
export class InlineContent {
  readonly #waiting = new Map<BlobId, Waiting>();
  /** The estimated memory of all waiting content. While it is too high, the leader accepts no more inline puts. */
  bytes = 0;

  get size(): number {
    return this.#waiting.size;
  }

  get(blob: BlobId): Uint8Array | undefined {
    return this.#waiting.get(blob)?.content;
  }

  /** Keeps `content` without copying it, so the caller must not modify it afterwards. */
  add(blob: BlobId, content: Uint8Array, storedBy: readonly ServerId[] = []): void {
    this.#waiting.set(blob, { content, storedBy: new Set(storedBy) });
    this.bytes += content.length + overheadBytes;
  }

  delete(blob: BlobId): void {
    const waiting = this.#waiting.get(blob);
    if (waiting === undefined) return;
    this.bytes -= waiting.content.length + overheadBytes;
    this.#waiting.delete(blob);
  }

  /** Whether a holder has the blob on disk. This is true for every blob that is not waiting here. */
  isStoredBy(blob: BlobId, node: ServerId): boolean {
    return this.#waiting.get(blob)?.storedBy.has(node) ?? true;
  }

  /** Records that the server has written the blob to disk. */
  stored(blob: BlobId, node: ServerId): void {
    this.#waiting.get(blob)?.storedBy.add(node);
  }

  /** Records that the server is no longer a holder of the blob. */
  lost(blob: BlobId, node: ServerId): void {
    this.#waiting.get(blob)?.storedBy.delete(node);
  }

  /** Records that the server is no longer a holder of any blob. */
  lostAll(node: ServerId): void {
    for (const { storedBy } of this.#waiting.values()) storedBy.delete(node);
  }

  /**
   * Releases the content once all holders have it on disk, provided that they are a majority of the replication factor.
   * Call this whenever a blob's holders, confirmations or replication factor change.
   */
  settle({ blob, holders, replicas }: Pick<BlobRecord, 'blob' | 'holders' | 'replicas'>): void {
    const waiting = this.#waiting.get(blob);
    if (waiting === undefined || holders.length < writeQuorumOf(replicas)) return;
    if (holders.every((holder) => waiting.storedBy.has(holder))) this.delete(blob);
  }

  *entries(): Generator<{ readonly blob: BlobId } & Waiting> {
    for (const [blob, waiting] of this.#waiting) yield { blob, ...waiting };
  }
}
