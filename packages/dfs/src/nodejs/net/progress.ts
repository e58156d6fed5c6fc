// Tells a slow line from a silent server. A frame has up to 1 MiB, which takes 8 s at 1 Mbit/s.
//
// Invariant: a server is not silent while the awaited frame, or one before it, advances. Only the receiving process knows
// that, because the system also takes bytes for a frozen one. So a server reports the frames that are arriving.
import type { Cancel, Clock, Millis } from '@grp/core';

/**
 * What counts as progress of a frame. The rate is low, because each replica of each put has only its share of a line. On a
 * fast line, a frame is complete before the first report.
 */
export const frameProgress = { bytesMin: 0, bytesPerMsMin: 1, reportMsMin: 25, reportMsMax: 500 } as const;
const patienceMsMax: Millis = 10_000;
/** For how long a client remembers that a server was slow. */
export const rememberedMs: Millis = 30_000;

/** The slowest recent frame to or from one server. */
export interface SlowFrame {
  readonly flowingMs: Millis;
  readonly at: Millis;
}

/**
 * How much longer a server may be silent: the time of that frame. A full line drops packets, and TCP delivers nothing until it
 * has repeated them. On a fast line this is 0, so a crash is noticed as early.
 */
export function patienceOf(slowest: SlowFrame | undefined, now: Millis): Millis {
  return slowest === undefined || now - slowest.at > rememberedMs ? 0 : Math.min(slowest.flowingMs, patienceMsMax);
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
