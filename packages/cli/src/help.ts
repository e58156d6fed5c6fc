// The help pages of `grp`, and the error for an unknown command. package.json registers both with oclif, the CLI
// framework.
//
// `GrpHelp` renders these pages:
// - `grp --help`: a short list of the commands that a new user needs.
// - `grp help commands`: all commands.
// - `grp help flags` and the other `helpTopics`: facts that apply to every command.
// - `grp kv put --help`: the page of one command.
//
// oclif calls a group of commands, such as `kv`, a "topic", and separates the words of a command's id with colons, as
// in `kv:put`. The page of such a topic (`grp kv --help`) is left to oclif. It is unrelated to the `helpTopics`.
import { Help, type Command, type Interfaces, type Hook } from '@oclif/core';
import { exitCodes, groupBy } from '@grp/core/internal';
import { globalFlags } from './frame/flags.ts';
import { wrap } from './frame/output.ts';
import { cliError, invocation } from './frame/errors.ts';
import { readConfigFile } from './frame/config-file.ts';
import { startCommands } from './frame/traits.ts';
import { unknownCommand } from './guesses.ts';
import { loadGivenRoles } from './roles/given.ts';
import { otherRolesIn } from './roles/names.ts';

type Rows = readonly (readonly [left: string, right: string])[];

/** The commands that `grp --help` lists, by heading. They are the ones that users need in their first week. */
const rootPageSections: Readonly<Record<string, Rows>> = {
  'START HERE': [
    ['grp demo', 'see what grp does (takes a minute)'],
    ['grp cluster up', 'run several nodes on this machine'],
    ['grp node start', 'run one node; add --join to join an existing cluster'],
    ['grp keygen', 'create the key that a cluster on several hosts needs'],
  ],
  OPERATE: [
    ['grp top, grp console', 'watch the cluster, in the terminal or a browser'],
    ['grp doctor', 'find out why something does not work'],
    ['grp backup, grp restore', 'back up all data, or restore it into a new cluster'],
    ['grp node retire', "move a node's data to other nodes before removing it"],
  ],
  USE: [
    ['grp kv put|get|ls|rm', 'store keys and take locks; for cron jobs, see grp job'],
    ['grp dfs put|get|ls|rm', 'store replicated files, also through an S3 API'],
    ['grp chat, grp messenger', 'chat through servers, or peer to peer'],
    ['grp swim, grp gms', 'track the members, and multicast messages in order'],
  ],
};

/**
 * The five systems that `grp help commands` introduces, each with its role (the service that a node has to run for it)
 * and a first command to try.
 */
const systems: readonly (readonly [name: string, role: string, command: string])[] = [
  ['groups', 'gms', 'gms workers'],
  ['messenger', 'tracker', 'messenger'],
  ['chat', 'chat', 'chat register ann'],
  ['membership', 'swim', 'swim members'],
  ['file store', 'dfs', 'dfs ls'],
];

/**
 * The order of `grp help commands`: first the five systems, then the commands that operate them, and then what is built
 * on them. Names that are not listed here come last.
 */
const commandOrder: readonly string[] = [
  'gms',
  'messenger',
  'tracker',
  'chat',
  'raft',
  'swim',
  'dfs',
  'node',
  'keygen',
  'cluster',
  'top',
  'console',
  'doctor',
  'backup',
  'restore',
  'kv',
  'job',
  'lab',
  'sim',
];

type FlagFacts = Pick<Command.Flag.Cached, 'char' | 'description' | 'helpGroup' | 'hidden' | 'type'> & {
  readonly allowNo?: boolean | undefined;
  readonly helpValue?: string | string[] | undefined;
  readonly options?: readonly string[] | undefined;
};

/** Returns a flag's row: how to write it, such as `-n, --count N` or `--[no-]leave`, and its description. */
function flagRow([name, { char, type, allowNo, helpValue, options, description = '' }]: readonly [
  string,
  FlagFacts,
]): Rows[number] {
  const typed = `${char === undefined ? '' : `-${char}, `}--${allowNo === true ? '[no-]' : ''}${name}`;
  if (type === 'boolean') return [typed, description];
  return [`${typed} ${String(helpValue ?? options?.join('|') ?? 'VALUE')}`, description];
}

/** Wraps each line that is wider than `width`, and keeps the existing line breaks. */
function paragraphs(text: string, width: number): string {
  return text
    .split('\n')
    .map((line) => (line.length <= width ? line : wrap(line, width)))
    .join('\n');
}

