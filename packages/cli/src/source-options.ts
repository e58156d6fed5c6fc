// Where oclif finds the commands. A command line that names a topic loads only the commands of this topic.
import { readFileSync } from 'node:fs';
import { otherRolesIn } from './roles/names.ts';

/** The parts of `package.json` that say where the commands are. */
interface Manifest {
  readonly oclif?: Readonly<Record<string, unknown>>;
  readonly grp?: { readonly programs?: readonly string[] };
}

function readManifest(root: URL): Manifest {
  return JSON.parse(readFileSync(new URL('package.json', root), 'utf8')) as Manifest;
}

/** A topic can be loaded alone if its index is one of the programs of the build. It exports `TOPICCommands`. */
function topicOf(manifest: Manifest, argv: readonly string[]): string | undefined {
  const [noun = ''] = (argv[0] ?? '').split(':');
  const topic = noun === 'restore' ? 'backup' : noun;
  return manifest.grp?.programs?.includes(`./src/commands/${topic}/index.ts`) === true ? topic : undefined;
}

/**
 * The `package.json` for a command line of the built command; undefined: the one in `root`. The manifest of oclif still
 * describes all commands, so help, suggestions and the checks of a config file know the other topics.
 */
export function builtManifest(root: URL, argv: readonly string[]): Manifest | undefined {
  // A program can run its own commands from its own directory.
  if (root.href !== new URL('..', import.meta.url).href) return undefined;
  const manifest = readManifest(root);
  const topic = topicOf(manifest, argv);
  if (topic === undefined) return undefined;
  const commands = {
    strategy: 'explicit',
    target: `./dist/commands/${topic}/index.js`,
    identifier: `${topic}Commands`,
  };
  return { ...manifest, oclif: { ...manifest.oclif, commands } };
}

/** Loads the commands from sources, if grp was not built. oclif has no manifest then, and knows only what it loads. */
export function sourceOptions(argv: readonly string[] = []): { readonly root: URL; readonly pjson: unknown } {
  const [, verb = '-'] = argv;
  // A config file is checked against the flags of all commands, and so are the flags of other people's roles.
  const hasConfig = argv.some((word) => /^--config(?:=|$)/.test(word)) || Boolean(process.env['GRP_CONFIG']);
  const needsAll = verb.startsWith('-') || hasConfig || otherRolesIn(argv, process.env, undefined).length > 0;
  const root = new URL('..', import.meta.url);
  const manifest = readManifest(root);
  const topic = needsAll ? undefined : topicOf(manifest, argv);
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
