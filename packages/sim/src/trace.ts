// The trace of a simulated world. All parts of the simulator report their events here, and the trace keeps:
// - a hash of all events, by which a test verifies that two runs with the same seed were identical;
// - a count for each kind of event, which shows for example whether a fault ever happened;
// - optionally the events themselves, for debugging.
//
// Feeding every event to SHA-256 would take most of a run's time, so hashing has three stages. A payload or a text is
// first reduced to 32 bits. Each event is then mixed, with cheap integer arithmetic, into a 128-bit state called the
// "fold". After every 16 events the fold is appended to a buffer, and only full buffers go into SHA-256.
import { sha256 } from '@noble/hashes/sha2.js';
import type { LogFields, Millis } from '@grp/core';
import { hexOf } from '@grp/core/internal';

/** All kinds of events. A kind's index goes into the trace hash, so add new kinds only at the end. */
export const traceKinds = [
  'timer',
  'send', // A datagram was sent. The kinds from here to `corrupt` say what became of it.
  'deliver',
  'drop.loss',
  'drop.partition',
  'drop.host-down',
  'drop.closed-port',
  'drop.no-listener',
  'drop.too-long', // The payload exceeded the transport's `maxPayloadBytes`.
  'drop.mtu', // The datagram exceeded the link's `mtuBytes`.
  'drop.queue-full',
  'drop.socket-buffer',
  'drop.unknown-address',
  'duplicate',
  'reorder',
  'corrupt',
  'stream.dial',
  'stream.open',
  'stream.data',
  'stream.close',
  'stream.retry', // A segment was retransmitted.
  'disk.done', // A disk operation succeeded.
  'disk.error',
  'disk.lost-sync', // A sync reported success without making anything durable.
  'disk.torn', // A power cut lost unsynced changes.
  'disk.rot', // A bit of a file was flipped.
  'start',
  'crash',
  'host-crash', // A power cut, whereas `crash` kills only the process.
  'exit',
  'pause',
  'resume',
  'partition',
  'cut', // One direction between hosts was blocked.
  'heal',
  'network', // The settings of links were changed.
  'clock-jump',
  'clock-drift',
  'cpu-slow',
  'disk-fault', // The test set faults for a disk.
  'wipe', // A node was restarted with an empty disk.
  'buggify', // A node was told to inject a rare fault itself.
  'calm', // The test ended all faults.
  'log',
  'note', // The test wrote a line with `world.note`.
  'backlog', // A datagram was buffered, because its process was paused or busy.
] as const;

/** A kind of event in a trace. */
export type TraceKind = (typeof traceKinds)[number];

const kindIndexes = Object.fromEntries(traceKinds.map((kind, index) => [kind, index])) as Record<TraceKind, number>;

/** One event of a recorded trace. Its other fields depend on its kind. */
export interface TraceEvent {
  /** Virtual ms since the start of the world. */
  readonly at: Millis;
  readonly kind: TraceKind;
  readonly node?: string;
  readonly [field: string]: string | number | boolean | undefined;
}

/** What the trace needs to know about a host. */
export interface TracedHost {
  readonly name: string;
  readonly index: number;
}
/** What the trace needs to know about a port of a host. */
export interface TracedEndpoint {
  readonly address: string;
  /** Host index × 65,536 + port. */
  readonly code: number;
  readonly host: TracedHost;
}

/** The options of a trace. */
export interface TraceOptions {
  /**
   * How many events `world.trace()` retains. Later events are counted as omitted. With the default, 0, the trace keeps
   * only the hash and the counts.
   */
  readonly recordMax?: number;
}

const eventsPerFold = 16;
/** The size of the fold: four 32-bit words. */
const foldBytes = 16;
const bufferBytes = 256 * foldBytes;
/** The index of a float64's low 32 bits in an Int32Array. It keeps the hash independent of the CPU's byte order. */
const lowHalf = new Uint8Array(new Uint16Array([1]).buffer)[0] === 1 ? 0 : 1;

/**
 * Collects the events of one world. Different runs have different hashes with high probability: two runs that differ in
 * a single payload collide with a probability of 2⁻³². The hash does not resist deliberate collisions.
 */
