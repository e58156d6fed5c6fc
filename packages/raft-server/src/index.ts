/**
 * Raft groups as roles for `@grp/host`.
 *
 * {@link raftMachine} replicates your own state machine. {@link raftMap} is a small map, for trying out Raft.
 *
 * @module
 */
import { defineRole } from '@grp/host';
import type { InternalRoleContext } from '@grp/host/internal';

export { raftMachine, type RaftMachineOptions } from './machine.ts';

/** The role raft: a small linearizable map from keys to values, at `POST /v1/raft/map`. */
export const raftMap = defineRole({
  name: 'raft',
  summary: 'A small replicated map',
  options: {},
  replicated: { group: 'raft', offline: async () => (await import('./role.ts')).offlineMap() },
  module: import.meta.url,
  open: async (context: InternalRoleContext) => (await import('./role.ts')).openMapRole(context),
});
