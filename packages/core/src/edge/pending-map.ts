/** The map is copied after this many additions, plus one for each entry that it has. */
const renewalCount = 256;

/**
 * A map for calls in progress, whose entries come and go quickly. In V8, each outdated table of a `Map` points to the next one.
 * Once one of them is in the old heap, all later ones and their entries survive each collection of the young heap. So this
 * replaces its `Map` with a copy from time to time, which ends the chain.
 */
export class PendingMap<Key, Value> {
  #map = new Map<Key, Value>();
  #addedCount = 0;

  get size(): number {
    return this.#map.size;
  }

  has(key: Key): boolean {
    return this.#map.has(key);
  }

  get(key: Key): Value | undefined {
    return this.#map.get(key);
  }

  set(key: Key, value: Value): void {
    if (++this.#addedCount > renewalCount + this.#map.size) {
      this.#addedCount = 0;
      this.#map = new Map(this.#map);
    }
    this.#map.set(key, value);
  }

  delete(key: Key): boolean {
    return this.#map.delete(key);
  }

  clear(): void {
    this.#map.clear();
  }

  /** The present keys, oldest first. Later changes do not affect the list. */
  keys(): Key[] {
    return [...this.#map.keys()];
  }

  /** The present values, oldest first. Later changes do not affect the list. */
  values(): Value[] {
    return [...this.#map.values()];
  }
}
