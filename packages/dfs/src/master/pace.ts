// Throttles the repair while it delays the writes of clients. Copies and the log share the disks, so the latency of an empty
// log entry, a probe, shows how long an fsync waits. As in TCP (AIMD), a slow probe halves the share of its limits that the
// repair may use, and a fast one adds a little.
//
// Invariant: the repair never stops, and without clients it runs at full speed. Example: each entry takes seconds. The default
// limits then shrink to 12.5 MiB/s, and to one large copy for each server.
import type { Millis } from '@grp/core';
import type { MasterContext } from './context.ts';

/** Clients count as active for this time after a write. */
const activeMs = 3_000;
/** Time between two probes, and between two changes of the share. */
const probeMs = 200;
/** The log is slow if an entry takes this much longer than twice its usual time. */
const slowMs = 100;
/** The usual time is the shortest one of so many probes: those of a minute. */
const samplesMax = 300;
/** A repair beside clients begins with this share, because a copy cannot be taken back. */
const firstShare = 1 / 4;
const shareMin = 1 / 16;
const shareStep = 1 / 64;
const probeKey = 'probe';

export class RepairThrottle {
  #share = firstShare;
  #writeCount: number | undefined;
  /** The first and the last write since clients were last inactive. */
  #writes = { firstAt: -Infinity, lastAt: -Infinity };
  #copiedAt: Millis = -Infinity;
  #nextProbeAt: Millis = 0;
  #probedAt: Millis = 0;
  readonly #samples: Millis[] = [];

  /** Returns the share of its limits that the repair may use now. Call it in each step, also before this node leads. */
  update(context: MasterContext, isCopying: boolean): number {
    const { now } = context;
    this.#recordWrites(context);
    if (!this.#hasClients(context)) return 1;

    if (isCopying) this.#copiedAt = now;
    if (now - this.#copiedAt > activeMs) {
      this.#share = Math.min(this.#share, firstShare);
      return this.#share;
    }

    const isWaiting = context.isProposed(probeKey);
    if (now >= this.#nextProbeAt && (isCopying || isWaiting)) {
      this.#nextProbeAt = now + probeMs;
      if (!isWaiting) this.#probe(context);
      else if (this.#isSlow(now - this.#probedAt)) this.#halve();
    }
    context.wakeAt(this.#nextProbeAt > now ? this.#nextProbeAt : now + probeMs);
    return this.#share;
  }

  #recordWrites(context: MasterContext): void {
    const { now, state } = context;
    const { addedCount } = state.requests;
    if (addedCount !== (this.#writeCount ?? addedCount)) {
      this.#writes = { firstAt: this.#hasRecentWrite(context) ? this.#writes.firstAt : now, lastAt: now };
    }
    this.#writeCount = addedCount;
  }

  /** A single write is no load. */
  #hasClients(context: MasterContext): boolean {
    return this.#hasRecentWrite(context) && this.#writes.lastAt - this.#writes.firstAt >= probeMs;
  }

  /** Clients also stay active while a probe waits for the log, because they wait for it, too. */
  #hasRecentWrite(context: MasterContext): boolean {
    return context.now - this.#writes.lastAt <= activeMs || context.isProposed(probeKey);
  }

  #probe(context: MasterContext): void {
    this.#probedAt = context.now;
    context.propose(probeKey, { kind: 'add-holders', items: [] }, (result) => {
      const tookMs = context.now - this.#probedAt;
      if (result === undefined || this.#isSlow(tookMs)) this.#halve();
      else this.#share = Math.min(1, this.#share + shareStep);

      if (result !== undefined) this.#samples.push(tookMs);
      if (this.#samples.length > samplesMax) this.#samples.shift();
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
