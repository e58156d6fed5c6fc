// Runs one command line of `grp`. bin/run.js and bin/dev.ts call `runCli`, and so can other programs.
//
// oclif, the CLI framework, finds the command, parses its flags and runs it. This file does the work around that. It
// prepares the process, rewrites the command line where oclif would misread it, and turns whatever is thrown into an
// error message and an exit code. Afterwards it restores the process's exit code and colour setting, because a program
// may run several commands in one process.
import { fileURLToPath } from 'node:url';
import { homedir, userInfo } from 'node:os';
import type { GrpError } from '@grp/core';
import { escapeText, exitCodes } from '@grp/core/internal';
import type { Interfaces } from '@oclif/core';
import { argumentsBeforeSeparator, beforeSeparator, withShortHelp, wordsFirst } from './frame/argv.ts';
import { usageError } from './frame/errors.ts';
import { guardAgainstHangs } from './frame/hangs.ts';
import { guardOutput } from './frame/pipes.ts';
import { isOn, refuseTypographicFlags, wantsJson } from './frame/values.ts';
import { jsonText, tableWidth, wrapAdvice } from './frame/output.ts';
import { exitCodeOf, toGrpError } from './frame/exit.ts';
import { builtOptions } from './source-options.ts';

export { builtOptions, sourceOptions } from './source-options.ts';

/** Options of `runCli`. */
export interface CliOptions {
  /** The package's directory, with package.json and, when built, oclif.manifest.json. */
  readonly root: URL;
  /** The content to use instead of package.json. If this is given, oclif.manifest.json is ignored. */
  readonly pjson?: unknown;
}

/**
 * Runs a command line, such as `['kv', 'get', 'x']`, and returns its exit code, which is 0 on success. A failed command
 * does not throw. Its error is printed as text on stderr, or with `--json` as JSON on stdout, and the error's kind
 * determines the exit code.
 */
export async function runCli(given: readonly string[], { root, pjson }: CliOptions): Promise<number> {
  const endOutput = guardOutput();
  const code = await runCommand(given, { root, pjson });
  // Even a successful command fails if its output could not be written, for example to a full disk.
  const hasFailed = endOutput();
  return hasFailed && code === 0 ? exitCodes.failure : code;
}

async function runCommand(given: readonly string[], { root, pjson }: CliOptions): Promise<number> {
  fillInUserEnvironment();
  // oclif expects the command first, so `grp --json kv ls` becomes `grp kv ls --json`.
  const argv = given[0]?.startsWith('--') ? wordsFirst(given, (await import('./frame/flags.ts')).globalFlags) : given;
  const [noun = '', verb] = argv;

  // Log rotation sends SIGHUP, which would kill a node that is still starting and has not installed its own listener.
  if (noun === 'node' && verb === 'start') process.on('SIGHUP', ignore);
  const restoreStreams = await guardAgainstHangs(argv);
  // These commands load oclif's plugins, which would print a warning on Node.js 20 although they work there.
  if (['completion', 'autocomplete', 'help'].includes(noun)) process.env['OCLIF_DISABLE_ENGINE_WARNING'] = '1';
  const restoreColours = applyNoColor(argv);
  const exitCodeBefore = process.exitCode;
  process.exitCode = undefined;

  try {
    const { run, settings } = await import('@oclif/core');
    settings.enableAutoTranspile = false; // not needed, because Node.js runs the sources directly
    const commands = pjson === undefined ? await builtOptions(root, argv) : { pjson, ignoreManifest: true };
    const options = { root: fileURLToPath(root), ...commands } as Interfaces.LoadOptions;
    const words = given.includes('-h') ? await expandShortHelp(given, options) : argv;
    await refuseFlagsBeforeVerb(words, options);
    await requireSeparator(words, options);
    await run([...words], options);
    return exitCodeSoFar();
  } catch (thrown) {
    const exit = oclifExit(thrown);
    if (exit !== undefined) return exit;
    const error = toGrpError(thrown);
    printError(error, wantsJson(argv, process.env));
    return exitCodeOf(error);
  } finally {
    process.off('SIGHUP', ignore);
    restoreColours();
    process.exitCode = exitCodeBefore;
    await flushed(process.stdout);
    await flushed(process.stderr);
    restoreStreams();
  }
}

/** Returns the command line for oclif, with `-h` replaced by `--help` where it asks for help. */
async function expandShortHelp(given: readonly string[], options: Interfaces.LoadOptions): Promise<readonly string[]> {
  const { globalFlags } = await import('./frame/flags.ts');
  const { Config } = await import('@oclif/core');
  const hasHelp = async (id: string): Promise<boolean> => {
    const config = await Config.load(options);
    return (config.findCommand(id) ?? config.findTopic(id)) !== undefined;
  };
  return wordsFirst(await withShortHelp(given, globalFlags, hasHelp), globalFlags);
}

