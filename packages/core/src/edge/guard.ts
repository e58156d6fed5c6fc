// Protects grp from the application's callbacks, such as listeners, loggers and `onError`. A callback may throw
// anything or unexpectedly return a promise, and neither must interrupt the protocol code that called it.
//
// - `guarded` wraps a callback whose result is not needed, and passes its failures to a `Report`.
// - `callNow` calls a callback whose result is needed synchronously, and refuses a promise.
// - `warn` and `warnOnce` emit process warnings, which is where errors go if the application has no `onError`.
//
// The wrappers also bind each callback to an async context (see context.ts). For `logger` and `onError`, that is the
// context of the call that opened the handle (a client, server or group member). `openChecks` in handle.ts binds those
// two while it checks the options.
import { emitWarning } from '../compat.ts';
import { causeText, type GrpError } from '../errors.ts';
import { loggerOf, type AnyLogger } from '../logger.ts';
import { silentLogger, type Logger } from '../ports.ts';
import { bindContext, detached } from './context.ts';
import { edgeError } from './errors.ts';

/** Reports an error that cannot be thrown because no caller is waiting for it. A `Report` never throws. */
export type Report = (error: GrpError) => void;

/**
 * Creates the `Report` of a handle. It logs each error and passes it to the application's `onError`, or emits a process
 * warning if there is no `onError`. The handler runs in the async context that `openChecks` bound it to, if any, and
 * does not inherit the context of this call.
 * @param event the event name of the log line
 */
export function reporterOf(
  { onError, logger }: { readonly onError?: ((error: GrpError) => unknown) | undefined; readonly logger?: Logger },
  event = 'callback-failed',
): Report {
  const report = onError === undefined ? warn : detached(() => guarded(warn, 'onError', onError));
  return (error) => {
    logger?.log('error', event, { code: error.code, cause: error.message });
    report(error);
  };
}

/** Emits a process warning of the type `GrpWarning` with the code of the error. */
export function warn(error: GrpError, advice?: string): void {
  const stack = (error.cause as { readonly stack?: unknown } | null | undefined)?.stack;
  const message = advice === undefined ? error.message : `${error.message} ${advice}`;
  emitWarning(message, { code: error.code, cause: error.cause, detail: typeof stack === 'string' ? stack : undefined });
}

/** The subjects of the one-time warnings that have been emitted. Tests clear it, because they share a process. */
export const warned: Set<string> = new Set();
const warnedMax = 1_024;

/**
 * Records a warning about `subject`, and returns true if it is the first. To bound memory, all subjects are forgotten
 * when there are `warnedMax` of them, so a warning can occasionally repeat.
 */
export function isFirstWarning(subject: string): boolean {
  if (warned.has(subject)) return false;
  if (warned.size === warnedMax) warned.clear();
  warned.add(subject);
  return true;
}

/** Like `warn`, but emits each message only once, because the offending call may be in a loop. */
export function warnOnce(error: GrpError, advice: string): void {
  if (isFirstWarning(error.message)) warn(error, advice);
}

/**
 * Creates the error for an application callback that has thrown or rejected.
 * @param what names the callback as the subject of a sentence, such as `A listener for "view"`
 */
export function callbackError(what: string, cause: unknown): GrpError {
  return edgeError('CALLBACK_FAILED', { context: { what, reason: causeText(cause) }, cause });
}

/**
 * Wraps a callback whose result is not needed, such as a listener. If it throws or rejects, the error goes to `report`.
 * The callback runs in the async context in which `guarded` was called, so wrap it in the call that receives it from
 * the application.
 */
export function guarded<Args extends readonly unknown[]>(
  report: Report,
  what: string,
  callback: (...args: Args) => unknown,
): (...args: Args) => void {
  const failed = (cause: unknown): void => report(callbackError(what, cause));
  return bindContext((...args) => {
    try {
      const result = callback(...args);
      if (isThenable(result)) result.then(undefined, failed);
    } catch (cause) {
      failed(cause);
    }
  });
}

/**
 * Like `loggerOf`, but the returned logger never throws. If the underlying logger throws, the line is lost, and the
 * first such error becomes a process warning. The logger runs in the async context that `openChecks` bound it to, if
 * any, and does not inherit the context of this call.
 */
export function guardedLogger(given: AnyLogger | undefined): Logger {
  return detached(() => boundLogger(given));
}

/**
 * Maps each bound `onError` or `log` function to the value that the application passed. A handle passes its options on
 * to its components, which check them again, and this map prevents a second wrapping. A logger is keyed by its `log`
 * function, so that a copy of the logger object is recognized too.
 */
const bound = new WeakMap<object, object>();

/** Returns the key for `bound`: a logger's `log` function, or else the value itself. */
const functionOf = (checked: unknown): object =>
  (checked as { readonly log?: object } | undefined)?.log ?? (checked as object);

/** Given a checked `logger` or `onError` option, returns the application's original value with all its methods. */
export function asPassed<Value>(checked: Value): Value {
  return (bound.get(functionOf(checked)) ?? checked) as Value;
}

/** Binds `onError` to the current async context, unless it is already bound. */
export function boundHandler(given: Report): Report {
  if (bound.has(given)) return given;
  const handler = bindContext(given);
  bound.set(handler, given);
  return handler;
}

/** Wraps a logger with `guarded`, which binds it to the current async context, unless it is already wrapped. */
export function boundLogger(given: AnyLogger | undefined): Logger {
  const logger = loggerOf(given);
  if (logger === silentLogger || bound.has(functionOf(logger))) return logger;

  let hasFailed = false;
  const report: Report = (error) => {
    if (!hasFailed) warn(error);
    hasFailed = true;
  };
  const log: Logger['log'] = (...line) => logger.log(...line);
  const wrapper = { log: guarded(report, 'The logger', log) };
  bound.set(wrapper.log, given ?? logger);
  return wrapper;
}

/**
 * Calls a callback whose result is needed synchronously. Errors that it throws propagate unchanged.
 * @throws GrpError CALLBACK_ASYNC if it returns a promise
 */
export function callNow<Result>(what: string, callback: () => Result): Result {
  const result = callback();
  if (!isThenable(result)) return result;
  // The error below already reports the mistake. An unhandled rejection would crash the process on top of that.
  result.then(undefined, () => {});
  throw edgeError('CALLBACK_ASYNC', { context: { what } });
}

/** Whether the value is a promise, including one from another realm or from a promise library. */
export function isThenable(value: unknown): value is PromiseLike<unknown> {
  return typeof value === 'object' && value !== null && 'then' in value && typeof value.then === 'function';
}
