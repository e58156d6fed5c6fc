import type { Departure, SpaceTimeEvent } from '../../spacetime/events.ts';
import type { ColourChange } from './messages.ts';
import type { Violation } from '@grp/sim';

/** The first difference between workers, in one sentence, with the reason if it is known. */
export interface Divergence {
  /** The position among the changes, from 1. */
  readonly position: number;
  /** The messages that were delivered there: one, or two different ones. */
  readonly messages: readonly string[];
  readonly sentence: string;
}

/** The deliveries of one worker. */
export interface WorkerRow {
  readonly node: string;
  readonly isLiving: boolean;
  /** How many changes its first state contained. */
  readonly base: number;
  readonly messages: readonly ColourChange[];
}

/** Everything that is needed to find the reason. */
export interface Evidence {
  readonly events: readonly SpaceTimeEvent[];
  /** The member that numbered each message, in order. */
  readonly orders: readonly { readonly node: string; readonly message: string }[];
  readonly crashed: ReadonlySet<string>;
  /** The last number that each node has accepted, if the level has numbers. */
  readonly reached: ReadonlyMap<string, number>;
}

interface Parting {
  readonly position: number;
  readonly has: WorkerRow;
  readonly message: ColourChange;
  readonly other: WorkerRow;
  /** The message that the other one delivered at this position; undefined: it delivered nothing more. */
  readonly instead: ColourChange | undefined;
}

/** The first position at which two living workers have different messages, or one has none. */
export function firstDivergence(rows: readonly WorkerRow[], evidence: Evidence): Divergence | undefined {
  const parting = findParting(rows.filter(({ isLiving }) => isLiving));
  if (parting === undefined) return undefined;
  const { position, has, message, other, instead } = parting;
  const what =
    instead === undefined
      ? `At position ${position}, ${has.node} delivered ${message.id}, and ${other.node} delivered nothing more`
      : `At position ${position}, ${has.node} delivered ${message.id}, and ${other.node} delivered ${instead.id}`;
  const messages = [message.id, ...(instead === undefined ? [] : [instead.id])];
  return { position, messages, sentence: `${what}: ${reason(parting, evidence)}.` };
}

function findParting(rows: readonly WorkerRow[]): Parting | undefined {
  const end = Math.max(0, ...rows.map(({ base, messages }) => base + messages.length));
  for (let position = 1; position <= end; position++) {
    const here = rows
      .filter(({ base }) => base < position)
      .map((row) => ({ row, message: row.messages[position - row.base - 1] }));
    const first = here.find(({ message }) => message !== undefined);
    if (first?.message === undefined) continue;
    const id = first.message.id;
    const other =
      here.find(({ message }) => message !== undefined && message.id !== id) ??
      here.find(({ message }) => message === undefined);
    if (other !== undefined) {
      return { position, has: first.row, message: first.message, other: other.row, instead: other.message };
    }
  }
  return undefined;
}

function reason({ has, message, other, instead }: Parting, evidence: Evidence): string {
  if (instead === undefined) return whyMissing(message.id, other.node, evidence);
  const twice = rivals(message.id, instead.id, evidence) ?? givenTwice(evidence);
  if (twice !== undefined) return twice;
  if (!includes(other, message.id)) return whyMissing(message.id, other.node, evidence);
  if (!includes(has, instead.id)) return whyMissing(instead.id, has.node, evidence);
  return 'both received both messages, but in a different order';
}

function includes({ messages }: WorkerRow, id: string): boolean {
  return messages.some((message) => message.id === id);
}

function ordererOf(id: string, { orders }: Evidence): string | undefined {
  return orders.find(({ message }) => message === id)?.node;
}

// Two living members both numbered messages, so the others wrongly believed that one of them was down.
function rivals(one: string, two: string, evidence: Evidence): string | undefined {
  const first = ordererOf(one, evidence);
  const second = ordererOf(two, evidence);
  if (first === undefined || second === undefined || first === second) return undefined;
  if (evidence.crashed.has(first) || evidence.crashed.has(second)) return undefined;
  return `${first} had numbered ${one}, and ${second} had numbered ${two}, because both believed that they were the leader`;
}

// A new leader that has missed a message uses its number again.
function givenTwice({ events }: Evidence): string | undefined {
  const first = new Map<number, Departure>();
  for (const event of events) {
    if (event.type !== 'departure' || event.number === undefined) continue;
    const { number, label, lane } = event;
    const known = first.get(number);
    if (known === undefined) first.set(number, event);
    else if (known.label !== label) {
      return `${known.lane} gave the number ${number} to ${known.label}; ${lane} did not know that and gave it to ${label}`;
    }
  }
  return undefined;
}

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

// The message arrived, but an earlier number is missing.
function whyWaiting(id: string, node: string, evidence: Evidence): string {
  const wanted = (evidence.reached.get(node) ?? 0) + 1;
  const earlier = departures(evidence, node).filter(({ number }) => number === wanted);
  const name = `number ${wanted}${earlier[0] === undefined ? '' : ` (${earlier[0].label})`}`;
  const waits = `${node} received ${id} but waits for ${name}`;
  if (earlier.length === 0) return `${waits}, which nobody sends again`;
  if (!earlier.some((departure) => hasArrived(departure, evidence))) {
    return `${waits}, which was lost on the way from ${String(earlier[0]?.lane)}`;
  }
  return earlier[0]?.kind === 'view'
    ? `${waits}, which it rejects, because it comes from a leader that ${node} no longer follows`
    : `${waits}, which it never accepted`;
}

function departures({ events }: Evidence, to: string): readonly Departure[] {
  return events.filter((event): event is Departure => event.type === 'departure' && event.to === to);
}

function hasArrived({ serial }: Departure, { events }: Evidence): boolean {
  return events.some((event) => event.type === 'arrival' && event.serial === serial);
}

/** One worker at the end. */
export interface WorkerReport {
  readonly node: string;
  readonly state: 'running' | 'paused' | 'crashed';
  /** The last view it installed. */
  readonly view: { readonly id: number; readonly members: readonly string[] } | undefined;
  readonly leads: boolean;
  /** `#rrggbb`. */
  readonly colour: string;
  /** Changes that made the colour, those in a received state included. */
  readonly count: number;
}

/** The result of a run. */
export interface LabReport {
  readonly level: string;
  readonly seed: number;
  /** SHA-256, in hex: a replay must reproduce it. */
  readonly traceHash: string;
  readonly violations: readonly Violation[];
  readonly workers: readonly WorkerReport[];
  /** Undefined: all living workers have delivered the same changes. */
  readonly divergence: Divergence | undefined;
  readonly figures: {
    readonly sent: number;
    /** Of the living, never delivered by their own sender. */
    readonly lostOwn: number;
    readonly crashes: number;
    readonly transmitted: number;
  };
  readonly events: readonly SpaceTimeEvent[];
}
