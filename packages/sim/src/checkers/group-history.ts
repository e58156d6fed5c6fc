// The events that a test records about a multicast group, and the bookkeeping that the checkers in group.ts share.
//
// A "view" is a numbered list of the group's members. A member "installs" a view or "delivers" a message when it hands
// it to the application. A joiner may receive a "state", a snapshot of the application that replaces all earlier
// messages. The checkers reason about "processes": a process is one membership of a node, so a node that is excluded
// and joins again is two processes. A run injects faults until a `calm` event, after which the group must recover.
//
// There are four helpers:
// - `Participants` tracks each process's current view and how the process ended.
// - `DeliveriesByView` collects what each process delivered in each view, for the agreement checkers.
// - `Sends` tracks the order in which messages were sent, for the FIFO and causal order checkers.
// - `confirmed` drops the deliveries that the other members need not agree with.
import type { Millis } from '@grp/core';
import type { CalmEvent } from './liveness.ts';

/** A view (a numbered list of the group's members), as one member reports it. */
export interface GroupView {
  readonly id: number;
  /** The members. Everyone who installs this view must list them in the same order. */
  readonly members: readonly string[];
  /** The member that assigns sequence numbers to messages, if the protocol has one. */
  readonly leader?: string;
}

interface AtNode {
  /** The time of the event, in virtual ms. */
  readonly at: Millis;
  /** The name of the process. A node that restarts must use a new name. */
  readonly node: string;
}

/** A process has started, and is trying to join the group. */
export interface StartEvent extends AtNode {
  readonly type: 'start';
}

/** The protocol has accepted a message from the application. Do not record a message that it refused. */
export interface SendEvent extends AtNode {
  readonly type: 'send';
  /** An id for the message that is unique in the run. */
  readonly message: string;
  /** A hash of the message's bytes, which is compared with the `payload` of each delivery. */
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
  /** A digest of the application's state after this message. It is used to check the state that a joiner receives. */
  readonly digest?: string;
}

/** The protocol has told the sender that its message survives the loss of any minority. Recording this is optional. */
export interface ReceiptEvent extends AtNode {
  readonly type: 'receipt';
  readonly message: string;
  /** The message's sequence number. */
  readonly sequence: number;
}

/** A view was given to the application, between two messages. */
export interface InstallEvent extends AtNode {
  readonly type: 'install';
  readonly view: GroupView;
  /** Its sequence number, if the protocol numbers views and messages in a single sequence. */
  readonly sequence?: number;
}

/** A joiner has received the application's state from the other members. */
interface StateEvent extends AtNode {
  readonly type: 'state';
  readonly view: number;
  /** The sequence number of the last message that the state includes. */
  readonly sequence: number;
  readonly digest?: string;
}

/** A member has assigned a sequence number, or has done something else that only the leader may do. */
export interface OrderEvent extends AtNode {
  readonly type: 'order';
  readonly view: number;
}

/**
 * A process has stopped being a member:
 * - `crash`: it crashed or was closed.
 * - `leave`: it asked to leave.
 * - `exclude`: it learned that the others have excluded it. It may join again under the same name, and is then treated
 *   as a new process.
 */
interface EndEvent extends AtNode {
  readonly type: 'crash' | 'leave' | 'exclude';
}

/** An event for `groupCheckers`. Record the events in the order in which they happen. */
export type GroupEvent =
  | StartEvent
  | SendEvent
  | DeliverEvent
  | ReceiptEvent
  | InstallEvent
  | StateEvent
  | OrderEvent
  | EndEvent
  | CalmEvent;

/**
 * The delivery guarantee of a protocol. With `agreed`, the last deliveries of a process that crashes or is excluded may
 * differ from those of the survivors. With `safe`, even those deliveries must match.
 */
export type GroupDelivery = 'agreed' | 'safe';

/** One process, with the data that a checker keeps about it. */
export interface Participant<Own> {
  readonly node: string;
  /** Numbers the processes from 0, in the order in which the checker first saw them. */
  readonly index: number;
  /** The checker's data about this process. */
  readonly own: Own;
  /** The last view that the process installed. */
  view: GroupView | undefined;
  /** The type of its latest end event, or undefined while the process is alive. */
  end: EndEvent['type'] | undefined;
  /** The time of its first end event (it may leave and then crash), or Infinity while it is alive. */
  endedAt: Millis;
}

/** All processes of a run, alive or ended. Each checker has its own instance. */
export class Participants<Own> {
  readonly all: Participant<Own>[] = [];
  readonly #make: () => Own;
  readonly #byNode = new Map<string, Participant<Own>>();
  /** The highest view id that any process has installed. */
  latest: number | undefined;

  /** @param make creates the `own` data of a new process */
  constructor(make: () => Own) {
    this.#make = make;
  }

  /** Returns the node's current process, and adds one if the node is new. */
  of(node: string): Participant<Own> {
    return this.#byNode.get(node) ?? this.#begin(node);
  }

  get living(): readonly Participant<Own>[] {
    return this.all.filter(({ end }) => end === undefined);
  }

