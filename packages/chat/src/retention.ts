import type { Room } from './model.ts';

/** The clocks of servers differ by less than this. With a larger difference, one of them is wrong. */
export const clockErrorMaxMs = 600_000;
/** Stands for all rooms and conversations where a retention names its room. */
export const allRooms = '';
/** The time of the retention runs at most this many times as fast as the monotonic clock of the leader. */
const catchUpFactor = 10;
/** Messages that one log entry forgets. It then takes about 50 ms. */
export const forgottenAtOnceMax = 50_000;
/** Beyond this number of floors, the two nearest become one. Their messages then stay a little longer. */
export const floorsMax = 64;

/** Messages from this log index on count as sent at this time at the earliest. */
interface Floor {
  readonly index: number;
  readonly atMs: number;
}

/** Moves a time towards the reading of a clock, but never back and never in a jump. */
export function followClock(timeMs: number, clockMs: number, elapsedMs: number): number {
  return Math.max(timeMs, Math.min(clockMs, timeMs + catchUpFactor * elapsedMs));
}

/** How long messages stay, as a part of the replicated state. */
export class Retention {
  readonly #ages = new Map<string, number>();
  readonly #floors: Floor[] = [];
  /**
   * The time by which messages age. It follows the time of the log but never jumps, so that a clock that is a year
   * ahead for a moment does not delete the messages of a year.
   */
  nowMs = 0;

  /** In ms, by the name of the room, or `allRooms`. */
  get ages(): ReadonlyMap<string, number> {
    return this.#ages;
  }

  /** In the order of the log. They keep a message from being old at once because its clock was behind. */
  get floors(): readonly Floor[] {
    return this.#floors;
  }

  noteMessage(index: number, atMs: number): void {
    if (atMs < this.nowMs && (this.#floors.at(-1)?.atMs ?? 0) < this.nowMs) this.addFloor({ index, atMs: this.nowMs });
  }

  /**
   * The time of the log changes. Without a retention, nothing says which of the two is right after a step back. So the
   * messages from then on count as sent when the time passes its highest value again.
   */
  noteTime(index: number, fromMs: number, toMs: number): void {
    if (this.#ages.size > 0) return;
    const last = this.#floors.at(-1);
    if (last !== undefined && fromMs <= last.atMs) {
      if (fromMs < last.atMs && toMs > last.atMs) this.#floors[this.#floors.length - 1] = { ...last, atMs: toMs };
    } else if (toMs < fromMs) this.addFloor({ index, atMs: Math.max(fromMs, this.nowMs) });
  }

  /** Sets the time at which a first retention begins. Without a retention, its time stands still. */
  begin(startMs: number): void {
    const nowMs = (this.nowMs = Math.max(this.nowMs, startMs));
    for (const [at, floor] of this.#floors.entries()) {
      if (floor.atMs > nowMs) this.#floors[at] = { ...floor, atMs: nowMs };
    }
  }

  addFloor(floor: Floor): void {
    const floors = this.#floors;
    if (floors.push(floor) <= floorsMax) return;
    const gaps = floors.slice(1).map(({ atMs }, at) => atMs - (floors[at] as Floor).atMs);
    const nearest = gaps.indexOf(Math.min(...gaps));
    const [earlier, later] = floors.slice(nearest) as [Floor, Floor];
    floors.splice(nearest, 2, { index: earlier.index, atMs: later.atMs });
  }

  /** @param ageMs 0: messages stay */
  set(room: string, ageMs: number): void {
    if (ageMs === 0) this.#ages.delete(room);
    else this.#ages.set(room, ageMs);
  }

  advance(logMs: number, elapsedMs: number): void {
    this.nowMs = followClock(this.nowMs, logMs, elapsedMs);
  }

  /**
   * Returns the rooms with messages to forget, each with the last sequence of these.
   * @param dropsDeleted whether deleted messages at the start of a room count as old
   */
  *due(rooms: Iterable<Room>, logMs: number, dropsDeleted: boolean): Generator<readonly [Room, number], void> {
    let left = forgottenAtOnceMax;
    for (const room of rooms) {
      const { name, messages } = room;
      const ageMs = Math.min(this.#ages.get(name) ?? Infinity, this.#ages.get(allRooms) ?? Infinity);
      if (ageMs === Infinity && !dropsDeleted) continue;
      const oldMs = Math.min(this.nowMs, logMs) - ageMs;
      let upTo = messages.forgotten;
      for (let sequence = upTo + 1; upTo - messages.forgotten < left; sequence++) {
        const message = messages.record(sequence);
        if (message === undefined) break;
        const sentMs = Math.max(message.atMs, this.#floors.findLast(({ index }) => index <= message.index)?.atMs ?? 0);
        if (sentMs < oldMs || (dropsDeleted && message.deleted && sequence === upTo + 1)) upTo = sequence;
        // A time in the future is wrong. Such a message goes with the next one that is old.
        else if (ageMs === Infinity || message.atMs <= Math.max(this.nowMs, logMs) + clockErrorMaxMs) break;
      }
      left -= upTo - messages.forgotten;
      if (upTo > messages.forgotten) yield [room, upTo];
      if (left <= 0) return;
    }
  }
}
