// A sorted map with cheap copies. The store keeps its keys in it (store.ts), so that a snapshot can be read from a copy
// while commands keep changing the original.
//
// The entries are held in an ordered list of pages, each with a sorted array of keys. A lookup is a binary search for
// the page, followed by one within the page. A page is split when it overflows, and removed when it is empty.
//
// Pages are copy-on-write. `copy` shares all pages between the two maps, and a map clones a shared page when it first
// changes that page.

/** The maximum number of entries in a page. This bounds the cost of an insertion, and of cloning a shared page. */
const pageMax = 256;

interface Page<Value> {
  readonly keys: string[];
  readonly values: Value[];
  /** The `#owner` token of the map that may change this page in place. After `copy`, no map has that token. */
  owner: object;
}

/** A map that is sorted by its keys, which are compared by their UTF-16 code units. */
export class SortedMap<Value> {
  #pages: Page<Value>[] = [];
  #owner = {};
  size = 0;
  // Where the last lookup ended. The next lookup tries this place first, because it is often for the same key or a
  // neighbour. Both values are only hints, and are checked before use.
  #lastPageIndex = 0;
  #lastPosition = 0;

  get(key: string): Value | undefined {
    const page = this.#pages[this.#pageOf(key)];
    if (page === undefined) return undefined;
    const at = this.#positionIn(page, key);
    return page.keys[at] === key ? page.values[at] : undefined;
  }

  set(key: string, value: Value): void {
    const pageIndex = this.#pageOf(key);
    const page = this.#writablePage(pageIndex);
    const { keys, values } = page;
    const at = this.#positionIn(page, key);
    if (keys[at] === key) {
      values[at] = value;
      return;
    }
    if (at === keys.length) {
      keys.push(key);
      values.push(value);
    } else {
      keys.splice(at, 0, key);
      values.splice(at, 0, value);
    }
    this.size++;
    if (keys.length > pageMax) this.#split(pageIndex, page, { wasAppended: at === pageMax });
  }

  delete(key: string): boolean {
    const pageIndex = this.#pageOf(key);
    if (this.get(key) === undefined) return false;
    const page = this.#writablePage(pageIndex);
    const at = lowerBound(page.keys, key);
    page.keys.splice(at, 1);
    page.values.splice(at, 1);
    this.size--;
    if (page.keys.length === 0) this.#pages.splice(pageIndex, 1);
    return true;
  }

  /**
   * Yields the entries from `from` (inclusive) to `to` (exclusive). The map must not change during the iteration, so
   * iterate over a copy if it might.
   */
  *range(from: string, to?: string): Generator<readonly [string, Value], void, void> {
    let pageIndex = this.#pageOf(from);
    let at = lowerBound(this.#pages[pageIndex]?.keys ?? [], from);
    for (; pageIndex < this.#pages.length; pageIndex++, at = 0) {
      const { keys, values } = this.#pages[pageIndex] as Page<Value>;
      for (; at < keys.length; at++) {
        const key = keys[at] as string;
        if (to !== undefined && key >= to) return;
        yield [key, values[at] as Value];
      }
    }
  }

  /** Counts the entries from `from` (inclusive) to `to` (exclusive). */
  count(from: string, to?: string): number {
    const first = this.#pageOf(from);
    const last = to === undefined ? this.#pages.length - 1 : this.#pageOf(to);
    // Add up whole pages, and then subtract the keys before `from` in the first page and from `to` on in the last.
    let count = 0;
    for (let pageIndex = first; pageIndex <= last; pageIndex++) count += (this.#pages[pageIndex]?.keys ?? []).length;
    count -= lowerBound(this.#pages[first]?.keys ?? [], from);
    if (to === undefined) return count;
    const { keys = [] } = this.#pages[last] ?? {};
    return Math.max(0, count - keys.length + lowerBound(keys, to));
  }

  /** Returns a copy that later changes to this map do not affect. It costs only one reference per page. */
  copy(): SortedMap<Value> {
    const copy = new SortedMap<Value>();
    copy.#pages = [...this.#pages];
    copy.size = this.size;
    this.#owner = {}; // a new token, so that this map also has to clone the shared pages
    return copy;
  }

  /** Returns the index of the last page that starts at or before `key`, or 0 if there is none. */
  #pageOf(key: string): number {
    const pages = this.#pages;
    const known = this.#lastPageIndex;
    const isAfter = known < pages.length && ((pages[known] as Page<Value>).keys[0] as string) <= key;
    if (isAfter && (known + 1 === pages.length || key < ((pages[known + 1] as Page<Value>).keys[0] as string))) {
      return known;
    }
    let low = 0;
    let high = pages.length - 1;
    while (low < high) {
      const middle = (low + high + 1) >> 1;
      if (((pages[middle] as Page<Value>).keys[0] as string) <= key) low = middle;
      else high = middle - 1;
    }
    this.#lastPageIndex = low;
    return low;
  }

  /** Returns the position in a page at which `key` is, or would be inserted. */
  #positionIn({ keys }: Page<Value>, key: string): number {
    const at = this.#lastPosition;
    const isAfter = at <= keys.length && (at === 0 || (keys[at - 1] as string) < key);
    if (!isAfter || (at < keys.length && key > (keys[at] as string))) this.#lastPosition = lowerBound(keys, key);
    return this.#lastPosition;
  }

  /** Returns a page that this map may change. Clones the page if it is shared, and creates it if the map is empty. */
  #writablePage(pageIndex: number): Page<Value> {
    const page = this.#pages[pageIndex];
    if (page?.owner === this.#owner) return page;
    const { keys = [], values = [] } = page ?? {};
    const own = { keys: [...keys], values: [...values], owner: this.#owner };
    this.#pages[pageIndex] = own;
    return own;
  }

  /**
   * Splits an overfull page in half. If the new key is the greatest in the map, only that key moves to the new page, so
   * that keys inserted in ascending order leave full pages behind.
   */
  #split(pageIndex: number, { keys, values }: Page<Value>, { wasAppended }: { wasAppended: boolean }): void {
    const isAtEnd = pageIndex === this.#pages.length - 1 && wasAppended;
    const half = isAtEnd ? keys.length - 1 : keys.length >> 1;
    this.#pages.splice(pageIndex + 1, 0, { keys: keys.splice(half), values: values.splice(half), owner: this.#owner });
  }
}

/** Returns the index of the first key that is not less than `key`, or `keys.length` if there is none. */
function lowerBound(keys: readonly string[], key: string): number {
  let low = 0;
  let high = keys.length;
  if (high > 0 && (keys[high - 1] as string) < key) return high;
  while (low < high) {
    const middle = (low + high) >> 1;
    if ((keys[middle] as string) < key) low = middle + 1;
    else high = middle;
  }
  return low;
}
