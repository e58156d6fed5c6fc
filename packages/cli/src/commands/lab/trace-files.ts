// Reads and writes the files of `grp lab`. A "trace" is the list of events of a run, and `lab replay` and `lab export`
// get one from three kinds of files:
// - `lab run --out` saves a lesson's name, level, seed and plan (see lessons.ts). The lesson is run again.
// - `sim run --trace` saves the simulator's parameters in the file's first line. The simulation is run again.
// - `node start --record` saves the events of a real node. They cannot be reproduced, so they are only read, and merged
//   with those of other nodes.
//
// The first two kinds also contain a hash of the trace, which shows whether the replay has produced the same events.
import { writeFile, readFile } from 'node:fs/promises';
import { normalize, join } from 'node:path';
import { existsSync, statSync } from 'node:fs';
import { defined, parseRecord } from '@grp/core/internal';
import { simProtocols, type RunReport } from '@grp/lab';
import { labLessons, parsePlan, parseRecording } from '@grp/lab/internal';
import {
  exportTrace,
  mergeRecordings,
  parseRecordingFile,
  traceOfWorld,
  type ExportFormat,
  type LabTrace,
  type NodeRecording,
} from '@grp/lab/trace';
import { cliError, unreadable } from '../../frame/errors.ts';
import { findRecordings } from '../../client/recordings.ts';
import { builtConsole } from '../console/page.ts';
import { replayCommand } from '../sim/runs.ts';
import { type LessonRun, type Recording, runLesson, runRecording } from './lessons.ts';

/**
 * Repeats a run that `lab run --out` has saved. `value` is the parsed content of `file`.
 * @throws GrpError LAB_RECORDING_INVALID, LAB_HASH_DIFFERS
 */
async function replayLesson(file: string, value: unknown, replay: Replay): Promise<LessonRun> {
  const recording = parseStudy(value) ?? parseRecording(value);
  if (typeof recording === 'string') throw cliError('LAB_RECORDING_INVALID', { context: { file, problem: recording } });
  const run = await runRecording(recording);
  requireHash(run.report, value as SavedFields, replay);
  return run;
}

/** What a replay needs in order to handle a trace hash that differs from the recorded hash. */
export interface Replay {
  /** The version of grp that is running. */
  readonly release: string;
  /** Prints a note for the user. */
  readonly say: (words: string) => void;
}

/** The unvalidated fields of a saved run. */
type SavedFields = Readonly<Record<string, unknown>>;

/**
 * Checks that a replay has produced the hash that was recorded in the file, if there is one. A seed is only guaranteed
 * to give the same events within one release. A mismatch is therefore an error if this release wrote the file, and
 * otherwise just causes a note. Files of early releases have no `release` field.
 * @throws GrpError LAB_HASH_DIFFERS
 */
function requireHash({ traceHash: hash }: { readonly traceHash: string }, file: SavedFields, replay: Replay): void {
  const { traceHash: recorded, release } = file;
  if (typeof recorded !== 'string' || recorded === hash) return;
  if (release === replay.release) {
    throw cliError('LAB_HASH_DIFFERS', { context: { hash: hash.slice(0, 16), recorded: recorded.slice(0, 16) } });
  }
  replay.say('Another release of grp has recorded this run. With this one, the same seed gives other events.');
}

/** Saves a lesson's run for `lab run --out`. `release` is the running version of grp. */
export function writeRecording(file: string, { recording }: LessonRun, release: string): Promise<void> {
  const { plan, ...head } = recording;
  // Users who edit the plan have to delete the line with `traceHash`. Write other fields after it, so that deleting it
  // leaves no trailing comma.
  return writeText(file, `${JSON.stringify({ ...head, release, plan }, undefined, 2)}\n`, 'LAB_RECORDING_UNWRITABLE');
}

