// What a test may pass to the simulator. A wrong value would make a run pass although it has tried nothing.
import type { GrpError } from '@grp/core';
import { checkOptions, checkValue, is, warnOnce, type Check, type OptionChecks } from '@grp/core/edge';
import type { DiskSettings } from './disk.ts';
import { simError } from './errors.ts';
import type { LinkSettings } from './links.ts';
import type { StreamSettings } from './streams.ts';

/** A virtual time, or a length of it. A time in the past means now. */
export const timeCheck: Check = is.number({ min: -Infinity, max: Infinity });

const amount = is.number({ min: 0, max: Infinity });
const delay = is.either(
  amount,
  is.options({ minMs: amount, maxMs: amount, meanMs: amount, medianMs: amount, sigma: amount }),
);

export const linkChecks: OptionChecks<LinkSettings> = {
  delay,
  loss: amount,
  duplication: amount,
  reorder: amount,
  reorderMs: amount,
  corruption: amount,
  bandwidth: amount,
  queueBytesMax: amount,
  mtuBytes: amount,
};

export const streamChecks: OptionChecks<StreamSettings> = {
  windowBytes: amount,
  writeBufferBytes: amount,
  timeoutMs: amount,
  retryMs: amount,
  retryMsMax: amount,
  backlogMax: amount,
};

export const diskChecks: OptionChecks<DiskSettings> = { capacityBytes: amount, operation: delay, sync: delay };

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
