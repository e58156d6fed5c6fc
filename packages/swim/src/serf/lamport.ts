// Lamport clocks, which order Serf's intents, user events and queries, and a sliding window over a clock's recent
// times, which is used to detect duplicate events and queries.
import { recentTimesCount } from './limits.ts';

/**
 * The highest Lamport time that this node accepts. Serf counts up to 2⁶⁴, but here even a forged time must stay well
 * within JavaScript's safe integers. A clock that reaches this value stops there.
 */
const lamportTimeMax = 2 ** 52;

/** A Lamport clock (Lamport 1978). `time` is the time that the next message will carry. As in Serf, it starts at 1. */
export class LamportClock {
  time = 1;

  /** Returns the time for a new message, and advances the clock. */
  take(): number {
    const time = this.time;
    this.witness(time);
    return time;
  }

  /** Advances the clock past the time of a message that was seen, so that later messages are ordered after it. */
  witness(time: number): void {
    if (time >= this.time) this.time = Math.min(time + 1, lamportTimeMax);
  }
}

/** Whether a time from a peer is valid, and so may be passed to `witness`. */
export function isLamportTime(time: number): boolean {
  return Number.isSafeInteger(time) && time >= 0 && time <= lamportTimeMax;
}

interface Slot<Seen> {
  readonly time: number;
  readonly seen: Seen;
}

/**
 * A ring buffer of what was seen at each of a clock's last 512 times. A time that has left this window is "over".
 * Callers must reject messages with such a time, because they can no longer tell whether these are duplicates.
 */
export class RecentTimes<Seen> {
  readonly #clock: LamportClock;
  readonly #slots: (Slot<Seen> | undefined)[] = [];
  /** Times before this are over, even if they are still within the window. */
  #minTime = 0;

  constructor(clock: LamportClock) {
    this.#clock = clock;
  }

  /** Declares all times before `time` over, and forgets what was seen at them. */
  closeBefore(time: number): void {
    this.#minTime = Math.max(this.#minTime, time);
    for (const [index, slot] of this.#slots.entries()) {
      if (slot !== undefined && slot.time < this.#minTime) this.#slots[index] = undefined;
    }
  }

  isOver(time: number): boolean {
    return time < Math.max(this.#minTime, this.#clock.time - recentTimesCount);
  }

  get(time: number): Seen | undefined {
    const slot = this.#slots[time % recentTimesCount];
    return slot?.time === time ? slot.seen : undefined;
  }

  /**
   * Stores what was seen at `time`, and returns the entry that this evicts, if any. The clock must have witnessed
   * `time`, and `time` must not be over.
   */
  set(time: number, seen: Seen): Seen | undefined {
    const index = time % recentTimesCount;
    const gone = this.#slots[index]?.seen;
    this.#slots[index] = { time, seen };
    return gone;
  }

  /** Returns the entries whose times are not over, oldest first. */
  entries(): Slot<Seen>[] {
    const open = this.#slots.filter((slot) => slot !== undefined && !this.isOver(slot.time)) as Slot<Seen>[];
    return open.toSorted((a, b) => a.time - b.time);
  }
}
