// `Events` is the typed event emitter behind `on` and `events()` of the objects that grp returns to programs.
//
// It differs from the `EventEmitter` of Node.js in that a failing listener affects neither the emitter nor the other
// listeners, and in that it also runs in browsers. Events can be received by a callback or with `for await`. The
// emitter cannot wait for a slow iterator, so each iterator has a bounded `Backlog`. When that overflows, the
// iterator throws, unless its reader has accepted losses by passing `onDropped`.
import { checkOptions, checkValue, is, type OptionChecks } from './edge/checks.ts';
import { bindContext, detached } from './edge/context.ts';
import { edgeError } from './edge/errors.ts';
import { callbackError, guarded, isThenable, warn } from './edge/guard.ts';
import { stoppable } from './edge/handle.ts';
import type { Cancel } from './ports.ts';

/** The options of `iterate`. */
export interface IterateOptions {
  /** Ends the iteration, without an error. */
  readonly signal?: AbortSignal;
  /**
   * How many events may be buffered for a slow reader. Beyond that, its next read throws EVENTS_READER_BEHIND. The
   * default is 1,024, plus up to 1,048,576 of a burst, as long as the reader does not wait for I/O or a timer.
   */
  readonly bufferMax?: number;
  /** Makes a full buffer drop its oldest events instead of failing the iteration, and gets their number. */
  readonly onDropped?: (count: number) => void;
}

const iterateChecks: OptionChecks<IterateOptions> = {
  signal: is.signal,
  bufferMax: is.whole({ max: Infinity }),
  onDropped: is.function,
};

const bufferMaxDefault = 1_024;
/** The extra room in a backlog during a burst. See `Backlog`. */
const burstMax = 1_048_576;
/** A reader that takes no event during this many microtasks is taken to be waiting for I/O or a timer. */
const idleTurnsMax = 1_000;

/** The names of events that have a field `type`. */
export type EventName<Event> = Event extends { readonly type: infer Name extends string } ? Name : never;

/** The events with this name. */
export type EventNamed<Event, Name> = Event extends { readonly type: infer Names }
  ? Name extends Names
    ? Event
    : never
  : never;

/** The methods for listening to an object's events. Each event has its name in the field `type`. */
export interface Listenable<Event> {
  /** Calls the listener for each event with this name, until the returned function is called. */
  on<Name extends EventName<Event>>(name: Name, listener: (event: EventNamed<Event, Name>) => void): Cancel;
  /** Calls the listener for every event. */
  on(listener: (event: Event) => void): Cancel;
  /**
   * Iterates over all future events. The iteration ends when the object that emits them is closed. It throws
   * EVENTS_READER_BEHIND if it is read so slowly that it would lose an event, unless you pass `onDropped`.
   */
  events(options?: IterateOptions): AsyncIterableIterator<Event>;
}

/**
 * An event emitter that isolates its listeners. If a listener throws or rejects, the others are still called, and the
 * error goes to `onListenerError`, which by default emits a process warning. Each listener runs in the async context
 * (`AsyncLocalStorage`) of the `on` call that added it.
 */
export class Events<Event> {
  readonly #listeners = new Set<(event: Event) => unknown>();
  /**
   * A cached copy of `#listeners`. `emit` iterates over the copy, because listeners may be added or removed meanwhile.
   * It is reset to undefined whenever `#listeners` changes.
   */
  #snapshot: readonly ((event: Event) => unknown)[] | undefined;
  /** For each running iteration, the function that ends it. */
  readonly #closers = new Set<() => void>();
  readonly #onListenerError: (cause: unknown) => void;
  readonly #names: readonly string[] | undefined;
  #closed = false;

  /** @param names the names that `on` accepts (default: any) */
  constructor(
    onListenerError: (cause: unknown) => void = (cause) => warn(callbackError('A listener', cause)),
    names?: readonly string[],
  ) {
    checkValue('new Events', 'onListenerError', onListenerError, is.function);
    if (names !== undefined) checkValue('new Events', 'names', names, is.listOf(is.name));
    // If the handler itself fails, that becomes a process warning, so `emit` never throws.
    this.#onListenerError = detached(() => guarded(warn, 'onListenerError', onListenerError));
    this.#names = names;
  }

  /** The number of current listeners and iterations. */
  get listenerCount(): number {
    return this.#listeners.size;
  }

  /** Calls the listener for each event from now on whose `type` is this name. */
  on<Name extends EventName<Event>>(name: Name, listener: (event: EventNamed<Event, Name>) => void): Cancel;
  /** Calls the listener for each event from now on. */
  on(listener: (event: Event) => void): Cancel;
  on(first: unknown, second?: unknown): Cancel {
    // Guess which overload was meant even if the arguments are invalid, so that the error names the right argument.
    const hasName = typeof first === 'string' || (typeof first !== 'function' && second !== undefined);
    const nameCheck = this.#names === undefined ? is.name : is.oneOf(...this.#names);
    if (first === 'error' && !nameCheck.holds(first)) {
      const context = { call: 'on', name: 'the name', wanted: nameCheck.wanted, given: '"error"' };
      throw edgeError('ARGUMENT_INVALID', { context, hint: 'To receive errors, pass the option onError instead.' });
    }
    if (hasName) checkValue('on', 'the name', first, nameCheck);

    const callback = (hasName ? second : first) as (event: Event) => unknown;
    checkValue('on', 'the listener', callback, is.function);
    const listener = bindContext(callback);
    // Wrap the listener even if there is no name to filter by, so that the same function can be added twice.
    const wrapper = hasName
      ? (event: Event) => ((event as { readonly type?: unknown }).type === first ? listener(event) : undefined)
      : (event: Event) => listener(event);
    this.#listeners.add(wrapper);
    this.#snapshot = undefined;
    return () => {
      this.#listeners.delete(wrapper);
      this.#snapshot = undefined;
    };
  }

