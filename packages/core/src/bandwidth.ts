// Traffic statistics for one node. The transport and the protocol on top of it call a `BandwidthMeter` for each
// datagram, stream chunk and message, and `report` returns the totals by peer and by message type.
//
// The number of counters is limited, so that traffic from many different addresses cannot exhaust memory. Once a table
// is full, new keys share a single counter named `other`.
import { checkValue, is } from './edge/checks.ts';
import type { Address, Clock } from './ports.ts';

/** Received and sent bytes and packets. */
export interface Traffic {
  readonly bytesIn: number;
  readonly bytesOut: number;
  readonly packetsIn: number;
  readonly packetsOut: number;
}

type Counter = { -readonly [Name in keyof Traffic]: Traffic[Name] };

/** The traffic of a network since the last reset. */
export interface BandwidthReport {
  /** Wall-clock ms of the start or of the last reset. */
  readonly since: number;
  /** Datagrams, with their IP and UDP headers (28 bytes on IPv4, 48 on IPv6), as a packet capture counts them. */
  readonly total: Traffic;
  /** Datagrams by peer address, the busiest peer first. Peers beyond the first 1,024 are combined as `other`. */
  readonly peers: readonly (Traffic & { readonly address: string })[];
  /** Encoded messages by type, without headers and encryption, in datagrams and streams. */
  readonly messages: readonly (Traffic & { readonly type: string })[];
  /** Bytes on streams, without TCP/IP headers. Here, `packetsIn` and `packetsOut` count chunks. */
  readonly streams: Traffic;
  /** Dropped messages by reason. */
  readonly dropped: Readonly<Record<string, number>>;
}

const peersMax = 1_024;
/** The maximum number of message types, and of reasons for dropped messages, that get their own counter. */
const kindsMax = 256;

/** Counts received and sent bytes and packets by peer and message type, in a bounded amount of memory. */
export class BandwidthMeter {
  readonly #clock: Pick<Clock, 'wallMs'>;
  #since: number;
  #total = empty();
  #streams = empty();
  readonly #peers = new Map<string, Counter>();
  readonly #messages = new Map<string, Counter>();
  readonly #dropped = new Map<string, number>();

  constructor(clock: Pick<Clock, 'wallMs'>) {
    checkValue('new BandwidthMeter', 'clock', clock, is.objectWith('wallMs'));
    this.#clock = clock;
    this.#since = clock.wallMs();
  }

  /** Counts one datagram to or from `peer`. The size of the IP and UDP headers is added to `payloadBytes`. */
  datagram(direction: 'in' | 'out', peer: Address, payloadBytes: number): void {
    const bytes = payloadBytes + (peer.startsWith('[') ? 48 : 28);
    add(this.#total, direction, bytes);
    add(counterFor(this.#peers, peer, peersMax), direction, bytes);
  }

  /** Counts one chunk that was read from a stream or written to it. */
  stream(direction: 'in' | 'out', bytes: number): void {
    add(this.#streams, direction, bytes);
  }

  /** Counts one encoded message under its type. */
  message(direction: 'in' | 'out', type: string, bytes: number): void {
    add(counterFor(this.#messages, type, kindsMax), direction, bytes);
  }

  /** Counts messages that were dropped for this reason. */
  drop(reason: string, count = 1): void {
    const key = this.#dropped.size < kindsMax || this.#dropped.has(reason) ? reason : 'other';
    this.#dropped.set(key, (this.#dropped.get(key) ?? 0) + count);
  }

  droppedCount(reason: string): number {
    return this.#dropped.get(reason) ?? 0;
  }

  report(): BandwidthReport {
    const busiest = (a: Counter, b: Counter): number => b.bytesIn + b.bytesOut - (a.bytesIn + a.bytesOut);
    return {
      since: this.#since,
      total: { ...this.#total },
      peers: [...this.#peers].toSorted(([, a], [, b]) => busiest(a, b)).map(([address, c]) => ({ address, ...c })),
      messages: [...this.#messages].toSorted(([, a], [, b]) => busiest(a, b)).map(([type, c]) => ({ type, ...c })),
      streams: { ...this.#streams },
      dropped: Object.fromEntries(this.#dropped),
    };
  }

  /** Sets all counters to 0. */
  reset(): void {
    this.#since = this.#clock.wallMs();
    this.#total = empty();
    this.#streams = empty();
    for (const map of [this.#peers, this.#messages, this.#dropped]) map.clear();
  }
}

function empty(): Counter {
  return { bytesIn: 0, bytesOut: 0, packetsIn: 0, packetsOut: 0 };
}

function add(counter: Counter, direction: 'in' | 'out', bytes: number): void {
  if (direction === 'in') {
    counter.bytesIn += bytes;
    counter.packetsIn++;
  } else {
    counter.bytesOut += bytes;
    counter.packetsOut++;
  }
}

/** Returns the counter for `key`, creating it if necessary. If the map is full, a new key gets the counter `other`. */
function counterFor(map: Map<string, Counter>, key: string, limit: number): Counter {
  const known = map.get(key);
  if (known !== undefined) return known;
  const kept = map.size < limit ? key : 'other';
  let counter = map.get(kept);
  if (counter === undefined) {
    counter = empty();
    map.set(kept, counter);
  }
  return counter;
}
