import { Deadlines, type Cancel, type Clock, type Millis } from '@grp/core';
import type { KvMachine } from './kv-machine.ts';

interface LeaseKeeperOptions {
  readonly machine: KvMachine;
  readonly clock: Clock;
  readonly leading: () => boolean;
  /** The term of the present leader, if there is one. */
  readonly leaderTerm: () => number | undefined;
  /** Proposes to end a lease with this number of renewals. If this fails, it is tried again. */
  readonly expire: (id: bigint, renewals: number) => Promise<unknown>;
}

const tickMs: Millis = 100;
/** A leader that was paused waits this long before it ends leases, so that clients can reach it first. */
const graceMs: Millis = 1_000;
const stallMs: Millis = 500;
/** After a longer pause, clients may have given up renewing at this server, as if there had been no leader. */
const frozenMs: Millis = 2_000;
const retryMs: Millis = 1_000;
/** Leases that are ended in one tick. If there are more, the next tick comes as soon as the log has taken these. */
const expiriesMax = 256;

/**
 * Ends leases that are not renewed. Each server measures the time since the last renewal with its monotonic clock, but
 * only the leader ends leases. A renewal before the expiry in the log has priority. So a lease can end too early only
 * if a server's clock runs too fast, never because the wall clock jumps. Without a leader, clients cannot renew their
 * leases. So each lease gets its whole time again when there is a new leader, or when the leader was frozen.
 */
export class LeaseKeeper {
  readonly #options: LeaseKeeperOptions;
  readonly #deadlines = new Deadlines<bigint>();
  /** Leases that got their whole time again after a freeze, and were not renewed since. */
  readonly #spared = new Set<bigint>();
  readonly #cancels: readonly Cancel[];
  /** The times of the last ticks, oldest first: as many as `graceMs` has without a pause. */
  readonly #ticks: Millis[] = [];
  #cancelTick: Cancel | undefined;
  #tickedAt: Millis;
  #term: number | undefined;
  #stalledUntil: Millis = -Infinity;
  #isStopped = false;

  constructor(options: LeaseKeeperOptions) {
    const { machine, clock } = options;
    this.#options = options;
    this.#tickedAt = clock.now();
    this.#cancels = [
      machine.onApplied(({ lease }) => lease !== undefined && this.#note(lease)),
      machine.onRestored(() => this.#noteAll()),
    ];
    this.#noteAll();
  }

  /** The remaining time of a lease on this server; undefined: there is no such lease. */
  remainingMs(id: bigint): Millis | undefined {
    const at = this.#deadlines.get(id);
    return at === undefined ? undefined : Math.max(0, at - this.#options.clock.now());
  }

  stop(): void {
    this.#isStopped = true;
    this.#cancelTick?.();
    for (const cancel of this.#cancels) cancel();
  }

  #noteAll(): void {
    const { leases } = this.#options.machine.state;
    for (let id = this.#deadlines.takeDue(Infinity); id !== undefined; id = this.#deadlines.takeDue(Infinity));
    this.#spared.clear();
    for (const { id } of leases.all()) this.#note(id);
  }

  /**
   * After the first freeze, a lease has its whole time again. Further ones only do not count, so that the lease of a
   * crashed process also ends at a server that is frozen again and again.
   */
  #spareAll(now: Millis, forMs: Millis): void {
    for (const { id, ttl } of this.#options.machine.state.leases.all()) {
      const whole = now + ttl * 1_000;
      const later = (this.#deadlines.get(id) ?? whole) + forMs;
      this.#deadlines.set(id, this.#spared.has(id) ? Math.min(later, whole) : whole);
      this.#spared.add(id);
    }
  }

  #note(id: bigint): void {
    const { machine, clock } = this.#options;
    const lease = machine.state.leases.get(id);
    this.#spared.delete(id);
    if (lease === undefined) this.#deadlines.delete(id);
    else this.#deadlines.set(id, clock.now() + lease.ttl * 1_000);
    if (this.#cancelTick === undefined && this.#deadlines.size > 0) this.#arm(clock.now());
  }

  #arm(now: Millis): void {
    this.#tickedAt = now;
    if (this.#isStopped || this.#deadlines.size === 0) this.#cancelTick = undefined;
    else this.#cancelTick = this.#options.clock.wakeAt(now + tickMs, () => this.#tick());
  }

  #tick(): void {
    const { clock, leading, leaderTerm, machine, expire } = this.#options;
    const now = clock.now();
    if (now - this.#tickedAt > stallMs) this.#stalledUntil = now + graceMs;
    if (now - this.#tickedAt > frozenMs) this.#spareAll(now, now - this.#tickedAt);
    const term = leaderTerm();
    if (term !== undefined && term !== this.#term) {
      this.#term = term;
      this.#noteAll();
    }

    // A leader that is paused every second never leaves its grace. So it ends the leases that were already due ten ticks
    // ago, because their clients have had as many turns to reach it.
    const earlier = this.#ticks.push(now) > graceMs / tickMs ? this.#ticks.shift() : undefined;
    const dueAt = now >= this.#stalledUntil ? now : earlier;
    const expiries: Promise<unknown>[] = [];
    if (leading() && dueAt !== undefined) {
      for (let count = 0; count < expiriesMax; count++) {
        const id = this.#deadlines.takeDue(dueAt);
        if (id === undefined) break;
        const lease = machine.state.leases.get(id);
        if (lease === undefined) continue;
        this.#deadlines.set(id, now + retryMs);
        expiries.push(expire(id, lease.renewals));
      }
    }
    this.#arm(now);

    const isBehind = expiries.length === expiriesMax && now >= this.#stalledUntil;
    Promise.all(expiries)
      .then(() => isBehind && this.#tickedAt === now && this.#hurry())
      .catch(() => {}); // tried again
  }

  /** Through a timer, so that requests have their turn in between. */
  #hurry(): void {
    if (this.#isStopped || this.#cancelTick === undefined) return;
    const { clock } = this.#options;
    this.#cancelTick();
    this.#cancelTick = clock.wakeAt(clock.now(), () => this.#tick());
  }
}
