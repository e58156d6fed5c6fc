import type { Cancel, Clock } from '@grp/core';
import { isoTime } from '../api/documents.ts';
import type { HostConfig } from '../config.ts';
import { httpError } from '../errors.ts';
import type { HttpReply } from './router.ts';
import { blockedBeatsMax, serverSentEvents, streamsOf, type StreamFormat } from './streams.ts';

/** The output of an event stream: an HTTP response, or a test. */
export interface EventSink {
  /** False: write no more before `Subscription.drained`. */
  write(text: string): boolean;
  end(): void;
  /** Ends the stream and drops buffered text. */
  destroy(): void;
}

/** An event without schema and time, which the hub adds. */
export interface NodeEventBody {
  /** The role it is about, or `node`. */
  readonly noun: string;
  readonly type: string;
  readonly [field: string]: unknown;
}

/** A reader of the stream. If it is slow, a limited number of texts waits for it. */
interface Reader {
  readonly sink: EventSink;
  /** The requested nouns and types; undefined: all. */
  readonly kinds: ReadonlySet<string> | undefined;
  readonly waiting: string[];
  /** The total length of `waiting`, in UTF-16 units. */
  waitingSize: number;
  /** Events that were dropped since the reader last accepted text. */
  missedCount: number;
  isBlocked: boolean;
  silentPings: number;
}

/** The functions for a reader of the stream. */
export interface Subscription {
  drained(): void;
  cancel(): void;
}

/** The format of the events of a hub. */
export interface HubStyle {
  readonly format: StreamFormat;
  /** Encodes an event with its wall-clock time as JSON. */
  readonly encode: (event: NodeEventBody, wallMs: number) => string;
}

const nodeEvents: HubStyle = {
  format: serverSentEvents,
  encode: (event, wallMs) => JSON.stringify({ schema: 'grp.node.event/1', at: isoTime(wallMs), ...event }),
};

/** The event streams of a node. Each reader gets the kinds of events that it has requested. */
export class EventHub {
  readonly #clock: Clock;
  readonly #config: HostConfig;
  readonly #style: HubStyle;
  readonly #readers = new Set<Reader>();
  #cancelPing: Cancel | undefined;
  /** Events that were dropped since the start, because readers were slow. */
  droppedCount = 0;
  #closed = false;

  constructor(clock: Clock, config: HostConfig, style: HubStyle = nodeEvents) {
    this.#clock = clock;
    this.#config = config;
    this.#style = style;
  }

  get format(): StreamFormat {
    return this.#style.format;
  }

  get clientCount(): number {
    return this.#readers.size;
  }

  publish(event: NodeEventBody): void {
    if (this.#readers.size === 0) return;
    const text = this.#textOf(event);
    for (const reader of this.#readers) {
      const { kinds, waiting } = reader;
      if (kinds !== undefined && !kinds.has(event.noun) && !kinds.has(event.type)) continue;
      if (reader.isBlocked) {
        waiting.push(text);
        reader.waitingSize += text.length;
        this.#trim(reader);
      } else reader.isBlocked = !reader.sink.write(text);
    }
  }

  /** Undefined: there are already `eventClientsMax` readers, or the node is stopping. */
  subscribe(sink: EventSink, kinds: ReadonlySet<string> | undefined): Subscription | undefined {
    if (this.#closed || this.#readers.size >= this.#config.eventClientsMax) return undefined;
    const counts = { waitingSize: 0, missedCount: 0, silentPings: 0 };
    const reader: Reader = { sink, kinds, waiting: [], isBlocked: false, ...counts };
    this.#readers.add(reader);
    this.#armPing();
    return {
      drained: () => this.#drained(reader),
      cancel: () => {
        this.#readers.delete(reader);
        if (this.#readers.size === 0) this.#disarmPing();
      },
    };
  }

  /** Ends all streams and accepts no more. Further calls do nothing. */
  close(): void {
    this.#closed = true;
    // A reader that does not read the rest is disconnected.
    for (const { sink, isBlocked } of this.#readers) sink[isBlocked ? 'destroy' : 'end']();
    this.#readers.clear();
    this.#disarmPing();
  }

  #textOf(event: NodeEventBody): string {
    return this.#style.format.frame(this.#style.encode(event, this.#clock.wallMs()));
  }

  #trim(reader: Reader): void {
    const { eventBufferMax, eventBufferBytesMax } = this.#config;
    const { waiting } = reader;
    while (waiting.length > eventBufferMax || (reader.waitingSize > eventBufferBytesMax && waiting.length > 0)) {
      reader.waitingSize -= (waiting.shift() as string).length;
      reader.missedCount++;
      this.droppedCount++;
    }
  }

  #drained(reader: Reader): void {
    const { sink, waiting, missedCount: count } = reader;
    reader.silentPings = 0;
    let isFree = true;
    if (count > 0) isFree = sink.write(this.#textOf({ noun: 'node', type: 'dropped', count }));
    reader.missedCount = 0;
    while (isFree && waiting.length > 0) {
      const text = waiting.shift() as string;
      reader.waitingSize -= text.length;
      isFree = sink.write(text);
    }
    reader.isBlocked = !isFree;
  }

  /** Shows that the stream still works, also to readers that do not come over HTTP. */
  #ping(reader: Reader): void {
    const { ping } = this.#style.format;
    if (reader.isBlocked) {
      if (++reader.silentPings >= blockedBeatsMax) reader.sink.destroy();
    } else if (ping !== '') reader.isBlocked = !reader.sink.write(ping);
  }

  #armPing(): void {
    this.#cancelPing ??= this.#clock.wakeAt(this.#clock.now() + this.#config.eventPingMs, () => {
      this.#cancelPing = undefined;
      for (const reader of this.#readers) this.#ping(reader);
      if (this.#readers.size > 0) this.#armPing();
    });
  }

  #disarmPing(): void {
    this.#cancelPing?.();
    this.#cancelPing = undefined;
  }
}

interface EventStreamOptions {
  /** Undefined: there are `max` readers already. */
  readonly subscribe: (sink: EventSink) => Subscription | undefined;
  readonly max: number;
  /** Default: server-sent events. */
  readonly format?: StreamFormat;
  /** Compresses the stream (default false). The reader must accept gzip. */
  readonly isGzipped?: boolean;
}

/** Responds with a stream of events. @throws GrpError NODE_EVENTS_FULL */
export function streamEvents(reply: HttpReply, options: EventStreamOptions): void {
  const { subscribe, max, format = serverSentEvents, isGzipped = false } = options;
  const stream = streamsOf(reply).open(reply, format, isGzipped);
  const reader = subscribe(stream);
  if (reader === undefined) throw httpError('NODE_EVENTS_FULL', { context: { max } });

  stream.onDrain(() => reader.drained());
  stream.onGone(() => reader.cancel());
  stream.begin();
}
