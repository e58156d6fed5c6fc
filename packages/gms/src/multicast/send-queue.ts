import {
  countMax,
  eachPayload,
  headerBytes,
  lengthBytes,
  lengthBytesMax,
  overheadBytes,
  tags,
  writeHeader,
  writeLength,
  type RequestMessage,
  type Stamp,
} from '../protocol/frames.ts';

// The sender's side of a multicast. The leader's side is in `sequencer.ts`.

/** Many batches share a piece of memory of this size. */
const slabBytes = 65_536;

/** Own messages that are sent together. */
interface OwnBatch {
  readonly first: number;
  readonly count: number;
  /** Room for a header, then lengths and payloads. Never changes once it has been sent. */
  frame: Uint8Array;
  /** Sequence of its last message, once the leader has put it into the log. */
  sequence: number | undefined;
}

interface SendQueueOptions {
  /** Messages are collected in frames of this size. */
  readonly frameBytes: number;
  /** The most bytes that may wait to be put into the log. */
  readonly queueBytesMax: number;
  /** The most bytes that may be on their way to the leader. */
  readonly windowBytes: number;
}

/**
 * The messages of this member, in order, from `append` until all members have them. They are written into frames
 * without an object for each. Messages that were not delivered are sent again to a new leader, and after an exclusion.
 */
export class SendQueue {
  readonly #options: SendQueueOptions;
  readonly #capacity: number;
  #batches: OwnBatch[] = [];
  /** The number that the next message will get. */
  nextNumber = 1;
  // The batch under construction: from `#start` to `#used` in the slab.
  #slab = new Uint8Array(0);
  #start = 0;
  #used = 0;
  #openCount = 0;
  /** Bytes of messages that are not in the log. */
  waitingBytes = 0;
  #sentBytes = 0;
  #unsent = 0;
  /** How many of the first batches are in the log. */
  #orderedCount = 0;

  constructor(options: SendQueueOptions) {
    this.#options = options;
    this.#capacity = Math.max(64, options.frameBytes - overheadBytes);
  }

  /** The number of the oldest message that is kept. */
  get firstKept(): number {
    return this.#batches[0]?.first ?? this.nextNumber - this.#openCount;
  }

  /** The number of the oldest message that is not in the log. */
  get firstUnordered(): number {
    return this.#batches[this.#orderedCount]?.first ?? this.nextNumber - this.#openCount;
  }

  /** The number of the oldest message that has not been sent to the leader. */
  get firstUnsent(): number {
    return this.#batches[this.#batches.length - this.#unsent]?.first ?? this.nextNumber - this.#openCount;
  }

  get isFull(): boolean {
    return this.waitingBytes >= this.#options.queueBytesMax;
  }

  /** Everything has been put into the log. */
  get isDrained(): boolean {
    return this.waitingBytes === 0 && this.#openCount === 0;
  }

  /** Adds a copy of a message and returns its number. Undefined: the queue is full. */
  append(payload: Uint8Array): number | undefined {
    if (this.isFull) return undefined;
    const needed = lengthBytes(payload.length) + payload.length;
    if (this.#openCount > 0 && (this.#used - this.#start - headerBytes + needed > this.#capacity || this.#isCrowded)) {
      this.#closeBatch();
    }
    if (this.#openCount === 0) this.#openBatch(needed);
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
    if (this.#unsent === 0) this.#closeBatch();
    if (this.#unsent === 0 || this.#sentBytes >= this.#options.windowBytes) return undefined;
    const batch = this.#batches[this.#batches.length - this.#unsent] as OwnBatch;
    this.#unsent--;
    this.#sentBytes += batch.frame.length;
    return batch;
  }

  /** An own segment has arrived in the log. Own segments arrive in the order of their numbers. */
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
    this.#closeBatch();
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
    this.#closeBatch();
    this.#unsent = this.#batches.length - this.#orderedCount;
    this.#sentBytes = 0;
  }

  /** Forgets the requests before `next`, because a received state contains them. */
  forget(next: number): void {
    this.#batches = this.#batches.filter(({ first }) => first >= next);
    this.rewind(next);
  }

  /**
   * Drops the messages with these numbers. Call it only if no message in the queue has ever been sent. The remaining
   * messages keep their order and are numbered again, because the leader would wait for a missing number.
   */
  discard(numbers: ReadonlySet<number>): void {
    const { firstKept } = this;
    this.#closeBatch();
    const batches = this.#batches;
    this.forget(Infinity);
    this.nextNumber = firstKept;
    for (const { first, count, frame } of batches) {
      let number = first;
      eachPayload(frame, { start: headerBytes, end: frame.length, count }, (start, end) => {
        if (!numbers.has(number)) this.append(frame.subarray(start, end));
        number++;
      });
    }
  }

  #openBatch(needed: number): void {
    const room = headerBytes + Math.max(this.#capacity, needed) + lengthBytesMax;
    // Many frames share a long piece of memory, because a typed array for each would cost more than the message.
    if (this.#used + room > this.#slab.length) {
      this.#slab = new Uint8Array(Math.max(slabBytes, room));
      this.#used = 0;
    }
    this.#start = this.#used;
    this.#used += headerBytes;
  }

  #closeBatch(): void {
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
