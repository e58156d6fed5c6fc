import type { RoleName } from '@grp/node';
import { beforeSeparator } from '../frame/argv.ts';
import { envName } from '../frame/values.ts';

const builtIn: Readonly<Record<RoleName, true>> = {
  swim: true,
  gms: true,
  messenger: true,
  tracker: true,
  raft: true,
  chat: true,
  dfs: true,
  kv: true,
};

/** The names of grp's roles. */
export const builtInRoles: readonly string[] = Object.keys(builtIn);

export function isBuiltInRole(name: string): name is RoleName {
  return Object.hasOwn(builtIn, name);
}

/**
 * The values of `--role` that are no roles of grp: from the command line, else from the environment, else from the
 * config file. They are needed before the command line is parsed, because they bring flags.
 */
export function otherRolesIn(
  argv: readonly string[],
  environment: NodeJS.ProcessEnv,
  inFile: unknown,
): readonly string[] {
  const typed = beforeSeparator(argv).flatMap((word, at, words) => {
    if (word.startsWith('--role=')) return word.slice('--role='.length);
    return word === '--role' ? (words[at + 1] ?? []) : [];
  });
  const lists: readonly unknown[] = typed.length > 0 ? typed : [environment[envName('role')] || inFile].flat();
  const names = lists.flatMap((list) => (typeof list === 'string' ? list.split(',') : [])).map((name) => name.trim());
  return [...new Set(names)].filter((name) => name !== '' && !name.startsWith('-') && !isBuiltInRole(name));
}
