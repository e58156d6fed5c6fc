// Run-time checks for the objects and callbacks ("ports") that an application passes to this package. The guards wrap a
// callback so that a bug in it is reported, and does not crash the service that called it.
import type { Check, Report } from '@grp/core';
import { callbackError, callNow, checkValue, is } from '@grp/core/internal';

export const isClock = is.objectWith('now', 'wakeAt');
export const isRandom = is.objectWith('nextU32');
export const isStreams = is.objectWith('dial');
export const isStore = is.objectWith('open');
export const isMeta = is.objectWith('apply', 'onApplied');
/** Accepts any record. The names and values are checked later, by the `resolve` method of the table of settings. */
export const isSettings = is.recordOf(is.anything);

/** Describes how to guard one callback of the application. */
interface Expected<Result> {
  /** The callback's name, for error messages. */
  readonly what: string;
  /** The check that its result must pass. */
  readonly gives: Check;
  /** The result to use if the callback fails, or its result does not pass the check. */
  readonly otherwise: Result;
  readonly report: Report;
}

/**
 * Wraps a synchronous callback. If it throws, or returns a promise or an invalid result, the wrapper reports the error
 * and returns `otherwise`.
 */
export function guardSync<Result, Args extends readonly unknown[] = []>(
  { what, gives, otherwise, report }: Expected<NoInfer<Result>>,
  callback: (...args: Args) => Result,
): (...args: Args) => Result {
  return (...args) => {
    try {
      const result = callNow(what, () => callback(...args));
      checkValue(what, 'its result', result, gives);
      return result;
    } catch (cause) {
      report(callbackError(what, cause));
      return otherwise;
    }
  };
}

/**
 * Like `guardSync`, for a callback that returns a promise. The wrapper resolves with `otherwise` instead of rejecting.
 */
export function resolving<Argument, Result>(
  { what, gives, otherwise, report }: Expected<NoInfer<Result>>,
  callback: (argument: Argument) => Promise<Result>,
): (argument: Argument) => Promise<Result> {
  return async (argument) => {
    try {
      const result = await callback(argument);
      checkValue(what, 'its result', result, gives);
      return result;
    } catch (cause) {
      report(callbackError(what, cause));
      return otherwise;
    }
  };
}

export const isReply = is.such(
  'a reply',
  (value) => typeof (value as { readonly kind?: unknown } | null | undefined)?.kind === 'string',
);

export const isMissing = is.such('undefined', (value) => value === undefined);
