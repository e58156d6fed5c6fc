// Reads the members of a state machine that are meant for a database.
import { causeText } from '@grp/core';
import { callbackError, callNow, checkValue, edgeError, is, type Report } from '@grp/core/edge';
import type { DatabaseMembers } from './state-machine.ts';

const names = ['appliedIndex', 'isFatal', 'digest'] as const;

/** A released program may use the names of the members for other purposes, so none is read without this flag. */
export function isDatabase(machine: object): machine is DatabaseMembers {
  return (machine as { readonly isDatabase?: unknown }).isDatabase === true;
}

/**
 * The members that count, bound to their machine. The returned `isFatal` and `isCorruption` never throw.
 * @param canKeepState false: the server always restores its snapshot
 * @throws GrpError ARGUMENT_INVALID
 */
export function databaseMembers(machine: object, report: Report, canKeepState: boolean): DatabaseMembers {
  const ignore = (name: string, reason: string): undefined => {
    report(edgeError('OPTION_IGNORED', { context: { call: 'The state machine', name, reason } }));
  };
  if (!isDatabase(machine)) {
    const { isDatabase: given = false } = machine as { readonly isDatabase?: unknown };
    if (given !== false && given !== null) ignore('isDatabase', 'it is neither true nor false');
    else if (names.every((name) => name in machine)) ignore(names.join(', '), 'it lacks isDatabase: true');
    return {};
  }

  for (const name of names) {
    if (machine[name] !== undefined) checkValue('The state machine', name, machine[name], is.function);
  }
  const { appliedIndex, isFatal, isCorruption, digest } = machine;
  // A released database may have a field with this name.
  const hasCheck = typeof isCorruption === 'function';
  if (!hasCheck && isCorruption !== undefined) ignore('isCorruption', 'it is no function');

  return {
    appliedIndex:
      appliedIndex &&
      (canKeepState ? appliedIndex.bind(machine) : ignore('appliedIndex', 'only openRaft keeps a state on disk')),
    isFatal: isFatal && guardedVerdict('isFatal', isFatal.bind(machine), report),
    isCorruption: hasCheck ? guardedVerdict('isCorruption', isCorruption.bind(machine), report) : undefined,
    digest: digest?.bind(machine),
  };
}

/** A check that fails does so on all servers, and again after each restart. So its error counts as not fatal. */
function guardedVerdict(name: string, holds: (error: unknown) => unknown, report: Report): (error: unknown) => boolean {
  return (error) => {
    try {
      return Boolean(callNow(name, () => holds(error)));
    } catch (cause) {
      report(callbackError(`${name}, for the error "${causeText(error)}", which now counts as not fatal,`, cause));
      return false;
    }
  };
}
