// The life cycle that all of grp's handles share, and helpers for waiting with a timeout or an abort signal.
//
// A "handle" is an object that holds resources until it is closed, such as a client, a server or a group member. An
// "opener" is the function that creates one, such as `openLog`. docs/conventions.md describes them for users.
//
// - An opener validates its options with `openChecks`. If it is asynchronous, it can use `opening` to honour the abort
//   signal.
// - A call that waits takes `WaitOptions`, which `within` implements.
// - A handle implements `Closable`, and `Ending` makes sure that it releases its resources only once.
import { withResolvers, type Resolvers } from '../compat.ts';
import type { GrpError } from '../errors.ts';
import type { AnyLogger } from '../logger.ts';
import type { Cancel, Clock } from '../ports.ts';
import { is, type OptionChecks } from './checks.ts';
import { detached } from './context.ts';
import { boundHandler, boundLogger } from './guard.ts';

/** The options of every function that opens a handle, such as a client or a server. */
export interface OpenOptions {
  /** Cancels the opening, and releases whatever was opened so far. It has no effect once the handle is open. */
  readonly signal?: AbortSignal | undefined;
  /** A `Logger`, a pino logger, or `console`. By default, nothing is logged. */
  readonly logger?: AnyLogger | undefined;
  /**
   * Receives errors that no call is waiting for, such as those thrown by listeners. By default, they become process
   * warnings.
   */
  readonly onError?: ((error: GrpError) => void) | undefined;
}

/** The options of every call that waits, passed as its last argument. */
export interface WaitOptions {
  /** Ends the wait when it is aborted. */
  readonly signal?: AbortSignal | undefined;
  /** Ends the wait after this many milliseconds. */
  readonly timeoutMs?: number | undefined;
}

/** The members that every handle has for shutting down. */
export interface Closable {
  /** Frees sockets, files and timers. Further calls do nothing. */
  close(): Promise<void>;
  /**
   * Resolves when the handle has ended, with the error that ended it, or with `undefined` after a normal close. It
   * never rejects.
   */
  readonly closed: Promise<Error | undefined>;
}

/**
 * The checks for `OpenOptions`. They bind `logger` and `onError` to the current async context (`AsyncLocalStorage`), so
 * run them directly in the application's call.
 */
export const openChecks: OptionChecks<OpenOptions> = {
  signal: is.signal,
  logger: {
    ...is.such(
      'a Logger, a logger of pino, or console',
      (value) => is.objectWith('log').holds(value) || is.objectWith('debug', 'info', 'warn', 'error').holds(value),
    ),
    read: boundLogger,
  },
  onError: { ...is.function, read: boundHandler },
};

/** The checks for `WaitOptions`. */
export const waitChecks: OptionChecks<WaitOptions> = { signal: is.signal, timeoutMs: is.timeout };

/** Shuts a handle down exactly once, and provides its `closed` promise. The first reason for ending wins. */
export class Ending {
  readonly #resolvers = withResolvers<Error | undefined>();
  readonly closed: Promise<Error | undefined> = this.#resolvers.promise;
  #released: Promise<void> | undefined;
  #isBegun = false;

  /** Whether `end` has been called. The release may still be running. */
  get isBegun(): boolean {
    return this.#isBegun;
  }

  /**
   * On the first call, runs `release` and then resolves `closed`. Later calls ignore their arguments and wait for that
   * same release. If `release` fails, `end` rejects, and `closed` resolves with `error` or else with that failure.
   * @param error why the handle ends, or undefined if the application closed it
   */
  async end(release: () => unknown, error?: Error): Promise<void> {
    if (!this.#isBegun) {
      this.#isBegun = true;
      this.#released = this.#release(release, error);
    }
    await this.#released;
  }

  async #release(release: () => unknown, error: Error | undefined): Promise<void> {
    try {
      await release();
      this.#resolvers.resolve(error);
    } catch (cause) {
      this.#resolvers.resolve(error ?? (cause as Error));
      throw cause;
    }
  }
}

/**
 * Runs `open` and returns its handle. If `signal` is aborted in the meantime, closes the handle again and throws the
 * abort reason. This does not interrupt `open`, so an opener that waits for other nodes must also watch the signal
 * itself. `open` runs without an async context (`AsyncLocalStorage`), because the handle can outlive the request that
 * opens it.
 */
export async function opening<Handle extends { close(): unknown }>(
  signal: AbortSignal | undefined,
  open: () => Promise<Handle>,
): Promise<Handle> {
  signal?.throwIfAborted();
  const handle = await detached(open);
  if (signal?.aborted !== true) return handle;
  await handle.close();
  throw signal.reason;
}

type Waiter = Pick<Resolvers<never>, 'resolve' | 'reject'>;

