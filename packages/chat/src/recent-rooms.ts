// Orders the rooms by their latest message. A search (server/search.ts) reads the newest messages first, so with this
// index it can stop as soon as it has enough results, without visiting every room.
import type { Room } from './model.ts';

/** A message that was the latest in its room when it was recorded. */
interface Head {
  readonly name: string;
  readonly sequence: number;
  /** The message's log index. */
  readonly index: number;
}

/** The list may grow to twice its initial length plus this many heads before it is discarded. */
const slack = 1_000;

/** The index is built on first use, and is not part of a snapshot. */
export class RecentRooms {
  /**
   * The heads in log order, or undefined until the next reader builds the list. A new message appends a head, which
   * makes the room's earlier heads stale. The array is append-only, so readers can iterate without copying it.
   */
  #heads: Head[] | undefined;
  #headsMax = 0;

  /** Call this for each new message. If too many heads have accumulated, the list is discarded. */
  note(head: Head): void {
    if (this.#heads !== undefined && this.#heads.push(head) > this.#headsMax) this.#heads = undefined;
  }

  /**
   * Yields the latest message of each room, newest first, as of the start of the iteration. A room may have been
   * deleted since its head was recorded. `rooms` is only called if the index has to be built.
   */
  *newestFirst(rooms: () => Iterable<Room>): Generator<Head, void, void> {
    const heads = this.#heads ?? this.#build(rooms());
    const seen = new Set<string>();
    for (let at = heads.length - 1; at >= 0; at--) {
      const head = heads[at] as Head;
      if (seen.has(head.name)) continue;
      seen.add(head.name);
      yield head;
    }
  }

  #build(rooms: Iterable<Room>): readonly Head[] {
    const heads = [...rooms].flatMap(({ name, messages }) => {
      const last = messages.record(messages.length);
      return last === undefined ? [] : [{ name, sequence: last.sequence, index: last.index }];
    });
    this.#heads = heads.toSorted((a, b) => a.index - b.index);
    this.#headsMax = 2 * heads.length + slack;
    return this.#heads;
  }
}
