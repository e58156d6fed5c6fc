// Decides when a client should switch from a slow server to another one.
//
// A client cannot tell whether a response is slow because of the server's link or because of its own. So it tries
// another server and compares the waits. Long waits are forgotten after a while, which gives a slow server another
// chance, and exponential backoff makes these trials rarer over time.
import type { Millis } from './ports.ts';

/** How long a wait is remembered. It doubles with each further switch to the same server. */
const memoryMsMin: Millis = 10_000;
const memoryMsMax: Millis = 160_000;
/** Requests differ in size, so a server is considered faster only if its waits were shorter by this factor. */
const fasterFactor = 2;

interface Waits {
  /** The longest recent wait at the server. It is forgotten at `at + memoryMs`. */
  readonly waitedMs: Millis;
  readonly at: Millis;
  readonly memoryMs: Millis;
}

/**
 * Remembers the long waits of one client at each server.
 *
 * The client switches only to a server for which it remembers either no wait or a much shorter wait. For example,
 * suppose that a read takes 9 s at A, and 2 s at B and C. The client moves from A to B to C, and stays there. Once it
 * has forgotten its wait at A, it tries A again, leaves after about 4 s at most, and remembers A for twice as long.
 */
export class SlowServers {
  readonly #waits = new Map<string, Waits>();

  /** Records that a request has waited too long at this server. */
  note(server: string, waitedMs: Millis, now: Millis): void {
    // An entry outlives its wait because it also holds the backoff. Delete it only after a long time without updates.
    for (const [other, { at }] of this.#waits) if (now - at > 2 * memoryMsMax) this.#waits.delete(other);

    const memoryMs = this.#waits.get(server)?.memoryMs ?? memoryMsMin;
    this.#waits.set(server, { waitedMs: Math.max(waitedMs, this.#waitedMsAt(server, now)), at: now, memoryMs });
  }

  /** Whether a wait at the server was noted at this time or later. */
  isNotedSince(server: string, since: Millis): boolean {
    const waits = this.#waits.get(server);
    return waits !== undefined && waits.at >= since;
  }

  /**
   * Chooses a replacement for a server at which a request has waited for `waitedMs`, and records the switch. Returns
   * undefined if none of `others` is likely to be faster.
   */
  switchToFaster(others: readonly string[], waitedMs: Millis, now: Millis): string | undefined {
    const [best] = others.toSorted((a, b) => this.#waitedMsAt(a, now) - this.#waitedMsAt(b, now));
    if (best === undefined || fasterFactor * this.#waitedMsAt(best, now) >= waitedMs) return undefined;

    const earlier = this.#waits.get(best);
    const memoryMs = earlier === undefined ? memoryMsMin : Math.min(2 * earlier.memoryMs, memoryMsMax);
    // Assume from now on that the new server is just as slow. If it is dead, it will never produce a slow response to
    // record, and the client would otherwise try it again after every call.
    this.#waits.set(best, { waitedMs, at: now, memoryMs });
    return best;
  }

  #waitedMsAt(server: string, now: Millis): Millis {
    const waits = this.#waits.get(server);
    return waits !== undefined && now < waits.at + waits.memoryMs ? waits.waitedMs : 0;
  }
}
