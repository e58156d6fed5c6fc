// Explains to a student why the members of a simulated group ended up in different states. Each member runs a "worker",
// a toy application whose state is a colour. Every delivered message changes the colour, so workers that deliver
// different sequences end up with different colours. A "level" is the version of the group protocol in use: one of the
// deliberately flawed gms1 to gms4, or `full`, the real one. In all of them, a leader orders the messages.
//
// `LabRun` calls `firstDivergence` at the end of a run. It compares the workers' deliveries position by position, and
// then searches the trace for the cause of the first mismatch. In this example, n1-3 is the third message from n1:
//
// "At position 3, n2 delivered n1-3, and n3 delivered n2-1: n1 crashed in the middle of this multicast, before it sent
// n1-3 to n3."
//
// The search for the cause is a heuristic that covers the known weaknesses of gms1 to gms4. This file also declares
// `LabReport`, the result of a run.
import type { Departure, SpaceTimeEvent } from '../../spacetime/events.ts';
import type { ColourChange } from './messages.ts';
import type { Violation } from '@grp/sim';

/** The first point at which the surviving workers of a run delivered different messages. */
export interface Divergence {
  /** The position in the sequence of delivered messages, counted from 1. */
  readonly position: number;
  /** The ids of the two different messages at this position, or a single id if one worker delivered nothing there. */
  readonly messages: readonly string[];
  /** One sentence for the user that describes the difference and its likely cause. */
  readonly sentence: string;
}

/** One send of a leader. All sends of a multicast have the same time, in ms since the plan began. */
export interface LeaderSend {
  readonly node: string;
  readonly at: number;
}

/** The deliveries of one worker. */
export interface WorkerRow {
  readonly node: string;
  /** Whether the worker has joined the group, and has neither crashed nor been excluded. */
  readonly isLiving: boolean;
  /** How many changes the worker received by state transfer. `messages[0]` is at position `base + 1`. */
  readonly base: number;
  readonly messages: readonly ColourChange[];
}

/** The records of a run from which the cause of a divergence is deduced. */
export interface Evidence {
  /**
   * The trace. A `departure` is one message sent from the node `lane` to the node `to`. If it is the leader's multicast
   * of a change, its `label` is the id of that change. `number` is the leader's sequence number, if there is one.
   * Unless the message was lost, there is an `arrival` with the same `serial`.
   */
  readonly events: readonly SpaceTimeEvent[];
  /** Which leader ordered each message, in chronological order. The level `full` does not report this. */
  readonly orders: readonly { readonly node: string; readonly message: string }[];
  readonly crashed: ReadonlySet<string>;
  /** The last sequence number that each node has accepted, if the level numbers its messages. */
  readonly reached: ReadonlyMap<string, number>;
}

/** Two workers that disagree: `has` is the worker that delivered `message` at `position`, and `other` did not. */
interface Mismatch {
  readonly position: number;
  readonly has: WorkerRow;
  readonly message: ColourChange;
  readonly other: WorkerRow;
  /** What `other` delivered at this position, or undefined if its deliveries end before it. */
  readonly instead: ColourChange | undefined;
}

/**
 * Finds and explains the first position at which two living workers delivered different messages, or at which one
 * delivered a message and the other did not. Returns undefined if they all agree.
 */
export function firstDivergence(rows: readonly WorkerRow[], evidence: Evidence): Divergence | undefined {
  const mismatch = findMismatch(rows.filter(({ isLiving }) => isLiving));
  if (mismatch === undefined) return undefined;
  const { position, has, message, other, instead } = mismatch;
  const difference =
    instead === undefined
      ? `At position ${position}, ${has.node} delivered ${message.id}, and ${other.node} delivered nothing more`
      : `At position ${position}, ${has.node} delivered ${message.id}, and ${other.node} delivered ${instead.id}`;
  const messages = [message.id, ...(instead === undefined ? [] : [instead.id])];
  return { position, messages, sentence: `${difference}: ${explain(mismatch, evidence)}.` };
}

function findMismatch(rows: readonly WorkerRow[]): Mismatch | undefined {
  const end = Math.max(0, ...rows.map(({ base, messages }) => base + messages.length));
  for (let position = 1; position <= end; position++) {
    // Skip the workers that joined later, and received this position only as part of their initial state.
    const atPosition = rows
      .filter(({ base }) => base < position)
      .map((row) => ({ row, message: row.messages[position - row.base - 1] }));
    const first = atPosition.find(({ message }) => message !== undefined);
    if (first?.message === undefined) continue;
    const id = first.message.id;
    // Prefer a worker that delivered a different message to one that delivered nothing.
    const other =
      atPosition.find(({ message }) => message !== undefined && message.id !== id) ??
      atPosition.find(({ message }) => message === undefined);
    if (other !== undefined) {
      return { position, has: first.row, message: first.message, other: other.row, instead: other.message };
    }
  }
  return undefined;
}

/** Returns the likely cause of a mismatch. It prefers a conflict between leaders to a missing message. */
function explain({ has, message, other, instead }: Mismatch, evidence: Evidence): string {
  if (instead === undefined) return whyMissing(message.id, other.node, evidence);
  const conflict = explainRivalLeaders(message.id, instead.id, evidence) ?? explainReusedNumber(evidence);
  if (conflict !== undefined) return conflict;
  if (!hasDelivered(other, message.id)) return whyMissing(message.id, other.node, evidence);
  if (!hasDelivered(has, instead.id)) return whyMissing(instead.id, has.node, evidence);
  return 'both received both messages, but in a different order';
}

