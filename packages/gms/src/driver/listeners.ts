// Passes a member's events to the application, which can consume them in two ways:
// - A "listener" is a callback, registered with `on()` or `onBatch()`. It runs as soon as the event is emitted.
// - A "reader" is an async iterator from `messages()` or `events()`. It has a buffer, so it can lag behind.
//
// Readers complicate state transfer. The application's state has to be captured, compared or restored at an exact
// position in the stream of messages, but a reader may not have applied all messages up to that position yet. So
// application-state.ts and comparisons.ts call `whenRead`, which sets a barrier at the current position. Readers that
// arrive at the barrier wait there. When the last one arrives, the callback runs and they all continue.
// A "position" counts the messages emitted to the application so far. It is not the group's sequence number.
//
// An iterator that the application has abandoned would block a barrier forever. `#dropIdleReaders` ends such a reader
// if the state cannot depend on it. It never ends a "loop", which is a reader that is consumed by `for await`.
import type { Cancel, Clock, GrpError, IterateOptions, Millis, Report } from '@grp/core';
import { Events, callbackError, checkOptions, checkValue, is, stoppable } from '@grp/core/internal';
import type { DeliveredBatch, GroupEvent, GroupEvents } from '../api.ts';
import { gmsError } from '../errors.ts';

type Event = GroupEvent<unknown>;
type MessageEvent = Extract<Event, { type: 'message' }>;

const eventNames: readonly (keyof GroupEvents)[] = [
  'view',
  'message',
  'stable',
  'blocked',
  'unblocked',
  'excluded',
  'yielded',
];

interface Reader {
  /**
   * The position of the last message that the application has finished processing. A message is finished when the
   * application asks for the next event.
   */
  finishedPosition: number;
  /** The position of the last message that was yielded to the application. */
  yieldedPosition: number;
  /** How many events were lost because the buffer overflowed. After a loss, the positions mean nothing. */
  lostCount: number;
  /** Whether a loss makes the next read throw GMS_READER_BEHIND. */
  readonly failsAfterLoss: boolean;
  /**
   * Whether a `for await` loop consumes this reader. A loop may be what maintains the state, so it is never dropped,
   * however slow it is.
   */
  isLoop: boolean;
  /** Since when the reader has been waiting for the application to call `next()`. Ignored for loops. */
  idleSince: Millis | undefined;
  /** Set by `#dropIdleReaders`. The next read then throws GMS_READER_DROPPED. */
  isDropped: boolean;
  /** Ends the underlying iterator, which frees its buffered events. */
  readonly end: () => void;
}

/** Whether a barrier at `position` has to wait for this reader. It never waits for one that has lost events. */
function holdsUp(reader: Reader, position: number): boolean {
  return reader.lostCount === 0 && reader.finishedPosition < position;
}

interface ListenerPorts {
  readonly report: Report;
  readonly warn: (warning: GrpError) => void;
  readonly clock: Clock;
  /** How long a reader must go unread before it may be dropped. */
  readonly idleMs: Millis;
}

/** No reader passes the message at `position` until all readers have finished with it. */
interface Barrier {
  readonly position: number;
  readonly onReached: () => void;
  /** One function for each reader that waits at this barrier. Calling it lets that reader continue. */
  readonly releases: (() => void)[];
}

/** The listeners and readers of one member. */
export class Listeners {
  /**
   * Set when the only reader is a `for await` loop, and messages that no listener received overflow its buffer or are
   * still unread when it ends. group.ts also sets it if a message finds no listener or reader at all. The application's
   * state then lacks these messages, and must not be given to new members. A successful restore clears the flag.
   */
  isStateIncomplete = false;
  /** The listeners of `onBatch()`, which receive many messages in one call. */
  readonly batches: Events<DeliveredBatch>;
  readonly #ports: ListenerPorts;
  readonly #byName: Readonly<Record<keyof GroupEvents, Events<Event>>>;
  /** The listeners that were registered without an event name. */
  readonly #all: Events<Event>;
  readonly #messageReaders: Events<MessageEvent>;
  readonly #eventReaders: Events<Event>;
  readonly #readers = new Set<Reader>();
  readonly #barriers = new Set<Barrier>();
  /**
   * The number of messages emitted so far. Sequence numbers would not work as positions, because they can go backwards
   * when the member rejoins after an exclusion.
   */
  #position = 0;
  /** The position of the last message that a listener received. */
  #lastWithListener = 0;
  /** The position of the last message that was emitted while there was neither a listener nor a loop. */
  #lastWithoutConsumer = 0;
  #cancelIdleCheck: Cancel | undefined;

