/**
 * The membership of `@grp/swim` as a role for `@grp/host`.
 *
 * Put {@link swim} into the list of roles.
 *
 * @module
 */
import { is } from '@grp/core/internal';
import { defineRole } from '@grp/host';
import type { InternalRoleContext } from '@grp/host/internal';
import type { Swim } from '@grp/swim';
import { swimHelp, type SwimRoleOptions } from './options.ts';

export type { SwimRoleOptions } from './options.ts';

/**
 * The role swim, which tracks the cluster's members and detects failures. It uses the node's base port. Its service is
 * a `Swim`.
 */
export const swim = defineRole<SwimRoleOptions, Swim>({
  ...swimHelp,
  settings: { config: async () => (await import('@grp/swim/internal')).swimConfig },
  // The values of the tags are validated later, when the member is created.
  options: { tags: is.recordOf(is.anything), create: is.function },
  port: { offset: 0, protectedBy: 'key', answersStatus: true },
  provides: 'membership',
  module: import.meta.url,
  open: async (context: InternalRoleContext, options) => (await import('./role.ts')).openSwimRole(context, options),
});
