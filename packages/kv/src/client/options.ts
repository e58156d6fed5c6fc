// The options of the methods of `Kv`, the tables that `checkOptions` validates them against, and helpers for timeouts.
//
// An option marked `is.anything` is validated later, when the request is built. For numbers, `whole` in transactions.ts
// does that.
import type { Clock, Millis, Check } from '@grp/core';
import { anySignal, checkValue, is, required, waitChecks, type OptionChecks } from '@grp/core/internal';
import type { ReadOptions, WatchOptions } from '../backend.ts';
import { kvError } from '../errors.ts';

/** The options of a read. */
export interface KvReadOptions extends ReadOptions {
  /** If true, the server responds from its own replica. This needs no majority, but the result may be stale. */
  readonly local?: boolean | undefined;
  /** Reads the state at this revision. */
  readonly revision?: number | undefined;
}

/** The options of `list`. */
export interface KvListOptions extends KvReadOptions {
  /** The maximum number of entries to return (default: all). */
  readonly limit?: number | undefined;
  /** Returns the entries without their values. */
  readonly keysOnly?: boolean | undefined;
}

/** The options of a write. */
export interface KvPutOptions extends ReadOptions {
  /**
   * Deletes the key after this time, which is rounded up to whole seconds. The key gets a lease of its own, which the
   * store may revoke early once the key has been replaced or deleted.
   */
  readonly ttlMs?: number | undefined;
  /** The key is deleted when this lease ends. */
  readonly lease?: bigint | undefined;
}

/** The options of a watch. */
export interface KvWatchOptions extends WatchOptions {
  /** The first revision to report (default: the store's next revision). */
  readonly fromRevision?: number | undefined;
  /** Includes the key's previous entry with each change. */
  readonly previous?: boolean | undefined;
}

/** The options of a new lease. */
export interface KvLeaseOptions extends ReadOptions {
  /** The time to live. It is rounded up to whole seconds. */
  readonly ttlMs: number;
}

/** The options of a barrier. */
export interface BarrierOptions {
  /** How long a crashed process keeps its place (default 10 s). It is rounded up to whole seconds. */
  readonly ttlMs?: number | undefined;
  /** Stops waiting and throws the signal's reason. */
  readonly signal?: AbortSignal | undefined;
  /** The time limit for the whole call (default: no limit). */
  readonly timeoutMs?: number | undefined;
}

/** The options of locks, elections and semaphores. */
export interface LockOptions extends BarrierOptions {
  /** A value that others can read, such as the holder's host name. */
  readonly value?: string | Uint8Array | undefined;
  /** How long to wait for other holders (default: no limit). With 0, the lock is taken only if it is free now. */
  readonly waitMs?: number | undefined;
}

export const clockCheck: Check = is.objectWith('now', 'wakeAt');
export const randomCheck: Check = is.objectWith('nextU32');

const ttlMs: Check = {
  ...is.duration,
  wanted: 'a number of milliseconds above 0',
  holds: (value) => Number.isFinite(value) && Number(value) > 0,
};

export const readChecks: OptionChecks<KvListOptions> = {
  ...waitChecks,
  local: is.boolean,
  revision: is.anything,
  limit: is.anything,
  keysOnly: is.boolean,
};
export const putChecks: OptionChecks<KvPutOptions> = { ...waitChecks, lease: is.anything, ttlMs };
export const putRules = {
  instead: { ifAbsent: 'For a condition, use kv.txn({ if: [{ key, exists: false }], do: [{ put: key, value }] }).' },
};
export const leaseChecks: OptionChecks<KvLeaseOptions> = { ...waitChecks, ttlMs: required(ttlMs) };
export const leaseRules = { hint: 'Pass the time to live in milliseconds, such as { ttlMs: 10_000 } for 10 seconds.' };
export const signalChecks: OptionChecks<WatchOptions> = { signal: is.signal };
export const watchChecks: OptionChecks<KvWatchOptions> = {
  ...signalChecks,
  fromRevision: is.anything,
  previous: is.boolean,
};
export const barrierChecks: OptionChecks<BarrierOptions> = { ...waitChecks, ttlMs };
export const campaignChecks: OptionChecks<Omit<LockOptions, 'value'>> = {
  ...barrierChecks,
  waitMs: is.timeout,
};
export const lockChecks: OptionChecks<LockOptions> = { ...campaignChecks, value: is.anything };

const nameCheck = is.such(
  'a string',
  (name) => typeof name === 'string' || typeof name === 'bigint' || Number.isFinite(name),
);

/** Checks the name of a lock, election or barrier. A number is accepted too. @throws GrpError ARGUMENT_INVALID */
export function checkName(call: string, name: string): void {
  checkValue(call, 'name', name, nameCheck);
}

/**
 * Runs `work` with a signal that aborts when `signal` does, or after `timeoutMs` with the error from `timedOut`.
 *
 * Unlike `within` from `@grp/core`, this waits for `work` to clean up. A caller that has given up on a lock can thus
 * leave the queue before it gets the error, and does not block other waiters.
 */
export async function timed<Result>(
  clock: Clock,
  { signal, timeoutMs = Infinity }: ReadOptions,
  timedOut: () => Error,
  work: (signal: AbortSignal | undefined) => Promise<Result>,
): Promise<Result> {
  if (timeoutMs === Infinity) return work(signal);
  const late = new AbortController();
  const cancel = clock.wakeAt(clock.now() + timeoutMs, () => late.abort(timedOut()));
  try {
    return await work(signal === undefined ? late.signal : anySignal([signal, late.signal]));
  } finally {
    cancel();
  }
}

/** Creates the error for a call whose requests got no response in time. */
export function lateError(timeoutMs: Millis | undefined): Error {
  return kvError('KV_UNAVAILABLE', { context: { problem: `no majority has responded within ${timeoutMs} ms` } });
}
