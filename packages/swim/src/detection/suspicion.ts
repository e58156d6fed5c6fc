// Calculates how long a suspect has to refute a suspicion before it is declared down. The time starts long, and shrinks
// as other members confirm the suspicion (Lifeguard §IV-B). claims.ts creates the suspicions and acts on their
// deadlines.
import type { Millis } from '@grp/core';
import { suspicionMs } from '../protocol/rules.ts';

/**
 * The result of this node's own probe of the suspect: `none` if no probe has failed yet, `silent` if it got no
 * response, and `refused` if the host refused the TCP connection.
 */
type Evidence = 'none' | 'silent' | 'refused';

/** Two or more members of a small cluster that are suspects or have just been declared down. See outage.ts. */
export interface Outage {
  /** At least half of the members are silent. Too few may be left to confirm, or this node may be cut off itself. */
  readonly isWide: boolean;
  /** The time by which the silent members should be declared down. */
  readonly endsAt: Millis;
}

interface SuspicionBounds {
  /** The time to refute once the suspicion is fully confirmed. */
  readonly minMs: number;
  /** Replaces `minMs` if the suspect's host has refused a TCP connection. */
  readonly refusedMinMs: number;
  /** The time to refute without any confirmation, as a multiple of `minMs`. */
  readonly maxFactor: number;
  /** The number of confirmations that make the suspicion fully confirmed. */
  readonly needed: number;
}

/** One suspicion of one member: who reported it, and until when the suspect can refute. */
export class Suspicion {
  /** The suspect's incarnation. A higher one refutes the suspicion. */
  readonly incarnation: number;
  /** Whether there was an outage, or a wide one, at any time when claims.ts calculated the deadline. */
  wasInOutage = false;
  wasInWideOutage = false;
  /** The member that raised the suspicion, and those that have confirmed it. */
  readonly #accusers: Set<string>;
  readonly #bounds: SuspicionBounds;
  #startedAt: Millis;
  #evidence: Evidence = 'none';

  constructor(
    first: { readonly incarnation: number; readonly from: string },
    startedAt: Millis,
    bounds: SuspicionBounds,
  ) {
    this.incarnation = first.incarnation;
    this.#accusers = new Set([first.from]);
    this.#startedAt = startedAt;
    this.#bounds = bounds;
  }

  get startedAt(): Millis {
    return this.#startedAt;
  }

  accusers(): Iterable<string> {
    return this.#accusers;
  }

  /** Whether this report would change nothing, because its accuser is known or no more confirmations are needed. */
  knows(incarnation: number, accuser: string): boolean {
    return incarnation === this.incarnation && !this.#needs(accuser);
  }

  /** Adds a confirmation. Returns true if it was new and needed, in which case the caller should gossip it. */
  confirm(accuser: string): boolean {
    if (!this.#needs(accuser)) return false;
    this.#accusers.add(accuser);
    return true;
  }

  /** Records how this node's own probe of the suspect has failed. */
  witness(evidence: 'silent' | 'refused'): void {
    this.#evidence = evidence;
  }

  /** Extends the deadline by the time for which this node was paused and could not have heard a refutation. */
  postpone(lostMs: number): void {
    this.#startedAt += lostMs;
  }

  /**
   * Returns the time at which the suspect is declared down. `healthFactor` is at least 1, and extends the wait if this
   * node's own health is poor.
   */
  deadline(healthFactor: number, outage?: Outage): Millis {
    const { minMs, refusedMinMs, maxFactor, needed } = this.#bounds;
    const shortest = this.#evidence === 'refused' ? refusedMinMs : minMs;
    const confirmations = this.#accusers.size - 1;
    const waitMs = suspicionMs({ minMs: shortest, maxMs: minMs * maxFactor, confirmations, needed });
    const usual = this.#startedAt + healthFactor * waitMs;
    // An outage changes the deadline only if the suspicion is fully confirmed, or if the outage is wide, so that
    // confirmations may never come.
    if (outage === undefined || (!outage.isWide && confirmations < needed)) return usual;
    // Members that fall silent together are often only paused, so they get at least three times `minMs` (or the
    // maximum, if that is less), unless their host refuses connections. The end of the outage cuts this wait short, but
    // not to less than half of `minMs`.
    const extended =
      this.#evidence === 'refused' ? usual : Math.max(usual, this.#startedAt + Math.min(3, maxFactor) * minMs);
    return Math.min(extended, Math.max(outage.endsAt, this.#startedAt + minMs / 2));
  }

  #needs(accuser: string): boolean {
    return this.#accusers.size <= this.#bounds.needed && !this.#accusers.has(accuser);
  }
}
