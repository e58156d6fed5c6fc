// The format of a plan, and its validation. A plan is the script of a lesson's simulated run: a list of timed steps,
// such as "n2 sends five messages" or "the leader crashes". It drives either a multicast group or a replicated log
// (Raft), or it adds faults to a study that has its own script (see story.ts).
//
// Users can save a plan, edit it and run it again, so `parsePlan` checks each step and limits the sizes and times.
// run-plan.ts executes the steps.
import type { Millis } from '@grp/core';
import { defined, isRecord } from '@grp/core/internal';
import type { GroupDelivery } from '@grp/sim/checkers';

/** The name of a node, or `leader` for whichever node is the leader when the step is executed. */
export type Who = string;

interface At {
  /** When the step is executed, in virtual ms since the plan began. A group forms before its plan begins. */
  readonly at: Millis;
}

/** One step of a plan. Plans are plain data, so that they can be saved, changed and run again. */
export type Step = At &
  (
    | {
        readonly type: 'multicast';
        readonly node: Who;
        readonly count: number;
        /** The node sends one message at a random moment in each interval of this length, `count` messages in all. */
        readonly everyMs: Millis;
      }
    | { readonly type: 'crash'; readonly node: Who }
    /** A leader multicasts by sending to one member after another. This step crashes it after `sends` such sends. */
    | { readonly type: 'crash-after-sends'; readonly node: Who; readonly sends: number }
    /** From now on, a leader crashes after each send of a multicast with probability 1 / `oneIn`. */
    | { readonly type: 'crash-chance'; readonly oneIn: number }
    /** The failure detectors of the nodes in `by` wrongly report `node` as down, for `lastsMs`. */
    | { readonly type: 'suspect'; readonly node: Who; readonly by: readonly string[]; readonly lastsMs: Millis }
    /** Starts a new node, which asks to join. In a group, it sends its request to `contact`. */
    | { readonly type: 'join'; readonly node: string; readonly contact: string }
    /** From now on, this share (0 to 1) of the messages on every link is lost. */
    | { readonly type: 'loss'; readonly share: number }
    | { readonly type: 'pause' | 'resume'; readonly node: Who }
    | { readonly type: 'partition'; readonly sides: readonly (readonly string[])[] }
    /** Ends all partitions and cuts. */
    | { readonly type: 'heal' }
    /** Cuts the link between two nodes in both directions, or repairs it. */
    | (Link & { readonly type: 'cut' | 'mend' })
    /** From now on, this share of the messages between the two nodes is lost. */
    | (Link & { readonly type: 'link-loss'; readonly share: number })
    /** From now on, messages between the two nodes take `extraMs` longer than the link's original delay. */
    | (Link & { readonly type: 'link-delay'; readonly extraMs: Millis })
    /** Restarts a crashed server with the data on its disk. Only a replicated log supports this step. */
    | { readonly type: 'restart'; readonly node: string }
    /** Makes each disk sync of the server take up to `extraMs` longer. Only a replicated log supports this step. */
    | { readonly type: 'slow-disk'; readonly node: Who; readonly extraMs: Millis }
  );

interface Link {
  readonly node: string;
  readonly peer: string;
}

/** The script of a simulated run: how many nodes it starts with, and what happens to them at which time. */
export interface Plan {
  /** The number of nodes at the start, from 1 to 32. They are named `n1`, `n2`, and so on. */
  readonly founders: number;
  readonly steps: readonly Step[];
  /** Virtual ms from the end of the last step to the end of the run. */
  readonly settleMs: Millis;
  /**
   * The range of network delays. In a group, each direction of each link draws its delay once, so links preserve the
   * order of messages, as in Erlang. A message can overtake another only when a `link-delay` step lowers the delay.
   */
  readonly delayMs: readonly [min: Millis, max: Millis];
  /**
   * The delivery guarantee that the checkers demand of a group, whichever protocol level it runs (default `agreed`).
   * The level `full` is also configured with it.
   */
  readonly delivery?: GroupDelivery;
  /** Used only by the quorum study: a write waits for `w` confirmations, and a read waits for `r` responses. */
  readonly quorum?: { readonly w: number; readonly r: number };
}

const stepsMax = 1_000;
/** One hour, in ms. */
const timeMax = 3_600_000;

