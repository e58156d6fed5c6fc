// Derives the data for three of the lab's panels from a run:
//
// - The "wall of colours" (`timelineOf`, `momentAt`). Each member of a group runs a "worker", whose colour changes with
//   every message that it delivers. Such a message is called a "change". Workers that have delivered the same changes
//   in the same order show the same colour, so a violation of the order is visible as a difference.
// - The orders of delivery (`ordersOf`). This table lists what each process delivered, and finds the first
//   disagreement. A "place" is a position in the order of delivery, starting at 1.
// - The rules of Raft (`rulesOf`). It compares successive states of each server, and explains each difference with the
//   rule behind it. Section numbers refer to the Raft paper (Ongaro, Ousterhout 2014).
//
// The first two are computed from the run's events. A message has a `departure` and an `arrival` with the same
// `serial`, and everything else is a `mark`, such as a delivery or a crash. An event's `lane` is the name of its
// process, or empty if it affects the whole system. A change is identified by its `label`.
import type { ServerState } from '@grp/lab/internal';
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
  /** The number of changes that the worker has received but not yet delivered. */
  readonly waiting: number;
}

/** The wall at an instant. A worker is called "living" if it is running or paused. */
interface Moment {
  readonly workers: readonly WorkerAt[];
  /** Whether each pair of living workers had the same colour after the last change that both have delivered. */
  readonly isEqual: boolean;
  /** How many changes the slowest living worker is behind the fastest. */
  readonly behind: number;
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
  return worker?.state === 'running' || worker?.state === 'paused';
}

/**
 * Applies a crash, a delivery or a new view to a worker. Any other mark that has a colour and a count (`worker`) means
 * that the member has received the group's state.
 */
function applyMark(track: Track | undefined, event: SpaceTimeEvent & { readonly type: 'mark' }): void {
  if (track === undefined) return;
  const { at, view, worker, label } = event;
  if (event.mark === 'crash') track.change(at, { state: 'crashed', leads: false });
  else if (event.mark === 'deliver') track.deliver(label, at, worker);
  else if (view !== undefined) {
    track.change(at, { view: view.id, leads: view.members[0] === event.lane, state: 'running' });
  } else if (worker !== undefined) track.change(at, worker);
}

/** Collects the states of one worker while `timelineOf` replays the events. */
class Track {
  readonly steps: { at: number; worker: WorkerAt }[];
  /** The labels of the changes that have arrived but have not been delivered. */
  readonly #waiting = new Set<string>();
  readonly #delivered = new Set<string>();

