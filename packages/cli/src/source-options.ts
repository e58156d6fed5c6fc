// Where oclif finds the commands. A command line that names a topic loads only the commands of this topic.
import { readFileSync } from 'node:fs';
import { envName } from './frame/values.ts';
import { otherRolesIn } from './roles/names.ts';

/** The parts of `package.json` that say where the commands are. */
interface Manifest {
  readonly oclif?: Readonly<Record<string, unknown>>;
  readonly grp?: { readonly programs?: readonly string[] };
}

interface LoadOptions {
  /** Replaces `package.json`. */
  readonly pjson?: Manifest;
  readonly ignoreManifest?: boolean;
}

/** The commands of a topic, by id. */
type Commands = Readonly<Record<string, { readonly flags?: object; readonly baseFlags?: object }>>;

function readManifest(root: URL): Manifest {
  return JSON.parse(readFileSync(new URL('package.json', root), 'utf8')) as Manifest;
}

/** A topic can be loaded alone if its index is one of the programs of the build. It exports `TOPICCommands`. */
function topicOf(manifest: Manifest, argv: readonly string[]): string | undefined {
  const [noun = ''] = (argv[0] ?? '').split(':');
  const topic = noun === 'restore' ? 'backup' : noun;
  return manifest.grp?.programs?.includes(`./src/commands/${topic}/index.ts`) === true ? topic : undefined;
}

/** A config file is checked against the flags of all commands, and so are the flags of other people's roles. */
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

  const known = Object.keys({ ...command.baseFlags, ...command.flags }).map(envName);
  return Object.keys(process.env).every((name) => !/^GRP_/i.test(name) || known.includes(name));
}

/**
 * The options of oclif for a command line of the built command. oclif's manifest describes all commands, and takes a tenth
 * of the start. So only help, suggestions and the checks of config files and variables read it.
 */
export async function builtOptions(root: URL, argv: readonly string[]): Promise<LoadOptions> {
  // A program can run its own commands from its own directory.
  if (root.href !== new URL('..', import.meta.url).href) return {};
  const manifest = readManifest(root);
  const topic = topicOf(manifest, argv);
  if (topic === undefined) return {};

  const target = `./dist/commands/${topic}/index.js`;
  const identifier = `${topic}Commands`;
  const exported = (await import(new URL(target, root).href)) as Readonly<Record<string, Commands>>;
  // The plugins only add the commands `help` and `autocomplete`.
  const oclif = { ...manifest.oclif, commands: { strategy: 'explicit', target, identifier }, plugins: [] };
  return { pjson: { ...manifest, oclif }, ignoreManifest: isSelfContained(argv, exported[identifier] ?? {}) };
}

/** Loads the commands from sources, if grp was not built. oclif has no manifest then, and knows only what it loads. */
export function sourceOptions(argv: readonly string[] = []): { readonly root: URL; readonly pjson: unknown } {
  const root = new URL('..', import.meta.url);
  const manifest = readManifest(root);
  const topic = needsAllCommands(argv) ? undefined : topicOf(manifest, argv);
  const table =
    topic === undefined
      ? { target: './src/commands.ts', identifier: 'COMMANDS' }
      : { target: `./src/commands/${topic}/index.ts`, identifier: `${topic}Commands` };
  const oclif = {
    ...manifest.oclif,
    commands: { strategy: 'explicit', ...table },
    helpClass: { target: './src/help.ts', identifier: 'GrpHelp' },
    hooks: { command_not_found: { target: './src/help.ts', identifier: 'commandNotFound' } },
  };
  return { root, pjson: { ...manifest, oclif } };
}
