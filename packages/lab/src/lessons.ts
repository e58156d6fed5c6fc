// The lessons of `grp lab`. There are two kinds, and this file gives both the same interface, `Lesson`:
// - A group lesson runs a plan (a script of multicasts and faults) from scenarios.ts, and asks a question from
//   guesses.ts. Its variants are the "levels": the textbook multicast protocols gms1 to gms4, and grp's real protocol.
// - A study (studies/) shows the same events under different rules, such as FIFO, causal and total order.
import type { Plan } from './engine/plan.ts';
import { firstViolation, type LabStudy, type StudyGuess, type StudyReport } from './engine/study.ts';
import { levels, runLevel } from './gms/levels/index.ts';
import type { LabReport } from './gms/levels/divergence.ts';
import { groupGuesses, type GroupGuess } from './guesses.ts';
import { labScenarios, type LabScenario } from './scenarios.ts';
import { labStudies } from './studies/index.ts';

/** The result of a run of a lesson. */
export interface LessonReport extends StudyReport {
  /** The detailed report of a group lesson, including the final state of each member. Studies have none. */
  readonly group?: LabReport;
}

/**
 * A lesson of `grp lab run`. The kind `group` runs a multicast group under one of the protocols in `levels`. The kind
 * `study` shows the same events under different rules.
 */
export interface Lesson extends Omit<LabStudy, 'guess' | 'run'> {
  readonly kind: 'group' | 'study';
  readonly guess: Omit<StudyGuess, 'answer'> & { readonly answer: (report: LessonReport) => number };
  /**
   * Runs the lesson, with its own plan unless you pass one. The same variant, seed and plan give the same report,
   * including the trace hash.
   */
  run(variant: string, seed: number, plan?: Plan): Promise<LessonReport>;
}

/**
 * Runs a plan on a simulated group whose members use the protocol `level`, a key of `levels`. `name` is used only in
 * the title of the trace. Rejects if there is no such level.
 */
export async function runGroupPlan(name: string, level: string, seed: number, plan: Plan): Promise<LessonReport> {
  const group = await runLevel(plan, level, seed);
  const { events, workers, traceHash, violations, unchecked } = group;
  const title = `${name} under ${level}, seed ${seed}`;
  const lanes = workers.map(({ node }) => node);
  const trace = { title, origin: 'simulation', lanes, events, operations: [], omittedCount: 0 } as const;
  return { variant: level, seed, traceHash, violations, unchecked, facts: [], trace, group };
}

const variants = Object.fromEntries(Object.entries(levels).map(([name, { about }]) => [name, about]));

function groupLesson({ level, ...scenario }: LabScenario): Lesson {
  const { answer, ...asked } = groupGuesses[scenario.name] as GroupGuess;
  return {
    ...scenario,
    kind: 'group',
    variant: level,
    variants,
    sound: ['full'],
    guess: { ...asked, answer: ({ group }) => (group === undefined ? 0 : answer(group)), toldAt: firstViolation },
    hidden: ['ack'],
    run: (variant, seed, plan = scenario.plan) => runGroupPlan(scenario.name, variant, seed, plan),
  };
}

function studyLesson(study: LabStudy): Lesson {
  return { ...study, kind: 'study', run: async (variant, seed, plan) => study.run(variant, seed, plan) };
}

/** All lessons, in the order in which they are taught. */
export const labLessons: readonly Lesson[] = [...labScenarios.map(groupLesson), ...labStudies.map(studyLesson)];
