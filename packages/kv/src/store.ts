import { invariant } from '@grp/core';
import type { MemorySize } from '@grp/core/edge';
import { bytesOf, contentOf, isWithin, textBytesMax, type Content, type KeyRange } from './bytes.ts';
import type { KvConfig } from './config.ts';
import { kvError, skippedError } from './errors.ts';
import { SortedMap } from './sorted-map.ts';

/** The version of a key from one revision on. */
export interface Version {
  readonly key: string;
  /** The revision of this version. */
  readonly revision: number;
  /** The revision that created the key; 0 for a deletion. */
  readonly createdRevision: number;
  /** The number of puts since then; 0: the key was deleted. */
  readonly version: number;
  readonly value: Uint8Array;
  /** The id of its lease; 0: none. */
  readonly lease: bigint;
  /** The version before, as long as it can still be read. */
  previous: Version | undefined;
}

/** What a version counts in the limits of the log, without its key and value. It is part of the format. */
const versionBytes = 200;
/** What it takes in the heap, as measured with Node.js 24. A value that is an array adds the second figure. */
const [versionHeapBytes, arrayHeapBytes] = [150, 180];

/** Versions that `changedBetween` scans before it gives up. */
const boundStepsMax = 1_000;

/** A version in memory. */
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
    this.key = previous?.key ?? key; // the same text again would only use memory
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

/** Takes the place of a removed change, so that its value leaves the memory at once. */
const forgotten = new StoredVersion(
  { key: '', revision: 0, createdRevision: 0, version: 0, content: '', lease: 0n },
  undefined,
);

/** A put with only a key and a value. */
export interface PlainPut {
  /** In the form of `keyOf`. */
  readonly key: string;
  readonly value: Content;
}

/** A version of a snapshot. */
export type RestoredVersion = Omit<Version, 'previous'> | Omit<StoredVersion, 'previous' | 'value'>;

/**
 * Keys with their versions. `revision` increases by one with each command that changes something. All versions from
 * `compactedRevision` on can be read and watched.
 */
export class Store {
  readonly #config: Pick<KvConfig, 'historyChangesMax' | 'historyBytesMax'>;
  /** The last version of each key is in one of these maps. Deletions are apart, so that reads need not pass over them. */
  readonly #live = new SortedMap<StoredVersion>();
  readonly #deleted = new SortedMap<StoredVersion>();
  /** All changes from `compactedRevision` on, oldest first. Those before `#start` are removed. */
  #changes: StoredVersion[] = [];
  #start = 0;
  revision = 1;
  compactedRevision = 0;
  /** The size of the existing keys. */
  liveBytes = 0;
  #historyBytes = 0;
  /** The memory that the existing keys and their history really take. */
  readonly memory = { live: { heapBytes: 0, memoryBytes: 0 }, history: { heapBytes: 0, memoryBytes: 0 } };
  #hasChanged = false;
  /** Revisions that a restore or a recovery has skipped, oldest first. */
  readonly #lost: { readonly first: number; readonly last: number }[] = [];
  /** The number of snapshots that are being read. */
  #captures = 0;
  /** Versions whose previous version is removed when no snapshot needs it any more. */
  #toCut: StoredVersion[] = [];

  constructor(config: Pick<KvConfig, 'historyChangesMax' | 'historyBytesMax'>) {
    this.#config = config;
  }

  /** The size of all stored versions. */
  get bytes(): number {
    return this.liveBytes + this.#historyBytes;
  }

  /** Whether the current command has changed a key, and `commit` has not been called yet. */
  get hasUncommittedChanges(): boolean {
    return this.#hasChanged;
  }

  /** The number of existing keys. */
  get keyCount(): number {
    return this.#live.size;
  }

  /** The number of keys in a range at a revision (default: now). */
  count(range: KeyRange, revision = Infinity): number {
    let count = this.#live.count(range.from, range.to);
    if (revision === Infinity) return count;

    // Undoes the later changes, unless they are more than the keys.
    const later = this.#indexOf(revision + 1);
    if (this.#changes.length - later > count + this.#deleted.count(range.from, range.to)) {
      return [...this.range(range, revision)].length;
    }
    for (const { key, version, previous } of this.#changes.slice(later)) {
      if (isWithin(range, key)) count += Math.sign(previous?.version ?? 0) - Math.sign(version);
    }
    return count;
  }

  /** The current version of a key, including changes of the current command. */
  get(key: string): StoredVersion | undefined {
    return this.#live.get(key);
  }

