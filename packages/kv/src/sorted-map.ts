/** Entries of one page. A change copies at most one page while a copy of the map is in use. */
const pageMax = 256;

interface Page<Value> {
  readonly keys: string[];
  readonly values: Value[];
  /** The map that can change this page. After `copy`, no map can. */
  owner: object;
}

/**
 * A map in the order of its keys, which are compared by their UTF-16 code units. `copy` needs only one reference for
 * each page, and the copy never changes. So a snapshot can be read from it while the map changes.
 */
export class SortedMap<Value> {
  #pages: Page<Value>[] = [];
  #owner = {};
  size = 0;
  // The position of the last key that was looked for. The same key or its neighbours often follow.
  #number = 0;
  #at = 0;

  get(key: string): Value | undefined {
    const page = this.#pages[this.#pageOf(key)];
    if (page === undefined) return undefined;
    const at = this.#positionIn(page, key);
    return page.keys[at] === key ? page.values[at] : undefined;
  }

  set(key: string, value: Value): void {
    const number = this.#pageOf(key);
    const page = this.#own(number);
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
    if (keys.length > pageMax) this.#split(number, page, at === pageMax);
  }

  delete(key: string): boolean {
    const number = this.#pageOf(key);
    if (this.get(key) === undefined) return false;
    const page = this.#own(number);
    const at = lowerBound(page.keys, key);
    page.keys.splice(at, 1);
    page.values.splice(at, 1);
    this.size--;
    if (page.keys.length === 0) this.#pages.splice(number, 1);
    return true;
  }

  /** Entries from `from` on, without `to`. The map must not change meanwhile, so use a copy if it might. */
  *range(from: string, to?: string): Generator<readonly [string, Value], void, void> {
    let number = this.#pageOf(from);
    let at = lowerBound(this.#pages[number]?.keys ?? [], from);
    for (; number < this.#pages.length; number++, at = 0) {
      const { keys, values } = this.#pages[number] as Page<Value>;
      for (; at < keys.length; at++) {
        const key = keys[at] as string;
        if (to !== undefined && key >= to) return;
        yield [key, values[at] as Value];
      }
    }
  }

  /** The number of entries from `from` on, without `to`. */
  count(from: string, to?: string): number {
    const first = this.#pageOf(from);
    const last = to === undefined ? this.#pages.length - 1 : this.#pageOf(to);
    let count = 0;
    for (let number = first; number <= last; number++) count += (this.#pages[number]?.keys ?? []).length;
    count -= lowerBound(this.#pages[first]?.keys ?? [], from);
    if (to === undefined) return count;
    const { keys = [] } = this.#pages[last] ?? {};
    return Math.max(0, count - keys.length + lowerBound(keys, to));
  }

  /** Returns a copy with the current entries. */
  copy(): SortedMap<Value> {
    const copy = new SortedMap<Value>();
    copy.#pages = [...this.#pages];
    copy.size = this.size;
    this.#owner = {}; // from now on, no map can change these pages
    return copy;
  }

  /** The last page that starts at or before the key. */
  #pageOf(key: string): number {
    const pages = this.#pages;
    const known = this.#number;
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
    this.#number = low;
    return low;
  }

  #positionIn({ keys }: Page<Value>, key: string): number {
    const at = this.#at;
    const isAfter = at <= keys.length && (at === 0 || (keys[at - 1] as string) < key);
    if (!isAfter || (at < keys.length && key > (keys[at] as string))) this.#at = lowerBound(keys, key);
    return this.#at;
  }

  #own(number: number): Page<Value> {
    const page = this.#pages[number];
    if (page?.owner === this.#owner) return page;
    const { keys = [], values = [] } = page ?? {};
    const own = { keys: [...keys], values: [...values], owner: this.#owner };
    this.#pages[number] = own;
    return own;
  }

  #split(number: number, { keys, values }: Page<Value>, isLast: boolean): void {
    const isAtEnd = number === this.#pages.length - 1 && isLast;
    const half = isAtEnd ? keys.length - 1 : keys.length >> 1;
    this.#pages.splice(number + 1, 0, { keys: keys.splice(half), values: values.splice(half), owner: this.#owner });
  }
}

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
