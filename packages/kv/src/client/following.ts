// Helpers for client code that needs the current state of some keys, and not every single change: `kv.observe`,
// elections and locks.
//
// The pattern is to read the keys, and then to watch them from the next revision. The keys are read again whenever the
// watch may have missed a change. That is the case after a compaction, and also after a reconnect, because the store
// may have been restored from a backup or replaced in the meantime.
import { GrpError, type Clock, type Millis } from '@grp/core';
import { sleep, anySignal, sharedAbortController, stoppable, namingCaller } from '@grp/core/internal';
import type { KvBackend, WatchedEvents, WatchedRange, WatchOptions } from '../backend.ts';
import type { Event } from '../messages.ts';
import type { Calls } from './calls.ts';

/** The pause before a retry when a majority of the servers is unavailable. */
export const againMs: Millis = 1_000;

export function codeOf(cause: unknown): string | undefined {
  return cause instanceof GrpError ? cause.code : undefined;
}

/**
 * Resolves with true at the first event for which `matters` returns true. Resolves with false if the history was
 * compacted, or the watch has reconnected or ended. A change may then have been missed, so the caller must read again.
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

/** Tells `observed` how to read and follow a state. */
interface Observation<State> {
  readonly read: () => Promise<State>;
  /** Compares the state after a restart of the watch with the previous state. An equal state is not yielded again. */
  readonly isSame: (one: State, other: State) => boolean;
  /** Derives the later states from the changes of one watch. By default, each change causes a `read`. */
  readonly follow?: (changes: AsyncIterable<WatchedEvents>) => AsyncIterable<State>;
}

/**
 * Yields the result of `read`, and a new state after each change, until `signal` aborts or the store is closed. It
 * reuses one watch for as long as that watch misses nothing. If the store is unavailable, the first read throws, but
 * later failures are retried.
 */
export async function* observed<State extends { readonly revision: number; readonly range: WatchedRange }>(
  { backend, calls, clock }: { readonly backend: KvBackend; readonly calls: Calls; readonly clock: Clock },
  { read, isSame, follow }: Observation<State>,
  signal: AbortSignal | undefined,
): AsyncGenerator<State, void, void> {
  // While the store is closing, this generator ends without any I/O. A caller that restarts it in a loop would starve
  // the event loop, and the store could never finish closing. So treat this as a failed call, for which `namingCaller`
  // regularly yields to the event loop.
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

/**
 * Whether any event is newer than the last read, which can be ahead of the watch. For example, the read after the event
 * of revision 7 may already see revision 9. The events of 8 and 9 then need no further read.
 */
function hasEventAfter(events: readonly Event[], revision: number): boolean {
  return events.some(({ kv }) => (kv?.modRevision || Infinity) > revision);
}

/** Returns a signal that aborts when `signal` does, or when the consumer of the iteration calls `return`. */
export type OrReturn = (signal: AbortSignal | undefined) => AbortSignal;

/**
 * Creates a generator that its consumer can end even while it waits for a change. A plain async generator would queue
 * `return` until the next value arrives. `begin` must wait with a signal that it gets from `orReturn`.
 */
export function untilReturn<Value>(
  begin: (orReturn: OrReturn) => AsyncGenerator<Value, void, void>,
): AsyncGenerator<Value, void, void> {
  const returned = sharedAbortController();
  const iteration = begin((signal) => (signal === undefined ? returned.signal : anySignal([signal, returned.signal])));
  return stoppable(iteration, () => returned.abort());
}
