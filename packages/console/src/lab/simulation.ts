// Runs the lab's simulations for the page.
//
// The simulator runs in a Web Worker (page/lab/worker.ts), so that a long run doesn't freeze the page. The page sends a
// `WorkerRequest`, and the worker calls `makeCatalogue`, `simulate`, `shrink` or `readRecordings` and sends back a
// `WorkerReply`. Results must therefore be plain data, without functions. `checksAt` is different: the page calls it
// directly, to evaluate a result at the time cursor.
//
// Terms:
// - A "lesson" is an experiment with a multiple-choice question (`guess`). A request names it in `scenario`.
// - A "level" is the variant of the lesson to run, such as one of its multicast protocols.
// - A "plan" is the script of a run: how many nodes there are, and which writes and faults happen when.
// - A "checker" verifies one guarantee, such as total order, and reports its violations. A lesson's `expect` lists, for
//   each level, the checkers that are meant to fail.
import { defined } from '@grp/core/internal';
import {
  labLessons,
  progressCheckers,
  type LeaderSend,
  type Lesson,
  type Plan,
  type ServerState,
} from '@grp/lab/internal';
import { mergeRecordings, parseRecordingFile, type NodeRecording, type SpaceTimeEvent } from '@grp/lab/trace';
import { groupCheckers } from '@grp/sim/checkers';
import { isOwnPlan, type Catalogue, type LabRequest } from './catalogue.ts';

/** The result of a simulated run, or a recording of real nodes in the same form. */
export interface LabResult {
  /** The processes, in the order in which they are drawn. */
  readonly lanes: readonly string[];
  readonly events: readonly SpaceTimeEvent[];
  /** The SHA-256 of the run's events, in hex. It is empty for a recording. */
  readonly traceHash: string;
  readonly violations: readonly Violation[];
  /** The names of the checkers to list for this run, whether or not they found a violation. */
  readonly checkers: readonly string[];
  /** If the faults don't allow a recovery, the reason why progress was not checked. */
  readonly unchecked?: string | undefined;
  /** For a group, the sends of its leaders, between which the reader can crash them. */
  readonly sends?: readonly LeaderSend[] | undefined;
  /** The checkers that the lesson expects to fail at this level. Undefined for a changed plan or a recording. */
  readonly expected: readonly string[] | undefined;
  /** For a group, the position at which the members' orders of delivery diverge, with an explanation. */
  readonly divergence: { readonly position: number; readonly sentence: string } | undefined;
  /** The lesson's measurements. */
  readonly facts: readonly { readonly what: string; readonly value: string }[];
  /** The index of the correct option for the lesson's question, or -1 for a recording. */
  readonly answer: number;
  /** The time at which the diagram starts to give that answer away, in ms of simulated time. */
  readonly toldAt: number;
  /** The states of the servers of a replicated log, in order of time. */
  readonly servers?: readonly ServerState[] | undefined;
  /** How many events were left out of `events` because of a limit. */
  readonly omittedCount: number;
  /** How long the simulation took in real time. */
  readonly tookMs: number;
}

/** Returns all lessons without their functions, which the worker cannot send to the page. */
export function makeCatalogue(): Catalogue {
  return labLessons.map(({ name, kind, question, explanation, seed, expect, hidden, plan, guess, ...lesson }) => ({
    name,
    kind,
    question,
    explanation,
    seed,
    expect,
    hidden,
    ...defined({ plan }),
    level: lesson.variant,
    levels: lesson.variants,
    // This decides which faults the reader can add. A `story` is scripted in code, and a `log` is a replicated log.
    system: kind === 'group' ? 'group' : lesson.isStory === true ? 'story' : 'log',
    guess: { question: guess.question, options: guess.options },
  }));
}

/** Simulates a run to its end. `now` is a real clock, which is used only for `tookMs`. */
export async function simulate(catalogue: Catalogue, request: LabRequest, now: () => number): Promise<LabResult> {
  const startedAt = now();
  const { plan, scenario, level, seed } = request;
  const lesson = lessonNamed(scenario);
  const report = await lesson.run(level, seed, plan);
  const { trace, traceHash, violations, unchecked, facts, group, servers } = report;
  const { lanes, events, omittedCount } = trace;

  // A report doesn't name the checkers that passed, so work out which to list. For a group, use the same options as its
  // run: the plan's delivery guarantee, and no demand that each view has a majority. For any other lesson, list the
  // checkers that it expects to fail at any of its levels.
  const checkers =
    group === undefined
      ? Object.values(lesson.expect).flat()
      : groupCheckers({ delivery: plan?.delivery ?? 'agreed', quorum: 'none' }).map(({ name }) => name);
  return {
    lanes,
    events,
    traceHash,
    violations,
    unchecked,
    sends: group?.sends,
    facts,
    servers,
    omittedCount,
    divergence: group?.divergence,
    answer: lesson.guess.answer(report),
    toldAt: lesson.guess.toldAt(report),
    checkers: [...new Set(checkers)].filter((name) => unchecked === undefined || !progressCheckers.includes(name)),
    expected: isOwnPlan(catalogue, request) ? (lesson.expect[level] ?? []) : undefined,
    tookMs: now() - startedAt,
  };
}

