import { writeFile, readFile } from 'node:fs/promises';
import { normalize, join } from 'node:path';
import { once } from 'node:events';
import { existsSync, statSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { isDeepStrictEqual } from 'node:util';
import { defined, parseRecord, plural, systemClock, systemRandom } from '@grp/core';
import { groupBy } from '@grp/core/compat';
import {
  labLessons,
  levels,
  MaelstromNode,
  parsePlan,
  parseRecording,
  runGroupPlan,
  simProtocols,
  type LabRecording,
  type LabReport,
  type Lesson,
  type LessonReport,
  type MaelstromNodeOptions,
  type Plan,
  type RunReport,
  type StudyFact,
  type WorkerReport,
} from '@grp/lab';
import {
  drawSpaceTime,
  exportTrace,
  mergeRecordings,
  parseRecordingFile,
  spaceTimeLegend,
  traceOfWorld,
  type ExportFormat,
  type LabTrace,
  type NodeRecording,
  type Tone,
} from '@grp/lab/trace';
import { createLogger } from '@grp/node';
import { cliError, invocation, unreadable } from '../../frame/errors.ts';
import { document, type Colours, table, wrap } from '../../frame/output.ts';
import { findRecordings } from '../../client/cluster-state.ts';
import { builtConsole } from '../console/page.ts';
import { swatch } from '../gms/wall/terminal.ts';
import { replayCommand } from '../sim/runs.ts';

/**
 * `kept`: no check was violated. `expected`: a check was violated, as the lesson says. `unshown`: this level breaks a
 * guarantee in this lesson, but not with this seed. `violated`: a check was violated that must hold.
 */
type Verdict = 'kept' | 'expected' | 'unshown' | 'violated';

/** The recording of a run. A study without its own plan has none. */
type Recording = Omit<LabRecording, 'plan'> & { readonly plan?: Plan };

/** A run of a lesson. */
export interface LessonRun {
  readonly recording: Recording;
  /** Undefined for a plan that belongs to no lesson. */
  readonly lesson: Lesson | undefined;
  readonly report: LessonReport;
  readonly verdict: Verdict;
}

/** @throws GrpError LAB_SCENARIO */
export function requireLesson(name: string): Lesson {
  const lesson = labLessons.find((known) => known.name === name);
  if (lesson === undefined) throw cliError('LAB_SCENARIO', { context: { scenario: name } });
  return lesson;
}

/** Runs a lesson, by default under the level and from the seed for which it was made. @throws GrpError LAB_LEVEL */
export async function runLesson(lesson: Lesson, level = lesson.variant, seed = lesson.seed): Promise<LessonRun> {
  if (!Object.hasOwn(lesson.variants, level)) {
    throw cliError('LAB_LEVEL', { context: { level, levels: Object.keys(lesson.variants).join(', ') } });
  }
  const { name: scenario, plan, kind } = lesson;
  return run({ schema: 'grp.lab.recording/1', scenario, level, seed, ...(kind === 'group' && plan && { plan }) });
}

/** Runs the recording in a file again. @throws GrpError LAB_RECORDING_INVALID, LAB_HASH_DIFFERS */
async function replayLesson(file: string, value: unknown, replay: Replay): Promise<LessonRun> {
  const recording = parseStudy(value) ?? parseRecording(value);
  if (typeof recording === 'string') throw cliError('LAB_RECORDING_INVALID', { context: { file, problem: recording } });
  const again = await run(recording);
  requireHash(again.report, value as Recorded, replay);
  return again;
}

/** The release of grp that repeats a run, and where it says that another one has recorded it. */
export interface Replay {
  readonly release: string;
  readonly say: (words: string) => void;
}

type Recorded = Readonly<Record<string, unknown>>;

/** Only one release guarantees the same hash. Files of early releases do not name theirs. */
function requireHash({ traceHash: hash }: { readonly traceHash: string }, file: Recorded, replay: Replay): void {
  const { traceHash: recorded, release } = file;
  if (typeof recorded !== 'string' || recorded === hash) return;
  if (release === replay.release) {
    throw cliError('LAB_HASH_DIFFERS', { context: { hash: hash.slice(0, 16), recorded: recorded.slice(0, 16) } });
  }
  replay.say('Another release of grp has recorded this run. With this one, the same seed gives other events.');
}

export function writeRecording(file: string, { recording }: LessonRun, release: string): Promise<void> {
  const { plan, ...head } = recording;
  // The plan is last, so that people can delete the hash before it without a comma left over.
  return writeText(file, `${JSON.stringify({ ...head, release, plan }, undefined, 2)}\n`, 'LAB_RECORDING_UNWRITABLE');
}

async function run(recording: Recording): Promise<LessonRun> {
  const { scenario, level, seed, plan } = recording;
  const named = labLessons.find(({ name }) => name === scenario);
  const isOwn = plan === undefined || isDeepStrictEqual(named?.plan, plan);
  // After a change of its plan, a group's run no longer belongs to the lesson.
  const lesson = named?.kind === 'study' || isOwn ? named : undefined;
  const report =
    lesson === undefined
      ? await runGroupPlan(scenario, level, seed, plan as Plan)
      : await lesson.run(level, seed, plan);
  // With a changed plan, the simple levels may fail. The real protocol must keep its guarantees with any plan.
  const mayFail = lesson === undefined ? level !== 'full' : lesson.expect[level]?.length !== 0;
  const isBroken = report.violations.length > 0;
  const verdict = isBroken ? (mayFail ? 'expected' : 'violated') : mayFail && isOwn ? 'unshown' : 'kept';
  return { recording: { ...recording, traceHash: report.traceHash }, lesson, report, verdict };
}

/** The recording of a study. Undefined: it is another one. */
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
 * The document of `lab run` and `lab replay`; `events` adds the events of the diagram. `expected` has the checkers that fail
 * under this level with the scenario's own seed, and `facts` the measurements of a study.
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

/** The error of a run that has violated a check that must hold. Undefined: there is none. */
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
  /** The width of the terminal. Undefined for a pipe. */
  readonly width: number | undefined;
  readonly rowsMax: number;
  readonly ascii: boolean;
}

