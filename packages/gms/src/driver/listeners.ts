// How the events of a member reach the program: listeners get them at once, and readers of an iterator later.
import { Events, type Cancel, type Clock, type GrpError, type IterateOptions, type Millis } from '@grp/core';
import { callbackError, checkOptions, checkValue, is, type Report, stoppable } from '@grp/core/edge';
import type { DeliveredBatch, GroupEvent, GroupEvents } from '../api.ts';
import { gmsError } from '../errors.ts';

type Event = GroupEvent<unknown>;
type MessageEvent = Extract<Event, { type: 'message' }>;

const names: readonly (keyof GroupEvents)[] = [
  'view',
  'message',
  'stable',
  'blocked',
  'unblocked',
  'excluded',
  'yielded',
];

interface Reader {
  /** The number of the last message that its loop has finished with. */
  position: number;
  /** The number of the last message that it has got. */
  given: number;
  /** Messages that it has lost, if it must fail then. */
  behind: number;
  /** A `for await` loop reads it. However slow that is, it may keep the state. */
  isLoop: boolean;
  /** Since when the program has not asked for the next event. */
  idleSince: Millis | undefined;
  isDropped: boolean;
  /** Frees the events that wait for it. */
  readonly end: () => void;
}

interface ListenerPorts {
  readonly report: Report;
  readonly warn: (warning: GrpError) => void;
  readonly clock: Clock;
  /** A reader that is not read for this time may be dropped. */
  readonly idleMs: Millis;
}

/** A place between two messages, at which the readers wait for each other. */
interface Stop {
  readonly position: number;
  readonly onReached: () => void;
  /** Lets the waiting readers continue. */
  readonly releases: (() => void)[];
}

/** The listeners and readers of one member. */
export class Listeners {
  /** The only reader was a loop, and has lost messages. So the state lacks them until it is restored. */
  isStateIncomplete = false;
  readonly batches: Events<DeliveredBatch>;
  readonly #ports: ListenerPorts;
  readonly #byName: Readonly<Record<keyof GroupEvents, Events<Event>>>;
  readonly #all: Events<Event>;
  readonly #messageReaders: Events<MessageEvent>;
  readonly #eventReaders: Events<Event>;
  readonly #readers = new Set<Reader>();
  readonly #stops = new Set<Stop>();
  /** Counts the messages for the program. Sequence numbers would not do, because they can fall after an exclusion. */
  #position = 0;
  /** The last message that a listener has got, and not only a reader. */
  #heardPosition = 0;
  /** The last message that neither a listener nor a loop has got. */
  #unheardPosition = 0;
  #cancelIdleCheck: Cancel | undefined;

  constructor(ports: ListenerPorts) {
    this.#ports = ports;
    const { report } = ports;
    const events = <Value>(): Events<Value> =>
      new Events((cause) => report(callbackError('A listener of the group', cause)));
    this.#byName = Object.fromEntries(names.map((name) => [name, events()])) as Record<
      keyof GroupEvents,
      Events<Event>
    >;
    this.#all = events();
    this.#messageReaders = events();
    this.#eventReaders = events();
    this.batches = events();
  }

  /** Whether anybody needs an object for each message. */
  get wantsMessages(): boolean {
    return this.#byName.message.listenerCount + this.#all.listenerCount + this.#readers.size > 0;
  }

  /** Whether all readers have finished with all messages. */
  get areReadersDone(): boolean {
    return this.#haveReached(this.#position);
  }

  /** @throws GrpError GMS_EVENT_UNKNOWN, ARGUMENT_INVALID */
  on(first: unknown, second: unknown): Cancel {
    if (typeof first === 'function') return this.#all.on(first as (event: Event) => void);
    if (!names.includes(first as keyof GroupEvents)) {
      throw gmsError('GMS_EVENT_UNKNOWN', { context: { event: typeof first === 'string' ? first : typeof first } });
    }
    checkValue('on', 'the listener', second, is.function);
    return this.#byName[first as keyof GroupEvents].on(second as (event: Event) => void);
  }

