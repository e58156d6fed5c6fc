// The faults that a reader of the lab can inject with a click, and the descriptions of a plan's steps.
//
// A plan is the script of a simulated run: a list of steps such as "n2 crashes at 400 ms". The page never changes a
// simulation in progress. Instead, `withFault` appends steps to the plan, and the page runs the new plan from the
// start. The simulator is deterministic, so the run stays the same up to the new steps.
//
// Times are in ms of simulated time. A plan's `founders` is the number of processes at the start, named n1, n2, ….
import { listText, groupBy } from '@grp/core/internal';
import type { Plan, Step } from '@grp/lab/internal';

/**
 * The kind of system that a lesson simulates:
 * - `group`: a multicast group whose members agree on views, which are numbered member lists.
 * - `log`: a replicated log whose servers have disks.
 * - `story`: a lesson whose events are scripted in code, so that the plan only adds faults.
 */
export type System = 'group' | 'log' | 'story';

/** Where and when a fault happens. */
interface Place {
  readonly node: string;
  /** For a fault of a link or a message, the process at the other end. */
  readonly peer: string;
  readonly at: number;
}

export interface Fault extends Place {
  readonly kind: FaultKind;
  /** The names of all processes in the run. */
  readonly lanes: readonly string[];
}

export interface FaultButton {
  readonly kind: FaultKind;
  readonly name: string;
  /** The systems for which the button is offered. By default, it is offered for all. */
  readonly only?: readonly System[];
}

/** The share of messages that a lossy link drops. */
const lossShare = 0.3;
/** How much longer a delayed link or message takes. */
const delayMs = 50;
/** Each flush of a slow disk takes up to this much longer. */
const diskMs = 400;

/**
 * Translates each fault into the steps of a plan. A few "faults" are really repairs or ordinary actions, such as a
 * join. `others` are all processes except `node`, and `newcomer` is an unused name for a process that joins.
 */
const stepsOf = {
  crash: ({ at, node }) => [{ type: 'crash', at, node }],
  restart: ({ at, node }) => [{ type: 'restart', at, node }],
  pause: ({ at, node }) => [
    { type: 'pause', at, node },
    { type: 'resume', at: at + 200, node },
  ],
  join: ({ at, node, newcomer }) => [{ type: 'join', at, node: newcomer, contact: node }],
  suspect: ({ at, node, others }) => [{ type: 'suspect', at, node, by: others, lastsMs: 200 }],
  'slow-disk': ({ at, node }) => [{ type: 'slow-disk', at, node, extraMs: diskMs }],
  // Use cuts, because they accumulate. A partition step would replace the previous partition, and so reconnect a
  // process that was isolated earlier.
  isolate: ({ at, node, others }) => others.map((peer) => ({ type: 'cut', at, node, peer })),
  multicast: ({ at, node }) => [{ type: 'multicast', at, node, count: 1, everyMs: 1 }],
  cut: ({ at, node, peer }) => [{ type: 'cut', at, node, peer }],
  mend: ({ at, node, peer }) => [{ type: 'mend', at, node, peer }],
  'link-loss': ({ at, node, peer }) => [{ type: 'link-loss', at, node, peer, share: lossShare }],
  'link-delay': ({ at, node, peer }) => [{ type: 'link-delay', at, node, peer, extraMs: delayMs }],
  // Undoes the link's cut, loss and delay.
  'link-well': ({ at, node, peer }) => [
    { type: 'mend', at, node, peer },
    { type: 'link-loss', at, node, peer, share: 0 },
    { type: 'link-delay', at, node, peer, extraMs: 0 },
  ],
  // No step targets a single message, so these two faults affect the whole link for a moment, and then reset its loss
  // or delay to 0. The moment extends 0.1 ms to each side, because `at` is the rounded time of the send.
  'lose-message': ({ at, node, peer }) => [
    { type: 'link-loss', at: roundToTenths(at - 0.1), node, peer, share: 1 },
    { type: 'link-loss', at: roundToTenths(at + 0.1), node, peer, share: 0 },
  ],
  'delay-message': ({ at, node, peer }) => [
    { type: 'link-delay', at: roundToTenths(at - 0.1), node, peer, extraMs: delayMs },
    { type: 'link-delay', at: roundToTenths(at + 0.1), node, peer, extraMs: 0 },
  ],
  // Ends all cuts and partitions, whereas `mend` repairs a single link.
  heal: ({ at }) => [{ type: 'heal', at }],
} satisfies Readonly<
  Record<string, (place: Place & { others: readonly string[]; newcomer: string }) => readonly Step[]>