export class Trace {
  readonly #time: () => Millis;
  readonly #hash = sha256.create();
  readonly #buffer = new Uint8Array(bufferBytes);
  readonly #view = new DataView(this.#buffer.buffer);
  /** How many bytes of `#buffer` are filled. */
  #usedBytes = 0;
  /** The initial values are arbitrary. These are the first four of SHA-256. */
  readonly #fold = new Int32Array([0x6a09e667, 0xbb67ae85, 0x3c6ef372, 0xa54ff53a]);
  /** The number of events since the fold was last appended to the buffer. */
  #folded = 0;
  /** Scratch space for reading the bits of a time as two 32-bit integers, through `#timeHalves`. */
  readonly #timeScratch = new Float64Array(1);
  readonly #timeHalves = new Int32Array(this.#timeScratch.buffer);
  readonly #counts = new Float64Array(traceKinds.length);
  readonly #records: TraceEvent[] = [];
  readonly #recordMax: number;
  #omittedCount = 0;

  constructor(time: () => Millis, { recordMax = 0 }: TraceOptions = {}) {
    this.#time = time;
    this.#recordMax = recordMax;
  }

  /** Returns how many events of this kind have happened. */
  count(kind: TraceKind): number {
    return this.#counts[kindIndexes[kind]] as number;
  }

