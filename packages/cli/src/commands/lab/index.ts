// The `grp lab` commands, which teach distributed protocols by simulating them and drawing the messages they exchange.
//
// A "lesson" simulates a multicast group in which something fails. It can run under several "levels": the textbook
// protocols gms1 to gms4, and `full`, which is grp's real protocol. A "study" is a lesson that compares other rules,
// such as FIFO and causal order, and `--level` then selects the rule. Runs are deterministic, so the same lesson, level
// and seed give the same events.
//
// This file defines the commands and their flags. lessons.ts runs a lesson, trace-files.ts saves and replays runs,
// and output.ts formats them. These files are imported on demand, so that other commands don't load the simulator.
//
// In the code, the type `Lesson` covers both: its `kind` is `study` for a study, and `group` for any other lesson. The
// commands call a lesson a `scenario`, and `@grp/lab` calls its levels or rules `variants`.
//
// Each command declares "traits" for the common code (frame/traits.ts):
// - `oneNode`: whether it concerns one particular node, and so must not fail over to another.
// - `shared`: the flags that may also come from `GRP_*` variables or the file in `GRP_CONFIG`.
// - `onlyPrints`: whether it may exit when stdout is closed.
import type { Lesson } from '@grp/lab/internal';
import { Args, Flags } from '@oclif/core';
import { GrpCommand, command } from '../../frame/base.ts';
import { choice, toggle, verbatim, whole, argument, optionalArgument, text } from '../../frame/flags.ts';
import { tableWidth, document, table, wrap } from '../../frame/output.ts';
import type { LessonRun } from './lessons.ts';
import type { Replay } from './trace-files.ts';
import type { LessonTextOptions } from './output.ts';
import { cliError } from '../../frame/errors.ts';
import { parsePath } from '../../frame/paths.ts';

/**
 * The default port of `lab open`. It is fixed because the browser stores a student's answers per origin, so they would
 * not appear on another port.
 */
const labPort = 7940;

/** The flags that select the level and seed with which a lesson runs. */
const choiceFlags = {
  level: text("gms1, gms2, gms3, gms4 or full, or a rule of a study (default: the scenario's own)", 'LEVEL'),
  seed: whole("seed for the random delays and changes (default: the scenario's own)", 0, 4_294_967_295),
};

/** Defines a required argument that takes one or more paths. */
const someFiles = (description: string) =>
  Args.string({
    description,
    required: true,
    multiple: true,
    ignoreStdin: true,
    parse: async (path) => parsePath(path),
  });

/** The flags that control how a run is displayed. */
const lessonFlags = {
  rows: whole('maximum number of rows in the diagram (default: 60)', 5, 100_000),
  ascii: toggle('use only ASCII characters'),
  events: toggle('with --json: also print all events'),
};

interface DisplayFlags {
  readonly rows: number | undefined;
  readonly ascii: boolean;
  readonly events: boolean;
}

/** The base class of `lab run` and `lab replay`. */
abstract class LessonCommand extends GrpCommand {
  /** Shows the run of a lesson, and fails the command if the run violated a check that its level should pass. */
  async conclude(run: LessonRun, schema: 'grp.lab.run/1' | 'grp.lab.replay/1', display: DisplayFlags) {
    const { lessonDocument, lessonError, lessonText } = await import('./output.ts');
    const result = this.show(lessonDocument(schema, run, { events: display.events }), () =>
      lessonText(run, this.textOptions(display)),
    );
    return this.endWith(result, lessonError(run));
  }

  /**
   * Returns `result`, and makes the command fail with exit code 8 if there is an `error`. With `--json`, the error is
   * not thrown, so that the result is still printed and can help to find the cause.
   */
  endWith<Result>(result: Result, error: Error | undefined): Result {
    if (error === undefined) return result;
    if (!this.jsonEnabled()) throw error;
    process.exitCode = 8;
    return result;
  }

  textOptions({ rows, ascii }: DisplayFlags): LessonTextOptions {
    const terminal = process.env['TERM'];
    return {
      colours: this.colours,
      width: tableWidth(process.stdout),
      rowsMax: rows ?? 60,
      ascii: ascii || terminal === 'dumb' || terminal === 'linux',
    };
  }
}

