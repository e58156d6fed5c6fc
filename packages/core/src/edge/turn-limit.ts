// Keeps a loop of calls from starving the event loop. calls.ts asks a `TurnLimit` before it lets a call settle.
//
// Suppose a worker repeats a call until its client has closed. While the client is closing, each call is rejected
// immediately, so the loop runs on microtasks alone. The timers and sockets that `close` waits for would never get to
// run. To prevent this, only a limited number of calls may both start and settle within one turn of the event loop.
// Further calls settle in the next turn.
//
// For example, with the limits for successes, the 501st call to settle starts to "watch" the current turn, which means
// that it schedules a callback for the turn's end. If the count passes 2,000 before that callback has reset it, calls
// that started during the watch wait for the callback.
import { nodeProcess } from './context.ts';

/** Unlike `setImmediate`, `scheduler.yield` is not replaced by fake timers. The scheduler is undefined in browsers. */
const scheduler = nodeProcess?.getBuiltinModule?.('node:timers/promises').scheduler;

interface TurnLimits {
  /** Once more calls than this have been counted, new calls wait for the end of the watched turn. */
  readonly callsMax: number;
  /** Watching a turn costs a timer, so it starts only after this many calls have settled. */
  readonly unwatchedMax: number;
}

/** Limits how many calls settle in one turn of the event loop. */
export class TurnLimit {
  readonly #limits: TurnLimits;
  /** How many calls have been counted since the last watched turn ended. */
  #count = 0;
  /** `lastCallBefore` is the newest call that had started when the watch began. */
  #watchedTurn: { readonly ended: Promise<void>; readonly lastCallBefore: number } | undefined;

  constructor(limits: TurnLimits) {
    this.#limits = limits;
  }

  /**
   * Counts a call that is about to settle. If the call must wait, returns a promise for the end of the current turn.
   * @param call the number of this call. Calls are numbered in the order in which they start.
   * @param lastCall the number of the call that started most recently
   */
  admit(call: number, lastCall: number): Promise<void> | undefined {
    const turn = this.#watchedTurn;
    if (turn === undefined) {
      if (++this.#count > this.#limits.unwatchedMax) this.#watchTurn(lastCall);
      return undefined;
    }
    // Calls that started before the watch are exempt, so that a large batch of concurrent calls is not delayed.
    if (call <= turn.lastCallBefore) return undefined;
    return ++this.#count > this.#limits.callsMax ? turn.ended : undefined;
  }

  #watchTurn(lastCallBefore: number): void {
    if (scheduler?.yield === undefined) return;
    const ended = scheduler.yield().then(() => {
      this.#watchedTurn = undefined;
      this.#count = 0;
    });
    this.#watchedTurn = { ended, lastCallBefore };
  }
}
