// How oclif finds the commands while grp runs from its sources, which have no manifest.
import { readFileSync } from 'node:fs';
import { otherRolesIn } from './roles/names.ts';

/** The topics that can be loaded alone. */
const nouns = ['chat', 'cluster', 'dfs', 'gms', 'job', 'kv', 'lab', 'node', 'raft', 'sim', 'swim', 'tracker'];

/**
 * Loads the commands from sources, if grp was not built. For a command line with a noun, it loads only the commands of
 * this noun, which saves a quarter of the start time.
 */
export function sourceOptions(argv: readonly string[] = []): { readonly root: URL; readonly pjson: unknown } {
  const [noun = '', verb = '-'] = argv;
  // A config file is checked against the flags of all commands, and so are the flags of other people's roles.
  const hasConfig = argv.some((word) => /^--config(?:=|$)/.test(word)) || Boolean(process.env['GRP_CONFIG']);
  const needsAll = hasConfig || otherRolesIn(argv, process.env, undefined).length > 0;
  const root = new URL('..', import.meta.url);
  const pjson = JSON.parse(readFileSync(new URL('package.json', root), 'utf8')) as Record<string, unknown> & {
    oclif: Record<string, unknown>;
  };
  const table =
    nouns.includes(noun) && !verb.startsWith('-') && !needsAll
      ? { target: `./src/commands/${noun}/index.ts`, identifier: `${noun}Commands` }
      : { target: './src/commands.ts', identifier: 'COMMANDS' };
  const oclif = {
    ...pjson.oclif,
    commands: { strategy: 'explicit', ...table },
    helpClass: { target: './src/help.ts', identifier: 'GrpHelp' },
    hooks: { command_not_found: { target: './src/help.ts', identifier: 'commandNotFound' } },
  };
  return { root, pjson: { ...pjson, oclif } };
}
