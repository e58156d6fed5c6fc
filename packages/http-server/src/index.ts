/**
 * The HTTP API, health checks and metrics of a node, as a role for `@grp/host`.
 *
 * Put {@link httpApi} into the list of roles.
 *
 * @module
 */
import { defineRole } from '@grp/host';
import type { HttpApi } from './role.ts';

export type { HttpApi } from './role.ts';

/** The HTTP API: the routes of all roles, the status, probes, metrics and events, at the address `http` of the host. */
export const httpApi = defineRole<{}, HttpApi>({
  name: 'http',
  summary: 'The HTTP API',
  options: {},
  provides: 'api',
  isFrontEnd: true,
  module: import.meta.url,
  open: async (context) => (await import('./role.ts')).openHttpRole(context),
});
