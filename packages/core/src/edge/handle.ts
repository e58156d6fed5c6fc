// What all openers and handles have in common.
import { withResolvers, type Resolvers } from '../compat.ts';
import type { GrpError } from '../errors.ts';
import type { AnyLogger } from '../logger.ts';
import type { Cancel, Clock } from '../ports.ts';
import { is, type OptionChecks } from './checks.ts';
import { detached } from './context.ts';
import { boundHandler, boundLogger } from './guard.ts';

/** The options that every opener takes. */
export interface OpenOptions {
  /** Cancels the opening; nothing stays open then. It has no effect on a handle that is open. */
  readonly signal?: AbortSignal | undefined;
  /** A `Logger`, a logger of pino, or `console`. Default: nothing is logged. */
  readonly logger?: AnyLogger | undefined;
  /** Gets errors that no call waits for, such as those of listeners. Default: a process warning. */
  readonly onError?: ((error: GrpError) => void) | undefined;
}

/** The options of every call that waits. They are its last argument. */
export interface WaitOptions {
  /** Ends the wait. */
  readonly signal?: AbortSignal | undefined;
  /** Ends the wait after this many milliseconds. */
  readonly timeoutMs?: number | undefined;
}

/** How every handle ends. */
export interface Closable {
  /** Frees sockets, files and timers. Further calls do nothing. */
  close(): Promise<void>;
  /** Resolves when the handle has ended: with the error that has ended it, or with `undefined`. It never rejects. */
  readonly closed: Promise<Error | undefined>;
}

/** A promise for the end of a client. It also fits the type `void`, which released programs expect. */
export type Closing = Promise<void> & void;

/** The checks of the options that every opener takes. Run them at the call, whose async context they keep. */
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

/** The checks of the options of a call that waits. */
export const waitChecks: OptionChecks<WaitOptions> = { signal: is.signal, timeoutMs: is.timeout };

/** The end of a handle. The first reason counts. */
export class Ending {
  readonly #resolvers = withResolvers<Error | undefined>();
  readonly closed: Promise<Error | undefined> = this.#resolvers.promise;
  #released: Promise<void> | undefined;
  #isBegun = false;

  /** `end` was called; `release` may still run. */
  get isBegun(): boolean {
    return this.#isBegun;
  }

  /**
   * Calls `release` once, and then resolves `closed`. Each call returns when it is done.
   * @param error why the handle ends; undefined: the program has asked for it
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
 * Opens a handle unless `signal` aborts meanwhile. An opener that waits for others must also watch the signal itself.
 * `open` has no async context, because the handle can outlive the request that opens it.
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
 * A `then` that can be cancelled. A pending promise keeps every callback of `then` and of `Promise.race`, so all its
 * waiters share one. Example: a health check calls `host.ready({ timeoutMs })` each second, on a host without a majority.
 */
function waitFor(promise: Promise<unknown>, waiter: Waiter): Cancel {
  const waiters = waitersOf.get(promise) ?? beginWaiting(promise);
  waiters.add(waiter);
  return () => void waiters.delete(waiter);
}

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
 * Gives `{ signal, timeoutMs }` to a call that takes only a signal, or neither. It rejects with the reason of the
 * signal, or with the error of `timedOut`. The signal that `work` gets aborts with the same reason. Unlike
 * `Promise.race`, it leaves nothing behind in a promise that stays pending.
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
    // A result that is there already wins. An error with which `work` reacts to the abort does not.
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
 * `within` for a caller that continues in any case. True: `work` succeeded within `ms`, and before `signal` aborted.
 * Throws its error, unless that comes too late.
 */
export async function settlesWithin(
  clock: Clock,
  work: Promise<unknown>,
  { ms = Infinity, signal }: { readonly ms?: number; readonly signal?: AbortSignal | undefined },
): Promise<boolean> {
  let isSettled = false;
  const settled = withResolvers<void>();
  const note = (): void => {
    isSettled = true;
    settled.resolve();
  };
  const stopWaiting = waitFor(work, { resolve: note, reject: note });
  const limits = { clock, timedOut: () => new Error('timeout') };
  await within({ timeoutMs: ms, signal }, limits, () => settled.promise).catch(() => {});
  stopWaiting();

  if (isSettled) await work;
  return isSettled;
}

/**
 * A generator runs `return` and `throw` only after a `next` that waits, which on a quiet source is never. So a stream of
 * `Readable.from` could not end it. With this, they call `stop` first, which must end that wait.
 */
export function stoppable<Value>(
  iteration: AsyncGenerator<Value, void, void>,
  stop: () => void,
): AsyncGenerator<Value, void, void> {
  for (const name of ['return', 'throw'] as const) {
    const end = iteration[name].bind(iteration);
    const value = (given: void | PromiseLike<void>) => {
      stop();
      return end(given);
    };
    // An assignment would throw where the inherited method is read-only.
    Object.defineProperty(iteration, name, { value, writable: true, enumerable: true, configurable: true });
  }
  return iteration;
}
