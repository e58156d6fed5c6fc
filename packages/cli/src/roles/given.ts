// Loads the custom roles that `--role` names, and collects their flags. This happens before the command line is parsed,
// because the parser has to know those flags.
import type { Interfaces } from '@oclif/core';
import { globalFlags } from '../frame/flags.ts';
import { startCommands } from '../frame/traits.ts';
import type { OwnRole } from './load.ts';

/** Names that a custom role cannot use for a flag: oclif's flags, and keys with a special meaning in a config file. */
const reservedNames: readonly string[] = ['help', 'version', 'swim', 'servers'];

/** The custom roles of a command line, and the flags that they add. */
export interface GivenRoles {
  readonly roles: readonly OwnRole[];
  readonly flags: Interfaces.FlagInput;
}

export const noRoles: GivenRoles = { roles: [], flags: {} };

/**
 * Imports the roles that `otherRolesIn` has found. Their flags must not clash with those of any command that starts
 * nodes, so a role that works with `node start` also works with `cluster up`, and vice versa.
 * @throws GrpError the errors of `loadOwnRoles` and `ownRoleFlags`
 */
export async function loadGivenRoles(values: readonly string[], config: Interfaces.Config): Promise<GivenRoles> {
  if (values.length === 0) return noRoles;
  const { loadOwnRoles } = await import('./load.ts');
  const { ownRoleFlags } = await import('./flags.ts');
  const tables = [globalFlags, ...startCommands(config).map(({ flags }) => flags)];
  const names = tables.flatMap((table) =>
    Object.entries<{ readonly aliases?: readonly string[] | undefined }>(table).flatMap(([name, { aliases = [] }]) => [
      name,
      ...aliases,
    ]),
  );
  const roles = await loadOwnRoles(values);
  return { roles, flags: ownRoleFlags(roles, [...names, ...reservedNames]) };
}
