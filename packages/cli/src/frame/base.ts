import { isRecord, type GrpError, foreignNotation, sanitizeText } from '@grp/core';
import { anySignal } from '@grp/core/compat';
import type { YAMLError } from 'yaml';
import type { Fields, Given, Route, Terminal } from '@grp/node/api';
import type { Interfaces, Config } from '@oclif/core';
import { Command } from './oclif.ts';
import { cliError } from './errors.ts';
import {
  type FileValues,
  nearest,
  completeArgv,
  givenFlags,
  wantsJson,
  envName,
  refuseTypographicFlags,
} from './values.ts';
import { readTextFile } from './input.ts';
import { NodeClient, type NodeEvent } from '../client/http-client.ts';
import { resolveNode } from '../cluster/state.ts';
import { globalFlags, withVariables } from './flags.ts';
import {
  coloursFor,
  type Colours,
  tableWidth,
  type TableOptions,
  eventText,
  terminalOf,
  jsonText,
  watchLive,
  type LiveOptions,
} from './output.ts';
import { armSignals, type Interruption } from './exit.ts';

const sizeMax = 1_048_576;

/** Settings of protocols in a config file, checked by the protocol itself. */
export type ProtocolSettings = Readonly<Record<string, number | boolean>>;

interface ConfigFile {
  /** Values for flags, as on the command line. */
  readonly flags: FileValues;
  /** The section `swim`, for `node start` and `cluster up`. */
  readonly swim: ProtocolSettings | undefined;
}

/**
 * Reads a config file in YAML or JSON. Its keys are the names of flags of any command, and `swim`. Values are kept as
 * written, as those of flags are: `label: 1.10` is the text 1.10. @param known the names of all flags of all commands
 * @throws GrpError CLI_CONFIG_UNREADABLE, TEXT_ENCODING, CLI_CONFIG_INVALID with all problems
 */
export async function readConfigFile(file: string, known: readonly string[]): Promise<ConfigFile> {
  const invalid = (problems: string): Error => cliError('CLI_CONFIG_INVALID', { context: { file, problems } });
  const text = await readTextFile(file, 4 * sizeMax).catch((cause: GrpError) => {
    if (cause.code !== 'CLI_FILE_UNREADABLE') throw cause;
    throw cliError('CLI_CONFIG_UNREADABLE', { context: { file, reason: String(cause.context['reason']) }, cause });
  });
  if (text.length > sizeMax) throw invalid(`it is larger than ${sizeMax} bytes`);
  return readTable(await readSettings(text, invalid), known, invalid);
}