>;

/** The faults that a click can cause in a process, in a link, or in the whole network. */
export type FaultKind = keyof typeof stepsOf;

/** The buttons that are shown for a process. */
const processFaults: readonly FaultButton[] = [
  { kind: 'crash', name: 'crash' },
  { kind: 'restart', name: 'restart', only: ['log'] },
  { kind: 'pause', name: 'pause for 200 ms' },
  { kind: 'slow-disk', name: `slow disk, up to ${diskMs} ms`, only: ['log'] },
  { kind: 'suspect', name: 'others suspect it wrongly', only: ['group'] },
  { kind: 'isolate', name: 'cut it off' },
  { kind: 'join', name: 'a new process joins through it', only: ['group', 'log'] },
  { kind: 'multicast', name: 'let it ask for a change', only: ['group', 'log'] },
];

/** The buttons that are shown for a link. */
export const linkFaults: readonly FaultButton[] = [
  { kind: 'cut', name: 'cut' },
  { kind: 'mend', name: 'mend' },
  { kind: 'link-loss', name: `lose ${lossShare * 100} %` },
  { kind: 'link-delay', name: `delay by ${delayMs} ms` },
  { kind: 'link-well', name: 'as at first' },
];

/** The buttons that are shown for a message. These faults must be placed at the time when the message is sent. */
export const messageFaults: readonly FaultButton[] = [
  { kind: 'lose-message', name: 'lose it' },
  { kind: 'delay-message', name: `delay it by ${delayMs} ms` },
];

/** The button that is shown for the whole network. */
export const networkFaults: readonly FaultButton[] = [{ kind: 'heal', name: 'heal all cuts and splits' }];

/** Returns the buttons that can be shown for a process in this kind of system. */
export function faultsOf(system: System): readonly FaultButton[] {
  return processFaults.filter(({ only }) => only === undefined || only.includes(system));
}

/** Returns a copy of the plan with the fault's steps added. The fault's time is rounded to 0.1 ms. */
export function withFault(plan: Plan, { kind, lanes, ...place }: Fault): Plan {
  const others = lanes.filter((lane) => lane !== place.node);
  const steps = stepsOf[kind]({ ...place, at: roundToTenths(place.at), others, newcomer: newName(plan, lanes) });
  return { ...plan, steps: [...plan.steps, ...steps] };
}

/**
 * Returns the processes that cannot reach any other process at the given time, because of the plan's cuts and
 * partitions. Crashes and lossy links are not taken into account.
 */
export function cutOffAt({ founders, steps }: Plan, at: number): readonly string[] {
  const nodes = new Set(Array.from({ length: founders }, (_, index) => `n${index + 1}`));
  const cuts = new Set<string>();
  let sides: readonly (readonly string[])[] = [];
  const linkOf = (one: string, other: string): string => [one, other].toSorted().join();

  // Replay the steps up to `at`, to find the processes, the cut links and the sides of the partition at that time.
  for (const step of steps.filter((one) => one.at <= at + 1e-6).toSorted((a, b) => a.at - b.at)) {
    if (step.type === 'join') nodes.add(step.node);
    if (step.type === 'partition') sides = step.sides.map((side) => side.filter((node) => nodes.has(node)));
    if (step.type === 'cut' && nodes.has(step.node) && nodes.has(step.peer)) cuts.add(linkOf(step.node, step.peer));
    if (step.type === 'mend') cuts.delete(linkOf(step.node, step.peer));
    if (step.type === 'heal') {
      cuts.clear();
      sides = [];
    }
  }

  // This is -1 for any process that the partition doesn't list, so those processes form one more side.
  const sideOf = (node: string): number => sides.findLastIndex((side) => side.includes(node));
  const reaches = (one: string, other: string): boolean =>
    one !== other && sideOf(one) === sideOf(other) && !cuts.has(linkOf(one, other));
  return nodes.size < 2 ? [] : [...nodes].filter((node) => ![...nodes].some((other) => reaches(node, other)));
}