/** The width without a terminal. */
const pipeWidth = 100;
/** The greatest width of running text. */
const proseMax = 100;

/** A lesson for people: the question, the diagram, the final states, the violations, and the answer. */
export function lessonText(run: LessonRun, options: LessonTextOptions): string {
  const { recording, report, lesson } = run;
  const { colours } = options;
  const width = Math.min(options.width ?? pipeWidth, proseMax);
  const say = (title: string, prose: string): string => `${colours.bold(title)}\n${wrap(prose, width)}`;
  const about = lesson?.variants[recording.level] ?? levels[recording.level]?.about ?? '';
  const { facts, group, trace } = report;
  const columns = [
    { title: 'WHAT', text: ({ what }: StudyFact) => what },
    { title: 'SEEN', text: ({ value }: StudyFact) => value },
  ];
  const isKey: Lesson['isKey'] = ({ mark, label }) =>
    mark === 'deliver' && group?.divergence?.messages.includes(label) === true;
  return [
    wrap(`${recording.scenario} under ${recording.level} (${about}), seed ${recording.seed}.`, width),
    ...(lesson === undefined ? [] : [say('Question', lesson.question)]),
    traceDiagram(trace, options, { hidden: lesson?.hidden, isKey: lesson?.isKey ?? isKey }),
    ...(group === undefined ? [] : [workersText(group, options)]),
    ...(facts.length === 0 ? [] : [table(facts, columns, { colours, width: options.width })]),
    ...(group?.divergence === undefined ? [] : [say('First difference', group.divergence.sentence)]),
    wrap(verdictText(run, colours), width),
    ...(lesson === undefined ? [] : [say('Answer', lesson.explanation), othersText(run, lesson, colours)]),
  ].join('\n\n');
}

/** Any trace as a diagram with its legend. */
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

/** The colours of the pieces of a diagram. */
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
      paint: (cell: string, { colour }: WorkerReport) =>
        colours.isColorSupported ? `${cell} ${swatch(colour, 4, 24)}` : cell,
    },
  ];
  const lamp =
    divergence === undefined
      ? colours.green('All living workers delivered the same changes.')
      : colours.red('The living workers delivered different changes.');
  return `${table(workers, columns, { colours, width })}\n${lamp}`;
}