function lessonNamed(name: string): Lesson {
  const lesson = labLessons.find((known) => known.name === name);
  if (lesson === undefined) throw new Error(`there is no lesson ${name}`);
  return lesson;
}

/**
 * Merges the files that nodes wrote with `--record` into one run.
 * @throws Error if a file is not a valid recording. The message names the file and the problem.
 */
export function readRecordings(files: readonly { readonly name: string; readonly text: string }[]): LabResult {
  const recordings = files.map(({ name, text }): NodeRecording => {
    const recording = parseRecordingFile(text);
    if (typeof recording === 'string') throw new Error(`${name} is not a recording of a node: ${recording}`);
    return recording;
  });
  const { lanes, events, omittedCount } = mergeRecordings(recordings);
  return {
    lanes,
    events,
    omittedCount,
    traceHash: '',
    violations: [],
    checkers: [],
    expected: undefined,
    divergence: undefined,
    facts: [],
    answer: -1,
    toldAt: Infinity,
    tookMs: 0,
  };
}

/**
 * Reduces a plan to a small one that still violates `checker` (delta debugging; Zeller, Hildebrandt 2002). It keeps
 * removing a step or shortening a series of multicasts, until no single reduction preserves the violation. Returns the
 * plan unchanged if it doesn't violate the checker.
 */
export async function shrink(request: LabRequest & { readonly plan: Plan }, checker: string): Promise<Plan> {
  const { level, seed, scenario } = request;
  const lesson = lessonNamed(scenario);
  const violates = async (plan: Plan): Promise<boolean> =>
    (await lesson.run(level, seed, plan)).violations.some((violation) => violation.checker === checker);
  let { plan } = request;
  if (!(await violates(plan))) return plan;
  for (let isSmaller = true; isSmaller;) {
    isSmaller = false;
    for (const candidate of smallerPlans(plan)) {
      if (!(await violates(candidate))) continue;
      plan = candidate;
      isSmaller = true;
      break;
    }
  }
  return plan;
}

/** Yields the plans that lack one step, and then the plans in which one step sends fewer multicasts. */
function* smallerPlans(plan: Plan): Generator<Plan> {
  const { steps } = plan;
  for (let index = steps.length - 1; index >= 0; index--) yield { ...plan, steps: steps.toSpliced(index, 1) };
  for (const [index, step] of steps.entries()) {
    if (step.type === 'multicast' && step.count > 1) {
      for (const count of new Set([1, Math.floor(step.count / 2), step.count - 1])) {
        if (count > 0) yield { ...plan, steps: steps.with(index, { ...step, count }) };
      }
    }
  }
}

/** A checker and its result at an instant. */
export interface Check {
  readonly name: string;
  /**
   * - `holds`: the whole run has no violation.
   * - `broken`: the first violation has already happened.
   * - `ahead`: the first violation happens later in the run.
   */
  readonly state: 'holds' | 'broken' | 'ahead';
  /** The time and message of the first violation. They are undefined and empty if the checker holds. */
  readonly at: number | undefined;
  readonly message: string;
}

/** A violation that a checker has reported. */
interface Violation {
  readonly checker: string;
  readonly message: string;
  readonly at?: number | undefined;
  /** The process whose event caused the violation. */
  readonly node?: string | undefined;
}

/** Returns the state of each checker at the time `at`. A violation without a time is placed at the end of the run. */
export function checksAt(
  names: readonly string[],
  violations: readonly Violation[],
  { at, endsAt }: { readonly at: number; readonly endsAt: number },
): readonly Check[] {
  const all = [...new Set([...names, ...violations.map(({ checker }) => checker)])];
  return all.map((name) => {
    const ownViolations = violations.filter(({ checker }) => checker === name);
    const first = ownViolations.toSorted((a, b) => (a.at ?? endsAt) - (b.at ?? endsAt))[0];
    if (first === undefined) return { name, state: 'holds', at: undefined, message: '' };
    const brokeAt = Math.min(first.at ?? endsAt, endsAt);
    return { name, state: at >= brokeAt ? 'broken' : 'ahead', at: brokeAt, message: first.message };
  });
}

/** A request from the page to the worker. */
export type WorkerRequest =
  | { readonly type: 'catalogue' }
  | { readonly type: 'run'; readonly request: LabRequest }
  | { readonly type: 'shrink'; readonly request: LabRequest & { readonly plan: Plan }; readonly checker: string }
  | { readonly type: 'recordings'; readonly files: readonly { readonly name: string; readonly text: string }[] };

/** The result for each type of request. */
export interface WorkerResults {
  readonly catalogue: Catalogue;
  readonly run: LabResult;
  readonly shrink: Plan;
  readonly recordings: LabResult;
}

/** The worker's reply to the request with this `id`. It has either the result or, in `problem`, an error message. */
export interface WorkerReply {
  readonly id: number;
  readonly answer?: WorkerResults[keyof WorkerResults];
  readonly problem?: string;
}
