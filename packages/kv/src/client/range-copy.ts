// Keeps the entries of `kv.observe` up to date by applying the events of a watch to a local copy. A change then costs
// the servers one event instead of a read of the whole range.
//
// Events are applied in the background as they arrive, even while the reader is busy. Nothing queues up for a slow
// reader: it gets the newest state whenever it asks for the next one.
import { nextTurn } from '@grp/core/internal';
import type { AtRevision, WatchedEvents, WatchedRange } from '../backend.ts';
import { eventTypes, keyOf } from '../bytes.ts';
import type { KeyValue } from '../messages.ts';
import { SortedMap } from '../sorted-map.ts';

/** The entries of a range in the order of their keys. */
interface Entries extends AtRevision<readonly KeyValue[]> {
  readonly range: WatchedRange;
}

interface RangeSource {
  /** Reads the whole range. */
  readonly read: () => Promise<Entries>;
  /** The newest revision of the store if its server runs in this thread, and undefined otherwise. */
  readonly localRevision: () => number | undefined;
}

/** The entries of a range, as they were at one revision. */
class RangeCopy {
  readonly #entries = new SortedMap<KeyValue>();
  readonly #range: WatchedRange;
  revision: number;

  constructor({ range, revision, value }: Entries) {
    this.#range = range;
    this.revision = revision;
    for (const kv of value) this.#entries.set(keyOf(kv.key), kv);
  }

  /** Applies a batch, which consists of whole revisions. Returns whether any of its events was new. */
  apply({ revision, events }: WatchedEvents): boolean {
    let hasChanged = false;
    for (const { type, kv } of events) {
      // The read can be ahead of the watch. If it found revision 9, the copy already has the events of 8 and 9.
      if (kv === undefined || (kv.modRevision || Infinity) <= this.revision) continue;
      if (type === eventTypes.delete) this.#entries.delete(keyOf(kv.key));
      else this.#entries.set(keyOf(kv.key), { ...kv, key: copyOf(kv.key), value: copyOf(kv.value) });
      hasChanged = true;
    }
    this.revision = Math.max(this.revision, revision);
    return hasChanged;
  }

  entries(): Entries {
    const value = Array.from(this.#entries.range(''), ([, kv]) => kv);
    return { range: this.#range, revision: this.revision, value };
  }
}

/**
 * Copies an event's bytes. They can be a view of a whole response, which a long-lived entry must not keep in memory.
 */
function copyOf(bytes: Uint8Array): Uint8Array<ArrayBuffer> {
  return Uint8Array.prototype.slice.call(bytes);
}

/**
 * Yields the entries of a range after it has changed, and ends or throws when the watch does. A caller that stops
 * earlier must abort the watch.
 */
export async function* applyChanges(
  changes: AsyncIterable<WatchedEvents>,
  { read, localRevision }: RangeSource,
): AsyncGenerator<Entries, void, void> {
  let copy: RangeCopy | undefined;
  let hasChanged = false;
  // How the background task `follow` has ended, or undefined while it runs.
  let end: PromiseSettledResult<void> | undefined;
  let wake = (): void => {};

  const follow = async (): Promise<void> => {
    for await (const batch of changes) {
      if (batch.events.length === 0) continue;
      // The store may have been replaced between the caller's read and the start of the watch, and a watch only reports
      // reconnects after its start. So the copy begins with a read of its own, at the first change.
      if (copy === undefined) copy = new RangeCopy(await read());
      else if (!copy.apply(batch)) continue;
      hasChanged = true;
      wake();
    }
  };
  void Promise.allSettled([follow()]).then(([result]) => {
    end = result;
    wake();
  });

  for (;;) {
    if (!hasChanged && end === undefined) await new Promise<void>((resolve) => (wake = resolve));
    // More events may be waiting, for example in a socket after the reader has blocked the event loop. Let the event
    // loop run once to apply them, or such a reader would get one state per batch and fall further and further behind.
    // This is unnecessary if the copy has caught up with a server in this thread.
    if (end === undefined && copy?.revision !== localRevision()) await new Promise<void>(nextTurn);

    if (end?.status === 'rejected') throw end.reason;
    if (end !== undefined || copy === undefined) return;
    hasChanged = false;
    yield copy.entries();
  }
}
