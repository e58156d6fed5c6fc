// Protects the host from mistakes in a role, which may be third-party code.
//
// The host passes each role that it opens through `guardRole`, which wraps the role's hooks (the functions of
// `RunningRole`). The wrappers add the role's name to its errors, so that the user knows where to look. They also keep
// a "query" such as `ready` or `status`, which the host polls, from bringing the node down: if it throws or returns
// nonsense, the error is reported and a fallback value is used. The table `guards` says how each hook is treated.
import { types } from 'node:util';
import { GrpError, type Report } from '@grp/core';
import { causeText, isRecord, callbackError, callNow, guarded, isThenable } from '@grp/core/internal';
import { nodeError } from '../errors.ts';
import type { Unready } from '../health/codes.ts';
import type { RunningRole } from './running-role.ts';

/**
 * Runs a function of a role. If it throws or rejects, the error is wrapped in a NODE_FAILED that names the role. A
 * `GrpError` or the error of a system call passes unchanged, because it already says what is wrong.
 */
export function blamed<Result>(role: string, run: () => Result): Result {
  const blame = (cause: unknown): never => {
    if (cause instanceof GrpError || (cause as NodeJS.ErrnoException | undefined)?.syscall !== undefined) throw cause;
    const hint = `The error comes from the code of the role ${role}.`;
    throw nodeError('NODE_FAILED', { context: { problem: `the role ${role}: ${causeText(cause)}` }, hint, cause });
  };
  try {
    const result = run();
    return isThenable(result) ? (Promise.resolve(result).catch(blame) as Result) : result;
  } catch (cause) {
    return blame(cause);
  }
}

/** How many messages `onceEach` remembers. When the limit is reached, it forgets them all and starts again. */
const reportedMax = 256;

/** Wraps `report` to drop repeated messages. Queries and metrics are polled, so a broken one fails over and over. */
export function onceEach(report: Report): Report {
  const reported = new Set<string>();
  return (error) => {
    if (reported.has(error.message)) return;
    if (reported.size === reportedMax) reported.clear();
    reported.add(error.message);
    report(error);
  };
}

type Hook = Exclude<keyof RunningRole, 'service' | 'port'>;
type AnyHook = (...args: readonly unknown[]) => unknown;

/**
 * `check` returns the value that the host uses for a query's result, or throws if the result is invalid. `fallback`
 * supplies the value if the query or the check throws.
 */
type QueryGuard = readonly [check: (result: unknown) => unknown, fallback: (cause: unknown) => unknown];

const summaryLengthMax = 200;
const failure = (cause: unknown): Unready => ({ code: 'failed', reason: `its code has failed: ${causeText(cause)}` });

function checkProblem(result: unknown): Unready | undefined {
  if (result === undefined || result === null || result === false) return undefined;
  if (isRecord(result) && typeof result['reason'] === 'string') return result as unknown as Unready;
  throw new TypeError('it must return { code, reason } or undefined');
}

function checkFields(result: unknown): unknown {
  JSON.stringify(result); // throws for what the HTTP API could not send
  if (result === undefined || result === null || typeof result === 'object') return result;
  throw new TypeError('it must return an object');
}

function checkSummary(result: unknown): string {
  if (typeof result === 'string') return result.slice(0, summaryLengthMax);
  throw new TypeError('it must return a string');
}

function checkPeers(result: unknown): unknown {
  if (Array.isArray(result)) return result;
  throw new TypeError('it must return an array');
}

function checkCapacities(result: unknown): unknown {
  const isCapacity = (one: unknown): boolean =>
    isRecord(one) &&
    typeof one['name'] === 'string' &&
    typeof one['used'] === 'number' &&
    typeof one['max'] === 'number';
  if (Array.isArray(result) && result.every(isCapacity)) return result;
  throw new TypeError('it must return an array of { name, used, max, wayOut }');
}

const asGiven = (result: unknown): unknown => result;

