import type { Cancel } from '@grp/core';

/** The listeners of `KvBackend.onStoreChange`. Each of them stands for a lease that the client holds. */
export class StoreChangeListeners {
  readonly #listeners = new Set<() => void>();

  get isEmpty(): boolean {
    return this.#listeners.size === 0;
  }

  add(listener: () => void): Cancel {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  /** Calls each listener once, and removes it. */
  notify(): void {
    const listeners = [...this.#listeners];
    this.#listeners.clear();
    for (const listener of listeners) listener();
  }
}
