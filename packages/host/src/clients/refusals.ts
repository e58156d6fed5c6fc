import type { Clock, Logger, Millis } from '@grp/core';
import type { RefusalReason } from '@grp/core/edge';
import { TokenBucket } from '@grp/core/wire';
import type { Sample } from '@grp/core/metrics';

/** A client that one port has refused. */
export interface Refusal {
  /** The name of the port, such as `http`. */
  readonly port: string;
  readonly address: string;
  readonly reason: RefusalReason;
  readonly detail?: string | undefined;
}

/** The same port, address and reason are logged once in this time, so that one program does not hide the others. */
const repeatMs = 60_000;
/** For all lines together. This also limits the entries that are kept to 80. */
const rate = { burst: 20, perSecond: 1 };
const detailLengthMax = 200;

/** Counts every refused client, and logs some of them. */
export class Refusals {
  readonly #clock: Clock;
  readonly #logger: Logger;
  /** By port and reason. */
  readonly #counts = new Map<string, number>();
  /** The oldest line is first. */
  readonly #loggedAt = new Map<string, Millis>();
  readonly #lines = new TokenBucket(rate.burst);
  /** Refusals without a line since the last line. */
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

  /** The counts since the start, with the labels `port` and `reason`. */
  samples(): readonly Sample[] {
    return [...this.#counts].map(([kind, count]) => {
      const [port = '', reason = ''] = kind.split(' ');
      return [{ port, reason }, count];
    });
  }
}
