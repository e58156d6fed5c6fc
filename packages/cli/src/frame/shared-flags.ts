// Decides which flags may take a "shared value", which is a value from a `GRP_*` variable or from the config file that
// `GRP_CONFIG` names.
//
// All commands see these values, so a value may be meant for a different command. For example, `keep: 2` may be meant
// for backups, but would also set how many versions `dfs put` keeps. A flag therefore takes a shared value only if its
// command lists it in the trait `shared`. This also prevents a new flag from changing what an existing script does.
//
// A flag that deletes data never takes such a value, nor one from the file in `--config`. The command refuses to run
// instead of ignoring the value, because the default can delete even more: without `keep: 30`, only one backup stays.
import { sanitizeText } from '@grp/core';
import type { Interfaces } from '@oclif/core';
import { usageError } from './errors.ts';
import { globalFlags, isConnectionFlag } from './flags.ts';
import type { ValueSource } from './sources.ts';
import type { SharedFlags } from './traits.ts';
import { readSwitch } from './values.ts';

const effects = ['sets', 'selects', 'deletes'] as const satisfies readonly (keyof SharedFlags)[];

/** A command's flags, and its trait `shared`. */
interface Sharing {
  readonly flags: Interfaces.FlagInput;
  readonly shared: SharedFlags | undefined;
}

/**
 * Returns what a shared value does for this flag, or undefined if the flag takes no shared value. Global flags and
 * connection flags always take shared values.
 */
export function sharedEffect({ flags, shared }: Sharing, flag: string): keyof SharedFlags | undefined {
  if (Object.hasOwn(globalFlags, flag) || isConnectionFlag(flags[flag])) return 'sets';
  return effects.find((effect) => shared?.[effect]?.includes(flag));
}

/**
 * Throws if a variable or a config file sets a flag that deletes data. A boolean flag that is off is harmless.
 * @throws GrpError CLI_USAGE
 */
export function refuseDeletingValues(command: Sharing, sources: readonly ValueSource[]): void {
  for (const { flag, value, source } of sources) {
    const isOff = command.flags[flag]?.type === 'boolean' && readSwitch(value) === false;
    if (sharedEffect(command, flag) !== 'deletes' || isOff) continue;
    throw usageError(
      `--${flag} can delete data, so this command takes it only from the command line, but ${source} sets it.`,
      `Nothing was done. Remove the setting, and pass --${flag} to the commands that need it.`,
    );
  }
}

/**
 * Returns a warning for each shared value that selects data, because the user may have forgotten that it is set. A
 * boolean flag that is off needs no warning.
 * @param flags the parsed flags
 */
export function sharedValueNotes(
  command: Sharing,
  sources: readonly ValueSource[],
  flags: Readonly<Record<string, unknown>>,
): readonly string[] {
  return sources.flatMap(({ flag, value, source }) => {
    if (sharedEffect(command, flag) !== 'selects' || (flags[flag] ?? false) === false) return [];

    const given = flags[flag] === true ? `--${flag}` : `--${flag} ${value}`;
    return `grp: ${sanitizeText(given)} comes from ${source}, and selects the data for this command.`;
  });
}
