// The lab's lessons as the page sees them, and the translation from a URL to the run that it asks for.
//
// A run of the simulator is determined by four things, which together make a `LabRequest`:
// - The scenario is the name of a lesson.
// - The level is the variant to run: one of the lesson's multicast protocols, or one of the rules that it compares.
// - The seed determines all random choices.
// - The plan is the script of the run: how many nodes there are, and which writes and faults happen when.
//
// Besides a lesson, a URL can name the playground or a step of the Raft course (course.ts). Both are runs of the lesson
// `raft` with a different plan.
import { defined, parseRecord } from '@grp/core/internal';
import { parsePlan, type Lesson as LabLesson, type Plan } from '@grp/lab/internal';
import { seedMax } from '../route.ts';
import { course, stepOfName, type CourseStep } from './course.ts';
import type { System } from './faults.ts';

/**
 * A lesson as plain data. Its `kind` is `group` if it runs a multicast group under one of several protocols, or `study`
 * if it shows the same events under different rules.
 */
export interface Lesson extends Pick<
  LabLesson,
  'name' | 'kind' | 'question' | 'explanation' | 'seed' | 'expect' | 'hidden' | 'plan'
> {
  /** The level that the lesson was written for, which is the default. */
  readonly level: string;
  /** Maps the name of each level to a short description. */
  readonly levels: Readonly<Record<string, string>>;
  /** A multiple-choice question that the reader answers before seeing how the run ends. */
  readonly guess: Pick<LabLesson['guess'], 'question' | 'options'>;
  /** The kind of system that is simulated. It determines which faults the reader can add. */
  readonly system: System;
}

/** All lessons, in the order in which they are taught. */
export type Catalogue = readonly Lesson[];

/** Specifies a run. The same request gives the same run, in every browser and in Node.js. */
export interface LabRequest {
  readonly scenario: string;
  readonly level: string;
  readonly seed: number;
  /** The lesson's own plan, or one that the reader has changed. Undefined if the lesson has no plan. */
  readonly plan?: Plan;
}

const firstLesson = 'gms2-crash';

/**
 * The name of the playground in a URL. The playground is a Raft cluster in which only the reader causes writes and
 * faults: it is the lesson `raft` with a plan that starts out without steps.
 */
export const playgroundName = 'playground';
const playgroundPlan: Plan = { founders: 5, settleMs: 3_000, delayMs: [5, 15], steps: [] };

/**
 * The run that is shown on the lab's front page. It has its own seed, so that it doesn't give away a lesson's answer.
 */
export const introRequest: LabRequest = {
  scenario: 'raft',
  level: 'paper',
  seed: 7,
  plan: {
    founders: 5,
    settleMs: 150,
    delayMs: [10, 20],
    steps: [
      { type: 'multicast', at: 330, node: 'leader', count: 1, everyMs: 1 },
      { type: 'crash', at: 470, node: 'leader' },
      { type: 'multicast', at: 850, node: 'leader', count: 1, everyMs: 1 },
    ],
  },
};

/** Whether a request is for the playground, whatever steps the reader has added. */
export function isPlayground({ scenario, plan }: LabRequest): boolean {
  return scenario === 'raft' && JSON.stringify({ ...plan, steps: [] }) === JSON.stringify(playgroundPlan);
}

/** Returns the lesson with this name, or the default lesson if the name is unknown. */
export function lessonOf(catalogue: Catalogue, name: string): Lesson {
  const known = catalogue.find((one) => one.name === name) ?? catalogue.find((one) => one.name === firstLesson);
  return known ?? (catalogue[0] as Lesson);
}

/** The parameters of a URL that specify a run. */
interface Given {
  readonly scenario: string;
  readonly level?: string | undefined;
  readonly seed?: number | undefined;
  readonly plan?: string | undefined;
}

/**
 * Builds a request from the parameters of a URL. The defaults of the lesson, the playground or the step of the course
 * replace missing parameters, and also invalid ones, which `damageOf` reports.
 */
export function requestOf(catalogue: Catalogue, given: Given): LabRequest {
  const original = originalRequest(catalogue, given.scenario);
  const { levels } = lessonOf(catalogue, original.scenario);
  const level = given.level !== undefined && Object.hasOwn(levels, given.level) ? given.level : original.level;
  const plan = original.plan === undefined ? undefined : (parsePlanText(given.plan) ?? original.plan);
  return { scenario: original.scenario, level, seed: given.seed ?? original.seed, ...defined({ plan }) };
}

function originalRequest(catalogue: Catalogue, name: string): LabRequest {
  const step = course[stepOfName(name) ?? -1];
  if (step !== undefined) return requestOfStep(step);
  if (name === playgroundName) return { ...originalRequest(catalogue, 'raft'), plan: playgroundPlan };
  const { name: scenario, level, seed, plan } = lessonOf(catalogue, name);
  return { scenario, level, seed, ...defined({ plan }) };
}

/** Says why the parameters of a URL or a saved run don't specify a run. Returns undefined if they do. */
export function damageOf(catalogue: Catalogue, given: Given & { readonly beside?: string }): string | undefined {
  const { scenario, level, plan, beside } = given;
  const request = requestOf(catalogue, given);
  const isKnown = request.scenario === scenario || scenario === playgroundName || stepOfName(scenario) !== undefined;
  if (!isKnown) return `there is no lesson "${scenario}"`;
  if (level !== undefined && level !== request.level) return `this lesson has no level "${level}"`;
  if (plan !== undefined && parsePlanText(plan) === undefined) return 'its plan is incomplete or invalid';
  if (beside === undefined || parseBeside(catalogue, request.scenario, beside) !== undefined) return undefined;
  return 'the run to compare with is incomplete or invalid';
}

export function requestOfStep({ seed, plan }: CourseStep): LabRequest {
  return { scenario: 'raft', level: 'paper', seed, plan };
}

/**
 * Parses the URL parameter `beside`, which specifies a second run of the same lesson to compare with. Returns undefined
 * if the parameter is missing or invalid.
 */
export function parseBeside(catalogue: Catalogue, scenario: string, text: string | undefined): LabRequest | undefined {
  const { level, seed, plan } = parseRecord(text ?? '') ?? {};
  if (typeof level !== 'string' || !isSeed(seed)) return undefined;
  const given = { scenario, level, seed, plan: plan === undefined ? undefined : JSON.stringify(plan) };
  return damageOf(catalogue, given) === undefined ? requestOf(catalogue, given) : undefined;
}

export function isSeed(value: unknown): value is number {
  return typeof value === 'number' && Number.isInteger(value) && value >= 0 && value <= seedMax;
}

/** Formats a request for the URL parameter `beside`. The plan is left out unless the reader has changed it. */
export function besideText(catalogue: Catalogue, request: LabRequest): string {
  const { level, seed, plan } = request;
  return JSON.stringify({ level, seed, ...(!isOwnPlan(catalogue, request) && { plan }) });
}

/** Whether a request uses the lesson's plan unchanged. */
export function isOwnPlan(catalogue: Catalogue, { scenario, plan }: LabRequest): boolean {
  return JSON.stringify(lessonOf(catalogue, scenario).plan) === JSON.stringify(plan);
}

/** Parses a plan from JSON. Returns undefined if the text is missing or is not a valid plan. */
export function parsePlanText(text: string | undefined): Plan | undefined {
  const plan = parsePlan(parseRecord(text ?? ''));
  return typeof plan === 'string' ? undefined : plan;
}
