// `TraceTap` records a simulated run for the diagrams of the lessons. A lesson wraps each process's transport with
// `datagrams` or `messages`, reports other events with `mark`, and calls `trace` at the end. Each process is a "lane"
// of the diagram. Unlike the simulator's own log (simulated.ts), a tap can label messages in the protocol's terms.
//
// A diagram must link each arrival to its departure, so the tap gives each message a serial number. The serial is not
// sent with the message. Instead, the tap recognizes a datagram by its content, and a message object by its identity.
import type { Millis, Transport } from '@grp/core';
import type { TypedTransport } from '@grp/sim';
import type { Mark, SpaceTimeEvent } from '../spacetime/events.ts';
import { lanesOf, type LabTrace } from './trace.ts';

/** How a diagram shows a message. */
export interface Described {
  /** The type of the message, such as `ack`. A diagram can hide messages by kind. */
  readonly kind: string;
  readonly label: string;
  /** The protocol's own sequence number for the message, if it has one. */
  readonly number?: number;
}

const eventsMax = 200_000;

/** Records the messages and marks of simulated processes. */
export class TraceTap {
  readonly #now: () => Millis;
  readonly #events: SpaceTimeEvent[] = [];
  /** The process at each address. */
  readonly #lanes = new Map<string, string>();
  /** The serials of the datagrams that have not arrived, by sender, receiver and content. */
  readonly #underWay = new Map<string, number[]>();
  /** The serial of each message object that has not arrived. */
  readonly #serials = new WeakMap<object, number>();
  #serial = 0;
  #omittedCount = 0;

  /** @param now the world's time, in ms */
  constructor(now: () => Millis) {
    this.#now = now;
  }

  /** Wraps a transport and records its datagrams. */
  datagrams(lane: string, transport: Transport, describe: (bytes: Uint8Array) => Described): Transport {
    this.#lanes.set(transport.self, lane);
    return {
      ...transport,
      send: (to, payload) => {
        const serial = this.#departure(lane, to, describe(payload));
        const key = `${transport.self} ${to} ${payload.join()}`;
        const known = this.#underWay.get(key);
        if (known === undefined) this.#underWay.set(key, [serial]);
        else known.push(serial);
        transport.send(to, payload);
      },
      onReceive: (listener) =>
        transport.onReceive((from, payload) => {
          // If several identical datagrams are outstanding, choose the last, because the others were probably lost.
          this.#arrival(lane, from, this.#underWay.get(`${from} ${transport.self} ${payload.join()}`)?.pop());
          listener(from, payload);
        }),
    };
  }

  /** Wraps a transport that carries objects instead of bytes, and records its messages. */
  messages<Message extends object>(
    lane: string,
    messages: TypedTransport<Message>,
    describe: (message: Message) => Described,
  ): TypedTransport<Message> {
    this.#lanes.set(messages.self, lane);
    return {
      self: messages.self,
      send: (to, message) => {
        // Copy the message, so that an object that is sent twice gets two serials.
        const copy = { ...message };
        this.#serials.set(copy, this.#departure(lane, to, describe(message)));
        messages.send(to, copy);
      },
      onReceive: (listener) =>
        messages.onReceive((from, message) => {
          this.#arrival(lane, from, this.#serials.get(message));
          this.#serials.delete(message);
          listener(from, message);
        }),
    };
  }

  /** Records an event within one process, such as a delivery or a crash. */
  mark(lane: string, mark: Mark['mark'], label: string, more: Pick<Mark, 'worker' | 'view'> = {}): void {
    this.#add({ type: 'mark', at: this.#now(), lane, mark, label, ...more });
  }

  /** Records an event that affects the whole system, such as a partition. */
  trouble(label: string): void {
    this.mark('', 'trouble', label);
  }

  /** Forgets all events so far. */
  clear(): void {
    this.#events.length = 0;
  }

  /** Returns a trace of the events since `fromMs`, with times relative to `fromMs` and addresses replaced by lanes. */
  trace(title: string, fromMs: Millis = 0): LabTrace {
    const laneOf = (address: string): string => this.#lanes.get(address) ?? address;
    const events = this.#events.flatMap((event): readonly SpaceTimeEvent[] => {
      const at = event.at - fromMs;
      if (at < 0) return [];
      if (event.type === 'departure') return [{ ...event, at, to: laneOf(event.to) }];
      return [event.type === 'arrival' ? { ...event, at, from: laneOf(event.from) } : { ...event, at }];
    });
    const lanes = lanesOf(events, [...new Set(this.#lanes.values())]);
    return { title, origin: 'simulation', lanes, events, operations: [], omittedCount: this.#omittedCount };
  }

  #departure(lane: string, to: string, described: Described): number {
    const serial = ++this.#serial;
    this.#add({ type: 'departure', at: this.#now(), lane, to, serial, ...described });
    return serial;
  }

  /** Records an arrival. `serial` is undefined for a duplicate that the network made, which is not recorded. */
  #arrival(lane: string, from: string, serial: number | undefined): void {
    if (serial !== undefined) this.#add({ type: 'arrival', at: this.#now(), lane, from, serial });
  }

  #add(event: SpaceTimeEvent): void {
    if (this.#events.length < eventsMax) this.#events.push(event);
    else this.#omittedCount++;
  }
}
