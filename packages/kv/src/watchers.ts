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

/** A batch ends with the revision in which it reaches one of these sizes. */
const batchChanges = 1_000;
const batchBytes = 524_288;

/** Watches one key or a range. It has no queue, because it reads the store's history from its own position on. */
export class Watcher {
  readonly range: KeyRange;
  readonly #machine: KvMachine;
  readonly #watchers: Watchers;
  #next: number;
  #isIdle = false;
  /** Called once when there are new changes after `read` has returned all earlier ones. */
  onReady: () => void = () => {};

  constructor(machine: KvMachine, watchers: Watchers, range: KeyRange, from: number) {
    this.range = range;
    this.#machine = machine;
    this.#watchers = watchers;
    this.#next = from;
  }

  /** Whether it has read all changes, so that `onReady` announces the next one. */
  get isIdle(): boolean {
    return this.#isIdle;
  }

  /** The first revision with possibly unread changes. */
  get nextRevision(): number {
    return this.#isIdle ? Math.max(this.#next, this.#watchers.seenRevision + 1) : this.#next;
  }

  /** Returns the next changes. Undefined: there are none now; wait for `onReady`. @throws GrpError KV_COMPACTED, KV_UNAVAILABLE */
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

  /** Passes over the revisions before the range's next change, so that their compaction does not end this watcher. */
  skipQuiet(): void {
    const { store } = this.#machine.state;
    const { first } = store.changedBetween(this.range, this.#next);
    this.#isIdle = first === Infinity;
    this.#next = Math.max(this.#next, Math.min(first, store.revision + 1));
  }

  /** For `Watchers`: the range has changed, for the first time since `nextRevision`. */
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

/** The start that all keys of a range have in common. It may be empty. */
function prefixOf({ from, to = '' }: KeyRange): string {
  let length = 0;
  while (length < from.length && from[length] === to[length]) length++;
  // All keys from `a/` to `a0` begin with `a/`.
  const isNext = to.length === length + 1 && to.charCodeAt(length) === from.charCodeAt(length) + 1;
  return from.slice(0, isNext ? length + 1 : length);
}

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

/** All watchers of one server. For each change, only the watchers of its key and of its prefixes are checked. */
export class Watchers {
  readonly #machine: KvMachine;
  readonly #max: number;
  readonly #byKey: Index = new Map();
  /** The watchers of ranges, by the length of their prefix and then by the prefix. */
  readonly #ranges = new Map<number, Index>();
  size = 0;
  /** Idle watchers have seen everything up to this revision. */
  seenRevision: number;
  /** Throws if this server's replica must not be read. */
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
      const prefix = prefixOf(range);
      this.#ranges.set(prefix.length, addTo(this.#ranges.get(prefix.length) ?? new Map(), prefix, watcher));
    }
    return watcher;
  }

  close(watcher: Watcher): void {
    const prefix = prefixOf(watcher.range);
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

  /** A snapshot has replaced the state. Watchers that were up to date must read the changes in between. */
  #restored(): void {
    const { revision } = this.#machine.state.store;
    if (revision <= this.seenRevision) return;
    // Each from its own position: after a failover, a watcher may be ahead of this server.
    for (const index of [this.#byKey, ...this.#ranges.values()]) {
      for (const watching of index.values()) for (const watcher of watching) watcher.wake(watcher.nextRevision);
    }
    this.seenRevision = revision;
  }
}
