// Every call of a `Kv` and its handles passes through here: it is traced, and `close` waits for it.
import { sleep, type Cancel, type Clock, type Millis } from '@grp/core';
import { traced } from '@grp/core/edge';
import { kvError } from '../errors.ts';

/** Enough to ask a second server and to elect a leader, and far less than the time that platforms give a process to end. */
const finishMs: Millis = 3_000;

/**
 * The calls that have begun. While the store closes, new calls are refused, but a begun one can still send requests. For
 * example, a put with a time to live has just got its lease, and then writes its key.
 */
export class Calls {
  readonly #clock: Clock;
  readonly #closeListeners = new Set<() => void>();
  #count = 0;
  /** Defined once `finish` has had to wait. It aborts when the last call has ended. */
  #finishing: AbortController | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get isClosing(): boolean {
    return this.#finishing !== undefined;
  }

  /**
   * Runs a public call.
   * @param name for tracing, such as `kv.get`
   * @throws GrpError KV_CLOSED; the error of `work`
   */
  run<Result>(name: string, options: unknown, work: () => Promise<Result>): Promise<Result> {
    return traced(name, options, () => (this.isClosing ? Promise.reject(kvError('KV_CLOSED')) : this.track(work())));
  }

  /** Lets `finish` wait for this promise, too. */
  track<Result>(work: Promise<Result>): Promise<Result> {
    this.#count++;
    work.then(this.#ended, this.#ended);
    return work;
  }

  /** @throws GrpError KV_CLOSED */
  throwIfClosing(): void {
    if (this.isClosing) throw kvError('KV_CLOSED');
  }

  /** Calls the listener when the store begins to close, or now if it has begun. */
  onClose(listener: () => void): Cancel {
    if (this.isClosing) listener();
    else this.#closeListeners.add(listener);
    return () => void this.#closeListeners.delete(listener);
  }

  /**
   * Notifies the listeners, and waits for the calls that have begun. Undefined: there are none.
   * @param closed the signal of the backend, without which no call can finish
   */
  finish(closed: AbortSignal | undefined): Promise<void> | undefined {
    for (const listener of this.#closeListeners) listener();
    if (this.#count === 0) return undefined;

    this.#finishing = new AbortController();
    return closed?.aborted === true ? undefined : sleep(this.#clock, finishMs, this.#finishing.signal);
  }

  readonly #ended = (): void => {
    if (--this.#count === 0) this.#finishing?.abort();
  };
}

/** Throws the error that has ended an iteration. It names the reader, and is traced like that of a call. */
export function failIteration(name: string, options: unknown, cause: unknown): Promise<never> {
  return traced(name, options, () => Promise.reject(cause));
}
