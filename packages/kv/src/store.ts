// The in-memory, multi-version storage of one replica, with the data model of etcd. `KvState` writes to it, and reads,
// watches and snapshots are served from it.
//
// The store has one counter, the revision, which increases by one with each command that changes a key. Each put or
// deletion creates a `Version` of its key at that revision. The version for a deletion is a tombstone. Versions can be
// found in two ways:
// - By key. Sorted maps hold the newest version of each key, called its "tip", and each version links to the previous
//   one. A read at a past revision follows these links.
// - By revision. `#changes` lists the versions in the order in which they were written. Watchers read this list.
//
// Compaction drops the history before `compactedRevision`. It happens on request, and automatically when the history
// exceeds its limits.
//
// After a loss of data, such as a restore from a backup, the revision jumps ahead (`skipTo`), because clients may have
// seen revisions that the store no longer knows. The skipped revisions are "lost", and cannot be read or watched.
//
// Keys are strings with one character per byte. A `KeyRange` includes `from` and excludes `to`, if it has an end.
//
// There are two measures of size. `sizeOf` is a fixed formula for the limits on which all replicas must agree.
// `addMemory` estimates the memory that is really used.
import { invariant } from '@grp/core';
import type { MemorySize } from '@grp/core/internal';
import { bytesOf, contentOf, isWithin, textBytesMax, type Content, type KeyRange } from './bytes.ts';
import type { KvConfig } from './config.ts';
import { kvError, skippedError } from './errors.ts';
import { SortedMap } from './sorted-map.ts';

/** The state of a key from one revision until the key's next change. */
export interface Version {
  readonly key: string;
  /** The revision that wrote this version. */
  readonly revision: number;
  /** The revision that created the key. It is 0 in a tombstone, except in the marker that `skipTo` writes. */
  readonly createdRevision: number;
  /** The number of puts since the key was created, starting at 1. It is 0 in a tombstone. */
  readonly version: number;
  readonly value: Uint8Array;
  /** The id of the key's lease, or 0 if it has none. */
  readonly lease: bigint;
  /** The key's previous version, until compaction removes it. */
  previous: Version | undefined;
}

/**
 * The overhead that `sizeOf` adds for each version. It is part of the log's format: with a different value, replicas
 * would disagree about when the store is full and when the history is compacted.
 */
export const versionBytes = 200;
/**
 * The heap overhead of a version, and the additional overhead if its value is a `Uint8Array` instead of a string. Both
 * were measured with Node.js 24.
 */
const [versionHeapBytes, arrayHeapBytes] = [150, 180];

/** The maximum number of versions that `changedBetween` scans before it gives up. */
const boundStepsMax = 1_000;

/** A version as the store holds it. `content` is the value, kept as a string if it is short, to save memory. */
export class StoredVersion implements Version {
  readonly key: string;
  readonly revision: number;
  readonly createdRevision: number;
  readonly version: number;
  readonly content: Content;
  readonly lease: bigint;
  previous: StoredVersion | undefined;

  constructor(
    { key, content, lease, revision, createdRevision, version }: Omit<StoredVersion, 'value' | 'previous'>,
    previous: StoredVersion | undefined,
  ) {
    this.key = previous?.key ?? key; // share one string between all versions of a key
    this.revision = revision;
    this.createdRevision = createdRevision;
    this.version = version;
    this.content = content;
    this.lease = lease;
    this.previous = previous;
  }

  get value(): Uint8Array {
    return typeof this.content === 'string' ? bytesOf(this.content) : this.content;
  }
}

/** Fills the slot of a compacted change in `#changes`, so that the change can be freed before the array is cut. */
const placeholder = new StoredVersion(
  { key: '', revision: 0, createdRevision: 0, version: 0, content: '', lease: 0n },
  undefined,
);

/** A put with only a key and a value. */
export interface PlainPut {
  /** The key as a string with one character per byte (`keyOf`). */
  readonly key: string;
  readonly value: Content;
}

