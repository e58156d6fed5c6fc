import { causeText, GrpError } from '@grp/core';
import { nodeError } from './errors.ts';
import type { RunningRole } from './running-role.ts';

// A role may be anybody's code. Its errors name it, and a finding that throws does not end the node.

/** Runs a function of a role. Errors of grp and of the system already say what is wrong; others get the role's name. */
export function blamed<Result>(role: string, run: () => Result): Result {
  const blame = (cause: unknown): never => {
    if (cause instanceof GrpError || (cause as NodeJS.ErrnoException | undefined)?.syscall !== undefined) throw cause;
    const hint = `The error comes from the code of the role ${role}.`;
    throw nodeError('NODE_FAILED', { context: { problem: `the role ${role}: ${causeText(cause)}` }, hint, cause });
  };
  try {
    const result = run();
    return result instanceof Promise ? (result.catch(blame) as Result) : result;
  } catch (cause) {
    return blame(cause);
  }
}

/** The same role as a plain object, with these guards. */
export function guardRole(name: string, given: RunningRole): RunningRole {
  const role = plain(given);
  const { start, routes, metrics, ready, started, notReady, warning, summary } = role;
  const failure = (cause: unknown) => ({ code: 'failed', reason: `its code has failed: ${causeText(cause)}` });
  return {
    ...role,
    ...(start && { start: () => blamed(name, start) }),
    ...(routes && { routes: (router) => blamed(name, () => routes(router)) }),
    ...(metrics && { metrics: (registry) => blamed(name, () => metrics(registry)) }),
    ...(ready && { ready: orElse(ready, () => false) }),
    ...(started && { started: orElse(started, () => false) }),
    ...(notReady && { notReady: orElse(notReady, failure) }),
    ...(warning && { warning: orElse(warning, failure) }),
    ...(summary && {
      summary: orElse(
        () => summary().slice(0, summaryLengthMax),
        (cause) => failure(cause).reason,
      ),
    }),
  };
}

const summaryLengthMax = 200;

function orElse<Value>(read: () => Value, instead: (cause: unknown) => Value): () => Value {
  return () => {
    try {
      return read();
    } catch (cause) {
      return instead(cause);
    }
  };
}

/** A role can be an instance of a class, whose methods a copy would lose. */
function plain(role: object): { readonly [Member in keyof RunningRole]: RunningRole[Member] } {
  const members: Record<string, unknown> = {};
  for (let own: unknown = role; own !== null && own !== Object.prototype; own = Object.getPrototypeOf(own)) {
    for (const name of Object.getOwnPropertyNames(own)) {
      const value: unknown = Reflect.get(role, name);
      members[name] = typeof value === 'function' && name !== 'service' ? value.bind(role) : value;
    }
  }
  return members;
}