/** Maps each field of a step to the entry of `checks` that validates it. */
type Fields = Readonly<Record<string, 'who' | 'name' | 'time' | 'count' | 'share' | 'names' | 'sides'>>;
const stepFields: Readonly<Record<Step['type'], Fields>> = {
  multicast: { node: 'who', count: 'count', everyMs: 'time' },
  crash: { node: 'who' },
  'crash-after-sends': { node: 'who', sends: 'count' },
  'crash-chance': { oneIn: 'count' },
  suspect: { node: 'who', by: 'names', lastsMs: 'time' },
  join: { node: 'who', contact: 'who' },
  loss: { share: 'share' },
  pause: { node: 'who' },
  resume: { node: 'who' },
  partition: { sides: 'sides' },
  heal: {},
  cut: { node: 'name', peer: 'name' },
  mend: { node: 'name', peer: 'name' },
  'link-loss': { node: 'name', peer: 'name', share: 'share' },
  'link-delay': { node: 'name', peer: 'name', extraMs: 'time' },
  restart: { node: 'name' },
  'slow-disk': { node: 'who', extraMs: 'time' },
};

/**
 * Validates a value from parsed JSON. Returns the plan, or a string that describes the first error. Unknown fields are
 * ignored.
 */
export function parsePlan(value: unknown): Plan | string {
  if (!isRecord(value)) return 'a plan is an object';
  const { founders, steps, settleMs, delayMs, delivery, quorum } = value;
  if (!isWhole(founders, 1, 32)) return 'founders is a number of 1 … 32';
  if (!isTime(settleMs)) return 'settleMs is a time in ms';
  const [min, max] = Array.isArray(delayMs) && delayMs.length === 2 ? (delayMs as unknown[]) : [];
  if (!isTime(min) || !isTime(max) || min > max) return 'delayMs is two times in ms, the smaller one first';
  if (delivery !== undefined && delivery !== 'agreed' && delivery !== 'safe') return 'delivery is agreed or safe';
  const sizes = readQuorum(quorum, founders);
  if (quorum !== undefined && sizes === undefined) return 'quorum has w and r, each of 1 … founders';

  const problem = stepsProblem(steps);
  if (problem !== undefined) return problem;
  return { founders, settleMs, delayMs: [min, max], steps: steps as Step[], ...defined({ delivery, quorum: sizes }) };
}

function readQuorum(quorum: unknown, founders: number): Plan['quorum'] {
  if (!isRecord(quorum)) return undefined;
  const { w, r } = quorum;
  return isWhole(w, 1, founders) && isWhole(r, 1, founders) ? { w, r } : undefined;
}

function stepsProblem(steps: unknown): string | undefined {
  if (!Array.isArray(steps) || steps.length > stepsMax) return `steps is a list of at most ${stepsMax}`;
  for (const [index, step] of steps.entries()) {
    const problem = stepProblem(step);
    if (problem !== undefined) return `step ${index + 1}: ${problem}`;
  }
  return undefined;
}

function stepProblem(step: unknown): string | undefined {
  if (!isRecord(step)) return 'not an object';
  const { type, at } = step;
  if (typeof type !== 'string' || !Object.hasOwn(stepFields, type)) return `no such type: ${String(type)}`;
  if (!isTime(at)) return 'at is a time in ms';
  const fields = Object.entries(stepFields[type as Step['type']]);
  const wrong = fields.find(([name, kind]) => !checks[kind](step[name]));
  return wrong === undefined ? undefined : `${wrong[0]} is missing or wrong`;
}

const checks: Readonly<Record<Fields[string], (value: unknown) => boolean>> = {
  who: isName,
  name: (value) => value !== 'leader' && isName(value),
  time: isTime,
  count: (value) => isWhole(value, 1, 10_000),
  share: (value) => typeof value === 'number' && value >= 0 && value <= 1,
  names: (value) => Array.isArray(value) && value.length <= 64 && value.every(isName),
  sides: (value) => Array.isArray(value) && value.length <= 64 && value.every((side) => checks.names(side)),
};

function isName(value: unknown): value is string {
  return value === 'leader' || (typeof value === 'string' && /^[a-z]{1,8}\d{0,3}$/.test(value));
}

function isTime(value: unknown): value is number {
  return typeof value === 'number' && value >= 0 && value <= timeMax;
}

function isWhole(value: unknown, min: number, max: number): value is number {
  return typeof value === 'number' && Number.isInteger(value) && value >= min && value <= max;
}
