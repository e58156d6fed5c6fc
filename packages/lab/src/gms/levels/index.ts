// The lessons on groups build up a multicast protocol in stages, called "levels". gms1 to gms4 are textbook protocols
// (members.ts), and each stage fixes a weakness of the previous one. The last level, `full`, is grp's real protocol
// (group-member.ts). This file lists the levels, and runs a plan under one of them.
import { checkValue, is } from '@grp/core/internal';
import { classicLevel, type StartMember } from './member.ts';
import type { Plan } from '../../engine/plan.ts';
import type { LabReport } from './divergence.ts';
import { LabRun } from './run.ts';
import { realMember } from './group-member.ts';

/** One version of the group protocol, under which a plan can be run. */
export interface Level {
  /** What this level adds to the previous level, in a few words. */
  readonly about: string;
  readonly start: StartMember;
  /** Whether the level uses promises, so that the simulator has to run it asynchronously. */
  readonly isAsync: boolean;
  /** Whether the level waits by design when it has no majority. The textbook levels let any survivor continue. */
  readonly needsMajority: boolean;
}

const classic = (level: 'gms1' | 'gms2' | 'gms3' | 'gms4', about: string): Level => ({
  about,
  start: classicLevel(level),
  isAsync: false,
  needsMajority: false,
});

/** All levels by name, from the simplest to the most complete. */
export const levels: Readonly<Record<string, Level>> = {
  gms1: classic('gms1', 'a leader multicasts; nobody may die'),
  gms2: classic('gms2', 'when the leader dies, the next one leads'),
  gms3: classic('gms3', 'messages are numbered, and a new leader sends the last one again'),
  gms4: classic('gms4', 'acknowledgements and repetition, for links that lose'),
  full: {
    about: 'what grp runs: views by majority, a flush before each, state transfer',
    start: realMember,
    isAsync: true,
    needsMajority: true,
  },
};

/**
 * Simulates a plan under the named level. The same arguments always give the same report and hash. Rejects with a
 * `RangeError` if there is no such level.
 */
export async function runLevel(plan: Plan, level: string, seed: number): Promise<LabReport> {
  checkValue('runLevel', 'plan', plan, planCheck);
  checkValue('runLevel', 'level', level, is.string);
  checkValue('runLevel', 'seed', seed, is.either(is.number(), is.string));
  const { start, isAsync, needsMajority } = requireLevel(level);
  const run = new LabRun({ plan, level, start, needsMajority, seed });
  return isAsync ? run.run() : run.runSync();
}

const planCheck = is.such('a plan', (value) => Array.isArray((value as Plan | undefined)?.steps));

function requireLevel(name: string): Level {
  const level = Object.hasOwn(levels, name) ? levels[name] : undefined;
  if (level === undefined) throw new RangeError(`no such level: ${name}`);
  return level;
}
