// The watchers of one server. `KvService` opens one for each watch of a client.
//
// A watcher has no queue of events. It is only a cursor into the store's history, so a slow client costs no extra
// memory. If the client falls so far behind that the history is compacted past the cursor, its next read fails with
// KV_COMPACTED.
//
// A watcher is in one of two states:
// - Reading: there may be unread changes. Its owner calls `read`, and the watcher becomes idle once it has caught up.
// - Idle: it has read everything. Its cursor is not advanced while other keys change. When a key in its range changes,
//   `Watchers` moves the cursor to that revision and calls `onReady`, and the watcher is reading again.
import { invariant } from '@grp/core';
import { isWithin, keyOf, onlyKey, rangeOf, type KeyRange } from './bytes.ts';
import { kvError } from './errors.ts';
import type { KvMachine } from './kv-machine.ts';
import type { Version } from './store.ts';

/** Changes that a watcher has not seen yet: whole revisions, in their order. */
export interface ChangeBatch {
  readonly changes: readonly Version[];
  /** After this batch, the watcher has all changes up to this revision. */
  readonly revision: number;
}

/** A batch ends with the revision in which it reaches this many changes, or `batchBytes` bytes. */
const batchChanges = 1_000;
const batchBytes = 524_288;

/** A cursor over the changes of one key or one range. */
export class Watcher {
  readonly range: KeyRange;
  readonly #machine: KvMachine;
  readonly #watchers: Watchers;
  /** The next revision to read. It goes stale while the watcher is idle, which `nextRevision` corrects. */
  #next: number;
  #isIdle = false;
  /** Called when an idle watcher has something to read again. */
  onReady: () => void = () => {};

  constructor(machine: KvMachine, watchers: Watchers, range: KeyRange, from: number) {
    this.range = range;
    this.#machine = machine;
    this.#watchers = watchers;
    this.#next = from;
  }

  /** Whether the watcher has read all changes, so that `onReady` will announce the next change. */
  get isIdle(): boolean {
    return this.#isIdle;
  }

  /** The first revision with possibly unread changes. */
  get nextRevision(): number {
    return this.#isIdle ? Math.max(this.#next, this.#watchers.seenRevision + 1) : this.#next;
  }

