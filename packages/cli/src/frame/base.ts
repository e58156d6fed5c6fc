// `GrpCommand`, the base class of all commands, and `command`, which builds a command class from a plain definition.
//
// oclif, the CLI framework, creates an instance for the command line and runs it. A run has these steps:
// 1. `parse` finds the value of each flag. The command line wins over the flag's `GRP_*` variable, which wins over the
//    config file, which wins over the default. A flag is called "typed" if it is on the command line.
// 2. The definition's `run` does the work. It uses the methods here to connect to nodes and to print.
// 3. `run` returns a "document", an object that oclif prints if `--json` is given. Otherwise the command prints text.
// 4. If anything throws, `catch` improves the error's explanation, and passes it on to `runCli` (main.ts) to print.
//
// The hard part of step 1 is that a value that was not typed may be meant for a different command. All commands see the
// same variables and the same file in `GRP_CONFIG`, so values from there are called "shared". A file in `--config` may
// also have been written for a node. Each command therefore declares "traits" (traits.ts), which say, among other
// things, which of these values it accepts. shared-flags.ts and sources.ts have the rules. These traits matter here:
// - `shared`: the command's own flags that accept shared values. Global flags and connection flags always accept them.
// - `typedOnly`: destructive flags that not even the file in `--config` can set.
// - `nodeFile`: which values the command takes from a file that was written for a node.
// - `startsNodes`: the command starts nodes, so it uses the whole file and loads custom roles. A "role" is a service
//   that a node runs, such as kv, and a custom role is one that a user has written.
// - `oneNode`: the command concerns one particular node, so it must not fail over to another.
// - `onlyPrints`: the command does nothing but print, so the process may exit as soon as stdout is closed.
import { sanitizeText, type GrpError } from '@grp/core';
import { systemErrorCode, anySignal } from '@grp/core/internal';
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
import { Access } from '../client/access.ts';
import { hasRaft, isAlive, readState, type ClusterNode } from '../client/cluster-state.ts';
import { Command } from './oclif.ts';
import { cliError, noNodeHint } from './errors.ts';
import { droppedFlags, misspeltVariables, sourcesOf, valuesFor, withSources, type ValueSource } from './sources.ts';
import {
  type FileValues,
  completeArgv,
  envName,
  givenFlags,
  normalizeChoices,
  wantsJson,
  refuseTypographicFlags,
} from './values.ts';
import { type ConfigTable, readConfigFile, refuseClusterFile, type Section, parseSettings } from './config-file.ts';
import { type GivenRoles, loadGivenRoles, noRoles } from '../roles/given.ts';
import { otherRolesIn } from '../roles/names.ts';
import { probeMs, quorumFailure, reworded } from '../client/failure.ts';
import { nodeStatus } from '../client/node-status.ts';
import { NodeClient, type NodeEvent } from '../client/http-client.ts';
import { locateNode, namedNodes } from '../client/locate.ts';
import { globalFlags, withVariables } from './flags.ts';
import { expandPath } from './paths.ts';
import { setOnlyPrinting } from './pipes.ts';
import { refuseRemovedFlags } from './removed-flags.ts';
import { refuseDeletingValues, sharedEffect, sharedValueNotes } from './shared-flags.ts';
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

/** How long `#reportRespondingNode` waits for the node's name. */
const nodeNameTimeoutMs = 500;
/** The default interval between updates with `--watch`. */
const watchMs = 500;

type FlagOutput = Interfaces.OutputFlags<Interfaces.FlagInput>;
type ArgOutput = Interfaces.OutputArgs<Interfaces.ArgInput>;
/** The global flags of a parsed command line. */
export type GlobalFlags = Interfaces.InferredFlags<typeof globalFlags>;

