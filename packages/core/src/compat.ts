/**
 * What Node.js 20 lacks or gets wrong. The packages of grp import these functions, so that no global is changed.
 *
 * @module
 */

/** A promise, and the functions that settle it. */
export interface Resolvers<Value> {
  readonly promise: Promise<Value>;
  readonly resolve: (value: Value | PromiseLike<Value>) => void;
  readonly reject: (reason?: unknown) => void;
}

/** The same as `Promise.withResolvers`. */
export function withResolvers<Value>(): Resolvers<Value> {
  let resolve!: Resolvers<Value>['resolve'];
  let reject!: Resolvers<Value>['reject'];
  const promise = new Promise<Value>((onValue, onError) => {
    resolve = onValue;
    reject = onError;
  });
  return { promise, resolve, reject };
}

/** The same as `Map.groupBy`. */
export function groupBy<Key, Item>(items: Iterable<Item>, keyOf: (item: Item, index: number) => Key): Map<Key, Item[]> {
  const groups = new Map<Key, Item[]>();
  let index = 0;
  for (const item of items) {
    const key = keyOf(item, index++);
    const group = groups.get(key);
    if (group === undefined) groups.set(key, [item]);
    else group.push(item);
  }
  return groups;
}

/** Undefined in browsers. */
function nodeProcess(): NodeJS.Process | undefined {
  return (globalThis as { readonly process?: NodeJS.Process }).process;
}

/** The same as `process.emitWarning`, with the type `GrpWarning`. Browsers print the warning. */
export function emitWarning(
  message: string,
  { code, cause, detail }: { readonly code: string; readonly cause?: unknown; readonly detail?: string | undefined },
): void {
  const process = nodeProcess();
  if (process?.emitWarning === undefined) globalThis.console.warn(message, cause ?? '');
  else process.emitWarning(message, { type: 'GrpWarning', code, ...(detail !== undefined && { detail }) });
}

const nodeEvents = nodeProcess()?.getBuiltinModule?.('node:events');

/** Allows a listener for each running request. Node.js 20 and 22.12 would print a warning at the eleventh. */
export function shareSignal(signal: AbortSignal): AbortSignal {
  try {
    nodeEvents?.setMaxListeners(0, signal);
  } catch {
    // The signal of a library, which has no limit.
  }
  return signal;
}

/** A controller whose signal has a listener for each running request. */
export function sharedAbortController(): AbortController {
  const controller = new AbortController();
  shareSignal(controller.signal);
  return controller;
}

/**
 * The same as `AbortSignal.any`. On Node.js 20, that leaves 70 bytes in each of `signals` for as long as it lives, so a
 * server's signal would grow with each request. This removes what is left, as later versions do.
 */
export function anySignal(signals: AbortSignal[]): AbortSignal {
  // oxlint-disable-next-line no-restricted-properties -- all others call this function
  const any = shareSignal(AbortSignal.any(signals));
  if (nodeProcess()?.versions?.node?.startsWith('20.') !== true) return any;
  for (const source of linksOf(any, 'kSourceSignals')) {
    const dependants = linksOf(source.deref(), 'kDependantSignals');
    if (dependants.size === 0 || dependants.size % 1_024 !== 0) continue;
    for (const link of dependants) if (link.deref() === undefined) dependants.delete(link);
  }
  return any;
}

/** One of the internal sets with which Node.js 20 connects signals. That version does not change any more. */
function linksOf(signal: AbortSignal | undefined, name: string): Set<WeakRef<AbortSignal>> {
  const key = Object.getOwnPropertySymbols(signal ?? {}).find(({ description }) => description === name);
  const links = key && (signal as unknown as Record<symbol, Set<WeakRef<AbortSignal>> | undefined>)[key];
  return links ?? new Set();
}