/**
 * Rejects flags between a topic and its verb. oclif would read `grp kv --ttl 5s lock x -- backup` as the bare topic
 * `kv`, print its help and exit with 0, so a script would not notice that nothing ran.
 * @throws GrpError CLI_USAGE
 */
async function refuseFlagsBeforeVerb(argv: readonly string[], options: Interfaces.LoadOptions): Promise<void> {
  const [noun = '', flag = '', ...rest] = beforeSeparator(argv);
  if (!flag.startsWith('-') || rest.length === 0 || [flag, ...rest].includes('--help')) return;
  const config = await (await import('@oclif/core')).Config.load(options);
  if (config.findCommand(noun) !== undefined) return;
  const verb = rest.find((word) => config.findCommand(`${noun}:${word}`) !== undefined);
  if (verb !== undefined) throw usageError(`Write flags after "${noun} ${verb}", not between these words.`);
}

/** The commands of the form `grp kv lock NAME -- COMMAND...`. */
const runners: ReadonlySet<string> = new Set(['kv:lock', 'kv:elect', 'job:once']);

/**
 * Rejects a command to run that does not follow `--`, because grp would take its flags. This cannot wait for the parser:
 * for `grp kv lock x df --help`, oclif would print our help and exit with 0.
 * @throws GrpError CLI_USAGE, CLI_UNKNOWN_FLAG
 */
async function requireSeparator(argv: readonly string[], options: Interfaces.LoadOptions): Promise<void> {
  const idLength = argv[0]?.includes(':') === true ? 1 : 2;
  const [id, rest] = [argv.slice(0, idLength).join(':'), argv.slice(idLength)];
  if (!runners.has(id)) return;
  const config = await (await import('@oclif/core')).Config.load(options);
  const { flags = {} } = config.findCommand(id) ?? {};
  const [name, program] = argumentsBeforeSeparator(rest, flags);
  if (program === undefined) return;
  refuseTypographicFlags(rest, flags);
  throw usageError(
    `The command to run must follow --, but "${program}" does not.`,
    `Write the flags of grp first, and then -- and the command: grp ${id.replace(':', ' ')} ${name} -- ${program} …`,
  );
}

/**
 * Sets `SHELL` and `HOME` if they are unset and the system cannot supply them. oclif looks both up, and would fail for
 * a user id without an entry in `/etc/passwd`. The fallbacks are the values that `login` and container runtimes use.
 */
function fillInUserEnvironment(): void {
  const lookUps = [
    ['SHELL', userInfo, '/bin/sh'],
    ['HOME', homedir, '/'],
  ] as const;
  for (const [name, lookUp, usual] of lookUps) {
    try {
      if (!process.env[name]) lookUp();
    } catch {
      process.env[name] = usual;
    }
  }
}

/** The exit code that the command has set, for example `doctor` after a finding. */
function exitCodeSoFar(): number {
  return Number(process.exitCode ?? 0);
}

/**
 * Passes `--no-color` on to oclif's help by setting `NO_COLOR`. This must happen before oclif is imported, because it
 * reads the variable then. Returns a function that restores the variable.
 */
function applyNoColor(argv: readonly string[]): () => void {
  if (!beforeSeparator(argv).includes('--no-color') && !isOn(process.env['GRP_NO_COLOR'])) return ignore;
  const before = process.env['NO_COLOR'];
  process.env['NO_COLOR'] = '1';
  return () => {
    if (before === undefined) delete process.env['NO_COLOR'];
    else process.env['NO_COLOR'] = before;
  };
}

/** oclif implements `this.exit(code)` by throwing. Returns the code of such an exception, and otherwise undefined. */
function oclifExit(thrown: unknown): number | undefined {
  if (!(thrown instanceof Error) || (thrown as { code?: unknown }).code !== 'EEXIT') return undefined;
  return (thrown as { oclif?: { exit?: number } }).oclif?.exit ?? 0;
}

function printError(error: GrpError, json: boolean): void {
  if (process.env['GRP_DEBUG'] !== undefined) process.stderr.write(`${String(error.stack)}\n`);
  if (process.env['GRP_DEBUG'] !== undefined && error.cause instanceof Error) {
    process.stderr.write(`caused by ${String(error.cause.stack)}\n`);
  }
  if (json) {
    process.stdout.write(`${jsonText({ error: error.toJSON() })}\n`);
    return;
  }
  const width = tableWidth(process.stderr);
  // An error may quote a name that somebody else has stored. Without its control characters, it would be another name.
  const hint = error.hint === undefined ? '' : `${wrapAdvice('  ', escapeText(error.hint), width)}\n`;
  process.stderr.write(`${wrapAdvice('grp: ', escapeText(error.message), width, '     ')}\n${hint}`);
}

function ignore(): void {}

function flushed(stream: NodeJS.WriteStream): Promise<void> {
  return new Promise((resolve) => stream.write('', () => resolve()));
}
