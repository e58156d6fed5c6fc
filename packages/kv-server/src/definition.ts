// Declares the role kv. The implementation (role.ts) is imported lazily, so a node without this role does not load it.
import { defineRole } from '@grp/host';
import type { InternalRoleContext } from '@grp/host/internal';
import type { Kv } from '@grp/kv';
import { kvHelp, type KvRoleOptions } from './options.ts';

/**
 * The role kv, which makes a node one of the servers of a replicated key-value store. Its service is a `Kv`, which is
 * ready for requests once the host's `ready()` has resolved.
 */
export const kv = defineRole<KvRoleOptions, Kv>({
  ...kvHelp,
  settings: {
    limits: async () => (await import('@grp/kv')).kvConfig,
    config: async () => (await import('@grp/kv')).kvServiceConfig,
  },
  options: {},
  // This port is for etcd clients. `connectKv` uses the node's HTTP API instead.
  port: { offset: 8, protectedBy: 'tls', isOpenedByRole: true },
  replicated: { group: 'kv', offline: async () => (await import('./role.ts')).offlineStore() },
  module: import.meta.url,
  open: async (context: InternalRoleContext, options) => (await import('./role.ts')).openKvRole(context, options),
});