/** The waiters of each pending promise. */
const waitersOf = new WeakMap<Promise<unknown>, Set<Waiter>>();

/**
 * Like `promise.then`, but can be cancelled. A pending promise holds on to every callback that `then` or `Promise.race`
 * adds. That would leak memory if, for example, a health check calls `host.ready({ timeoutMs })` every second on a host
 * that has no majority. So all waiters of a promise share one `then`, and a cancelled waiter is removed from the set.
 */
function waitFor(promise: Promise<unknown>, waiter: Waiter): Cancel {
  const waiters = waitersOf.get(promise) ?? beginWaiting(promise);
  waiters.add(waiter);
  return () => void waiters.delete(waiter);
}

/** Adds the one shared `then` to a promise. Returns the set of waiters that it will notify, which is still empty. */
function beginWaiting(promise: Promise<unknown>): Set<Waiter> {
  const waiters = new Set<Waiter>();
  const settle = (how: keyof Waiter) => (outcome: unknown) => {
    waitersOf.delete(promise);
    for (const waiter of waiters) waiter[how](outcome as never);
  };
  waitersOf.set(promise, waiters);
  promise.then(settle('resolve'), settle('reject'));
  return waiters;
}

/**
 * Runs `work` with a timeout and an abort signal. Rejects with the signal's reason if it is aborted, or with the error
 * from `timedOut` if the time expires. In both cases, the signal passed to `work` is aborted with the same reason, but
 * `within` does not wait for `work` to react. Unlike `Promise.race`, this does not leak a callback if the promise of
 * `work` stays pending.
 */
export async function within<Result>(
  { signal, timeoutMs = Infinity }: WaitOptions,
  { clock, timedOut }: { readonly clock: Clock; readonly timedOut: (timeoutMs: number) => Error },
  work: (signal: AbortSignal | undefined) => Promise<Result>,
): Promise<Result> {
  if (signal === undefined && timeoutMs === Infinity) return work(undefined);
  signal?.throwIfAborted();

  const controller = new AbortController();
  const outcome = withResolvers<Result>();
  const end = (reason: unknown): void => {
    // Reject one microtask later, so that a result that has already arrived wins. Queue the rejection before the abort,
    // so that it wins over any error that `work` throws in reaction to the abort.
    void Promise.resolve().then(() => outcome.reject(reason));
    controller.abort(reason);
  };
  const onAbort = (): void => end(signal?.reason);
  signal?.addEventListener('abort', onAbort, { once: true });
  const cancel =
    timeoutMs === Infinity ? undefined : clock.wakeAt(clock.now() + timeoutMs, () => end(timedOut(timeoutMs)));

  let stopWaiting: Cancel | undefined;
  try {
    stopWaiting = waitFor(Promise.resolve(work(controller.signal)), outcome);
    return await outcome.promise;
  } finally {
    stopWaiting?.();
    cancel?.();
    signal?.removeEventListener('abort', onAbort);
  }
}

/**
 * Waits for `work`, but gives up without an error after `ms` or when `signal` is aborted. Returns true if `work`
 * succeeded in time, and false if the wait was given up. If `work` fails in time, its error is thrown.
 */
export async function settlesWithin(
  clock: Clock,
  work: Promise<unknown>,
  { ms = Infinity, signal }: { readonly ms?: number; readonly signal?: AbortSignal | undefined },
): Promise<boolean> {
  let isSettled = false;
  const settled = withResolvers<void>();
  const markSettled = (): void => {
    isSettled = true;
    settled.resolve();
  };
  const stopWaiting = waitFor(work, { resolve: markSettled, reject: markSettled });
  const limits = { clock, timedOut: () => new Error('timeout') };
  await within({ timeoutMs: ms, signal }, limits, () => settled.promise).catch(() => {});
  stopWaiting();

  if (isSettled) await work;
  return isSettled;
}

/**
 * Makes an async generator stoppable while it waits for its next value. A generator queues `return` and `throw` behind
 * a pending `next`, which on a quiet source never finishes. So destroying a stream made with `Readable.from`, for
 * example, could not end the generator. This patches both methods to call `stop` first, which must make the pending
 * `next` finish.
 */
export function stoppable<Value>(
  iteration: AsyncGenerator<Value, void, void>,
  stop: () => void,
): AsyncGenerator<Value, void, void> {
  for (const name of ['return', 'throw'] as const) {
    const end = iteration[name].bind(iteration);
    const value = (argument: void | PromiseLike<void>) => {
      stop();
      return end(argument);
    };
    // A plain assignment would throw if the inherited method is read-only.
    Object.defineProperty(iteration, name, { value, writable: true, enumerable: true, configurable: true });
  }
  return iteration;
}
