// Extracts and validates the optional members of a state machine whose state is in a database: `appliedIndex`,
// `isFatal`, `isCorruption` and `digest`. `DatabaseMembers` in state-machine.ts documents them. See also ADR 33.
import { causeText } from '@grp/core';
import { callbackError, callNow, checkValue, edgeError, is, type Report } from '@grp/core/edge';
import type { DatabaseMembers } from './state-machine.ts';

const names = ['appliedIndex', 'isFatal', 'digest'] as const;

/**
 * Whether a state machine has opted in to the database members. An application that was written for an earlier release
 * may use their names for other purposes, so they have no effect without this flag.
 */
export function isDatabase(machine: object): machine is DatabaseMembers {
  return (machine as { readonly isDatabase?: unknown }).isDatabase === true;
}

/**
 * Returns the machine's database members, bound to the machine, and reports those that have to be ignored. The returned
 * `isFatal` and `isCorruption` never throw.
 * @param canKeepState false if the server always rebuilds the state at startup, so that `appliedIndex` is ignored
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
  // `isCorruption` was added after the other members, so an existing machine may have an unrelated field of that name.
  // A value of the wrong type is therefore only reported.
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

/**
 * Wraps `isFatal` or `isCorruption` so that it returns false if it throws. A buggy check would throw on every server,
 * and again after each restart, so treating that as fatal would take the whole group down.
 */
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
