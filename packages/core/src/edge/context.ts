// Controls which async context code runs in. The async context is what `AsyncLocalStorage` holds for a request, such as
// its tenant, transaction or tracing span.
//
// Node.js gives a socket or timer the context of the code that creates it. Suppose request A opens a connection that
// request B later reuses. The socket would keep A in memory, and B's listeners would run as if they were part of A. To
// prevent this, grp follows two rules:
// - An application's callback runs in the context of the call that registered it (`bindContext`), or in none.
// - Anything that several callers share runs without a context (`detached`).
//
// A "scope" below is an `AsyncResource` that has captured a context. `AsyncResource` is all that this file needs, and
// using it does not enable async hooks. Browsers have no async contexts, so there the callbacks are simply called. See
// docs/adr/0036-one-edge-for-all-calls.md.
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

/**
 * Node's timer functions as they were when this module was loaded. These are usually the real ones, because tests
 * rarely install fake timers that early.
 */
export const firstTimers: { readonly [Name in 'setImmediate' | 'setTimeout']: (typeof Timers)[Name] | undefined } = {
  setImmediate: timers?.setImmediate,
  setTimeout: timers?.setTimeout,
};

/** Without `hasRef`, tools such as `jest --detectOpenHandles` would report each scope as keeping the process alive. */
const Scope =
  Resource &&
  class extends Resource {
    hasRef(): boolean {
      return false;
    }
  };

/**
 * Captures the current context. `requireManualDestroy` must stay off, because a tracer that uses async hooks keeps each
 * scope's context until the scope is destroyed, and grp leaves that to the garbage collector.
 */
const currentScope = (): AsyncResource | undefined => Scope && new Scope('grp');

/**
 * Creates a scope without a context. Capturing the context at load time is not enough, because a request may be what
 * loads this module. Node.js has no API for an empty context, so this clears the resource's symbol properties, where
 * Node.js stores the context, and keeps only the two async ids.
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

/**
 * Returns a function that runs `callback` in the context that is current now, no matter who calls it later. The
 * returned function keeps that context in memory.
 */
export function bindContext<Args extends readonly unknown[], Result>(
  callback: (...args: Args) => Result,
): (...args: Args) => Result {
  const scope = currentScope();
  if (scope === undefined) return callback;
  return (...args) => scope.runInAsyncScope(callback, undefined, ...args);
}

/** Calls `work` synchronously without a context, so the sockets, timers and promises that it creates have none. */
export function detached<Result>(work: () => Result): Result {
  if (empty === undefined) return work();
  // Derive a new scope from `empty` each time. Before Node.js 24, `run` and `enterWith` of `AsyncLocalStorage` write
  // their store into the current scope, which would pollute `empty`.
  return (empty.runInAsyncScope(currentScope) as AsyncResource).runInAsyncScope(work);
}

/**
 * Like `setImmediate`, for work that several callers share. The callback runs without a context. It runs even while a
 * test uses fake timers, which could otherwise discard it and leave a flag such as `isScheduled` set forever.
 */
export function nextTurn(callback: () => void): void {
  const host = globalThis as Partial<typeof Timers>;
  const present = host.setImmediate ?? host.setTimeout; // browsers have no setImmediate
  const { setImmediate: first = present } = firstTimers;
  if (present === first) return void detached(() => present?.(callback));

  // The timer function has changed since this module was loaded, and either version may be the fake. Schedule the
  // callback with both, and run it when the first one fires.
  let hasRun = false;
  const once = (): void => {
    if (hasRun) return;
    hasRun = true;
    callback();
  };
  detached(() => [first?.(once), present?.(once)]);
}
