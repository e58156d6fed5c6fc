// Computes the "cluster time" by which `JobsMachine` (machine.ts) schedules. It is the median of all hosts' wall
// clocks, so that one wrong clock among three or more cannot start a run too early. Each host publishes its clock in
// the store under its "session", which is the id of its lease.
import type { Millis } from '@grp/core';

/** We assume that a clock that shows an earlier time has not been set since its host booted. */
// oxlint-disable-next-line no-restricted-globals -- reads no clock
export const clockMinMs = Date.UTC(2026, 0);

/** How old we expect a clock reading in the store to be, at most. Each host publishes a reading every 10 s. */
const storedClockAgeMaxMs = 30_000;

/** If a wall clock shifts by more than this relative to the monotonic clock, all jobs are checked again. */
const jumpMs = 1_000;

/** A reading of this host's clocks. `now` is the monotonic clock, and `wall` is the wall clock. */
export interface HostTime {
  readonly now: Millis;
  readonly wall: Millis;
}

/** Tracks the wall clocks of the other hosts. */
export class ClusterClock {
  /** For each other host's session, that host's wall clock minus this host's monotonic clock. */
  #others: Map<string, Millis> | undefined;
  /**
   * The offsets of the cluster time and of this host's wall clock from the monotonic clock, as of the last jump.
   * They start as NaN, so the first reading is treated as a jump. `isSet` says whether the cluster time had reached
   * `clockMinMs`.
   */
  #offsets = { cluster: NaN, own: NaN, isSet: false };

  get isLoaded(): boolean {
    return this.#others !== undefined;
  }

  /** Replaces all readings with those that were read from the store. */
  load(others: readonly (readonly [session: string, wall: Millis])[], { now, wall }: HostTime): void {
    // A stored reading is some seconds old. If its age could explain why it is behind our clock, assume that the two
    // clocks agree.
    const isLikeOwn = (other: Millis): boolean => other <= wall && wall - other < storedClockAgeMaxMs;
    this.#others = new Map(others.map(([session, other]) => [session, (isLikeOwn(other) ? wall : other) - now]));
  }

  /** Takes a reading that another host has just published. */
  update(session: string, wall: Millis, { now }: HostTime): void {
    this.#others?.set(session, wall - now);
  }

  remove(session: string): void {
    this.#others?.delete(session);
  }

  /**
   * Returns the cluster time. With an even number of clocks, the later of the middle two wins, because a host without a
   * clock battery boots in 1970.
   */
  median({ now, wall }: HostTime): Millis {
    const others = Array.from(this.#others?.values() ?? [], (ahead) => now + ahead);
    const all = [wall, ...others].toSorted((a, b) => a - b);
    return all[Math.floor(all.length / 2)] as Millis;
  }

  /** Whether the cluster time or this host's wall clock has jumped since this method last returned true. */
  takeJump(clusterTime: Millis, time: HostTime): boolean {
    const offsets = { cluster: clusterTime - time.now, own: time.wall - time.now, isSet: clusterTime >= clockMinMs };
    const isSame = (clock: 'cluster' | 'own'): boolean => Math.abs(offsets[clock] - this.#offsets[clock]) <= jumpMs;
    if (isSame('cluster') && isSame('own') && offsets.isSet === this.#offsets.isSet) return false;
    this.#offsets = offsets;
    return true;
  }
}