/** What `#readUntyped` needs to find values for the flags that are not on the command line. */
interface UntypedInput {
  /** The config file, if any: its path, its content (`table`), and whether `GRP_CONFIG` names it (`isShared`). */
  readonly config: ConfigTable | undefined;
  /** The environment without the variables of the `unshared` flags. */
  readonly environment: NodeJS.ProcessEnv;
  /** The flags that accept no value from a variable or from the file in `GRP_CONFIG`. */
  readonly unshared: readonly string[];
  /** False if the command line is being parsed again, by `flagsNow`. */
  readonly isFirst: boolean;
}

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

  /** The settings in the config file, by role. */
  sections: Readonly<Record<string, Section>> = {};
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
  /** The custom roles in `--role`, and the flags that they add. Only a command that starts nodes loads them. */
  #customRoles = noRoles;
  /** The command line as the user typed it. Undefined until the first call of `parse`. */
  #typedArgv: readonly string[] | undefined;
  /** The clients that `namedClients` opened last. `#findCause` uses them to diagnose a failure. */
  #clients: readonly NodeClient[] = [];
  #access: Access | undefined;
  /** The config file, if there is one. */
  #config: ConfigTable | undefined;
  /** The flags that got their value from a variable or the config file, so that messages can name the source. */
  #sources: readonly ValueSource[] = [];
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
  protected override async parse<F extends FlagOutput, B extends FlagOutput, A extends ArgOutput>(
    options?: Interfaces.Input<F, B, A>,
    argv: string[] = this.argv,
  ): Promise<Interfaces.ParserOutput<F, B, A>> {
    const isFirst = this.#typedArgv === undefined;
    this.#typedArgv ??= [...argv];
    const config = await readConfigFile(argv, process.env);
    if (config !== undefined) refuseClusterFile(config, Object.keys(this.ctor.flags));
    this.#config = config;
    if (isFirst) refuseRemovedFlags(this.id ?? '', argv, process.env, config);

    // Custom roles add flags, so they must be loaded before parsing. A later call comes from `flagsNow`, and must not
    // load roles, because the node is already running.
    if (this.#startsNodes && isFirst) {
      this.#customRoles = await loadGivenRoles(otherRolesIn(argv, process.env, config?.table['role']), this.config);
    }

    // Hide the variables of the flags that accept no shared values.
    const { flags: own, args, strict, baseFlags, enableJsonFlag } = this.ctor;
    const sharing = { flags: own, shared: this.#traits.shared };
    const unshared = Object.keys(own).filter((name) => sharedEffect(sharing, name) === undefined);
    const environment = without(process.env, unshared.map(envName));
    // Also unlink these flags from their variables, or oclif would read the variables itself.
    const withoutVariables = Object.fromEntries(unshared.map((name) => [name, { ...own[name], env: undefined }]));
    const input = {
      flags: { ...own, ...withoutVariables, ...this.#customRoles.flags } as typeof own,
      args,
      strict,
      baseFlags,
      enableJsonFlag,
    };
    const flagTable = { ...globalFlags, ...input.flags };
    refuseTypographicFlags(argv, flagTable);

    const file = await this.#readUntyped(argv, flagTable, { config, environment, unshared, isFirst });

    // Add the values from variables and the file to the command line as flags, and let oclif parse the result.
    const parsed = await super.parse(options ?? (input as Interfaces.Input<F, B, A>), [
      ...normalizeChoices(completeArgv(argv, flagTable, environment, file), flagTable),
    ]);
    const flags = parsed.flags as unknown as GlobalFlags;
    this.#json = flags.json;
    this.#colourless = flags['no-color'];

    // Warn if a shared value selects data. Values from `--config` need no warning, because the user chose that file
    // for this command.
    const shared = this.#sources.filter(({ source }) => source !== config?.file || config.isShared);
    for (const line of sharedValueNotes(sharing, shared, parsed.flags)) this.#warnOnce(line);
    this.#lineTraits = lineTraits(this.#traits, parsed);
    setOnlyPrinting(this.#lineTraits.onlyPrints);

    // oclif sorts `argv` by each word's first occurrence, which turns `a b a` into `a a b`. Restore the typed order.
    const words = parsed.raw.filter(({ type }) => type === 'arg').map(({ input }) => input);
    return { ...parsed, argv: words };
  }

  /**
   * Handles the flags that are not on the command line. Records in `#sources` where their values come from, and warns
   * about values that are ignored and variables that look misspelt. Returns the values from the config file that this
   * command accepts.
   */
  async #readUntyped(
    argv: readonly string[],
    flagTable: Interfaces.FlagInput,
    { config, environment, unshared, isFirst }: UntypedInput,
  ): Promise<FileValues> {
    const { typedOnly = [] } = this.#traits;
    const typed = givenFlags(argv, flagTable);
    const missing = Object.keys(flagTable).filter((name) => !typed.has(name));

    // Drop the file's values that this command must not take. Warn only if the user chose the file with `--config`.
    const inFile = config === undefined ? {} : await this.#readFileValues(config, argv, missing);
    const file = without(inFile, config?.isShared === true ? unshared : typedOnly);
    const ignored = config?.isShared === false ? typedOnly.filter((flag) => flag in inFile && !typed.has(flag)) : [];
    for (const flag of ignored) {
      this.#warnOnce(`grp: ${flag} in ${config?.file} is not used. This command takes only --${flag}.`);
    }
    const sources = sourcesOf(missing, environment, { name: config?.file, values: file });
    refuseDeletingValues({ flags: flagTable, shared: this.#traits.shared }, sources);
    this.#sources = sources;

    if (isFirst) {
      for (const line of misspeltVariables(process.env, Object.keys(flagTable), () => this.#allFlags())) this.say(line);
    }
    return file;
  }

  /** Whether `--flag` is on the command line, as opposed to being set by a variable or the config file. */
  isTyped(flag: string): boolean {
    return givenFlags(this.#typedArgv ?? [], {}).has(flag);
  }

  /** Returns the config file if the flag has got its value from there. */
  fileThatSets(flag: string): string | undefined {
    return this.#sources.find((one) => one.flag === flag && one.source === this.#config?.file)?.source;
  }

  /** Returns the path that a flag's variable or else the config file names, even if the flag is also typed. */
  untypedValue(flag: string): string | undefined {
    const variable = process.env[envName(flag)];
    if (variable) return expandPath(variable, envName(flag));
    const value = this.#config?.table[flag];
    return typeof value === 'string'
      ? expandPath(value, `${flag} in the config file`, { isFromFile: true })
      : undefined;
  }

  /**
   * Parses the flags again, with the current content of the config file. A running node rereads its log level this way.
   */
  async flagsNow<Values>(): Promise<Values> {
    return (await this.parse(undefined, [...(this.#typedArgv ?? [])])).flags as Values;
  }

  /**
   * Prints a warning on stderr, unless it was printed before. Unlike `say`, this also prints with `--json`, because a
   * script must not silently lose a setting.
   */
  #warnOnce(line: string): void {
    if (!this.#warnings.has(line)) process.stderr.write(`${line}\n`);
    this.#warnings.add(line);
  }

  /** Returns the names of the flags of all commands, and of the custom roles that are loaded. */
  #allFlags(): ReadonlySet<string> {
    return new Set([...this.config.commands, this.#customRoles].flatMap(({ flags }) => Object.keys(flags)));
  }

  /**
   * Checks the config file, stores its sections in `this.sections`, and returns its values for flags. A command that
   * starts nodes gets all values. Other commands do not get those that are meant only for a node.
   * @param missing the flags that are not on the command line
   */
  async #readFileValues(config: ConfigTable, argv: readonly string[], missing: readonly string[]): Promise<FileValues> {
    const known = this.#allFlags();
    // Only a command that starts nodes loads custom roles. If the file is used with such a role, other commands
    // cannot know the role's flags, so they skip unknown keys instead of rejecting them. The node checks those keys.
    const mayHaveUnknownFlags = !this.#startsNodes && otherRolesIn([], process.env, config.table['role']).length > 0;
    const { sectionFlags } = await import('../roles/flags.ts'); // lazily, because it loads the flags of all roles
    const roles = sectionFlags(this.#customRoles.roles);
    const entries = Object.entries(config.table).filter(
      ([key]) => !mayHaveUnknownFlags || known.has(key) || roles.has(key),
    );
    const { flags, sections } = parseSettings({ ...config, table: Object.fromEntries(entries) }, [...known], roles);
    this.sections = sections;
    await this.#checkUnused(Object.keys(flags), config, argv);
    if (this.#startsNodes) return flags;

    // Leave out the values that are meant for a node, and warn if one of them would have set a flag of this command.
    const taken = valuesFor(this.#traits.nodeFile ?? {}, {
      values: flags,
      hasSections: Object.keys(config.table).some((key) => roles.has(key)),
      ownFlags: Object.keys({ ...globalFlags, ...this.ctor.flags }),
      starts: startCommands(this.config),
    });
    const unset = missing.filter((flag) => !process.env[envName(flag)]);
    for (const flag of droppedFlags(unset, flags, taken)) {
      this.#warnOnce(`grp: ${flag} in ${config.file} is a setting of a node. This command takes only --${flag}.`);
    }

    // The CA by which a node verifies the other nodes also verifies the node itself. A command with `--fingerprint` does
    // not take it, because a CA would replace the fingerprint from its flag, its invitation or its saved login.
    const { 'tls-trust': trust } = flags;
    const hasFingerprint = Object.hasOwn(this.ctor.flags ?? {}, 'fingerprint');
    return trust === undefined || hasFingerprint ? taken : { 'tls-ca': trust, ...taken };
  }

  get #startsNodes(): boolean {
    return this.#traits.startsNodes !== undefined;
  }

  /** The custom roles in `--role`, which users write themselves, as opposed to those that are built into grp. */
  get ownRoles(): GivenRoles['roles'] {
    return this.#customRoles.roles;
  }

  /**
   * Reports flags in the config file that this command does not have:
   * - For a command that starts nodes, this is an error, because a node must not silently run without a setting. If the
   *   file comes from `GRP_CONFIG`, it is only a note, because the setting may be meant for another command.
   * - Any other command may be given a node's file, so it tolerates the flags of the commands that start nodes. It
   *   prints a note about the remaining ones, unless the file comes from `GRP_CONFIG`.
   * @throws GrpError CLI_CONFIG_INVALID
   */
  async #checkUnused(
    settings: readonly string[],
    { file, isShared }: ConfigTable,
    argv: readonly string[],
  ): Promise<void> {
    const id = this.id ?? '';
    const startsNodes = this.#startsNodes;
    const others = startsNodes ? [] : startCommands(this.config).map(({ flags }) => flags);
    const tables = [globalFlags, this.ctor.flags, this.#customRoles.flags, ...others];
    const unused = settings.filter((name) => !tables.some((table) => Object.hasOwn(table ?? {}, name)));
    if (unused.length === 0 || (isShared && !startsNodes)) return;
    const problems = `"${id.replace(':', ' ')}" does not use ${unused.join(', ')}`;
    if (startsNodes && !isShared) throw cliError('CLI_CONFIG_INVALID', { context: { file, problems } });
    if (!wantsJson(argv, process.env)) this.say(`${file}: ${problems}.`);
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
    throw withSources(await this.#findCause(toGrpError(error)), this.#sources); // `runCli` prints all errors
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

function without<Value>(values: Readonly<Record<string, Value>>, names: readonly string[]): Record<string, Value> {
  // Avoid a needless copy. On Windows, `process.env` is case-insensitive, but a copy of it is not.
  if (names.length === 0) return values;
  return Object.fromEntries(Object.entries(values).filter(([name]) => !names.includes(name)));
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
