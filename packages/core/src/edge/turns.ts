// No loop of calls starves the event loop.
//
// Invariant: only a limited number of calls begin and settle within one turn of the event loop. Further ones settle in the
// next turn. For example, a worker repeats a call until its handle has closed. The closing handle refuses at once, so
// without a turn, the timers and sockets that `close` waits for would never run.
import { nodeProcess } from './context.ts';

/** Unlike `setImmediate`, no fake timers replace its `yield`. Undefined in browsers. */
const scheduler = nodeProcess?.getBuiltinModule?.('node:timers/promises').scheduler;

export interface TurnLimit {
  readonly callsMax: number;
  /** So many calls settle before a turn is watched, which costs a timer. */
  readonly unwatchedMax: number;
  count: number;
  turn?: { readonly ended: Promise<void>; readonly lastCallBefore: number } | undefined;
}

/**
 * Counts a call that settles. Returns the end of the turn if the call must wait for it.
 * @param call its number; `lastCall` is that of the newest one
 */
export function turnToAwait(limit: TurnLimit, call: number, lastCall: number): Promise<void> | undefined {
  const { turn } = limit;
  if (turn !== undefined) return call > turn.lastCallBefore && ++limit.count > limit.callsMax ? turn.ended : undefined;
  if (++limit.count <= limit.unwatchedMax || scheduler?.yield === undefined) return undefined;

  const ended = scheduler.yield().then(() => {
    limit.turn = undefined;
    limit.count = 0;
  });
  limit.turn = { ended, lastCallBefore: lastCall };
  return undefined;
}
