/**
 * The HTTP API, health checks and metrics of a node, as a role for `@grp/host`.
 *
 * Put {@link httpApi} into the list of roles.
 *
 * @module
 */
import { defineRole } from '@grp/host';
import type { InternalRoleContext } from '@grp/host/internal';
import type { HttpApi } from './role.ts';

export type { HttpApi } from './role.ts';

/**
 * The role that serves the HTTP API: the routes of all roles, and the node's status, probes, metrics and events. It
 * listens at the address in the host's option `http`.
 */
export const httpApi = defineRole<{}, HttpApi>({
  name: 'http',
  summary: 'The HTTP API',
  options: {},
  provides: 'api',
  isFrontEnd: true,
  module: import.meta.url,
  open: async (context: InternalRoleContext) => (await import('./role.ts')).openHttpRole(context),
});
