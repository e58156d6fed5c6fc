// The lines that the clients of kv, dfs, raft and chat log about their retries and failovers.
import { guardedLogger } from './edge/guard.ts';
import type { AnyLogger } from './logger.ts';
import type { Clock, LogFields, Logger, Millis } from './ports.ts';

/** Each event is logged at most once in this time. */
const intervalMs: Millis = 5_000;
/** A tunnel can cause this warning for as long as the client runs. */
const otherStoreIntervalMs: Millis = 600_000;

const otherStoreHint =
  'The client sends no requests there. This is normal behind a tunnel, and for a moment after a restore. If the store was restored, one of the given addresses must reach it.';

const slowHint =
  'Later requests go to another server. Check the network and the load of this one. If all servers are named in turn, check those of the client.';

/** Logs addresses and problems, but no part of a request. `skipped` counts the lines that were left out before one. */
export class FailoverLog {
  readonly #logger: Logger;
  readonly #clock: Pick<Clock, 'now'>;
  readonly #prefix: string;
  readonly #limits = new Map<string, { readonly until: Millis; skipped: number }>();
  /** The server that has executed the last request. */
  #server: string | undefined;
  /** Whether an attempt has failed since. */
  #hasRetried = false;

  /** @param prefix of the events, such as `kv` */
  constructor(logger: AnyLogger | undefined, clock: Pick<Clock, 'now'>, prefix: string) {
    this.#logger = guardedLogger(logger);
    this.#clock = clock;
    this.#prefix = prefix;
  }

  /** An attempt has failed, and the client tries again if it has time. */
  retry(server: string, problem: string): void {
    this.#hasRetried = true;
    this.#log('info', 'client-retry', { server, problem });
  }

  /** A server has executed a request. */
  succeeded(server: string): void {
    const from = this.#server;
    if (from === server && !this.#hasRetried) return;

    this.#server = server;
    if (from !== undefined && from !== server) this.#log('info', 'client-failover', { from, to: server });
    else if (this.#hasRetried) this.#log('info', 'client-recovered', { server });
    this.#hasRetried = false;
  }

  /** The client has left a server that responds, but slowly. */
  readonly slow = (server: string, waitedMs: Millis): void => {
    this.#log('warn', 'client-slow-server', { server, waitedMs: Math.round(waitedMs), hint: slowHint });
  };

  /** A learnt address has a server of another store. */
  otherStore(server: string): void {
    this.#log('warn', 'client-other-store', { server, hint: otherStoreHint }, otherStoreIntervalMs);
  }

  #log(level: 'info' | 'warn', event: string, fields: LogFields, pauseMs: Millis = intervalMs): void {
    const now = this.#clock.now();
    const limit = this.#limits.get(event);
    if (limit !== undefined && now < limit.until) return void limit.skipped++;

    this.#limits.set(event, { until: now + pauseMs, skipped: 0 });
    const skipped = limit?.skipped ?? 0;
    this.#logger.log(level, `${this.#prefix}.${event}`, skipped === 0 ? fields : { ...fields, skipped });
  }
}
