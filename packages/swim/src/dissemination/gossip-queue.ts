import { invariant } from '@grp/core';
import { partOverheadBytes } from '@grp/memberlist-wire';

/** Most messages in one datagram. */
const partsMax = 64;
/** After this many messages that do not fit into the rest of a datagram, it counts as full. */
const misfitsMax = 8;

/** Messages that were sent equally often, with their keys; the newest comes last. */
interface Level {
  readonly keys: string[];
  readonly parts: Uint8Array[];
}

/**
 * Messages that wait to be passed on. A newer message replaces an older one with the same key. Messages that were sent
 * least often go first, and among those the newest (SWIM §4.1).
 */
export class GossipQueue {
  readonly #keys = new Set<string>();
  readonly #limit: number;
  /** By the number of sends. There is no object for each message, because reading thousands of them would take long. */
  readonly #levels: Level[] = [];

  constructor(limit: number) {
    this.#limit = limit;
  }

  get size(): number {
    return this.#keys.size;
  }

  add(key: string, part: Uint8Array): void {
    this.drop(key);
    // A full queue drops the oldest of the messages that were sent most often, because others probably have it.
    const spare = this.#keys.size < this.#limit ? undefined : this.#levels.findLast(({ keys }) => keys.length > 0);
    if (spare !== undefined) this.#keys.delete(remove(spare, 0));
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
   * The messages for one datagram: at most `bytes`, including their overhead. `counted` is false for a receiver that is
   * down, so that this does not count as one of the sends to live members.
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

/** Removes a message, and returns its key. Usually, it is the last one. */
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
