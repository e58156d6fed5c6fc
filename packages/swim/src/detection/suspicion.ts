import type { Millis } from '@grp/core';
import { suspicionMs } from '../protocol/rules.ts';

/** The result of this node's own probe of a suspect. `refused`: the host has refused the TCP connection. */
type Evidence = 'none' | 'silent' | 'refused';

/** Two or more members of a small cluster that are suspects, or have just been declared down. */
export interface Outage {
  /** At least half of the members are silent. Too few may be left to confirm, or this node is cut off itself. */
  readonly isWide: boolean;
  /** If they have failed at the same time, they must be declared down by then. */
  readonly endsAt: Millis;
}

interface SuspicionBounds {
  readonly minMs: number;
  readonly refusedMinMs: number;
  readonly maxFactor: number;
  readonly needed: number;
}

/** One suspicion of one member: who reported it, and until when the suspect can refute. */
export class Suspicion {
  /** The suspect's incarnation. A higher one refutes the suspicion. */
  readonly incarnation: number;
  wasInOutage = false;
  wasInWideOutage = false;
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

  /** Whether this report changes nothing, because it is known or no more confirmations are needed. */
  knows(incarnation: number, accuser: string): boolean {
    return incarnation === this.incarnation && !this.#needs(accuser);
  }

  /** Adds a confirmation. True: it is new and needed, so pass it on. */
  confirm(accuser: string): boolean {
    if (!this.#needs(accuser)) return false;
    this.#accusers.add(accuser);
    return true;
  }

  witness(evidence: 'silent' | 'refused'): void {
    this.#evidence = evidence;
  }

  /** Gives the suspect additional time for a pause of this node. */
  postpone(lostMs: number): void {
    this.#startedAt += lostMs;
  }

  /**
   * `healthFactor` ≥ 1 extends the time if this node's own health is bad. In an outage, silent members get three
   * times the shortest time, because they are often only paused. But no wait lasts beyond the end of the outage.
   */
  deadline(healthFactor: number, outage?: Outage): Millis {
    const { minMs, refusedMinMs, maxFactor, needed } = this.#bounds;
    const shortest = this.#evidence === 'refused' ? refusedMinMs : minMs;
    const confirmations = this.#accusers.size - 1;
    const waitMs = suspicionMs({ minMs: shortest, maxMs: minMs * maxFactor, confirmations, needed });
    const usual = this.#startedAt + healthFactor * waitMs;
    if (outage === undefined || (!outage.isWide && confirmations < needed)) return usual;
    const usualDeadline =
      this.#evidence === 'refused' ? usual : Math.max(usual, this.#startedAt + Math.min(3, maxFactor) * minMs);
    return Math.min(usualDeadline, Math.max(outage.endsAt, this.#startedAt + minMs / 2));
  }

  #needs(accuser: string): boolean {
    return this.#accusers.size <= this.#bounds.needed && !this.#accusers.has(accuser);
  }
}
