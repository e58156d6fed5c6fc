// Extracts and validates the optional members of a state machine whose state is in a database: `appliedIndex`,
// `isFatal`, `isCorruption` and `digest`. `DatabaseMembers` in state-machine.ts documents them. See also ADR 33.
import { causeText, callbackError, callNow, checkValue, is, required } from '@grp/core/internal';
import type { Report } from '@grp/core';
import type { DatabaseMembers } from './state-machine.ts';

const names = ['appliedIndex', 'isFatal', 'isCorruption', 'digest'] as const;

/** Whether a state machine has opted in to the database members. Otherwise, it may use their names as it likes. */
export function isDatabase(machine: object): machine is DatabaseMembers {
  return (machine as { readonly isDatabase?: unknown }).isDatabase === true;
}

/**
 * Returns the machine's database members, bound to the machine. The returned `isFatal` and `isCorruption` never throw.
 * @param canKeepState false if the server always rebuilds the state at startup, so that `appliedIndex` is refused
 * @throws GrpError ARGUMENT_INVALID
 */
export function databaseMembers(machine: object, report: Report, canKeepState: boolean): DatabaseMembers {
  const given = machine as { readonly isDatabase?: unknown; readonly appliedIndex?: unknown };
  // A forgotten flag would apply the log to a database a second time, so a machine with `appliedIndex` has to say it.
  if (given.isDatabase !== undefined || typeof given.appliedIndex === 'function') {
    const wanted = 'true if the state is in a database that outlasts a restart, and otherwise false';
    checkValue('The state machine', 'isDatabase', given.isDatabase, required({ ...is.boolean, wanted }));
  }
  if (!isDatabase(machine)) return {};

  for (const name of names) {
    if (machine[name] !== undefined) checkValue('The state machine', name, machine[name], is.function);
  }
  const { appliedIndex, isFatal, isCorruption, digest } = machine;
  if (!canKeepState) {
    const isAbsent = is.such('left out, because only openRaft keeps a state on disk', (value) => value === undefined);
    checkValue('The state machine', 'appliedIndex', appliedIndex, isAbsent);
  }

  return {
    appliedIndex: appliedIndex?.bind(machine),
    isFatal: isFatal && guardedVerdict('isFatal', isFatal.bind(machine), report),
    isCorruption: isCorruption && guardedVerdict('isCorruption', isCorruption.bind(machine), report),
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
