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

const batchChanges = 1_000;

/** Watches one key or a range. It has no queue, because it reads the store's history from its own position on. */
export class Watcher {
  readonly range: KeyRange;
  readonly #machine: KvMachine;
  readonly #watchers: Watchers;
  #next: number;
  #isIdle = false;
  /** Called once when there are new changes after `read` has returned nothing. */
  onReady: () => void = () => {};

  constructor(machine: KvMachine, watchers: Watchers, range: KeyRange, from: number) {
    this.range = range;
    this.#machine = machine;
    this.#watchers = watchers;
    this.#next = from;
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
      const { found, next } = store.changesWithin(this.range, this.#next, batchChanges);
      invariant(next >= this.#next, 'a watcher never reads a change twice');
      this.#next = next;
      if (found.length > 0) return { changes: found, revision: next - 1 };
    }
    this.#isIdle = true;
    return undefined;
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

/** All watchers of one server. For each change, only the watchers of its key and all ranges are checked. */
export class Watchers {
  readonly #machine: KvMachine;
  readonly #max: number;
  readonly #byKey = new Map<string, Set<Watcher>>();
  readonly #ranges = new Set<Watcher>();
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
    machine.onApplied(({ changes }) => this.#tell(changes));
    machine.onRestored(() => this.#restored());
  }

  /** @throws GrpError KV_WATCHERS_FULL */
  open(key: Uint8Array, rangeEnd: Uint8Array, fromRevision: number): Watcher {
    if (this.size >= this.#max) throw kvError('KV_WATCHERS_FULL', { context: { max: this.#max } });
    this.size++;
    const range = rangeOf(key, rangeEnd);
    const watcher = new Watcher(this.#machine, this, range ?? onlyKey(keyOf(key)), fromRevision);
    if (range !== undefined) this.#ranges.add(watcher);
    else {
      const watching = this.#byKey.get(watcher.range.from) ?? new Set();
      this.#byKey.set(watcher.range.from, watching.add(watcher));
    }
    return watcher;
  }

  close(watcher: Watcher): void {
    const { from } = watcher.range;
    const watching = this.#byKey.get(from);
    if (watching?.delete(watcher) === true) {
      if (watching.size === 0) this.#byKey.delete(from);
      this.size--;
    } else if (this.#ranges.delete(watcher)) this.size--;
  }

  #tell(changes: readonly Version[]): void {
    const [first] = changes;
    if (first === undefined) return;
    const { revision } = first;
    for (const { key } of this.size > 0 ? changes : []) {
      for (const watcher of this.#byKey.get(key) ?? []) watcher.wake(revision);
      for (const watcher of this.#ranges) if (isWithin(watcher.range, key)) watcher.wake(revision);
    }
    this.seenRevision = revision;
  }

  /** A snapshot has replaced the state. Watchers that were up to date must read the changes in between. */
  #restored(): void {
    const next = this.seenRevision + 1;
    const { revision } = this.#machine.state.store;
    if (revision < next) return;
    this.seenRevision = revision;
    for (const watching of [...this.#byKey.values(), this.#ranges]) for (const watcher of watching) watcher.wake(next);
  }
}
