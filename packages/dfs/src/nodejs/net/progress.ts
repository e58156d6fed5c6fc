// Progress-based timeouts, which tell a slow link from a silent server. A frame holds up to 1 MiB, which takes 8 s at
// 1 Mbit/s, so a timeout that only saw complete frames would give up on a healthy server.
//
// Invariant: a server is not treated as silent while bytes of the awaited frame, or of a frame ahead of it, keep
// arriving. Only the receiving process can observe this, because the kernel also accepts bytes for a frozen process. A
// server therefore sends progress reports while a frame from a client is arriving.
import type { Cancel, Clock, Millis } from '@grp/core';

/**
 * The `ProgressRule` for frames: a frame makes progress if it arrives at 1 kB/s or more. This threshold is low because
 * all replicas of all puts share the link. Progress is reported every 25 to 500 ms, so on a fast link a frame is
 * complete before the first report.
 */
export const frameProgress = { bytesMin: 0, bytesPerMsMin: 1, reportMsMin: 25, reportMsMax: 500 } as const;
const graceMsMax: Millis = 10_000;
/** For how long a client remembers that a server was slow. */
export const rememberedMs: Millis = 30_000;

/** The slowest recent frame to or from one server. */
export interface SlowFrame {
  /** How long the frame's bytes kept arriving. */
  readonly flowingMs: Millis;
  readonly at: Millis;
}

/**
 * The grace period to add to a server's timeouts: the duration of its slowest recent frame, up to `graceMsMax`. A
 * saturated link drops packets, and TCP delivers nothing until it has retransmitted them. On a fast link the grace
 * period is 0, so it does not delay the detection of a crash.
 */
export function graceOf(slowest: SlowFrame | undefined, now: Millis): Millis {
  return slowest === undefined || now - slowest.at > rememberedMs ? 0 : Math.min(slowest.flowingMs, graceMsMax);
}

/** Calls `onSilent` once if the returned `moved` is not called for `limitMs()`. The limit may grow during the wait. */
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