/** Names each failed check once, for example `accuracy (13 times), liveness`. */
function failedChecksText(violations: readonly { readonly checker: string }[]): string {
  const counts = new Map<string, number>();
  for (const { checker } of violations) counts.set(checker, (counts.get(checker) ?? 0) + 1);
  return [...counts].map(([checker, count]) => (count === 1 ? checker : `${checker} (${count} times)`)).join(', ');
}

function verdictText({ recording: { level }, report, verdict, lesson }: LessonRun, colours: Colours): string {
  const broken = failedChecksText(report.violations);
  switch (verdict) {
    case 'kept':
      return colours.green('No check was violated.');
    case 'unshown':
      return `No check was violated with this seed. With seed ${lesson?.seed ?? 0}, ${level} violates some.`;
    case 'expected':
      return `${colours.yellow(`Violated, as the lesson expects of ${level}`)}: ${broken}.`;
    default:
      return `${colours.red('Violated')}: ${broken}.`;
  }
}

function othersText(
  { recording: { level, scenario } }: LessonRun,
  { variants, expect }: Lesson,
  colours: Colours,
): string {
  const others = Object.keys(variants).filter((name) => name !== level);
  const right = others.filter((name) => expect[name]?.length === 0);
  const next = right[0] ?? others[0];
  const kept = right.length === 0 ? 'No other level keeps' : `These levels keep`;
  return colours.dim(
    `${kept} every guarantee here${right.length === 0 ? '' : `: ${right.join(', ')}`}.\nCompare: ${invocation()} lab run ${scenario} --level ${next}`,
  );
}

/** A seed of the simulator, run again. */
interface SeedRun {
  readonly protocol: string;
  readonly scenario: string;
  readonly seed: number;
  /** The `sim run` command that runs this seed. */
  readonly command: string;
  readonly report: RunReport;
  readonly trace: LabTrace;
}

/** The content of the given files. */
type Source = { readonly trace: LabTrace } & (
  | { readonly type: 'lesson'; readonly run: LessonRun }
  | { readonly type: 'seed'; readonly run: SeedRun }
  | { readonly type: 'recording'; readonly nodes: readonly NodeRecording[] }
);

const simEventsMax = 1_000_000;

/**
 * Reads files of `lab run --out`, `sim run --trace` and `node start --record`. The first two are run again, and must
 * have the same hash. Several files, or a directory, are the recordings of several nodes.
 * @throws GrpError CLI_FILE_UNREADABLE, LAB_RECORDING_INVALID, LAB_HASH_DIFFERS
 */
export async function openSource(sources: readonly string[], replay: Replay): Promise<Source> {
  const [file = '', ...more] = await listFiles(sources);
  const text = await readFile(file, 'utf8').catch(unreadable(file));
  const head: Readonly<Record<string, unknown>> = parseRecord(text.split('\n', 1)[0] ?? '') ?? {};
  const { schema } = head;
  if (schema === 'grp.node.recording/1') return recordings([file, ...more]);
  if (more.length > 0) {
    throw cliError('LAB_RECORDING_INVALID', { context: { file, problem: 'only recordings of nodes go together' } });
  }
  if (schema === 'grp.sim.trace/1') {
    const run = replaySeed(file, head, replay);
    return { type: 'seed', run, trace: run.trace };
  }
  const run = await replayLesson(file, wholeJson(file, text), replay);
  return { type: 'lesson', run, trace: run.report.trace };
}

/** The list of files, each one once. Directories are replaced by the recordings in them. */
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

async function recordings(files: readonly string[]): Promise<Source> {
  const nodes: NodeRecording[] = [];
  for (const file of files) {
    const parsed = parseRecordingFile(await readFile(file, 'utf8').catch(unreadable(file)));
    if (typeof parsed === 'string') throw cliError('LAB_RECORDING_INVALID', { context: { file, problem: parsed } });
    nodes.push(parsed);
  }
  return { type: 'recording', nodes, trace: mergeRecordings(nodes) };
}

