// Which failed requests are tried again, and the loop that does it. `callServers` also chooses among several servers.
import { sleep } from '../deadlines.ts';
import { GrpError, type ErrorTraits } from '../errors.ts';
import type { Clock, Millis } from '../ports.ts';

/**
 * A part of the definitions of these errors. It is here because clients get only the code, and do not load the package
 * of the server.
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
  NODE_STOPPED: { isLocal: true, mayBeDone: true },
} satisfies Record<string, ErrorTraits>;

/** What the caller of a failed request is able to do. */
export interface RetryAbilities {
  /** The request changes nothing, or has an id with which it takes effect only once (default false). */
  readonly isRepeatable?: boolean;
  /** The next attempt can go to another server (default false). */
  readonly canFailOver?: boolean;
}

/**
 * Whether another attempt is both useful and safe.
 *
 * Invariant: a request that may have had an effect is tried again only if it is repeatable. For example, a write
 * without an id is sent again after `RAFT_NO_LEADER`, but not after `RAFT_OUTCOME_UNKNOWN` or an unknown code.
 */
export function mayRetry(cause: unknown, { isRepeatable = false, canFailOver = false }: RetryAbilities = {}): boolean {
  if (!(cause instanceof GrpError)) return false;

  const { code, kind, traits } = cause;
  const byCode: Readonly<Record<string, ErrorTraits>> = sharedTraits;
  const {
    isTransient = kind === 'unreachable' || kind === 'no-quorum',
    isLocal = false,
    mayBeDone = true,
  } = { ...byCode[code], ...traits };
  return (isTransient || (isLocal && canFailOver)) && (isRepeatable || !mayBeDone);
}

/** Options of `retryUntil`. */
export interface RetryOptions {
  readonly clock: Clock;
  /** No backoff begins that would last until this time after the call. Each attempt must limit its own time. */
  readonly timeoutMs: Millis;
  /** The pause between two attempts. */
  readonly backoffMs: Millis;
  /** Ends a backoff. The call then rejects with its reason. */
  readonly signal?: AbortSignal | undefined;
  /** Whether to try again after this error (default: `mayRetry`). It can throw another error instead. */
  readonly retriesAfter?: (error: GrpError) => boolean;
  /** The error at the timeout (default: that of the last attempt). */
  readonly timedOut?: (last: GrpError) => Error;
}

/** Repeats `attempt` until it succeeds, fails permanently, or the time is over. It gets the time since the call. */
export async function retryUntil<Value>(
  { clock, timeoutMs, backoffMs, signal, retriesAfter = mayRetry, timedOut }: RetryOptions,
  attempt: (waitedMs: Millis) => Promise<Value>,
): Promise<Value> {
  const startedAt = clock.now();
  for (let waitedMs = 0; ; waitedMs = clock.now() - startedAt) {
    try {
      return await attempt(waitedMs);
    } catch (cause) {
      if (!(cause instanceof GrpError) || !retriesAfter(cause)) throw cause;
      if (clock.now() + backoffMs >= startedAt + timeoutMs) throw timedOut?.(cause) ?? cause;
    }

    await sleep(clock, backoffMs, signal);
    signal?.throwIfAborted();
  }
}
