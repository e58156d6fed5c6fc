// Throttles the master's repair when its copies delay the writes of clients.
//
// Copies and the metadata log share the same disks. The throttle therefore proposes an empty command, a "probe", whose
// latency shows how long an fsync has to wait. The probes control the "share", the fraction of its configured limits
// that the repair may use. As in TCP's congestion control (AIMD), a slow probe halves the share and a fast one adds a
// little.
//
// The repair runs at full speed while no clients are writing, and it never stops completely. Even if every log entry
// takes seconds, the default limits shrink only to 12.5 MiB/s and one large copy per server.
import type { Millis } from '@grp/core';
import type { MasterContext } from './context.ts';

/** Clients are considered active for this long after a write, and the repair for this long after a copy. */
const activeMs = 3_000;
/** The interval between two probes. A probe that is still waiting is checked at the same interval. */
const probeMs = 200;
/** A probe is slow if it takes longer than twice the usual latency plus this margin. */
const slowMs = 100;
/** The usual latency is the minimum of this many recent probes, which is about a minute of probing. */
const samplesMax = 300;
/** A repair that begins while clients are active gets at most this share, because a started copy cannot be recalled. */
const firstShare = 1 / 4;
const shareMin = 1 / 16;
const shareStep = 1 / 64;
const probeKey = 'probe';

export class RepairThrottle {
  #share = firstShare;
  /** The metadata's count of applied write requests in the last step. A change means that a client has written. */
  #writeCount: number | undefined;
  /** The times of the first and the latest write in the current period of client activity. */
  #writes = { firstAt: -Infinity, lastAt: -Infinity };
  #copiedAt: Millis = -Infinity;
  #nextProbeAt: Millis = 0;
  #probedAt: Millis = 0;
  readonly #samples: Millis[] = [];

  /**
   * Returns the share of its limits that the repair may use now. Call it in every step, even while this node does not
   * lead, so that a new master already knows whether clients are active.
   */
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

  /** Whether clients are writing steadily. The writes must span at least `probeMs`, so a single one is not enough. */
  #hasClients(context: MasterContext): boolean {
    return this.#hasRecentWrite(context) && this.#writes.lastAt - this.#writes.firstAt >= probeMs;
  }

  /** Clients are also considered active while a probe waits for the log, because their writes would be waiting too. */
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
      // Clients could not complete any writes while the log was stalled. Don't mistake that gap for inactivity.
      if (tookMs > activeMs / 2) this.#writes.lastAt = context.now;
    });
  }

  #isSlow(tookMs: Millis): boolean {
    // A log that spans continents is never fast, so compare with its usual latency. Cap that at `probeMs`, or else a
    // log that is always overloaded would look normal.
    const usualMs = this.#samples.length === 0 ? 0 : Math.min(probeMs, ...this.#samples);
    return tookMs > slowMs + 2 * usualMs;
  }

  #halve(): void {
    this.#share = Math.max(shareMin, this.#share / 2);
  }
}
