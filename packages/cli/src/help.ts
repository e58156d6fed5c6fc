import type { Command, Interfaces, Hook } from '@oclif/core';
import { CommandHelp, Help } from './frame/oclif.ts';
import { exitCodes, type ErrorKind } from '@grp/core';
import { wrap } from './frame/output.ts';
import { cliError, invocation } from './frame/errors.ts';
import { readConfigFile } from './frame/config-file.ts';
import { nearest } from './frame/values.ts';
import { loadGivenRoles, startCommands } from './roles/given.ts';
import { otherRolesIn } from './roles/names.ts';

const start: readonly (readonly [string, string])[] = [
  ['grp demo', 'see what grp does (takes a minute)'],
  ['grp cluster up -n 5', 'run five nodes on this machine; Ctrl-C stops them'],
  ['grp node start --join HOST', 'run a node that joins one on another host'],
  ['grp top', 'watch a cluster; in a browser: grp console'],
  ['grp doctor', 'find out why something does not work'],
];

const systems: readonly (readonly [name: string, role: string, command: string])[] = [
  ['groups', 'gms', 'gms workers'],
  ['messenger', 'tracker', 'messenger'],
  ['chat', 'chat', 'chat register ann'],
  ['membership', 'swim', 'swim members'],
  ['file store', 'dfs', 'dfs ls'],
];

/** The order of the commands: the five systems, what runs them, and what is built on them. All others follow. */
const order: readonly string[] = [
  'gms',
  'messenger',
  'tracker',
  'chat',
  'raft',
  'swim',
  'dfs',
  'node',
  'cluster',
  'top',
  'console',
  'doctor',
  'kv',
  'job',
  'lab',
  'sim',
];

const globals: readonly (readonly [string, string])[] = [
  ['--json', 'print JSON: one document, or one per line'],
  ['--node URL', 'the node to ask (default: the local cluster, then http://127.0.0.1:7953)'],
  ['--dir DIR', 'folder of the local cluster (default: .grp)'],
  ['--config FILE', 'values for flags, in YAML or JSON'],
  ['--timeout TIME', 'how long to wait: 500ms, 5s, 2m'],
  ['--no-color', 'no colours'],
];

/** The help page of a command. The usage line names its own flags, and mentions the global ones once. */
class GrpCommandHelp extends CommandHelp {
  protected override sections(): ReturnType<CommandHelp['sections']> {
    const codes = exitCodesOf(this.command.id);
    const sections = super.sections();
    if (codes === undefined) return sections;
    return [...sections, { header: 'EXIT CODES', generate: () => rowsText(codes).replaceAll(/^ {2}/gm, '') }];
  }

  /** The flags of roles follow those of the command. The global flags come last. */
  protected override groupFlags(flags: Command.Flag.Any[]): ReturnType<CommandHelp['groupFlags']> {
    const rank = ({ helpGroup }: Command.Flag.Any): number =>
      helpGroup === 'GLOBAL' ? 2 : helpGroup?.startsWith('role ') ? 0 : 1;
    return super.groupFlags(flags.toSorted((a, b) => rank(a) - rank(b)));
  }

  /** Without the dots that oclif adds to each argument of a command that takes further words. */
  protected override args(args: Command.Arg.Any[]): [string, string | undefined][] | undefined {
    const { strict } = this.command;
    this.command.strict = true;
    try {
      return super.args(args);
    } finally {
      this.command.strict = strict;
    }
  }

  /** Leaves out the summary, because it is the title of the page. */
  protected override description(): string | undefined {
    const { description } = this.command;
    return description === undefined ? undefined : this.wrap(description);
  }

  protected override defaultUsage(): string {
    const { flags } = this.command;
    this.command.flags = Object.fromEntries(
      Object.entries(flags).filter(([, { helpGroup }]) => helpGroup !== 'GLOBAL'),
    );
    try {
      return `${super.defaultUsage()} [GLOBAL FLAGS]`;
    } finally {
      this.command.flags = flags;
    }
  }
}

/** The first help page, and topics that are no commands. */
export class GrpHelp extends Help {
  protected override CommandHelpClass: typeof CommandHelp = GrpCommandHelp;
  #argv: readonly string[] = [];

