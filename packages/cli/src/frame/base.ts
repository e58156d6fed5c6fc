import { sanitizeText, systemErrorCode, type GrpError } from '@grp/core';
import { anySignal } from '@grp/core/compat';
import type { Fields, Given, Route, Terminal } from '@grp/host/api';
import type { Interfaces, Config } from '@oclif/core';
import {
  GroupClient,
  leadingNode,
  liveNode,
  withoutStopped,
  type GroupRequest,
  type NodeClients,
} from '../client/group-client.ts';
import { hasRaft, isAlive, readState, type ClusterNode } from '../client/cluster-state.ts';
import { Command } from './oclif.ts';
import { cliError, noNodeHint } from './errors.ts';
import { droppedFlags, misspeltVariables, sourcesOf, valuesFor, withSources, type ValueSource } from './sources.ts';
import {
  type FileValues,
  barePortNotes,
  completeArgv,
  envName,
  givenFlags,
  normalizeChoices,
  unreadableSwitches,
  wantsJson,
  refuseTypographicFlags,
} from './values.ts';
import { type ConfigTable, readConfigFile, refuseClusterFile, type Section, parseSettings } from './config-file.ts';
import { type GivenRoles, loadGivenRoles, noRoles } from '../roles/given.ts';
import { otherRolesIn } from '../roles/names.ts';
import { probeMs, quorumFailure, reworded, withTokenFile } from '../client/failure.ts';
import { nodeStatus } from '../client/node-status.ts';
import { NodeClient, type NodeEvent } from '../client/http-client.ts';
import { locateNode, namedNodes } from '../client/locate.ts';
import { globalFlags, withVariables } from './flags.ts';
import { watchLevels } from './level-rise.ts';
import { setOnlyPrinting } from './pipes.ts';
import { sharedEffect, sharedValueNotes } from './shared-flags.ts';
import { lineTraits, startCommands, type LineTraits, type Traits } from './traits.ts';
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
import { armSignals, toGrpError, type Interruption } from './exit.ts';

const introductionMs = 500;
const watchMs = 500;

type FlagOutput = Interfaces.OutputFlags<Interfaces.FlagInput>;
type ArgOutput = Interfaces.OutputArgs<Interfaces.ArgInput>;
/** The global flags of a parsed command line. */
export type GlobalFlags = Interfaces.InferredFlags<typeof globalFlags>;

interface Untyped {
  readonly config: ConfigTable | undefined;
  readonly environment: NodeJS.ProcessEnv;
  /** The flags that take no value from a variable or `GRP_CONFIG`. */
  readonly unshared: readonly string[];
  readonly isFirst: boolean;
}

/**
 * The base of all commands. It handles the global flags, the order flags > `GRP_*` > config file > default, the choice
 * of JSON or text, and the client for a node. A command returns its document. Text is printed only without `--json`.
 */
export abstract class GrpCommand extends Command {
  static override readonly baseFlags = globalFlags;
  /** Its ids in `COMMANDS`. Undefined: only its topic is loaded, so grp itself runs it. */
  declare static ownIds?: readonly string[];
  /** `command` replaces this. It is a getter, because oclif copies each static field into its manifest. */
  static get traits(): Traits {
    return { oneNode: false };
  }

  /** The settings in the config file, by role. */
  sections: Readonly<Record<string, Section>> = {};
  /** Handles signals until the end of the command. */
  interruption: Interruption | undefined;
  /** Where results are printed: on stderr, if the content of a file goes to stdout. */
  results: NodeJS.WriteStream = process.stdout;
  #json = false;
  #colourless = false;
  #hasSaid = false;
  #line: LineTraits = { oneNode: false, onlyPrints: false, formatLevel: 1 };
  readonly #warnings = new Set<string>();
  #given = noRoles;
  #typed: readonly string[] | undefined;
  /** The clients that were opened last. */
  #asked: readonly NodeClient[] = [];
  #tokenFile: string | undefined;
  #sources: readonly ValueSource[] = [];
  /** Returns a line for each format level that has risen since the first client was opened. */
  #levelRises: (() => Promise<readonly string[]>) | undefined;
  /** By the text in `--node`, because the search for a port takes several requests. */
  readonly #located = new Map<string | undefined, ReturnType<typeof locateNode>>();

