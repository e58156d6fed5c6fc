// Mistakes in a test that give only a warning, because the program under test may be correct.
import type { GrpError } from '@grp/core';
import { checkOptions, checkValue, is, warnOnce } from '@grp/core/edge';
import { simError } from './errors.ts';

/** Warns of options with other names than these. */
export function warnOfUnknown<Options extends object>(
  call: string,
  given: Options,
  names: readonly (keyof Options)[],
): void {
  checkOptions<object>(call, { ...given }, Object.fromEntries(names.map((name) => [name, is.anything])));
}

/** Warns of a misspelt value. It is no error, because the test of a correct program may have it. */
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
