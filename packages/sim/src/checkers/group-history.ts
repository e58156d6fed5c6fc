import type { Millis } from '@grp/core';
import type { CalmEvent } from './liveness.ts';

/** A view, as a member reports it. */
export interface GroupView {
  readonly id: number;
  /** The members, in the order on which all must agree. */
  readonly members: readonly string[];
  /** The member that numbers the messages, if the protocol has one. */
  readonly leader?: string;
}

interface AtNode {
  /** Virtual ms. */
  readonly at: Millis;
  /** One start of a process. After a restart, it has another name. */
  readonly node: string;
}

/** A process began; from now on it wants to be a member. */
export interface StartEvent extends AtNode {
  readonly type: 'start';
}

/** A message was accepted from the application; a refused one is not an event. */
export interface SendEvent extends AtNode {
  readonly type: 'send';
  /** Unique in the run. */
  readonly message: string;
  /** A hash of its bytes, compared with those that are delivered. */
  readonly payload?: number | string;
}

/** A message was given to the application. */
export interface DeliverEvent extends AtNode {
  readonly type: 'deliver';
  readonly message: string;
  readonly sender: string;
  /** The view in which it was delivered. */
  readonly view: number;
  /** Its sequence number, if the protocol numbers messages. */
  readonly sequence?: number;
  readonly payload?: number | string;
  /** The state of the application after it (`orderHash`, a colour), for the cut of a state transfer. */
  readonly digest?: string;
}

/** A view was given to the application, between two messages. */
export interface InstallEvent extends AtNode {
  readonly type: 'install';
  readonly view: GroupView;
  /** Its sequence number, for protocols that number views among the messages. */
  readonly sequence?: number;
}

/** A joiner took over the state of the others. */
interface StateEvent extends AtNode {
  readonly type: 'state';
  readonly view: number;
  /** The last message in it. */
  readonly sequence: number;
  readonly digest?: string;
}

/** A member has numbered a message, or has done something else that only the leader may do. */
export interface OrderEvent extends AtNode {
  readonly type: 'order';
  readonly view: number;
}

/**
 * A process has ended as a member: it crashed or was closed; it asked to leave; or it learned that the others have
 * excluded it. After `exclude` it may come back under the same name, and then counts as a new process.
 */
interface EndEvent extends AtNode {
  readonly type: 'crash' | 'leave' | 'exclude';
}

/** The events for the checkers of groups, in the order in which they happened. */
export type GroupEvent =
  | StartEvent
  | SendEvent
  | DeliverEvent
  | InstallEvent
  | StateEvent
  | OrderEvent
  | EndEvent
  | CalmEvent;

/**
 * `agreed`: the last deliveries of a process that crashes may differ from those of the others. `safe`: they may not.
 */
export type GroupDelivery = 'agreed' | 'safe';

/** One process, with the data that a checker keeps about it. */
export interface Participant<Own> {
  readonly node: string;
  /** Counts processes from 0, in the order of their first events. */
  readonly index: number;
  readonly own: Own;
  /** The last one it installed. */
  view: GroupView | undefined;
  end: EndEvent['type'] | undefined;
  /** The time of its first end; Infinity while it lives. */
  endedAt: Millis;
}

/** The living processes and their views. Every checker has its own copy. */
export class Participants<Own> {
  readonly all: Participant<Own>[] = [];
  readonly #make: () => Own;
  readonly #byNode = new Map<string, Participant<Own>>();
  /** The greatest id of an installed view. */
  latest: number | undefined;

  constructor(make: () => Own) {
    this.#make = make;
  }

  /** The present process of this node. Adds it if it is new. */
  of(node: string): Participant<Own> {
    return this.#byNode.get(node) ?? this.#begin(node);
  }

  get living(): readonly Participant<Own>[] {
    return this.all.filter(({ end }) => end === undefined);
  }

  /** Remembers installed views and ends. Call it after the checker has handled the event. */
  note(event: GroupEvent): void {
    if (event.type === 'install') {
      this.of(event.node).view = event.view;
      this.latest = Math.max(this.latest ?? event.view.id, event.view.id);
    } else if (isEnd(event)) {
      const participant = this.of(event.node);
      participant.end = event.type;
      participant.endedAt = Math.min(participant.endedAt, event.at);
      // An excluded process still runs and may join again.
      if (event.type === 'exclude') this.#begin(event.node);
    }
  }

  #begin(node: string): Participant<Own> {
    const participant = {
      node,
      index: this.all.length,
      own: this.#make(),
      view: undefined,
      end: undefined,
      endedAt: Infinity,
    };
    this.all.push(participant);
    this.#byNode.set(node, participant);
    return participant;
  }
}

/** Whether the event ends a process. */
function isEnd(event: GroupEvent): event is EndEvent {
  return event.type === 'crash' || event.type === 'leave' || event.type === 'exclude';
}

/** The messages that one process delivered in one view. */
export interface ViewDeliveries {
  readonly view: number;
  /** By message. */
  readonly delivered: Map<string, DeliverEvent>;
}

/** The messages of one process in each view, and the last message in a state that it received. */
export interface ProcessViews {
  readonly views: ViewDeliveries[];
  /** Messages up to here are in a state it received. */
  covered: number;
}

/** Collects the messages that each process delivered in each of its views. */
export class DeliveriesByView {
  readonly participants = new Participants<ProcessViews>(() => ({ views: [], covered: -Infinity }));
  isCalm = false;

  observe(event: GroupEvent): void {
    if (event.type === 'calm') this.isCalm = true;
    else if (event.type === 'install') {
      this.participants.of(event.node).own.views.push({ view: event.view.id, delivered: new Map() });
    } else if (event.type === 'state') this.participants.of(event.node).own.covered = event.sequence;
    else if (event.type === 'deliver') {
      this.participants.of(event.node).own.views.at(-1)?.delivered.set(event.message, event);
    }
    this.participants.note(event);
  }
}

