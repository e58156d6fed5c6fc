// Wrappers for the public calls of grp's clients, such as `kv.get`. They take care of four things:
// - Useful stack traces. An error is often created in a socket or timer callback, so its stack says nothing about the
//   application. `namingCaller` appends the functions that await the call.
// - Fairness. `namingCaller` also keeps a loop of calls that settle immediately from starving the event loop.
// - Tracing. `traced` does the same as `namingCaller`, and publishes the call on a diagnostics channel.
// - Graceful shutdown. `RunningCalls` counts the calls in flight, so that `close` can wait for them.
//
// See docs/adr/0036-one-edge-for-all-calls.md.
import { withResolvers, type Resolvers } from '../compat.ts';
import { GrpError } from '../errors.ts';
import type { Clock, Millis } from '../ports.ts';
import { nodeProcess } from './context.ts';
import { settlesWithin } from './handle.ts';

/** The message on the tracing channel. It omits the call's arguments and result, because they may contain secrets. */
interface CallMessage {
  readonly name: string;
  error?: Error;
}

const channels = nodeProcess
  ?.getBuiltinModule?.('node:diagnostics_channel')
  .tracingChannel<unknown, CallMessage>('grp.call');

/** How many calls have started. Each call takes the next number, so a lower number means an earlier start. */
let callCount = 0;
/**
 * How many calls may succeed or fail in one turn of the event loop (see `TurnLimit`). All clients in a thread share
 * these limits, because they share its event loop. The limit for failures is lower, because building a stack trace
 * makes a failure far more expensive than a success.
 */
const successes: TurnLimit = { callsMax: 2_000, unwatchedMax: 500, count: 0 };
const failures: TurnLimit = { callsMax: 100, unwatchedMax: 0, count: 0 };

/**
 * Runs a public call. If it fails with a `GrpError`, the functions that await the call are appended to the error's
 * stack. `work` starts synchronously, in the caller's async context.
 * @param options the call's options, which need not be valid. If the call fails with the abort reason of their
 *   `signal`, that reason is rethrown unchanged, because it belongs to the application.
 */
export async function namingCaller<Result>(
  options: unknown,
  work: () => Result | PromiseLike<Result>,
): Promise<Result> {
  const call = ++callCount;
  try {
    const result = await work();
    const turn = turnToAwait(successes, call, callCount);
    if (turn !== undefined) await turn;
    return result;
  } catch (cause) {
    const turn = turnToAwait(failures, call, callCount);
    if (turn !== undefined) await turn;

    const { signal } = Object(options) as { readonly signal?: unknown };
    const isAbortReason = cause === (signal as Partial<AbortSignal> | null | undefined)?.reason;
    throw cause instanceof GrpError && !isAbortReason ? withCallers(cause, call) : cause;
  }
}

/**
 * Like `namingCaller`, and publishes the call on the tracing channel `grp.call`.
 * @param name the name of the call, such as `kv.get`
 */
export function traced<Result>(
  name: string,
  options: unknown,
  work: () => Result | PromiseLike<Result>,
): Promise<Result> {
  return namingCaller(
    options,
    channels?.hasSubscribers === true ? () => runAndPublish(channels, { name }, work) : work,
  );
}

/**
 * Runs `work` and publishes the same events as Node's `tracePromise`. That method is not used because it would publish
 * the result and the whole error, which may contain secrets.
 */
async function runAndPublish<Result>(
  { start, end, error, asyncStart, asyncEnd }: NonNullable<typeof channels>,
  message: CallMessage,
  work: () => Result | PromiseLike<Result>,
): Promise<Result> {
  const begin = async (): Promise<Result> => {
    try {
      return work();
    } finally {
      end.publish(message);
    }
  };

  try {
    return await start.runStores(message, begin);
  } catch (cause) {
    message.error = redacted(cause);
    error.publish(message);
    throw cause;
  } finally {
    asyncStart.publish(message);
    asyncEnd.publish(message);
  }
}

/** Returns an error that has only a code, because the real error's message, context and cause may quote user data. */
function redacted(cause: unknown): Error {
  const name = (cause as { readonly name?: unknown } | null | undefined)?.name;
  const otherCode = name === 'AbortError' || name === 'TimeoutError' ? name : 'Error';
  const code = cause instanceof GrpError ? cause.code : otherCode;
  return Object.assign(new Error(code), { code, stack: `Error: ${code}` });
}

// The following code keeps a loop of calls from starving the event loop.
//
// Suppose a worker repeats a call until its client has closed. While the client is closing, each call is rejected
// immediately, so the loop runs on microtasks alone. The timers and sockets that `close` waits for would never get to
// run. To prevent this, only a limited number of calls may both start and settle within one turn of the event loop.
// Further calls settle in the next turn.
//
// For example, with the limits for successes, the 501st call to settle starts to "watch" the current turn, which means
// that it schedules a callback for the turn's end. If the count passes 2,000 before that callback has reset it, calls
// that started during the watch wait for the callback.

