// Decides whether lost data is a bug in the store, or a loss that no store could have prevented.
//
// The faults of a chaos run wipe disks and corrupt replicas without sparing the last one, so even a correct store loses
// some blobs (the contents of file versions). These faults go through `Losses`, which "excuses" a blob if a fault has
// destroyed the last replica that the store could rely on. `DfsRun.inspect` reports every lost blob that is not
// excused.
//
// For example, the metadata lists n1 and n2 as the holders of a blob, and a fault wipes n1. If an earlier fault has
// corrupted the replica on n2, the blob is excused. But if n2 has no replica because the store deleted it by mistake,
// the blob is not excused.
//
// The store can also lose a blob by ordering the deletion of its last replica. `judgeDrops` checks for that.
import type { Millis } from '@grp/core';
import { hexOf } from '@grp/core/internal';
import type { BlobId, DfsMeta } from '@grp/dfs';
import type { BlobDisk } from './blob-disk.ts';

/** The parts of a `DfsRun` that are needed to compare the disks with the metadata (`truth`). */
export interface StoreView {
  readonly servers: readonly string[];
  readonly truth: DfsMeta;
  disk(name: string): BlobDisk;
}

/** For how long after finding a replica intact the store may still propose to delete the blob's other replicas. */
const verifiedMs = 3_000;

/** Destroys replicas on behalf of the faults, and tracks which blobs the store is therefore allowed to lose. */
export class Losses {
  readonly #store: StoreView;
  readonly #excused = new Set<BlobId>();
  /**
   * For each wiped server, its `life` (the id under which it had joined) in the metadata at the time of the wipe. As
   * long as the metadata lists that life as up, the store cannot know of the wipe.
   */
  readonly #wipedLives = new Map<string, string | undefined>();
  /** When each replica was last found intact. The key is the server and the blob, separated by a space. */
  readonly #verifiedAt = new Map<string, Millis>();
  /** When each log entry was last proposed. The key is the entry in hex. */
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
    // `corrupt` decides whether a blob is excused, so call it for each replica before erasing the disk.
    for (const blob of disk.blobs.keys()) this.corrupt(name, blob);
    disk.wipe();
    this.#wipedLives.set(name, this.#store.truth.state.servers.get(name)?.life);
  }

  /**
   * Corrupts a replica, and decides whether its blob is now excused. Returns false if the server has no good replica.
   */
  corrupt(name: string, blob: BlobId): boolean {
    const stored = this.#store.disk(name).blobs.get(blob);
    if (stored?.isBad !== false) return false;
    stored.isBad = true;

    const holders = this.#store.truth.state.blobs.copiesOf(blob)?.holders ?? [];
    if (holders.some((holder) => this.#isReliable(holder, blob))) this.#excused.delete(blob);
    else this.#excused.add(blob);
    return true;
  }

  /** Records that a server has verified or copied a replica, and found it intact. */
  verified(name: string, blob: BlobId, now: Millis): void {
    this.#verifiedAt.set(`${name} ${blob}`, now);
  }

  proposed(entry: Uint8Array, now: Millis): void {
    this.#proposedAt.set(hexOf(entry), now);
  }

  /**
   * Checks the deletions that a newly applied log entry has ordered, and returns a message for each violation.
   * `position` is the position of the metadata before the entry.
   *
   * The store may drop a replica of a blob that is still in use, even a corrupt replica, only if one of these holds:
   * - A good replica remains on a server that has no order to delete it.
   * - Such a replica was found intact at most `verifiedMs` before the entry was proposed. It may have been destroyed
   *   since, because the commit can come much later and a proposal cannot be withdrawn.
   * - The metadata itself still has the content, as it does for a small file until its holders have stored it.
   */
  judgeDrops(entry: Uint8Array, position: number, now: Millis): readonly string[] {
    const store = this.#store;
    const { blobs, servers, inline } = store.truth.state;
    const violations: string[] = [];
    for (const { id, deletions } of servers.values()) {
      for (const [blob, epoch] of deletions) {
        // Skip orders from earlier entries, replicas that are not on the disk, and blobs that are no longer in use.
        const record = epoch > position && store.disk(id).blobs.has(blob) ? blobs.get(blob) : undefined;
        if (record === undefined) continue;
        const others = store.servers.filter((name) => servers.get(name)?.deletions.has(blob) !== true);
        if (others.some((name) => store.disk(name).hasGood(blob))) continue;

        // The loss is either allowed or reported below, so `DfsRun.inspect` must not report it.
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

  /** Whether the store is entitled to rely on this holder for a good replica of the blob. */
  #isReliable(holder: string, blob: BlobId): boolean {
    const { servers, inline } = this.#store.truth.state;
    const stored = this.#store.disk(holder).blobs.get(blob);
    if (stored !== undefined) return !stored.isBad;

    // The holder has no replica. That is the store's fault, with two exceptions: the disk was wiped and the store
    // cannot know it yet, or the blob is a small file from a log entry that the holder has yet to write to disk.
    const server = servers.get(holder);
    const isWipeUnknown = server?.up === true && server.life === this.#wipedLives.get(holder);
    return !isWipeUnknown && inline.isStoredBy(blob, holder);
  }
}