  /**
   * Records an installed view or the end of a process. Call it after the checker has handled the event, so that the
   * checker still sees the previous view.
   */
  note(event: GroupEvent): void {
    if (event.type === 'install') {
      this.of(event.node).view = event.view;
      this.latest = Math.max(this.latest ?? event.view.id, event.view.id);
    } else if (isEnd(event)) {
      const participant = this.of(event.node);
      participant.end = event.type;
      participant.endedAt = Math.min(participant.endedAt, event.at);
      // An excluded node keeps running and may join again, so its later events belong to a new process.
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

function isEnd(event: GroupEvent): event is EndEvent {
  return event.type === 'crash' || event.type === 'leave' || event.type === 'exclude';
}

/** The messages that one process delivered in one view. */
export interface ViewDeliveries {
  readonly view: number;
  /** The deliveries, by message id. */
  readonly delivered: Map<string, DeliverEvent>;
}

/** What one process delivered in each of its views, in the order in which it installed them. */
export interface ProcessViews {
  readonly views: ViewDeliveries[];
  /** The process received a state that includes all messages up to this sequence number. -Infinity means no state. */
  covered: number;
}

/** Collects the messages that each process delivered in each of its views. */
export class DeliveriesByView {
  readonly participants = new Participants<ProcessViews>(() => ({ views: [], covered: -Infinity }));
  /** Whether a `calm` event has marked the end of all faults. */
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

/**
 * Returns the first message of `inView` that the participant lacks: it has neither delivered the message nor received
 * a state that includes it.
 * @param own what the participant delivered in one view
 * @param inView the deliveries to compare that with, by message id
 */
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

/** A message that a process has sent. */
export interface Sent {
  readonly message: string;
  readonly sender: Participant<SenderLog>;
  /** The position among its sender's messages, from 0. */
  readonly index: number;
  /** The position of the `send` event among all events of the run. */
  readonly order: number;
  /**
   * The message's causal past: the latest message from each process that the sender had delivered when it sent this
   * one. It is only valid if `Sends` was created with `keepsPast`.
   */
  readonly past: ReadonlyMap<Participant<SenderLog>, Sent>;
}

/** The messages that one process has sent and delivered. */
export interface SenderLog {
  readonly sent: Sent[];
  /** For each sender, the latest of its messages that this process has delivered. */
  readonly delivered: Map<Participant<SenderLog>, Sent>;
  /**
   * When the process joined, comparable with `Sent.order`: the position of its last `state` event, or else of its first
   * `install` event. It need not deliver messages that were sent before that. It is Infinity until the process joins.
   */
  since: number;
}

/** Tracks the messages that each process has sent, and how far it has got in delivering each sender's messages. */
export class Sends {
  readonly participants = new Participants<SenderLog>(() => ({ sent: [], delivered: new Map(), since: Infinity }));
  readonly #messages = new Map<string, Sent>();
  readonly #keepsPast: boolean;
  /** The number of events observed so far, which is the position of the current event. */
  #order = 0;

  /** @param keepsPast whether to record `Sent.past`, which costs a copy of a map for each message */
  constructor(keepsPast: boolean) {
    this.#keepsPast = keepsPast;
  }

  find(message: string): Sent | undefined {
    return this.#messages.get(message);
  }

  /** Records the event. Call it after the checker has handled the event. */
  observe(event: GroupEvent): void {
    this.#order++;
    if (event.type === 'send') this.#send(event);
    else if (event.type === 'deliver') {
      const sent = this.find(event.message);
      const { delivered } = this.participants.of(event.node).own;
      // Keep the sender's latest message even if the deliveries are out of order. -1 means that there was none yet.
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

/** An event that changes the application's state, and that the members therefore have to agree on. */
type Fact = DeliverEvent | StateEvent;

/** The delivery guarantee, and how long the group may take to recover after `calm`. */
export interface GroupGuarantees {
  readonly delivery: GroupDelivery;
  readonly withinMs: Millis;
}

/**
 * Calls `take` for each fact that the other members must agree with. The caller passes every event to `observe`, and
 * calls `finish` at the end of the run.
 *
 * With `safe` delivery, every fact is passed on immediately. With `agreed` delivery, the last deliveries of a crashed
 * or excluded process may differ (the non-uniform properties of Défago, Schiper, Urbán 2004, §2). The facts of a
 * process are therefore held back until they are confirmed, which happens when it installs its next view. The facts of
 * its last view are passed on or dropped at the end of the run (see `isLastViewConfirmed`).
 */
export function confirmed(
  { delivery, withinMs }: GroupGuarantees,
  take: (participant: Participant<unknown>, fact: Fact) => void,
): { readonly observe: (event: GroupEvent) => void; readonly finish: () => void } {
  // Each process's `own` holds its facts that are not confirmed yet.
  const participants = new Participants<Fact[]>(() => []);
  const confirmPending = (participant: Participant<Fact[]>): void => {
    for (const fact of participant.own.splice(0)) take(participant, fact);
  };
  /** The processes that asked to leave after the last `calm`, while they were in the latest view. */
  const calmLeavers = new Set<Participant<Fact[]>>();
  let calmAt = Infinity;

  /**
   * Whether the others must agree with what the process delivered in its last view. They need not if it crashed or was
   * excluded. Otherwise they must, provided that no later view exists.
   *
   * If there is a later view, the others must agree only if all of the following hold:
   * - The process left voluntarily, while it was in the latest view.
   * - It left after `calm`. During faults, it may be cut off and treated as crashed.
   * - The group had had `withinMs` to recover when it left, or no process is alive at the end.
   */
  function isLastViewConfirmed(participant: Participant<Fact[]>): boolean {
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
      if (event.type === 'install') confirmPending(participants.of(event.node));
      else if (event.type === 'calm') {
        calmAt = event.at;
        calmLeavers.clear();
      } else if (event.type === 'leave') {
        const leaver = participants.of(event.node);
        if (event.at >= calmAt && leaver.end === undefined && leaver.view?.id === participants.latest) {
          calmLeavers.add(leaver);
        }
      } else if (isEnd(event)) {
        // The process crashed or was excluded, so its pending facts will never be confirmed.
        participants.of(event.node).own.length = 0;
      }
      participants.note(event);
    },
    finish() {
      for (const participant of participants.all) if (isLastViewConfirmed(participant)) confirmPending(participant);
    },
  };
}
