import type { Plan } from './engine/plan.ts';
import { firstViolation, type LabStudy, type StudyGuess, type StudyReport } from './engine/study.ts';
import { levels, runLevel } from './gms/levels/index.ts';
import type { LabReport } from './gms/levels/divergence.ts';
import { groupGuesses, type GroupGuess } from './guesses.ts';
import { labScenarios, type LabScenario } from './scenarios.ts';
import { labStudies } from './studies/index.ts';

/** The result of a run of a lesson. */
export interface LessonReport extends StudyReport {
  /** The workers at the end, if the lesson is about a group and its levels. */
  readonly group?: LabReport;
}

/** A lesson of `grp lab run`: about a group under one of its levels, or a study that compares rules. */
export interface Lesson extends Omit<LabStudy, 'guess' | 'run'> {
  readonly kind: 'group' | 'study';
  readonly guess: Omit<StudyGuess, 'answer'> & { readonly answer: (report: LessonReport) => number };
  /** The same variant, seed and plan (default: its own) give the same report, hash included. */
  run(variant: string, seed: number, plan?: Plan): Promise<LessonReport>;
}

/** Runs a plan on a group under a level. */
export async function runGroupPlan(name: string, level: string, seed: number, plan: Plan): Promise<LessonReport> {
  const group = await runLevel(plan, level, seed);
  const { events, workers, traceHash, violations } = group;
  const title = `${name} under ${level}, seed ${seed}`;
  const lanes = workers.map(({ node }) => node);
  const trace = { title, origin: 'simulation', lanes, events, operations: [], omittedCount: 0 } as const;
  return { variant: level, seed, traceHash, violations, facts: [], trace, group };
}

const variants = Object.fromEntries(Object.entries(levels).map(([name, { about }]) => [name, about]));

function groupLesson({ level, ...scenario }: LabScenario): Lesson {
  const { answer, ...asked } = groupGuesses[scenario.name] as GroupGuess;
  return {
    ...scenario,
    kind: 'group',
    variant: level,
    variants,
    guess: { ...asked, answer: ({ group }) => (group === undefined ? 0 : answer(group)), toldAt: firstViolation },
    hidden: ['ack'],
    run: (variant, seed, plan = scenario.plan) => runGroupPlan(scenario.name, variant, seed, plan),
  };
}

function studyLesson(study: LabStudy): Lesson {
  return { ...study, kind: 'study', run: async (variant, seed, plan) => study.run(variant, seed, plan) };
}

/** All lessons, in the order of teaching. */
export const labLessons: readonly Lesson[] = [...labScenarios.map(groupLesson), ...labStudies.map(studyLesson)];
