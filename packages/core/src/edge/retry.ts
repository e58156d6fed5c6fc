// Decides which failed requests may be retried (`mayRetry`), and provides a simple retry loop (`retryUntil`). For a
// loop that also chooses among several servers, see `callServers` in failover.ts.
import { sleep } from '../deadlines.ts';
import { GrpError, type ErrorTraits } from '../errors.ts';
import type { Clock, Millis } from '../ports.ts';
import { afterDoubt } from './doubt.ts';

/**
 * The retry traits of errors that servers send to clients. They are defined here because a client receives only the
 * error code, and does not load the server's package, which defines the rest of the error.
 */
export const sharedTraits = {
  RAFT_NOT_LEADER: { isTransient: true, mayBeDone: false },
  RAFT_NO_LEADER: { isTransient: true, mayBeDone: false },
  RAFT_TRANSFERRING: { isTransient: true, mayBeDone: false },
  RAFT_OVERWRITTEN: { isTransient: true, mayBeDone: false },
  RAFT_OVERLOADED: { isTransient: true, mayBeDone: false },
  RAFT_STARTING: { isTransient: true, mayBeDone: false },
  RAFT_OUTCOME_UNKNOWN: { isTransient: true, mayBeDone: true },
  RAFT_LOW_ON_SPACE: { isLocal: true, mayBeDone: false },
  RAFT_STOPPED: { isLocal: true, mayBeDone: false },
  RAFT_REPLICAS_DIFFER: { isLocal: true, mayBeDone: true },
  NODE_BUSY: { isTransient: true, mayBeDone: false },
  NODE_STOPPED: { isLocal: true, mayBeDone: true },
} satisfies Record<string, ErrorTraits>;

/** What the caller of a failed request is able to do. */
export interface RetryAbilities {
  /** The request is idempotent: it changes nothing, or has an id that prevents a second effect (default false). */
  readonly isRepeatable?: boolean;
  /** The next attempt can go to another server (default false). */
  readonly canFailOver?: boolean;
}

/**
 * Whether another attempt is both useful and safe.
 *
 * It is useful if the error is transient, or if it concerns only one server and the caller can try another. It is safe
 * if the request is repeatable, or if the error proves that it had no effect. For example, a write without an id is
 * retried after `RAFT_NO_LEADER`, but not after `RAFT_OUTCOME_UNKNOWN` or an unknown code.
 */
export function mayRetry(cause: unknown, { isRepeatable = false, canFailOver = false }: RetryAbilities = {}): boolean {
  if (!(cause instanceof GrpError)) return false;

  const { isTransient, isLocal, mayBeDone } = traitsOf(cause);
  return (isTransient || (isLocal && canFailOver)) && (isRepeatable || !mayBeDone);
}

function traitsOf({ code, kind, traits }: GrpError): Required<ErrorTraits> {
  const byCode: Readonly<Record<string, ErrorTraits>> = sharedTraits;
  const {
    isTransient = kind === 'unreachable' || kind === 'no-quorum',
    isLocal = false,
    mayBeDone = true,
  } = { ...byCode[code], ...traits };
  return { isTransient, isLocal, mayBeDone };
}

/** Options of `retryUntil`. */
export interface RetryOptions {
  readonly clock: Clock;
  /**
   * The time limit, measured from the start of the call. The loop gives up if the next backoff would reach it. A
   * running attempt is not interrupted, so each attempt must limit its own duration.
   */
  readonly timeoutMs: Millis;
  /** The pause between two attempts. */
  readonly backoffMs: Millis;
  /** Interrupts the pause between attempts. The call then rejects with the signal's reason. */
  readonly signal?: AbortSignal | undefined;
  /** Whether to retry after this error (default: `mayRetry`). It may throw to fail the call with a different error. */
  readonly retriesAfter?: (error: GrpError) => boolean;
  /** Creates the error to throw when the time is up. By default, the last attempt's error is thrown. */
  readonly timedOut?: (last: GrpError) => Error;
}

/**
 * Repeats `attempt` until it succeeds, fails permanently, or the time is up. Only a `GrpError` is retried. Each attempt
 * is told how much time has passed since the start of the call.
 */
export async function retryUntil<Value>(
  { clock, timeoutMs, backoffMs, signal, retriesAfter = mayRetry, timedOut }: RetryOptions,
  attempt: (waitedMs: Millis) => Promise<Value>,
): Promise<Value> {
  const startedAt = clock.now();
  let isInDoubt = false;
  for (let waitedMs = 0; ; waitedMs = clock.now() - startedAt) {
    try {
      return await attempt(waitedMs);
    } catch (cause) {
      const failure = isInDoubt ? afterDoubt(cause) : cause;
      if (!(cause instanceof GrpError) || !retriesAfter(cause)) throw failure;
      if (clock.now() + backoffMs >= startedAt + timeoutMs) throw timedOut?.(cause) ?? failure;
      isInDoubt ||= traitsOf(cause).mayBeDone;
    }

    await sleep(clock, backoffMs, signal);
    signal?.throwIfAborted();
  }
}
