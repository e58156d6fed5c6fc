// Turns the events of a run into the data for a space-time diagram (Lamport 1978), and answers questions about it.
//
// Time runs to the right, and each process has a horizontal "lane". A run's events are departures and arrivals of
// messages, and "marks" for everything else. `layOut` derives these parts from them:
// - A `MessageLine` leads from the sender's lane to the receiver's.
// - A `Point` is a single event in a lane, such as a delivery or a crash.
// - `Life`, `Band` and `Held` are intervals in a lane: while the process runs, while it is in one view or term, and
//   while it holds a message back.
//
// A "view" is a group's numbered member list, whose first member leads. A process "delivers" a message when it passes
// it to the application, which can be later than its arrival, because it may have to wait for its turn in the order.
//
// The second half of the file serves the page's controls: it steps from event to event, picks the period to zoom in on,
// computes what caused an event (`Cone`), and decides when a lesson stops to ask its question.
//
// Lanes are identified by their index in `Diagram.lanes`, and times are in ms since the start of the run. Nothing here
// deals with pixels: viewport.ts converts times to positions, and page/lab/paint.ts draws.
import type { Millis } from '@grp/core';
import { defined } from '@grp/core/internal';
import { lanesOf } from '@grp/lab/internal';
import type { SpaceTimeEvent } from '@grp/lab/trace';

type Mark = SpaceTimeEvent & { readonly type: 'mark' };

/** A message on its way from one lane to another. */
export interface MessageLine {
  readonly from: number;
  readonly to: number;
  readonly sentAt: Millis;
  /** Undefined if the message was lost, or was still in flight when the run ended. */
  readonly receivedAt: Millis | undefined;
  readonly isLost: boolean;
  /** Whether this is a retransmission: the sender has sent the same message to this receiver before. */
  readonly isRepeat: boolean;
  /** The type of the message, such as `ack`. */
  readonly kind: string;
  readonly label: string;
}

/**
 * `receive` is the arrival of a message. The other kinds come from marks, except for `role`, which nothing produces.
 * `send` means that the application has sent a message, `view` begins a view or a Raft role, and `state` means that the
 * process has received or restored its state. `trouble` covers faults other than a crash or a suspicion, such as a
 * partition, and their repair.
 */
type PointKind = 'receive' | 'send' | 'deliver' | 'view' | 'state' | 'crash' | 'suspect' | 'trouble' | 'role';

/** Something that happens in one lane. */
export interface Point {
  readonly at: Millis;
  /** -1 if the event affects the whole system. */
  readonly lane: number;
  readonly kind: PointKind;
  readonly label: string;
  /** In the lessons on groups, the colour that the process shows after this event (see moment.ts). */
  readonly colour?: string;
  /** For a `receive` point, the kind of the message. */
  readonly message?: string;
}

/** The interval that a message spends in a process's hold-back queue, between its arrival and its delivery. */
interface Held {
  readonly lane: number;
  readonly from: number;
  /**
   * The time of the delivery. For a message that is never delivered, the time of the crash if any, or else Infinity.
   */
  readonly until: Millis;
  readonly label: string;
}

/** An interval in which a process is in one view of a group, or has one role in one Raft term. */
export interface Band {
  readonly lane: number;
  readonly from: number;
  readonly until: Millis;
  /** The number of the view or term. */
  readonly number: number;
  readonly word: 'view' | 'term';
  readonly leads: boolean;
  /** Empty for a term, and for a view of which only the number is known. */
  readonly members: readonly string[];
}

/** An interval in which a process runs. A restart begins a new life. */
interface Life {
  readonly lane: number;
  readonly from: number;
  readonly until: Millis;
  /** Whether the life ends with a crash rather than with the end of the run. */
  readonly isCrash: boolean;
}

/** Everything that is needed to draw a run. The parts are sorted by the time at which they start. */
export interface Diagram {
  /** The names of the processes. */
  readonly lanes: readonly string[];
  readonly endsAt: Millis;
  readonly messages: readonly MessageLine[];
  readonly points: readonly Point[];
  readonly held: readonly Held[];
  readonly bands: readonly Band[];
  readonly lives: readonly Life[];
  /** Every time at which something happens. The cursor steps from one of them to the next. */
  readonly instants: readonly number[];
  /** The kinds of messages, in order of first appearance. */
  readonly kinds: readonly string[];
  /**
   * The longest delay of any message. To find all messages that cross the visible period, start the search this long
   * before the period begins.
   */
  readonly longestMs: Millis;
}

