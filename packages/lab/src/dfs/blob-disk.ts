import { below, chance, type Millis, type Random } from '@grp/core';
import { fnv1a } from '@grp/core/wire';
import type { BlobId } from '@grp/dfs';
import type { HeldBlob } from '@grp/dfs/protocol';

export interface StoredBlob {
  readonly content: string;
  /** The epoch of the last order to store it. */
  epoch: number;
  /** The content no longer matches its checksum. */
  isBad: boolean;
  /** A scrub has noticed that. */
  isFound?: boolean;
}

interface PendingWrite {
  readonly blob: BlobId;
  readonly content: string;
  readonly epoch: number;
  isCancelled: boolean;
}

export type WriteProblem = 'refused' | 'full';

/** Stands for SHA-256: all contents of a run have different digests. */
export function digestOf(content: string): string {
  let digest = '';
  for (let part = 0; part < 8; part++) {
    digest += fnv1a(content, 0x811c_9dc5 ^ part)
      .toString(16)
      .padStart(8, '0');
  }
  return digest;
}

/** The blobs on the disk of one server. They survive crashes; writes that are not durable yet may be lost. */
export class BlobDisk {
  readonly blobs = new Map<BlobId, StoredBlob>();
  readonly #pending = new Set<PendingWrite>();
  trouble: { readonly slowMs?: Millis; readonly fails?: boolean; readonly full?: boolean } = {};

  get freeBytes(): number {
    return this.trouble.full === true ? 0 : 1e9;
  }

  /** Calls back when the blob is on disk, or with the reason why it was not stored. */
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
      if (!this.#pending.delete(pending)) return;
      if (pending.isCancelled || (fails && chance(random, 0.7))) return done('refused');
      this.#keep(pending);
      done(undefined);
    });
  }

  /** Deletes a blob that was stored under this epoch or an older one, also while it is being written. */
  delete(blob: BlobId, epoch: number): boolean {
    for (const pending of this.#pending) {
      if (pending.blob === blob && pending.epoch <= epoch) pending.isCancelled = true;
    }
    const stored = this.blobs.get(blob);
    return stored !== undefined && stored.epoch <= epoch && this.blobs.delete(blob);
  }

  /** Decides which unfinished writes survive a crash. Some are incomplete, which the server notices when it starts. */
  crash(random: Random): string[] {
    const happened: string[] = [];
    for (const pending of this.#pending) {
      const kept = below(random, 3);
      if (kept === 0 && !pending.isCancelled) this.#keep(pending);
      else if (kept === 1) happened.push('torn-write');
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

  /** Finds most of the corrupt blobs. */
  *scrub(random: Random): Generator<BlobId> {
    for (const [blob, stored] of this.blobs) {
      if (!stored.isBad || !chance(random, 0.8)) continue;
      stored.isFound = true;
      yield blob;
    }
  }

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
