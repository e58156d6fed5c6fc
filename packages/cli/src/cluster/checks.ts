// What a program may pass to the functions that start and stop a cluster.
import { is, required, type Check } from '@grp/core/edge';

/** Programs take numbers from the environment as text. */
const digitsToo = (check: Check): Check =>
  is.such(check.wanted, (value) => check.holds(typeof value === 'string' && value !== '' ? Number(value) : value));

const timeoutMs = digitsToo(is.duration);

export const downChecks = { dir: required(is.string), timeoutMs };
export const restartChecks = { empty: is.flag, timeoutMs };
export const upChecks = {
  ...downChecks,
  count: required(digitsToo(is.whole())),
  basePort: digitsToo(is.whole({ max: 65_535 })),
  template: required(is.recordOf(is.anything)),
  ownRoles: is.listOf(is.anything),
  record: is.boolean,
  logFormat: is.oneOf('pretty', 'json'),
  signal: is.signal,
  onProgress: is.function,
};
