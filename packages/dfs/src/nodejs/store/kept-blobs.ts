import type { RemovedBlob } from './blob-reader.ts';

interface Stored {
  readonly blob: string;
  readonly epoch: number;
}

/** Keeps all blobs that were stored in `epoch` or before, until `countMax` removed ones are kept. */
interface Hold {
  readonly epoch: number;
  readonly countMax: number;
}

/** Blobs that readers still need, and the content of those that were removed meanwhile. */
export class KeptBlobs {
  /** The number of readers, by blob. */
  readonly #counts = new Map<string, number>();
  readonly #holds = new Set<Hold>();
  readonly #removed = new Map<string, { readonly epoch: number; readonly content: RemovedBlob }>();

  /** Whether removed content is kept. Its segment then uses its space, also after a compaction. */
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

  /** As `keep`. */
  keepAll(hold: Hold): () => void {
    this.#holds.add(hold);
    return () => {
      this.#holds.delete(hold);
      if (this.#heldEpoch() < hold.epoch) this.#freeUnneeded(this.#removed.keys());
    };
  }

  /** Takes over the content of a removed blob. */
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
