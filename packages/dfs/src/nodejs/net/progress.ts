// Tells a slow line from a silent server. A frame has up to 1 MiB, which takes 8 s at 1 Mbit/s.
//
// Invariant: a server is not silent while the awaited frame, or one before it, advances. Only the receiving process knows
// that, because the system also takes bytes for a frozen one. So a server reports the frames that are arriving.
import type { Cancel, Clock, Millis } from '@grp/core';

/** Less is a trickle, which counts as silence. It is low, because each replica of each put has only its share of a line. */
const bytesPerMsMin = 1;
/** The time between two reports grows from the first of these to the second. On a fast line, a frame is complete before. */
export const reportMsMin: Millis = 25;
const reportMsMax: Millis = 500;
/** A longer gap between bytes is a pause or an outage, and says nothing about the line. */
const gapMsMax: Millis = 250;
const patienceMsMax: Millis = 10_000;
const rememberedMs: Millis = 30_000;

/** A frame of which a part has arrived. */
export interface Arrival {
  readonly begunAt: Millis;
  heardAt: Millis;
  reportedAt: Millis;
  /** For how long its bytes have kept coming. */
  flowingMs: Millis;
}

export function beginArrival(now: Millis): Arrival {
  return { begunAt: now, heardAt: now, reportedAt: now, flowingMs: 0 };
}

/** The frame now has so many bytes. True: that is progress to report. */
export function advances(arrival: Arrival, bytes: number, now: Millis): boolean {
  arrival.flowingMs += Math.min(now - arrival.heardAt, gapMsMax);
  arrival.heardAt = now;

  const intervalMs = Math.min(Math.max(reportMsMin, arrival.flowingMs / 4), reportMsMax);
  if (now - arrival.reportedAt < intervalMs || bytes < bytesPerMsMin * (now - arrival.begunAt)) return false;
  arrival.reportedAt = now;
  return true;
}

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
