import type { BlobId, ServerId } from '../model.ts';
import { writeQuorumOf, type BlobRecord } from './records.ts';

/** Requests, replies and log entries of the metadata can contain files of at most this size. */
export const inlineBytesMax = 16_384;

/** Memory that a file needs besides its content. */
const overheadBytes = 512;

interface Waiting {
  readonly content: Uint8Array;
  /** Holders that have it on disk. */
  readonly storedBy: Set<ServerId>;
}

/**
 * Content from log entries. It is kept here, and in snapshots, until every holder has it on disk, because some replicas
 * exist only in the log before that.
 */
export class InlineContent {
  readonly #waiting = new Map<BlobId, Waiting>();
  /** The memory that it needs. */
  bytes = 0;

  get size(): number {
    return this.#waiting.size;
  }

  get(blob: BlobId): Uint8Array | undefined {
    return this.#waiting.get(blob)?.content;
  }

  /** `content` must not change any more. */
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

  isStoredBy(blob: BlobId, node: ServerId): boolean {
    return this.#waiting.get(blob)?.storedBy.has(node) ?? true;
  }

  stored(blob: BlobId, node: ServerId): void {
    this.#waiting.get(blob)?.storedBy.add(node);
  }

  /** The replica of this server no longer counts. */
  lost(blob: BlobId, node: ServerId): void {
    this.#waiting.get(blob)?.storedBy.delete(node);
  }

  /** No replica of this server counts any more. */
  lostAll(node: ServerId): void {
    for (const { storedBy } of this.#waiting.values()) storedBy.delete(node);
  }

  /** Forgets the content if all holders have it on disk. Call it after each change. */
  settle({ blob, holders, replicas }: Pick<BlobRecord, 'blob' | 'holders' | 'replicas'>): void {
    const waiting = this.#waiting.get(blob);
    if (waiting === undefined || holders.length < writeQuorumOf(replicas)) return;
    if (holders.every((holder) => waiting.storedBy.has(holder))) this.delete(blob);
  }

  *entries(): Generator<{ readonly blob: BlobId } & Waiting> {
    for (const [blob, waiting] of this.#waiting) yield { blob, ...waiting };
  }
}