  emit(event: Event): void {
    const named = this.#byName[event.type];
    if (event.type === 'message') {
      this.#position++;
      if (named.listenerCount + this.#all.listenerCount + this.batches.listenerCount > 0) {
        this.#heardPosition = this.#position;
      } else if (!this.#hasLoop()) this.#unheardPosition = this.#position;
      if (this.#messageReaders.listenerCount > 0) this.#messageReaders.emit(event);
    }
    if (this.#eventReaders.listenerCount > 0) this.#eventReaders.emit(event);
    if (named.listenerCount > 0) named.emit(event);
    if (this.#all.listenerCount > 0) this.#all.emit(event);
  }

  /** Messages from now on. A reader that has missed one gets an error instead of the next one. */
  messages(options: IterateOptions | undefined): AsyncIterableIterator<MessageEvent> {
    return this.#read(this.#messageReaders, options, true);
  }

  /** The same for all events, unless the program has said with `onDropped` that it can bear a loss. */
  events(options: IterateOptions | undefined): AsyncIterableIterator<Event> {
    return this.#read(this.#eventReaders, options, options?.onDropped === undefined);
  }

  /**
   * Calls back when all readers have finished with the messages up to now, and before they get a later one. That may be
   * at once.
   * @param onReached gets false if a listener has had later messages meanwhile
   */
  whenRead(onReached: (isInStep: boolean) => void): Cancel {
    const position = this.#position;
    const stop: Stop = { position, onReached: () => onReached(this.#heardPosition <= position), releases: [] };
    this.#stops.add(stop);
    this.#dropIdleReaders();
    return () => this.#lift(stop);
  }

  /** Readers still get the events that wait for them. */
  close(): void {
    const lists = [this.#all, this.#messageReaders, this.#eventReaders, this.batches, ...Object.values(this.#byName)];
    for (const events of lists) events.close();
    for (const stop of this.#stops) this.#lift(stop);
  }

  #read<Value extends Event>(
    events: Events<Value>,
    given: IterateOptions | undefined,
    failsAfterLoss: boolean,
  ): AsyncIterableIterator<Value> {
    // `iterate` checks the others.
    const options = checkOptions('events', given, {
      onDropped: is.function,
      bufferMax: is.anything,
      signal: is.anything,
    });
    const reader: Reader = {
      position: this.#position,
      given: this.#position,
      behind: 0,
      isLoop: false,
      idleSince: this.#ports.clock.now(),
      isDropped: false,
      end: () => void source.return(),
    };
    const onDropped = (count: number): void => {
      const isOnlyOne = this.#readers.size === 1 && this.#heardPosition <= reader.given;
      if (failsAfterLoss && reader.isLoop && isOnlyOne) this.isStateIncomplete = true;
      // After a loss, its position is unknown, and so is any state that it keeps.
      reader.position = Infinity;
      if (failsAfterLoss) reader.behind += count;
      return options.onDropped?.(count);
    };
    const source = events.iterate({ ...options, onDropped });
    const iteration = this.#follow(reader, source, options.signal);
    void iteration.next(); // starts the generator, so that `return` before the first event cleans up, too
    iteration[Symbol.asyncIterator] = () => {
      reader.isLoop = true;
      return iteration;
    };
    return stoppable(iteration, reader.end);
  }

  /** The first value has no meaning. */
  async *#follow<Value extends Event>(
    reader: Reader,
    source: AsyncGenerator<Value, void, void>,
    signal: AbortSignal | undefined,
  ): AsyncGenerator<Value, void, void> {
    const forget = (): void => {
      this.#readers.delete(reader);
      this.#review();
    };
    const resume = (): void => {
      if (reader.isDropped) throw gmsError('GMS_READER_DROPPED');
      reader.idleSince = undefined;
    };
    if (signal?.aborted !== true) this.#readers.add(reader);
    signal?.addEventListener('abort', forget, { once: true });
    try {
      yield undefined as never;
      resume();
      for await (const event of source) {
        if (reader.behind > 0) throw gmsError('GMS_READER_BEHIND', { context: { count: reader.behind } });
        const isMessage = event.type === 'message';
        for (const { position, releases } of this.#stops) {
          if (isMessage && position === reader.position) await new Promise<void>((release) => releases.push(release));
        }
        if (isMessage) reader.given++;
        if (!reader.isLoop) reader.idleSince = this.#ports.clock.now();
        yield event;
        resume();
        if (isMessage) reader.position++;
        this.#review();
      }
    } finally {
      signal?.removeEventListener('abort', forget);
      forget();
      await source.return();
    }
  }

  #hasLoop(): boolean {
    for (const { isLoop } of this.#readers) if (isLoop) return true;
    return false;
  }

  /**
   * Drops readers that hold up a stop because nobody reads them. The program has got their messages in another way, so
   * the state does not depend on them. Repeats this while a stop waits.
   */
  #dropIdleReaders(): void {
    const { clock, idleMs, warn } = this.#ports;
    const now = clock.now();
    for (const reader of this.#readers) {
      const isIdle = !reader.isLoop && now - (reader.idleSince ?? now) >= idleMs;
      const isInTheWay = [...this.#stops].some(({ position }) => reader.position < position);
      if (!isIdle || !isInTheWay || this.#unheardPosition > reader.given) continue;
      reader.isDropped = true;
      reader.end();
      this.#readers.delete(reader);
      warn(gmsError('GMS_READER_DROPPED'));
    }
    this.#review();
    this.#cancelIdleCheck?.();
    if (this.#stops.size > 0) this.#cancelIdleCheck = clock.wakeAt(now + idleMs / 10, () => this.#dropIdleReaders());
  }

  #review(): void {
    for (const stop of this.#stops) {
      if (!this.#haveReached(stop.position)) continue;
      this.#lift(stop);
      stop.onReached();
    }
  }

  #haveReached(position: number): boolean {
    return [...this.#readers].every((reader) => reader.position >= position);
  }

  #lift(stop: Stop): void {
    this.#stops.delete(stop);
    if (this.#stops.size === 0) this.#cancelIdleCheck?.();
    for (const release of stop.releases.splice(0)) release();
  }
}
