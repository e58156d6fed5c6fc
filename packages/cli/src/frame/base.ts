// `GrpCommand`, the base class of all commands, and `command`, which builds a command class from a plain definition.
//
// oclif, the CLI framework, creates an instance for the command line and runs it. A run has these steps:
// 1. `parse` finds the value of each flag. The command line wins over the flag's `GRP_*` variable, which wins over the
//    config file, which wins over the default. A flag is called "typed" if it is on the command line.
// 2. The definition's `run` does the work. It uses the methods here to connect to nodes and to print.
// 3. `run` returns a "document", an object that oclif prints if `--json` is given. Otherwise the command prints text.
// 4. If anything throws, `catch` improves the error's explanation, and passes it on to `runCli` (main.ts) to print.
//
// Each command declares "traits" (traits.ts). Most of them concern step 1 (flag-resolver.ts), and two matter here:
// - `oneNode`: the command concerns one particular node, so it must not fail over to another.
// - `onlyPrints`: the command does nothing but print, so the process may exit as soon as stdout is closed.
import { sanitizeText, type GrpError } from '@grp/core';
import { systemErrorCode, anySignal } from '@grp/core/internal';
import type { Fields, Given, Route, Terminal } from '@grp/host/api';
import { Command, type Interfaces, type Config } from '@oclif/core';
import {
  GroupClient,
  leadingNode,
  liveNode,
  withoutStopped,
  type GroupRequest,
  type NodeClients,
} from '../client/group-client.ts';
import { Access } from '../client/access.ts';
import { hasRaft, readState, type ClusterNode } from '../client/cluster-state.ts';
import { isAlive } from '../client/processes.ts';
import { cliError, noNodeHint } from './errors.ts';
import { FlagResolver, type Reading } from './flag-resolver.ts';
import { withSources } from './sources.ts';
import { givenFlags, wantsJson } from './values.ts';
import type { Section } from './config-file.ts';
import type { GivenRoles } from '../roles/given.ts';
import { probeMs, quorumFailure, reworded } from '../client/failure.ts';
import { nodeStatus } from '../client/node-status.ts';
import { NodeClient, type NodeEvent } from '../client/http-client.ts';
import { locateNode, namedNodes } from '../client/locate.ts';
import { globalFlags, withVariables } from './flags.ts';
import { setOnlyPrinting } from './pipes.ts';
import { lineTraits, type LineTraits, type Traits } from './traits.ts';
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

/** How long `#reportRespondingNode` waits for the node's name. */
const nodeNameTimeoutMs = 500;
/** The default interval between updates with `--watch`. */
const watchMs = 500;

type FlagOutput = Interfaces.OutputFlags<Interfaces.FlagInput>;
type ArgOutput = Interfaces.OutputArgs<Interfaces.ArgInput>;
/** The global flags of a parsed command line. */
export type GlobalFlags = Interfaces.InferredFlags<typeof globalFlags>;

/** The base class of all commands. */
export abstract class GrpCommand extends Command {
  static override readonly baseFlags = globalFlags;
  /**
   * `command` overrides this. It is a getter, because oclif would copy a static field into its manifest, the JSON file
   * in which it caches the descriptions of all commands.
   */
  static get traits(): Traits {
    return { oneNode: false };
  }

