/** A FIFO queue whose `shift` takes amortized constant time. `Array.shift` takes linear time on a long array. */
export class Queue<Item> {
  #items: (Item | undefined)[] = [];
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
    // V8 would reserve 17 slots for the first item. Thousands of waiting responses may each have a queue of one item.
    if (this.#items.length === 0) this.#items = [item];
    else this.#items.push(item);
  }

  shift(): void {
    this.#items[this.#start++] = undefined;
    if (this.#start * 2 < this.#items.length) return;
    this.#items.splice(0, this.#start);
    this.#start = 0;
  }
}
