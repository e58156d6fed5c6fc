// Holds the promises of `multicast()` calls until this member delivers their messages. `GroupNode` (group.ts) registers
// each call with `wait`, and reports the deliveries.
//
// A member numbers its outgoing messages ("requests") consecutively, and they are delivered in that order. So the
// promises form a queue that is settled from the front. The numbers in it can have gaps, because `post()` uses a
// request number without waiting for a receipt.
import type { Cancel, Clock, GrpError } from '@grp/core';
import type { MulticastOptions, Receipt } from '../api.ts';
import { gmsError } from '../errors.ts';

interface Pending {
  readonly number: number;
  readonly resolve: (receipt: Receipt) => void;
  readonly reject: (cause: unknown) => void;
  readonly cleanUp: () => void;
}

export class Receipts {
  readonly #clock: Clock;
  /** The queue, which starts at `#head`. A call that has settled or given up leaves an undefined slot. */
  #pending: (Pending | undefined)[] = [];
  #head = 0;
  /** The number of calls that are still waiting. */
  count = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Resolves when this member delivers request `number`. A timeout or an abort ends the wait, but not the send. */
  wait(number: number, { signal, timeoutMs }: MulticastOptions = {}): Promise<Receipt> {
    return new Promise((resolve, reject) => {
      let cancelTimer: Cancel = () => {};
      const giveUp = (cause: unknown): void => this.#giveUp(number, cause);
      const onAbort = (): void => giveUp(signal?.reason);
      const cleanUp = (): void => {
        cancelTimer();
        signal?.removeEventListener('abort', onAbort);
      };
      this.#pending.push({ number, resolve, reject, cleanUp });
      this.count++;
      signal?.addEventListener('abort', onAbort, { once: true });
      if (timeoutMs !== undefined) {
        cancelTimer = this.#clock.wakeAt(this.#clock.now() + timeoutMs, () =>
          giveUp(gmsError('GMS_TIMEOUT', { context: { timeoutMs } })),
        );
      }
    });
  }

  /**
   * Called when `count` of this member's requests, starting with number `first`, have been delivered. The first of them
   * has the position `sequence` in the group's order. An older request that is still waiting was delivered while this
   * member was out of the group, so its position is unknown and its call is rejected.
   */
  delivered(first: number, count: number, sequence: number, view: number): void {
    for (let entry = this.#peek(); entry !== undefined && entry.number < first + count; entry = this.#peek()) {
      this.#take(entry);
      if (entry.number >= first) entry.resolve({ sequence: sequence + entry.number - first, view });
      else entry.reject(gmsError('GMS_OUTCOME_UNKNOWN', { context: { reason: 'it was delivered while it was away' } }));
    }
  }

  /**
   * Rejects the requests with numbers below `next`. The state that this member has received from another one may
   * include them, but their positions in the order are unknown.
   */
  covered(next: number, cause: GrpError): void {
    for (let entry = this.#peek(); entry !== undefined && entry.number < next; entry = this.#peek()) {
      this.#take(entry);
      entry.reject(cause);
    }
  }

  rejectAll(cause: GrpError): void {
    this.covered(Infinity, cause);
  }

  /** Returns the oldest call that is still waiting. */
  #peek(): Pending | undefined {
    while (this.#head < this.#pending.length && this.#pending[this.#head] === undefined) this.#head++;
    // Compact once half of the array is unused. Under constant load, the queue never becomes empty.
    if (this.#head * 2 > this.#pending.length) {
      this.#pending = this.#pending.slice(this.#head);
      this.#head = 0;
    }
    return this.#pending[this.#head];
  }

  #take(entry: Pending): void {
    this.#pending[this.#head++] = undefined;
    this.count--;
    entry.cleanUp();
  }

  #giveUp(number: number, cause: unknown): void {
    const index = this.#pending.findIndex((entry) => entry?.number === number);
    const entry = this.#pending[index];
    if (entry === undefined) return;
    this.#pending[index] = undefined;
    this.count--;
    entry.cleanUp();
    entry.reject(cause);
  }
}