/** A version that was read from a snapshot. */
export type RestoredVersion = Omit<Version, 'previous'> | Omit<StoredVersion, 'previous' | 'value'>;

/** Keys and their history. Every revision from `compactedRevision` on can be read and watched. */
export class Store {
  readonly #config: Pick<KvConfig, 'historyChangesMax' | 'historyBytesMax'>;
  /** The tips of the keys that exist. */
  readonly #live = new SortedMap<StoredVersion>();
  /** The tips that are tombstones. They have their own map, so that reads of the present need not skip them. */
  readonly #deleted = new SortedMap<StoredVersion>();
  /** All changes from `compactedRevision` on, oldest first, starting at index `#start`. Earlier slots are unused. */
  #changes: StoredVersion[] = [];
  #start = 0;
  /** The revision of the last finished command that changed a key. An empty store starts at 1, as in etcd. */
  revision = 1;
  /** The oldest revision that can still be read, or 0 if nothing has been compacted. */
  compactedRevision = 0;
  /** The total `sizeOf` of the existing keys. */
  liveBytes = 0;
  /** The total `sizeOf` of the superseded versions and the tombstones. */
  #historyBytes = 0;
  /** An estimate of the memory that the existing keys and their history really use. */
  readonly memory = { live: { heapBytes: 0, memoryBytes: 0 }, history: { heapBytes: 0, memoryBytes: 0 } };
  #hasUncommitted = false;
  /** The ranges of revisions that `skipTo` has skipped after a restore or a recovery, oldest first. */
  readonly #lost: { readonly first: number; readonly last: number }[] = [];
  /** The number of snapshots that are being read. */
  #openSnapshots = 0;
  /** Compacted changes whose `previous` link must stay until no snapshot is being read any more. */
  #toUnlink: StoredVersion[] = [];

  constructor(config: Pick<KvConfig, 'historyChangesMax' | 'historyBytesMax'>) {
    this.#config = config;
  }

  /** The size of all stored versions. */
  get bytes(): number {
    return this.liveBytes + this.#historyBytes;
  }

  /** Whether the current command has changed a key, and `commit` has not been called yet. */
  get hasUncommittedChanges(): boolean {
    return this.#hasUncommitted;
  }

  /** The number of existing keys. */
  get keyCount(): number {
    return this.#live.size;
  }

  /** The number of keys in a range at a revision (default: now). */
  count(range: KeyRange, revision = Infinity): number {
    let count = this.#live.count(range.from, range.to);
    if (revision === Infinity) return count;

    const firstLaterIndex = this.#indexOf(revision + 1);
    // Start from the current count and undo the later changes. If there are more such changes than keys in the range,
    // it is cheaper to count the keys directly.
    if (this.#changes.length - firstLaterIndex > count + this.#deleted.count(range.from, range.to)) {
      return [...this.range(range, revision)].length;
    }
    for (const { key, version, previous } of this.#changes.slice(firstLaterIndex)) {
      // Undoing a creation subtracts 1, undoing a deletion adds 1, and undoing an update changes nothing.
      if (isWithin(range, key)) count += Math.sign(previous?.version ?? 0) - Math.sign(version);
    }
    return count;
  }

  /** The current version of a key, including changes of the current command. */
  get(key: string): StoredVersion | undefined {
    return this.#live.get(key);
  }

