// Holds the promises of `multicast()` calls. `GroupNode` (group.ts) registers each call with `wait`. A call then takes
// two steps: this member delivers the message, which gives it a position, and the message is "secured", which means
// that it survives the loss of any minority (multicast/majority.ts). Only the second step resolves the call.
//
// A member numbers its outgoing messages ("requests") consecutively, and they take both steps in that order. So the
// promises form a queue that is settled from the front. The numbers in it can have gaps, because `post()` uses a
// request number without waiting for a receipt.
import type { Cancel, Clock, GrpError } from '@grp/core';
import type { MulticastOptions, Receipt } from '../api.ts';
import { gmsError } from '../errors.ts';

interface Pending {
  readonly number: number;
  /** Set once this member has delivered the message. */
  receipt: Receipt | undefined;
  readonly resolve: (receipt: Receipt) => void;
  readonly reject: (cause: unknown) => void;
  readonly cleanUp: Cancel | undefined;
}

export class Receipts {
  readonly #clock: Clock;
  /** The queue, which starts at `#head`. A call that has settled or given up leaves an undefined slot. */
  #pending: (Pending | undefined)[] = [];
  #head = 0;
  /** The index from which the messages are not delivered yet. It is never below `#head`. */
  #undelivered = 0;
  /** The number of calls that are still waiting. */
  count = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Resolves when request `number` is delivered and secured. A timeout or an abort ends the wait, but not the send. */
  wait(number: number, options?: MulticastOptions): Promise<Receipt> {
    return new Promise((resolve, reject) => {
      const cleanUp = options && this.#limitWait(number, options);
      this.#pending.push({ number, receipt: undefined, resolve, reject, cleanUp });
      this.count++;
    });
  }

  /** Rejects the call at its timeout or abort. Returns a function that stops watching for both. */
  #limitWait(number: number, { signal, timeoutMs }: MulticastOptions): Cancel {
    const onAbort = (): void => this.#giveUp(number, signal?.reason);
    signal?.addEventListener('abort', onAbort, { once: true });
    let cancelTimer: Cancel | undefined;
    if (timeoutMs !== undefined) {
      cancelTimer = this.#clock.wakeAt(this.#clock.now() + timeoutMs, () =>
        this.#giveUp(number, gmsError('GMS_TIMEOUT', { context: { timeoutMs } })),
      );
    }
    return () => {
      cancelTimer?.();
      signal?.removeEventListener('abort', onAbort);
    };
  }

  /**
   * Called when `count` of this member's requests, starting with number `first`, have been delivered. The first of them
   * has the position `sequence` in the group's order. An older request that is still undelivered was delivered while
   * this member was out of the group, so its position is unknown and its call is rejected.
   */
  delivered(first: number, count: number, sequence: number, view: number): void {
    for (; this.#undelivered < this.#pending.length; this.#undelivered++) {
      const entry = this.#pending[this.#undelivered];
      if (entry === undefined) continue;
      if (entry.number >= first + count) return;
      if (entry.number >= first) entry.receipt = { sequence: sequence + entry.number - first, view };
      else {
        this.#take(entry, this.#undelivered);
        entry.reject(gmsError('GMS_OUTCOME_UNKNOWN', { context: { reason: 'it was delivered while it was away' } }));
      }
    }
  }

  /** Resolves the calls whose messages were delivered at positions up to `sequence`. */
  secured(sequence: number): void {
    for (let entry = this.#peek(); entry?.receipt !== undefined; entry = this.#peek()) {
      if (entry.receipt.sequence > sequence) return;
      this.#take(entry, this.#head);
      entry.resolve(entry.receipt);
    }
  }

  /** Rejects the calls that are delivered but not secured. After an exclusion, their positions mean nothing. */
  rejectDelivered(cause: GrpError): void {
    this.#rejectWhile(({ receipt }) => receipt !== undefined, cause);
  }

  /**
   * Rejects the requests with numbers below `next`. The state that this member has received from another one may
   * include them, but their positions in the order are unknown.
   */
  covered(next: number, cause: GrpError): void {
    this.#rejectWhile(({ number }) => number < next, cause);
  }

  rejectAll(cause: GrpError): void {
    this.covered(Infinity, cause);
  }

  #rejectWhile(applies: (entry: Pending) => boolean, cause: GrpError): void {
    for (let entry = this.#peek(); entry !== undefined && applies(entry); entry = this.#peek()) {
      this.#take(entry, this.#head);
      entry.reject(cause);
    }
  }

  /** Moves `#head` to the oldest call that is still waiting, and returns that call. */
  #peek(): Pending | undefined {
    while (this.#head < this.#pending.length && this.#pending[this.#head] === undefined) this.#head++;
    this.#undelivered = Math.max(this.#undelivered, this.#head);
    // Compact once half of the array is unused. Under constant load, the queue never becomes empty.
    if (this.#head * 2 > this.#pending.length) {
      this.#pending = this.#pending.slice(this.#head);
      this.#undelivered -= this.#head;
      this.#head = 0;
    }
    return this.#pending[this.#head];
  }

  #take(entry: Pending, index: number): void {
    this.#pending[index] = undefined;
    this.count--;
    entry.cleanUp?.();
  }

  #giveUp(number: number, cause: unknown): void {
    const index = this.#pending.findIndex((entry) => entry?.number === number);
    const entry = this.#pending[index];
    if (entry === undefined) return;
    this.#take(entry, index);
    entry.reject(cause);
  }
}
