// The warning about a join, a send or a read that makes no progress.
import { defineErrors, type GrpError } from '../errors.ts';
import type { AnyLogger } from '../logger.ts';
import type { Cancel, Clock, Millis } from '../ports.ts';
import { guardedLogger, warn } from './guard.ts';
import { PendingMap } from './pending-map.ts';

/** A wait without progress gives a warning after this time. */
const stallMs: Millis = 5_000;

/** A wait, in words. */
export interface Stall {
  /** The subject of a sentence: `The join of ann`. */
  readonly what: string;
  /** Follows "It waits for": `a response from 10.0.0.1:7947`. */
  readonly waitsFor: string;
  /** What to do. Default: check the nodes and the network. */
  readonly hint?: string | undefined;
}

/** Called when a wait has lasted `stallMs`. Undefined: the wait is normal so far, so ask again later. */
type DescribeStall = () => Stall | undefined;

const stallError = defineErrors({
  NO_PROGRESS: {
    kind: 'unreachable',
    message: '$what has made no progress for $seconds s. It waits for $waitsFor.',
    hint: 'Check that these nodes run, and that the network reaches them.',
  },
});

/**
 * Gives a warning to the logger of a handle, or to the process if the program has passed no logger. It does not go to
 * `onError`, because nothing has failed, and programs may end there.
 */
export function warnThrough(logger: AnyLogger | undefined, event: string, warning: GrpError): void {
  const { code, message, hint = '' } = warning;
  if (logger === undefined) warn(warning, hint);
  else guardedLogger(logger).log('warn', event, { code, message, hint });
}

/**
 * The waits of one handle. However many calls wait, it gives one warning, and the next one only after progress. Its timer
 * runs only while something waits.
 */
export class Stalls {
  readonly #clock: Clock;
  readonly #logger: AnyLogger | undefined;
  readonly #event: string;
  readonly #waits = new PendingMap<DescribeStall, true>();
  #since: Millis = 0;
  #hasWarned = false;
  #cancelTimer: Cancel | undefined;

  /**
   * @param logger as the program has passed it: see `warnThrough`
   * @param event the name of the line in the log
   */
  constructor(clock: Clock, logger: AnyLogger | undefined, event: string) {
    this.#clock = clock;
    this.#logger = logger;
    this.#event = event;
  }

  /** Begins or ends the wait that this function describes. A repeated call does nothing. */
  set(describe: DescribeStall, isWaiting: boolean): void {
    if (!isWaiting) {
      if (this.#waits.delete(describe) && this.#waits.size === 0) this.stop();
      return;
    }
    if (this.#waits.size === 0) this.#since = this.#clock.now();
    this.#waits.set(describe, true);
    this.#arm(this.#since + stallMs);
  }

  /** Waits for a call. Its success counts as progress. */
  async during<Result>(call: Promise<Result>, describe: DescribeStall): Promise<Result> {
    const own: DescribeStall = () => describe(); // calls may share `describe`
    this.set(own, true);
    try {
      const result = await call;
      this.progress();
      return result;
    } finally {
      this.set(own, false);
    }
  }

  /** Something has advanced, so all waits count from now. */
  progress(): void {
    this.#hasWarned = false;
    if (this.#waits.size === 0) return;
    this.#since = this.#clock.now();
    this.#arm(this.#since + stallMs);
  }

  /** Ends all waits. */
  stop(): void {
    this.#waits.clear();
    this.#cancelTimer?.();
    this.#cancelTimer = undefined;
  }

  #arm(at: Millis): void {
    if (!this.#hasWarned) this.#cancelTimer ??= this.#clock.wakeAt(at, () => this.#review());
  }

  #review(): void {
    this.#cancelTimer = undefined;
    const now = this.#clock.now();
    if (now < this.#since + stallMs) return this.#arm(this.#since + stallMs);
    for (const describe of this.#waits.keys()) {
      const stall = describe();
      if (stall === undefined) continue;
      const { what, waitsFor, hint } = stall;
      const context = { what, waitsFor, seconds: Math.round((now - this.#since) / 1_000) };
      this.#hasWarned = true;
      return warnThrough(this.#logger, this.#event, stallError('NO_PROGRESS', { context, ...(hint && { hint }) }));
    }
    this.#arm(now + stallMs);
  }
}
