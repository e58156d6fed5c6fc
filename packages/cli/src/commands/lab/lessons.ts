// Does the work of the `grp lab` commands: runs lessons, replays recorded runs, and formats the results as text or
// JSON. index.ts defines the commands.
//
// A "lesson" simulates a multicast group in which something fails. It runs under one of several "levels": the textbook
// protocols gms1 to gms4, or `full`, which is grp's real protocol. A "study" is a lesson that compares other rules,
// such as FIFO and causal order, in place of the levels. In a `Lesson`, `kind` is `study` or else `group`, `variants`
// holds the levels or rules, and `expect` lists the checks that each of them violates with the default seed.
//
// A "plan" is the script of multicasts and faults that a lesson follows. A "trace" is the list of events of a run,
// which is drawn as a space-time diagram. `lab replay` and `lab export` get a trace from three kinds of files:
// - `lab run --out` saves a lesson's name, level, seed and plan. The lesson is run again.
// - `sim run --trace` saves the simulator's parameters in the file's first line. The simulation is run again.
// - `node start --record` saves the events of a real node. They cannot be reproduced, so they are only read, and merged
//   with those of other nodes.
//
// The first two kinds also contain a hash of the trace, which shows whether the replay has produced the same events.
//
// The end of the file connects `lab maelstrom` to stdin and stdout.
import { writeFile, readFile } from 'node:fs/promises';
import { normalize, join } from 'node:path';
import { once } from 'node:events';
import { existsSync, statSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { isDeepStrictEqual } from 'node:util';
import { systemClock, systemRandom } from '@grp/core';
import { defined, parseRecord, plural, groupBy } from '@grp/core/internal';
import { simProtocols, type RunReport } from '@grp/lab';
import {
  labLessons,
  levels,
  MaelstromNode,
  parsePlan,
  parseRecording,
  runGroupPlan,
  type LabRecording,
  type LabReport,
  type Lesson,
  type LessonReport,
  type MaelstromNodeOptions,
  type Plan,
  type StudyFact,
  type WorkerReport,
  drawSpaceTime,
  spaceTimeLegend,
  type Tone,
} from '@grp/lab/internal';
import {
  exportTrace,
  mergeRecordings,
  parseRecordingFile,
  traceOfWorld,
  type ExportFormat,
  type LabTrace,
  type NodeRecording,
} from '@grp/lab/trace';
import { createLogger } from '@grp/node';
import { cliError, invocation, unreadable } from '../../frame/errors.ts';
import { document, type Colours, table, wrap } from '../../frame/output.ts';
import { findRecordings } from '../../client/cluster-state.ts';
import { builtConsole } from '../console/page.ts';
import { swatch } from '../gms/wall/terminal.ts';
import { replayCommand } from '../sim/runs.ts';

/**
 * How a run compares with what its level is expected to do:
 * - `kept`: no check was violated.
 * - `expected`: a check was violated, and the level is allowed to fail in this run.
 * - `unshown`: no check was violated with this seed, although the level fails with the lesson's default seed.
 * - `violated`: a check was violated although the level should pass, which indicates a bug in grp.
 */
type Verdict = 'kept' | 'expected' | 'unshown' | 'violated';

/** Everything that is needed to repeat a lesson's run. For a study, `plan` may be missing. */
type Recording = Omit<LabRecording, 'plan'> & { readonly plan?: Plan };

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

/** Runs the simulation that `recording` describes, and decides on the verdict. */
async function runRecording(recording: Recording): Promise<LessonRun> {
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

  // A lesson's expectations hold only for its own plan. Under any other, only grp's real protocols must not fail.
  const expected = hasOriginalPlan ? lesson?.expect[level] : undefined;
  const mayFail = expected === undefined ? !(lesson?.sound ?? ['full']).includes(level) : expected.length > 0;
  const isBroken = report.violations.length > 0;
  const verdict = isBroken ? (mayFail ? 'expected' : 'violated') : mayFail && hasOriginalPlan ? 'unshown' : 'kept';
  return { recording: { ...recording, traceHash: report.traceHash }, lesson, hasOriginalPlan, report, verdict };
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

/**
 * Returns the `--json` output of `lab run`, or of `lab replay` for a lesson. Its field `expected` lists the checkers
 * that fail under this level with the lesson's default seed, and `facts` holds the measurements of a study.
 * `unchecked` says why progress was not checked, if it was not. The option `events` adds the events of the trace.
 */
export function lessonDocument(
  schema: 'grp.lab.run/1' | 'grp.lab.replay/1',
  { recording, report, lesson, verdict }: LessonRun,
  { events = false }: { readonly events?: boolean } = {},
) {
  const { group, facts, trace, traceHash } = report;
  return document(schema, {
    scenario: recording.scenario,
    level: recording.level,
    seed: recording.seed,
    question: lesson?.question ?? null,
    explanation: lesson?.explanation ?? null,
    verdict,
    unchecked: report.unchecked ?? null,
    expected: lesson?.expect[recording.level] ?? [],
    violations: report.violations.map(({ checker, message, at, node }) => ({
      checker,
      message,
      atMs: at === undefined ? null : Math.round(at * 10) / 10,
      node: node ?? null,
    })),
    divergence: group?.divergence ?? null,
    workers: (group?.workers ?? []).map(({ node, state, view, leads, colour, count }) => ({
      node,
      state,
      view: view === undefined ? null : { id: view.id, members: view.members },
      leads,
      colour,
      changes: count,
    })),
    figures: group?.figures ?? {},
    facts,
    traceHash,
    ...(events && { events: trace.events }),
  });
}

/** Returns an error if the run has violated a check that its level should pass, and otherwise undefined. */
export function lessonError({ recording, report, verdict }: LessonRun): Error | undefined {
  const [first] = report.violations;
  if (verdict !== 'violated' || first === undefined) return undefined;
  const { level, scenario } = recording;
  return cliError('LAB_VIOLATED', {
    context: { level, scenario, count: report.violations.length, first: `${first.checker}: ${first.message}` },
  });
}

export interface LessonTextOptions {
  readonly colours: Colours;
  /** The width of the terminal, or undefined if the output goes to a pipe. */
  readonly width: number | undefined;
  /** The maximum number of rows in a diagram. */
  readonly rowsMax: number;
  readonly ascii: boolean;
}

/** The width to use if the output does not go to a terminal. */
const pipeWidth = 100;
/** Paragraphs wrap at this width even on a wider terminal. */
const proseMax = 100;

/** Formats a run as text: the question, the diagram, the final states, the violations, and the answer. */
export function lessonText(run: LessonRun, options: LessonTextOptions): string {
  const { recording, report, lesson } = run;
  const { colours } = options;
  const width = Math.min(options.width ?? pipeWidth, proseMax);
  const section = (title: string, prose: string): string => `${colours.bold(title)}\n${wrap(prose, width)}`;
  const about = lesson?.variants[recording.level] ?? levels[recording.level]?.about ?? '';
  const { facts, group, trace } = report;
  const columns = [
    { title: 'WHAT', text: ({ what }: StudyFact) => what },
    { title: 'SEEN', text: ({ value }: StudyFact) => value },
  ];
  // Unless the lesson selects its own key events, highlight the deliveries at which the members first diverged, that
  // is, delivered different messages. A "mark" is an event within one process, as opposed to a message between two.
  const isKey: Lesson['isKey'] = ({ mark, label }) =>
    mark === 'deliver' && group?.divergence?.messages.includes(label) === true;
  return [
    wrap(`${recording.scenario} under ${recording.level} (${about}), seed ${recording.seed}.`, width),
    ...(lesson === undefined ? [] : [section('Question', lesson.question)]),
    traceDiagram(trace, options, { hidden: lesson?.hidden, isKey: lesson?.isKey ?? isKey }),
    ...(group === undefined ? [] : [workersText(group, options)]),
    ...(facts.length === 0 ? [] : [table(facts, columns, { colours, width: options.width })]),
    ...(group?.divergence === undefined ? [] : [section('First difference', group.divergence.sentence)]),
    wrap(verdictText(run, colours), width),
    ...(report.unchecked === undefined ? [] : [wrap(`Progress was not checked, because ${report.unchecked}.`, width)]),
    ...(lesson === undefined ? [] : [section('Answer', lesson.explanation), othersText(run, lesson, colours)]),
  ].join('\n\n');
}

/**
 * Draws a trace as a space-time diagram, with one "lane" per process and a legend. `hidden` lists the kinds of messages
 * to leave out. `isKey` selects the important events, which are kept when the diagram has to omit rows.
 */
function traceDiagram(
  { events, lanes }: LabTrace,
  { colours, width = pipeWidth, rowsMax, ascii }: LessonTextOptions,
  {
    hidden = ['ack'],
    isKey = () => false,
  }: { readonly hidden?: readonly string[] | undefined; readonly isKey?: Lesson['isKey'] },
): string {
  const lines = drawSpaceTime(events, lanes, { width, unicode: !ascii, rowsMax, hidden, isKey });
  const pieces = lines.map((line) => line.map(({ text, tone }) => paint(tone, text, colours)));
  const painted = pieces.map((line) => line.join('').trimEnd());
  const prose = Math.min(width, proseMax);
  return `${painted.join('\n')}\n\n${colours.dim(wrap(spaceTimeLegend(!ascii), prose, ' · '))}`;
}

/** The terminal colour for each tone. `drawSpaceTime` gives every piece of text a tone, which says what it depicts. */
const toneColours = {
  faint: 'dim',
  arrow: 'cyan',
  deliver: 'green',
  view: 'blue',
  crash: 'red',
  lost: 'red',
  suspect: 'yellow',
} as const satisfies Partial<Record<Tone, keyof Colours>>;

function paint(tone: Tone, text: string, colours: Colours): string {
  if (tone === 'key') return colours.bold(colours.magenta(text));
  return tone === 'plain' ? text : colours[toneColours[tone]](text);
}

/**
 * Formats the final state of the group's members ("workers") as a table. A worker's state is a colour that each
 * delivered message changes, so workers that have delivered the same sequence have the same colour.
 */
function workersText({ workers, divergence }: LabReport, { colours, width }: LessonTextOptions): string {
  const columns = [
    { title: 'WORKER', text: ({ node }: WorkerReport) => node },
    { title: 'STATE', text: ({ state, view }: WorkerReport) => (view === undefined ? 'outside' : state) },
    {
      title: 'VIEW',
      text: ({ view }: WorkerReport) => (view === undefined ? '-' : `${view.id}: ${view.members.join()}`),
    },
    { title: 'LEADS', text: ({ leads }: WorkerReport) => (leads ? 'yes' : '') },
    { title: 'CHANGES', text: ({ count }: WorkerReport) => String(count), align: 'right' as const },
    {
      title: 'COLOUR',
      text: ({ colour }: WorkerReport) => colour,
      // The swatch is a block of that colour, 4 columns wide and in 24-bit colour.
      paint: (cell: string, { colour }: WorkerReport) =>
        colours.isColorSupported ? `${cell} ${swatch(colour, 4, 24)}` : cell,
    },
  ];
  const conclusion =
    divergence === undefined
      ? colours.green('All living workers delivered the same changes.')
      : colours.red('The living workers delivered different changes.');
  return `${table(workers, columns, { colours, width })}\n${conclusion}`;
}

/** Names each failed check once, for example `accuracy (13 times), liveness`. */
function failedChecksText(violations: readonly { readonly checker: string }[]): string {
  const counts = new Map<string, number>();
  for (const { checker } of violations) counts.set(checker, (counts.get(checker) ?? 0) + 1);
  return [...counts].map(([checker, count]) => (count === 1 ? checker : `${checker} (${count} times)`)).join(', ');
}

function verdictText(
  { recording: { level }, report, verdict, lesson, hasOriginalPlan }: LessonRun,
  colours: Colours,
): string {
  const broken = failedChecksText(report.violations);
  switch (verdict) {
    case 'kept':
      return colours.green('No check was violated.');
    case 'unshown':
      return `No check was violated with this seed. With seed ${lesson?.seed ?? 0}, ${level} violates some.`;
    case 'expected':
      return `${colours.yellow(hasOriginalPlan ? `Violated, as the lesson expects of ${level}` : `Violated by ${level} under this plan`)}: ${broken}.`;
    default:
      return `${colours.red('Violated')}: ${broken}.`;
  }
}

/** Lists the other levels that pass this lesson, and suggests a command to compare with. */
function othersText(
  { recording: { level, scenario } }: LessonRun,
  { variants, expect }: Lesson,
  colours: Colours,
): string {
  const others = Object.keys(variants).filter((name) => name !== level);
  const passing = others.filter((name) => expect[name]?.length === 0);
  const next = passing[0] ?? others[0];
  const kept = passing.length === 0 ? 'No other level keeps' : `These levels keep`;
  return colours.dim(
    `${kept} every guarantee here${passing.length === 0 ? '' : `: ${passing.join(', ')}`}.\nCompare: ${invocation()} lab run ${scenario} --level ${next}`,
  );
}

/** The replay of a simulation that `sim run --trace` has saved. */
interface SeedRun {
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
 * Returns the summary figures of a trace. The departure and the arrival of a message have the same `serial`, and a
 * message without an arrival is considered lost. `omitted` counts the events that a size limit kept out of the trace.
 */
function summarizeTrace({ events, lanes, omittedCount }: LabTrace) {
  const arrived = new Set(events.flatMap((event) => (event.type === 'arrival' ? [event.serial] : [])));
  const sent = events.filter((event) => event.type === 'departure');
  return {
    processes: lanes,
    durationMs: Math.round((events.at(-1)?.at ?? 0) * 10) / 10,
    messages: sent.length,
    lost: sent.filter((event) => !arrived.has(event.serial)).length,
    deliveries: events.filter((event) => event.type === 'mark' && event.mark === 'deliver').length,
    omitted: omittedCount,
  };
}

/** Returns the `--json` output of `lab replay` for the recordings of real nodes. */
export function recordingDocument(nodes: readonly NodeRecording[], trace: LabTrace, events: boolean) {
  return document('grp.lab.replay/1', {
    kind: 'recording',
    nodes: nodes.map(({ head, events: own, omittedCount }) => ({
      name: head.name,
      wallMs: head.wallMs,
      addresses: head.addresses,
      events: own.length,
      omitted: omittedCount,
    })),
    ...summarizeTrace(trace),
    ...(events && { events: trace.events }),
  });
}

/** Returns the `--json` output of `lab replay` for a simulation. */
export function seedDocument({ protocol, scenario, seed, report, trace }: SeedRun, events: boolean) {
  return document('grp.lab.replay/1', {
    kind: 'simulation',
    protocol,
    scenario,
    seed,
    traceHash: report.traceHash,
    violations: report.violations.map(({ checker, at, message }) => ({ checker, atMs: Math.round(at), message })),
    figures: report.figures,
    ...summarizeTrace(trace),
    ...(events && { events: trace.events }),
  });
}

/** Formats a replayed simulation as text: its diagram, and then the first violation of each failed check. */
export function seedText({ report, trace }: SeedRun, options: LessonTextOptions): string {
  const { violations, traceHash } = report;
  const { colours } = options;
  const summary = `Trace hash ${traceHash.slice(0, 16)}; ${plural(violations.length, 'violation')}.`;
  const diagram = traceText(trace, [summary], options);
  if (violations.length === 0) return diagram;

  const examples = [...groupBy(violations, ({ checker }) => checker).values()]
    .flatMap((same) => same.slice(0, 1))
    .map(({ checker, at, message }) => `${checker}, first at ${(at / 1_000).toFixed(3)} s: ${message}`);
  const lines = [`${colours.red('Violated')}: ${failedChecksText(violations)}.`, ...examples];
  const width = Math.min(options.width ?? pipeWidth, proseMax);
  return `${diagram}\n\n${lines.map((line) => wrap(line, width)).join('\n')}`;
}

/** Returns an error if a replayed simulation has failed a check, and otherwise undefined. */
export function seedError({ report: { violations }, command }: SeedRun): Error | undefined {
  if (violations.length === 0) return undefined;
  return cliError('SIM_VIOLATED', { context: { count: violations.length, command } });
}

/** Formats a trace as text: its title followed by `lines`, a table of summary figures, and the diagram. */
export function traceText(trace: LabTrace, lines: readonly string[], options: LessonTextOptions): string {
  const { colours } = options;
  const { processes, durationMs, messages, lost, deliveries, omitted } = summarizeTrace(trace);
  const rows = [
    ['processes', processes.join(', ')],
    ['time', `${(durationMs / 1_000).toFixed(3)} s`],
    ['messages', `${messages}, ${lost} of them lost`],
    ['deliveries', String(deliveries)],
    ['left out', String(omitted)],
  ] as const;
  const columns = [
    { title: 'IN IT', text: ([name]: (typeof rows)[number]) => name },
    { title: '', text: ([, value]: (typeof rows)[number]) => value },
  ];
  const width = Math.min(options.width ?? pipeWidth, proseMax);
  return [
    wrap([`${trace.title}.`, ...lines].join(' '), width),
    table(rows, columns, { colours, width: options.width }),
    traceDiagram(trace, options, {
      hidden: ['ack', 'nack', 'stable', 'heartbeat', 'append-response', 'ping', 'datagram'],
    }),
  ].join('\n\n');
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

type MaelstromFlags = Required<Pick<MaelstromNodeOptions, 'workload' | 'preset'>>;

/**
 * Runs one node for Maelstrom, Jepsen's test bench, which exchanges messages with it on stdin and stdout. Ends when
 * stdin ends or `signal` is aborted. Returns how many messages the node has received, sent and dropped.
 * @throws the cause of a fatal error in the node, which indicates a bug
 */
export async function runMaelstromNode(
  flags: MaelstromFlags,
  signal: AbortSignal,
): Promise<{ readonly received: number; readonly sent: number; readonly dropped: number }> {
  const lines = createInterface({ input: process.stdin, crlfDelay: Infinity, signal });
  let received = 0;
  let sent = 0;
  let bug: { readonly cause: unknown } | undefined;
  const node = new MaelstromNode({
    ...flags,
    clock: systemClock(),
    random: systemRandom(),
    logger: createLogger({ format: 'json' }),
    later: queueMicrotask,
    send: (line) => {
      sent++;
      process.stdout.write(`${line}\n`);
    },
    onFatal: (cause) => {
      bug = { cause };
      lines.close();
    },
  });
  lines.on('line', (line) => {
    if (line.trim() === '') return;
    received++;
    node.receive(line);
  });
  await once(lines, 'close');
  node.stop();
  process.stdin.destroy(); // An open pipe would keep this process alive.
  if (bug !== undefined) throw bug.cause;
  return { received, sent, dropped: node.droppedCount };
}
