// All commands share the `GRP_*` variables and the file of `GRP_CONFIG`, so a value there may be meant for another
// command: `keep: 2` for backups is also the number of versions that `dfs put` keeps. A flag takes such a value only if
// its command lists it in the trait `shared`. So a new flag cannot change what an existing script does.
import { sanitizeText } from '@grp/core';
import type { Interfaces } from '@oclif/core';
import { globalFlags, isConnectionFlag } from './flags.ts';
import type { ValueSource } from './sources.ts';
import type { SharedFlags } from './traits.ts';

const effects = ['sets', 'selects', 'deletes'] as const satisfies readonly (keyof SharedFlags)[];

/** The flags of a command, and those of them that it shares. */
interface Sharing {
  readonly flags: Interfaces.FlagInput;
  readonly shared: SharedFlags | undefined;
}

/** Returns undefined if the flag takes no shared value. Global flags and connection flags always take one. */
export function sharedEffect({ flags, shared }: Sharing, flag: string): keyof SharedFlags | undefined {
  if (Object.hasOwn(globalFlags, flag) || isConnectionFlag(flags[flag])) return 'sets';
  return effects.find((effect) => shared?.[effect]?.includes(flag));
}

/**
 * A line for each shared value that selects or deletes data.
 * @param flags the parsed flags; a switch that is off has no effect
 */
export function sharedValueNotes(
  command: Sharing,
  sources: readonly ValueSource[],
  flags: Readonly<Record<string, unknown>>,
): readonly string[] {
  return sources.flatMap(({ flag, value, source }) => {
    const effect = sharedEffect(command, flag);
    if (effect === undefined || effect === 'sets' || (flags[flag] ?? false) === false) return [];

    const given = flags[flag] === true ? `--${flag}` : `--${flag} ${value}`;
    const consequence = effect === 'deletes' ? 'can delete data' : 'selects the data for this command';
    return `grp: ${sanitizeText(given)} comes from ${source}, and ${consequence}.`;
  });
}
