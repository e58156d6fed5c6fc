import { defined, parseRecord } from '@grp/core';
import { parsePlan, type Lesson as LabLesson, type Plan } from '@grp/lab';
import { course, stepOfName, type CourseStep } from './course.ts';
import type { System } from './faults.ts';

/** A lesson of the lab: about a group, or a study that compares rules. */
export interface Lesson extends Pick<
  LabLesson,
  'name' | 'kind' | 'question' | 'explanation' | 'seed' | 'expect' | 'hidden' | 'plan'
> {
  /** The level for which it was made. */
  readonly level: string;
  /** Levels or rules by name, with a short description. */
  readonly levels: Readonly<Record<string, string>>;
  /** A question for the reader before the run is shown. */
  readonly guess: Pick<LabLesson['guess'], 'question' | 'options'>;
  /** The kind of system that the plan is for. */
  readonly system: System;
}

/** All lessons, in the order of teaching. */
export type Catalogue = readonly Lesson[];

/** A run that is requested. The same request gives the same run, in every browser and in Node.js. */
export interface LabRequest {
  readonly scenario: string;
  readonly level: string;
  readonly seed: number;
  /** The plan of the lesson, or a changed one. */
  readonly plan?: Plan;
}

const firstLesson = 'gms2-crash';

/** The name of the playground in a URL. It is the study `raft` with a plan that has only the reader's steps. */
export const playgroundName = 'playground';
const playgroundPlan: Plan = { founders: 5, settleMs: 3_000, delayMs: [5, 15], steps: [] };

/** The run of the first page. It has its own seed, so that it answers no question of a lesson. */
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

/** Whether a run is that of the playground, with any steps. */
export function isPlayground({ scenario, plan }: LabRequest): boolean {
  return scenario === 'raft' && JSON.stringify({ ...plan, steps: [] }) === JSON.stringify(playgroundPlan);
}

/** The lesson with this name, or the default one if there is none. */
export function lessonOf(catalogue: Catalogue, name: string): Lesson {
  const known = catalogue.find((one) => one.name === name) ?? catalogue.find((one) => one.name === firstLesson);
  return known ?? (catalogue[0] as Lesson);
}

/** The request of a URL, which names a lesson or a step of the course. Missing and invalid parts are taken from the lesson. */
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

/** The run of a step of the course. */
export function requestOfStep({ seed, plan }: CourseStep): LabRequest {
  return { scenario: 'raft', level: 'paper', seed, plan };
}

/** The request for a second run, from the text of a URL. Undefined: there is none, or it is invalid. */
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

/** The text for a URL, which `parseBeside` can read again. */
export function besideText(catalogue: Catalogue, request: LabRequest): string {
  const { level, seed, plan } = request;
  return JSON.stringify({ level, seed, ...(!isOwnPlan(catalogue, request) && { plan }) });
}

/** Whether a plan is the lesson's own. */
export function isOwnPlan(catalogue: Catalogue, { scenario, plan }: LabRequest): boolean {
  return JSON.stringify(lessonOf(catalogue, scenario).plan) === JSON.stringify(plan);
}

/** The plan from the text of a URL. Undefined: there is none, or it is invalid. */
export function parsePlanText(text: string | undefined): Plan | undefined {
  const plan = parsePlan(parseRecord(text ?? ''));
  return typeof plan === 'string' ? undefined : plan;
}
