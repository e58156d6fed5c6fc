// Calls into the code of a program. That code may throw anything or return a promise, and must not stop a machine.
import { emitWarning } from '../compat.ts';
import { causeText, type GrpError } from '../errors.ts';
import { loggerOf, type AnyLogger } from '../logger.ts';
import { silentLogger, type Logger } from '../ports.ts';
import { bindContext, detached } from './context.ts';
import { edgeError } from './errors.ts';

/** Takes an error that no caller waits for. It never throws. */
export type Report = (error: GrpError) => void;

/**
 * The `Report` of a handle: it logs the error, and passes it to the program's `onError`, or else emits a process
 * warning. `onError` has the async context that `openChecks` has given it, and never that of this call.
 * @param event the name of the line in the log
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

/** The subjects of the warnings that come only once. Tests empty it, because their files share a process. */
export const warned: Set<string> = new Set();
const warnedMax = 1_024;

/** True only at the first call with this subject. */
export function isFirstWarning(subject: string): boolean {
  if (warned.has(subject)) return false;
  if (warned.size === warnedMax) warned.clear();
  warned.add(subject);
  return true;
}

/** As `warn`, but once for each message, because the call may stand in a loop. */
export function warnOnce(error: GrpError, advice: string): void {
  if (isFirstWarning(error.message)) warn(error, advice);
}

/**
 * The error for a function of the program that has thrown or rejected.
 * @param what the function, as the subject of a sentence: `A listener for "view"`
 */
export function callbackError(what: string, cause: unknown): GrpError {
  return edgeError('CALLBACK_FAILED', { context: { what, reason: causeText(cause) }, cause });
}

/**
 * Wraps a function whose result nobody needs, such as a listener. If it throws or rejects, `report` gets the error. It
 * runs in the async context of this call, so wrap it where the program passes it.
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
 * Like `loggerOf`. If the logger throws, the line is lost, and the first such error becomes a process warning. The logger
 * has the async context that `openChecks` has given it, and never that of this call.
 */
export function guardedLogger(given: AnyLogger | undefined): Logger {
  return detached(() => boundLogger(given));
}

/** From each function with a context to what the program passed. The parts of a handle copy and check it again. */
const bound = new WeakMap<object, object>();

const functionOf = (checked: unknown): object =>
  (checked as { readonly log?: object } | undefined)?.log ?? (checked as object);

/** The logger or `onError` of the program itself, with all its methods. */
export function asPassed<Value>(checked: Value): Value {
  return (bound.get(functionOf(checked)) ?? checked) as Value;
}

/** Gives `onError` the present async context, unless it has one. */
export function boundHandler(given: Report): Report {
  if (bound.has(given)) return given;
  const handler = bindContext(given);
  bound.set(handler, given);
  return handler;
}

/** Guards a logger, and gives it the present async context, unless it has one. */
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
 * Calls a function whose result is needed at once. Its own errors pass through.
 * @throws GrpError CALLBACK_ASYNC if it returns a promise
 */
export function callNow<Result>(what: string, callback: () => Result): Result {
  const result = callback();
  if (!isThenable(result)) return result;
  result.then(undefined, () => {}); // the error below reports the mistake; a rejection would also end the process
  throw edgeError('CALLBACK_ASYNC', { context: { what } });
}

/** True for a promise of any realm or library. */
export function isThenable(value: unknown): value is PromiseLike<unknown> {
  return typeof value === 'object' && value !== null && 'then' in value && typeof value.then === 'function';
}
