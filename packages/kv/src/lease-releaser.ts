// A put with a time to live creates a lease for its key. When the key is replaced or deleted, nobody needs that lease,
// but it would count in `leasesMax` until its time is over. So the leader releases it when leases become scarce.
import type { Cancel, Clock, Millis } from '@grp/core';
import type { ReplicatedLog } from './backend.ts';
import { encodeRelease, growthLevel } from './codec.ts';
import type { AppliedCommand, KvMachine } from './kv-machine.ts';
import { isAbandoned, isKeyLease } from './leases.ts';

/** Pause after an attempt that has changed nothing, as on a follower. */
const checkIntervalMs: Millis = 1_000;
/** Pause after the format level could not rise. Each attempt asks all servers. */
const refusedMs: Millis = 5_000;
/** Leases are scarce when half of them are in use, and the abandoned ones are this share of those that are left. */
const scarceShare = 0.1;
/** If the format level must rise for a release, they are scarce only when no more than this share of them is left. */
const lastShare = 0.1;
/** Leases in one log entry. */
const releasedMax = 10_000;

/**
 * Releases abandoned leases, but only while leases are scarce, and only the older half: the release needs a format level
 * that rules out a downgrade, and a program may still revoke a lease or give it another key. Every server keeps the list,
 * because it may become the leader.
 */
export class LeaseReleaser {
  readonly #machine: KvMachine;
  readonly #log: ReplicatedLog;
  readonly #clock: Clock;
  /** Existing leases that have lost their key, oldest first. */
  readonly #abandoned = new Set<bigint>();
  readonly #cancels: readonly Cancel[];
  #cancelRun: Cancel | undefined;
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
    this.#cancelRun?.();
    for (const cancel of this.#cancels) cancel();
  }

  get #isScarce(): boolean {
    const { leases, config } = this.#machine.state;
    const left = config.leasesMax - leases.size;
    if (left > leases.size || this.#abandoned.size < Math.max(1, scarceShare * left)) return false;
    return left <= lastShare * config.leasesMax || (this.#log.levels?.risen() ?? 1) >= growthLevel;
  }

  #note({ changes, lease }: AppliedCommand): void {
    const { leases } = this.#machine.state;
    if (lease !== undefined && !isAbandoned(leases.get(lease))) this.#abandoned.delete(lease);
    if (leases.size === 0) return;

    for (const change of changes) {
      const former = change.previous?.lease ?? 0n;
      if (isKeyLease(change.lease)) this.#abandoned.delete(change.lease);
      if (isKeyLease(former) && isAbandoned(leases.get(former))) this.#abandoned.add(former);
    }
    this.#plan();
  }

  /** A snapshot does not tell whether the key of a lease is still to come. If so, its put gets another lease. */
  #noteAll(): void {
    this.#abandoned.clear();
    for (const lease of this.#machine.state.leases.all()) if (isAbandoned(lease)) this.#abandoned.add(lease.id);
    this.#plan();
  }

  #plan(): void {
    if (this.#state !== 'idle' || this.#cancelRun !== undefined || !this.#isScarce) return;
    this.#cancelRun = this.#clock.wakeAt(Math.max(this.#pausedUntil, this.#clock.now()), () => void this.#run());
  }

  async #run(): Promise<void> {
    this.#cancelRun = undefined;
    this.#state = 'releasing';
    const pauseMs = await this.#release().catch(() => checkIntervalMs);
    if (this.#state !== 'releasing') return;

    this.#state = 'idle';
    this.#pausedUntil = this.#clock.now() + pauseMs;
    this.#plan();
  }

  /** Returns the pause before the next attempt. */
  async #release(): Promise<Millis> {
    const log = this.#log;
    if (!log.leading || log.levels === undefined || !this.#isScarce) return checkIntervalMs;
    if (!(await log.levels.obtain(growthLevel))) return refusedMs;

    const ids = [...this.#abandoned].slice(0, Math.min(releasedMax, Math.ceil(this.#abandoned.size / 2)));
    if (ids.length > 0) await log.propose(encodeRelease(ids), {});

    // The response of a log may come before this server has applied the command.
    return ids.some((id) => this.#abandoned.has(id)) ? checkIntervalMs : 0;
  }
}