interface PageOptions {
  /** The name of the program, normally `grp`. */
  readonly bin: string;
  readonly width: number;
  /** The flags to show on a short page, which also has at most two examples. Undefined for a full page. */
  readonly usual: readonly string[] | undefined;
}

/** Renders the page of a command: its summary, examples, description, usage, arguments and flags. */
function commandPage(command: Command.Loadable, { bin, width, usual }: PageOptions): string {
  const id = command.id.replaceAll(':', ' ');
  const args = Object.entries(command.args).filter(([, { hidden }]) => hidden !== true);
  const words = args.map(([name, { required }]) =>
    required === true ? name.toUpperCase() : `[${name.toUpperCase()}]`,
  );
  const usages = [command.usage ?? [id, ...words, '[FLAGS]'].join(' ')].flat();
  const examples = (command.examples ?? []).slice(0, usual === undefined ? undefined : 2).flatMap((example) => {
    if (typeof example === 'string') return `  $ ${example}`;
    return [`  # ${wrap(example.description, width - 4).replaceAll('\n', '\n  # ')}`, `  $ ${example.command}`];
  });

  // A full page leaves out the global flags, because `grp help flags` lists them.
  const all = Object.entries<FlagFacts>(command.flags).filter(([, { hidden }]) => hidden !== true);
  const flags =
    usual?.flatMap((name) => all.filter(([one]) => one === name)) ??
    all.filter(([, { helpGroup }]) => helpGroup !== 'GLOBAL');
  // A full page has a section for each `helpGroup`, after the flags without a group. A short page has a single list.
  const groups = groupBy(flags, ([, { helpGroup }]) => (usual === undefined ? helpGroup : undefined));
  const sections = [...groups]
    .toSorted(([a], [b]) => Number(a !== undefined) - Number(b !== undefined))
    .map(([group, rows]) => {
      const heading = group === undefined ? 'FLAGS' : `${group.toUpperCase()} FLAGS`;
      return `${heading}\n${rowsText(rows.map(flagRow), width)}`;
    });
  const argumentRows = args.map(([name, { description = '', options }]): Rows[number] => [
    name.toUpperCase(),
    options === undefined ? description : `${description}: ${options.join(', ')}`,
  ]);

  const more = usual === undefined ? '' : `More flags and examples: ${bin} ${id} --help --all\n`;
  // Join the parts that are not empty, and fill in oclif's template placeholders.
  return [
    paragraphs(command.summary ?? '', width),
    examples.length === 0 ? '' : `EXAMPLES\n${examples.join('\n')}`,
    paragraphs(command.description ?? '', width),
    `USAGE\n${usages.map((usage) => `  $ ${bin} ${usage}`).join('\n')}`,
    args.length === 0 ? '' : `ARGUMENTS\n${rowsText(argumentRows, width)}`,
    ...sections,
    `${more}--node, --json and exit codes: ${bin} help flags, ${bin} help exit-codes`,
  ]
    .filter((part) => part !== '')
    .join('\n\n')
    .replaceAll('<%= config.bin %>', bin)
    .replaceAll('<%= command.id %>', id);
}

/** Replaces oclif's root page and command pages, and adds `grp help commands` and the `helpTopics`. */
export class GrpHelp extends Help {
  #argv: readonly string[] = [];

  constructor(config: Interfaces.Config, options: Partial<Interfaces.HelpOptions> = {}) {
    // oclif would use the `maxWidth` from package.json even on a narrower terminal.
    const { maxWidth = Infinity } = options;
    super(config, { ...options, maxWidth: Math.min(maxWidth, process.stdout.columns || maxWidth) });
  }

