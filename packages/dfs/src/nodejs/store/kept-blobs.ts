// Keeps blobs (the stored content of file versions) readable after their removal, so that a get or a backup can finish
// even if a version is deleted while it runs.
//
// Readers register through `BlobStore.keep` or `BlobStore.keepAll`. When the store removes a blob that one of them
// wants, it records the removal as usual, but hands the content over to `KeptBlobs`, which frees it once no reader
// needs it. None of this survives a restart.
import type { RemovedBlob } from './blob-reader.ts';

interface Stored {
  readonly blob: string;
  /** The position of the metadata log at which the put or copy of this blob was ordered. */
  readonly epoch: number;
}

/**
 * A backup's request to keep every blob that was stored in `epoch` or before. While `countMax` removed blobs are
 * being kept, it protects no further ones.
 */
interface Hold {
  readonly epoch: number;
  readonly countMax: number;
}

export class KeptBlobs {
  /** For each blob, how many calls of `keep` have not been released yet. */
  readonly #counts = new Map<string, number>();
  readonly #holds = new Set<Hold>();
  readonly #removed = new Map<string, { readonly epoch: number; readonly content: RemovedBlob }>();

  /**
   * Whether any removed content is being kept. Such content holds its segment file open, so compacting that segment
   * frees no disk space yet.
   */
  get hasRemoved(): boolean {
    return this.#removed.size > 0;
  }

  /** Whether the content of this blob must stay readable if it is removed now. */
  wants({ blob, epoch }: Stored): boolean {
    if (this.#counts.has(blob)) return true;
    return [...this.#holds].some((hold) => epoch <= hold.epoch && this.#removed.size < hold.countMax);
  }

  removed(blob: string): RemovedBlob | undefined {
    return this.#removed.get(blob)?.content;
  }

  /** Keeps the blobs until the returned function is called. Call it once. */
  keep(blobs: readonly string[]): () => void {
    for (const blob of blobs) this.#counts.set(blob, (this.#counts.get(blob) ?? 0) + 1);
    return () => {
      for (const blob of blobs) {
        const count = (this.#counts.get(blob) ?? 0) - 1;
        if (count > 0) this.#counts.set(blob, count);
        else this.#counts.delete(blob);
      }
      this.#freeUnneeded(blobs);
    };
  }

  /** Like `keep`, for all blobs that the hold covers. */
  keepAll(hold: Hold): () => void {
    this.#holds.add(hold);
    return () => {
      this.#holds.delete(hold);
      if (this.#heldEpoch() < hold.epoch) this.#freeUnneeded(this.#removed.keys());
    };
  }

  /** Takes ownership of the content of a removed blob. Frees it immediately if no reader wants it any more. */
  add(stored: Stored, content: RemovedBlob): void {
    if (!this.wants(stored)) return void content.free();
    void this.removed(stored.blob)?.free();
    this.#removed.set(stored.blob, { epoch: stored.epoch, content });
  }

  async clear(): Promise<void> {
    const all = [...this.#removed.values()];
    this.#removed.clear();
    await Promise.all(all.map(({ content }) => content.free()));
  }

  /** The highest epoch that any hold covers, or -1 if there are no holds. */
  #heldEpoch(): number {
    return Math.max(-1, ...Array.from(this.#holds, ({ epoch }) => epoch));
  }

  #freeUnneeded(blobs: Iterable<string>): void {
    const heldEpoch = this.#heldEpoch();
    for (const blob of blobs) {
      const removed = this.#removed.get(blob);
      if (removed === undefined || removed.epoch <= heldEpoch || this.#counts.has(blob)) continue;
      this.#removed.delete(blob);
      void removed.content.free();
    }
  }
}
