// Runs a simulated scenario with many seeds. `runSeeds` collects the failures, and `assertSeeds` turns them into one
// error that tells how to replay each failed seed.
//
// A seed fails if its run throws or reports a violation. By default each seed runs twice, and it also fails if the two
// trace hashes differ: the scenario is then not deterministic, so its failures could not be replayed.
import { checkOptions, checkValue, is, required, type OptionChecks } from '@grp/core/internal';
import type { Violation } from './history.ts';
import { simError } from './errors.ts';

/** The result of one run of a scenario. */
export interface SeedOutcome {
  /** `world.traceHash()` at the end. */
  readonly traceHash: string;
  readonly violations?: readonly Violation[];
  /** How often each fault or other event happened, such as the result of `Chaos.report`. Summed over all seeds. */
  readonly counts?: Readonly<Record<string, number>>;
}

/** The options of `runSeeds`. */
export interface SeedsOptions {
  /** The first seed. */
  readonly from: number;
  /** The last seed (inclusive). It must not be below `from`, because such a test would check nothing. */
  readonly to: number;
  /** Creates a world from the seed, runs it, and checks it. If this function throws, the seed has failed. */
  readonly run: (seed: number) => Promise<SeedOutcome> | SeedOutcome;
  /** Returns the command that reruns one seed, which is printed if the seed fails (default: a call of `runSeeds`). */
  readonly replay?: (seed: number) => string;
  /**
   * Runs every n-th seed twice and compares the trace hashes. The default, 1, repeats every seed, and 0 repeats none.
   */
  readonly repeatEvery?: number;
  /** Stops after this many failures (default 10). */
  readonly failuresMax?: number;
}

/** A seed that failed, and why. */
export interface SeedFailure {
  readonly seed: number;
  /** The reasons for the failure. */
  readonly reasons: readonly string[];
  /** The command that reruns this seed. */
  readonly replay: string;
  /** The exception, if the run threw. */
  readonly cause?: unknown;
}

/** The result of a range of seeds. */
export interface SeedsReport {
  /** How many seeds ran. Fewer than requested if `failuresMax` was reached. */
  readonly seedCount: number;
  /** How many of those seeds were chosen to run twice. */
  readonly repeatedCount: number;
  readonly failures: readonly SeedFailure[];
  /** The sums of `SeedOutcome.counts` over all seeds. A fault with the count 0 was never tested. */
  readonly counts: Readonly<Record<string, number>>;
}

/** Runs a scenario with many seeds, some of them twice, and collects the failures. */
export async function runSeeds(given: SeedsOptions): Promise<SeedsReport> {
  const options = checkOptions('runSeeds', given, seedsChecks);
  const { from, to, repeatEvery = 1, failuresMax = 10 } = options;
  checkValue('runSeeds', 'to', to, is.number({ min: from, max: Infinity }));
  const failures: SeedFailure[] = [];
  const counts: Record<string, number> = {};
  let seedCount = 0;
  let repeatedCount = 0;
  for (let seed = from; seed <= to && failures.length < failuresMax; seed++) {
    seedCount++;
    const isRepeated = repeatEvery > 0 && (seed - from) % repeatEvery === 0;
    if (isRepeated) repeatedCount++;
    const failure = await runSeed(options, seed, isRepeated, counts);
    if (failure !== undefined) failures.push(failure);
  }
  return { seedCount, repeatedCount, failures, counts };
}

/**
 * Throws if a seed has failed, or if a name in `mustHappen` has no count above 0 in the report. The error lists each
 * failed seed with its reasons and the command that replays it.
 * @throws GrpError SIM_SEEDS_FAILED
 */
export function assertSeeds(report: SeedsReport, options: { readonly mustHappen?: readonly string[] } = {}) {
  checkValue('assertSeeds', 'report', report, reportCheck);
  const { mustHappen = [] } = checkOptions('assertSeeds', options, { mustHappen: is.listOf(is.string) });
  const lines = report.failures.flatMap(({ seed, reasons, replay }) => [
    `seed ${seed}: ${reasons.slice(0, 5).join('; ')}${reasons.length > 5 ? `; and ${reasons.length - 5} more` : ''}`,
    `  replay: ${replay}`,
  ]);
  const vacuous = mustHappen.filter((name) => (report.counts[name] ?? 0) === 0);
  if (vacuous.length > 0) lines.push(`never happened in any seed: ${vacuous.join(', ')}`);
  if (lines.length === 0) return;
  const { seedCount, failures } = report;
  const context = { failureCount: failures.length, seedCount, report: lines.join('\n') };
  throw simError('SIM_SEEDS_FAILED', { context, cause: failures[0]?.cause });
}

/** Runs one seed, twice if `isRepeated`, and returns its failure, if any. Adds the first run's counts to `counts`. */
async function runSeed(
  { run, replay = (only) => `runSeeds({ …, from: ${only}, to: ${only} })` }: SeedsOptions,
  seed: number,
  isRepeated: boolean,
  counts: Record<string, number>,
): Promise<SeedFailure | undefined> {
  try {
    const outcome = await run(seed);
    for (const [name, count] of Object.entries(outcome.counts ?? {})) counts[name] = (counts[name] ?? 0) + count;
    const reasons = (outcome.violations ?? []).map(({ checker, message }) => `${checker}: ${message}`);
    if (isRepeated) {
      const again = await run(seed);
      if (again.traceHash !== outcome.traceHash) {
        reasons.push(`not deterministic: ${outcome.traceHash.slice(0, 12)}, then ${again.traceHash.slice(0, 12)}`);
      }
    }
    return reasons.length === 0 ? undefined : { seed, reasons, replay: replay(seed) };
  } catch (cause) {
    const reason = cause instanceof Error ? `${cause.name}: ${cause.message}` : String(cause);
    return { seed, reasons: [reason], replay: replay(seed), cause };
  }
}

const seedsChecks: OptionChecks<SeedsOptions> = {
  from: required(is.whole({ min: Number.MIN_SAFE_INTEGER })),
  to: required(is.number({ max: Infinity })),
  run: required(is.function),
  replay: is.function,
  repeatEvery: is.number({ max: Infinity }),
  failuresMax: is.number({ min: 1, max: Infinity }),
};
const reportCheck = is.such('the result of runSeeds', (value) =>
  Array.isArray((value as SeedsReport | undefined)?.failures),
);