  constructor(ports: ListenerPorts) {
    this.#ports = ports;
    const { report } = ports;
    const events = <Value>(): Events<Value> =>
      new Events((cause) => report(callbackError('A listener of the group', cause)));
    this.#byName = Object.fromEntries(eventNames.map((name) => [name, events()])) as Record<
      keyof GroupEvents,
      Events<Event>
    >;
    this.#all = events();
    this.#messageReaders = events();
    this.#eventReaders = events();
    this.batches = events();
  }

  /** Whether any listener or reader needs an event for each message. Batch listeners do not. */
  get wantsMessages(): boolean {
    return this.#byName.message.listenerCount + this.#all.listenerCount + this.#readers.size > 0;
  }

  /** Whether every reader has finished processing all messages emitted so far. */
  get areReadersDone(): boolean {
    return this.#haveReached(this.#position);
  }

  /**
   * Implements both `on(listener)`, which receives all events, and `on(name, listener)`.
   * @throws GrpError GMS_EVENT_UNKNOWN, ARGUMENT_INVALID
   */
  on(first: unknown, second: unknown): Cancel {
    if (typeof first === 'function') return this.#all.on(first as (event: Event) => void);
    if (!eventNames.includes(first as keyof GroupEvents)) {
      throw gmsError('GMS_EVENT_UNKNOWN', { context: { event: typeof first === 'string' ? first : typeof first } });
    }
    checkValue('on', 'the listener', second, is.function);
    return this.#byName[first as keyof GroupEvents].on(second as (event: Event) => void);
  }

