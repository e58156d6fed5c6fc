import type { Millis } from '@grp/core';
import { hexOf } from '@grp/core/wire';
import type { BlobId, DfsMeta } from '@grp/dfs';
import type { BlobDisk } from './blob-disk.ts';

/** What the checkers of replicas see of a run. */
export interface StoreView {
  readonly servers: readonly string[];
  readonly truth: DfsMeta;
  disk(name: string): BlobDisk;
}

/** The longest time between a read of a replica and the proposal of a drop that relies on it. */
const verifiedMs = 3_000;

/**
 * Decides which versions may be lost, because the faults spare none.
 *
 * Invariant: a version may be lost only if a fault has destroyed the last replica on which the store could rely. Example: a
 * disk is wiped while the log counts a replica on another server. If that replica is not there, the store has lost the version.
 */
export class Losses {
  readonly #store: StoreView;
  readonly #excused = new Set<BlobId>();
  /** For each wiped server, the process that the log knew then. Until that ends, the log cannot know of the wipe. */
  readonly #wipedLives = new Map<string, string | undefined>();
  readonly #verifiedAt = new Map<string, Millis>();
  /** For each entry, when it was last proposed. */
  readonly #proposedAt = new Map<string, Millis>();

  constructor(store: StoreView) {
    this.#store = store;
  }

  isExcused(blob: BlobId): boolean {
    return this.#excused.has(blob);
  }

  /** Empties the disk of a crashed server. */
  wipe(name: string): void {
    const disk = this.#store.disk(name);
    for (const blob of disk.blobs.keys()) this.corrupt(name, blob);
    disk.wipe();
    this.#wipedLives.set(name, this.#store.truth.state.servers.get(name)?.life);
  }

  /** Corrupts a replica. False: there is no good one. */
  corrupt(name: string, blob: BlobId): boolean {
    const stored = this.#store.disk(name).blobs.get(blob);
    if (stored?.isBad !== false) return false;
    stored.isBad = true;

    const holders = this.#store.truth.state.blobs.copiesOf(blob)?.holders ?? [];
    if (holders.some((holder) => this.#mustHave(holder, blob))) this.#excused.delete(blob);
    else this.#excused.add(blob);
    return true;
  }

  /** A server has read or copied a replica, and found it intact. */
  verified(name: string, blob: BlobId, now: Millis): void {
    this.#verifiedAt.set(`${name} ${blob}`, now);
  }

  proposed(entry: Uint8Array, now: Millis): void {
    this.#proposedAt.set(hexOf(entry), now);
  }

  /**
   * Judges the deletions that an entry has ordered after a position. Even corrupt bytes may only go while a good replica
   * stays, or one that was found good just before the proposal. The commit can come much later, because nobody can take a
   * proposal back. Returns the violations.
   */
  judgeDrops(entry: Uint8Array, position: number, now: Millis): readonly string[] {
    const store = this.#store;
    const { blobs, servers, inline } = store.truth.state;
    const violations: string[] = [];
    for (const { id, deletions } of servers.values()) {
      for (const [blob, epoch] of deletions) {
        const record = epoch > position && store.disk(id).blobs.has(blob) ? blobs.get(blob) : undefined;
        if (record === undefined) continue;
        const others = store.servers.filter((name) => servers.get(name)?.deletions.has(blob) !== true);
        if (others.some((name) => store.disk(name).hasGood(blob))) continue;

        this.#excused.add(blob);
        const decidedAt = this.#proposedAt.get(hexOf(entry)) ?? now;
        const wasGood = others.some(
          (name) => decidedAt - (this.#verifiedAt.get(`${name} ${blob}`) ?? -Infinity) <= verifiedMs,
        );
        if (!wasGood && inline.get(blob) === undefined) {
          violations.push(`${id} must delete version ${record.version} of ${record.name}, but no good replica stays.`);
        }
      }
    }
    return violations;
  }

  #mustHave(holder: string, blob: BlobId): boolean {
    const { servers, inline } = this.#store.truth.state;
    const stored = this.#store.disk(holder).blobs.get(blob);
    if (stored !== undefined) return !stored.isBad;

    // A holder that has yet to store a small file can crash before it does.
    const server = servers.get(holder);
    const isWipeUnknown = server?.up === true && server.life === this.#wipedLives.get(holder);
    return !isWipeUnknown && inline.isStoredBy(blob, holder);
  }
}
