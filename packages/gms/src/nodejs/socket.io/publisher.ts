// The sending half of the Socket.IO adapter. It numbers, encodes and multicasts one server's messages, in order.
//
// Socket.IO has no backpressure, so messages are queued here while the group does not accept them: before the member
// has joined, while it has no majority, or while its send queue is full. The publisher then tracks each message until
// it is "stable", which means that all members have received it. That lets `io.close()` wait for the last messages, and
// lets the publisher report those that may have been lost.
//
// The publisher is in one of these states:
// - `open`: the queue is empty, and a new message is posted immediately.
// - `posting`: `#resume` is passing the queue to the group. It ends in `open` or `blocked`.
// - `blocked`: the group has refused a message. The next `unblocked`, `view` or `stable` event triggers a retry.
// - `ended`: the member has left or was closed. The next counted message is reported as unsent, and the state then
//   becomes `silent`.
// - `silent`: all further messages are dropped without a report.
//
// A "counted" message is one whose loss matters to other servers, such as a broadcast (`isCounted` in gaps.ts).
import { randomInt } from 'node:crypto';
import { GrpError } from '@grp/core';
import { plural, settlesWithin } from '@grp/core/internal';
import type { ClusterMessage, ClusterResponse } from 'socket.io-adapter';
import type { Group, OpenedGroup } from '../../api.ts';
import { gmsError } from '../../errors.ts';
import { environmentOf } from '../../group.ts';
import { encodeValue, messageBytesMax, Splitter } from './codec.ts';
import { isCounted, type Numbered } from './gaps.ts';

/**
 * The errors with which the group refuses any message for now. The message stays queued until the group recovers, or
 * until the member ends and the message is reported as unsent.
 */
const notAccepting = new Set(['GMS_NOT_JOINED', 'GMS_NO_QUORUM', 'GMS_TOO_FEW', 'GMS_CLOSED']);

export class Publisher {
  readonly #group: Group;
  readonly #report: (cause: unknown) => void;
  /** Identifies this publisher's messages, because several servers can share one member. */
  readonly #source = randomInt(2 ** 32);
  readonly #splitter = new Splitter();
  /** The queue: parts of encoded messages that the group has not accepted yet. */
  #waiting: Uint8Array[] = [];
  #waitingBytes = 0;
  #state: 'open' | 'posting' | 'blocked' | 'ended' | 'silent' = 'open';
  // The next three fields are numbers of counted messages, with `#settled` ≤ `#queued` ≤ `#count`.
  /** The number of the latest counted message, even if it was dropped because the queue was full. */
  #count = 0;
  /** The number of the latest counted message that the queue has accepted. */
  #queued = 0;
  /** All messages up to this number are stable, or have been reported as unsent. */
  #settled = 0;
  /**
   * This publisher's messages that were delivered locally but are not stable yet, each with its sequence number in the
   * group and its count. The group's `unstableBytesMax` bounds the length of this list.
   */
  readonly #unstable: { readonly sequence: number; readonly count: number }[] = [];
  #hasDropped = false;
  #wasJoined = false;
  /** Resolves the waiting calls of `drain`. */
  readonly #drains = new Set<() => void>();

