// Derives the lab's "wall of colours" from a run. Each member of a group runs a "worker", whose colour changes with
// every message that it delivers. Such a message is called a "change". Workers that have delivered the same changes in
// the same order show the same colour, so a violation of the order is visible as a difference.
//
// The wall is computed from the run's events. A message has a `departure` and an `arrival` with the same `serial`, and
// everything else is a `mark`, such as a delivery or a crash. An event's `lane` is the name of its process, or empty if
// it affects the whole system. A change is identified by its `label`.
import type { SpaceTimeEvent } from '@grp/lab/trace';
import { firstFrom } from './diagram.ts';

/** The state of one worker at an instant. */
export interface WorkerAt {
  readonly node: string;
  readonly colour: string;
  /** The number of changes that have led to this colour. */
  readonly count: number;
  /** The number of the worker's view, which is the group's member list. The first member of that list leads. */
  readonly view: number | undefined;
  readonly leads: boolean;
  /** A worker is `outside` until it installs its first view. */
  readonly state: 'running' | 'paused' | 'crashed' | 'outside';
  /** Whether the group has moved on to a view without this worker, and the worker has not joined again. */
  readonly isExcluded: boolean;
  /** The number of changes that the worker has received but not yet delivered. */
  readonly waiting: number;
}

/** The wall at an instant. A worker is called "living" if it is running or paused, and not excluded. */
interface Moment {
  readonly workers: readonly WorkerAt[];
  /** Whether each pair of living workers had the same colour after the last change that both have delivered. */
  readonly isEqual: boolean;
  /** How many changes the slowest living worker is behind the fastest. */
  readonly behind: number;
  /** Whether no worker's count changes in the rest of the run, so that a worker that is behind stays behind. */
  readonly isFinal: boolean;
}

/** Maps the name of each worker to all the states that it went through, in order of time. */
export type Timeline = ReadonlyMap<string, readonly { readonly at: number; readonly worker: WorkerAt }[]>;

/** Replays the events of a run once, so that `momentAt` can quickly look up any instant. */
export function timelineOf(events: readonly SpaceTimeEvent[], lanes: readonly string[]): Timeline {
  const tracks = new Map(lanes.map((node) => [node, new Track(node)]));
  // An arrival has no label, so this maps a message's serial to the label of its departure. Messages that no process
  // delivers are left out, because they are not changes.
  const labels = new Map<number, string>();
  const delivered = new Set<string>();
  for (const event of events) if (event.type === 'mark' && event.mark === 'deliver') delivered.add(event.label);
  for (const event of events) {
    if (event.type === 'departure') {
      if (delivered.has(event.label)) labels.set(event.serial, event.label);
    } else if (event.type === 'arrival') {
      const label = labels.get(event.serial);
      if (label !== undefined) tracks.get(event.lane)?.receive(label, event.at);
    } else if (event.lane === '') {
      // Pauses are recorded as system-wide marks, with labels such as `pause n3`.
      const [verb = '', node = ''] = event.label.split(' ');
      if (verb === 'pause') tracks.get(node)?.change(event.at, { state: 'paused' });
      if (verb === 'resume') tracks.get(node)?.change(event.at, { state: 'running' });
    } else {
      applyMark(tracks.get(event.lane), event);
    }
  }
  return new Map([...tracks].map(([node, { steps }]) => [node, steps]));
}

/** Returns the state of all workers at a time, including the effects of events at exactly that time. */
export function momentAt(timeline: Timeline, at: number): Moment {
  // Find each worker's last state at or before `at`. The margin of 1e-6 ms includes a state at exactly that time.
  const positions = [...timeline.values()].map((steps) => ({
    steps,
    index: Math.max(0, firstFrom(steps, at + 1e-6, (step) => step.at) - 1),
  }));
  const workers = positions.flatMap(({ steps, index }) => steps[index]?.worker ?? []);
  const living = positions.filter(({ steps, index }) => isLiving(steps[index]?.worker));
  const counts = living.map(({ steps, index }) => steps[index]?.worker.count ?? 0);
  return {
    workers,
    isEqual: living.every((one, index) => living.slice(index + 1).every((other) => agree(one, other))),
    behind: living.length === 0 ? 0 : Math.max(...counts) - Math.min(...counts),
    isFinal: positions.every(({ steps, index }) => steps[index]?.worker.count === steps.at(-1)?.worker.count),
  };
}

