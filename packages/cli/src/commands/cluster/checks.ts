// Run-time checks for the options of `bringUp`, `bringDown` and `restartNode`. The package exports these functions, so
// their callers may be programs that were never type-checked.
import { is, required } from '@grp/core/internal';

const timeoutMs = is.numeric(is.duration);

export const downChecks = { dir: required(is.string), timeoutMs };
export const restartChecks = { empty: is.boolean, timeoutMs };
export const upChecks = {
  ...downChecks,
  count: required(is.numeric(is.whole())),
  basePort: is.numeric(is.whole({ max: 65_535 })),
  template: required(is.recordOf(is.anything)),
  ownRoles: is.listOf(is.anything),
  record: is.boolean,
  logFormat: is.oneOf('pretty', 'json'),
  signal: is.signal,
  onProgress: is.function,
};
