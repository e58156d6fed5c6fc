// The objects that programs pass to several parts of the package, and guards for their functions.
import { callbackError, callNow, checkValue, is, type Check, type Report } from '@grp/core/edge';

export const isClock = is.objectWith('now', 'wakeAt');
export const isRandom = is.objectWith('nextU32');
export const isStreams = is.objectWith('dial');
export const isStore = is.objectWith('open');
export const isMeta = is.objectWith('apply', 'onApplied');
/** `resolve` of the settings checks names and values. */
export const isSettings = is.recordOf(is.anything);

/** What a function of the program must return, and what counts instead if it fails. */
interface Expected<Result> {
  readonly what: string;
  readonly gives: Check;
  readonly otherwise: Result;
  readonly report: Report;
}

/** Guards a function whose result is needed at once. */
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

/** Guards a function that returns a promise. The result never rejects. */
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
