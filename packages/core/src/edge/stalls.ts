// Warns when an operation such as a join, a send or a read makes no progress for five seconds. Without the warning, an
// application that waits for an unreachable node would just appear to hang.
//
// A handle (a client, server or group member) registers its waits with a `Stalls`, and tells it about any progress.
// Each wait comes with a function that describes it, which is called only when a warning is due. The warning does not
// end the wait.
import { defineErrors, type GrpError } from '../errors.ts';
import type { AnyLogger } from '../logger.ts';
import type { Cancel, Clock, Millis } from '../ports.ts';
import { guardedLogger, warn } from './guard.ts';
import { PendingMap } from './pending-map.ts';

/** A wait causes a warning after this long without progress. */
const stallMs: Millis = 5_000;

/** Describes a stalled wait for the warning message. */
export interface Stall {
  /** The operation, as the subject of a sentence, such as `The join of ann`. */
  readonly what: string;
  /** Completes the sentence "It waits for …", such as `a response from 10.0.0.1:7947`. */
  readonly waitsFor: string;
  /** What the user should do. The default advice is to check the nodes and the network. */
  readonly hint?: string | undefined;
}

/**
 * Describes a wait after `stallMs` without progress. It may return undefined if the wait is still normal, in which case
 * it is called again later.
 */
type DescribeStall = () => Stall | undefined;

const stallError = defineErrors({
  NO_PROGRESS: {
    kind: 'unreachable',
    message: '$what has made no progress for $seconds s. It waits for $waitsFor.',
    hint: 'Check that these nodes run, and that the network reaches them.',
  },
});

/**
 * Writes a warning to a handle's logger, or emits a process warning if the application has passed no logger. The
 * warning does not go to `onError`, because nothing has failed and applications may exit in that handler.
 */
export function warnThrough(logger: AnyLogger | undefined, event: string, warning: GrpError): void {
  const { code, message, hint = '' } = warning;
  if (logger === undefined) warn(warning, hint);
  else guardedLogger(logger).log('warn', event, { code, message, hint });
}

/**
 * Tracks the waits of one handle. It emits a single warning however many calls are waiting, and does not warn again
 * until there has been progress. Its timer runs only while something is waiting.
 */
export class Stalls {
  readonly #clock: Clock;
  readonly #logger: AnyLogger | undefined;
  readonly #event: string;
  readonly #waits = new PendingMap<DescribeStall, true>();
  /** When the current stretch without progress began. */
  #since: Millis = 0;
  #hasWarned = false;
  #cancelTimer: Cancel | undefined;

  /**
   * @param logger the application's logger. Pass undefined if it has none, so that a process warning is emitted.
   * @param event the event name of the log line
   */
  constructor(clock: Clock, logger: AnyLogger | undefined, event: string) {
    this.#clock = clock;
    this.#logger = logger;
    this.#event = event;
  }

  /** Begins or ends a wait, which is identified by its `describe` function. Repeating a call has no effect. */
  set(describe: DescribeStall, isWaiting: boolean): void {
    if (!isWaiting) {
      if (this.#waits.delete(describe) && this.#waits.size === 0) this.stop();
      return;
    }
    if (this.#waits.size === 0) this.#since = this.#clock.now();
    this.#waits.set(describe, true);
    this.#arm(this.#since + stallMs);
  }

  /** Tracks `call` as a wait until it settles, and returns its result. Its success is recorded as progress. */
  async during<Result>(call: Promise<Result>, describe: DescribeStall): Promise<Result> {
    // Several calls may share one `describe`, so wrap it to give this wait an identity of its own.
    const own: DescribeStall = () => describe();
    this.set(own, true);
    try {
      const result = await call;
      this.progress();
      return result;
    } finally {
      this.set(own, false);
    }
  }

  /** Records progress, which restarts the time for all waits and allows a new warning. */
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
    if (!this.#hasWarned) this.#cancelTimer ??= this.#clock.wakeAt(at, () => this.#warnIfStalled());
  }

  #warnIfStalled(): void {
    this.#cancelTimer = undefined;
    const now = this.#clock.now();
    // `progress` does not move a running timer, so the timer may fire before a warning is due.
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
