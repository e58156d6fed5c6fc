// Warnings about mistakes in a test, such as a misspelt option or a check that had nothing to look at. They do not fail
// the test, because the program under test may well be correct.
import type { GrpError } from '@grp/core';
import { checkOptions, checkValue, is, warnOnce } from '@grp/core/edge';
import { simError } from './errors.ts';

/** Warns if `given` has an option that is not listed in `names`. The values are not checked. */
export function warnOfUnknown<Options extends object>(
  call: string,
  given: Options,
  names: readonly (keyof Options)[],
): void {
  checkOptions<object>(call, { ...given }, Object.fromEntries(names.map((name) => [name, is.anything])));
}

/** Warns if the value of the option `name` is not one of `choices`. */
export function warnOfChoice(call: string, name: string, value: string, choices: readonly string[]): void {
  try {
    checkValue(call, name, value, is.oneOf(...choices));
  } catch (error) {
    warnOnce(error as GrpError, 'The property that it stands for is not checked.');
  }
}

/** Warns that a check has passed only because it had nothing to look at. */
export function warnOfNothingChecked(check: string, reason: string): void {
  const warning = simError('SIM_NOTHING_CHECKED', { context: { check, reason } });
  warnOnce(warning, warning.hint ?? '');
}
