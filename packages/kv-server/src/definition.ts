import { defineRole } from '@grp/host';
import type { Kv } from '@grp/kv';
import { kvHelp, type KvRoleOptions } from './options.ts';

/** The role kv: one of the servers of a replicated store. Its service is a `Kv`, which responds after `ready()`. */
export const kv = defineRole<KvRoleOptions, Kv>({
  ...kvHelp,
  settings: {
    limits: async () => (await import('@grp/kv')).kvConfig,
    config: async () => (await import('@grp/kv')).kvServiceConfig,
  },
  options: {},
  // Programs use it over the HTTP API, or as etcd clients on this port.
  port: { offset: 8, protectedBy: 'tls', isOpenedByRole: true },
  replicated: { group: 'kv', offline: async () => (await import('./role.ts')).offlineStore() },
  open: async (context, options) => (await import('./role.ts')).openKvRole(context, options),
});
