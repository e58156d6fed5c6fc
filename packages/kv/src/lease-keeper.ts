// Expires leases that are not renewed in time. Each `KvService` runs one `LeaseKeeper`.
//
// The replicated state contains no times. Instead, every server keeps a deadline for each lease on its monotonic clock,
// and resets it when it applies a grant or a renewal. The leader checks the deadlines on each tick, and proposes an
// expiry for each overdue lease. If a renewal reaches the log before that expiry, the renewal wins. So a lease can end
// too early only if a server's clock runs too fast, and never because the wall clock jumps.
//
// A client should not lose its lease because the servers were unable to accept its renewals. So there are three
// exceptions:
// - When a new leader is elected, every lease gets its full time to live (TTL) again.
// - After a "stall", a pause of this process of more than `stallMs`, expiries are held back for `graceMs`.
// - After a "freeze", a pause of more than `frozenMs`, the deadlines are also extended.
import { Deadlines, type Cancel, type Clock, type Millis } from '@grp/core';
import type { KvMachine } from './kv-machine.ts';

interface LeaseKeeperOptions {
  readonly machine: KvMachine;
  readonly clock: Clock;
  readonly leading: () => boolean;
  /** Returns the term of the current leader, or undefined if there is no leader. */
  readonly leaderTerm: () => number | undefined;
  /** Proposes to end a lease, provided that its renewal count is still `renewals`. The keeper retries on failure. */
  readonly expire: (id: bigint, renewals: number) => Promise<unknown>;
}

const tickMs: Millis = 100;
/** How long the leader holds back expiries after a stall, so that pending renewals can reach it first. */
const graceMs: Millis = 1_000;
/** If two ticks are further apart than this, the process was paused. */
const stallMs: Millis = 500;
/** During a pause longer than this, clients may have given up on this server, as they would without a leader. */
const frozenMs: Millis = 2_000;
/** If a lease still exists this long after its expiry was proposed, the expiry is proposed again. */
const retryMs: Millis = 1_000;
/** The maximum number of expiries per tick. If more are due, the next tick runs as soon as these are committed. */
const expiriesMax = 256;

/** Tracks the deadline of every lease, and proposes expiries while this server is the leader. */
export class LeaseKeeper {
  readonly #options: LeaseKeeperOptions;
  readonly #deadlines = new Deadlines<bigint>();
  /** Leases that got their full TTL again after a freeze, and have not been renewed since. */
  readonly #extended = new Set<bigint>();
  readonly #cancels: readonly Cancel[];
  /** The times of the last `graceMs / tickMs` ticks, oldest first. */
  readonly #ticks: Millis[] = [];
  #cancelTick: Cancel | undefined;
  #tickedAt: Millis;
  #term: number | undefined;
  /** The end of the grace period that follows a stall. */
  #stalledUntil: Millis = -Infinity;
  #isStopped = false;

  constructor(options: LeaseKeeperOptions) {
    const { machine, clock } = options;
    this.#options = options;
    this.#tickedAt = clock.now();
    this.#cancels = [
      machine.onApplied(({ lease }) => lease !== undefined && this.#resetDeadline(lease)),
      machine.onRestored(() => this.#resetAllDeadlines()),
    ];
    this.#resetAllDeadlines();
  }

  /** Returns the remaining time of a lease by this server's clock, or undefined if the lease does not exist. */
  remainingMs(id: bigint): Millis | undefined {
    const at = this.#deadlines.get(id);
    return at === undefined ? undefined : Math.max(0, at - this.#options.clock.now());
  }

  stop(): void {
    this.#isStopped = true;
    this.#cancelTick?.();
    for (const cancel of this.#cancels) cancel();
  }

  #resetAllDeadlines(): void {
    const { leases } = this.#options.machine.state;
    // Discard all existing deadlines.
    for (let id = this.#deadlines.takeDue(Infinity); id !== undefined; id = this.#deadlines.takeDue(Infinity));
    this.#extended.clear();
    for (const { id } of leases.all()) this.#resetDeadline(id);
  }

  /**
   * Extends all deadlines after a freeze. The first freeze since a lease was renewed gives it its full TTL again. Each
   * further freeze only adds its own duration. Otherwise, on a server that freezes repeatedly, the lease of a crashed
   * client would never expire.
   */
  #extendAfterFreeze(now: Millis, frozenForMs: Millis): void {
    for (const { id, ttl } of this.#options.machine.state.leases.all()) {
      const fullTtlAt = now + ttl * 1_000;
      const postponedAt = (this.#deadlines.get(id) ?? fullTtlAt) + frozenForMs;
      this.#deadlines.set(id, this.#extended.has(id) ? Math.min(postponedAt, fullTtlAt) : fullTtlAt);
      this.#extended.add(id);
    }
  }

  /** Gives a lease its full TTL from now, or forgets its deadline if the lease has ended. */
  #resetDeadline(id: bigint): void {
    const { machine, clock } = this.#options;
    const lease = machine.state.leases.get(id);
    this.#extended.delete(id);
    if (lease === undefined) this.#deadlines.delete(id);
    else this.#deadlines.set(id, clock.now() + lease.ttl * 1_000);
    if (this.#cancelTick === undefined && this.#deadlines.size > 0) this.#scheduleTick(clock.now());
  }

  #scheduleTick(now: Millis): void {
    this.#tickedAt = now;
    if (this.#isStopped || this.#deadlines.size === 0) this.#cancelTick = undefined;
    else this.#cancelTick = this.#options.clock.wakeAt(now + tickMs, () => this.#tick());
  }

  #tick(): void {
    const { clock, leading, leaderTerm, machine, expire } = this.#options;
    const now = clock.now();
    if (now - this.#tickedAt > stallMs) this.#stalledUntil = now + graceMs;
    if (now - this.#tickedAt > frozenMs) this.#extendAfterFreeze(now, now - this.#tickedAt);
    const term = leaderTerm();
    if (term !== undefined && term !== this.#term) {
      this.#term = term;
      this.#resetAllDeadlines();
    }

    // A leader that stalls every second would never leave its grace period. So even during that period, it expires the
    // leases that were already overdue ten ticks ago. A normal grace period also lasts ten ticks, so their clients have
    // had as many chances to renew them.
    const oldestTickAt = this.#ticks.push(now) > graceMs / tickMs ? this.#ticks.shift() : undefined;
    const dueAt = now >= this.#stalledUntil ? now : oldestTickAt;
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
    this.#scheduleTick(now);

    // If more leases may be overdue, continue as soon as these expiries are committed, unless another tick has run by
    // then.
    const isBehind = expiries.length === expiriesMax && now >= this.#stalledUntil;
    Promise.all(expiries)
      .then(() => isBehind && this.#tickedAt === now && this.#tickSoon())
      .catch(() => {}); // A failed expiry is proposed again after `retryMs`.
  }

  /** Runs the next tick without the usual delay. It still uses a timer, so that requests are served in between. */
  #tickSoon(): void {
    if (this.#isStopped || this.#cancelTick === undefined) return;
    const { clock } = this.#options;
    this.#cancelTick();
    this.#cancelTick = clock.wakeAt(clock.now(), () => this.#tick());
  }
}
