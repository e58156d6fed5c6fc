// The simulated disk on which a file server (node.ts) keeps its blobs. A blob is the content of one file version, here
// a short string. The disk belongs to the run, so it outlives the server's process. Writes take time, can fail, and may
// be lost in a crash. The Raft log is on a separate disk (raft/sim-disk.ts).
//
// Each write and each deletion has an "epoch", the log position at which it was ordered. A deletion removes only a
// replica of the same or an earlier epoch, so a delayed deletion cannot destroy a replica that was stored again later.
import type { Millis, Random } from '@grp/core';
import { below, chance, fnv1a } from '@grp/core/internal';
import type { BlobId } from '@grp/dfs';
import type { HeldBlob } from '@grp/dfs/internal';

export interface StoredBlob {
  readonly content: string;
  /** The highest epoch under which the blob was written. */
  epoch: number;
  /** True if the replica is corrupt. `content` stays unchanged, so readers must check this flag. */
  isBad: boolean;
  /** True once a scrub has detected the corruption. */
  isFound?: boolean;
}

interface PendingWrite {
  readonly blob: BlobId;
  readonly content: string;
  readonly epoch: number;
  /** True if the blob was deleted while this write was in progress. */
  isCancelled: boolean;
}

export type WriteProblem = 'refused' | 'full';

/** A cheap stand-in for SHA-256, with the same length. It only has to tell the contents of one run apart. */
export function digestOf(content: string): string {
  let digest = '';
  for (let part = 0; part < 8; part++) {
    digest += fnv1a(content, 0x811c_9dc5 ^ part)
      .toString(16)
      .padStart(8, '0');
  }
  return digest;
}

/** The blobs on the disk of one server. */
export class BlobDisk {
  /** The blobs that are durable. */
  readonly blobs = new Map<BlobId, StoredBlob>();
  readonly #pending = new Set<PendingWrite>();
  /** The injected fault: writes take `slowMs` longer, 70% of them fail (`fails`), or all are refused (`full`). */
  trouble: { readonly slowMs?: Millis; readonly fails?: boolean; readonly full?: boolean } = {};

  get freeBytes(): number {
    return this.trouble.full === true ? 0 : 1e9;
  }

  /**
   * Writes a blob. Calls `done` with undefined once it is durable, or with the reason why it was not stored. `later`
   * schedules the end of the write on the server's clock.
   */
  write(
    write: { readonly blob: BlobId; readonly content: string; readonly epoch: number },
    random: Random,
    later: (ms: Millis, action: () => void) => void,
    done: (problem: WriteProblem | undefined) => void,
  ): void {
    const { slowMs = 0, fails = false, full = false } = this.trouble;
    if (full) return done('full');
    const pending: PendingWrite = { ...write, isCancelled: false };
    this.#pending.add(pending);
    later(0.2 + below(random, 6) + slowMs, () => {
      // A crash or a wipe has already decided the fate of this write.
      if (!this.#pending.delete(pending)) return;
      if (pending.isCancelled || (fails && chance(random, 0.7))) return done('refused');
      this.#keep(pending);
      done(undefined);
    });
  }

  /**
   * Deletes a blob unless it was written under a later epoch, and cancels its pending writes by the same rule. Returns
   * whether a durable replica was deleted.
   */
  delete(blob: BlobId, epoch: number): boolean {
    for (const pending of this.#pending) {
      if (pending.blob === blob && pending.epoch <= epoch) pending.isCancelled = true;
    }
    const stored = this.blobs.get(blob);
    return stored !== undefined && stored.epoch <= epoch && this.blobs.delete(blob);
  }

  /**
   * Decides the fate of each pending write in a crash: with equal probability, it is completed, torn or lost. A torn
   * write leaves no blob, because a real server would detect it on startup. Returns the names of events for the run to
   * count.
   */
  crash(random: Random): string[] {
    const happened: string[] = [];
    for (const pending of this.#pending) {
      const fate = below(random, 3);
      if (fate === 0 && !pending.isCancelled) this.#keep(pending);
      else if (fate === 1) happened.push('torn-write');
    }
    this.#pending.clear();
    return happened;
  }

  wipe(): void {
    this.blobs.clear();
    this.#pending.clear();
  }

  inventory(): readonly HeldBlob[] {
    return [...this.blobs].map(([blob, { content, epoch }]) => ({
      blob,
      epoch,
      bytes: content.length,
      sha256: digestOf(content),
    }));
  }

  /** Simulates a check of all checksums. Yields each corrupt blob with a probability of 80%, and marks it as found. */
  *scrub(random: Random): Generator<BlobId> {
    for (const [blob, stored] of this.blobs) {
      if (!stored.isBad || !chance(random, 0.8)) continue;
      stored.isFound = true;
      yield blob;
    }
  }

  /** Returns the corrupt blobs that a scrub has detected. */
  foundCorrupt(): BlobId[] {
    return [...this.blobs].flatMap(([blob, { isBad, isFound }]) => (isBad && isFound === true ? blob : []));
  }

  hasGood(blob: BlobId): boolean {
    return this.blobs.get(blob)?.isBad === false;
  }

  #keep({ blob, content, epoch }: PendingWrite): void {
    const stored = this.blobs.get(blob);
    // An existing replica gets the higher epoch, so that an older deletion does not remove it.
    if (stored !== undefined && !stored.isBad) stored.epoch = Math.max(stored.epoch, epoch);
    else this.blobs.set(blob, { content, epoch: Math.max(epoch, stored?.epoch ?? 0), isBad: false });
  }
}
