// The sender's side of a multicast: holds a member's outgoing messages until every member has received them. They can
// then be retransmitted after a link reset, to a new leader, or after this member was excluded and has rejoined.
// multicast.ts drives the queue, and the leader's side is in sequencer.ts.
//
// Each message gets a consecutive request number, and is copied straight into a batch, which avoids allocating an
// object per message. A batch goes through these stages:
// 1. Open: `append` is still adding messages to it.
// 2. Unsent: it is closed, and waits for room in the send window.
// 3. In flight: `take` has handed it out to be sent to the leader.
// 4. Ordered: it has come back from the leader and is in this member's log (`ordered`).
// 5. Stable: every member has it, and `release` removes it.
//
// `#batches` holds stages 2 to 4, oldest first. Its first `#orderedCount` entries are ordered, and its last `#unsent`
// entries are unsent. `resend` and `rewind` move batches back to stage 2.
//
// Request numbers count only this member's messages. Sequence numbers, which the leader assigns, count the messages of
// the whole group, and are positions in the log, each member's copy of the ordered messages.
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

/** The size of a slab, a buffer from which many batches are allocated. */
const slabBytes = 65_536;

/** Consecutive messages of this member that are sent to the leader in one frame. */
interface OwnBatch {
  /** The request number of the first message. */
  readonly first: number;
  readonly count: number;
  /** Space for a header, followed by the length and payload of each message. Sent bytes are never modified. */
  frame: Uint8Array;
  /** Once the batch is ordered, the last sequence number of the log frame that contains it. */
  sequence: number | undefined;
}

interface SendQueueOptions {
  /** The target size of a frame. A message that is larger gets a frame of its own. */
  readonly frameBytes: number;
  /** The queue refuses new messages while at least this many bytes are waiting to be ordered. */
  readonly queueBytesMax: number;
  /** The send window. No further batch is sent while at least this many bytes are in flight to the leader. */
  readonly windowBytes: number;
}

export class SendQueue {
  readonly #options: SendQueueOptions;
  /** The space for messages in one batch. It leaves room for the headers of the leader's frame. */
  readonly #capacity: number;
  #batches: OwnBatch[] = [];
  /** The number that the next message will get. */
  nextNumber = 1;
  // The open batch occupies `#slab` from `#start` to `#used`, and has `#openCount` messages.
  #slab = new Uint8Array(0);
  #start = 0;
  #used = 0;
  #openCount = 0;
  /** The size of all messages that are not ordered yet, whether or not they have been sent. */
  waitingBytes = 0;
  /** The size of the batches in flight. */
  #sentBytes = 0;
  #unsent = 0;
  #orderedCount = 0;

  constructor(options: SendQueueOptions) {
    this.#options = options;
    // The lower limit keeps the capacity positive if `frameBytes` is too small even for the headers.
    this.#capacity = Math.max(64, options.frameBytes - overheadBytes);
  }

  /** The number of the oldest message in the queue, or `nextNumber` if the queue is empty. */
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

  /** Whether all messages have been ordered. They may not be stable yet. */
  get isDrained(): boolean {
    return this.waitingBytes === 0 && this.#openCount === 0;
  }

  /** Copies a message into the queue and returns its request number. Returns undefined if the queue is full. */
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

  /** Whether the open batch has as many messages as a frame's header can count. */
  get #isCrowded(): boolean {
    return this.#openCount === countMax;
  }

  /**
   * Returns the next batch to send and marks it as in flight. Returns undefined if there is none, or if the send window
   * is full. While older batches are unsent, the open batch is left open so that it can fill up.
   */
  take(): OwnBatch | undefined {
    if (this.#unsent === 0) this.#closeBatch();
    if (this.#unsent === 0 || this.#sentBytes >= this.#options.windowBytes) return undefined;
    const batch = this.#batches[this.#batches.length - this.#unsent] as OwnBatch;
    this.#unsent--;
    this.#sentBytes += batch.frame.length;
    return batch;
  }

  /**
   * Called when the batch that starts with request `first` arrives in the log. Batches arrive in the order of their
   * numbers, so the call is ignored unless it is for the oldest unordered batch.
   */
  ordered(first: number, sequence: number): void {
    const batch = this.#batches[this.#orderedCount];
    if (batch?.first !== first) return;
    // `resend` may have marked the batch as unsent although the leader had received it.
    if (first < this.firstUnsent) this.#sentBytes -= batch.frame.length;
    else this.#unsent--;
    this.#orderedCount++;
    batch.sequence = sequence;
    this.waitingBytes -= batch.frame.length - headerBytes;
  }

  /** Removes the batches that are ordered at or before the sequence number `stable`. */
  release(stable: number): void {
    let count = 0;
    while ((this.#batches[count]?.sequence ?? Infinity) <= stable) count++;
    if (count === 0) return;
    this.#batches.splice(0, count);
    this.#orderedCount -= count;
  }

  /**
   * Called when the view changes or is lost. The requests before `next` have been delivered, and stay ordered. All
   * others become unsent, even if they were in the log, because the next view gives them new sequence numbers.
   */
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

  /** Marks the batches in flight as unsent, because they may have been lost on the way to the leader. */
  resend(): void {
    this.#closeBatch();
    this.#unsent = this.#batches.length - this.#orderedCount;
    this.#sentBytes = 0;
  }

  /** Removes the requests before `next`, which a received state already includes, and marks the rest as unsent. */
  forget(next: number): void {
    this.#batches = this.#batches.filter(({ first }) => first >= next);
    this.rewind(next);
  }

  /**
   * Removes the messages with these numbers. Call it only if no message in the queue has ever been sent. The remaining
   * messages keep their order but are renumbered, because the leader would wait forever for a missing number.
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

  /** Starts a batch in a slab that has room for the whole batch. `needed` is the size of its first message. */
  #openBatch(needed: number): void {
    const room = headerBytes + Math.max(this.#capacity, needed) + lengthBytesMax;
    // Batches share a slab, because allocating a typed array for each would cost more than the message itself.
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
 * Writes the header into a batch's frame, and returns the request for the leader. If the frame already has a header, it
 * was sent before and is copied first, because the links may still retransmit the original bytes.
 * @param stamp identifies the group and the current view
 * @param received the last message in this member's log, which the request acknowledges
 */
export function requestMessage(batch: OwnBatch, stamp: Stamp, received: number): RequestMessage {
  const { first, count } = batch;
  // A new slab is filled with zeros, and a header starts with a tag that is never 0.
  if (batch.frame[0] !== 0) batch.frame = batch.frame.slice();
  const { frame } = batch;
  writeHeader(frame, { tag: tags.request, count, ...stamp, a: received, b: first });
  return { kind: 'request', ...stamp, received, first, count, frame };
}
