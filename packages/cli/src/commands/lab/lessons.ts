// Runs the lessons of `grp lab`, and compares each run with what its level is expected to do.
//
// A "lesson" simulates a multicast group in which something fails. It runs under one of several "levels": the textbook
// protocols gms1 to gms4, or `full`, which is grp's real protocol. A "study" is a lesson that compares other rules,
// such as FIFO and causal order, in place of the levels. In a `Lesson`, `kind` is `study` or else `group`, `variants`
// holds the levels or rules, and `expect` lists the checks that each of them violates with the default seed. A "plan"
// is the script of multicasts and faults that a lesson follows.
import { isDeepStrictEqual } from 'node:util';
import {
  labLessons,
  runGroupPlan,
  type LabRecording,
  type Lesson,
  type LessonReport,
  type Plan,
} from '@grp/lab/internal';
import { cliError } from '../../frame/errors.ts';

/**
 * How a run compares with what its level is expected to do:
 * - `kept`: no check was violated.
 * - `expected`: a check was violated, and the level is allowed to fail in this run.
 * - `unshown`: no check was violated with this seed, although the level fails with the lesson's default seed.
 * - `violated`: a check was violated although the level should pass, which indicates a bug in grp.
 */
type Verdict = 'kept' | 'expected' | 'unshown' | 'violated';

/** Everything that is needed to repeat a lesson's run. For a study, `plan` may be missing. */
export type Recording = Omit<LabRecording, 'plan'> & { readonly plan?: Plan };

/** The inputs and the outcome of one run of a lesson. */
export interface LessonRun {
  readonly recording: Recording;
  /** Undefined if the recording names no known lesson, or has changed the plan of a lesson other than a study. */
  readonly lesson: Lesson | undefined;
  readonly hasOriginalPlan: boolean;
  readonly report: LessonReport;
  readonly verdict: Verdict;
}

/** @throws GrpError LAB_SCENARIO */
export function requireLesson(name: string): Lesson {
  const lesson = labLessons.find((known) => known.name === name);
  if (lesson === undefined) throw cliError('LAB_SCENARIO', { context: { scenario: name } });
  return lesson;
}

/** Runs a lesson, by default with the level and seed that it was designed for. @throws GrpError LAB_LEVEL */
export async function runLesson(lesson: Lesson, level = lesson.variant, seed = lesson.seed): Promise<LessonRun> {
  if (!Object.hasOwn(lesson.variants, level)) {
    throw cliError('LAB_LEVEL', { context: { level, levels: Object.keys(lesson.variants).join(', ') } });
  }
  const { name: scenario, plan, kind } = lesson;
  return runRecording({
    schema: 'grp.lab.recording/1',
    scenario,
    level,
    seed,
    ...(kind === 'group' && plan && { plan }),
  });
}

/** Runs the simulation that `recording` describes, and decides on the verdict. */
export async function runRecording(recording: Recording): Promise<LessonRun> {
  const { scenario, level, seed, plan } = recording;
  const named = labLessons.find(({ name }) => name === scenario);
  const hasOriginalPlan = plan === undefined || isDeepStrictEqual(named?.plan, plan);
  // If the user has edited the plan, the lesson's question and expectations no longer apply. A study is the exception,
  // because only the study's own code can run its plan.
  const lesson = named?.kind === 'study' || hasOriginalPlan ? named : undefined;
  const report =
    lesson === undefined
      ? await runGroupPlan(scenario, level, seed, plan as Plan)
      : await lesson.run(level, seed, plan);

  const verdict = verdictOf({ recording, lesson, hasOriginalPlan, report });
  return { recording: { ...recording, traceHash: report.traceHash }, lesson, hasOriginalPlan, report, verdict };
}

function verdictOf({ recording: { level }, lesson, hasOriginalPlan, report }: Omit<LessonRun, 'verdict'>): Verdict {
  // A lesson's expectations hold only for its own plan. Under any other, only grp's real protocols must not fail.
  const expected = hasOriginalPlan ? lesson?.expect[level] : undefined;
  const mayFail = expected === undefined ? !(lesson?.sound ?? ['full']).includes(level) : expected.length > 0;
  if (report.violations.length > 0) return mayFail ? 'expected' : 'violated';
  return mayFail && hasOriginalPlan ? 'unshown' : 'kept';
}
