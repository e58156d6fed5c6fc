// Removes abandoned leases before they exhaust `leasesMax`. Each `KvService` runs one `LeaseReleaser`.
//
// A put with a time to live creates a lease just for its key. When the key is overwritten or deleted, that lease is
// "abandoned": it has no keys, but would count against `leasesMax` until it expires. Every server keeps a list of these
// leases, because any of them may become the leader. The leader "releases" them by proposing a `lease_release` command.
//
// It does so only when leases are scarce, because a program may still want to revoke such a lease or attach another key
// to it. For the same reason, each command takes only the older half of the list.
import type { Cancel, Clock, Millis } from '@grp/core';
import type { ReplicatedLog } from './backend.ts';
import { encodeRelease } from './codec.ts';
import type { AppliedCommand, KvMachine } from './kv-machine.ts';
import { isAbandoned, isKeyLease } from './leases.ts';

/** The pause after an attempt that released nothing, for example because this server is a follower. */
const checkIntervalMs: Millis = 1_000;
/** A release is worthwhile only if the abandoned leases amount to at least this fraction of the free slots. */
const scarceShare = 0.1;
/** The maximum number of leases in one `lease_release` command. */
const releasedMax = 10_000;

/** Tracks abandoned leases, and releases them while this server is the leader and leases are scarce. */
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
    this.#cancels = [
      machine.onApplied((applied) => this.#updateAbandoned(applied)),
      machine.onRestored(() => this.#rebuildAbandoned()),
    ];
    this.#rebuildAbandoned();
  }

  stop(): void {
    this.#state = 'stopped';
    this.#cancelRun?.();
    for (const cancel of this.#cancels) cancel();
  }

  /**
   * Whether a release is due. At least half of `leasesMax` must be in use, and there must be enough abandoned leases
   * (see `scarceShare`).
   */
  get #isScarce(): boolean {
    const { leases, config } = this.#machine.state;
    const left = config.leasesMax - leases.size;
    return left <= leases.size && this.#abandoned.size >= Math.max(1, scarceShare * left);
  }

  #updateAbandoned({ changes, lease }: AppliedCommand): void {
    const { leases } = this.#machine.state;
    if (lease !== undefined && !isAbandoned(leases.get(lease))) this.#abandoned.delete(lease);
    if (leases.size === 0) return;

    for (const change of changes) {
      const former = change.previous?.lease ?? 0n;
      if (isKeyLease(change.lease)) this.#abandoned.delete(change.lease);
      if (isKeyLease(former) && isAbandoned(leases.get(former))) this.#abandoned.add(former);
    }
    this.#scheduleIfScarce();
  }

  /**
   * Rebuilds the list from the state. This cannot tell an abandoned lease from a new lease whose put is still in
   * flight. If such a lease is released, the put fails and the client retries it with a new lease.
   */
  #rebuildAbandoned(): void {
    this.#abandoned.clear();
    for (const lease of this.#machine.state.leases.all()) if (isAbandoned(lease)) this.#abandoned.add(lease.id);
    this.#scheduleIfScarce();
  }

  #scheduleIfScarce(): void {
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
    this.#scheduleIfScarce();
  }

  /** Releases the older half of the abandoned leases if that is due. Returns the pause before the next attempt. */
  async #release(): Promise<Millis> {
    const log = this.#log;
    if (!log.leading || !this.#isScarce) return checkIntervalMs;

    const ids = [...this.#abandoned].slice(0, Math.min(releasedMax, Math.ceil(this.#abandoned.size / 2)));
    if (ids.length > 0) await log.propose(encodeRelease(ids), {});

    // `propose` may resolve before this server has applied the command. Pause in that case, to avoid proposing the same
    // leases again.
    return ids.some((id) => this.#abandoned.has(id)) ? checkIntervalMs : 0;
  }
}
