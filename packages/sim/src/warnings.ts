import { warnOnce } from '@grp/core/internal';
import { simError } from './errors.ts';

/**
 * Warns that a check has passed only because it had nothing to look at. This does not fail the test, because the program
 * under test may well be correct.
 */
export function warnOfNothingChecked(check: string, reason: string): void {
  const warning = simError('SIM_NOTHING_CHECKED', { context: { check, reason } });
  warnOnce(warning, warning.hint ?? '');
}