  emit(event: Event): void {
    this.#snapshot ??= Array.from(this.#listeners);
    for (const listener of this.#snapshot) {
      try {
        const result = listener(event);
        if (isThenable(result)) result.then(undefined, this.#onListenerError);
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
    const reader = { end: (): void => {} };
    const iteration = this.#iterate(checkOptions('events', options, iterateChecks), reader);
    void iteration.next(); // starts the generator, so that it does not miss events before the first `next`
    return stoppable(iteration, reader.end);
  }

  /**
   * The generator behind `iterate`. It subscribes and then yields a dummy value, which `iterate` discards. It sets
   * `reader.end` to a function that interrupts the wait for the next event, so that `return()` need not wait for one.
   */
  async *#iterate(
    { signal, bufferMax, onDropped }: IterateOptions,
    reader: { end: () => void },
  ): AsyncGenerator<Event, void, void> {
    const backlog = new Backlog<Event>(bufferMax);
    let ended = this.#closed || signal?.aborted === true;
    let wakeUp: () => void = () => {};
    const end = (): void => {
      ended = true;
      wakeUp();
    };
    reader.end = end;
    let failure: Error | undefined;
    const cancel = this.on((event) => {
      const droppedCount = backlog.add(event);
      wakeUp();
      if (droppedCount === 0) return undefined;
      if (onDropped !== undefined) return onDropped(droppedCount);
      // After its signal has aborted, the reader expects no further events, so it has lost nothing.
      if (!ended) failure = edgeError('EVENTS_READER_BEHIND', { context: { count: backlog.size + droppedCount } });
      backlog.clear();
      return cancel();
    });
    signal?.addEventListener('abort', end, { once: true });
    this.#closers.add(end);
    try {
      yield undefined as Event;
      for (;;) {
        while (backlog.size > 0) yield backlog.take();
        if (failure !== undefined) throw failure;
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
    this.#snapshot = undefined;
  }
}

/**
 * The queue of events that one iterator has not read yet. When it is full, it drops the oldest events.
 *
 * Even a fast reader needs a few microtasks for each event, so it falls behind during a burst. The default limit
 * therefore applies only once the reader has turned out to be slow. `#pace` says what is known about the reader:
 * - `fast`: it has stayed within the default limit.
 * - `catching-up`: it is beyond that limit, and `#watchReader` checks that it keeps taking events.
 * - `slow`: it has stopped while it was beyond the limit. It is `fast` again when it has made room.
 */
class Backlog<Event> {
  /** The option `bufferMax`. If it is set, it is a hard limit, even during a burst. */
  readonly #max: number | undefined;
  #events: (Event | undefined)[] = [];
  /** The index of the oldest unread event in `#events`. */
  #first = 0;
  #pace: 'fast' | 'catching-up' | 'slow' = 'fast';
  /** The microtasks that `#watchReader` has counted since an event was last taken. */
  #idleTurns = 0;

  constructor(max: number | undefined) {
    this.#max = max;
  }

  get size(): number {
    return this.#events.length - this.#first;
  }

  /** Appends an event. Returns how many old events were dropped to stay within the limit. */
  add(event: Event): number {
    this.#events.push(event);
    if (this.size <= bufferMaxDefault) {
      if (this.#pace === 'slow') this.#pace = 'fast';
    } else if (this.#max === undefined && this.#pace === 'fast') void this.#watchReader();

    const max = this.#max ?? bufferMaxDefault + (this.#pace === 'slow' ? 0 : burstMax);
    const droppedCount = Math.max(0, this.size - max);
    for (let count = 0; count < droppedCount; count++) this.take();
    return droppedCount;
  }

  clear(): void {
    this.#events = [];
    this.#first = 0;
  }

  /**
   * Follows the reader until it has caught up or stopped. Microtasks run before any I/O or timer, so a reader that waits
   * for those is known to be slow by the next turn of the event loop. This needs no clock.
   */
  async #watchReader(): Promise<void> {
    this.#pace = 'catching-up';
    this.#idleTurns = 0;
    for (; this.size > bufferMaxDefault && this.#idleTurns < idleTurnsMax; this.#idleTurns++) await Promise.resolve();
    this.#pace = this.size > bufferMaxDefault ? 'slow' : 'fast';
  }

  /** Removes and returns the oldest event. The backlog must not be empty. */
  take(): Event {
    const event = this.#events[this.#first] as Event;
    this.#events[this.#first++] = undefined;
    this.#idleTurns = 0;
    // Discard the consumed slots only once they are at least half of the array, so that copying stays cheap on average.
    if (this.#first >= 1_024 && this.#first >= this.size) {
      this.#events = this.#events.slice(this.#first);
      this.#first = 0;
    }
    return event;
  }
}