  /**
   * A program can run a command without an id, or under its own. Of the traits, only the protections apply then. So
   * `GRP_PREFIX`, which is meant for `grp kv del`, does not make the program's `store del` delete more.
   */
  get #traits(): Traits {
    const { traits, ownIds } = this.ctor as unknown as typeof GrpCommand;
    const isOwn = this.id && (ownIds?.includes(this.id) ?? true);
    return isOwn ? traits : { oneNode: false, protections: traits.protections ?? [] };
  }

  /** The highest format level that this command line can need. */
  get formatLevel(): number {
    return this.#line.formatLevel;
  }

  override jsonEnabled(): boolean {
    return this.#json || wantsJson(this.argv, process.env);
  }

  protected override async parse<F extends FlagOutput, B extends FlagOutput, A extends ArgOutput>(
    options?: Interfaces.Input<F, B, A>,
    argv: string[] = this.argv,
  ): Promise<Interfaces.ParserOutput<F, B, A>> {
    const isFirst = this.#typed === undefined;
    this.#typed ??= [...argv];
    const warn = (line: string): void => this.#warnOnce(line);
    const config = await readConfigFile(argv, process.env, warn);
    // A later call must not load roles: the node is running by then.
    if (this.#isStart && isFirst) {
      this.#given = await loadGivenRoles(otherRolesIn(argv, process.env, config?.table['role']), this.config);
    }
    const { flags: own, args, strict, baseFlags, enableJsonFlag } = this.ctor;
    const sharing = { flags: own, shared: this.#traits.shared };
    // All flags of a command without an id take shared values.
    const unshared = this.id ? Object.keys(own).filter((name) => sharedEffect(sharing, name) === undefined) : [];
    const environment = without(process.env, unshared.map(envName));
    // oclif would read the variable of such a flag itself.
    const withoutVariables = Object.fromEntries(unshared.map((name) => [name, { ...own[name], env: undefined }]));
    const input = {
      flags: { ...own, ...withoutVariables, ...this.#given.flags } as typeof own,
      args,
      strict,
      baseFlags,
      enableJsonFlag,
    };
    const table = { ...globalFlags, ...input.flags };
    refuseTypographicFlags(argv, table);

    const file = await this.#readUntyped(argv, table, { config, environment, unshared, isFirst });

    const parsed = await super.parse(options ?? (input as Interfaces.Input<F, B, A>), [
      ...normalizeChoices(completeArgv(argv, table, environment, file, warn), table),
    ]);
    const flags = parsed.flags as unknown as GlobalFlags;
    this.#json = flags.json;
    this.#colourless = flags['no-color'];
    const shared = this.#sources.filter(({ source }) => source !== config?.file || config.isShared);
    for (const line of sharedValueNotes(sharing, shared, parsed.flags)) this.#warnOnce(line);
    for (const line of barePortNotes(parsed.flags)) this.#warnOnce(line);
    this.#line = lineTraits(this.#traits, parsed);
    setOnlyPrinting(this.#line.onlyPrints);

    // oclif sorts `argv`, and thereby moves a word that occurs twice.
    const words = parsed.raw.filter(({ type }) => type === 'arg').map(({ input }) => input);
    return { ...parsed, argv: words };
  }

  /** Notes where the flags that were not typed come from, and warns of unused values. Returns those of the config file. */
  async #readUntyped(
    argv: readonly string[],
    table: Interfaces.FlagInput,
    { config, environment, unshared, isFirst }: Untyped,
  ): Promise<FileValues> {
    const { typedOnly = [], protections = [] } = this.#traits;
    const given = givenFlags(argv, table);
    const missing = Object.keys(table).filter((name) => !given.has(name));
    const inFile = config === undefined ? {} : await this.#resolveValues(config, argv, missing);
    const file = without(inFile, config?.isShared === true ? unshared : typedOnly);
    const ignored = config?.isShared === false ? typedOnly.filter((flag) => flag in inFile && !given.has(flag)) : [];
    for (const flag of ignored) {
      this.#warnOnce(`grp: ${flag} in ${config?.file} is not used. This command takes only --${flag}.`);
    }
    this.#sources = sourcesOf(missing, environment, { name: config?.file, values: file });
    if (isFirst) {
      for (const line of misspeltVariables(process.env, Object.keys(table), () => this.#allFlags())) this.say(line);
    }
    const switches = missing.filter((name) => table[name]?.type === 'boolean');
    // Any switch of another person's role may protect.
    const strict = [...protections, ...Object.keys(this.#given.flags)];
    for (const line of unreadableSwitches(switches, environment, strict)) this.#warnOnce(line);
    return file;
  }

  /** Whether a flag is on the command line, and not from a variable or the config file. */
  isTyped(flag: string): boolean {
    return givenFlags(this.#typed ?? [], {}).has(flag);
  }

  /** Reads the flags again, with the present config file. */
  async flagsNow<Values>(): Promise<Values> {
    return (await this.parse(undefined, [...(this.#typed ?? [])])).flags as Values;
  }

  /** Also with `--json`, because a script must not lose a setting in silence. */
  #warnOnce(line: string): void {
    if (!this.#warnings.has(line)) process.stderr.write(`${line}\n`);
    this.#warnings.add(line);
  }

  #allFlags(): ReadonlySet<string> {
    return new Set([...this.config.commands, this.#given].flatMap(({ flags }) => Object.keys(flags)));
  }

  async #resolveValues(config: ConfigTable, argv: readonly string[], missing: readonly string[]): Promise<FileValues> {
    refuseClusterFile(config, Object.keys(this.ctor.flags));
    const known = this.#allFlags();
    // Other commands do not run the code of a role, so they cannot know its flags. Its node checks them.
    const hasRoleFlags = !this.#isStart && otherRolesIn([], process.env, config.table['role']).length > 0;
    const { sectionFlags } = await import('../roles/flags.ts'); // it loads the tables of all roles
    const roles = sectionFlags(this.#given.roles);
    const entries = Object.entries(config.table).filter(([key]) => !hasRoleFlags || known.has(key) || roles.has(key));
    const { flags, sections } = parseSettings({ ...config, table: Object.fromEntries(entries) }, [...known], roles);
    this.sections = sections;
    await this.#checkUnused(Object.keys(flags), config, argv);
    if (this.#isStart) return flags;

    const taken = valuesFor(this.#traits.nodeFile ?? {}, {
      values: flags,
      hasSections: Object.keys(config.table).some((key) => roles.has(key)),
      ownFlags: Object.keys({ ...globalFlags, ...this.ctor.flags }),
      starts: await startCommands(this.config),
    });
    const unset = missing.filter((flag) => !process.env[envName(flag)]);
    for (const flag of droppedFlags(unset, flags, taken)) {
      this.#warnOnce(`grp: ${flag} in ${config.file} is a setting of a node. This command takes only --${flag}.`);
    }
    return taken;
  }

  get #isStart(): boolean {
    return this.#traits.startsNodes !== undefined;
  }

  /** The roles of `--role` that do not belong to grp. */
  get ownRoles(): GivenRoles['roles'] {
    return this.#given.roles;
  }

  /**
   * A node must not run without a setting that it was given. Other commands can share its file, and so can all commands
   * with the file of `GRP_CONFIG`.
   * @throws GrpError CLI_CONFIG_INVALID
   */
  async #checkUnused(
    settings: readonly string[],
    { file, isShared }: ConfigTable,
    argv: readonly string[],
  ): Promise<void> {
    const id = this.id ?? '';
    const isStart = this.#isStart;
    const others = isStart ? [] : (await startCommands(this.config)).map(({ flags }) => flags);
    const tables = [globalFlags, this.ctor.flags, this.#given.flags, ...others];
    const unused = settings.filter((name) => !tables.some((table) => Object.hasOwn(table ?? {}, name)));
    if (unused.length === 0 || (isShared && !isStart)) return;
    const problems = `"${id.replace(':', ' ')}" does not use ${unused.join(', ')}`;
    if (isStart && !isShared) throw cliError('CLI_CONFIG_INVALID', { context: { file, problems } });
    if (!wantsJson(argv, process.env)) this.say(`${file}: ${problems}.`);
  }

  /** Prints data for people on stdout. Nothing with `--json`. */
  print(line: string | Uint8Array): void {
    if (this.jsonEnabled()) return;
    this.results.write(typeof line === 'string' ? `${line}\n` : Buffer.concat([line, Buffer.from('\n')]));
  }

  /** Prints notes for people on stderr. Nothing with `--json`. */
  say(text: string): void {
    if (!this.jsonEnabled()) process.stderr.write(`${text}\n`);
  }

  /** Prints one line of JSON at once, for streams and for commands that continue after their document. */
  emit(value: object): void {
    this.results.write(`${jsonText(value)}\n`);
  }

  /** Returns the document for `--json`, or prints its text. */
  show<Document extends object>(value: Document, text: () => string): Document {
    if (!this.jsonEnabled()) this.print(text());
    return value;
  }

  get colours(): Colours {
    return coloursFor(process.stdout, this.#colourless || this.jsonEnabled());
  }

  /** A client for each node that `--node` names. Without the flag, for the local cluster or the default port. */
  async namedClients(flags: GlobalFlags, timeoutMsDefault = 5_000): Promise<NodeClients> {
    const dir = dirOf(flags);
    const open = async (node: string | undefined): Promise<NodeClient> => {
      const located = this.#located.get(node) ?? locateNode(node, dir, flags);
      // The nodes of the local cluster may stop and start while a command runs.
      if (node?.includes(':')) this.#located.set(node, located);
      const { url, isInstead } = await located;
      const client = await NodeClient.open(url, flags.timeout ?? timeoutMsDefault, flags);
      if (isInstead && !this.jsonEnabled()) await this.#reportRespondingNode(client, dir);
      return client;
    };
    this.#tokenFile = flags['token-file'];
    const names = namedNodes(flags.node);
    const isCut = this.#line.oneNode && names.length > 1;
    if (isCut) this.#warnOnce(`grp: This command is about one node, so it asks only ${names[0]}.`);
    this.#asked = await withoutStopped((isCut ? names.slice(0, 1) : names).map(open));
    this.#levelRises ??= await watchLevels(this.formatLevel, this.#asked);
    return this.#asked as NodeClients;
  }

  /** The first of these nodes that responds, or the first one if none does. */
  async client(flags: GlobalFlags, timeoutMsDefault?: number): Promise<NodeClient> {
    return liveNode(await this.namedClients(flags, timeoutMsDefault));
  }

  /** As `namedClients`. Without `--node`, for all running nodes of the local cluster that can serve, so one may fail. */
  async servingClients(
    flags: GlobalFlags,
    canServe: (node: ClusterNode) => boolean,
    timeoutMsDefault?: number,
  ): Promise<NodeClients> {
    const local = flags.node === undefined ? ((await readState(dirOf(flags)))?.nodes ?? []) : [];
    const urls = local.filter((node) => isAlive(node) && canServe(node)).map(({ http }) => http);
    return this.namedClients({ ...flags, node: flags.node ?? urls.join(',') }, timeoutMsDefault);
  }

  /** Sends a request to the leader of a Raft group, and follows it if it changes. */
  async askLeader<Document extends object>(
    flags: GlobalFlags,
    send: (client: NodeClient) => Promise<Document>,
    request: GroupRequest,
  ): Promise<Document> {
    const leader = await leadingNode(await this.servingClients(flags, hasRaft), request.group);
    return new GroupClient([leader]).ask(send, request);
  }

  /** The user may have meant the stopped cluster in the directory, so this says which node responds instead. */
  async #reportRespondingNode(client: NodeClient, dir: string): Promise<void> {
    if (this.#hasSaid) return;
    this.#hasSaid = true;
    // If this fails, the command itself reports the problem.
    const status = await nodeStatus(client, AbortSignal.timeout(introductionMs)).catch(() => undefined);
    if (typeof status?.name !== 'string') return;
    this.say(`Asking the node ${sanitizeText(status.name)} at ${client.url}; the cluster in ${dir} is stopped.`);
  }

  /** Sends a request of the API's table to the node that the flags name. */
  async request<Args extends Fields, Flags extends Fields, Result extends object>(
    route: Route<never, Args, Flags, Result>,
    input: Given<Args, Flags>,
    flags: GlobalFlags,
  ): Promise<Result> {
    const client = await this.client(flags, route.waitMs);
    return client.ask(route, input, { timeoutMs: flags.timeout });
  }

  /** The settings with which responses are printed. */
  get terminal(): Terminal & TableOptions {
    return terminalOf({ colours: this.colours, width: tableWidth(process.stdout) });
  }

  /**
   * Shows a response. With `--watch`, shows it again after each change, until Ctrl-C. Without a terminal, each change is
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
   * Prints a node's events until a signal, the count or the duration, which counts from the connection.
   * @throws GrpError CLI_NODE_UNREACHABLE when the node ends the stream first
   */
  async follow(
    flags: GlobalFlags & { readonly count?: number | undefined; readonly duration?: number | undefined },
    kinds: readonly string[],
    write = (event: NodeEvent): void =>
      this.jsonEnabled() ? this.emit(event) : this.print(eventText(event, this.colours)),
  ): Promise<void> {
    const client = await this.client(flags);
    const elapsed = new AbortController();
    const signal = anySignal([this.armSignals().signal, elapsed.signal]);
    const events = await client.events({ kinds, signal }).catch((cause: unknown) => {
      if (signal.aborted) return [];
      throw cause;
    });
    const timer = flags.duration === undefined ? undefined : setTimeout(() => elapsed.abort(), flags.duration);
    let seen = 0;
    try {
      for await (const event of events) {
        write(event);
        seen++;
        if (seen === flags.count) return;
      }
    } finally {
      clearTimeout(timer);
    }
    // With a duration, the count is only a limit.
    if (flags.count !== undefined && flags.duration === undefined) this.interruption?.markUnfinished();
    if (signal.aborted) return;
    throw cliError('CLI_NODE_UNREACHABLE', { context: { url: client.url, reason: 'it has ended the stream' } });
  }

  protected override async catch(error: Error): Promise<never> {
    if (systemErrorCode(error) === 'EEXIT') throw error;
    throw withSources(await this.#findCause(toGrpError(error)), this.#sources); // `runCli` prints all errors
  }

  protected override async finally(error: Error | undefined): Promise<void> {
    setOnlyPrinting(false); // the exit code of a failure is still to come
    for (const line of (await this.#levelRises?.()) ?? []) this.#warnOnce(line);
    await super.finally(error);
  }

  /** Names the cause behind a refusal or a timeout. If time has run out, the node may know why. */
  async #findCause(error: GrpError): Promise<GrpError> {
    if (error.kind === 'denied') return withTokenFile(error, this.#tokenFile);
    const client = this.#asked.find(({ url }) => url === error.context['url']) ?? this.#asked[0];
    const [noun = ''] = (this.id ?? '').split(':');
    if (error.hint?.includes(noNodeHint()) === true) {
      return reworded(error, { hint: error.hint.replace(noNodeHint(), () => noNodeHint(noun)) });
    }
    const isOfRole = ['dfs', 'chat', 'gms'].includes(noun);
    const needsQuorum = isOfRole || noun === 'raft' || noun === 'backup';
    if (client === undefined || !needsQuorum || !['CLI_NODE_TIMEOUT', 'RAFT_NOT_VERIFIED'].includes(error.code)) {
      return error;
    }
    const status = await nodeStatus(client, AbortSignal.timeout(probeMs)).catch(() => undefined);
    const found = quorumFailure(client.url, status?.notReady ?? [], isOfRole ? noun : undefined);
    if (found === undefined) return error;
    // For `raft verify`, exit code 1 means "not compared", whatever the reason.
    return error.code === 'RAFT_NOT_VERIFIED' ? reworded(error, { message: found.message, hint: error.hint }) : found;
  }

  protected override logJson(value: unknown): void {
    this.results.write(`${jsonText(value)}\n`);
  }
}

function without<Value>(values: Readonly<Record<string, Value>>, names: readonly string[]): Record<string, Value> {
  // A copy of `process.env` would be case-sensitive on Windows.
  if (names.length === 0) return values;
  return Object.fromEntries(Object.entries(values).filter(([name]) => !names.includes(name)));
}

/** The directory of the local cluster. */
export function dirOf(flags: Pick<GlobalFlags, 'dir'>): string {
  return flags.dir ?? '.grp';
}

/** The name of a global flag, or of one of these. */
export type FlagName<Flags> = keyof typeof globalFlags | (keyof Flags & string);

/** The parsed command line of a command with these arguments and flags. */
interface Typed<Args extends Interfaces.ArgInput, Flags extends Interfaces.FlagInput> {
  readonly args: Interfaces.InferredArgs<Args>;
  readonly flags: GlobalFlags & Interfaces.InferredFlags<Flags>;
  readonly argv: readonly unknown[];
}

interface Definition<Base, Args extends Interfaces.ArgInput, Flags extends Interfaces.FlagInput> extends Traits<
  NoInfer<FlagName<Flags>>,
  Typed<Args, Flags>
> {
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
  /** True: it only stays for released scripts, so lists of commands leave it out. */
  readonly hidden?: boolean;
  /** Returns the document for `--json`. A stream returns nothing. */
  readonly run: (this: Base, typed: Typed<Args, Flags>) => Promise<object | undefined | void>;
}

/** Creates a command from its description. `this` in `run` is a `Base`. */
export function command<
  Base extends GrpCommand,
  Args extends Interfaces.ArgInput = {},
  Flags extends Interfaces.FlagInput = {},
>(
  Base: abstract new (argv: string[], config: Config) => Base,
  {
    summary,
    description,
    examples,
    args,
    flags,
    usage,
    strict = true,
    hidden = false,
    run,
    ...traits
  }: Definition<Base, Args, Flags>,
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
    static readonly hidden = hidden;
    static readonly usage = usage;
    /** For `startCommands`, which reads it from the manifest. */
    static readonly startsNodes = traits.startsNodes;

    static get traits(): typeof traits {
      return traits;
    }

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