/** All the states of one worker, and the index of the state that is current. */
interface TrackPosition {
  readonly steps: readonly { readonly at: number; readonly worker: WorkerAt }[];
  readonly index: number;
}

/** Whether two workers had the same colour after the last change that both have delivered. */
function agree(one: TrackPosition, other: TrackPosition): boolean {
  const count = Math.min(one.steps[one.index]?.worker.count ?? 0, other.steps[other.index]?.worker.count ?? 0);
  const [first, second] = [colourAfter(one, count), colourAfter(other, count)];
  return first === undefined || second === undefined || first === second;
}

/**
 * Returns the colour that a worker had after `count` changes. Returns undefined if the worker skipped that count,
 * because it received the group's state when it joined.
 */
function colourAfter({ steps, index }: TrackPosition, count: number): string | undefined {
  let earlier = index;
  while (earlier > 0 && (steps[earlier]?.worker.count ?? 0) > count) earlier--;
  const worker = steps[earlier]?.worker;
  return worker?.count === count ? worker.colour : undefined;
}

function isLiving(worker: WorkerAt | undefined): boolean {
  return (worker?.state === 'running' || worker?.state === 'paused') && !worker.isExcluded;
}

/**
 * Applies a crash, a delivery, a new view or an exclusion to a worker. Any other mark that has a colour and a count
 * (`worker`) means that the member has received the group's state.
 */
function applyMark(track: Track | undefined, event: SpaceTimeEvent & { readonly type: 'mark' }): void {
  if (track === undefined) return;
  const { at, view, worker, label } = event;
  if (event.mark === 'crash') track.change(at, { state: 'crashed', leads: false, isExcluded: false });
  else if (event.mark === 'deliver') track.deliver(label, at, worker);
  else if (isExclusion(event)) track.change(at, { isExcluded: true, leads: false });
  else if (view !== undefined) {
    track.change(at, { view: view.id, leads: view.members[0] === event.lane, state: 'running', isExcluded: false });
  } else if (worker !== undefined) track.change(at, worker);
}

/** Whether a mark says that the group has excluded its process. The process's next `view` mark ends the exclusion. */
export function isExclusion({ mark, view }: SpaceTimeEvent & { readonly type: 'mark' }): boolean {
  return mark === 'trouble' && view !== undefined;
}

/** Collects the states of one worker while `timelineOf` replays the events. */
class Track {
  readonly steps: { at: number; worker: WorkerAt }[];
  /** The labels of the changes that have arrived but have not been delivered. */
  readonly #waiting = new Set<string>();
  readonly #delivered = new Set<string>();

  constructor(node: string) {
    const worker = { node, colour: '#000000', count: 0, view: undefined, leads: false, waiting: 0 };
    this.steps = [{ at: -Infinity, worker: { ...worker, state: 'outside', isExcluded: false } }];
  }

  receive(label: string, at: number): void {
    if (this.#delivered.has(label) || this.#waiting.has(label)) return;
    this.#waiting.add(label);
    this.change(at, { waiting: this.#waiting.size });
  }

  deliver(label: string, at: number, worker: Partial<WorkerAt> = {}): void {
    this.#delivered.add(label);
    this.#waiting.delete(label);
    this.change(at, { ...worker, waiting: this.#waiting.size });
  }

  /** Appends a state that differs from the previous one in the given fields. */
  change(at: number, change: Partial<WorkerAt>): void {
    const { worker } = this.steps.at(-1) as { worker: WorkerAt };
    this.steps.push({ at, worker: { ...worker, ...change } });
  }
}
