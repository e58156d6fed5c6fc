// The queue of encoded messages that are waiting to be gossiped (SWIM §4.1). gossip.ts takes messages from it to fill
// each outgoing datagram. A message stays queued until it has been sent a given number of times.
//
// Messages that have been sent least often go first, and among those the newest. Each message has a key, such as the
// name of the member that it is about, and replaces any older message with the same key.
import { invariant } from '@grp/core';
import { partOverheadBytes } from '@grp/memberlist-wire/internal';

/** One datagram takes at most this many messages from the queue. */
const partsMax = 64;
/** A datagram is treated as full once this many messages have been too large for its remaining space. */
const misfitsMax = 8;

/** The messages that have been sent the same number of times, oldest first. `keys[i]` is the key of `parts[i]`. */
interface Level {
  readonly keys: string[];
  readonly parts: Uint8Array[];
}

export class GossipQueue {
  readonly #keys = new Set<string>();
  readonly #limit: number;
  /**
   * `#levels[n]` holds the messages that have been sent n times. Levels use parallel arrays, because reading thousands
   * of objects, one for each message, would be slow.
   */
  readonly #levels: Level[] = [];

  constructor(limit: number) {
    this.#limit = limit;
  }

  get size(): number {
    return this.#keys.size;
  }

  add(key: string, part: Uint8Array): void {
    this.drop(key);
    // A full queue evicts the oldest of the messages that were sent most often, since others probably have it by now.
    const evictFrom = this.#keys.size < this.#limit ? undefined : this.#levels.findLast(({ keys }) => keys.length > 0);
    if (evictFrom !== undefined) this.#keys.delete(remove(evictFrom, 0));
    this.#keys.add(key);
    this.#put(0, key, part);
    invariant(this.#keys.size <= this.#limit, 'the gossip queue keeps its limit');
  }

  drop(key: string): void {
    if (!this.#keys.delete(key)) return;
    const level = this.#levels.find(({ keys }) => keys.includes(key));
    invariant(level !== undefined, 'each queued key has a message');
    remove(level, level.keys.indexOf(key));
  }

  clear(): void {
    this.#keys.clear();
    this.#levels.length = 0;
  }

  /**
   * Returns the messages for one datagram, at most `bytes` in total including their overhead. A message leaves the
   * queue once it has been sent `sendsMax` times. Pass `counted` as false for a receiver that is down, so that it does
   * not use up the sends that are meant for live members.
   */
  take(bytes: number, sendsMax: number, counted: boolean): Uint8Array[] {
    const taken: Uint8Array[] = [];
    const sent: { readonly key: string; readonly sends: number }[] = [];
    let left = bytes;
    let misfits = 0;
    for (const [sends, level] of this.#levels.entries()) {
      for (let at = level.parts.length - 1; at >= 0 && taken.length < partsMax && misfits < misfitsMax; at--) {
        const part = level.parts[at] as Uint8Array;
        const size = part.length + partOverheadBytes;
        if (size > left) {
          misfits++;
          continue;
        }
        left -= size;
        taken.push(part);
        if (counted) sent.push({ key: remove(level, at), sends: sends + 1 });
      }
    }
    // Requeue only after the loop above, which would otherwise find the same message again on the next level.
    for (const [index, { key, sends }] of sent.entries()) {
      if (sends < sendsMax) this.#put(sends, key, taken[index] as Uint8Array);
      else this.#keys.delete(key);
    }
    return taken;
  }

  #put(sends: number, key: string, part: Uint8Array): void {
    const { keys, parts } = (this.#levels[sends] ??= { keys: [], parts: [] });
    keys.push(key);
    parts.push(part);
  }
}

/** Removes the message at an index, and returns its key. Removing the last message is the common case, and is fast. */
function remove({ keys, parts }: Level, at: number): string {
  const key = keys[at] as string;
  if (at === keys.length - 1) {
    keys.pop();
    parts.pop();
  } else {
    keys.splice(at, 1);
    parts.splice(at, 1);
  }
  return key;
}
