// The options of the client's methods, and their checks. Numbers of requests are checked by `whole`.
import type { Clock, Millis } from '@grp/core';
import { anySignal } from '@grp/core/compat';
import { checkOptions, checkValue, is, waitChecks, type Check, type OptionChecks } from '@grp/core/edge';
import type { ReadOptions, WatchOptions } from '../backend.ts';
import { kvError } from '../errors.ts';

/** The options of a read. */
export interface KvReadOptions extends ReadOptions {
  /** True: the server responds from its own replica. This needs no majority, but the replica may be outdated. */
  readonly local?: boolean | undefined;
  /** Reads the state at this revision. */
  readonly revision?: number | undefined;
}

/** The options of `list`. */
export interface KvListOptions extends KvReadOptions {
  /** The most entries to return (default: all). */
  readonly limit?: number | undefined;
  /** Leaves the values out. */
  readonly keysOnly?: boolean | undefined;
}

/** The options of a write. */
export interface KvPutOptions extends ReadOptions {
  /** The key is deleted after this time, which is rounded up to whole seconds. It gets a lease of its own, which may end once it has no key. */
  readonly ttlMs?: number | undefined;
  /** @deprecated Use `ttlMs`. This one is in seconds, and emits a warning that the key will end. 0: it stays. */
  readonly ttl?: number | undefined;
  /** The key is deleted when this lease ends. */
  readonly lease?: bigint | undefined;
}

/** The options of a watch. */
export interface KvWatchOptions extends WatchOptions {
  /** The first revision (default: the next one). */
  readonly fromRevision?: number | undefined;
  /** Include the entries before each change. */
  readonly previous?: boolean | undefined;
}

/** The options of a new lease. */
export interface KvLeaseOptions extends ReadOptions {
  /** The time to live. It is rounded up to whole seconds. */
  readonly ttlMs: number;
}

/** The options of a barrier. */
export interface BarrierOptions {
  /** After this time, a process that has crashed no longer counts (default 10 s). It is rounded up to whole seconds. */
  readonly ttlMs?: number | undefined;
  /** @deprecated Use `ttlMs`. This one is in seconds. */
  readonly ttl?: number | undefined;
  /** Stops waiting and throws the signal's reason. */
  readonly signal?: AbortSignal | undefined;
  /** Longest time for the whole call (default: no limit). */
  readonly timeoutMs?: number | undefined;
}

/** The options of locks, elections and semaphores. */
export interface LockOptions extends BarrierOptions {
  /** A value that others can read, such as the holder's host name. */
  readonly value?: string | Uint8Array | undefined;
  /** Longest time to wait for other holders (default: no limit). 0: take the lock only if it is free now. */
  readonly waitMs?: number | undefined;
  /** @deprecated Use `waitMs`. This one is in seconds. */
  readonly wait?: number | undefined;
}

export const clockCheck: Check = is.objectWith('now', 'wakeAt');
export const randomCheck: Check = is.objectWith('nextU32');

/** The value of a flag, which can also be 0 or 1. */
export const isSet = (value: unknown): boolean => value === true || value === 1;
const ttlMs = is.such('a number of milliseconds above 0', (value) => Number.isFinite(value) && Number(value) > 0);
/** `null` and `false` have always meant 0. */
const seconds = is.such(
  'a number of seconds',
  (value) => value === null || (['number', 'string', 'boolean'].includes(typeof value) && !Number.isNaN(Number(value))),
);

export const readChecks: OptionChecks<KvListOptions> = {
  ...waitChecks,
  local: is.flag,
  revision: is.anything,
  limit: is.anything,
  keysOnly: is.flag,
};
export const putChecks: OptionChecks<KvPutOptions> = { ...waitChecks, lease: is.anything, ttlMs, ttl: is.anything };
export const signalChecks: OptionChecks<WatchOptions> = { signal: is.signal };
export const watchChecks: OptionChecks<KvWatchOptions> = {
  ...signalChecks,
  fromRevision: is.anything,
  previous: is.flag,
};
export const barrierChecks: OptionChecks<BarrierOptions> = { ...waitChecks, ttlMs, ttl: is.anything };
export const campaignChecks: OptionChecks<Omit<LockOptions, 'value'>> = {
  ...barrierChecks,
  waitMs: is.timeout,
  wait: seconds,
};
export const lockChecks: OptionChecks<LockOptions> = { ...campaignChecks, value: is.anything };

const nameCheck = is.such(
  'a string',
  (name) => typeof name === 'string' || typeof name === 'bigint' || Number.isFinite(name),
);

/** A number also works as the name of a lock. @throws GrpError ARGUMENT_INVALID */
export function checkName(call: string, name: string): void {
  checkValue(call, 'name', name, nameCheck);
}

/** The arguments of `lease` and `grantLease`, with the time to live in seconds. @throws GrpError ARGUMENT_INVALID */
export function leaseArguments(
  call: string,
  first: number | KvLeaseOptions,
  second: ReadOptions | undefined,
): readonly [ttl: number, options: ReadOptions] {
  const options = checkOptions(call, second, waitChecks);
  if (typeof first !== 'object' || first === null) return [first, options];
  const { ttlMs: given, ...own } = checkOptions(call, first, { ...waitChecks, ttlMs: is.anything });
  if (given === undefined) throw invalid(`${call} needs the option ttlMs`);
  checkValue(call, 'ttlMs', given, ttlMs);
  return [given / 1_000, { ...options, ...own }];
}

/** The time to live in seconds. @throws GrpError KV_REQUEST_INVALID */
export function resolveTtl(options: Pick<BarrierOptions, 'ttl' | 'ttlMs'>): number | undefined {
  if (options.ttlMs === undefined) return options.ttl;
  if (options.ttl !== undefined) throw invalid('it has both ttlMs and ttl');
  return options.ttlMs / 1_000;
}

/** @throws GrpError KV_REQUEST_INVALID */
export function resolveWaitMs({ wait, waitMs }: LockOptions): Millis {
  if (wait === undefined) return waitMs ?? Infinity;
  if (waitMs !== undefined) throw invalid('it has both waitMs and wait');
  return wait * 1_000;
}

/**
 * Gives `work` a signal that also aborts after `timeoutMs`. Unlike `within` of core, it waits until the work has
 * tidied up, so that a caller who has given up is in nobody's way.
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

/** The error of a call whose requests got no response in time. */
export function lateError(timeoutMs: Millis | undefined): Error {
  return kvError('KV_UNAVAILABLE', { context: { problem: `no majority has responded within ${timeoutMs} ms` } });
}

function invalid(problem: string): Error {
  return kvError('KV_REQUEST_INVALID', { context: { problem } });
}
