// Values for flags that nobody has typed: which ones a command takes from a node's config file, and where they come from.
import { GrpError } from '@grp/core';
import { groupOfRole, roleOfGroup } from '@grp/core/judgement';
import type { NodeFileUse, StartCommand } from './traits.ts';
import { envName, nearest, type FileValues } from './values.ts';

/** A config file, as a command that starts no node reads it. */
interface ReadFile {
  readonly values: FileValues;
  readonly hasSections: boolean;
  /** The names of the flags of the command. */
  readonly ownFlags: readonly string[];
  readonly starts: readonly StartCommand[];
}

/**
 * The values for a command: all but those that are meant for a node. A file is that of a node if it has a section, or a
 * flag such as `role` or `join`. `data-dir` proves nothing, because a script for backups has it, too.
 */
export function valuesFor(
  { takesAll = false, skips = [], alwaysSkips = [] }: NodeFileUse,
  { values, hasSections, ownFlags, starts }: ReadFile,
): FileValues {
  const nodeFlags = starts.flatMap(({ flags }) => Object.keys(flags));
  const commonFlags = starts.flatMap((start) => start.commonFlags ?? []);
  const networkFlags = starts.flatMap((start) => start.networkFlags ?? []);
  // `port` may be meant for `lab open`.
  const names = Object.keys(values).filter((name) => name !== 'port' && nodeFlags.includes(name));
  const foreign = names.filter((name) => !ownFlags.includes(name));
  if (!hasSections && foreign.length === 0) return values;

  const isOfNode =
    hasSections ||
    foreign.some((name) => name !== 'group' && !commonFlags.includes(name)) ||
    names.some((name) => networkFlags.includes(name));
  const isTaken = (flag: string): boolean => {
    if (!names.includes(flag)) return true;
    if (alwaysSkips.includes(flag) || isEndlessJoin(flag, values)) return false;
    if (!isOfNode) return true;
    if (skips.includes(flag)) return false;
    if (takesAll) return true;
    return flag === 'group' ? namesRaftGroup(values) : commonFlags.includes(flag);
  };
  return Object.fromEntries(Object.entries(values).filter(([flag]) => isTaken(flag)));
}

/** With `timeout: 0`, a node waits for its seeds without a limit. Another command would fail at once. */
function isEndlessJoin(flag: string, values: FileValues): boolean {
  return flag === 'timeout' && Number.parseFloat(String(values[flag])) === 0;
}

/** For a node, `group` is the multicast group of the role `gms`. */
function namesRaftGroup({ group, role }: FileValues): boolean {
  const roles = role === undefined ? undefined : String(role).split(/\s*,\s*/);
  if (roles?.includes('gms') === false) return true;
  const owner = roleOfGroup(String(group));
  return groupOfRole(owner) !== undefined && (roles?.includes(owner) ?? true);
}

/** Those of the flags for which the file has a value that `valuesFor` has not taken, and that the user may miss. */
export function droppedFlags(flags: readonly string[], values: FileValues, taken: FileValues): readonly string[] {
  return flags.filter((flag) => flag in values && !(flag in taken) && !isEndlessJoin(flag, values));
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
