// What every public call of a client passes through: its errors name the caller, tracing tools can see it, a
// loop of it lets the event loop run, and `close` waits for it.
import { withResolvers, type Resolvers } from '../compat.ts';
import { GrpError } from '../errors.ts';
import type { Clock, Millis } from '../ports.ts';
import { nodeProcess } from './context.ts';
import { settlesWithin } from './handle.ts';

/** The message on the tracing channel. It has no arguments and no result, because they can be secret. */
interface CallMessage {
  readonly name: string;
  error?: Error;
}

const channels = nodeProcess
  ?.getBuiltinModule?.('node:diagnostics_channel')
  .tracingChannel<unknown, CallMessage>('grp.call');

/** Numbers the calls in the order of their start. */
let callCount = 0;
/** Like the event loop, these limits belong to the whole thread. A failure costs far more time, because of its stack. */
const successes: TurnLimit = { callsMax: 2_000, unwatchedMax: 500, count: 0 };
const failures: TurnLimit = { callsMax: 100, unwatchedMax: 0, count: 0 };

/**
 * Runs a public call. If it fails with a `GrpError`, the stack gets the functions that await the call. `work` begins at
 * once, in the caller's context.
 * @param options those of the call, even if they are invalid. The reason of their `signal` is thrown unchanged.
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

    const { signal = options } = Object(options) as { readonly signal?: unknown }; // older forms take only a signal
    const isReason = cause === (signal as Partial<AbortSignal> | null | undefined)?.reason;
    throw cause instanceof GrpError && !isReason ? withCallers(cause, call) : cause;
  }
}

/**
 * Like `namingCaller`, and publishes the call on the tracing channel `grp.call`.
 * @param name such as `kv.get`
 */
export function traced<Result>(
  name: string,
  options: unknown,
  work: () => Result | PromiseLike<Result>,
): Promise<Result> {
  return namingCaller(options, channels?.hasSubscribers === true ? () => published(channels, { name }, work) : work);
}

/** The events of `tracePromise`, which itself would publish the result and the whole error. */
async function published<Result>(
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

/** An error with only a code. The message, context and cause of the real one can quote a value. */
function redacted(cause: unknown): Error {
  const name = (cause as { readonly name?: unknown } | null | undefined)?.name;
  const otherCode = name === 'AbortError' || name === 'TimeoutError' ? name : 'Error';
  const code = cause instanceof GrpError ? cause.code : otherCode;
  return Object.assign(new Error(code), { code, stack: `Error: ${code}` });
}

// No loop of calls starves the event loop.
//
// Invariant: only a limited number of calls begin and settle within one turn of the event loop. Further ones settle in the
// next turn. For example, a worker repeats a call until its handle has closed. The closing handle refuses at once, so
// without a turn, the timers and sockets that `close` waits for would never run.

/** Unlike `setImmediate`, no fake timers replace its `yield`. Undefined in browsers. */
const scheduler = nodeProcess?.getBuiltinModule?.('node:timers/promises').scheduler;

interface TurnLimit {
  readonly callsMax: number;
  /** So many calls settle before a turn is watched, which costs a timer. */
  readonly unwatchedMax: number;
  count: number;
  turn?: { readonly ended: Promise<void>; readonly lastCallBefore: number } | undefined;
}

/**
 * Counts a call that settles. Returns the end of the turn if the call must wait for it.
 * @param call its number; `lastCall` is that of the newest one
 */
function turnToAwait(limit: TurnLimit, call: number, lastCall: number): Promise<void> | undefined {
  const { turn } = limit;
  if (turn !== undefined) return call > turn.lastCallBefore && ++limit.count > limit.callsMax ? turn.ended : undefined;
  if (++limit.count <= limit.unwatchedMax || scheduler?.yield === undefined) return undefined;

  const ended = scheduler.yield().then(() => {
    limit.turn = undefined;
    limit.count = 0;
  });
  limit.turn = { ended, lastCallBefore: lastCall };
  return undefined;
}

/** For each error that a call has thrown: the latest such call, and the stack without callers. */
const thrown = new WeakMap<GrpError, { readonly call: number; readonly ownStack: string }>();

/**
 * Adds the functions that await the present call to the stack. V8 finds them only after an `await`, so a call that
 * succeeds pays nothing.
 *
 * Invariant: an error that an earlier call has thrown stays as it is. For example, `close()` fails ten calls with one
 * error: the first throws that error, and the others throw copies. An error of a later call can come from a callback of
 * this one, as in `withLock`, so it keeps its identity.
 */
function withCallers(error: GrpError, call: number): GrpError {
  const callers = awaitingFrames();
  const stack = String(error.stack);
  const before = thrown.get(error);
  const ownStack = before?.ownStack ?? stack;
  if (callers.every((line) => stack.includes(line))) {
    thrown.set(error, { call: Math.min(call, before?.call ?? call), ownStack });
    return error;
  }

  const isShared = (before !== undefined && before.call < call) || Object.isFrozen(error);
  const result = isShared ? copyError(error) : error;
  const lines = (isShared ? ownStack : stack).split('\n');
  const value = [...lines, ...callers.filter((line) => !lines.includes(line))].join('\n');
  Reflect.defineProperty(result, 'stack', { value, writable: true, configurable: true });
  thrown.set(result, { call, ownStack });
  return result;
}

/** The lines of the present stack that V8 has found by following promises. */
function awaitingFrames(): string[] {
  const lines = String(new Error('callers').stack).split('\n');
  return lines.filter((line) => line.startsWith('    at async '));
}

function copyError(error: GrpError): GrpError {
  const { stack: _stack, ...fields } = Object.getOwnPropertyDescriptors(error);
  const copy = Object.setPrototypeOf(new Error(error.message), Object.getPrototypeOf(error) as object) as GrpError;
  return Object.defineProperties(copy, fields as PropertyDescriptorMap);
}

/** Enough to ask a second server and to elect a leader, and far less than the time that platforms give a process to end. */
const finishMs: Millis = 3_000;

/** The calls that `close` lets finish. */
export class RunningCalls {
  #count = 0;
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

  /** Resolves when no call runs, or after 3 seconds. */
  async finished(clock: Clock): Promise<void> {
    if (this.#count > 0) await settlesWithin(clock, (this.#idle ??= withResolvers()).promise, { ms: finishMs });
  }
}
