// oxlint-disable-next-line no-restricted-imports -- no outcome depends on the seed
import { randomBytes } from 'node:crypto';
import type { MessagePage } from './model.ts';

const slotsMin = 1_024;

/**
 * Finds a message by the id of its request. It stores two numbers for each message instead of an object, because
 * millions of objects would slow down the garbage collector.
 */
export class MessageIds {
  /**
   * Clients choose the ids. The secret seed prevents that somebody chooses many with the same slot. No outcome depends
   * on it.
   */
  readonly #seed = randomBytes(4).readInt32LE();
  #pages: MessagePage[] = [];
  /** For each slot: the hash of an id, and the number of its page, from 1 (0: the slot is free). */
  #slots = new Uint32Array(2 * slotsMin);
  #size = 0;

  has(id: string): boolean {
    return this.pageOf(id) !== undefined;
  }

  /** Returns the page with the message. */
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
    // At most half of the slots are used, so that a free one is found quickly.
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

  /** Makes a table of the right size, without the pages whose messages are all forgotten. */
  #rebuild(): void {
    const [slots, pages] = [this.#slots, this.#pages];
    this.#pages = [];
    const numbers = Uint32Array.from(
      pages,
      (page) => (page.number = page.ends.length > 0 ? this.#pages.push(page) : 0),
    );
    const numberAt = (at: number): number =>
      slots[at + 1] === 0 ? 0 : (numbers[(slots[at + 1] as number) - 1] as number);
    this.#size = 0;
    for (let at = 0; at < slots.length; at += 2) if (numberAt(at) !== 0) this.#size++;
    let length = 2 * slotsMin;
    while (length < this.#size * 6) length *= 2;
    this.#slots = new Uint32Array(length);
    for (let at = 0; at < slots.length; at += 2) if (numberAt(at) !== 0) this.#put(slots[at] as number, numberAt(at));
  }

  /** The number of slots is a power of two. */
  #placeOf(hash: number): number {
    return 2 * (hash & (this.#slots.length / 2 - 1));
  }

  /** Mixes four bytes at a time, as MurmurHash3 does. */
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