  /** The signal handlers that `armSignals` has installed. They are removed when the command ends. */
  interruption: Interruption | undefined;
  /** Where results are printed. A command that writes the content of a file to stdout sets this to stderr. */
  results: NodeJS.WriteStream = process.stdout;
  #json = false;
  #colourless = false;
  #hasReportedNode = false;
  /** The command's traits, evaluated for this command line by `parse`. */
  #lineTraits: LineTraits = { oneNode: false, onlyPrints: false };
  /** The warnings that have already been printed. */
  readonly #warnings = new Set<string>();
  /** The command line as the user typed it. oclif replaces `argv` with the completed one. */
  readonly #typedArgv: readonly string[] = [...this.argv];
  readonly #resolver = new FlagResolver({
    id: this.id ?? '',
    flags: this.ctor.flags,
    traits: this.#traits,
    program: this.config,
    say: (line) => this.say(line),
    warnOnce: (line) => this.#warnOnce(line),
  });
  /** The clients that `namedClients` opened last. `#findCause` uses them to diagnose a failure. */
  #clients: readonly NodeClient[] = [];
  #access: Access | undefined;
  /**
   * Caches the results of `locateNode` by the address in `--node`, because finding a node's HTTP port can take several
   * requests.
   */
  readonly #located = new Map<string | undefined, ReturnType<typeof locateNode>>();

  get #traits(): Traits {
    return (this.ctor as unknown as typeof GrpCommand).traits;
  }

  override jsonEnabled(): boolean {
    return this.#json || wantsJson(this.argv, process.env);
  }

  /** Parses the command line, after adding the flags that get their value from a variable or the config file. */
  protected override parse<F extends FlagOutput, B extends FlagOutput, A extends ArgOutput>(
    options?: Interfaces.Input<F, B, A>,
    argv: string[] = this.argv,
  ): Promise<Interfaces.ParserOutput<F, B, A>> {
    return this.#parse(argv, { isFirst: true }, options);
  }

  async #parse<F extends FlagOutput, B extends FlagOutput, A extends ArgOutput>(
    argv: string[],
    reading: Reading,
    options?: Interfaces.Input<F, B, A>,
  ): Promise<Interfaces.ParserOutput<F, B, A>> {
    const completed = await this.#resolver.complete(argv, reading);
    const { args, strict, baseFlags, enableJsonFlag } = this.ctor;
    const input = { flags: completed.flags, args, strict, baseFlags, enableJsonFlag };
    const parsed = await super.parse(options ?? (input as Interfaces.Input<F, B, A>), completed.argv);
    const flags = parsed.flags as unknown as GlobalFlags;
    this.#json = flags.json;
    this.#colourless = flags['no-color'];

    this.#resolver.warnOfSharedValues(parsed.flags);
    this.#lineTraits = lineTraits(this.#traits, parsed);
    setOnlyPrinting(this.#lineTraits.onlyPrints);

    // oclif sorts `argv` by each word's first occurrence, which turns `a b a` into `a a b`. Restore the typed order.
    const words = parsed.raw.filter(({ type }) => type === 'arg').map(({ input }) => input);
    return { ...parsed, argv: words };
  }

  /** Whether `--flag` is on the command line, as opposed to being set by a variable or the config file. */
  isTyped(flag: string): boolean {
    return givenFlags(this.#typedArgv, {}).has(flag);
  }

  /** Returns the config file if the flag has got its value from there. */
  fileThatSets(flag: string): string | undefined {
    return this.#resolver.fileThatSets(flag);
  }

  /** Returns the path that a flag's variable or else the config file names, even if the flag is also typed. */
  untypedValue(flag: string): string | undefined {
    return this.#resolver.untypedValue(flag);
  }

  /**
   * Parses the flags again, with the current content of the config file. A running node rereads its log level this way.
   */
  async flagsNow<Values>(): Promise<Values> {
    return (await this.#parse([...this.#typedArgv], { isFirst: false })).flags as Values;
  }

  /**
   * Prints a warning on stderr, unless it was printed before. Unlike `say`, this also prints with `--json`, because a
   * script must not silently lose a setting.
   */
  #warnOnce(line: string): void {
    if (!this.#warnings.has(line)) process.stderr.write(`${line}\n`);
    this.#warnings.add(line);
  }

  /** The settings in the config file, by role. */
  get sections(): Readonly<Record<string, Section>> {
    return this.#resolver.sections;
  }

  /** The custom roles in `--role`, which users write themselves, as opposed to those that are built into grp. */
  get ownRoles(): GivenRoles['roles'] {
    return this.#resolver.customRoles.roles;
  }

  /** Prints a line of the result as text, normally on stdout. Does nothing with `--json`. */
  print(line: string | Uint8Array): void {
    if (this.jsonEnabled()) return;
    this.results.write(typeof line === 'string' ? `${line}\n` : Buffer.concat([line, Buffer.from('\n')]));
  }

  /** Prints a note for the user on stderr. Does nothing with `--json`. */
  say(text: string): void {
    if (!this.jsonEnabled()) process.stderr.write(`${text}\n`);
  }

  /**
   * Prints one line of JSON immediately. This is for streams, and for commands that keep running after their result.
   */
  emit(value: object): void {
    this.results.write(`${jsonText(value)}\n`);
  }

  /**
   * Prints `text()` unless `--json` is given. Returns `value`, which `run` should return so that `--json` prints it.
   */
  show<Document extends object>(value: Document, text: () => string): Document {
    if (!this.jsonEnabled()) this.print(text());
    return value;
  }

  get colours(): Colours {
    return coloursFor(process.stdout, this.#colourless || this.jsonEnabled());
  }

  /**
   * Returns the file with the cluster key that gives this command access to nodes. A command whose `--key-file` means
   * a different key overrides this.
   */
  clusterKeyFile(flags: GlobalFlags): string | undefined {
    return flags['key-file'];
  }

  /** Like `clusterKeyFile`, but only if the file is named on the command line. */
  #typedKeyFile(flags: GlobalFlags): string | undefined {
    const keyFile = this.clusterKeyFile(flags);
    return keyFile === flags['key-file'] && this.isTyped('key-file') ? keyFile : undefined;
  }

  /** Returns the command's credentials, which all of its clients share. */
  access(flags: GlobalFlags): Access {
    // A user who types `--token-file` wants the token's rights, and not those of a key in a variable or config file.
    const keyFile = this.isTyped('token-file') ? this.#typedKeyFile(flags) : this.clusterKeyFile(flags);
    this.#access ??= new Access({ ...flags, 'key-file': keyFile, insecure: flags.insecure ?? false });
    return this.#access;
  }

  /**
   * Returns the file with the cluster key, if the user has named one, or can read that of the node on this host. This
   * may cost a request.
   */
  async keyFile(flags: GlobalFlags): Promise<string | undefined> {
    const [{ url }] = await this.namedClients(flags);
    return this.access(flags).keyFile(url);
  }

  /** Opens a client for the node at exactly this URL. @throws GrpError if a file with credentials is unusable */
  async clientAt(url: string, timeoutMs: number, flags: GlobalFlags): Promise<NodeClient> {
    const access = this.access(flags);
    await access.readFiles();
    // A key file that the user has typed must be usable, even if the node turns out not to need it.
    const keyFile = this.#typedKeyFile(flags);
    if (keyFile !== undefined) await (await import('../client/keys.ts')).readClusterKeys(keyFile);
    return NodeClient.using(access, url, timeoutMs);
  }

  /**
   * Opens a client for each node in `--node`, or only for the first if the command has the trait `oneNode`. Without
   * `--node`, opens one client, for a node of the local cluster (the one that `cluster up` has started on this machine)
   * or else the default port on this host.
   */
  async namedClients(flags: GlobalFlags, timeoutMsDefault = 5_000): Promise<NodeClients> {
    const dir = dirOf(flags);
    const open = async (node: string | undefined): Promise<NodeClient> => {
      const located = this.#located.get(node) ?? locateNode(node, dir, this.access(flags));
      // Cache only addresses with a port or a scheme. Nodes of the local cluster may stop and start while a command
      // runs, so they have to be looked up each time.
      if (node?.includes(':')) this.#located.set(node, located);
      const { url, isInstead } = await located;
      const client = await this.clientAt(url, flags.timeout ?? timeoutMsDefault, flags);
      // `isInstead` means that the default port stands in for a local cluster that has ended unexpectedly.
      if (isInstead && !this.jsonEnabled()) await this.#reportRespondingNode(client, dir);
      return client;
    };
    const names = namedNodes(flags.node);
    const hasExtraNodes = this.#lineTraits.oneNode && names.length > 1;
    if (hasExtraNodes) this.#warnOnce(`grp: This command is about one node, so it asks only ${names[0]}.`);
    this.#clients = await withoutStopped((hasExtraNodes ? names.slice(0, 1) : names).map(open));
    return this.#clients as NodeClients;
  }

  /** Returns the first client of `namedClients` whose node responds. If none does, returns the first client. */
  async client(flags: GlobalFlags, timeoutMsDefault?: number): Promise<NodeClient> {
    return liveNode(await this.namedClients(flags, timeoutMsDefault));
  }

  /**
   * Like `namedClients`. But without `--node`, opens a client for every running node of the local cluster that passes
   * `canServe`, so that the command can fail over between them.
   */
  async servingClients(
    flags: GlobalFlags,
    canServe: (node: ClusterNode) => boolean,
    timeoutMsDefault?: number,
  ): Promise<NodeClients> {
    const local = flags.node === undefined ? ((await readState(dirOf(flags)))?.nodes ?? []) : [];
    const urls = local.filter((node) => isAlive(node) && canServe(node)).map(({ http }) => http);
    return this.namedClients({ ...flags, node: flags.node ?? urls.join(',') }, timeoutMsDefault);
  }

  /** Sends a request to the leader of a Raft group, and retries at the new leader if the leader changes. */
  async askLeader<Document extends object>(
    flags: GlobalFlags,
    send: (client: NodeClient) => Promise<Document>,
    request: GroupRequest,
  ): Promise<Document> {
    const leader = await leadingNode(await this.servingClients(flags, hasRaft), request.group);
    return new GroupClient([leader]).ask(send, request);
  }

  /**
   * Tells the user, once, that the command is talking to the node at the default port. This is called if the local
   * cluster in `dir` has ended without `cluster down`, in which case the user may think that it is still running.
   */
  async #reportRespondingNode(client: NodeClient, dir: string): Promise<void> {
    if (this.#hasReportedNode) return;
    this.#hasReportedNode = true;
    // Ignore a failure here. The command's own request will report the problem.
    const status = await nodeStatus(client, AbortSignal.timeout(nodeNameTimeoutMs)).catch(() => undefined);
    if (typeof status?.name !== 'string') return;
    this.say(`Asking the node ${sanitizeText(status.name)} at ${client.url}; the cluster in ${dir} is stopped.`);
  }

  /** Calls a route of the HTTP API on the node that `client` chooses, and returns the response. */
  async request<Args extends Fields, Flags extends Fields, Result extends object>(
    route: Route<never, Args, Flags, Result>,
    input: Given<Args, Flags>,
    flags: GlobalFlags,
  ): Promise<Result> {
    const client = await this.client(flags, route.waitMs);
    return client.ask(route, input, { timeoutMs: flags.timeout });
  }

  /** The colours, the width and the helpers for rendering a response as text. */
  get terminal(): Terminal & TableOptions {
    return terminalOf({ colours: this.colours, width: tableWidth(process.stdout) });
  }

  /**
   * Fetches a value and shows it. With `--watch`, keeps polling until Ctrl-C and returns undefined. On a terminal, each
   * poll redraws the value. Without a terminal or with `--json`, each change is printed as one line of JSON.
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

  /**
   * Handles SIGINT and SIGTERM until the command ends. The first signal aborts the returned `signal`, so that the
   * command can end gracefully. The second signal calls `onSecond` and exits immediately.
   */
  armSignals(onSecond?: () => void): Interruption {
    this.interruption?.disarm();
    this.interruption = armSignals(onSecond);
    return this.interruption;
  }

  /**
   * Prints a node's events until a signal arrives, `--count` events have been printed, or `--duration` has passed. The
   * duration starts when the stream is connected.
   * @param kinds selects events by their noun (such as `swim`) or their type
   * @throws GrpError CLI_NODE_UNREACHABLE if the node ends the stream first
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
    // If a signal came before `--count` was reached, the exit code must tell a script so. With `--duration`, the count
    // is only an upper limit, so fewer events are not a failure.
    if (flags.count !== undefined && flags.duration === undefined) this.interruption?.markUnfinished();
    if (signal.aborted) return;
    throw cliError('CLI_NODE_UNREACHABLE', { context: { url: client.url, reason: 'it has ended the stream' } });
  }

  protected override async catch(error: Error): Promise<never> {
    if (systemErrorCode(error) === 'EEXIT') throw error; // oclif implements `this.exit()` by throwing
    throw withSources(await this.#findCause(toGrpError(error)), this.#resolver.sources); // `runCli` prints all errors
  }

  protected override async finally(error: Error | undefined): Promise<void> {
    // From here on, a closed stdout must not end the process, or the exit code of a failed command would be lost.
    setOnlyPrinting(false);
    await super.finally(error);
  }

  /**
   * Returns a more helpful version of an error where possible:
   * - If no node listens, the hint suggests starting one with the role that this command needs.
   * - If a request that needs a quorum has timed out, asks the node whether it lacks a quorum, and if so reports that.
   */
  async #findCause(error: GrpError): Promise<GrpError> {
    const client = this.#clients.find(({ url }) => url === error.context['url']) ?? this.#clients[0];

    // The topic is the command's first word, such as `dfs` in `dfs put`.
    const [topic = ''] = (this.id ?? '').split(':');
    if (error.hint?.includes(noNodeHint()) === true) {
      return reworded(error, { hint: error.hint.replace(noNodeHint(), () => noNodeHint(topic)) });
    }

    // These topics are named after the one role that they need. For `raft` and `backup`, any role may lack the quorum.
    const isRoleTopic = ['dfs', 'chat', 'gms'].includes(topic);
    const needsQuorum = isRoleTopic || topic === 'raft' || topic === 'backup';
    if (client === undefined || !needsQuorum || !['CLI_NODE_TIMEOUT', 'RAFT_NOT_VERIFIED'].includes(error.code)) {
      return error;
    }
    const status = await nodeStatus(client, AbortSignal.timeout(probeMs)).catch(() => undefined);
    const quorumError = quorumFailure(client.url, status?.notReady ?? [], isRoleTopic ? topic : undefined);
    if (quorumError === undefined) return error;
    // Keep the code RAFT_NOT_VERIFIED, because `raft verify` exits with 1 whenever it could not compare the replicas.
    return error.code === 'RAFT_NOT_VERIFIED'
      ? reworded(error, { message: quorumError.message, hint: error.hint })
      : quorumError;
  }

  protected override logJson(value: unknown): void {
    this.results.write(`${jsonText(value)}\n`);
  }
}

/** Returns the directory of the local cluster, which is the one that `cluster up` starts on this machine. */
export function dirOf(flags: Pick<GlobalFlags, 'dir'>): string {
  return flags.dir ?? '.grp';
}

/** The name of a global flag, or of one of the flags in `Flags`. */
export type FlagName<Flags> = keyof typeof globalFlags | (keyof Flags & string);

/** The parsed command line of a command with these arguments and flags. */
interface ParsedLine<Args extends Interfaces.ArgInput, Flags extends Interfaces.FlagInput> {
  readonly args: Interfaces.InferredArgs<Args>;
  readonly flags: GlobalFlags & Interfaces.InferredFlags<Flags>;
  readonly argv: readonly unknown[];
}

/** Everything that defines a command: its help, its arguments and flags, its traits, and its `run` function. */
interface Definition<Base, Args extends Interfaces.ArgInput, Flags extends Interfaces.FlagInput> extends Traits<
  NoInfer<FlagName<Flags>>,
  ParsedLine<Args, Flags>
> {
  readonly summary: string;
  readonly description: string;
  /** Maps the description of each example to its command line. */
  readonly examples: Readonly<Record<string, string>>;
  readonly args?: Args;
  readonly flags?: Flags;
  /** Replaces the usage line that oclif generates from `args` and `flags`. */
  readonly usage?: string | string[];
  /** If false, extra arguments are accepted and passed in `argv`. By default, they are rejected. */
  readonly strict?: boolean;
  /** Leaves the command out of lists of commands. This is for a second name of another command. */
  readonly hidden?: boolean;
  /** Does the work, and returns the document for `--json`. A command that prints a stream returns nothing. */
  readonly run: (this: Base, typed: ParsedLine<Args, Flags>) => Promise<object | undefined | void>;
}

/** Creates an oclif command class that extends `Base`. In `run`, `this` is the instance of that class. */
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
    /** This trait is also a static field, so that `startCommands` can read it from oclif's manifest. */
    static readonly startsNodes = traits.startsNodes;

    static get traits(): typeof traits {
      return traits;
    }

    override async run(): Promise<unknown> {
      const parsed = await this.parse();
      try {
        return await run.call(this as unknown as Base, parsed as unknown as Parameters<typeof run>[0]);
      } finally {
        this.interruption?.disarm();
      }
    }
  } as unknown as Command.Class;
}
