/**
 * The console, which says what is wrong in the cluster, as a role for `@grp/host`.
 *
 * Put {@link webConsole} into the list of roles.
 *
 * @module
 */
import { is } from '@grp/core/internal';
import { defineRole } from '@grp/host';
import type { InternalRoleContext } from '@grp/host/internal';
import { httpApi } from '@grp/http-server';
import type { ConsoleOptions } from './options.ts';

export type { ConsoleOptions } from './options.ts';

/**
 * The role `console`. It collects the reports of all nodes, and serves the state of the cluster and its problems under
 * `/v1/cluster/` of the HTTP API. It also answers the status requests that the consoles of other nodes send.
 */
export const webConsole = defineRole<ConsoleOptions>({
  name: 'console',
  summary: 'The state of the whole cluster',
  options: { page: is.string, dfsReplicas: is.whole({ min: 1 }) },
  aliases: { console: 'page' },
  isFrontEnd: true,
  needs: [httpApi],
  module: import.meta.url,
  open: async (context: InternalRoleContext, options) => (await import('./role.ts')).openConsoleRole(context, options),
});
