import type { Cancel } from './ports.ts';

/** The options of `iterate`. */
export interface IterateOptions {
  /** Ends the iteration, without an error. */
  readonly signal?: AbortSignal;
  /**
   * Events that wait for a slow reader (default 1,024). If there are more, the oldest are dropped, and `onDropped` gets
   * their number.
   */
  readonly bufferMax?: number;
  readonly onDropped?: (count: number) => void;
}

/**
 * Listeners for one type of event. If a listener throws an error, the others are still called, and `onListenerError`
 * gets the error.
 */
export class Events<Event> {
  readonly #listeners = new Set<(event: Event) => void>();
  readonly #closers = new Set<() => void>();
  readonly #onListenerError: (cause: unknown) => void;
  #closed = false;

  constructor(onListenerError: (cause: unknown) => void = () => {}) {
    this.#onListenerError = onListenerError;
  }

  /** The number of current listeners and iterations. */
  get listenerCount(): number {
    return this.#listeners.size;
  }

  /** Calls the listener for each event from now on. */
  on(listener: (event: Event) => void): Cancel {
    const own = (event: Event): void => listener(event); // so that one function can be added twice
    this.#listeners.add(own);
    return () => void this.#listeners.delete(own);
  }

  emit(event: Event): void {
    for (const listener of Array.from(this.#listeners)) {
      try {
        listener(event);
      } catch (cause) {
        this.#onListenerError(cause);
      }
    }
  }

  /**
   * Returns the events from now on, until `signal` aborts or `close` is called. End the loop with `break` or
   * `return()`, so that it stops listening.
   */
  iterate(options: IterateOptions = {}): AsyncGenerator<Event, void, void> {
    const iteration = this.#iterate(options);
    void iteration.next(); // starts the generator, so that it does not miss events before the first `next`
    return iteration;
  }

  /** The same, after a first value without meaning. */
  async *#iterate({ signal, bufferMax = 1_024, onDropped }: IterateOptions): AsyncGenerator<Event, void, void> {
    const buffer: Event[] = [];
    let ended = this.#closed || signal?.aborted === true;
    let wakeUp: () => void = () => {};
    const end = (): void => {
      ended = true;
      wakeUp();
    };
    const cancel = this.on((event) => {
      buffer.push(event);
      if (buffer.length > bufferMax) {
        const dropped = buffer.splice(0, buffer.length - bufferMax);
        onDropped?.(dropped.length);
      }
      wakeUp();
    });
    signal?.addEventListener('abort', end, { once: true });
    this.#closers.add(end);
    try {
      yield undefined as Event;
      for (;;) {
        while (buffer.length > 0) yield buffer.shift() as Event;
        if (ended) return;
        await new Promise<void>((resolve) => (wakeUp = resolve));
      }
    } finally {
      cancel();
      signal?.removeEventListener('abort', end);
      this.#closers.delete(end);
    }
  }

  /** Ends all iterations and removes all listeners. */
  close(): void {
    this.#closed = true;
    for (const end of Array.from(this.#closers)) end();
    this.#listeners.clear();
  }
}
