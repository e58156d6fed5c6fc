// A put with a time to live creates a lease for its key. When the key is replaced or deleted, nobody needs that lease,
// but it would count in `leasesMax` until its time is over. So the leader releases it.
import type { Cancel, Clock, Millis } from '@grp/core';
import type { ReplicatedLog } from './backend.ts';
import { encodeRelease, growthLevel } from './codec.ts';
import type { AppliedCommand, KvMachine } from './kv-machine.ts';
import { isAbandoned, isKeyLease } from './leases.ts';

/** A lease stays this long after its key, because a program may revoke it itself. */
const lookMs: Millis = 1_000;
/** Pause after the format level could not rise. Each attempt asks all servers. */
const refusedMs: Millis = 5_000;
/** Leases are scarce when the abandoned ones are this share of the number that can still be granted. */
const scarceShare = 0.1;
/** Leases in one log entry. */
const releasedMax = 10_000;

/**
 * Releases abandoned leases. That needs a format level which rules out a downgrade, so the level is raised only when
 * leases become scarce. Every server keeps the list, because it may become the leader.
 */
export class LeaseReleaser {
  readonly #machine: KvMachine;
  readonly #log: ReplicatedLog;
  readonly #clock: Clock;
  /** Existing leases, with the time at which they lost their key, oldest first. */
  readonly #abandoned = new Map<bigint, Millis>();
  readonly #cancels: readonly Cancel[];
  #look: { readonly at: Millis; readonly cancel: Cancel } | undefined;
  #pausedUntil: Millis = -Infinity;
  #state: 'idle' | 'releasing' | 'stopped' = 'idle';

  constructor({ machine, log, clock }: { machine: KvMachine; log: ReplicatedLog; clock: Clock }) {
    this.#machine = machine;
    this.#log = log;
    this.#clock = clock;
    this.#cancels = [machine.onApplied((applied) => this.#note(applied)), machine.onRestored(() => this.#noteAll())];
    this.#noteAll();
  }

  stop(): void {
    this.#state = 'stopped';
    this.#look?.cancel();
    for (const cancel of this.#cancels) cancel();
  }

  get #isScarce(): boolean {
    const { leases, config } = this.#machine.state;
    return this.#abandoned.size >= scarceShare * (config.leasesMax - leases.size);
  }

  #note({ changes, lease }: AppliedCommand): void {
    const { leases } = this.#machine.state;
    if (lease !== undefined && !isAbandoned(leases.get(lease))) this.#abandoned.delete(lease);
    if (leases.size === 0) return;

    for (const change of changes) {
      const former = change.previous?.lease ?? 0n;
      if (isKeyLease(change.lease)) this.#abandoned.delete(change.lease);
      if (isKeyLease(former) && isAbandoned(leases.get(former))) this.#abandoned.set(former, this.#clock.now());
    }
    this.#plan();
  }

  /** A snapshot does not tell whether the key of a lease is still to come. If so, its put gets another lease. */
  #noteAll(): void {
    this.#abandoned.clear();
    for (const lease of this.#machine.state.leases.all())
      if (isAbandoned(lease)) this.#abandoned.set(lease.id, this.#clock.now());
    this.#plan();
  }

  #plan(): void {
    if (this.#abandoned.size === 0 || this.#state !== 'idle') return;
    const now = this.#clock.now();
    const at = Math.max(this.#pausedUntil, this.#isScarce ? now : now + lookMs);
    if (this.#look !== undefined && this.#look.at <= at) return;

    this.#look?.cancel();
    this.#look = { at, cancel: this.#clock.wakeAt(at, () => void this.#run()) };
  }

  async #run(): Promise<void> {
    this.#look = undefined;
    this.#state = 'releasing';
    const pauseMs = await this.#release().catch(() => lookMs);
    if (this.#state !== 'releasing') return;

    this.#state = 'idle';
    this.#pausedUntil = this.#clock.now() + pauseMs;
    this.#plan();
  }

  /** Returns the pause before the next attempt. */
  async #release(): Promise<Millis> {
    const log = this.#log;
    const isScarce = this.#isScarce;
    if (!log.leading || log.levels === undefined) return lookMs;
    if (!isScarce && log.levels.risen() < growthLevel) return 0;
    if (!(await log.levels.obtain(growthLevel))) return refusedMs;

    const dueAt = isScarce ? Infinity : this.#clock.now() - lookMs;
    const ids: bigint[] = [];
    for (const [id, since] of this.#abandoned) if (since > dueAt || ids.push(id) === releasedMax) break;
    if (ids.length > 0) await log.propose(encodeRelease(ids), {});

    // The response of a log may come before this server has applied the command.
    return ids.some((id) => this.#abandoned.has(id)) ? lookMs : 0;
  }
}
