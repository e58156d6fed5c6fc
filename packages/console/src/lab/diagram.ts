import { defined, type Millis } from '@grp/core';
import { lanesOf, type SpaceTimeEvent } from '@grp/lab/trace';

type Mark = SpaceTimeEvent & { readonly type: 'mark' };

/** A message on its way from one lane to another. */
export interface MessageLine {
  readonly from: number;
  readonly to: number;
  /** Virtual time, as all times of a diagram. */
  readonly sentAt: Millis;
  /** Undefined: it was lost, or had not arrived at the end of the run. */
  readonly receivedAt: Millis | undefined;
  readonly isLost: boolean;
  /** The same was sent to the same process before. */
  readonly isRepeat: boolean;
  readonly kind: string;
  readonly label: string;
}

type PointKind = 'receive' | 'send' | 'deliver' | 'view' | 'state' | 'crash' | 'suspect' | 'trouble' | 'role';

/** Something that happens in one lane. */
export interface Point {
  readonly at: Millis;
  /** −1: in the whole system. */
  readonly lane: number;
  readonly kind: PointKind;
  readonly label: string;
  /** The new colour of the process. */
  readonly colour?: string;
  /** `receive`: the kind of message. */
  readonly message?: string;
}

/** A message that has been received and is not yet delivered: the hold-back queue. */
interface Held {
  readonly lane: number;
  readonly from: number;
  /** Infinity: it is never delivered. */
  readonly until: Millis;
  readonly label: string;
}

/** A part of a lane in one view or term. */
export interface Band {
  readonly lane: number;
  readonly from: number;
  readonly until: Millis;
  readonly number: number;
  readonly word: 'view' | 'term';
  readonly leads: boolean;
  readonly members: readonly string[];
}

/** A part of a lane in which a process runs. A restart starts a new one. */
interface Life {
  readonly lane: number;
  readonly from: number;
  readonly until: Millis;
  /** It ends by a crash, not by the end of the run. */
  readonly isCrash: boolean;
}

/** The data for a diagram, in order of time, with numbers for lanes. */
export interface Diagram {
  readonly lanes: readonly string[];
  readonly endsAt: Millis;
  /** By `sentAt`. */
  readonly messages: readonly MessageLine[];
  /** By `at`. */
  readonly points: readonly Point[];
  readonly held: readonly Held[];
  readonly bands: readonly Band[];
  /** By `from`. */
  readonly lives: readonly Life[];
  /** Every instant at which something happens, for stepping. */
  readonly instants: readonly number[];
  /** Kinds of messages, in order of appearance. */
  readonly kinds: readonly string[];
  /** The longest delay of a message. A window must also look this far back. */
  readonly longestMs: Millis;
}

// Kinds of messages that are only repeated after a loss. Others, such as heartbeats, always look the same.
const carriers: ReadonlySet<string> = new Set(['message', 'request', 'view', 'join', 'data', 'append']);

// A message that was sent within this time before the end may still arrive.
const underWayMs = 50;

/** Lays out the events of a run by time and lane, at least until an instant. Pixels come later. */
export function layOut(events: readonly SpaceTimeEvent[], given: readonly string[] = [], until: Millis = 0): Diagram {
  const lanes = lanesOf(events, given);
  const number = new Map(lanes.map((lane, index) => [lane, index]));
  const laneOf = (name: string): number => number.get(name) ?? -1;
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

/** The first index whose time is not before `at`; the list is in order of time. */
export function firstFrom<Item>(items: readonly Item[], at: number, timeOf: (item: Item) => number): number {
  let [low, high] = [0, items.length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (timeOf(items[middle] as Item) < at) low = middle + 1;
    else high = middle;
  }
  return low;
}

function messagesOf(
  events: readonly SpaceTimeEvent[],
  laneOf: (name: string) => number,
  endsAt: number,
): readonly MessageLine[] {
  const arrivals = new Map<number, number>();
  for (const event of events) if (event.type === 'arrival') arrivals.set(event.serial, event.at);
  const before = new Set<string>();
  const lines: MessageLine[] = [];
  for (const event of events) {
    if (event.type !== 'departure') continue;
    const { lane, to, at: sentAt, serial, kind, label } = event;
    const receivedAt = arrivals.get(serial);
    const key = `${lane} ${to} ${kind} ${label}`;
    const isRepeat = carriers.has(kind) && /\d/.test(label) && before.has(key);
    before.add(key);
    const isLost = receivedAt === undefined && sentAt < endsAt - underWayMs;
    lines.push({ from: laneOf(lane), to: laneOf(to), sentAt, receivedAt, isLost, isRepeat, kind, label });
  }
  return lines.toSorted((a, b) => a.sentAt - b.sentAt);
}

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
  // At one instant a message is first received and then delivered.
  const late = ({ kind }: Point): number => (kind === 'receive' ? 0 : 1);
  return points.toSorted((a, b) => a.at - b.at || late(a) - late(b));
}

/** The cuts of one process at one instant share a point: `cut n1–n2` and `cut n1–n3` become `cut n1–n2,n3`. */
function addPoint(points: Point[], point: Point): void {
  const last = points.at(-1);
  const [, start, peer] = /^(cut \w+–)(\w+)$/.exec(point.label) ?? [];
  if (start !== undefined && last?.at === point.at && last.label.startsWith(start)) {
    points[points.length - 1] = { ...last, label: `${last.label},${peer}` };
  } else {
    points.push(point);
  }
}

