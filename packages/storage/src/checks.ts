// Validates the arguments of the public calls. Without these checks, bad input would be stored silently as something
// else: a fraction as a different number, and a string payload as zeros.
import type { Check } from '@grp/core';
import { checkValue, is, required } from '@grp/core/internal';
import type { Entry, LogPoint } from './types.ts';

export const wholeCheck: Check = is.whole();
/** An upper limit, which may be `Infinity`. */
export const limitCheck: Check = is.number({ min: 0, max: Infinity });
export const objectCheck: Check = is.such('an object', (value) => typeof value === 'object' && value !== null);
export const diskCheck: Check = required(is.objectWith('read', 'list'));
/** Rejects the empty string, absolute paths, NUL characters and `..` components. */
export const folderCheck: Check = is.such(
  "the name of a directory below the disk's root",
  (value) => typeof value === 'string' && !/^$|^\/|\0|(?:^|\/)\.\.(?:\/|$)/.test(value),
);
const listCheck = is.such('an array', Array.isArray);

/**
 * Throws unless `holds` is true. Use it for conditions that depend on the state of the log. `wanted` describes the
 * valid values in the error message.
 * @throws GrpError ARGUMENT_INVALID
 */
export function checkThat(call: string, name: string, value: number, holds: boolean, wanted: string): void {
  if (!holds) {
    checkValue(
      call,
      name,
      value,
      is.such(wanted, () => false),
    );
  }
}

/** @throws GrpError ARGUMENT_INVALID */
export function checkPoint(call: string, name: string, point: LogPoint): void {
  checkValue(call, name, point, objectCheck);
  checkValue(call, 'index', point.index, wholeCheck);
  checkValue(call, 'term', point.term, wholeCheck);
}

/** @throws GrpError ARGUMENT_INVALID */
export function checkEntries(call: string, entries: readonly Entry[]): void {
  checkValue(call, 'entries', entries, listCheck);
  for (const entry of entries) {
    checkPoint(call, 'an entry', entry);
    checkValue(call, 'payload', entry.payload, is.bytes);
  }
}

/** Returns a deep copy, which is unaffected if the original's payload is modified later. */
export function copyOfEntry({ index, term, payload }: Entry): Entry {
  return { index, term, payload: new Uint8Array(payload) };
}