function roundToTenths(at: number): number {
  return Math.max(0, Math.round(at * 10) / 10);
}

/** Returns a name for a new process, with a higher number than any process in the run or the plan. */
function newName({ founders, steps }: Plan, lanes: readonly string[]): string {
  const joining = steps.flatMap((step) => (step.type === 'join' ? [step.node] : []));
  const usedNumbers = [...lanes, ...joining].map((name) => Number(name.slice(1))).filter(Number.isInteger);
  return `n${Math.max(founders, ...usedNumbers) + 1}`;
}

/** The description of each type of step. A "change" is a multicast in a group, or a write to a replicated log. */
const stepTexts: { readonly [Type in Step['type']]: (step: Step & { readonly type: Type }) => string } = {
  multicast: ({ node, count, everyMs }) =>
    `${node} asks for ${count === 1 ? 'a change' : `${count} changes, one each ${everyMs} ms`}`,
  crash: ({ node }) => `${node} crashes`,
  restart: ({ node }) => `${node} starts again, with what is on its disk`,
  'crash-after-sends': ({ node, sends }) =>
    `${node} will crash after ${sends} more ${sends === 1 ? 'send' : 'sends'} of a multicast`,
  'crash-chance': ({ oneIn }) => `from now on each send of a multicast kills its sender with probability 1/${oneIn}`,
  suspect: ({ node, by, lastsMs }) =>
    `${listText(by)} wrongly ${by.length === 1 ? 'suspects' : 'suspect'} ${node} for ${lastsMs} ms`,
  join: ({ node, contact }) => `${node} joins through ${contact}`,
  pause: ({ node }) => `${node} pauses`,
  resume: ({ node }) => `${node} continues`,
  'slow-disk': ({ node, extraMs }) =>
    extraMs === 0
      ? `the disk of ${node} is as fast as at first`
      : `each flush of the disk of ${node} takes up to ${extraMs} ms longer`,
  loss: ({ share }) => (share === 0 ? 'nothing is lost from now on' : `${percent(share)} are lost from now on`),
  partition: ({ sides }) => `the network splits: ${sides.map((side) => listText(side)).join(' | ')}`,
  heal: () => 'the network heals',
  cut: ({ node, peer }) => `the link ${node} – ${peer} is cut`,
  mend: ({ node, peer }) => `the link ${node} – ${peer} is whole`,
  'link-loss': ({ node, peer, share }) =>
    `the link ${node} – ${peer} loses ${share === 0 ? 'nothing' : percent(share)}`,
  'link-delay': ({ node, peer, extraMs }) =>
    `the link ${node} – ${peer} ${extraMs === 0 ? 'is as fast as at first' : `takes ${extraMs} ms longer`}`,
};

/** Describes a step in words. */
export function stepText(step: Step): string {
  return (stepTexts[step.type] as (step: Step) => string)(step);
}

/** A line in the list of a plan's steps. */
interface PlanLine {
  readonly at: number;
  readonly text: string;
  readonly steps: readonly Step[];
}

/** Describes a plan's steps in order of time. Simultaneous cuts of one process's links share a line. */
export function planLines({ steps }: Plan): readonly PlanLine[] {
  const sorted = steps.toSorted((one, other) => one.at - other.at);
  // Any step other than a cut is its own key, so it gets a line to itself.
  const groups = groupBy(sorted, (step) => (step.type === 'cut' ? `${step.at} ${step.node}` : step));
  return [...groups.values()].map((group) => {
    const first = group[0] as Step;
    const peers = group.flatMap((step) => (step.type === 'cut' ? step.peer : []));
    const isShared = first.type === 'cut' && peers.length > 1;
    const text = isShared ? `${first.node} is cut off from ${listText(peers)}` : stepText(first);
    return { at: first.at, text, steps: group };
  });
}

function percent(share: number): string {
  return `${Math.round(share * 1_000) / 10} %`;
}
