// Two tools that build on `runLevel`, which simulates a plan under one version ("level") of the group protocol:
// - A recording saves a run as JSON. Runs are deterministic, so the plan, the level and the seed suffice to replay it.
// - `measureLevel` repeats a standard plan with many seeds, to show how often a level breaks its guarantees.
import { checkValue, is } from '@grp/core/internal';
import { levels, runLevel } from './index.ts';
import { parsePlan, type Plan, type Step } from '../../engine/plan.ts';

/** A saved run: everything that is needed to replay it, and the hash that the replay must produce. */
export interface LabRecording {
  readonly schema: 'grp.lab.recording/1';
  /** The name of the lesson that the plan came from. */
  readonly scenario: string;
  readonly level: string;
  readonly seed: number;
  readonly plan: Plan;
  /** If this is missing, a replay is not compared with the original run. Remove it when you edit the recording. */
  readonly traceHash?: string;
}

/** Validates a value from parsed JSON. Returns the recording, or a string that describes the first error. */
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
 * The plans under which `measureLevel` can measure a level. In each, five workers multicast 20 changes apiece. They
 * differ in their faults:
 * - `calm`: none.
 * - `crashes`: after each send of a multicast, the leader crashes with probability 1/100.
 * - `loss`: one message in a hundred is lost.
 * - `loss-and-crashes`: both of these.
 * - `joins-and-crashes`: leaders crash while four more workers join.
 * - `suspicion`: n2 wrongly suspects the leader for half a second.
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
  /** The percentage of runs in which the surviving workers delivered different sequences. */
  readonly diverged: number;
  /** The percentage of runs in which a surviving worker never delivered one of its own changes. */
  readonly lostOwn: number;
  /** The percentage of runs with any violation. */
  readonly violated: number;
  readonly crashesPerRun: number;
  /** For each checker that reported a violation, the percentage of runs in which it did. */
  readonly byChecker: Readonly<Record<string, number>>;
}

/** Runs a level under one of the `levelConditions` with the seeds 1 to `seedCount`, and returns how often it failed. */
export async function measureLevel(
  level: string,
  condition: keyof typeof levelConditions,
  seedCount: number,
): Promise<LevelRates> {
  checkValue('measureLevel', 'level', level, is.oneOf(...Object.keys(levels)));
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
