import {
  countMax,
  headerBytes,
  lengthBytes,
  lengthBytesMax,
  overheadBytes,
  segmentHeaderBytes,
  tags,
  writeHeader,
  writeLength,
  writeSegmentHeader,
  type OrderedMessage,
  type RequestMessage,
  type Stamp,
} from './messages.ts';
import type { ViewTable } from './row.ts';

/** Requests of one member that wait to be put into the row. */
interface Waiting {
  readonly rank: number;
  readonly first: number;
  readonly count: number;
  readonly body: Uint8Array;
  /** The received message that the body is a part of; undefined for the leader's own requests. */
  readonly received: Uint8Array | undefined;
}

type Acceptance = 'taken' | 'duplicate' | 'gap';

/** Many frames share a piece of memory of this size. */
const slabBytes = 65_536;
/** Frames of at least this size have their own memory, which can be freed as soon as all members have the frame. */
const ownMemoryBytes = 4_096;

/**
 * Orders the messages of one view, at the leader. Accepts the requests of each sender once and in the order of their numbers,
 * and puts as many as fit into each frame. The leader's own requests use the same queue, so that they do not delay the
 * others.
 */
export class Sequencer {
  readonly #table: ViewTable;
  readonly #frameBytes: number;
  /** By rank, the number of the next expected request. */
  readonly #expected: number[];
  #queue: Waiting[] = [];
  #head = 0;
  #slab = new Uint8Array(0);
  #used = 0;
  /** Bytes that wait to be put into the row. */
  waitingBytes = 0;
  #ordered: Uint8Array[] = [];

  constructor(table: ViewTable, frameBytes: number) {
    this.#table = table;
    this.#frameBytes = frameBytes;
    this.#expected = table.proposal.places.map(({ nextRequest }) => nextRequest);
  }

  expected(rank: number): number {
    return this.#expected[rank] ?? 0;
  }

  accept(request: Waiting): Acceptance {
    const { rank, first, count, body } = request;
    const expected = this.expected(rank);
    if (first !== expected) return first < expected ? 'duplicate' : 'gap';
    this.#expected[rank] = expected + count;
    this.#queue.push(request);
    this.waitingBytes += body.length;
    return 'taken';
  }

  /** Returns the next frame of the row, whose first message gets this sequence. Undefined: no requests wait. */
  next(sequence: number, stable: number): OrderedMessage | undefined {
    if (this.#head === this.#queue.length) return undefined;
    const { last, size } = this.#fit();
    const frame = this.#room(size);
    let offset = headerBytes;
    let count = 0;
    for (; this.#head < last; this.#head++) {
      const { rank, first, count: inSegment, body, received } = this.#queue[this.#head] as Waiting;
      writeSegmentHeader(frame, offset, { rank, count: inSegment, bodyBytes: body.length, first });
      frame.set(body, offset + segmentHeaderBytes);
      offset += segmentHeaderBytes + body.length;
      count += inSegment;
      this.waitingBytes -= body.length;
      if (received !== undefined) this.#ordered.push(received);
    }
    if (this.#head === this.#queue.length) {
      this.#queue = [];
      this.#head = 0;
    }
    const { stamp } = this.#table;
    writeHeader(frame, { tag: tags.ordered, count, ...stamp, a: stable, b: sequence });
    return { kind: 'ordered', ...stamp, stable, first: sequence, count, frame };
  }

  /** The received requests whose content has been copied into frames since the last call. */
  takeOrdered(): readonly Uint8Array[] {
    const ordered = this.#ordered;
    if (ordered.length > 0) this.#ordered = [];
    return ordered;
  }

  // As many segments as fit, but at least one.
  #fit(): { readonly last: number; readonly size: number } {
    let size = headerBytes;
    let count = 0;
    let index = this.#head;
    for (; index < this.#queue.length; index++) {
      const waiting = this.#queue[index] as Waiting;
      const needed = segmentHeaderBytes + waiting.body.length;
      if (index > this.#head && (size + needed > this.#frameBytes || count + waiting.count > countMax)) break;
      size += needed;
      count += waiting.count;
    }
    return { last: index, size };
  }

  #room(size: number): Uint8Array {
    if (size >= ownMemoryBytes) return new Uint8Array(size);
    if (this.#used + size > this.#slab.length) {
      this.#slab = new Uint8Array(Math.max(slabBytes, size));
      this.#used = 0;
    }
    const frame = this.#slab.subarray(this.#used, this.#used + size);
    this.#used += size;
    return frame;
  }
}