  constructor(config: Interfaces.Config, options: Partial<Interfaces.HelpOptions> = {}) {
    // oclif takes `maxWidth` of package.json as the width of every terminal.
    const { maxWidth = Infinity } = options;
    super(config, { ...options, maxWidth: Math.min(maxWidth, process.stdout.columns || maxWidth) });
  }

  override async showHelp(argv: string[]): Promise<void> {
    this.#argv = argv;
    const words = argv.filter((word) => !word.startsWith('-') && word !== 'help');
    const topic =
      words.length === 1 && Object.hasOwn(helpTopics, words[0] as string) ? helpTopics[words[0] as string] : undefined;
    if (topic === undefined) {
      await super.showHelp(argv);
      return;
    }
    const closing = topic.closing === undefined ? '' : `\n\n${topic.closing}`;
    this.log(`${topic.title}\n${rowsText(topic.rows)}${closing}`);
  }

  /** The page of a command that starts nodes also has the roles that `--role` names, with their flags. */
  override async showCommandHelp(command: Command.Loadable): Promise<void> {
    if (!startCommands.includes(command.id)) return super.showCommandHelp(command);
    // A wrong config file must not keep people from the help.
    const config = await readConfigFile(this.#argv, process.env).catch(() => undefined);
    const { roles, flags } = await loadGivenRoles(
      otherRolesIn(this.#argv, process.env, config?.table['role']),
      this.config,
    );
    const lines = roles.map(
      ({ given, factory: { definition } }) => `${given} is the role ${definition.name}: ${definition.summary}`,
    );
    const description = [command.description, ...lines].join('\n');
    return super.showCommandHelp({
      ...command,
      description,
      flags: { ...command.flags, ...flags },
    });
  }

  protected override async showRootHelp(): Promise<void> {
    const { bin, version } = this.config;
    const sections = [
      wrap(
        `${bin} ${version} is group communication for Node.js: membership, ordered multicast, consensus and replicated files. A key-value store, jobs and S3 are built on them.`,
        80,
      ),
      `USAGE\n  $ ${bin} NOUN VERB [ARGUMENTS] [FLAGS]`,
      `START HERE\n${rowsText(start)}`,
      `THE FIVE SYSTEMS\n${rowsText(systems.map(([name, role, line]) => [name, `grp node start --role ${role.padEnd(7)}  then: grp ${line}`]))}\n  The roles chat and dfs also need --data-dir DIR.\n  A role of your own: ${bin} node start --role ./my-role.js`,
      `COMMANDS\n${this.#commandList()}`,
      `FLAGS OF EVERY COMMAND\n${rowsText(globals)}`,
      `MORE\n  $ ${bin} NOUN --help, ${bin} NOUN VERB --help  description, flags, examples\n  $ ${bin} help ${Object.keys(helpTopics).join(' | ')}`,
    ];
    this.log(sections.join('\n\n'));
  }

  /** One line for each topic with its verbs, then one for each command without a topic. */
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
      order.includes(name) ? order.indexOf(name) : order.length;
    const rows = entries
      .toSorted((a, b) => rank(a) - rank(b))
      .flatMap(({ name, text, verbs }) => [
        [name, text] as const,
        ...(verbs.length === 0 ? [] : [['', verbs.join(' ')] as const]),
      ]);
    return rowsText(rows);
  }
}

/** Exit code → what it means; the same for every command. */
const exitCodeRows: readonly (readonly [code: string, meaning: string])[] = [
  ['0', 'ok; also if the first SIGINT or SIGTERM ended a long-running command'],
  [String(exitCodes.failure), 'failure'],
  [String(exitCodes.usage), 'usage: unknown command or flag, or invalid value'],
  [String(exitCodes['not-found']), 'not found: no such node, file, cluster'],
  [String(exitCodes.denied), 'denied: missing or wrong token, or others can read a secret file'],
  [String(exitCodes.unreachable), 'unreachable, or timed out'],
  [String(exitCodes.conflict), 'conflict: name, port or folder already in use, or not the leader'],
  [String(exitCodes['no-quorum']), 'no quorum, or not ready'],
  [String(exitCodes.violated), 'a check failed, or a measured guarantee was violated'],
  ['130, 143', 'ended by a second SIGINT or SIGTERM, or interrupted before the work was done'],
];

const environmentRows: readonly (readonly [name: string, meaning: string])[] = [
  ['GRP_<FLAG>', 'a value for any flag: GRP_BASE_PORT for --base-port; 1 or true for switches; commas in lists'],
  ['GRP_NODE, GRP_DIR', 'the node to ask; the folder of the local cluster'],
  ['GRP_CONFIG', 'a YAML or JSON file with values for flags, and a section of settings for each role'],
  ['GRP_KEY_FILE, GRP_TOKEN_FILE', 'files with secrets'],
  ['GRP_FREE_PORTS', 'the range from which --base-port 0 and the demo take ports (default: 12000-31999)'],
  ['NO_COLOR, FORCE_COLOR', 'no colours; colours even without a terminal'],
  ['GRP_DEBUG', 'stack traces with errors'],
];

const jsonRows: readonly (readonly [what: string, meaning: string])[] = [
  ['one result', 'one line of JSON on stdout'],
  ['a stream', 'one document per line (events, logs, --watch)'],
  ['"schema"', 'first in every document and line: grp.<noun>.<what>/<version>; fields are added, never changed'],
  ['errors', '{"error":{"code","message","hint"}} on stdout, with the exit code of its kind'],
  ['stderr', 'empty, except for the log of "node start"'],
];

interface HelpTopic {
  readonly title: string;
  readonly rows: readonly (readonly [string, string])[];
  readonly closing?: string;
}

/** What `grp help TOPIC` explains besides commands. */
const helpTopics: Readonly<Record<string, HelpTopic>> = {
  'exit-codes': { title: 'EXIT CODES', rows: exitCodeRows },
  environment: {
    title: 'ENVIRONMENT AND CONFIG FILE',
    rows: environmentRows,
    closing:
      'Flags override GRP_*, GRP_* override the config file, and the file overrides the defaults. Unknown keys in the file are errors.',
  },
  json: { title: 'JSON OUTPUT', rows: jsonRows },
};

const pageWidth = 80;

/** Rows as two columns. */
function rowsText(rows: readonly (readonly [string, string])[]): string {
  const width = Math.max(...rows.map(([left]) => left.length));
  const indent = `\n${' '.repeat(width + 4)}`;
  const room = pageWidth - width - 4;
  return rows
    .map(([left, right]) => `  ${left.padEnd(width)}  ${wrap(right, room).replaceAll('\n', indent)}`)
    .join('\n');
}

/** The meaning of each code, for the page of a command. `grp help exit-codes` lists all of them. */
const meanings: Readonly<Record<ErrorKind, string>> = {
  failure: 'failure',
  usage: 'invalid flag or value',
  'not-found': 'no such node, file, group or name',
  denied: 'missing or wrong token, or others can read a secret file',
  unreachable: 'unreachable, or timed out',
  conflict: 'already in use, or this node is not the leader',
  'no-quorum': 'no majority, or not ready yet',
  violated: 'a check failed',
};

type Kinds = readonly ErrorKind[];

/** Nearly every command can fail with these. */
const always: Kinds = ['failure', 'usage'];
/** For commands that send requests to a node over HTTP or gRPC. */
const asks: Kinds = [...always, 'not-found', 'denied', 'unreachable'];
/** For commands that request a change from a leader, a group or a tracker. */
const changes: Kinds = [...asks, 'conflict', 'no-quorum'];
const local: Kinds = [...always, 'not-found'];

/** By command, or by noun for all its verbs. */
const table: Readonly<Record<string, Kinds>> = {
  'node:start': [...asks, 'conflict'],
  'node:status': [...asks, 'no-quorum'],
  'node:check-stop': [...asks, 'no-quorum'],
  'node:retire': [...asks, 'no-quorum'],
  'node:forget': changes,
  'node:set-aside': [...local, 'conflict'],
  node: asks,
  'cluster:up': [...local, 'unreachable', 'conflict'],
  'cluster:partition': [...local, 'unreachable'],
  'cluster:heal': [...local, 'unreachable'],
  'cluster:restart': [...local, 'unreachable', 'conflict'],
  'cluster:wait': [...local, 'unreachable'],
  cluster: local,
  swim: asks,
  'gms:workers': [...changes, 'violated'],
  gms: changes,
  chat: changes,
  'raft:log': local,
  'raft:restore': [...local, 'conflict'],
  'raft:recover': [...local, 'conflict'],
  'raft:refill': [...local, 'conflict'],
  raft: changes,
  dfs: changes,
  kv: changes,
  job: changes,
  'lab:open': [...always, 'not-found', 'conflict'],
  lab: [...always, 'not-found', 'violated'],
  'sim:run': [...always, 'violated'],
  sim: local,
  messenger: [...asks, 'conflict'],
  tracker: [...asks, 'conflict'],
  bench: [...local, 'violated'],
  backup: changes,
  restore: [...local, 'conflict'],
  console: asks,
  doctor: always,
  top: asks,
  metrics: always,
  demo: [...always, 'unreachable', 'violated'],
  completion: always,
};

/** Commands that a signal can stop before they have finished. */
const transfers: ReadonlySet<string> = new Set([
  'dfs:put',
  'dfs:get',
  'dfs:backup',
  'dfs:restore',
  'dfs:export',
  'raft:backup',
]);

/** The exit codes of a command, with their meanings. Undefined: the table does not have this command. */
export function exitCodesOf(id: string): readonly (readonly [code: string, meaning: string])[] | undefined {
  const known = id.replaceAll(' ', ':'); // help uses spaces between the words
  const kinds = table[known] ?? table[known.split(':')[0] as string];
  if (kinds === undefined) return undefined;
  const rows = kinds.map((kind) => [exitCodes[kind], meanings[kind]] as const);
  const all = [[0, 'ok'] as const, ...rows.toSorted(([a], [b]) => a - b)];
  const listed = all.map(([code, meaning]) => [String(code), meaning] as const);
  return transfers.has(known)
    ? [...listed, ['130, 143', 'interrupted by SIGINT or SIGTERM before it was done']]
    : listed;
}

/** Verbs of other tools, each with the words that grp uses for it. */
const synonyms: Readonly<Record<string, readonly string[]>> = {
  stop: ['down', 'kill'],
  halt: ['down'],
  create: ['up', 'register', 'put'],
  run: ['up', 'start'],
  start: ['up'],
  set: ['put'],
  write: ['put', 'send'],
  add: ['put', 'join'],
  upload: ['put'],
  read: ['get', 'history'],
  cat: ['get'],
  download: ['get'],
  delete: ['del', 'rm'],
  remove: ['del', 'rm'],
  rm: ['del'],
  unset: ['del'],
  list: ['ls', 'rooms', 'get', 'members'],
  ls: ['rooms', 'get', 'members'],
  show: ['status', 'get', 'view'],
  ps: ['status'],
  info: ['status'],
  nodes: ['members', 'status'],
  peers: ['members'],
  log: ['logs'],
  publish: ['mcast', 'send'],
  broadcast: ['mcast'],
  leader: ['elect', 'status'],
  acquire: ['lock'],
};

function synonymOf([noun = '', verb = '']: readonly string[], known: readonly string[]): string | undefined {
  const verbs = Object.hasOwn(synonyms, verb) ? (synonyms[verb] ?? []) : [];
  return verbs.map((one) => `${noun}:${one}`).find((id) => known.includes(id));
}

/** Refuses an unknown command, and suggests the most similar one. */
export const commandNotFound: Hook<'command_not_found'> = async ({ id, config }) => {
  if (id.startsWith('-')) throw cliError('CLI_UNKNOWN_FLAG', { context: { flags: id } });
  const words = id.split(':');
  const known = config.commands.filter((command) => !command.hidden).map((command) => command.id);
  const command = words.join(' ');
  for (let length = words.length - 1; length > 0; length--) {
    const prefix = words.slice(0, length).join(':');
    if (!known.includes(prefix)) continue;
    const shown = prefix.replaceAll(':', ' ');
    throw cliError('CLI_ARGUMENT', {
      context: { what: `"${shown}" takes no argument "${words.slice(length).join(' ')}".` },
      hint: `See what it takes with: ${invocation()} ${shown} --help`,
    });
  }
  // Also "cluster kil n3": the words after the verb are arguments.
  const near =
    synonymOf(words, known) ??
    nearest(id, known) ??
    nearest(words.slice(0, 2).join(':'), known) ??
    nearest(words[0] as string, known) ??
    known.find((one) => one.endsWith(`:${words[0]}`)); // "grp lock" instead of "grp kv lock"
  throw cliError('CLI_UNKNOWN_COMMAND', {
    context: { command },
    hint: near === undefined ? undefined : `Did you mean: ${invocation()} ${near.replaceAll(':', ' ')}?`,
  });
};