  /** The keys of a range at a revision (default: now). */
  *range(range: KeyRange, revision = Infinity): Generator<StoredVersion, void, void> {
    const live = this.#live.range(range.from, range.to);
    for (const [, tip] of revision === Infinity ? live : merged(live, this.#deletedAfter(range, revision))) {
      let version: StoredVersion | undefined = tip;
      while (version !== undefined && version.revision > revision) version = version.previous;
      if (version !== undefined && version.version > 0) yield version;
    }
  }

  /** At least the keys of a range that were deleted after a revision and do not exist now, in their order. */
  #deletedAfter(range: KeyRange, revision: number): Iterable<Tip> {
    const later = this.#indexOf(revision + 1);
    if (this.#changes.length - later >= this.#deleted.count(range.from, range.to)) {
      return this.#deleted.range(range.from, range.to);
    }
    return this.#changes
      .slice(later)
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
   * Continues at this revision, because those in between may have been given out and lost. The history notes this as
   * the deletion of a key that never existed, with the first lost revision where other deletions have 0. Every release
   * keeps that note in its snapshots, and drops it at the same compaction.
   */
  skipTo(revision: number): void {
    const note = { key: `\0lost/${revision}`, content: '', lease: 0n, version: 0 };
    this.restore({ ...note, createdRevision: this.revision + 1, revision: revision - 1 });
    this.revision = revision;
  }

  /** Not for commands of the log, because 0.1.0 serves them. @throws GrpError KV_COMPACTED if the revision was lost */
  checkNotLost(revision: number): void {
    for (const { first, last } of this.#lost) {
      if (revision >= first && revision <= last && last >= this.compactedRevision) {
        throw skippedError(revision, first, last + 1);
      }
    }
  }

  /** @throws GrpError KV_COMPACTED unless the store has all changes from this revision on */
  checkWatchable(revision: number): void {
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

  /** Ends a command. Returns its changes, which all have the same revision. */
  commit(): readonly StoredVersion[] {
    if (!this.#hasChanged) return [];
    this.#hasChanged = false;
    this.revision++;
    let from = this.#changes.length;
    while (from > this.#start && this.#changes[from - 1]?.revision === this.revision) from--;
    const changes = this.#changes.slice(from);
    this.#trim();
    invariant(this.liveBytes >= 0 && this.keyCount >= 0, 'the size of the store is not negative');
    return changes;
  }

  /**
   * Returns the changes of a range from this revision on. It stops after the revision in which there are at least
   * `countMax` changes, or `bytesMax` bytes with their previous values.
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
   * Bounds for the revisions from `from` on in which a range has changed; `first` is infinite if there are none. It
   * scans the keys if they are fewer than the changes, so that 10,000 quiet watches do not each read the history.
   */
  changedBetween(range: KeyRange, from: number): { readonly first: number; readonly last: number } {
    const bounds = { first: Infinity, last: 0 };
    if (from > this.revision) return bounds;

    const unknown = { first: from, last: Infinity };
    let stepsLeft = from === this.revision ? 0 : Math.min(boundStepsMax, this.#changes.length - this.#indexOf(from));
    if (stepsLeft === 0) return unknown;
    for (const [, tip] of merged(this.#live.range(range.from, range.to), this.#deleted.range(range.from, range.to))) {
      for (let version: StoredVersion | undefined = tip; version !== undefined; version = version.previous) {
        if (stepsLeft-- === 0) return unknown;
        if (version.revision < from) break;
        bounds.first = Math.min(bounds.first, version.revision);
        bounds.last = Math.max(bounds.last, version.revision);
      }
    }
    return bounds;
  }

  /** Removes all revisions before this one, which must exist. */
  compact(revision: number): void {
    invariant(revision <= this.revision, 'the newest revision is never compacted');
    this.compactedRevision = Math.max(this.compactedRevision, revision);
    while (this.#start < this.#changes.length) {
      const change = this.#changes[this.#start] as StoredVersion;
      if (change.revision >= this.compactedRevision) break;
      this.#changes[this.#start++] = forgotten;
      this.#forget(change);
    }
    if (this.#start > 1_024 && this.#start * 2 > this.#changes.length) {
      this.#changes = this.#changes.slice(this.#start);
      this.#start = 0;
    }
  }

  /** @deprecated Use `compactionTo`. */
  oldestWithin(historyBytes: number): number {
    return this.compactionTo({ heapBytes: Infinity, memoryBytes: historyBytes }).revision;
  }

  /** The revision for `compact` after which the history takes at most about this memory, and what that frees. */
  compactionTo(
    max: MemorySize,
    revisionMax = this.revision,
  ): { readonly revision: number; readonly freedBytes: number } {
    const { history } = this.memory;
    const left = { ...history };
    let revision = this.compactedRevision;
    for (let at = this.#start; at < this.#changes.length; at++) {
      const change = this.#changes[at] as StoredVersion;
      const fits = left.heapBytes <= max.heapBytes && left.memoryBytes <= max.memoryBytes;
      if (change.revision >= revisionMax || (fits && change.revision >= revision)) break;
      if (change.previous !== undefined && change.previous.version > 0) addMemory(left, change.previous, -1);
      if (change.version === 0) addMemory(left, change, -1);
      revision = change.revision + 1;
    }
    return { revision, freedBytes: history.memoryBytes - left.memoryBytes };
  }

  /**
   * Returns the current versions in the order that `restore` needs. They can be read while the store changes. Call
   * `release` at the end.
   */
  capture(): { readonly versions: Iterable<StoredVersion>; readonly release: () => void } {
    invariant(!this.#hasChanged, 'a snapshot is taken between two commands');
    const [live, deleted] = [this.#live.copy(), this.#deleted.copy()];
    const changes = this.#changes.slice(this.#start);
    const compacted = this.compactedRevision;
    this.#captures++;
    let isReleased = false;
    return {
      versions: (function* () {
        for (const [, tip] of merged(live.range(''), deleted.range(''))) {
          // There may be older ones, which another snapshot still needs.
          let oldest: StoredVersion | undefined = tip;
          while (oldest !== undefined && oldest.revision >= compacted) oldest = oldest.previous;
          if (oldest !== undefined) yield oldest;
        }
        yield* changes;
      })(),
      release: () => {
        if (isReleased) return;
        isReleased = true;
        invariant(this.#captures > 0, 'each snapshot is released once');
        this.#captures--;
        if (this.#captures > 0) return;
        for (const version of this.#toCut.splice(0)) version.previous = undefined;
      },
    };
  }

  /** The keys that exist now, without their history. They can be read while the store changes. */
  *live(): Generator<Version> {
    for (const [, tip] of this.#live.copy().range('')) yield tip;
  }

  restoreHead(revision: number, compacted: number): void {
    this.revision = revision;
    this.compactedRevision = compacted;
  }

  restore(version: RestoredVersion): void {
    const stored = 'content' in version ? version : { ...version, content: contentOf(version.value) };
    this.#add(new StoredVersion(stored, this.#tip(version.key)));
    this.#hasChanged = false;
    if (version.version === 0 && version.createdRevision > 0) {
      this.#lost.push({ first: version.createdRevision, last: version.revision });
    }
  }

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
    if (added.revision >= this.compactedRevision) this.#changes.push(added);
    this.#hasChanged = true;
  }

  #countLive(version: StoredVersion, sign: number): void {
    this.liveBytes += sign * sizeOf(version);
    addMemory(this.memory.live, version, sign);
  }

  #countHistory(version: StoredVersion, sign: number): void {
    this.#historyBytes += sign * sizeOf(version);
    addMemory(this.memory.history, version, sign);
  }

  /** Removes the version before a change when it can no longer be read. */
  #forget(change: StoredVersion): void {
    if (change.previous !== undefined) this.#countHistory(change.previous, -1);
    if (change.version === 0 && this.#deleted.get(change.key) === change) {
      this.#deleted.delete(change.key);
      this.#countHistory(change, -1);
    }
    if (this.#captures > 0) this.#toCut.push(change);
    else change.previous = undefined;
  }

  /** Limits the memory for earlier versions. The last revision always stays, so that watchers get it. */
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

  /** The index of the first change of this revision, or of the next one with changes. */
  #indexOf(revision: number): number {
    // Most watchers ask for the newest change.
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

/** A key with its last version. */
type Tip = readonly [string, StoredVersion];

/** Merges two sequences that are in the order of their keys. */
function* merged(one: Iterable<Tip>, other: Iterable<Tip>): Generator<Tip, void, void> {
  const others = other[Symbol.iterator]();
  let next = others.next();
  for (const tip of one) {
    for (; next.done !== true && next.value[0] < tip[0]; next = others.next()) yield next.value;
    yield tip;
  }
  for (; next.done !== true; next = others.next()) yield next.value;
}

/** Adds the memory that a version really takes to a sum, or subtracts it. */
export function addMemory(
  sum: { heapBytes: number; memoryBytes: number },
  { key, content }: Pick<StoredVersion, 'key' | 'content'>,
  sign: number,
): void {
  const isOutside = content.length > textBytesMax;
  const heapBytes = versionHeapBytes + key.length + (isOutside ? arrayHeapBytes : content.length);
  sum.heapBytes += sign * heapBytes;
  sum.memoryBytes += sign * (heapBytes + (isOutside ? content.length : 0));
}

/** The size of a version in the limits of the log. */
export function sizeOf({ key, content }: Pick<StoredVersion, 'key' | 'content'>): number {
  return key.length + content.length + versionBytes;
}
