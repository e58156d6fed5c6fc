// Decides when the connections of a `ChatClient` are closed. `close` lets the calls in flight finish, and a closed
// client can be used again, so calls from before and after a `close` can share the connections:
//
//   call A ─── close() ─────────── A ends
//                        call B ─────────── B ends ─── close() ─── the connections close
//
// A "period" lasts from the first use of the client until the next `close`. It then "drains": its calls get a few
// seconds to finish, and fail after that. The connections close once no period is current or draining.
import type { Clock } from '@grp/core';
import { RunningCalls, sharedAbortController } from '@grp/core/internal';
import { chatError } from '../errors.ts';

interface Period {
  /** The calls that have started in this period and are still in flight. */
  readonly calls: RunningCalls;
  /** Aborted when the period has drained, to fail the calls that have not finished in time. */
  readonly drained: AbortController;
}

export class Lifetime {
  readonly #clock: Clock;
  readonly #closeConnections: () => void;
  /** Undefined until the client is first used, and after `close` until it is used again. */
  #current: Period | undefined;
  readonly #draining = new Set<Period>();

  constructor(clock: Clock, closeConnections: () => void) {
    this.#clock = clock;
    this.#closeConnections = closeConnections;
  }

  /** Call this when a call or a watch starts. Returns the current period, which it begins if necessary. */
  use(): Period {
    this.#current ??= { calls: new RunningCalls(), drained: sharedAbortController() };
    return this.#current;
  }

  close(): void {
    const period = this.#current;
    this.#current = undefined;
    if (period !== undefined && period.calls.count > 0) void this.#drain(period);
    else this.#closeIfUnused();
  }

  async #drain(period: Period): Promise<void> {
    const closedAt = this.#clock.now();
    this.#draining.add(period);
    await period.calls.finished(this.#clock);
    this.#draining.delete(period);
    const context = { timeoutMs: Math.round(this.#clock.now() - closedAt), problem: 'the client was closed' };
    period.drained.abort(chatError('CHAT_UNREACHABLE', { context }));
    this.#closeIfUnused();
  }

  #closeIfUnused(): void {
    if (this.#current === undefined && this.#draining.size === 0) this.#closeConnections();
  }
}