/** Whether this process need not deliver the message, because a state that it received contains it. */
export function isCovered({ own }: Participant<ProcessViews>, { sequence }: DeliverEvent): boolean {
  return sequence !== undefined && sequence <= own.covered;
}

/** The first message of `inView` that `participant` has neither delivered in `own` nor received in a state. */
export function firstMissing(
  participant: Participant<ProcessViews>,
  own: ViewDeliveries,
  inView: ReadonlyMap<string, DeliverEvent>,
): DeliverEvent | undefined {
  for (const [message, event] of inView) {
    if (!own.delivered.has(message) && !isCovered(participant, event)) return event;
  }
  return undefined;
}

/** A message with its position among those of its sender. */
export interface Sent {
  readonly message: string;
  readonly sender: Participant<SenderLog>;
  /** From 0. */
  readonly index: number;
  /** The number of its event in the run. */
  readonly order: number;
  /** Of each sender, the last message that this one's sender had delivered when it sent. */
  readonly past: ReadonlyMap<Participant<SenderLog>, Sent>;
}

/** The messages that one process has sent and delivered. */
export interface SenderLog {
  readonly sent: Sent[];
  /** The last delivered message of each sender. */
  readonly delivered: Map<Participant<SenderLog>, Sent>;
  /** Its first view, or the state that it received. Earlier messages may be missing here. */
  since: number;
}

/**
 * The messages of each sender, and how many of them each process has delivered. FIFO and causal order both use this.
 */
export class Sends {
  readonly participants = new Participants<SenderLog>(() => ({ sent: [], delivered: new Map(), since: Infinity }));
  readonly #messages = new Map<string, Sent>();
  readonly #keepsPast: boolean;
  #order = 0;

  /** @param keepsPast whether each message gets its own `past` */
  constructor(keepsPast: boolean) {
    this.#keepsPast = keepsPast;
  }

  find(message: string): Sent | undefined {
    return this.#messages.get(message);
  }

  /** Call it after the checker has looked at the event. */
  observe(event: GroupEvent): void {
    this.#order++;
    if (event.type === 'send') this.#send(event);
    else if (event.type === 'deliver') {
      const sent = this.find(event.message);
      const { delivered } = this.participants.of(event.node).own;
      if (sent !== undefined && (delivered.get(sent.sender)?.index ?? -1) < sent.index) {
        delivered.set(sent.sender, sent);
      }
    } else if (event.type === 'install') {
      const { own } = this.participants.of(event.node);
      own.since = Math.min(own.since, this.#order);
    } else if (event.type === 'state') this.participants.of(event.node).own.since = this.#order;
    this.participants.note(event);
  }

  #send({ node, message }: SendEvent): void {
    const sender = this.participants.of(node);
    const { sent, delivered } = sender.own;
    const past = this.#keepsPast ? new Map(delivered) : delivered;
    const item = { message, sender, index: sent.length, order: this.#order, past };
    sent.push(item);
    this.#messages.set(message, item);
  }
}

type Fact = DeliverEvent | StateEvent;

/** The level of delivery, and the time in which a group recovers after `calm`. */
export interface GroupGuarantees {
  readonly delivery: GroupDelivery;
  readonly withinMs: Millis;
}

/**
 * Passes on the events that other members must agree with. At the level `safe` these are all events. At `agreed`, the
 * events of a view count only if the process continues to the next view, or is in the last view at the end. The last
 * deliveries of crashed and excluded processes may differ (Défago, Schiper, Urbán 2004, §2: non-uniform properties).
 *
 * A process that leaves during faults may be cut off, and the others then treat it as crashed. So the last view of a
 * leaver counts only if no view follows, or if the faults were over: the group had recovered, or all members leave.
 */
export function confirmed(
  { delivery, withinMs }: GroupGuarantees,
  take: (participant: Participant<unknown>, fact: Fact) => void,
): { readonly observe: (event: GroupEvent) => void; readonly finish: () => void } {
  const participants = new Participants<Fact[]>(() => []);
  const pass = (participant: Participant<Fact[]>): void => {
    for (const fact of participant.own.splice(0)) take(participant, fact);
  };
  /** Processes that asked to leave after `calm`, in the view that was the latest then. */
  const calmLeavers = new Set<Participant<Fact[]>>();
  let calmAt = Infinity;

  function countsAtEnd(participant: Participant<Fact[]>): boolean {
    const { end, endedAt, view } = participant;
    if (end === 'crash' || end === 'exclude') return false;
    if (view?.id === participants.latest) return true;
    if (!calmLeavers.has(participant)) return false;
    return endedAt >= calmAt + withinMs || participants.living.length === 0;
  }

  return {
    observe(event) {
      if (event.type === 'deliver' || event.type === 'state') {
        const participant = participants.of(event.node);
        if (delivery === 'safe') take(participant, event);
        else participant.own.push(event);
        return;
      }
      if (event.type === 'install') pass(participants.of(event.node));
      else if (event.type === 'calm') {
        calmAt = event.at;
        calmLeavers.clear();
      } else if (event.type === 'leave') {
        const leaver = participants.of(event.node);
        if (event.at >= calmAt && leaver.end === undefined && leaver.view?.id === participants.latest) {
          calmLeavers.add(leaver);
        }
      } else if (isEnd(event)) participants.of(event.node).own.length = 0;
      participants.note(event);
    },
    finish() {
      for (const participant of participants.all) if (countsAtEnd(participant)) pass(participant);
    },
  };
}