/**
 * How each hook is guarded:
 * - `called`: the caller gets the result or the error, through `blamed`.
 * - `added`: the hook runs only for its effect, such as adding routes. If it throws, the caller gets the error through
 *   `blamed`. If it returns a promise, that is not awaited, and a rejection is only reported.
 * - `notified`: nobody waits for the hook, and its errors are only reported.
 * - `ending`: the hook is part of the shutdown. An error is reported and rethrown, and the shutdown continues.
 * - A `QueryGuard`: the hook must return its result synchronously. An error is reported, and the fallback is used.
 */
const guards: Readonly<Record<Hook, 'called' | 'added' | 'notified' | 'ending' | QueryGuard>> = {
  listen: 'called',
  start: 'called',
  stop: 'ending',
  close: 'ending',
  reload: 'added',
  ready: [asGiven, () => false],
  notReady: [checkProblem, failure],
  warning: [checkProblem, failure],
  capacities: [checkCapacities, () => []],
  started: [asGiven, () => false],
  routes: 'added',
  userRoutes: 'added',
  endKeys: 'called',
  metrics: 'added',
  summary: [checkSummary, (cause) => failure(cause).reason],
  status: [checkFields, () => ({})],
  joined: [asGiven, () => false],
  noteJoined: 'notified',
  lacksGroup: [asGiven, () => true],
  peers: [checkPeers, () => []],
  obstacles: 'called',
  groupReports: 'called',
  diskOf: 'called',
  retire: 'called',
  forget: 'called',
  hearsPeer: 'called',
  forgetPeer: 'called',
};

/**
 * Returns a copy of the role in which every hook is wrapped as `guards` says.
 * @throws GrpError NODE_ROLE_INVALID if a hook is not a function
 */
export function guardRole(name: string, given: RunningRole, report: Report): RunningRole {
  const role = toPlainObject(given);
  for (const [hook, guard] of Object.entries(guards)) {
    const run = role[hook];
    if (typeof run === 'function') role[hook] = guardHook(name, hook, run as AnyHook, guard, report);
    else if (run === undefined || run === null || run === false) role[hook] = undefined;
    else throw nodeError('NODE_ROLE_INVALID', { context: { role: name, problem: `its ${hook} is no function` } });
  }
  return role;
}

function guardHook(role: string, hook: string, run: AnyHook, guard: (typeof guards)[Hook], report: Report): AnyHook {
  const what = `The function ${hook} of the role ${role}`;
  const reportError = (cause: unknown): void => report(callbackError(what, cause));
  if (guard === 'notified') return guarded(report, what, run);
  if (guard === 'called') return (...args) => blamed(role, () => run(...args));
  if (guard === 'added') {
    return (...args) => {
      // `routes` often returns the router, which has a `then` method. Wrap the result in an array, so that `blamed`
      // does not mistake it for a promise.
      const [result] = blamed(role, () => [run(...args)]);
      if (types.isPromise(result)) result.catch(reportError);
    };
  }
  if (guard === 'ending') {
    return async (...args) => {
      try {
        await run(...args);
      } catch (cause) {
        reportError(cause);
        throw cause;
      }
    };
  }
  const [check, fallback] = guard;
  return () => {
    try {
      return check(callNow(what, run));
    } catch (cause) {
      if (cause instanceof GrpError && cause.code === 'CALLBACK_ASYNC') report(cause);
      else reportError(cause);
      return fallback(cause);
    }
  };
}

/**
 * Copies a role's own and inherited members, and binds its methods to the original. A role can be an instance of a
 * class, whose methods a spread would lose. Getters are read once, here.
 */
function toPlainObject(role: object): Record<string, unknown> {
  const members: Record<string, unknown> = {};
  for (let own: unknown = role; own !== null && own !== Object.prototype; own = Object.getPrototypeOf(own)) {
    for (const name of Object.getOwnPropertyNames(own)) {
      const value: unknown = Reflect.get(role, name);
      members[name] = typeof value === 'function' && name !== 'service' ? value.bind(role) : value;
    }
  }
  return members;
}