  constructor(group: Group, report: (cause: unknown) => void) {
    this.#group = group;
    this.#report = report;

    group.on('unblocked', () => this.#resume());
    group.on('view', () => this.#resume());
    group.on('stable', ({ sequence }) => this.#onStable(sequence));
    // After an exclusion, the group may have assigned the same sequence numbers to other messages.
    group.on('excluded', () => void this.#unstable.splice(0));
    void (group as Partial<OpenedGroup>).closed?.then(() => this.#end('ended'));
  }

  /**
   * Whether messages were dropped that the other servers may not know about: the queue has overflowed and is empty
   * again, but no message has been sent since then to reveal the jump in the count.
   */
  get hasUnreportedDrops(): boolean {
    return this.#hasDropped && this.#waiting.length === 0;
  }

  /**
   * Encodes a message and queues it for the group.
   * @throws GrpError GMS_PAYLOAD_TOO_LARGE, GMS_BUSY if the queue is full, and the errors of `encodeValue`
   */
  send(message: ClusterMessage | ClusterResponse): void {
    if (this.#state === 'silent') return;

    // `#count` advances only after encoding, so a message that is invalid or too large causes no gap on other servers.
    // It does advance if the queue is full, so that they notice the loss.
    const count = this.#count + Number(isCounted(message));
    const encoded = encodeValue({ ...message, position: [this.#source, this.#count, count] });
    const { length: bytes } = encoded;
    if (bytes > messageBytesMax) throw gmsError('GMS_PAYLOAD_TOO_LARGE', { context: { bytes, max: messageBytesMax } });
    this.#count = count;

    if (this.#waitingBytes + bytes > messageBytesMax) {
      this.#hasDropped = true;
      throw gmsError('GMS_BUSY', {
        context: { what: 'Socket.IO messages' },
        hint: 'This server sends faster than the group delivers, or it is not connected to the group.',
      });
    }
    if (this.#waiting.length === 0) this.#hasDropped = false;
    this.#queued = count;

    // After `leave()` or `close()`, the server keeps running on its own. Report only the first lost message.
    if (this.#state === 'ended') return isCounted(message) ? this.#end('silent') : undefined;

    for (const part of this.#splitter.split(encoded)) {
      this.#waiting.push(part);
      this.#waitingBytes += part.length;
    }
    if (this.#state === 'open') this.#resume();
  }

  /** Call this for each message that the group delivers. If this publisher sent it, records its sequence number. */
  noteDelivered({ position }: Numbered, sequence: number): void {
    if (position?.[0] === this.#source) this.#unstable.push({ sequence, count: position[2] });
  }

  /** Waits up to `leaveTimeoutMs` for all queued messages to become stable, and reports any others as unsent. */
  async drain(): Promise<void> {
    if (this.#settled === this.#queued) return;

    const { clock, config } = environmentOf(this.#group);
    const ms = config.leaveTimeoutMs;
    const drained = new Promise<void>((resolve) => void this.#drains.add(resolve));
    if (!(await settlesWithin(clock, drained, { ms }))) this.#reportRest(`no acknowledgement came within ${ms} ms`);
  }

  /**
   * Posts queued parts until the group refuses one. The state `posting` guards against re-entry: in a group without the
   * `defer` port, `post` runs listeners synchronously, and they can call this method or `send`.
   */
  #resume(): void {
    if (this.#state !== 'open' && this.#state !== 'blocked') return;
    this.#state = 'posting';

    let count = 0;
    for (const part of this.#waiting) {
      if (!this.#post(part)) break;
      this.#waitingBytes -= part.length;
      count++;
    }
    this.#waiting.splice(0, count);
    this.#state = this.#waiting.length === 0 ? 'open' : 'blocked';
  }

  /**
   * Offers a part to the group, and returns false if the part must stay queued. After an unexpected error, it reports
   * the error and drops the part.
   */
  #post(part: Uint8Array): boolean {
    const { status } = this.#group;
    this.#wasJoined ||= status === 'joined';
    // A new group accepts posts while it still waits for its expected members. Keep the parts here instead, because if
    // those members never come, messages in the group's queue would delay `leave()`.
    if (status === 'blocked' && !this.#wasJoined) return false;

    try {
      return this.#group.post(part);
    } catch (cause) {
      if (cause instanceof GrpError && notAccepting.has(cause.code)) return false;
      this.#report(cause);
      return true;
    }
  }

  #onStable(stable: number): void {
    const index = this.#unstable.findIndex(({ sequence }) => sequence > stable);
    const last = this.#unstable.splice(0, index === -1 ? Infinity : index).at(-1);
    if (last !== undefined) this.#settle(last.count);
    this.#resume();
  }

  #end(state: 'ended' | 'silent'): void {
    this.#state = state;
    this.#waiting = [];
    this.#waitingBytes = 0;
    this.#reportRest('its member of the group has left or was closed');
  }

  /** Gives up on the messages that are not stable yet, and reports how many there are. */
  #reportRest(reason: string): void {
    const count = this.#queued - this.#settled;
    this.#settle(this.#queued);
    if (count > 0) {
      this.#report(gmsError('GMS_ADAPTER_UNSENT', { context: { count, messages: plural(count, 'message'), reason } }));
    }
  }

  #settle(count: number): void {
    this.#settled = Math.max(this.#settled, count);
    if (this.#settled < this.#queued) return;
    for (const resolve of this.#drains) resolve();
    this.#drains.clear();
  }
}
