// Counts the clients that a node refuses, for its metrics, and logs them. The log is rate-limited, so that a port scan
// or a misconfigured client cannot flood it.
import type { Clock, Logger, Millis, RefusalReason } from '@grp/core';
import { TokenBucket } from '@grp/core/wire';
import type { Sample } from '@grp/core/internal';

/** A client that one port has refused. */
export interface Refusal {
  /** The name of the port, such as `http`. */
  readonly port: string;
  readonly address: string;
  readonly reason: RefusalReason;
  readonly detail?: string | undefined;
}

/**
 * Each combination of port, reason and address is logged at most once in this interval, so that one client that keeps
 * retrying does not crowd out the others.
 */
const repeatMs = 60_000;
/**
 * The limit for all log lines together. It also bounds `#loggedAt` to 80 entries: a burst of 20, plus 60 in a minute.
 */
const rate = { burst: 20, perSecond: 1 };
const detailLengthMax = 200;

/** Counts every refused client, and logs some of them. */
export class Refusals {
  readonly #clock: Clock;
  readonly #logger: Logger;
  /** The number of refusals, keyed by "PORT REASON". */
  readonly #counts = new Map<string, number>();
  /** When each "PORT REASON ADDRESS" was last logged. The oldest entry comes first. */
  readonly #loggedAt = new Map<string, Millis>();
  readonly #lines = new TokenBucket(rate.burst);
  /** How many refusals were not logged since the last log line. The next line reports this number. */
  #unlogged = 0;

  constructor(clock: Clock, logger: Logger) {
    this.#clock = clock;
    this.#logger = logger;
  }

  note({ port, address, reason, detail }: Refusal): void {
    const kind = `${port} ${reason}`;
    this.#counts.set(kind, (this.#counts.get(kind) ?? 0) + 1);
    const now = this.#clock.now();
    for (const [known, at] of this.#loggedAt) {
      if (now - at < repeatMs) break;
      this.#loggedAt.delete(known);
    }
    const key = `${kind} ${address}`;
    // `take` returns the time to wait, so a positive result means that the rate limit is exceeded.
    if (this.#loggedAt.has(key) || this.#lines.take(now, rate) > 0) {
      this.#unlogged++;
      return;
    }
    this.#loggedAt.set(key, now);
    this.#logger.log('warn', 'client.refused', {
      port,
      address,
      reason,
      ...(detail !== undefined && { detail: detail.slice(0, detailLengthMax) }),
      ...(this.#unlogged > 0 && { unlogged: this.#unlogged }),
    });
    this.#unlogged = 0;
  }

  /** Returns the counts since the start as metric samples, with the labels `port` and `reason`. */
  samples(): readonly Sample[] {
    return [...this.#counts].map(([kind, count]) => {
      const [port = '', reason = ''] = kind.split(' ');
      return [{ port, reason }, count];
    });
  }
}