/**
 * The kinds of messages for which an identical copy means a retransmission. Other kinds, such as heartbeats, look the
 * same each time they are sent.
 */
const retransmittedKinds: ReadonlySet<string> = new Set(['message', 'request', 'view', 'join', 'data', 'append']);

/** A message that was sent this close to the end of the run may still be in flight, so it is not shown as lost. */
const inFlightMs = 50;

/**
 * Builds the diagram of a run. The lanes in `given` come first, and the others follow in order of appearance. The
 * diagram ends at the last event or at `until`, whichever is later.
 */
export function layOut(events: readonly SpaceTimeEvent[], given: readonly string[] = [], until: Millis = 0): Diagram {
  const lanes = lanesOf(events, given);
  const indexes = new Map(lanes.map((lane, index) => [lane, index]));
  const laneOf = (name: string): number => indexes.get(name) ?? -1;
  const endsAt = events.reduce((end, { at }) => Math.max(end, at), until);
  const messages = messagesOf(events, laneOf, endsAt);
  const points = pointsOf(events, laneOf, messages);
  const lives = livesOf(events, laneOf, endsAt);
  return {
    lanes,
    endsAt,
    messages,
    points,
    held: heldOf(points, lives),
    bands: bandsOf(events, laneOf, endsAt),
    lives,
    instants: [...new Set(events.map(({ at }) => at))].filter((at) => at >= 0).toSorted((a, b) => a - b),
    kinds: [...new Set(messages.map(({ kind }) => kind))],
    longestMs: messages.reduce((most, { sentAt, receivedAt }) => Math.max(most, (receivedAt ?? sentAt) - sentAt), 0),
  };
}

/**
 * Returns the index of the first item whose time is `at` or later, or the length of the list if there is no such item.
 * The list must be sorted by time.
 */
