/** The map is copied once every `renewalCount + size` calls of `set`. Adding the size amortizes the cost of copying. */
const renewalCount = 256;

/**
 * A map for entries that come and go quickly, such as calls in flight. It avoids a garbage collection problem in V8.
 *
 * As entries are added and deleted, a `Map` keeps replacing its internal hash table, and each obsolete table points to
 * its successor. Once one table has been promoted to the old generation, all later tables and their entries survive
 * every minor collection. This class breaks that chain by replacing its `Map` with a copy from time to time.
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

  /** Returns the current keys, oldest first. Later changes do not affect the list. */
  keys(): Key[] {
    return [...this.#map.keys()];
  }

  /** Returns the current values, oldest first. Later changes do not affect the list. */
  values(): Value[] {
    return [...this.#map.values()];
  }
}