/**
 * Limits how many bytes the leader sends before a majority has them. It does not wait for the slowest member, so that a
 * short pause of one member does not delay the others.
 */
export class Pace {
  readonly #bytesMax: number;
  #frames: { readonly last: number; readonly size: number }[] = [];
  #head = 0;
  #bytes = 0;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  get isOpen(): boolean {
    return this.#bytes < this.#bytesMax;
  }

  /**
   * Whether to send so many waiting bytes now. While much is on its way, a few bytes wait for more, or for an
   * acknowledgement, because to wake all members costs more than some messages.
   */
  isDue(waitingBytes: number): boolean {
    const muchBytes = this.#bytesMax / 2;
    return this.#bytes < muchBytes || waitingBytes >= muchBytes;
  }

  /** A frame that ends with message `last` was sent. */
  sent(last: number, size: number): void {
    this.#frames.push({ last, size });
    this.#bytes += size;
  }

  /** The last message that each member has, including the leader. */
  acked(acks: readonly number[]): void {
    if (this.#bytes === 0) return;
    const held = acks.toSorted((a, b) => b - a)[Math.floor(acks.length / 2)] ?? 0;
    for (; this.#head < this.#frames.length; this.#head++) {
      const frame = this.#frames[this.#head] as { readonly last: number; readonly size: number };
      if (frame.last > held) break;
      this.#bytes -= frame.size;
    }
    if (this.#head < 64 && this.#head < this.#frames.length) return;
    this.#frames = this.#frames.slice(this.#head);
    this.#head = 0;
  }
}

/** Own messages that are sent together. */
interface OwnBatch {
  readonly first: number;
  readonly count: number;
  /** Room for a header, then lengths and payloads. Never changes once it has been sent. */
  frame: Uint8Array;
  /** Sequence of its last message, once the leader has put it into the row. */
  sequence: number | undefined;
}

interface OwnRequestsOptions {
  /** Messages are collected in frames of this size. */
  readonly frameBytes: number;
  /** The most bytes that may wait to be put into the row. */
  readonly queueBytesMax: number;
  /** The most bytes that may be on their way to the leader. */
  readonly windowBytes: number;
}

/**
 * The messages of this member, in order, from `append` until all members have them. They are written into frames
 * without an object for each. Messages that were not delivered are sent again to a new leader, and after an exclusion.
 */
export class OwnRequests {
  readonly #options: OwnRequestsOptions;
  readonly #capacity: number;
  #batches: OwnBatch[] = [];
  /** The number that the next message will get. */
  nextNumber = 1;
  // The batch under construction: from `#start` to `#used` in the slab.
  #slab = new Uint8Array(0);
  #start = 0;
  #used = 0;
  #openCount = 0;
  /** Bytes of messages that are not in the row. */
  waitingBytes = 0;
  #sentBytes = 0;
  #unsent = 0;
  /** How many of the first batches are in the row. */
  #orderedCount = 0;

  constructor(options: OwnRequestsOptions) {
    this.#options = options;
    this.#capacity = Math.max(64, options.frameBytes - overheadBytes);
  }

  /** The number of the oldest message that is kept. */
  get firstKept(): number {
    return this.#batches[0]?.first ?? this.nextNumber - this.#openCount;
  }

  get isFull(): boolean {
    return this.waitingBytes >= this.#options.queueBytesMax;
  }

  /** Everything has been put into the row. */
  get isDrained(): boolean {
    return this.waitingBytes === 0 && this.#openCount === 0;
  }

  /** Adds a copy of a message and returns its number. Undefined: the queue is full. */
  append(payload: Uint8Array): number | undefined {
    if (this.isFull) return undefined;
    const needed = lengthBytes(payload.length) + payload.length;
    if (this.#openCount > 0 && (this.#used - this.#start - headerBytes + needed > this.#capacity || this.#isCrowded))
      this.#seal();
    if (this.#openCount === 0) this.#open(needed);
    const at = writeLength(this.#slab, this.#used, payload.length);
    this.#slab.set(payload, at);
    this.#used = at + payload.length;
    this.waitingBytes += needed;
    this.#openCount++;
    return this.nextNumber++;
  }

  get #isCrowded(): boolean {
    return this.#openCount === countMax;
  }

  /** The next batch to send, as far as the window allows. */
  take(): OwnBatch | undefined {
    if (this.#unsent === 0) this.#seal();
    if (this.#unsent === 0 || this.#sentBytes >= this.#options.windowBytes) return undefined;
    const batch = this.#batches[this.#batches.length - this.#unsent] as OwnBatch;
    this.#unsent--;
    this.#sentBytes += batch.frame.length;
    return batch;
  }

  /** An own segment has arrived in the row. Own segments arrive in the order of their numbers. */
  ordered(first: number, sequence: number): void {
    const batch = this.#batches[this.#orderedCount];
    if (batch?.first !== first) return;
    this.#orderedCount++;
    batch.sequence = sequence;
    this.waitingBytes -= batch.frame.length - headerBytes;
    this.#sentBytes -= batch.frame.length;
  }

  /** Frees the messages that all members have. */
  release(stable: number): void {
    let count = 0;
    while ((this.#batches[count]?.sequence ?? Infinity) <= stable) count++;
    if (count === 0) return;
    this.#batches.splice(0, count);
    this.#orderedCount -= count;
  }

  /** Requests before `next` have been delivered. The others have to be sent again. */
  rewind(next: number): void {
    this.#seal();
    this.#orderedCount = 0;
    this.#unsent = 0;
    this.waitingBytes = 0;
    this.#sentBytes = 0;
    for (const batch of this.#batches) {
      if (batch.first < next) {
        this.#orderedCount++;
        continue;
      }
      this.#unsent++;
      this.waitingBytes += batch.frame.length - headerBytes;
      batch.sequence = undefined;
    }
  }

  /** Sends the messages again that were on their way to the leader, because they may be lost. */
  resend(): void {
    this.#seal();
    this.#unsent = this.#batches.length - this.#orderedCount;
    this.#sentBytes = 0;
  }

  /** Forgets the requests before `next`, because a received state contains them. */
  forget(next: number): void {
    this.#batches = this.#batches.filter(({ first }) => first >= next);
    this.rewind(next);
  }

  #open(needed: number): void {
    const room = headerBytes + Math.max(this.#capacity, needed) + lengthBytesMax;
    // Many frames share a long piece of memory, because a typed array for each would cost more than the message.
    if (this.#used + room > this.#slab.length) {
      this.#slab = new Uint8Array(Math.max(slabBytes, room));
      this.#used = 0;
    }
    this.#start = this.#used;
    this.#used += headerBytes;
  }

  #seal(): void {
    const count = this.#openCount;
    if (count === 0) return;
    const frame = this.#slab.subarray(this.#start, this.#used);
    this.#batches.push({ first: this.nextNumber - count, count, frame, sequence: undefined });
    this.#unsent++;
    this.#openCount = 0;
  }
}

/**
 * The message that carries a batch. A frame that was sent before is copied, because the links may still send those very
 * bytes again.
 */
export function requestMessage(batch: OwnBatch, stamp: Stamp, received: number): RequestMessage {
  const { first, count } = batch;
  if (batch.frame[0] !== 0) batch.frame = batch.frame.slice();
  const { frame } = batch;
  writeHeader(frame, { tag: tags.request, count, ...stamp, a: received, b: first });
  return { kind: 'request', ...stamp, received, first, count, frame };
}
