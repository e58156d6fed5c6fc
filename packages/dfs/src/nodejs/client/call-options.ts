import { GrpError, type WaitOptions } from '@grp/core';
import { checkOptions, type OptionChecks } from '@grp/core/internal';
import { dfsError } from '../../errors.ts';

/** Hints for common mistakes, by the name of the call and of the invalid value. */
const hints = new Map([
  ['put ifVersion', 'Pass the number of a version, or { ifAbsent: true } if the file must not exist yet.'],
  ['put at', 'Pass milliseconds, such as date.getTime().'],
  ['remove at', 'Pass milliseconds, such as date.getTime().'],
  ['versions options', 'Pass the options as { limit, signal }.'],
]);

/**
 * Checks the options of a call, and returns them.
 * @throws GrpError DFS_REQUEST_INVALID for an invalid value, which is the code that a server would respond with
 */
export function checkCallOptions<Options extends WaitOptions>(
  call: string,
  given: Options | undefined,
  checks: OptionChecks<NoInfer<Options>>,
): Options {
  try {
    return checkOptions(call, given, checks);
  } catch (cause) {
    if (!(cause instanceof GrpError) || cause.code !== 'ARGUMENT_INVALID') throw cause;
    throw dfsError('DFS_REQUEST_INVALID', {
      context: { problem: cause.message.slice(0, -1) }, // without its full stop
      hint: hints.get(`${call} ${cause.context['name']}`) ?? cause.hint,
      cause,
    });
  }
}