  /** Passes an event to the readers and listeners. For a message, also records whether anyone has received it. */
  emit(event: Event): void {
    const named = this.#byName[event.type];
    if (event.type === 'message') {
      this.#position++;
      if (named.listenerCount + this.#all.listenerCount + this.batches.listenerCount > 0) {
        this.#lastWithListener = this.#position;
      } else if (!this.#hasLoop()) this.#lastWithoutConsumer = this.#position;
      if (this.#messageReaders.listenerCount > 0) this.#messageReaders.emit(event);
    }
    if (this.#eventReaders.listenerCount > 0) this.#eventReaders.emit(event);
    if (named.listenerCount > 0) named.emit(event);
    if (this.#all.listenerCount > 0) this.#all.emit(event);
  }

  /** Returns a reader of all future messages. If its buffer overflows, its next read throws GMS_READER_BEHIND. */
  messages(options: IterateOptions | undefined): AsyncIterableIterator<MessageEvent> {
    return this.#read(this.#messageReaders, options, { failsAfterLoss: true });
  }

  /** Like `messages`, but for all events. If the application passes `onDropped`, an overflow is not an error. */
  events(options: IterateOptions | undefined): AsyncIterableIterator<Event> {
    return this.#read(this.#eventReaders, options, { failsAfterLoss: options?.onDropped === undefined });
  }

  /**
   * Calls `onReached` when all readers have finished with the messages emitted so far, and before any reader receives a
   * later message. The call is synchronous if they have already finished. Returns a function that cancels the wait.
   * @param onReached is passed false if a listener has received later messages in the meantime, in which case the state
   * may already be past this position
   */
  whenRead(onReached: (isInStep: boolean) => void): Cancel {
    const position = this.#position;
    const barrier: Barrier = { position, onReached: () => onReached(this.#lastWithListener <= position), releases: [] };
    this.#barriers.add(barrier);
    this.#dropIdleReaders();
    return () => this.#removeBarrier(barrier);
  }

  /** Removes all listeners and barriers. Readers still receive their buffered events, and then end. */
  close(): void {
    const lists = [this.#all, this.#messageReaders, this.#eventReaders, this.batches, ...Object.values(this.#byName)];
    for (const events of lists) events.close();
    for (const barrier of this.#barriers) this.#removeBarrier(barrier);
  }

  /** Creates a reader that starts at the current position. With `failsAfterLoss`, a buffer overflow makes it throw. */
  #read<Value extends Event>(
    events: Events<Value>,
    uncheckedOptions: IterateOptions | undefined,
    { failsAfterLoss }: { readonly failsAfterLoss: boolean },
  ): AsyncIterableIterator<Value> {
    // `iterate` validates `bufferMax` and `signal`.
    const options = checkOptions('events', uncheckedOptions, {
      onDropped: is.function,
      bufferMax: is.anything,
      signal: is.anything,
    });
    const reader: Reader = {
      finishedPosition: this.#position,
      yieldedPosition: this.#position,
      lostCount: 0,
      failsAfterLoss,
      isLoop: false,
      idleSince: this.#ports.clock.now(),
      isDropped: false,
      end: () => void source.return(),
    };

    const onDropped = (count: number): void => {
      if (failsAfterLoss && this.#isOnlyConsumer(reader)) this.isStateIncomplete = true;
      reader.lostCount += count;
      return options.onDropped?.(count);
    };

    const source = events.iterate({ ...options, onDropped });
    const iteration = this.#follow(reader, source, options.signal);
    // Start the generator now. Otherwise, calling `return()` before the first read would skip its `finally` block.
    void iteration.next();
    // `for await` calls this method, whereas code that calls `next()` by hand does not.
    iteration[Symbol.asyncIterator] = () => {
      reader.isLoop = true;
      return iteration;
    };
    return stoppable(iteration, reader.end);
  }

  /**
   * Yields the events of `source`, tracks the reader's position, and waits at barriers. The first value is a dummy,
   * which `#read` consumes to start the generator.
   */
  async *#follow<Value extends Event>(
    reader: Reader,
    source: AsyncGenerator<Value, void, void>,
    signal: AbortSignal | undefined,
  ): AsyncGenerator<Value, void, void> {
    const forget = (): void => {
      const leavesMessagesUnread = reader.lostCount === 0 && reader.yieldedPosition < this.#position;
      if (leavesMessagesUnread && this.#isOnlyConsumer(reader)) this.isStateIncomplete = true;
      this.#readers.delete(reader);
      this.#completeReachedBarriers();
    };
    const onNext = (): void => {
      if (reader.isDropped) throw gmsError('GMS_READER_DROPPED');
      reader.idleSince = undefined;
    };

    if (signal?.aborted !== true) this.#readers.add(reader);
    signal?.addEventListener('abort', forget, { once: true });
    try {
      yield undefined as never;
      onNext();
      for await (const event of source) {
        if (reader.failsAfterLoss && reader.lostCount > 0) {
          throw gmsError('GMS_READER_BEHIND', { context: { count: reader.lostCount } });
        }
        const isMessage = event.type === 'message';
        // If there is a barrier just before this message, wait until the other readers have reached it, too.
        for (const { position, releases } of this.#barriers) {
          if (!isMessage || reader.lostCount > 0 || position !== reader.finishedPosition) continue;
          await new Promise<void>((release) => releases.push(release));
        }
        if (isMessage) reader.yieldedPosition++;
        if (!reader.isLoop) reader.idleSince = this.#ports.clock.now();
        yield event;

        // The application has asked for the next event, so it has finished with this one.
        onNext();
        if (isMessage) reader.finishedPosition++;
        this.#completeReachedBarriers();
      }
    } finally {
      signal?.removeEventListener('abort', forget);
      forget();
      await source.return();
    }
  }

  /** Whether `reader` is a loop, and nobody else receives the messages that it has yet to read. */
  #isOnlyConsumer(reader: Reader): boolean {
    const isOnlyReader = this.#readers.size === 1 && this.#readers.has(reader);
    return reader.isLoop && isOnlyReader && this.#lastWithListener <= reader.yieldedPosition;
  }

  #hasLoop(): boolean {
    for (const { isLoop } of this.#readers) if (isLoop) return true;
    return false;
  }

  /**
   * Drops each reader that blocks a barrier because the application has not read it for `idleMs`. This is safe only if
   * all its unread messages also went to a listener or a loop, so that the state does not depend on this reader. The
   * check repeats on a timer for as long as there is a barrier.
   */
  #dropIdleReaders(): void {
    const { clock, idleMs, warn } = this.#ports;
    const now = clock.now();
    for (const reader of this.#readers) {
      const isIdle = !reader.isLoop && now - (reader.idleSince ?? now) >= idleMs;
      const isInTheWay = [...this.#barriers].some(({ position }) => holdsUp(reader, position));
      const mayHoldOnlyCopy = this.#lastWithoutConsumer > reader.yieldedPosition;
      if (!isIdle || !isInTheWay || mayHoldOnlyCopy) continue;
      reader.isDropped = true;
      reader.end();
      this.#readers.delete(reader);
      warn(gmsError('GMS_READER_DROPPED'));
    }
    this.#completeReachedBarriers();
    this.#cancelIdleCheck?.();
    if (this.#barriers.size > 0) this.#cancelIdleCheck = clock.wakeAt(now + idleMs / 10, () => this.#dropIdleReaders());
  }

  #completeReachedBarriers(): void {
    for (const barrier of this.#barriers) {
      if (!this.#haveReached(barrier.position)) continue;
      this.#removeBarrier(barrier);
      barrier.onReached();
    }
  }

  #haveReached(position: number): boolean {
    return ![...this.#readers].some((reader) => holdsUp(reader, position));
  }

  #removeBarrier(barrier: Barrier): void {
    this.#barriers.delete(barrier);
    if (this.#barriers.size === 0) this.#cancelIdleCheck?.();
    for (const release of barrier.releases.splice(0)) release();
  }
}
