import type { RemovedBlob } from './blob-reader.ts';

/** Blobs that readers still need, and the content of those that were removed meanwhile. */
export class KeptBlobs {
  /** The number of readers, by blob. */
  readonly #counts = new Map<string, number>();
  readonly #removed = new Map<string, RemovedBlob>();

  has(blob: string): boolean {
    return this.#counts.has(blob);
  }

  removed(blob: string): RemovedBlob | undefined {
    return this.#removed.get(blob);
  }

  /** Keeps the blobs until the returned function is called. Call it once. */
  keep(blobs: readonly string[]): () => void {
    for (const blob of blobs) this.#counts.set(blob, (this.#counts.get(blob) ?? 0) + 1);
    return () => {
      for (const blob of blobs) {
        const count = (this.#counts.get(blob) ?? 0) - 1;
        if (count > 0) this.#counts.set(blob, count);
        else this.#forget(blob);
      }
    };
  }

  /** Takes over the content of a removed blob. */
  add(blob: string, content: RemovedBlob): void {
    if (!this.has(blob)) return void content.free();
    void this.#removed.get(blob)?.free();
    this.#removed.set(blob, content);
  }

  async clear(): Promise<void> {
    const all = [...this.#removed.values()];
    this.#removed.clear();
    await Promise.all(all.map((content) => content.free()));
  }

  #forget(blob: string): void {
    this.#counts.delete(blob);
    void this.#removed.get(blob)?.free();
    this.#removed.delete(blob);
  }
}
