import { checkOptions, checkValue, is, type OptionChecks } from './edge/checks.ts';
import { bindContext, detached } from './edge/context.ts';
import { edgeError } from './edge/errors.ts';
import { callbackError, guarded, isThenable, warn, warnOnce } from './edge/guard.ts';
import { stoppable } from './edge/handle.ts';
import type { Cancel } from './ports.ts';

/** The options of `iterate`. */
export interface IterateOptions {
  /** Ends the iteration, without an error. */
  readonly signal?: AbortSignal;
  /**
   * Events that wait for a slow reader. If there are more, the oldest are dropped, and `onDropped` gets their number.
   * Default: 1,024, and in addition up to 1,048,576 that arrive at once, before the reader had its turn.
   */
  readonly bufferMax?: number;
  /** Gets the number of events that were dropped because the reader was too slow. */
  readonly onDropped?: (count: number) => void;
}

const iterateChecks: OptionChecks<IterateOptions> = {
  signal: is.signal,
  bufferMax: is.whole({ max: Infinity }),
  onDropped: is.function,
};

const bufferMaxDefault = 1_024;
const burstMax = 1_048_576;

/** The names of events that have a field `type`. */
export type EventName<Event> = Event extends { readonly type: infer Name extends string } ? Name : never;

/** The events with this name. */
export type EventNamed<Event, Name> = Event extends { readonly type: infer Names }
  ? Name extends Names
    ? Event
    : never
  : never;

/** How a program listens to a handle. Each event has its name in `type`. */
export interface Listenable<Event> {
  /** Calls the listener for each event with this name, until the returned function is called. */
  on<Name extends EventName<Event>>(name: Name, listener: (event: EventNamed<Event, Name>) => void): Cancel;
  /** Calls the listener for every event. */
  on(listener: (event: Event) => void): Cancel;
  /** The events from now on. The iteration ends when the handle does. */
  events(options?: IterateOptions): AsyncIterableIterator<Event>;
}

/**
 * Listeners for one type of event. If a listener throws an error or rejects, the others are still called, and
 * `onListenerError` gets the error. By default, it becomes a process warning. A listener runs in the async context of
 * its `on`.
 */
export class Events<Event> {
  readonly #listeners = new Set<(event: Event) => unknown>();
  /** A copy of `#listeners` for `emit`, during which they can change. Undefined: they have changed since the last copy. */
  #snapshot: readonly ((event: Event) => unknown)[] | undefined;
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
    const hasName = typeof first === 'string' || (typeof first !== 'function' && second !== undefined);
    const names = this.#names === undefined ? is.name : is.oneOf(...this.#names);
    // Programs listen to `error` everywhere, because an EventEmitter would end the process otherwise.
    if (first === 'error' && !names.holds(first)) {
      const context = { call: 'on', name: 'the name', wanted: names.wanted, given: '"error"' };
      warnOnce(edgeError('ARGUMENT_INVALID', { context }), 'The listener is never called. Use the option onError.');
    } else if (hasName) checkValue('on', 'the name', first, names);
    const given = (hasName ? second : first) as (event: Event) => unknown;
    checkValue('on', 'the listener', given, is.function);
    const listener = bindContext(given);
    // A function of its own, so that one listener can be added twice.
    const own = hasName
      ? (event: Event) => ((event as { readonly type?: unknown }).type === first ? listener(event) : undefined)
      : (event: Event) => listener(event);
    this.#listeners.add(own);
    this.#snapshot = undefined;
    return () => {
      this.#listeners.delete(own);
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

  /** The same, after a first value without meaning. It sets `reader.end`. */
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
    const cancel = this.on((event) => {
      const droppedCount = backlog.add(event);
      wakeUp();
      return droppedCount > 0 ? onDropped?.(droppedCount) : undefined;
    });
    signal?.addEventListener('abort', end, { once: true });
    this.#closers.add(end);
    try {
      yield undefined as Event;
      backlog.isRead = true;
      for (;;) {
        while (backlog.size > 0) yield backlog.take();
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

/** The events that wait for one reader. */
class Backlog<Event> {
  /** The reader has begun. Before that, it counts as slow. */
  isRead = false;
  readonly #max: number | undefined;
  #events: (Event | undefined)[] = [];
  #first = 0;
  #isInBurst = false;

  constructor(max: number | undefined) {
    this.#max = max;
  }

  get size(): number {
    return this.#events.length - this.#first;
  }

  /** Returns how many events it has dropped. */
  add(event: Event): number {
    this.#events.push(event);
    // A burst lasts until promises run, because no reader can take an event before that.
    const max = this.#max ?? bufferMaxDefault + (this.#isInBurst ? burstMax : 0);
    if (this.#max === undefined && this.isRead && !this.#isInBurst) {
      this.#isInBurst = true;
      void Promise.resolve().then(() => (this.#isInBurst = false));
    }
    const droppedCount = Math.max(0, this.size - max);
    for (let count = 0; count < droppedCount; count++) this.take();
    return droppedCount;
  }

  take(): Event {
    const event = this.#events[this.#first] as Event;
    this.#events[this.#first++] = undefined;
    if (this.#first >= 1_024 && this.#first >= this.size) {
      this.#events = this.#events.slice(this.#first);
      this.#first = 0;
    }
    return event;
  }
}