  constructor(node: string) {
    const worker = { node, colour: '#000000', count: 0, view: undefined, leads: false, waiting: 0 };
    this.steps = [{ at: -Infinity, worker: { ...worker, state: 'outside' } }];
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

/** The deliveries of one process, in order. */
interface Row {
  readonly node: string;
  /** How many changes were already in the state that the process received on joining. `deliveries` has the rest. */
  base: number;
  isCrashed: boolean;
  readonly deliveries: { readonly label: string; readonly at: number }[];
}

export interface Orders {
  readonly rows: readonly Readonly<Row>[];
  /** The number of places in the longest row. */
  readonly length: number;
  /** The first place at which two processes that have not crashed delivered different messages. */
  readonly divergesAt: number | undefined;
  /**
   * A message that a crashed process delivered at a place where the survivors delivered a different one. It is set only
   * if the survivors agree with each other.
   */
  readonly lastWords: { readonly node: string; readonly place: number; readonly label: string } | undefined;
}

/** Lists the deliveries of each process over the whole run, and compares them. */
export function ordersOf(events: readonly SpaceTimeEvent[], lanes: readonly string[]): Orders {
  const rows = new Map<string, Row>();
  for (const node of lanes) rows.set(node, { node, base: 0, isCrashed: false, deliveries: [] });
  for (const event of events) {
    if (event.type !== 'mark') continue;
    const row = rows.get(event.lane);
    if (row === undefined) continue;
    if (event.mark === 'crash') row.isCrashed = true;
    else if (event.mark === 'deliver') row.deliveries.push({ label: event.label, at: event.at });
    else if (event.mark === 'state') {
      // The process has received or restored a state, which replaces whatever it had delivered before.
      row.base = event.worker?.count ?? 0;
      row.isCrashed = false; // A Raft server also reports a `state` mark when it restarts.
      row.deliveries.length = 0;
    }
  }
  const list = [...rows.values()];
  const length = Math.max(0, ...list.map(({ base, deliveries }) => base + deliveries.length));
  const divergesAt = firstDifference(list, length);
  return { rows: list, length, divergesAt, lastWords: divergesAt === undefined ? findLastWords(list) : undefined };
}

/** Returns the surviving processes that have delivered less than another survivor by the end of the run. */
export function behindOf({ rows }: Orders): readonly string[] {
  const living = rows.filter(({ isCrashed }) => !isCrashed);
  const lengthOf = ({ base, deliveries }: Readonly<Row>): number => base + deliveries.length;
  const longest = Math.max(0, ...living.map(lengthOf));
  return living.filter((row) => lengthOf(row) < longest).map(({ node }) => node);
}

/** Returns the delivery at a place. Undefined if the row ends earlier, or if the place is within the row's `base`. */
export function atPlace(
  row: Readonly<Row>,
  place: number,
): { readonly label: string; readonly at: number } | undefined {
  return place <= row.base ? undefined : row.deliveries[place - row.base - 1];
}

function firstDifference(rows: readonly Row[], length: number): number | undefined {
  const living = rows.filter(({ isCrashed, deliveries, base }) => !isCrashed && (deliveries.length > 0 || base > 0));
  for (let place = 1; place <= length; place++) {
    const labels = living.map((row) => (place <= row.base ? undefined : atPlace(row, place)?.label));
    const distinct = new Set(labels.filter((label) => label !== undefined));
    if (distinct.size > 1) return place;
  }
  return undefined;
}

function findLastWords(rows: readonly Row[]): Orders['lastWords'] {
  const living = rows.filter(({ isCrashed }) => !isCrashed);
  for (const row of rows.filter(({ isCrashed }) => isCrashed)) {
    for (const [index, { label }] of row.deliveries.entries()) {
      const place = row.base + index + 1;
      const others = living.flatMap((one) => atPlace(one, place)?.label ?? []);
      if (others.length > 0 && !others.includes(label)) return { node: row.node, place, label };
    }
  }
  return undefined;
}

/** Something that a server did, described together with the rule of Raft that made it do so. */
interface AppliedRule {
  readonly at: number;
  readonly node: string;
  readonly words: string;
}

/** Explains each change of a server's state, in order of time. */
export function rulesOf(states: readonly ServerState[]): readonly AppliedRule[] {
  const last = new Map<string, ServerState>();
  return states.flatMap((state) => {
    const { at, node } = state;
    const before = last.get(node);
    last.set(node, state);
    return before === undefined ? [] : explain(before, state).map((words) => ({ at, node, words }));
  });
}

/** Returns one sentence for each rule that a server has applied between two of its states. */
function explain(before: ServerState, now: ServerState): readonly string[] {
  const { node, term } = now;
  if (now.role === 'stopped') return [`${node} stops. Its term, its vote and its log stay on its disk.`];
  if (before.role === 'stopped') return [`${node} starts again as a follower, with what is on its disk (§5.2).`];
  const rules: string[] = [];
  // A candidate whose term has risen has begun another election, although its role is the same.
  if (now.role !== before.role || (now.role === 'candidate' && term > before.term)) rules.push(roleRule(before, now));
  if (now.vote !== before.vote && now.vote !== undefined && now.vote !== node) {
    rules.push(
      `${node} votes for ${now.vote}: it has not voted in term ${term} yet, and the log of ${now.vote} is at least as up-to-date as its own (§5.4.1).`,
    );
  }
  return [...rules, ...logRules(before, now)];
}

function roleRule(before: ServerState, { node, role, term }: ServerState): string {
  switch (role) {
    case 'leader':
      return `${node} has the votes of a majority and leads in term ${term} (§5.2).`;
    case 'candidate':
      return `${node} has heard no leader within its election timeout. It begins term ${term}, votes for itself and asks the others for their votes (§5.2).`;
    case 'pre-candidate':
      return `${node} has heard no leader within its election timeout. It first asks whether it could win an election (pre-vote, §9.6 of Ongaro's dissertation).`;
    default:
      return term > before.term
        ? `${node} learns of term ${term} and becomes a follower (§5.1).`
        : `${node} becomes a follower: ${before.role === 'leader' ? 'it no longer hears a majority' : 'another server leads this term (§5.2)'}.`;
  }
}

/** Explains the entries that a server has removed, appended and committed between two states. */
function logRules(before: ServerState, now: ServerState): readonly string[] {
  const { node, log, commit } = now;
  const rules: string[] = [];
  const isKept = ({ index, term }: ServerState['log'][number]): boolean =>
    log.some((entry) => entry.index === index && entry.term === term);
  // Entries before this index were compacted into a snapshot, so don't report them as removed.
  const first = log[0]?.index ?? commit + 1;
  const removed = before.log.filter((entry) => entry.index >= first && !isKept(entry));
  if (removed.length > 0) {
    rules.push(`${node} removes ${entries(removed)}, because its log must become equal to the leader's (§5.3).`);
  }
  const lastKept = before.log.findLast(isKept)?.index ?? 0;
  const added = log.filter(({ index }) => index > lastKept);
  if (added.length > 0) {
    rules.push(
      now.role === 'leader'
        ? `${node} appends ${entries(added)} to its log and sends it to the others (§5.3).`
        : `${node} appends ${entries(added)}: the entry before is the same as in the leader's log (§5.3).`,
    );
  }
  if (commit > before.commit) rules.push(commitRule(now));
  return rules;
}

function commitRule({ node, role, term, log, commit }: ServerState): string {
  if (role !== 'leader') return `${node} learns from the leader that entry ${commit} is committed (§5.3).`;
  // A leader that commits an entry of an earlier term by counting replicas breaks Raft. The lab allows it on purpose.
  const isOld = log.some((entry) => entry.index === commit && entry.term < term);
  return isOld
    ? `${node} commits entry ${commit} of an earlier term, because a majority has it. The paper forbids this (§5.4.2).`
    : `${node} commits entry ${commit}: it is of this term and on the disks of a majority (§5.4.2).`;
}

function entries(list: ServerState['log']): string {
  return list.map(({ index, text }) => `entry ${index} (${text})`).join(', ');
}
