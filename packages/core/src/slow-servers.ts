// Latency-based server selection. A client cannot tell whether a slow response is due to the server's link or to its own. So it
// switches to another server, and compares the waits. Exponential backoff makes returns to a slow server rarer.
import type { Millis } from './ports.ts';

/** How long a wait is remembered. It doubles with each further switch to the same server. */
const memoryMsMin: Millis = 10_000;
const memoryMsMax: Millis = 160_000;
/** Requests differ in size, so a server counts as faster only if its waits were shorter by this factor. */
const fasterFactor = 2;

interface Waits {
  /** The longest wait at the server. It counts until `at + memoryMs`. */
  readonly waitedMs: Millis;
  readonly at: Millis;
  readonly memoryMs: Millis;
}

/**
 * The long waits of one client at each server.
 *
 * Invariant: the client moves only to a server at which it remembers no wait, or a much shorter one. For example, a get
 * takes 9 s at A, and 2 s at B and C. The client moves from A to B to C, and stays. When it has forgotten its wait at A, it
 * tries A again, leaves after 4 s at the latest, and remembers A for twice as long.
 */
export class SlowServers {
  readonly #waits = new Map<string, Waits>();

  /** A request has waited too long at this server. */
  note(server: string, waitedMs: Millis, now: Millis): void {
    for (const [other, { at }] of this.#waits) if (now - at > 2 * memoryMsMax) this.#waits.delete(other);

    const memoryMs = this.#waits.get(server)?.memoryMs ?? memoryMsMin;
    this.#waits.set(server, { waitedMs: Math.max(waitedMs, this.#waitedMsAt(server, now)), at: now, memoryMs });
  }

  /** Whether a wait at the server was noted at this time or later. */
  isNotedSince(server: string, since: Millis): boolean {
    const waits = this.#waits.get(server);
    return waits !== undefined && waits.at >= since;
  }

  /** Chooses one of `others` in place of a server at which a request has waited so long, and records that. Undefined: stay. */
  switchToFaster(others: readonly string[], waitedMs: Millis, now: Millis): string | undefined {
    const [best] = others.toSorted((a, b) => this.#waitedMsAt(a, now) - this.#waitedMsAt(b, now));
    if (best === undefined || fasterFactor * this.#waitedMsAt(best, now) >= waitedMs) return undefined;

    const earlier = this.#waits.get(best);
    const memoryMs = earlier === undefined ? memoryMsMin : Math.min(2 * earlier.memoryMs, memoryMsMax);
    // The new server counts as no faster from now on. A dead server causes no slow response, and would be tried after each call.
    this.#waits.set(best, { waitedMs, at: now, memoryMs });
    return best;
  }

  #waitedMsAt(server: string, now: Millis): Millis {
    const waits = this.#waits.get(server);
    return waits !== undefined && now < waits.at + waits.memoryMs ? waits.waitedMs : 0;
  }
}
