// Tracks which messages of a room the reader of a watch (watch.ts) has received, so that a new stream can continue at
// the right place.
//
// A sequence number alone is not always enough for that. A restore or a recovery skips the numbers of lost messages, but
// a chat that was imported or forked reuses them. So the watch also remembers the ids of recent messages, and
// compares them with what the server has whenever it reconnects.
import type { ChatMessage } from './results.ts';

/** What a watch remembers of a message, in order to recognize it later. */
type Mark = Pick<ChatMessage, 'sequence' | 'id' | 'index' | 'at'>;

/**
 * What a server has at one sequence number of a room: a message, `absent` if the room has not reached that number, or
 * `forgotten` if the number was skipped, or its message has been removed, for example because of its age.
 */
export type Probed = Mark | 'absent' | 'forgotten';

/** A watch remembers this many of the latest messages. */
export const marksMax = 256;

export class WatchPosition {
  /** The sequence number of the last message that the reader has. */
  last: number;
  /**
   * The latest messages up to `last`, oldest first. It is empty until a server has shown that the room has reached
   * `last`.
   */
  #marks: Mark[] = [];

  constructor(after: number) {
    this.last = after;
  }

  /** Records the next message of a stream. Returns false if the reader already has it. */
  advance({ sequence, id, index, at }: Mark): boolean {
    const isNew = sequence > this.last;
    // Without any marks, remember even a message that the reader has, so that there is something to compare later.
    if (!isNew && this.#marks.length > 0) return false;

    if (this.#marks.push({ sequence, id, index, at }) > marksMax) this.#marks.shift();
    this.last = Math.max(this.last, sequence);
    return isNew;
  }

  /**
   * Checks what a new stream has found at `last`. Returns false if the room has lost the reader's last message, in
   * which case the caller must `rewind`. If there are no marks to compare with yet, the server is trusted.
   */
  resume(found: Probed): boolean {
    if (this.#marks.length > 0) return this.#hasSurvived(found);
    if (this.last > 0 && found !== 'absent') this.advance(markOf(found, this.last));
    return true;
  }

  /**
   * Moves `last` back to the newest message that has survived a restore. For example, the reader has 1 to 9, the backup
   * had 1 to 6, and two messages were sent since the restore. Then 7 and 8 have different ids and 9 is absent, so
   * `last` becomes 6.
   * @param probe asks a server what it has at a sequence number
   */
  async rewind(probe: (sequence: number) => Promise<Probed>): Promise<void> {
    // A binary search. Invariant: the message at `low` has survived, and the one at `high` has not.
    let [low, high] = [0, this.last];
    let survivor: Mark | undefined;
    while (high - low > 1) {
      const middle = low + Math.floor((high - low) / 2);
      const found = await probe(middle);
      if (found !== 'absent' && this.#hasSurvived(found)) {
        low = middle;
        survivor = markOf(found, middle);
      } else high = middle;
    }

    this.last = low;
    this.#marks = survivor === undefined ? [] : [...this.#marks.filter(({ sequence }) => sequence < low), survivor];
  }

  /**
   * Whether the server's message is the one that the reader has at this sequence number, rather than a replacement. If
   * there is no mark for that number, the message is accepted if it is no later than the next mark, both in the log and
   * in time. A forgotten message cannot be compared, and is assumed to have survived.
   */
  #hasSurvived(found: Probed): boolean {
    if (typeof found === 'string') return found === 'forgotten';
    const mark = this.#marks.find(({ sequence }) => sequence >= found.sequence);
    if (mark === undefined) return false;
    return mark.sequence === found.sequence ? mark.id === found.id : found.index <= mark.index && found.at <= mark.at;
  }
}

/** For a forgotten message, returns a placeholder that no real message equals or precedes. */
function markOf(found: Exclude<Probed, 'absent'>, sequence: number): Mark {
  return found === 'forgotten' ? { sequence, id: '', index: 0, at: 0 } : found;
}
