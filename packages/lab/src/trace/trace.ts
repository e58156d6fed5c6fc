// Defines `LabTrace`, the common form of simulated and recorded runs. A "lane" is a process, which a diagram draws as
// one column.
//
// The file also has `inOrder`, which sorts events so that no message arrives before it was sent. Sorting by time is not
// enough for that, because the recordings of real nodes come from clocks that don't quite agree.
import type { Operation } from '@grp/sim';
import type { SpaceTimeEvent } from '../spacetime/events.ts';

/** The events of a run, simulated or recorded. All diagrams and exports are made from it. */
export interface LabTrace {
  readonly title: string;
  readonly origin: 'simulation' | 'recording';
  /** The processes, in the order in which they are drawn. */
  readonly lanes: readonly string[];
  /** The events, sorted by their time in ms since the start of the trace. An arrival never precedes its departure. */
  readonly events: readonly SpaceTimeEvent[];
  /** The operations of the clients, if the run had clients. */
  readonly operations: readonly Operation[];
  /** How many events were left out because of a limit. */
  readonly omittedCount: number;
}

/**
 * Returns the names of the processes that appear in the events. The result starts with `first`, and the other names
 * follow in order of appearance.
 */
export function lanesOf(events: readonly SpaceTimeEvent[], first: readonly string[] = []): readonly string[] {
  const lanes = new Set(first);
  for (const event of events) {
    if (event.lane !== '') lanes.add(event.lane);
    if (event.type === 'departure') lanes.add(event.to);
  }
  return [...lanes];
}

/**
 * Sorts events by time, while respecting "happened before" (Lamport 1978). An arrival that is timed before its
 * departure is delayed, along with any later events of its process that it would overtake.
 *
 * If no such order exists, some arrival must have been matched with the wrong departure. The earliest arrival that
 * cannot be placed is then detached from its departure.
 */
export function inOrder(events: readonly SpaceTimeEvent[]): readonly SpaceTimeEvent[] {
  const order = new CausalOrder(events);
  for (const event of events.toSorted((a, b) => a.at - b.at)) order.take(event);
  return order.finish();
}

/**
 * Takes events in order of time, and emits each one after its causes. Each lane has a queue, `waiting`. A lane is
 * blocked while the head of its queue is an arrival whose departure has not been emitted.
 */
class CausalOrder {
  readonly #out: SpaceTimeEvent[] = [];
  readonly #lanes = new Map<string, { lastAt: number; readonly waiting: SpaceTimeEvent[] }>();
  /** The final time of each departure, by serial. The value is undefined until the departure has been emitted. */
  readonly #departedAt = new Map<number, number | undefined>();
  /** The blocked lanes, by the serial of the departure that they are waiting for. */
  readonly #lanesAfter = new Map<number, string[]>();

  constructor(events: readonly SpaceTimeEvent[]) {
    for (const event of events) if (event.type === 'departure') this.#departedAt.set(event.serial, undefined);
  }

  take(event: SpaceTimeEvent): void {
    const { waiting } = this.#laneOf(event.lane);
    waiting.push(event);
    // If the queue already had events, the lane is blocked, and it advances when the departure is emitted.
    if (waiting.length === 1) this.#advance([event.lane]);
  }

  /** Returns all events in order. If any lanes are still blocked, some of them wait for each other in a cycle. */
  finish(): readonly SpaceTimeEvent[] {
    for (let stuck = this.#stuck(); stuck !== undefined; stuck = this.#stuck()) {
      const [arrival] = stuck.waiting;
      if (arrival?.type !== 'arrival') break;
      // Break the cycle by giving the arrival a negative serial, which no departure has.
      stuck.waiting[0] = { ...arrival, serial: -1 - arrival.serial };
      this.#advance([arrival.lane]);
    }
    return this.#out.toSorted((a, b) => a.at - b.at);
  }

  #laneOf(lane: string) {
    const known = this.#lanes.get(lane) ?? { lastAt: 0, waiting: [] };
    this.#lanes.set(lane, known);
    return known;
  }

  /**
   * Emits the queued events of these lanes until each is empty or blocked, and does the same for lanes they unblock.
   */
  #advance(lanes: string[]): void {
    for (let name = lanes.pop(); name !== undefined; name = lanes.pop()) {
      const lane = this.#laneOf(name);
      let count = 0;
      for (const event of lane.waiting) {
        const freed = this.#emit(event, lane);
        if (freed === undefined) break;
        count++;
        lanes.push(...freed);
      }
      lane.waiting.splice(0, count);
    }
  }

  /** Emits an event, and returns the lanes that this unblocks. Returns undefined if the event itself has to wait. */
  #emit(event: SpaceTimeEvent, lane: { lastAt: number }): readonly string[] | undefined {
    let at = Math.max(event.at, lane.lastAt);
    if (event.type === 'arrival' && this.#departedAt.has(event.serial)) {
      const departedAt = this.#departedAt.get(event.serial);
      if (departedAt === undefined) {
        const others = this.#lanesAfter.get(event.serial) ?? [];
        this.#lanesAfter.set(event.serial, [...others, event.lane]);
        return undefined;
      }
      at = Math.max(at, departedAt);
    }
    lane.lastAt = at;
    this.#out.push(at === event.at ? event : { ...event, at });
    if (event.type !== 'departure') return [];
    this.#departedAt.set(event.serial, at);
    const freed = this.#lanesAfter.get(event.serial) ?? [];
    this.#lanesAfter.delete(event.serial);
    return freed;
  }

  /** Returns the blocked lane with the earliest waiting event, if any lane is blocked. */
  #stuck() {
    return [...this.#lanes.values()]
      .filter(({ waiting }) => waiting.length > 0)
      .toSorted((a, b) => (a.waiting[0]?.at ?? 0) - (b.waiting[0]?.at ?? 0))[0];
  }
}
