// An index from a message's id to the page that stores the message (see `MessagePage` in model.ts). A message's id is
// the id of the request that sent it, so `ChatState` uses this index to recognize a retried `send`.
//
// A `Map` with millions of entries would slow down the garbage collector, so this is a hash table with linear probing
// in one typed array. A slot holds only the id's hash and a page number. A lookup confirms a match by searching that
// page.
//
// Entries are never deleted individually. When a message is removed from its page, its slot remains, but lookups no
// longer find the id in the page. `#rebuild` reclaims such slots once the whole page is empty.
// oxlint-disable-next-line no-restricted-imports -- no outcome depends on the seed
import { randomBytes } from 'node:crypto';
import type { MessagePage } from './model.ts';

const slotsMin = 1_024;

/** Finds the page of a message by the message's id, which is a string in the form of `keyOf`. */
export class MessageIds {
  /**
   * Clients choose the ids, so a secret seed prevents an attacker from crafting many ids that collide. Each server has
   * a different seed, which is safe because the result of a lookup does not depend on it.
   */
  readonly #seed = randomBytes(4).readInt32LE();
  /** The page with the number n is at index n - 1. */
  #pages: MessagePage[] = [];
  /** Two elements for each slot: the hash of an id, and the number of its page. Page number 0 marks a free slot. */
  #slots = new Uint32Array(2 * slotsMin);
  /** The number of used slots, including those of messages that have been removed. */
  #size = 0;

  has(id: string): boolean {
    return this.pageOf(id) !== undefined;
  }

  /** Returns the page that contains the message, or undefined if no stored message has this id. */
  pageOf(id: string): MessagePage | undefined {
    const hash = this.#hashOf(id);
    const slots = this.#slots;
    for (let at = this.#placeOf(hash); slots[at + 1] !== 0; at = (at + 2) % slots.length) {
      if (slots[at] !== hash) continue;
      const page = this.#pages[(slots[at + 1] as number) - 1];
      if (page?.find(id) !== undefined) return page;
    }
    return undefined;
  }

  add(id: string, page: MessagePage): void {
    // Keep at least half of the slots free, so that probe sequences stay short. (Each slot is two array elements.)
    if ((this.#size + 1) * 4 > this.#slots.length) this.#rebuild();
    if (page.number === 0) page.number = this.#pages.push(page);
    this.#size++;
    this.#put(this.#hashOf(id), page.number);
  }

  #put(hash: number, page: number): void {
    const slots = this.#slots;
    let at = this.#placeOf(hash);
    while (slots[at + 1] !== 0) at = (at + 2) % slots.length;
    slots[at] = hash;
    slots[at + 1] = page;
  }

  /**
   * Drops the empty pages and their slots, renumbers the other pages, and resizes the table to be at most a third full.
   */
  #rebuild(): void {
    const [slots, pages] = [this.#slots, this.#pages];
    this.#pages = [];
    // The new number of each page, by its old position. An empty page gets 0.
    const numbers = Uint32Array.from(pages, (page) => {
      page.number = page.ends.length > 0 ? this.#pages.push(page) : 0;
      return page.number;
    });
    const numberAt = (at: number): number =>
      slots[at + 1] === 0 ? 0 : (numbers[(slots[at + 1] as number) - 1] as number);
    this.#size = 0;
    for (let at = 0; at < slots.length; at += 2) if (numberAt(at) !== 0) this.#size++;
    let length = 2 * slotsMin;
    while (length < this.#size * 6) length *= 2;
    this.#slots = new Uint32Array(length);
    for (let at = 0; at < slots.length; at += 2) if (numberAt(at) !== 0) this.#put(slots[at] as number, numberAt(at));
  }

  /** Returns the array offset of the first slot to probe. The mask works because the slot count is a power of two. */
  #placeOf(hash: number): number {
    return 2 * (hash & (this.#slots.length / 2 - 1));
  }

  /** Hashes an id four bytes at a time, with the mixing steps of MurmurHash3. */
  #hashOf(id: string): number {
    let hash = this.#seed;
    for (let at = 0; at < id.length; at += 4) {
      const a = id.charCodeAt(at);
      const b = id.charCodeAt(at + 1);
      const c = id.charCodeAt(at + 2);
      const d = id.charCodeAt(at + 3);
      let part = Math.imul(a | (b << 8) | (c << 16) | (d << 24), 0xcc9e2d51);
      part = Math.imul((part << 15) | (part >>> 17), 0x1b873593);
      hash ^= part;
      hash = Math.imul((hash << 13) | (hash >>> 19), 5) + 0xe6546b64;
    }
    hash = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b);
    hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35);
    return (hash ^ (hash >>> 16)) >>> 0;
  }
}