/** Unlike `setImmediate`, `scheduler.yield` is not replaced by fake timers. The scheduler is undefined in browsers. */
const scheduler = nodeProcess?.getBuiltinModule?.('node:timers/promises').scheduler;

/** Limits how many calls settle in one turn of the event loop. */
interface TurnLimit {
  /** Once `count` exceeds this, new calls wait for the end of the watched turn before they settle. */
  readonly callsMax: number;
  /** Watching a turn costs a timer, so it starts only after this many calls have settled. */
  readonly unwatchedMax: number;
  /** How many calls have been counted since the last watched turn ended. */
  count: number;
  /** The turn that is being watched. `lastCallBefore` is the newest call that had started when the watch began. */
  turn?: { readonly ended: Promise<void>; readonly lastCallBefore: number } | undefined;
}

/**
 * Counts a call that is about to settle. If the call must wait, returns a promise for the end of the current turn.
 * @param call the number of this call
 * @param lastCall the number of the call that started most recently
 */
function turnToAwait(limit: TurnLimit, call: number, lastCall: number): Promise<void> | undefined {
  const { turn } = limit;
  // Calls that started before the watch are exempt, so that a large batch of concurrent calls is not delayed.
  if (turn !== undefined && call <= turn.lastCallBefore) return undefined;
  limit.count++;
  if (turn !== undefined) return limit.count > limit.callsMax ? turn.ended : undefined;
  if (limit.count <= limit.unwatchedMax || scheduler?.yield === undefined) return undefined;

  const ended = scheduler.yield().then(() => {
    limit.turn = undefined;
    limit.count = 0;
  });
  limit.turn = { ended, lastCallBefore: lastCall };
  return undefined;
}

/** For each error that has been thrown, the number of a call that threw it, and the error's original stack. */
const thrown = new WeakMap<GrpError, { readonly call: number; readonly ownStack: string }>();

/**
 * Appends the functions that await the current call to the error's stack, and returns the error or a copy of it. V8
 * reconstructs these frames from the chain of promises after an `await`. So nothing has to be captured when a call
 * starts, and a successful call pays nothing.
 *
 * Several calls can fail with the same error object:
 * - If a call that started earlier has thrown it, this call throws a copy, so that the earlier caller's stack stays
 *   intact. For example, when `close()` fails ten calls with one error, the first throws that error and the others
 *   throw copies.
 * - If a call that started later has thrown it, that call may have run inside a callback of this one, as in `withLock`.
 *   The application expects to catch the same object, so its stack is extended in place.
 */
function withCallers(error: GrpError, call: number): GrpError {
  const callers = awaitingFrames();
  const stack = String(error.stack);
  const lastThrow = thrown.get(error);
  const ownStack = lastThrow?.ownStack ?? stack;
  // If the stack already has all the frames, leave it alone, and only remember the earliest call that threw it.
  if (callers.every((line) => stack.includes(line))) {
    thrown.set(error, { call: Math.min(call, lastThrow?.call ?? call), ownStack });
    return error;
  }

  const isShared = (lastThrow !== undefined && lastThrow.call < call) || Object.isFrozen(error);
  const result = isShared ? copyError(error) : error;
  const lines = (isShared ? ownStack : stack).split('\n');
  const value = [...lines, ...callers.filter((line) => !lines.includes(line))].join('\n');
  Reflect.defineProperty(result, 'stack', { value, writable: true, configurable: true });
  thrown.set(result, { call, ownStack });
  return result;
}

/** Returns the async frames of the current stack, which V8 finds by following promises. */
function awaitingFrames(): string[] {
  const lines = String(new Error('callers').stack).split('\n');
  return lines.filter((line) => line.startsWith('    at async '));
}

/** Returns a new error with the same class and properties, except for the stack. */
function copyError(error: GrpError): GrpError {
  const { stack: _stack, ...fields } = Object.getOwnPropertyDescriptors(error);
  const copy = Object.setPrototypeOf(new Error(error.message), Object.getPrototypeOf(error) as object) as GrpError;
  return Object.defineProperties(copy, fields as PropertyDescriptorMap);
}

/**
 * How long `close` waits for calls in flight. This is long enough to try a second server and to elect a leader, and far
 * shorter than the grace period that platforms give a process to exit.
 */
const finishMs: Millis = 3_000;

/** Counts the calls in flight, so that `close` can let them finish. */
export class RunningCalls {
  #count = 0;
  /** Resolved when `#count` drops to 0. It is created by `finished`. */
  #idle: Resolvers<void> | undefined;

  get count(): number {
    return this.#count;
  }

  async run<Result>(work: () => Result | PromiseLike<Result>): Promise<Result> {
    this.#count++;
    try {
      return await work();
    } finally {
      if (--this.#count === 0) {
        this.#idle?.resolve();
        this.#idle = undefined;
      }
    }
  }

  /** Resolves when no call is in flight, or after 3 seconds, whichever comes first. */
  async finished(clock: Clock): Promise<void> {
    if (this.#count === 0) return;
    this.#idle ??= withResolvers();
    await settlesWithin(clock, this.#idle.promise, { ms: finishMs });
  }
}
