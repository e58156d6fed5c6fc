// The calls of a `Kv` and of its locks, leases and elections pass through here, so that they are traced and
// `kv.close()` can wait for them.
import type { Cancel, Clock, Millis } from '@grp/core';
import { sleep, traced } from '@grp/core/internal';
import { kvError } from '../errors.ts';

/**
 * How long `close` waits for calls in flight. This is enough to try a second server and to elect a leader, and far less
 * than the time that hosting platforms give a process to shut down.
 */
const finishMs: Millis = 3_000;

/**
 * Tracks the calls in flight. While the store is closing, new calls are refused, but a call in flight can still send
 * requests. For example, a put with a time to live that has just been granted its lease can still write its key.
 */
export class Calls {
  readonly #clock: Clock;
  readonly #closeListeners = new Set<() => void>();
  #count = 0;
  /** Set if `finish` found calls in flight. It is aborted when the last of them has ended. */
  #finishing: AbortController | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /**
   * Whether `finish` was called with calls in flight. With none, this stays false and the backend closes right away.
   */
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

  /** Makes `finish` wait for this promise too. Unlike `run`, this also works while the store is closing. */
  track<Result>(work: Promise<Result>): Promise<Result> {
    this.#count++;
    work.then(this.#ended, this.#ended);
    return work;
  }

  /** @throws GrpError KV_CLOSED */
  throwIfClosing(): void {
    if (this.isClosing) throw kvError('KV_CLOSED');
  }

  /** Calls the listener when the store begins to close, or immediately if it is already closing. */
  onClose(listener: () => void): Cancel {
    if (this.isClosing) listener();
    else this.#closeListeners.add(listener);
    return () => void this.#closeListeners.delete(listener);
  }

  /**
   * Notifies the `onClose` listeners, and waits up to `finishMs` for the calls in flight. Returns undefined if there is
   * nothing to wait for.
   * @param closed the backend's signal. If the backend has already closed, no call can succeed, so this does not wait.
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

/**
 * Rejects with the error that has ended an iteration, such as a watch. As with a failed call, the error is traced, and
 * its stack is extended with the code that was iterating.
 */
export function failIteration(name: string, options: unknown, cause: unknown): Promise<never> {
  return traced(name, options, () => Promise.reject(cause));
}
