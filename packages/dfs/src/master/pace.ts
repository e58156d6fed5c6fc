import type { Millis } from '@grp/core';
import type { MasterContext } from './context.ts';

/** Clients count as active for this time after a write. */
const activeMs = 3_000;
/** Time between two measurements of the log, and between two changes of the share. */
const probeMs = 200;
/** The log is slow if an entry takes this much longer than twice its usual time. */
const slowMs = 100;
/** The usual time is the shortest one of so many measurements: those of a minute. */
const samplesMax = 300;
/** A repair beside clients begins with this share, because a copy cannot be taken back. */
const firstShare = 1 / 4;
const shareMin = 1 / 16;
const shareStep = 1 / 64;

/**
 * Slows the repair down while it delays the writes of clients. Copies and the log share the disks, so the time of an empty
 * log entry shows how long an fsync waits. As in TCP, a slow one halves the share, and a quick one adds a little.
 *
 * Invariant: the repair never stops, and without clients it never yields. Example: each entry takes seconds. The default
 * limits then shrink to 12.5 MiB/s, and to one large copy for each server.
 */
export class Pace {
  #share = firstShare;
  #writeCount: number | undefined;
  /** The first and the last write since clients were last inactive. */
  #writes = { firstAt: -Infinity, lastAt: -Infinity };
  #copiedAt: Millis = -Infinity;
  #nextAt: Millis = 0;
  /** When the last empty entry was proposed. */
  #probedAt: Millis = 0;
  readonly #samples: Millis[] = [];

  /** Returns the share of its limits that the repair may use now. Call it in each step, also before this node leads. */
  update(context: MasterContext, isCopying: boolean): number {
    const { now } = context;
    if (!this.#hasClients(context)) return 1;

    if (isCopying) this.#copiedAt = now;
    if (now - this.#copiedAt > activeMs) return (this.#share = Math.min(this.#share, firstShare));

    const isWaiting = context.isProposed('pace');
    if (now >= this.#nextAt && (isCopying || isWaiting)) {
      this.#nextAt = now + probeMs;
      if (!isWaiting) this.#probe(context);
      else if (this.#isSlow(now - this.#probedAt)) this.#halve();
    }
    context.wakeAt(this.#nextAt > now ? this.#nextAt : now + probeMs);
    return this.#share;
  }

  /** A single write is no load. Clients also stay active while the log does not respond, because they wait for it, too. */
  #hasClients(context: MasterContext): boolean {
    const { now, state } = context;
    const { addedCount } = state.requests;
    const isRecent = now - this.#writes.lastAt <= activeMs || context.isProposed('pace');
    if (addedCount !== (this.#writeCount ?? addedCount))
      this.#writes = { firstAt: isRecent ? this.#writes.firstAt : now, lastAt: now };
    this.#writeCount = addedCount;
    return isRecent && this.#writes.lastAt - this.#writes.firstAt >= probeMs;
  }

  #probe(context: MasterContext): void {
    this.#probedAt = context.now;
    context.propose('pace', { kind: 'add-holders', items: [] }, (result) => {
      const tookMs = context.now - this.#probedAt;
      if (result === undefined || this.#isSlow(tookMs)) this.#halve();
      else this.#share = Math.min(1, this.#share + shareStep);

      if (result !== undefined && this.#samples.push(tookMs) > samplesMax) this.#samples.shift();
      // The time in which clients have waited for the log was no pause of theirs.
      if (tookMs > activeMs / 2) this.#writes.lastAt = context.now;
    });
  }

  #isSlow(tookMs: Millis): boolean {
    // A log across continents is never quick, but one that always takes longer than this is overloaded.
    const usualMs = this.#samples.length === 0 ? 0 : Math.min(probeMs, ...this.#samples);
    return tookMs > slowMs + 2 * usualMs;
  }

  #halve(): void {
    this.#share = Math.max(shareMin, this.#share / 2);
  }
}
