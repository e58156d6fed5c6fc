/**
 * A small map that Raft replicates, as a role for `@grp/host`. Applications use `@grp/kv-server`.
 *
 * Put {@link raftMap} into the list of roles.
 *
 * @module
 */
import { defineRole } from '@grp/host';
import type { InternalRoleContext } from '@grp/host/internal';

/** The role raft: a small linearizable map from keys to values, at `POST /v1/raft/map`. */
export const raftMap = defineRole({
  name: 'raft',
  summary: 'A small replicated map',
  options: {},
  replicated: { group: 'raft', offline: async () => (await import('./role.ts')).offlineMap() },
  module: import.meta.url,
  open: async (context: InternalRoleContext) => (await import('./role.ts')).openMapRole(context),
});
