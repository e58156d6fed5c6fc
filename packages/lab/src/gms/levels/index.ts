import { checkValue, is } from '@grp/core/edge';
import { classicLevel, type StartMember } from './member.ts';
import type { Plan } from '../../engine/plan.ts';
import type { LabReport } from './divergence.ts';
import { LabRun } from './run.ts';
import { realMember } from './group-member.ts';

/** A protocol that a plan can be run under. */
export interface Level {
  /** What this level adds to the one before, in a few words. */
  readonly about: string;
  readonly start: StartMember;
  /** Whether promises must settle while it runs. */
  readonly isAsync: boolean;
}

const classic = (level: 'gms1' | 'gms2' | 'gms3' | 'gms4', about: string): Level => ({
  about,
  start: classicLevel(level),
  isAsync: false,
});

/** By name, from the simplest on. */
export const levels: Readonly<Record<string, Level>> = {
  gms1: classic('gms1', 'a leader multicasts; nobody may die'),
  gms2: classic('gms2', 'when the leader dies, the next one leads'),
  gms3: classic('gms3', 'messages are numbered, and a new leader sends the last one again'),
  gms4: classic('gms4', 'acknowledgements and repetition, for links that lose'),
  full: {
    about: 'what grp runs: views by majority, a flush before each, state transfer',
    start: realMember,
    isAsync: true,
  },
};

/** Runs a plan under a level, from a seed. The same three give the same report, hash included. */
export async function runLevel(plan: Plan, level: string, seed: number): Promise<LabReport> {
  checkRun('runLevel', plan, level, seed);
  const { start, isAsync } = requireLevel(level);
  const run = new LabRun({ plan, level, start, seed });
  return isAsync ? run.run() : run.runSync();
}

/** As `runLevel`, at once; for levels that use no promises. */
export function runLevelSync(plan: Plan, level: string, seed: number): LabReport {
  checkRun('runLevelSync', plan, level, seed);
  return new LabRun({ plan, level, start: requireLevel(level).start, seed }).runSync();
}

function checkRun(call: string, plan: Plan, level: string, seed: number): void {
  checkValue(
    call,
    'plan',
    plan,
    is.such('a plan', (value) => Array.isArray((value as Plan | undefined)?.steps)),
  );
  checkValue(call, 'level', level, is.string);
  checkValue(call, 'seed', seed, is.either(is.number(), is.string));
}

function requireLevel(name: string): Level {
  const level = Object.hasOwn(levels, name) ? levels[name] : undefined;
  if (level === undefined) throw new RangeError(`no such level: ${name}`);
  return level;
}
