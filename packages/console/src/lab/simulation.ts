import { defined } from '@grp/core';
import { labLessons, type Lesson, type Plan, type ServerState } from '@grp/lab';
import { mergeRecordings, parseRecordingFile, type NodeRecording, type SpaceTimeEvent } from '@grp/lab/trace';
import { groupCheckers } from '@grp/sim/checkers';
import { isOwnPlan, type Catalogue, type LabRequest } from './catalogue.ts';

/** A run, simulated or recorded: plain data, so that it can cross from a worker to the page. */
export interface LabResult {
  /** The processes, in the order in which they are drawn. */
  readonly lanes: readonly string[];
  readonly events: readonly SpaceTimeEvent[];
  /** SHA-256, in hex; empty for recordings. */
  readonly traceHash: string;
  readonly violations: readonly Finding[];
  /** Every property that was judged, kept or not. */
  readonly checkers: readonly string[];
  /** The checkers that are known to fail here; undefined for a plan that is in no table. */
  readonly expected: readonly string[] | undefined;
  /** Where deliveries part, and why. */
  readonly divergence: { readonly position: number; readonly sentence: string } | undefined;
  /** The measurements of a study. */
  readonly facts: readonly { readonly what: string; readonly value: string }[];
  /** Which of the options of the lesson's guess is right, from 0. */
  readonly answer: number;
  /** When the diagram begins to show that answer, in virtual ms. */
  readonly toldAt: number;
  /** The states of the servers of a replicated log, in order of time. */
  readonly servers?: readonly ServerState[] | undefined;
  /** Events that happened and are not here, because a limit was reached. */
  readonly omittedCount: number;
  readonly tookMs: number;
}

/** All lessons, without their functions, which cannot cross from a worker to the page. */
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
    system: kind === 'group' ? 'group' : lesson.isStory === true ? 'story' : 'log',
    guess: { question: guess.question, options: guess.options },
  }));
}

/** Runs it to its end, in virtual time. `now` measures how long that really took. */
export async function simulate(catalogue: Catalogue, request: LabRequest, now: () => number): Promise<LabResult> {
  const startedAt = now();
  const { plan, scenario, level, seed } = request;
  const lesson = lessonNamed(scenario);
  const report = await lesson.run(level, seed, plan);
  const { trace, traceHash, violations, facts, group, servers } = report;
  const { lanes, events, omittedCount } = trace;
  const checkers =
    group === undefined
      ? Object.values(lesson.expect).flat()
      : groupCheckers({ delivery: plan?.delivery ?? 'agreed', quorum: 'none' }).map(({ name }) => name);
  return {
    lanes,
    events,
    traceHash,
    violations,
    facts,
    servers,
    omittedCount,
    divergence: group?.divergence,
    answer: lesson.guess.answer(report),
    toldAt: lesson.guess.toldAt(report),
    checkers: [...new Set(checkers)],
    expected: isOwnPlan(catalogue, request) ? (lesson.expect[level] ?? []) : undefined,
    tookMs: now() - startedAt,
  };
}

function lessonNamed(name: string): Lesson {
  const lesson = labLessons.find((known) => known.name === name);
  if (lesson === undefined) throw new Error(`there is no lesson ${name}`);
  return lesson;
}

/** The files that nodes wrote with `--record`, as one run. @throws Error with what is wrong with which file */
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
 * The shortest plan, found by leaving steps out one by one and making multicasts shorter, that still breaks the same
 * checker (delta debugging; Zeller, Hildebrandt 2002). The same plan when nothing was broken.
 */
export async function shrink(request: LabRequest & { readonly plan: Plan }, checker: string): Promise<Plan> {
  const { level, seed, scenario } = request;
  const lesson = lessonNamed(scenario);
  const breaks = async (plan: Plan): Promise<boolean> =>
    (await lesson.run(level, seed, plan)).violations.some((violation) => violation.checker === checker);
  let { plan } = request;
  if (!(await breaks(plan))) return plan;
  for (let isSmaller = true; isSmaller;) {
    isSmaller = false;
    for (const candidate of smaller(plan)) {
      if (!(await breaks(candidate))) continue;
      plan = candidate;
      isSmaller = true;
      break;
    }
  }
  return plan;
}

function* smaller(plan: Plan): Generator<Plan> {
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
  /** `broken`: the first violation has happened. `ahead`: it will happen later in the run. */
  readonly state: 'holds' | 'broken' | 'ahead';
  readonly at: number | undefined;
  readonly message: string;
}

interface Finding {
  readonly checker: string;
  readonly message: string;
  readonly at?: number | undefined;
  /** The process whose event broke it. */
  readonly node?: string | undefined;
}

/** Every checker with its state at an instant. A violation without a time is shown at the end. */
export function checksAt(
  names: readonly string[],
  violations: readonly Finding[],
  { at, endsAt }: { readonly at: number; readonly endsAt: number },
): readonly Check[] {
  const all = [...new Set([...names, ...violations.map(({ checker }) => checker)])];
  return all.map((name) => {
    const own = violations.filter(({ checker }) => checker === name);
    const first = own.toSorted((a, b) => (a.at ?? endsAt) - (b.at ?? endsAt))[0];
    if (first === undefined) return { name, state: 'holds', at: undefined, message: '' };
    const brokeAt = Math.min(first.at ?? endsAt, endsAt);
    return { name, state: at >= brokeAt ? 'broken' : 'ahead', at: brokeAt, message: first.message };
  });
}

/** The requests of the page to the simulator. */
export type WorkerRequest =
  | { readonly type: 'catalogue' }
  | { readonly type: 'run'; readonly request: LabRequest }
  | { readonly type: 'shrink'; readonly request: LabRequest & { readonly plan: Plan }; readonly checker: string }
  | { readonly type: 'recordings'; readonly files: readonly { readonly name: string; readonly text: string }[] };

/** The answer to each question. */
export interface WorkerResults {
  readonly catalogue: Catalogue;
  readonly run: LabResult;
  readonly shrink: Plan;
  readonly recordings: LabResult;
}

export interface WorkerReply {
  readonly id: number;
  readonly answer?: WorkerResults[keyof WorkerResults];
  readonly problem?: string;
}