  /**
   * Returns the next changes, or undefined if there are none and the caller should wait for `onReady`.
   * @throws GrpError KV_COMPACTED, KV_UNAVAILABLE
   */
  read(): ChangeBatch | undefined {
    const { store } = this.#machine.state;
    if (this.#isIdle) return undefined;
    this.#watchers.checkCopy();
    while (this.#next <= store.revision) {
      const { found, next } = store.changesWithin(this.range, this.#next, batchChanges, batchBytes);
      invariant(next >= this.#next, 'a watcher never reads a change twice');
      this.#next = next;
      this.#isIdle = next > store.revision;
      if (found.length > 0) return { changes: found, revision: next - 1 };
    }
    this.#isIdle = true;
    return undefined;
  }

  /**
   * Skips revisions in which the range is known not to have changed, so that compacting them does not end the watch.
   */
  skipQuiet(): void {
    const { store } = this.#machine.state;
    const { first } = store.changedBetween(this.range, this.#next);
    this.#isIdle = first === Infinity;
    this.#next = Math.max(this.#next, Math.min(first, store.revision + 1));
  }

  /**
   * Called by `Watchers` to make an idle watcher resume at `revision`. A revision before the cursor is ignored, which
   * happens if the watch starts in the future.
   */
  wake(revision: number): void {
    if (!this.#isIdle || revision < this.#next) return;
    this.#next = revision;
    this.#isIdle = false;
    this.onReady();
  }

  close(): void {
    this.#isIdle = false;
    this.#watchers.close(this);
  }
}

/** Returns a prefix that all keys of a range share. It may be empty. */
function commonPrefixOf({ from, to = '' }: KeyRange): string {
  let length = 0;
  while (length < from.length && from[length] === to[length]) length++;
  // `to` is exclusive, so the prefix can be one character longer: all keys from `a/` up to `a0` begin with `a/`.
  const isNext = to.length === length + 1 && to.charCodeAt(length) === from.charCodeAt(length) + 1;
  return from.slice(0, isNext ? length + 1 : length);
}

/** Watchers by their key, or by the common prefix of their range. */
type Index = Map<string, Set<Watcher>>;

function addTo(index: Index, key: string, watcher: Watcher): Index {
  return index.set(key, (index.get(key) ?? new Set<Watcher>()).add(watcher));
}

function deleteFrom(index: Index | undefined, key: string, watcher: Watcher): boolean {
  const watching = index?.get(key);
  if (watching?.delete(watcher) !== true) return false;
  if (watching.size === 0) index?.delete(key);
  return true;
}

/**
 * All watchers of one server. They are indexed so that a change only has to look at the watchers of its key and of that
 * key's prefixes.
 */
export class Watchers {
  readonly #machine: KvMachine;
  readonly #max: number;
  /** The watchers of single keys. */
  readonly #byKey: Index = new Map();
  /** The watchers of ranges, by the length of their prefix and then by the prefix. */
  readonly #ranges = new Map<number, Index>();
  size = 0;
  /** Idle watchers have seen everything up to this revision. */
  seenRevision: number;
  /** Throws if this server's replica must not be read, because it has diverged from the majority. */
  readonly checkCopy: () => void;

  constructor(machine: KvMachine, max: number, checkCopy: () => void) {
    this.checkCopy = checkCopy;
    this.#machine = machine;
    this.#max = max;
    this.seenRevision = machine.state.store.revision;
    machine.onApplied(({ changes }) => this.#notify(changes));
    machine.onRestored(() => this.#restored());
  }

  /** @throws GrpError KV_WATCHERS_FULL */
  open(key: Uint8Array, rangeEnd: Uint8Array, fromRevision: number): Watcher {
    if (this.size >= this.#max) throw kvError('KV_WATCHERS_FULL', { context: { max: this.#max } });
    this.size++;
    const range = rangeOf(key, rangeEnd);
    const watcher = new Watcher(this.#machine, this, range ?? onlyKey(keyOf(key)), fromRevision);
    if (range === undefined) addTo(this.#byKey, watcher.range.from, watcher);
    else {
      const prefix = commonPrefixOf(range);
      this.#ranges.set(prefix.length, addTo(this.#ranges.get(prefix.length) ?? new Map(), prefix, watcher));
    }
    return watcher;
  }

  close(watcher: Watcher): void {
    const prefix = commonPrefixOf(watcher.range);
    const ranges = this.#ranges.get(prefix.length);
    if (deleteFrom(this.#byKey, watcher.range.from, watcher) || deleteFrom(ranges, prefix, watcher)) this.size--;
    if (ranges?.size === 0) this.#ranges.delete(prefix.length);
  }

  #notify(changes: readonly Version[]): void {
    const [first] = changes;
    if (first === undefined) return;
    const { revision } = first;
    for (const { key } of this.size > 0 ? changes : []) {
      for (const watcher of this.#byKey.get(key) ?? []) watcher.wake(revision);
      for (const [length, ranges] of this.#ranges) {
        for (const watcher of ranges.get(key.slice(0, length)) ?? []) {
          if (isWithin(watcher.range, key)) watcher.wake(revision);
        }
      }
    }
    this.seenRevision = revision;
  }

  /**
   * Called when a snapshot has replaced the state. Nobody was notified of the changes that the snapshot brought, so all
   * idle watchers must look for them in the history.
   */
  #restored(): void {
    const { revision } = this.#machine.state.store;
    if (revision <= this.seenRevision) return;
    // Each watcher resumes at its own cursor. If its client came from another server, it may be ahead of this one.
    for (const index of [this.#byKey, ...this.#ranges.values()]) {
      for (const watching of index.values()) for (const watcher of watching) watcher.wake(watcher.nextRevision);
    }
    this.seenRevision = revision;
  }
}