/** Runs the simulation that the head of a trace describes, and compares the hash. */
function replaySeed(file: string, head: Recorded, replay: Replay): SeedRun {
  const { protocol, scenario, seed, nodes, loss, durationMs } = head;
  const known = Object.hasOwn(simProtocols, String(protocol)) ? simProtocols[String(protocol)] : undefined;
  const what = { protocol: String(protocol), scenario: String(scenario), seed: Number(seed) };
  const isRight = known?.scenarios.includes(what.scenario) === true && [seed, nodes, loss, durationMs].every(isNumber);
  if (!isRight) {
    throw cliError('LAB_RECORDING_INVALID', {
      context: { file, problem: 'its first line names no run of this version' },
    });
  }
  const options = { nodeCount: Number(nodes), loss: Number(loss), durationMs: Number(durationMs) };
  const report = known.run(what.scenario, { seed: what.seed, ...options, trace: { recordMax: simEventsMax } });
  requireHash(report, head, replay);
  const title = `${what.protocol} ${what.scenario}, seed ${what.seed}`;
  const trace = traceOfWorld(title, report.trace.events, report.trace.omittedCount);
  const command = replayCommand({ ...what, ...options, from: what.seed, to: what.seed, isTraced: true }, what.seed);
  return { ...what, command, report, trace: { ...trace, operations: report.operations ?? [] } };
}

function isNumber(value: unknown): boolean {
  return typeof value === 'number' && Number.isFinite(value) && value >= 0;
}

/** @throws GrpError LAB_RECORDING_INVALID with the line of the mistake */
function wholeJson(file: string, text: string): unknown {
  try {
    return JSON.parse(text);
  } catch (cause) {
    const problem = `it is not valid JSON: ${(cause as Error).message}`;
    throw cliError('LAB_RECORDING_INVALID', { context: { file, problem }, cause });
  }
}

/** The numbers of events and lanes in a trace. */
function counted({ events, lanes, omittedCount }: LabTrace) {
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

/** `grp.lab.replay/1` of recordings of nodes. */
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
    ...counted(trace),
    ...(events && { events: trace.events }),
  });
}

/** `grp.lab.replay/1` of a seed of the simulator. */
export function seedDocument({ protocol, scenario, seed, report, trace }: SeedRun, events: boolean) {
  return document('grp.lab.replay/1', {
    kind: 'simulation',
    protocol,
    scenario,
    seed,
    traceHash: report.traceHash,
    violations: report.violations.map(({ checker, at, message }) => ({ checker, atMs: Math.round(at), message })),
    figures: report.figures,
    ...counted(trace),
    ...(events && { events: trace.events }),
  });
}

/** A seed of the simulator for people: its diagram, and then the first violation of each check that has failed. */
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

/** The error of a seed that has failed a check, or undefined if all checks have passed. */
export function seedError({ report: { violations }, command }: SeedRun): Error | undefined {
  if (violations.length === 0) return undefined;
  return cliError('SIM_VIOLATED', { context: { count: violations.length, command } });
}

/** A trace for people: a summary and its diagram. */
export function traceText(trace: LabTrace, lines: readonly string[], options: LessonTextOptions): string {
  const { colours } = options;
  const { processes, durationMs, messages, lost, deliveries, omitted } = counted(trace);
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
 * The trace from these files, or of a lesson or study with this name.
 * @throws GrpError as `openSource`; LAB_SCENARIO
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
 * The text of the exported file.
 * @throws GrpError LAB_NO_OPERATIONS: Porcupine checks operations of clients, and this trace has none; CONSOLE_NONE
 */
export async function exportText(trace: LabTrace, format: ExportFormat, say?: (text: string) => void): Promise<string> {
  if (format === 'porcupine' && trace.operations.length === 0) {
    throw cliError('LAB_NO_OPERATIONS', { context: { title: trace.title } });
  }
  if (format !== 'html') return exportTrace(trace, format);
  return exportTrace(trace, format, await readFile(join(await builtConsole(say), 'trace.html'), 'utf8'));
}

/** @throws GrpError with this code */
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
 * Runs one node on stdin and stdout until stdin ends or `signal` is aborted. Returns the number of received and sent
 * lines.
 * @throws the error of a bug in the node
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
  process.stdin.destroy(); // an open pipe would keep this process alive
  if (bug !== undefined) throw bug.cause;
  return { received, sent, dropped: node.droppedCount };
}
