import { sleep, type Clock, type Millis } from '@grp/core';
import { within } from '@grp/core/edge';
import type { Carried, ExecuteOptions, KvBackend, ReadOptions, WatchedRange, WatchOptions } from '../backend.ts';
import type { CommandRequest } from '../codec.ts';
import { kvError } from '../errors.ts';
import type { LeaseTimeToLiveRequest, RangeRequest } from '../messages.ts';
import { lateError } from './options.ts';

/** Enough to ask a second server and to elect a leader, and far less than the time that platforms give a process to end. */
const finishMs: Millis = 3_000;

/** A backend gives the better reason, so it gets this much more time than the caller allows. */
const reasonMs: Millis = 50;

/** A backend that keeps to `timeoutMs`, and whose `close` first lets the requests finish that have begun. */
export class FinishingBackend implements KvBackend {
  readonly #backend: KvBackend;
  readonly #clock: Clock;
  #begun = 0;
  /** Defined while `close` waits. It aborts when the last request has ended. */
  #finishing: AbortController | undefined;

  constructor(backend: KvBackend, clock: Clock) {
    this.#backend = backend;
    this.#clock = clock;
  }

  get closed(): AbortSignal {
    return this.#backend.closed ?? new AbortController().signal;
  }

  execute<Request extends CommandRequest>(request: Request, options?: ExecuteOptions): Promise<Carried<Request>> {
    // A lease that renews itself ends with the store, so its renewal is not worth waiting for.
    if (request.case === 'leaseKeepAlive' && options?.signal !== undefined)
      return this.#backend.execute(request, options);
    return this.#count(() => this.#backend.execute(request, options), options);
  }

  range(request: RangeRequest, options?: ReadOptions) {
    return this.#count(() => this.#backend.range(request, options), options);
  }

  timeToLive(request: LeaseTimeToLiveRequest, options?: ReadOptions) {
    return this.#count(() => this.#backend.timeToLive(request, options), options);
  }

  leases(options?: ReadOptions) {
    return this.#count(() => this.#backend.leases(options), options);
  }

  watch(range: WatchedRange, options?: WatchOptions) {
    // `Kv` passes on only changes, and thousands of quiet watches should not wake up for each heartbeat.
    return this.#backend.watch({ ...range, reportsProgress: false }, options);
  }

  async leaseRoute() {
    return this.#backend.leaseRoute?.();
  }

  async close(): Promise<void> {
    if (this.#begun > 0) {
      this.#finishing ??= new AbortController();
      await sleep(this.#clock, finishMs, this.#finishing.signal);
    }
    await this.#backend.close();
  }

  #count<Value>(ask: () => Promise<Value>, { timeoutMs }: ReadOptions = {}): Promise<Value> {
    if (this.#finishing !== undefined) return Promise.reject(kvError('KV_CLOSED'));
    const answer =
      timeoutMs === undefined
        ? ask()
        : within(
            { timeoutMs: timeoutMs + reasonMs },
            { clock: this.#clock, timedOut: () => lateError(timeoutMs) },
            ask,
          );
    this.#begun++;
    answer.then(this.#ended, this.#ended);
    return answer;
  }

  readonly #ended = (): void => {
    if (--this.#begun === 0) this.#finishing?.abort();
  };
}
