// Helps `FlagResolver` with flag values that were not typed, but come from a `GRP_*` variable or a config file:
// - `valuesFor` picks the values that apply when a command is given a node's config file. Some flags, such as `timeout`
//   and `group`, mean one thing to a node and another to other commands.
// - `sourcesOf` and `withSources` record where each value came from, so that an error can tell the user.
// - `misspeltVariables` warns of variables whose names look like typos.
import { GrpError } from '@grp/core';
import { nearestName, groupOfRole, roleOfGroup } from '@grp/core/internal';
import type { NodeFileUse, StartCommand } from './traits.ts';
import { envName, type FileValues } from './values.ts';

/** A config file, and what is needed to interpret it for a command that does not start nodes. */
interface ReadFile {
  readonly values: FileValues;
  /** Whether the file has a section with the settings of a role. */
  readonly hasSections: boolean;
  /** The names of the running command's flags. */
  readonly ownFlags: readonly string[];
  /** The commands that start nodes. Their flags are the "node flags". */
  readonly starts: readonly StartCommand[];
}

/**
 * Returns the values of a config file that the command should use, leaving out those that are meant for a node. There
 * are three cases:
 * - The file has no section, and no node flag that this command lacks. The command takes everything.
 * - Otherwise, the file is clearly a node's if it has a section, or a flag such as `role`, `join` or `bind`. Of the
 *   node flags, the command then takes by default only the `commonFlags`, and a `group` that names a Raft group.
 * - Any other file may be shared between a node and other commands. For example, `data-dir` proves nothing, because a
 *   backup script has it too. The command takes everything except `alwaysSkips` and `timeout: 0`.
 */
export function valuesFor(
  { takesAll = false, skips = [], alwaysSkips = [] }: NodeFileUse,
  { values, hasSections, ownFlags, starts }: ReadFile,
): FileValues {
  const nodeFlags = starts.flatMap(({ flags }) => Object.keys(flags));
  const commonFlags = starts.flatMap((start) => start.commonFlags ?? []);
  const networkFlags = starts.flatMap((start) => start.networkFlags ?? []);
  // `port` is not treated as a node flag, because it may be meant for `lab open`.
  const names = Object.keys(values).filter((name) => name !== 'port' && nodeFlags.includes(name));
  const foreign = names.filter((name) => !ownFlags.includes(name));
  if (!hasSections && foreign.length === 0) return values;

  const isNodeFile =
    hasSections ||
    foreign.some((name) => name !== 'group' && !commonFlags.includes(name)) ||
    names.some((name) => networkFlags.includes(name));
  const isTaken = (flag: string): boolean => {
    if (!names.includes(flag)) return true;
    if (alwaysSkips.includes(flag) || isEndlessJoin(flag, values)) return false;
    if (!isNodeFile) return true;
    if (skips.includes(flag)) return false;
    if (takesAll) return true;
    return flag === 'group' ? namesRaftGroup(values) : commonFlags.includes(flag);
  };
  return Object.fromEntries(Object.entries(values).filter(([flag]) => isTaken(flag)));
}

/** For a node, `timeout: 0` means that it waits for its seeds forever. Another command would time out immediately. */
function isEndlessJoin(flag: string, values: FileValues): boolean {
  return flag === 'timeout' && Number.parseFloat(String(values[flag])) === 0;
}

/**
 * Whether `group` in a node's file names a Raft group. For a node, `group` is the multicast group of the role `gms`,
 * but for other commands it is a Raft group. It is taken as a Raft group in two cases:
 * - The file lists the node's roles, and `gms` is not among them.
 * - It is the Raft group of a built-in role, such as `kv`, and the file lists that role or no roles at all.
 */
function namesRaftGroup({ group, role }: FileValues): boolean {
  const roles = role === undefined ? undefined : String(role).split(/\s*,\s*/);
  if (roles?.includes('gms') === false) return true;
  const owner = roleOfGroup(String(group));
  return groupOfRole(owner) !== undefined && (roles?.includes(owner) ?? true);
}

/**
 * Returns those of `flags` whose value in the file was left out by `valuesFor`, so that the user can be warned. Leaving
 * out `timeout: 0` needs no warning.
 */
export function droppedFlags(flags: readonly string[], values: FileValues, taken: FileValues): readonly string[] {
  return flags.filter((flag) => flag in values && !(flag in taken) && !isEndlessJoin(flag, values));
}

/** A flag that got its value from a variable or from the config file. */
export interface ValueSource {
  readonly flag: string;
  readonly value: string;
  /** The origin, as messages show it: the file's name, or a phrase such as `the variable GRP_NODE`. */
  readonly source: string;
}

/**
 * Finds out which flags get a value from a variable or the config file. A variable takes precedence over the file.
 * @param missing the flags that are not on the command line
 */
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

/** A shorter value is not searched for in error messages, because it could match by chance. */
const valueLengthMin = 4;

/** If an error seems to be about values that the user did not type, adds to its hint where they came from. */
export function withSources(error: GrpError, sources: readonly ValueSource[]): GrpError {
  const { code, kind, message, hint, context } = error;
  // An error is about a value if it is a usage error that names the flag, if it reports a timeout and the flag is
  // `--timeout`, or if it quotes the value. The `/` matches the way a node names a request's field: `body/limit`.
  const isNamed = ({ flag, value }: ValueSource): boolean =>
    (kind === 'usage' && new RegExp(`(?:--|/)${flag}(?![a-z-])`).test(message)) ||
    (flag === 'timeout' && /\bwithin \d+ ms|in time/.test(message)) ||
    (value.length >= valueLengthMin && message.includes(value));
  const notes = sources.filter(isNamed).map(({ flag, source }) => `The value of --${flag} comes from ${source}.`);
  if (notes.length === 0) return error;
  return new GrpError({ code, kind, message, hint: [...notes, hint ?? ''].join(' ').trim(), context, cause: error });
}

/** The `GRP_*` variables that are valid although they do not correspond to a flag. */
const otherVariables = /^GRP_(?:DEBUG|FREE_PORTS|INVOCATION|(?:JOB|LOCK)_\w+)$/;

/**
 * Returns a warning for each unknown variable that resembles the variable of one of the command's flags. Examples are
 * `GRP_TOKEN` for `GRP_TOKEN_FILE`, and `GRP_DATADIR` for `GRP_DATA_DIR`.
 * @param own the flags of this command
 * @param all returns the flags of all commands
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
    // Compare only names of similar length. Kubernetes sets variables such as `GRP_PORT_7946_TCP`, which is no typo.
    const meant =
      own.find((one) => one === `${flag}-file` || one === `${flag}-dir`) ??
      nearestName(
        flag,
        own.filter((one) => Math.abs(one.length - flag.length) <= 2),
      );
    return meant === undefined ? [] : `grp: ${name} is not used. Did you mean ${envName(meant)}?`;
  });
}
