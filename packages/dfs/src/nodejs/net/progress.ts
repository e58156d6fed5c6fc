// Progress-based timeouts, which tell a slow link from a silent server. A frame has up to 1 MiB, which takes 8 s at 1 Mbit/s.
//
// Invariant: a server is not silent while the awaited frame, or one before it, advances. Only the receiving process knows
// that, because the system also takes bytes for a frozen one. So a server reports the frames that are arriving.
import type { Cancel, Clock, Millis } from '@grp/core';

/**
 * What counts as progress of a frame. The rate is low, because each replica of each put has only its share of a link. On a
 * fast link, a frame is complete before the first report.
 */
export const frameProgress = { bytesMin: 0, bytesPerMsMin: 1, reportMsMin: 25, reportMsMax: 500 } as const;
const graceMsMax: Millis = 10_000;
/** For how long a client remembers that a server was slow. */
export const rememberedMs: Millis = 30_000;

/** The slowest recent frame to or from one server. */
export interface SlowFrame {
  readonly flowingMs: Millis;
  readonly at: Millis;
}

/**
 * The grace period that is added to a server's timeouts: the time of that frame. A saturated link drops packets, and TCP delivers
 * nothing until it has repeated them. On a fast link this is 0, so a crash is noticed as early.
 */
export function graceOf(slowest: SlowFrame | undefined, now: Millis): Millis {
  return slowest === undefined || now - slowest.at > rememberedMs ? 0 : Math.min(slowest.flowingMs, graceMsMax);
}

/** Calls `onSilent` once `moved` was not called for `limitMs()`. */
export function watchSilence(
  clock: Clock,
  limitMs: () => Millis,
  onSilent: () => void,
): { readonly moved: () => void; readonly cancel: Cancel } {
  let movedAt = clock.now();
  const wait = (): Cancel => {
    const at = movedAt + limitMs();
    return clock.wakeAt(at, () => {
      if (movedAt + limitMs() > at) cancel = wait();
      else onSilent();
    });
  };

  let cancel = wait();
  return { moved: () => void (movedAt = clock.now()), cancel: () => cancel() };
}