  override async showHelp(argv: string[]): Promise<void> {
    this.#argv = argv;
    const words = argv.filter((word) => !word.startsWith('-') && word !== 'help');
    if (words.join(' ') === 'commands') return this.log(this.#allCommands());
    const topic =
      words.length === 1 && Object.hasOwn(helpTopics, words[0] as string) ? helpTopics[words[0] as string] : undefined;
    if (topic === undefined) {
      return super.showHelp(argv).catch((cause: Error) => {
        const [, id] = /^Command (\S+) not found\.$/.exec(cause.message) ?? [];
        throw id === undefined ? cause : unknownCommand(id, listedIds(this.config));
      });
    }
    const closing = topic.closing === undefined ? '' : `\n\n${wrap(topic.closing, pageWidth)}`;
    this.log(`${topic.title}\n${rowsText(topic.rows)}${closing}`);
  }

  /**
   * Prints the page of a command. A command that starts nodes gets a short page unless `--all` is given. Its page also
   * describes the custom (user-written) roles that `--role` names, and lists their flags.
   */
  override async showCommandHelp(command: Command.Loadable): Promise<void> {
    const page = { bin: this.config.bin, width: this.opts.maxWidth, usual: undefined };
    // `start` is defined only if this command starts nodes.
    const [start] = startCommands({ commands: [command] });
    if (start === undefined) return this.log(commandPage(command, page));
    // Ignore an invalid config file, so that the user can still read the help.
    const config = await readConfigFile(this.#argv, process.env).catch(() => undefined);
    const { roles, flags } = await loadGivenRoles(
      otherRolesIn(this.#argv, process.env, config?.table['role']),
      this.config,
    );
    const roleLines = roles.map(
      ({ given, factory: { definition } }) => `${given} is the role ${definition.name}: ${definition.summary}`,
    );
    const isShort = !this.#argv.includes('--all');
    const description = [...(isShort ? [] : [command.description]), ...roleLines].join('\n');
    const usual = isShort ? [...start.usualFlags, ...Object.keys(flags)] : undefined;
    this.log(commandPage({ ...command, description, flags: { ...command.flags, ...flags } }, { ...page, usual }));
  }

  protected override async showRootHelp(): Promise<void> {
    const { bin, version } = this.config;
    const leftWidth = Math.max(...Object.values(rootPageSections).flatMap((rows) => rows.map(([left]) => left.length)));
    const padded = (rows: Rows): Rows => rows.map(([left, right]) => [left.padEnd(leftWidth), right]);
    const sections = [
      `${bin} ${version}: membership, multicast, consensus and replicated data for Node.js`,
      ...Object.entries(rootPageSections).map(([heading, rows]) => `${heading}\n${rowsText(padded(rows))}`),
      `Add --help to any command for details, or --node HOST to query another host.\nMore: ${bin} help commands | ${Object.keys(helpTopics).join(' | ')}`,
    ];
    this.log(sections.join('\n\n'));
  }

  #allCommands(): string {
    const rows = systems.map(
      ([name, role, line]) => [name, `grp node start --role ${role.padEnd(7)}  then: grp ${line}`] as const,
    );
    return [
      `THE FIVE SYSTEMS\n${rowsText(rows)}\n  The roles chat and dfs also need --data-dir DIR.\n  A role of your own: grp node start --role ./my-role.js`,
      `COMMANDS\n${this.#commandList()}`,
    ].join('\n\n');
  }

  /** Lists each topic with its description and its verbs, and each command without a topic with its summary. */
  #commandList(): string {
    const own = this.sortedCommands.filter(({ pluginName }) => pluginName === this.config.name);
    const topics = this.sortedTopics.filter(({ name }) => own.some(({ id }) => id.startsWith(`${name}:`)));
    const entries = [
      ...topics.map(({ name, description = '' }) => {
        const verbs = own.filter(({ id }) => id.startsWith(`${name}:`)).map(({ id }) => id.slice(name.length + 1));
        return { name, text: `${description}:`, verbs };
      }),
      ...own
        .filter(({ id }) => !id.includes(':'))
        .map(({ id, summary = '' }) => ({ name: id, text: summary, verbs: [] })),
    ];
    const rank = ({ name }: { readonly name: string }): number =>
      commandOrder.includes(name) ? commandOrder.indexOf(name) : commandOrder.length;
    const rows = entries
      .toSorted((a, b) => rank(a) - rank(b))
      .flatMap(({ name, text, verbs }) => [
        [name, text] as const,
        ...(verbs.length === 0 ? [] : [['', verbs.join(' ')] as const]),
      ]);
    return rowsText(rows);
  }
}

/** The exit codes and their meanings, which are the same for every command. */
const exitCodeRows: readonly (readonly [code: string, meaning: string])[] = [
  ['0', 'success, including when a single SIGINT or SIGTERM ends a command that runs until it is stopped'],
  [String(exitCodes.failure), 'failure'],
  [String(exitCodes.usage), 'usage: unknown command or flag, or invalid value'],
  [String(exitCodes['not-found']), 'not found: no such node, file or cluster'],
  [String(exitCodes.denied), 'denied: missing or wrong token, or other users can read a secret file'],
  [String(exitCodes.unreachable), 'unreachable, or timed out'],
  [String(exitCodes.conflict), 'conflict: name, port or directory already in use, or the node is not the leader'],
  [String(exitCodes['no-quorum']), 'no quorum, or not ready'],
  [String(exitCodes.violated), 'a check failed, or a measured guarantee was violated'],
  ['130, 143', 'ended by a second SIGINT or SIGTERM, or interrupted before the work was done'],
];

const environmentRows: readonly (readonly [name: string, meaning: string])[] = [
  [
    'GRP_<FLAG>',
    'the value of a flag, such as GRP_BASE_PORT for --base-port. Use 1 or true for a switch, and commas in a list. Some flags can be set only on the command line',
  ],
  ['GRP_NODE, GRP_DIR', 'the node to connect to, and the directory of the local cluster'],
  ['GRP_CONFIG', 'a YAML or JSON file with values for flags, and a section of settings for each role'],
  ['GRP_KEY_FILE, GRP_TOKEN_FILE', 'the files that contain the cluster key and the token of the HTTP API'],
  ['GRP_FREE_PORTS', 'the range in which --base-port 0 and the demo look for free ports (default: 12000-31999)'],
  ['NO_COLOR, FORCE_COLOR', 'turn colours off, or turn them on even without a terminal'],
  ['GRP_DEBUG', 'print stack traces with errors'],
];

const jsonRows: readonly (readonly [what: string, meaning: string])[] = [
  ['one result', 'one line of JSON on stdout'],
  ['a stream', 'one document per line (events, logs, --watch)'],
  [
    '"schema"',
    'the first field of every document: grp.<noun>.<what>/<version>. Later releases may add fields, but never change existing ones',
  ],
  ['errors', '{"error":{"code","message","hint"}} on stdout, and an exit code that depends on the kind of error'],
  ['stderr', 'empty, except for warnings and the log of "node start"'],
];

interface HelpTopic {
  readonly title: string;
  readonly rows: Rows;
  readonly closing?: string;
}

/** The pages of `grp help NAME` that are not about a command. */
const helpTopics: Readonly<Record<string, HelpTopic>> = {
  flags: {
    title: 'FLAGS OF EVERY COMMAND',
    rows: Object.entries<FlagFacts>(globalFlags).map(flagRow),
    closing:
      '-h is short for --help, but only directly after "grp", a topic such as "kv", or the name of a command, and only if no argument or value follows it.',
  },
  'exit-codes': { title: 'EXIT CODES', rows: exitCodeRows },
  environment: {
    title: 'ENVIRONMENT AND CONFIG FILE',
    rows: environmentRows,
    closing:
      'Flags override GRP_* variables, which override the config file, which overrides the defaults. An unknown key in the file is an error. If you give the config file of a node to another command, it uses only the values that have the same meaning in both commands.',
  },
  json: { title: 'JSON OUTPUT', rows: jsonRows },
};

const pageWidth = 80;

/** The maximum width of the left column. A longer entry gets its own line, and its text starts on the next line. */
const leftWidthMax = 26;

/** Formats rows as two columns, and wraps the right column. */
function rowsText(rows: Rows, lineWidth = pageWidth): string {
  const width = Math.max(0, ...rows.map(([left]) => (left.length > leftWidthMax ? 0 : left.length)));
  // Each of the two columns is preceded by two spaces.
  const indent = `\n${' '.repeat(width + 4)}`;
  return rows
    .map(([left, right]) => {
      const text = wrap(right, lineWidth - width - 4).replaceAll('\n', indent);
      return left.length > width ? `  ${left}${indent}${text}` : `  ${left.padEnd(width)}  ${text}`;
    })
    .join('\n');
}

function listedIds({ commands }: Interfaces.Config): readonly string[] {
  return commands.filter(({ hidden }) => !hidden).map(({ id }) => id);
}

/** oclif calls this hook for an unknown command. It throws an error that says what is probably wrong. */
export const commandNotFound: Hook<'command_not_found'> = async ({ id, config }) => {
  if (id.startsWith('-')) throw cliError('CLI_UNKNOWN_FLAG', { context: { flags: id } });
  const words = id.split(':');
  const known = listedIds(config);
  // `id` includes the arguments. If its first words are a command, then the remaining words are unexpected arguments.
  for (let length = words.length - 1; length > 0; length--) {
    const prefix = words.slice(0, length).join(':');
    if (!known.includes(prefix)) continue;
    const shown = prefix.replaceAll(':', ' ');
    throw cliError('CLI_ARGUMENT', {
      context: { what: `"${shown}" takes no argument "${words.slice(length).join(' ')}".` },
      hint: `See what it takes with: ${invocation()} ${shown} --help`,
    });
  }
  throw unknownCommand(id, known);
};
