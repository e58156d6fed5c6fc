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

/**
 * Builds a request from the parameters of a URL. The lesson's defaults replace missing or invalid parameters. A step of
 * the course has a fixed run, so it ignores all parameters but its name.
 */
export function requestOf(
  catalogue: Catalogue,
  given: {
    readonly scenario: string;
    readonly level?: string | undefined;
    readonly seed?: number | undefined;
    readonly plan?: string | undefined;
  },
): LabRequest {
  const step = course[stepOfName(given.scenario) ?? -1];
  if (step !== undefined) return requestOfStep(step);
  if (given.scenario === playgroundName) {
    return requestOf(catalogue, { ...given, scenario: 'raft', plan: JSON.stringify(playgroundPlan) });
  }
  const { name, level: own, levels, seed, plan } = lessonOf(catalogue, given.scenario);
  const level = given.level !== undefined && Object.hasOwn(levels, given.level) ? given.level : own;
  const wanted = plan === undefined ? undefined : (parsePlanText(given.plan) ?? plan);
  return { scenario: name, level, seed: given.seed ?? seed, ...defined({ plan: wanted }) };
}

export function requestOfStep({ seed, plan }: CourseStep): LabRequest {
  return { scenario: 'raft', level: 'paper', seed, plan };
}

/**
 * Parses the URL parameter `beside`, which specifies a second run of the same lesson to compare with. Returns undefined
 * if the parameter is missing or is not a JSON object.
 */
export function parseBeside(catalogue: Catalogue, scenario: string, text: string | undefined): LabRequest | undefined {
  const given = parseRecord(text ?? '');
  if (given === undefined) return undefined;
  const { level, seed, plan } = given;
  return requestOf(catalogue, {
    scenario,
    level: typeof level === 'string' ? level : undefined,
    seed: typeof seed === 'number' && Number.isInteger(seed) && seed >= 0 && seed <= 0xffff_ffff ? seed : undefined,
    plan: plan === undefined ? undefined : JSON.stringify(plan),
  });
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