  /** Yields the keys of a range as they were at a revision (default: now), in key order. */
  *range(range: KeyRange, revision = Infinity): Generator<StoredVersion, void, void> {
    const live = this.#live.range(range.from, range.to);
    for (const [, tip] of revision === Infinity ? live : merged(live, this.#deletedAfter(range, revision))) {
      let version: StoredVersion | undefined = tip;
      while (version !== undefined && version.revision > revision) version = version.previous;
      if (version !== undefined && version.version > 0) yield version;
    }
  }

  /**
   * Returns, in key order, the tombstones of the keys in a range that were deleted after `revision` and do not exist
   * now. It scans either the range's tombstones or the later changes, whichever are fewer, so the result may also
   * include older tombstones.
   */
  #deletedAfter(range: KeyRange, revision: number): Iterable<Tip> {
    const firstLaterIndex = this.#indexOf(revision + 1);
    if (this.#changes.length - firstLaterIndex >= this.#deleted.count(range.from, range.to)) {
      return this.#deleted.range(range.from, range.to);
    }
    return this.#changes
      .slice(firstLaterIndex)
      .filter((change) => change.version === 0 && isWithin(range, change.key) && this.#tip(change.key) === change)
      .toSorted((a, b) => (a.key < b.key ? -1 : 1))
      .map((change) => [change.key, change]);
  }

  #tip(key: string): StoredVersion | undefined {
    return this.#live.get(key) ?? this.#deleted.get(key);
  }

  /** @throws GrpError KV_COMPACTED, KV_REVISION_FUTURE */
  checkRevision(revision: number): void {
    if (revision > this.revision) throw kvError('KV_REVISION_FUTURE', { context: { revision, newest: this.revision } });
    if (revision < this.compactedRevision) {
      throw kvError('KV_COMPACTED', { context: { revision, oldest: this.compactedRevision } });
    }
  }

  /**
   * Jumps ahead to `revision` after a loss of data, because clients may already have seen the revisions in between
   * (docs/adr/0022-revisions-from-the-clock.md).
   *
   * The gap is recorded in the history by a marker: the tombstone of a key that never existed. Its `createdRevision` is
   * the first skipped revision, and its `revision` is the last. Like any tombstone, it is part of snapshots, and
   * every replica drops it at the same compaction.
   */
  skipTo(revision: number): void {
    const marker = { key: `\0lost/${revision}`, content: '', lease: 0n, version: 0 };
    this.restore({ ...marker, createdRevision: this.revision + 1, revision: revision - 1 });
    this.revision = revision;
  }

  /**
   * Refuses a read of a revision that `skipTo` has skipped. Do not call this while applying a command of the log:
   * stored logs may contain such reads, and replaying them must give the same result as before.
   * @throws GrpError KV_COMPACTED
   */
  checkNotLost(revision: number): void {
    for (const { first, last } of this.#lost) {
      if (revision >= first && revision <= last && last >= this.compactedRevision) {
        throw skippedError(revision, first, last + 1);
      }
    }
  }

