// Decides which messages have expired. An operator can set a "retention", a maximum age of messages, for one room or
// for all rooms. The leader regularly proposes an `upkeep` command (server/upkeep.ts), and when `ChatState` applies it,
// it removes ("forgets") the messages that `Retention.due` selects.
//
// Forgetting cannot be undone, so most of this file guards against wrong clocks. Messages are stamped with the "log
// time", which comes from the clocks of the servers that propose commands, and can be wrong in either direction:
//
// - A clock that jumps a year ahead would make a year's messages expire. Ages are therefore measured against a separate
//   "retention clock", which follows the log time, but at most ten times as fast as real time.
// - A clock that is a year behind would stamp new messages as a year old. A "floor" prevents their expiry: it records
//   that all messages from some log index on are treated as sent no earlier than a given time.
//
// All of this is replicated state, so it must depend only on log entries, and never on this server's clock.
import type { Room } from './model.ts';

/** The largest difference between two servers' clocks that is considered normal. Beyond it, one of them is wrong. */
export const clockErrorMaxMs = 600_000;
/** The room name of a retention that applies to all rooms and conversations. */
export const allRooms = '';
/** The retention clock runs at most this many times as fast as the leader's monotonic clock. */
const catchUpFactor = 10;
/** The most messages that one log entry may forget. Applying such an entry takes about 50 ms. */
export const forgottenAtOnceMax = 50_000;
/** The most floors that are kept. Beyond this number, `addFloor` merges two of them. */
export const floorsMax = 64;

/** Messages from the log index `index` on are treated as if they were sent no earlier than `atMs`. */
interface Floor {
  readonly index: number;
  readonly atMs: number;
}

/**
 * Returns `timeMs` advanced towards the clock reading `clockMs`. It never goes back, and advances by at most
 * `catchUpFactor` times `elapsedMs`, the real time since the previous call.
 */
export function followClock(timeMs: number, clockMs: number, elapsedMs: number): number {
  return Math.max(timeMs, Math.min(clockMs, timeMs + catchUpFactor * elapsedMs));
}

/** The part of the replicated state that decides how long messages are kept. */
export class Retention {
  readonly #ages = new Map<string, number>();
  readonly #floors: Floor[] = [];
  /** The reading of the retention clock, against which the age of messages is measured. */
  nowMs = 0;

  /** The maximum age of messages in milliseconds, by room name or `allRooms`. */
  get ages(): ReadonlyMap<string, number> {
    return this.#ages;
  }

  /** The floors in log order. They prevent the early expiry of messages that a lagging clock has stamped. */
  get floors(): readonly Floor[] {
    return this.#floors;
  }

  /** Call this for each new message. If its time is behind the retention clock, makes sure that a floor covers it. */
  noteMessage(index: number, atMs: number): void {
    if (atMs < this.nowMs && (this.#floors.at(-1)?.atMs ?? 0) < this.nowMs) this.addFloor({ index, atMs: this.nowMs });
  }

  /**
   * Call this when the entry at `index` changes the log time. It maintains the floors while no retention is set. The
   * retention clock is not kept up to date then, so `noteMessage` cannot rely on it to detect a clock that is behind.
   *
   * After a step back, it is unknown whether the old or the new time is right, so this assumes the later one. For
   * example, if the log time falls from 12:00 to 9:00, the following messages get a floor of 12:00. If it then jumps to
   * 12:30, they may have been sent as late as that, so the floor is raised to 12:30.
   */
  noteTime(index: number, fromMs: number, toMs: number): void {
    if (this.#ages.size > 0) return;
    const last = this.#floors.at(-1);
    if (last !== undefined && fromMs <= last.atMs) {
      if (fromMs < last.atMs && toMs > last.atMs) this.#floors[this.#floors.length - 1] = { ...last, atMs: toMs };
    } else if (toMs < fromMs) this.addFloor({ index, atMs: Math.max(fromMs, this.nowMs) });
  }

  /**
   * Starts the retention clock when a retention is set and there was none before. Floors that lie in the future are
   * lowered to the start time, because a clock that was ahead would otherwise keep their messages for too long.
   */
  begin(startMs: number): void {
    const nowMs = Math.max(this.nowMs, startMs);
    this.nowMs = nowMs;
    for (const [at, floor] of this.#floors.entries()) {
      if (floor.atMs > nowMs) this.#floors[at] = { ...floor, atMs: nowMs };
    }
  }

  /**
   * Appends a floor. If there are too many, merges the two neighbours that are closest in time. The merged floor has
   * the earlier index and the later time, so merging can only make messages stay longer.
   */
  addFloor(floor: Floor): void {
    const floors = this.#floors;
    if (floors.push(floor) <= floorsMax) return;
    const gaps = floors.slice(1).map(({ atMs }, at) => atMs - (floors[at] as Floor).atMs);
    const nearest = gaps.indexOf(Math.min(...gaps));
    const [earlier, later] = floors.slice(nearest) as [Floor, Floor];
    floors.splice(nearest, 2, { index: earlier.index, atMs: later.atMs });
  }

  /** Sets the retention of a room, or of `allRooms`. An `ageMs` of 0 removes it. */
  set(room: string, ageMs: number): void {
    if (ageMs === 0) this.#ages.delete(room);
    else this.#ages.set(room, ageMs);
  }

  /** Moves the retention clock towards the log time `logMs`, given that `elapsedMs` of real time have passed. */
  advance(logMs: number, elapsedMs: number): void {
    this.nowMs = followClock(this.nowMs, logMs, elapsedMs);
  }

  /**
   * Yields each room that has messages to forget, with the sequence of the last such message. A room can only forget
   * its oldest messages, without gaps. The total is limited to `forgottenAtOnceMax` messages.
   * @param dropsDeleted whether to also forget deleted messages that are not yet expired, if no kept message precedes
   * them
   */
  *due(rooms: Iterable<Room>, logMs: number, dropsDeleted: boolean): Generator<readonly [Room, number], void> {
    let left = forgottenAtOnceMax;
    for (const room of rooms) {
      const { name, messages } = room;
      const ageMs = Math.min(this.#ages.get(name) ?? Infinity, this.#ages.get(allRooms) ?? Infinity);
      if (ageMs === Infinity && !dropsDeleted) continue;
      const cutoffMs = Math.min(this.nowMs, logMs) - ageMs;
      let upTo = messages.forgotten;
      // `count` is the number of messages up to `upTo`, and `read` the number up to `sequence`.
      let count = 0;
      for (let sequence = messages.next(upTo), read = 1; count < left; sequence = messages.next(sequence), read++) {
        const message = messages.record(sequence);
        if (message === undefined) break;
        const sentMs = Math.max(message.atMs, this.#floors.findLast(({ index }) => index <= message.index)?.atMs ?? 0);
        if (sentMs < cutoffMs || (dropsDeleted && message.deleted && read === count + 1)) {
          [upTo, count] = [sequence, read];
          continue;
        }
        // Stop at the first message that must be kept, unless it is dated in the future. Such a date is wrong, and
        // would block the expiry of all later messages. That message is forgotten together with the next expired one.
        if (ageMs === Infinity || message.atMs <= Math.max(this.nowMs, logMs) + clockErrorMaxMs) break;
      }
      left -= count;
      if (count > 0) yield [room, upTo];
      if (left <= 0) return;
    }
  }
}
