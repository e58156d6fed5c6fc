import { checkValue, is } from '@grp/core/edge';
import { levels, runLevel } from './index.ts';
import { parsePlan, type Plan, type Step } from '../../engine/plan.ts';

/** A run written down: all that is needed to run it again, and the hash that must come out. */
export interface LabRecording {
  readonly schema: 'grp.lab.recording/1';
  /** Where the plan came from. */
  readonly scenario: string;
  readonly level: string;
  readonly seed: number;
  readonly plan: Plan;
  /** Undefined in one that was changed by hand: then nothing is compared. */
  readonly traceHash?: string;
}

/** Reads a recording from a file. Returns the recording, or a description of the first error. */
export function parseRecording(value: unknown): LabRecording | string {
  if (typeof value !== 'object' || value === null) return 'a recording is an object';
  const { schema, scenario, level, seed, plan, traceHash } = value as Readonly<Record<string, unknown>>;
  if (schema !== 'grp.lab.recording/1') return 'its schema is not grp.lab.recording/1';
  if (typeof scenario !== 'string' || !/^[\w-]{1,64}$/.test(scenario)) return 'scenario is a name';
  if (typeof level !== 'string' || !Object.hasOwn(levels, level)) {
    return `level is one of ${Object.keys(levels).join(', ')}`;
  }
  if (typeof seed !== 'number' || !Number.isInteger(seed) || seed < 0 || seed > 0xffff_ffff) {
    return 'seed is a whole number of 0 … 4294967295';
  }
  if (traceHash !== undefined && (typeof traceHash !== 'string' || !/^[0-9a-f]{64}$/.test(traceHash))) {
    return 'traceHash is 64 hexadecimal digits';
  }
  const parsed = parsePlan(plan);
  if (typeof parsed === 'string') return `plan: ${parsed}`;
  return { schema, scenario, level, seed, plan: parsed, ...(traceHash !== undefined && { traceHash }) };
}

const workers = ['n1', 'n2', 'n3', 'n4', 'n5'];
const changes = workers.map((node): Step => ({ type: 'multicast', at: 0, node, count: 20, everyMs: 20 }));
const crashes: Step = { type: 'crash-chance', at: 0, oneIn: 100 };
const loss: Step = { type: 'loss', at: 0, share: 0.01 };
const joins = [6, 7, 8, 9].map((number, index): Step => ({
  type: 'join',
  at: 50 + 80 * index,
  node: `n${number}`,
  contact: `n${5 - (index % 2)}`,
}));

function plan(...steps: readonly Step[]): Plan {
  return { founders: workers.length, steps: [...steps, ...changes], settleMs: 3_000, delayMs: [1, 10] };
}

/**
 * Random runs of 5 workers with 20 changes each, by their faults: none; the leader crashes after a send with
 * probability 1/100; one message in a hundred is lost; both; crashes while four workers join; n2 wrongly suspects the
 * leader for half a second.
 */
export const levelConditions = {
  calm: plan(),
  crashes: plan(crashes),
  loss: plan(loss),
  'loss-and-crashes': plan(loss, crashes),
  'joins-and-crashes': plan(crashes, ...joins),
  suspicion: plan({ type: 'suspect', at: 200, node: 'n1', by: ['n2'], lastsMs: 500 }),
} as const satisfies Readonly<Record<string, Plan>>;

/** How often each guarantee was broken under one level. */
export interface LevelRates {
  /** Runs in which living workers differ, in %. */
  readonly diverged: number;
  /** Runs in which a living worker never delivered a change of its own, in %. */
  readonly lostOwn: number;
  /** Runs with any violation, in %. */
  readonly violated: number;
  readonly crashesPerRun: number;
  /** Runs that broke a checker, in %, by checker. */
  readonly byChecker: Readonly<Record<string, number>>;
}

/** How often a level fails under one of the conditions, over the seeds 1 … `seedCount`. */
export async function measureLevel(
  level: string,
  condition: keyof typeof levelConditions,
  seedCount: number,
): Promise<LevelRates> {
  checkValue('measureLevel', 'condition', condition, is.oneOf(...Object.keys(levelConditions)));
  checkValue('measureLevel', 'seedCount', seedCount, is.whole());
  let diverged = 0;
  let lostOwn = 0;
  let violated = 0;
  let crashed = 0;
  const byChecker: Record<string, number> = {};
  for (let seed = 1; seed <= seedCount; seed++) {
    const { divergence, figures, violations } = await runLevel(levelConditions[condition], level, seed);
    if (divergence !== undefined) diverged++;
    if (figures.lostOwn > 0) lostOwn++;
    if (violations.length > 0) violated++;
    crashed += figures.crashes;
    for (const checker of new Set(violations.map(({ checker: name }) => name))) {
      byChecker[checker] = (byChecker[checker] ?? 0) + 1;
    }
  }
  const share = (count: number): number => Math.round((1_000 * count) / seedCount) / 10;
  return {
    diverged: share(diverged),
    lostOwn: share(lostOwn),
    violated: share(violated),
    crashesPerRun: crashed / seedCount,
    byChecker: Object.fromEntries(Object.entries(byChecker).map(([name, count]) => [name, share(count)])),
  };
}
