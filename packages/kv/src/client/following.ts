// Watches for code that needs the state of keys, not each change. It reads again whenever it may have missed one.
import { GrpError, sleep, type Clock, type Millis } from '@grp/core';
import { anySignal, sharedAbortController } from '@grp/core/compat';
import { stoppable } from '@grp/core/edge';
import type { KvBackend, WatchedRange, WatchOptions } from '../backend.ts';
import type { Event } from '../messages.ts';

/** Pause before the next try without a majority. */
export const againMs: Millis = 1_000;

export function codeOf(cause: unknown): string | undefined {
  return cause instanceof GrpError ? cause.code : undefined;
}

/**
 * Resolves with true at the first change that matters. False: the caller must read the range again, because the history
 * was compacted, or the store behind a new connection may be another one; or the watch has ended.
 */
export async function nextChange(
  backend: KvBackend,
  range: WatchedRange,
  { signal }: WatchOptions,
  matters: (event: Event) => boolean = () => true,
): Promise<boolean> {
  try {
    for await (const { events, isResumed } of backend.watch(range, { signal })) {
      if (isResumed === true) return false;
      if (events.some(matters)) return true;
    }
  } catch (cause) {
    if (codeOf(cause) !== 'KV_COMPACTED') throw cause;
  }
  return false;
}

/**
 * Returns what `read` finds, and again after each change, until `signal` aborts or the store is closed. Once it has
 * begun, it waits while no majority of the servers runs.
 */
export async function* observed<State extends { readonly revision: number; readonly range: WatchedRange }>(
  { backend, clock }: { readonly backend: KvBackend; readonly clock: Clock },
  { read, isSame }: { readonly read: () => Promise<State>; readonly isSame: (one: State, other: State) => boolean },
  signal: AbortSignal | undefined,
): AsyncGenerator<State, void, void> {
  let state: State | undefined;
  let hasChanged = false;
  const isOver = (): boolean => signal?.aborted === true;
  while (!isOver()) {
    try {
      const before = state;
      state = await read();
      if (before === undefined || hasChanged || !isSame(before, state)) yield state;
      hasChanged = await nextChange(backend, { ...state.range, fromRevision: state.revision + 1 }, { signal });
    } catch (cause) {
      if (isOver() || codeOf(cause) === 'KV_CLOSED') return;
      if (codeOf(cause) !== 'KV_UNAVAILABLE' || state === undefined) throw cause;
      await sleep(clock, againMs, signal);
    }
  }
}

/** Returns a signal that also aborts when the reader calls `return`. */
export type OrReturn = (signal: AbortSignal | undefined) => AbortSignal;

/** An iteration that its reader can end while it waits for a change. */
export function untilReturn<Value>(
  begin: (orReturn: OrReturn) => AsyncGenerator<Value, void, void>,
): AsyncGenerator<Value, void, void> {
  const returned = sharedAbortController();
  const iteration = begin((signal) => (signal === undefined ? returned.signal : anySignal([signal, returned.signal])));
  return stoppable(iteration, () => returned.abort());
}
