// The async context: what AsyncLocalStorage holds for a request, such as its tenant, transaction or span.
//
// Invariant: a function of the program runs in the context of the call that registered it, or in none. Whatever several
// callers share runs in none. For example, request A opens a connection, and request B uses it later. If the socket had
// the context of A, it would keep A in memory, and the listeners of B would run as A.
//
// Only AsyncResource is used, which does not enable async hooks. Browsers have no contexts.
// oxlint-disable-next-line no-restricted-imports -- only types, so a browser can load this file
import type { AsyncResource } from 'node:async_hooks';
/** @ts-ignore: a browser project reads this declaration without the types of Node.js. */
import type Process from 'node:process'; // oxlint-disable-line no-restricted-imports -- only types
/** @ts-ignore: a browser project reads this declaration without the types of Node.js. */
import type * as Timers from 'node:timers'; // oxlint-disable-line no-restricted-imports -- only types

/** Undefined in browsers. */
export const nodeProcess: typeof Process | undefined = (globalThis as { readonly process?: NodeJS.Process }).process;

const Resource = nodeProcess?.getBuiltinModule?.('node:async_hooks').AsyncResource;

const timers = nodeProcess?.getBuiltinModule?.('node:timers');

/** The timers of Node.js when this module was loaded. Fake timers replace them later, and seldom before. */
export const firstTimers: { readonly [Name in 'setImmediate' | 'setTimeout']: (typeof Timers)[Name] | undefined } = {
  setImmediate: timers?.setImmediate,
  setTimeout: timers?.setTimeout,
};

/** Without `hasRef`, tools such as `jest --detectOpenHandles` report each scope as a handle that keeps the process alive. */
const Scope =
  Resource &&
  class extends Resource {
    hasRef(): boolean {
      return false;
    }
  };

/** Not `requireManualDestroy`: a tracer with async hooks keeps a context for each scope until that is destroyed. */
const currentScope = (): AsyncResource | undefined => Scope && new Scope('grp');

/**
 * A scope without a context, even if a request has loaded this module. Node.js has no function for that. It keeps the
 * context in symbol properties of the resource, beside its two ids.
 */
function emptyScope(): AsyncResource | undefined {
  const scope = currentScope();
  if (scope === undefined) return undefined;

  for (const key of Object.getOwnPropertySymbols(scope)) {
    const isId = key.description?.endsWith('async_id_symbol') === true;
    if (!isId) Reflect.set(scope, key, undefined);
  }
  return scope;
}

const empty = emptyScope();

/** Returns a function that calls `callback` in the present context, whoever calls it. It keeps that context alive. */
export function bindContext<Args extends readonly unknown[], Result>(
  callback: (...args: Args) => Result,
): (...args: Args) => Result {
  const scope = currentScope();
  if (scope === undefined) return callback;
  return (...args) => scope.runInAsyncScope(callback, undefined, ...args);
}

/** Calls `work` now, without a context. So the sockets, timers and promises that it creates have none either. */
export function detached<Result>(work: () => Result): Result {
  if (empty === undefined) return work();
  // A new scope each time, because before Node.js 24 `run` and `enterWith` write their store into the current one.
  return (empty.runInAsyncScope(currentScope) as AsyncResource).runInAsyncScope(work);
}

/**
 * `setImmediate` for work that several callers share. The callback has no context. It also runs while a test has fake
 * timers, which would discard it and leave a flag such as `isScheduled` set forever.
 */
export function nextTurn(callback: () => void): void {
  const host = globalThis as Partial<typeof Timers>;
  const present = host.setImmediate ?? host.setTimeout; // browsers have no setImmediate
  const { setImmediate: first = present } = firstTimers;
  if (present === first) return void detached(() => present?.(callback));

  // Either one can be the fake.
  let hasRun = false;
  const once = (): void => {
    if (hasRun) return;
    hasRun = true;
    callback();
  };
  detached(() => [first?.(once), present?.(once)]);
}
