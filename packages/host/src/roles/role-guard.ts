// A role may be anybody's code. Its errors name it, and a finding that throws does not end the node.
import { types } from 'node:util';
import { causeText, GrpError, isRecord } from '@grp/core';
import { callbackError, callNow, guarded, isThenable, type Report } from '@grp/core/edge';
import { nodeError } from '../errors.ts';
import type { Unready } from '../health/codes.ts';
import type { RunningRole } from './running-role.ts';

/** Runs a function of a role. Errors of grp and of the system already say what is wrong; others get the role's name. */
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

const reportedMax = 256;

/** Reports each message once, because findings and metrics are read again and again. */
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

/** What the host uses of the result of a finding, and what it uses if the finding fails. */
type Finding = readonly [read: (result: unknown) => unknown, instead: (cause: unknown) => unknown];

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
 * How each function of a role is guarded. `called`: the call that waits for it gets its error. `added`: the same, but
 * the host does not wait for a promise. `notified`: nobody waits for it. `ending`: the node continues to stop.
 */
const guards: Readonly<Record<Hook, 'called' | 'added' | 'notified' | 'ending' | Finding>> = {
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

/** The same role as a plain object, with these guards. @throws GrpError NODE_ROLE_INVALID */
export function guardRole(name: string, given: RunningRole, report: Report): RunningRole {
  const role = plain(given);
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
      // A router has a method `then`, too, and `routes` often returns one.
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
  const [read, instead] = guard;
  return () => {
    try {
      return read(callNow(what, run));
    } catch (cause) {
      if (cause instanceof GrpError && cause.code === 'CALLBACK_ASYNC') report(cause);
      else reportError(cause);
      return instead(cause);
    }
  };
}

/** A role can be an instance of a class, whose methods a copy would lose. */
function plain(role: object): Record<string, unknown> {
  const members: Record<string, unknown> = {};
  for (let own: unknown = role; own !== null && own !== Object.prototype; own = Object.getPrototypeOf(own)) {
    for (const name of Object.getOwnPropertyNames(own)) {
      const value: unknown = Reflect.get(role, name);
      members[name] = typeof value === 'function' && name !== 'service' ? value.bind(role) : value;
    }
  }
  return members;
}
