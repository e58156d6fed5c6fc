// Keeps the names of all accounts sorted, so that a page of the list can start where the previous page ended.
//
// The names are split into chunks. In a single array, each new name would move half of all names on average, and
// restoring a snapshot with a million accounts would take quadratic time.

/** A chunk is split in two when it grows beyond this many names. */
const chunkNamesMax = 512;

/** A set of names in ascending order. */
export class SortedNames {
  readonly #chunks: string[][] = [[]];
  /** The boundaries between the chunks: a name that is greater than `#bounds[n]` belongs after chunk `n`. */
  readonly #bounds: string[] = [];

  constructor(names: Iterable<string> = []) {
    for (const name of names) this.add(name);
  }

  add(name: string): void {
    const { number, chunk, at } = this.#find(name);
    if (chunk[at] === name) return;
    chunk.splice(at, 0, name);
    if (chunk.length <= chunkNamesMax) return;
    this.#chunks.splice(number + 1, 0, chunk.splice(chunkNamesMax / 2));
    this.#bounds.splice(number, 0, chunk.at(-1) as string);
  }

  delete(name: string): void {
    const { chunk, at } = this.#find(name);
    if (chunk[at] === name) chunk.splice(at, 1);
  }

  /** Yields the names that sort after `name`, in order. The set must not change during the iteration. */
  *after(name: string): Generator<string, void, void> {
    const { number, chunk, at } = this.#find(name);
    yield* chunk.slice(chunk[at] === name ? at + 1 : at);
    for (let next = number + 1; next < this.#chunks.length; next++) yield* this.#chunks[next] as string[];
  }

  /** Returns where a name is or would be inserted: the chunk, that chunk's `number`, and the offset `at` within it. */
  #find(name: string): { readonly number: number; readonly chunk: string[]; readonly at: number } {
    const number = lowerBound(this.#bounds, name);
    const chunk = this.#chunks[number] as string[];
    return { number, chunk, at: lowerBound(chunk, name) };
  }
}

/** Returns how many values of a sorted array are less than `wanted`. */
export function lowerBound<Value extends string | number>(sorted: readonly Value[], wanted: Value): number {
  let low = 0;
  let high = sorted.length;
  while (low < high) {
    const middle = (low + high) >> 1;
    if ((sorted[middle] as Value) < wanted) low = middle + 1;
    else high = middle;
  }
  return low;
}
