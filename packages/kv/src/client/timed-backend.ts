import type { Cancel, Clock, Millis } from '@grp/core';
import { within } from '@grp/core/internal';
import type { Carried, ExecuteOptions, KvBackend, ReadOptions, WatchedRange, WatchOptions } from '../backend.ts';
import type { CommandRequest } from '../codec.ts';
import type { LeaseTimeToLiveRequest, RangeRequest } from '../messages.ts';
import { lateError } from './options.ts';

/** Extra time for the backend to report a timeout itself, because its error explains the cause better than ours. */
const graceMs: Millis = 50;

/**
 * Wraps the backend of a `Kv`, and rejects a request soon after its `timeoutMs` even if the backend is still waiting.
 */
export class TimedBackend implements KvBackend {
  readonly #backend: KvBackend;
  readonly #clock: Clock;

  constructor(backend: KvBackend, clock: Clock) {
    this.#backend = backend;
    this.#clock = clock;
  }

  get closed(): AbortSignal {
    return this.#backend.closed ?? new AbortController().signal;
  }

  execute<Request extends CommandRequest>(request: Request, options?: ExecuteOptions): Promise<Carried<Request>> {
    return this.#limit(() => this.#backend.execute(request, options), options);
  }

  range(request: RangeRequest, options?: ReadOptions) {
    return this.#limit(() => this.#backend.range(request, options), options);
  }

  timeToLive(request: LeaseTimeToLiveRequest, options?: ReadOptions) {
    return this.#limit(() => this.#backend.timeToLive(request, options), options);
  }

  leases(options?: ReadOptions) {
    return this.#limit(() => this.#backend.leases(options), options);
  }

  watch(range: WatchedRange, options?: WatchOptions) {
    // Turn off progress reports. `Kv` only passes on changes, and thousands of idle watches should not wake up for
    // every heartbeat.
    return this.#backend.watch({ ...range, reportsProgress: false }, options);
  }

  onStoreChange(listener: () => void): Cancel {
    return this.#backend.onStoreChange?.(listener) ?? (() => {});
  }

  async leaseRoute() {
    return this.#backend.leaseRoute?.();
  }

  close(): void | Promise<void> {
    return this.#backend.close();
  }

  #limit<Value>(send: () => Promise<Value>, { timeoutMs }: ReadOptions = {}): Promise<Value> {
    if (timeoutMs === undefined) return send();
    const limits = { clock: this.#clock, timedOut: () => lateError(timeoutMs) };
    return within({ timeoutMs: timeoutMs + graceMs }, limits, send);
  }
}
