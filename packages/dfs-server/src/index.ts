/**
 * Runs a server of the replicated file store in your process.
 *
 * {@link openDfs} starts it and returns a {@link Dfs}. {@link dfs} provides the same server as a role for `@grp/host`.
 *
 * @module
 */
export { dfsServerConfig, type DfsServerConfig } from './config.ts';
export { dfs } from './definition.ts';
export type { Files } from './files.ts';
export { openDfs, type Dfs, type OpenDfsOptions } from './open-dfs.ts';
export type { DfsRoleOptions } from './options.ts';