function hasDelivered({ messages }: WorkerRow, id: string): boolean {
  return messages.some((message) => message.id === id);
}

function ordererOf(id: string, { orders }: Evidence): string | undefined {
  return orders.find(({ message }) => message === id)?.node;
}

/**
 * Detects a split brain: two different leaders ordered the messages, and neither has crashed. A failure detector must
 * then have reported one of them as down by mistake.
 */
function explainRivalLeaders(one: string, two: string, evidence: Evidence): string | undefined {
  const first = ordererOf(one, evidence);
  const second = ordererOf(two, evidence);
  if (first === undefined || second === undefined || first === second) return undefined;
  if (evidence.crashed.has(first) || evidence.crashed.has(second)) return undefined;
  return `${first} had numbered ${one}, and ${second} had numbered ${two}, because both believed that they were the leader`;
}

/**
 * Looks for a sequence number that was given to two different messages, anywhere in the run. This happens when a new
 * leader has missed one of its predecessor's messages.
 */
function explainReusedNumber({ events }: Evidence): string | undefined {
  const firstByNumber = new Map<number, Departure>();
  for (const event of events) {
    if (event.type !== 'departure' || event.number === undefined) continue;
    const { number, label, lane } = event;
    const known = firstByNumber.get(number);
    if (known === undefined) firstByNumber.set(number, event);
    else if (known.label !== label) {
      return `${known.lane} gave the number ${number} to ${known.label}; ${lane} did not know that and gave it to ${label}`;
    }
  }
  return undefined;
}

/** Explains why `node` never delivered a message: it was not sent to the node, was lost, or is stuck in its mailbox. */
function whyMissing(id: string, node: string, evidence: Evidence): string {
  const sent = departures(evidence, node).filter(({ label, kind }) => kind === 'message' && label === id);
  if (sent.length === 0) {
    const orderer = ordererOf(id, evidence) ?? 'its leader';
    return evidence.crashed.has(orderer)
      ? `${orderer} crashed in the middle of this multicast, before it sent ${id} to ${node}`
      : `${orderer} never sent it to ${node}`;
  }
  if (!sent.some((departure) => hasArrived(departure, evidence))) {
    return `${id} was lost on the way from ${[...new Set(sent.map(({ lane }) => lane))].join(' and ')} to ${node}`;
  }
  return whyWaiting(id, node, evidence);
}

/** Explains why `node` did not deliver a message that did arrive, by tracing the sequence number that it waits for. */
function whyWaiting(id: string, node: string, evidence: Evidence): string {
  const awaitedNumber = (evidence.reached.get(node) ?? 0) + 1;
  const awaitedSends = departures(evidence, node).filter(({ number }) => number === awaitedNumber);
  const name = `number ${awaitedNumber}${awaitedSends[0] === undefined ? '' : ` (${awaitedSends[0].label})`}`;
  const waits = `${node} received ${id} but waits for ${name}`;
  if (awaitedSends.length === 0) return `${waits}, which nobody sends again`;
  if (!awaitedSends.some((departure) => hasArrived(departure, evidence))) {
    return `${waits}, which was lost on the way from ${String(awaitedSends[0]?.lane)}`;
  }
  return awaitedSends[0]?.kind === 'view'
    ? `${waits}, which it rejects, because it comes from a leader that ${node} no longer follows`
    : `${waits}, which it never accepted`;
}

function departures({ events }: Evidence, to: string): readonly Departure[] {
  return events.filter((event): event is Departure => event.type === 'departure' && event.to === to);
}

function hasArrived({ serial }: Departure, { events }: Evidence): boolean {
  return events.some((event) => event.type === 'arrival' && event.serial === serial);
}

/** The state of one worker at the end of a run. */
export interface WorkerReport {
  readonly node: string;
  readonly state: 'running' | 'paused' | 'crashed';
  /** The last view that its member installed, or undefined if it never joined. */
  readonly view: { readonly id: number; readonly members: readonly string[] } | undefined;
  /** Whether it lives, but a majority has moved on to a view without it. Only the level `full` excludes members. */
  readonly isExcluded: boolean;
  readonly leads: boolean;
  /** The worker's colour, as `#rrggbb`. */
  readonly colour: string;
  /** How many changes led to this colour, including those received by state transfer. */
  readonly count: number;
}

/** The result of running a plan (a lesson's script of messages and faults) under one level. */
export interface LabReport {
  readonly level: string;
  readonly seed: number;
  /** The SHA-256 of all events of the run, in hex. A replay must produce the same hash. */
  readonly traceHash: string;
  readonly violations: readonly Violation[];
  /** Why progress was not checked, if it was not. See `StudyReport.unchecked`. */
  readonly unchecked?: string;
  /** The sends that a `crash-after-sends` step counts, in order of time. */
  readonly sends: readonly LeaderSend[];
  readonly workers: readonly WorkerReport[];
  /** Undefined if all surviving workers that are not excluded have delivered the same changes in the same order. */
  readonly divergence: Divergence | undefined;
  readonly figures: {
    /** How many changes the workers multicast. */
    readonly sent: number;
    /** How many changes a surviving worker multicast but never delivered itself. */
    readonly lostOwn: number;
    readonly crashes: number;
    /** How many messages were sent over the network, including acknowledgements and retransmissions. */
    readonly transmitted: number;
  };
  readonly events: readonly SpaceTimeEvent[];
}
