import {
  countMax,
  headerBytes,
  segmentHeaderBytes,
  tags,
  writeHeader,
  writeSegmentHeader,
  type OrderedMessage,
} from '../protocol/frames.ts';
import type { ViewTable } from '../views/view-table.ts';

/** Requests of one member that wait to be put into the log. */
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
  /** Bytes that wait to be put into the log. */
  waitingBytes = 0;
  #ordered: Uint8Array[] = [];

  constructor(table: ViewTable, frameBytes: number) {
    this.#table = table;
    this.#frameBytes = frameBytes;
    this.#expected = table.proposal.members.map(({ nextRequest }) => nextRequest);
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

  /** Returns the next frame of the log, whose first message gets this sequence. Undefined: no requests wait. */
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
    // Under full load, the queue is never empty.
    if (this.#head * 2 >= this.#queue.length) {
      this.#queue = this.#queue.slice(this.#head);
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
  /** The size of all frames so far. */
  sentBytes = 0;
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
    this.sentBytes += size;
    this.#bytes += size;
  }

  /** The last message that each member has, including the leader. */
  acked(acks: readonly number[]): void {
    if (this.#bytes === 0) return;
    const held = ofMajority(acks);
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

/** The last message that a majority has, from the last one of each member. */
export function ofMajority(acks: readonly number[]): number {
  return acks.toSorted((a, b) => b - a)[Math.floor(acks.length / 2)] ?? 0;
}