export function firstFrom<Item>(items: readonly Item[], at: number, timeOf: (item: Item) => number): number {
  let [low, high] = [0, items.length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (timeOf(items[middle] as Item) < at) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** Pairs each departure with its arrival, and detects losses and retransmissions. */
function messagesOf(
  events: readonly SpaceTimeEvent[],
  laneOf: (name: string) => number,
  endsAt: number,
): readonly MessageLine[] {
  // A departure and its arrival have the same `serial`. This maps it to the time of the arrival.
  const arrivals = new Map<number, number>();
  for (const event of events) if (event.type === 'arrival') arrivals.set(event.serial, event.at);
  const alreadySent = new Set<string>();
  const lines: MessageLine[] = [];
  for (const event of events) {
    if (event.type !== 'departure') continue;
    const { lane, to, at: sentAt, serial, kind, label } = event;
    const receivedAt = arrivals.get(serial);
    const key = `${lane} ${to} ${kind} ${label}`;
    // A label without a number doesn't identify a message, so an equal label is not evidence of a retransmission.
    const isRepeat = retransmittedKinds.has(kind) && /\d/.test(label) && alreadySent.has(key);
    alreadySent.add(key);
    const isLost = receivedAt === undefined && sentAt < endsAt - inFlightMs;
    lines.push({ from: laneOf(lane), to: laneOf(to), sentAt, receivedAt, isLost, isRepeat, kind, label });
  }
  return lines.toSorted((a, b) => a.sentAt - b.sentAt);
}

/** Returns a point for each mark, and one for each arrival of a message other than an acknowledgement. */
function pointsOf(
  events: readonly SpaceTimeEvent[],
  laneOf: (name: string) => number,
  messages: readonly MessageLine[],
): readonly Point[] {
  const points: Point[] = [];
  for (const event of events) {
    if (event.type === 'mark') {
      const { at, lane, mark: kind, label } = event;
      const colour = event.worker?.colour;
      addPoint(points, { at, lane: lane === '' ? -1 : laneOf(lane), kind, label, ...defined({ colour }) });
    }
  }
  for (const { to, receivedAt, kind, label } of messages) {
    if (receivedAt !== undefined && kind !== 'ack') {
      points.push({ at: receivedAt, lane: to, kind: 'receive', label, message: kind });
    }
  }
  // If a message is received and delivered at the same instant, the receipt must come first.
  const tieRank = ({ kind }: Point): number => (kind === 'receive' ? 0 : 1);
  return points.toSorted((a, b) => a.at - b.at || tieRank(a) - tieRank(b));
}

/**
 * Appends a point. If several links of one process are cut at the same instant, their points are merged: `cut n1–n2`
 * and `cut n1–n3` become `cut n1–n2,n3`.
 */
function addPoint(points: Point[], point: Point): void {
  const last = points.at(-1);
  const [, start, peer] = /^(cut \w+–)(\w+)$/.exec(point.label) ?? [];
  if (start !== undefined && last?.at === point.at && last.label.startsWith(start)) {
    points[points.length - 1] = { ...last, label: `${last.label},${peer}` };
  } else {
    points.push(point);
  }
}

/** A life begins with a process's first event, or its first event after a crash, and lasts until the next crash. */
function livesOf(events: readonly SpaceTimeEvent[], laneOf: (name: string) => number, endsAt: number): readonly Life[] {
  const startOfLife = new Map<number, number>();
  const lives: Life[] = [];
  for (const event of events) {
    if (event.lane === '') continue; // A mark for the whole system has no lane.
    const lane = laneOf(event.lane);
    const from = startOfLife.get(lane) ?? Math.max(0, event.at);
    startOfLife.set(lane, from);
    if (event.type !== 'mark' || event.mark !== 'crash') continue;
    lives.push({ lane, from, until: event.at, isCrash: true });
    startOfLife.delete(lane);
  }
  for (const [lane, from] of startOfLife) lives.push({ lane, from, until: endsAt, isCrash: false });
  return lives.toSorted((a, b) => a.from - b.from);
}

/** Finds the messages that were held back, by matching receipts with deliveries that have the same lane and label. */
function heldOf(points: readonly Point[], lives: readonly Life[]): readonly Held[] {
  const waiting = new Map<string, Held>();
  const deliveredKeys = new Set<string>();
  const held: Held[] = [];
  const deliveredLabels = new Set(points.filter(({ kind }) => kind === 'deliver').map(({ label }) => label));
  for (const { at, lane, kind, label } of points) {
    const key = `${lane} ${label}`;
    // Ignore duplicates, and messages whose label no process ever delivers, such as requests and heartbeats.
    if (kind === 'receive' && deliveredLabels.has(label) && !deliveredKeys.has(key) && !waiting.has(key)) {
      waiting.set(key, { lane, from: at, until: Infinity, label });
    }
    if (kind !== 'deliver') continue;
    deliveredKeys.add(key);
    const receipt = waiting.get(key);
    waiting.delete(key);
    if (receipt !== undefined && at > receipt.from) held.push({ ...receipt, until: at });
  }

  // The remaining messages were never delivered in their lane.
  for (const one of waiting.values()) {
    const crashedLife = lives.find(({ lane, until, isCrash }) => isCrash && lane === one.lane && until >= one.from);
    held.push({ ...one, until: crashedLife?.until ?? Infinity });
  }
  return held.toSorted((a, b) => a.from - b.from);
}

/** A band begins with a `view` mark, and lasts until the next band of its lane, a crash, or the end of the run. */
function bandsOf(events: readonly SpaceTimeEvent[], laneOf: (name: string) => number, endsAt: number): readonly Band[] {
  const open = new Map<number, Omit<Band, 'until'>>();
  const bands: Band[] = [];
  const close = (lane: number, until: number): void => {
    const band = open.get(lane);
    if (band !== undefined && until > band.from) bands.push({ ...band, until });
  };
  for (const event of events) {
    if (event.type !== 'mark') continue;
    const lane = laneOf(event.lane);
    if (event.mark === 'crash') {
      close(lane, event.at);
      open.delete(lane);
    }
    if (event.mark !== 'view') continue;
    const band = bandBegunBy(event);
    if (band === undefined) continue;
    close(lane, event.at);
    open.set(lane, { lane, from: Math.max(0, event.at), ...band });
  }
  for (const lane of open.keys()) close(lane, endsAt);
  return bands.toSorted((a, b) => a.from - b.from);
}

/**
 * Returns the view or term that a `view` mark begins. If the mark carries no view, parses its label, which looks like
 * `leader t3` for Raft or like `view 2` for a group. Returns undefined for any other label.
 */
function bandBegunBy({ lane, label, view }: Mark): Pick<Band, 'number' | 'word' | 'leads' | 'members'> | undefined {
  if (view !== undefined) {
    return { number: view.id, word: 'view', leads: view.members[0] === lane, members: view.members };
  }
  const role = /^(\S+) t(\d+)$/.exec(label);
  if (role !== null) return { number: Number(role[2]), word: 'term', leads: role[1] === 'leader', members: [] };
  const plain = /^view (\d+)/.exec(label);
  return plain === null ? undefined : { number: Number(plain[1]), word: 'view', leads: false, members: [] };
}

/**
 * Returns the time of the next (1) or previous (-1) event. If there is none, returns the end or the start of the run.
 */
export function neighbour(
  { instants, endsAt }: Pick<Diagram, 'instants' | 'endsAt'>,
  at: number,
  direction: 1 | -1,
): number {
  // The margin of 0.001 ms skips an event at `at` itself.
  if (direction === 1) return instants[firstFrom(instants, at + 0.001, (one) => one)] ?? endsAt;
  return instants[firstFrom(instants, at - 0.001, (one) => one) - 1] ?? 0;
}

/**
 * Estimates when the interesting part of a run ends, so that the page can zoom in on it.
 *
 * That part includes the last significant point, such as a delivery or a new view. It also includes the last message
 * with new content, but only up to about twice the time of that point, because periodic messages can go on until the
 * end of the run.
 */
export function interestingUntil({ messages, points, endsAt }: Diagram): number {
  const lastPoint = points.findLast(({ kind }) => kind !== 'receive' && kind !== 'trouble')?.at ?? 0;
  const lastNewMessage =
    messages.findLast(({ isRepeat, kind }) => !isRepeat && kind !== 'ack' && kind !== 'control')?.sentAt ?? 0;
  // Show at least 50 ms, and add a margin of 5%.
  return Math.min(endsAt, Math.max(lastPoint, Math.min(lastNewMessage, lastPoint * 2 + 50), 50) * 1.05);
}

/**
 * The events that may have caused a given event, and those that it may have affected ("happened before", Lamport 1978).
 */
export interface Cone {
  /** For each lane, the last time that belongs to the causal past. A lane with no such time has no entry. */
  readonly past: ReadonlyMap<number, number>;
  /** For each lane, the first time that belongs to the causal future. A lane with no such time has no entry. */
  readonly future: ReadonlyMap<number, number>;
}

/** Computes the causal past and future of an instant in a lane, by following the messages that arrived. */
export function coneOf({ messages }: Pick<Diagram, 'messages'>, lane: number, at: number): Cone {
  const future = new Map([[lane, at]]);
  // One pass in order of departure is enough, because a message leaves only after the message that caused it has
  // arrived. The past is computed in the same way, but backwards in order of arrival.
  for (const { from, to, sentAt, receivedAt } of messages) {
    if (receivedAt !== undefined && sentAt >= (future.get(from) ?? Infinity)) {
      future.set(to, Math.min(future.get(to) ?? Infinity, receivedAt));
    }
  }
  const past = new Map([[lane, at]]);
  const arrived = messages.filter((line): line is Arrived => line.receivedAt !== undefined);
  for (const { from, to, sentAt, receivedAt } of arrived.toSorted((a, b) => b.receivedAt - a.receivedAt)) {
    if (receivedAt <= (past.get(to) ?? -Infinity)) past.set(from, Math.max(past.get(from) ?? -Infinity, sentAt));
  }
  return { past, future };
}

/** Whether a message arrives in the cone's past or is sent in its future. */
export function isInCone({ past, future }: Cone, { from, to, sentAt, receivedAt = Infinity }: MessageLine): boolean {
  return receivedAt <= (past.get(to) ?? -Infinity) || sentAt >= (future.get(from) ?? Infinity);
}

type Arrived = MessageLine & { readonly receivedAt: number };

/**
 * Chooses when a run stops to ask the lesson's question. This is normally the time of the first fault, clamped to
 * between a quarter and a half of the interesting part.
 *
 * The diagram gives the answer away from `revealedAt` on. If the normal time is too late for that, the run stops at the
 * last fault before `revealedAt` or at 60% of `revealedAt`, whichever is later.
 */
export function askAt(diagram: Diagram, revealedAt: number): number {
  const until = interestingUntil(diagram);
  const faults = diagram.points.filter(({ kind }) => kind === 'crash' || kind === 'suspect' || kind === 'trouble');
  const normalAt = Math.min(until / 2, Math.max(until / 4, faults[0]?.at ?? 0));
  if (normalAt < revealedAt) return normalAt;
  return Math.max(revealedAt * 0.6, faults.findLast(({ at }) => at < revealedAt)?.at ?? 0);
}

/** Returns the feedback for a reader who has chosen the option `guessed`, when `answer` is the correct option. */
export function sayTo(options: readonly string[], guessed: number, answer: number): string {
  return guessed === answer ? `Right: ${options[answer]}.` : `Not “${options[guessed]}”: ${options[answer]}.`;
}