  counts(): Readonly<Record<TraceKind, number>> {
    return Object.fromEntries(traceKinds.map((kind, index) => [kind, this.#counts[index] as number])) as Record<
      TraceKind,
      number
    >;
  }

  /** Returns the hash of all events so far, in hex. The trace can continue afterwards. */
  digest(): string {
    // Hash a copy, and include what has not reached SHA-256 yet: the partly filled buffer and the current fold.
    const last = new Int32Array([...this.#fold, this.#folded]);
    const tail = new Uint8Array(last.length * 4);
    const view = new DataView(tail.buffer);
    for (const [index, word] of last.entries()) view.setInt32(index * 4, word, true);
    return hexOf(this.#hash.clone().update(this.#buffer.subarray(0, this.#usedBytes)).update(tail).digest());
  }

  records(): { readonly events: readonly TraceEvent[]; readonly omittedCount: number } {
    return { events: this.#records, omittedCount: this.#omittedCount };
  }

  /** Records that a timer fired. This method and `send` hard-code their kind's index in `traceKinds`. */
  timer(at: Millis, host: TracedHost): void {
    this.#mixEvent(0, at, host.index);
    if (this.#recordMax > 0) this.#keep({ at, kind: 'timer', node: host.name });
  }

  send(at: Millis, from: TracedEndpoint, to: TracedEndpoint, payload: Uint8Array): void {
    this.#mixEvent(1, at, digest32(payload));
    this.#mixWord(from.code);
    this.#mixWord(to.code);
    if (this.#recordMax > 0) {
      this.#keep({ at, kind: 'send', node: from.host.name, from: from.address, to: to.address, bytes: payload.length });
    }
  }

  /** Records what happened to a datagram after `send`, such as its delivery, loss or duplication. */
  datagram(kind: TraceKind, at: Millis, from: TracedEndpoint, to: TracedEndpoint, serial: number): void {
    this.#mixEvent(kindIndexes[kind], at, serial);
    if (this.#recordMax > 0) this.#keep({ at, kind, node: to.host.name, from: from.address, to: to.address, serial });
  }

  /** Records an event at a host, or in the whole world if `host` is omitted. `detail` is any 32-bit integer. */
  event(kind: TraceKind, at: Millis, host?: TracedHost, detail = 0): void {
    const number = kindIndexes[kind];
    // 0xff_ffff stands for "no host", here and in `text`. No real host has such a high index.
    this.#mixEvent(number, at, host === undefined ? 0xff_ffff : host.index);
    this.#mixWord(detail);
    if (this.#recordMax > 0) this.#keep({ at, kind, ...(host === undefined ? {} : { node: host.name }), detail });
  }

  /** Records an event that carries a stream's bytes. Only their digest is kept. */
  bytes(kind: TraceKind, at: Millis, host: TracedHost, bytes: Uint8Array): void {
    this.event(kind, at, host, digest32(bytes));
  }

  /** Records an event that carries a text and optional fields, such as a log line. */
  text(kind: TraceKind, at: Millis, host: TracedHost | undefined, text: string, fields: LogFields = {}): void {
    let digest = stirText(text.length, text);
    for (const name of Object.keys(fields)) digest = stirText(stirText(digest, name), String(fields[name]));
    this.#mixEvent(kindIndexes[kind], at, host === undefined ? 0xff_ffff : host.index);
    this.#mixWord(digest);
    if (this.#recordMax > 0) {
      const node = host === undefined ? {} : { node: host.name };
      this.#keep({ ...fields, at, kind, ...node, text });
    }
  }

  /** Records an event that concerns the whole world, at the current time. */
  world(kind: TraceKind, detail = 0): void {
    this.event(kind, this.#time(), undefined, detail);
  }

  /** Counts an event and mixes it into the fold. `kind` is an index in `traceKinds`. */
  #mixEvent(kind: number, at: Millis, detail: number): void {
    this.#counts[kind] = (this.#counts[kind] as number) + 1;
    this.#timeScratch[0] = at;

    // Each word absorbs one input: the two halves of the time, `detail` and `kind`. Multiplying by a large odd constant
    // and shifting spreads the input's bits, and the additions carry each word's change into the next.
    const fold = this.#fold;
    let a = fold[0] as number;
    let b = fold[1] as number;
    let c = fold[2] as number;
    let d = fold[3] as number;
    a = Math.imul(a ^ (this.#timeHalves[lowHalf] as number), 0x85ebca6b);
    a = ((a ^ (a >>> 15)) + d) | 0;
    b = Math.imul(b ^ (this.#timeHalves[1 - lowHalf] as number), 0xc2b2ae35);
    b = ((b ^ (b >>> 13)) + a) | 0;
    c = Math.imul(c ^ detail, 0x27d4eb2f);
    c = ((c ^ (c >>> 16)) + b) | 0;
    d = (Math.imul(d ^ kind, 0x165667b1) + c) | 0;
    fold[0] = a;
    fold[1] = b;
    fold[2] = c;
    fold[3] = d;
    if (++this.#folded === eventsPerFold) this.#flush();
  }

  /** Mixes an additional 32-bit value of the latest event into the fold. */
  #mixWord(value: number): void {
    const fold = this.#fold;
    fold[0] = stir(fold[0] as number, value);
    fold[3] = (Math.imul(fold[3] as number, 0x9e3779b1) + fold[0]) | 0;
  }

  /** Appends the fold to the buffer, and feeds the buffer to SHA-256 if it is full. */
  #flush(): void {
    this.#folded = 0;
    const fold = this.#fold;
    for (let index = 0; index < 4; index++) {
      this.#view.setInt32(this.#usedBytes + index * 4, fold[index] as number, true);
    }
    this.#usedBytes += foldBytes;
    if (this.#usedBytes < bufferBytes) return;
    this.#hash.update(this.#buffer);
    this.#usedBytes = 0;
  }

  #keep(event: TraceEvent): void {
    if (this.#records.length < this.#recordMax) this.#records.push(event);
    else this.#omittedCount++;
  }
}

/** Mixes a 32-bit word into a 32-bit hash, and returns the new hash. */
function stir(state: number, word: number): number {
  const mixed = Math.imul(state ^ word, 0x85ebca6b);
  return mixed ^ (mixed >>> 13);
}

function stirText(state: number, text: string): number {
  let digest = stir(state, text.length);
  for (let index = 0; index < text.length; index++) digest = stir(digest, text.charCodeAt(index));
  return digest;
}

/** Returns a fast 32-bit hash of the bytes. It is good enough to tell two runs apart, but is not cryptographic. */
export function digest32(bytes: Uint8Array): number {
  const length = bytes.length;
  // Alternate between two independent accumulators, which the CPU can update in parallel.
  let even = length ^ 0x9e3779b9;
  let odd = 0x243f6a88;
  let index = 0;
  for (; index + 8 <= length; index += 8) {
    even = stir(even, word(bytes, index));
    odd = stir(odd, word(bytes, index + 4));
  }
  for (; index < length; index++) even = stir(even, bytes[index] as number);
  return stir(even, odd) >>> 0;
}

/** Reads four bytes as a little-endian integer. */
function word(bytes: Uint8Array, index: number): number {
  const low = (bytes[index] as number) | ((bytes[index + 1] as number) << 8);
  const high = (bytes[index + 2] as number) | ((bytes[index + 3] as number) << 8);
  return low | (high << 16);
}