function livesOf(events: readonly SpaceTimeEvent[], laneOf: (name: string) => number, endsAt: number): readonly Life[] {
  const open = new Map<number, number>();
  const lives: Life[] = [];
  for (const event of events) {
    if (event.lane === '') continue;
    const lane = laneOf(event.lane);
    const from = open.get(lane) ?? Math.max(0, event.at);
    open.set(lane, from);
    if (event.type !== 'mark' || event.mark !== 'crash') continue;
    lives.push({ lane, from, until: event.at, isCrash: true });
    open.delete(lane);
  }
  for (const [lane, from] of open) lives.push({ lane, from, until: endsAt, isCrash: false });
  return lives.toSorted((a, b) => a.from - b.from);
}

function heldOf(points: readonly Point[], lives: readonly Life[]): readonly Held[] {
  const waiting = new Map<string, Held>();
  const done = new Set<string>();
  const held: Held[] = [];
  const delivered = new Set(points.filter(({ kind }) => kind === 'deliver').map(({ label }) => label));
  for (const { at, lane, kind, label } of points) {
    const key = `${lane} ${label}`;
    // Messages that are never delivered under their own name, such as requests and heartbeats, are not held back.
    if (kind === 'receive' && delivered.has(label) && !done.has(key) && !waiting.has(key)) {
      waiting.set(key, { lane, from: at, until: Infinity, label });
    }
    if (kind !== 'deliver') continue;
    done.add(key);
    const since = waiting.get(key);
    waiting.delete(key);
    if (since !== undefined && at > since.from) held.push({ ...since, until: at });
  }
  for (const one of waiting.values()) {
    const end = lives.find(({ lane, until, isCrash }) => isCrash && lane === one.lane && until >= one.from);
    held.push({ ...one, until: end?.until ?? Infinity });
  }
  return held.toSorted((a, b) => a.from - b.from);
}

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

/** The view or the term that begins with a mark. */
function bandBegunBy({ lane, label, view }: Mark): Pick<Band, 'number' | 'word' | 'leads' | 'members'> | undefined {
  if (view !== undefined) {
    return { number: view.id, word: 'view', leads: view.members[0] === lane, members: view.members };
  }
  const role = /^(\S+) t(\d+)$/.exec(label);
  if (role !== null) return { number: Number(role[2]), word: 'term', leads: role[1] === 'leader', members: [] };
  const plain = /^view (\d+)/.exec(label);
  return plain === null ? undefined : { number: Number(plain[1]), word: 'view', leads: false, members: [] };
}

/** The next or the previous instant at which something happens. At an end, the same instant. */
export function neighbour({ instants, endsAt }: Diagram, at: number, direction: 1 | -1): number {
  if (direction === 1) return instants[firstFrom(instants, at + 0.001, (one) => one)] ?? endsAt;
  return instants[firstFrom(instants, at - 0.001, (one) => one) - 1] ?? 0;
}

/** The end of the interesting part, shortly after the last event that is no repetition. */
export function interestingUntil({ messages, points, endsAt }: Diagram): number {
  const lastPoint = points.findLast(({ kind }) => kind !== 'receive' && kind !== 'trouble')?.at ?? 0;
  const lastNews =
    messages.findLast(({ isRepeat, kind }) => !isRepeat && kind !== 'ack' && kind !== 'control')?.sentAt ?? 0;
  return Math.min(endsAt, Math.max(lastPoint, Math.min(lastNews, lastPoint * 2 + 50), 50) * 1.05);
}

/** The possible causes and effects of an instant of a process (Lamport's "happened before", 1978). */
export interface Cone {
  /** By lane, the last time that belongs to the past. Lanes without a past are missing. */
  readonly past: ReadonlyMap<number, number>;
  /** By lane, the first time that belongs to the future. */
  readonly future: ReadonlyMap<number, number>;
}

/** The causal past and future of one lane at one instant, along messages that arrived. */
export function coneOf({ messages }: Pick<Diagram, 'messages'>, lane: number, at: number): Cone {
  const future = new Map([[lane, at]]);
  // In order of departure: a message that is caused by another one leaves after the other one has arrived.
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

/** Whether a message is part of the past or the future. */
export function isInCone({ past, future }: Cone, { from, to, sentAt, receivedAt = Infinity }: MessageLine): boolean {
  return receivedAt <= (past.get(to) ?? -Infinity) || sentAt >= (future.get(from) ?? Infinity);
}

type Arrived = MessageLine & { readonly receivedAt: number };

/**
 * The instant at which a run stops for the question: at the first fault, but between a quarter and a half of the
 * interesting part, and always before the diagram shows the answer.
 */
export function askAt(diagram: Diagram, revealedAt: number): number {
  const until = interestingUntil(diagram);
  const faults = diagram.points.filter(({ kind }) => kind === 'crash' || kind === 'suspect' || kind === 'trouble');
  const wanted = Math.min(until / 2, Math.max(until / 4, faults[0]?.at ?? 0));
  if (wanted < revealedAt) return wanted;
  return Math.max(revealedAt * 0.6, faults.findLast(({ at }) => at < revealedAt)?.at ?? 0);
}

/** The answer to a guess. */
export function sayTo(options: readonly string[], guessed: number, answer: number): string {
  return guessed === answer ? `Right: ${options[answer]}.` : `Not “${options[guessed]}”: ${options[answer]}.`;
}
