import type { KeyChangeError, KeyReport } from '../api.ts';
import { swimError } from '../errors.ts';

/** How many members an error message names. The error's `report` has all of them. */
const namedMax = 5;

/**
 * Throws unless every live member has confirmed a step of a key rotation. The next step would lock the others out.
 * @throws GrpError SWIM_KEY_CHANGE_FAILED
 */
export function requireAllMembers(action: string, report: KeyReport): void {
  const { answered, members, errors, silent = [] } = report;
  const failures = Object.entries({ ...Object.fromEntries(silent.map((name) => [name, 'no response'])), ...errors });
  if (failures.length === 0 && answered >= members) return;
  const named = failures.slice(0, namedMax).map(([name, reason]) => `${name}: ${reason.replace(/\.$/, '')}`);
  const details = [`${answered} of ${members} responded`, ...named].join('; ');
  const error = swimError('SWIM_KEY_CHANGE_FAILED', { context: { action, details } });
  throw Object.assign(error, { report }) satisfies KeyChangeError;
}
