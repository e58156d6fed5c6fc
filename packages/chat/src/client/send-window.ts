import type { Clock, Millis, Setback } from '@grp/core';

const windowBytesMin = 8_192;
/** The window has as many bytes as the server has responded to in this period and the last one. */
const periodMs: Millis = 500;

interface Waiting {
  readonly bytes: number;
  readonly settle: (setback?: Setback) => void;
}

/**
 * Limits the bytes of the requests that one server has not responded to. The others wait here, where a copy that is no
 * longer needed costs nothing. The queue holds only calls for which the program waits.
 *
 * Invariant: the link holds about a second of requests at most. HTTP/2 interleaves its streams, so of 100 requests that
 * leave together after an outage, none would be complete before the last one. On a slow link, all would time out again.
 */
export class SendWindow {
  readonly #clock: Clock;
  readonly #waiting = new Set<Waiting>();
  #openBytes = 0;
  #responded = { period: 0, bytes: 0, bytesBefore: 0 };

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Undefined, at once or later: send the request, and call `leave` when it has ended. */
  enter(bytes: number, signal: AbortSignal): Promise<Setback | undefined> | undefined {
    if (this.#waiting.size === 0 && this.#take(bytes)) return undefined;

    return new Promise((resolve) => {
      const onAbort = (): void => settle({ type: 'setback', outcome: 'unreached', problem: 'not asked any more' });
      const settle = (setback?: Setback): void => {
        this.#waiting.delete(waiting);
        signal.removeEventListener('abort', onAbort);
        resolve(setback);
      };
      const waiting = { bytes, settle };
      this.#waiting.add(waiting);
      signal.addEventListener('abort', onAbort);
    });
  }

  leave(bytes: number, hasResponse: boolean): void {
    this.#openBytes -= bytes;
    if (hasResponse) this.#recent().bytes += bytes;
    for (const waiting of this.#waiting) {
      if (!this.#take(waiting.bytes)) return;
      waiting.settle();
    }
  }

  /** The waiting requests would meet the same setback. */
  turnAway(setback: Setback): void {
    for (const { settle } of this.#waiting) settle(setback);
  }

  #take(bytes: number): boolean {
    const recent = this.#recent();
    if (this.#openBytes >= Math.max(windowBytesMin, recent.bytes + recent.bytesBefore)) return false;
    this.#openBytes += bytes;
    return true;
  }

  #recent(): { bytes: number; readonly bytesBefore: number } {
    const last = this.#responded;
    const period = Math.floor(this.#clock.now() / periodMs);
    if (period !== last.period) {
      this.#responded = { period, bytes: 0, bytesBefore: period === last.period + 1 ? last.bytes : 0 };
    }
    return this.#responded;
  }
}
