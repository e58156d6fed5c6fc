/** A FIFO queue whose `shift` takes amortized constant time. `Array.shift` takes linear time on a long array. */
export class Queue<Item> {
  readonly #items: (Item | undefined)[] = [];
  /** The index of the first item. `shift` removes the empty slots before it once they make up half of the array. */
  #start = 0;

  get first(): Item | undefined {
    return this.#items[this.#start];
  }

  set first(item: Item) {
    this.#items[this.#start] = item;
  }

  get last(): Item | undefined {
    return this.#items.at(-1);
  }

  set last(item: Item) {
    this.#items[this.#items.length - 1] = item;
  }

  push(item: Item): void {
    this.#items.push(item);
  }

  shift(): void {
    this.#items[this.#start++] = undefined;
    if (this.#start * 2 < this.#items.length) return;
    this.#items.splice(0, this.#start);
    this.#start = 0;
  }
}
