import type { Interfaces } from '@oclif/core';
import { globalFlags } from '../frame/flags.ts';
import { startCommands } from '../frame/traits.ts';
import type { OwnRole } from './load.ts';

/** Flags of oclif, and the sections of a config file. */
const reservedNames: readonly string[] = ['help', 'version', 'swim', 'servers'];

/** Other people's roles on a command line, with their flags. */
export interface GivenRoles {
  readonly roles: readonly OwnRole[];
  readonly flags: Interfaces.FlagInput;
}

export const noRoles: GivenRoles = { roles: [], flags: {} };

/**
 * Imports the roles that `otherRolesIn` has found. A role that works with one of the two commands works with the other.
 * @throws GrpError as `loadOwnRoles` and `ownRoleFlags`
 */
export async function loadGivenRoles(values: readonly string[], config: Interfaces.Config): Promise<GivenRoles> {
  if (values.length === 0) return noRoles;
  const { loadOwnRoles } = await import('./load.ts');
  const { ownRoleFlags } = await import('./flags.ts');
  const tables = [globalFlags, ...(await startCommands(config)).map(({ flags }) => flags)];
  const names = tables.flatMap((table) =>
    Object.entries<{ readonly aliases?: readonly string[] | undefined }>(table).flatMap(([name, { aliases = [] }]) => [
      name,
      ...aliases,
    ]),
  );
  const roles = await loadOwnRoles(values);
  return { roles, flags: ownRoleFlags(roles, [...names, ...reservedNames]) };
}
