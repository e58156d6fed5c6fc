// Presents the results of `grp lab run` and `grp lab replay` as text, as JSON, or as an error. There are three kinds:
// the run of a lesson (lessons.ts), the replayed seed of a simulation, and the recordings of real nodes
// (trace-files.ts). Each has a "trace", the list of its events, which the text shows as a space-time diagram.
import { plural, groupBy } from '@grp/core/internal';
import {
  levels,
  type LabReport,
  type Lesson,
  type StudyFact,
  type WorkerReport,
  drawSpaceTime,
  spaceTimeLegend,
  type Tone,
} from '@grp/lab/internal';
import type { LabTrace, NodeRecording } from '@grp/lab/trace';
import { cliError, invocation } from '../../frame/errors.ts';
import { document, type Colours, table, wrap } from '../../frame/output.ts';
import { swatch } from '../gms/wall/terminal.ts';
import type { LessonRun } from './lessons.ts';
import type { SeedRun } from './trace-files.ts';

/**
 * Returns the `--json` output of `lab run`, or of `lab replay` for a lesson. Its field `expected` lists the checkers
 * that fail under this level with the lesson's default seed, and `facts` holds the measurements of a study.
 * `unchecked` says why progress was not checked, if it was not. The option `events` adds the events of the trace.
 */
export function lessonDocument(
  schema: 'grp.lab.run/1' | 'grp.lab.replay/1',
  run: LessonRun,
  { events = false }: { readonly events?: boolean } = {},
) {
  const { recording, report, verdict } = run;
  const lesson = unchangedLesson(run);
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
    workers: (group?.workers ?? []).map(({ node, state, isExcluded, view, leads, colour, count }) => ({
      node,
      state,
      excluded: isExcluded,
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

/** Returns the lesson, unless the run has another plan, to which its question, answer and `expect` don't apply. */
function unchangedLesson({ lesson, hasOriginalPlan }: LessonRun): Lesson | undefined {
  return hasOriginalPlan ? lesson : undefined;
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
  const unchanged = unchangedLesson(run);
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
    ...(unchanged === undefined ? [] : [section('Question', unchanged.question)]),
    traceDiagram(trace, options, { hidden: lesson?.hidden, isKey: lesson?.isKey ?? isKey }),
    ...(group === undefined ? [] : [workersText(group, options)]),
    ...(facts.length === 0 ? [] : [table(facts, columns, { colours, width: options.width })]),
    ...(group?.divergence === undefined ? [] : [section('First difference', group.divergence.sentence)]),
    wrap(verdictText(run, colours), width),
    ...(report.unchecked === undefined ? [] : [wrap(`Progress was not checked, because ${report.unchecked}.`, width)]),
    ...(unchanged === undefined ? [] : [section('Answer', unchanged.explanation), othersText(run, unchanged, colours)]),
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
    { title: 'STATE', text: stateText },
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
  const qualifier = workers.some(({ isExcluded }) => isExcluded) ? ' that are not excluded' : '';
  const conclusion =
    divergence === undefined
      ? colours.green(`All living workers${qualifier} delivered the same changes.`)
      : colours.red(`The living workers${qualifier} delivered different changes.`);
  return `${table(workers, columns, { colours, width })}\n${conclusion}`;
}

function stateText({ state, view, isExcluded }: WorkerReport): string {
  if (view === undefined) return 'outside';
  return isExcluded ? 'excluded' : state;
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

/**
 * Suggests a command that runs the lesson's plan with the same seed under another level. Also lists the other levels
 * that pass, but only for the lesson's own seed, because `expect` says nothing about other seeds.
 */
function othersText({ recording: { level, scenario, seed } }: LessonRun, lesson: Lesson, colours: Colours): string {
  const others = Object.keys(lesson.variants).filter((name) => name !== level);
  const passing = others.filter((name) => lesson.expect[name]?.length === 0);
  const compare = `Compare: ${invocation()} lab run ${scenario} --level ${passing[0] ?? others[0]}`;
  if (seed !== lesson.seed) return colours.dim(`${compare} --seed ${seed}`);
  const kept =
    passing.length === 0
      ? 'No other level keeps every guarantee here.'
      : `These levels keep every guarantee here: ${passing.join(', ')}.`;
  return colours.dim(`${kept}\n${compare}`);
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
