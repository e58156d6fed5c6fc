// The rooms in the order of their last messages, so that a search which soon has enough need not visit all rooms.
import type { Room } from './model.ts';

/** The last message of a room. */
interface Head {
  readonly name: string;
  readonly sequence: number;
  /** Its log index. */
  readonly index: number;
}

/** Outdated heads that are kept beyond one for each room. */
const slack = 1_000;

/** An index that is built at its first use. It is not part of a snapshot. */
export class RecentRooms {
  /** Oldest first. Only the last head of a room counts. The list only grows, so readers need no copy. */
  #heads: Head[] | undefined;
  #headsMax = 0;

  /** Call it for each new message. When there are too many heads, the next reader builds the index again. */
  note(head: Head): void {
    if (this.#heads !== undefined && this.#heads.push(head) > this.#headsMax) this.#heads = undefined;
  }

  /** The last message of each room at the first step, newest first. A room may have been deleted since. */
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
