// Does the work of `grp sim run` and `grp sim explain` (index.ts), using the simulated protocols of `@grp/lab`.
//
// A "scenario" is a script of work and faults for a protocol, and a "checker" watches one property that must hold.
// A "run" simulates one scenario with one random seed. It yields the violations that the checkers have found, "figures"
// (measurements, such as the time to recover), and counts of the events that happened. `runSimSeeds` aggregates these
// over a range of seeds, and `simText` formats the result.
//
// The "trace" of a run is the list of its events. `writeTrace` stores it as one JSON object per line, after a header
// line that describes the run, and `explainTrace` reads it back.
import { createWriteStream, createReadStream } from 'node:fs';
import { Readable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { createInterface } from 'node:readline';
import { simProtocols, type RunReport, type SimProtocol } from '@grp/lab';
import { sanitizeText } from '@grp/core';
import { parseRecord, problemOf } from '@grp/core/internal';
import { invocation, cliError } from '../../frame/errors.ts';
import { table, type TableOptions } from '../../frame/output.ts';

/** What to simulate: one run of the scenario for each seed from `from` to `to`, inclusive. */
export interface SimPlan {
  readonly protocol: string;
  readonly scenario: string;
  readonly from: number;
  readonly to: number;
  readonly nodeCount: number;
  /** The share of datagrams that the network loses, from 0 to 1. */
  readonly loss: number;
  /** The length of each run, in simulated time. */
  readonly durationMs: number;
  /** Whether to record the events, for `writeTrace`. */
  readonly isTraced: boolean;
}

/** A violated property, and the command that reproduces it. */
interface SimViolation {
  readonly seed: number;
  readonly checker: string;
  /** When the violation was found, in simulated time. */
  readonly atMs: number;
  readonly message: string;
  readonly replay: string;
}

/** The aggregated outcome of all runs. `sim run --json` prints it. */
export interface SimResult {
  readonly protocol: string;
  readonly scenario: string;
  /** The requested range. `run` is the number of seeds that were run, which is lower after an interrupt. */
  readonly seeds: { readonly from: number; readonly to: number; readonly run: number };
  readonly nodes: number;
  readonly loss: number;
  readonly durationMs: number;
  readonly violations: readonly SimViolation[];
  /** The minimum, mean and maximum of each measurement, over all seeds. */
  readonly figures: Readonly<Record<string, { readonly min: number; readonly mean: number; readonly max: number }>>;
  /** How often each event happened, over all seeds. Events that never happened are left out. */
  readonly counts: Readonly<Record<string, number>>;
  /** The entries of `counts` that are injected faults. */
  readonly faults?: Readonly<Record<string, number>>;
  /** The number of runs in which no fault happened, and which therefore tested only normal operation. */
  readonly seedsWithoutFault?: number;
  /** The hash of all events of the run. Present only for a single seed. */
  readonly traceHash?: string;
  /** Whether a second run of the single seed gave the same `traceHash`. */
  readonly deterministic?: boolean;
  readonly interrupted: boolean;
}

/** The recorded events of a single seed. */
type SimTrace = RunReport['trace'] | undefined;

/** Violations beyond this number are dropped from the result. */
const violationsMax = 1_000;
/** The maximum number of events in a trace. Each takes about 200 bytes. */
const recordMax = 1_000_000;

/**
 * Checks that the protocol has this scenario, and returns its name. The default is the protocol's first scenario.
 * @throws GrpError SIM_PROTOCOL, SIM_SCENARIO
 */
export function requireScenario(protocol: string, name: string | undefined): string {
  const { scenarios } = requireProtocol(protocol);
  const scenario = name === undefined ? scenarios[0] : scenarios.find((known) => known === name);
  if (scenario !== undefined) return scenario;
  throw cliError('SIM_SCENARIO', { context: { scenario: name ?? '', protocol, scenarios: scenarios.join(', ') } });
}

function requireProtocol(name: string): SimProtocol {
  const protocol = Object.hasOwn(simProtocols, name) ? simProtocols[name] : undefined;
  if (protocol !== undefined) return protocol;
  throw cliError('SIM_PROTOCOL', { context: { protocol: name, protocols: Object.keys(simProtocols).join(', ') } });
}

/**
 * Runs the seeds one after the other, until all are done or `signal` is aborted. If there is only one seed, it is run
 * twice to check that the simulation is deterministic, and its trace is returned too.
 */
export async function runSimSeeds(
  plan: SimPlan,
  signal: AbortSignal,
  onProgress: (line: string) => void,
): Promise<{ readonly result: SimResult; readonly trace: SimTrace }> {
  const { protocol, scenario, from, to, nodeCount: nodes, loss, durationMs } = plan;
  const violations: SimViolation[] = [];
  const totals = new Map<string, { min: number; max: number; sum: number; count: number }>();
  const counts: Record<string, number> = {};
  const faults: Record<string, number> = {};
  let seedsWithoutFault = 0;
  const addViolation = (seed: number, checker: string, at: number, message: string): void => {
    if (violations.length < violationsMax) {
      violations.push({ seed, checker, atMs: Math.round(at), message, replay: replayCommand(plan, seed) });
    }
  };

  // Run the seeds, and add up their reports.
  let last: RunReport | undefined;
  let runCount = 0;
  for (let seed = from; seed <= to && !signal.aborted; seed++, runCount++) {
    last = runOne(plan, seed);
    for (const { checker, at, message } of last.violations) addViolation(seed, checker, at, message);
    for (const [name, value] of Object.entries(last.figures)) {
      const { min, max, sum, count } = totals.get(name) ?? { min: value, max: value, sum: 0, count: 0 };
      totals.set(name, { min: Math.min(min, value), max: Math.max(max, value), sum: sum + value, count: count + 1 });
    }
    for (const [kind, count] of Object.entries(last.counts)) if (count > 0) counts[kind] = (counts[kind] ?? 0) + count;
    const faultCounts = Object.entries(last.faults ?? {});
    for (const [kind, count] of faultCounts) faults[kind] = (faults[kind] ?? 0) + count;
    if (faultCounts.length === 0) seedsWithoutFault++;
    onProgress(`seed ${seed} of ${from}..${to}: ${violations.length} violations`);
    // A run is synchronous, so yield to the event loop, which handles Ctrl-C and updates the terminal.
    await new Promise((resolve) => setImmediate(resolve));
  }

  // Repeat a single seed. The same hash shows that both runs had the same events.
  let singleSeedFields = {};
  if (from === to && last !== undefined) {
    const { traceHash } = last;
    const deterministic = runOne({ ...plan, isTraced: false }, from).traceHash === traceHash;
    if (!deterministic) addViolation(from, 'determinism', 0, 'a second run had another trace hash');
    singleSeedFields = { traceHash, deterministic };
  }

  const figures = Object.fromEntries(
    [...totals].map(([name, { min, max, sum, count }]) => [
      name,
      { min: round(min), mean: round(sum / count), max: round(max) },
    ]),
  );
  const seeds = { from, to, run: runCount };
  const findings = { violations, figures, counts, faults, seedsWithoutFault };
  const result = { protocol, scenario, seeds, nodes, loss, durationMs, ...findings, ...singleSeedFields };
  return { result: { ...result, interrupted: signal.aborted }, trace: from === to ? last?.trace : undefined };
}

function runOne(plan: SimPlan, seed: number): RunReport {
  const { protocol, scenario, nodeCount, loss, durationMs, isTraced } = plan;
  const options = { seed, nodeCount, loss, durationMs, ...(isTraced && { trace: { recordMax } }) };
  return requireProtocol(protocol).run(scenario, options);
}

/** Returns the command line that reproduces one seed of this plan. */
export function replayCommand({ protocol, scenario, nodeCount, loss, durationMs }: SimPlan, seed: number): string {
  const share = loss === 0 ? '' : ` --loss ${loss}`;
  return `${invocation()} sim run ${protocol} --seed ${seed} --scenario ${scenario} --nodes ${nodeCount}${share} --duration ${durationMs}ms`;
}

/** Rounds to one decimal place. */
function round(value: number): number {
  return Math.round(value * 10) / 10;
}

/**
 * Writes the trace of a single seed: a header line, then one line per event. In the header, `omitted` counts the events
 * beyond `recordMax`, and `release` is the version of grp, because another version may give other events for a seed.
 * @throws GrpError SIM_TRACE_UNWRITABLE
 */
export async function writeTrace(
  file: string,
  plan: SimPlan & { readonly release: string },
  { traceHash }: SimResult,
  trace: SimTrace,
): Promise<void> {
  const { protocol, scenario, from: seed, nodeCount: nodes, loss, durationMs, release } = plan;
  const { events = [], omittedCount: omitted = 0 } = trace ?? {};
  const head = {
    schema: 'grp.sim.trace/1',
    protocol,
    scenario,
    seed,
    nodes,
    loss,
    durationMs,
    traceHash,
    omitted,
    release,
  };
  const lines = function* (): Generator<string> {
    yield `${JSON.stringify(head)}\n`;
    for (const event of events) yield `${JSON.stringify(event)}\n`;
  };
  await pipeline(Readable.from(lines()), createWriteStream(file)).catch((cause: Error) => {
    throw cliError('SIM_TRACE_UNWRITABLE', { context: { file, reason: cause.message }, cause });
  });
}

/** An event in a trace file. `at` is its simulated time in milliseconds. */
export interface ExplainedEvent {
  readonly at: number;
  readonly kind: string;
  readonly node?: string;
  readonly [field: string]: unknown;
}

/** The low-level events of timers, the network and disks, which `sim explain` hides by default. */
const packetKinds = /^(timer|send|deliver|drop\..*|duplicate|reorder|corrupt|stream\..*|disk\.done|backlog)$/;

/**
 * Reads the header and the events of a trace file. With `member`, returns only the events at that member. With
 * `packets`, also returns the events in `packetKinds`, except for timers.
 * @throws GrpError CLI_FILE_UNREADABLE, SIM_TRACE_INVALID
 */
export async function explainTrace(
  file: string,
  { member, packets }: { readonly member: string | undefined; readonly packets: boolean },
): Promise<{ head: Readonly<Record<string, unknown>>; events: readonly ExplainedEvent[] }> {
  const events: ExplainedEvent[] = [];
  let head: Record<string, unknown> | undefined;
  let lineNumber = 0;
  for await (const line of readLines(file)) {
    const value = parseLine(line, file, ++lineNumber);
    if (head === undefined) {
      if (value['schema'] !== 'grp.sim.trace/1') throw cliError('SIM_TRACE_INVALID', { context: { file, line: 1 } });
      head = value;
      continue;
    }
    const { at, kind, node } = value;
    if (typeof at !== 'number' || typeof kind !== 'string') {
      throw cliError('SIM_TRACE_INVALID', { context: { file, line: lineNumber } });
    }
    if (member !== undefined && node !== member) continue;
    if (packets ? kind !== 'timer' : !packetKinds.test(kind)) events.push(value as unknown as ExplainedEvent);
  }
  if (head === undefined) throw cliError('SIM_TRACE_INVALID', { context: { file, line: 1 } });
  return { head, events };
}

async function* readLines(file: string): AsyncGenerator<string> {
  try {
    yield* createInterface({ input: createReadStream(file), crlfDelay: Infinity });
  } catch (cause) {
    throw cliError('CLI_FILE_UNREADABLE', { context: { file, reason: problemOf(cause) }, cause });
  }
}

function parseLine(line: string, file: string, lineNumber: number): Record<string, unknown> {
  const value = parseRecord(line);
  if (value !== undefined) return value;
  throw cliError('SIM_TRACE_INVALID', { context: { file, line: lineNumber } });
}

/** Formats an event as one line: its time, its node, what happened, and any details that are not zero. */
export function eventText({ at, kind, node, text, ...details }: ExplainedEvent): string {
  const rest = Object.entries(details)
    .filter(([, value]) => value !== undefined && value !== 0)
    .map(([name, value]) => `${name}=${String(value)}`);
  const what = typeof text === 'string' ? text : kind;
  const line = [`${(at / 1_000).toFixed(3).padStart(9)} s`, (node ?? '').padEnd(4), what, ...rest].join('  ');
  return sanitizeText(line, { lengthMax: 500 });
}

const violationsShownMax = 20;

/** Formats the report of `sim run`: what was run, the measurements, the counts of events, and the violations. */
export function simText(result: SimResult, options: TableOptions): string {
  const { protocol, scenario, seeds, nodes, loss, durationMs, violations, traceHash, deterministic } = result;
  const which = seeds.from === seeds.to ? `seed ${seeds.from}` : `${seeds.run} of the seeds ${seeds.from}..${seeds.to}`;
  const head = `${protocol}, ${scenario}: ${which}, ${nodes} members, ${durationMs / 1_000} s virtual, loss ${loss * 100} %.`;
  const same = deterministic === true ? 'the same in a second run' : 'another one in a second run';
  return [
    traceHash === undefined ? head : `${head}\nTrace hash ${traceHash.slice(0, 16)}, ${same}.`,
    ...figuresText(result, options),
    ...countsText(result, options),
    ...missingFaultsText(result, options),
    violationsText(violations, options),
  ].join('\n\n');
}

function figuresText({ figures }: SimResult, options: TableOptions): readonly string[] {
  const rows = Object.entries(figures);
  if (rows.length === 0) return [];
  const column = (title: string, pick: 'min' | 'mean' | 'max') => ({
    title,
    text: ([, value]: (typeof rows)[number]) => String(value[pick]),
    align: 'right' as const,
  });
  const columns = [{ title: 'MEASURED', text: ([name]: (typeof rows)[number]) => name }];
  return [table(rows, [...columns, column('LEAST', 'min'), column('MEAN', 'mean'), column('MOST', 'max')], options)];
}

/** The kinds of event that the table of counts leaves out. Most are routine, or only mark the end of a fault. */
const routineKinds = new Set(['timer', 'send', 'deliver', 'start', 'log', 'note', 'calm', 'heal', 'resume', 'network']);

function countsText({ counts }: SimResult, options: TableOptions): readonly string[] {
  const rows = Object.entries(counts).filter(([kind]) => !routineKinds.has(kind));
  if (rows.length === 0) return [];
  const columns = [
    { title: 'HAPPENED', text: ([kind]: [string, number]) => kind },
    { title: 'TIMES', text: ([, count]: [string, number]) => String(count), align: 'right' as const },
  ];
  return [table(rows, columns, options)];
}

/** Warns if runs had no faults, because "No violation" then proves less than the reader expects. */
function missingFaultsText(result: SimResult, { colours }: TableOptions): readonly string[] {
  const { faults = {}, seedsWithoutFault = 0, seeds, loss } = result;
  const kinds = Object.keys(faults);
  if (kinds.length === 0) return [colours.yellow('No fault happened, so only normal operation was tested.')];
  if (loss > 0 && kinds.every((kind) => kind === 'drop.loss')) {
    return [colours.yellow('No fault happened other than the loss of datagrams.')];
  }
  return seedsWithoutFault === 0 ? [] : [`No fault happened in ${seedsWithoutFault} of the ${seeds.run} runs.`];
}

function violationsText(violations: readonly SimViolation[], { colours }: TableOptions): string {
  if (violations.length === 0) return colours.green('No violation.');
  const lines = violations
    .slice(0, violationsShownMax)
    .flatMap(({ seed, checker, atMs, message, replay }) => [
      `${colours.red(checker)}, seed ${seed} at ${(atMs / 1_000).toFixed(3)} s: ${message}`,
      `  ${colours.dim(replay)}`,
    ]);
  const more = violations.length - violationsShownMax;
  return more > 0 ? [...lines, `… and ${more} more`].join('\n') : lines.join('\n');
}
