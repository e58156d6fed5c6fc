// Replacements for built-in functions that Node.js 20 lacks or implements badly. The packages of grp import them from
// here instead of installing polyfills, so that they don't change the program's globals.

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

/** Returns the global `process`, or undefined in a browser. */
function nodeProcess(): NodeJS.Process | undefined {
  return (globalThis as { readonly process?: NodeJS.Process }).process;
}

/** Calls `process.emitWarning` with the type `GrpWarning`. In a browser, prints the warning to the console instead. */
export function emitWarning(
  message: string,
  { code, cause, detail }: { readonly code: string; readonly cause?: unknown; readonly detail?: string | undefined },
): void {
  const process = nodeProcess();
  if (process?.emitWarning === undefined) globalThis.console.warn(message, cause ?? '');
  else process.emitWarning(message, { type: 'GrpWarning', code, ...(detail !== undefined && { detail }) });
}

const nodeEvents = nodeProcess()?.getBuiltinModule?.('node:events');

/**
 * Removes the limit on a signal's listeners, so that any number of concurrent requests can listen to it. Node.js 20 and
 * 22.12 would otherwise print a warning about a leak at the eleventh listener. Returns the same signal.
 */
export function shareSignal(signal: AbortSignal): AbortSignal {
  try {
    nodeEvents?.setMaxListeners(0, signal);
  } catch {
    // The signal is a library's implementation rather than that of Node.js, so it has no limit to remove.
  }
  return signal;
}

/** Creates an `AbortController` whose signal allows any number of listeners. See `shareSignal`. */
export function sharedAbortController(): AbortController {
  const controller = new AbortController();
  shareSignal(controller.signal);
  return controller;
}

/**
 * The relays of one frequently used signal, the `source`. A relay is a controller that is aborted when the source is.
 * `anySignal` passes the relay's signal to `AbortSignal.any` in place of the source, so the memory that
 * `AbortSignal.any` leaks is attached to the relay. Relays are replaced regularly and referenced only weakly from here,
 * so that memory is freed when an old relay is garbage-collected.
 */
interface Relays {
  readonly source: AbortSignal;
  readonly all: Set<WeakRef<AbortController>>;
  /** The single listener on `source`. It is registered only while there are relays. */
  readonly abortAll: () => void;
  /** The relay that new calls of `anySignal` use. */
  newest?: WeakRef<AbortController>;
}

/** How many times a signal or relay is passed to `AbortSignal.any` before a new relay takes its place. */
const usesMax = 64;
const usesOf = new WeakMap<AbortSignal, number>();
const relaysOf = new WeakMap<AbortSignal, Relays>();
/**
 * For each result of `anySignal`, the relays that it depends on, directly or through other results. These strong
 * references prevent a relay from being collected while it may still have to forward an abort.
 */
const keptBy = new WeakMap<AbortSignal, readonly AbortController[]>();
const collected = new FinalizationRegistry<readonly [Relays, WeakRef<AbortController>]>(([relays, relay]) => {
  relays.all.delete(relay);
  if (relays.all.size === 0) relays.source.removeEventListener('abort', relays.abortAll);
});

/**
 * Like `AbortSignal.any`, but without its memory leak. Each call of the built-in function leaves data in every source
 * signal for as long as that signal lives (70 bytes on Node.js 20, and 180 on 22.20), so a client's long-lived signal
 * would grow with every request.
 *
 * Remove your listeners from the result when you are done, or it stays in memory. If you pass the result to
 * `AbortSignal.any`, keep a reference to it.
 */
export function anySignal(signals: AbortSignal[]): AbortSignal {
  const kept: AbortController[] = [];
  const sources = Array.from(signals, (signal) => {
    const relay = relayFor(signal);
    kept.push(...(relay === undefined ? (keptBy.get(signal) ?? []) : [relay]));
    return relay?.signal ?? signal;
  });

  // oxlint-disable-next-line no-restricted-properties -- all others call this function
  const any = shareSignal(AbortSignal.any(sources));
  if (kept.length > 0) keptBy.set(any, kept);
  return any;
}

/**
 * Counts one use of `source`, and returns the relay to use in its place. Returns undefined if no relay is needed,
 * because the signal has not been used often or has already aborted.
 */
function relayFor(source: AbortSignal): AbortController | undefined {
  const uses = usesOf.get(source) ?? 0;
  usesOf.set(source, uses + 1);
  if (uses < usesMax || source.aborted) return undefined;

  const relays = relaysOf.get(source) ?? beginRelays(source);
  const newest = relays.newest?.deref();
  if (newest !== undefined && uses % usesMax !== 0) return newest;

  const relay = new AbortController();
  if (relays.all.size === 0) source.addEventListener('abort', relays.abortAll, { once: true });
  relays.newest = new WeakRef(relay);
  relays.all.add(relays.newest);
  collected.register(relay, [relays, relays.newest]);
  return relay;
}

function beginRelays(source: AbortSignal): Relays {
  const all: Relays['all'] = new Set();
  const abortAll = (): void => {
    for (const relay of all) relay.deref()?.abort(source.reason);
  };
  const relays = { source, all, abortAll };
  relaysOf.set(source, relays);
  return relays;
}
