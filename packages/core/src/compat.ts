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

/** The controllers that abort with one signal, and stand in for it. */
interface Relays {
  readonly source: AbortSignal;
  readonly all: Set<WeakRef<AbortController>>;
  readonly abortAll: () => void;
  newest?: WeakRef<AbortController>;
}

/** How often one signal or relay is passed to `AbortSignal.any`. */
const usesMax = 64;
const usesOf = new WeakMap<AbortSignal, number>();
const relaysOf = new WeakMap<AbortSignal, Relays>();
/** Invariant: a relay lives as long as a result of `anySignal` depends on it, also through other results. */
const keptBy = new WeakMap<AbortSignal, readonly AbortController[]>();
const collected = new FinalizationRegistry<readonly [Relays, WeakRef<AbortController>]>(([relays, relay]) => {
  relays.all.delete(relay);
  if (relays.all.size === 0) relays.source.removeEventListener('abort', relays.abortAll);
});

/**
 * The same as `AbortSignal.any`. That leaves bytes in each of `signals` for as long as it lives: 70 on Node.js 20, and 180
 * on 22.20. So the signal of a client would grow with each request. Here, short-lived relays stand in for a signal that is
 * used often, and the bytes are freed with them.
 *
 * Remove your listeners from the result, or it stays in memory. If you pass it to `AbortSignal.any`, keep a reference to it.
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

/** Counts a use. Undefined: the signal needs no relay. */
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