/** Returns `value` as the recording of a study, or undefined if it is not a valid recording of a study. */
function parseStudy(value: unknown): Recording | undefined {
  const { schema, scenario, level, seed, plan, traceHash } = (value ?? {}) as Readonly<Record<string, unknown>>;
  const study = labLessons.find(({ name, kind }) => name === scenario && kind === 'study');
  if (schema !== 'grp.lab.recording/1' || study === undefined) return undefined;
  if (typeof level !== 'string' || !Object.hasOwn(study.variants, level)) return undefined;
  if (typeof seed !== 'number' || !Number.isInteger(seed) || seed < 0) return undefined;
  const parsed = plan === undefined ? undefined : parsePlan(plan);
  if (typeof parsed === 'string' || (parsed !== undefined && study.plan === undefined)) return undefined;
  return {
    schema,
    scenario: study.name,
    level,
    seed,
    ...defined({ plan: parsed }),
    ...(typeof traceHash === 'string' && { traceHash }),
  };
}

/** The replay of a simulation that `sim run --trace` has saved. */
export interface SeedRun {
  readonly protocol: string;
  readonly scenario: string;
  readonly seed: number;
  /** The `sim run` command that runs this seed. */
  readonly command: string;
  readonly report: RunReport;
  readonly trace: LabTrace;
}

/** What `openSource` has found: a lesson, a simulation (`seed`), or the recordings of real nodes (`recording`). */
type Source = { readonly trace: LabTrace } & (
  | { readonly type: 'lesson'; readonly run: LessonRun }
  | { readonly type: 'seed'; readonly run: SeedRun }
  | { readonly type: 'recording'; readonly nodes: readonly NodeRecording[] }
);

/** The maximum number of events that are kept in the trace of a replayed simulation. */
const simEventsMax = 1_000_000;

/**
 * Reads files written by `lab run --out`, `sim run --trace` or `node start --record`, and tells them apart by the first
 * line of the first file. The first two kinds are run again and their hash is checked. Only recordings of nodes can be
 * combined from several files. A directory stands for the recordings in it.
 * @throws GrpError CLI_FILE_UNREADABLE, LAB_RECORDING_INVALID, LAB_HASH_DIFFERS
 */
export async function openSource(sources: readonly string[], replay: Replay): Promise<Source> {
  const [file = '', ...more] = await listFiles(sources);
  const text = await readFile(file, 'utf8').catch(unreadable(file));
  const head: Readonly<Record<string, unknown>> = parseRecord(text.split('\n', 1)[0] ?? '') ?? {};
  const { schema } = head;
  if (schema === 'grp.node.recording/1') return readNodeRecordings([file, ...more]);
  if (more.length > 0) {
    throw cliError('LAB_RECORDING_INVALID', { context: { file, problem: 'only recordings of nodes go together' } });
  }
  if (schema === 'grp.sim.trace/1') {
    const run = replaySeed(file, head, replay);
    return { type: 'seed', run, trace: run.trace };
  }
  const run = await replayLesson(file, parseJsonFile(file, text), replay);
  return { type: 'lesson', run, trace: run.report.trace };
}

/** Replaces each directory in `sources` with the recordings in it, and removes duplicates. */
async function listFiles(sources: readonly string[]): Promise<readonly string[]> {
  const files = new Set<string>();
  for (const source of sources) {
    if (statSync(source, { throwIfNoEntry: false })?.isDirectory() !== true) {
      files.add(normalize(source));
      continue;
    }
    const recordings = await findRecordings(source);
    if (recordings.length === 0) {
      throw cliError('LAB_RECORDING_INVALID', { context: { file: source, problem: 'no file in it ends in .trace' } });
    }
    for (const file of recordings) files.add(normalize(file));
  }
  return [...files];
}

async function readNodeRecordings(files: readonly string[]): Promise<Source> {
  const nodes: NodeRecording[] = [];
  for (const file of files) {
    const parsed = parseRecordingFile(await readFile(file, 'utf8').catch(unreadable(file)));
    if (typeof parsed === 'string') throw cliError('LAB_RECORDING_INVALID', { context: { file, problem: parsed } });
    nodes.push(parsed);
  }
  return { type: 'recording', nodes, trace: mergeRecordings(nodes) };
}

