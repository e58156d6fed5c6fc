// Tells oclif where to find the commands, both in the built CLI (`builtOptions`) and in the sources (`sourceOptions`).
//
// To start quickly, the CLI avoids loading what it does not need. For `grp kv get x`, it imports only the commands of
// the topic `kv`. If possible, it also skips oclif's manifest, a generated file that describes all commands.
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { envName } from './frame/values.ts';
import { otherRolesIn } from './roles/names.ts';

/** The parts of `package.json` that say where the commands are. */
interface PackageJson {
  readonly oclif?: Readonly<Record<string, unknown>>;
}

interface LoadOptions {
  /** Replaces `package.json`. */
  readonly pjson?: PackageJson;
  readonly ignoreManifest?: boolean;
}

/** The commands of a topic, by id. */
type Commands = Readonly<Record<string, { readonly flags?: object; readonly baseFlags?: object }>>;

function readPackageJson(root: URL): PackageJson {
  return JSON.parse(readFileSync(new URL('package.json', root), 'utf8')) as PackageJson;
}

/** The directories in commands/ that can be loaded alone. The index of `kv` exports `kvCommands`, and so on. */
export const topics: readonly string[] =
  'backup chat cluster console demo dfs doctor gms job keygen kv lab messenger metrics node raft sim swim top tracker'.split(
    ' ',
  );

function topicOf(argv: readonly string[]): string | undefined {
  const [noun = ''] = (argv[0] ?? '').split(':');
  const topic = noun === 'restore' ? 'backup' : noun;
  return topics.includes(topic) ? topic : undefined;
}

/** Imports the commands of a topic, or all commands. */
async function importCommands(topic: string | undefined): Promise<Commands> {
  if (topic === undefined) return (await import('./commands.ts')).COMMANDS;
  const exported = (await import(`./commands/${topic}/index.ts`)) as Readonly<Record<string, Commands>>;
  return exported[`${topic}Commands`] ?? {};
}

/**
 * Whether oclif has to know all commands. That is so if the command line has no verb, or if it uses a config file or a
 * custom role, because the file's keys and the role's flags are checked against the flags of all commands.
 */
function needsAllCommands(argv: readonly string[]): boolean {
  const [, verb = '-'] = argv;
  const hasConfig = argv.some((word) => /^--config(?:=|$)/.test(word)) || Boolean(process.env['GRP_CONFIG']);
  return verb.startsWith('-') || hasConfig || otherRolesIn(argv, process.env, undefined).length > 0;
}

/** Whether a command line runs one of these commands, and nothing in it has to be compared with other commands. */
export function isSelfContained(argv: readonly string[], commands: Commands): boolean {
  const command = commands[argv.slice(0, 2).join(':')];
  if (command === undefined || needsAllCommands(argv)) return false;
  if (argv.includes('--help') || argv.includes('-h')) return false;

  // A `GRP_*` variable that this command does not know may belong to another command, or may be a typo to warn about.
  const known = Object.keys({ ...command.baseFlags, ...command.flags }).map(envName);
  return Object.keys(process.env).every((name) => !/^GRP_/i.test(name) || known.includes(name));
}

/**
 * Returns the options for oclif in the built CLI. An empty object makes oclif use package.json as it is.
 *
 * Reading oclif's manifest takes a tenth of the start-up time, so it is skipped if the command line is self-contained.
 * Help, suggestions and the checks of config files and variables still need it.
 */
export async function builtOptions(root: URL, argv: readonly string[]): Promise<LoadOptions> {
  const topic = topicOf(argv);
  const COMMANDS = await importCommands(topic);
  // oclif loads commands and help only from a file, but the built CLI is a single script that is already running. So
  // package.json names an empty module, which gets its exports here.
  Object.assign(createRequire(root)('./dist/oclif-exports.cjs'), { COMMANDS }, await import('./help.ts'));
  if (topic === undefined) return {};

  const packageJson = readPackageJson(root);
  // Skip the plugins, which only add the commands `help` and `autocomplete`.
  const oclif = { ...packageJson.oclif, plugins: [] };
  return { pjson: { ...packageJson, oclif }, ignoreManifest: isSelfContained(argv, COMMANDS) };
}

/**
 * Returns the options for `runCli` that load the commands from the TypeScript sources, without a build. oclif has no
 * manifest then, and knows only the commands that it loads.
 */
export function sourceOptions(argv: readonly string[] = []): { readonly root: URL; readonly pjson: unknown } {
  const root = new URL('..', import.meta.url);
  const packageJson = readPackageJson(root);
  const topic = needsAllCommands(argv) ? undefined : topicOf(argv);
  const table =
    topic === undefined
      ? { target: './src/commands.ts', identifier: 'COMMANDS' }
      : { target: `./src/commands/${topic}/index.ts`, identifier: `${topic}Commands` };
  const oclif = {
    ...packageJson.oclif,
    commands: { strategy: 'explicit', ...table },
    helpClass: { target: './src/help.ts', identifier: 'GrpHelp' },
    hooks: { command_not_found: { target: './src/help.ts', identifier: 'commandNotFound' } },
  };
  return { root, pjson: { ...packageJson, oclif } };
}
