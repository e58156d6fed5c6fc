// Watches for code that needs the state of keys, not each change. It reads again whenever it may have missed one.
import { GrpError, sleep, type Clock, type Millis } from '@grp/core';
import { anySignal, sharedAbortController } from '@grp/core/compat';
import { stoppable, namingCaller } from '@grp/core/edge';
import type { KvBackend, WatchedEvents, WatchedRange, WatchOptions } from '../backend.ts';
import type { Event } from '../messages.ts';
import type { Calls } from './calls.ts';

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

/** How `observed` learns a state. */
interface Observation<State> {
  readonly read: () => Promise<State>;
  readonly isSame: (one: State, other: State) => boolean;
  /** Derives the later states from the changes of one watch. By default, each change causes a `read`. */
  readonly follow?: (changes: AsyncIterable<WatchedEvents>) => AsyncIterable<State>;
}

/**
 * Returns what `read` finds, and again after each change, until `signal` aborts or the store is closed. Once it has
 * begun, it waits while no majority of the servers runs. It keeps one watch for as long as that misses nothing.
 */
export async function* observed<State extends { readonly revision: number; readonly range: WatchedRange }>(
  { backend, calls, clock }: { readonly backend: KvBackend; readonly calls: Calls; readonly clock: Clock },
  { read, isSame, follow }: Observation<State>,
  signal: AbortSignal | undefined,
): AsyncGenerator<State, void, void> {
  // It counts as a refused call, so that a loop of empty iterations lets the store close.
  if (calls.isClosing) await namingCaller(undefined, () => calls.throwIfClosing()).catch(() => {});

  let state: State | undefined;
  const isOver = (): boolean => signal?.aborted === true || calls.isClosing;
  while (!isOver()) {
    try {
      const before = state;
      state = await calls.track(read());
      if (before === undefined || !isSame(before, state)) yield state;

      const watch = backend.watch({ ...state.range, fromRevision: state.revision + 1 }, { signal });
      const changes = untilResumed(watch, isOver);
      const states: AsyncIterable<State> =
        follow?.(changes) ?? readAfterEach(changes, state.revision, () => calls.track(read()));
      for await (state of states) yield state;
    } catch (cause) {
      if (isOver() || codeOf(cause) === 'KV_CLOSED') return;
      if (codeOf(cause) === 'KV_COMPACTED' && state !== undefined) continue;
      if (codeOf(cause) !== 'KV_UNAVAILABLE' || state === undefined) throw cause;
      await sleep(clock, againMs, signal);
    }
  }
}

/** Ends a watch when it has reconnected, because the store behind the new connection may be a different one. */
async function* untilResumed(
  watch: AsyncIterable<WatchedEvents>,
  isOver: () => boolean,
): AsyncGenerator<WatchedEvents, void, void> {
  for await (const batch of watch) {
    if (batch.isResumed === true || isOver()) return;
    yield batch;
  }
}

/** Reads the state again after each change that is newer than the last read. */
async function* readAfterEach<State extends { readonly revision: number }>(
  changes: AsyncIterable<WatchedEvents>,
  firstRevision: number,
  read: () => Promise<State>,
): AsyncGenerator<State, void, void> {
  let revision = firstRevision;
  for await (const { events } of changes) {
    if (!hasEventAfter(events, revision)) continue;
    const state = await read();
    revision = state.revision;
    yield state;
  }
}

/** A read can be ahead of the watch: after the event of revision 7, it may find 9. Then 8 and 9 need no further read. */
function hasEventAfter(events: readonly Event[], revision: number): boolean {
  return events.some(({ kv }) => (kv?.modRevision || Infinity) > revision);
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