/** Runs the simulation that `head`, the first line of a trace file, describes, and checks the hash. */
function replaySeed(file: string, head: SavedFields, replay: Replay): SeedRun {
  const { protocol, scenario, seed, nodes, loss, durationMs } = head;
  const simulator = Object.hasOwn(simProtocols, String(protocol)) ? simProtocols[String(protocol)] : undefined;
  const runId = { protocol: String(protocol), scenario: String(scenario), seed: Number(seed) };
  const isValid =
    simulator?.scenarios.includes(runId.scenario) === true &&
    [seed, nodes, loss, durationMs].every(isNonNegativeNumber);
  if (!isValid) {
    throw cliError('LAB_RECORDING_INVALID', {
      context: { file, problem: 'its first line names no run of this version' },
    });
  }

  const options = { nodeCount: Number(nodes), loss: Number(loss), durationMs: Number(durationMs) };
  const report = simulator.run(runId.scenario, { seed: runId.seed, ...options, trace: { recordMax: simEventsMax } });
  requireHash(report, head, replay);
  const title = `${runId.protocol} ${runId.scenario}, seed ${runId.seed}`;
  const trace = traceOfWorld(title, report.trace.events, report.trace.omittedCount);
  const command = replayCommand({ ...runId, ...options, from: runId.seed, to: runId.seed, isTraced: true }, runId.seed);
  return { ...runId, command, report, trace: { ...trace, operations: report.operations ?? [] } };
}

function isNonNegativeNumber(value: unknown): boolean {
  return typeof value === 'number' && Number.isFinite(value) && value >= 0;
}

/** @throws GrpError LAB_RECORDING_INVALID, which quotes the parser's description of the syntax error */
function parseJsonFile(file: string, text: string): unknown {
  try {
    return JSON.parse(text);
  } catch (cause) {
    const problem = `it is not valid JSON: ${(cause as Error).message}`;
    throw cliError('LAB_RECORDING_INVALID', { context: { file, problem }, cause });
  }
}

/**
 * Returns the trace for `lab export`. If `sources` is just the name of a lesson, and no file has that name, runs the
 * lesson. Otherwise reads the files.
 * @throws GrpError LAB_LEVEL, and the errors of `openSource`
 */
export async function traceToExport(
  sources: readonly string[],
  { level, seed }: { readonly level?: string | undefined; readonly seed?: number | undefined },
  replay: Replay,
): Promise<LabTrace> {
  const [only = ''] = sources;
  const lesson = sources.length === 1 && !existsSync(only) ? labLessons.find(({ name }) => name === only) : undefined;
  if (lesson !== undefined) return (await runLesson(lesson, level, seed)).report.trace;
  return (await openSource(sources, replay)).trace;
}

/**
 * Converts a trace to `format`. The format `html` embeds the trace in a page from the web console's build.
 * @throws GrpError LAB_NO_OPERATIONS if the format is `porcupine`, which checks client operations, and the trace has
 * none; CONSOLE_NONE if the format is `html` and the console is not available
 */
export async function exportText(trace: LabTrace, format: ExportFormat, say?: (text: string) => void): Promise<string> {
  if (format === 'porcupine' && trace.operations.length === 0) {
    throw cliError('LAB_NO_OPERATIONS', { context: { title: trace.title } });
  }
  if (format !== 'html') return exportTrace(trace, format);
  return exportTrace(trace, format, await readFile(join(await builtConsole(say), 'trace.html'), 'utf8'));
}

/** @throws GrpError with the given `code` if the file cannot be written */
export async function writeText(
  file: string,
  text: string,
  code: 'LAB_EXPORT_UNWRITABLE' | 'LAB_RECORDING_UNWRITABLE' = 'LAB_EXPORT_UNWRITABLE',
): Promise<void> {
  await writeFile(file, text).catch((cause: Error) => {
    throw cliError(code, { context: { file, reason: cause.message }, cause });
  });
}
