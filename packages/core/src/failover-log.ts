// Logs the retries and failovers of the clients of kv, dfs, raft and chat. The lines are rate-limited, because during
// an outage every pending request retries many times.
import { guardedLogger } from './edge/guard.ts';
import type { AnyLogger } from './logger.ts';
import type { Clock, LogFields, Logger, Millis } from './ports.ts';

/** Each event is logged at most once in this interval. */
const intervalMs: Millis = 5_000;
/** The interval for `client-other-store`. It is longer because, behind a tunnel, the condition can be permanent. */
const otherStoreIntervalMs: Millis = 600_000;

const otherStoreHint =
  'The client sends no requests there. This is normal behind a tunnel, and for a moment after a restore. Otherwise, check the given addresses: after a restore, one of them must reach the restored store.';

const slowHint =
  'Later requests go to another server. Check the network and the load of this one. If all servers are named in turn, check those of the client.';

/**
 * Logs addresses and problems, but never the content of a request. The field `skipped` of a line says how many lines of
 * the same event were suppressed since the previous line.
 */
export class FailoverLog {
  readonly #logger: Logger;
  readonly #clock: Pick<Clock, 'now'>;
  readonly #prefix: string;
  readonly #limits = new Map<string, { readonly until: Millis; skipped: number }>();
  /** The server that executed the last successful request. */
  #server: string | undefined;
  /** Whether an attempt has failed since that request. */
  #hasRetried = false;

  /** @param prefix the prefix of the log events, such as `kv` */
  constructor(logger: AnyLogger | undefined, clock: Pick<Clock, 'now'>, prefix: string) {
    this.#logger = guardedLogger(logger);
    this.#clock = clock;
    this.#prefix = prefix;
  }

  /** Logs a failed attempt, which the client will retry if it has time left. */
  retry(server: string, problem: string): void {
    this.#hasRetried = true;
    this.#log('info', 'client-retry', { server, problem });
  }

  /** Records a successful request. Logs it only if the server has changed or an attempt had failed before. */
  succeeded(server: string): void {
    const from = this.#server;
    if (from === server && !this.#hasRetried) return;

    this.#server = server;
    if (from !== undefined && from !== server) this.#log('info', 'client-failover', { from, to: server });
    else if (this.#hasRetried) this.#log('info', 'client-recovered', { server });
    this.#hasRetried = false;
  }

  /** Logs that the client has switched away from a slow server. It can be passed as `onSlow` to `callServers`. */
  readonly slow = (server: string, waitedMs: Millis): void => {
    this.#log('warn', 'client-slow-server', { server, waitedMs: Math.round(waitedMs), hint: slowHint });
  };

  /** Logs that an address leads to a different store from the client's. */
  otherStore(server: string): void {
    this.#log('warn', 'client-other-store', { server, hint: otherStoreHint }, otherStoreIntervalMs);
  }

  #log(level: 'info' | 'warn', event: string, fields: LogFields, pauseMs: Millis = intervalMs): void {
    const now = this.#clock.now();
    const limit = this.#limits.get(event);
    if (limit !== undefined && now < limit.until) {
      limit.skipped++;
      return;
    }

    this.#limits.set(event, { until: now + pauseMs, skipped: 0 });
    const skipped = limit?.skipped ?? 0;
    this.#logger.log(level, `${this.#prefix}.${event}`, skipped === 0 ? fields : { ...fields, skipped });
  }
}
