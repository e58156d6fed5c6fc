// The position of a watch in its room. A restore or a recovery drops the newest messages, and new ones get their
// sequences. So a sequence alone does not say which messages the reader has.
import type { ChatMessage } from './results.ts';

type Mark = Pick<ChatMessage, 'sequence' | 'id' | 'index' | 'at'>;

/** What a room has at a sequence. `absent`: it ends before. `forgotten`: it begins after. */
export type Probed = Mark | 'absent' | 'forgotten';

/** A watch remembers the ids of so many messages. */
export const marksMax = 256;

/** Which messages of a room a reader has. */
export class WatchPosition {
  /** The sequence of the last one. */
  last: number;
  /** The newest messages up to `last`, oldest first. Empty: no server has shown yet that the room has reached `last`. */
  #marks: Mark[] = [];

  constructor(after: number) {
    this.last = after;
  }

  /** Takes the next message of a stream. False: the reader has it already. */
  advance({ sequence, id, index, at }: Mark): boolean {
    const isNew = sequence > this.last;
    if (!isNew && this.#marks.length > 0) return false;

    if (this.#marks.push({ sequence, id, index, at }) > marksMax) this.#marks.shift();
    this.last = Math.max(this.last, sequence);
    return isNew;
  }

  /** Takes what a new stream has at `last`. False: the room has lost that message, so call `rewind`. */
  resume(found: Probed): boolean {
    if (this.#marks.length > 0) return this.#isOld(found);
    if (this.last > 0 && found !== 'absent') this.advance(markOf(found, this.last));
    return true;
  }

  /**
   * Goes back to the last message that has survived. For example, the reader has 1 to 9, the backup had 1 to 6, and two
   * messages were sent since the restore: 7 and 8 have other ids, and 9 is absent, so `last` becomes 6.
   */
  async rewind(probe: (sequence: number) => Promise<Probed>): Promise<void> {
    // A binary search. Invariant: the message at `low` has survived, and the one at `high` has not.
    let [low, high] = [0, this.last];
    let survivor: Mark | undefined;
    while (high - low > 1) {
      const middle = low + Math.floor((high - low) / 2);
      const found = await probe(middle);
      if (found !== 'absent' && this.#isOld(found)) [low, survivor] = [middle, markOf(found, middle)];
      else high = middle;
    }

    this.last = low;
    this.#marks = survivor === undefined ? [] : [...this.#marks.filter(({ sequence }) => sequence < low), survivor];
  }

  /** Without a remembered id, a message is old if it precedes the next remembered one, both in the log and in time. */
  #isOld(found: Probed): boolean {
    if (typeof found === 'string') return found === 'forgotten';
    const mark = this.#marks.find(({ sequence }) => sequence >= found.sequence);
    if (mark === undefined) return false;
    return mark.sequence === found.sequence ? mark.id === found.id : found.index <= mark.index && found.at <= mark.at;
  }
}

/** No message equals or precedes the mark of a forgotten one. */
function markOf(found: Exclude<Probed, 'absent'>, sequence: number): Mark {
  return found === 'forgotten' ? { sequence, id: '', index: 0, at: 0 } : found;
}