function readTable(
  table: Record<string, unknown>,
  known: readonly string[],
  invalid: (problems: string) => Error,
): ConfigFile {
  const flags: Record<string, string | boolean | readonly string[]> = {};
  const problems: string[] = [];
  let swim: ProtocolSettings | undefined;
  for (const [key, value] of Object.entries(table)) {
    if (key === 'servers' && isRecord(value)) {
      problems.push('it is a cluster file: give it to --cluster-config instead of --config');
    } else if (key === 'swim') {
      if (isRecord(value)) swim = protocolSettings(value, problems);
      else problems.push('swim must be a table of numbers and true or false');
    } else if (key === 'config' || !known.includes(key)) {
      const near = nearest(
        key.replaceAll(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`),
        [...known, 'swim'],
      );
      problems.push(`${key} is not a setting${near === undefined ? '' : `; did you mean ${near}?`}`);
    } else {
      const read = readValue(value);
      if (read !== undefined) flags[key] = read;
      else if (value === null) problems.push(`${key} has no value`);
      else problems.push(`${key} must be text, a number, true or false, a list, or key: value pairs`);
    }
  }
  if (problems.length > 0) throw invalid(problems.join('; '));
  return { flags, swim };
}

function readValue(value: unknown): string | readonly string[] | undefined {
  if (typeof value === 'string') return value;
  if (Array.isArray(value)) return value.every((one) => typeof one === 'string') ? value : undefined;
  if (!isRecord(value)) return undefined;
  const pairs = Object.entries(value);
  return pairs.every(([, one]) => typeof one === 'string')
    ? pairs.map(([key, one]) => `${key}=${one as string}`)
    : undefined;
}

function protocolSettings(table: Record<string, unknown>, problems: string[]): ProtocolSettings {
  const settings: Record<string, number | boolean> = {};
  for (const [key, value] of Object.entries(table)) {
    const text = typeof value === 'string' ? value.trim() : '';
    const number = text === '' ? Number.NaN : Number(text);
    if (/^(?:true|false)$/i.test(text)) settings[key] = text.toLowerCase() === 'true';
    else if (Number.isFinite(number)) settings[key] = number;
    else problems.push(`swim.${key} must be a number, true or false`);
  }
  return settings;
}

const plainNull = /^(?:null|Null|NULL|~|)$/;
/** Quotes with which word processors and chats replace plain ones. */
const curlyQuotes = /^[“”„‟«»‘’‚‛].*[“”„‟«»‘’‚‛]$/su;

/**
 * Parses a settings file. All values are texts, as written, or null if they are missing. @param text without a
 * byte-order mark @param invalid creates the error for a problem
 * @throws the error of `invalid`, which names the line and the cause
 */
export async function readSettings(
  text: string,
  invalid: (problem: string) => Error,
): Promise<Record<string, unknown>> {
  const { LineCounter, parseDocument, visit } = await import('yaml');
  const lineCounter = new LineCounter();
  // Text from a web page may be indented with no-break spaces.
  const source = text.replaceAll(/[\u00A0\u202F]/g, ' ');
  const document = parseDocument(source, { schema: 'failsafe', lineCounter, logLevel: 'error' });
  const [error] = document.errors;
  if (error !== undefined) throw invalid(syntaxProblem(source, error));
  const problems: string[] = [];
  visit(document, {
    Scalar(_, node) {
      if (typeof node.value !== 'string' || node.type !== 'PLAIN') return;
      const { line } = lineCounter.linePos(node.range?.[0] ?? 0);
      if (plainNull.test(node.source ?? '')) node.value = null;
      else if (curlyQuotes.test(node.value)) problems.push(`line ${line} has typographic quotes: write " or '`);
      else if (/(?:^|\s)\/\//.test(node.value)) problems.push(`line ${line} has a comment after //: write # instead`);
    },
  });
  if (problems.length > 0) throw invalid([...new Set(problems)].join('; '));
  let table: unknown;
  try {
    // Aliases are bounded, so that ten lines cannot grow to gigabytes.
    table = document.toJS({ maxAliasCount: 100 }) ?? {};
  } catch (cause) {
    throw invalid((cause as Error).message);
  }
  if (!isRecord(table)) throw invalid('it must be a table of keys and values');
  return table;
}

/** The parser names the broken rule. This text names the mistake instead. */
function syntaxProblem(text: string, { message }: YAMLError): string {
  return foreignNotation(text) ?? message.split('\n', 1)[0]?.replace(/:$/, '') ?? message;
}

const startCommands: readonly string[] = ['node:start', 'cluster:up'];
const introductionMs = 500;
const watchMs = 500;

type FlagOutput = Interfaces.OutputFlags<Interfaces.FlagInput>;
type ArgOutput = Interfaces.OutputArgs<Interfaces.ArgInput>;
/** The global flags of a parsed command line. */
export type GlobalFlags = Interfaces.InferredFlags<typeof globalFlags>;

/**
 * The base of all commands. It handles the global flags, the order flags > `GRP_*` > config file > default, the choice
 * of JSON or text, and the client for a node. A command returns its document. Text is printed only without `--json`.
 */
export abstract class GrpCommand extends Command {
  static override readonly baseFlags = globalFlags;
  /** Protocol settings from the config file. */
  swimSettings: ProtocolSettings | undefined;
  /** Handles signals until the end of the command. */
  interruption: Interruption | undefined;
  #json = false;
  #colourless = false;
  #hasSaid = false;
  #typed: readonly string[] | undefined;

  override jsonEnabled(): boolean {
    return this.#json || wantsJson(this.argv, process.env);
  }

  protected override async parse<F extends FlagOutput, B extends FlagOutput, A extends ArgOutput>(
    options?: Interfaces.Input<F, B, A>,
    argv: string[] = this.argv,
  ): Promise<Interfaces.ParserOutput<F, B, A>> {
    this.#typed ??= [...argv];
    const table = { ...globalFlags, ...this.ctor.flags };
    refuseTypographicFlags(argv, table);
    const file = await this.#configFile(argv);
    const parsed = await super.parse(options, [...completeArgv(argv, table, process.env, file)]);
    const flags = parsed.flags as unknown as GlobalFlags;
    this.#json = flags.json;
    this.#colourless = flags['no-color'];
    // oclif sorts `argv`, and thereby moves a word that occurs twice.
    const words = parsed.raw.filter(({ type }) => type === 'arg').map(({ input }) => input);
    return { ...parsed, argv: words };
  }

  /** Reads the flags again, with the present config file. */
  async flagsNow<Values>(): Promise<Values> {
    return (await this.parse(undefined, [...(this.#typed ?? [])])).flags as Values;
  }

  async #configFile(argv: readonly string[]): Promise<Awaited<ReturnType<typeof readConfigFile>>['flags']> {
    const position = argv.findIndex((token) => token === '--config' || token.startsWith('--config='));
    const token = givenFlags(argv, globalFlags).has('config') ? argv[position] : undefined;
    const named = token === '--config' ? argv[position + 1] : token?.slice('--config='.length);
    const file = named ?? process.env[envName('config')];
    if (file === undefined || file === '') return {};
    const known = new Set(this.config.commands.flatMap((command) => Object.keys(command.flags)));
    const { flags, swim } = await readConfigFile(file, [...known]);
    this.swimSettings = swim;
    this.#checkUnused(Object.keys(flags), { file, isShared: named === undefined, argv });
    return flags;
  }

  /**
   * A node must not run without a setting that it was given. Other commands can share its file, and so can all commands
   * with the file of `GRP_CONFIG`.
   * @throws GrpError CLI_CONFIG_INVALID
   */
  #checkUnused(
    settings: readonly string[],
    { file, isShared, argv }: { readonly file: string; readonly isShared: boolean; readonly argv: readonly string[] },
  ): void {
    const id = this.id ?? '';
    const isStart = startCommands.includes(id);
    const others = isStart ? [] : startCommands.map((one) => this.config.findCommand(one)?.flags);
    const tables = [globalFlags, this.ctor.flags, ...others];
    const unused = settings.filter((name) => !tables.some((table) => Object.hasOwn(table ?? {}, name)));
    if (unused.length === 0 || (isShared && !isStart)) return;
    const problems = `"${id.replace(':', ' ')}" does not use ${unused.join(', ')}`;
    if (isStart && !isShared) throw cliError('CLI_CONFIG_INVALID', { context: { file, problems } });
    if (!wantsJson(argv, process.env)) this.say(`${file}: ${problems}.`);
  }

  /** Prints data for people on stdout. Nothing with `--json`. */
  print(text: string): void {
    if (!this.jsonEnabled()) process.stdout.write(`${text}\n`);
  }

  /** Prints notes for people on stderr. Nothing with `--json`. */
  say(text: string): void {
    if (!this.jsonEnabled()) process.stderr.write(`${text}\n`);
  }

  /** Prints one line of JSON at once, for streams and for commands that continue after their document. */
  emit(value: object): void {
    process.stdout.write(`${jsonText(value)}\n`);
  }

  /** Returns the document for `--json`, or prints its text. */
  show<Document extends object>(value: Document, text: () => string): Document {
    if (!this.jsonEnabled()) this.print(text());
    return value;
  }

  get colours(): Colours {
    return coloursFor(process.stdout, this.#colourless || this.jsonEnabled());
  }

  /** The client for a node, from the flags, the local cluster or the default port. */
  async client(flags: GlobalFlags, timeoutMsDefault = 5_000): Promise<NodeClient> {
    const dir = dirOf(flags);
    const { url, isInstead } = await resolveNode(flags.node, dir);
    const client = await NodeClient.open(url, flags.timeout ?? timeoutMsDefault, flags);
    if (isInstead && !this.jsonEnabled()) await this.#sayWhoAnswers(client, dir);
    return client;
  }

  /** The user may have meant the stopped cluster in the folder, so this says which node answers instead. */
  async #sayWhoAnswers(client: NodeClient, dir: string): Promise<void> {
    if (this.#hasSaid) return;
    this.#hasSaid = true;
    const status = await client
      .get<{ readonly name?: unknown }>('/v1/node/status', AbortSignal.timeout(introductionMs))
      .catch(() => undefined); // the command itself reports the problem
    if (typeof status?.name !== 'string') return;
    this.say(`Asking the node ${sanitizeText(status.name)} at ${client.url}; the cluster in ${dir} is stopped.`);
  }

  /** Sends a request of the API's table to the node that the flags name. */
  async request<Args extends Fields, Flags extends Fields, Answer extends object>(
    route: Route<never, Args, Flags, Answer>,
    input: Given<Args, Flags>,
    flags: GlobalFlags,
  ): Promise<Answer> {
    const client = await this.client(flags, route.waitMs);
    return client.ask(route, input, { timeoutMs: flags.timeout });
  }

  /** The settings for texts of answers. */
  get terminal(): Terminal & TableOptions {
    return terminalOf({ colours: this.colours, width: tableWidth(process.stdout) });
  }

  /**
   * Shows an answer. With `--watch`, shows it again after each change, until Ctrl-C. Without a terminal, each change is
   * one line of JSON.
   */
  async showLive<Value extends object>(
    { watch = false }: { readonly watch?: boolean | undefined },
    options: Pick<LiveOptions<Value>, 'fetch' | 'draw'> & Partial<LiveOptions<Value>>,
  ): Promise<Value | undefined> {
    const { fetch, draw, key = JSON.stringify, intervalMs = watchMs, write = (value) => this.emit(value) } = options;
    if (!watch) {
      const value = await fetch();
      return this.show(value, () => draw(value));
    }
    await watchLive({
      fetch,
      draw,
      key,
      write,
      intervalMs,
      signal: this.armSignals().signal,
      terminal: process.stdout.isTTY && !this.jsonEnabled(),
      drawError: (error) => this.colours.red(sanitizeText((error as Error).message)),
    });
    return undefined;
  }

  /** Until the end of the command, the first SIGINT or SIGTERM ends it gracefully, and the second one at once. */
  armSignals(onSecond?: () => void): Interruption {
    this.interruption?.disarm();
    return (this.interruption = armSignals(onSecond));
  }

  /**
   * Prints a node's events until a signal, the count or the duration.
   * @throws GrpError CLI_NODE_UNREACHABLE when the node ends the stream first
   */
  async follow(
    flags: GlobalFlags & { readonly count?: number | undefined; readonly duration?: number | undefined },
    kinds: readonly string[],
    write = (event: NodeEvent): void =>
      this.jsonEnabled() ? this.emit(event) : this.print(eventText(event, this.colours)),
  ): Promise<void> {
    const client = await this.client(flags);
    const ends = flags.duration === undefined ? [] : [AbortSignal.timeout(flags.duration)];
    const signal = anySignal([this.armSignals().signal, ...ends]);
    let seen = 0;
    for await (const event of await client.events({ kinds, signal })) {
      write(event);
      seen++;
      if (seen === flags.count) return;
    }
    if (signal.aborted) return;
    throw cliError('CLI_NODE_UNREACHABLE', { context: { url: client.url, reason: 'it has ended the stream' } });
  }

  protected override async catch(error: Error): Promise<never> {
    throw error; // `runCli` prints all errors
  }

  protected override logJson(value: unknown): void {
    process.stdout.write(`${jsonText(value)}\n`);
  }
}

/** The folder of the local cluster. */
export function dirOf(flags: Pick<GlobalFlags, 'dir'>): string {
  return flags.dir ?? '.grp';
}

interface Definition<Base, Args extends Interfaces.ArgInput, Flags extends Interfaces.FlagInput> {
  readonly summary: string;
  readonly description: string;
  /** Examples: what each one does, and its command line. */
  readonly examples: Readonly<Record<string, string>>;
  readonly args?: Args;
  readonly flags?: Flags;
  /** The usage line, if the one from `args` and `flags` would not say everything. */
  readonly usage?: string | string[];
  /** False: further arguments are accepted, and are in `argv` (default: they are refused). */
  readonly strict?: boolean;
  /** Returns the document for `--json`. A stream returns nothing. */
  readonly run: (
    this: Base,
    typed: {
      readonly args: Interfaces.InferredArgs<Args>;
      readonly flags: GlobalFlags & Interfaces.InferredFlags<Flags>;
      readonly argv: readonly unknown[];
    },
  ) => Promise<object | undefined | void>;
}

/** Creates a command from its description. `this` in `run` is a `Base`. */
export function command<
  Base extends GrpCommand,
  Args extends Interfaces.ArgInput = {},
  Flags extends Interfaces.FlagInput = {},
>(
  Base: abstract new (argv: string[], config: Config) => Base,
  { summary, description, examples, args, flags, usage, strict = true, run }: Definition<Base, Args, Flags>,
): Command.Class {
  const Parent = Base as unknown as new (argv: string[], config: Config) => GrpCommand;
  return class extends Parent {
    static readonly summary = summary;
    static readonly description = description;
    static readonly examples = Object.entries(examples).map(([what, line]) => ({
      description: what,
      command: line.replace(/^grp/, '<%= config.bin %>'),
    }));
    static readonly args = args ?? {};
    static readonly flags = withVariables(flags ?? {});
    static readonly strict = strict;
    static readonly usage = usage;

    override async run(): Promise<unknown> {
      const typed = await this.parse();
      try {
        return await run.call(this as unknown as Base, typed as unknown as Parameters<typeof run>[0]);
      } finally {
        this.interruption?.disarm();
      }
    }
  } as unknown as Command.Class;
}
