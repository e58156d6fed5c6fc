// Values for flags that nobody has typed: which ones a command takes from a node's config file, and where they come from.
import { GrpError } from '@grp/core';
import { envName, nearest, type FileValues } from './values.ts';

/** The flags of a node that mean the same in other commands. `timeout`, `group` and `allow`, for example, do not. */
const sharedFlags: readonly string[] = [
  'json',
  'no-color',
  'dir',
  'node',
  'token-file',
  'tls-ca',
  'tls-cert',
  'tls-key',
  'name',
  'label',
  'data-dir',
  'key-file',
  'cluster-config',
  'shutdown-wait',
];

function meansTheSame(id: string, flag: string): boolean {
  if (id === 'doctor') return flag !== 'timeout'; // it checks the settings of a node
  if (id === 'messenger' && flag === 'data-dir') return false;
  if (id === 'swim:keys' && flag === 'key-file') return false;
  return sharedFlags.includes(flag);
}

/** A config file, as a command that starts no node reads it. */
interface ReadFile {
  readonly values: FileValues;
  readonly hasSections: boolean;
  /** The names of the flags of the command, and of those that start nodes. */
  readonly ownFlags: readonly string[];
  readonly nodeFlags: readonly string[];
}

/** The values for the command `id`. A file is that of a node if it has a section or a flag that only a node uses. */
export function valuesFor(id: string, { values, hasSections, ownFlags, nodeFlags }: ReadFile): FileValues {
  const names = Object.keys(values);
  if (!hasSections && !names.some((name) => nodeFlags.includes(name) && !ownFlags.includes(name))) return values;
  return Object.fromEntries(
    Object.entries(values).filter(([name]) => !nodeFlags.includes(name) || meansTheSame(id, name)),
  );
}

/** A flag that got its value from a variable or from the config file. */
export interface ValueSource {
  readonly flag: string;
  readonly value: string;
  /** Such as `the variable GRP_NODE`. */
  readonly source: string;
}

/** The sources of the flags that are not among the given ones. */
export function sourcesOf(
  missing: readonly string[],
  environment: NodeJS.ProcessEnv,
  file: { readonly name: string | undefined; readonly values: FileValues },
): readonly ValueSource[] {
  return missing.flatMap((flag) => {
    const value = environment[envName(flag)];
    if (value) return { flag, value, source: `the variable ${envName(flag)}` };
    return Object.hasOwn(file.values, flag) ? { flag, value: String(file.values[flag]), source: `${file.name}` } : [];
  });
}

/** Shorter values occur in messages by chance. */
const valueLengthMin = 4;

/** Adds to the hint of an error where the values that it names come from. */
export function withSources(error: GrpError, sources: readonly ValueSource[]): GrpError {
  const { code, kind, message, hint, context } = error;
  // A node names the fields of a request as in `body/timeoutMs`.
  const isNamed = ({ flag, value }: ValueSource): boolean =>
    (kind === 'usage' && new RegExp(`(?:--|/)${flag}(?![a-z-])`).test(message)) ||
    (flag === 'timeout' && /\bwithin \d+ ms|in time/.test(message)) ||
    (value.length >= valueLengthMin && message.includes(value));
  const notes = sources.filter(isNamed).map(({ flag, source }) => `The value of --${flag} comes from ${source}.`);
  if (notes.length === 0) return error;
  return new GrpError({ code, kind, message, hint: [...notes, hint ?? ''].join(' ').trim(), context, cause: error });
}

/** The variables of grp that belong to no flag. */
const otherVariables = /^GRP_(?:DEBUG|FREE_PORTS|INVOCATION|(?:JOB|LOCK)_\w+)$/;

/**
 * Warnings for variables that are nearly those of a command's flags, such as `GRP_TOKEN` and `GRP_DATADIR`.
 * @param all the flags of all commands
 */
export function misspeltVariables(
  environment: NodeJS.ProcessEnv,
  own: readonly string[],
  all: () => ReadonlySet<string>,
): readonly string[] {
  return Object.keys(environment).flatMap((name) => {
    if (!/^GRP_/i.test(name) || otherVariables.test(name)) return [];
    const flag = name.slice('GRP_'.length).toLowerCase().replaceAll('_', '-');
    if (name === envName(flag) && (own.includes(flag) || all().has(flag))) return [];
    const meant =
      own.find((one) => one === `${flag}-file` || one === `${flag}-dir`) ??
      nearest(
        flag,
        own.filter((one) => one.length <= flag.length + 2),
      );
    return meant === undefined ? [] : `grp: ${name} is not used. Did you mean ${envName(meant)}?`;
  });
}