  /** @throws GrpError KV_COMPACTED unless the store has all changes from this revision on */
  checkWatchable(revision: number): void {
    // A watch that starts before the end of the latest gap would cross it, and so miss the lost changes.
    const [lost, oldest] = [this.#lost.at(-1), this.compactedRevision];
    if (lost !== undefined && revision <= lost.last && lost.last >= oldest) {
      throw skippedError(revision, lost.first, lost.last + 1);
    }
    if (revision < oldest) throw kvError('KV_COMPACTED', { context: { revision, oldest } });
  }

  /** Writes a key. All changes before `commit` belong to the next revision. */
  put(key: string, content: Content, lease: bigint): void {
    const revision = this.revision + 1;
    const previous = this.#tip(key);
    invariant(previous === undefined || previous.revision <= this.revision, 'a command changes a key once');
    const isNew = previous === undefined || previous.version === 0;
    const createdRevision = isNew ? revision : previous.createdRevision;
    const version = isNew ? 1 : previous.version + 1;
    this.#add(new StoredVersion({ key, revision, createdRevision, version, content, lease }, previous));
  }

  /** Deletes a key, which must exist. */
  delete(key: string): void {
    const revision = this.revision + 1;
    const previous = this.#tip(key);
    invariant(previous !== undefined && previous.version > 0, 'only an existing key is deleted');
    invariant(previous.revision <= this.revision, 'a command changes a key once');
    this.#add(new StoredVersion({ key, revision, createdRevision: 0, version: 0, content: '', lease: 0n }, previous));
  }

  /** Ends a command, and advances the revision if the command has changed a key. Returns the command's changes. */
  commit(): readonly StoredVersion[] {
    if (!this.#hasUncommitted) return [];
    this.#hasUncommitted = false;
    this.revision++;
    let from = this.#changes.length;
    while (from > this.#start && this.#changes[from - 1]?.revision === this.revision) from--;
    const changes = this.#changes.slice(from);
    this.#trim();
    invariant(this.liveBytes >= 0 && this.keyCount >= 0, 'the size of the store is not negative');
    return changes;
  }

  /**
   * Returns the changes of a range from the revision `from` on as `found`, and the revision at which to continue as
   * `next`. It stops once it has `countMax` changes or `bytesMax` bytes, counting their previous values, but never
   * splits a revision.
   * @throws GrpError KV_COMPACTED
   */
  changesWithin(
    range: KeyRange,
    from: number,
    countMax: number,
    bytesMax = Infinity,
  ): { readonly found: StoredVersion[]; readonly next: number } {
    this.checkWatchable(from);
    const found: StoredVersion[] = [];
    const { first, last } = this.changedBetween(range, from);
    let bytes = 0;
    for (let at = this.#indexOf(first); at < this.#changes.length; at++) {
      const change = this.#changes[at] as StoredVersion;
      if (change.revision > last) break;
      const isFull = (found.length >= countMax || bytes >= bytesMax) && change.revision !== found.at(-1)?.revision;
      if (isFull) return { found, next: change.revision };
      if (!isWithin(range, change.key)) continue;
      found.push(change);
      bytes += sizeOf(change) + (change.previous?.content.length ?? 0);
    }
    return { found, next: Math.max(from, this.revision + 1) };
  }

  /**
   * Returns bounds for the revisions, from `from` on, in which a range has changed. `first` is Infinity if the range is
   * known to be unchanged.
   *
   * Without these bounds, 10,000 watches on quiet ranges would each scan the whole history. To find the bounds, this
   * walks the versions of the range's keys. It gives up after as many steps as the scan would take, or after
   * `boundStepsMax`, and then returns the trivial bounds `from` and Infinity.
   */
  changedBetween(range: KeyRange, from: number): { readonly first: number; readonly last: number } {
    const bounds = { first: Infinity, last: 0 };
    if (from > this.revision) return bounds;

    const trivialBounds = { first: from, last: Infinity };
    // Scanning only the newest revision is cheap, so it is not worth any steps.
    let stepsLeft = from === this.revision ? 0 : Math.min(boundStepsMax, this.#changes.length - this.#indexOf(from));
    if (stepsLeft === 0) return trivialBounds;
    for (const [, tip] of merged(this.#live.range(range.from, range.to), this.#deleted.range(range.from, range.to))) {
      for (let version: StoredVersion | undefined = tip; version !== undefined; version = version.previous) {
        if (stepsLeft-- === 0) return trivialBounds;
        if (version.revision < from) break;
        bounds.first = Math.min(bounds.first, version.revision);
        bounds.last = Math.max(bounds.last, version.revision);
      }
    }
    return bounds;
  }

  /** Drops the history before `revision`, which must not be in the future. */
  compact(revision: number): void {
    invariant(revision <= this.revision, 'the newest revision is never compacted');
    this.compactedRevision = Math.max(this.compactedRevision, revision);
    while (this.#start < this.#changes.length) {
      const change = this.#changes[this.#start] as StoredVersion;
      if (change.revision >= this.compactedRevision) break;
      this.#changes[this.#start++] = placeholder;
      this.#forget(change);
    }
    // Cut off the unused slots only when they are more than half of the array, so that the copying is amortized.
    if (this.#start > 1_024 && this.#start * 2 > this.#changes.length) {
      this.#changes = this.#changes.slice(this.#start);
      this.#start = 0;
    }
  }

  /**
   * Plans a compaction without performing it. Returns the revision to pass to `compact` so that the history shrinks to
   * about `max`, and the memory that this would free. It does not plan beyond `revisionMax`.
   */
  compactionTo(
    max: MemorySize,
    revisionMax = this.revision,
  ): { readonly revision: number; readonly freedBytes: number } {
    const { history } = this.memory;
    const remaining = { ...history };
    let revision = this.compactedRevision;
    for (let at = this.#start; at < this.#changes.length; at++) {
      const change = this.#changes[at] as StoredVersion;
      const fits = remaining.heapBytes <= max.heapBytes && remaining.memoryBytes <= max.memoryBytes;
      // Once the history fits, still finish the current revision, because compaction cannot split it.
      if (change.revision >= revisionMax || (fits && change.revision >= revision)) break;
      if (change.previous !== undefined && change.previous.version > 0) addMemory(remaining, change.previous, -1);
      if (change.version === 0) addMemory(remaining, change, -1);
      revision = change.revision + 1;
    }
    return { revision, freedBytes: history.memoryBytes - remaining.memoryBytes };
  }

  /**
   * Starts a snapshot. `versions` yields the state at this moment, and can be read while the store keeps changing. Call
   * `release` when done.
   *
   * The versions come in the order that `restore` needs: first each key's last version before `compactedRevision`, and
   * then all changes since.
   */
  capture(): { readonly versions: Iterable<StoredVersion>; readonly release: () => void } {
    invariant(!this.#hasUncommitted, 'a snapshot is taken between two commands');
    const [live, deleted] = [this.#live.copy(), this.#deleted.copy()];
    const changes = this.#changes.slice(this.#start);
    const compacted = this.compactedRevision;
    this.#openSnapshots++;
    let isReleased = false;
    return {
      versions: (function* () {
        for (const [, tip] of merged(live.range(''), deleted.range(''))) {
          // Take only the newest version before the compacted revision. Older versions may still be linked because
          // another snapshot needs them.
          let base: StoredVersion | undefined = tip;
          while (base !== undefined && base.revision >= compacted) base = base.previous;
          if (base !== undefined) yield base;
        }
        yield* changes;
      })(),
      release: () => {
        if (isReleased) return;
        isReleased = true;
        invariant(this.#openSnapshots > 0, 'each snapshot is released once');
        this.#openSnapshots--;
        if (this.#openSnapshots > 0) return;
        for (const version of this.#toUnlink.splice(0)) version.previous = undefined;
      },
    };
  }

  /** Yields the keys that exist when the iteration starts, without their history. The store may change meanwhile. */
  *live(): Generator<Version> {
    for (const [, tip] of this.#live.copy().range('')) yield tip;
  }

  /** Sets the revisions from a snapshot's header. Call this before `restore`. */
  restoreHead(revision: number, compacted: number): void {
    this.revision = revision;
    this.compactedRevision = compacted;
  }

  /** Adds a version from a snapshot. Versions must arrive in the order of `capture`. */
  restore(version: RestoredVersion): void {
    const stored = 'content' in version ? version : { ...version, content: contentOf(version.value) };
    this.#add(new StoredVersion(stored, this.#tip(version.key)));
    this.#hasUncommitted = false;
    // A tombstone with a `createdRevision` is the marker of `skipTo`.
    if (version.version === 0 && version.createdRevision > 0) {
      this.#lost.push({ first: version.createdRevision, last: version.revision });
    }
  }

  /** Makes a version the tip of its key, and updates the sizes and the list of changes. */
  #add(added: StoredVersion): void {
    const { key, previous } = added;
    if (previous !== undefined && previous.version > 0) {
      this.#countLive(previous, -1);
      this.#countHistory(previous, 1);
    }
    if (added.version > 0) {
      this.#countLive(added, 1);
      if (previous?.version === 0) this.#deleted.delete(key);
      this.#live.set(key, added);
    } else {
      this.#countHistory(added, 1);
      this.#live.delete(key);
      this.#deleted.set(key, added);
    }
    // Only a version from a snapshot can be older than the compacted revision.
    if (added.revision >= this.compactedRevision) this.#changes.push(added);
    this.#hasUncommitted = true;
  }

  #countLive(version: StoredVersion, sign: number): void {
    this.liveBytes += sign * sizeOf(version);
    addMemory(this.memory.live, version, sign);
  }

  #countHistory(version: StoredVersion, sign: number): void {
    this.#historyBytes += sign * sizeOf(version);
    addMemory(this.memory.history, version, sign);
  }

  /**
   * Frees what no read can reach once `change` is older than the compacted revision: the version that it replaced, and
   * the change itself if it is a tombstone and still the tip of its key.
   */
  #forget(change: StoredVersion): void {
    if (change.previous !== undefined) this.#countHistory(change.previous, -1);
    if (change.version === 0 && this.#deleted.get(change.key) === change) {
      this.#deleted.delete(change.key);
      this.#countHistory(change, -1);
    }
    if (this.#openSnapshots > 0) this.#toUnlink.push(change);
    else change.previous = undefined;
  }

  /**
   * Compacts the oldest revisions until the history is within its limits. The newest revision always stays, so that
   * watchers can read it.
   */
  #trim(): void {
    const { historyChangesMax, historyBytesMax } = this.#config;
    while (
      this.compactedRevision < this.revision &&
      (this.#changes.length - this.#start > historyChangesMax || this.#historyBytes > historyBytesMax)
    ) {
      const oldest = this.#changes[this.#start]?.revision ?? this.revision;
      this.compact(Math.min(this.revision, oldest + 1));
    }
  }

  /** Returns the index in `#changes` of the first change at or after `revision`. */
  #indexOf(revision: number): number {
    // Most watchers ask for the newest change, so try that before the binary search.
    const last = this.#changes.length - 1;
    if (
      last > this.#start &&
      this.#changes[last]?.revision === revision &&
      this.#changes[last - 1]?.revision !== revision
    ) {
      return last;
    }

    let low = this.#start;
    let high = this.#changes.length;
    while (low < high) {
      const middle = (low + high) >> 1;
      if ((this.#changes[middle] as Version).revision < revision) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}

/** A key with its newest version. */
type Tip = readonly [string, StoredVersion];

/** Merges two sequences that are sorted by key. */
function* merged(one: Iterable<Tip>, other: Iterable<Tip>): Generator<Tip, void, void> {
  const others = other[Symbol.iterator]();
  let next = others.next();
  for (const tip of one) {
    for (; next.done !== true && next.value[0] < tip[0]; next = others.next()) yield next.value;
    yield tip;
  }
  for (; next.done !== true; next = others.next()) yield next.value;
}

/**
 * Adds the estimated memory of a version to `sum`, or subtracts it if `sign` is -1. `memoryBytes` is the total, which
 * includes the bytes of long values outside the heap.
 */
export function addMemory(
  sum: { heapBytes: number; memoryBytes: number },
  { key, content }: Pick<StoredVersion, 'key' | 'content'>,
  sign: number,
): void {
  const isOffHeap = content.length > textBytesMax;
  const heapBytes = versionHeapBytes + key.length + (isOffHeap ? arrayHeapBytes : content.length);
  sum.heapBytes += sign * heapBytes;
  sum.memoryBytes += sign * (heapBytes + (isOffHeap ? content.length : 0));
}

/** The size of a version for the limits in `KvConfig`. It is the same on every replica. */
export function sizeOf({ key, content }: Pick<StoredVersion, 'key' | 'content'>): number {
  return key.length + content.length + versionBytes;
}
