// Decides which faults the page offers at the cursor, and what each button does to the plan. A button is offered only
// if it can take effect: a crashed process cannot be paused, for example. faults.ts has the steps of each fault.
import type { Plan } from '@grp/lab/internal';
import { faultsOf, withFault, type FaultButton, type FaultKind, type System } from './faults.ts';
import type { MessageLine } from './diagram.ts';
import { momentAt } from './moment.ts';
import type { Shown } from './shown.ts';

/** A button that adds a fault. */
export interface Offer {
  readonly name: string;
  /** The plan with the fault. */
  readonly plan: Plan;
  /** Where the cursor must go to show the fault. */
  readonly at: number;
}

/** The process that a fault hits, the other end if it hits a link, and the position of the cursor. */
interface Target {
  readonly node: string;
  readonly peer: string;
  readonly at: number;
}

/** Times that differ by less than this are the same instant. They can differ through rounding errors. */
const marginMs = 1e-6;

/** Returns the buttons for a process. */
export function processOffers(shown: Shown, system: System, target: Target): readonly Offer[] {
  const state = stateAt(shown, target.node, target.at);
  const canHappen = ({ kind }: FaultButton): boolean => {
    if (state === 'absent') return false;
    if (state === 'crashed' || kind === 'restart') return state === 'crashed' && kind === 'restart';
    return state === 'running' || (kind !== 'multicast' && kind !== 'pause');
  };
  const offers = offersOf(shown, faultsOf(system).filter(canHappen), target);
  return state === 'running' ? [...offers, ...crashesBetweenSends(shown, target)] : offers;
}

/** Returns the buttons for a link, or none if one of its ends has not started yet. */
export function linkOffers(shown: Shown, buttons: readonly FaultButton[], target: Target): readonly Offer[] {
  const isThere = [target.node, target.peer].every((node) => stateAt(shown, node, target.at) !== 'absent');
  return isThere ? offersOf(shown, buttons, target) : [];
}

/** Returns the buttons for a message. Their faults happen when it is sent, wherever the cursor is. */
export function messageOffers(shown: Shown, buttons: readonly FaultButton[], message: MessageLine): readonly Offer[] {
  const { lanes } = shown.diagram;
  const target = { node: lanes[message.from] ?? '', peer: lanes[message.to] ?? '', at: message.sentAt };
  return buttons.flatMap(({ kind, name }) => offerAt(shown, kind, name, target));
}

/** Returns a button for each of these faults, which happens right after everything that the cursor shows. */
export function offersOf(shown: Shown, buttons: readonly FaultButton[], target: Target): readonly Offer[] {
  const at = faultTime(shown, target.at);
  return buttons.flatMap(({ kind, name }) => offerAt(shown, kind, name, { ...target, at }));
}

function offerAt(
  { request: { plan }, diagram: { lanes } }: Shown,
  kind: FaultKind,
  name: string,
  target: Target,
): readonly Offer[] {
  return plan === undefined ? [] : [{ name, plan: withFault(plan, { kind, lanes, ...target }), at: target.at }];
}

/**
 * Rounds the cursor up to 0.1 ms. A step comes before other events of its instant, so a fault on an event would undo
 * what the reader has just seen, and has to wait another 0.1 ms. It need not wait for an earlier step of the plan.
 */
function faultTime({ request, diagram }: Shown, cursor: number): number {
  const tenths = Math.max(0, Math.ceil((cursor - marginMs) * 10));
  const isThen = (at: number): boolean => Math.abs(at - tenths / 10) < marginMs;
  const isStep = request.plan?.steps.some(({ at }) => isThen(at)) === true;
  return (!isStep && diagram.instants.some(isThen) ? tenths + 1 : tenths) / 10;
}

/**
 * A leader multicasts by sending to one member after another, all at the same instant, so the cursor cannot stand
 * between two sends. These buttons crash it in its multicast at the cursor, or else in its next one.
 */
function crashesBetweenSends({ request: { plan }, result }: Shown, { node, at: cursor }: Target): readonly Offer[] {
  const times = (result.sends ?? []).filter((send) => send.node === node).map(({ at }) => at);
  const at = times.find((time, index) => time >= cursor - marginMs && time === times[index + 1]);
  if (plan === undefined || at === undefined) return [];
  const total = times.filter((time) => time === at).length;
  // The step starts to count a little before the multicast, so it must also let the sends in between pass.
  const from = Math.floor((at + marginMs) * 10) / 10;
  const earlier = times.filter((time) => time >= from && time < at).length;
  return Array.from({ length: total - 1 }, (_, index): Offer => {
    const step = { type: 'crash-after-sends', at: from, node, sends: earlier + index + 1 } as const;
    const name = `crash at ${at.toFixed(1)} ms, after ${index + 1} of ${total} sends`;
    return { name, plan: { ...plan, steps: [...plan.steps, step] }, at };
  });
}

/** Returns the state of a process at a time. It is `absent` until the step that lets it join. */
export function stateAt(shown: Shown, node: string, cursor: number): 'absent' | 'running' | 'paused' | 'crashed' {
  const { request, diagram, timeline } = shown;
  const at = cursor + marginMs;
  if (request.plan?.steps.some((step) => step.type === 'join' && step.node === node && step.at > at)) return 'absent';
  const life = diagram.lives.findLast(({ lane, from }) => diagram.lanes[lane] === node && from <= at);
  if (life?.isCrash === true && life.until <= at) return 'crashed';
  return momentAt(timeline, cursor).workers.find((one) => one.node === node)?.state === 'paused' ? 'paused' : 'running';
}
