// The connection between one client of `memoryKv` (testing.ts) and its store, which a test can cut.
//
// The link is in one of the states of `LinkState`, and `close` ends it in any of them. It loses no message by itself:
// a cut holds messages back, and they pass when the state changes. So, as with `connectKv`, a request waits through a
// cut until its timeout, it takes effect at most once, and a watch resumes without a gap. If requests failed at the
// moment of the cut, a test could never see the late write of a client that has lost its lock.
import type { Clock, Millis } from '@grp/core';
import { anySignal, settlesWithin, sharedAbortController, withResolvers, within } from '@grp/core/internal';
import type { KvBackend, ReadOptions, WatchedEvents, WatchedRange, WatchOptions } from './backend.ts';
import { lateError } from './client/options.ts';
import { kvError } from './errors.ts';
import type { KvService } from './service.ts';

export type LinkState = 'connected' | 'responses-cut' | 'cut';
type Direction = 'request' | 'response';

const cutDirections: Readonly<Record<LinkState, readonly Direction[]>> = {
  connected: [],
  'responses-cut': ['response'],
  cut: ['request', 'response'],
};

export class MemoryLink implements KvBackend {
  /** Aborts when this link or the store is closed. */
  readonly closed: AbortSignal;
  readonly #store: KvService;
  readonly #clock: Clock;
  readonly #timeoutMs: Millis;
  readonly #closing = sharedAbortController();
  #state: LinkState = 'connected';
  /** Resolves at the next change of `#state`. */
  #changed = withResolvers<void>();

  /** @param timeoutMs the timeout of a request that has none of its own */
  constructor(store: KvService, clock: Clock, timeoutMs: Millis) {
    this.#store = store;
    this.#clock = clock;
    this.#timeoutMs = timeoutMs;
    this.closed = anySignal([this.#closing.signal, store.closed]);
  }

  readonly execute: KvBackend['execute'] = (request, options) =>
    this.#ask(options, () => this.#store.execute(request, { requestId: options?.requestId }));
  readonly range: KvBackend['range'] = (request, options) => this.#ask(options, () => this.#store.range(request));
  readonly leases: KvBackend['leases'] = (options) => this.#ask(options, () => this.#store.leases());
  readonly timeToLive: KvBackend['timeToLive'] = (request, options) =>
    this.#ask(options, () => this.#store.timeToLive(request));
  readonly members: NonNullable<KvBackend['members']> = (options) => this.#ask(options, async () => []);

  async *watch(range: WatchedRange, options: WatchOptions = {}): AsyncGenerator<WatchedEvents, void, void> {
    const signal = this.#orClosed(options.signal);
    try {
      await this.#pass('request', signal);
      for await (const batch of this.#store.watch(range, { signal })) {
        await this.#pass('response', signal);
        yield batch;
      }
    } catch (cause) {
      // The store's error is a response too. An abort ends a watch without an error.
      await this.#pass('response', signal).catch(() => {});
      if (!signal.aborted) throw cause;
    }
  }

  setState(state: LinkState): void {
    this.#state = state;
    this.#changed.resolve();
    this.#changed = withResolvers();
  }

  close(): void {
    this.#closing.abort(kvError('KV_CLOSED'));
  }

  /** Sends a request across the link, and its response or error back. */
  #ask<Value>(options: ReadOptions | undefined, send: () => Promise<Value>): Promise<Value> {
    const wait = { signal: this.#orClosed(options?.signal), timeoutMs: options?.timeoutMs ?? this.#timeoutMs };
    return within(wait, { clock: this.#clock, timedOut: lateError }, async (signal) => {
      await this.#pass('request', signal);
      return send().finally(() => this.#pass('response', signal));
    });
  }

  /** Waits until a message may pass in this direction. @throws the reason of `signal` */
  async #pass(direction: Direction, signal: AbortSignal | undefined): Promise<void> {
    signal?.throwIfAborted();
    while (cutDirections[this.#state].includes(direction)) {
      await settlesWithin(this.#clock, this.#changed.promise, { signal });
      signal?.throwIfAborted();
    }
  }

  #orClosed(signal: AbortSignal | undefined): AbortSignal {
    return signal === undefined ? this.closed : anySignal([signal, this.closed]);
  }
}