/** Returns what a replay needs to check a saved run: the running version of grp, and a way to print a note. */
function replayOf(grp: GrpCommand): Replay {
  return { release: grp.config.version, say: (words) => grp.say(words) };
}

export const labCommands = {
  'lab:run': command(LessonCommand, {
    summary: 'Run a lesson or study and show it as a diagram',
    description: `A lesson shows how a multicast group behaves when something fails. You can run it with different versions of the protocol, called levels: the textbook protocols gms1 to gms4, and "full", which real nodes use. A study compares alternative rules instead, such as FIFO and causal order. Everything is simulated, and the same seed gives the same run.
Exit code 8 means that the run failed a check that this level should pass.`,
    examples: {
      'The leader crashes while it sends a message': 'grp lab run gms2-crash',
      'The same with a level that solves the problem, as JSON': 'grp lab run gms2-crash --level gms3 --json',
      'Does the answer come after the question, when each sender keeps its own order?':
        'grp lab run order --level fifo',
      'Run with different delays, and save the run for a replay':
        'grp lab run gms4-takeover --seed 8 --out takeover.json',
    },
    args: { scenario: argument('name of the lesson or study; see "lab ls"') },
    flags: { ...choiceFlags, out: verbatim('save the run to this file, for "lab replay"', 'FILE'), ...lessonFlags },
    oneNode: false,
    shared: { sets: ['level', 'seed', 'out', 'rows', 'ascii', 'events'] },
    async run({ args, flags }) {
      const { requireLesson, runLesson } = await import('./lessons.ts');
      const { writeRecording } = await import('./trace-files.ts');
      const run = await runLesson(requireLesson(args.scenario), flags.level, flags.seed);
      if (flags.out !== undefined) await writeRecording(flags.out, run, this.config.version);
      return this.conclude(run, 'grp.lab.run/1', flags);
    },
  }),
  'lab:open': command(GrpCommand, {
    summary: 'Open a lesson or study in the browser',
    description:
      'The page shows every step of the run, and you can click to inject faults. The result is the same as with "lab run". The URL contains the lesson, the level, the seed and your position in the run. The command serves the page until Ctrl-C.',
    examples: {
      'The leader crashes while it sends a message': 'grp lab open gms2-crash',
      'Use another seed and the real protocol, and print the URL as JSON':
        'grp lab open gms4-takeover --seed 8 --level full --json',
    },
    args: { scenario: optionalArgument('name of the lesson or study (default: a page that lists them all)') },
    flags: {
      ...choiceFlags,
      port: whole(`port to serve the page on (default: ${labPort}, or a free one if that is in use)`, 0, 65_535),
      'no-open': toggle('print the URL without opening a browser (automatic if there is no display)'),
    },
    oneNode: false,
    shared: { sets: ['level', 'seed', 'port', 'no-open'] },
    async run({ args, flags }) {
      const { requireLesson } = await import('./lessons.ts');
      const { name, variant, variants, seed: defaultSeed } = requireLesson(args.scenario ?? 'gms2-crash');
      const { level = variant, seed = defaultSeed } = flags;
      if (!Object.hasOwn(variants, level)) {
        throw cliError('LAB_LEVEL', { context: { level, levels: Object.keys(variants).join(', ') } });
      }

      // The lab is a page of grp's web console. Serve it, and fall back to a free port unless the user has chosen one.
      const { builtConsole } = await import('../console/page.ts');
      const { pageOf, serveHere } = await import('../console/local-server.ts');
      const { openBrowser } = await import('../../frame/browser.ts');
      const folder = await builtConsole((words) => this.say(words));
      const interruption = this.armSignals();
      const page = await serveHere(pageOf(folder), flags.port ?? labPort).catch((cause: unknown) => {
        if (flags.port !== undefined) throw cause;
        this.say(`Port ${labPort} is in use. On another port, the browser does not show your earlier answers.`);
        return serveHere(pageOf(folder));
      });

      // Link to a specific run if the user has chosen anything, or if `--json` will report a run. Otherwise link to the
      // list of lessons.
      const isChosen =
        this.jsonEnabled() || [args.scenario, flags.level, flags.seed].some((value) => value !== undefined);
      const url = `${page.url}/#/lab${isChosen ? `/${name}?level=${level}&seed=${seed}` : ''}`;
      if (this.jsonEnabled()) this.emit(document('grp.lab.open/1', { url, scenario: name, level, seed }));
      else {
        this.print(url);
        if (!flags['no-open']) openBrowser(url);
        this.say('Ctrl-C ends.');
      }
      await interruption.wait();
      await page.close();
    },
  }),
  'lab:ls': command(GrpCommand, {
    summary: 'List the lessons and studies',
    description:
      'If you name a lesson or study, the command shows the question that it asks and the protocol levels that fail in it. "lab run NAME" gives the answer.',
    examples: {
      'List all lessons and studies': 'grp lab ls',
      'Show the question of one lesson': 'grp lab ls gms4-join',
    },
    args: { scenario: optionalArgument('show only this lesson or study') },
    oneNode: false,
    async run({ args }) {
      const { chapters, labLessons, levels } = await import('@grp/lab/internal');
      const { requireLesson } = await import('./lessons.ts');
      const listed = args.scenario === undefined ? labLessons : [requireLesson(args.scenario)];
      const width = tableWidth(process.stdout);
      const body = {
        levels: Object.entries(levels).map(([name, { about }]) => ({ name, about })),
        scenarios: listed.flatMap(({ kind, name, variant: level, seed, question, explanation, expect }) =>
          kind === 'group' ? [{ name, level, seed, question, explanation, expect }] : [],
        ),
        studies: listed.flatMap(({ kind, name, variant, variants, seed, question, explanation, expect }) =>
          kind === 'study' ? [{ name, variant, variants, seed, question, explanation, expect }] : [],
        ),
      };
      return this.show(document('grp.lab.ls/1', body), () => {
        const topics = new Map(chapters.flatMap((chapter) => chapter.topics.map((one) => [one.name, one])));
        const columns = [
          { title: 'SCENARIO', text: ({ name }: Lesson) => name },
          { title: 'ABOUT', text: ({ name }: Lesson) => topics.get(name)?.teaches ?? '' },
        ];
        if (args.scenario === undefined) return table(listed, columns, { colours: this.colours, width });
        const [only] = listed;
        return only === undefined
          ? ''
          : `${only.name}: fails under ${failingLevels(only).join(', ') || 'nothing'}.\n${wrap(only.question, Math.min(width ?? 100, 100))}`;
      });
    },
  }),
  'lab:replay': command(LessonCommand, {
    summary: 'Repeat a recorded run, or show what real nodes recorded',
    description: `A run that was saved by "lab run --out" or "sim run --trace" is simulated again. It must produce the same trace hash (a hash of all its events), unless a different release of grp saved it. To experiment with a run, remove traceHash from the file and edit its plan.
A recording from "node start --record" is shown as a diagram. Pass the recordings of several nodes to see the messages between them.
Exit code 8 means that the hash differs, or that a check failed.`,
    examples: {
      'A run that was saved with lab run --out': 'grp lab replay takeover.json',
      'A run that was saved with sim run --trace, as JSON': 'grp lab replay day.ndjson --json',
      'Recordings of three nodes': 'grp lab replay n1.trace n2.trace n3.trace --rows 200',
    },
    args: { file: someFiles('a file written by lab run --out, sim run --trace or node start --record') },
    flags: lessonFlags,
    oneNode: false,
    shared: { sets: ['rows', 'ascii', 'events'] },
    async run({ args, flags }) {
      const { openSource } = await import('./trace-files.ts');
      const { recordingDocument, seedDocument, seedError, seedText, traceText } = await import('./output.ts');
      // The source is a lesson that was run again, the `recording` of real nodes, or a replayed seed of `sim run`.
      const source = await openSource([args.file].flat(), replayOf(this));
      if (source.type === 'lesson') return this.conclude(source.run, 'grp.lab.replay/1', flags);
      if (source.type === 'recording') {
        const { nodes, trace } = source;
        return this.show(recordingDocument(nodes, trace, flags.events), () =>
          traceText(trace, [], this.textOptions(flags)),
        );
      }
      const { run } = source;
      const result = this.show(seedDocument(run, flags.events), () => seedText(run, this.textOptions(flags)));
      return this.endWith(result, seedError(run));
    },
  }),
  'lab:export': command(GrpCommand, {
    summary: 'Convert a trace for a browser, ShiViz, Perfetto or Porcupine',
    description: `A trace is a file written by "node start --record", "lab run --out" or "sim run --trace". You can also give the name of a lesson or study. The recordings of several nodes are merged into one trace.
The format html is a web page that works offline, shiviz is a log with vector clocks, and perfetto is for ui.perfetto.dev. The format porcupine lists the clients' operations, so that Porcupine can check whether they are linearizable.`,
    examples: {
      'Export a lesson as a web page': 'grp lab export gms2-crash --format html --out gms2-crash.html',
      'Recordings of three nodes, for ShiViz':
        'grp lab export n1.trace n2.trace n3.trace --format shiviz --out group.log',
      "Export the clients' operations from a simulated run of raft":
        'grp lab export raft-7.ndjson --format porcupine > operations.json',
    },
    args: { trace: someFiles('a trace file, the recordings of several nodes, or the name of a lesson or study') },
    flags: {
      format: choice('format to write (default: html)', ['html', 'shiviz', 'perfetto', 'porcupine']),
      out: verbatim('file to write (default: stdout)', 'FILE'),
      level: text('when exporting a lesson or study: the level or rule to run', 'LEVEL'),
      seed: whole('when exporting a lesson or study: the seed to use', 0, 4_294_967_295),
    },
    oneNode: false,
    shared: { sets: ['format', 'out', 'level', 'seed'] },
    async run({ args, flags }) {
      const { traceToExport, exportText, writeText } = await import('./trace-files.ts');
      const format = flags.format ?? 'html';
      const trace = await traceToExport([args.trace].flat(), flags, replayOf(this));
      const content = await exportText(trace, format, (words) => this.say(words));
      if (flags.out === undefined) {
        if (!this.jsonEnabled()) {
          process.stdout.write(content);
          return undefined;
        }
        return document('grp.lab.export/1', { format, title: trace.title, content });
      }
      await writeText(flags.out, content);
      const bytes = Buffer.byteLength(content);
      const { out } = flags;
      const written = document('grp.lab.export/1', { format, title: trace.title, file: out, bytes });
      return this.show(written, () => `${out}: ${trace.title}, ${format}, ${Math.ceil(bytes / 1_024)} KiB.`);
    },
  }),
  'lab:maelstrom': command(GrpCommand, {
    summary: 'Run one node for a test with Maelstrom',
    description: `Maelstrom (https://github.com/jepsen-io/maelstrom) starts several of these nodes, simulates their network and clients, and checks the results. The workloads lin-kv and txn-list-append use the same Raft code as real nodes, but keep the Raft log in memory.
The node reads Maelstrom's messages from stdin and writes its own to stdout. Log messages go to stderr.`,
    examples: {
      'Put this in the script that you pass to maelstrom --bin': 'grp lab maelstrom --workload lin-kv',
      'Use slower timing, for maelstrom --latency 100': 'grp lab maelstrom --workload txn-list-append --preset wan',
    },
    flags: {
      workload: Flags.option({
        char: 'w',
        description: 'the Maelstrom workload, which decides what the clients request',
        options: ['echo', 'broadcast', 'g-set', 'pn-counter', 'unique-ids', 'lin-kv', 'txn-list-append'] as const,
        required: true,
      })(),
      preset: Flags.option({
        description: 'Raft timing: lan, or wan for round trips of up to 150 ms (default: lan)',
        options: ['lan', 'wan'] as const,
        default: 'lan',
      })(),
    },
    oneNode: false,
    onlyPrints: true,
    shared: { sets: ['workload', 'preset'] },
    async run({ flags }) {
      const { runMaelstromNode } = await import('./maelstrom.ts');
      const { workload, preset } = flags;
      const counts = await runMaelstromNode({ workload, preset }, this.armSignals().signal);
      return { schema: 'grp.lab.maelstrom/1', workload, ...counts };
    },
  }),
};

/** Returns the levels that are expected to fail this lesson. `expect` lists the checks that each level violates. */
function failingLevels({ expect }: Lesson): readonly string[] {
  return Object.keys(expect).filter((level) => expect[level]?.length !== 0);
}
